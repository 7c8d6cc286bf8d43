# ruff: noqa: F811 - fixtures of other files
"""The check of steered homes follows what their devices really get, and a leap of the clock releases them."""

import asyncio
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents import main_loop
from market.agents.ports import DeviceError
from market.agents.simulated import SimulatedDevices
from market.executor import Executor
from market.households.readings import Source
from market.service.hosting import Hosting
from market.storage.records import Records
from tests.market.agents.support import ANN, AROUND, at, day_of, ledger, started, store_of  # noqa: F401 - a fixture
from wattloom.supervision import Supervisor

BATTERY_ONLY = replace(ANN, car=None, heat_pump=None)


class Link(SimulatedDevices):
    is_unplugged = False

    def read(self, at_s):
        if self.is_unplugged:
            raise DeviceError("is silent")
        return super().read(at_s)


class Street(Executor):
    """Hosted homes with their links, their shared connection, and the executor of their plans."""

    def __init__(self, records, ledger):
        self.records = records
        self.links = {}
        self.link_fault = ""
        self.is_paused = False
        self.solves = asyncio.Event()
        self.solves.set()
        self.now_s = at(0)
        self.tasks = Supervisor(is_paused=lambda: self.is_paused)
        clock = SimpleNamespace(seconds=lambda: self.now_s)
        self.hosting = Hosting(ledger, records, self, clock, self.tasks, executor=self)

    def devices(self, home, state, at_s):
        link = self.links[home.home] = Link(home, AROUND, state=state, at_s=at_s)
        link.is_unplugged = home.home.startswith("never")
        return link

    def check(self):
        if self.link_fault:
            raise DeviceError(self.link_fault)

    async def run(self, kind, task, /, *arguments):
        await self.solves.wait()
        return task(*arguments)

    def host(self, *names, home=BATTERY_ONLY):
        homes = [replace(home, home=name, meter=name) for name in names]
        self.records.put_households(homes)
        self.agents = self.hosting.agents_of(homes)

    async def tick(self, after_s=15):
        self.now_s += after_s
        await self.hosting._tick(self.agents)
        if self.solves.is_set():
            await self.hosting.planner.wait(300)

    async def state_after(self, seconds, name="steered_homes"):
        for _ in range(seconds // 15):
            await self.tick()
        self.found = next(check for check in self.tasks.checks() if check.name == name)
        return self.found.state


@pytest.fixture
async def street(tmp_path, ledger, monkeypatch):
    monkeypatch.setattr("market.service.hosting.QUICK_PLANS_S", 0)
    with closing(Records(f"sqlite:///{tmp_path}/records.db")) as records:
        street = Street(records, ledger)
        yield street
        street.hosting.close()
        await street.hosting.planner.wait(300)


async def test_families_that_unplug_one_by_one_or_never_connect_raise_no_alarm(street):
    street.host("ann", "bob", "never1", "never2")
    assert await street.state_after(180) == "ok"
    assert street.hosting.steering.steered == 2
    for home in ("ann", "bob"):
        street.links[home].is_unplugged = True
        assert await street.state_after(420) == "ok"
    assert street.hosting.steering.steered == 0


async def test_homes_that_are_lost_together_fail_the_check_until_they_return(street):
    street.host("ann", "bob", "cy")
    assert await street.state_after(30) == "ok"
    street.links["ann"].is_unplugged = street.links["bob"].is_unplugged = True
    assert await street.state_after(30) == "ok"
    assert await street.state_after(60) == "failing"
    assert "ann, bob" in street.found.sentence
    street.links["ann"].is_unplugged = False
    assert await street.state_after(30) == "ok"


async def test_a_lost_connection_fails_the_check_even_for_one_home_that_has_never_reported(street):
    street.host("never")
    street.link_fault = "the MQTT broker cannot be reached"
    assert await street.state_after(30) == "ok"
    assert await street.state_after(60) == "failing"
    assert street.link_fault in street.found.sentence
    street.link_fault = ""
    assert await street.state_after(15) == "ok"


async def test_a_single_home_whose_plan_never_comes_fails_the_check_within_two_minutes(street):
    street.solves.clear()
    street.host("ann")
    assert await street.state_after(120) == "failing"
    assert "for lack of a plan: ann" in street.found.sentence


async def test_the_check_of_planning_fails_until_a_plan_is_stored_again(street, monkeypatch):
    street.host("ann")
    with monkeypatch.context() as patch:
        patch.setattr(street.records, "put_plans", Mock(side_effect=OSError("the disk is full")))
        await street.tick()
    street.solves.clear()
    assert await street.state_after(60, "planning") == "failing"
    street.solves.set()
    assert await street.state_after(45, "planning") == "ok"


async def test_a_pause_releases_the_devices_and_steering_resumes_after_it(street):
    street.host("ann")
    await street.state_after(30)
    release = street.links["ann"].release = Mock()
    street.is_paused = True
    await street.tick()
    release.assert_called_once()
    assert street.hosting.steering.steered == 0
    street.is_paused = False
    await street.state_after(30)
    assert street.hosting.steering.steered == 1


async def test_a_day_through_the_planner_uses_the_battery_as_a_replay_does(street, ledger):
    store = store_of(BATTERY_ONLY)
    street.host("ann")
    street.records.put_readings(at(-24), {"ann": day_of(store, -24)}, source=Source.LIVE)
    replayed = started(ledger, store, 0)
    main_loop.observe([replayed], at(0))
    for hour in range(24):
        await main_loop.begin_slot([replayed], at(hour))
        main_loop.live_through([replayed], at(hour))
    main_loop.close_slots([replayed], at(24))

    while street.now_s < at(24):
        await street.tick(0)  # steer by the plan that the last tick has asked for
        await street.tick(120)
    expected = day_of(store)
    assert max(expected.stored_wh) > 4_000
    assert day_of(street.records).net_wh == pytest.approx(expected.net_wh, abs=50)
