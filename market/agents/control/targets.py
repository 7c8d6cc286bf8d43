"""The control targets of one slot: what a home's plan hands to the control.

A plan rests on forecasts, and no slot turns out as forecast. So a battery gets target levels, not a fixed
power; see `levels`. Targets are computed in every slot from the newest forecasts, also for a kept plan.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from market.agents.control.alone_battery import AloneBattery, Follower
from market.agents.control.battery_batch import BatteryBatch, battery_export_limit_w
from market.agents.control.levels import HorizonPrices, Levels, Step, floors_wh
from market.agents.control.peak_rule import Habit
from market.agents.forecast.community import UsualFlow
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import Obligation
from market.agents.kinds.heat_pump import reach_c
from market.agents.plan.meter_prices import at_one_meter, is_usual
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.local_time import Ints
from market.tariffs.times import Bools
from market.units import WH_PER_KWH

LEAD_H: Final = 1.5
"""A target for heating follows the plan's mean over this time, because radiators and floors react slowly."""

TARGET_STEP_K: Final = 0.5

USUAL_ERROR_W: Final = 300.0
"""A charger at its minimum power does not pause for other loads that exceed their forecast by this much."""


class BatteryTargets(msgspec.Struct, frozen=True, kw_only=True):
    """A battery's levels at the four prices of a slot.

    Fields
    ------
    buying, feeding_in : at the utility's two prices
    taking, giving : at the price between neighbours, with its fee and without
    export_w : the most that it may send through the meter
    steps : against the expected price, for a home without a signal; none: it keeps to the planned exchange
    peak : by the peak rule, the most that it may take from the grid, W, and the share of the need to cover
    export_limit_w : the export to stay below by charging, so that no solar power is curtailed
    alone : the battery without the community; None unless it keeps the peak rule by the live balance
    peak_need_wh : the energy that the community's peak may need of it; None if that is not learned yet
    """

    battery: HomeBattery
    buying: Levels
    feeding_in: Levels
    taking: Levels
    giving: Levels
    export_w: float
    steps: list[Step] = []
    peak: tuple[float, float] | None = None
    export_limit_w: float | None = None
    alone: AloneBattery | None = None
    peak_need_wh: float | None = None


class CarTargets(msgspec.Struct, frozen=True, kw_only=True):
    """A car's planned power, and the highest power that pays with the home's own sun or neighbours' energy.

    To keep a limit, it may charge `can_wait_w` less than planned, or up to `most_w`. Below `least_w` it does
    not charge.

    Under a peak charge, it may take up to `early_w` while the home stays below `paid_peak_w`, because the
    plan's later slots are no cheaper. At its minimum power, it lets the home draw up to `lowest_peak_w`.
    """

    planned_w: float
    with_sun_w: float
    with_neighbours_w: float
    can_wait_w: float = 0.0
    most_w: float = 0.0
    least_w: float = 0.0
    early_w: float = 0.0
    paid_peak_w: float = 0.0
    lowest_peak_w: float = 0.0


class PowerBounds(msgspec.Struct, frozen=True, kw_only=True):
    """A home's envelope in one slot, W at its meter; `groups` is as in `Envelopes`: 0 for the peak rule."""

    lower_w: float
    upper_w: float
    groups: int


class Readiness(msgspec.Struct, frozen=True, kw_only=True):
    """What a battery on standby would have to deliver if the grid operator called the reserve next.

    Fields
    ------
    call_w, call_s : by how much the meter must fall, and for how long
    need_w : what the meter is expected to show in the next slot without the battery
    export_w : what the battery could send through the meter if it did not stand ready
    """

    call_w: float
    call_s: int
    need_w: float
    export_w: float


class ObligationTargets(msgspec.Struct, frozen=True, kw_only=True):
    """The control targets in one slot that follow from a home's promises to the grid operator.

    Fields
    ------
    most_w : the meter's mean power in a call; None outside calls
    held_wh : the least level of the battery at the slot's end; 0: it holds nothing back
    export_w : the most that the battery may send through the meter, unless a call or a limit needs more
    ready : None unless reserve stands ready
    """

    most_w: float | None
    held_wh: float
    export_w: float
    ready: Readiness | None = None


