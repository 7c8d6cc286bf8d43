from datetime import UTC, date, timedelta

import numpy as np
import pytest

from market.agents.forecasts import profile_of, with_surprise
from market.local_time import day_after, day_start_s, local_hours, time_zone

VIENNA = time_zone("Europe/Vienna")


def hours_of(day):
    start_s = day_start_s(day, VIENNA)
    return range(start_s, day_after(start_s, VIENNA), 3600)


def test_a_profile_is_the_mean_of_the_days_on_which_a_home_was_there():
    days = {
        hours_of(date(2026, 6, day)): (np.full((1, 24), load), np.full((1, 24), sun))
        for day, load, sun in ((1, np.nan, np.nan), (2, 2.0, 0.0), (3, 4.0, 1.0))
    }
    load, sun = profile_of(days, VIENNA).at(hours_of(date(2026, 6, 4))[:2])
    assert load.tolist() == [[3.0, 3.0]]
    assert sun.tolist() == [[0.5, 0.5]]


@pytest.mark.parametrize("sunday", [date(2026, 3, 29), date(2026, 10, 25)])
@pytest.mark.parametrize("days_after", [0, 1, 2])
def test_people_follow_a_change_of_clocks_and_the_sun_does_not(sunday, days_after):
    def lived(starts):
        return local_hours(starts, VIENNA)[None, :], local_hours(starts, UTC)[None, :]

    *week, day = (hours_of(sunday + timedelta(days=days_after + more)) for more in range(-7, 1))
    profile = profile_of({starts: lived(starts) for starts in week}, VIENNA)
    assert np.array_equal(profile.at(day), lived(day))


def test_a_cloud_stays_for_a_while_and_an_oven_is_soon_off():
    load, sun = np.full((1, 4), 1.0), np.full((1, 4), 2.0)
    load, sun = with_surprise(load, sun, (np.array([3.0]), np.array([1.0])), slot_h=1.0)
    assert load[0].tolist() == [3.0, 2.0, 1.5, 1.25]
    assert np.allclose(sun[0], [1.0, 1.2, 1.36, 1.488])
