"""Choose the days on which each home is assessed, and write them to the disk by calendar month."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from chaincode.auction.batch_records import MAX_BATCHED_ORDERS
from market.assessment.areas import ONE_POOL
from market.assessment.months import Mask, StoredMonth
from market.assessment.readings import MeterReadings, PairedSlots, Period, StoredSlots
from market.assessment.workers import Workers
from market.meter_files.large.parsing import Progress
from market.meter_files.large.shelf import writing_temporary
from market.meter_files.tables.table import DataError
from market.simulation.replay.result import by_month
from market.simulation.replay.town import DAYS_BEFORE

FEWEST_HOMES: Final = 2
LARGE_AREA: Final = MAX_BATCHED_ORDERS // 3
"""In an area with more homes, each home places fewer orders, so the area is simulated by itself."""
NAMED_HOMES: Final = 5
"""Number of homes, and of files, that a refusal names."""


@dataclass(frozen=True, slots=True)
class Selection:
    """The months to assess, and what they include and leave out.

    Attributes
    ----------
    months : one for each group of areas that are simulated together
    days : those on which any home is assessed
    days_left_out, homes_left_out : the reason for each other day, and for each meter that lacks some days
    left_out_share : the days that these meters lack, of all homes' days
    used_share : the measured values that are assessed, of all that the homes should have after the history
    estimated_slots : how many assessed values are estimates, or fill a short gap
    """

    months: list[StoredMonth]
    days: list[date]
    days_by_home: dict[str, int]
    days_left_out: dict[date, str]
    homes_left_out: dict[str, str]
    left_out_share: float
    used_share: float
    estimated_slots: int
    two_way_wh: int


class _Written(NamedTuple):
    """A month on the disk, and whether any of its homes exports on the assessed days."""

    month: StoredMonth
    has_export: bool
    two_way_wh: int


def select_months(
    source: Path,
    period: Period,
    meters: Sequence[MeterReadings],
    folder: Path,
    workers: Workers,
    *,
    area_of: Mapping[str, str],
    skipped: Sequence[DataError],
    export_remedy: str,
    is_small: bool,
) -> Selection:
    """Assess each home on its complete days. Each area gets the days that it would get by itself.

    Raises a `DataError` about `source` if no market is possible. It also names the `skipped` files.
    If no home exports, its remedy is `export_remedy`.
    """
    is_complete = np.array([meter.is_complete for meter in meters])
    readings = np.array([meter.readings for meter in meters])
    begins, _ = _market_days(readings, is_complete, FEWEST_HOMES)
    rows_by_area = defaultdict[str, list[int]](list)
    for row, meter in enumerate(meters):
        rows_by_area[area_of.get(meter.meter, ONE_POOL)].append(row)
    is_assessed = is_complete.copy()
    for name, rows in rows_by_area.items():
        # An area of one home saves nothing, but belongs into the ranking and into today's bills.
        fewest_homes = FEWEST_HOMES if name == ONE_POOL else min(FEWEST_HOMES, len(rows))
        is_assessed[rows] &= _market_days(readings[rows], is_complete[rows], fewest_homes)[1]
    is_assessed[:, :begins] = False
    has_market = is_assessed.any(axis=0)
    # Without a market, a refusal names the gaps of all days.
    wanted = has_market if has_market.any() else np.arange(period.days) >= begins
    is_lost = wanted & ~(is_assessed if has_market.any() else is_complete)
    reasons = {meter.meter: _reason(meter, lost, period) for meter, lost in zip(meters, is_lost, strict=True)}
    homes_left_out = {meter: reason for meter, reason in reasons.items() if reason}
    refusal = partial(_refusal, source, meters, homes_left_out, skipped)
    if len(meters) < FEWEST_HOMES:
        raise refusal(
            "has only one home, but a market needs at least two", "export all meters, or name all files"
        )
    if not has_market.any():
        problem = f"has no day on which two homes have complete readings, after {DAYS_BEFORE} days of history"
        raise refusal(problem, "export a longer period, because the forecasts need that history")

    tasks = []
    for days in by_month(period.day(begins), period.days - begins):
        first = (days[0] - period.first).days
        for numbers, areas in _groups_of_areas(rows_by_area, is_assessed, range(first, first + len(days))):
            tasks.append(_month_task(period, numbers, areas, meters, is_complete, is_assessed, folder))
    written = list(workers.run("dividing the readings into months (step 2 of 3)", tasks, is_small=is_small))
    if not any(each.has_export for each in written):
        raise refusal(
            "no home with complete readings has a surplus to export, so there is nothing to share or trade",
            export_remedy,
        )
    counts = is_assessed.sum(axis=1).tolist()
    estimated_slots = int(np.array([meter.estimates for meter in meters]).sum(where=is_assessed))
    measured_slots = int(readings.sum(where=is_assessed)) - estimated_slots
    expected_slots = len(meters) * _slots_until_last_reading(period, readings, begins)
    return Selection(
        months=[each.month for each in written],
        days=[period.day(number) for number in np.flatnonzero(has_market).tolist()],
        days_by_home={meter.meter: days for meter, days in zip(meters, counts, strict=True) if days},
        days_left_out={
            period.day(number): "history for the forecasts"
            if number < begins
            else "fewer than two homes have complete readings"
            for number in np.flatnonzero(~has_market).tolist()
        },
        homes_left_out=homes_left_out,
        left_out_share=int(is_lost.sum()) / (len(meters) * int(has_market.sum())),
        used_share=measured_slots / expected_slots,
        estimated_slots=estimated_slots,
        two_way_wh=sum(each.two_way_wh for each in written),
    )


def _market_days(readings: NDArray[np.uint8], is_complete: Mask, fewest_homes: int) -> tuple[int, Mask]:
    """Return the first day after some homes' history, and the days on which they can form a market."""
    begins = int(((readings > 0).sum(axis=0) >= fewest_homes).argmax()) + DAYS_BEFORE
    has_market = is_complete.sum(axis=0) >= fewest_homes
    has_market[:begins] = False
    return begins, has_market


