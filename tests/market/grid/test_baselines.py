from datetime import date, timedelta
from zoneinfo import ZoneInfo

from msgspec import convert
from msgspec.structs import replace

from chaincode.services.records import Baselines, GridEvent
from identity.existence.receipts import reading_digest
from market.grid.baselines import Baseline, digest_of, make_baseline
from market.local_time import day_start_s
from tests.chaincode.services.world import EVENING

ZONE, HOUR_S, SALT = ZoneInfo("Europe/Vienna"), 3_600, "00" * 16
MONDAY = date(2026, 3, 2)


def baseline_of(days, called=(), before=None):
    return make_baseline(days, called=called, zone=ZONE, slot_s=HOUR_S, salt=SALT, before=before)


def event_on(day, **terms):
    start_s = day_start_s(day, ZONE)
    return GridEvent(
        organisation="north",
        programme_id="evening",
        buyer="north.grid",
        terms=replace(EVENING, **terms),
        start_s=start_s + 12 * HOUR_S,
        end_s=start_s + 13 * HOUR_S,
        period_start_s=start_s,
        slot_s=HOUR_S,
        announced_s=0,
        baselines=Baselines(digest="0" * 64, fixed_s=0),
    )


def test_usual_is_the_lower_median_of_the_last_ten_like_days():
    found = baseline_of({MONDAY + timedelta(days=number): [number] * 24 for number in range(21)})
    assert found.workday.usual_wh == [11] * 24  # of 7 to 11 and 14 to 18
    assert found.weekend.usual_wh == [12] * 24  # of 5, 6, 12, 13, 19 and 20


def test_three_days_make_a_baseline_for_any_day_and_two_make_none():
    days = {MONDAY + timedelta(days=number): [number] * 24 for number in range(3)}
    assert baseline_of(days).weekend.usual_wh == [1] * 24
    assert baseline_of(dict(list(days.items())[:2])) is None


def test_the_cap_is_a_share_of_the_mean_import_and_exports_do_not_lower_it():
    row = [-2_000] * 6 + [400] * 16 + [2_800] * 2
    found = baseline_of({MONDAY + timedelta(days=number): row for number in range(3)})
    assert found.baseline_wh(event_on(MONDAY), ZONE, 24) == [*row[:22], 500, 500]
    assert found.baseline_wh(event_on(MONDAY, cap_percent=200), ZONE, 24)[-1] == 1_000


def fortnight(row, *, days=14):
    return {MONDAY + timedelta(days=number): row for number in range(days)}


def test_a_habit_takes_fourteen_days_goes_on_and_rises_only_with_the_whole_day():
    evening = [600] * 18 + [0] * 2 + [600] * 4
    assert baseline_of(fortnight(evening, days=13)).workday.habit_wh == []
    found = baseline_of(fortnight(evening))
    for row, wanted_wh in [
        ([0] * 2 + [600] * 22, 0),  # moved
        ([0] * 2 + [900] * 22, 275),  # 6.6 kWh more a day
        ([300] * 24, 0),
        ([600] * 18 + [-200] * 2 + [600] * 4, -200),
    ]:
        found = baseline_of(fortnight(row), before=found)
        assert found.baseline_wh(event_on(MONDAY), ZONE, 24)[18] == wanted_wh


def test_a_high_draw_is_the_second_highest_of_five_days_or_more():
    days = {MONDAY + timedelta(days=number): [number] * 24 for number in range(5)}
    assert baseline_of(days).high_wh(event_on(MONDAY), ZONE, 24) == [3] * 24
    del days[MONDAY]
    assert baseline_of(days).high_wh(event_on(MONDAY), ZONE, 24) == [4] * 24


def test_a_stored_baseline_without_habit_and_high_draw_keeps_its_hash():
    profile = {"import_wh": 7, "usual_wh": [1, 2]}
    stored = convert({"salt": SALT, "workday": profile, "weekend": profile}, Baseline)
    assert stored.digest == reading_digest([7, 1, 2, 7, 1, 2], SALT)
    made = baseline_of(fortnight([500] * 24))
    assert made.digest != replace(made, habit_day_wh=0).digest


def test_slots_of_earlier_calls_do_not_lower_a_baseline():
    days = {MONDAY + timedelta(days=number): [700] * 18 + [-3_000] * 2 + [900] * 4 for number in range(3)}
    days[MONDAY] = [700] * 18 + [800, -3_000] + [900] * 4
    called = {day_start_s(day, ZONE) + hour * HOUR_S for day in days for hour in (18, 19)}
    called.remove(day_start_s(MONDAY, ZONE) + 18 * HOUR_S)
    assert baseline_of(days, called).workday.usual_wh[17:21] == [700, 800, 800, 900]


def test_a_baseline_goes_by_the_local_clock_on_days_when_it_changes():
    days = {MONDAY + timedelta(days=number): list(range(24)) for number in range(3)}
    found = baseline_of(days | {date(2026, 3, 29): [9_000] * 23})
    assert found.high_wh(event_on(date(2026, 3, 29)), ZONE, 23) == [0, 1, *range(3, 24)]
    assert found.high_wh(event_on(date(2026, 10, 25)), ZONE, 25) == [0, 1, 2, *range(2, 24)]


def test_the_hash_binds_each_home_to_its_numbers():
    one, other = (baseline_of({MONDAY + timedelta(days=n): [wh] * 24 for n in range(3)}) for wh in (1, 2))
    assert digest_of({"ann": one, "bob": other}) == digest_of({"bob": other, "ann": one})
    assert digest_of({"ann": one, "bob": other}) != digest_of({"ann": other, "bob": one})
