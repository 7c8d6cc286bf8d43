"""Readings keep their energy when a home moves to other days and slots."""

from datetime import date

import pytest

from market.agents.store import Plan
from market.home_app.converted_readings import in_calendar
from market.home_app.store import HomeStore
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone

QUARTERS, HOURS = (SlotCalendar(time_zone("Europe/Berlin"), slot_s) for slot_s in (900, 3_600))
DAY = date(2026, 6, 10)
MIDNIGHT_S = QUARTERS.slots_of(DAY).start


def counting(slots, **fields):
    row = list(range(slots))
    return Reading(net_wh=[-each for each in row], load_wh=row, sun_wh=row, stored_wh=row, **fields)


def test_an_hour_has_the_energy_of_its_quarters_and_the_last_level_unless_one_is_missing():
    day = counting(14, quality=[1] * 5 + [0] + [1] * 8)
    [found] = in_calendar({MIDNIGHT_S: day}, QUARTERS, HOURS).values()
    assert (found.load_wh, found.net_wh, found.stored_wh) == ([6, 0, 38], [-6, 0, -38], [3, 3, 11])
    assert (found.missing, found.car_wh) == ([1], [])


@pytest.mark.parametrize("day", [DAY, date(2026, 3, 29), date(2026, 10, 25)])
def test_hours_come_back_whole_from_quarters_in_another_zone(day):
    slots, other = HOURS.slots_of(day), SlotCalendar(time_zone("Asia/Kolkata"), 900)
    days = {slots.start: counting(len(slots), indoor_c=[20.5] * len(slots))}
    moved = in_calendar(days, HOURS, other)
    assert len(moved) == 2
    assert in_calendar(moved, other, HOURS) == days


def test_a_store_converts_its_readings_once_and_drops_the_plan_of_the_old_slots(tmp_path):
    store = HomeStore(tmp_path / "home.db", Household(home="home", meter="home"))
    store.use_calendar("Europe/Berlin", 900, before=None)
    store.put_readings(MIDNIGHT_S, {"home": counting(8)}, source=Source.LIVE)
    store.put_plans({"home": Plan(from_s=MIDNIGHT_S, net_wh=[], stored_wh=[])})
    for _ in range(2):
        store.use_calendar("Europe/Berlin", 3_600, before=store.calendar())
    assert store.readings(0, 2**40, source=Source.LIVE)[MIDNIGHT_S]["home"].load_wh == [6, 22]
    assert (store.plans(), store.calendar()) == ({}, HOURS)
