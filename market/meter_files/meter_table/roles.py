"""Assign each column its role: from a layout, or else from its name and first cells."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import NamedTuple

from market.meter_files.columns import Channel
from market.meter_files.curves.recording import Recording
from market.meter_files.findings import WarningKind
from market.meter_files.meter_table.factors_and_zones import names_factor, warn_of_factors
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.layouts import ColumnRole, Meaning
from market.meter_files.meter_table.part_names import partitions_of
from market.meter_files.meter_table.row_times import RowTimes
from market.meter_files.meter_table.titles import Titles
from market.meter_files.meter_table.vocabulary import (
    GENERATION,
    KINDS,
    NO_ENERGY,
    PERSONAL,
    QUALITY,
    SUBSTITUTE,
    TARIFFS,
    UNITS,
    USE,
    Name,
    fold,
    home_rank,
    read_name,
)
from market.meter_files.tables.moments import is_clock, is_moment
from market.meter_files.tables.numbers import GAPS
from market.meter_files.tables.times import Samples
from wattloom.messages import Message

NUMBER = re.compile(r"[-+\N{MINUS SIGN}]?[.,]?[0-9][0-9.,' \u202f]*([eE][-+]?[0-9]+)?")
IDENTIFIER = re.compile(r"\b(id|no|nr|row|serial|code)\b|number|nummer|konto|contador|^$")
LONG_ID = re.compile(r"\d{11,}")
"""Matches a number that is too long to be energy, such as a meter ID or a product code."""
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
MAX_KINDS = 8
"""A column with more different texts than this does not name directions."""
OWN_FORM = re.compile(r"(.+)_(?:load|pv)_(?:[km]?wh|k?w)", re.IGNORECASE)
"""Matches a column name that includes the home's name, such as `ann_load_kwh`."""
FIXED = {
    ColumnRole.RATING: (
        Channel.RATING,
        re.compile(r"capacity|\brated|rating|nominal kw\b|kwp|leistung der anlage"),
    ),
    ColumnRole.CONNECTION: (Channel.CONNECTION, re.compile(r"^connection kw$")),
    ColumnRole.TEMPERATURE: (Channel.TEMPERATURE, re.compile(r"\btemp(erature?)?( c)?$")),
    ColumnRole.WIND: (Channel.WIND, re.compile(r"^wind pu")),
}
ENERGY = (ColumnRole.USE, ColumnRole.GENERATION, ColumnRole.NET, ColumnRole.ENERGY)
SUMS = re.compile(r"total|totaal|totale|sum|summe|gesamt|gesamtsumme|grand total")
"""Words that mark the total of all homes, in place of a home's name."""


@dataclass(slots=True, eq=False)
class ValueColumn:
    """A column of values, or all columns of a table whose columns are intervals.

    Attributes
    ----------
    fixed : what it measures, if that is not energy
    described : whether a layout or a person gave its direction
    quality : the column of its quality codes
    """

    places: tuple[int, ...]
    label: str
    name: Name
    home: str = ""
    fixed: Channel | None = None
    described: bool = False
    quality: int | None = None

    @property
    def subject(self) -> Message:
        """The column's name in the findings."""
        if len(self.places) == 1:
            return Message("column %(column)s", column=self.label)
        return Message("columns from %(column)s on", column=self.label)


@dataclass(slots=True)
class Roles:
    """The indices of a table's non-time columns by role; unknown words in `tariffs` name registers."""

    values: list[ValueColumn] = field(default_factory=list)
    home: int | None = None
    unit: int | None = None
    substitute: int | None = None
    kinds: list[int] = field(default_factory=list)
    tariffs: list[int] = field(default_factory=list)
    qualities: list[int] = field(default_factory=list)
    possible_kinds: list[str] = field(default_factory=list)
    """The names of ignored columns whose few different words might be directions."""


def described_name(meaning: Meaning, label: str) -> Name:
    """Convert a layout's meaning to a `Name`; described columns of one direction are summed."""
    directions = {ColumnRole.USE: USE, ColumnRole.GENERATION: GENERATION, ColumnRole.NET: USE}.get(
        meaning.role, frozenset()
    )
    return Name(
        directions=directions,
        register=frozenset({("described", label)} if directions else ()),
        net=meaning.role is ColumnRole.NET,
        unit=meaning.unit,
        counter=meaning.counter,
        energy=True,
        answered=meaning.is_answer and bool(directions),
        at_meter=meaning.at_meter,
        other=meaning.reason_to_ignore if meaning.role is ColumnRole.IGNORE else "",
    )


class _Sample(NamedTuple):
    """A column's place, its header as written, folded and parsed, and its first cells with a value."""

    at: int
    text: str
    words: str
    name: Name
    cells: list[str]
    numbers: int

    @property
    def is_text(self) -> bool:
        """Whether fewer than half of the cells are numbers."""
        return 2 * self.numbers < len(self.cells)


