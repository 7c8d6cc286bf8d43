"""What an agent's process records across a restart, a jump of its clock, and a sensor that is away."""

import asyncio
from datetime import date
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents.main_loop import close_slots
from market.agents.ports import Telemetry
from market.agents.wording import as_english
from market.home_app.alone.process import AloneProcess, OwnSite
from market.home_app.alone.tariff import OwnTariff
from market.home_app.clock import HomeClock
from market.home_app.folder import HomeFolder
from market.home_app.page.settings import PageSettings
from market.home_app.process import STALLED_S
from market.home_app.settings import HomeSettings
from market.households.household import HomeBattery
from market.households.readings import Source

TARIFF = OwnTariff(time_zone="Europe/Berlin", cents_per_kwh=40, feed_in_cents_per_kwh=8)
SEEN = Telemetry(at_s=0, grid_w=400, battery_w=-2_000, stored_wh=8_800)


@pytest.fixture
async def site(tmp_path):
    battery = HomeBattery(capacity_kwh=10, power_kw=5)
    settings = HomeSettings(tariff=TARIFF, battery=battery, page=PageSettings(listen="127.0.0.1:0"))
    return OwnSite(HomeFolder.create(tmp_path / "home"), settings)


def midnight_of(site):
    return site.facts.calendar.slots_of(date(2026, 1, 12)).start


def watch(process, minutes, seen=SEEN):
    """Read the devices in some minutes of the day, and close the slots that are over."""
    agent = process._agent
    agent.devices = SimpleNamespace(read=lambda at_s: replace(seen, at_s=at_s), close=Mock())
    for minute in minutes:
        at_s = midnight_of(process._link) + 60 * minute
        agent.observe(at_s)
        close_slots([agent], at_s)


def recorded(site):
    midnight = midnight_of(site)
    [day] = site.store.readings(midnight, midnight + 1, source=Source.LIVE)[midnight].values()
    return day


async def stop(process):
    stopped = asyncio.Event()
    stopped.set()
    process._steer = asyncio.Event().wait  # a step would race with the stop
    await process.run(stopped, lambda _: None)


async def test_a_restart_in_the_middle_of_a_slot_leaves_no_gap(site):
    first = AloneProcess(site, dry_run=False)
    watch(first, range(9), replace(SEEN, grid_w=1_100))
    site.clock.now_s = lambda: midnight_of(site) + 8 * 60
    await stop(first)
    watch(AloneProcess(site, dry_run=False), range(9, 31))
    day = recorded(site)
    assert day.missing == []
    assert day.net_wh == [(8 * 1_100 + 6 * 400) // 14 // 4, 100]

    watch(AloneProcess(site, dry_run=False), range(31, 33))  # after a crash, the stored slot is out of date
    assert recorded(site) == day


async def test_a_mean_over_skipped_hours_is_not_spread_over_them(site):
    process = AloneProcess(site, dry_run=False)
    watch(process, range(16))
    watch(process, [600], replace(SEEN, mean_s=585 * 60))
    watch(process, range(601, 616))
    assert recorded(site).missing == list(range(1, 40))


@pytest.mark.parametrize("away", [{"battery_w": None}, {"sun_w": 0.0}], ids=["battery", "sun"])
async def test_a_slot_without_the_power_of_battery_or_sun_is_missing(site, away):
    process = AloneProcess(site, dry_run=False)
    watch(process, range(16))
    watch(process, range(16, 31), replace(SEEN, **away, unavailable=tuple(away)))
    assert recorded(site).missing == [1]


async def test_a_level_whose_sensor_is_away_follows_the_batterys_power(site):
    process = AloneProcess(site, dry_run=False)
    watch(process, range(16))
    watch(process, range(16, 31), replace(SEEN, stored_wh=None, unavailable=("stored_wh",)))
    assert recorded(site).stored_wh == [8_800, 8_300]


async def test_nothing_is_steered_while_a_replays_clock_stands_still(site):
    site.clock = HomeClock(is_replayed=True)
    site.clock.see_block(midnight_of(site))
    process = AloneProcess(site, dry_run=False)
    site.clock._moved_s -= STALLED_S + 1
    assert not await process._jobs.attempt("step", process._step)
    assert as_english(process._status().faults) == [
        "the simulated market's clock stands still, so nothing is steered"
    ]
    site.clock.see_block(midnight_of(site) + 1)
    assert await process._jobs.attempt("step", process._step)


async def test_a_set_point_outlasts_several_jumps_of_a_replays_clock(site):
    site.clock = HomeClock(is_replayed=True)
    assert AloneProcess(site, dry_run=False)._agent.hold_s >= 3 * 3_600


async def test_a_day_is_estimated_only_once_its_last_slot_is_stored(site, monkeypatch):
    process = AloneProcess(site, dry_run=False)
    watch(process, range(24 * 60))
    monkeypatch.setattr(process, "_today", lambda: date(2026, 1, 13))  # midnight has come after the step
    await process._estimate_saving()
    watch(process, [24 * 60])
    await process._estimate_saving()
    [day] = process._savings.recent(date(2026, 1, 13)).days
    assert day.missing_s == 0
