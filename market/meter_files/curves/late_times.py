"""Round timestamps that are a few seconds off, for example because a device logs the time of arrival."""

from pathlib import Path
from typing import Final, TypeVar

import numpy as np

from market.local_time import Ints
from market.meter_files.curves.recording import RawSeries, Recording
from market.meter_files.tables.table import DataError
from wattloom.messages import Message

MAX_OFF_S: Final = 29
"""Largest distance of a timestamp from the whole minute that it stands for."""

TOO_FAR: Final = Message(
    "correct the times, since only up to %(seconds)s seconds are rounded", seconds=MAX_OFF_S
)

_Seconds = TypeVar("_Seconds", int, Ints)


def nearest_minute_s(clock_s: _Seconds) -> _Seconds:
    """Round times to whole minutes."""
    return (clock_s + MAX_OFF_S) // 60 * 60


def require_whole_minute(file: Path, start_s: int, column: str | None) -> None:
    """Raise `DataError` if a series starts too far from a whole minute for `on_time` to round it."""
    if start_s % 60:
        problem = Message("its times are %(seconds)s seconds after the minute", seconds=start_s % 60)
        raise DataError(file=file, column=column, problem=problem, remedy=TOO_FAR)


def on_time(recording: Recording, raw: RawSeries, steps_s: tuple[int, ...]) -> RawSeries:
    """Round a series' slightly late or early timestamps to the intervals of one of `steps_s`.

    Raises
    ------
    DataError : the times roughly follow such intervals, but one time is too far off
    """
    clock_s: Ints = np.asarray(raw.clock_s, dtype=np.int64)
    if not (clock_s % 60).any():
        return raw
    gaps_s = np.diff(np.unique(clock_s)).astype(np.int64)
    if not gaps_s.size:
        return raw
    usual_s = raw.length_s or float(np.median(gaps_s))
    step_s = next((each for each in steps_s if abs(usual_s - each) <= each / 10), None)
    if step_s is None:  # rounding the times of more frequent values would merge them
        return raw
    grid_s = min(step_s, 900)
    off_s = (clock_s + grid_s // 2) % grid_s - grid_s // 2
    if (too_far := np.abs(off_s) > MAX_OFF_S).any():
        if not (gaps_s % grid_s).any():  # the times are evenly spaced, but not aligned to the clock
            return raw
        at = int(too_far.argmax())
        problem = Message(
            "the time is %(seconds)s seconds off its interval of %(minutes)s minutes",
            seconds=abs(off_s[at]),
            minutes=step_s // 60,
        )
        raise recording.fail(raw.lines[at], None, problem, TOO_FAR)
    recording.findings.understood("times with seconds", "rounded to the minute")
    moved = raw.emptied()
    moved.extend(clock_s - off_s, *map(np.asarray, (raw.offset_s, raw.values, raw.lines, raw.qualities)))
    return moved
