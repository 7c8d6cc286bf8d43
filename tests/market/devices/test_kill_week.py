"""A week on a fast clock in which broker, Home Assistant, ledger and agent are killed at random.

While Home Assistant or the broker is down, nobody can reach the house, and its devices have no timeout. The
battery's reserve is asserted even then, for as long as the guard's margin lasts; the car's departure for all
other times. What breaks beyond that is printed.
KILL_DAYS shortens the week, and KILL_SEED chooses other victims.
"""

import os
import random
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from datetime import time as clock_time

import pytest
from msgspec.structs import replace

from chaincode.api.context import MarketClock
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery
from market.local_time import local_time
from market.units import NANO, to_wh
from tests.market.devices.house import CONTROLS, DISCHARGE
from tests.market.devices.rig import ENTITIES, eventually, running_rig
from tests.market.home_app.harness import fast_town

DAYS, SPEED = int(os.environ.get("KILL_DAYS", "7")), 900
SEED = int(os.environ.get("KILL_SEED", "1"))
TIMEOUT_S, RESERVE_WH, NEED_WH = 10, 2_000, 8_000
MARGIN_S = 5 * TIMEOUT_S
"""The outage that the reserve outlasts on a fast clock, in real seconds: 12.5 hours in the house."""
MODEL = {
    "battery": HomeBattery(capacity_kwh=10, power_kw=5, reserve_share=RESERVE_WH / 10_000),
    "car": HomeCar(need_kwh=NEED_WH / 1_000, power_kw=11, leaves_at_weekends=clock_time(7)),
    "heat_pump": HeatPump(low_c=20, high_c=22),
}


