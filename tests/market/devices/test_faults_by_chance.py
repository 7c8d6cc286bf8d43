"""Seeded mixes of kills, restarts, stale states and frozen readings, on a simulated clock.

Each seed is an hour of one home. No battery may stay forced, and none may be forced below its reserve.
"""

import random
from contextlib import suppress
from datetime import UTC

import pytest

from market.agents.ports import DeviceError, SetPoints
from market.devices.opening import open_devices
from market.devices.settings import DevicesSettings, EvccSettings
from market.households.household import HomeBattery, Household
from tests.market.devices.evcc_stand_in import running_evcc
from tests.market.devices.simulated_makes import GRID, RESERVE_WH, STEP_S, SimulatedHome, Sonnen, Sungrow
from tests.support import searches

HOUR_S = 3_600
RELEASED_WITHIN_S = 300
"""The set point's 180 s, and the automation's attempts while a device loses writes."""

LEVEL_STEP_WH = 10
"""The sensors round to 0.1 %."""


def faults_of(home, chance):
    """Return the events of an hour by their time. The faults begin within ten minutes, so they overlap."""
    server, make, events = home.server, home.make, []
    began_s = chance.choice([20, chance.randrange(1_200)])

    def add(begin, end, *, lasts_s, at_s=None):
        at_s = began_s + chance.randrange(600) if at_s is None else at_s
        events.extend([(at_s, begin), (at_s + chance.randrange(*lasts_s), end)])

    def freeze(*entity_ids):
        def thaw():
            for each in entity_ids:
                server.frozen.pop(each, None)

        at_s = chance.choice([0, chance.randrange(began_s + 600)])
        add(lambda: server.freeze(*entity_ids), thaw, lasts_s=(600, HOUR_S), at_s=at_s)

    def stop_agent():
        if home.guard is not None:
            home.guard.close()
        home.kill_agent()

    if chance.random() < 0.6:
        cut_s = began_s + chance.randrange(600)
        add(server.kill, lambda: server.start(stale_s=chance.choice([15, 60])), lasts_s=(30, 600), at_s=cut_s)
        if chance.random() < 0.6:
            add(home.kill_agent, home.start_agent, lasts_s=(30, 1_800), at_s=cut_s)
    if chance.random() < 0.5:  # before the agent can notice a frozen select
        add(home.kill_agent, home.start_agent, lasts_s=(5, 900), at_s=chance.randrange(20, 120))
    for _ in range(chance.randrange(3)):
        add(chance.choice([home.kill_agent, home.kill_agent, stop_agent]), home.start_agent, lasts_s=(5, 600))
    if chance.random() < 0.5:
        freeze(*make.table["entities"].values())
    if chance.random() < 0.6:
        freeze(make.table["level"], *chance.choice([(), (GRID, make.table["power"])]))
    if chance.random() < 0.3:
        add(lambda: setattr(make, "is_deaf", True), lambda: setattr(make, "is_deaf", False), lasts_s=(5, 20))
    events.append((chance.randrange(2_400, 3_000), home.kill_agent))
    return sorted(events, key=lambda event: event[0])


def live_an_hour(home, chance):
    """Return what went wrong, and for how long the battery was forced to discharge."""
    make, events, broken = home.make, faults_of(home, chance), set()
    make.stored_wh, unwanted_s, discharged_s = chance.uniform(2_200, 3_200), 0, 0
    make.measure()
    home.start_agent()
    for at_s in range(0, HOUR_S, STEP_S):
        while events and events[0][0] <= at_s:
            events.pop(0)[1]()
        if at_s % 300 == 0:
            home.wanted_w = chance.choice([-4_600, -4_600, -3_000, -1_000, 0, 2_000, None])
            make.load_w = chance.randrange(150, 1_500)
        home.live(STEP_S)
        is_wanted = home.guard is not None and home.guard.status.set_points is not None
        # While Home Assistant is down, nothing can reach the battery.
        unwanted_s = unwanted_s + STEP_S * home.server.is_running if make.is_forced and not is_wanted else 0
        if unwanted_s > RELEASED_WITHIN_S:
            broken.add("left forced")
        if (make.forced_w or 0) < 0:
            discharged_s += STEP_S
            if make.stored_wh < RESERVE_WH - LEVEL_STEP_WH:
                broken.add("reserve passed")
    return broken, discharged_s


@pytest.mark.parametrize("make", [Sungrow, Sonnen])
def test_no_battery_in_home_assistant_stays_forced_or_passes_its_reserve(tmp_path, monkeypatch, make):
    seeds, broken, discharged_s = searches.seeds(300), {}, 0
    for seed in seeds:
        (folder := tmp_path / str(seed)).mkdir()
        broken[seed], seconds = live_an_hour(SimulatedHome(make(), folder, monkeypatch), random.Random(seed))
        discharged_s += seconds
    assert {seed: found for seed, found in broken.items() if found} == {}
    assert discharged_s > 0.1 * HOUR_S * len(seeds)


def test_no_battery_in_evcc_stays_forced(tmp_path):
    household = Household(
        home="anna", meter="1", battery=HomeBattery(capacity_kwh=10, power_kw=4, modes_only=True)
    )
    seeds, forced, steered = searches.seeds(200), [], 0
    for seed in seeds:
        chance = random.Random(seed)
        (folder := tmp_path / str(seed)).mkdir()
        with running_evcc() as site:
            settings = DevicesSettings(link="evcc", evcc=EvccSettings(url=site.url))
            for _ in range(chance.randrange(2, 5)):
                site.wait(chance.randrange(100))
                devices = open_devices(settings, household, folder=folder, zone=UTC)
                battery_w = chance.choice([0, 4_000])
                for _ in range(chance.randrange(1, 7)):
                    with suppress(DeviceError):
                        devices.read(site.now_s)
                        site.wait(chance.choice([0, 0, 0, 65]))  # a plan may take long
                        devices.apply(SetPoints(until_s=site.now_s + 180, battery_w=battery_w))
                    site.home_w += 1
                    site.wait(20)
            site.wait(120)
        forced += [seed] * (site.mode != "normal")
        steered += bool(site.inverter_writes)
    assert forced == []
    assert steered == len(seeds)
