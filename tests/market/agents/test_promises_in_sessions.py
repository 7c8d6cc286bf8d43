# ruff: noqa: F811 - fixtures of other files
"""A day's session does not plan with energy that a home has promised to the grid operator."""

import numpy as np
from msgspec.structs import replace

from market.agents.forecast.outlook import day_problems
from market.homes.community_solver import CommunitySolver
from market.households.household import HomeBattery, Household
from tests.market.agents.grid_promises import RESERVE, RESPONSE, agent_of, grid_of, live  # noqa: F401 - fixtures
from tests.market.agents.support import HOUR_S, at, ledger  # noqa: F401 - a fixture

HOME = Household(home="ann", meter="AT1", battery=HomeBattery(capacity_kwh=6, power_kw=3))
TOMORROW = range(at(24), at(48), HOUR_S)


async def planned_at_noon(agent_of, terms, hours):
    """Return tomorrow's meter flows and battery levels, kWh, if neighbours pay most from 17:00 to 19:00."""
    grid = grid_of(terms, hours)
    grid.event = replace(grid.event, period_start_s=at(24))
    agent = agent_of(HOME, grid, hour=10, resale=True)
    await live(agent, range(10, 11))
    assert grid.promise_of.power_w == 0
    await live(agent, range(11, 12))
    assert grid.promise_of.power_w == 1_000
    (problem,) = day_problems([agent], TOMORROW, at_s=at(12))
    prices = np.where(np.isin(np.arange(24), (17, 18)), 0.30, 0.15)
    solver = CommunitySolver.of([problem])
    trades_kwh = solver.solve_exchange(prices, np.zeros((1, 24)), 1e-3)
    (plan,) = solver.keep(trades_kwh)
    return plan.grid_kwh + plan.trade_kwh - plan.fed_in_kwh, plan.devices["battery"]["level_kwh"]


async def test_a_session_plans_the_demand_response_that_is_announced_for_tomorrow_evening(agent_of):
    flow_kwh, _ = await planned_at_noon(agent_of, RESPONSE, range(44, 46))
    assert flow_kwh[17:19].sum() < -1
    assert (flow_kwh[20:22] <= -1).all()


async def test_a_session_does_not_sell_the_reserve_that_a_battery_holds(agent_of):
    flow_kwh, level_kwh = await planned_at_noon(agent_of, RESERVE, range(43, 47))
    assert flow_kwh[17] < -1
    assert (flow_kwh[18:22] > -0.001).all()  # a call is measured against the slot before it
    assert (level_kwh[18:21] >= 2 * (1 + 0.5)).all()  # a test and a call, each with the home's own use
    assert flow_kwh[22] <= -1  # without a call, the last slot is the test
