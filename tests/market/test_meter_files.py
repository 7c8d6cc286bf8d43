"""The same meter files, by the commands `readings check` and `tariff bill`, and in a market's folder."""

import json
import zipfile
from contextlib import closing
from datetime import timedelta

import openpyxl
import pytest
from typer.testing import CliRunner

from chaincode.registry.records import Home, HomeId
from market.commands import readings
from market.commands import tariff as tariffs
from market.commands.market import main as market
from market.households.household import Household
from market.readings.day_readings import readings_of
from market.readings.inbox import import_inbox
from tests.market.billing.samples import write_tariff
from tests.market.meter_files.standards.samples import END, day, feed, nem12, series, stream, usage_point
from tests.market.service.town import (
    FIRST,
    bill_of,
    make_town,
    morning_after,
    opened,
    start_s,
    write_readings,
)

HOURS = [f"{FIRST}T{hour:02d}:00+01:00" for hour in range(24)]


def run(commands, *arguments, exit_code=0):
    result = CliRunner().invoke(commands.app, [str(each) for each in arguments])
    assert result.exit_code == exit_code, result.output
    return result


def tariff_bill(file, *options, exit_code=0):
    tariff = write_tariff(file.parent, zone="Etc/GMT-1")
    return run(tariffs, "bill", file, "--tariff", tariff, "--period", FIRST, *options, exit_code=exit_code)


def billed_kwh(result):
    """Return what each home is charged for by its utility."""
    return {home: each["lines"][0]["quantity"] for home, each in json.loads(result.stdout).items()}


def by_inbox(town, file):
    """Put a file into the market's folder; return the journal's notes, and each home's kWh."""
    (town.inbox / file.name).write_bytes(file.read_bytes())
    with closing(town.records()) as records:
        notes = list(map(str, import_inbox(town, records)))
        known = readings_of(town, records, FIRST).known
    return notes, {home: sum(each.net_wh) / 1000 for home, each in known.items()}


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


def two_days(meter, kwh=0.25):
    """Return NEM12 records that cover the town's day, whose clock is nine hours behind."""
    return stream("E1", nmi=meter), day(kwh, first=FIRST), day(kwh, 1, first=FIRST)


def nem12_zip(folder):
    with zipfile.ZipFile(folder / "june.zip", "w", zipfile.ZIP_DEFLATED) as packed:
        for meter in ("AT1", "AT2"):
            packed.writestr(f"{meter}.csv", nem12(*two_days(meter)))
    return folder / "june.zip"


def green_button(folder):
    points = [
        (usage_point(each), *series(1, [500] * 24, point=each, start_s=start_s(FIRST)))
        for each in ("AT1", "AT2")
    ]
    (folder / "june.xml").write_text(feed(*points[0], *points[1]))
    return folder / "june.xml"


def workbook(folder):
    book = openpyxl.Workbook()
    for row in [
        ("slot_start", "home_id", "load_kwh"),
        *((at, meter, 0.5) for meter in ("AT1", "AT2") for at in HOURS),
    ]:
        book.active.append(row)
    book.save(folder / "june.xlsx")
    return folder / "june.xlsx"


@pytest.mark.parametrize("write", [nem12_zip, green_button, workbook])
def test_bills_and_market_have_the_same_energy_of_a_file_in_any_form(tmp_path, town, write):
    file = write(tmp_path)
    checked = json.loads(run(readings, "check", file, "--json").stdout)
    assert [each["home_id"] for each in checked["homes"]] == ["AT1", "AT2"]
    assert billed_kwh(tariff_bill(file, "--json")) == {"AT1": 12, "AT2": 12}
    assert by_inbox(town, file) == ([], {"ann": 12, "bob": 12})


def test_a_faulty_home_is_named_everywhere_and_holds_up_no_other(tmp_path, town):
    file = tmp_path / "june.csv"
    file.write_text(nem12(*two_days("AT1"), *two_days("AT2", -1)))
    cause = "line 6, column IntervalValue1: -1 is negative"
    checked = CliRunner().invoke(readings.app, ["check", str(file)])
    assert "AT1" in checked.stdout
    assert cause in checked.output
    made = tariff_bill(file, "--json")
    assert billed_kwh(made) == {"AT1": 12}
    assert f"AT2 is left out: {file}, {cause}" in made.stderr
    assert cause in tariff_bill(file, "--home", "AT2", exit_code=2).stderr
    assert by_inbox(town, file) == (["june.csv is used in part"], {"ann": 12})
    assert cause in run(market, "status", town.path).stdout


