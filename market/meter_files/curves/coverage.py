"""Coverage of a meter file: gaps, partial days, and homes that start late or end early."""

from collections.abc import Sequence
from datetime import tzinfo
from typing import NamedTuple

import numpy as np

from market.local_time import local_time
from market.meter_files.curves.series import MAX_BRIDGED_S, TimeSeries, bridged
from market.meter_files.meter_file import MeteredHome

MAX_NAMED = 20


class Coverage(NamedTuple):
    """What a file has of a home: its time span, the intervals that it lacks within that, and its totals."""

    home_id: str
    start_s: int
    end_s: int
    step_s: int
    missing: int
    has_long_gap: bool
    load_kwh: float | None
    pv_kwh: float | None


def coverage_of(home: MeteredHome) -> Coverage:
    """Summarise a home's readings."""
    spans = _spans(home)
    missing = missing_intervals(home)
    has_long_gap = any(
        np.isnan(bridged(each.values, most=MAX_BRIDGED_S // each.step_s)).any() for each in spans
    )
    load_kwh, pv_kwh = (
        None if series is None else round(float(np.nansum(series.values)), 3)
        for series in (home.load, home.pv)
    )
    step_s = max(each.step_s for each in spans)
    return Coverage(
        home.home_id, spans[0].start_s, spans[0].end_s, step_s, missing, has_long_gap, load_kwh, pv_kwh
    )


def missing_intervals(home: MeteredHome) -> int:
    """Return how many intervals lack a value between a home's first and last."""
    return max(int(np.isnan(each.values).sum()) for each in _spans(home))


def _spans(home: MeteredHome) -> list[TimeSeries]:
    first_s = min(each.start_s for each in home.series)
    end_s = max(each.end_s for each in home.series)
    return [each.between(first_s, end_s) for each in home.series]


def coverage_warnings(homes: Sequence[Coverage], zone: tzinfo) -> list[str]:
    """Return warnings about gaps, homes that cover less than the file, and partial days."""
    start_s = min(home.start_s for home in homes)
    end_s = max(home.end_s for home in homes)
    hours = MAX_BRIDGED_S // 3600
    long = [home for home in homes if home.has_long_gap]
    short = [home for home in homes if home.missing and not home.has_long_gap]
    shorter = [home for home in homes if home.start_s > start_s or home.end_s < end_s]
    warnings = [
        f"{text}: {_named(named)}"
        for text, named in (
            (f"gaps of more than {hours} hours stay, and their days cannot be billed", long),
            (
                "short gaps are not in these sums; bills fill them by a straight line",
                short,
            ),
            ("readings begin later or end earlier than the file", shorter),
        )
        if named
    ]
    for verb, at_s in (("begins", start_s), ("ends", end_s)):
        if (when := local_time(at_s, zone)).hour or when.minute:
            warnings.append(f"the file {verb} within a day, at {when:%Y-%m-%d %H:%M} in {zone}")
    return warnings


def _named(homes: Sequence[Coverage]) -> str:
    more = f" and {len(homes) - MAX_NAMED} more" * (len(homes) > MAX_NAMED)
    return ", ".join(home.home_id for home in homes[:MAX_NAMED]) + more
