"""Learn a house from the home's own readings, by least squares on predictions of the room temperature.

This is the prediction-error method with a horizon of several steps (Ljung, System Identification, 1999). A
fit of single steps would mostly learn the sensor's noise and the air's quick reaction, but a plan moves heat
by hours. Nothing is stored for it: the same readings give the same model after a restart.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import tzinfo
from itertools import chain, repeat
from operator import attrgetter
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace
from numpy.lib.stride_tricks import sliding_window_view
from numpy.typing import NDArray

from market.homes.checks import FloatArray
from market.households.devices import HEAT_PER_KWH
from market.households.house import FEWEST_HOURS, FitVerdict, HouseFit, HouseModel, sunshine_of
from market.households.readings import Reading
from market.units import WH_PER_KWH

FIT_DAYS: Final = 14
AHEAD_S, PAST_S = 3 * 3600, 24 * 3600
"""The horizon of a prediction, and the time before it from which the walls' temperature is estimated."""

LEAST_PUMP_KWH, LEAST_SWING_K = 10.0, 0.25
"""The electricity that the heat pump must have used, and the standard deviation that the rooms must show."""

LEAST_SUN_KW: Final = 0.3
"""The power below which a home counts as one without panels."""

TESTED_SHARE: Final = 0.25
"""The newest share of the readings, which tests a model that was fitted to the rest."""

MAX_ERROR_SHARE, MAX_ERROR_K = 0.8, 1.0
"""The largest error of a good model: as a share of the average house's error, and in itself."""

OUTLIER_K: Final = 0.5
"""Errors beyond this count only linearly, because open windows are in no reading."""

AROUND_BURST_S, BURST_SHARE = 2 * 3600, 0.1
"""A burst exceeds the median power of this time before and after it, by this share of the full power."""

DRIFT_S, DRIFT_K = 1800, 0.15
"""A burst has not served the rooms if they drift this far against it within this time."""

PLAUSIBLE: Final = {
    "whole_kwh_per_k": (1.5, 60.0),
    "resistance_k_per_kw": (1.0, 40.0),
    "base_gain_k": (-15.0, 30.0),
}


class _Parameter(NamedTuple):
    """A fitted field of `HouseModel`: its bounds, its usual value, and the usual deviation from that."""

    least: float
    most: float
    usual: float
    spread: float


PARAMETERS: Final = {
    "capacity_kwh_per_k": _Parameter(0.3, 300.0, 4.0, 6.0),
    "resistance_k_per_kw": _Parameter(0.2, 200.0, 7.0, 7.0),
    "wall_kw_per_k": _Parameter(0.0, 10.0, 0.5, 1.0),
    "wall_lag_h": _Parameter(1.0, 24.0, 8.0, 8.0),
    "base_gain_kw": _Parameter(-3.0, 3.0, 0.1, 0.5),
    "use_share": _Parameter(0.0, 1.0, 0.5, 1.0),
    "sun_gain_kw": _Parameter(0.0, 15.0, 1.0, 3.0),
}

PRIOR_K: Final = 0.3
"""One spread from the usual value counts like one error of this size, so unclear parameters stay near it."""


class Stretches(NamedTuple):
    """N stretches of three hours with complete readings; (N, H) each, but `past_c` is (N, P).

    Attributes
    ----------
    past_c, indoor_c : the room temperature at the end of each slot of the day before, and of the stretch
    pump_kw : the heat pump's electric power for the rooms; negative while it cools
    """

    past_c: FloatArray
    indoor_c: FloatArray
    outdoor_c: FloatArray
    pump_kw: FloatArray
    use_kw: FloatArray
    sunshine: FloatArray

    def part(self, rows: slice) -> "Stretches":
        """Return some of the stretches."""
        return Stretches(*(each[rows] for each in self))

    def predicted_c(self, model: HouseModel) -> FloatArray:
        """Return the room temperatures (N, H) that a model predicts from each stretch's start."""
        slot_h = AHEAD_S / 3600 / self.indoor_c.shape[1]
        heat_kw = HEAT_PER_KWH * self.pump_kw + model.gain_kw(self.use_kw, self.sunshine)
        return model.predicted_c(self.past_c, self.outdoor_c, heat_kw, slot_h)

    def error_k(self, model: HouseModel) -> float:
        """Return the root mean square error of a model's predictions three hours ahead."""
        return float(np.sqrt(np.mean((self.predicted_c(model) - self.indoor_c)[:, -1] ** 2)))


def fit_house(days: Mapping[int, Reading], starts: range, zone: tzinfo) -> HouseFit:
    """Learn a house from a home's readings by midnight, which lie within the slots `starts`."""
    peak_kw = max((max(each.sun_wh, default=0) for each in days.values()), default=0) * _kw_per_wh(starts)
    full_sun_kw = round(peak_kw, 3) if peak_kw >= LEAST_SUN_KW else 0.0
    known = stretches_of(days, starts, zone, full_sun_kw=full_sun_kw)

    # 1. There must be enough readings. A stretch begins every hour.
    hours = len(known.indoor_c)
    if hours < FEWEST_HOURS:
        return HouseFit(verdict=FitVerdict.TOO_FEW_READINGS, hours=hours)
    if np.abs(known.pump_kw).mean(axis=1).sum() < LEAST_PUMP_KWH or known.indoor_c.std() < LEAST_SWING_K:
        return HouseFit(verdict=FitVerdict.TOO_STEADY, hours=hours)

    # 2. The model must describe a house that can exist.
    model = replace(_fitted(known), full_sun_kw=full_sun_kw)
    if not all(least <= getattr(model, name) <= most for name, (least, most) in PLAUSIBLE.items()):
        return HouseFit(verdict=FitVerdict.IMPLAUSIBLE, hours=hours)

    # 3. Fitted to the older readings alone, it must predict the newest ones well.
    older = round(hours * (1 - TESTED_SHARE))
    newest = known.part(slice(older, None))
    error_k, average_error_k = map(newest.error_k, (_fitted(known.part(slice(older))), HouseModel()))
    is_good = error_k <= min(MAX_ERROR_SHARE * average_error_k, MAX_ERROR_K)
    return HouseFit(
        verdict=FitVerdict.LEARNED if is_good else FitVerdict.NO_BETTER,
        hours=hours,
        model=model if is_good else None,
        error_k=round(error_k, 2),
        average_error_k=round(average_error_k, 2),
    )


