"""A home's course through one slot: what its plan leaves to the control within the slot.

A plan is made of forecasts, and no slot turns out as forecast. So a battery gets no fixed power, but levels:
down to which it pays to discharge at a price, and up to which to charge. They come from the value v of a
stored kWh. At a given v each later slot has a best change of the level, d[t](v), and the level at which
stored energy is worth just v follows backwards from the end of the plan:

    level[t - 1](v) = clip(level[t](v) - d[t](v), reserve, capacity)
"""

from typing import Final, NamedTuple

import msgspec
import numpy as np

from market.agents.envelopes import Envelopes
from market.agents.household import HomeBattery, Household
from market.agents.meter_prices import at_one_meter
from market.agents.planning import Planned
from market.agents.pledges import Duty
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.local_time import Ints
from market.units import WH_PER_KWH

ERRORS: Final = np.array([-0.5, 0.0, 0.5])
"""Levels are found for the mean of three futures, in which use less sun is off by these shares."""

AIM_SHARE: Final = 0.7
"""An exchange that is only planned counts by this share, since neighbours' forecasts are uncertain too."""

TIE_PER_KWH: Final = 1e-5
"""Decides between slots of one price."""

EASY_SHARE: Final = 0.4
"""Of its power a battery charges from the grid while the price stays; full power in all homes is a peak."""


class Levels(NamedTuple):
    """What a battery should hold at the end of the slot, Wh, if energy is to be had at a price."""

    fill_wh: float
    keep_wh: float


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
    """Return the course through the first of a plan's H slots.

    Parameters
    ----------
    net_kwh : (H,), the forecast of load less sun that the plan was made with
    aims_wh, trades_wh : (H,), the exchange with neighbours that it aims at, and the firm trades in that
    shared_per_kwh : the price between neighbours if they balance in this slot; None: the middle price
    may_resell : whether the battery may give neighbours energy that it has bought
    envelope : (H,), the home's share of the grid's limits
    duty : what its promises to the grid ask of it
    """
    slots, slot_h = len(starts), starts.step / 3600
    envelope = envelope or Envelopes.wide(1, slots).of(0)
    peak_w = connection_w = 1_000 * household.connection_kw
    if tariff.peak_price_per_kw:
        planned_w = float(np.max(planned.beyond_wh + aims_wh)) / slot_h
        peak_w = min(max(planned_w, 1_000 * tariff.peak_so_far_kw, 0.0), connection_w)
    need_kwh = net_kwh + np.array(planned.steered_wh or 0) / WH_PER_KWH
    battery, battery_course, car_course = household.battery, None, None
    if battery is not None:
        tariff = at_one_meter(tariff, net_kwh=need_kwh, steered_kwh=battery.power_kw * slot_h) or tariff
    prices = _prices(tariff, slots, shared_per_kwh)
    if battery is not None:
        counted_kwh = (trades_wh + AIM_SHARE * (aims_wh - trades_wh)) / WH_PER_KWH
        free_kwh = peak_w * slot_h / WH_PER_KWH - need_kwh
        futures_kwh = need_kwh + ERRORS[:, None] * np.abs(net_kwh)
        least_kwh, most_kwh = _left_to_battery(envelope, need_kwh, futures_kwh)
        room_kwh = least_kwh, np.minimum(most_kwh, free_kwh)
        buying, feeding_in, taking, giving = _levels(
            battery, tariff, prices, futures_kwh - counted_kwh, room_kwh, slot_h, duty=duty
        )
        own_sun_w = planned.start.own_sun_wh * battery.efficiency / slot_h
        battery_course = BatteryCourse(
            battery=battery,
            buying=buying,
            feeding_in=feeding_in,
            taking=taking,
            giving=giving,
            export_w=1_000 * battery.power_kw if may_resell else own_sun_w,
        )
    if household.car is not None and planned.car_wh:
        car_course = _car(planned, tariff, prices, most_w=1_000 * household.car.power_kw, slot_h=slot_h)
    pump, indoor_c = household.heat_pump, planned.indoor_c
    return Course(
        start_s=starts.start,
        end_s=starts.start + starts.step,
        connection_w=connection_w,
        peak_w=peak_w,
        aim_w=int(aims_wh[0]) / slot_h,
        firm_w=int(trades_wh[0]) / slot_h,
        battery=battery_course,
        car=car_course,
        heat_pump_c=min(max(indoor_c[0], pump.low_c), pump.high_c) if pump and indoor_c else None,
        bounds=_bounds(envelope, connection_w=connection_w, slot_h=slot_h),
        duty=None if duty is None else _duty(duty, battery_course, need_kwh, slot_h),
    )


