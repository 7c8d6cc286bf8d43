"""A series of spot prices, and how one is read from a CSV file.

A series has a price for each quarter hour, in nano per Wh: an hour's price stands in it four times.
"""

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta, tzinfo
from decimal import ROUND_HALF_UP, Decimal
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from market.data.tables.moments import Moment, NotAMoment, read_moment, split_range
from market.data.tables.numbers import GAPS, NotANumber, Notation, shown_mark
from market.data.tables.table import HEADER_WITHIN_LINES, DataError, Line, read_lines
from market.local_time import local_time
from market.tariffs.charges import CENT_PER_KWH, HIGHEST_CENTS
from market.tariffs.spot import QUARTER_S

STEPS_S: Final = (900, 1_800, 3_600)

PriceSeries = dict[int, int]
"""Nano per Wh, by the Unix second at which the quarter hour begins."""

PER_MWH: Final = 1_000
"""A price of 1 currency unit per MWh, in nano per Wh."""

_UNIT: Final = re.compile(r"(?:(?<![a-z])(cents?|ct|[a-z]{3})|([€£$]))[ _]?(?:/|per)[ _]?([mk])wh")
_SIGNS: Final = {"€": "EUR", "£": "GBP"}
_START: Final = re.compile(
    r"(?<![a-z])(start|begin|from|time|timestamp|date|datetime|mtu|von|datum)(?![a-z])"
)
_END: Final = re.compile(r"(?<![a-z])(end|until|to|bis)(?![a-z])")
_HEADER: Final = "begin with a line such as start,eur_per_mwh or start,cents_per_kwh"


class _Columns(NamedTuple):
    """The time and price columns of a table; `unit` converts its prices to nano per Wh."""

    header: list[str]
    start: int
    end: int | None
    price: int
    unit: int


class _Row(NamedTuple):
    line: int
    start_s: int
    length_s: int | None
    nano_per_wh: int | None


def to_nano(price: Decimal, unit: int) -> int:
    """Convert a price to nano per Wh, rounding half away from zero; raise `ValueError` beyond the limit."""
    if not price.is_finite() or price.copy_abs() > HIGHEST_CENTS * CENT_PER_KWH // unit:
        raise ValueError(f"{price} is beyond {HIGHEST_CENTS} cents per kWh")
    return int((price * unit).to_integral_value(ROUND_HALF_UP))


def put(series: PriceSeries, start_s: int, end_s: int, nano_per_wh: int) -> None:
    """Set the price of a time range; raise `ValueError` if part of it already has a different price."""
    for at_s in range(start_s, end_s, QUARTER_S):
        if series.setdefault(at_s, nano_per_wh) != nano_per_wh:
            raise ValueError(f"gives a second price for {local_time(at_s, UTC):%Y-%m-%d %H:%M} UTC")


def read_csv(file: Path, text: str, *, zone: tzinfo, currency: str) -> PriceSeries:
    """Return the prices of a table; times without an offset are in `zone`, or UTC if the header says so.

    A row without an end lasts as long as the shortest step between the rows of its day. A row without a price
    leaves a gap.

    Raises
    ------
    DataError : names line, column and remedy
    """
    lines = list(read_lines(file, text))
    first, columns = _find_header(file, lines, currency)
    for line, cells in lines[first:]:
        if len(cells) < len(columns.header) or any(cells[len(columns.header) :]):
            problem = f"has {len(cells)} cells where the header has {len(columns.header)}"
            remedy = "give every row one cell per column, and write decimals with a point between commas"
            raise DataError(file=file, line=line, problem=problem, remedy=remedy)
    clock = (
        UTC if re.search(r"\b(utc|gmt)\b", columns.header[columns.start].lower().replace("_", " ")) else zone
    )
    rows = list(_rows(file, columns, lines[first:], clock))
    steps_s, series = _steps_s(rows, zone), PriceSeries()
    for line, start_s, length_s, price in rows:
        lasts_s = length_s or steps_s.get(local_time(start_s, zone).toordinal(), QUARTER_S)
        if lasts_s not in STEPS_S or start_s % QUARTER_S:
            problem = "is not an interval of 15, 30 or 60 minutes that begins at a quarter hour"
            raise DataError(file=file, line=line, problem=problem, remedy="give a row for each interval")
        try:
            if price is not None:
                put(series, start_s, start_s + lasts_s, price)
        except ValueError as error:
            raise DataError(file=file, line=line, problem=str(error), remedy="leave one") from error
    return series


