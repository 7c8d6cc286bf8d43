"""What a home wants to trade follows its live measurements and its battery."""

import asyncio
from dataclasses import replace as with_fields

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.services.records import Call, Service
from market.agents.agent import Agent
from market.agents.control.override import Button, Override
from market.agents.grid.promises import AgentPromise
from market.agents.ledger import Exchange
from market.agents.main_loop import begin_slot, close_slots, live_through, observe, plan_slot
from market.agents.orders.demand import OrderSlot, orders_by_readings, past_meters_wh, wanted_meters_wh
from market.agents.simulated import SimulatedDevices
from market.agents.store import MemoryStore
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from tests.market.agents.grid_promises import RESERVE, grid_of
from tests.market.agents.support import AROUND, BATTERY, SUN_WH, at, ledger  # noqa: F401 - a fixture

PLAIN = Household(home="ann", meter="AT1", agent_orders=True)


def exchange(trade_wh=0):
    trades_wh = np.zeros((1, 24), dtype=np.int64)
    trades_wh[0, 0] = trade_wh
    return Exchange(trades_wh, 0 * trades_wh, book_levels=np.full(24, 0.5))


def agent_in(hour, ledger, home=PLAIN, *, around=AROUND, days=5, stored_wh=0, source=Source.LIVE):  # noqa: F811
    """Return an agent that has lived through half of an hour. Its home usually draws 500 Wh an hour."""
    store = MemoryStore([home])
    usual = Reading(net_wh=[500 - wh for wh in SUN_WH], load_wh=[500] * 24, sun_wh=SUN_WH)
    usual = replace(usual, quality=[Quality.MEASURED] * 24)
    for ago in range(1, days + 1):
        store.put_readings(at(-24 * ago), {"ann": usual}, source=source)
    devices = SimulatedDevices(home, around, state=DeviceState(stored_wh=stored_wh), at_s=at(hour))
    agent = Agent(home, ledger, store, devices if source is Source.LIVE else None, uses_batches=False)
    observe([agent], at(hour))
    plan_slot([agent], at(hour), exchange())
    live_through([agent], at(hour), part_s=range(at(hour), at(hour + 0.8)))
    return agent


def wanted_wh(agent, hour):
    slot = OrderSlot(at(hour), at(hour + 1))
    if orders_by_readings(agent, slot):
        [found] = past_meters_wh([agent], slot)
        return found[~np.isnan(found)]
    [found] = wanted_meters_wh([agent], slot, exchange())
    return found


