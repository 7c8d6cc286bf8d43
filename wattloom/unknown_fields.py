"""Handles fields that a later release added to a record: readers ignore them, except in `whole` types."""

from collections.abc import Hashable, Iterator
from functools import cache
from typing import Annotated, Any, Final, NamedTuple, TypeVar, cast

import msgspec
from msgspec import Meta, inspect

T = TypeVar("T")

_WHOLE: Final = "whole"


def whole(kind: type[T]) -> type[T]:
    """Mark a result type whose unknown fields are refused, at any depth: `whole(Period)`.

    Use it for all that is hashed, signed, billed or proven.
    """
    return cast("type[T]", Annotated[kind, Meta(extra={_WHOLE: True})])


class KnownPart(NamedTuple):
    """JSON without its unknown fields; `needed` names those of records that are to be read whole."""

    data: bytes
    needed: list[str]


def known_part(data: bytes, kind: type[Any]) -> KnownPart:
    """Remove the JSON fields that `kind` does not have; other errors are left for its decoder."""
    try:
        tree = msgspec.json.decode(data)
        needed = list(_remove(tree, _shape(cast("Hashable", kind)), is_whole=False))
        return KnownPart(msgspec.json.encode(tree), needed)
    except (ValueError, msgspec.MsgspecError, RecursionError):
        return KnownPart(data, [])


@cache
def _shape(kind: Hashable) -> inspect.Type:
    return inspect.type_info(kind)


def _remove(value: object, shape: inspect.Type, *, is_whole: bool) -> Iterator[str]:
    """Remove unknown fields in place, and yield the names of those in whole records."""
    parts: list[tuple[object, inspect.Type]] = []
    match shape, value:
        case inspect.Metadata(), _:
            parts = [(value, shape.type)]
            is_whole = is_whole or _WHOLE in (shape.extra or ())
        case inspect.UnionType(), dict() | list():
            parts = [(value, each) for each in shape.types]
        case inspect.StructType(), dict() if _has_tag(value, shape):
            known = {each.encode_name: each.type for each in shape.fields}
            for name in sorted(value.keys() - known.keys() - {shape.tag_field}):
                del value[name]
                if is_whole:
                    yield f"{getattr(shape.cls, '__name__', 'record')}.{name}"
            parts = [(value[name], each) for name, each in known.items() if name in value]
        case inspect.DictType(), dict():
            parts = [(each, shape.value_type) for each in value.values()]
        case inspect.CollectionType(), list():
            parts = [(each, shape.item_type) for each in value]
        case inspect.TupleType(), list():
            parts = list(zip(value, shape.item_types, strict=False))
    for part, its_shape in parts:
        if isinstance(part, dict | list):
            yield from _remove(part, its_shape, is_whole=is_whole)


def _has_tag(value: dict[str, object], shape: inspect.StructType) -> bool:
    return shape.tag_field is None or value.get(shape.tag_field, shape.tag) == shape.tag
