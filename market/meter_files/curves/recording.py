"""The raw content of a meter or weather file: each series as written, before its times are resolved.

`meter_table` reads tables; `standards` reads NEM12, Green Button and MSCONS.
"""

import shlex
from array import array
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import tzinfo
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

import numpy as np
import numpy.typing as npt

from market.meter_files.columns import Channel, Clock, FlowDirection, Label, Unit, Value
from market.meter_files.curves.quality import Quality
from market.meter_files.findings import FileFindings, options_in
from market.meter_files.meter_table.layouts import OPEN, Layout, UnknownMeaning, read_meaning
from market.meter_files.meter_table.vocabulary import Name
from market.meter_files.splits.series_choice import SeriesDelivery
from market.meter_files.tables.moments import DateOrder, Moment, NotAMoment, UnknownOrder, read_moment
from market.meter_files.tables.numbers import GAPS, NotANumber, Notation
from market.meter_files.tables.table import DataError, TooLarge, Unclear
from wattloom import DAY_S
from wattloom.messages import Message, Text, figure, joined, message_of

ErrorT = TypeVar("ErrorT", bound=DataError)

NO_OFFSET = 1 << 30
"""Marks a timestamp that has no UTC offset."""
MAX_VALUES = 25_000_000
"""Most values that are read from one file; each takes about 30 bytes."""
ROWS_PER_SERIES = 120
"""A table's rows are buffered until there are about this many per home, so that appending them is cheap."""
HOME_COLUMNS = Message("%(option)s if the columns are named after meters or homes", option="--home-columns")
NET_DIRECTION = "--direction net"


def read_options(name: str, *meanings: str) -> list[str]:
    """Return a `--read NAME=MEANING` option for each meaning."""
    return [f"--read {shlex.quote(f'{name}={meaning}')}" for meaning in meanings]


@dataclass(frozen=True, slots=True, kw_only=True)
class Answers:
    """The user's answers to questions about an ambiguous file; None means the file must state the value.

    Attributes
    ----------
    time_zone : of its timestamps, such as Europe/Berlin
    label : which end of each interval a time names
    unit : of the values whose unit it does not name
    dates : the order of dates such as 05/01/2026
    counter : columns of a running total, read at their times
    layouts : layout files, or folders of them; each is used for the files whose header it fits
    direction : of the values whose direction it does not name
    meanings : `NAME=MEANING` for columns and kinds of rows, as in a layout file
    home_columns : whether each column of energy is a home
    part : the only sheet, or member of a zip file, to read
    clock : what holds if the times do not change as their time zone does
    """

    time_zone: str | None = None
    label: Label | None = None
    unit: Unit | None = None
    dates: DateOrder | None = None
    counter: tuple[str, ...] = ()
    layouts: tuple[Path, ...] = ()
    direction: FlowDirection | None = None
    meanings: tuple[str, ...] = ()
    home_columns: bool = False
    part: str | None = None
    clock: Clock | None = None

    def options(self) -> list[str]:
        """Return the equivalent command-line options."""
        one = {"time-zone": self.time_zone, "label": self.label, "unit": self.unit, "dates": self.dates}
        one |= {"direction": self.direction, "part": self.part, "clock": self.clock}
        many = {"counter": self.counter, "layout": self.layouts, "read": self.meanings}
        said = [f"--{name}={value}" for name, value in one.items() if value is not None]
        said += [f"--{name}={value}" for name, values in many.items() for value in values]
        return said + ["--home-columns"] * self.home_columns


class JoinedPart(NamedTuple):
    """A file, or a member of a zip file, that continues a table after so many lines."""

    lines_before: int
    file: Path
    name: str


