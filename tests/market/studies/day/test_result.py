"""What is checked after a day, and what its homes paid."""

from dataclasses import replace

import pytest

from market.studies.day.result import check_day
from tests.market.studies.day.samples import COMFORT, day_result, home_day

OPTIMUM = 7.2 + 2 * COMFORT
GAIN = 5.0 + 3.0 - 7.2


def failed(day):
    return [check.name for check in check_day(day) if not check.holds]


def with_first_home(**changes):
    day = day_result()
    return replace(day, homes=(home_day(**changes), *day.homes[1:]))


def test_a_day_on_which_everything_holds_passes_every_check():
    assert failed(day_result()) == []


@pytest.mark.parametrize(
    ("day", "check"),
    [
        (day_result(before_rounding=OPTIMUM + 0.00101 * GAIN), "optimal before rounding"),
        (day_result(before_rounding=OPTIMUM - 0.00101 * GAIN), "optimal before rounding"),
        (with_first_home(utility=4.0 + 1e-4), "optimal after rounding"),
        (with_first_home(bill_nano=500_000_001), "bills balance"),
        (with_first_home(trade_wh=(100, -201)), "energy balances"),
        (with_first_home(alone=4.489), "nobody loses"),
    ],
)
def test_each_check_fails_on_what_it_is_for_and_no_other_does(day, check):
    assert failed(day) == [check]


def test_a_thousandth_of_the_gain_may_be_missed_before_rounding():
    assert failed(day_result(before_rounding=OPTIMUM + 0.00099 * GAIN)) == []


def test_a_loss_within_the_rounding_bound_is_allowed():
    assert failed(with_first_home(alone=4.491)) == []


def test_a_large_loss_is_found_beside_a_small_one_with_a_smaller_bound():
    day = day_result()
    small, large = home_day("a", alone=4.4999, bound=0.0), home_day("b", alone=4.4, bound=0.05)
    for homes in ((small, large), (large, small)):
        unbalanced = replace(day, homes=homes, optimum=10.0, before_rounding=10.0)
        assert "nobody loses" in failed(unbalanced)


def test_what_failed_is_reported_with_its_figures():
    (check,) = (each for each in check_day(with_first_home(bill_nano=500_000_001)) if not each.holds)
    assert check.detail == "they sum to 1 nano"


def test_a_home_pays_its_utility_and_its_neighbours_and_no_discomfort():
    day = day_result()
    assert [home.paid_alone for home in day.homes] == [5.0, 3.0]
    assert [home.paid_trading for home in day.homes] == pytest.approx([4.5, 2.7])
    assert (day.paid_alone, day.paid_trading) == pytest.approx((8.0, 7.2))
