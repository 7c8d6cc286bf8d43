from contextlib import closing
from datetime import date, timedelta

from market.households.household import Household
from market.households.readings import Reading
from market.local_time import SlotCalendar, time_zone
from market.meter_files.curves.quality import Quality
from market.readings.day_readings import readings_of
from market.readings.estimates import estimate_day, estimated_on, mean_of_like_days, usual_use
from market.readings.inbox import import_inbox
from market.readings.silent_meters import SilentMeter, silent_meters
from tests.market.service.town import ZONE, make_town, write_readings

CALENDAR = SlotCalendar(ZONE, 3_600)
WEDNESDAY = date(2024, 6, 19)


def flat(wh, quality=Quality.MEASURED):
    return Reading(net_wh=[wh] * 24, quality=[quality] * 24)


def test_a_day_is_the_mean_of_the_last_four_measured_days_of_its_kind():
    history = {date(2024, 6, day): flat(10 * day) for day in range(10, 19)}
    history[date(2024, 6, 17)] = flat(9_000, Quality.ESTIMATED)
    assert mean_of_like_days(CALENDAR, WEDNESDAY, history) == [round((180 + 140 + 130 + 120) / 4)] * 24
    assert mean_of_like_days(CALENDAR, date(2024, 6, 22), history) == [155] * 24
    assert mean_of_like_days(CALENDAR, WEDNESDAY, {date(2024, 6, 16): flat(70)}) == [70] * 24
    assert mean_of_like_days(CALENDAR, WEDNESDAY, {date(2024, 6, 18): flat(70, Quality.PROVISIONAL)}) is None


def test_slots_go_by_the_clock_when_the_clocks_change():
    calendar = SlotCalendar(time_zone("Europe/Vienna"), 3_600)
    history = {date(2024, 3, 30): Reading(net_wh=list(range(24)), quality=[3] * 24)}
    assert mean_of_like_days(calendar, date(2024, 3, 31), history) == [0, 1, *range(3, 24)]
    assert mean_of_like_days(calendar, date(2024, 10, 27), history) == [0, 1, 2, *range(2, 24)]
    history[date(2024, 3, 31)] = Reading(net_wh=[900] * 23, quality=[3] * 23)
    assert mean_of_like_days(calendar, date(2024, 4, 6), history) == list(range(24))


def test_a_home_without_history_draws_what_its_neighbours_do_but_shows_none_of_them():
    slots = range(0, 1_800, 900)
    assert usual_use([[100, -900], [300, -50], [8_000, 20]], slots) == [300, 0]
    assert usual_use([[100, 200], [300, 400]], slots) == [75, 75]


def test_an_estimate_fills_only_what_is_missing_is_never_built_upon_and_gives_way(tmp_path):
    town = make_town(tmp_path / "town", [Household(home="sun", meter="AT1", feed_in_meter="AT2")])
    first, second, third = (WEDNESDAY + timedelta(days=more) for more in range(3))
    town.tariffs.add(town.stated_tariff(), first)
    assert estimated_on(town.settings, second) == date(2024, 6, 24)
    with closing(town.records()) as records:

        def hand_in(day, meter, kwh, hours=24):
            write_readings(town.inbox / "day.csv", day, meters=[meter], kwh=kwh, hours=hours)
            import_inbox(town, records)

        def known(day):
            found = readings_of(town, records, day).known["sun"]
            return found.net_wh, found.is_estimated

        hand_in(first, "AT1", "0.5")
        hand_in(first, "AT2", "0.1")
        hand_in(second, "AT1", "0.9", hours=6)
        hand_in(second, "AT2", "0.2")
        assert estimate_day(town, records, first) == []
        assert estimate_day(town, records, second) == ["sun"]
        assert known(second) == ([900 - 200] * 6 + [500 - 200] * 18, True)
        assert silent_meters(town, records, third + timedelta(days=1)) == [
            SilentMeter(
                home="sun",
                meters=["AT1", "AT2"],
                missing=[third],
                estimated=[second],
                next_estimate=date(2024, 6, 25),
            )
        ]
        estimate_day(town, records, third)
        assert known(third) == ([500 - 150] * 24, True)
        hand_in(second, "AT1", "0.8")
        assert known(second) == ([600] * 24, False)
