"""Agents in quarter hours keep their plans, from a Monday's morning on."""

import asyncio
import dataclasses

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.forecast import outlook
from market.agents.forecast.history import recent_days, state_before
from market.agents.grid.envelopes import Envelopes
from market.agents.ledger import Exchange, StandaloneLedger
from market.agents.main_loop import begin_slot, close_slots, live_through, observe, plan_slot
from market.agents.plan import kept_plans, slot_plans
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.households.devices import CarWish, DeviceState, HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone
from market.tariffs.files import read_tariff
from tests.market.agents.support import MIDNIGHT, at
from tests.market.simulation.replay.days import TARIFF

SLOT_S = 900
CALENDAR = SlotCalendar(time_zone("+01:00"), SLOT_S)
SUN_WH = [400 * (36 <= slot < 60) for slot in range(96)]
LOAD_WH = np.random.default_rng(0).integers(90, 160, 192).tolist()
AROUND = Surroundings(range(MIDNIGHT, at(48), SLOT_S), CALENDAR.zone, LOAD_WH, SUN_WH * 2, [5.0] * 192)
ANN = Household(home="ann", meter="1", battery=HomeBattery(capacity_kwh=5, power_kw=2))
BEN = Household(home="ben", meter="2", car=HomeCar(), heat_pump=HeatPump())
EVE = Household(home="eve", meter="3")


@pytest.fixture
def ledger(tmp_path):
    (tmp_path / "tariff.yaml").write_text(TARIFF)  # 20 cents, and 35 from 16:00 to 21:00
    return StandaloneLedger(CALENDAR, read_tariff(tmp_path / "tariff.yaml"))


def store_of(*homes):
    store = MemoryStore(homes)
    yesterday = Reading(net_wh=[125 - wh for wh in SUN_WH], load_wh=[125] * 96, sun_wh=SUN_WH)
    store.put_readings(at(-24), {each.home: yesterday for each in homes}, source=Source.LIVE)
    return store


def started(ledger, store, at_s):
    homes = list(store.households.values())
    states = [state_before(days, at_s, SLOT_S) for days in recent_days(CALENDAR, store, homes, at_s)]
    agents = [
        Agent(home, ledger, store, SimulatedDevices(home, AROUND, state=state, at_s=at_s))
        for home, state in zip(homes, states, strict=True)
    ]
    observe(agents, at_s)
    return agents


def live(agents, first_s, end_s, exchange=None):
    """Return the first agent's plans."""
    plans = []
    for start_s in range(first_s, end_s, SLOT_S):
        plan_slot(agents, start_s, exchange)
        plans.append(agents[0].plan)
        live_through(agents, start_s)
        close_slots(agents, start_s + SLOT_S)
    return plans


def readings(store):
    return store.readings(at(0), at(48), source=Source.LIVE)


def test_a_battery_runs_by_a_kept_plan_as_by_a_new_one_in_each_slot(ledger, monkeypatch):
    kept, renewed = store_of(ANN), store_of(ANN)
    plans = live(started(ledger, kept, at(12)), at(12), at(18))
    monkeypatch.setattr(kept_plans, "SHOWN", kept_plans.SHOWN._replace(age_s=SLOT_S))
    new_plans = live(started(ledger, renewed, at(12)), at(12), at(18))
    assert [len({each.basis.made_s for each in made}) for made in (plans, new_plans)] == [3, 24]
    assert [each.course for each in plans] == [each.course for each in new_plans]
    assert max(readings(kept)[at(0)]["ann"].stored_wh) > 2_000


def test_a_kept_plan_moves_on_and_still_covers_a_day(ledger):
    first, second = live(started(ledger, store_of(ANN), at(14.5)), at(14.5), at(15))
    assert (second.from_s, second.basis.made_s) == (at(14.75), at(14.5))
    assert second.stored_wh == [*first.stored_wh[1:], first.stored_wh[-1]]
    assert (second.net_wh[:95], len(second.net_wh)) == (first.net_wh[1:], 96)


