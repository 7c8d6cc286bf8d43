"""The report of Austria's EDA portal: a column for each series of each metering point, a row for each time.

Column A labels the rows of the head, whose number and spelling differ between 2023, 2024 and 2026. A column
`MM` gives the quality of the one before it. The columns `TOTAL` are the community's sums.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice, zip_longest
from math import nan
from operator import itemgetter
from typing import Final, NamedTuple

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import Ints, time_zone
from market.meter_files.curves.late_times import nearest_minute_s
from market.meter_files.curves.quality import Quality, quality_in
from market.meter_files.meter_ids import ungrouped
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.splits.points import MILLI_WH_PER_KWH, STEP_S, EnergyCurve, PointDirection, SeriesKind
from market.meter_files.splits.series_choice import MAX_KWH, Deliveries, SeriesDelivery
from market.meter_files.tables.moments import DateOrder, Moment, NotAMoment, is_moment, read_moment
from market.meter_files.tables.numbers import GAPS, NotANumber, Notation
from market.meter_files.tables.table import BLOCK_CELLS, HEADER_WITHIN_LINES, Block, Line, clean
from market.meter_files.tables.zones import Bools, civil_times
from wattloom import DAY_S
from wattloom.messages import Message, figure, message_of

NAME, SHEET, ZONE = "Austrian energy community report", "Energiedaten", "Europe/Vienna"
POINT, DIRECTION, SERIES, INTERVAL = "meteringpointid", "energydirection", "metercode", "meteringinterval"
KINDS: Final = {
    r"teilnahmefaktor": SeriesKind.PARTICIPATING,
    r"^gesamtverbrauch|^gesamte gemeinschaftliche erzeugung": SeriesKind.MEASURED,
    r"^anteil gemeinschaftliche": SeriesKind.OFFERED,
    r"^eigendeckung aus erneuerbarer": SeriesKind.RENEWABLE,
    r"^eigendeckung( gemeinschaftliche| kwh)": SeriesKind.SHARED,
    r"^restue?berschuss": SeriesKind.REST,
    r"gemeinschaftsue?berschuss": SeriesKind.SURPLUS,
}
"""The kind of series for each pattern in the row `Metercode`; the first match wins. It gives no direction."""
DOWNLOAD: Final = Message("download the report from the EDA portal again, and do not edit it")
SERIAL_DAY: Final = re.compile(r"[3-7][0-9]{4}(\.[0-9]+)?")
"""A workbook's number for a time: days since 30 December 1899."""
SERIAL_1970: Final = 25_569
NOT_PLAIN: Final = re.compile(r"[^0-9.eE+|-]")


class _ReportColumn(NamedTuple):
    """A value column of the report; `quality_at` is the index of its column of quality codes, or None."""

    at: int
    quality_at: int | None
    point: str
    direction: PointDirection
    kind: SeriesKind
    name: str

    @property
    def subject(self) -> str:
        return f"{self.point} {self.kind}"


def is_eda_report(blocks: Iterable[Block]) -> bool:
    """Tell whether a table's first rows contain the header of an EDA report."""
    labels = (_label(cells[0]) for _, cells in islice(_rows(blocks), HEADER_WITHIN_LINES))
    return {POINT, DIRECTION, SERIES} <= set(labels)


