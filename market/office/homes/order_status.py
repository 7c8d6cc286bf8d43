"""Whether the agents of a peer-to-peer market can place orders, and if not, why."""

from collections.abc import Sequence
from datetime import date
from enum import StrEnum

import numpy as np

from market.agents.forecast.history import expected_of, in_chunks
from market.agents.orders.demand import FEWEST_SCENARIOS
from market.agents.store import Plan
from market.households.consent import Purpose
from market.households.household import Household
from market.town.folder import Town
from market.town.key_faults import key_fault, noted_homes, refused_homes
from market.town.records import Records


class OrderStatus(StrEnum):
    """The first reason why a home's agent places no orders, or `ready` if none is known.

    The utility cannot see into an agent that runs at home, whose status is then `at-home`.
    """

    LEFT = "left"
    NOT_AGREED = "not-agreed"
    NO_CONSENT = "no-consent"
    PAUSED = "paused"
    AT_HOME = "at-home"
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
    for chunk in in_chunks(hosted):
        profile, silent = expected_of(calendar, records, chunk, today)
        known_days = np.zeros(len(chunk))
        if profile is not None:
            load_kwh, _ = profile.past_days(range(next_s, next_s + 1, calendar.slot_s))
            known_days = np.isfinite(load_kwh).sum(axis=(1, 2))
        for home, days in zip(chunk, known_days, strict=True):
            if days < FEWEST_SCENARIOS:
                statuses[home.home] = OrderStatus.TOO_FEW_READINGS
            elif not home.takes_part(today):
                statuses[home.home] = OrderStatus.NOT_BEGUN
            elif home.home in without_key:
                statuses[home.home] = OrderStatus.NO_KEY
            else:
                plan = records.plans(home.home).get(home.home)
                steers = home.is_flexible and home.home not in silent
                # The plan of the present slot may still be in the making.
                statuses[home.home] = _by_plan(plan, next_s - 2 * calendar.slot_s, steers=steers)
    return statuses


def _by_settings(home: Household, today: date, *, for_staff: bool) -> OrderStatus | None:
    reasons = {
        OrderStatus.LEFT: (home.until or today) < today,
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