def _groups_of_areas(
    rows_by_area: Mapping[str, Sequence[int]], is_assessed: Mask, month: range
) -> Iterator[tuple[range, dict[str, list[int]]]]:
    """Yield the days and the homes' rows of the areas that begin a month on the same day."""
    in_month = is_assessed[:, month.start : month.stop]
    takes_part = np.asarray(in_month.any(axis=1))
    groups = defaultdict[tuple[int, str | None], dict[str, list[int]]](dict)
    for name, all_rows in rows_by_area.items():
        if rows := [row for row in all_rows if takes_part[row]]:
            first = int(in_month[rows].any(axis=0).argmax())
            groups[first, name if len(rows) > LARGE_AREA else None][name] = rows
    for (first, _), areas in groups.items():
        last = int(np.flatnonzero(in_month.any(axis=0))[-1])
        yield month[first : last + 1], areas


def _slots_until_last_reading(period: Period, readings: NDArray[np.uint8], first: int) -> int:
    """Count the slots from a day on. Files in UTC end within a local day, whose rest is not missing."""
    fullest = readings.max(axis=0)
    last = np.flatnonzero(fullest)[-1]
    return int(period.edges[last] - period.edges[first]) + int(fullest[last])


def _reason(meter: MeterReadings, is_lost: Mask, period: Period) -> str:
    """Say on which days a meter is left out, and why; return an empty string if on none."""
    lost = np.flatnonzero(is_lost)
    if not lost.size:
        return ""
    first = period.day(int(lost[0]))
    when = f"on {first}" if lost.size == 1 else f"on {lost.size} days, first on {first}"
    causes = []
    if meter.fault is not None:
        causes.append(f"{meter.fault.file.name}: {meter.fault.within_file()}")
    if meter.dispute:
        causes.append(f"the files disagree: {meter.dispute}")
    if meter.is_complete[lost].any():
        causes.append("its area lacks the readings for a market, or for the history of its forecasts")
    if not causes or (meter.readings < np.diff(period.edges))[lost].any():
        causes.append("readings are missing")
    return f"left out {when} ({'; '.join(causes)})"


def _refusal(
    source: Path,
    meters: Sequence[MeterReadings],
    left_out: dict[str, str],
    skipped: Sequence[DataError],
    problem: str,
    remedy: str,
) -> DataError:
    """Return an error that names the homes and files that were left out, beginning with faulty homes."""
    faults = {meter.meter: meter.fault for meter in meters if meter.fault is not None}
    if faults and sum(meter.is_complete.any() for meter in meters) < FEWEST_HOMES:
        return next(iter(faults.values()))
    names = sorted(left_out, key=lambda meter: meter not in faults)
    reasons = [f"meter {meter} is {left_out[meter]}" for meter in names[:NAMED_HOMES]]
    if len(names) > NAMED_HOMES:
        reasons.append(f"{len(names) - NAMED_HOMES:,} more homes are left out on some days")
    reasons += [f"{each.file.name} does not count ({each.within_file()})" for each in skipped[:NAMED_HOMES]]
    if len(skipped) > NAMED_HOMES:
        reasons.append(f"{len(skipped) - NAMED_HOMES:,} more files do not count")
    if reasons:
        remedy = f"complete or correct those readings, or {remedy}"
    return DataError(file=source, problem="; ".join([problem, *reasons]), remedy=remedy)


def _month_task(
    period: Period,
    days: range,
    areas: Mapping[str, Sequence[int]],
    meters: Sequence[MeterReadings],
    is_complete: Mask,
    is_assessed: Mask,
    folder: Path,
) -> partial[_Written]:
    rows = [row for own in areas.values() for row in own]
    history = range(days.start - DAYS_BEFORE, days.start)
    masks = np.hstack(
        [is_complete[rows, history.start : history.stop], is_assessed[rows, days.start : days.stop]]
    )
    dates = [period.day(number) for number in days]
    sizes = {name: len(own) for name, own in areas.items()}
    month = StoredMonth(folder / f"{dates[0]}-{rows[0]}", period.calendar, dates, sizes)
    slots = {meters[row].meter: meters[row].slots for row in rows}
    return partial(_write_month, month, slots, masks, period.edges[history.start : days.stop + 1].tolist())


def _write_month(
    month: StoredMonth,
    slots: dict[str, StoredSlots | PairedSlots],
    masks: Mask,
    edges: list[int],
    _progress: Progress,
) -> _Written:
    """Write a month home by home. `masks` and `edges` describe its days of history and its own days."""
    lengths = np.diff(edges)
    history = edges[DAYS_BEFORE] - edges[0]
    has_export = False
    two_way_wh = 0
    with writing_temporary(month.folder), month.writing(list(slots), masks) as write_home:
        for stored, mask in zip(slots.values(), masks, strict=True):
            energy_wh = stored.load(edges[0], edges[-1])
            if not mask.all():
                energy_wh[~mask.repeat(lengths)] = 0
            own_net_wh, own_two_way_wh = energy_wh[history:].T
            write_home(energy_wh[:history, 0], own_net_wh, own_two_way_wh)
            two_way_wh += int(own_two_way_wh.sum())
            has_export |= bool(own_net_wh.min() < 0)
    if not two_way_wh:
        (month.folder / "two_way_wh.npy").unlink()
    return _Written(month, has_export, two_way_wh)
