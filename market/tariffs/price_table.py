"""Spot prices from a table. Its cells, times and zones are read as those of meter files are."""

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, timedelta, tzinfo
from decimal import Decimal
from pathlib import Path
from typing import Final

import numpy as np

from market.local_time import Ints, local_time, time_zone
from market.meter_files.columns import Label
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.moments import Moment, NotAMoment, is_day_number, is_moment, is_unix_time
from market.meter_files.tables.numbers import GAPS, NotANumber, Notation, shown_mark
from market.meter_files.tables.table import HEADER_WITHIN_LINES, DataError, Line, NoReadings
from market.meter_files.tables.times import (
    NUMBERED,
    TIME,
    TimeCandidates,
    TimeCells,
    TimeColumns,
    as_step,
    label_in,
    stated_zone,
)
from market.meter_files.tables.zones import ZONE_KEY, civil_times, seasons, zone_in, zone_titles
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.series import (
    COUPLED,
    PER_MWH,
    STEPS_S,
    PriceRow,
    PriceSeries,
    Wanted,
    has_unit,
    other_currency,
    series_of,
    to_nano,
    unit_in,
)
from wattloom.messages import Message, Text, day_and_time, message_of

_HEADER: Final = Message("begin with a line such as start,eur_per_mwh or start,cents_per_kwh")
_TIME: Final = Message("write such as 2026-06-01T13:00+02:00")
_MORE_TIMES: Final = re.compile(r"\b(zone|offset|uhr|utc|cet|mez)\b")
_SMARD: Final = re.compile(r"(original|calculated|berechnete) ?(resolutions|auflosungen)")
"""Matches the end of price headings in SMARD downloads, whose times are German local time."""
_DAY_END: Final = re.compile(r"(?:^|(?<!-)[ T])24:00")
_FOREIGN_ZONE: Final = re.compile(r"(?:^|[(\[])([A-Z]{1,2}[SD]T)(?:$|[)\]/])")
"""An abbreviation such as EST, which means several zones around the world."""


def read_table(file: Path, lines: Sequence[Line], wanted: Wanted) -> PriceSeries:
    """Return the prices of a table; a row without a price leaves a gap.

    Raises
    ------
    NoReadings : it has no header of prices
    DataError : names line, column and remedy
    """
    return _Table(file, lines, wanted).series()


