"""Each column, kind of row and title is understood, ignored for a reason, or asked about."""

# ruff: noqa: E501 - a case is one line

from datetime import date

import numpy as np
import pytest

from market.meter_files.columns import FlowDirection, Unit
from market.meter_files.curves.coverage import coverage_of, coverage_warnings
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError, Unclear
from market.simulation.sample_homes.measurements import read_homes
from tests.market.meter_files.meter_table.support import TIMES, USE, VIENNA, read, sums, table
from tests.market.meter_files.samples import write


@pytest.mark.parametrize(
    ("head", "rows", "use", "generation"),
    [
        ("Start;Verbruik kWh;Type", ["0,25;Elektriciteit", "0,5;Teruglevering", "9;Gas"], 6, 12),
        ("Start;Verbrauch kWh;Foo", ["0,25;Bezug", "0,5;Einspeisung"], 6, 12),
        ("Start;OBIS;kWh", ["1.8.0;0,75", "1.8.1;0,25", "1.8.2;0,5", "1-1:2.8.0;0,5", "3.8.0;9"], 18, 12),
        ("Start;1.8.1 [kWh];1.8.2 [kWh];2.8.0 [kWh]", ["0,25;0,5;0,5"], 18, 12),
        ("Start;Tarif;Verbrauch kWh", ["Solar Saver;0,25", "Owl;0,5"], 18, None),
        ("Start;Bezug HT (kWh);Bezug NT (kWh);Bezug (kWh)", ["0,25;0,5;0,75"], 18, None),
        ("Start;Import L1 kWh;Import L2 kWh;L1 max W", ["0,25;0,5;900"], 18, None),
        ("Start;Verbrauch kWh;Restnetzbezug kWh;Eigendeckung kWh", ["0,75;0,5;0,25"], 18, None),
        ("Start;Consumed Wh;Produced Wh;Imported Wh;Exported Wh", ["900;800;250;150"], 6, 3.6),
        ("Start;Import kWh;Export kWh;Net kWh", ["0,25;0,5;-0,25"], 6, 12),
        ("Start;Net consumption kWh", ["-0,25"], 0, 6),
        ("Start;Import kWh;Export kWh", ["0,25;-0,5"], 6, 12),
        ("Start;Verbrauch kWh;kW;Blindverbrauch kvarh;Kosten", ["0,25;0,25;7;0,1"], 6, None),
        ("Start;Usage;Unit", ["0,25;kWh", "7;m³", "7;kvarh"], 6, None),
        ("Report June;\nStart;Einspeisung (kWh)", ["0,25"], None, 6),
        ("Export 2025-06-17\nName;Solar\nStart;Usage kWh", ["0,25"], 6, None),
        ("Start Date;2025-06-16\nEnergierichtung;Einspeisung\nStart;kWh", ["0,25"], None, 6),
        ("Einspeisung in kWh\nStart;Wert", ["0,25"], None, 6),
        (";Bezug;;Einspeisung\nStart;HT kWh;NT kWh;kWh", ["0,25;0,5;0,5"], 18, 12),
        ("Start;load_wh", ["200"], 4.8, None),
        ("Start;Import K Wh;Export (kilowatt-hours)", ["0,25;0,5"], 6, 12),
    ],
)
def test_what_a_table_says_is_read_without_options(tmp_path, head, rows, use, generation):
    found = read(tmp_path, table(head, *rows))
    assert sums(found) == {"ann": (use, generation)}
    assert found.findings.warnings == []


