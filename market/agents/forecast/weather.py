"""Combine a home's external solar or weather forecast with the forecast from its own history."""

from typing import Final

import numpy as np
from msgspec.structs import replace

from market.agents.ports import DeviceError, Weather
from market.homes.checks import FloatArray
from market.units import WH_PER_KWH
from wattloom.messages import figure

LONGEST_GAP_S: Final = 3 * 3_600
"""Longest gap between two points of a forecast that is still bridged, s."""

OWN_MEMORY: Final = 0.5
"""Weight of the home's own forecast against the external one, an hour after the home's last reading."""

PLAUSIBLE: Final = (0.005, 5.0)
"""A solar forecast is plausible if its peak lies between these multiples of the home's clear-sky peak."""

CLEAR_ENOUGH_KW: Final = 0.3
"""Minimum clear-sky power of a home for its solar forecast to be checked for plausibility, kW."""

OUTDOOR_C: Final = (-60.0, 60.0)

KEPT_S: Final = 6 * 3_600
"""While a forecast cannot be read, the last one is used for this long, s."""


class WeatherMemory:
    """The last solar, temperature and cloud forecasts of a home, which bridge an outage of their sources."""

    def __init__(self) -> None:
        self._parts: dict[str, tuple[tuple[int, float], ...]] = {}
        self._read_s: dict[str, int] = {}

    def complete(self, weather: Weather, at_s: int) -> Weather | None:
        """Store a forecast, and fill in the parts that its fault has left out; None if nothing is known."""
        for name in ("sun_w", "outdoor_c", "cloud_share"):
            if points := getattr(weather, name):
                self._parts[name] = points
                self._read_s[name] = at_s
            elif name in self._parts and (not weather.fault or at_s - self._read_s[name] > KEPT_S):
                del self._parts[name]
        return replace(weather, **self._parts) if self._parts else None


def sun_with(
    weather: Weather, sun_kwh: FloatArray, clear_kwh: FloatArray, starts: range, *, seen_s: int
) -> FloatArray:
    """Forecast generation in H slots, kWh, from the solar forecast, else cloud cover, else `sun_kwh`.

    Clouds dim the clear day by 0.75 c^3.4 (Kasten and Czeplak 1980).

    Parameters
    ----------
    sun_kwh, clear_kwh : (H,), what the home expects by itself, and under a clear sky
    seen_s : when the last slot began that it has measured

    Raises
    ------
    DeviceError : the solar forecast does not fit the home's panels
    """
    slot_h = starts.step / 3600
    solar_kwh = _slot_means(weather.sun_w, starts) * slot_h / WH_PER_KWH
    _check(solar_kwh / slot_h, clear_kwh / slot_h)
    clouded_kwh = clear_kwh * (1 - 0.75 * np.clip(_at_middles(weather.cloud_share, starts), 0.0, 1.0) ** 3.4)
    forecast_kwh = np.where(np.isnan(solar_kwh), clouded_kwh, np.maximum(solar_kwh, 0.0))
    own = OWN_MEMORY ** (np.maximum(np.array(starts) - seen_s, 0) / 3600)
    return np.where(np.isnan(forecast_kwh), sun_kwh, own * sun_kwh + (1 - own) * forecast_kwh)


def outdoor_with(weather: Weather, outdoor_c: FloatArray | None, starts: range) -> FloatArray | None:
    """Return the outdoor temperature of H slots: by `weather` where it is plausible, else by `outdoor_c`."""
    low_c, high_c = OUTDOOR_C
    forecast_c = _at_middles(tuple(each for each in weather.outdoor_c if low_c <= each[1] <= high_c), starts)
    known = np.flatnonzero(~np.isnan(forecast_c))
    if outdoor_c is None:
        return np.interp(np.arange(len(starts)), known, forecast_c[known]) if known.size else None
    return np.where(np.isnan(forecast_c), outdoor_c, forecast_c)


def _check(solar_kw: FloatArray, clear_kw: FloatArray) -> None:
    known = ~np.isnan(solar_kw)
    peak_kw = float(solar_kw.max(initial=0.0, where=known))
    noon_kw = float(clear_kw.max())
    is_too_low = 0 < peak_kw < PLAUSIBLE[0] * clear_kw.max(initial=0.0, where=known)
    if noon_kw >= CLEAR_ENOUGH_KW and (is_too_low or peak_kw > PLAUSIBLE[1] * noon_kw):
        raise DeviceError(
            "The solar forecast is left out: it peaks at %(peak_kw)s kW, and the panels at "
            "%(noon_kw)s kW on a clear day. Check its unit (W or kW), and that it is for this "
            "roof.",
            peak_kw=figure(peak_kw, ".3g"),
            noon_kw=figure(noon_kw, ".3g"),
        )


def _arrays(points: tuple[tuple[int, float], ...]) -> tuple[FloatArray, FloatArray]:
    found = np.array(sorted(dict(points).items()), dtype=np.float64).reshape(-1, 2)
    times_s, values = found[np.isfinite(found).all(axis=1)].T
    return times_s, values


def _slot_means(points: tuple[tuple[int, float], ...], starts: range) -> FloatArray:
    """Return each slot's mean of a step function given as points; NaN if under half of the slot is known."""
    times_s, values = _arrays(points)
    if times_s.size < 2:
        return np.full(len(starts), np.nan)
    edges_s = np.array([*starts, starts[-1] + starts.step])
    spans_s = np.diff(times_s)
    spans_s = spans_s * ((spans_s <= LONGEST_GAP_S) | (values[:-1] == 0))  # many forecasts skip the night
    sums, known_s = (
        np.diff(np.interp(edges_s, times_s, np.r_[0.0, np.cumsum(each)]))
        for each in (values[:-1] * spans_s, spans_s)
    )
    return np.where(known_s >= starts.step / 2, sums / np.maximum(known_s, 1.0), np.nan)


def _at_middles(points: tuple[tuple[int, float], ...], starts: range) -> FloatArray:
    """Return the value in the middle of each slot; not-a-number where no point is near."""
    times_s, values = _arrays(points)
    middles_s = np.array(starts) + starts.step / 2
    nearest_s = np.abs(middles_s[:, None] - times_s).min(axis=1, initial=np.inf)
    found = np.interp(middles_s, times_s, values) if times_s.size else np.zeros(len(starts))
    return np.where(nearest_s <= LONGEST_GAP_S / 2, found, np.nan)
