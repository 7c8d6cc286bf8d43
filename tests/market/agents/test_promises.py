# ruff: noqa: F811 - fixtures of other files
"""An agent weighs the grid operator's events, holds back what it promises, and delivers it.

The ledger's side is played here; `tests/market/simulation/replay/test_grid_week.py` has the real one.
"""

from dataclasses import replace as changed

import pytest
from msgspec.structs import replace

from chaincode.services.records import Call
from market.agents.agent import Agent
from market.agents.control.override import Button, Override
from market.agents.grid.promises import PromiseVerdict
from market.agents.main_loop import step
from market.agents.plan.reasons import ActionReason
from market.households.devices import DeviceState, HeatPump
from market.households.household import HomeBattery, Household
from tests.market.agents.grid_promises import RESERVE, RESPONSE, agent_of, grid_of, live  # noqa: F401 - fixtures
from tests.market.agents.support import AROUND, HOUR_S, at, day_of, ledger, store_of  # noqa: F401 - a fixture

STORES = Household(home="ann", meter="AT1", battery=HomeBattery(capacity_kwh=6, power_kw=3))


async def test_demand_response_is_delivered_and_a_late_slot_makes_up_for_an_oven(agent_of):
    grid, load_wh = grid_of(RESPONSE, range(18, 20)), [500] * 72
    load_wh[18] = 2_400  # beyond the battery's power
    home = replace(STORES, battery=HomeBattery(capacity_kwh=9, power_kw=3))
    agent = agent_of(home, grid, around=changed(AROUND, load_wh=load_wh), hour=9)
    await live(agent, range(9, 18))
    assert grid.promise_of.power_w == 1_000
    assert agent.plan.pledges[0].verdict == PromiseVerdict.ALL
    assert any(each.reason is ActionReason.GRID and each.from_s == at(18) for each in agent.plan.actions)
    net_wh = await live(agent, range(18, 20))
    assert net_wh[18] == -600
    assert -2_150 < sum(net_wh[18:20]) <= -2_000


async def test_reserve_is_held_back_and_delivered_without_notice_while_the_ledger_goes_away(agent_of):
    grid = grid_of(RESERVE, range(21, 24))
    load_wh = [1_500 if 16 <= hour < 21 else 500 for hour in range(72)]  # would empty the battery
    agent = agent_of(STORES, grid, around=changed(AROUND, load_wh=load_wh), hour=9)
    await live(agent, range(9, 22))
    grid.event = replace(grid.event, calls=[Call(start_s=at(22), end_s=at(23))])
    for at_s in range(at(22), at(23) + 1, 180):
        await step([agent], at_s)
        grid.is_away = True
        agent = Agent(STORES, agent.ledger, agent.store, agent.devices) if at_s == at(22) else agent
    assert grid.promise_of.power_w == 1_000
    assert -1_100 < day_of(agent.store).net_wh[22] <= -1_000


@pytest.mark.parametrize(
    ("home", "terms", "usual_wh", "verdict"),
    [
        (Household(home="ann", meter="AT1"), RESPONSE, 500, PromiseVerdict.NO_DEVICES),
        (STORES, RESPONSE, None, PromiseVerdict.NO_BASELINE),
        (STORES, replace(RESPONSE, price_nano_per_wh=10_000), 0, PromiseVerdict.COST_LIMIT),
        (
            replace(STORES, battery=HomeBattery(capacity_kwh=1, power_kw=3)),
            RESERVE,
            0,
            PromiseVerdict.DEVICES_LIMIT,
        ),
    ],
)
async def test_nothing_is_promised_that_cannot_be_delivered_or_does_not_pay(
    agent_of, home, terms, usual_wh, verdict
):
    grid = grid_of(terms, range(18, 20), usual_wh=usual_wh)
    agent = agent_of(home, grid)
    await live(agent, [12])
    assert grid.promise_of.power_w == 0
    assert agent.plan.pledges[0].verdict == verdict


