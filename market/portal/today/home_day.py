"""A home's day in figures: what is, what was, what is planned, and what it costs.

Power is in whole watts, the mean of a slot; energy in whole Wh; money in 1e-9 of the currency (nano).
"""

from collections.abc import Sequence
from datetime import timedelta

import numpy as np

from market.agents.consent import Purpose
from market.agents.forecasts import LOAD_DAYS, Profile
from market.agents.history import counted_days, profile_from
from market.agents.household import Household
from market.agents.store import Plan, Reading, Source
from market.homes.checks import FloatArray
from market.portal.context import Portal
from market.portal.today.battery import Battery, battery_of
from market.portal.today.figures import Curve, HomeDay, Moment
from market.portal.today.saving import saving_of
from market.portal.today.why import why_of
from market.units import WH_PER_KWH, to_wh


def home_day(portal: Portal, household: Household) -> HomeDay:
    """Return the figures of a home at the market's time."""
    at_s = int(portal.now_s())
    day = portal.local(at_s).date()
    slots = portal.slots_of(day)
    before = portal.slots_of(day - timedelta(days=LOAD_DAYS)).start
    found = portal.records.readings(before, slots.start + 1, source=Source.LIVE, home=household.home)
    today = Reading(net_wh=[])
    plan = portal.records.plans(household.home).get(household.home)
    now = heard_s = None
    has_consent = household.allows(Purpose.DEVICES)
    if found and has_consent:
        last = found[max(found)][household.home]
        heard_s = max(found) + len(last.net_wh) * slots.step
        now = _moment(portal, household, last, heard_s)
        today = found.pop(slots.start, {}).get(household.home, today)
    else:
        found = counted_days(portal.town.settings.calendar, portal.records, [household], day)
    return HomeDay(
        home=household.home,
        at_s=at_s,
        day=day,
        has_consent=has_consent,
        now=now,
        heard_s=heard_s,
        curve=_curve(
            portal, plan, slots, today, profile_from(portal.town.settings.calendar, [household], found)
        ),
        battery=None if now is None else _battery(household, now),
        why=why_of(household, plan, at_s=at_s, slot_s=slots.step, is_heard=now is not None),
        sun_wh=sum(today.sun_wh),
        kept_sun_wh=max(0, sum(today.sun_wh) + sum(min(wh, 0) for wh in today.net_wh)),
        saving=saving_of(portal, household, day),
    )


def _moment(portal: Portal, household: Household, reading: Reading, heard_s: int) -> Moment:
    slot_s = portal.town.settings.slot_s
    slot = range(heard_s - slot_s, heard_s, slot_s)
    trades = portal.views.trades(portal.town.party(household.home), slot)
    traded_wh = trades.session.energy_wh[0] + trades.orders.energy_wh[0]
    net_wh = reading.net_wh[-1]
    sun_wh, load_wh = (row[-1] if row else 0 for row in (reading.sun_wh, reading.load_wh))
    # What a home has promised and does not send comes from the grid, so the two may flow against each other.
    sun_w, load_w, net_w, traded_w = (
        wh * 3600 // slot_s for wh in (sun_wh, load_wh, net_wh, _kept(traded_wh, net_wh))
    )
    return Moment(
        from_s=slot.start,
        until_s=heard_s,
        sun_w=sun_w,
        use_w=load_w,
        charge_w=net_w + sun_w - load_w,
        stored_wh=reading.stored_wh[-1] if reading.stored_wh else 0,
        neighbours_w=traded_w,
        grid_w=net_w - traded_w,
    )


def _battery(household: Household, now: Moment) -> Battery | None:
    if household.battery is None:
        return None
    return battery_of(
        capacity_wh=round(household.battery.capacity_kwh * WH_PER_KWH),
        stored_wh=now.stored_wh,
        charge_w=now.charge_w,
        sun_w=now.sun_w,
        use_w=now.use_w,
    )


def _kept(traded_wh: int, net_wh: int) -> int:
    """Return what of a trade has flowed through the meter."""
    return max(min(traded_wh, net_wh), 0) if net_wh > 0 else min(max(traded_wh, net_wh), 0)


def _curve(portal: Portal, plan: Plan | None, slots: range, today: Reading, profile: Profile | None) -> Curve:
    def watts(row: Sequence[int]) -> list[int]:
        return [wh * 3600 // slots.step for wh in row]

    planned = [] if plan is None else plan.stored_wh[max(0, (slots.start - plan.from_s) // slots.step) :]
    steered = dict(enumerate(plan.steered_wh, (plan.from_s - slots.start) // slots.step)) if plan else {}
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
        planned_wh=planned[: len(slots) - len(today.stored_wh)],
        price_nano_per_wh=portal.prices(slots).utility.tolist(),
    )


def _hourly_wh(energy_kwh: FloatArray, slot_s: int) -> list[int]:
    """Return for each slot of a day the mean of its hour."""
    hours = np.arange(len(energy_kwh)) * slot_s // 3600
    return list(to_wh(np.bincount(hours, energy_kwh) / np.bincount(hours))[hours].tolist())