def _duty(duty: Duty, levels: BatteryCourse | None, need_kwh: FloatArray, slot_h: float) -> DutyCourse:
    """Return the duty of the first slot."""
    most_w = float(duty.most_wh[0]) / slot_h if np.isfinite(duty.most_wh[0]) else None
    if levels is None:
        return DutyCourse(most_w=most_w, held_wh=0.0, export_w=0.0)
    has = levels.battery
    free_w = max(levels.export_w - float(duty.own_sun_wh[0]) * has.efficiency / slot_h, 0.0)
    held_wh = float(_floors_wh(has, duty)[0]) if duty.held_wh[0] else 0.0
    if not duty.is_ready[0]:
        return DutyCourse(most_w=most_w, held_wh=held_wh, export_w=free_w)
    need_w = WH_PER_KWH * float(need_kwh[:2].max()) / slot_h
    ready = Readiness(call_w=duty.call_w, call_s=duty.call_s, need_w=need_w, export_w=free_w)
    return DutyCourse(most_w=most_w, held_wh=held_wh, export_w=0.0, ready=ready)


def _floors_wh(battery: HomeBattery, duty: Duty) -> FloatArray:
    """Return the least level at the end of each slot, (H,)."""
    full_wh = WH_PER_KWH * battery.capacity_kwh
    return np.minimum(battery.reserve_share * full_wh + duty.held_wh, full_wh)


def _bounds(envelope: Envelopes, *, connection_w: float, slot_h: float) -> Bounds | None:
    """Return the envelope of the first slot; twice the connection stands for no bound."""
    both_w = np.array([envelope.lower_wh[0], envelope.upper_wh[0]]) / slot_h
    if np.isinf(both_w).all():
        return None
    lower_w, upper_w = np.clip(both_w, -2 * connection_w, 2 * connection_w).round().tolist()
    return Bounds(lower_w=lower_w, upper_w=upper_w, groups=int(envelope.groups[0]))


def _left_to_battery(
    envelope: Envelopes, need_kwh: FloatArray, futures_kwh: FloatArray
) -> tuple[FloatArray, FloatArray]:
    """Return the least and the most that a battery may take within an envelope, (futures, H) each."""
    lower_kwh, upper_kwh = envelope.lower_wh / WH_PER_KWH, envelope.upper_wh / WH_PER_KWH
    most_kwh = np.where(envelope.groups, upper_kwh - futures_kwh, np.maximum(upper_kwh - need_kwh, 0.0))
    return lower_kwh - futures_kwh, most_kwh


class _Prices(NamedTuple):
    buying: float
    feeding_in: float
    taking: float
    giving: float


def _prices(tariff: SlotTariff, slots: int, shared_per_kwh: float | None) -> _Prices:
    """Return the first slot's prices per kWh; neighbours' are the utility's where sharing gains nothing."""
    buy, sell = float(tariff.energy_prices(slots)[0]), float(tariff.feed_in_prices(slots)[0])
    fee = float(tariff.neighbour_charges(slots)[0])
    shared = (buy - fee + sell) / 2 if shared_per_kwh is None else shared_per_kwh
    if buy - fee <= sell:
        return _Prices(buy, sell, buy, sell)
    shared = min(max(shared, sell), buy - fee)
    return _Prices(buy, sell, shared + fee, shared)


