"""The energy that a home wants through its meter in the next slot, in each scenario and at each price."""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.control.levels import HorizonPrices
from market.agents.control.steadying import steers_battery
from market.agents.control.targets import SlotTargets
from market.agents.forecast.forecasts import SUN_DAYS
from market.agents.forecast.meter_only import FEWEST_SCENARIOS, if_enough
from market.agents.forecast.next_slot import measured_wh, need_scenarios_kwh
from market.agents.forecast.outlook import forecast_homes, refresh_forecasts, rows_by_profile
from market.agents.ledger import Exchange
from market.agents.main_loop import planning_inputs
from market.agents.orders.calls import called_battery_kwh, within_promise_kwh
from market.agents.plan.appliances import expected_kwh
from market.agents.plan.plan_task import interim_targets
from market.agents.plan.slot_plans import task_of
from market.homes.checks import FloatArray
from market.homes.isolation import each_apart
from market.households.devices import DeviceState
from market.units import WH_PER_KWH
from wattloom.logs import log

PRICE_LEVELS: Final = (np.arange(16) + 0.5) / 16
"""The price levels at which a battery's best power is found."""


class OrderSlot(NamedTuple):
    """The start of the slot that is under way, and that of the slot for which agents order."""

    present_s: int
    start_s: int


def orders_by_readings(agent: Agent, slot: OrderSlot) -> bool:
    """Tell whether a home's orders follow from its past readings alone, so that they need no plan."""
    has_promises = agent.plan is not None and bool(agent.plan.pledges)
    return agent.has_only_meter and not has_promises and not _is_overridden(agent, slot)


def past_meters_wh(agents: Sequence[Agent], slot: OrderSlot) -> FloatArray:
    """Return the scenarios of the homes that order by their readings, (N, D); NaN is no value."""
    meters_wh = np.full((len(agents), SUN_DAYS), np.nan)

    def fill(rows: Sequence[int]) -> list[None]:
        slot_s = agents[0].ledger.calendar.slot_s
        starts = range(slot.start_s, slot.start_s + slot_s, slot_s)
        learned = refresh_forecasts([agents[row] for row in rows], slot.start_s - slot_s)
        for profile, own in rows_by_profile(learned).items():
            loads_kwh, suns_kwh = profile.past_days(starts)
            needs_kwh = (loads_kwh - suns_kwh)[[learned[at].row for at in own], :, 0]
            meters_wh[[rows[at] for at in own], : needs_kwh.shape[1]] = WH_PER_KWH * needs_kwh
        return []

    each_apart(range(len(agents)), fill, lambda row, cause: _log_failure(agents[row], cause))
    return if_enough(meters_wh)


def wanted_meters_wh(agents: Sequence[Agent], slot: OrderSlot, exchange: Exchange) -> list[FloatArray]:
    """Return each home's wanted import less export by its plan, for all scenarios and price levels.

    A home that should not order gets no values. `exchange` covers the 24 hours from the slot on.
    """

    def failed(row: int, cause: str) -> FloatArray:
        _log_failure(agents[row], cause)
        return np.zeros(0)

    def by_plans(rows: Sequence[int]) -> list[FloatArray]:
        return _together([agents[row] for row in rows], slot, exchange.of(list(rows)))

    planned = [row for row, agent in enumerate(agents) if _is_predictable(agent, slot)]
    by_row = dict(zip(planned, each_apart(planned, by_plans, failed), strict=True))
    return [by_row.get(row, np.zeros(0)) for row in range(len(agents))]


def _log_failure(agent: Agent, cause: str) -> None:
    log.warning("a home places no orders", home=agent.household.home, reason=cause)


def _is_predictable(agent: Agent, slot: OrderSlot) -> bool:
    """Tell whether an agent has a sound plan of this slot, and no button of the family overrides it."""
    plan = agent.plan
    if plan is None or plan.from_s != slot.present_s or not (plan.net_wh or plan.course):
        return False
    if _is_overridden(agent, slot):
        return False
    return all(fault.kind == "devices" for fault in plan.faults)