def test_a_host_that_starts_again_before_or_after_it_plans_stores_the_same(ledger):
    whole, killed = store_of(BEN, ANN, EVE), store_of(BEN, ANN, EVE)
    plans = live(started(ledger, whole, at(20)), at(20), at(23))
    assert len({each.basis.made_s for each in plans}) < len(plans) / 2
    for start_s, plan in zip(range(at(20), at(23), SLOT_S), plans, strict=True):
        plan_slot(started(ledger, killed, start_s), start_s)
        assert live(started(ledger, killed, start_s), start_s, start_s + SLOT_S) == [plan]
    assert readings(killed) == readings(whole)
    assert killed.plans() == whole.plans()


def test_kept_plans_fill_the_car_in_time_and_keep_the_rooms_warm(ledger):
    store = store_of(replace(BEN, car_wish=CarWish(until_s=at(23), need_wh=8_000)))
    plans = live(started(ledger, store, at(19)), at(19), at(23))
    day = readings(store)[at(0)]["ben"]
    assert len({each.basis.made_s for each in plans}) < len(plans) / 2
    assert (day.car_wh[83], day.car_wh[-1]) == pytest.approx((8_000 - 2 * 3_700, 8_000), abs=2)
    assert min(day.indoor_c[76:]) >= 20


def exchange(*, trade_wh=0, limit_wh=np.inf):
    trades_wh, envelopes = np.zeros((1, 96), dtype=np.int64), Envelopes.wide(1, 96)
    trades_wh[0, 40], envelopes.upper_wh[:], envelopes.groups[:] = trade_wh, limit_wh, np.isfinite(limit_wh)
    return Exchange(trades_wh, np.zeros_like(trades_wh), envelopes=envelopes)


def wish(agent):
    agent.household = replace(agent.household, car_wish=CarWish(until_s=at(23), need_wh=1_000))


def told(**values):
    return lambda agent: setattr(agent, "telemetry", replace(agent.telemetry, **values))


def assumed(change):
    return lambda agent: setattr(agent, "plan", replace(agent.plan, **change(agent.plan)))


def other_prices(agent):
    tariff = agent.ledger.tariff
    agent.ledger = dataclasses.replace(agent.ledger, tariff=replace(tariff, charges=tariff.charges[:1]))


