"""What a file of meters or weather says, cell by cell: each series as written, before its times are placed.

Tables with a row for each time are read by `meter_tables`, files of other shapes by `file_formats`.
"""

import shlex
from array import array
from collections.abc import MutableSequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from market.data.columns import Channel, Label, Unit, Value
from market.data.moments import DateOrder, Moment, NotAMoment, UnknownOrder, read_moment
from market.data.numbers import GAPS, NotANumber, Notation
from market.data.publishers import Publisher
from market.data.quality import Quality
from market.data.table import DataError, Unclear


@dataclass(frozen=True, slots=True, kw_only=True)
class Answers:
    """What a person adds to a file that leaves it open; None: the file says it.

    Attributes
    ----------
    time_zone : whose clock its times show, such as Europe/Berlin
    label : which end of each interval a time names
    unit : of the values whose unit it does not name
    dates : the order of dates such as 05/01/2026
    counter : columns of a running total, read at their times
    """

    time_zone: str | None = None
    label: Label | None = None
    unit: Unit | None = None
    dates: DateOrder | None = None
    counter: tuple[str, ...] = ()

    def options(self) -> list[str]:
        """Return the options that say the same on a command line."""
        one = {"time-zone": self.time_zone, "label": self.label, "unit": self.unit, "dates": self.dates}
        said = [(name, value) for name, value in one.items() if value is not None]
        return [f"--{name}={value}" for name, value in (*said, *(("counter", each) for each in self.counter))]


@dataclass(slots=True)
class Written:
    """One series of a file: a column, or the rows of one home and register in it.

    Attributes
    ----------
    clock_s, offset_s, values, lines, qualities : of each cell; a gap is not a number
    """

    home: str
    channel: Channel
    register: str
    column: str
    unit: Unit | None
    counter: bool
    clock_s: MutableSequence[int] = field(default_factory=lambda: array("q"))
    offset_s: list[int | None] = field(default_factory=list)
    values: MutableSequence[float] = field(default_factory=lambda: array("d"))
    lines: MutableSequence[int] = field(default_factory=lambda: array("q"))
    qualities: MutableSequence[int] = field(default_factory=lambda: array("b"))


class Recording:
    """All series of a file, and what it says about all of them together.

    Attributes
    ----------
    zone : the time zone of times without an offset, None if nothing says it
    label : the end of an interval that a time names, None if nothing says it
    sums_repeated_hour : whether the hour that a clock repeats stands there once, with the energy of both
    faults : the first of each home whose values cannot be used; None: the first fault ends the reading
    """

    def __init__(
        self, file: Path, answers: Answers, *, days: range | None = None, leave_out_faults: bool = False
    ) -> None:
        self.file, self.answers = file, answers
        self.faults: dict[str, DataError] | None = {} if leave_out_faults else None
        self.zone, self.label, self.sums_repeated_hour = answers.time_zone, answers.label, False
        self.notation = Notation(None)
        self.series: dict[tuple[str, Channel, str], Written] = {}
        self._days = days

    def follow(self, publisher: Publisher) -> None:
        """Take from a publisher what no person has answered."""
        self.zone, self.label = self.zone or publisher.zone, self.label or publisher.label
        self.sums_repeated_hour = publisher.sums_repeated_hour
        self.answers = replace(
            self.answers,
            unit=self.answers.unit or publisher.unit,
            dates=self.answers.dates or publisher.order,
        )

    def wants(self, moment: Moment) -> bool:
        """Tell whether a moment may belong to the days that are read, whatever its clock and label."""
        return self._days is None or moment.clock_s // 86_400 in self._days

    def fail(self, line: int | None, column: str | None, problem: str, remedy: str) -> DataError:
        """Return the error that a cell deserves."""
        return DataError(file=self.file, line=line, column=column, problem=problem, remedy=remedy)

    def ask(self, line: int | None, column: str | None, problem: str, option: str) -> Unclear:
        """Return the error for what only a person can say, with the option that says it."""
        said = shlex.join([str(self.file), *self.answers.options()])
        remedy = f"say it: wattloom readings convert {said} {option}"
        return Unclear(file=self.file, line=line, column=column, problem=problem, remedy=remedy)

    def moment(self, line: int, column: str, text: str) -> Moment:
        """Return the moment that a cell names; raise `DataError`."""
        try:
            return read_moment(text, self.answers.dates)
        except UnknownOrder as failure:
            raise self.ask(line, column, str(failure), "--dates day-first") from None
        except NotAMoment as failure:
            remedy = "write a date and time such as 2012-11-05 13:30"
            raise self.fail(line, column, str(failure) if text else "is blank", remedy) from None

    def number(self, line: int, column: str, cell: str) -> float:
        """Return a cell's number, not a number for a gap; raise `DataError`."""
        try:
            return self.notation.read(cell)
        except NotANumber as failure:
            if cell.lower() in GAPS:
                return float("nan")
            raise self.fail(line, column, str(failure), "write a plain decimal such as 0.25") from None

    def leave_out(self, home: str, fault: DataError) -> None:
        """Go on without a home; raise its fault if it ends the reading."""
        if self.faults is None:
            raise fault
        self.faults.setdefault(home, fault)

    def add(
        self,
        line: int,
        value: Value,
        moment: Moment,
        cell: str,
        *,
        home: str = "",
        register: str = "",
        quality: Quality = Quality.MEASURED,
    ) -> None:
        """Add one cell to its series."""
        home = home or value.home or self.file.name.split(".")[0]
        try:
            self._add(line, value, moment, cell, home, register, quality)
        except DataError as fault:
            self.leave_out(home, fault)

    def _add(
        self, line: int, value: Value, moment: Moment, cell: str, home: str, register: str, quality: Quality
    ) -> None:
        channel, energy = value.channel or Channel.LOAD, self.number(line, value.name, cell)
        series = self.series.get((home, channel, register))
        unit = value.unit or self.answers.unit
        if series is None:
            counter = value.counter or value.name in self.answers.counter
            series = Written(home, channel, register, value.name, unit, counter)
            self.series[home, channel, register] = series
        elif unit is not series.unit:
            problem = f"is in {unit} where the rows before are in {series.unit}"
            raise self.fail(line, value.name, problem, "give each home's values in one unit")
        series.clock_s.append(moment.clock_s)
        series.offset_s.append(moment.offset_s)
        series.values.append(energy)
        series.lines.append(line)
        series.qualities.append(quality)