def _other_known_role(sample: _Sample) -> Meaning | None:
    """Recognise a second column of homes or of times, or a column with a fixed role."""
    _, text, words, name, cells, numbers = sample
    if home_rank(text) is not None and not name.unit:
        reason = Message("another column names the home") if cells else Message("has no values")
        return Meaning(ColumnRole.IGNORE, remark=reason)
    if cells and (is_moment(cells[0]) or is_clock(cells[0])):
        return Meaning(ColumnRole.IGNORE, remark=Message("another time"))
    if fixed := next((role for role, (_, pattern) in FIXED.items() if pattern.search(words)), None):
        return Meaning(fixed if numbers or not cells else ColumnRole.IGNORE, remark=Message("text"))
    return None


class Columns:
    """Assigns each column its role, and records it in the findings."""

    def __init__(
        self,
        recording: Recording,
        header: Header,
        titles: Titles,
        samples: Samples,
        said: Mapping[int, Meaning],
    ) -> None:
        self._recording = recording
        self._header = header
        self._titles = titles
        self._samples = samples
        self._said = said
        self._roles = Roles()
        self._labels = header.labels

    def roles(self, times: RowTimes) -> Roles:
        """Return the roles of all columns."""
        roles, findings = self._roles, self._recording.findings
        of_times = {*times.start, *times.end, *times.zones, *self._header.timed}
        free = [at for at in range(len(self._labels)) if at not in of_times]
        for at in (*times.start, *times.end):
            what = "end" if at in times.end else times.label or self._recording.label or "time"
            findings.understood(f"column {self._labels[at]}", f"{what} of the interval")
        for at in times.zones:
            findings.understood(f"column {self._labels[at]}", "time zone")
        roles.home = self._home(free)
        for at in free:
            if self._samples[at] or self._header.names[at]:
                self._place(at)
        if timed := self._header.timed:
            roles.values.append(ValueColumn(timed, self._header.names[timed[0]], Name(energy=True)))
        self._name_homes()
        last = max((column.places[-1] for column in roles.values), default=0)
        qualities = set(roles.qualities)
        shared = [at for at in roles.qualities if at > last + 1 or len(qualities) == 1]
        for column in roles.values:
            adjacent = qualities & {column.places[-1] + 1}
            column.quality = self._quality_of(column, chain(adjacent, shared))
        return roles

    def _quality_of(self, column: ValueColumn, codes: Iterator[int]) -> int | None:
        """Return the first of some quality columns that applies to the values."""
        if column.fixed is None and column.name.channel is not Channel.PV:
            codes = (at for at in codes if at not in self._said or not self._said[at].remark)
        return next(codes, None)

    def _home(self, free: list[int]) -> int | None:
        ranks = {
            at: home_rank(self._header.names[at]) for at in free if at not in self._said and self._samples[at]
        }
        ranks |= {at: -1 for at, meaning in self._said.items() if meaning.role is ColumnRole.HOME}
        return min(
            (at for at, rank in ranks.items() if rank is not None),
            key=lambda at: ranks[at] or 0,
            default=None,
        )

    def _place(self, at: int) -> None:
        roles, findings = self._roles, self._recording.findings
        subject = Message("column %(column)s", column=self._labels[at])
        meaning = self._said.get(at) or self._guess(at)
        role = meaning.role
        if role in ENERGY:
            if not self._recording.weather:
                findings.ignored(subject, Message("has no values"))  # replaced once values are read
                roles.values.append(self._values(at, meaning))
        elif role in FIXED:
            channel = FIXED[role][0]
            if (role in (ColumnRole.RATING, ColumnRole.CONNECTION)) == self._recording.weather or any(
                each.fixed is channel for each in roles.values
            ):
                reason = Message("%(quantity)s, which is not needed", quantity=FIXED_WORDS[role])
                findings.ignored(subject, reason)
            else:
                findings.understood(subject, WORDS.get(role, role))
                self._recording.states_connections |= role is ColumnRole.CONNECTION
                roles.values.append(ValueColumn((at,), self._labels[at], Name(), fixed=channel))
        elif role is ColumnRole.IGNORE or role in (ColumnRole.TIME, ColumnRole.START, ColumnRole.END):
            findings.ignored(subject, meaning.reason_to_ignore)
        else:
            findings.understood(subject, WORDS[role])
            roles.unit = at if role is ColumnRole.UNIT else roles.unit
            roles.substitute = at if role is ColumnRole.SUBSTITUTE else roles.substitute
            roles.kinds += [at] * (role is ColumnRole.KIND)
            roles.tariffs += [at] * (meaning.remark == "tariff")
            roles.qualities += [at] * (role is ColumnRole.QUALITY)

    def _guess(self, at: int) -> Meaning:
        """Infer a column's role from its name and its first cells."""
        if at == self._roles.home:
            return Meaning(ColumnRole.HOME)
        text = self._header.names[at]
        cells = [cell for cell in self._samples[at][:500] if cell.lower() not in GAPS]
        numbers = sum(bool(NUMBER.fullmatch(cell)) for cell in cells)
        sample = _Sample(at, text, fold(text), read_name(text), cells, numbers)
        return (
            self._role_by_name(sample)
            or _other_known_role(sample)
            or self._role_by_cells(sample)
            or self._other_quantity(sample)
            or self._energy_unless_ignored(sample)
        )

    def _role_by_name(self, sample: _Sample) -> Meaning | None:
        """Recognise a column that qualifies the values: a factor, quality, unit or kind."""
        at, text, words, name, _, numbers = sample
        if names_factor(text) and numbers and not (name.unit or name.directions):
            warn_of_factors(self._recording.findings, Message("a column"), text, self._samples[at])
            return Meaning(ColumnRole.IGNORE, remark=Message("a factor, which is not applied"))
        if QUALITY.search(words) or any(cells[at : at + 1] == ["MM"] for _, cells in self._header.titles):
            return Meaning(ColumnRole.QUALITY)
        if SUBSTITUTE.fullmatch(words):
            return Meaning(ColumnRole.SUBSTITUTE)
        if UNITS.fullmatch(words) and self._roles.unit is None and not numbers:
            return Meaning(ColumnRole.UNIT)
        if TARIFFS.fullmatch(words) and numbers < 10:
            return Meaning(ColumnRole.KIND, remark="tariff")
        return Meaning(ColumnRole.KIND) if KINDS.fullmatch(words) else None

    def _role_by_cells(self, sample: _Sample) -> Meaning | None:
        """Recognise a column of text whose cells name channels, tariff registers or units."""
        if PERSONAL.search(sample.words) or not sample.is_text:
            return None
        kinds = [kind for kind in map(read_name, sample.cells[:50]) if not kind.unknown]
        if any(kind.channel or kind.other for kind in kinds):
            return Meaning(ColumnRole.KIND)
        if len(kinds) != len(sample.cells):
            return None
        if all(kind.register for kind in kinds):
            return Meaning(ColumnRole.KIND, remark="tariff")
        if self._roles.unit is None and all(kind.unit for kind in kinds):
            return Meaning(ColumnRole.UNIT)
        return None

    def _other_quantity(self, sample: _Sample) -> Meaning | None:
        """Recognise a column whose name or title says that it holds something other than energy."""
        at, name = sample.at, sample.name
        if not (other := (name | self._titles.above[at]).other):
            return None
        looks_like_energy = (name.unit and not name.unit.is_power) or self._home_columns
        if looks_like_energy and name.other == NO_ENERGY:  # as in max_load_kwh
            text = Message(
                "column %(column)s does not count: %(reason)s", column=self._labels[at], reason=other
            )
            self._recording.findings.warn(text, WarningKind.NOT_COUNTED)
        return Meaning(ColumnRole.IGNORE, remark=other)

    def _energy_unless_ignored(self, sample: _Sample) -> Meaning:
        """Take a column for energy, unless it holds text, identifiers or nothing."""
        at, _, words, name, cells, _ = sample
        is_energy = bool(name.unit or name.directions or name.energy or name.meter_id)
        has_digits = is_energy and any(cell[:1].isdigit() for cell in cells)
        if sample.is_text and not has_digits:
            if 1 < len(cells) <= MAX_KINDS and not PERSONAL.search(words):
                self._roles.possible_kinds.append(self._labels[at])
            return Meaning(ColumnRole.IGNORE, remark=Message("text"))
        is_row_id = words.endswith(" id") and not name.unit  # as in reading_id
        is_partition = not is_energy and sample.text in partitions_of(self._recording.part)
        if is_row_id or is_partition or (cells and all(map(UUID.fullmatch, cells))):
            return Meaning(ColumnRole.IGNORE, remark=Message("an identifier"))
        if not is_energy and cells and all(map(LONG_ID.fullmatch, cells)):
            return Meaning(ColumnRole.IGNORE, remark=Message("an identifier"))
        if (
            not is_energy
            and IDENTIFIER.search(words)
            and all(cell.isdecimal() for cell in cells)
            and (words or at == 0)
        ):
            return Meaning(ColumnRole.IGNORE, remark=Message("an identifier"))
        is_blank = not cells and not is_energy and self._titles.above[at] == Name() and not self._home_columns
        return (
            Meaning(ColumnRole.IGNORE, remark=Message("has no values"))
            if is_blank
            else Meaning(ColumnRole.ENERGY)
        )

    @property
    def _home_columns(self) -> bool:
        return self._recording.answers.home_columns or self._header.layout.home_columns

    def _values(self, at: int, meaning: Meaning) -> ValueColumn:
        """Build a value column from its name and the title cells above it."""
        names, label, above = self._header.names, self._labels[at], self._titles.above[at]
        text = names[at]
        if not text and above != Name() and any(line > self._header.line for line, _ in self._header.titles):
            text = next((name for name in reversed(names[:at]) if name), "")  # a cell that spans columns
        name = read_name(text)
        said = described_name(meaning, label)
        if said.directions:
            name = said | Name(unit=name.unit or above.unit, counter=name.counter, meter_id=name.meter_id)
        else:
            name = (said if at in self._said else Name()) | name | above
            name = replace(name, net=name.net and not name.grid)  # in Dutch `net` is the grid
        if text in self._recording.answers.counter:
            name = replace(name, counter=True)
        home = meaning.home or self._titles.homes[at] or (name.meter_id if self._roles.home is None else "")
        return ValueColumn((at,), label, name, home, described=bool(said.directions))

    def _name_homes(self) -> None:
        """Assign columns to the homes that their headers name."""
        roles = self._roles
        energy = [each for each in roles.values if each.fixed is None and len(each.places) == 1]
        texts = [self._header.names[each.places[0]] for each in energy]
        own = [match[1] for text in texts if (match := OWN_FORM.fullmatch(text))]
        is_own = len(own) == len(texts) and len(set(own)) > 1 and roles.home is None
        is_own = is_own and all(SUMS.fullmatch(fold(each)) or _is_proper(each) for each in own)
        has_numbers = any(text.isdecimal() or read_name(text).meter_id for text in texts)
        homes = [_without_known(text) for text in texts] if roles.home is None or self._home_columns else []
        if not (is_own or self._home_columns):
            unnamed = zip(energy, homes, strict=False)
            found = {home for column, home in unnamed if _names_home(column, home, has_numbers=has_numbers)}
            self._recording.may_have_home_columns |= len(found) > 1
        for at, column in enumerate(energy):
            if is_own:
                home = own[at]
            elif self._home_columns:
                home = homes[at]
            else:
                home = ""
            if column.home:
                if column.name.meter_id and column.name.channel and not column.name.device:
                    column.name = replace(column.name, unknown=frozenset())  # the name of the meter's place
            elif SUMS.fullmatch(fold(home)):
                self._recording.findings.ignored(column.subject, Message("the sum of the homes"))
                warning = Message("%(subject)s is taken for the sum of the homes", subject=column.subject)
                self._recording.findings.warn(warning)
                roles.values.remove(column)
            elif is_own:
                unit_and_direction = read_name(texts[at].removeprefix(home))
                column.home, column.name = home, unit_and_direction | Name(counter=column.name.counter)
            elif _names_home(column, home, has_numbers=has_numbers):
                column.home, column.name = home, replace(column.name, unknown=frozenset(), energy=True)


