"""Gives sets the same order on all nodes.

A fixed hash seed would not be enough, because the hashes of records, and of `None` in Python 3.11, depend
on memory addresses.
"""

import copy
import dataclasses
from collections import OrderedDict, defaultdict
from collections.abc import Callable
from enum import Enum
from functools import partial
from typing import Any

from msgspec import Struct, structs

from chaincode.plugins.budget import CURRENT, Budget

SETS = (set, frozenset)
_CONTAINERS = (*SETS, dict, list, tuple)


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
    if value is None:
        return name, 0
    if isinstance(value, Enum):
        return name, str(value.name)
    if isinstance(value, frozenset):
        return name, sorted(_sort_key(member, budget) for member in value)
    own_type: Any = type(value)
    if own_type.__hash__ is object.__hash__ or own_type.__repr__ is object.__repr__:
        attributes = sorted(getattr(value, "__dict__", {}).items())  # its address must not count
        return name, repr([pair for pair in attributes if isinstance(pair[1], int | str | bytes)])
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
    if isinstance(value, _CONTAINERS) or _has_generated_repr(value):
        return replace_sets(value, _as_text, enters=_has_generated_repr)
    return value


def _as_text(members: Any) -> object:
    if not members:
        return members
    text = "{" + ", ".join(repr(printable(member)) for member in ordered(members)) + "}"
    return _Text(text if type(members) is set else f"{type(members).__name__}({text})")


def _has_generated_repr(value: object) -> bool:
    """Tell whether a record prints its fields, and has no method that could compute with them instead."""
    kind: Any = type(value)
    if kind.__str__ is not object.__str__:
        return False
    if isinstance(value, Struct):
        return bool(kind.__repr__ is Struct.__repr__)
    return dataclasses.is_dataclass(kind) and hasattr(kind.__repr__, "__wrapped__")


def replace_sets(
    value: Any, replacement: Callable[[Any], object], *, enters: Callable[[object], bool] = lambda _: True
) -> Any:
    """Return a copy of a value with each set replaced. `enters` chooses the records to look into."""
    budget = CURRENT.get()
    if budget is None:
        return value
    budget.spend(2)
    if isinstance(value, SETS):
        return replacement(value)
    inner = partial(replace_sets, replacement=replacement, enters=enters)
    if type(value) in (list, tuple):
        return type(value)(map(inner, value))
    if type(value) in (dict, defaultdict, OrderedDict):
        mapping = value.copy()
        mapping.clear()
        mapping.update((inner(key), inner(item)) for key, item in value.items())
        return mapping
    if isinstance(value, Struct) and enters(value):
        value = copy.copy(value)
        for name in value.__struct_fields__:
            structs.force_setattr(value, name, inner(getattr(value, name)))
    elif dataclasses.is_dataclass(type(value)) and enters(value):
        value = copy.copy(value)
        for field in dataclasses.fields(value):
            object.__setattr__(value, field.name, inner(getattr(value, field.name)))
    return value


def require_sortable(budget: Budget, what: str, value: object, data: bytes) -> None:
    """Refuse an encoded value with a set of sets, because the encoder leaves those in a random order."""

    def check(members: Any) -> object:
        if len(members) > 1 and any(_holds_set(member) and _has_random_hash(member) for member in members):
            budget.reject(what, "a set of sets has no order; use a set of sorted tuples")
        return members

    if b"[[" in data and not budget.in_built_in:
        replace_sets(value, check)


def _holds_set(value: object) -> bool:
    return isinstance(value, frozenset) or (isinstance(value, tuple) and any(map(_holds_set, value)))
