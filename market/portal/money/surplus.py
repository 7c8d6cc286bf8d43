"""Find the hours of the day at which the community had surplus energy that no member used, by month.

This module returns only rough monthly frequencies, never energies or single days, so a single producer's
curve stays hidden. Under a dynamic split, a consumer's own values already show when it was fully covered.
"""

from datetime import date
from enum import StrEnum
from typing import Final

import numpy as np

from market.portal.context import Portal
from market.readings.split_months import month_slots
from market.tariffs.times import Calendar

HOURS: Final = 24
FEWEST_SLOTS: Final = 7 * 4
"""Minimum quarter-hour values for each hour of the day; with fewer, single days could be inferred."""


class SurplusLevel(StrEnum):
    """How often an hour of the day had surplus: up to a fifth of the time, up to half, or more."""

    RARELY = "rarely"
    SOMETIMES = "sometimes"
    MOSTLY = "mostly"


def surplus_by_hour(portal: Portal, month: date) -> list[SurplusLevel] | None:
    """Return the level of each local hour from midnight on; None with less than a week of values."""
    slots = month_slots(portal.town.settings.calendar, month)
    if (counts := portal.records.surplus_counts(slots.start)) is None:
        return None
    hours = Calendar.of(slots, portal.zone).quarter // 4
    known, left = (np.bincount(hours[row > 0], minlength=HOURS) for row in counts)
    if known.min() < FEWEST_SLOTS:
        return None
    return [list(SurplusLevel)[each] for each in (5 * left > known).astype(int) + (2 * left > known)]