class SlotTargets(msgspec.Struct, frozen=True, kw_only=True):
    """The control targets of one slot; None for a device that is not planned.

    Fields
    ------
    aim_w, firm_w : power from neighbours that was planned the day before, and the part that is a firm trade
    peak_w : the highest draw that devices may cause; less than the connection under a peak charge
    bounds : the home's share of the grid's limits; None: the slot has none
    duty : the targets from its obligation to the grid; None while the home has promised nothing
    may_offset : whether the battery may make up for an earlier import of the slot by an export, and the
        reverse. Where both registers are billed, the family would pay for that
    """

    start_s: int
    end_s: int
    connection_w: float
    peak_w: float
    aim_w: float = 0.0
    firm_w: float = 0.0
    battery: BatteryTargets | None = None
    car: CarTargets | None = None
    heat_pump_c: float | None = None
    bounds: PowerBounds | None = None
    duty: ObligationTargets | None = None
    may_offset: bool = True


def targets_of(
    homes: Sequence[Household],
    plans: Sequence[SolvedPlan],
    tariffs: Sequence[SlotTariff],
    starts: range,
    *,
    net_kwh: FloatArray,
    aims_wh: Ints,
    trades_wh: Ints,
    shared_per_kwh: float | None,
    may_resell: bool,
    envelopes: Envelopes,
    obligations: Sequence[Obligation | None],
    usual: UsualFlow | None = None,
    habits: Sequence[Habit | None] = (),
    followers: Sequence[Follower | None] = (),
    sun_kwh: FloatArray | None = None,
    book_levels: FloatArray | None = None,
) -> list[SlotTargets]:
    """Return the control targets of N homes for the first of their plans' H slots.

    Parameters
    ----------
    net_kwh : (N, H), the forecast of load less sun
    aims_wh, trades_wh : (N, H), the exchange with neighbours that plans aim at, and the firm trades in that
    shared_per_kwh : the price between neighbours if they balance in this slot; None: the middle price
    may_resell : whether batteries may give neighbours energy that they have bought
    envelopes : each home's share of the grid's limits
    obligations : what its promises to the grid ask of it
    usual, habits : the community's flow in these slots, and what each battery does alone; if they are known
    followers : None for a home without a battery that follows the live balance; empty if no home has one
    sun_kwh : (N, H), the forecast of sun; None: only the surplus counts as sun
    book_levels : (H,), the expected price levels of a peer-to-peer market; None where neighbours share
    """
    slot_h = starts.step / 3600
    # 1. Find the net load with car and heat pump, and what the peak rule allows each battery.
    need_kwh = net_kwh.copy()
    for row, planned in enumerate(plans):
        if planned.steered_wh:
            need_kwh[row] += np.array(planned.steered_wh) / WH_PER_KWH
    allowed = _by_peak_rule(homes, envelopes, usual, habits, obligations, need_kwh)
    following = {row: follower for row, follower in enumerate(followers) if follower is not None}
    # A battery with a promise or a firm trade keeps that first, and obeys the peak rule by its envelope.
    is_free = _has_peak_rule(envelopes) & (trades_wh[:, 0] == 0)
    pooled = [row for row in following if is_free[row] and obligations[row] is None]
    reported = _widened(envelopes, {row: allowed[row] for row in allowed.keys() - pooled}, need_kwh)
    envelopes = _widened(envelopes, allowed, need_kwh)

    # 2. Find the targets that need no device, the highest draw, and the prices.
    plain = plain_targets(homes, starts, aims_wh=aims_wh, trades_wh=trades_wh, envelopes=reported)
    peaks_w = [
        _peak_w(planned, tariff, aims_wh[row], connection_w=plain[row].connection_w, slot_h=slot_h)
        for row, (planned, tariff) in enumerate(zip(plans, tariffs, strict=True))
    ]
    prices = _prices(homes, tariffs, need_kwh, shared_per_kwh, slot_h=slot_h)
    if book_levels is not None:
        prices = [home_prices.without_sharing() for home_prices in prices]

    # 3. Find the levels of all batteries in one batch.
    batch = BatteryBatch(
        homes=homes,
        plans=plans,
        prices=prices,
        net_kwh=net_kwh,
        need_kwh=need_kwh,
        sun_kwh=np.maximum(-net_kwh, 0.0) if sun_kwh is None else sun_kwh,
        aims_wh=aims_wh,
        trades_wh=trades_wh,
        peaks_w=peaks_w,
        envelopes=envelopes,
        obligations=obligations,
        allowed=allowed,
        following=following,
        usual=usual,
        book_levels=book_levels,
        may_resell=may_resell,
        slot_h=slot_h,
    )
    levels, alone = batch.find_levels(pooled)

    # 4. Add each home's devices and promises to its targets.
    return [
        _with_devices(targets, batch, row, levels, alone, tariffs[row]) for row, targets in enumerate(plain)
    ]


