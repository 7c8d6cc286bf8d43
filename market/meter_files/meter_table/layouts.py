"""Layouts: data that describes what a publisher's files leave unstated, such as unit and time zone.

The built-in ones are in `publishers.yaml`; a clerk's layout file has the same fields.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Literal, NamedTuple

import msgspec
import yaml

from market.local_time import UnknownTimeZone, time_zone
from market.meter_files.columns import Clock, FlowDirection, Label, Unit
from market.meter_files.findings import FileFindings, Treatment
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.moments import DateOrder
from market.meter_files.tables.numbers import Mark
from market.meter_files.tables.table import DataError, Unclear, read_text
from wattloom.messages import Message, Text, join_messages

OPEN = "?"
"""Marks an open question in a draft layout."""
MAX_LAYOUT_BYTES = 1 << 20


class ColumnRole(StrEnum):
    """The role of a column, or of a kind of row."""

    USE = "use"
    GENERATION = "generation"
    NET = "net"
    ENERGY = "energy"
    IGNORE = "ignore"
    TIME = "time"
    START = "start"
    END = "end"
    HOME = "home"
    KIND = "kind"
    UNIT = "unit"
    QUALITY = "quality"
    SUBSTITUTE = "substitute"
    RATING = "rating"
    CONNECTION = "connection"
    TEMPERATURE = "temperature"
    WIND = "wind"


class Meaning(NamedTuple):
    """A column's role with its details, parsed from text such as `use, Wh, counter, home ann`."""

    role: ColumnRole
    unit: Unit | None = None
    counter: bool = False
    home: str = ""
    remark: Text = ""
    mark: Mark | None = None
    is_answer: bool = False
    at_meter: bool = False

    @property
    def reason_to_ignore(self) -> Text:
        """Why a column, a kind of row or a part with this meaning is ignored."""
        return self.remark or Message("as described")


class UnknownMeaning(ValueError):
    """A text such as `use, Wh` has an unknown word."""

    def __init__(self, problem: Message, remedy: Message) -> None:
        super().__init__(join_messages([problem, remedy]))
        self.problem = problem
        self.remedy = remedy


def read_meaning(text: str) -> Meaning:
    """Return the meaning that a text gives. May raise `UnknownMeaning`."""
    role, *details = (word.strip() for word in text.split(","))
    if role.lower() not in tuple(ColumnRole):
        remedy = Message("write one of %(choices)s", choices=", ".join(ColumnRole))
        raise UnknownMeaning(Message("%(word)s is no meaning", word=repr(role)), remedy)
    meaning = Meaning(ColumnRole(role.lower()))
    if meaning.role is ColumnRole.IGNORE or (
        meaning.role is ColumnRole.QUALITY and details == ["generation"]
    ):
        return meaning._replace(remark=", ".join(details))
    for detail in details:
        if unit := next((unit for unit in Unit if unit.lower() == detail.lower()), None):
            meaning = meaning._replace(unit=unit)
        elif detail == "counter":
            meaning = meaning._replace(counter=True)
        elif detail == "register":
            meaning = meaning._replace(at_meter=True)
        elif detail in ("decimal point", "decimal comma"):
            meaning = meaning._replace(mark="." if detail == "decimal point" else ",")
        elif detail.startswith("home "):
            meaning = meaning._replace(home=detail.removeprefix("home ").strip())
        else:
            remedy = Message("write a unit such as kWh, counter, decimal comma, register, or home NAME")
            raise UnknownMeaning(Message("%(word)s is unknown", word=repr(detail)), remedy)
    return meaning


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """One publisher's files; the fields are documented in docs/reference/files/meter-files.md."""

    name: str = ""
    header: tuple[str, ...] = ()
    titles: tuple[str, ...] = ()
    time_zone: str | None = None
    label: Label | None = None
    unit: Unit | None = None
    dates: DateOrder | None = None
    direction: FlowDirection | None = None
    usual_direction: FlowDirection | None = None
    columns: dict[str, str] | None = None
    rows: dict[str, str] | None = None
    quality: dict[str, Literal["measured", "provisional", "estimated", "missing", "zero"]] | None = None
    home_columns: bool = False
    home_prefix: str = ""
    sums_repeated_hour: bool = False
    clock: Clock | None = None


