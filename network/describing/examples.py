"""Generates example arguments for contract functions, from the name and type of each field."""

import re
from base64 import b64encode
from typing import Any, Final, get_args, get_origin

import msgspec
from msgspec import inspect

from chaincode.api import Int64Array, Private
from chaincode.api.records import TimeS
from network.describing.records import struct_of

TEXTS: Final = {
    "payee": "north.bob",
    "partner": "north.bob",
    "market_id": "valley",
    "session_id": "tomorrow",
    "manufacturer": "acme",
    "node": "north-1",
    "debtor": "south",
    "currency": "EUR",
    "time_zone": "Europe/Vienna",
    "address": "127.0.0.1:7490",
}
"""Example values for the string fields with these names."""

HEX: Final = "0123456789abcdef"
USUAL_TEXTS: Final = ("north", "north.ann", "0000000042.000001", f"north.{HEX * 4}", HEX * 4, (HEX * 3)[:40])
"""Example values for other string fields; the first that matches the field's pattern is used."""

NUMBERS: Final = (("_nano_per_wh", 200_000), ("_nano", 10**9), ("_wh", 1_000), ("day_s", 86_400), ("_s", 900))
"""Example numbers by field name suffix: 0.20 per kWh, 1.00, 1 kWh, a day, a quarter of an hour."""

NEEDED: Final = {"OpenMasked": {"terms": {"metered": True}}}
"""Nested fields that are normally optional, but that the examples of these records must include."""

ALTERNATIVES: Final = {"MeterEnrolment": "chain"}
"""The field that an example shows, for records that need one of several optional fields."""

TIME: Final = inspect.type_info(TimeS)


def example(record: type[msgspec.Struct], *, at_s: int) -> dict[str, Any]:
    """Return an example argument with all required fields; every time in it is `at_s`."""
    info = struct_of(record)
    tag = {} if info.tag_field is None else {info.tag_field: info.tag}
    alternative = ALTERNATIVES.get(record.__name__)
    given = (field for field in info.fields if field.required or field.name == alternative)
    found = tag | {field.encode_name: value_of(field.name, field.type, at_s=at_s) for field in given}
    return found | {name: found[name] | more for name, more in NEEDED.get(record.__name__, {}).items()}


def value_of(name: str, kind: inspect.Type, *, at_s: int) -> Any:  # noqa: ANN401 - JSON
    """Return an example value for a field of this name and type."""
    if kind == TIME:
        return at_s
    match kind:
        case inspect.Metadata(type=inner):
            return value_of(name, inner, at_s=at_s)
        case inspect.IntType(ge=low, le=high):
            usual = next((number for end, number in NUMBERS if name.endswith(end)), 1)
            return min(max(usual, usual if low is None else low), usual if high is None else high)
        case inspect.StrType(pattern=pattern):
            texts = (TEXTS.get(name, ""), *USUAL_TEXTS)
            return next(text for text in texts if text and re.search(pattern or "", text))
        case inspect.BytesType(min_length=low):
            return b64encode(bytes(low or 1)).decode()
        case inspect.CustomType(cls=cls) if cls is Int64Array:
            return [value_of(name, inspect.IntType(), at_s=at_s)]
        case inspect.ListType(item_type=item, min_length=low):
            return _list_of(value_of(name, item, at_s=at_s), low or 1)
        case inspect.TupleType(item_types=items):
            return [value_of(name, item, at_s=at_s) for item in items]
        case inspect.DictType(key_type=key, value_type=value):
            return {value_of(name, key, at_s=at_s): value_of(name, value, at_s=at_s)}
        case inspect.StructType(cls=cls) if get_origin(cls) is Private:
            return {"value": example(get_args(cls)[0], at_s=at_s), "readers": ["north", "south"]}
        case inspect.StructType(cls=cls):
            return example(cls, at_s=at_s)
        case inspect.UnionType(types=types):
            return value_of(name, types[0], at_s=at_s)
        case inspect.EnumType(cls=cls):
            return next(iter(cls)).value
        case inspect.LiteralType(values=values):
            return values[0]
    return True


def _list_of(first: object, count: int) -> list[object]:
    """Return an example list, whose further items name another party or organisation than the first."""
    other = "north.bob" if first == "north.ann" else first
    if isinstance(first, dict) and "organisation" in first:
        other = first | {"organisation": "south"}
    return [first, *[other] * (count - 1)]
