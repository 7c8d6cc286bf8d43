"""Decide what values mean, from their column, their row's kind and unit, the titles and the layout."""

import re
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from market.meter_files.columns import Channel, FlowDirection
from market.meter_files.curves.recording import HOME_COLUMNS, NET_DIRECTION, Recording, read_options
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.layouts import ColumnRole, Meaning, key_for, read_meaning
from market.meter_files.meter_table.roles import Roles, ValueColumn, described_name
from market.meter_files.meter_table.titles import Titles
from market.meter_files.meter_table.vocabulary import (
    DIRECTION_WORDS,
    GENERATION,
    NOT_ELECTRICITY,
    USE,
    Name,
    fold,
    read_name,
)
from wattloom.messages import Message, Text

DIRECTIONS = {FlowDirection.USE: USE, FlowDirection.GENERATION: GENERATION, FlowDirection.NET: USE}
UNIT_SUFFIX = re.compile(r"[\s_,(\[]+[km]?wh?[)\]]?$", re.IGNORECASE)
MAX_OFFERED = 3
"""Number of columns that are offered as the one that names each row's direction."""


class ValueSource(NamedTuple):
    """The values of one column in rows of one kind; `kind` is empty where rows have none.

    `follows_home` is true if an answer about a home can set the direction of these values.
    """

    name: Name
    column: ValueColumn
    subject: Message
    kind: str = ""
    register: str = ""
    follows_home: bool = False


def said_of(recording: Recording, table: dict[str, str] | None, *names: str) -> Meaning | None:
    """Return the meaning that the user, or else the layout, assigns to a column or a kind of row."""
    for entries in (recording.meanings, table):
        for name in names:
            if entries and (key := key_for(entries, name)) is not None:
                recording.used_meanings.add(key)
                is_answer = entries is recording.meanings or recording.has_own_layout
                meaning = read_meaning(entries[key])._replace(is_answer=is_answer)
                if is_answer and meaning.role is ColumnRole.IGNORE:
                    recording.ignored_names[name] = None
                return meaning
    return None


