import asyncio
from datetime import date
from functools import partial
from random import Random

import pytest
from msgspec.structs import replace

from market.commands.market.example import open_example
from market.households.household import Household
from market.households.readings import Source
from market.read_model.views import Views
from market.service.run import DUTIES
from market.service.views import open_views
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from market.storage.agenda import Duty
from market.storage.folder import Town
from market.storage.settings import TEMPLATE, SettingsError
from tests.market.simulation.replay.days import write_days


class Stopped(Exception):
    """Ends a replay like a stop of its process."""


def live(folder, data, *, days, stop_after=None):
    town = open_town(folder, data, days=days, tariff=str(data / "tariff.yaml"), most_homes=10)
    done = []

    def on_duty(event, note):
        done.append(event)
        if len(done) == stop_after:
            raise Stopped

    return asyncio.run(replay(town, speed=0, on_duty=on_duty)), done


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    return write_days(tmp_path_factory.mktemp("data"), days=10)


def test_a_town_trades_and_is_billed_and_nobody_pays_more_than_alone(tmp_path, data):
    found, done = live(tmp_path / "town", data, days=1)
    assert found.billed == 1
    assert found.losers == []
    assert found.paid.sum() < found.alone.sum()
    assert sum(event.duty is Duty.SESSION for event in done) == 2  # for this day, and for the next


@pytest.mark.long
def test_homes_save_as_much_by_admm_on_the_ledger_as_when_they_agree_before(tmp_path, data):
    saved = {}
    for coordination in ("second-order", "admm"):
        town = tmp_path / coordination
        with pytest.raises(Stopped):
            live(town, data, days=1, stop_after=1)
        settings = town / "market.toml"
        text = settings.read_text()
        assert 'coordination = "second-order"' in text
        settings.write_text(text.replace('coordination = "second-order"', f'coordination = "{coordination}"'))
        found, _ = live(town, data, days=1)
        saved[coordination] = float(found.alone.sum() - found.paid.sum())
    assert saved["admm"] == pytest.approx(saved["second-order"], rel=0.1)


def test_a_replay_leaves_a_real_market_alone(tmp_path, data):
    settings = TEMPLATE.substitute(
        organisation="town",
        chain_id="town",
        time_zone="Europe/Vienna",
        tariff="tariff.yaml",
        slot_minutes=15,
        address="127.0.0.1:7460",
    )
    Town.create(tmp_path / "town", settings, now_s=0)
    with pytest.raises(SettingsError, match="a market of other homes"):
        live(tmp_path / "town", data, days=1)
    Town(tmp_path / "town").add_homes([Household(home="ann", meter="h0")], now_s=0)
    with pytest.raises(SettingsError, match="a real market"):
        live(tmp_path / "town", data, days=1)


@pytest.mark.long
def test_a_town_that_was_stopped_pays_the_same_as_one_that_was_not(tmp_path, data):
    whole, events = live(tmp_path / "whole", data, days=1)
    with pytest.raises(Stopped):
        live(tmp_path / "stopped", data, days=1, stop_after=len(events) // 2)
    resumed, _ = live(tmp_path / "stopped", data, days=1)
    assert resumed.paid.tolist() == whole.paid.tolist()


def test_a_town_with_cars_and_heat_pumps_pays_the_same_if_each_duty_is_done_twice(
    tmp_path, data, monkeypatch
):
    """So it is after a kill between a duty and its entry in the journal."""

    def paid(name):
        town = open_example(tmp_path / name, homes=3, data=data)
        return asyncio.run(replay(town, speed=0, on_duty=lambda *_: None)).paid.tolist()

    async def twice(duty, market, event):
        await duty(market, event)
        return await duty(market, event)

    once = paid("once")
    for name, duty in DUTIES.items():
        monkeypatch.setitem(DUTIES, name, partial(twice, duty))
    assert paid("twice") == once


def test_agents_keep_a_reserve_and_trade_for_no_home_that_is_away(tmp_path, data):
    town = open_town(tmp_path / "town", data, days=1, tariff=str(data / "tariff.yaml"), most_homes=10)
    records = town.town.records()
    sunny, away, other = records.households()
    battery = replace(sunny.battery, reserve_share=0.4)
    records.put_households([replace(sunny, battery=battery), replace(away, trades_from=date.max)])
    live(tmp_path / "town", data, days=1)
    readings = records.readings(0, 2**40, source=Source.LIVE, home=sunny.home)
    stored_wh = [wh for start_s in sorted(readings) for wh in readings[start_s][sunny.home].stored_wh]
    once_full = stored_wh[next(at for at, wh in enumerate(stored_wh) if wh >= 2_000) :]
    assert min(once_full) == 2_000 < max(once_full)
    slots = town.town.settings.slots_of(town.first)
    assert records.day_plans(slots.start).keys() == {sunny.home, other.home}
    records.close()
    database = open_views(town.town)
    traded = [
        any(trades.session.energy_wh + trades.orders.energy_wh)
        for trades in (Views(database).trades(f"town.{home.home}", slots) for home in (sunny, away, other))
    ]
    [session] = Views(database).sessions(slots.start, slots.stop)
    database.close()
    assert session.homes == 2
    assert traded == [False] * 3


@pytest.mark.long
def test_agents_do_not_see_the_future(tmp_path, data):
    """Other data after now change neither plans nor trades."""
    now, found = 30, []
    for name in ("as-measured", "other-future"):
        days = write_days(tmp_path / name, days=10)
        if name == "other-future":
            _spoil(days / "homes.csv", after=8 * 24 + 9 - 24 + now)
        town = tmp_path / f"{name}-town"
        with pytest.raises(Stopped):
            live(town, days, days=1, stop_after=now)
        records = Town(town).records()
        found.append((records.plans(), records.journal(now, without=Duty.BILL)))
        records.close()
    assert found[0] == found[1]


def _spoil(file, *, after):
    """Write noise in place of what homes use, and the sunny one generates, after so many hours."""
    head, *rows = file.read_text().splitlines()
    noise, hours = Random(7), 240
    for at, row in enumerate(rows):
        when, home, _, _ = row.split(",")
        if at % hours >= after:
            sun = noise.uniform(0, 4) if home == "h0" else 0
            rows[at] = f"{when},{home},{noise.uniform(0, 4):.3f},{sun:.3f}"
    file.write_text("\n".join([head, *rows]) + "\n")


@pytest.mark.long
def test_a_school_is_replayed_with_the_connection_that_it_needs(tmp_path):
    file = write_days(tmp_path / "data", days=10) / "homes.csv"
    file.write_text(file.read_text().replace(",h2,", ",h2,6"))  # 60 kWh more in each hour
    found, _ = live(tmp_path / "town", file.parent, days=1)
    assert (found.billed, found.losers) == (1, [])
    assert found.paid.argmax() == 2
