"""A replay under spot prices, and what its command tells."""

import asyncio
import json
from dataclasses import replace
from datetime import date

import numpy as np
import pytest
from typer.testing import CliRunner

from market.agents.simulated import Surroundings
from market.commands.market.replay import _show
from market.households.devices import DeviceState
from market.households.household import HomeBattery, Household
from market.local_time import day_start_s
from market.simulation.replay.baselines import Cost, HomeScenario, by_one_planner
from market.simulation.replay.result import TownResult
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from market.tariffs.files import read_tariff
from market.tariffs.tariff import NoPrice
from tests.market.simulation.replay.days import TARIFF, write_days
from tests.market.tariffs.price_stand_in import price_server
from wattloom.cli import app

SPOT = (
    TARIFF.partition("charges:")[0]
    + """
spot: {prices: prices.csv, fallback_cents_per_kwh: 10}
charges:
  - {name: Energy, part: energy, energy_from: utility, spot_factor: 1, cents_per_kwh: 8}
feed_in:
  - {spot_factor: 1, cents_per_kwh: 0}
"""
)


def write_tariff(folder, cents, text=SPOT):
    """Write a tariff whose spot prices begin on 9 June, the first day that `write_days` trades."""
    rows = (f"2024-06-{9 + hour // 24:02} {hour % 24:02}:00,{each}\n" for hour, each in enumerate(cents))
    (folder / "prices.csv").write_text("start,cents_per_kwh\n" + "".join(rows))
    (folder / "tariff.yaml").write_text(text)
    return folder / "tariff.yaml"


def planned(file):
    """Plan two hours of a home that has nothing but an empty battery."""
    tariff = read_tariff(file)
    start_s = day_start_s(date(2024, 6, 9), tariff.zone)
    around = Surroundings(range(start_s, start_s + 7_200, 3_600), tariff.zone, [0, 0], [0, 0], None)
    home = Household(home="a", meter="a", battery=HomeBattery(capacity_kwh=5.0, power_kw=1.0))
    return by_one_planner(tariff, [HomeScenario(home, around, DeviceState())])


def test_the_planner_feeds_in_from_a_battery_as_homes_can(tmp_path):
    cost, is_least = planned(write_tariff(tmp_path, [-15] + [20] * 23))
    assert cost == pytest.approx((-0.07 - 0.20 * 0.95**2, 0.01 * (1 + 0.95**2)))
    assert is_least


@pytest.mark.parametrize(("cents", "text"), [(-50, SPOT), (5, SPOT.replace("kwh: 0}", "kwh: 9}"))])
def test_a_planner_with_stand_ins_is_no_bound(tmp_path, cents, text):
    assert not planned(write_tariff(tmp_path, [cents] * 24, text))[1]


@pytest.mark.parametrize(
    ("change", "has_shares"), [({}, True), ({"perfect": 8.5}, False), ({"perfect_is_least": False}, False)]
)
def test_shares_are_shown_only_of_a_true_bound(capsys, change, has_shares):
    found = TownResult(
        ("a",),
        np.array([8.0]),
        np.array([9.0]),
        7.0,
        1,
        rebate=np.ones(1),
        inverter=Cost(10),
        sharing=Cost(9),
    )
    _show(replace(found, **change), "today", as_json=False)
    shown = capsys.readouterr().out
    assert ("%" in shown) == has_shares
    assert ("no share of the possible saving" in shown) == (not has_shares)


@pytest.mark.parametrize(("paid", "outcome"), [(7.5, "has saved 0.25 EUR"), (8.5, "has lost 0.75 EUR")])
def test_the_saving_is_split_into_sharing_and_coordination_after_wear(capsys, paid, outcome):
    costs = {"rebate": np.ones(1), "wear": 0.5, "alone_wear": 0.25, "sharing": Cost(8, 0.25)}
    found = TownResult(("a",), np.array([paid]), np.array([9.0]), 7.0, 1, currency="EUR", **costs)
    _show(found, "today", as_json=False)
    assert f"plain sharing has saved 1.00 EUR, and coordination {outcome}" in capsys.readouterr().out
    _show(found, "today", as_json=True)
    facts = json.loads(capsys.readouterr().out)
    assert (facts["by_sharing"], facts["by_coordination"]) == (1, facts["saved"] - 1)


def test_days_without_spot_prices_are_refused_before_anything_is_written(tmp_path):
    data = write_days(tmp_path / "data", days=11)
    given = {"tariff": str(write_tariff(data, [8] * 24)), "most_homes": 2}
    sentence = "no spot prices for 2024-06-10: .* needs the prices of 2024-06-09 to 2024-06-10"
    with pytest.raises(NoPrice, match=sentence):
        open_town(tmp_path / "town", data, days=2, **given)
    assert not (tmp_path / "town").exists()
    open_town(tmp_path / "town", data, days=1, **given)
    with pytest.raises(NoPrice, match=sentence):
        open_town(tmp_path / "town", data, days=2, **given)


@pytest.mark.long
def test_a_replay_downloads_its_prices_once_and_again_only_to_be_extended(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    data = write_days(tmp_path / "data", days=12, homes=2)
    town = tmp_path / "town"
    with price_server(read_tariff(data / "tariff.yaml").zone) as server:
        tariff = write_tariff(data, [], SPOT.replace("prices.csv", f"'{server.url}'"))
        for days in (1, 3):
            replayed = open_town(town, data, days=days, tariff=str(tariff), most_homes=2, battery_kwh=0)
            result = asyncio.run(replay(replayed, speed=0, on_duty=lambda *_: None))
            assert result.billed == days
    stored = [replayed.town.spot_prices.read(date(2024, 6, day)) for day in (9, 10, 11)]
    assert [set(day.nano_per_wh) for day in stored] == [{9_000}, {10_000}, {11_000}]
    assert server.asked == [(9, 10), (11, 12)]


@pytest.mark.long
def test_a_replay_tells_names_batteries_currency_and_that_it_was_finished(tmp_path):
    data = write_days(tmp_path / "data", days=10, homes=2)
    tariff = write_tariff(data, ([8] * 11 + [-15] * 3 + [8] * 4 + [20] * 2 + [8] * 4) * 2)
    given = ["market", "replay", "--data", data, "--days", 1, "--to", tmp_path / "town", "--tariff", tariff]
    first, again = (CliRunner().invoke(app, list(map(str, given))) for _ in range(2))
    assert "h0 is home0001 (with a simulated battery of 5 kWh), h1 is home0002;" in first.stderr
    assert "0 of 2 homes followed the live balance" in first.stderr
    assert f"with --live-balance, and with --to {tmp_path / 'town-balance'}\n" in first.stderr
    assert "pay, EUR" in first.stdout
    assert "100 %" in first.stdout
    assert ["was finished before" in each.stderr for each in (first, again)] == [False, True]
    assert again.exit_code == 0
