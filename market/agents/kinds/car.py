"""Planning for an electric car."""

import dataclasses
from typing import Final

import numpy as np
from msgspec.structs import replace

from market.agents.kinds.planner import KindPlanner, ModelSetting, SolvedDay
from market.agents.plan.reasons import LEAST_KWH, Action, ActionReason
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.home import Schedule
from market.households.devices import Charger
from market.households.household import Household
from market.households.kinds import CAR
from market.units import WH_PER_KWH, to_wh

SAME_WH: Final = 10
"""Differences between two plans up to this energy are rounding."""

NEAR_S: Final = 6 * 3_600
NEAR_SPARE_S, FAR_SPARE_S = 900, 3_600
"""Under a peak charge, the time that a plan leaves free before a car is due within `NEAR_S`, or later."""


class CarPlanner(KindPlanner):
    """Plans a car's charging, so that it has its energy when it leaves."""

    kind = CAR

    def model(self, household: Household, setting: ModelSetting) -> Charger | None:
        """Return the charger's model, with the family's charging request."""
        if (car := household.car) is None:
            return None
        charger = car.over(
            setting.outlook,
            setting.state,
            household.car_wish,
            free_kwh=setting.free_kwh,
            dearest_per_kwh=setting.dearest_per_kwh,
        )
        if setting.goes_on and setting.tariff.peak_price_per_kw:
            return _finishing_early(charger, setting.outlook.starts.step)
        return charger

    def fill_plan(self, planned: SolvedPlan, schedule: Schedule, household: Household) -> None:  # noqa: ARG002
        """Copy what the car has taken, and what it will lack."""
        if (rows := schedule.devices.get(self.kind.name)) is not None:
            planned.car_wh = to_wh(rows["level_kwh"]).tolist()
            planned.car_lacks_wh = round(WH_PER_KWH * float(rows["short_kwh"].sum()))

    def refine(self, action: Action, run: slice, day: SolvedDay) -> Action:
        """Add the car's departure, and give it as the reason unless the car charges at the lowest price."""
        if (car := day.household.car) is None:
            return action
        departures = car.expected_departures(day.outlook, day.state, day.household.car_wish)
        leaves_s = int(departures[run.start])
        reason = action.reason
        prices = day.prices
        if day.schedule.devices[self.kind.name]["short_kwh"][departures == leaves_s].sum() >= LEAST_KWH:
            reason = ActionReason.TOO_LITTLE_TIME
        elif reason is ActionReason.PRICE and not prices.max() > prices[run].max() == prices.min():
            reason = ActionReason.DEADLINE
        return replace(action, reason=reason, leaves_s=leaves_s)

    def fares_as_well(self, household: Household, planned: SolvedPlan, other: SolvedPlan) -> bool:  # noqa: ARG002
        """Tell whether the car lacks no more energy when it leaves."""
        return planned.car_lacks_wh <= other.car_lacks_wh + SAME_WH


def _finishing_early(charger: Charger, slot_s: int) -> Charger:
    """Leave the last slots before the car is first due free, if the others have room enough.

    A car that still lacks energy in its last minutes is charged at full power by the guard, and that would
    set a new peak. The time that is freed later takes up what the car has missed by giving way.
    """
    due = np.flatnonzero(charger.due_kwh)
    if not due.size:
        return charger
    end = due[0] + 1
    most_kwh = charger.most_kwh.copy()
    spare_s = NEAR_SPARE_S if end * slot_s <= NEAR_S else FAR_SPARE_S
    most_kwh[max(end - spare_s // slot_s, 1) : end] = 0.0
    if charger.stays[0] * charger.start_kwh + most_kwh[:end].sum() < charger.due_kwh[due[0]]:
        return charger
    return dataclasses.replace(charger, most_kwh=most_kwh)
