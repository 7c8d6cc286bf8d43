"""Files as utilities, apps and devices give them, with invented data."""

from datetime import date, timedelta

import pytest

from market.meter_files.curves.recording import Answers
from market.meter_files.tables.table import DataError
from market.simulation.sample_homes.measurements import read_homes
from tests.market.meter_files.meter_table.publishers import (
    DAY,
    HALF,
    HOUR,
    QUARTER,
    comma,
    energies,
    fluvius,
    green_button_xml,
    intervals,
    linz_netz,
    nem12,
)
from tests.market.meter_files.samples import write


def green_button_csv():
    yield from ("Name,ANN", "Address,1 Main Street", "Service,Service 1", "")
    yield "TYPE,DATE,START TIME,END TIME,USAGE,UNITS,COST,NOTES"
    for start, end, energy in intervals(QUARTER, "America/Los_Angeles"):
        last = end - timedelta(minutes=1)
        yield f"Electric usage,{start:%Y-%m-%d},{start:%H:%M},{last:%H:%M},{energy:.4f},kWh,$0.06,"


def enedis():
    yield "Identifiant PRM;Type de donnees;Date de debut;Date de fin;Grandeur metier;Unite;Pas en minutes"
    yield "09111111111111;Courbe de charge;05/01/2026;06/01/2026;Consommation;W;30"
    yield "Horodate;Valeur"
    for _, end, energy in intervals(HALF, "Europe/Paris"):
        yield f"{end.isoformat()};{energy * 2000:.1f}"


def esb(day=DAY):
    yield "MPRN,Meter Serial Number,Read Value,Read Type,Read Date and End Time"
    for _, end, energy in reversed(intervals(HALF, "Europe/Dublin", day)):
        yield f"10011111111,77,{energy * 2:.4f},Active Import Interval (kW),{end:%d-%m-%Y %H:%M}"


def octopus():
    yield "Consumption (kwh), Estimated Cost Inc. Tax (p), Standing Charge Inc. Tax (p), Start, End"
    for start, end, energy in intervals(HALF, "Europe/London"):
        yield f"{energy:.4f}, 7.75, 1.10, {start:%Y-%m-%dT%H:%M:%SZ}, {end:%Y-%m-%dT%H:%M:%SZ}"


def n3rgy():
    yield "timestamp (UTC),energyConsumption (kWh)"
    for _, end, energy in intervals(HALF):
        yield f"{end:%Y-%m-%d %H:%M},{energy:.4f}"


def wiener_netze(day=DAY):
    yield "Datum;Zeit von;Zeit bis;AT0010000000000000001000000000001 - Verbrauch [kWh];"
    for start, end, energy in intervals(QUARTER, "Europe/Vienna", day):
        yield f"{start:%d.%m.%Y;%H:%M:%S};{end:%H:%M:%S};{comma(energy)};"


def netz_noe(day=DAY):
    yield "Messzeitpunkt;Gemessener Verbrauch (kWh);Ersatzwert;"
    for _, end, energy in intervals(QUARTER, "Europe/Vienna", day):
        yield f"{end:%d.%m.%Y %H:%M};{comma(energy)};;"


def netze_bw(day=DAY):
    yield "Datum;Uhrzeit;Verbrauch (kWh);Zaehlerstand Verbrauch (kWh);Status"
    total = 2500.0
    for _, end, energy in intervals(QUARTER, "Europe/Berlin", day):
        total += energy
        yield f"{end:%d.%m.%Y;%H:%M};{comma(energy)};{comma(total)};W"


def home_assistant():
    rows = intervals(HOUR)
    yield "entity_id,type,unit," + ",".join(f"{start:%Y-%m-%dT%H:%M:%S}.000Z" for start, _, _ in rows)
    yield "sensor.grid,grid_consumption,kWh," + ",".join(f"{energy:.4f}" for _, _, energy in rows)
    yield "sensor.cost,grid_consumption_cost,EUR," + ",".join("0.1" for _ in rows)


