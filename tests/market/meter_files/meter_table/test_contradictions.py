"""Names, titles and options that say something else than the columns are followed, asked or warned of."""

# ruff: noqa: E501 - a case is one line

import json
import zipfile

import pytest

from market.meter_files.columns import FlowDirection, Label, Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError, Unclear
from market.simulation.sample_homes.measurements import read_homes
from tests.market.commands.readings_command import call
from tests.market.meter_files.meter_table.support import TIMES, VIENNA, read, sums, table
from tests.market.meter_files.samples import write
from tests.market.meter_files.tables.support import sheet, workbook

METER = "AT0030000000000000000000000054321"
MIDNIGHT_UTC_S = 1_750_032_000


def archive(tmp_path, column, names, *meanings):
    """Read a zip file whose members hold 6, 12, ... kWh."""
    members = {name: "\n".join(table(f"Start;{column}", f"{0.25 * at}")) for at, name in enumerate(names, 1)}
    with zipfile.ZipFile(tmp_path / "all.zip", "w") as file:
        for name, text in members.items():
            file.writestr(name, text)
    return read_meter_file(tmp_path / "all.zip", Answers(meanings=meanings))


def told(found):
    return " ".join(each.text for each in found.findings.warnings)


@pytest.mark.parametrize(
    ("column", "names", "homes"),
    [
        ("Usage kWh", ["electricity.csv", "gas.csv", "Wasser_2025.csv", "heat/june.csv"], {"all": (6, None)}),
        ("kWh", [f"{METER}_Bezug.csv", f"{METER}_Einspeisung.csv"], {METER: (6, 12)}),
        ("kWh", ["ann/Verbrauch.csv", "ann/feed-in.csv", "bob_1.8.0.csv"], {"ann": (6, 12), "bob": (18, None)}),
        ("kWh", ["ann_import.csv", "ann_export.csv"], {"ann": (6, 12)}),
        ("Usage kWh", ["Solar Street 5.csv", "CSVExport_bob.csv"], {"Solar Street 5": (6, None), "bob": (12, None)}),
    ],
)  # fmt: skip
def test_the_names_of_members_give_medium_direction_and_home(tmp_path, column, names, homes):
    found = archive(tmp_path, column, names)
    assert sums(found) == homes
    assert told(found) == ""


@pytest.mark.parametrize(
    ("column", "names", "asks", "answers", "homes"),
    [
        ("Usage kWh", ["import.csv", "export.csv"], "name of its part", ["export.csv=generation"], {"all": (6, 12)}),
        ("kWh", ["ann_Bezug.csv", "ann_Zork.csv"], "this part alone", ["ann_Zork.csv=generation, home ann"], {"ann": (6, 12)}),
        ("Usage kWh", ["Strom.csv", "heat pump.csv"], "appliance", ["heat pump.csv=ignore"], {"all": (6, None)}),
        ("Usage kWh", ["Strom.csv", "Wallbox.csv"], "appliance", ["Strom.csv=use", "Wallbox.csv=use"], {"all": (18, None)}),
    ],
)  # fmt: skip
def test_a_member_in_doubt_is_asked_about(tmp_path, column, names, asks, answers, homes):
    with pytest.raises(Unclear, match=asks):
        archive(tmp_path, column, names)
    assert sums(archive(tmp_path, column, names, *answers)) == homes


def test_a_member_that_may_be_a_home_is_not_dropped_in_silence(tmp_path):
    names = ["ann.csv", "Water Lane.csv"]
    assert "--read 'Water Lane.csv=energy'" in told(archive(tmp_path, "Usage kWh", names))
    assert len(archive(tmp_path, "Usage kWh", names, "Water Lane.csv=energy").homes) == 2


def test_the_account_tells_sheets_apart(tmp_path):
    file = workbook(tmp_path / "ann.xlsx", Bezug=sheet(0.25), Einspeisung=sheet(0.5), Gas=sheet(0.75))
    findings = {each.subject: each.detail for each in read_meter_file(file, VIENNA).findings.entries}
    assert findings["part Gas"] == "not electricity"
    assert (
        findings["column kWh"]
        == "use, kWh per interval in Bezug; generation, kWh per interval in Einspeisung"
    )


def test_use_that_follows_the_sun_is_warned_of_or_asked(tmp_path):
    lines = ["Start;Usage kWh", *(f"{time};{int(9 < hour < 16)}" for hour, time in enumerate(TIMES))]
    assert "none at night; if it is generation, give --read" in told(read(tmp_path, lines))
    with pytest.raises(Unclear, match="--read 'Usage kWh=generation', or --read 'Usage kWh=use'"):
        read(tmp_path, lines, Answers(direction=FlowDirection.GENERATION))
    with pytest.raises(Unclear, match="none at night"):
        read_meter_file(write(tmp_path / "ann_export.csv", lines))
    assert told(read(tmp_path, lines, Answers(meanings=("Usage kWh=use",)))) == ""


@pytest.mark.parametrize(
    ("name", "answers", "says"),
    [
        ("ann", Answers(direction=FlowDirection.GENERATION), "no effect, because the file states its directions; to overrule it, give --read"),
        ("ann", Answers(unit=Unit.WH), "--read 'Usage kWh=use, Wh'"),
        ("ann", Answers(label=Label.END), "times name the start"),
        ("ann", Answers(counter=("Zork",)), "--counter Zork has no effect"),
        ("gas", Answers(), "name says gas"),
        ("ann_Einspeisung", Answers(), "name speaks of generation"),
    ],
)  # fmt: skip
def test_an_option_or_a_name_against_the_file_is_warned_of(tmp_path, name, answers, says):
    file = write(tmp_path / f"{name}.csv", table("Start;Usage kWh", "0,25"))
    assert says in told(read_meter_file(file, answers))