def _with_devices(
    plain: SlotTargets,
    batch: BatteryBatch,
    row: int,
    levels: Mapping[int, tuple[list[Levels], list[Step]]],
    alone: Mapping[int, tuple[Levels, Levels]],
    tariff: SlotTariff,
) -> SlotTargets:
    """Add the devices and promises of one home in the batch to its plain targets."""
    home = batch.homes[row]
    planned = batch.plans[row]
    obligation = batch.obligations[row]
    slot_h = batch.slot_h
    battery, car, pump = None, None, home.heat_pump
    if home.battery is not None:
        battery = _battery(home.battery, *levels[row], planned, may_resell=batch.may_resell, slot_h=slot_h)
        if math.isfinite(limit_w := battery_export_limit_w(home)):
            battery = replace(battery, export_limit_w=limit_w)
        if (rule := batch.allowed.get(row)) is not None:
            charge_w = WH_PER_KWH * float(rule.charge_kwh[0]) / slot_h
            battery = replace(battery, peak=(round(charge_w), round(float(rule.cover_share[0]), 3)))
        if row in alone:
            battery = _with_alone(
                battery, batch.following[row], *alone[row], stored_wh=planned.start.stored_wh
            )
    if home.car is not None and planned.car_wh:
        car = _car(home.car, planned, batch.prices[row], slot_h=slot_h)
        if batch.peaks_w[row] < plain.connection_w:
            car = _under_peak_charge(car, batch, row, 1_000 * tariff.peak_so_far_kw)
    return replace(
        plain,
        peak_w=batch.peaks_w[row],
        may_offset=tariff.is_netted or battery is None,
        battery=battery,
        car=car,
        heat_pump_c=_heat_pump_c(pump, planned, slot_h) if pump and planned.indoor_c else None,
        duty=None if obligation is None else _obligation(obligation, battery, batch.need_kwh[row], slot_h),
    )


def plain_targets(
    homes: Sequence[Household], starts: range, *, aims_wh: Ints, trades_wh: Ints, envelopes: Envelopes
) -> list[SlotTargets]:
    """Return the targets of homes without devices. A missing bound becomes twice the connection limit."""
    slot_h = starts.step / 3600
    connections_w = 1_000 * np.array([each.connection_kw for each in homes], float)
    both_w = np.array([envelopes.lower_wh[:, 0], envelopes.upper_wh[:, 0]]) / slot_h
    lowers_w, uppers_w = np.clip(both_w, -2 * connections_w, 2 * connections_w).round()
    columns = connections_w, aims_wh[:, 0] / slot_h, trades_wh[:, 0] / slot_h, lowers_w, uppers_w
    rows = zip(
        *(each.tolist() for each in (*columns, envelopes.groups[:, 0], np.isinf(both_w).all(axis=0))),
        strict=True,
    )
    return [
        SlotTargets(
            start_s=starts.start,
            end_s=starts.start + starts.step,
            connection_w=connection_w,
            peak_w=connection_w,
            aim_w=aim_w,
            firm_w=firm_w,
            bounds=None if is_free else PowerBounds(lower_w=lower_w, upper_w=upper_w, groups=groups),
        )
        for connection_w, aim_w, firm_w, lower_w, upper_w, groups, is_free in rows
    ]


def _peak_w(
    planned: SolvedPlan, tariff: SlotTariff, aims_wh: Ints, *, connection_w: float, slot_h: float
) -> float:
    """Return the highest import that devices may cause: under a peak charge, the planned or past peak."""
    if not (tariff.peak_price_per_kw and planned.beyond_wh):
        return connection_w
    planned_w = float(np.max(planned.beyond_wh + aims_wh)) / slot_h
    return min(max(planned_w, 1_000 * tariff.peak_so_far_kw, 0.0), connection_w)


