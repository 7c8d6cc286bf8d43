"""The actions in a plan, each with its reason: the limit that binds, or else the source of the energy."""

from collections.abc import Iterator
from enum import StrEnum
from itertools import groupby
from typing import Final, Literal

import msgspec
import numpy as np
import numpy.typing as npt

from market.agents.grid.promises import Obligation
from market.homes.checks import FloatArray
from market.homes.home import Schedule
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.units import NANO, WH_PER_KWH

LEAST_KW: Final = 0.02
LEAST_KWH: Final = 0.1
"""A device below `LEAST_KW` counts as idle, and actions below `LEAST_KWH` are not shown to the family."""

AT_LIMIT_K: Final = 0.02

DeviceName = Literal["battery", "car", "heat_pump"]


class ActionReason(StrEnum):
    """The reason why a device runs at that time."""

    SUN = "sun"
    NEIGHBOURS = "neighbours"
    """The device uses neighbours' energy, or the battery supplies neighbours, by a trade or by sharing."""
    PRICE = "price"
    COMFORT = "comfort"
    DEADLINE = "deadline"
    TOO_LITTLE_TIME = "too-little-time"
    """The car charges as much as it can, but will still leave with less energy than it needs."""
    GRID = "grid"
    """The battery delivers what the home has promised the grid operator, or buys energy to hold for that."""


class Action(msgspec.Struct, frozen=True, kw_only=True):
    """A period of a plan in which one device runs without a break, for one reason.

    Fields
    ------
    energy_wh : what it takes; negative: what it gives
    nano_per_wh : the mean price of that energy at the utility
    leaves_s : when the car leaves after it; 0 for other devices
    """

    device: DeviceName
    reason: ActionReason
    from_s: int
    until_s: int
    energy_wh: int
    nano_per_wh: int
    leaves_s: int = 0


def actions_of(
    household: Household,
    plan: Schedule,
    outlook: Outlook,
    *,
    state: DeviceState,
    prices: FloatArray,
    spare_kwh: FloatArray,
    trades_kwh: FloatArray,
    obligation: Obligation | None = None,
) -> list[Action]:
    """Return the actions of a plan that begins in a state, in order of time.

    Parameters
    ----------
    prices : (T,), of the utility's energy, per kWh
    spare_kwh : (T,), sun less the use that nobody steers
    trades_kwh : (T,), traded with neighbours, or planned to be shared; positive comes to the home
    obligation : what the home's promises to the grid ask of it
    """
    starts, found = outlook.starts, []
    names: tuple[DeviceName, ...] = ("battery", "car", "heat_pump")
    drawn = {name: plan.net_demand_kwh[name] for name in names if name in plan.net_demand_kwh}
    taken = np.maximum(list(drawn.values()), 0.0).sum(axis=0)
    sun = np.clip(spare_kwh, 0.0, taken)  # also if meant for neighbours: it reaches the devices first
    bought = np.clip(trades_kwh + np.minimum(spare_kwh, 0.0), 0.0, taken - sun)
    sources = {
        ActionReason.SUN: sun,
        ActionReason.NEIGHBOURS: bought,
        ActionReason.PRICE: taken - sun - bought,
    }
    main_source = np.argmax(list(sources.values()), axis=0)
    for name, kwh in drawn.items():
        at_limit = np.zeros(len(starts), dtype=np.bool_)
        if name == "heat_pump":
            at_limit = plan.devices[name]["off_preferred_k"] < AT_LIMIT_K
        elif name == "battery" and obligation is not None and household.battery is not None:
            reserve_kwh = household.battery.reserve_share * household.battery.capacity_kwh
            free_kwh = plan.devices[name]["level_kwh"] - reserve_kwh - obligation.held_wh / WH_PER_KWH
            is_held = (obligation.held_wh > 0) & (free_kwh < LEAST_KWH) & (sun < kwh / 2)
            at_limit = np.where(kwh < 0, np.isfinite(obligation.most_wh), is_held)
        causes = np.where(at_limit, -1, np.where(kwh > 0, main_source, 0))
        for run in _runs(kwh * 3600 / starts.step, causes):
            energy_kwh, leaves_s = float(kwh[run].sum()), 0
            if abs(energy_kwh) < LEAST_KWH:
                continue
            price = float(kwh[run] @ prices[run]) / energy_kwh
            if at_limit[run.start]:
                reason = ActionReason.COMFORT if name == "heat_pump" else ActionReason.GRID
            elif energy_kwh < 0:
                own_kwh = np.clip(taken - spare_kwh, 0.0, np.abs(kwh))[run].sum()
                is_sold = trades_kwh[run].sum() < 0 and own_kwh < -energy_kwh / 2
                reason = ActionReason.NEIGHBOURS if is_sold else ActionReason.PRICE
            else:
                reason = list(sources)[main_source[run.start]]
            if name == "car" and household.car is not None:
                departures = household.car.expected_departures(outlook, state, household.car_wish)
                leaves_s = int(departures[run.start])
                if plan.devices[name]["short_kwh"][departures == leaves_s].sum() >= LEAST_KWH:
                    reason = ActionReason.TOO_LITTLE_TIME
                elif reason is ActionReason.PRICE and not prices.max() > prices[run].max() == prices.min():
                    reason = ActionReason.DEADLINE
            found.append(
                Action(
                    device=name,
                    reason=reason,
                    from_s=starts[run].start,
                    until_s=starts[run].stop,
                    energy_wh=round(energy_kwh * WH_PER_KWH),
                    nano_per_wh=round(price * NANO / WH_PER_KWH),
                    leaves_s=leaves_s,
                )
            )
    return sorted(found, key=lambda action: action.from_s)


def _runs(power_kw: FloatArray, causes: npt.NDArray[np.int64]) -> Iterator[slice]:
    """Yield each run of slots in which a device keeps its direction and the cause of running."""
    directions, first = np.sign(power_kw) * (np.abs(power_kw) >= LEAST_KW), 0
    for (direction, _), slots in groupby(zip(directions.tolist(), causes.tolist(), strict=True)):
        end = first + len(list(slots))
        if direction:
            yield slice(first, end)
        first = end
