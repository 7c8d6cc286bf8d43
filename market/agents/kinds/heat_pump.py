"""Planning for a heat pump."""

import dataclasses
from typing import Final

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from market.agents.kinds.planner import KindPlanner, ModelSetting, SolvedDay
from market.agents.plan.reasons import Action, ActionReason
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.homes.devices.hvac import Hvac
from market.homes.devices.walled_hvac import WalledHvac
from market.homes.home import Schedule
from market.households.cooling import Cooling
from market.households.devices import HEAT_PER_KWH, DeviceState, Outlook
from market.households.house import HOUSE_K_PER_KW, HOUSE_KWH_PER_K, HouseModel
from market.households.household import Household
from market.households.kinds import HEAT_PUMP
from market.units import to_wh

SAME_K: Final = 0.02
"""Temperatures that differ by less than this count as equal."""


class HeatPumpPlanner(KindPlanner):
    """Plans the rooms' temperature within the comfort band."""

    kind = HEAT_PUMP
    limit_reason = ActionReason.COMFORT

    def model(self, household: Household, setting: ModelSetting) -> Hvac | None:
        """Return the model of heat pump and house; None while nobody knows the weather."""
        pump, outdoor_c = household.heat_pump, setting.outlook.outdoor_c
        if pump is None or outdoor_c is None:
            return None
        model = Hvac(
            outdoor_c=outdoor_c,
            reference_c=pump.low_c,
            low_c=pump.low_c,
            high_c=pump.high_c,
            start_c=pump.low_c if setting.state.indoor_c is None else setting.state.indoor_c,
            capacity_kwh_per_k=HOUSE_KWH_PER_K,
            resistance_k_per_kw=HOUSE_K_PER_KW,
            cop_heating=HEAT_PER_KWH,
            power_kw=pump.power_kw,
            discomfort_per_k2_h=0.0,
            penalty_per_k_h=2 * HOUSE_KWH_PER_K * setting.dearest_per_kwh,  # more than any energy saves
            mode="heating",
            name=self.kind.name,
        )
        if (house := setting.outlook.house) is not None:
            model = _in_house(model, house, setting.outlook)
        if setting.state.is_cooling:
            return _for_cooling(model, pump.cooling, setting) if pump.cooling else None
        return model

    def fill_plan(self, planned: SolvedPlan, schedule: Schedule, household: Household) -> None:
        """Copy the temperatures and the heat pump's energy, and note the temperature that was assumed."""
        name = self.kind.name
        if name in schedule.devices:
            planned.indoor_c = schedule.devices[name]["indoor_c"].round(3).tolist()
            planned.heat_pump_wh = to_wh(schedule.net_demand_kwh[name]).tolist()
        if household.heat_pump is not None and planned.start.indoor_c is None:
            usual_c = household.heat_pump.usual_c(is_cooling=planned.start.is_cooling)
            planned.start = replace(planned.start, indoor_c=usual_c)

    def is_at_limit(self, day: SolvedDay) -> npt.NDArray[np.bool_]:
        """Return the slots in which the rooms are only kept from getting colder or warmer than wanted."""
        warmer_k: FloatArray = day.schedule.devices[self.kind.name]["off_preferred_k"]
        if not (cooling := _cooling(day.household, day.state)):
            return warmer_k < SAME_K
        start_k = 0.0 if day.state.indoor_c is None else day.state.indoor_c - cooling.preferred_c
        before_k: FloatArray = np.minimum(
            np.r_[start_k, warmer_k[:-1]], cooling.warmest_c - cooling.preferred_c
        )
        return warmer_k > np.maximum(before_k, 0.0) - SAME_K

    def refine(self, action: Action, run: slice, day: SolvedDay) -> Action:  # noqa: ARG002 - the interface's
        """Say whether the action cools."""
        return replace(action, is_cooling=day.state.is_cooling)

    def fares_as_well(self, household: Household, planned: SolvedPlan, other: SolvedPlan) -> bool:
        """Tell whether the rooms are within the comfort band, or no further out than in the other plan."""
        if household.heat_pump is None or not planned.indoor_c or not other.indoor_c:
            return True
        if cooling := _cooling(household, planned.start):
            return bool((planned.indoor_c - np.maximum(other.indoor_c, cooling.warmest_c) <= SAME_K).all())
        return bool(
            (np.minimum(other.indoor_c, household.heat_pump.low_c) - planned.indoor_c <= SAME_K).all()
        )


def _in_house(average: Hvac, house: HouseModel, outlook: Outlook) -> Hvac:
    """Return the model of the same heat pump in a learned house, whose gains act like warmer weather."""
    heavier = max(house.whole_kwh_per_k / average.capacity_kwh_per_k, 1.0)
    fields = {each.name: getattr(average, each.name) for each in dataclasses.fields(average)} | {
        "outdoor_c": average.outdoor_c + house.resistance_k_per_kw * outlook.gain_kw,
        "capacity_kwh_per_k": house.capacity_kwh_per_k,
        "resistance_k_per_kw": house.resistance_k_per_kw,
        "penalty_per_k_h": average.penalty_per_k_h * heavier,  # comfort must still outweigh any price
    }
    return WalledHvac(
        **fields, wall_kw_per_k=house.wall_kw_per_k, wall_lag_h=house.wall_lag_h, wall_c=outlook.wall_c
    )


def _cooling(household: Household, state: DeviceState) -> Cooling | None:
    """Return the family's settings for cooling, if they apply in a state."""
    return (household.heat_pump.cooling or None) if household.heat_pump and state.is_cooling else None


def _for_cooling(heating: Hvac, cooling: Cooling, setting: ModelSetting) -> Hvac:
    """Return the model of the same house and heat pump in cooling mode."""
    prices = setting.tariff.energy_prices(len(setting.outlook.starts))
    usual_per_kwh = max(float(np.abs(prices).mean()), 0.01)
    return dataclasses.replace(
        heating,
        mode="cooling",
        reference_c=cooling.preferred_c,
        low_c=cooling.coolest_c,
        high_c=cooling.warmest_c,
        start_c=cooling.preferred_c if setting.state.indoor_c is None else setting.state.indoor_c,
        cop_cooling=heating.cop_heating,
        discomfort_per_k2_h=cooling.comfort.kwh_per_k2_h * usual_per_kwh,
    )