@pytest.mark.parametrize(
    ("head", "rows", "asks", "answers", "homes"),
    [
        ("Start;kWh", ["0,25"], "--direction use", USE, {"ann": (6, None)}),
        ("Start;Verbrauch kWh;Type", ["0,25;Strom", "0,5;Zork"], "--read Zork=generation", ["Zork=generation"], {"ann": (6, 12)}),
        ("Start;Verbrauch kWh;Type", ["0,25;Отдача"], "'Отдача' may be use", ["Отдача=generation"], {"ann": (None, 6)}),
        ("Start;Verbrauch kWh;Zork kWh", ["0,25;0,5"], "column Zork kWh", ["Zork kWh=generation"], {"ann": (6, 12)}),
        ("Start;Verbrauch kWh;Verbrauch Garage kWh", ["0,5;0,25"], "Garage", ["Verbrauch Garage kWh=ignore"], {"ann": (12, None)}),
        ("Start;Verbrauch kWh;Verbrauch NT kWh", ["0,5;0,25"], "additional to it", ["Verbrauch*=use"], {"ann": (18, None)}),
        ("Start;Import kWh;Battery export kWh", ["0,5;0,25"], "one appliance", ["Battery*=ignore"], {"ann": (12, None)}),
        ("Start;Consumption kWh;Import kWh", ["0,5;0,25"], "same direction and times", ["Consumption kWh=ignore"], {"ann": (6, None)}),
        ("Start;heatpump_load_kwh;kitchen_load_kwh", ["0,5;0,25"], "a part", ["*_load_kwh=use"], {"ann": (18, None)}),
        ("Start;Use 1 kWh;Use 2 kWh", ["0,5;0,25"], "a home of its own", ["Use 1*=use, home a", "Use 2*=use, home b"], {"a": (12, None), "b": (6, None)}),
        ("Richtung;Einspeisung\nStart;Verbrauch kWh", ["0,25"], "than the title", ["Verbrauch kWh=generation"], {"ann": (None, 6)}),
        ("Richtung;Lieferung\nStart;Verbrauch kWh", ["0,25"], "the title 'Richtung: Lieferung'", USE, {"ann": (6, None)}),
        ("Start;Eve;Bob;Total", ["0,25;0,5;0,75"], "column", Answers(direction=FlowDirection.USE, unit=Unit.KWH, home_columns=True), {"Bob": (12, None), "Eve": (6, None)}),
    ],
)  # fmt: skip
def test_what_is_not_clear_is_asked_and_can_be_answered(tmp_path, head, rows, asks, answers, homes):
    with pytest.raises(Unclear, match=asks):
        read(tmp_path, table(head, *rows))
    answers = answers if isinstance(answers, Answers) else Answers(meanings=tuple(answers))
    assert sums(read(tmp_path, table(head, *rows), answers)) == homes


def test_the_account_has_every_title_column_and_kind(tmp_path):
    lines = table("Our report\nUnit;kWh\nStart;EAN;Type;Value;Cost;Note", "7;Import;0,25;1;x", "7;Gas;1;1;x")
    assert [tuple(each) for each in read(tmp_path, lines).findings.entries] == [
        ("title line 1: Our report", "ignored", "not used for home, direction or unit"),
        ("title line 2: Unit; kWh", "understood", "kWh"),
        ("column Start", "understood", "start of the interval"),
        ("column EAN", "understood", "the home"),
        ("column Type", "understood", "the kind of each row"),
        ("column Value", "understood", "values, as the kind of each row says"),
        ("column Cost", "ignored", "money"),
        ("column Note", "ignored", "text"),
        ("rows Gas", "ignored", "not electricity"),
        ("rows Import", "understood", "use, kWh per interval"),
    ]


def test_numbers_of_unknown_meaning_do_not_count_and_are_warned_of(tmp_path):
    found = read(tmp_path, table("Start;load_kwh;Zork", "0,25;0,5"))
    assert sums(found) == {"ann": (6, None)}
    assert "column Zork holds numbers of unknown meaning" in found.findings.warnings[0].text


def test_a_direction_from_a_layout_is_doubted_where_the_energy_follows_the_sun(tmp_path):
    rows = [f"{time};{time[:11]}{hour:02d}:59+02:00;{int(9 < hour < 16)}" for hour, time in enumerate(TIMES)]
    lines = ["Datum von;Datum bis;Energiemenge in kWh", *rows]
    with pytest.raises(Unclear, match=r"none at night.*--direction generation"):
        read(tmp_path, lines)
    assert sums(read(tmp_path, lines, USE)) == {"ann": (6, None)}


@pytest.mark.parametrize(("status", "use", "missing"), [("Geen verbruik", 5.75, 0), ("", 5.75, 1)])
def test_a_blank_is_zero_only_if_its_status_says_so(tmp_path, status, use, missing):
    lines = table("Start;Afname kWh;Status", "0,25;Uitgelezen")
    lines[5] = f"{TIMES[4]};;{status}"
    found = read(tmp_path, lines)
    assert sums(found)["ann"][0] == use
    assert np.isnan(found.homes[0].load.values).sum() == missing


def test_a_register_that_ends_leaves_the_others_whole_and_is_warned_of(tmp_path):
    found = read(tmp_path, table("Start;OBIS;kWh", "1.8.1;0,25", "1.8.2;0,5")[:-12])
    assert sums(found) == {"ann": (12, None)}
    assert "register 1.8.2 covers only a part" in found.findings.warnings[0].text


