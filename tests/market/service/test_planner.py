# ruff: noqa: F811 - fixtures of other files
"""Hosted homes are steered while their new plans are late, and plans that are out of date are discarded."""

import asyncio
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from chaincode.services.records import Call
from market.agents.grid.envelopes import Envelopes
from market.agents.ledger import StandaloneLedger
from market.agents.ports import DeviceError
from market.agents.simulated import SimulatedDevices
from market.devices.guard import Guard
from market.executor import Executor
from market.households.devices import CarWish, DeviceState
from market.households.readings import Source
from market.local_time import SlotCalendar
from market.service.hosting import Hosting
from market.storage.records import Records
from network.client import ClientError
from tests.market.agents.grid_promises import RESERVE, grid_of
from tests.market.agents.support import ANN, AROUND, CALENDAR, at, day_of, ledger, store_of  # noqa: F401 - a fixture
from wattloom.supervision import Supervisor

CAR_ONLY = replace(ANN, battery=None, heat_pump=None)
BATTERY_ONLY = replace(ANN, car=None, heat_pump=None)


class HeldExecutor(Executor):
    """Finishes tasks only while it is open."""

    def __init__(self):
        self.is_open = asyncio.Event()
        self.is_open.set()

    async def run(self, kind, task, /, *arguments):
        await self.is_open.wait()
        return task(*arguments)


class LimitedLedger(StandaloneLedger):
    import_wh = None
    is_away = False

    async def envelopes(self, homes, day, /, *, ask=True):
        if ask and self.is_away:
            raise ClientError("away")
        envelopes = Envelopes.wide(len(homes), len(self.calendar.slots_of(day)))
        if self.import_wh is not None:
            envelopes.upper_wh[:] = self.import_wh
            envelopes.groups[:] = 1
        return envelopes


class Street:
    """One hosted home behind the real guard, whose ticks the test makes."""

    def __init__(self, records, tariff):
        self.records = records
        self.ledger = LimitedLedger(CALENDAR, tariff)
        self.executor = HeldExecutor()
        self.tasks = Supervisor()

    def devices(self, home, _state, at_s):
        link = SimulatedDevices(home, AROUND, state=DeviceState(stored_wh=5_000), at_s=at_s)
        return Guard(link, home, zone=CALENDAR.zone)

    async def start(self, home, hour):
        """Make the first plan, and hold back all later ones."""
        self.records.put_households([home])
        self.records.put_readings(at(-24), {"ann": day_of(store_of(home), -24)}, source=Source.LIVE)
        clock = SimpleNamespace(seconds=lambda: self.now_s)
        self.hosting = Hosting(self.ledger, self.records, self, clock, self.tasks, executor=self.executor)
        [self.agent] = self.hosting.agents_of([home])
        await self.tick(hour)
        await self.finish_plans()
        self.executor.is_open.clear()

    async def tick(self, hour):
        """Return the set points in force once the interim targets are there, however slow the machine is."""
        self.now_s = at(hour)
        await self.hosting._tick([self.agent])
        await self.hosting.planner.refresh([self.agent])
        self.agent.steer(self.now_s)
        return self.agent.devices.status.set_points

    async def finish_plans(self):
        self.executor.is_open.set()
        await self.hosting.planner.wait(300)

    def check(self):
        return next(check for check in self.tasks.checks() if check.name == "planning")


@pytest.fixture
async def street(tmp_path, ledger, monkeypatch):
    monkeypatch.setattr("market.service.hosting.QUICK_PLANS_S", 0)
    with closing(Records(f"sqlite:///{tmp_path}/records.db")) as records:
        street = Street(records, ledger.tariff)
        yield street
        street.hosting.close()
        await street.hosting.planner.wait(300)


async def test_a_car_follows_the_second_slot_of_its_last_plan_until_the_new_plan_is_ready(street):
    await street.start(replace(CAR_ONLY, car_wish=CarWish(until_s=at(22), need_wh=2_000)), 20.98)
    assert (await street.tick(20.98)).car_w == 0
    planned_wh = street.agent.plan.car_wh[1]
    assert planned_wh >= 2_000
    for hour in (21, 21.02, 21.04, 21.06):  # beyond the two minutes for which old targets last
        assert (await street.tick(hour)).car_w == planned_wh
    assert street.records.plans()["ann"].from_s == at(20)
    await street.finish_plans()
    assert street.records.plans()["ann"].from_s == at(21)


