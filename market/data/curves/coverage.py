"""Coverage of a meter file: gaps, partial days, and homes that start late or end early."""

from collections.abc import Sequence

import numpy as np

from market.data.curves.series import MAX_BRIDGED_S, bridged
from market.data.meter_file import MeteredHome, MeterFile
from market.homes.checks import FloatArray
from market.local_time import local_time

MAX_NAMED = 20


def missing_intervals(home: MeteredHome) -> int:
    """Return how many intervals lack a value between a home's first and last."""
    return max(int(np.isnan(values).sum()) for values, _ in _spans(home))


def coverage_warnings(found: MeterFile) -> list[str]:
    """Return warnings about gaps, homes that cover less than the file, and partial days."""
    start_s, end_s, hours = found.start_s, found.end_s, MAX_BRIDGED_S // 3600
    gaps = [home for home in found.homes if missing_intervals(home)]
    long = [home for home in gaps if _has_long_gap(home)]
    shorter = [
        home
        for home in found.homes
        if min(each.start_s for each in home.series) > start_s
        or max(each.end_s for each in home.series) < end_s
    ]
    warnings = [
        f"{text}: {_named(homes)}"
        for text, homes in (
            (f"gaps of more than {hours} hours stay, and their days cannot be billed", long),
            (
                "short gaps are not in these sums; bills fill them by a straight line",
                [home for home in gaps if home not in long],
            ),
            ("readings begin later or end earlier than the file", shorter),
        )
        if homes
    ]
    for verb, at_s in (("begins", start_s), ("ends", end_s)):
        if (when := local_time(at_s, found.zone)).hour or when.minute:
            warnings.append(f"the file {verb} within a day, at {when:%Y-%m-%d %H:%M} in {found.zone}")
    return warnings


def _spans(home: MeteredHome) -> list[tuple[FloatArray, int]]:
    first = min(each.start_s for each in home.series)
    end = max(each.end_s for each in home.series)
    return [(each.between(first, end).values, each.step_s) for each in home.series]


def _has_long_gap(home: MeteredHome) -> bool:
    return any(
        np.isnan(bridged(values, most=MAX_BRIDGED_S // step_s)).any() for values, step_s in _spans(home)
    )


def _named(homes: Sequence[MeteredHome]) -> str:
    more = f" and {len(homes) - MAX_NAMED} more" * (len(homes) > MAX_NAMED)
    return ", ".join(home.home_id for home in homes[:MAX_NAMED]) + more