FIXED_WORDS = {
    ColumnRole.RATING: Message("rated power"),
    ColumnRole.CONNECTION: Message("connection limit"),
    ColumnRole.TEMPERATURE: Message("temperature"),
    ColumnRole.WIND: Message("wind"),
}
WORDS = {
    ColumnRole.RATING: "rated power of the roof, kW",
    ColumnRole.CONNECTION: "grid connection limit, kW",
    ColumnRole.HOME: "the home",
    ColumnRole.KIND: "the kind of each row",
    ColumnRole.UNIT: "the unit of each row",
    ColumnRole.QUALITY: "quality codes",
    ColumnRole.SUBSTITUTE: "substitute values",
}


def _names_home(column: ValueColumn, text: str, *, has_numbers: bool) -> bool:
    """Tell whether a text from a column's header is a home. Beside meter numbers, it needs a digit."""
    is_like_the_others = not has_numbers or re.search(r"\d", text) is not None
    return not column.home and not column.name.device and _is_proper(text) and is_like_the_others


def _is_proper(text: str) -> bool:
    """Tell whether a text may be a home's name: it says nothing about energy."""
    name = read_name(text)
    return not (
        name.register or name.device or name.directions or name.net or name.rest or name.grid
    ) and bool(name.unknown or name.meter_id)


def _without_known(text: str) -> str:
    """Return a header without the words for quantity, direction and unit."""
    joined = re.sub(r"(?i)\bk wh\b", "kWh", text)  # otherwise K would become a part of the home's name
    words = re.split(r"[\s_,;()\[\]]+", joined)
    return (
        " ".join(
            word for word in words if fold(word) and (read_name(word).unknown or read_name(word).meter_id)
        )
        or text
    )
