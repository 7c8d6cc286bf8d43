"""A home's course through one slot: what its plan leaves to the control within the slot.

A plan is made of forecasts, and no slot turns out as forecast. So a battery gets no fixed power, but levels;
see `levels`. A course is made in every slot, from the newest forecasts, also of a kept plan.
"""

from collections.abc import Sequence
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from market.agents.control.levels import Levels, Prices, floors_wh, levels_of
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.pledges import Duty
from market.agents.household import HomeBattery, Household
from market.agents.plan.meter_prices import at_one_meter, is_usual
from market.agents.plan.planning import Planned
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.local_time import Ints
from market.units import WH_PER_KWH

ERRORS: Final = np.array([-0.5, 0.0, 0.5])
"""Levels are found for the mean of three futures, in which use less sun is off by these shares."""

AIM_SHARE: Final = 0.7
"""An exchange that is only planned counts by this share, since neighbours' forecasts are uncertain too."""


class BatteryCourse(msgspec.Struct, frozen=True, kw_only=True):
    """A battery's levels at the four prices of a slot.

    Fields
    ------
    buying, feeding_in : at the utility's two prices
    taking, giving : at the price between neighbours, with its fee and without
    export_w : the most that it may send through the meter
    """

    battery: HomeBattery
    buying: Levels
    feeding_in: Levels
    taking: Levels
    giving: Levels
    export_w: float


class CarCourse(msgspec.Struct, frozen=True, kw_only=True):
    """A car's planned power, and the most that pays from the home's own sun and from neighbours.

    For a limit it may take `can_wait_w` less than planned, and up to `most_w`.
    """

    planned_w: float
    with_sun_w: float
    with_neighbours_w: float
    can_wait_w: float = 0.0
    most_w: float = 0.0


class Bounds(msgspec.Struct, frozen=True, kw_only=True):
    """A home's envelope in one slot, W at its meter; `groups` is as in `Envelopes`: 0 for the peak rule."""

    lower_w: float
    upper_w: float
    groups: int


class Readiness(msgspec.Struct, frozen=True, kw_only=True):
    """What the next call of a reserve would take of a battery.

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


class DutyCourse(msgspec.Struct, frozen=True, kw_only=True):
    """What promises to the grid ask in one slot.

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


class Course(msgspec.Struct, frozen=True, kw_only=True):
    """All that the control needs to know of one slot; None for a device that is not planned.

    Fields
    ------
    aim_w, firm_w : power from neighbours that was planned the day before, and the part that is a firm trade
    peak_w : the highest draw that devices may cause; less than the connection under a peak charge
    bounds : the home's share of the grid's limits; None: the slot has none
    duty : None while the home has promised the grid nothing
    """

    start_s: int
    end_s: int
    connection_w: float
    peak_w: float
    aim_w: float = 0.0
    firm_w: float = 0.0
    battery: BatteryCourse | None = None
    car: CarCourse | None = None
    heat_pump_c: float | None = None
    bounds: Bounds | None = None
    duty: DutyCourse | None = None


def course_of(
    household: Household,
    planned: Planned,
    tariff: SlotTariff,
    starts: range,
    *,
    net_kwh: FloatArray,
    aims_wh: Ints,
    trades_wh: Ints,
    shared_per_kwh: float | None = None,
    may_resell: bool = False,
    envelope: Envelopes | None = None,
    duty: Duty | None = None,
) -> Course:
    """Return one home's course; see `courses_of`, whose arrays have a row for each home."""
    lower_wh, upper_wh, groups = envelope or Envelopes.wide(1, len(starts)).of(0)
    return courses_of(
        [household],
        [planned],
        [tariff],
        starts,
        net_kwh=net_kwh[None],
        aims_wh=aims_wh[None],
        trades_wh=trades_wh[None],
        shared_per_kwh=shared_per_kwh,
        may_resell=may_resell,
        envelopes=Envelopes(lower_wh[None], upper_wh[None], groups[None]),
        duties=[duty],
    )[0]