def _is_overridden(agent: Agent, slot: OrderSlot) -> bool:
    end_s = slot.start_s + agent.ledger.calendar.slot_s
    return agent.override is not None and agent.override.overlaps(slot.start_s, end_s)


def _together(agents: Sequence[Agent], slot: OrderSlot, exchange: Exchange) -> list[FloatArray]:
    plans = [agent.plan for agent in agents]
    promises = [[] if plan is None else plan.pledges for plan in plans]
    inputs = planning_inputs(agents, slot.start_s, exchange, (), promises)
    measured = {row: wh for row, agent in enumerate(agents) if (wh := measured_wh(agent, slot.present_s))}
    ahead = forecast_homes(agents, inputs.starts, measured_wh=measured)
    for row, agent in enumerate(agents):
        ahead.load_kwh[row] += expected_kwh(agent.runs, inputs.starts)
        ahead.states[row] = _at_slot_start(agent, ahead.states[row], slot)
    all_targets = interim_targets(task_of(inputs, ahead, are_shown=False), plans)
    found = []
    for agent, targets, state, tariff in zip(agents, all_targets, ahead.states, inputs.tariffs, strict=True):
        prices = HorizonPrices.of(tariff, len(inputs.starts), None)
        meters_kwh = _meters_kwh(agent, slot, targets, state, prices)
        found.append(WH_PER_KWH * within_promise_kwh(targets, meters_kwh))
    return found


def _at_slot_start(agent: Agent, now: DeviceState, slot: OrderSlot) -> DeviceState:
    """Return the battery's expected state when the slot begins, if it goes on at its present power."""
    seen, battery = agent.telemetry, agent.household.battery
    if seen is None or battery is None or seen.battery_w is None:
        return now

    def rise_wh(power_w: float, from_s: int) -> float:
        energy_wh = power_w * (slot.start_s - from_s) / 3_600
        return min(energy_wh * battery.efficiency, energy_wh / battery.efficiency)

    full_wh = WH_PER_KWH * battery.capacity_kwh
    stored_wh = min(max(now.stored_wh + rise_wh(seen.battery_w, seen.at_s), 0.0), full_wh)
    # `now` counts the home's own solar energy only up to the start of the slot under way.
    kept_sun_w = max(seen.sun_w - seen.load_w, 0.0) + min(seen.grid_w, 0.0)
    own_sun_wh = min(max(now.own_sun_wh + rise_wh(kept_sun_w, slot.present_s), 0.0), stored_wh)
    return replace(now, stored_wh=round(stored_wh), own_sun_wh=round(own_sun_wh))


def _meters_kwh(
    agent: Agent, slot: OrderSlot, targets: SlotTargets | None, state: DeviceState, prices: HorizonPrices
) -> FloatArray:
    """Return one home's wanted meter values, or none if it is unknown what its devices will do."""
    nothing = np.zeros(0)
    need_kwh = need_scenarios_kwh(agent, slot.present_s, slot.start_s)
    if len(need_kwh) < FEWEST_SCENARIOS or agent.learned is None:
        return nothing
    home, seen = agent.household, agent.telemetry
    if not home.is_flexible:
        return need_kwh
    if home.home in agent.learned.expected.silent:
        # The meter's readings include what the devices do, unless the agent has just begun to steer them.
        return need_kwh if seen is None else nothing
    if targets is None or seen is None:
        return nothing
    need_kwh = need_kwh + _steered_kwh(agent, slot, len(need_kwh))
    if home.battery is None:
        return need_kwh
    if not steers_battery(targets, seen):
        return nothing
    need_kwh = need_kwh[:, None]
    price = prices.now.feeding_in + PRICE_LEVELS * (prices.now.buying - prices.fee[0] - prices.now.feeding_in)
    drawing_kwh, sending_kwh = (
        need_kwh + _battery_kwh(targets, state, need_kwh, prices, price_per_kwh)
        for price_per_kwh in (price + prices.fee[0], price)
    )
    return np.asarray(np.clip(0.0, drawing_kwh, sending_kwh).ravel())