class Meanings:
    """Resolves the meaning of values, and records a question where it is ambiguous."""

    def __init__(self, recording: Recording, header: Header, titles: Titles, roles: Roles) -> None:
        self._recording = recording
        self._header = header
        self._titles = titles
        self._roles = roles
        self._energy = [each for each in roles.values if each.fixed is None]
        self._inferred = _missing_register(self._energy) if not recording.answers.direction else None
        self._named = {each.name.channel for each in self._energy if not each.name.net} - {None}
        self._plain = [each for each in self._energy if _is_energy(each.name) or each.home]
        self._has_home_columns = roles.home is None and sum(bool(each.home) for each in self._energy) > (
            not (recording.answers.home_columns or header.layout.home_columns)
        )
        for column in self._energy if self._has_home_columns else ():
            if column.described and not column.home:  # such as `PV` beside the flats
                column.home = UNIT_SUFFIX.sub("", column.label) or column.label
        self._columns_per_home = Counter(column.home for column in self._energy)
        self._undirected = sum(not column.name.directions for column in self._energy)
        self._questions = list[Callable[[], None]]()
        self._signed = set[ValueColumn]()
        self._may_be_homes = len({column.name.unknown for column in self._energy}) > 1
        self._has_units = all(column.name.unit for column in self._plain)
        self._has_energy = any(
            column.name.channel and not _is_derived(column.name) for column in self._energy
        )
        self._known: dict[tuple[int, tuple[str, ...], str, str], ValueSource | None] = {}
        self.columns = [each for each in roles.values if each.fixed is not None or self._counts(each)]

    def source(
        self, column: ValueColumn, kinds: tuple[str, ...], unit: str, line: int, home: str
    ) -> ValueSource | None:
        """Return the meaning of a column's values in a home's rows of these kinds; None if unused."""
        answered_home = home if self._direction_of_home(home) else ""
        key = column.places[0], kinds, unit, answered_home
        if key not in self._known:
            self._known[key] = self._source(column, kinds, unit, line, answered_home)
        return self._known[key]

    def note_negative(self, column: ValueColumn) -> None:
        """Record that a column has negative values, which changes the answers that are offered."""
        self._signed.add(column)

    def ask_open_questions(self) -> None:
        """Record the questions about columns. Call this after all rows have been read."""
        for ask in self._questions:
            ask()

    def _direction_of_home(self, home: str) -> FlowDirection | None:
        """Return the direction that the user or the layout gives to a home, by its exact name."""
        said = self._recording.meanings.get(home) or (self._header.layout.rows or {}).get(home)
        if said not in tuple(FlowDirection) or home in self._header.labels:
            return None
        return FlowDirection(said)

    def _counts(self, column: ValueColumn) -> bool:
        """Tell whether a column is to be read, judging by the header alone."""
        name, findings = column.name, self._recording.findings
        if self._has_home_columns and not column.home and (_is_energy(name) or not self._named):
            self._ask(column, Message("names no home, as the other columns do"))
            return False
        if column.described or len(self._energy) == 1:
            return True
        if name.net and column.home and self._columns_per_home[column.home] == 1:
            return True
        if name.net or (name.total and not name.directions and self._named):
            if len(self._named) == 2:
                reason = Message("calculated from use and generation, which have their columns")
                findings.ignored(column.subject, reason)
                self._warn_if_of_another_home(column)
            else:
                self._ask(column, Message("may be use, or use less generation"))
            return False
        if name.directions or not self._plain:
            return True
        if not (_is_energy(name) or column.home):
            if len(self._named) < 2 and not self._has_units:
                self._ask(column, Message("holds numbers of unknown meaning"))
                return False
            findings.ignored(column.subject, Message("numbers without a unit of energy"))
            warning = Message(
                "column %(column)s holds numbers of unknown meaning, which do not count", column=column.label
            )
            advice = (
                Message("give %(answer)s", answer=HOME_COLUMNS)
                if self._recording.may_have_home_columns
                else ""
            )
            findings.warn(warning, WarningKind.NOT_COUNTED, advice=advice)
            return False
        if self._has_energy and _is_derived(name) and not name.unknown:
            findings.ignored(column.subject, Message("a counter or power beside the energy of each interval"))
            return False
        return True

    def _warn_if_of_another_home(self, column: ValueColumn) -> None:
        """Warn if a net column is named after a home that has no column with a direction."""
        others = {each.name.unknown for each in self._energy if each.name.channel and not each.name.net}
        is_named_apart = column.name.unknown and all(others) and column.name.unknown not in others
        if is_named_apart and self._recording.may_have_home_columns:
            text = Message("column %(column)s does not count", column=column.label)
            advice = Message("give %(answer)s", answer=HOME_COLUMNS)
            self._recording.findings.warn(text, WarningKind.NOT_COUNTED, advice=advice)

    def _source(
        self, column: ValueColumn, kinds: tuple[str, ...], unit: str, line: int, home: str
    ) -> ValueSource | None:
        if column.fixed is not None:
            return ValueSource(column.name, column, column.subject)
        findings = self._recording.findings
        kind = ", ".join(filter(None, kinds))
        rows = self._kind(kinds)
        stated = read_name(unit)
        whole = self._titles.whole
        if other := rows.other or stated.other or (whole.other if not column.described else ""):
            subject = column.subject
            if rows.other:
                subject = Message("rows %(kind)s", kind=kind)
            elif stated.other:
                subject = Message("rows in %(unit)s", unit=unit)
            findings.ignored(subject, other)
            return None
        if unit and (
            stated.unit is None or stated.unknown or stated.unit is not (column.name.unit or stated.unit)
        ):
            problem = Message("rows are in %(unit)s", unit=repr(unit))
            if stated.unit:
                problem = Message(
                    "rows are in %(unit)s, its name says %(named)s", unit=repr(unit), named=column.name.unit
                )
            remedy = Message("give energy in Wh, kWh or MWh, or power in W or kW")
            raise self._recording.fail(line, column.label, problem, remedy)
        name = self._with_rows(column, rows, kinds, line)
        if name is None:
            return None
        is_stated = rows.directions or whole.channel or self._titles.described or len(self._named) == 2
        follows_home = not (is_stated or column.home)
        if follows_home and (said := self._direction_of_home(home)):
            self._recording.used_meanings.add(home)
            name = replace(name, directions=DIRECTIONS[said], net=said is FlowDirection.NET, answered=True)
        elif (name := self._directed(column, name, by_rows=bool(rows.directions))) is None:
            return None
        name = replace(
            name, unit=name.unit or stated.unit or rows.unit or whole.unit or self._recording.answers.unit
        )
        kind = kind if len(self._named) < 2 or rows.register else ""
        register = " ".join(
            filter(None, (column.label if not kind or len(self._energy) > 1 else "", kind, unit))
        )
        if self._titles.described:  # parts that a person calls use are added up
            register = f"{register} in {self._recording.part}"
        subject = Message("rows %(kind)s", kind=register) if kind else column.subject
        return ValueSource(name, column, subject, kind, register, follows_home)

    def _kind(self, kinds: Sequence[str]) -> Name:
        """Return the combined meaning of the cells that give a row's kind."""
        name = Name()
        table = self._header.layout.rows
        for cell in (", ".join(filter(None, kinds)), *reversed(kinds)):
            if (meaning := said_of(self._recording, table, cell)) is not None:
                is_gas = any(
                    each.other == NOT_ELECTRICITY and not each.unknown for each in map(read_name, kinds)
                )
                medium = Name(other=NOT_ELECTRICITY if is_gas else "")
                return described_name(meaning, ", ".join(kinds)) | medium
        for at, cell in zip(self._roles.kinds, kinds, strict=True):
            said = replace(read_name(cell), meter_id="")
            if at in self._roles.tariffs and said.unknown:
                said = Name(register=frozenset({("tariff", fold(cell))}))
            name |= said
        return name

    def _with_rows(self, column: ValueColumn, rows: Name, kinds: Sequence[str], line: int) -> Name | None:
        """Combine the meanings of column and row kind; the kind's direction overrides `consumption`."""
        name = column.name
        kind = ", ".join(filter(None, kinds))
        if len(self._named) == 2 and name.channel:
            return name | Name(register=rows.register)
        is_described = any(family == "described" for family, _ in rows.register)
        differs = rows.channel and name.channel and rows.channel is not name.channel
        if (rows.unknown and not rows.channel) or len(rows.directions) > 1 or (rows.net and not is_described):
            problem = Message("rows of the kind %(kind)s may be use, generation or neither", kind=repr(kind))
        elif differs and (name.grid or name.channel is Channel.PV) and not is_described:
            problem = Message(
                "rows of the kind %(kind)s have another direction than their column", kind=repr(kind)
            )
        else:
            return rows | replace(name, directions=rows.directions or name.directions)
        place = self._header.names[self._roles.kinds[0]]
        self._recording.question(
            Message("rows %(kind)s", kind=kind),
            line,
            place,
            problem,
            read_options(kind, "use", "generation", "ignore"),
            ("rows", kind),
        )
        return None

    def _directed(self, column: ValueColumn, name: Name, *, by_rows: bool) -> Name | None:
        """Fill in a column's missing direction from the titles, the user's answer or the layout."""
        titles = self._titles
        said = self._recording.answers.direction
        is_open = len(self._named) < 2 and not by_rows
        if is_open and titles.described:
            part = described_name(titles.described, self._recording.part)
            if part.channel:
                return replace(
                    name, directions=part.directions, register=name.register | part.register, answered=True
                )
        follows_title = (is_open and not column.home) or not name.directions
        title = titles.whole.channel if follows_title else None
        if problem := self._contradiction(column, name, title, is_open=is_open):
            self._ask(column, problem)
            return None
        self._recording.used_direction |= bool(said and not name.channel and not title)
        if titles.unclear and not (said or column.described or by_rows or len(self._named) == 2):
            self._ask_direction(
                column, Message("the title %(title)s may mean use or generation", title=repr(titles.unclear))
            )
            return None
        return name if name.channel else self._with_direction(column, name, title)

    def _contradiction(
        self, column: ValueColumn, name: Name, title: Channel | None, *, is_open: bool
    ) -> Message | None:
        """Return what contradicts a column's own direction, if anything. A described column only warns."""
        if len(name.directions) > 1:
            return Message("is named as use and as generation")
        if name.channel and title not in (None, name.channel):
            if not column.described:
                return Message("has another direction than the title above it, or the name of its part")
            warning = Message(
                "column %(column)s is read as described, against the title above it", column=column.label
            )
            self._recording.findings.warn(warning, WarningKind.DIRECTION)
        if is_open and not column.described and (other := self._against(name)):
            return Message("has another direction than %(title)s", title=other)
        return None

    def _with_direction(self, column: ValueColumn, name: Name, title: Channel | None) -> Name | None:
        """Give a direction to a column whose name has none, or ask for one and return None."""
        layout = self._header.layout
        said = self._recording.answers.direction
        if self._inferred is not None and self._inferred[0] is column:
            return replace(name, directions=self._inferred[1], inferred=True)
        if self._named and not said:
            self._ask(column, Message("does not say whether it is use, generation or neither"))
            return None
        if title:
            return replace(name, directions=self._titles.whole.directions)
        if said:
            if other := self._against(Name(directions=DIRECTIONS[said])):
                text = Message(
                    "column %(column)s is read as %(direction)s, against %(title)s",
                    column=column.label,
                    direction=DIRECTION_WORDS[said],
                    title=other,
                )
                self._recording.findings.warn(text, WarningKind.DIRECTION)
            is_assumed = self._recording.given.direction is None and not layout.home_columns
            for label in self._roles.possible_kinds[:MAX_OFFERED]:
                option = read_options(label, ColumnRole.KIND)[0]
                advice = Message(
                    "if column %(column)s names their direction, give %(option)s", column=label, option=option
                )
                text = Message("all rows are read as %(direction)s", direction=DIRECTION_WORDS[said])
                self._recording.findings.warn(text, WarningKind.DIRECTION, advice=advice)
            is_answer = self._recording.given.direction is not None or self._recording.has_own_layout
            is_net = name.net or said is FlowDirection.NET
            return replace(
                name, directions=DIRECTIONS[said], net=is_net, assumed=is_assumed, answered=is_answer
            )
        if layout.usual_direction and not self._titles.hint_generation:
            return replace(name, directions=DIRECTIONS[layout.usual_direction], assumed=True)
        self._ask_direction(column, Message("does not say whether the home used or generated it"))
        return None

    def _against(self, name: Name) -> Message | None:
        """Return the title that names only the opposite direction, if any; `consumption` may mean both."""
        hints = self._titles.hints
        if not name.channel or name.channel in hints or not hints:
            return None
        [title] = hints.values()
        if name.channel is Channel.PV and name.grid and not read_name(title).grid:
            return None
        return (
            Message("the title %(title)s", title=repr(title))
            if title
            else Message("the name of its sheet or file")
        )

    def _ask(self, column: ValueColumn, problem: Message) -> None:
        self._recording.findings.asked(column.subject, problem)
        self._questions.append(partial(self._ask_about_column, column, problem))

    def _ask_direction(self, column: ValueColumn, problem: Message) -> None:
        self._recording.findings.asked(column.subject, problem)
        self._questions.append(partial(self._ask_about_table, column, problem))

    def _ask_about_column(self, column: ValueColumn, problem: Message) -> None:
        text = column.label
        options: list[Text] = [HOME_COLUMNS] if self._recording.may_have_home_columns else []
        if column.home and not column.name.directions and not self._recording.answers.direction:
            directions = self._directions() if self._undirected > 1 else []
            options += [
                Message("%(option)s for all columns that name no direction", option=option)
                for option in directions[:1]
            ]
        options += self._column_answers(column)
        if self._has_home_columns and not column.home:
            role = ColumnRole.GENERATION if column.name.channel is Channel.PV else ColumnRole.USE
            option = read_options(text, f"{role}, home NAME")[0]
            options.append(Message("%(option)s if it is not a meter of its own", option=option))
        self._recording.question(column.subject, self._header.line, text, problem, options, ("columns", text))

    def _ask_about_table(self, column: ValueColumn, problem: Message) -> None:
        options: list[Text] = [
            read_options(label, ColumnRole.KIND)[0] for label in self._roles.possible_kinds[:MAX_OFFERED]
        ]
        options += [option + " --home-columns" * self._may_be_homes for option in self._directions()]
        if len(self._energy) > 1:
            options += self._column_answers(column)
        if part := self._recording.part:
            alone = read_options(part, ColumnRole.USE, ColumnRole.GENERATION)
            options += [Message("for this part alone %(option)s", option=alone[0]), alone[1]]
        self._recording.question(column.subject, self._header.line, column.label, problem, options)

    def _directions(self) -> list[str]:
        """Return the `--direction` options that can read all values. Use cannot be negative."""
        return [NET_DIRECTION if self._signed else "--direction use", "--direction generation"]

    def _column_answers(self, column: ValueColumn) -> list[str]:
        roles = [ColumnRole.USE]
        if column in self._signed:
            roles = [ColumnRole.NET]
        elif column.name.net or column.name.total:
            roles = [ColumnRole.NET, ColumnRole.USE]
        return read_options(column.label, *roles, ColumnRole.GENERATION, ColumnRole.IGNORE)


def _missing_register(columns: Sequence[ValueColumn]) -> tuple[ValueColumn, frozenset[Channel]] | None:
    """Return the fourth column beside consumption, generation and a register, and its direction."""
    undirected = [each for each in columns if not each.name.directions and not each.name.total]
    directed = [each for each in columns if each.name.channel]
    registers = [each.name for each in directed if each.name.grid]
    behind = {each.name.channel for each in directed if not each.name.grid}
    if (len(undirected), len(directed), len(registers), len(behind)) != (1, 3, 1, 2):
        return None
    return undirected[0], USE if registers[0].channel is Channel.PV else GENERATION


def _is_energy(name: Name) -> bool:
    return bool(
        name.directions
        or name.unit
        or name.energy
        or name.counter
        or name.register
        or name.meter_id
        or name.device
    )


def _is_derived(name: Name) -> bool:
    return name.counter or bool(name.unit and name.unit.is_power)