def stretches_of(
    days: Mapping[int, Reading], starts: range, zone: tzinfo, *, full_sun_kw: float
) -> Stretches:
    """Return the stretches without a gap that begin at the end of every hour's first slot."""
    rows = (
        attrgetter("indoor_c"),
        attrgetter("outdoor_c"),
        _pump_wh,
        attrgetter("unsteered_wh"),
        attrgetter("sun_wh"),
    )
    series = np.array([series_of(days, starts, each) for each in rows])
    series[2:] *= _kw_per_wh(starts)
    series[2, _is_hot_water(series[2], series[0], starts.step)] = 0.0
    series[4] = sunshine_of(series[4], full_sun_kw, starts, zone)
    per_hour, past = 3600 // starts.step, PAST_S // starts.step
    windows = sliding_window_view(series, 1 + AHEAD_S // starts.step, axis=1)[:, ::per_hour]
    past_c = sliding_window_view(np.r_[np.full(past - 1, np.nan), series[0]], past)[::per_hour]
    whole = np.flatnonzero(np.isfinite(windows).all(axis=(0, 2)))
    return Stretches(past_c[whole], *windows[:, whole, 1:])


def wall_before(days: Mapping[int, Reading], starts: range, model: HouseModel) -> float | None:
    """Estimate the walls' temperature as `starts` begin; None unless the slot before has a reading."""
    past_c = series_of(days, range(starts.start - PAST_S, starts.start, starts.step), attrgetter("indoor_c"))
    return None if np.isnan(past_c[-1]) else float(model.wall_c(past_c, starts.step / 3600))


def series_of(
    days: Mapping[int, Reading], starts: range, row_of: Callable[[Reading], Sequence[float]]
) -> FloatArray:
    """Return one row of the readings in T slots, (T,); NaN where it is missing."""
    found = np.full(len(starts), np.nan)
    for midnight, day in days.items():
        row = np.array(row_of(day), dtype=np.float64)
        places = (midnight - starts.start) // starts.step + np.arange(row.size)
        is_known = (places >= 0) & (places < len(starts))
        is_known[[each for each in day.missing if each < row.size]] = False
        found[places[is_known]] = row[is_known]
    return found


def _pump_wh(day: Reading) -> list[int]:
    is_cooling = chain(day.is_cooling, repeat(False))
    return [-wh if cools else wh for wh, cools in zip(day.heat_pump_wh, is_cooling, strict=False)]


def _is_hot_water(pump_kw: FloatArray, indoor_c: FloatArray, slot_s: int) -> NDArray[np.bool_]:
    """Return the slots (T,) in which the heat pump has made hot water or defrosted.

    It then runs harder than in the hours around, and yet heated rooms get colder, or cooled rooms warmer.
    Counted as heat for the rooms, this energy would look like very heavy walls.
    """
    power_kw = np.abs(np.nan_to_num(pump_kw))
    around = AROUND_BURST_S // slot_s
    nearby_kw = sliding_window_view(np.pad(power_kw, around, mode="reflect"), 2 * around + 1)
    is_burst = power_kw - np.median(nearby_kw, axis=1) > BURST_SHARE * np.quantile(power_kw, 0.99)
    later = max(DRIFT_S // slot_s, 1)
    at_start_c = np.r_[np.nan, indoor_c, np.full(later, np.nan)]
    rise_k = (at_start_c[later:] - at_start_c[:-later])[: len(pump_kw)]
    return np.asarray(is_burst & (np.sign(pump_kw) * rise_k < -DRIFT_K))


def _kw_per_wh(starts: range) -> float:
    return 3600 / starts.step / WH_PER_KWH


def _fitted(known: Stretches) -> HouseModel:
    """Return the model whose predictions for one, two and three hours are closest to the readings."""
    from scipy.optimize import least_squares  # only a home that learns pays for the import

    least, most, usual, spread = np.array(list(PARAMETERS.values())).T
    per_hour = known.indoor_c.shape[1] * 3600 // AHEAD_S
    hourly = slice(per_hour - 1, None, per_hour)

    def model_of(values: FloatArray) -> HouseModel:
        return HouseModel(**dict(zip(PARAMETERS, values.tolist(), strict=True)))

    def errors_k(values: FloatArray) -> FloatArray:
        missed_k = (known.predicted_c(model_of(values)) - known.indoor_c)[:, hourly].ravel()
        return np.concatenate([missed_k, PRIOR_K * (values - usual) / spread])

    found = least_squares(
        errors_k, usual, bounds=(least, most), x_scale=spread, loss="soft_l1", f_scale=OUTLIER_K, ftol=1e-6
    )
    return model_of(found.x.round(3))
