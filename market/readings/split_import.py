"""Import a grid operator's file with the official split: store each metering point's shared energy.

A newer file replaces the values of an older one, but provisional values never replace final ones. Values that
a file cancels count as missing, and an older file does not bring them back. Values of metering points that
belong to no member are stored too, so that members can be imported later. SDAT files, which may hold one
series each, can arrive in any order.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date
from functools import partial
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from market.billing.invoicing.months import months_later
from market.local_time import Ints, SlotCalendar
from market.meter_files.curves.quality import Quality
from market.meter_files.future import CLOCK_LEEWAY_S
from market.meter_files.reader_process import read_apart
from market.meter_files.splits.messages import SDAT
from market.meter_files.splits.points import STEP_S, PointCurves, PointDirection, SeriesKind, SplitFile
from market.meter_files.splits.reading import read_split_file
from market.meter_files.splits.series_choice import require_past
from market.meter_files.tables.table import DataError
from market.readings.communities import ONE_COMMUNITY, CommunityCheck, DeliveredMonth, check_communities
from market.readings.replacing import (
    NO_WORD,
    Arrival,
    ClerksWord,
    InvoicedChange,
    changes_to_confirm,
    outdated_warning,
)
from market.readings.split_months import month_slots, some_points
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.points import UNKNOWN_MILLI_WH, MeteringPoint, PointKey, PointValues
from wattloom.messages import Message, Remedy, Text, figure, prefixed
from wattloom.processes import check_stop

MAX_MILLI_WH: Final = 10**10
"""Shared energy of a metering point in a quarter hour: 40 MW."""

LONGEST_ID: Final = 64

MAX_POINTS: Final = 10_000
"""Most metering points in one file. Each stores a whole month, and other writers are blocked meanwhile."""

NOT_STORED: Final = (SeriesKind.OFFERED, SeriesKind.RENEWABLE)


class UnknownMeters(DataError):
    """A file is readable, but no home has any of its meters; it is imported again once one has `meters`."""

    meters: Sequence[str] = ()


@dataclass(slots=True)
class ImportedSplit:
    """The result of an import: the members with values in the file, and the start of each changed day."""

    layout: str
    points: int
    homes: set[str] = field(default_factory=set)
    days: set[int] = field(default_factory=set)
    warnings: list[Text] = field(default_factory=list)
    passed_over: set[str] = field(default_factory=set)
    is_outdated: bool = False
    to_confirm: Sequence[InvoicedChange] = ()


def take_split_file(
    town: Town, records: Records, file: Path, *, now_s: int, word: ClerksWord = NO_WORD
) -> ImportedSplit:
    """Import a file, whole or not at all. If the result has changes `to_confirm`, nothing is stored.

    Raises
    ------
    DataError : the file cannot be read, belongs to another community, has no shares, or has impossible values
        or times
    ReaderAway : the process that reads files is not available
    """
    found = read_apart(file, partial(read_split_file, file, unwanted=NOT_STORED))
    imported = ImportedSplit(
        found.layout, len(found.points), warnings=[prefixed(file, each) for each in found.warnings]
    )
    _require_shares(file, found)
    require_past(file, found.created_s or 0, now_s)
    _require_no_future(file, found, now_s)
    unknown = _match_members(records, found, imported)
    if unknown and not imported.homes and records.points() and not _is_of_known_community(records, found):
        remedy = Remedy("if it is yours, import these members first", page="office.importing.show")
        sentence = Message(
            "no member has any of its metering points, such as %(point)s, so it may be another community's",
            point=min(unknown)[0],
            remedy=remedy,
        )
        raise UnknownMeters.of(file, sentence)
    # Generate the months one at a time, to save memory.
    starts_s, ends_s = [each.start_s for each in found.points], [each.end_s for each in found.points]
    arrival = Arrival(town, records, file, "", range(min(starts_s), max(ends_s)), word)
    # An outdated file counts as older than all that came after its first import.
    latest_s = now_s if arrival.outdated_since_s is None else min(now_s, arrival.outdated_since_s - 1)
    months = partial(_months, town.settings.calendar, found, latest_s)
    check = check_communities(town, records, file, months())
    imported.warnings += check.warnings
    imported.to_confirm = _invoiced_changes(town, records, months(), check, word)
    if imported.to_confirm:
        return imported
    arrival.record()
    changes = ((*each.key, partial(_merged, town, imported, each, check)) for each in months())
    records.change_values(changes, check.communities)
    if unknown:
        problem = Message(
            "no member has %(points)s; the values are kept, and billed once you import it",
            points=some_points(unknown),
        )
        imported.warnings.append(prefixed(file, problem))
    if named := ", ".join(sorted(imported.passed_over)[:5]):
        is_dated = all(np.any(each.created_s) for each in found.points)  # then its date decides
        imported.is_outdated = arrival.outdated_since_s is not None and not is_dated
        warning = (
            outdated_warning(town, file, named) if imported.is_outdated else passed_over_warning(file, named)
        )
        imported.warnings.append(warning)
    return imported


def _invoiced_changes(
    town: Town, records: Records, months: Iterable[DeliveredMonth], check: CommunityCheck, word: ClerksWord
) -> list[InvoicedChange]:
    """Return what a file would change in invoiced months, if a clerk must confirm that."""
    if word.asks_before is None:
        return []
    owners = defaultdict[PointKey, list[tuple[str, MeteringPoint]]](list)
    for home, points in records.points().items():
        for point in points:
            owners[point.key].append((home, point))
    energy_wh = defaultdict[tuple[str, date], list[int]](lambda: [0] * 4)

    def compare(month: DeliveredMonth, old: PointValues | None) -> PointValues:
        start_s, (_, direction) = month.key
        old = old or PointValues.blank(len(month.values.quality))
        new = _merged(town, ImportedSplit("", 0), month, check, old)
        for home, point in owners[month.key[1]]:
            first_s = town.settings.slots_of(point.since).start
            end_s = town.settings.slots_of(point.until).stop if point.until else 2**40
            own = slice(max(first_s - start_s, 0) // STEP_S, max(end_s - start_s, 0) // STEP_S)
            if (old.shared_milli_wh[own] != new.shared_milli_wh[own]).any():
                sums = energy_wh[home, town.settings.calendar.day(start_s)]
                gives = int(direction is PointDirection.GENERATION)
                sums[gives] += int(old.shared_milli_wh[own].sum()) // 1_000
                sums[2 + gives] += int(new.shared_milli_wh[own].sum()) // 1_000
        return old

    free_s = town.settings.slots_of(word.asks_before).start
    records.change_values((*each.key, partial(compare, each)) for each in months if each.key[0] < free_s)
    return changes_to_confirm(town, energy_wh, word)


def passed_over_warning(file: Path, meters: str) -> Message:
    """Return the warning that a file has not replaced the stored values of some meters."""
    return Message(
        "%(file)s: some values, such as of %(meters)s, stay: they are newer, or final",
        file=file,
        meters=meters,
    )


def _match_members(records: Records, found: SplitFile, imported: ImportedSplit) -> set[PointKey]:
    """Note the members that a file has values of, and return the points with shares that no member has."""
    keys = {(each.point, each.direction) for each in found.points}
    known = set[PointKey]()
    for home, points in records.points().items():
        if own := keys.intersection(each.key for each in points):
            imported.homes.add(home)
            known |= own
    totals = {(each.point, each.direction) for each in found.points if _is_total_only(found, each)}
    return keys - known - totals


def _is_of_known_community(records: Records, found: SplitFile) -> bool:
    """Tell whether a file names a community of earlier files, as a future member's own message does."""
    accepted = {text.partition("\n")[0] for text in records.communities().values()} - {""}
    return any(point.community in accepted for point in found.points)


