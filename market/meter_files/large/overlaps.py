"""Tell overlapping exports with the same header from the parts of one table.

Exports repeat each other's times, and each is complete by itself. They are checked one by one and then
compared, so that a correction in a later export costs only its own day.
"""

from collections.abc import Sequence
from datetime import tzinfo
from typing import Final

import numpy as np

from market.local_time import Ints
from market.meter_files.curves.clocks import instants
from market.meter_files.curves.recording import RawSeries, Recording

REGULAR_SHARE: Final = 0.9
"""In a complete export, at least this share of the steps between a meter's rows have the usual length."""


def divide_into_exports(
    recording: Recording, series: Sequence[RawSeries], zone: tzinfo
) -> list[Sequence[RawSeries]]:
    """Return a home's series by file if its files are overlapping exports, and otherwise as a whole."""
    parts = recording.joined.get(series[0].part)
    if not parts or parts[0].file == parts[-1].file:  # the members of a zip file are always read together
        return [series]
    starts = [part.lines_before for part in parts]
    numbers = [np.searchsorted(starts, raw.lines) for raw in series]
    if not any(_are_exports(recording, *each, zone) for each in zip(series, numbers, strict=True)):
        return [series]
    exports: list[Sequence[RawSeries]] = []
    for number in np.unique(np.concatenate(numbers)):
        own = [raw.where(files == number) for raw, files in zip(series, numbers, strict=True)]
        if own := [raw for raw in own if not np.isnan(raw.values).all()]:
            exports.append(own)
    return exports


def _are_exports(recording: Recording, raw: RawSeries, files: Ints, zone: tzinfo) -> bool:
    """Tell whether two files of a series share a time, and no file needs the others to show its interval."""
    if (np.diff(np.asarray(raw.clock_s) - raw.offset_s) > 0).all():
        return False
    at_s = instants(raw, zone, recording.label).at_s
    order = np.argsort(at_s, kind="stable")
    steps_s = np.diff(at_s[order])
    if not np.diff(files[order])[steps_s == 0].any():
        return False
    usual_s = [_regular_step_s(at_s[files == number]) for number in np.unique(files)]
    return all(usual_s) and min(usual_s) == steps_s[steps_s > 0].min()


def _regular_step_s(at_s: Ints) -> int:
    """Return the step between nearly all of some times; 0 if there is none."""
    lengths_s, counts = np.unique(np.diff(np.unique(at_s)), return_counts=True)
    is_regular = counts.size and counts.max() >= REGULAR_SHARE * counts.sum()
    return int(lengths_s[counts.argmax()]) if is_regular else 0
