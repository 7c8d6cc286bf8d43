"""Whether the agents of a peer-to-peer market can place orders, and if not, why."""

from collections.abc import Sequence
from datetime import date
from enum import StrEnum

import numpy as np

from market.agents.forecast.history import DayForecast, expected_of, in_chunks, recent_days
from market.agents.forecast.meter_only import FEWEST_SCENARIOS
from market.agents.forecast.next_slot import past_scenarios_kwh
from market.agents.store import Plan
from market.households.consent import Purpose
from market.households.household import Household
from market.storage.folder import Town
from market.storage.key_faults import key_fault, noted_homes, refused_homes
from market.storage.records import Records


class OrderStatus(StrEnum):
    """The first reason why a home's agent places no orders, or `ready` if none is known.

    The utility cannot see into an agent that runs at home, whose status is then `at-home`.
    """

    LEFT = "left"
    OUTSIDE = "outside"
    NOT_AGREED = "not-agreed"
    NO_CONSENT = "no-consent"
    PAUSED = "paused"
    AT_HOME = "at-home"
    LEARNING = "learning"
    TOO_FEW_READINGS = "too-few-readings"
    NOT_BEGUN = "not-begun"
    NO_KEY = "no-key"
    NO_PLAN = "no-plan"
    NO_DEVICES = "no-devices"
    READY = "ready"
    AGREED = "agreed"
    """All that staff learn of a home that has agreed to orders, but does not let them see its pages."""


def order_statuses(
    town: Town, records: Records, homes: Sequence[Household], now_s: int, *, for_staff: bool
) -> dict[str, OrderStatus]:
    """Return each home's status, by name."""
    calendar = town.settings.calendar
    today = calendar.day(now_s)
    statuses = {}
    for home in homes:
        if status := _by_settings(home, today, for_staff=for_staff):
            statuses[home.home] = status
    hosted = [home for home in homes if home.home not in statuses]
    without_key = refused_homes(town) | {name for name in noted_homes(town) if key_fault(town, name)}
    next_s = calendar.start_of(now_s) + calendar.slot_s
    next_slot = range(next_s, next_s + 1, calendar.slot_s)
    for chunk in in_chunks(hosted):
        forecast = expected_of(calendar, records, chunk, today)
        live_days = recent_days(calendar, records, chunk, now_s)
        for row, home in enumerate(chunk):
            is_silent = home.home in forecast.silent
            is_heard = home.allows(Purpose.DEVICES) and any(day.load_wh for day in live_days[row].values())
            if home.is_flexible and is_silent and is_heard:
                statuses[home.home] = OrderStatus.LEARNING
            elif not _has_scenarios(forecast, row, next_slot, is_live=is_heard and not is_silent):
                statuses[home.home] = OrderStatus.TOO_FEW_READINGS
            elif not home.takes_part(today):
                statuses[home.home] = OrderStatus.NOT_BEGUN
            elif home.home in without_key:
                statuses[home.home] = OrderStatus.NO_KEY
            else:
                plan = records.plans(home.home).get(home.home)
                steers = home.is_flexible and not is_silent
                # The plan of the present slot may still be in the making.
                statuses[home.home] = _by_plan(plan, next_s - 2 * calendar.slot_s, steers=steers)
    return statuses


def _has_scenarios(forecast: DayForecast, row: int, starts: range, *, is_live: bool) -> bool:
    if forecast.profile is None:
        return False
    loads_kwh, _ = past_scenarios_kwh(forecast.profile, row, starts, is_live=is_live)
    return bool(np.isfinite(loads_kwh).sum() >= FEWEST_SCENARIOS)


def _by_settings(home: Household, today: date, *, for_staff: bool) -> OrderStatus | None:
    reasons = {
        OrderStatus.LEFT: (home.until or today) < today,
        OrderStatus.OUTSIDE: (home.outside_from or date.max) <= today,
        OrderStatus.NOT_AGREED: not home.agent_orders,
        OrderStatus.NO_CONSENT: not home.allows(Purpose.TRADING),
        OrderStatus.AGREED: for_staff and not home.allows(Purpose.SUPPORT),  # a pause reveals a holiday
        OrderStatus.PAUSED: (home.trades_from or today) > today,
        OrderStatus.AT_HOME: not home.is_hosted,
    }
    return next((status for status, applies in reasons.items() if applies), None)


def _by_plan(plan: Plan | None, oldest_s: int, *, steers: bool) -> OrderStatus:
    if plan is None or plan.from_s < oldest_s or any(fault.kind != "devices" for fault in plan.faults):
        return OrderStatus.NO_PLAN
    return OrderStatus.NO_DEVICES if steers and plan.faults else OrderStatus.READY