def _require_no_future(file: Path, found: SplitFile, now_s: int) -> None:
    """Raise `DataError` if a file has shared energy in the future. Exports may be padded with zeros."""
    end_s = now_s + CLOCK_LEEWAY_S
    for point in (each for each in found.points if each.end_s > end_s):
        first_ahead = max(end_s - point.start_s, 0) // STEP_S
        if point.shared().milli_wh[first_ahead:].any():
            sentence = Message(
                "has shared energy of hours that have not come yet; check its dates and this computer's clock"
            )
            raise DataError.of(file, sentence)


def _require_shares(file: Path, found: SplitFile) -> None:
    if len(found.points) > MAX_POINTS:
        problem = Message("has more than %(count)s metering points", count=figure(MAX_POINTS, ","))
        raise DataError(file=file, problem=problem, remedy=ONE_COMMUNITY)
    ask_again = Message("ask the grid operator for a new file")
    has_shares = found.layout == SDAT  # its shares may come in other files
    for point in found.points:
        if not (point.point + point.community).isprintable():  # PostgreSQL cannot store a NUL
            problem = Message(
                "the metering point %(point)s has an invisible character",
                point=repr(point.point[:LONGEST_ID]),
            )
            raise DataError(file=file, problem=problem, remedy=ask_again)
        shared = point.shared()
        has_shares |= bool(shared.quality.any() or point.cancelled)
        if len(point.point) > LONGEST_ID or ((shared.milli_wh < 0) | (shared.milli_wh > MAX_MILLI_WH)).any():
            problem = Message(
                "%(point)s has shared energy below 0 or above 40 MW, or too long an ID",
                point=point.point[:LONGEST_ID],
            )
            raise DataError(file=file, problem=problem, remedy=ask_again)
    if not has_shares:
        remedy = Message("export the community's energy data with all series, not the meters' readings alone")
        raise DataError(file=file, problem=Message("has no shared energy"), remedy=remedy)


