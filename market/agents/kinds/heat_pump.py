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
from market.households.devices import HEAT_PER_KWH, DeviceState, HeatPump, Outlook
from market.households.house import HOUSE_K_PER_KW, HOUSE_KWH_PER_K, HouseModel
from market.households.household import Household
from market.households.kinds import HEAT_PUMP
from market.units import to_wh

SAME_K: Final = 0.02
"""Temperatures that differ by less than this count as equal."""

REACH_K: Final = (0.5, 1.0)
"""How far heated rooms may get from the preferred temperature, in a narrow and in a wide comfort band."""

ROOMS_KWH_PER_K: Final = 2.0
WALL_KW_PER_K: Final = 1.0
"""The part of the average house's heat capacity that is in its rooms, and their conductance to the walls."""

DESIGN_K: Final = 35.0
"""The difference between indoors and outdoors that a heat pump is assumed to cope with."""

COP_SHARE_PER_K: Final = 0.025
"""The share by which a heat pump gives more heat for each degree that it is warmer outside."""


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
        preferred_c = None if setting.state.is_cooling else pump.kept_c
        if (house := setting.outlook.house) is not None:
            model = _in_house(model, house, setting.outlook)
        elif preferred_c is not None:
            outlook = dataclasses.replace(setting.outlook, wall_c=preferred_c)
            model = _in_house(model, assumed_house(pump), outlook)
        if setting.state.is_cooling:
            return _for_cooling(model, pump.cooling, setting) if pump.cooling else None
        return model if preferred_c is None else _around_preferred(model, pump, preferred_c, setting)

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
        pump = household.heat_pump
        lowest_c = pump.low_c if pump.kept_c is None else reach_c(pump, pump.kept_c)[0]
        return bool((np.minimum(other.indoor_c, lowest_c) - planned.indoor_c <= SAME_K).all())


def assumed_house(pump: HeatPump) -> HouseModel:
    """Return the house that plans for heating assume until the real one is learned.

    Around a preferred temperature, it matters that rooms react faster than walls. The house also loses no
    more than its heat pump can supply, or plans would heat ahead for a shortage that does not exist.
    """
    if pump.kept_c is None:
        return HouseModel()
    return HouseModel(
        capacity_kwh_per_k=ROOMS_KWH_PER_K,
        resistance_k_per_kw=max(HOUSE_K_PER_KW, DESIGN_K / (HEAT_PER_KWH * pump.power_kw)),
        wall_kw_per_k=WALL_KW_PER_K,
        wall_lag_h=(HOUSE_KWH_PER_K - ROOMS_KWH_PER_K) / WALL_KW_PER_K,
    )


def reach_c(pump: HeatPump, preferred_c: float) -> tuple[float, float]:
    """Return the lowest and the highest target around the preferred temperature.

    Both are about equally far from it, so that a lopsided band does not shift the mean temperature.
    """
    coolest_c, warmest_c = pump.aims_c()
    reach_k = float(np.clip(min(preferred_c - coolest_c, warmest_c - preferred_c), *REACH_K))
    return max(coolest_c, preferred_c - reach_k), min(warmest_c, preferred_c + reach_k)


def _around_preferred(heating: Hvac, pump: HeatPump, preferred_c: float, setting: ModelSetting) -> Hvac:
    """Return the model of a heat pump that only moves heat in time, around the preferred temperature."""
    prices = setting.tariff.energy_prices(len(setting.outlook.starts))
    # With the median, as many hours are warmer than the preferred temperature as are colder.
    worth_per_kwh = np.full(prices.size, np.median(prices))
    if np.ptp(prices) > 0 and (outdoor_c := setting.outlook.outdoor_c) is not None:
        # Cheap hours are often cold ones, in which a kWh gives less heat.
        worth_per_kwh *= 1 + COP_SHARE_PER_K * (outdoor_c - outdoor_c.mean())
    low_c, high_c = reach_c(pump, preferred_c)
    return dataclasses.replace(
        heating,
        reference_c=preferred_c,
        low_c=low_c,
        high_c=high_c,
        start_c=preferred_c if setting.state.indoor_c is None else setting.state.indoor_c,
        discomfort_per_k2_h=pump.choice.kwh_per_k2_h * _usual_per_kwh(setting),
        worth_per_kwh=worth_per_kwh,
    )


def _usual_per_kwh(setting: ModelSetting) -> float:
    prices = setting.tariff.energy_prices(len(setting.outlook.starts))
    return max(float(np.abs(prices).mean()), 0.01)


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
    return dataclasses.replace(
        heating,
        mode="cooling",
        reference_c=cooling.preferred_c,
        low_c=cooling.coolest_c,
        high_c=cooling.warmest_c,
        start_c=cooling.preferred_c if setting.state.indoor_c is None else setting.state.indoor_c,
        cop_cooling=heating.cop_heating,
        discomfort_per_k2_h=cooling.comfort.kwh_per_k2_h * _usual_per_kwh(setting),
    )