def test_a_warning_reaches_the_clerk_everywhere_until_its_note_is_deleted(tmp_path, town):
    file = tmp_path / "june.csv"
    file.write_text(nem12(*two_days("AT1"), *two_days("AT2")).removesuffix(f"{END}\r\n"))
    assert "may be cut off" in run(readings, "check", file).output
    assert "may be cut off" in tariff_bill(file).stderr
    assert "may be cut off" in run(market, "readings", town.path, file).stderr
    assert by_inbox(town, file) == (["june.csv has warnings"], {"ann": 12, "bob": 12})
    [told] = json.loads(run(market, "status", town.path, "--json").stdout)["meter_files"]
    assert told["refused"] is False
    assert "may be cut off" in told["sentences"][0]
    (town.inbox / "done" / "june.csv.txt").unlink()
    assert "june.csv" not in run(market, "status", town.path).stdout


def test_warnings_of_other_towns_meters_are_not_the_clerks_business(tmp_path, town):
    (file := tmp_path / "june.csv").write_text(nem12(*two_days("AT1"), *two_days("FACTORY", 500)))
    by_inbox(town, file)
    assert "than a house" not in (town.inbox / "done" / "june.csv.txt").read_text()


def unknown_layout(folder, name, kwh):
    rows = [f"{FIRST} {hour:02d}:00;{meter};{kwh}" for meter in ("AT1", "AT2") for hour in range(24)]
    (folder / name).write_text("\n".join(["time;meter;Kanal 7", *rows]))
    return folder / name


ANSWERS = ("--time-zone", "+01:00", "--unit", "kWh", "--read", "Kanal 7=use")


def test_a_question_reaches_the_clerk_and_the_town_remembers_the_answer(tmp_path, town):
    file = unknown_layout(tmp_path, "june.csv", 0.5)
    assert "Kanal 7" in tariff_bill(file, exit_code=2).stderr
    assert billed_kwh(tariff_bill(file, "--json", *ANSWERS)) == {"AT1": 12, "AT2": 12}
    assert by_inbox(town, file) == (["june.csv is refused"], {})
    status = run(market, "status", town.path).stdout
    assert "Kanal 7" in status
    assert f"--draft {town.path}/layouts/NAME.yaml" in status
    refused = town.inbox / "refused" / "june.csv"
    run(readings, "check", refused, *ANSWERS, "--draft", town.path / "layouts" / "grid.yaml")
    refused.rename(town.inbox / "june.csv")
    assert by_inbox(town, unknown_layout(tmp_path, "later.csv", 0.25)) == ([], {"ann": 6, "bob": 6})
    assert "june.csv" not in run(market, "status", town.path).stdout
    assert billed_kwh(tariff_bill(file, "--json", "--layout", town.path / "layouts")) == {
        "AT1": 12,
        "AT2": 12,
    }


def test_a_layout_that_is_given_with_a_file_is_kept_for_later_ones(tmp_path, town):
    file, layout = unknown_layout(tmp_path, "june.csv", 0.5), tmp_path / "grid.yaml"
    run(readings, "check", file, *ANSWERS, "--draft", layout)
    assert "is kept for later files" in run(market, "readings", town.path, file, "--layout", layout).stderr
    assert by_inbox(town, unknown_layout(tmp_path, "later.csv", 0.25)) == ([], {"ann": 6, "bob": 6})


def test_a_layout_replaces_none_of_its_name_and_is_not_kept_for_a_file_that_it_does_not_fit(tmp_path, town):
    file, layout = unknown_layout(tmp_path, "june.csv", 0.5), tmp_path / "grid.yaml"
    run(readings, "check", file, *ANSWERS, "--draft", layout)
    other = write_readings(tmp_path / "other.csv")
    assert "is not kept" in run(market, "readings", town.path, other, "--layout", layout).stderr
    (town.path / "layouts").mkdir()
    (kept := town.path / "layouts" / "grid.yaml").write_text("header: [Zeit, Wert]")
    assert (
        "rename this one" in run(market, "readings", town.path, file, "--layout", layout, exit_code=2).stderr
    )
    assert kept.read_text() == "header: [Zeit, Wert]"


