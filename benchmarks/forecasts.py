"""Errors of the agents' forecasts on measured homes, beside plain means of the last days.

python -m benchmarks.forecasts homes.csv DAYS
"""

import sys
from collections import defaultdict
from datetime import timedelta
from itertools import pairwise
from pathlib import Path

import numpy as np

from market.agents.forecast.forecasts import HISTORY_DAYS, profile_of
from market.homes.checks import FloatArray
from market.local_time import day_start_s
from market.simulation.sample_homes.measurements import read_homes


def errors_of(file: Path, days: int) -> dict[tuple[str, str], float]:
    """Return RMS errors in kW, by way and quantity, of tomorrow from the days before today."""
    measured = read_homes(file, days=days, leave_out_gaps=True)
    slot_s, zone = measured.slot_s, measured.zone
    load_kwh = np.array([each.load_kwh for each in measured.homes])
    sun_kwh = np.array([each.pv_kwh for each in measured.homes])
    midnights = [day_start_s(measured.day + timedelta(days=more), zone) for more in range(days + 1)]
    lived: list[tuple[range, tuple[FloatArray, FloatArray]]] = []
    for start_s, end_s in pairwise(midnights):
        first, end = ((each - measured.slot_start_s) // slot_s for each in (start_s, end_s))
        lived.append((range(start_s, end_s, slot_s), (load_kwh[:, first:end], sun_kwh[:, first:end])))
    squares: dict[tuple[str, str], list[float]] = defaultdict(list)
    for number in range(HISTORY_DAYS + 1, days):
        (starts, true), past = lived[number], lived[number - 1 - HISTORY_DAYS : number - 1]
        alike = np.array([energy for slots, energy in past if len(slots) == len(starts)])
        if not alike.size:
            continue
        means = alike[-7:, 0].mean(axis=0), alike[-3:, 1].mean(axis=0)
        for way, forecast in (("plain means", means), ("agents", profile_of(dict(past), zone).at(starts))):
            use_kw, sun_kw = (np.array(forecast) - true) * 3600 / slot_s
            off_kw = {
                "use": use_kw,
                "sun": sun_kw[sun_kwh.any(axis=1)],
                "community": (use_kw - sun_kw).sum(0),
            }
            for quantity, error_kw in off_kw.items():
                squares[way, quantity].append(float(np.mean(error_kw**2)))
    return {key: float(np.sqrt(np.mean(each))) for key, each in squares.items()}


if __name__ == "__main__":
    for (way, quantity), error_kw in errors_of(Path(sys.argv[1]), int(sys.argv[2])).items():
        print(f"{way:12} {quantity:10} {error_kw:.3f} kW")
