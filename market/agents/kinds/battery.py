"""Planning for a battery."""

import numpy as np
import numpy.typing as npt

from market.agents.kinds.planner import KindPlanner, ModelSetting, SolvedDay
from market.agents.plan.meter_prices import SPREAD_PER_KWH
from market.agents.plan.reasons import LEAST_KWH, ActionReason
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.homes.devices.storage import Battery
from market.homes.home import Schedule, SlotTariff
from market.homes.own_sun import SLACK_KWH
from market.households.household import HomeBattery, Household
from market.households.kinds import BATTERY
from market.units import WH_PER_KWH, to_wh


class BatteryPlanner(KindPlanner):
    """Plans a battery between its reserve and its capacity, and keeps what is promised to the grid."""

    kind = BATTERY
    limit_reason = ActionReason.GRID

    def model(self, household: Household, setting: ModelSetting) -> Battery | None:
        """Return the battery's model. One that takes only modes never falls below its normal levels."""
        if (has := household.battery) is None:
            return None
        slot_s = setting.outlook.starts.step
        start_share = float(np.clip(setting.state.stored_wh / WH_PER_KWH / has.capacity_kwh, 0.0, 1.0))
        low_share = min(has.reserve_share, start_share)
        held_kwh = _held_kwh(has, setting.held_wh, start_share, free_kwh=setting.free_kwh, slot_s=slot_s)
        if has.has_modes_only:
            others_kwh = setting.steered_kwh - has.power_kw * slot_s / 3600
            normal_kwh = _normal_levels_kwh(has, setting.net_kwh + others_kwh, start_share, slot_s=slot_s)
            held_kwh = normal_kwh if held_kwh is None else np.maximum(held_kwh, normal_kwh)
        end_value_per_kwh = None
        if setting.goes_on:
            end_value_per_kwh = _end_value_per_kwh(has, setting.tariff, setting.net_kwh.size)
        return Battery(
            capacity_kwh=has.capacity_kwh,
            power_kw=has.power_kw,
            charge_efficiency=has.efficiency,
            discharge_efficiency=has.efficiency,
            low_share=low_share,
            high_share=1.0,
            start_share=start_share,
            wear_per_kwh=has.wear_per_kwh,
            end_share=low_share,
            held_kwh=held_kwh,
            end_value_per_kwh=end_value_per_kwh,
        )

    def fill_plan(self, planned: SolvedPlan, schedule: Schedule, household: Household) -> None:  # noqa: ARG002
        """Copy the battery's levels."""
        if self.kind.name in schedule.devices:
            planned.stored_wh = to_wh(schedule.devices[self.kind.name]["level_kwh"]).tolist()

    def is_at_limit(self, day: SolvedDay) -> npt.NDArray[np.bool_]:
        """Return the slots in which the battery delivers what was promised, or buys energy for that."""
        battery, obligation, name = day.household.battery, day.obligation, self.kind.name
        if obligation is None or battery is None:
            return super().is_at_limit(day)
        kwh, reserve_kwh = day.schedule.net_demand_kwh[name], battery.reserve_share * battery.capacity_kwh
        free_kwh = day.schedule.devices[name]["level_kwh"] - reserve_kwh - obligation.held_wh / WH_PER_KWH
        is_held = (obligation.held_wh > 0) & (free_kwh < LEAST_KWH) & (day.sun_kwh < kwh / 2)
        return np.where(kwh < 0, np.isfinite(obligation.most_wh), is_held)


def _end_value_per_kwh(has: HomeBattery, tariff: SlotTariff, slots: int) -> float:
    """Return a value of stored energy at which spare sun is just worth storing, and nothing worth buying."""
    buy, sell = (float(each(slots).min()) for each in (tariff.energy_prices, tariff.feed_in_prices))
    storing = (max(sell, 0.0) + has.wear_per_kwh + SPREAD_PER_KWH) / has.efficiency
    return max(min(storing, (buy - has.wear_per_kwh - SPREAD_PER_KWH) * has.efficiency), 0.0)


def _held_kwh(
    has: HomeBattery, held_wh: FloatArray | None, start_share: float, *, free_kwh: FloatArray, slot_s: int
) -> FloatArray | None:
    """Return a battery's minimum levels, capped at the reachable ones so that a plan always exists."""
    if held_wh is None or not held_wh.any():
        return None
    rises_kwh = 0.9 * has.efficiency * np.clip(free_kwh, 0.0, has.power_kw * slot_s / 3600)
    reached_kwh = np.minimum(start_share * has.capacity_kwh + rises_kwh.cumsum(), has.capacity_kwh)
    wanted_kwh = np.where(held_wh > 0, has.reserve_share * has.capacity_kwh + held_wh / WH_PER_KWH, 0.0)
    return np.asarray(np.minimum(wanted_kwh, reached_kwh) - SLACK_KWH)


def _normal_levels_kwh(
    has: HomeBattery, need_kwh: FloatArray, start_share: float, *, slot_s: int
) -> FloatArray:
    """Return a battery's levels in normal mode, (T,). Hold and charge can only raise them."""
    most_kwh, level_kwh, levels_kwh = has.power_kw * slot_s / 3600, start_share * has.capacity_kwh, []
    for taken_kwh in np.clip(-need_kwh, -most_kwh, most_kwh).tolist():
        rise_kwh = min(taken_kwh * has.efficiency, taken_kwh / has.efficiency)
        level_kwh = min(max(level_kwh + rise_kwh, 0.0), has.capacity_kwh)
        levels_kwh.append(level_kwh)
    return np.array(levels_kwh) - SLACK_KWH