def courses_of(
    homes: Sequence[Household],
    plans: Sequence[Planned],
    tariffs: Sequence[SlotTariff],
    starts: range,
    *,
    net_kwh: FloatArray,
    aims_wh: Ints,
    trades_wh: Ints,
    shared_per_kwh: float | None,
    may_resell: bool,
    envelopes: Envelopes,
    duties: Sequence[Duty | None],
) -> list[Course]:
    """Return the courses of N homes through the first of their plans' H slots.

    Parameters
    ----------
    net_kwh : (N, H), the forecast of load less sun
    aims_wh, trades_wh : (N, H), the exchange with neighbours that plans aim at, and the firm trades in that
    shared_per_kwh : the price between neighbours if they balance in this slot; None: the middle price
    may_resell : whether batteries may give neighbours energy that they have bought
    envelopes : each home's share of the grid's limits
    duties : what its promises to the grid ask of it
    """
    slots, slot_h = len(starts), starts.step / 3600
    plain = plain_courses(homes, starts, aims_wh=aims_wh, trades_wh=trades_wh, envelopes=envelopes)
    stated = {each: Prices.of(each, slots, shared_per_kwh) for each in set(tariffs)}
    unusual = {each for each in stated if not is_usual(each, slots)}
    prices, peaks_w = [stated[each] for each in tariffs], [each.peak_w for each in plain]
    need_kwh, held_wh = net_kwh.copy(), np.zeros(net_kwh.shape)
    for row, (home, planned, tariff, duty) in enumerate(zip(homes, plans, tariffs, duties, strict=True)):
        if planned.steered_wh:
            need_kwh[row] += np.array(planned.steered_wh) / WH_PER_KWH
        if tariff.peak_price_per_kw and planned.beyond_wh:
            planned_w = float(np.max(planned.beyond_wh + aims_wh[row])) / slot_h
            peaks_w[row] = min(max(planned_w, 1_000 * tariff.peak_so_far_kw, 0.0), peaks_w[row])
        if home.battery is not None and tariff in unusual:
            netted = at_one_meter(tariff, net_kwh=need_kwh[row], steered_kwh=home.battery.power_kw * slot_h)
            prices[row] = Prices.of(netted or tariff, slots, shared_per_kwh)
        if duty is not None:
            held_wh[row] = duty.held_wh
    batteries = {row: each.battery for row, each in enumerate(homes) if each.battery is not None}
    levels: dict[int, list[Levels]] = {}
    if rows := list(batteries):
        counted_kwh = (trades_wh + AIM_SHARE * (aims_wh - trades_wh))[rows] / WH_PER_KWH
        free_kwh = (np.array(peaks_w)[:, None] * slot_h / WH_PER_KWH - need_kwh)[rows]
        futures_kwh = need_kwh[rows] + ERRORS[:, None, None] * np.abs(net_kwh[rows])
        least_kwh, most_kwh = _left_to_battery(envelopes.of(rows), need_kwh[rows], futures_kwh)
        found = levels_of(
            list(batteries.values()),
            [prices[row] for row in rows],
            futures_kwh - counted_kwh,
            (least_kwh, np.minimum(most_kwh, free_kwh)),
            held_wh=held_wh[rows],
            slot_h=slot_h,
        )
        levels = dict(zip(rows, found, strict=True))

    def course(row: int, home: Household, planned: Planned, duty: Duty | None) -> Course:
        battery, car, pump = None, None, home.heat_pump
        if home.battery is not None:
            battery = _battery(home.battery, levels[row], planned, may_resell=may_resell, slot_h=slot_h)
        if home.car is not None and planned.car_wh:
            car = _car(planned, prices[row], most_w=1_000 * home.car.power_kw, slot_h=slot_h)
        indoor_c = planned.indoor_c
        return replace(
            plain[row],
            peak_w=peaks_w[row],
            battery=battery,
            car=car,
            heat_pump_c=min(max(indoor_c[0], pump.low_c), pump.high_c) if pump and indoor_c else None,
            duty=None if duty is None else _duty(duty, battery, need_kwh[row], slot_h),
        )

    return list(map(course, range(len(homes)), homes, plans, duties))


