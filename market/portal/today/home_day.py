"""Compute a home's Today page from its agent's store only; used by the portal and by the agent at home."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any, Final

import numpy as np
from msgspec.structs import replace

from market.agents.forecast.forecasts import LOAD_DAYS, ForecastProfile
from market.agents.forecast.history import counted_days, profile_from
from market.agents.store import Plan, Store
from market.homes.checks import FloatArray
from market.households.consent import Purpose
from market.households.household import Household
from market.households.kinds import CAR, LOADS, DeviceKind, energy_by_load
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality
from market.portal.today.ahead import Ahead, with_plan
from market.portal.today.battery import BatteryNow, battery_of
from market.portal.today.car import car_of
from market.portal.today.energy import totals_of
from market.portal.today.figures import Curve, PowerNow, Saving, TodayPage
from market.portal.today.why import why_of
from market.units import WH_PER_KWH, to_wh

JOINED_S: Final = 2 * 3_600
"""Time over which the plotted battery level blends from the measured to the planned one, s."""


def live_days(household: Household, store: Store, calendar: SlotCalendar, at_s: int) -> dict[int, Reading]:
    """Return a home's device telemetry of today and the week before, keyed by each day's midnight."""
    if not (household.allows(Purpose.DEVICES) and household.is_hosted):
        return {}
    day = calendar.day(at_s)
    first_s, last_s = (calendar.slots_of(day - timedelta(days=days)).start for days in (LOAD_DAYS, 0))
    found = store.readings(first_s, last_s + 1, source=Source.LIVE, home=household.home)
    return {start_s: readings[household.home] for start_s, readings in found.items()}


def heard_until(days: Mapping[int, Reading], slot_s: int) -> int | None:
    """Return the end of the last slot that has a reading, or None without readings."""
    return max(days) + len(days[max(days)].net_wh) * slot_s if days else None


def home_day(
    household: Household,
    store: Store,
    calendar: SlotCalendar,
    *,
    at_s: int,
    days: Mapping[int, Reading],
    now: PowerNow | None,
    price_nano_per_wh: list[int],
    saving: Saving | None,
    ahead: Ahead | None = None,
) -> TodayPage:
    """Build the data of a home's Today page; `days` is from `live_days`, and `ahead` from `prices_ahead`."""
    day = calendar.day(at_s)
    slots = calendar.slots_of(day)
    today = days.get(slots.start, Reading(net_wh=[]))
    plan = store.plans(household.home).get(household.home) if household.is_hosted else None
    before = {start_s: {household.home: each} for start_s, each in days.items() if start_s < slots.start}
    if not days and now is None:
        before = counted_days(calendar, store, [household], day)
    profile = profile_from(calendar, [household], before)
    ahead = ahead or Ahead(start_s=calendar.start_of(at_s), slot_s=slots.step, slots=len(slots))
    if plan is not None and now is not None:
        levels_wh = _levels_wh(household, plan, today, (plan.from_s - slots.start) // slots.step, slots.step)
        car_wh = loads_wh(household, plan)[CAR]
        level_wh = now.stored_wh
        ahead = with_plan(ahead, household, plan, level_wh=level_wh, levels_wh=levels_wh, car_wh=car_wh)
    return TodayPage(
        home=household.home,
        at_s=at_s,
        day=day,
        has_consent=household.allows(Purpose.DEVICES),
        agent_is_elsewhere=not household.is_hosted,
        now=now,
        heard_s=heard_until(days, slots.step) if now is None else now.until_s,
        curve=_curve(household, plan, slots, today, profile, price_nano_per_wh),
        battery=None if now is None else _battery(household, now),
        car=car_of(household, calendar, days, at_s=at_s, car_w=(now and now.car_w) or 0),
        why=why_of(household, plan, at_s=at_s, slot_s=slots.step, is_heard=now is not None),
        sun_wh=sum(today.sun_wh),
        kept_sun_wh=max(0, sum(today.sun_wh) + sum(min(wh, 0) for wh in today.net_wh)),
        saving=saving,
        ahead=ahead,
        energy=totals_of(today),
    )


def loads_wh(household: Household, rows: Reading | Plan) -> dict[DeviceKind, list[int]]:
    """Return `energy_by_load`; what no load's own row explains goes to the first load that the home has."""
    return energy_by_load(rows, rest=next((kind for kind in LOADS if kind.is_in(household)), LOADS[-1]))


def _battery(household: Household, now: PowerNow) -> BatteryNow | None:
    if household.battery is None:
        return None
    return battery_of(
        capacity_wh=round(household.battery.capacity_kwh * WH_PER_KWH),
        stored_wh=now.stored_wh,
        charge_w=now.charge_w,
        surplus_w=now.surplus_w,
    )


def _levels_wh(household: Household, plan: Plan, today: Reading, first: int, slot_s: int) -> list[int]:
    """Return the planned battery levels; those of a reused plan start from the measured level."""
    if plan.basis is None or plan.basis.made_s == plan.from_s or household.battery is None:
        return plan.stored_wh
    if not 0 < first <= len(today.stored_wh):
        return plan.stored_wh
    off_wh, full_wh = (
        today.stored_wh[first - 1] - plan.basis.start.stored_wh,
        household.battery.capacity_kwh * WH_PER_KWH,
    )
    return [
        round(min(max(wh + off_wh * max(1 - number * slot_s / JOINED_S, 0), 0), full_wh))
        for number, wh in enumerate(plan.stored_wh, start=1)
    ]


def _curve(
    household: Household,
    plan: Plan | None,
    slots: range,
    today: Reading,
    profile: ForecastProfile | None,
    price_nano_per_wh: list[int],
) -> Curve:
    plan = plan or Plan(from_s=slots.start, net_wh=[], stored_wh=[])
    first = (plan.from_s - slots.start) // slots.step
    if plan.stored_wh and len(today.net_wh) < first <= len(slots):
        today = _with_gap(today, first, stored_wh=plan.stored_wh[0])
    done = len(today.net_wh)

    def watts(row: Sequence[int]) -> list[int]:
        return [wh * 3600 // slots.step for wh in row]

    def whole_day(measured: Sequence[int], planned: Sequence[int]) -> list[int]:
        known = {place: wh for place, wh in enumerate(planned, first) if place >= done}
        known.update(enumerate(measured))
        return watts([known.get(place, 0) for place in range(len(slots))])

    steered = dict(enumerate(plan.steered_wh, first))
    measured_wh = loads_wh(household, today)
    planned_wh = loads_wh(household, plan)
    drawn_w: dict[str, Any] = {
        kind.power_field: whole_day(measured_wh[kind], planned_wh[kind]) if kind.is_in(household) else []
        for kind in LOADS
    }
    usual_wh: list[int] = []
    sun_wh: list[int] = []
    if profile is not None and (profile.load_kwh.any() or profile.sun_kwh.any()):
        usual_wh, sun_wh = (_hourly_wh(kwh[0], slots.step) for kwh in profile.at(slots))
    return Curve(
        start_s=slots.start,
        slot_s=slots.step,
        slots=len(slots),
        sun_w=watts(today.sun_wh),
        use_w=watts(today.load_wh),
        stored_wh=today.stored_wh,
        missing=today.missing,
        expected_sun_w=watts(sun_wh),
        expected_use_w=watts([wh + steered.get(place, 0) for place, wh in enumerate(usual_wh)]),
        planned_wh=_levels_wh(household, plan, today, first, slots.step)[max(0, done - first) :][
            : len(slots) - len(today.stored_wh)
        ],
        **drawn_w,
        is_cooling=plan.is_cooling,
        price_nano_per_wh=price_nano_per_wh,
    )


def _with_gap(today: Reading, slots: int, *, stored_wh: int) -> Reading:
    """Pad today's telemetry with missing slots up to `slots`, as needed after an agent has started late."""
    gap = slots - len(today.net_wh)
    return replace(
        today,
        net_wh=today.net_wh + [0] * gap,
        load_wh=today.load_wh + [0] * gap,
        sun_wh=today.sun_wh + [0] * gap,
        stored_wh=today.stored_wh + [stored_wh] * gap,
        quality=[*(today.quality or [Quality.ESTIMATED] * len(today.net_wh)), *[Quality.MISSING] * gap],
    )


def _hourly_wh(energy_kwh: FloatArray, slot_s: int) -> list[int]:
    """Return, for each slot of a day, the mean energy per slot within its hour, Wh."""
    hours = np.arange(len(energy_kwh)) * slot_s // 3600
    return list(to_wh(np.bincount(hours, energy_kwh) / np.bincount(hours))[hours].tolist())