class _Table:
    def __init__(self, file: Path, lines: Sequence[Line], wanted: Wanted) -> None:
        self._file = file
        self._wanted = wanted
        self._doubt: Text = ""  # why a time without an offset cannot be read
        place, first, self._names = _find_header(file, lines)
        self._titles = lines[:place]
        self._line = lines[place][0]
        self._price, self._unit = self._price_column()
        heads = [cells for _, cells in lines[place:first]]  # they recur where files were joined
        self._rows = self._of_auction(self._whole([line for line in lines[first:] if line[1] not in heads]))

    def series(self) -> PriceSeries:
        if not self._rows:
            return {}
        by_column = zip(*(cells for _, cells in self._rows), strict=False)
        samples = [list(filter(None, dict.fromkeys(column))) for column in by_column]
        self._require_currency()
        columns = self._time_columns(samples)
        zone = self._zone(columns, samples)
        times = TimeCells(columns, self._names, samples, None, zone)
        notation = Notation(shown_mark(samples[self._price]) or ("." if self._unit > PER_MWH else None))
        starts, lengths_s, prices = zip(*self._cells(columns, times, notation), strict=True)
        self._require_cents(prices)
        rows = []
        for (line, _), start, start_s, length_s, price in zip(
            self._rows, starts, self._starts_s(starts, zone), lengths_s, prices, strict=True
        ):
            if start_s is not None:
                rows.append(
                    PriceRow(
                        line,
                        start_s,
                        length_s if length_s is None else _step_s(start_s, length_s, zone),
                        price,
                    )
                )
            elif price is not None:  # ENTSO-E's older downloads have an empty row for the skipped hour
                problem = Message(
                    "the clocks of %(zone)s skip %(time)s",
                    zone=zone,
                    time=day_and_time(local_time(start.clock_s, UTC)),
                )
                raise self._fail(line, columns.start[-1], problem, _TIME)
        has_days = len(set(seasons(zone))) > 1  # exchanges' days are local ones
        return series_of(self._file, rows, zone if has_days else self._wanted.zone)

    def _fail(self, line: int, column: int | None, problem: Text, remedy: Text) -> DataError:
        name = None if column is None else self._names[column]
        return DataError(file=self._file, line=line, column=name, problem=problem, remedy=remedy)

    def _price_column(self) -> tuple[int, int]:
        found = [at for at, name in enumerate(self._names) if has_unit(name)]
        found = [at for at in found if "intraday" not in self._names[at].lower()] or found
        if len(found) > 1:
            problem = Message("has %(count)s columns of prices", count=len(found))
            raise self._fail(self._line, None, problem, Message("keep that of your bidding zone"))
        currency = self._wanted.currency
        try:
            return found[0], unit_in(self._names[found[0]], currency)
        except ValueError as error:
            raise self._fail(self._line, found[0], message_of(error), _convert_to(currency)) from error

    def _require_cents(self, prices: Sequence[int | None]) -> None:
        """Refuse a column of cents that probably has euros. An exchange states such low prices per MWh."""
        highest = max(abs(price or 0) for price in prices)
        if self._unit == CENT_PER_KWH and 0 < highest < CENT_PER_KWH:
            remedy = Message(
                "write eur_per_kwh in the header if they are euros, and otherwise state them per MWh"
            )
            raise self._fail(self._line, self._price, Message("has only prices below one cent"), remedy)

    def _require_currency(self) -> None:
        """Refuse a row whose own cell names another currency than the header does."""
        currency = self._wanted.currency
        for column in (at for at, name in enumerate(self._names) if fold(name) == "currency"):
            for line, cells in self._rows:
                if re.fullmatch("[A-Z]{3}", cells[column]) and cells[column] != currency:
                    problem = other_currency(cells[column], currency)
                    raise self._fail(line, column, problem, _convert_to(currency))

    def _whole(self, rows: list[Line]) -> list[Line]:
        """Check that no row has too few or too many cells; a remark at the header's end is allowed."""
        width = len(self._names)
        least = min(width, max(self._price + 1, max((len(cells) for _, cells in rows), default=0)))
        for line, cells in rows:
            if len(cells) < least or any(cells[width:]):
                problem = Message(
                    "has %(count)s cells where the header has %(width)s", count=len(cells), width=width
                )
                remedy = Message(
                    "give every row one cell per column, and write decimals with a point between commas"
                )
                raise self._fail(line, None, problem, remedy)
        self._names = self._names[:least] if rows else self._names
        return rows

    def _of_auction(self, rows: list[Line]) -> list[Line]:
        """Return the rows of the wanted auction; rows marked `Without Sequence` count as auction 1."""
        column = next((at for at, name in enumerate(self._names) if fold(name) == "sequence"), None)
        if column is None:
            return rows
        numbers = {
            text: found[1]
            for text in {cells[column] for _, cells in rows}
            if (found := re.search(r"sequence (\d)$", text.lower()))
        }
        wanted = str(self._wanted.sequence)
        return [row for row in rows if not numbers or numbers.get(row[1][column], str(COUPLED)) == wanted]

    def _time_columns(self, samples: Sequence[Sequence[str]]) -> TimeColumns:
        names = self._names
        free = [at for at, name in enumerate(names) if samples[at] and _names_time(name)]
        named = [at for at, name in enumerate(names) if _names_start(name)]
        # A price's time is its start, but a column that says so goes first.
        said = {at: label for at in free if (label := label_in(names[at]))}
        tries = [dict.fromkeys(named, Label.START) | said, said]
        is_said = any(label_in(names[at]) is Label.START for at in named)
        candidates = [
            TimeCandidates(names, samples, free, labels) for labels in tries[:: -1 if is_said else 1]
        ]
        for candidate in candidates:
            candidate.moments.sort()  # a later column may say when the price was published
        found = candidates[0].choose() or candidates[1].choose()
        remedy = Message("give the start of each interval, with its time of day")
        if found is None and candidates[0].dates:
            raise self._fail(self._line, candidates[0].dates[0], Message("has days without times"), remedy)
        if found is None:
            return TimeColumns(tuple(named[:1]) or (0,))  # reading its cells shows what is wrong
        unused = [at for at in named if at in candidates[0].dates and at not in found.start]
        if len(self._rows) == 1 and unused:
            raise self._fail(self._line, unused[0], Message("has days without times"), remedy)
        closes_days = not is_said and not found.end and any(map(_DAY_END.search, samples[found.start[-1]]))
        if found.label is Label.END or closes_days:
            raise self._fail(self._line, found.start[-1], Message("holds the ends of intervals"), remedy)
        return found

    def _zone(self, columns: TimeColumns, samples: Sequence[Sequence[str]]) -> tzinfo:
        """Return the zone of times without an offset: the one that the file states, or else the tariff's."""
        own = self._wanted.zone
        titles = [text for _, text in zone_titles(self._titles)]
        found = stated_zone(columns, self._names, samples) or next(
            ((text, said) for text in titles if (said := zone_in(text))), None
        )
        if found is None and _SMARD.search(fold(self._names[self._price])):
            return time_zone("Europe/Berlin")
        if found is None:
            texts = [*titles, *(self._names[at] for at in columns.start)]
            texts += [
                samples[at][0]
                for at, name in enumerate(self._names)
                if ZONE_KEY.search(fold(name)) and samples[at]
            ]
            known = {
                local_time(at_s, own).tzname() for at_s in (1_735_732_800, 1_751_371_200)
            }  # of both seasons
            foreign = {name for text in texts for name in _FOREIGN_ZONE.findall(text)} - known
            self._doubt = Message("the time zone %(zone)s is unknown", zone=min(foreign)) if foreign else ""
            return own
        text, stated = found
        zone = time_zone(stated.name)
        if stated.is_whole or not stated.is_fixed:  # exchanges write CET for what the clocks show
            return zone
        if min(seasons(own)) != min(seasons(zone)):
            self._doubt = Message("the time zone %(zone)s leaves summer time open", zone=repr(text))
        return own

    def _cells(
        self, columns: TimeColumns, times: TimeCells, notation: Notation
    ) -> Iterator[tuple[Moment, int | None, int | None]]:
        """Yield start, stated length and price of each row."""
        for line, cells in self._rows:
            column = columns.start[-1]
            texts = [cells[at] for at in times.places]
            try:
                start = times.start(texts)
                if self._doubt and start.offset_s is None:
                    raise NotAMoment(self._doubt)
                column = (*columns.start, *columns.end)[-1]
                length_s = times.length_s(start, texts)
                column, text = self._price, cells[self._price]
                price = (
                    None if text.lower() in GAPS else to_nano(Decimal(repr(notation.read(text))), self._unit)
                )
            except ValueError as error:
                remedy = (
                    Message("write such as -12.5")
                    if isinstance(error, NotANumber)
                    else Message("check the unit in the header")
                )
                raise self._fail(
                    line, column, message_of(error), _TIME if isinstance(error, NotAMoment) else remedy
                ) from error
            yield start, length_s, price

    def _starts_s(self, starts: Sequence[Moment], zone: tzinfo) -> list[int | None]:
        """Return Unix seconds; None for a local time that the clocks skip."""
        clock_s = np.array([each.clock_s for each in starts if each.offset_s is None], dtype=np.int64)
        local: Iterator[int | None] = iter(())
        if clock_s.size:
            self._require_no_summer_time(clock_s, zone)
            at_s, skipped = (each.tolist() for each in civil_times(clock_s, zone))
            local = (None if is_skipped else each for each, is_skipped in zip(at_s, skipped, strict=True))
        return [next(local) if each.offset_s is None else each.clock_s - each.offset_s for each in starts]

    def _require_no_summer_time(self, clock_s: Ints, zone: tzinfo) -> None:
        """Refuse a file that states a fixed UTC offset but whose rows skip the summer time hour.

        Some portals label local times with the offset that applied on the day of the download.
        """
        own = self._wanted.zone
        if len(set(seasons(zone))) > 1 or zone.utcoffset(None) not in seasons(own):
            return
        hours = np.unique(clock_s // 3_600)
        missing_s = (hours[:-1][np.diff(hours) == 2] + 1) * 3_600
        if missing_s.size and civil_times(missing_s, own).skipped.any():
            problem = Message(
                "states the time zone %(zone)s, but its rows skip the hour that summer time skips", zone=zone
            )
            raise self._fail(self._line, None, problem, Message("name %(zone)s in the header", zone=own))


def _convert_to(currency: str) -> Message:
    return Message("convert the prices to %(currency)s", currency=currency)


def _names_time(name: str) -> bool:
    """Tell whether a column is named as a time, a part of one, or its zone."""
    words = fold(name)
    is_named = label_in(name) or any(each.search(words) for each in (TIME, NUMBERED, ZONE_KEY, _MORE_TIMES))
    return bool(is_named) and not has_unit(name)


def _names_start(name: str) -> bool:
    return (
        not has_unit(name)
        and label_in(name) is not Label.END
        and bool(TIME.search(fold(name)) or label_in(name))
    )


def _find_header(file: Path, lines: Sequence[Line]) -> tuple[int, int, list[str]]:
    """Return the header's index, the first data row's index, and the column names with their units."""
    found = []
    for place, (_, names) in enumerate(lines[:HEADER_WITHIN_LINES]):
        if not any(map(_names_start, names)) or _is_dated(lines[place]):
            continue
        below = lines[place + 1][1] if place + 1 < len(lines) else []
        if any(map(has_unit, names)):
            found.append((place, place + 1, names))
        elif len(below) == len(names) and not below[0] and any(map(has_unit, below)):
            found.append(
                (place, place + 2, [" ".join(each).strip() for each in zip(names, below, strict=True)])
            )
    if not found:
        raise NoReadings(
            file=file, problem=Message("has no header with a start and the unit of a price"), remedy=_HEADER
        )
    # A title may look like a header, but no row follows it.
    return next((each for each in found if each[1] < len(lines) and _is_dated(lines[each[1]])), found[0])


def _is_dated(line: Line) -> bool:
    return any(is_moment(cell) or is_unix_time(cell) or is_day_number(cell) for cell in line[1])


def _step_s(start_s: int, length_s: int, zone: tzinfo) -> int:
    """Return a row's duration, allowing for a clock change at its end; -1 if it is not in `STEPS_S`."""
    if step_s := as_step(length_s, STEPS_S):
        return step_s
    before, after = (local_time(start_s + later_s, zone).utcoffset() or timedelta() for later_s in (0, 3_600))
    return as_step(length_s - int((after - before).total_seconds()), STEPS_S) or -1
