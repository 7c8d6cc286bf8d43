"""Sum a home's registers into one series. They may alternate, start, end, and change their interval."""

import math
from collections.abc import Sequence
from dataclasses import replace

import numpy as np

from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.curves.series import TimeSeries
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message

MAX_SHARED = 0.25
"""Tariff registers count as alternating if at most this share of intervals has values in several."""


def add_registers(recording: Recording, registers: Sequence[TimeSeries]) -> TimeSeries | None:
    """Return the sum of a home's registers of one direction, in the longest of their intervals.

    A register counts from its first row to its last. A gap in between is a gap of the sum, unless the
    registers take turns, as those of day and night do.

    Raises
    ------
    DataError : one register has two values for the same time, in intervals of different length
    """
    if len(registers) < 2:
        return next(iter(registers), None)
    first_s = min(each.start_s for each in registers)
    end_s = max(each.end_s for each in registers)
    step_s = math.gcd(*(each.step_s for each in registers), *(each.start_s - first_s for each in registers))
    recording.count(max(0, len(registers) * (end_s - first_s) // step_s - 1_000_000))
    by_name: dict[str, list[TimeSeries]] = {}
    for each in registers:
        by_name.setdefault(each.raw.register, []).append(_spread(each, step_s))
    whole = [_joined(recording, pieces) for pieces in by_name.values()]
    parts = [each.between(first_s, end_s) for each in whole]
    counted = ~np.isnan([each.values for each in parts])
    shared = (counted.sum(axis=0) > 1).sum() / max(counted.any(axis=0).sum(), 1)
    missing = np.asarray(~counted.any(axis=0))
    if shared > (MAX_SHARED if all(each.raw.alternates for each in whole) else 0.0):
        starts_s = np.arange(first_s, end_s, step_s)
        for each, has_value in zip(whole, counted, strict=True):
            is_due = (each.start_s <= starts_s) & (starts_s < each.end_s)
            is_covered = has_value
            if each.raw.alternates and not has_value.all():  # as day and night do beside a controlled load
                takes_turns = ~(counted & has_value).any(axis=1)
                is_covered = has_value | counted[takes_turns].any(axis=0)
            missing |= is_due & ~is_covered
            if not (is_due | is_covered).all():
                home = each.raw.home
                name = each.raw.register or each.raw.column
                text = Message(
                    "%(home)s: register %(register)s covers only a part of the time; the others count "
                    "alone there",
                    home=home,
                    register=name,
                )
                recording.findings.warn(text, home=home)
    longest = max(registers, key=lambda each: each.step_s)
    return in_steps(_sum(parts, missing), longest.step_s, like_s=longest.start_s)


def in_steps(series: TimeSeries, step_s: int, *, like_s: int) -> TimeSeries:
    """Resample a series by summing it into intervals of `step_s`, aligned with the time `like_s`."""
    if step_s == series.step_s:
        return series
    start_s, end_s = series.start_s - (series.start_s - like_s) % step_s, series.end_s
    fine = _spread(series, math.gcd(series.step_s, step_s, series.start_s - start_s))
    whole = fine.between(start_s, end_s + (like_s - end_s) % step_s)
    shape = (-1, step_s // fine.step_s)
    return replace(
        whole,
        step_s=step_s,
        values=whole.values.reshape(shape).sum(axis=1),
        lines=whole.lines.reshape(shape).max(axis=1),
        qualities=whole.qualities.reshape(shape).min(axis=1),
    )


def _spread(series: TimeSeries, step_s: int) -> TimeSeries:
    """Resample a series to shorter intervals, dividing each value equally among them."""
    shares = series.step_s // step_s
    return replace(
        series,
        step_s=step_s,
        values=np.repeat(series.values / shares, shares),
        lines=np.repeat(series.lines, shares),
        qualities=np.repeat(series.qualities, shares),
    )


def _joined(recording: Recording, pieces: Sequence[TimeSeries]) -> TimeSeries:
    """Join the pieces of a register whose interval length changed."""
    first_s = min(each.start_s for each in pieces)
    end_s = max(each.end_s for each in pieces)
    parts = [each.between(first_s, end_s) for each in pieces]
    counts = (~np.isnan([each.values for each in parts])).sum(axis=0)
    if (counts > 1).any():
        line = max(int(each.lines[counts.argmax()]) for each in parts)
        raw = pieces[0].raw
        problem = Message("%(home)s has this time twice, in intervals of different length", home=raw.home)
        raise recording.fail(line, raw.column, problem, Message("keep the rows of one length"))
    return _sum(parts, counts == 0)


def _sum(parts: Sequence[TimeSeries], missing: Bools) -> TimeSeries:
    values = np.array([each.values for each in parts])
    worst = np.where(np.isnan(values), Quality.MEASURED, [each.qualities for each in parts]).min(axis=0)
    return replace(
        parts[0],
        values=np.where(missing, np.nan, np.nansum(values, axis=0)),
        lines=np.max([each.lines for each in parts], axis=0),
        qualities=np.where(missing, Quality.MISSING, worst).astype(np.int8),
    )