def quarters(first, count):
    return [(f"{at * 15 // 60:02d}:{at * 15 % 60:02d}") for at in range(first, first + count)]


def test_stated_lengths_tell_a_change_of_interval_from_gaps(tmp_path):
    hours = [f"16.06.2025;{hour:02d}:00-{hour + 1:02d}:00;1,0" for hour in range(12)]
    parts = [
        f"16.06.2025;{start}-{end};0,25"
        for start, end in zip(quarters(48, 48), quarters(49, 48), strict=True)
    ]
    found = read(tmp_path, ["Datum;Zeit;Bezug kWh", *hours, *parts], VIENNA)
    assert found.homes[0].load.values.tolist() == [1.0] * 24
    every_other = read(tmp_path, ["Datum;Zeit;Bezug kWh", *parts[::2]], VIENNA)
    assert every_other.homes[0].load.step_s == 900
    assert "short gaps" in coverage_warnings(list(map(coverage_of, every_other.homes)), every_other.zone)[0]


def test_midnight_after_the_evening_of_its_date_closes_that_day(tmp_path):
    rows = [f"16.06.2025;{hour % 24:02d}:00;{hour % 5}" for hour in range(1, 25)]
    [home] = read(tmp_path, ["Datum;Zeit;Bezug kWh", *rows], VIENNA).homes
    assert (home.load.start_s, home.load.values[-1]) == (1_750_024_800, 4)


def test_one_day_of_a_long_file_keeps_what_its_times_name(tmp_path):
    rows = [
        f"{1 + hour // 24:02d}.06.2025 {hour % 24:02d}:00;{hour % 24 % 5}" for hour in range(1, 24 * 9 + 1)
    ]
    measured = read_homes(
        write(tmp_path / "ann.csv", ["Zeit;Bezug kWh", *rows]), VIENNA, day=date(2025, 6, 5)
    )
    assert measured.homes[0].load_kwh[:3].tolist() == [1, 2, 3]


def test_a_table_of_days_beside_one_of_hours_does_not_count(tmp_path):
    days = ["16.06.2025 00:00;6", "17.06.2025 00:00;7", *[";"] * 22]
    lines = [
        "Start;Bezug kWh;Start;Bezug kWh",
        *(f"{day};{time};0,25" for day, time in zip(days, TIMES, strict=True)),
    ]
    assert sums(read(tmp_path, lines)) == {"ann": (6, None)}


@pytest.mark.parametrize(
    ("place", "text", "says"),
    [
        (5, "Richtung;Einspeisung;", "line 6, column Start: 'Richtung' is not a date"),
        (5, f"{TIMES[4]};0,25", "line 6: has 2 cells where the header has 3"),
        (5, f"{TIMES[4]};0;25;0,5", "line 6: has 4 cells where the header has 3"),
        (24, "2025-06-1", "line 25"),
        (24, "2099-06-16T23:00+02:00;1;1", "line 25: is far away from the rows before"),
        (5, f"{TIMES[4]};1e999;1", "line 6, column load_kwh: '1e999' is too large"),
    ],
)
def test_a_line_that_is_no_row_is_refused_with_its_number(tmp_path, place, text, says):
    lines = table("Start;load_kwh;pv_kwh", "0,25;0,5")
    lines[place] = text
    with pytest.raises(DataError, match=says):
        read(tmp_path, lines)


def test_sums_and_remarks_below_a_table_do_not_count(tmp_path):
    found = read(tmp_path, [*table("Start;load_kwh", "0,25"), "Summe;6", "", "Printed by us"])
    assert sums(found) == {"ann": (6, None)}
    assert found.findings.warnings == []


@pytest.mark.parametrize("row", ["2025-06-16Tnoon;bob;0,5", f"{TIMES[0]};bob;0;5"])
def test_a_broken_row_holds_up_its_own_home_only(tmp_path, row):
    file = write(tmp_path / "homes.csv", [*table("Start;home;load_kwh", "ann;0,25", "bob;0,5"), row])
    found = read_meter_file(file, leave_out_faults=True)
    assert sums(found) == {"ann": (6, None)}
    assert found.faults["bob"].line == 50


def test_a_blank_register_is_warned_of(tmp_path):
    found = read(tmp_path, table("Start;Bezug HT kWh;Bezug NT kWh", "0,25;"))
    assert [each.text for each in found.findings.warnings] == ["ann: column Bezug NT kWh has no values"]
