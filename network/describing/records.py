"""The fields of a record: each with its type, unit, range, default and an example."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from enum import Enum
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import inspect

from chaincode.api import Int64Array
from chaincode.api.versions import added_in
from network.describing import docstrings

UNITS: Final = (
    ("_pico_per_kwh", "1e-12 of the currency per kWh"),
    ("_nano_per_kwh", "1e-9 of the currency per kWh"),
    ("_nano_per_wh", "1e-9 of the currency per Wh"),
    ("_nano_kwh", "1e-9 kWh"),
    ("_nano", "1e-9 of the currency"),
    ("_wh", "Wh"),
    ("_s", "seconds"),
)
"""The unit for each field name suffix; the first match is used."""

EXCEPT: Final = {"rho_nano": "1e-9 of the currency per kWh²"}


class Field(NamedTuple):
    """A field's description; `default` is empty if it is required, and `kind` is msgspec's type info."""

    name: str
    type: str
    meaning: str
    default: str
    kind: inspect.Type


def struct_of(record: Any) -> inspect.StructType:  # noqa: ANN401 - whatever a function may be annotated with
    """Return what msgspec knows of a record; raise `TypeError` if it is none."""
    info = inspect.type_info(record)
    if not isinstance(info, inspect.StructType):
        raise TypeError(f"{record} is not a record")
    return info


def reached_from(kinds: Iterable[Any]) -> list[type]:
    """Return all record types that the given types contain, directly or not, sorted by name."""
    found = {record for kind in kinds for record in _walk(inspect.type_info(kind))}
    named = (each for each in found if each.__name__ != "Page")
    return sorted(named, key=lambda each: (each.__name__, each.__module__))


@dataclass(frozen=True, slots=True)
class Writer:
    """Describes records and their fields' types in words.

    `record` writes a record's name, `code` a literal value; `packed` is what an array is called. Patterns are
    left out unless asked for: what a type says of itself is easier to read.
    """

    record: Callable[[type], str] = lambda cls: cls.__name__
    code: Callable[[object], str] = str
    packed: str = "list of integers"
    patterns: bool = False

    def fields(self, record: type) -> list[Field]:
        """Describe the fields of a record, starting with its type tag if it has one."""
        described = {
            name.strip(): text
            for names, text in docstrings.parse(record).sections.get("Fields", [])
            for name in names.split(",")
        }
        info = struct_of(record)
        found = [self._field(field, described.get(field.name, "")) for field in info.fields]
        if info.tag_field is None:
            return found
        tag = inspect.LiteralType((info.tag,))
        return [Field(self.code(info.tag_field), self._words(tag), "which record this is", "", tag), *found]

    def name_of(self, kind: Any) -> str:  # noqa: ANN401 - as above
        """Return a type's name."""
        return self._words(inspect.type_info(kind))

    def _field(self, field: inspect.Field, described: str) -> Field:
        unit, limits = self._limits(field.type)
        if not unit and "1e-9" not in described:
            unit = _unit_of(field.name)
        meaning = "; ".join(filter(None, (described.rstrip("."), unit, limits)))
        name = self.code(field.encode_name)
        kind = field.type
        return Field(name, self._words(kind), meaning, self._default(field), kind)

    def _default(self, field: inspect.Field) -> str:
        if field.required:
            return ""
        if field.default_factory is not msgspec.NODEFAULT:
            value = field.default_factory()
            return "may be left out: " + (
                str(list(value)) if isinstance(value, Int64Array) else self.code(repr(value))
            )
        value = field.default
        if value is None or value is msgspec.NODEFAULT:  # the second stands for UNSET
            version = added_in(field)
            return "may be left out" + (f"; needs rules {version}" if version > 1 else "")
        return f"may be left out: {self.code(_json(value.value if isinstance(value, Enum) else value))}"

    def _limits(self, kind: inspect.Type) -> tuple[str, str]:
        """Return a type's own description, and the range that it allows."""
        description = ""
        if isinstance(kind, inspect.Metadata):
            description = (kind.extra_json_schema or {}).get("description", "")
            kind = kind.type
        limits = ", ".join(self._bounds(kind))
        if isinstance(kind, inspect.ListType) and not description:
            description, _ = self._limits(kind.item_type)
        return description, limits

    def _bounds(self, kind: inspect.Type) -> Iterator[str]:
        match kind:
            case inspect.IntType(ge=low, le=high) if low is not None and high is not None:
                yield f"{_number(low)} to {_number(high)}"
            case (
                inspect.StrType(min_length=low, max_length=high)
                | inspect.BytesType(min_length=low, max_length=high)
            ):
                if high is not None:
                    yield f"{low or 0} to {high} long"
                if self.patterns and isinstance(kind, inspect.StrType) and kind.pattern:
                    yield self.code(kind.pattern.removeprefix(r"\A").removesuffix(r"\Z"))
            case inspect.ListType(min_length=low, max_length=high) if high is not None:
                yield f"{high} of them" if low == high else f"{low or 0} to {high} of them"

    def _words(self, kind: inspect.Type) -> str:
        match kind:
            case inspect.Metadata(type=inner):
                return self._words(inner)
            case inspect.StructType(cls=cls, fields=fields):
                if cls.__name__ == "Page":
                    return f"page of {self._words(fields[0].type).removeprefix('list of ')}"
                return self.record(cls)
            case inspect.ListType(item_type=item):
                return f"list of {self._words(item)}"
            case inspect.TupleType(item_types=items):
                return f"({', '.join(map(self._words, items))})"
            case inspect.DictType(key_type=key, value_type=value):
                return f"object of {self._words(key)} to {self._words(value)}"
            case inspect.UnionType(types=types):
                return " or ".join(map(self._words, types))
            case inspect.EnumType(cls=cls):
                return ", ".join(self.code(_json(member.value)) for member in cls)
            case inspect.LiteralType(values=values):
                return ", ".join(self.code(_json(value)) for value in values)
            case inspect.CustomType(cls=cls) if cls is Int64Array:
                return self.packed
        return _PLAIN[type(kind)]


_PLAIN: Final = {
    inspect.IntType: "integer",
    inspect.StrType: "string",
    inspect.BytesType: "bytes",
    inspect.BoolType: "true or false",
    inspect.NoneType: "null",
}


def _json(value: object) -> str:
    return msgspec.json.encode(value).decode()


def _number(value: int) -> str:
    """Format a number readably, as a power of 2 or 10 if it is a large one."""
    if value.bit_count() == 1 and value >= 2**20:
        return f"2^{value.bit_length() - 1}"
    digits = str(value)
    if len(digits) > 6 and digits.strip("0") == "1":
        return f"10^{len(digits) - 1}"
    if len(digits) > 6 and digits.strip("9") == "":
        return f"10^{len(digits)} - 1"
    if value < 0:
        return f"-{_number(-value)}"
    return f"{value:,}"


def _unit_of(name: str) -> str:
    if name in EXCEPT:
        return EXCEPT[name]
    return next((unit for end, unit in UNITS if name.endswith(end)), "")


def _walk(kind: inspect.Type) -> Iterator[type]:
    match kind:
        case inspect.Metadata(type=inner):
            yield from _walk(inner)
        case inspect.StructType(cls=cls, fields=fields):
            yield cls if isinstance(cls, type) else cls.__origin__
            for field in fields:
                yield from _walk(field.type)
        case inspect.ListType(item_type=item):
            yield from _walk(item)
        case inspect.UnionType(types=types):
            for member in types:
                yield from _walk(member)