def _find_header(file: Path, lines: Sequence[Line], currency: str) -> tuple[int, _Columns]:
    """Return how many lines go before the rows, and their columns."""
    for count, (line, header) in enumerate(lines[:HEADER_WITHIN_LINES], start=1):
        names = [name.lower() for name in header]
        units = {at: found for at, name in enumerate(names) if (found := _UNIT.search(name))}
        times = [at for at in range(len(names)) if at not in units]
        ends = [at for at in times if _END.search(names[at])]
        starts = [at for at in times if _START.search(names[at]) and at not in ends]
        if not units or not starts:
            continue
        if len(units) > 1:
            problem = f"has {len(units)} columns of prices"
            raise DataError(file=file, line=line, problem=problem, remedy="keep that of your bidding zone")
        [(price, unit)] = units.items()
        money = _SIGNS.get(unit[2], currency) if unit[2] else unit[1].upper()
        in_cents = money in ("CT", "CENT", "CENTS")
        if not in_cents and money != currency:
            problem, remedy = f"is in {money}, the tariff in {currency}", f"convert the prices to {currency}"
            raise DataError(file=file, line=line, column=header[price], problem=problem, remedy=remedy)
        nano = PER_MWH * (1_000 if unit[3] == "k" else 1) // (100 if in_cents else 1)
        return count, _Columns(header, starts[0], ends[0] if ends else None, price, nano)
    raise DataError(file=file, problem="has no header with a start and the unit of a price", remedy=_HEADER)


def _rows(file: Path, columns: _Columns, lines: Sequence[Line], zone: tzinfo) -> Iterator[_Row]:
    mark = shown_mark(cells[columns.price] for _, cells in lines)
    notation = Notation(mark or ("." if columns.unit > PER_MWH else None))  # no kWh costs thousands
    seen: set[Moment] = set()
    for line, cells in lines:
        column = columns.start
        try:
            first, last = split_range(cells[column])  # ENTSO-E's web site has both in one cell
            start = read_moment(first, None)
            start_s = _unix_s(start, zone, again=start in seen)
            seen.add(start)
            if columns.end is not None:
                column, last = columns.end, cells[columns.end]
            length_s = _length_s(start_s, read_moment(last, None), zone) if last else None
            column = columns.price
            text = cells[column]
            is_gap = text.lower() in GAPS
            price = None if is_gap else to_nano(Decimal(repr(notation.read(text))), columns.unit)
        except ValueError as error:
            remedy = "check the unit in the header"
            if isinstance(error, NotAMoment | NotANumber):
                remedy = "write such as " + ("-12.5" if column == columns.price else "2026-06-01T13:00+02:00")
            raise DataError(
                file=file, line=line, column=columns.header[column], problem=str(error), remedy=remedy
            ) from error
        yield _Row(line, start_s, length_s, price)


def _unix_s(moment: Moment, zone: tzinfo, *, again: bool) -> int:
    """Convert a time to Unix seconds; `again` selects the second occurrence of a repeated hour."""
    if moment.offset_s is not None:
        return moment.clock_s - moment.offset_s
    shown = datetime.fromtimestamp(moment.clock_s, UTC).replace(tzinfo=None)
    at_s = int(shown.replace(tzinfo=zone, fold=int(again)).timestamp())
    if local_time(at_s, zone).replace(tzinfo=None) != shown:
        raise NotAMoment(f"the clocks of {zone} skip {shown:%Y-%m-%d %H:%M}")
    return at_s


def _length_s(start_s: int, end: Moment, zone: tzinfo) -> int:
    """Return a row's duration, s; at a clock change, its end may be given in the old or the new offset."""
    if end.offset_s is not None:
        return end.clock_s - end.offset_s - start_s
    offsets = (local_time(start_s + later_s, zone).utcoffset() or timedelta() for later_s in (0, 3_600))
    lengths_s = [end.clock_s - int(offset.total_seconds()) - start_s for offset in offsets]
    return next((each for each in lengths_s if each in STEPS_S), -1)


def _steps_s(rows: Sequence[_Row], zone: tzinfo) -> dict[int, int]:
    """Return the shortest step on each local day: exchanges went over to quarter hours at a midnight."""
    days = ((local_time(start_s, zone).toordinal(), start_s) for start_s in {row.start_s for row in rows})
    steps_s: dict[int, int] = {}
    for (day, start_s), (next_day, next_s) in pairwise(sorted(days)):
        if day == next_day:
            steps_s[day] = min(steps_s.get(day, 3_600), next_s - start_s)
    return steps_s
