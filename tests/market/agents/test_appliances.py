"""Appliances: the choice of a start, one start for each press, and their part in the joint plan."""

import os
from contextlib import closing

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.appliance_starts import read_runs, start_due
from market.agents.forecast.outlook import day_problems
from market.agents.ledger import Exchange, StandaloneLedger
from market.agents.main_loop import begin_slot, plan_slot, step
from market.agents.ports import AlreadyOn, DeviceError
from market.agents.simulated import SimulatedDevices
from market.agents.store import MemoryStore
from market.home_app.store import HomeStore
from market.homes.flows import FlowSolver
from market.households.appliances import OVER_MQTT, Appliance, ApplianceKind, ApplianceRun, RunStage
from market.households.household import Household
from market.households.readings import Reading, Source
from market.storage.records import Records
from market.tariffs.files import read_tariff
from market.tariffs.tariff import TariffError
from tests.market.agents.support import AROUND, BATTERY, CALENDAR, HOUR_S, at, ledger, store_of
from tests.market.simulation.replay.days import TARIFF

__all__ = ["ledger"]

WASHER = Appliance(kind=ApplianceKind.WASHING_MACHINE, minutes=120, energy_kwh=2, started_by=OVER_MQTT)
DRYER = replace(WASHER, kind=ApplianceKind.DRYER)
HOME = Household(home="ann", meter="AT1", appliances=(WASHER, DRYER))


class Killed(BaseException):
    """Nothing in the agent handles this."""


class Link(SimulatedDevices):
    """Counts the starts; `refusal` is raised before one is sent, and `failure` after it."""

    refusal = failure = last_start_s = None
    starts = 0

    def check_start(self, _appliance):
        if self.refusal:
            raise self.refusal
        return self.last_start_s

    def start(self, _appliance):
        self.starts += 1
        if self.failure:
            raise self.failure


def press(store, hour, ready_by, appliance=WASHER):
    run = ApplianceRun(appliance=appliance, pressed_s=at(hour), ready_by_s=at(ready_by))
    assert store.swap_appliance_run("ann", None, run)
    return run


def run_of(store):
    return store.appliance_runs(["ann"])["ann"][0]


def pressed(ledger, hour, ready_by, appliance=WASHER, home=HOME):
    store = store_of(home)
    press(store, hour, ready_by, appliance)
    return Agent(home, ledger, store, Link(home, AROUND, at_s=at(hour)))


async def live(agent, first, last):
    for minute in range(round(60 * first), round(60 * last), 30):
        await step([agent], at(minute / 60))


@pytest.mark.parametrize(
    ("hour", "ready_by", "best"),
    [(6, 20, 9), (17, 31, 21), (17, 22, 20), (22, 30, 22), (17.5, 20, 17.5)],
    ids=["own sun", "after the peak price", "partly in it", "at once if all is equal", "within a slot"],
)
async def test_the_cheapest_start_is_chosen_and_sent_once(ledger, hour, ready_by, best):
    agent = pressed(ledger, hour, ready_by)
    await live(agent, hour, ready_by + 1)
    run = run_of(agent.store)
    assert agent.devices.starts == 1
    assert run.stage == RunStage.STARTED
    assert agent.faults == []
    assert at(best) <= run.start_s <= at(best + 0.5)  # a start that is planned for now waits for a tick
    assert run.end_s <= at(ready_by)


async def test_two_appliances_do_not_count_on_the_same_sun_and_the_plan_has_their_energy(ledger):
    agent = pressed(ledger, 6, 20)
    press(agent.store, 6, 21, DRYER)
    await step([agent], at(6))
    assert [each.start_s for each in agent.runs] == [at(11), at(9)]
    assert agent.plan.net_wh[2:9] == [500, -500, -500, -500, -500, -1_500, -1_500]


def test_the_start_follows_the_energy_that_the_joint_plan_expects_from_neighbours(ledger):
    agent, planned_wh = pressed(ledger, 22, 31), np.zeros((1, 24), dtype=np.int64)
    planned_wh[0, 4:6] = 1_500
    read_runs([agent], at(22))
    plan_slot([agent], at(22), Exchange(0 * planned_wh, planned_wh))
    assert run_of(agent.store).start_s == at(26)


async def test_a_suggestion_stays_as_it_is_and_nothing_is_sent(ledger):
    agent = pressed(ledger, 6, 20, replace(WASHER, started_by=""))
    await live(agent, 6, 21)
    assert run_of(agent.store).start_s == at(9)
    assert agent.devices.starts == 0
    assert agent.faults == []