async def test_devices_are_released_after_an_hour_without_a_plan_and_the_check_warns(street, monkeypatch):
    monkeypatch.setattr("market.service.planner.PLANS_WITHIN_S", 0)
    street.ledger.calendar = SlotCalendar(CALENDAR.zone, 900)
    await street.start(CAR_ONLY, 18)
    for minute in range(2, 60, 2):
        assert (await street.tick(18 + minute / 60)).car_w == 0
    assert await street.tick(19) is None
    assert street.check().state == "warning"
    await street.finish_plans()
    assert (await street.tick(19.01)).car_w == 0
    assert street.check().state == "ok"


async def test_a_new_limit_applies_without_a_new_plan_and_stays_while_the_ledger_is_away(street):
    await street.start(replace(CAR_ONLY, car_wish=CarWish(until_s=at(22), need_wh=2_000)), 21)
    assert (await street.tick(21.01)).car_w >= 2_000
    street.ledger.import_wh = 1_500
    assert (await street.tick(21.02)).car_w == pytest.approx(1_000)  # the household takes 500 W
    street.ledger.is_away = True
    assert (await street.tick(21.03)).car_w == pytest.approx(1_000)


async def test_charge_now_applies_without_a_new_plan(street):
    await street.start(CAR_ONLY, 18)
    assert (await street.tick(18.01)).car_w == 0
    street.records.change_household("ann", car_wish=CarWish(until_s=at(23), need_wh=8_000, at_once=True))
    await street.tick(18.02)
    await street.tick(18.03)
    assert street.agent.telemetry.car_w == pytest.approx(3_700)


async def test_a_call_of_reserve_is_delivered_without_a_new_plan(street):
    grid = street.ledger.services = grid_of(RESERVE, range(21, 24), most_w=500, usual_wh=0)
    grid.promise_of = replace(grid.promise_of, power_w=500)
    street.ledger.resale = True
    await street.start(BATTERY_ONLY, 21.99)
    grid.event = replace(grid.event, calls=[Call(start_s=at(22), end_s=at(23))])
    await street.tick(22)
    await street.tick(22.01)
    assert street.agent.telemetry.grid_w <= -500
    assert street.agent.plan.from_s == at(21)


@pytest.mark.parametrize("change", ["settings", "wish", "limit", "promise"])
async def test_a_plan_is_discarded_if_its_home_has_changed_meanwhile(street, change):
    await street.start(ANN, 17.99)
    await street.tick(18)
    outdated_tasks = set(street.hosting.planner._background)
    outdated_gate = street.executor.is_open
    await asyncio.sleep(0)  # the task reaches the gate
    street.executor.is_open = asyncio.Event()
    if change == "settings":
        street.records.change_household("ann", battery=replace(ANN.battery, reserve_share=0.5))
    elif change == "wish":
        street.records.change_household("ann", car_wish=CarWish(until_s=at(22), need_wh=2_000))
    elif change == "limit":
        street.ledger.import_wh = 3_000
        await street.tick(18.01)
    else:
        street.ledger.services = grid_of(RESERVE, range(21, 24))
        await street.tick(18.01)
    outdated_gate.set()
    await asyncio.wait(outdated_tasks)
    assert street.agent.plan.from_s == at(17)
    await street.tick(18.02)
    await street.finish_plans()
    assert street.records.plans()["ann"].from_s == at(18)


async def test_a_plan_that_cannot_be_stored_fails_the_check_and_is_made_again(street, monkeypatch):
    await street.start(CAR_ONLY, 17.99)
    await street.tick(18)
    with monkeypatch.context() as patch:
        patch.setattr(street.records, "put_plans", Mock(side_effect=OSError("the disk is full")))
        await street.finish_plans()
    assert street.check().state == "failing"
    assert (await street.tick(18.01)).car_w == 0
    await street.finish_plans()
    assert street.records.plans()["ann"].from_s == at(18)


async def test_after_a_gap_in_its_telemetry_a_home_follows_the_plan_from_before_the_gap(street, monkeypatch):
    await street.start(CAR_ONLY, 18)
    with monkeypatch.context() as patch:
        patch.setattr(street.agent.devices.link, "read", Mock(side_effect=DeviceError("silent")))
        assert await street.tick(18.01) is None
        await street.finish_plans()
    street.executor.is_open.clear()
    assert (await street.tick(18.02)).car_w == 0


@pytest.mark.parametrize("changes", [False, True])
async def test_a_promise_is_submitted_only_if_the_settings_it_was_weighed_for_still_hold(street, changes):
    await street.start(BATTERY_ONLY, 12)
    grid = street.ledger.services = grid_of(RESERVE, range(21, 24), most_w=500)
    await street.tick(12.01)
    if changes:
        street.records.change_household("ann", battery=replace(ANN.battery, reserve_share=1.0))
    await street.finish_plans()
    assert bool(grid.promise_of.power_w) is not changes