def _is_total_only(found: SplitFile, point: PointCurves) -> bool:
    """Tell whether a metering point's shares come in another file than this one."""
    return found.layout == SDAT and SeriesKind.SHARED not in point.series


def _months(calendar: SlotCalendar, found: SplitFile, now_s: int) -> Iterator[DeliveredMonth]:
    for point in found.points:
        check_stop()
        shared = point.shared()
        wholes = (point.measured(), point.participating())
        rows = (*shared, *(np.where(one.quality, one.milli_wh, UNKNOWN_MILLI_WH) for one in wholes))
        stated_s = np.broadcast_to(point.created_s, point.slots)  # a zip file has messages of many days
        created_s = np.where(stated_s > 0, np.minimum(stated_s, now_s), now_s)
        month = calendar.day(point.start_s).replace(day=1)
        while (slots := month_slots(calendar, month)).start < point.end_s:
            offset = (point.start_s - slots.start) // STEP_S
            new = _in_month(rows, offset, len(slots), created_s)
            cancelled = np.isin(np.arange(len(slots)) - offset, point.cancelled)
            key = slots.start, (point.point, point.direction)
            yield DeliveredMonth(key, point.community, new, cancelled, _is_total_only(found, point))
            month = months_later(month, 1)


def _in_month(rows: Sequence[NDArray[Any]], offset: int, slots: int, created_s: Ints) -> PointValues:
    """Cut some rows to one month; they start at the month's slot `offset`, which may be negative."""
    month = PointValues.blank(slots)
    first = max(offset, 0)
    stop = min(offset + len(rows[0]), slots)
    for row, values in zip(month, rows, strict=False):
        row[first:stop] = values[first - offset : stop - offset]
    month.created_s[first:stop] = created_s[first - offset : stop - offset]
    return month


def _merged(
    town: Town, imported: ImportedSplit, month: DeliveredMonth, check: CommunityCheck, old: PointValues | None
) -> PointValues:
    (start_s, (point, _)), new, cancelled = month.key, month.values, month.cancelled
    slots = range(start_s, start_s + len(new.quality) * STEP_S, STEP_S)
    old = PointValues.blank(len(slots)) if old is None or month.key in check.foreign else old
    if (freed := check.freed.get(month.key)) is not None:
        old = old._replace(
            created_s=np.where(freed, 0, old.created_s),
            measured_created_s=np.where(freed, 0, old.measured_created_s),
        )
    new_rank, old_rank = (np.minimum(each.quality, Quality.PROVISIONAL) for each in (new, old))
    is_there, differs = new.quality != Quality.MISSING, new.shared_milli_wh != old.shared_milli_wh
    wins = is_there & ((new_rank > old_rank) | ((new_rank == old_rank) & (new.created_s >= old.created_s)))
    wins &= (old.quality != Quality.MISSING) | (new.created_s >= old.created_s)  # else it was cancelled since
    wins |= cancelled & (new.created_s > old.created_s)
    was_there = old.quality != Quality.MISSING
    if (~wins & ((is_there & (differs | ~was_there)) | (cancelled & was_there))).any():
        imported.passed_over.add(point)
    changed = np.flatnonzero(wins & (differs | (new.quality != old.quality)))
    calendar = town.settings.calendar
    at = 0
    while at < changed.size:  # a day at a time
        day = calendar.slots_of(calendar.day(slots[changed[at]]))
        imported.days.add(day.start)
        at = int(np.searchsorted(changed, (day.stop - slots.start) // STEP_S))
    merged = PointValues(*np.where(wins, new, old))
    is_newer = new.created_s >= old.measured_created_s
    replaces = (is_newer & (wins | month.is_total_only)) | (wins & was_there & (new_rank > old_rank))
    merged.measured_created_s[:] = old.measured_created_s
    for name in ("measured_milli_wh", "participating_milli_wh"):  # a file may bring the shares alone
        ours = getattr(old, name)
        theirs = getattr(new, name)
        counts = (theirs != UNKNOWN_MILLI_WH) & (replaces | (ours == UNKNOWN_MILLI_WH))
        getattr(merged, name)[:] = np.where(counts, theirs, ours)
        np.copyto(merged.measured_created_s, new.created_s, where=counts & (wins | month.is_total_only))
    return merged