async def test_a_suggestion_follows_the_prices_that_the_family_saw(ledger):
    store = store_of(HOME)
    run = press(store, 5.5, 20, replace(WASHER, started_by=""))
    shown = (300_000,) * 9 + (50_000,) * 2 + (300_000,) * 13  # from the slot at 05:00 on
    assert store.swap_appliance_run("ann", run, replace(run, expected_nano_per_wh=shown))
    await step([Agent(HOME, ledger, store, Link(HOME, AROUND, at_s=at(6)))], at(6))
    assert run_of(store).start_s == at(14)


@pytest.mark.parametrize(("night_nano_per_wh", "best"), [(190_000, 9), (170_000, 18)])
async def test_a_suggestion_compares_the_peak_charge_with_vat(tmp_path, night_nano_per_wh, best):
    """After sunset, the run raises the peak by 1 kW, which costs 24 ct with VAT. It saves 22 or 26 ct."""
    (tmp_path / "peak.yaml").write_text(
        TARIFF + "peak:\n  - {name: Peak, energy_from: any, per_kw_month: 0.2}\n"
    )
    ledger = StandaloneLedger(CALENDAR, read_tariff(tmp_path / "peak.yaml"))
    store = store_of(HOME)
    run = press(store, 6, 20, replace(WASHER, started_by=""))
    shown = (300_000,) * 12 + (night_nano_per_wh,) * 12  # from the slot at 06:00 on
    assert store.swap_appliance_run("ann", run, replace(run, expected_nano_per_wh=shown))
    await step([Agent(HOME, ledger, store, Link(HOME, AROUND, at_s=at(6)))], at(6))
    assert run_of(store).start_s == at(best)


async def test_without_prices_and_telemetry_it_still_starts_in_time(ledger, monkeypatch):
    def fail(error):
        def raising(*_):
            raise error

        return raising

    agent = pressed(ledger, 6, 12)
    monkeypatch.setattr(type(ledger), "tariffs", fail(TariffError("the tariff has ended")))
    monkeypatch.setattr(Link, "read", fail(DeviceError("the meter is away")))
    await live(agent, 6, 13)
    assert agent.devices.starts == 1
    assert run_of(agent.store).start_s == at(10)


@pytest.mark.parametrize("failure", [Killed(), DeviceError("no answer in time")])
async def test_a_start_that_may_have_arrived_is_not_repeated_and_the_family_is_told(ledger, failure):
    agent = pressed(ledger, 10, 12)
    agent.devices.failure = failure
    read_runs([agent], at(10))
    try:
        start_due([agent], at(10))
    except Killed:
        agent = Agent(HOME, ledger, agent.store, agent.devices)
    await live(agent, 10.5, 13)
    assert agent.devices.starts == 1
    assert run_of(agent.store).stage == RunStage.UNKNOWN
    assert "unknown whether the washing machine has started" in agent.plan.faults[0].sentence


@pytest.mark.parametrize(("back_at", "starts", "told"), [(11, 1, ""), (12, 0, "not started in time (away)")])
async def test_an_unreachable_appliance_is_tried_until_its_time_and_never_later(
    ledger, back_at, starts, told
):
    agent = pressed(ledger, 10, 12)
    agent.devices.refusal = DeviceError("away")
    await live(agent, 10, back_at)
    assert "cannot be started yet (away)" in agent.faults[0].sentence
    agent.devices.refusal = None
    await live(agent, back_at, 14)
    assert (agent.devices.starts, len(agent.faults)) == (starts, bool(told))
    assert all(told in each.sentence for each in agent.faults)
    await step([agent], at(36))
    assert (agent.runs, agent.faults) == ((), [])


async def test_a_switch_that_somebody_has_turned_on_gets_no_start_when_it_is_off_again(ledger):
    agent = pressed(ledger, 10, 12)
    agent.devices.refusal = AlreadyOn("on")
    await live(agent, 10, 10.5)
    agent.devices.refusal = None
    await live(agent, 10.5, 12)
    assert agent.devices.starts == 0
    assert run_of(agent.store).stage == RunStage.ALREADY_ON


@pytest.mark.parametrize("refusal", [DeviceError("away"), AlreadyOn("on")])
async def test_an_obstacle_is_reported_from_the_press_on_and_the_family_can_remove_it(ledger, refusal):
    agent = pressed(ledger, 17, 31)
    agent.devices.refusal = refusal
    for hour in (17, 17.5):
        await step([agent], at(hour))
        assert f"cannot be started yet ({refusal}" in agent.faults[0].sentence
    agent.devices.refusal = None
    await step([agent], at(18))
    assert agent.faults == []
    await live(agent, 20, 23)
    assert agent.devices.starts == 1