@pytest.mark.parametrize(
    ("title", "column"),
    [
        ("Lastgang Einspeisung Scheune", "Verbrauch kWh"),
        ("Typ;Erzeugung Dach Süd", "Verbrauch kWh"),
        ("Feed-in of the barn, exported 2025-06-17", "Usage kWh"),
        ("Netzbezug Scheune", "Einspeisung kWh"),
    ],
)
def test_a_free_title_against_its_column_is_asked(tmp_path, title, column):
    lines = table(f"{title}\nStart;{column}", "0,25")
    with pytest.raises(Unclear, match=f"than the title .*{column}=use', or .*{column}=generation'"):
        read(tmp_path, lines)
    assert sums(read(tmp_path, lines, Answers(meanings=(f"{column}=generation",)))) == {"ann": (None, 6)}


@pytest.mark.parametrize(
    "title",
    [
        "Datenexport Solar Street 5",
        "Report generated on 2025-06-17 10:00 UTC",
        "Name;PV Zork",
        "Wandlerfaktor;1,0",
        "Wandlerfaktor;1;Kunden-Nr;77",
        "Power factor;0,9",
    ],
)
def test_a_harmless_title_changes_nothing(tmp_path, title):
    found = read(tmp_path, table(f"{title}\nStart;Usage kWh", "0,25"))
    assert sums(found) == {"ann": (6, None)}
    assert told(found) == ""


@pytest.mark.parametrize(
    ("lines", "factor"),
    [
        (table("Wandlerfaktor;40\nStart;Usage kWh", "0,25"), "40"),
        (table("Meter 7, multiplier: 0.1\nStart;Usage kWh", "0,25"), "0.1"),
        (table("CT ratio;200/5\nStart;Usage kWh", "0,25"), "200/5"),
        (table("Ort;Wandlerfaktor;Land\nLinz;30;AT\nStart;Usage kWh", "0,25"), "30"),
        (table("Start;Usage kWh x 20", "0,25"), "20"),
        (table("Start;Usage kWh;Faktor", "0,25;40"), "40"),
        ([*table("Start;Usage kWh", "0,25"), "Zählerkonstante: 50"], "50"),
    ],
)
def test_a_factor_is_warned_of_where_bills_are_made(tmp_path, lines, factor):
    [note] = read_homes(write(tmp_path / "ann.csv", lines)).notes
    assert f"states a factor of {factor} " in note


def local(title):
    return [title, "Start;Usage kWh", *(f"{time[:16]};0,25" for time in TIMES)]


@pytest.mark.parametrize(
    ("title", "hours"),
    [("Zeitzone;UTC", 0), ("All times in UTC+01:00", 1), ("Time zone: Europe/Helsinki", 3), ("Zeitzone;MEZ/MESZ", 2)],
)  # fmt: skip
def test_a_stated_time_zone_is_used_and_another_refused(tmp_path, title, hours):
    assert read(tmp_path, local(title)).start_s == MIDNIGHT_UTC_S - hours * 3600
    with pytest.raises(DataError, match=r"line 1: states the time zone .* not Europe/London"):
        read(tmp_path, local(title), Answers(time_zone="Europe/London"))


@pytest.mark.parametrize("title", ["Zeitzone;MEZ", "Time zone;(UTC+01:00) Amsterdam"])
def test_a_zone_that_leaves_summer_time_open_is_asked(tmp_path, title):
    with pytest.raises(Unclear, match="--time-zone"):
        read(tmp_path, local(title))
    assert read(tmp_path, local(title), VIENNA).start_s == MIDNIGHT_UTC_S - 7200


def test_a_kind_on_top_of_the_use_takes_one_draft_or_the_options_that_are_offered(tmp_path):
    file = write(tmp_path / "ann.csv", table("Start;Typ;kWh", "Bezug;0,25", "Zork;0,5"))
    draft = tmp_path / "grid.yaml"
    assert "Zork=use, or --read Zork=generation, or" in call("check", file, "--draft", draft).stderr
    draft.write_text(draft.read_text().replace(': "?"', ": use"))
    assert json.loads(call("check", file, "--layout", draft, "--json").stdout)["homes"][0]["load_kwh"] == 18
    with pytest.raises(
        Unclear, match=r"--read Bezug=use --read Zork=use to add them up.*ann\.csv --read=Zork=use$"
    ):
        read_meter_file(file, Answers(meanings=("Zork=use",)))


@pytest.mark.parametrize(("kw", "options"), [(80, []), (1200, ["--connection-kw", "school=1500"])])
def test_a_school_in_whole_kilowatts_is_read_and_converted(tmp_path, kw, options):
    file, to = write(tmp_path / "school.csv", table("Start;Bezug kW", kw)), tmp_path / "homes.csv"
    assert call("convert", file, "--to", to, *options).exit_code == 0
    found = read_meter_file(to)
    assert sums(found) == {"school": (24 * kw, 0)}
    assert bool(told(found)) == (not options)


@pytest.mark.parametrize(("mark", "kwh"), [("comma", 7), ("point", 5.751)])
def test_a_number_that_may_be_thousands_is_asked(tmp_path, mark, kwh):
    lines = table("Start;Bezug Wh", "250")
    lines[5] = f"{TIMES[4]};1.250"
    with pytest.raises(Unclear, match=f"--read 'Bezug Wh=energy, decimal {mark}'"):
        read(tmp_path, lines)
    assert sums(read(tmp_path, lines, Answers(meanings=(f"Bezug Wh=energy, decimal {mark}",)))) == {
        "ann": (kwh, None)
    }
