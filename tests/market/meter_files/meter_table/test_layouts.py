"""A clerk describes an unknown layout once."""

import json
import re

import pytest

from market.meter_files.meter_table.layouts import built_in, fits, recognise
from tests.market.commands.readings_command import call
from tests.market.meter_files.samples import homes_csv, write


def export(file, meter="AT0010000000000000001"):
    rows = [f"16.06.2025 {hour:02d}:00;{kind};0,25;7" for kind in ("Bezug", "Zork") for hour in range(24)]
    return write(file, [f"Zeit;Typ;{meter} Wert;Zork kWh", *rows])


def test_a_draft_marks_each_question_and_once_filled_in_reads_other_meters(tmp_path):
    draft, options = tmp_path / "layouts" / "grid.yaml", ["--time-zone", "Europe/Vienna", "--unit", "kWh"]
    asked = call("check", export(tmp_path / "ann.csv"), *options, "--draft", draft)
    assert (asked.exit_code, asked.stdout.count(" asked ")) == (2, 1)
    other = export(tmp_path / "bob.csv", "AT0010000000000000002")
    assert "grid.yaml, line 7: Zork is not answered yet" in call("check", other, "--layout", draft).stderr
    assert call("check", write(tmp_path / "homes.csv", homes_csv()), "--layout", draft).exit_code == 0
    draft.write_text(
        draft.read_text().replace('"Zork": "?"', "Zork: generation") + "columns: {Zork kWh: ignore}"
    )
    facts = json.loads(call("check", other, "--layout", draft.parent, "--json").stdout)
    [home] = facts["homes"]
    assert home["home_id"][-1] == "2"
    assert home["load_kwh"] == 6
    assert home["pv_kwh"] == 6
    assert facts["layout"] == "ann"


def test_options_go_into_the_draft_which_replaces_no_file(tmp_path):
    file, draft = export(tmp_path / "ann.csv"), tmp_path / "grid.yaml"
    options = [
        "--time-zone",
        "+01:00",
        "--unit",
        "kW",
        "--read",
        "Zork=generation",
        "--read",
        "Zork kWh=ignore",
    ]
    first = json.loads(call("check", file, *options, "--draft", draft, "--json").stdout)
    assert json.loads(call("check", file, "--layout", draft, "--json").stdout)["homes"] == first["homes"]
    assert "exists already" in call("check", file, "--draft", draft).stderr


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("zone: UTC", "line 2: zone is no field of a layout; write one of name, header"),
        ("time_zone: Vienna", "line 2: time_zone cannot be 'Vienna'; write a time zone such as"),
        ("label: middle", "line 2: label cannot be 'middle'; write start or end"),
        ("rows:\n  Zork: sun", "line 3: Zork cannot be read: 'sun' is no meaning; write one of use"),
        ("unit: W\nunit: kW", "line 3: is not valid YAML: unit is written twice"),
        ("rows: {*: use}", "line 2: is not valid YAML"),
    ],
)
def test_a_faulty_layout_names_line_field_and_remedy(tmp_path, text, says):
    layout = write(tmp_path / "grid.yaml", ["header: [Zeit, Typ]", text])
    assert says in call("check", export(tmp_path / "ann.csv"), "--layout", layout).stderr


def test_two_layouts_that_fit_alike_and_differ_are_refused(tmp_path):
    for direction in ("use", "generation"):
        write(tmp_path / f"{direction}.yaml", ["header: [Zeit, Typ]", f"direction: {direction}"])
    assert (
        "fits the same files as" in call("check", export(tmp_path / "ann.csv"), "--layout", tmp_path).stderr
    )


@pytest.mark.parametrize(
    ("pattern", "text", "fit"),
    [
        ("EAN-code", "ean code", True),
        ("Zählpunkt", "ZAHLPUNKT", True),
        ("* - Verbrauch [kWh]", "AT1 - Verbrauch (kWh)", True),
        ("a*b*c", "a c b", False),
        ("Wert", "Wert 2", False),
        ("Отдача", "Приём", False),
    ],
)
def test_names_fit_whatever_their_case_accents_and_signs(pattern, text, fit):
    assert fits(pattern, text) is fit


def test_each_built_in_layout_is_valid_and_known_by_its_own_header():
    for _, tree in built_in():
        assert recognise(built_in(), tree["header"], tree.get("titles", ())).name == tree["name"]


def test_a_draft_also_asks_what_would_come_next(tmp_path):
    call(
        "check", export(tmp_path / "ann.csv"), "--read", "Zork kWh=ignore", "--draft", tmp_path / "grid.yaml"
    )
    assert {"time_zone", "unit", "Zork"} == set(
        re.findall(r'(\w+)"?: "\?"', (tmp_path / "grid.yaml").read_text())
    )
