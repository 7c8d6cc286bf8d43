from types import SimpleNamespace

import pytest

from market.holds.billable import unbillable_times


@pytest.mark.parametrize(
    ("starts_s", "now_s", "wanted"),
    [
        ([], 100, []),
        ([10, 11, 13], 14, [range(10), range(12, 13)]),
        ([10, 11], 67, [range(10)]),
        ([10, 11], 68, [range(11)]),
        ([10, 11], 69, [range(12)]),
    ],
)
def test_time_is_billable_in_open_periods_and_after_the_last(starts_s, now_s, wanted):
    periods = [SimpleNamespace(slot_start_s=each, end_s=each + 1, correct_s=60) for each in starts_s]
    assert list(filter(None, unbillable_times(periods, now_s))) == wanted


def test_a_month_is_billable_until_it_closes():
    month = SimpleNamespace(slot_start_s=0, end_s=30 * 86_400, correct_s=60)
    assert [any(unbillable_times([month], month.end_s + each)) for each in (59, 60)] == [False, True]