class Life:
    """Moves the house by the market's clock, and watches its limits.

    Attributes
    ----------
    reachable_since : monotonic time since which Home Assistant shows the house; infinite while it does not
    broken, excused : limits that were broken while the house could be reached, and around an outage
    """

    def __init__(self, house, measured, clock):
        self._house, self._measured, self._clock = house, measured, clock
        self._load_wh, self._sun_wh = to_wh(measured.homes[0].load_kwh), to_wh(measured.homes[0].pv_kwh)
        self.reachable_since, self.broken, self.excused = 0.0, set(), set()
        self.forced_s = self.discharged_s = self.lived_s = self.departures = 0
        self._car_wh, self.lost_at = NEED_WH, 0.0

    @contextmanager
    def going_on(self):
        def live():
            at_s = self._now_s()
            while not stop.wait(0.1):
                self._step(at_s, (at_s := self._now_s()))

        stop, thread = threading.Event(), threading.Thread(target=live)
        thread.start()
        try:
            yield self
        finally:
            stop.set()
            thread.join()

    def _now_s(self):
        return self._clock.start_s + (time.time() - self._clock.since_s) * SPEED

    def _step(self, from_s, until_s):
        house, now, seconds = self._house, local_time(int(until_s), self._measured.zone), until_s - from_s
        limits = self.excused if time.monotonic() < self.reachable_since + TIMEOUT_S else self.broken
        self.lived_s, self.forced_s = self.lived_s + seconds, self.forced_s + seconds * house.is_forced
        self._car_wh += house.car_w * seconds / 3_600
        house.step(seconds)
        is_discharged = house.mode == DISCHARGE and house.battery_w < 0
        self.discharged_s += seconds * is_discharged
        if is_discharged and house.stored_wh < RESERVE_WH - 100:
            lost_s = time.monotonic() - self.lost_at
            (limits if lost_s > MARGIN_S else self.broken).add(
                f"{now:%d %H} h: the battery is forced below its reserve, {lost_s:.0f} s into an outage"
            )
        if not 20 <= house.target_c <= 22:
            self.broken.add(f"{now:%d %H} h: the target is {house.target_c} °C")
        is_home = not 7 <= now.hour < 17
        if house.is_plugged_in and not is_home:
            self.departures += 1
            if self._car_wh < NEED_WH:
                limits.add(f"{now:%d %H} h: the car leaves with {self._car_wh:.0f} Wh")
        if not is_home:
            self._car_wh = 0
        slot = min(int(until_s - self._measured.slot_start_s) // 3_600, len(self._load_wh) - 1)
        house.set(load_w=int(self._load_wh[slot]), sun_w=int(self._sun_wh[slot]))
        house.set(is_plugged_in=is_home, car_is_full=self._car_wh >= 2 * NEED_WH)


def settings_of(house):
    return {entity_id: getattr(house, name) for entity_id, (name, _) in CONTROLS.items()}


def recorded(rig):
    """Return cost less income, as Home Assistant has them."""
    names, period = (
        ["wattloom:cost", "wattloom:income"],
        {"start_time": "2024-01-01T00:00:00Z", "period": "day"},
    )
    with rig.home_assistant.api.commands() as ask:
        found = ask("recorder/statistics_during_period", statistic_ids=names, types=["change"], **period)
    cost, income = (sum(row["change"] for row in found.get(name, ())) for name in names)
    return cost - income


@pytest.mark.long
def test_random_kills_break_no_limit_leave_no_device_forced_and_lift_no_bill(tmp_path):
    chance, kills, releases_s = random.Random(SEED), [], []
    with (
        running_rig(tmp_path / "rig", packaged=tuple(ENTITIES)) as rig,
        fast_town(tmp_path, homes=3, days=DAYS, speed=SPEED) as town,
    ):

        def devices(folder):
            return replace(rig.settings(folder, tuple(ENTITIES)), timeout_s=TIMEOUT_S)

        first = settings_of(rig.house)
        agent = town.pair("home0001", devices, tick_s=5, **MODEL)
        parts = {
            "broker": rig.broker,
            "Home Assistant": rig.home_assistant,
            "ledger": town.ledger,
            "agent": agent,
        }
        store = agent.folder.store(agent.folder.settings(), agent.folder.facts())
        agent.start()
        clock = agent.until(lambda: store.note("fast_clock", MarketClock))
        with Life(rig.house, town.replayed.measured, clock).going_on() as life:
            while True:
                agent.until_step(lambda step: step.telemetry and step.written_s > time.time() - 2)
                with suppress(subprocess.TimeoutExpired):
                    town.service.process.wait(chance.uniform(5, 45))
                    break
                kills += (victims := chance.sample(sorted(parts), chance.choice([1, 1, 2, 4])))
                if {"broker", "Home Assistant"} & set(victims):
                    life.reachable_since, life.lost_at = float("inf"), time.monotonic()
                for name in victims:
                    parts[name].kill()
                time.sleep(chance.uniform(0, 3))
                for name in set(victims) - {"agent"}:
                    parts[name].start()
                rig.await_house()
                life.reachable_since = min(life.reachable_since, time.monotonic())
                if "agent" in victims:
                    began = time.monotonic()
                    eventually(lambda: settings_of(rig.house) == first, "the release without an agent")
                    releases_s.append(round(time.monotonic() - began))
                    agent.start()
            town.service.wait()
            bills = agent.until(lambda: len(found := store.bills()) >= DAYS and found, "all bills")
            paid = sum(sum(each.total_nano) for each in bills) / NANO
            agent.until(lambda: recorded(rig) == pytest.approx(paid), "the statistics")
            agent.stop()
            eventually(lambda: settings_of(rig.house) == first)
    counts, steered = {name: kills.count(name) for name in parts}, life.forced_s / life.lived_s
    print(f"{counts=}\n{releases_s=}\n{steered=:.0%}\n{sorted(life.excused)=}")  # noqa: T201
    print(f"forced to discharge for {life.discharged_s / 3_600:.1f} h")  # noqa: T201
    assert life.discharged_s > 0
    assert life.broken == set()
    assert steered > 0.25
    assert life.departures >= DAYS
    assert max(releases_s, default=0) < 3 * TIMEOUT_S
    assert all(sum(each.total_nano) <= each.tariff_nano and min(each.rebate_nano) >= 0 for each in bills)
    assert sum(sum(each.rebate_nano) for each in bills) > 0
    assert "Traceback" not in agent.said
    assert rig.home_assistant.token not in agent.said
