from itertools import islice, takewhile

import numpy as np
import pytest
from scipy.stats import kstest

from loadtest.generator.arrivals import Arrivals, LoadError, Pattern


def until(seconds, arrivals, per_s, period_s):
    return np.array(list(takewhile(lambda at_s: at_s < seconds, arrivals.times_s(per_s, period_s))))


def meter_file(path, energy_kwh):
    rows = (f"2026-05-04T{hour:02d}:00+00:00,{each}" for hour, each in enumerate(energy_kwh))
    path.write_text("\n".join(["interval_start,load_kwh", *rows]))
    return path


def test_constant_arrivals_are_evenly_spaced():
    assert list(islice(Arrivals.of(Pattern.CONSTANT).times_s(4, 60), 3)) == [0, 0.25, 0.5]


def test_gaps_between_poisson_arrivals_are_exponential_across_periods():
    gaps_s = np.diff(until(1_000, Arrivals(), 5, 1))
    assert kstest(gaps_s, "expon", args=(0, 1 / 5)).pvalue > 0.01


def test_four_fifths_of_the_mean_rate_come_just_before_each_gate():
    times_s = until(600, Arrivals.of(Pattern.GATE), 20, 60)
    assert len(times_s) == pytest.approx(12_000, rel=0.03)
    assert np.mean(times_s % 60 >= 54) == pytest.approx(0.8, abs=0.02)
    assert (np.diff(times_s) > 0).all()


@pytest.mark.parametrize(("pattern", "late"), [("constant", 0.1), ("poisson", 0.1), ("gate", 0.8)])
def test_a_step_has_exactly_its_actions_in_their_pattern(pattern, late):
    times_s = np.array(Arrivals.of(Pattern(pattern)).within(10, 2_000))
    assert len(times_s) == 2_000
    assert times_s.max() < 10
    assert np.mean(times_s >= 9) == pytest.approx(late, abs=0.03)


def test_a_measured_day_brings_actions_when_homes_need_energy(tmp_path):
    file = meter_file(tmp_path / "home.csv", [0.0] * 8 + [1.5] * 8 + [0.5] * 8)
    thirds, _ = np.histogram(until(24, Arrivals.of(Pattern.DAY, file), 500, 24), bins=3, range=(0, 24))
    assert thirds == pytest.approx([0, 9_000, 3_000], rel=0.05)


def test_a_file_without_a_whole_day_is_refused(tmp_path):
    with pytest.raises(LoadError, match="has no whole day"):
        Arrivals.of(Pattern.DAY, meter_file(tmp_path / "home.csv", [0.5] * 12))