def _prices(
    homes: Sequence[Household],
    tariffs: Sequence[SlotTariff],
    need_kwh: FloatArray,
    shared_per_kwh: float | None,
    *,
    slot_h: float,
) -> list[HorizonPrices]:
    """Return each home's prices. With a battery, unusual feed-in prices are netted; see `at_one_meter`."""
    slots = need_kwh.shape[1]
    by_tariff = {each: HorizonPrices.of(each, slots, shared_per_kwh) for each in set(tariffs)}
    unusual = {each for each in by_tariff if not is_usual(each, slots)}
    prices = [by_tariff[each] for each in tariffs]
    for row, (home, tariff) in enumerate(zip(homes, tariffs, strict=True)):
        if home.battery is not None and tariff in unusual:
            netted = at_one_meter(tariff, net_kwh=need_kwh[row], steered_kwh=home.battery.power_kw * slot_h)
            prices[row] = HorizonPrices.of(netted or tariff, slots, shared_per_kwh)
    return prices


def _has_peak_rule(envelopes: Envelopes) -> Bools:
    """Return which homes are under the peak rule in the first slot, (N,)."""
    return np.asarray(np.isfinite(envelopes.upper_wh[:, 0]) & (envelopes.groups[:, 0] == 0))


def _with_alone(
    targets: BatteryTargets, follower: Follower, buying: Levels, feeding_in: Levels, *, stored_wh: float
) -> BatteryTargets:
    """Add the battery without the community. A new simulation begins at the real level `stored_wh`."""
    alone_wh = stored_wh if follower.alone_wh is None else follower.alone_wh
    alone = AloneBattery(stored_wh=alone_wh, buying=buying, feeding_in=feeding_in)
    return replace(targets, alone=alone, peak_need_wh=follower.peak_need_wh)


def _by_peak_rule(
    homes: Sequence[Household],
    envelopes: Envelopes,
    usual: UsualFlow | None,
    habits: Sequence[Habit | None],
    obligations: Sequence[Obligation | None],
    need_kwh: FloatArray,
) -> dict[int, Habit]:
    """Return, by row, the limits of the peak rule for the batteries that have learned their habit.

    A battery that is on standby for a grid call is left out and keeps the session's envelope, because only
    that envelope makes it feed in during a peak.
    """
    holds = _has_peak_rule(envelopes)
    holds &= [each is None or not each.is_ready[0] for each in obligations]
    return {
        row: habit.with_room(usual.room_kwh, need_kwh[row])
        for row, habit in enumerate(habits)
        if usual is not None and habit is not None and holds[row] and homes[row].battery is not None
    }


def _widened(envelopes: Envelopes, allowed: Mapping[int, Habit], need_kwh: FloatArray) -> Envelopes:
    """Raise the upper bounds of peak-rule envelopes to what each battery's habit and headroom allow."""
    upper_wh = envelopes.upper_wh.copy()
    for row, rule in allowed.items():
        allowed_wh = WH_PER_KWH * (np.maximum(need_kwh[row], 0.0) + rule.charge_kwh)
        upper_wh[row] = np.where(envelopes.groups[row], upper_wh[row], np.maximum(upper_wh[row], allowed_wh))
    return envelopes._replace(upper_wh=upper_wh)


def _battery(
    battery: HomeBattery,
    levels: list[Levels],
    steps: list[Step],
    planned: SolvedPlan,
    *,
    may_resell: bool,
    slot_h: float,
) -> BatteryTargets:
    buying, feeding_in, taking, giving = levels
    own_sun_w = planned.start.own_sun_wh * battery.efficiency / slot_h
    export_w = 1_000 * battery.power_kw if may_resell else own_sun_w
    return BatteryTargets(
        battery=battery,
        buying=buying,
        feeding_in=feeding_in,
        taking=taking,
        giving=giving,
        export_w=0.0 if battery.has_modes_only else export_w,
        steps=steps,
    )


def _obligation(
    obligation: Obligation, levels: BatteryTargets | None, need_kwh: FloatArray, slot_h: float
) -> ObligationTargets:
    """Return the targets that an obligation sets in the first slot."""
    most_w = float(obligation.most_wh[0]) / slot_h if np.isfinite(obligation.most_wh[0]) else None
    if levels is None:
        return ObligationTargets(most_w=most_w, held_wh=0.0, export_w=0.0)
    has = levels.battery
    free_w = max(levels.export_w - float(obligation.own_sun_wh[0]) * has.efficiency / slot_h, 0.0)
    held_wh = float(floors_wh(has, obligation.held_wh)[0]) if obligation.held_wh[0] else 0.0
    if not obligation.is_ready[0]:
        return ObligationTargets(most_w=most_w, held_wh=held_wh, export_w=free_w)
    need_w = WH_PER_KWH * float(need_kwh[:2].max()) / slot_h
    ready = Readiness(call_w=obligation.call_w, call_s=obligation.call_s, need_w=need_w, export_w=free_w)
    return ObligationTargets(most_w=most_w, held_wh=held_wh, export_w=0.0, ready=ready)


