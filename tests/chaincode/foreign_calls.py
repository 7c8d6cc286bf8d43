"""Arguments as anybody could write them: JSON that a function takes, at its limits, and other JSON."""

import json
import re
import struct
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from msgspec import inspect

from chaincode.api import Int64Array
from chaincode.api.contract import Function
from tests.support import searches


def explore(check: Callable[[st.DataObject], None], *, examples: int = 2_000) -> None:
    """Call a check with so many draws; raise the simplest failure."""
    unhurried = settings(
        max_examples=searches.examples(examples), deadline=None, suppress_health_check=list(HealthCheck)
    )
    unhurried(given(st.data())(check))()


INT64 = -(2**63), 2**63 - 1
LONGEST = "m" * 64
WORDS = [
    "hills",
    "zoe",
    LONGEST,
    "hills.zoe",
    f"{LONGEST}.{LONGEST}",
    "9999999999.999999",
    "ab" * 20,
    "ab" * 32,
]

HOSTILE = [
    b"null",
    b"true",
    b"{}",
    b"[]",
    b"-1",
    b"1.0",
    b"1e400",
    b"NaN",
    b"-0",
    b"01",
    b'""',
    b'"\xff"',
    rb'"\ud800"',
    rb'"\u0000"',
    b'"' + b"x" * 300 + b'"',
    b"9" * 19,
    b"9" * 20,
    b"9" * 5_000,
    b"[" * 40 + b"]" * 40,
    b"[" * 5_000,
    b'{"a":' * 20_000 + b"1" + b"}" * 20_000,
]

Texts = st.SearchStrategy[bytes]


class Writer:
    """Writes JSON for types; `known` are values, by the names of fields, with which calls find something."""

    def __init__(self, known: Mapping[str, Sequence[object]]) -> None:
        self._known = {
            name: st.sampled_from([_json(each) for each in values]) for name, values in known.items()
        }
        self._records: dict[type, Texts] = {}

    def arguments(self, function: Function) -> Texts:
        """Return arguments: most are what the function takes, some have something else in a place."""
        if function.argument is None:
            return st.sampled_from([b"", b"", b"{}", b"null", b"[" * 5_000])
        if function.argument not in self._records:
            self._records[function.argument] = self._any(inspect.type_info(function.argument))
        return self._records[function.argument]

    def _any(self, kind: inspect.Type) -> Texts:
        return _mostly(self._fitting(kind), st.sampled_from(HOSTILE), often=80)

    def _fitting(self, kind: inspect.Type) -> Texts:
        match kind:
            case inspect.Metadata():
                return self._fitting(kind.type)
            case inspect.IntType():
                return _integers(kind)
            case inspect.StrType():
                return _texts(kind).map(_json)
            case inspect.BytesType():
                sizes = st.integers(kind.min_length or 0, min(kind.max_length or 100, 300))
                return sizes.flatmap(lambda size: st.binary(min_size=size, max_size=size)).map(_base64)
            case inspect.BoolType():
                return st.sampled_from([b"true", b"false"])
            case inspect.NoneType():
                return st.just(b"null")
            case inspect.EnumType():
                return st.sampled_from([_json(each.value) for each in kind.cls])
            case inspect.LiteralType():
                return st.sampled_from([_json(each) for each in kind.values])
            case inspect.CustomType() if kind.cls is Int64Array:
                return _arrays().map(_base64)
            case inspect.ListType():
                least = kind.min_length or 0
                most = min(kind.max_length or 4, max(4, least))
                items = st.lists(self._any(kind.item_type), min_size=least, max_size=most)
                return items.map(lambda each: b"[" + b",".join(each) + b"]")
            case inspect.TupleType():
                items = st.tuples(*map(self._any, kind.item_types))
                return items.map(lambda texts: b"[" + b",".join(texts) + b"]")
            case inspect.DictType():
                return st.lists(
                    st.tuples(self._any(kind.key_type), self._any(kind.value_type)), max_size=3
                ).map(_object)
            case inspect.UnionType():
                return st.one_of([self._any(each) for each in kind.types])
            case inspect.StructType():
                return self._record(kind)
        raise TypeError(f"arguments have no {kind}")

    def _record(self, kind: inspect.StructType) -> Texts:
        """Write a record with its fields in any order, and at times without those that may be left out."""
        tag = [] if kind.tag is None else [st.just((_json(kind.tag_field), _json(kind.tag)))]
        fields = [self._field(field) for field in kind.fields]
        pairs = st.tuples(*tag, *fields).map(lambda found: [pair for pair in found if pair is not None])
        return _mostly(pairs, pairs.flatmap(st.permutations), often=10).map(_object)

    def _field(self, field: inspect.Field) -> st.SearchStrategy[tuple[bytes, bytes] | None]:
        values = self._any(field.type)
        if field.name in self._known:
            values = _mostly(self._known[field.name], values, often=6)
        pair = st.tuples(st.just(_json(field.encode_name)), values)
        return pair if field.required else st.none() | pair


