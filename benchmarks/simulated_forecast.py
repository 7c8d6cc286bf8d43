"""A simulated solar forecast for measured homes, whose error has a chosen size; see `benchmarks.savings`.

The homes' summed generation stands for the area's irradiance. The forecast knows a part of each hour's
deviation from the season's mean, and adds noise that lasts for hours. It is calibrated: scaling it cannot
reduce its error, so agents cannot learn more skill than it was given.

Past and future have the same error here. Open-Meteo's past days are the first hours of each model run, which
are better than its forecast of tomorrow, so real agents trust the forecast more than it deserves.
"""

from typing import Final

import numpy as np
from scipy.ndimage import uniform_filter1d
from scipy.signal import lfilter

from market.agents.forecast.area_sun import HOUR_S, AreaSun
from market.simulation.sample_homes.measurements import MeasuredDays

PEAK_W_PER_M2: Final = 1_000
SEASON_DAYS: Final = 29

ERROR_MEMORY: Final = 0.9
"""The assumed correlation of the noise from one hour to the next."""


def simulated_forecast(measured: MeasuredDays, *, skill: float, seed: int = 0) -> AreaSun:
    """Return a forecast of all days whose mean square error is `1 - skill` times that of yesterday's sun."""
    hours = measured.slots * measured.slot_s // HOUR_S // 24 * 24
    per_hour = HOUR_S // measured.slot_s
    total_kwh = np.sum([home.pv_kwh for home in measured.homes], axis=0)[: hours * per_hour]
    by_day = total_kwh.reshape(-1, 24, per_hour).sum(axis=2)
    true = PEAK_W_PER_M2 * by_day / max(by_day.max(), 1e-9)
    usual = uniform_filter1d(true, SEASON_DAYS, axis=0)
    variance = np.maximum(uniform_filter1d((true - usual) ** 2, SEASON_DAYS, axis=0), 0.0)
    wanted_error = (1 - skill) * np.mean(np.diff(true, axis=0) ** 2)
    known_share = max(1 - wanted_error / max(variance.mean(), 1e-9), 0.0)
    shocks = np.random.default_rng(seed).standard_normal(hours)
    noise = lfilter([np.sqrt(1 - ERROR_MEMORY**2)], [1, -ERROR_MEMORY], shocks).reshape(-1, 24)
    spread = np.sqrt(known_share * (1 - known_share) * variance)
    forecast = np.maximum(usual + known_share * (true - usual) + spread * noise, 0.0)
    start_s = measured.slot_start_s
    return AreaSun(
        start_s=start_s, w_per_m2=tuple(forecast.ravel().tolist()), expires_s=start_s + hours * HOUR_S
    )