@dataclass(slots=True)
class RawSeries:
    """One series of a file: a column, or the rows of one home and register in it.

    Attributes
    ----------
    length_s : of its intervals, where the file states it; else 0
    part : the sheet or the member of a zip file in which it begins
    alternates : whether it is a tariff's register, which may be blank while another one counts
    name, kind, subject : what its column and rows say, its rows' kind, and its name in the findings
    home_answer : the name under which `--read` can give its whole home a direction; empty if it cannot
    fault : the error of its first non-numeric cell; raised only if the series is used
    clock_s, offset_s, values, lines, qualities : of each cell; a gap is NaN
    """

    home: str
    channel: Channel
    register: str
    column: str
    unit: Unit | None
    counter: bool
    length_s: int = 0
    part: str = ""
    alternates: bool = False
    name: Name | None = None
    kind: str = ""
    subject: Text = ""
    home_answer: str = ""
    fault: DataError | None = None
    clock_s: "array[int]" = field(default_factory=lambda: array("q"))
    offset_s: "array[int]" = field(default_factory=lambda: array("i"))
    values: "array[float]" = field(default_factory=lambda: array("d"))
    lines: "array[int]" = field(default_factory=lambda: array("i"))
    qualities: "array[int]" = field(default_factory=lambda: array("b"))

    @property
    def label(self) -> str:
        """The name of its kind of row or its column, as `--read` takes it."""
        return self.kind or self.column

    @property
    def is_answered(self) -> bool:
        """Whether the user has given its direction, with an option or a layout file."""
        return self.name is not None and self.name.answered

    @property
    def cells(self) -> "tuple[array[Any], ...]":
        """The local times, UTC offsets, values, lines and qualities."""
        return self.clock_s, self.offset_s, self.values, self.lines, self.qualities

    def extend(self, *columns: npt.ArrayLike) -> None:
        """Append local times, UTC offsets, values, lines and qualities; a scalar applies to all cells."""
        count = np.size(columns[0])
        for store, column in zip(self.cells, columns, strict=True):
            cells = np.asarray(column, dtype=store.typecode)
            store.frombytes(cells.tobytes() if cells.ndim else cells.tobytes() * count)

    def where(self, is_kept: npt.NDArray[np.bool_]) -> "RawSeries":
        """Return the same series with some of its cells."""
        kept = self.emptied()
        kept.extend(*(np.asarray(column)[is_kept] for column in self.cells))
        return kept

    def emptied(self) -> "RawSeries":
        """Return the same series without its cells."""
        return replace(
            self,
            clock_s=array("q"),
            offset_s=array("i"),
            values=array("d"),
            lines=array("i"),
            qualities=array("b"),
        )