def _steered_kwh(agent: Agent, slot: OrderSlot, scenarios: int) -> FloatArray:
    """Return what car and heat pump take by scenario. A car that is still away may well come late."""
    plan, seen = agent.plan, agent.telemetry
    place = (slot.start_s - slot.present_s) // agent.ledger.calendar.slot_s
    if plan is None or seen is None or not plan.steered_wh:
        return np.zeros(scenarios)
    steered_wh = np.full(scenarios, float(plan.steered_wh[place]))
    if seen.car_is_plugged_in is False:
        steered_wh[::2] = sum(plan.heat_pump_wh[place : place + 1])
    return steered_wh / WH_PER_KWH


def _battery_kwh(
    targets: SlotTargets, state: DeviceState, need_kwh: FloatArray, prices: HorizonPrices, price: FloatArray
) -> FloatArray:
    """Return the energy that a battery takes in each of D scenarios and at each of P prices, (D, P)."""
    assert targets.battery is not None  # noqa: S101 - for the type checker
    levels = targets.battery
    battery = levels.battery
    slot_h = (targets.end_s - targets.start_s) / 3_600
    kwh_per_w = slot_h / WH_PER_KWH

    # 1. Find the levels up to which charging pays, and down to which discharging does.
    def filling(price_per_kwh: FloatArray | float) -> FloatArray:
        return np.asarray((price_per_kwh + battery.wear_per_kwh) / battery.efficiency)

    lowest_value = filling(prices.now.feeding_in)
    values = np.linspace(lowest_value, prices.now.buying * battery.efficiency, len(levels.steps))
    steps_wh = [step.level_wh for step in levels.steps]
    # The steps leave out the wear of discharging, which a kWh that is stored now will cause as well.
    later_wear = battery.wear_per_kwh * battery.efficiency
    fill_wh = np.interp(filling(price) + later_wear, values, steps_wh, right=levels.buying.fill_wh)
    keep_wh = np.interp(price * battery.efficiency, values, steps_wh, left=levels.feeding_in.keep_wh)
    fill_wh = np.clip(fill_wh, levels.buying.fill_wh, levels.feeding_in.fill_wh)
    keep_wh = np.clip(keep_wh, levels.buying.keep_wh, levels.feeding_in.keep_wh)
    charged_kwh = np.maximum(fill_wh - state.stored_wh, 0.0) / battery.efficiency / WH_PER_KWH
    discharged_kwh = np.maximum(state.stored_wh - keep_wh, 0.0) * battery.efficiency / WH_PER_KWH
    taken_kwh = np.where(charged_kwh > 0, charged_kwh, -discharged_kwh)

    # 2. Keep to what the control will allow.
    power_kwh = battery.power_kw * slot_h
    export_w = levels.export_w if targets.duty is None else min(levels.export_w, targets.duty.export_w)
    least_kwh = -np.minimum(np.maximum(need_kwh, 0.0) + export_w * kwh_per_w, power_kwh)
    if battery.has_modes_only:  # it stores all surplus that fits
        room_kwh = (battery.capacity_kwh - state.stored_wh / WH_PER_KWH) / battery.efficiency
        least_kwh = np.maximum(least_kwh, np.minimum(-need_kwh, min(room_kwh, power_kwh)))
    upper_w = targets.peak_w if targets.bounds is None else min(targets.peak_w, targets.bounds.upper_w)
    most_kwh = np.clip(upper_w * kwh_per_w - need_kwh, 0.0, power_kwh)
    if targets.bounds is not None:
        least_kwh = np.maximum(least_kwh, np.minimum(targets.bounds.lower_w * kwh_per_w - need_kwh, 0.0))
    return called_battery_kwh(targets, state, need_kwh, np.clip(taken_kwh, least_kwh, most_kwh))