async def test_a_promise_that_the_gate_cuts_is_delivered_as_it_stands(agent_of):
    grid = grid_of(RESPONSE, range(18, 20))
    agent = agent_of(replace(STORES, battery=HomeBattery(capacity_kwh=9, power_kw=3)), grid, hour=9)
    await live(agent, range(9, 17))
    assert grid.promise_of.power_w == 1_000
    grid.promise_of = replace(grid.promise_of, power_w=600)
    await live(agent, [17])
    [firm] = agent.plan.pledges
    assert sum((await live(agent, range(18, 20)))[18:20]) <= -1_200
    assert (firm.power_w, firm.weighed_w) == (600, 600)
    assert (firm.verdict, firm.earns_nano) == (PromiseVerdict.ALL, 720_000_000)  # 1.2 kWh at 0.60


async def test_a_promise_is_cut_to_what_the_battery_can_do(agent_of):
    grid = grid_of(RESPONSE, range(18, 20), most_w=8_000)
    agent = agent_of(STORES, grid, hour=9)
    await live(agent, [9])
    assert 500 <= grid.promise_of.power_w < 2_250
    assert agent.plan.pledges[0].verdict is PromiseVerdict.DEVICES_LIMIT


@pytest.mark.parametrize(("resale", "power_w"), [(False, 0), (True, 1_000)])
async def test_bought_energy_is_exported_only_where_resale_is_allowed(agent_of, resale, power_w):
    grid = grid_of(RESPONSE, range(18, 20))
    await live(agent_of(STORES, grid, hour=16, state=DeviceState(stored_wh=6_000), resale=resale), [16])
    assert grid.promise_of.power_w == power_w


@pytest.mark.parametrize(("high_c", "power_w"), [(20, 0), (22, 500)])
async def test_a_heat_pump_pauses_only_if_rooms_may_be_warmed_ahead(agent_of, high_c, power_w):
    grid = grid_of(RESPONSE, range(18, 20), most_w=500, usual_wh=1_300)
    agent = agent_of(Household(home="ann", meter="AT1", heat_pump=HeatPump(high_c=high_c)), grid, hour=14)
    net_wh = await live(agent, range(14, 20))
    assert grid.promise_of.power_w == power_w
    assert not power_w or sum(net_wh[18:20]) <= 2 * (1_300 - power_w)
    assert min(day_of(agent.store).indoor_c[14:20]) > 19.97


async def test_a_skipped_event_changes_nothing(agent_of):
    grid = grid_of(RESPONSE, range(18, 20))
    agent = agent_of(STORES, grid, hour=14)
    grid.promise_of = replace(grid.promise_of, power_w=0, is_skipped=True)
    assert await live(agent, range(14, 20)) == await live(agent_of(STORES, None, hour=14), range(14, 20))
    assert agent.plan.pledges[0].verdict is PromiseVerdict.SKIPPED


@pytest.mark.parametrize("is_known_ahead", [True, False])
async def test_nothing_is_promised_for_a_day_after_the_homes_last(agent_of, is_known_ahead):
    grid = grid_of(RESPONSE, range(32, 34), usual_wh=2_000)
    grid.event = replace(grid.event, period_start_s=at(24))
    agent = agent_of(STORES, grid, hour=21)
    if not is_known_ahead:
        await live(agent, [21])
        assert grid.promise_of.power_w == 1_000
    agent.household = replace(STORES, until=agent.ledger.calendar.day(at(0)))
    await live(agent, range(22 - is_known_ahead, 23))
    assert grid.promise_of.power_w == 0


async def test_a_promise_that_is_not_firm_yet_is_withdrawn_for_the_time_of_a_button(agent_of):
    agent = agent_of(STORES, grid := grid_of(RESPONSE, range(18, 20)), hour=9)
    await live(agent, range(9, 10))
    assert grid.promise_of.power_w == 1_000
    agent.override = Override(button=Button.HOLD, from_s=at(10), until_s=at(19))
    await live(agent, range(10, 11))
    assert grid.promise_of.power_w == 0
