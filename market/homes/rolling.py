"""Rolling horizon: plan ahead, keep the first slots of the plan, carry every state on, plan again."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

import numpy as np

from market.homes.checks import BadHome, FloatArray
from market.homes.home import Home, Schedule


@dataclass(frozen=True, slots=True, eq=False)
class WarmStart:
    """Starting values for a coordination: prices (T,), $/kWh, and all trades (N, T), kWh."""

    price_per_kwh: FloatArray
    trade_kwh: FloatArray


class CoordinatedPlan(Protocol):
    """The result of a coordination, such as a `CentralOptimum`."""

    @property
    def price_per_kwh(self) -> FloatArray:
        """The price of every slot, (T,), $/kWh."""

    @property
    def trade_kwh(self) -> FloatArray:
        """Every home's net purchase, (N, T), kWh per slot."""

    @property
    def schedules(self) -> tuple[Schedule, ...]:
        """One plan per home."""


Forecast = Callable[[int], Sequence[Home]]
"""Returns the homes for the T slots from a given slot on; `roll` sets their states."""

Coordinate = Callable[[Sequence[Home], WarmStart | None], CoordinatedPlan]
"""Plans homes together; the first plan has no warm start."""


@dataclass(frozen=True, slots=True, eq=False)
class RollingStep:
    """One step of rolling-horizon planning: the homes and the plan that was made for them.

    Attributes
    ----------
    first_slot : the slot, counted from the beginning, with which this turn's horizon begins
    homes, plan : what was planned, and how; only its first `steps` slots are kept
    """

    first_slot: int
    steps: int
    homes: tuple[Home, ...]
    plan: CoordinatedPlan

    def costs(self) -> FloatArray:
        """Return each home's cost of the kept slots, (N,), $, including the rise of its peak charge.

        Over the turns these add up to the cost of the whole period.
        """
        return np.array(list(map(self._cost, self.homes, self.plan.schedules)))

    def _cost(self, home: Home, schedule: Schedule) -> float:
        rise_kw = peak_after(home, schedule, self.steps) - home.tariff.peak_so_far_kw
        return float(schedule.slot_costs[: self.steps].sum()) + home.tariff.peak_price_per_kw * rise_kw


def roll(forecast: Forecast, coordinate: Coordinate, *, steps: int, turns: int) -> Iterator[RollingStep]:
    """Plan with a rolling horizon: each step keeps `steps` slots of its plan and passes the states on.

    Raises
    ------
    BadHome : a forecast does not continue the homes before it
    SolveFailed : a horizon has no plan
    """
    homes = tuple(forecast(0))
    warm = None
    for turn in range(turns):
        plan = coordinate(homes, warm)
        yield RollingStep(turn * steps, steps, homes, plan)
        if turn + 1 < turns:
            later = forecast((turn + 1) * steps)
            homes = tuple(
                carried(home, schedule, steps, next_home)
                for home, schedule, next_home in zip(homes, plan.schedules, later, strict=True)
            )
            warm = warm_start(plan, steps)


def carried(home: Home, schedule: Schedule, steps: int, forecast: Home) -> Home:
    """Return `forecast`, which begins `steps` slots later, with the states that the schedule has reached.

    Carried are indoor temperatures, levels, what begun windows and stays still need, and the peak so far.

    Raises
    ------
    BadHome : the forecast is of another home, has other devices, or cannot be planned from this state
    """
    names = [device.name for device in home.devices]
    if (forecast.home_id, [device.name for device in forecast.devices]) != (home.home_id, names):
        raise BadHome(
            field="forecast",
            problem=f"is of home {forecast.home_id} with other devices",
            remedy=f"give home {home.home_id} with {names}",
            home=home.home_id,
        )
    peak_kw = peak_after(home, schedule, steps)
    return replace(
        forecast,
        tariff=replace(forecast.tariff, peak_so_far_kw=min(peak_kw, forecast.tariff.grid_limit_kw)),
        devices=tuple(
            device.carried(steps, schedule.devices[device.name], later)
            for device, later in zip(home.devices, forecast.devices, strict=True)
        ),
    )


def peak_after(home: Home, schedule: Schedule, steps: int) -> float:
    """Return the highest draw of the billing period, in kW, once the plan's first slots are over."""
    draw_kwh = home.tariff.peak_draw(schedule.grid_kwh, schedule.trade_kwh)[:steps]
    return max(home.tariff.peak_so_far_kw, float(draw_kwh.max()) / home.setting.slot_h)


def warm_start(plan: CoordinatedPlan, steps: int) -> WarmStart:
    """Return the plan's prices and trades `steps` later.

    The new slots at the end get the values of the dropped ones: in a horizon of whole days, those of the same
    hours.
    """
    return WarmStart(np.roll(plan.price_per_kwh, -steps), np.roll(plan.trade_kwh, -steps, axis=-1))