def at_limits(function: Function, arguments: bytes) -> list[bytes]:
    """Return copies of the arguments, each with one integer at the lower or upper limit of its type."""
    try:
        value = json.loads(arguments)
    except (ValueError, RecursionError):
        return []
    return [_json(each) for each in _at_limits(inspect.type_info(function.argument), value)]


def _at_limits(kind: inspect.Type, value: object) -> Iterator[object]:
    match kind, value:
        case inspect.Metadata(), _:
            yield from _at_limits(kind.type, value)
        case inspect.IntType(), _:
            yield from _limits(kind)
        case inspect.UnionType(), _:
            for each in kind.types:
                yield from _at_limits(each, value)
        case inspect.ListType(), [first, *others]:
            for changed in _at_limits(kind.item_type, first):
                yield [changed, *others]
        case inspect.StructType(), dict():
            for field in kind.fields:
                for changed in _at_limits(field.type, value.get(field.encode_name)):
                    yield value | {field.encode_name: changed}


def _limits(kind: inspect.IntType) -> tuple[int, int]:
    return INT64[0] if kind.ge is None else kind.ge, INT64[1] if kind.le is None else kind.le


def _mostly(usual: st.SearchStrategy, rare: st.SearchStrategy, *, often: int) -> st.SearchStrategy:
    return st.integers(0, often).flatmap(lambda luck: rare if luck == often // 2 + 1 else usual)


def _integers(kind: inspect.IntType) -> Texts:
    least, most = _limits(kind)
    liked = [each for each in (0, 1, 2, 20, 3600, least, most) if least <= each <= most]
    return _mostly(st.sampled_from(liked), st.integers(least, most), often=2).map(_json)


def _texts(kind: inspect.StrType) -> st.SearchStrategy[str]:
    if kind.pattern is None:
        return st.sampled_from(["", *WORDS]) | st.text(max_size=min(kind.max_length or 50, 50))
    fitting = [word for word in WORDS if re.search(kind.pattern, word)]
    return st.sampled_from(fitting) | st.from_regex(kind.pattern) if fitting else st.from_regex(kind.pattern)


def _arrays() -> st.SearchStrategy[bytes]:
    cells = st.sampled_from([0, 1, -1, 1_000, 10**6, *INT64])
    alike = st.tuples(cells, st.sampled_from([0, 1, 2, 24, 96])).map(lambda drawn: [drawn[0]] * drawn[1])
    return (alike | st.lists(cells, max_size=4)).map(lambda row: struct.pack(f"<{len(row)}q", *row))


def _json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False).encode(errors="replace")


def _base64(raw: bytes) -> bytes:
    return _json(b64encode(raw).decode())


def _object(pairs: list[tuple[bytes, bytes]]) -> bytes:
    return b"{" + b",".join(name + b":" + value for name, value in pairs) + b"}"
