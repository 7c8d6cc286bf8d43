"""The calendar of many slots agrees with the local time of each single one."""

from datetime import date

import numpy as np
import pytest

from market.local_time import day_start_s, local_time, time_zone
from market.tariffs.times import Calendar

# Lord Howe changes by half an hour, Santiago at midnight, and Apia left out 30 December 2011.
ZONES = ["Europe/Vienna", "Australia/Lord_Howe", "America/Santiago", "Pacific/Apia", "+05:45", "-11:00"]


def rows_of(calendar):
    return np.column_stack([calendar.day, calendar.month, calendar.weekday, calendar.quarter]).tolist()


def one_by_one(starts_s, zone):
    local = (local_time(start_s, zone) for start_s in starts_s)
    return [[at.toordinal(), at.month - 1, at.weekday(), at.hour * 4 + at.minute // 15] for at in local]


@pytest.mark.parametrize("name", ZONES)
def test_each_slot_has_its_local_time_through_all_changes_of_the_clock(name):
    zone = time_zone(name)
    starts_s = range(day_start_s(date(2011, 9, 1), zone), day_start_s(date(2012, 5, 1), zone), 900)
    assert rows_of(Calendar.of(starts_s, zone)) == one_by_one(starts_s, zone)


@pytest.mark.parametrize("starts_s", [[], [1_792_890_000, -900, 1_792_889_999, 2**32, 0, 1_792_890_000]])
def test_slots_may_come_in_any_order_and_from_any_year(starts_s):
    zone = time_zone("Europe/Vienna")
    assert rows_of(Calendar.of(starts_s, zone)) == one_by_one(starts_s, zone)