class Recording:
    """The state of reading one file: its raw series, and the settings that apply to all of them.

    Attributes
    ----------
    given, answers : the user's answers; the same, completed from the layout and the cells
    zone : the time zone of times without an offset, None if nothing says it
    label : the end of an interval that a time names, None if nothing says it
    sums_repeated_hour : whether the hour that a clock repeats stands there once, with the energy of both
    faults : the first error of each skipped home; None: errors are raised instead
    findings : what was understood, ignored and asked, and the warnings
    questions : what must be answered before any value counts
    meanings, used_meanings : the user's `--read` options, and those that matched the file
    used_direction : whether the direction that a person gave was needed
    has_own_layout : whether the table is read by a layout file of the user
    possible_kinds : the ignored columns that might name the direction of each row
    ignored_names : the columns and kinds of rows that the user has said to ignore
    may_have_home_columns : whether `--home-columns` is not given, and would find several homes
    is_one_of_several : whether the command applies its options to other files too, as `market assess` does
    expected_zone : the time zone in which the homes probably are, such as that of their tariff
    chooses_homes : whether `wants_home` can be false
    states_connections : whether a table has a column of connection limits, as `convert` writes
    extent : the first and the last time in a table, also outside of the days that are read
    weather : whether temperature and wind are read, in place of energy
    part : the sheet or the member of a zip file that is being read
    joined : the parts of each table, by the name of its first one. Its lines count on through all of them
    default_home : the home of values that name none
    specified : homes whose units and directions a specification fixes, so that nothing is guessed of them
    corrected_s : of an MSCONS meter, the starts of the intervals that its sender marks as corrections
    messages : of a meter, the measured series of messages that state their time of creation
    created_s : of a meter, the newest such time, also if other messages of it state none
    """

    def __init__(
        self,
        file: Path,
        answers: Answers,
        *,
        days: range | None = None,
        leave_out_faults: bool = False,
        weather: bool = False,
    ) -> None:
        self.file = file
        self.answers = answers
        self.given = answers
        self.faults: dict[str, DataError] | None = {} if leave_out_faults else None
        self.keeps_high_power = False
        self.zone = answers.time_zone
        self.label = answers.label
        self.sums_repeated_hour = False
        self.notation = Notation(None)
        self.series: dict[tuple[str, Channel, str, int], RawSeries] = {}
        self.findings = FileFindings()
        self.part = ""
        self.joined = dict[str, list[JoinedPart]]()
        self.default_home = file.name.split(".")[0]
        self.specified = set[str]()
        self.corrected_s = dict[str, set[int]]()
        self.weather = weather
        self.questions = list[Unclear]()
        self.extent = tuple[Moment, ...]()
        self.meanings = dict(map(self._meaning, answers.meanings))
        self.used_meanings = set[str]()
        self.used_direction = False
        self.has_own_layout = False
        self.possible_kinds = list[str]()
        self.ignored_names = dict[str, None]()
        self.may_have_home_columns = False
        self.is_one_of_several = False
        self.expected_zone: tzinfo | None = None
        self.chooses_homes = False
        self.states_connections = False
        self.messages: dict[str, list[SeriesDelivery]] = {}
        self.created_s: dict[str, int] = {}
        self._count = 0
        self._days = days

    def _meaning(self, given: str) -> tuple[str, str]:
        name, _, said = given.rpartition("=")
        try:
            read_meaning(said if name else "")
        except UnknownMeaning as failure:
            remedy = message_of(failure) if name else Message("write NAME=MEANING, such as Feed=generation")
            problem = Message("--read %(meaning)s cannot be used", meaning=given)
            raise self.fail(None, None, problem, remedy) from None
        return name, said

    def follow(self, layout: Layout) -> None:
        """Apply a layout's settings where the user has given none."""
        self.zone, self.label = self.zone or layout.time_zone, self.label or layout.label
        self.sums_repeated_hour = layout.sums_repeated_hour
        self.findings.layout = layout.name or self.findings.layout
        self.answers = replace(
            self.answers,
            unit=self.answers.unit or layout.unit,
            dates=self.answers.dates or layout.dates,
            direction=self.answers.direction or layout.direction,
            clock=self.answers.clock or layout.clock,
        )

    def wanted(self, clock_s: npt.NDArray[np.int64]) -> npt.NDArray[np.bool_] | bool:
        """Tell for each timestamp whether it may fall in the requested days; True if all days are read."""
        days = self._days
        return days is None or (clock_s >= days.start * DAY_S) & (clock_s < days.stop * DAY_S)

    def wants(self, moment: Moment) -> bool:
        """Tell whether a timestamp may fall in the requested days, in any time zone and with either label."""
        return self._days is None or moment.clock_s // DAY_S in self._days

    def wants_home(self, home: str) -> bool:  # noqa: ARG002 - for subclasses
        """Tell whether a home's values are needed. A subclass notes the others as left out."""
        return True

    def part_of(self, line: int | None) -> JoinedPart:
        """Return the file and the part that have a line of the table that is being read."""
        parts = self.joined.get(self.part or next(iter(self.joined), ""), ())
        later = bisect_left(parts, line or 0, key=lambda part: part.lines_before)
        return parts[later - 1] if later > 1 else JoinedPart(0, self.file, self.part)

    def line_name(self, line: int | None) -> Message:
        """Return words such as `line 5`, with the name of its part if that is not the table's first."""
        lines_before, _, name = self.part_of(line)
        if line and lines_before:
            return Message("line %(line)s of %(part)s", line=line - lines_before, part=name)
        return Message("line %(line)s", line=line)

    def fail(self, line: int | None, column: str | None, problem: Text, remedy: Text) -> DataError:
        """Return a `DataError` for a cell of this file."""
        return self.error(DataError, line, column, problem, remedy)

    def error(
        self, kind: type[ErrorT], line: int | None, column: str | None, problem: Text, remedy: Text
    ) -> ErrorT:
        """Return an error of some kind for a cell of this file."""
        lines_before, file, part = self.part_of(line)
        own_line = line and line - lines_before
        return kind(file=file, part=part, line=own_line, column=column, problem=problem, remedy=remedy)

    def ask(
        self, line: int | None, column: str | None, problem: Text, option: str | Sequence[Text]
    ) -> Unclear:
        """Return an `Unclear` error that names the option with which the user can answer it.

        With several alternative options, no complete command is offered: people would copy the guess.
        """
        answers = [option] if isinstance(option, str) else option
        question = self._unclear(line, column, problem, answers)
        options = [typed(answer) for answer in answers]
        name, _, said = options[0].removeprefix("--").partition(" ")
        if any(each.startswith("--direction") for each in options):
            name = "direction"
        if self.findings.draft and name in ("time-zone", "label", "unit", "dates", "direction"):
            self.findings.draft[name.replace("-", "_")] = OPEN
        elif name == "counter":
            self.add_to_draft("columns", shlex.split(said)[0], "energy, counter")
        return question

    def _unclear(
        self, line: int | None, column: str | None, problem: Text, options: Sequence[Text]
    ) -> Unclear:
        # An earlier answer stays in the command unless every alternative replaces it.
        kept = [
            given
            for given in self.given.options()
            if not all(_is_replaced(given, typed(each)) for each in options)
        ]
        command = f"wattloom readings check {shlex.join([str(self.file), *kept])}"
        answers = _alternatives(options)
        if self.is_one_of_several and len(options) > 1:
            remedy = Message("say which is true: %(answers)s; add it to your command", answers=answers)
        elif self.is_one_of_several:
            remedy = Message("add this to your command: %(answer)s", answer=answers)
        elif len(options) > 1:
            remedy = Message(
                "say which is true: %(answers)s; add it to %(command)s", answers=answers, command=command
            )
        else:
            remedy = Message("say it: %(command)s %(answer)s", command=command, answer=answers)
        question = self.error(Unclear, line, column, problem, remedy)
        question.findings = self.findings
        question.choices = _choices(options)
        return question

    def question(
        self,
        subject: Text,
        line: int,
        column: str,
        problem: Text,
        options: Sequence[Text],
        place: tuple[str, str] | None = None,
    ) -> None:
        """Record a question and keep reading; `place` is the question's entry in a layout file."""
        self.findings.asked(subject, problem)
        if place is None:
            question = self.ask(line, column, problem, options)
        else:
            if self.given.layouts:
                options = [
                    *options,
                    Message("the same as NAME: MEANING under `%(key)s` in the layout file", key=place[0]),
                ]
            question = self._unclear(line, column, problem, options)
            self.add_to_draft(*place, OPEN)
        self.questions = self.questions or [question]

    def add_to_draft(self, table: str, name: str, said: str) -> None:
        """Give a name its meaning under `columns` or `rows` of the draft layout, if there is a draft."""
        if isinstance(entries := self.findings.draft.get(table), dict):
            entries[name] = said

    def moment(self, line: int, column: str, text: str) -> Moment:
        """Parse a cell's timestamp. May raise `DataError`."""
        try:
            return read_moment(text, self.answers.dates)
        except UnknownOrder as failure:
            raise self.ask(
                line, column, message_of(failure), ("--dates day-first", "--dates month-first")
            ) from None
        except NotAMoment as failure:
            remedy = Message("write a date and time such as 2012-11-05 13:30")
            raise self.fail(
                line, column, message_of(failure) if text else Message("is blank"), remedy
            ) from None

    def number(self, line: int, column: str, cell: str) -> float:
        """Return a cell's number, or NaN for a gap. May raise `DataError`."""
        try:
            return self.notation.read(cell)
        except NotANumber as failure:
            if cell.lower() in GAPS:
                return float("nan")
            remedy = Message("write a plain decimal such as 0.25")
            raise self.fail(line, column, message_of(failure), remedy) from None

    def leave_out(self, home: str, fault: DataError) -> None:
        """Skip a faulty home, or raise its error if faulty homes may not be skipped."""
        if self.faults is None:
            raise fault
        self.faults.setdefault(home, fault)

    def skip_rows(self, home: str, fault: DataError, count: int = 1) -> None:  # noqa: ARG002 - for subclasses
        """Handle `count` faulty rows by leaving out their home; raise the error if the home is unknown."""
        if not home:
            raise fault
        self.leave_out(home, fault)

    def is_due(self, rows: int, groups: int) -> bool:
        """Tell whether a table's buffered rows, of so many homes and kinds, should be appended now."""
        return rows >= ROWS_PER_SERIES * groups

    def spill(self) -> None:
        """Do nothing. A table's reader calls this whenever a subclass may move the cells to the disk."""

    def with_same_settings(self) -> "Recording":
        """Return a recording without series or findings, in which to check some of the file's homes."""
        other = Recording(self.file, self.given, leave_out_faults=self.faults is not None)
        other.answers = self.answers
        other.zone = self.zone
        other.label = self.label
        other.sums_repeated_hour = self.sums_repeated_hour
        other.notation = self.notation
        other.extent = self.extent
        other.joined = self.joined
        other.default_home = self.default_home
        other.possible_kinds = self.possible_kinds
        other.ignored_names = self.ignored_names
        other.may_have_home_columns = self.may_have_home_columns
        other.is_one_of_several = self.is_one_of_several
        other.expected_zone = self.expected_zone
        other.states_connections = self.states_connections
        return other

    def extend(
        self,
        value: Value,
        *,
        clock_s: npt.ArrayLike,
        values: npt.ArrayLike,
        lines: npt.ArrayLike,
        offset_s: npt.ArrayLike = NO_OFFSET,
        qualities: npt.ArrayLike = Quality.MEASURED,
        home: str = "",
        register: str = "",
        length_s: int = 0,
    ) -> None:
        """Append values with their times to a home's raw series; line, offset and quality may be scalars."""
        if not np.size(clock_s):
            return
        self.count(np.size(clock_s))
        try:
            line = int(np.ravel(lines)[0])
            series = self.raw_series(line, value, home=home, register=register, length_s=length_s)
        except DataError as fault:
            self.leave_out(home or value.home or self.default_home, fault)
        else:
            series.extend(clock_s, offset_s, values, lines, qualities)

    def raw_series(self, line: int, value: Value, *, home: str, register: str, length_s: int) -> RawSeries:
        """Return or create the series of a home's register; raise `DataError` if the unit differs."""
        home = home or value.home or self.default_home
        channel = value.channel
        series = self.series.get((home, channel, register, length_s))
        unit = value.unit or self.answers.unit
        if series is None:
            counter = value.counter or value.name in self.answers.counter
            series = RawSeries(home, channel, register, value.name, unit, counter, length_s, self.part)
            self.series[home, channel, register, length_s] = series
        elif unit is not series.unit:
            problem = Message(
                "is in %(unit)s where the rows before are in %(earlier_unit)s",
                unit=unit,
                earlier_unit=series.unit,
            )
            raise self.fail(line, value.name, problem, Message("give each home's values in one unit"))
        return series

    def forget_count(self) -> None:
        """Count from zero again, after the values have left the memory."""
        self._count = 0

    def count(self, values: int) -> None:
        """Add to the count of values held in memory; raise `DataError` beyond `MAX_VALUES`."""
        self._count += values
        if self._count > MAX_VALUES:
            problem = Message("has more than %(limit)s values", limit=figure(MAX_VALUES, ","))
            remedy = Message("split it into files of fewer homes or days")
            raise TooLarge(file=self.file, part=self.part, problem=problem, remedy=remedy)


def typed(answer: Text) -> str:
    """Return what the user types for an answer. An answer that is a message also explains its option."""
    return answer if isinstance(answer, str) else " ".join(options_in(answer))


def _choices(options: Sequence[Text]) -> dict[str, list[str]]:
    """Return the values of the alternatives that are a single option with one word, by the option's field."""
    choices = dict[str, list[str]]()
    for option in options:
        match option.split() if isinstance(option, str) else ():
            case [flag, value]:
                field_name = flag.removeprefix("--").replace("-", "_")
                choices.setdefault(field_name, []).append(value)
    return choices


def _alternatives(answers: Sequence[Text]) -> Message:
    """Join the answers to a question with "or"."""
    first, *others = (
        Message("%(option)s", option=each) if isinstance(each, str) else each for each in answers
    )
    return joined([first, *(Message("or %(answer)s", answer=answer) for answer in others)])


def _is_replaced(given: str, offered: str) -> bool:
    """Tell whether a newly offered option replaces a given one, such as `--read=Feed=use`."""
    option, _, value = given.partition("=")
    if option == "--read":
        return any(f"--read {quote}{value.rpartition('=')[0]}=" in offered for quote in ("", "'"))
    return option in ("--time-zone", "--direction") and option in offered