@pytest.mark.parametrize(
    ("change", "starts"),
    [({"last_start_s": at(16)}, 1), ({"last_start_s": at(18)}, 0), ({"refusal": AlreadyOn("on")}, 0)],
    ids=["button before the press", "button", "switch"],
)
async def test_an_appliance_that_the_family_starts_while_it_waits_gets_no_start(ledger, change, starts):
    agent = pressed(ledger, 17, 31)
    await step([agent], at(17))
    vars(agent.devices).update(change)
    await step([agent], at(18))
    agent.devices.refusal = None
    await live(agent, 20, 23)
    assert agent.devices.starts == starts


@pytest.mark.parametrize("back_at", [21, 24], ids=["as planned", "after an outage"])
async def test_two_heaters_do_not_share_a_small_connection(ledger, back_at):
    washer = replace(WASHER, energy_kwh=1)
    agent = pressed(ledger, 20, 31, washer, replace(HOME, connection_kw=3))
    press(agent.store, 20, 31, replace(washer, kind=ApplianceKind.DRYER))
    await step([agent], at(20))
    await live(agent, back_at, 31)
    first, second = sorted(agent.runs, key=lambda run: run.start_s)
    assert agent.devices.starts == 2
    assert first.end_s <= second.start_s


def test_a_run_that_is_cancelled_during_a_tick_is_not_started(ledger):
    agent = pressed(ledger, 10, 12)
    read_runs([agent], at(10))
    assert agent.store.swap_appliance_run("ann", run_of(agent.store), None)
    start_due([agent], at(10))
    assert (agent.devices.starts, agent.runs) == (0, ())


async def test_a_hosted_home_without_a_link_gets_a_suggestion_and_is_told_that_nothing_starts(ledger):
    agent = Agent(HOME, ledger, store_of(HOME))
    press(agent.store, 9, 20)
    press(agent.store, 9, 20, replace(DRYER, energy_kwh=0.5, started_by=""))
    await begin_slot([agent], at(9))
    assert [(each.start_s, each.problem) for each in agent.runs] == [
        (at(9), ""),
        (at(9), "the agent has no link to your devices"),
    ]


async def test_a_home_without_appliances_never_asks_for_runs(ledger, monkeypatch):
    home = Household(home="ann", meter="AT1", battery=BATTERY)
    monkeypatch.delattr(MemoryStore, "appliance_runs")
    agent = Agent(home, ledger, store_of(home), SimulatedDevices(home, AROUND, at_s=at(0)))
    await step([agent], at(0))
    assert agent.plan.stored_wh


def test_the_joint_plan_moves_an_appliance_into_a_neighbours_sun(ledger):
    store, sunny = store_of(HOME), Household(home="bob", meter="AT2")
    days = {
        "ann": Reading(net_wh=[0] * 24, load_wh=[0] * 24, sun_wh=[0] * 24),
        "bob": Reading(
            net_wh=[0] * 24, load_wh=[0] * 24, sun_wh=[1_000 * (each in (9, 10)) for each in range(24)]
        ),
    }
    store.put_readings(at(-24), days, source=Source.LIVE)
    press(store, 15, 38)
    suggested = press(store, 15, 30, replace(DRYER, started_by=""))
    store.swap_appliance_run("ann", suggested, replace(suggested, start_s=at(23)))
    agents = [Agent(each, ledger, store) for each in (HOME, sunny)]
    problems = day_problems(agents, range(at(24), at(48), HOUR_S), at_s=at(15))
    drawn_kwh = FlowSolver(problems).schedules_together()[0].net_demand_kwh
    assert drawn_kwh["washing_machine"] == pytest.approx(
        [1.0 * (each in (9, 10)) for each in range(24)], abs=0.01
    )
    assert drawn_kwh["must_run"] == pytest.approx([1] + [0] * 23, abs=0.01)


def test_both_databases_refuse_to_change_a_run_that_is_no_longer_there(tmp_path):
    with closing(Records(f"sqlite:///{tmp_path / 'records.db'}")) as records:
        for store in (records, HomeStore(tmp_path / "home.db", HOME)):
            run, other = press(store, 10, 12), press(store, 10, 14, DRYER)
            starting = replace(run, stage=RunStage.STARTING)
            attempts = (run, starting), (run, starting), (run, None), (None, run)
            assert [store.swap_appliance_run("ann", *each) for each in attempts] == [True] + [False] * 3
            assert store.appliance_runs(["ann", "bob"]) == {"ann": (other, starting)}


def test_a_waiting_start_survives_a_restart_at_home_but_not_a_restore(tmp_path):
    path = tmp_path / "home.db"
    run = press(HomeStore(path, HOME), 10, 12)
    assert run_of(HomeStore(path, HOME)) == run
    os.utime(path, (0, 0))  # a backup program puts the file back with its old date
    restored = run_of(HomeStore(path, HOME))
    assert (restored.stage, restored.awaits_start(at(10))) == (RunStage.UNKNOWN, False)
    assert "restored from a backup" in str(restored.fault)
