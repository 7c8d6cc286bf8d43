"""Simulate batteries in hours, which takes a quarter of the time, and bill the result in the files' slots."""

from dataclasses import replace
from datetime import timedelta
from typing import TYPE_CHECKING, Final

import numpy as np

from chaincode.metering.firm_trades import Trade
from market.assessment.months import Month
from market.local_time import Ints
from market.replay.periods import planned_period
from market.replay.town import BATTERY, DAYS_BEFORE, replay_settings
from market.tariffs.tariff import Tariff
from market.town.settings import MarketKind
from market.units import WH_PER_KWH

if TYPE_CHECKING:
    from market.assessment.batteries import LivedDay

HOUR_S: Final = 3_600

MIN_BATTERIES: Final = 30
"""With fewer batteries, the errors of single homes do not cancel out, and there is little time to gain."""


def suits_hours(month: Month, tariff: Tariff) -> bool:
    """Tell whether an area's batteries can be simulated in hours, instead of the month's shorter slots."""
    per_hour = HOUR_S // month.calendar.slot_s
    if per_hour == 1 or month.has_surplus.sum() < MIN_BATTERIES:
        return False
    days = (month.days[0] + timedelta(days=more) for more in range(-DAYS_BEFORE, len(month.days) + 1))
    if any(len(month.calendar.slots_of(day)) % per_hour for day in days):  # some clocks move by half an hour
        return False
    return all(_is_hourly(own, month.slots) for _, own in tariff.with_names())


def _is_hourly(tariff: Tariff, slots: range) -> bool:
    """Tell whether a tariff has no peak charge, and no price that changes within an hour."""
    prices = tariff.prices(slots)
    by_hour = _by_hour(np.array([prices.utility, prices.neighbours, prices.feed_in]), HOUR_S // slots.step)
    return not tariff.peak and bool((by_hour == by_hour[..., :1]).all())


def in_hours(month: Month) -> Month:
    """Return a month with its net energy added up by the hour."""
    per_hour = HOUR_S // month.calendar.slot_s
    return replace(
        month,
        calendar=replace(month.calendar, slot_s=HOUR_S),
        history_wh=_by_hour(month.history_wh, per_hour).sum(axis=2),
        net_wh=_by_hour(month.net_wh, per_hour).sum(axis=2),
        two_way_wh=None,
    )


def in_slots(
    hourly: "LivedDay", month: Month, tariff: Tariff, kind: MarketKind, *, battery_kwh: float
) -> "LivedDay":
    """Return a day that was simulated in hours, in the slots of its month."""
    per_hour = HOUR_S // month.calendar.slot_s
    power_w = battery_kwh * WH_PER_KWH * BATTERY.power_kw / BATTERY.capacity_kwh
    measured_wh = _by_hour(month.day(hourly.day).net_wh.astype(np.int64), per_hour)
    plan_nano_per_wh = np.array(hourly.period.plan_nano_per_wh or (), dtype=np.int64).repeat(per_hour)
    hour_wh, hour_nano = np.asarray(hourly.trades.energy_wh), np.asarray(hourly.trades.paid_nano)
    traded_wh = _divided_trades_wh(hour_wh, per_hour)
    nano_per_wh = np.abs(hour_nano).sum(axis=0) // np.abs(hour_wh).sum(axis=0).clip(1)
    return hourly._replace(
        period=planned_period(tariff, replay_settings(month.calendar, kind), hourly.day, plan_nano_per_wh),
        metered_wh=_divided_meters_wh(hourly.metered_wh, measured_wh, power_w),
        trades=Trade(traded_wh, traded_wh * nano_per_wh.repeat(per_hour)),  # type: ignore[arg-type]
        alone_wh=_divided_meters_wh(hourly.alone_wh, measured_wh, power_w),
    )


def _by_hour(energy_wh: Ints, per_hour: int) -> Ints:
    return energy_wh.reshape(len(energy_wh), -1, per_hour)


def _divided_meters_wh(hour_wh: Ints, measured_wh: Ints, power_w: float) -> Ints:
    """Divide simulated hours, (N, H), among their slots as measured without a battery, (N, H, S).

    A battery that takes some share of an hour's energy also evens out that share of its ups and downs, as far
    as its power allows.
    """
    per_hour = measured_wh.shape[2]
    measured_hour_wh = measured_wh.sum(axis=2)
    swings_wh = measured_wh - measured_wh.mean(axis=2, keepdims=True)
    passing = np.divide(hour_wh, measured_hour_wh, out=1.0 * (hour_wh == 0), where=measured_hour_wh != 0)
    spare_wh = (power_w - np.abs(hour_wh - measured_hour_wh)) / per_hour
    evened = np.minimum(1 - passing, spare_wh / np.abs(swings_wh).max(axis=2).clip(1)).clip(0, 1)
    slot_wh = hour_wh[..., None] / per_hour + (1 - evened[..., None]) * swings_wh
    so_far_wh = np.rint(slot_wh.cumsum(axis=2)).astype(np.int64)  # so that rounding keeps the hour's energy
    return np.asarray(np.diff(so_far_wh, axis=2, prepend=0).reshape(len(hour_wh), -1))


def _divided_trades_wh(hour_wh: Ints, per_hour: int) -> Ints:
    """Divide hourly trades, (N, H), evenly among the slots. In each slot, they still add up to zero."""
    so_far_wh = hour_wh.cumsum(axis=0)[..., None] * np.arange(per_hour + 1) // per_hour
    return np.diff(np.diff(so_far_wh, axis=2), axis=0, prepend=0).reshape(len(hour_wh), -1)