def plain_courses(
    homes: Sequence[Household], starts: range, *, aims_wh: Ints, trades_wh: Ints, envelopes: Envelopes
) -> list[Course]:
    """Return the courses of homes with nothing to steer; twice the connection stands for no bound."""
    slot_h, connections_w = (
        starts.step / 3600,
        1_000 * np.array([each.connection_kw for each in homes], float),
    )
    both_w = np.array([envelopes.lower_wh[:, 0], envelopes.upper_wh[:, 0]]) / slot_h
    lowers_w, uppers_w = np.clip(both_w, -2 * connections_w, 2 * connections_w).round()
    columns = connections_w, aims_wh[:, 0] / slot_h, trades_wh[:, 0] / slot_h, lowers_w, uppers_w
    rows = zip(
        *(each.tolist() for each in (*columns, envelopes.groups[:, 0], np.isinf(both_w).all(axis=0))),
        strict=True,
    )
    return [
        Course(
            start_s=starts.start,
            end_s=starts.start + starts.step,
            connection_w=connection_w,
            peak_w=connection_w,
            aim_w=aim_w,
            firm_w=firm_w,
            bounds=None if is_free else Bounds(lower_w=lower_w, upper_w=upper_w, groups=groups),
        )
        for connection_w, aim_w, firm_w, lower_w, upper_w, groups, is_free in rows
    ]


def _battery(
    battery: HomeBattery, levels: list[Levels], planned: Planned, *, may_resell: bool, slot_h: float
) -> BatteryCourse:
    buying, feeding_in, taking, giving = levels
    own_sun_w = planned.start.own_sun_wh * battery.efficiency / slot_h
    return BatteryCourse(
        battery=battery,
        buying=buying,
        feeding_in=feeding_in,
        taking=taking,
        giving=giving,
        export_w=1_000 * battery.power_kw if may_resell else own_sun_w,
    )


def _duty(duty: Duty, levels: BatteryCourse | None, need_kwh: FloatArray, slot_h: float) -> DutyCourse:
    """Return the duty of the first slot."""
    most_w = float(duty.most_wh[0]) / slot_h if np.isfinite(duty.most_wh[0]) else None
    if levels is None:
        return DutyCourse(most_w=most_w, held_wh=0.0, export_w=0.0)
    has = levels.battery
    free_w = max(levels.export_w - float(duty.own_sun_wh[0]) * has.efficiency / slot_h, 0.0)
    held_wh = float(floors_wh(has, duty.held_wh)[0]) if duty.held_wh[0] else 0.0
    if not duty.is_ready[0]:
        return DutyCourse(most_w=most_w, held_wh=held_wh, export_w=free_w)
    need_w = WH_PER_KWH * float(need_kwh[:2].max()) / slot_h
    ready = Readiness(call_w=duty.call_w, call_s=duty.call_s, need_w=need_w, export_w=free_w)
    return DutyCourse(most_w=most_w, held_wh=held_wh, export_w=0.0, ready=ready)


def _left_to_battery(
    envelope: Envelopes, need_kwh: FloatArray, futures_kwh: FloatArray
) -> tuple[FloatArray, FloatArray]:
    """Return the least and the most that a battery may take within an envelope, (futures, N, H) each."""
    lower_kwh, upper_kwh = envelope.lower_wh / WH_PER_KWH, envelope.upper_wh / WH_PER_KWH
    most_kwh = np.where(envelope.groups, upper_kwh - futures_kwh, np.maximum(upper_kwh - need_kwh, 0.0))
    return lower_kwh - futures_kwh, most_kwh


def _car(planned: Planned, prices: Prices, *, most_w: float, slot_h: float) -> CarCourse:
    """Let a car take now what it would buy from the grid for more, later in the same stay; never less."""
    levels_wh = np.array([planned.start.car_wh, *planned.car_wh])
    has_left = np.diff(levels_wh) < 0
    taken_wh = np.where(has_left, levels_wh[1:], np.diff(levels_wh))
    bought_wh = np.clip(planned.beyond_wh, 0, taken_wh)[1:] * (np.cumsum(has_left[1:]) == 0)
    later_per_kwh = prices.buy[1:]

    def power_w(price_per_kwh: float) -> float:
        return min(float(taken_wh[0] + bought_wh[later_per_kwh > price_per_kwh].sum()) / slot_h, most_w)

    return CarCourse(
        planned_w=power_w(np.inf),
        with_sun_w=power_w(prices.now.feeding_in),
        with_neighbours_w=power_w(prices.now.taking),
        can_wait_w=planned.car_can_wait_wh / slot_h,
        most_w=most_w,
    )
