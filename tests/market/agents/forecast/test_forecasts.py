from datetime import UTC, date, timedelta

import numpy as np
import pytest

from market.agents.forecast.forecasts import profile_of, with_surprise
from market.local_time import day_after, day_start_s, local_hours, time_zone

VIENNA = time_zone("Europe/Vienna")


def hours_of(day):
    start_s = day_start_s(day, VIENNA)
    return range(start_s, day_after(start_s, VIENNA), 3600)


def june(days):
    """Return the profile of one home from its use and sun in every hour, by the day of June 2026."""
    lived = {
        hours_of(date(2026, 6, day)): np.multiply.outer(both, np.ones((1, 24))) for day, both in days.items()
    }
    return profile_of(lived, VIENNA)


def at_noon(profile, day):
    return [each.item() for each in profile.at(hours_of(date(2026, 6, day))[12:13])]


def test_days_on_which_a_home_was_not_there_do_not_count():
    assert at_noon(june({1: (np.nan, np.nan), 2: (2.0, 1.0), 3: (np.nan, np.nan)}), 4) == pytest.approx(
        [2, 1]
    )
    assert at_noon(june({1: (np.nan, np.nan)}), 2) == [0.0, 0.0]


def test_the_use_of_a_week_ago_counts_half():
    assert at_noon(june({2: (1.0, 0.0), 9: (4.0, 0.0)}), 10) == pytest.approx([3.0, 0.0])


def test_weekends_are_expected_to_be_like_weekends():
    profile = june({day: (5.0 if day % 7 in {6, 0} else 1.0, 0.0) for day in range(1, 22)})
    assert at_noon(profile, 26)[0] < 1.7
    assert at_noon(profile, 27)[0] > 3.3


def test_a_dark_day_dims_the_next_and_leaves_the_clear_day_as_it_is():
    profile = june({day: (0.0, 2.0 if day < 14 else 0.6) for day in range(1, 15)})
    assert profile.clear(hours_of(date(2026, 6, 15))[:1]).item() == 2.0
    usual = (13 * 2.0 + 0.6) / 14
    expected = [usual + (0.6 - usual) * 0.35**ahead for ahead in (1, 2)]
    assert [at_noon(profile, day)[1] for day in (15, 16)] == pytest.approx(expected)


def test_the_sun_of_more_than_two_weeks_ago_is_forgotten():
    assert at_noon(june({day: (0.0, 9.0 if day < 15 else 1.0) for day in range(1, 29)}), 29)[1] == 1.0


@pytest.mark.parametrize("sunday", [date(2026, 3, 29), date(2026, 10, 25)])
@pytest.mark.parametrize("days_after", [0, 1, 2])
def test_people_follow_a_change_of_clocks_and_the_sun_does_not(sunday, days_after):
    def lived(starts):
        return local_hours(starts, VIENNA)[None, :], local_hours(starts, UTC)[None, :]

    *week, day = (hours_of(sunday + timedelta(days=days_after + more)) for more in range(-7, 1))
    profile = profile_of({starts: lived(starts) for starts in week}, VIENNA)
    assert np.allclose(profile.at(day), lived(day), rtol=1e-12)


def test_a_cloud_stays_for_a_while_and_an_oven_is_soon_off():
    load, sun = np.full((1, 4), 1.0), np.full((1, 4), 2.0)
    load, sun = with_surprise(load, sun, (np.array([3.0]), np.array([1.0])), slot_h=1.0)
    assert load[0].tolist() == [3.0, 2.0, 1.5, 1.25]
    assert np.allclose(sun[0], [1.0, 1.2, 1.36, 1.488])
