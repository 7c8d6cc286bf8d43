"""Safety limits that override any plan, price or message, as pure functions of one reading."""

from __future__ import annotations

import math
from datetime import datetime, timedelta, tzinfo
from typing import TYPE_CHECKING, Final

from market.agents.ports import SetPoints, Telemetry

if TYPE_CHECKING:
    from market.households.devices import CarWish, HomeCar
    from market.households.household import Household

SATURDAY: Final = 5
DAY: Final = timedelta(days=1)

SPARE_S: Final = 300
"""Margin by which a car must be charged before it leaves, s: chargers start slowly."""

STEPS: Final = 10
"""Limits lower a device's power in tenths of its rating, so that it is not rewritten at every tick."""


def within_limits(
    wanted: SetPoints,
    now: Telemetry,
    household: Household,
    *,
    zone: tzinfo,
    car_wh: float,
    lag_s: float = 0.0,
) -> SetPoints:
    """Clamp set points to the device and connection limits, for all the time until they expire.

    A device without a reading, or with a set point that is no number, is left in its normal mode.
    `car_wh` is what the car has taken since it was plugged in. The reserve also holds if a discharge goes on
    unseen for `lag_s`: before an old reading of the level, or after its expiry during an outage.
    """
    connection_w = 1_000 * household.connection_kw
    rest_w = now.grid_w - (now.battery_w or 0.0) - (now.car_w or 0.0)
    car_w = _car_w(wanted, now, household, zone=zone, car_wh=car_wh, free_w=connection_w - rest_w)
    battery_w = None
    if wanted.battery_w is not None:
        # The car may draw its present power or its next one: the battery leaves room for either.
        next_car_w = _normal_car_w(now, household) if car_w is None else car_w
        draws_w = rest_w + (now.car_w or 0.0), rest_w + next_car_w
        battery_w = _battery_w(
            wanted,
            now,
            household,
            may_draw_w=connection_w - max(draws_w),
            may_feed_w=connection_w + min(draws_w),
            lag_s=lag_s,
        )
    return SetPoints(
        until_s=wanted.until_s,
        battery_w=battery_w,
        car_w=car_w,
        heat_pump_c=_heat_pump_c(wanted, now, household, free_w=connection_w - rest_w),
    )


def _battery_w(
    wanted: SetPoints,
    now: Telemetry,
    household: Household,
    *,
    may_draw_w: float,
    may_feed_w: float,
    lag_s: float,
) -> float | None:
    battery = household.battery
    power_w = _number(wanted.battery_w)
    if battery is None or power_w is None or now.stored_wh is None or now.battery_w is None:
        return None
    rated_w, capacity_wh = 1_000 * battery.power_kw, 1_000 * battery.capacity_kwh
    hours = (wanted.until_s - now.at_s) / 3_600
    above_reserve_wh = (now.stored_wh - battery.reserve_share * capacity_wh) * battery.efficiency
    most_in_w = _stepped(min((capacity_wh - now.stored_wh) / hours, may_draw_w), rated_w)
    out_w = min(above_reserve_wh / (hours + lag_s / 3_600), may_feed_w)
    most_out_w = _stepped(out_w, rated_w)
    if lag_s > hours * 3_600 and not most_out_w:  # finer steps, or the margin would stay unused
        most_out_w = _stepped(out_w, rated_w / STEPS)
    if battery.has_modes_only:  # it charges at full power, and stops by itself when it is full
        if power_w < 0:
            return None
        return rated_w if power_w > 0 and may_draw_w >= rated_w else 0.0
    return min(max(power_w, -most_out_w), most_in_w) + 0.0  # without a negative zero


def _car_w(
    wanted: SetPoints, now: Telemetry, household: Household, *, zone: tzinfo, car_wh: float, free_w: float
) -> float | None:
    car = household.car
    power_w = _number(wanted.car_w)
    if car is None or power_w is None or not now.car_is_plugged_in or now.car_w is None:
        return None
    rated_w = 1_000 * car.power_kw
    most_w = max(_stepped(free_w, rated_w), car.least_w) if free_w >= car.least_w else 0.0
    for due_s, need_wh in _needs(car, household.car_wish, now.at_s, zone):
        if need_wh - car_wh > max(most_w * (due_s - wanted.until_s - SPARE_S) / 3_600, 0.0):
            return None if most_w == rated_w else most_w  # normal mode keeps charging even if the agent dies
    return min(power_w, most_w) if power_w >= car.least_w else 0.0


def _needs(car: HomeCar, wish: CarWish | None, at_s: int, zone: tzinfo) -> list[tuple[float, float]]:
    """Return the car's targets as (deadline, Wh). A charging request for later postpones the departure."""
    leaves_s = _next_departure_s(car, at_s, zone)
    if wish is None or not wish.holds(at_s):
        return [(leaves_s, 1_000 * car.need_kwh)]
    due_s = at_s if wish.at_once else wish.until_s
    return [(max(leaves_s, wish.until_s), 1_000 * car.need_kwh), (due_s, wish.need_wh)]


def _next_departure_s(car: HomeCar, at_s: int, zone: tzinfo) -> float:
    day = datetime.fromtimestamp(at_s, zone).date()
    while True:
        leaves = car.leaves if day.weekday() < SATURDAY else car.leaves_at_weekends
        leaves_s = datetime.combine(day, leaves, zone).timestamp()
        if leaves_s > at_s:
            return leaves_s
        day += DAY


def _normal_car_w(now: Telemetry, household: Household) -> float:
    """Return what the car may draw in normal mode."""
    car = household.car
    if car is not None and now.car_is_plugged_in:
        return 1_000 * car.power_kw
    return now.car_w or 0.0


def _heat_pump_c(wanted: SetPoints, now: Telemetry, household: Household, *, free_w: float) -> float | None:
    pump = household.heat_pump
    target_c = _number(wanted.heat_pump_c)
    if pump is None or target_c is None or now.indoor_c is None:
        return None
    if (band := pump.band(is_cooling=now.is_cooling)) is None:
        return None
    if 1_000 * pump.power_kw > free_w + (now.heat_pump_w or 0.0):  # working ahead may take its full power
        return band.high_c if now.is_cooling else band.low_c
    return max(min(target_c, band.high_c), band.low_c)


def _number(value: float | None) -> float | None:
    return float(value) if value is not None and math.isfinite(value) else None


def _stepped(limit_w: float, rated_w: float) -> float:
    """Round a limit down to a step between zero and the rating."""
    return rated_w if limit_w >= rated_w else rated_w * max(math.floor(STEPS * limit_w / rated_w), 0) / STEPS
