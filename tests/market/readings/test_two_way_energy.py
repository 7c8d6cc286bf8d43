"""Which meter files have both registers, and what becomes of the energy that both counted in one slot."""

import json
from contextlib import closing
from datetime import UTC, datetime

import pytest
from typer.testing import CliRunner

from market.households.household import Household
from market.readings.day_readings import readings_of
from market.readings.file_import import take_file
from tests.market.meter_files.splits.samples import metering_data, sdat
from tests.market.meter_files.standards.mscons_samples import USE, item, single
from tests.market.service.town import FIRST, HOMES, make_town, start_s, write_registers
from tests.market.simulation.replay.days import TARIFF
from wattloom.cli import app

MIDNIGHT = datetime.fromtimestamp(start_s(FIRST), UTC)
NETTED = TARIFF + "bill_both_registers: false\n"
UNCLEAR = "Consumption kWh,Generation kWh"


@pytest.fixture
def market(tmp_path):
    town = make_town(tmp_path / "town", [*HOMES, Household(home="cid", meter="AT3", feed_in_meter="AT4")])
    with closing(town.records()) as records:
        yield town, records


def noon_wh(market, home="ann"):
    reading = readings_of(*market, FIRST).known[home]
    return reading.net_wh[12], reading.two_way_or_zero_wh[12]


@pytest.mark.parametrize(
    ("tariff", "columns", "cents", "warning"),
    [
        (NETTED, "import_kwh,export_kwh", 4 * 24, ""),
        (NETTED, UNCLEAR, 4 * 24, ""),
        (TARIFF, "load_kwh,pv_kwh", 4 * 24, ""),
        (TARIFF, "import_kwh,export_kwh", 5 * 24 - 6, ""),
        (TARIFF + "bill_both_registers: true", "import_kwh,export_kwh", 5 * 24 - 6, ""),
        (TARIFF, "1.29.0 kWh,Einspeisung kWh", 5 * 24 - 6, ""),
        (TARIFF + "peak: [{name: Peak, per_kw_month: 1}]", "import_kwh,export_kwh", 5 * 144 - 6, ""),
        (TARIFF, UNCLEAR, 4 * 24, "may be measured behind the meter"),
    ],
    ids=["netted", "netted anyway", "own use", "default", "stated", "codes", "peak", "unclear"],
)
def test_a_bill_from_a_file_follows_the_tariff(tmp_path, tariff, columns, cents, warning):
    file = write_registers(tmp_path / "meter.csv", FIRST, columns, ann=(5, 1))
    total_cents, said = bill_of(file, tariff)
    assert total_cents == cents
    assert warning in said
    assert ("netted" in said) == bool(warning)


@pytest.mark.parametrize(
    ("columns", "options", "cents"),
    [
        ("import_kwh,export_kwh", [], 5 * 24 - 6),
        (UNCLEAR, ["--read", "Generation kWh=generation, register"], 5 * 24 - 6),
        (UNCLEAR, [], 4 * 24),
    ],
)
@pytest.mark.parametrize("neighbours_columns", ["import_kwh,export_kwh", "load_kwh,pv_kwh"])
def test_converting_a_file_changes_no_bill(tmp_path, columns, options, cents, neighbours_columns):
    own = write_registers(tmp_path / "ann.csv", FIRST, columns, ann=(5, 1))
    other = write_registers(tmp_path / "bob.csv", FIRST, neighbours_columns, bob=(2, 1))
    command = ["readings", "convert", own, other, "--to", tmp_path / "all.csv", *options]
    assert CliRunner().invoke(app, list(map(str, command))).exit_code == 0
    assert bill_of(tmp_path / "all.csv", TARIFF)[0] == cents


def bill_of(file, tariff):
    """Return Ann's total in cents, and the warnings."""
    (terms := file.with_name("tariff.yaml")).write_text(tariff)
    command = ["tariff", "bill", file, "--tariff", terms, "--period", FIRST, "--json"]
    result = CliRunner().invoke(app, list(map(str, command)))
    return json.loads(result.stdout)["ann"]["total_cents"], result.stderr


@pytest.mark.parametrize(("tariff", "netted_wh"), [(TARIFF, 0), (NETTED, 3_000)])
def test_an_import_states_the_netted_energy_without_a_warning(market, tmp_path, tariff, netted_wh):
    (market[0].path / "tariff.yaml").write_text(tariff)
    imported = take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT1=(5, 1), AT2=(2, 3)))
    assert imported.netted_wh == netted_wh
    assert not any("are netted" in str(warning) for warning in imported.warnings)


def test_an_import_warns_if_it_nets_against_the_tariff(market, tmp_path):
    imported = take_file(*market, write_registers(tmp_path / "a.csv", FIRST, UNCLEAR, AT1=(5, 1)))
    assert "AT1: use and generation are netted" in str(imported.warnings[-1])
    assert noon_wh(market) == (4_000, 0)


def test_a_homes_own_file_is_netted(market, tmp_path):
    take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT1=(5, 1)), uploaded_by="ann")
    assert noon_wh(market) == (4_000, 0)


def test_a_feed_in_meter_is_the_second_register(market, tmp_path):
    take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT3=(2, 0), AT4=(0, 5)))
    assert noon_wh(market, "cid") == (-3_000, 2_000)


def test_the_registers_may_come_in_separate_messages(market, tmp_path):
    (market[0].path / "tariff.yaml").write_text(NETTED)
    for direction, kwh in (("Consumption", 0.25), ("Production", 0.1)):
        series = metering_data("AT1", MIDNIGHT, [kwh] * 96, direction=direction)
        (tmp_path / "a.xml").write_text(sdat(series, created="2024-06-03T04:30:00Z"))
        imported = take_file(*market, tmp_path / "a.xml")
    assert noon_wh(market) == (600, 400)
    assert imported.netted_wh == 9_600


def test_one_direction_does_not_erase_an_export_that_the_net_energy_hides(market, tmp_path):
    take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT1=(5, 1)))
    (tmp_path / "b.txt").write_text(single(item([0.25] * 96, USE, first=MIDNIGHT), name="AT1"))
    assert "would erase the other" in str(take_file(*market, tmp_path / "b.txt").left_out[0])
    assert noon_wh(market) == (4_000, 1_000)