@lru_cache(maxsize=4_096)
def _key(text: str) -> str:
    return fold(text).replace(" ", "") or text


def fits(pattern: str, text: str) -> bool:
    """Tell whether a name matches a pattern with `*` wildcards, ignoring case, accents and punctuation."""
    first, *others = (_key(piece) if piece.strip() else "" for piece in pattern.split("*"))
    rest = _key(text)
    if not others or not rest.startswith(first):
        return not others and rest == first
    rest = rest.removeprefix(first)
    for piece in (re.sub(r"\W", "", each) for each in others[:-1]):
        if piece not in rest:
            return False
        rest = rest.partition(piece)[2] if piece else rest
    return rest.endswith(re.sub(r"\W", "", others[-1]))


def key_for(table: Mapping[str, object], text: str) -> str | None:
    """Return the key of a layout's table that equals a name, or else the first pattern that fits it."""
    if text in table or not text:
        return text if text in table else None
    return next((pattern for pattern in table if fits(pattern, text)), None)


Described = tuple[Path, dict[str, Any]]
"""A layout's file and its parsed YAML."""


@cache
def built_in() -> tuple[Described, ...]:
    """Return the layouts that come with Wattloom."""
    file = Path(__file__).with_name("publishers.yaml")
    return tuple((file, each) for each in _parsed(file))


def described_in(places: Sequence[Path]) -> Iterator[Described]:
    """Yield the layouts of files and folders; raise `DataError` for one that cannot be read."""
    for place in places:
        for file in sorted([*place.glob("*.yaml"), *place.glob("*.yml")]) if place.is_dir() else [place]:
            tree = _parsed(file)
            names = tree.get("header") or tree.get("columns") if isinstance(tree, dict) else None
            if not isinstance(names, list | dict) or not all(isinstance(name, str) for name in names):
                remedy = Message(
                    "list the file's column names under `header`, or draft it with `readings check --draft`"
                )
                raise DataError(file=file, problem=Message("is no layout"), remedy=remedy)
            yield file, {"name": file.stem} | tree


class _RepeatedKey(yaml.MarkedYAMLError):
    """A mapping has the key `problem` twice."""


class _Loader(getattr(yaml, "CBaseLoader", yaml.BaseLoader)):  # type: ignore[misc]
    """A YAML loader that keeps values such as `010` and `No` as text, and refuses duplicate keys."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[str, Any]:
        """Build one mapping."""
        names = [str(key.value) for key, _ in node.value]
        for place, (key, _) in enumerate(node.value):
            if names[place] in names[:place]:
                raise _RepeatedKey(problem=key.value, problem_mark=key.start_mark)
        return dict(super().construct_mapping(node, deep))


def _parsed(file: Path) -> Any:  # noqa: ANN401 - YAML
    try:
        return yaml.load(read_text(file, most_bytes=MAX_LAYOUT_BYTES), Loader=_Loader)  # noqa: S506 - text only
    except (yaml.YAMLError, RecursionError) as failure:
        mark = getattr(failure, "problem_mark", None)
        problem = Message("is not valid YAML")
        if isinstance(failure, _RepeatedKey):
            problem = Message("is not valid YAML: %(key)s is written twice", key=failure.problem)
        remedy = Message("correct it, and put names that hold * or : in quotes")
        raise DataError(file=file, line=mark and mark.line + 1, problem=problem, remedy=remedy) from failure


def recognise(layouts: Sequence[Described], header: Sequence[str], titles: Sequence[str]) -> Layout | None:
    """Return the layout whose columns and titles all occur in the file; of several, the most specific.

    Raises
    ------
    DataError : that layout is faulty, or another file's fits just as well
    """
    found = []
    columns = {_key(cell): cell for cell in header}
    title_cells = {_key(cell): cell for cell in titles}
    for file, tree in layouts:
        wanted = ((tree.get("header") or tree["columns"], columns), (tree.get("titles", ()), title_cells))
        if all(_occurs(str(name), cells) for names, cells in wanted for name in names):
            found.append((sum(len(names) for names, _ in wanted), file, tree))
    if not found:
        return None
    count, file, tree = max(found, key=lambda each: each[0])
    for other_count, other_file, other in found:
        if other_count == count and other_file != file and other | {"name": ""} != tree | {"name": ""}:
            remedy = Message("remove one, or tell them apart by `titles`")
            raise DataError(
                file=file, problem=Message("fits the same files as %(file)s", file=other_file), remedy=remedy
            )
    return _checked(file, tree)


def _occurs(pattern: str, cells: Mapping[str, str]) -> bool:
    """Tell whether a pattern fits any cell. The cells' keys rule out most of a wide header cheaply."""
    start = pattern.partition("*")[0]
    prefix = _key(start) if start.strip() else ""
    return any(fits(pattern, cell) for key, cell in cells.items() if key.startswith(prefix))