def _heat_pump_c(pump: HeatPump, planned: SolvedPlan, slot_h: float) -> float:
    """Return the thermostat's set point.

    Without a preferred temperature, it is the low end of the band while the plan does not heat. At the
    planned temperature, a house that cools faster than the model would be heated in just the hours that the
    plan avoids. Likewise, it is as high as the family's comfort choice allows while the plan does not cool.
    """
    is_idle = planned.heat_pump_wh[:1] == [0]
    if planned.start.is_cooling and (cooling := pump.cooling):
        coolest_c = cooling.resting_c if is_idle else cooling.coolest_c
        return min(max(planned.indoor_c[0], coolest_c), cooling.warmest_c)
    if pump.kept_c is not None:
        return _around_preferred_c(pump, pump.kept_c, planned, slot_h)
    if is_idle:
        return pump.low_c
    return min(max(planned.indoor_c[0], pump.low_c), pump.high_c)


def _around_preferred_c(pump: HeatPump, preferred_c: float, planned: SolvedPlan, slot_h: float) -> float:
    """Return the mean temperature that the plan wants next, in whole steps from the preferred one.

    Rooms that are only on their way back to the preferred temperature count as being there.
    """
    slots = max(int(LEAD_H / slot_h), 1)
    indoor_c = np.array(planned.indoor_c[:slots])
    share = np.array(planned.heat_pump_wh[:slots]) / (WH_PER_KWH * pump.power_kw * slot_h)
    is_returning = np.where(indoor_c > preferred_c, share < 0.01, share > 0.99)
    off_k = float(np.where(is_returning, 0.0, indoor_c - preferred_c).mean())
    low_c, high_c = reach_c(pump, preferred_c)
    return min(max(preferred_c + TARGET_STEP_K * round(off_k / TARGET_STEP_K), low_c), high_c)


def _car(car: HomeCar, planned: SolvedPlan, prices: HorizonPrices, *, slot_h: float) -> CarTargets:
    """Return a car's targets. Energy planned for a dearer slot of the same stay may be charged now."""
    most_w = 1_000 * car.power_kw

    def power_w(price_per_kwh: float) -> float:
        return min(_car_wh(planned, prices.buy > price_per_kwh) / slot_h, most_w)

    return CarTargets(
        planned_w=power_w(np.inf),
        with_sun_w=power_w(prices.now.feeding_in),
        with_neighbours_w=power_w(prices.now.taking),
        can_wait_w=planned.car_can_wait_wh / slot_h,
        most_w=most_w,
        least_w=car.least_w,
    )


def _under_peak_charge(car: CarTargets, batch: BatteryBatch, row: int, paid_peak_w: float) -> CarTargets:
    """Add the targets for a peak charge.

    Room below the peak that the car leaves unused is lost, and later slots may have less than forecast.
    """
    buy = batch.prices[row].buy
    early_w = min(_car_wh(batch.plans[row], buy >= buy[0]) / batch.slot_h, car.most_w)
    others_w = WH_PER_KWH * float(batch.need_kwh[row, 0]) / batch.slot_h - car.planned_w
    lowest_peak_w = min(car.planned_w, car.least_w) + others_w + USUAL_ERROR_W
    return replace(car, early_w=early_w, paid_peak_w=paid_peak_w, lowest_peak_w=lowest_peak_w)


def _car_wh(planned: SolvedPlan, is_moved: Bools) -> float:
    """Return the car's energy in the first slot, plus what it is to buy in some later slots of this stay."""
    levels_wh = np.array([planned.start.car_wh, *planned.car_wh])
    # A plan counts no more than the car's need, so a car that has taken more is not one that has left.
    levels_wh[0] = levels_wh[:2].min()
    rises_wh = np.diff(levels_wh)
    has_left = rises_wh < 0
    taken_wh = np.where(has_left, levels_wh[1:], rises_wh)
    bought_wh = np.clip(planned.beyond_wh, 0, taken_wh)[1:] * (np.cumsum(has_left[1:]) == 0)
    return float(taken_wh[0] + bought_wh[is_moved[1:]].sum())