def test_a_gap_is_reported_in_the_market(tmp_path, town):
    file = write_readings(tmp_path / "june.csv")
    file.write_text(file.read_text().replace("05:00+01:00,AT2,0.5", "05:00+01:00,AT2,"))
    assert by_inbox(town, file) == (["june.csv has warnings"], {"ann": 12, "bob": 12})
    assert "values are missing of AT2" in run(market, "status", town.path).stdout


def test_a_broken_layout_file_is_named_and_ends_no_service(tmp_path, town):
    (town.path / "layouts").mkdir()
    (town.path / "layouts" / "grid.yaml").write_text("colums: [")
    assert by_inbox(town, unknown_layout(tmp_path, "june.csv", 0.5)) == (["june.csv is refused"], {})
    assert "grid.yaml" in run(market, "status", town.path).stdout


def test_a_refused_file_stops_no_other_that_is_named_with_it(tmp_path, town):
    (tmp_path / "bad.csv").write_text("hello\n")
    files = tmp_path / "bad.csv", write_readings(tmp_path / "good.csv")
    assert "bad.csv" in run(market, "readings", town.path, *files, exit_code=2).stderr
    with closing(town.records()) as records:
        assert len(readings_of(town, records, FIRST).known) == 2


def test_a_school_is_billed_without_a_warning_once_its_connection_is_given(tmp_path):
    file = write_readings(tmp_path / "june.csv", meters=["school"], kwh="60.5")
    assert "--connection-kw school=KW" in tariff_bill(file).stderr
    assert "--connection-kw school=KW" in run(readings, "check", file).output
    assert "warning" not in run(readings, "check", file, "--connection-kw", "school=80").output
    made = tariff_bill(file, "--json", "--connection-kw", "school=80")
    assert billed_kwh(made) == {"school": 1452}
    assert made.stderr == ""
    assert "has no such home" in tariff_bill(file, "--connection-kw", "shcool=80").stderr


@pytest.mark.parametrize("option", ["--battery-kwh", "--battery-kw"])
@pytest.mark.parametrize("value", ["1001", "inf", "nan"])
def test_no_battery_is_registered_that_is_out_of_bounds(town, option, value):
    refused = run(market, "add-home", town.path, "mill", "--battery-kwh", "5", option, value, exit_code=2)
    assert f"{option} {value}: give a number from 0.1 to 100" in refused.output
    assert not (town.keys / "mill").exists()


def test_no_connection_is_registered_that_the_ledger_would_refuse(town):
    for command in (("add-home", town.path, "mill"), ("change-home", town.path, "ann")):
        for power_kw in ("1001", "nan"):
            run(market, *command, "--connection-kw", power_kw, exit_code=2)
    assert [
        each["connection_kw"] for each in json.loads(run(market, "homes", town.path, "--json").stdout)
    ] == [14, 14]


async def test_a_farm_waits_alone_until_its_true_connection_is_registered(tmp_path):
    town = make_town(
        tmp_path / "town", [Household(home="ann", meter="AT1"), Household(home="farm", meter="AT2")]
    )
    async with opened(town) as running:
        write_readings(town.inbox / "ann.csv", meters=["AT1"])
        write_readings(town.inbox / "farm.csv", meters=["AT2"], kwh="900")
        note = await morning_after(running, FIRST)
        assert "1 homes billed" in str(note)
        assert "farm" in run(market, "held-readings", town.path).stdout
        run(market, "change-home", town.path, "farm", "--connection-kw", "1000")
        assert f"{FIRST}: 2 homes billed" in str(await morning_after(running, FIRST + timedelta(days=1)))
        farm, ann = [(await bill_of(running, home)).amount_nano for home in ("farm", "ann")]
        assert farm == 1800 * ann
        asked = HomeId(party_id=town.party("farm"))
        assert (
            await running.member("registrar").evaluate("registry:read_home", asked, Home)
        ).limit_wh == 10**6