CHANGES = {
    "nothing": (BEN, told(), None),
    "nothing much": (ANN, told(stored_wh=500), None),
    "trade": (ANN, told(), exchange(trade_wh=1)),
    "envelope": (ANN, told(), exchange(limit_wh=900)),
    "prices": (ANN, other_prices, None),
    "level": (ANN, told(stored_wh=4_000), None),
    "wish": (BEN, wish, None),
    "car leaves": (BEN, told(car_is_plugged_in=False), None),
    "car took less": (BEN, assumed(lambda plan: {"car_wh": [1, *plan.car_wh[1:]]}), None),
    "cold rooms": (BEN, told(indoor_c=19.8), None),
    "frost": (BEN, told(outdoor_c=2.0), None),
    "use": (BEN, assumed(lambda plan: {"basis": replace(plan.basis, need_wh=[0] * 96)}), None),
    "plan of an earlier release": (ANN, assumed(lambda _: {"basis": None}), None),
    "stop": (ANN, assumed(lambda plan: {"from_s": plan.from_s - SLOT_S}), None),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_home_plans_anew_when_an_assumption_fails(ledger, monkeypatch, name):
    for kind in ("SHOWN", "STEERING"):
        monkeypatch.setattr(kept_plans, kind, getattr(kept_plans, kind)._replace(age_s=2**40))
    home, change, given = CHANGES[name]
    [agent] = started(ledger, store_of(home), at(19))
    live([agent], at(19), at(19.25))
    change(agent)
    plan_slot([agent], at(19.25), given)
    assert agent.plan.basis.made_s == (at(19) if name.startswith("nothing") else at(19.25))


@pytest.mark.parametrize(
    ("home", "given"), [(BEN, exchange(limit_wh=900)), (replace(ANN, agent_orders=True), None)]
)
def test_no_plan_is_kept_that_orders_with_sharing_or_steers_under_a_grid_limit(ledger, home, given):
    plans = live(started(ledger, store_of(home), at(19)), at(19), at(19.5), given)
    assert [(each.basis, each.faults) for each in plans] == [(None, [])] * 2


def cleared(trade_wh, *, place=0):
    """Return the exchange of a peer-to-peer market in which one book has cleared."""
    trades_wh = np.zeros((1, 96), dtype=np.int64)
    trades_wh[0, place] = trade_wh
    return Exchange(trades_wh, np.zeros_like(trades_wh), book_levels=np.full(96, 0.5))


@pytest.mark.parametrize(
    ("home", "trade_wh", "place", "is_kept"),
    [
        (ANN, 900, 0, True),
        (ANN, -300, 4, True),
        (ANN, 1, 5, False),
        (BEN, 400, 0, True),
        (BEN, 900, 0, False),
    ],
)
def test_a_home_keeps_its_plan_when_a_book_clears_near_it(
    ledger, monkeypatch, home, trade_wh, place, is_kept
):
    for kind in ("SHOWN", "STEERING"):
        monkeypatch.setattr(kept_plans, kind, getattr(kept_plans, kind)._replace(age_s=2**40))
    [agent] = started(ledger, store_of(replace(home, agent_orders=True)), at(19))
    [first] = live([agent], at(19), at(19.25), cleared(100))
    for _ in range(2):  # a repeated slot must not deduct the trade again
        plan_slot([agent], at(19.25), cleared(trade_wh, place=place))
    assert agent.plan.basis.made_s == (at(19) if is_kept else at(19.25))
    if is_kept:
        assert agent.plan.net_wh[place] + trade_wh == first.net_wh[place + 1]
        assert agent.plan.course.firm_w == (0 if place else 4 * trade_wh)


def test_a_home_that_orders_keeps_its_plans_in_the_estimate_of_its_day_alone(ledger, monkeypatch):
    monkeypatch.setattr(kept_plans, "STEERING", kept_plans.STEERING._replace(age_s=2**40))
    agents = started(ledger, store_of(replace(BEN, agent_orders=True)), at(19))
    for start_s in (at(19), at(19.25)):
        plan_slot(agents, start_s, are_shown=False)
        live_through(agents, start_s)
        close_slots(agents, start_s + SLOT_S)
    assert agents[0].plan.basis.made_s == at(19)


def test_renewals_are_spread_over_the_slots(ledger):
    [plan] = live(started(ledger, store_of(ANN), at(0)), at(0), at(0.25))
    [tariff] = ledger.tariffs([ANN], range(at(0), at(24), SLOT_S))
    now = replace(plan.basis, made_s=at(0.25), start=DeviceState(), digest=plan.basis.next_digest)
    homes = [replace(ANN, home=f"home{number:04d}") for number in range(1_600)]
    renewed = [kept_plans.kept(plan, now, each, tariff, slot_s=SLOT_S) for each in homes].count(None)
    assert renewed == pytest.approx(100, abs=30)


async def test_other_tasks_run_between_chunks_whose_size_changes_no_plan(ledger, monkeypatch):
    homes = [replace(ANN, home=name) for name in "abc"]
    together, apart, seen = store_of(*homes, EVE), store_of(*homes, EVE), []
    await begin_slot(started(ledger, together, at(12)), at(12))
    for module in (slot_plans, outlook):
        monkeypatch.setattr(module, "TOGETHER", 2)
    planning = asyncio.create_task(begin_slot(started(ledger, apart, at(12)), at(12)))
    while not planning.done():
        seen.append(len(apart.plans()))
        await asyncio.sleep(0)
    assert {2, 3} <= set(seen)
    assert apart.plans() == together.plans()
