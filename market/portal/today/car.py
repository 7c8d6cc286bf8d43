"""The car's section of the Today page: the energy charged, and the form for "charge now" and "ready by"."""

from collections.abc import Mapping
from datetime import datetime, time, timedelta
from typing import Final

import msgspec
from flask import request

from market.households.devices import MAX_WISH_WH, SATURDAY, CarWish
from market.households.household import Household
from market.households.readings import Reading
from market.local_time import SlotCalendar
from market.portal.form_fields import KWH, FormError, read_number, read_time
from market.portal.language import gettext
from market.units import WH_PER_KWH
from wattloom import DAY_S

LEAST_KWH, MAX_KWH = 0.1, 200

SPARE_S: Final = 2 * 3600
"""Time after its expected end at which a "charge now" request lapses: a nearly full car charges slowly."""


class Car(msgspec.Struct, frozen=True, kw_only=True):
    """An electric car.

    Fields
    ------
    taken_wh : since it was plugged in; the part of the running slot is estimated
    need_wh, leaves_s : what it takes on a usual day, and its next usual departure
    power_w : of its charger
    wish : what its people have asked for instead, while that holds
    """

    taken_wh: int
    need_wh: int
    leaves_s: int
    power_w: int
    wish: CarWish | None


def car_of(
    household: Household, calendar: SlotCalendar, days: Mapping[int, Reading], *, at_s: int, car_w: int
) -> Car | None:
    """Return the state of a home's electric car, or None; `days` has its telemetry by each day's start."""
    if (car := household.car) is None:
        return None
    taken_wh = 0
    if days and (last := days[max(days)]).car_wh:
        since_s = at_s - max(days) - len(last.car_wh) * calendar.slot_s
        if 0 <= since_s < 2 * calendar.slot_s:
            taken_wh = last.car_wh[-1] + max(car_w, 0) * since_s // 3600
    wish = household.car_wish
    return Car(
        taken_wh=taken_wh,
        need_wh=round(car.need_kwh * WH_PER_KWH),
        leaves_s=next_time_s(calendar, at_s, car.leaves, at_weekends=car.leaves_at_weekends),
        power_w=round(car.power_kw * 1_000),
        wish=wish if wish is not None and wish.holds(at_s) else None,
    )


def read_wish(car: Car, calendar: SlotCalendar, at_s: int) -> CarWish | None:
    """Parse the form's charging request: now, ready by a time, or None to cancel. May raise `FormError`."""
    asked = request.form.get("wish")
    if asked == "none":
        return None
    if asked not in {"now", "ready-by"}:
        raise FormError(gettext("Choose whether the car charges now, or is ready by a time."))
    more_kwh = read_number("energy_kwh", KWH)
    if more_kwh is None or not LEAST_KWH <= more_kwh <= MAX_KWH:
        raise FormError(gettext("Give the energy to charge in kWh, from 0.1 to 200."))
    more_wh = round(more_kwh * WH_PER_KWH)
    if asked == "now":
        until_s = at_s + min(more_wh * 3600 // max(car.power_w, 1) + SPARE_S, DAY_S)
    else:
        ready = read_time("time")
        until_s = next_time_s(calendar, at_s, ready, at_weekends=ready)
    need_wh = min(max(car.taken_wh, 0) + more_wh, MAX_WISH_WH)
    return CarWish(until_s=until_s, need_wh=need_wh, at_once=asked == "now")


def next_time_s(calendar: SlotCalendar, at_s: int, on_weekdays: time, *, at_weekends: time) -> int:
    """Return the next occurrence of a time of day."""
    days = (calendar.day(at_s) + timedelta(days=more) for more in (0, 1))
    times = (
        datetime.combine(day, on_weekdays if day.weekday() < SATURDAY else at_weekends, calendar.zone)
        for day in days
    )
    return next(int(each.timestamp()) for each in times if each.timestamp() > at_s)