def community_sheet():
    yield "MeteringpointID;AT001;AT001;AT001;AT002;AT002"
    yield "Name;Ann;Ann;Ann;Bob;Bob"
    yield "Energy direction;CONSUMPTION;CONSUMPTION;CONSUMPTION;GENERATION;GENERATION"
    yield "Period start;" + ";".join(["05.01.2026 00:00:00"] * 5)
    yield "Period end;" + ";".join(["05.01.2026 23:45:00"] * 5)
    yield (
        "Metercode;Gesamtverbrauch lt. Messung [KWH];Anteil gemeinschaftliche Erzeugung [KWH];"
        "Eigendeckung gemeinschaftliche Erzeugung [KWH];Gesamte gemeinschaftliche Erzeugung [KWH];"
        "Gesamt/Überschusserzeugung, Gemeinschaftsüberschuss [KWH]"
    )
    for start, _, energy in intervals(QUARTER, "Europe/Vienna"):
        yield f"{start:%d.%m.%Y %H:%M:%S};{comma(energy)};0,08;0,06;0,5;0,1"


FILES = [
    (green_button_csv, "America/Los_Angeles", 96, "kWh per interval"),
    (enedis, "Europe/Paris", 48, "mean W, times name ends"),
    (fluvius, "Europe/Brussels", 96, "kWh per interval"),
    (esb, "Europe/Dublin", 48, "mean kW, times name ends"),
    (octopus, "Europe/London", 48, "kWh per interval"),
    (n3rgy, "Europe/London", 48, "kWh per interval, times name ends"),
    (wiener_netze, "Europe/Vienna", 96, "kWh per interval"),
    (linz_netz, "Europe/Vienna", 96, "kWh per interval"),
    (netz_noe, "Europe/Vienna", 96, "kWh per interval, times name ends"),
    (netze_bw, "Europe/Berlin", 96, "kWh per interval, times name ends"),
    (nem12, "UTC+10:00", 48, "kWh per interval"),
    (home_assistant, "UTC", 24, "kWh per interval"),
    (community_sheet, "Europe/Vienna", 96, "kWh per interval"),
    (green_button_xml, "UTC", 96, "Wh per interval"),
]


def name_of(value):
    return getattr(value, "__name__", None)


@pytest.mark.parametrize(("lines", "zone", "slots", "understood"), FILES, ids=name_of)
def test_each_file_is_read_to_the_interval(tmp_path, lines, zone, slots, understood):
    answers = Answers(time_zone="America/Los_Angeles") if lines is green_button_csv else Answers()
    measured = read_homes(write(tmp_path / "ann.csv", list(lines())), answers)
    assert (measured.day, measured.slots, str(measured.zone)) == (DAY, slots, zone)
    assert measured.homes[0].load_kwh == pytest.approx(energies(slots), abs=2e-4)
    assert measured.understood.endswith(f"{zone}, {understood}")


@pytest.mark.parametrize(("day", "hours"), [(date(2026, 3, 29), 23), (date(2026, 10, 25), 25)])
@pytest.mark.parametrize("lines", [fluvius, esb, wiener_netze, linz_netz, netz_noe, netze_bw], ids=name_of)
def test_days_on_which_the_clock_changes_are_read_to_the_interval(tmp_path, lines, day, hours):
    measured = read_homes(write(tmp_path / "ann.csv", list(lines(day))))
    assert (measured.day, measured.slots * measured.slot_s) == (day, hours * 3600)
    assert measured.homes[0].load_kwh == pytest.approx(energies(measured.slots), abs=2e-4)
    assert "missing" not in measured.understood


@pytest.mark.parametrize(
    ("lines", "was", "becomes", "says"),
    [
        (nem12, ",E1,,METER1,kWh,30,", "", "line 2: has 4 cells where 9 belong"),
        (nem12, ",kWh,30,", ",kWh,7,", "intervals of 7 minutes; ask for 5, 15 or 30"),
        (nem12, "300,20260105,", "300,20260105\n", "line 3: has 0 values where a day .* has 48"),
        (community_sheet, ";0,08;0,06;0,5;0,1", "", "line 7: has 2 cells where the header has 6"),
    ],
    ids=name_of,
)
def test_a_broken_file_is_refused_with_its_line(tmp_path, lines, was, becomes, says):
    text = "\n".join(lines())
    assert was in text
    with pytest.raises(DataError, match=says):
        read_homes(write(tmp_path / "ann.csv", [text.replace(was, becomes, 1)]))


def test_a_document_type_in_a_feed_is_refused(tmp_path):
    bomb = ['<!DOCTYPE feed [<!ENTITY a "aaaaaaaa">]>', "<feed>&a;</feed>"]
    with pytest.raises(DataError, match="declares a document type"):
        read_homes(write(tmp_path / "ann.xml", bomb))
