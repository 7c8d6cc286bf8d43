import numpy as np

from market.agents.forecasts import profile_of, with_surprise


def test_a_profile_is_the_mean_of_the_days_on_which_a_home_was_there():
    missing = np.full((1, 24), np.nan)
    days = [
        (missing, missing),
        (np.full((1, 24), 2.0), np.zeros((1, 24))),
        (np.full((1, 24), 4.0), np.ones((1, 24))),
    ]
    load, sun = profile_of(days).at(np.array([0, 23]))
    assert load.tolist() == [[3.0, 3.0]]
    assert sun.tolist() == [[0.5, 0.5]]


def test_a_day_of_25_hours_ends_like_any_other():
    day = np.arange(24.0)[None, :]
    load, _ = profile_of([(day, day)]).at(np.array([23, 24]))
    assert load.tolist() == [[23.0, 23.0]]


def test_a_cloud_stays_for_a_while_and_an_oven_is_soon_off():
    load, sun = np.full((1, 4), 1.0), np.full((1, 4), 2.0)
    load, sun = with_surprise(load, sun, (np.array([3.0]), np.array([1.0])), slot_h=1.0)
    assert load[0].tolist() == [3.0, 2.0, 1.5, 1.25]
    assert np.allclose(sun[0], [1.0, 1.2, 1.36, 1.488])