def read_eda_report(
    found: Deliveries, blocks: Iterable[Block], *, zone: str = ZONE, is_sheet: bool, created_s: int = 0
) -> None:
    """Add all series of an EDA report to `found`; `created_s` is ignored unless it is after the values.

    Raises
    ------
    DataError : a row is cut off, or its time is unclear
    """
    found.zone, found.findings.layout = zone, NAME
    rows = _rows(blocks)
    head = dict[str, Line]()
    for line, cells in rows:
        if SERIAL_DAY.fullmatch(first := clean(cells[0])) or is_moment(first):
            rows = chain([(line, cells)], rows)
            break
        if head.setdefault(_label(first), (line, cells))[0] != line and _label(first) == POINT:
            raise found.fail(Message("has a second head"), DOWNLOAD, line=line)
    if lacking := {POINT, DIRECTION, SERIES} - head.keys():
        raise found.fail(Message("has times above its row %(row)s", row=min(lacking)), DOWNLOAD)
    if not (columns := [each for each in _columns(found, head) if each.kind not in found.unwanted]):
        return
    width = len(head[POINT][1]) if not is_sheet else 0
    lines = list[int]()
    moments = list[Moment]()
    pieces = list[EnergyCurve]()
    rows = _whole_rows(found, rows, max(each.quality_at or each.at for each in columns) + 1, width)
    while some := list(islice(rows, max(1, BLOCK_CELLS // len(columns)))):
        found.require_room((len(lines) + len(some)) * len(columns))
        lines += [line for line, _ in some]
        moments += [_moment(found, line, clean(cells[0])) for line, cells in some]
        pieces.append(_values(found, some, columns))
    if not pieces:
        raise found.fail(
            Message("has no rows below its head"), Message("choose days with values in the EDA portal")
        )
    table = EnergyCurve(*(np.concatenate([each[part] for each in pieces]) for part in (0, 1)))
    pieces.clear()
    _deliver(found, columns, table, _starts_s(found, lines, moments, table), created_s)


def _label(cell: str) -> str:
    return fold(clean(cell[:100]).lower()).replace(" ", "")


def _rows(blocks: Iterable[Block]) -> Iterator[Line]:
    return ((line, row) for block in blocks for line, row in zip(*block, strict=True) if any(row))


def _columns(found: Deliveries, head: dict[str, Line]) -> Iterator[_ReportColumn]:
    """Yield the columns that hold a known series of a metering point."""
    labels = (POINT, DIRECTION, SERIES, "name", INTERVAL)
    rows = (map(clean, head.get(label, (0, []))[1]) for label in labels)
    cells = list(zip_longest(*rows, fillvalue=""))
    for at, (point, direction, title, name, interval) in list(enumerate(cells))[1:]:
        if point.upper() == "TOTAL":
            found.findings.ignored("columns TOTAL", "the community's sums")
            continue
        if point.upper() == "MM" or not (point or title):
            continue
        point = ungrouped(point)
        words = fold(title[:200].lower())
        kind = next((kind for pattern, kind in KINDS.items() if re.search(pattern, words)), None)
        if words.startswith("keine daten"):
            found.findings.warn(Message("%(point)s has no values", point=point), home=point)
            continue
        if kind is None:
            found.findings.ignored(f"columns {title[:200]}", "unknown")
            found.findings.warn(
                Message("the series %(title)s is unknown, and does not count", title=repr(title[:200]))
            )
            continue
        if flaw := _flaw(point, direction, title, interval):
            label, problem = flaw
            column = point or f"#{at + 1}"
            found.leave_out(column, found.fail(problem, DOWNLOAD, line=head[label][0], column=column))
            continue
        has_codes = at + 1 < len(cells) and cells[at + 1][0].upper() == "MM"
        quality_at = at + 1 if has_codes else None
        name = name.removesuffix(" null")[:200]
        yield _ReportColumn(at, quality_at, point, PointDirection[direction.upper()], kind, name)


def _flaw(point: str, direction: str, title: str, interval: str) -> tuple[str, Message] | None:
    """Return the first fault in a column's head, with the label of its row."""
    if not point:
        return POINT, Message("names no metering point")
    if direction.upper() not in PointDirection.__members__:
        return DIRECTION, Message("%(text)s is neither CONSUMPTION nor GENERATION", text=repr(direction[:40]))
    if not fold(title[:200].lower()).endswith(" kwh"):
        return SERIES, Message("%(text)s is not in kWh", text=repr(title[:200]))
    if interval[:2].upper() not in ("", "QH"):
        return INTERVAL, Message("has intervals of %(text)s, not quarter hours", text=repr(interval[:40]))
    return None


def _whole_rows(found: Deliveries, rows: Iterator[Line], needed: int, width: int) -> Iterator[Line]:
    """Yield the data rows. In a text file, check that each row fits the header's `width`."""
    for line, cells in rows:
        first = clean(cells[0])
        if first[:1].isdigit():
            if width and (len(cells) < needed or any(cells[width:])):
                problem = Message(
                    "has %(count)s cells where the header has %(width)s", count=len(cells), width=width
                )
                raise found.fail(problem, Message("check that it is a whole CSV file"), line=line)
            yield line, cells if len(cells) >= needed else cells + [""] * (needed - len(cells))
        elif any(map(clean, cells[1:needed])) and not re.search("summe|^sum$|total|gesamt", _label(first)):
            raise found.fail(Message("has values, but no time"), DOWNLOAD, line=line)


def _moment(found: Deliveries, line: int, text: str) -> Moment:
    if SERIAL_DAY.fullmatch(text):
        return Moment(round((float(text) - SERIAL_1970) * DAY_S / 60) * 60, None)
    try:
        clock_s, offset_s = read_moment(text, DateOrder.DAY_FIRST if "." in text[:6] else None)
    except NotAMoment as failure:
        raise found.fail(
            message_of(failure), Message("write times such as 01.07.2026 00:15"), line=line
        ) from None
    return Moment(nearest_minute_s(clock_s), offset_s)


def _values(found: Deliveries, rows: Sequence[Line], columns: Sequence[_ReportColumn]) -> EnergyCurve:
    """Return the energy and quality of some rows, (rows, columns) each."""
    kwh = _numbers(found, rows, columns).reshape(len(rows), -1)
    for row, place in np.argwhere((kwh < 0) | (kwh > MAX_KWH)).tolist():
        column = columns[place]
        problem = Message("%(kwh)s kWh is negative, or more than 1 GW", kwh=figure(kwh[row, place], "g"))
        found.leave_out(column.point, found.fail(problem, DOWNLOAD, line=rows[row][0], column=column.subject))
        kwh[row, place] = nan
    quality = np.full(kwh.shape, Quality.MEASURED, np.int8)
    if coded := [place for place, each in enumerate(columns) if each.quality_at]:
        codes = _picked(rows, [columns[place].quality_at or 0 for place in coded])
        known = {code: quality_in(code[:40]).value for code in set(codes)}
        quality[:, coded] = np.frombuffer(bytes(map(known.__getitem__, codes)), np.int8).reshape(
            len(rows), -1
        )
    quality[np.isnan(kwh)] = Quality.MISSING
    milli_wh = np.rint(np.where(quality == Quality.MISSING, 0, kwh) * MILLI_WH_PER_KWH)
    return EnergyCurve(milli_wh.astype(np.int32 if milli_wh.max() < 2**31 else np.int64), quality)


def _picked(rows: Sequence[Line], places: Sequence[int]) -> list[str]:
    if len(places) == 1:
        return [cells[places[0]] for _, cells in rows]
    return list(chain.from_iterable(map(itemgetter(*places), map(itemgetter(1), rows))))


def _numbers(found: Deliveries, rows: Sequence[Line], columns: Sequence[_ReportColumn]) -> FloatArray:
    """Parse the rows' value cells into a flat array. A single comma or point is the decimal mark."""
    cells = _picked(rows, [each.at for each in columns])
    joined = "|".join(cells)
    if "," in joined and joined.count("|") < len(cells):
        plain = (joined := joined.replace(",", ".")).split("|")
    else:
        plain = cells
    if not NOT_PLAIN.search(joined):
        try:
            return np.array([float(cell) if cell else nan for cell in plain])
        except ValueError:
            pass  # the slower code below reports which cell is invalid
    kwh = np.full(len(cells), nan)
    for at, cell in enumerate(map(clean, cells)):
        try:
            if cell.lower() not in GAPS:
                kwh[at] = Notation("," if "," in cell else ".").read(cell[:100])
        except NotANumber as failure:
            line = rows[at // len(columns)][0]
            column = columns[at % len(columns)]
            found.leave_out(
                column.point, found.fail(message_of(failure), DOWNLOAD, line=line, column=column.subject)
            )
    return kwh


def _starts_s(found: Deliveries, lines: Sequence[int], moments: Sequence[Moment], table: EnergyCurve) -> Ints:
    """Return each row's start time; -1 for an empty row in the hour that is skipped in spring."""
    clock_s = np.array([each.clock_s for each in moments])
    starts_s, skipped = civil_times(clock_s, time_zone(found.zone))
    if table.milli_wh[skipped].any():  # as in the reports that eegfaktura wrote in 2023
        starts_s, skipped = civil_times(clock_s, time_zone("+01:00"))
        found.findings.warn(
            Message("has energy in the hour that the clock skips, so all its times are read as UTC+1")
        )
    for at, each in enumerate(moments):
        if each.offset_s is not None:
            starts_s[at], skipped[at] = each.clock_s - each.offset_s, False
    starts_s[skipped] = -1
    _, firsts, places = np.unique(starts_s, return_index=True, return_inverse=True)
    earlier = firsts[places]
    differs: Bools = ~skipped & (earlier != np.arange(len(lines)))
    differs[differs] = np.any(table.milli_wh[differs] != table.milli_wh[earlier[differs]], axis=1)
    flaws = [
        (Message("has a time at which no quarter of an hour begins"), ~skipped & (starts_s % STEP_S != 0)),
        (Message("has the time of an earlier row, and other values"), differs),
    ]
    for problem, rows in flaws:
        if rows.any():
            raise found.fail(problem, DOWNLOAD, line=lines[int(rows.argmax())])
    return starts_s


def _deliver(
    found: Deliveries, columns: Sequence[_ReportColumn], table: EnergyCurve, starts_s: Ints, created_s: int
) -> None:
    """Add each column to `found` as a series, trimmed to its metering point's first and last value."""
    rows = np.flatnonzero(starts_s >= 0)
    by_point: dict[tuple[str, PointDirection], list[int]] = {}
    for place, each in enumerate(columns):
        by_point.setdefault((each.point, each.direction), []).append(place)
    last_s = starts_s[table.quality.any(axis=1)].max(initial=0)
    for (point, direction), places in by_point.items():
        own = rows[np.flatnonzero(table.quality[:, places][rows].any(axis=1))]
        if not own.size:
            found.findings.warn(Message("%(point)s has no values", point=point), home=point)
            continue
        start_s = int(starts_s[own].min())
        slots = (starts_s[own] - start_s) // STEP_S
        for place in places:
            curve = EnergyCurve(*(np.zeros(slots.max() + 1, each.dtype) for each in table))
            curve.milli_wh[slots], curve.quality[slots] = (
                table.milli_wh[own, place],
                table.quality[own, place],
            )
            column = columns[place]
            stated_s = created_s * (created_s > int(last_s))
            found.add(
                SeriesDelivery(point, direction, column.kind, start_s, curve, stated_s, name=column.name)
            )
