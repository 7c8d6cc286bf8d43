"""Which meter files have both registers, and what becomes of the energy that both counted in one slot."""

import json
from contextlib import closing
from datetime import UTC, datetime

import pytest
from typer.testing import CliRunner

from market.households.household import Household
from market.town.readings.day_readings import readings_of
from market.town.readings.file_import import take_file
from tests.market.data.splits.samples import metering_data, sdat
from tests.market.data.standards.mscons_samples import USE, item, single
from tests.market.replay.days import TARIFF
from tests.market.service.town import FIRST, HOMES, make_town, start_s, write_registers
from wattloom.cli import app

MIDNIGHT = datetime.fromtimestamp(start_s(FIRST), UTC)
BOTH = TARIFF + "bill_both_registers: true\n"


@pytest.fixture
def market(tmp_path):
    town = make_town(tmp_path / "town", [*HOMES, Household(home="cid", meter="AT3", feed_in_meter="AT4")])
    with closing(town.records()) as records:
        yield town, records


def noon_wh(market, home="ann"):
    reading = readings_of(*market, FIRST).known[home]
    return reading.net_wh[12], reading.two_way_or_zero_wh[12]


@pytest.mark.parametrize(
    ("tariff", "columns", "options", "cents", "warning"),
    [
        (TARIFF, "import_kwh,export_kwh", [], 4 * 24, "1.000 kWh of import are netted"),
        (TARIFF, "load_kwh,pv_kwh", [], 4 * 24, ""),
        (BOTH, "import_kwh,export_kwh", [], 5 * 24 - 6, ""),
        (BOTH, "1.29.0 kWh,Einspeisung kWh", [], 5 * 24 - 6, ""),
        (BOTH + "peak: [{name: Peak, per_kw_month: 1}]", "import_kwh,export_kwh", [], 5 * 144 - 6, ""),
        (BOTH, "load_kwh,pv_kwh", [], 4 * 24, "may be measured behind the meter"),
        (BOTH, "load_kwh,pv_kwh", ["--read", "pv_kwh=generation, register"], 5 * 24 - 6, ""),
    ],
    ids=["netted", "own use", "both", "codes", "peak", "unclear", "answered"],
)
def test_a_bill_from_a_file_follows_the_tariff(tmp_path, tariff, columns, options, cents, warning):
    file = write_registers(tmp_path / "meter.csv", FIRST, columns, ann=(5, 1))
    (tmp_path / "tariff.yaml").write_text(tariff)
    command = ["tariff", "bill", file, "--tariff", tmp_path / "tariff.yaml", "--period", FIRST, "--json"]
    result = CliRunner().invoke(app, [*map(str, command), *options])
    bill = json.loads(result.stdout)["ann"]
    assert bill["total_cents"] == cents
    assert warning in result.stderr
    assert ("netted" in result.stderr) == bool(warning)


def test_an_import_states_the_netted_energy_without_a_warning(market, tmp_path):
    imported = take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT1=(5, 1), AT2=(2, 3)))
    assert imported.netted_wh == 3_000
    assert not any("are netted" in warning for warning in imported.warnings)


def test_an_import_warns_if_it_nets_against_the_tariff(market, tmp_path):
    (market[0].path / "tariff.yaml").write_text(BOTH)
    imported = take_file(*market, write_registers(tmp_path / "a.csv", FIRST, "load_kwh,pv_kwh", AT1=(5, 1)))
    assert "AT1: use and generation are netted" in imported.warnings[-1]
    assert noon_wh(market) == (4_000, 0)


def test_a_homes_own_file_is_netted(market, tmp_path):
    take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT1=(5, 1)), uploaded_by="ann")
    assert noon_wh(market) == (4_000, 0)


def test_a_feed_in_meter_is_the_second_register(market, tmp_path):
    take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT3=(2, 0), AT4=(0, 5)))
    assert noon_wh(market, "cid") == (-3_000, 2_000)


def test_the_registers_may_come_in_separate_messages(market, tmp_path):
    for direction, kwh in (("Consumption", 0.25), ("Production", 0.1)):
        series = metering_data("AT1", MIDNIGHT, [kwh] * 96, direction=direction)
        (tmp_path / "a.xml").write_text(sdat(series, created="2024-06-03T04:30:00Z"))
        imported = take_file(*market, tmp_path / "a.xml")
    assert noon_wh(market) == (600, 400)
    assert imported.netted_wh == 9_600


def test_one_direction_does_not_erase_an_export_that_the_net_energy_hides(market, tmp_path):
    take_file(*market, write_registers(tmp_path / "a.csv", FIRST, AT1=(5, 1)))
    (tmp_path / "b.txt").write_text(single(item([0.25] * 96, USE, first=MIDNIGHT), name="AT1"))
    assert "would erase the other" in take_file(*market, tmp_path / "b.txt").left_out[0]
    assert noon_wh(market) == (4_000, 1_000)
