"""Plan appliances: as the papers' shiftable loads in the joint plan, and afterwards with one start each.

A programme cannot be paused, which no convex problem can express. So the joint plan may spread its energy
over the time that the family allows. The agent then tries every start against that plan and the tariff.
"""

import math
from collections.abc import Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.appliance_starts import change_run
from market.agents.control.expected_price import ExpectedPrice
from market.agents.grid.promises import AgentPromise
from market.homes.checks import FloatArray
from market.homes.devices.loads_and_renewables import ApplianceWindow, Shiftable
from market.homes.home import SlotTariff
from market.households.appliances import ApplianceRun
from market.units import NANO, WH_PER_KWH

WORTH_WAITING: Final = 0.005
"""The saving, in the tariff's currency, below which an earlier start is preferred."""

OVER_LIMIT_FACTOR: Final = 10
"""A kWh beyond a limit, or during a promise to the grid, counts as this many kWh at the highest price."""


def expected_kwh(runs: Sequence[ApplianceRun], starts: range) -> FloatArray:
    """Return the energy that some runs are expected to draw in each slot, (T,)."""
    return sum((each.load_kwh(starts) for each in runs), np.zeros(len(starts)))


def in_joint_plan(runs: Sequence[ApplianceRun], slots: range) -> tuple[list[Shiftable], FloatArray]:
    """Return the models of the runs that can still move within a day, and the others' fixed energy (T,)."""
    waiting = [each for each in runs if each.awaits_start(slots.start)]
    movable = [each for each in waiting if slots.start <= each.expected_start_s < slots.stop]
    models = []
    for run in movable:
        end = min(math.ceil((run.ready_by_s - slots.start) / slots.step), len(slots))
        hours = min(run.appliance.duration_s, end * slots.step) / 3600
        window = ApplianceWindow(0, end, run.appliance.energy_kwh)
        models.append(Shiftable(run.appliance.kind.value, (window,), run.appliance.energy_kwh / hours))
    return models, expected_kwh([each for each in runs if each not in movable], slots)


def choose_starts(
    agent: Agent,
    starts: range,
    net_kwh: FloatArray,
    *,
    tariff: SlotTariff,
    price: ExpectedPrice,
    upper_wh: FloatArray,
    promises: Sequence[AgentPromise],
) -> None:
    """Store the cheapest start of each waiting run, beginning with the run that is due first.

    Costs assume an even power, but limits must leave room for the heaters. A suggestion is made only once,
    because the family may have set the appliance's own timer by it.

    Parameters
    ----------
    net_kwh : (H,), the forecast of load less sun
    price : the home's expected price against its meter's energy, (1, H)
    upper_wh : (H,), the upper bound of the home's envelope
    """
    open_runs = [each for each in agent.runs if _is_open(each, starts.start)]
    meter_kwh = net_kwh + _steered_kwh(agent, starts)
    fixed_runs = [run for run in agent.runs if run not in open_runs]
    highest_kwh = meter_kwh + sum(run.peak_kwh(starts) for run in fixed_runs)
    meter_kwh += expected_kwh(fixed_runs, starts)
    limit_kwh = np.minimum(upper_wh / WH_PER_KWH, agent.household.connection_kw * starts.step / 3600)
    begins_s = np.array(starts)
    for event in (each.event for each in promises if each.power_w):
        limit_kwh[(begins_s + starts.step > event.start_s) & (begins_s < event.end_s)] = -np.inf
    for run in sorted(open_runs, key=lambda each: each.latest_start_s):
        first_s = max(starts.start, run.pressed_s)
        candidates_s = [first_s, *(each for each in starts if first_s < each <= run.latest_start_s)]
        loads_kwh = np.array([run.appliance.load_kwh(each, starts) for each in candidates_s])
        costs = _peak_costs(meter_kwh + loads_kwh, tariff, slot_h=starts.step / 3600)
        if run.expected_nano_per_wh:
            costs *= 1 + tariff.vat_rate  # the prices that the family saw include VAT
            costs += loads_kwh @ _shown_per_kwh(run, starts)
        else:
            costs += _energy_costs(meter_kwh + loads_kwh, tariff, price)
        peaks_kwh = np.array([run.appliance.peak_kwh(start_s, starts) for start_s in candidates_s])
        beyond_kwh = np.clip(highest_kwh + peaks_kwh - limit_kwh, 0.0, peaks_kwh).sum(axis=1)
        costs += OVER_LIMIT_FACTOR * max(np.abs(tariff.energy_prices(len(starts))).max(), 0.01) * beyond_kwh
        best = int(np.argmax(costs <= costs.min() + WORTH_WAITING))
        if change_run(agent, run, replace(run, start_s=candidates_s[best])):
            meter_kwh += loads_kwh[best]
            highest_kwh += peaks_kwh[best]


def _is_open(run: ApplianceRun, at_s: int) -> bool:
    return run.awaits_start(at_s) or (run.start_s is None and at_s < run.ready_by_s)


def _steered_kwh(agent: Agent, starts: range) -> FloatArray:
    """Return what the last plan gave car and heat pump, (H,). A battery can adapt to any start."""
    steered_kwh = np.zeros(len(starts))
    if (plan := agent.plan) is not None and plan.from_s <= starts.start:
        rest_wh = plan.steered_wh[(starts.start - plan.from_s) // starts.step :]
        steered_kwh[: len(rest_wh)] = np.array(rest_wh) / WH_PER_KWH
    return steered_kwh


def _shown_per_kwh(run: ApplianceRun, starts: range) -> FloatArray:
    """Return the prices that the family saw when it asked for a start, (H,); the last one is repeated."""
    passed = max(-((run.pressed_s - starts.start) // starts.step), 0)
    places = np.minimum(passed + np.arange(len(starts)), len(run.expected_nano_per_wh) - 1)
    return np.asarray(np.array(run.expected_nano_per_wh)[places] * WH_PER_KWH / NANO)


def _energy_costs(meter_kwh: FloatArray, tariff: SlotTariff, price: ExpectedPrice) -> FloatArray:
    """Return the expected cost of C curves at the meter, (C, H), apart from a constant; (C,).

    It is the integral of `ExpectedPrice`. Without neighbours, that is the bill at the tariff.
    """
    slots = meter_kwh.shape[1]
    buy = tariff.energy_prices(slots)
    sell = tariff.feed_in_prices(slots)
    fee = tariff.neighbour_charges(slots)
    width_kwh = np.maximum(price.width_kwh, 1e-6)
    from_utility_kwh = width_kwh * np.logaddexp(0.0, (meter_kwh - price.even_kwh) / width_kwh)
    costs = meter_kwh @ sell + from_utility_kwh @ (buy - fee - sell) + np.maximum(meter_kwh, 0.0) @ fee
    return np.asarray(costs)


def _peak_costs(meter_kwh: FloatArray, tariff: SlotTariff, *, slot_h: float) -> FloatArray:
    """Return the peak charge of C curves at the meter, (C, H); (C,)."""
    peak_kw = np.maximum(meter_kwh.max(axis=1) / slot_h, tariff.peak_so_far_kw)
    return np.asarray(tariff.peak_price_per_kw * peak_kw)