def _checked(file: Path, tree: Mapping[str, Any]) -> Layout:
    def fault(key: str, problem: Message, remedy: Message, kind: type[DataError] = DataError) -> DataError:
        lines = enumerate(read_text(file).splitlines(), 1)
        line = next(
            (number for number, text in lines if re.match(rf"\W*{re.escape(key)}['\"]?:", text)), None
        )
        return kind(file=file, line=line, problem=problem, remedy=remedy)

    layout = Layout()
    for key, value in tree.items():
        if key not in Layout.__dataclass_fields__:
            remedy = Message("write one of %(choices)s", choices=", ".join(Layout.__dataclass_fields__))
            raise fault(key, Message("%(key)s is no field of a layout", key=key), remedy)
        for name, said in value.items() if isinstance(value, dict) else [(key, value)]:
            if said == OPEN:
                problem = Message("%(key)s is not answered yet", key=name)
                raise fault(name, problem, Message("replace the question mark"), Unclear)
        try:
            layout = replace(
                layout, **{key: getattr(msgspec.convert({key: value}, Layout, strict=False), key)}
            )
            if key == "time_zone":
                time_zone(value)
        except (msgspec.ValidationError, UnknownTimeZone):
            remedy = Message("write it as the manual shows")
            if key in EXAMPLES:
                remedy = Message("write %(choices)s", choices=EXAMPLES[key])
            raise fault(
                key, Message("%(key)s cannot be %(text)s", key=key, text=repr(value)), remedy
            ) from None
    for name, said in (*(layout.columns or {}).items(), *(layout.rows or {}).items()):
        try:
            read_meaning(said)
        except UnknownMeaning as failure:
            problem = Message("%(name)s cannot be read: %(reason)s", name=name, reason=failure.problem)
            raise fault(name, problem, failure.remedy) from None
    return layout


EXAMPLES = {
    "time_zone": Message("a time zone such as Europe/Berlin, or an offset such as +05:30"),
    "clock": Message("local or stated"),
    "label": Message("start or end"),
    "unit": Message("Wh, kWh, MWh, W or kW"),
    "dates": Message("day-first or month-first"),
    "direction": Message("use, generation or net"),
    "columns": Message(
        "use, generation, net or ignore after each name; use and generation may be followed by a unit"
    ),
    "rows": Message("use, generation, net or ignore after each name"),
    "quality": Message("measured, provisional, estimated, missing or zero after each code"),
    "home_columns": Message("true or false"),
}


def draft_text(findings: FileFindings) -> str:
    """Return a draft layout file for the findings; `?` marks each open question."""

    def quoted(value: object) -> str:
        return json.dumps(value, ensure_ascii=False)

    lines = [f"# Layout of a meter file, used for every file with this header. Replace each {quoted(OPEN)}."]
    for key, value in findings.draft.items():
        entries = value if isinstance(value, dict) else {}
        hint = f"  # {EXAMPLES[key]}" if OPEN in (value, *entries.values()) else ""
        if value:
            lines.append(f"{key}:{hint}" if entries else f"{key}: {quoted(value)}{hint}")
        lines += [f"  {quoted(name)}: {quoted(said)}" for name, said in entries.items()]
        if entries and hint:
            lines.append(
                "  # All that are called use are added up. Write ignore for one that is within another."
            )
    known = [each for each in findings.entries if each.verdict is not Treatment.ASKED][:50]
    lines += ["", "# Read without being told:"] * bool(known)
    lines += [" ".join(f"# {each.subject}: {each.verdict}, {each.detail}".split()) for each in known]
    return "\n".join(lines) + "\n"
