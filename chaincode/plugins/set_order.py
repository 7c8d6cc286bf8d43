"""Gives sets the same order on all nodes.

A fixed hash seed would not be enough, because the hashes of records, and of `None` in Python 3.11, depend
on memory addresses.
"""

import copy
import dataclasses
from enum import Enum
from typing import Any

from msgspec import Struct, structs

from chaincode.plugins.budget import CURRENT, Budget

SETS = (set, frozenset)


def ordered(value: Any) -> Any:
    """Return a set's members in ascending order. Return any other value unchanged."""
    if not isinstance(value, SETS):
        return value
    budget = CURRENT.get()
    if budget is None:
        return value
    if budget.is_import and not any(map(_has_random_hash, value)):
        return value  # old blocks may depend on Python's own order, which is stable here
    budget.spend(2 + len(value))
    if set(map(type, value)) in ({str}, {int}):
        return sorted(value)
    return sorted(value, key=lambda member: _sort_key(member, budget))


def _has_random_hash(value: object) -> bool:
    if isinstance(value, tuple | frozenset):
        return any(map(_has_random_hash, value))
    return not isinstance(value, int)


def _sort_key(value: Any, budget: Budget) -> tuple[str, Any]:
    """Return a key by which values of any mix of types can be sorted."""
    budget.spend(4)
    for kind in (int, str, bytes):
        if isinstance(value, kind):
            return kind.__name__, value
    name = type(value).__qualname__
    if isinstance(value, Enum):
        return name, str(value.name)
    if isinstance(value, frozenset):
        return name, sorted(_sort_key(member, budget) for member in value)
    if isinstance(value, Struct):
        value = structs.astuple(value)
    elif dataclasses.is_dataclass(type(value)):
        value = tuple(getattr(value, field.name) for field in dataclasses.fields(value))
    if isinstance(value, tuple):
        return name, [_sort_key(part, budget) for part in value]
    return name, repr(value)


class _Text(str):
    """Text that stands for a value, also inside the `repr` of a container."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


def printable(value: Any) -> Any:
    """Return a value that prints like the given one, but with the sets in it in ascending order."""
    budget = CURRENT.get()
    if budget is None:
        return value
    budget.spend(2)
    kind: Any = type(value)
    if kind in SETS and value:
        members = "{" + ", ".join(repr(printable(member)) for member in ordered(value)) + "}"
        return _Text(members if kind is set else f"frozenset({members})")
    if kind in (list, tuple):
        return kind(map(printable, value))
    if kind is dict:
        return {printable(key): printable(item) for key, item in value.items()}
    if isinstance(value, Struct) and kind.__repr__ is Struct.__repr__ and kind.__str__ is object.__str__:
        shown = copy.copy(value)
        for name in value.__struct_fields__:
            structs.force_setattr(shown, name, printable(getattr(value, name)))
        return shown
    return value
