"""YAML files of settings, read strictly: plain values only, and no key twice."""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, TypeVar

import msgspec
import yaml

from wattloom.errors import WattloomError

MAX_FILE_BYTES = 1 << 20

RecordT = TypeVar("RecordT")

_YAML_WORDS = {
    "Expected `float`": "Expected a number",
    "Invalid decimal string": "Expected a number such as 15.25",
    "Invalid RFC3339 encoded date": "Expected a day such as 2026-01-31",
    "`array` of length >= 1": "a list with at least one entry",
    "`datetime` with a timezone component": "a time such as 2026-01-31T09:00:00+01:00",
    "`datetime`": "a time such as 2026-01-31T09:00:00+01:00",
    "`int`": "a whole number",
    "`str`": "a text",
    "`object`": "a mapping of names to values",
    "`array`": "a list",
    "`bool`": "true or false",
    "`null`": "nothing",
    "`float`": "a fraction",
    "str | object": "a name or a mapping",
    "float | array": "a number or a list",
}


class FieldError(WattloomError):
    """A field of a YAML file, or an option in its place, cannot be used."""

    def __init__(self, field: str, what: str) -> None:
        super().__init__(f"{field}: {what}")
        self.field, self.what = field, what


class _Loader(yaml.SafeLoader):
    """Refuses a key that is written twice; YAML would silently take the last."""

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:  # noqa: ANN401 - YAML
        """Build one value; name the line of one that cannot be, such as 30 February."""
        try:
            return super().construct_object(node, deep)
        except ValueError as error:
            raise yaml.MarkedYAMLError(problem=str(error), problem_mark=node.start_mark) from error

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        """Build one mapping."""
        seen: set[str] = set()
        for key, _ in node.value:
            name = str(key.value)
            if name in seen:
                raise FieldError(name, f"is written twice (line {key.start_mark.line + 1}); leave one")
            seen.add(name)
        return super().construct_mapping(node, deep)


def read_yaml(path: Path) -> Any:  # noqa: ANN401 - YAML
    """Return what a YAML file holds; raise `FieldError` if it cannot be read."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise FieldError(str(path), f"cannot be read: {error.strerror}") from error
    if len(data) > MAX_FILE_BYTES:
        raise FieldError(str(path), f"is larger than {MAX_FILE_BYTES} bytes, so it cannot be a configuration")
    return parse_yaml(data)


def parse_yaml(data: bytes | str) -> Any:  # noqa: ANN401 - YAML
    """Return what a YAML document holds; raise `FieldError` if it is malformed."""
    try:
        return yaml.load(data, Loader=_Loader)  # noqa: S506 - a SafeLoader
    except yaml.MarkedYAMLError as error:
        line = "" if error.problem_mark is None else f" near line {error.problem_mark.line + 1}"
        raise FieldError("the file", f"is not valid YAML{line}: {error.problem}") from error
    except (yaml.YAMLError, RecursionError) as error:
        raise FieldError("the file", f"is not valid YAML: {' '.join(str(error).split())}") from error


def as_record(
    tree: Any,  # noqa: ANN401 - YAML
    record: type[RecordT],
    known: Iterable[tuple[str, Sequence[str]]],
) -> RecordT:
    """Take what a YAML document holds as a record; raise `FieldError` naming the field.

    `known` lists the names allowed below each path; the first entry is the file's own.
    """
    try:
        return msgspec.convert({} if tree is None else tree, record)
    except msgspec.ValidationError as error:
        refusal = _refusal(error, record, known)
        raise FieldError(_with_name(refusal.field, tree, record), refusal.what) from error


def _with_name(place: str, tree: Any, record: type) -> str:  # noqa: ANN401 - YAML
    """Name the wrong entry of a mapping, which the type checker calls `[...]`."""
    field, mark, rest = place.partition("[...]")
    for name, value in tree[field].items() if mark and field in tree else ():
        try:
            msgspec.convert(tree | {field: {name: value}}, record)
        except msgspec.ValidationError:
            return f"{field}.{name}{rest}"
    return place


def _refusal(
    error: msgspec.ValidationError, record: type, known: Iterable[tuple[str, Sequence[str]]]
) -> FieldError:
    """Say where and what, in the file's own words."""
    what, _, path = str(error).partition(" - at ")
    place = re.sub(r"^`(key` in `)?\$\.?|`$", "", path) or "the file"
    if path.startswith("`key` in"):
        return FieldError(place, "each name must be a text; write decimals with a point, not with a comma")
    if missing := re.fullmatch(r"Object missing required field `(.*)`", what):
        return FieldError(place, f"lacks {missing[1]}; add it")
    if word := re.fullmatch(r"Invalid enum value (.*)", what):
        words = ", ".join(str(word) for each in _kinds_of(record, place) for word in each.get("enum", ()))
        return FieldError(place, f"{word[1]} is unknown; write one of {words}")
    if "matching regex" in what:
        patterns = [each for each in _kinds_of(record, place) if "pattern" in each]
        told = [each["description"] for each in patterns if "description" in each]
        return FieldError(place, f"expected {told[0]}" if told else "is not written as it must be")
    unknown = re.fullmatch(r"Object contains unknown field `(.*)`", what)
    if unknown is None:
        return FieldError(place, _in_yaml_words(what))
    fields = next(fields for start, fields in known if place.startswith(start))
    name = unknown[1] if place == "the file" else f"{place}.{unknown[1]}"
    return FieldError(name, f"is unknown; write one of {', '.join(fields)}")


def _kinds_of(record: type, place: str) -> list[dict[str, Any]]:
    """Return what a field takes, as JSON schemas, whichever of the file's records has it."""
    field = re.findall(r"[a-z]\w*", place)[-1]
    kinds = msgspec.json.schema(record)["$defs"]
    fields = [kind["properties"][field] for kind in kinds.values() if field in kind.get("properties", ())]
    named = re.findall(r"#/\$defs/(\w+)", str(fields))
    return [*fields, *(kinds[name] for name in dict.fromkeys(named))]


def _in_yaml_words(what: str) -> str:
    """Replace the type checker's words by those of people who write YAML."""
    for theirs, ours in _YAML_WORDS.items():
        what = what.replace(theirs, ours)
    return what[0].lower() + what[1:]