def _levels(
    battery: HomeBattery,
    tariff: SlotTariff,
    prices: _Prices,
    need_kwh: FloatArray,
    room_kwh: tuple[FloatArray, FloatArray],
    slot_h: float,
    *,
    duty: Duty | None,
) -> list[Levels]:
    """Return the levels at each of the prices.

    Between slots of one price a battery buys from the grid and feeds in late, when more is known. It stores
    spare energy and covers a need at once, because a later chance may not come.

    Parameters
    ----------
    need_kwh : (futures, H), what the meter would show without the battery, beyond the exchange
    room_kwh : (futures, H), the least and the most that envelope and highest draw let the battery take
    """
    slots, efficiency, most_kwh = need_kwh.shape[1], battery.efficiency, battery.power_kw * slot_h
    buy, sell, now = tariff.energy_prices(slots), tariff.feed_in_prices(slots), np.array(prices)
    filling = (now + battery.wear_per_kwh + TIE_PER_KWH * np.array([1, -1, -1, -1])) / efficiency
    keeping = (now + TIE_PER_KWH * np.array([1, -1, 1, 1])) * efficiency
    values = np.concatenate([filling, keeping])[:, None, None]
    sells_above, buys_below = values / efficiency, values * efficiency - battery.wear_per_kwh
    lack_kwh, spare_kwh = np.maximum(need_kwh, 0.0), np.maximum(-need_kwh, 0.0)
    out_kwh = np.where(sell > sells_above, most_kwh, lack_kwh * (buy > sells_above))
    bought_kwh = most_kwh * np.where(buy < buys_below - 2 * TIE_PER_KWH, 1.0, EASY_SHARE * (buy < buys_below))
    in_kwh = np.maximum(bought_kwh, spare_kwh * (sell < buys_below))
    taken_kwh = np.clip(np.clip(in_kwh - out_kwh, *room_kwh), -most_kwh, most_kwh)
    rises_wh = WH_PER_KWH * np.minimum(taken_kwh * efficiency, taken_kwh / efficiency).mean(axis=1)
    full_wh = WH_PER_KWH * battery.capacity_kwh
    reserve_wh, levels_wh = battery.reserve_share * full_wh, []
    floors_wh = [reserve_wh] * (slots - 1) if duty is None else _floors_wh(battery, duty)[-2::-1].tolist()
    for value, later_wh in zip(values.ravel().tolist(), rises_wh[:, :0:-1].tolist(), strict=True):
        level_wh = reserve_wh if value > 0 else full_wh
        for rise_wh, floor_wh in zip(later_wh, floors_wh, strict=True):
            level_wh = min(max(level_wh - rise_wh, floor_wh), full_wh)
        levels_wh.append(level_wh)
    fills_wh, keeps_wh = levels_wh[: now.size], levels_wh[now.size :]
    fills_wh[0] = fills_wh[0] if fills_wh[0] > reserve_wh else 0.0  # nothing is bought just for the reserve
    return [Levels(*both) for both in zip(fills_wh, keeps_wh, strict=True)]


def _car(planned: Planned, tariff: SlotTariff, prices: _Prices, *, most_w: float, slot_h: float) -> CarCourse:
    """Let a car take now what it would buy from the grid for more, later in the same stay; never less."""
    levels_wh = np.array([planned.start.car_wh, *planned.car_wh])
    has_left = np.diff(levels_wh) < 0
    taken_wh = np.where(has_left, levels_wh[1:], np.diff(levels_wh))
    bought_wh = np.clip(planned.beyond_wh, 0, taken_wh)[1:] * (np.cumsum(has_left[1:]) == 0)
    later_per_kwh = tariff.energy_prices(taken_wh.size)[1:]

    def power_w(price_per_kwh: float) -> float:
        return min(float(taken_wh[0] + bought_wh[later_per_kwh > price_per_kwh].sum()) / slot_h, most_w)

    return CarCourse(
        planned_w=power_w(np.inf),
        with_sun_w=power_w(prices.feeding_in),
        with_neighbours_w=power_w(prices.taking),
        can_wait_w=planned.car_can_wait_wh / slot_h,
        most_w=most_w,
    )