def test_a_cloud_in_the_slot_under_way_lowers_the_surplus_to_sell(ledger):  # noqa: F811
    cloudy = with_fields(AROUND, sun_wh=[wh // 4 for wh in AROUND.sun_wh])
    assert wanted_wh(agent_in(11, ledger), 11) == pytest.approx([-1_500] * 5)
    assert wanted_wh(agent_in(11, ledger, around=cloudy), 11).min() > -300


def test_a_family_that_is_away_buys_much_less_than_usual(ledger):  # noqa: F811
    away = with_fields(AROUND, load_wh=[50] * 72)
    assert 50 < wanted_wh(agent_in(18, ledger, around=away), 18).max() < 250


def test_a_home_without_devices_orders_by_its_meter_readings(ledger):  # noqa: F811
    assert wanted_wh(agent_in(18, ledger, source=Source.METER), 18) == pytest.approx([500] * 5)


def test_a_battery_stores_the_surplus_at_low_prices_and_lets_the_home_sell_it_at_high_ones(ledger):  # noqa: F811
    meters_wh = wanted_wh(agent_in(13, ledger, replace(PLAIN, battery=BATTERY)), 13)
    assert meters_wh.max() >= 0
    assert meters_wh.min() <= -1_500


def test_a_battery_sells_no_energy_that_it_has_bought(ledger):  # noqa: F811
    agent = agent_in(18, ledger, replace(PLAIN, battery=BATTERY), stored_wh=5_000)
    assert wanted_wh(agent, 18).min() == 0
    ledger.resale = True
    assert wanted_wh(agent, 18).min() < -1_000


def test_a_battery_makes_up_for_a_cloud_to_keep_a_sale(ledger):  # noqa: F811
    ledger.resale = True
    dark = with_fields(AROUND, sun_wh=[0] * 72)
    agent = agent_in(11, ledger, replace(PLAIN, battery=BATTERY), around=dark, stored_wh=5_000)
    live_through([agent], at(11), part_s=range(at(11.8), at(12)))
    plan_slot([agent], at(12), exchange(-800))
    live_through([agent], at(12))
    assert agent.open_slots[at(12)].net_wh == pytest.approx(-800, abs=1)


@pytest.mark.parametrize("days", [1, 2])
@pytest.mark.parametrize("battery", [None, BATTERY])
def test_a_home_orders_as_soon_as_telemetry_has_replaced_its_meter_readings(ledger, days, battery):  # noqa: F811
    agent = agent_in(11, ledger, replace(PLAIN, battery=battery), days=days)
    assert pytest.approx(-1_500) in list(wanted_wh(agent, 11))


def test_an_agent_does_not_order_with_too_few_days_or_a_stale_plan(ledger):  # noqa: F811
    assert len(wanted_wh(agent_in(18, ledger, days=2, source=Source.METER), 18)) == 0
    assert len(wanted_wh(agent_in(17, ledger), 18)) == 0


def test_an_agent_does_not_order_while_it_does_not_steer_the_battery(ledger):  # noqa: F811
    agent = agent_in(13, ledger, replace(PLAIN, battery=BATTERY))
    agent.override = Override(button=Button.PAUSE, from_s=at(13), until_s=at(15))
    assert len(wanted_wh(agent, 13)) == 0
    agent.override, agent.telemetry = None, None
    assert len(wanted_wh(agent, 13)) == 0


def promise_of(service, baseline_wh):
    """Return a promise to draw 1 kW less from 13:00 to 14:00; its safety margin adds 45 W."""
    event = grid_of(RESERVE, range(13, 14)).event
    call = Call(start_s=at(13), end_s=at(14))
    event = replace(event, terms=replace(event.terms, service=service), calls=[call])
    return AgentPromise(event=event, power_w=1_000, most_w=1_000, baseline_wh=[baseline_wh])


@pytest.mark.parametrize("service", Service)
@pytest.mark.parametrize("stored_wh", [0, 4_000])
def test_during_a_call_a_home_surely_sells_what_its_promise_makes_it_feed_in(ledger, service, stored_wh):  # noqa: F811
    ledger.resale = True
    agent = agent_in(12, ledger, replace(PLAIN, battery=BATTERY), stored_wh=stored_wh)
    promises = [promise_of(service, baseline_wh=-100)]
    agent.plan = replace(agent.plan, pledges=promises)
    sure_wh = wanted_wh(agent, 12).max()
    live_through([agent], at(12), part_s=range(at(12.8), at(13)))
    close_slots([agent], at(13))
    plan_slot([agent], at(13), exchange(), promises=[promises])
    live_through([agent], at(13))
    assert sure_wh <= -1_144
    assert agent.open_slots[at(13)].net_wh == pytest.approx(sure_wh, abs=50)


def test_during_a_call_a_home_buys_no_more_than_it_may_draw(ledger):  # noqa: F811
    agent = agent_in(12, ledger, around=with_fields(AROUND, sun_wh=[0] * 72, load_wh=[3_000] * 72))
    assert wanted_wh(agent, 12).min() > 300
    agent.plan = replace(agent.plan, pledges=[promise_of(Service.DEMAND_RESPONSE, baseline_wh=1_245)])
    assert wanted_wh(agent, 12).max() == pytest.approx(200)


def test_a_home_with_only_a_meter_needs_a_plan_only_where_neighbours_share(ledger, monkeypatch):  # noqa: F811
    async def book_levels(*_, ask=True):
        return exchange().book_levels

    agent = agent_in(18, ledger, source=Source.METER)
    asyncio.run(begin_slot([agent], at(19)))
    assert agent.plan.order_wh == 500
    monkeypatch.setattr(type(ledger), "book_levels", book_levels)
    asyncio.run(begin_slot([agent], at(20)))
    assert agent.plan.net_wh == []
    assert wanted_wh(agent, 20) == pytest.approx([500] * 5)


def test_a_forecast_from_meter_readings_is_kept_until_a_reading_changes(ledger):  # noqa: F811
    agent = agent_in(18, ledger, source=Source.METER)
    wanted_wh(agent, 18)
    forecast = agent.learned
    wanted_wh(agent, 18)
    assert agent.learned is forecast
    corrected = Reading(net_wh=[900] * 24, quality=[Quality.MEASURED] * 24)
    agent.store.put_readings(at(-24), {"ann": corrected}, source=Source.METER)
    assert wanted_wh(agent, 18) == pytest.approx([500, 500, 500, 500, 900])
