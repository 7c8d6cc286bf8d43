"""Types for contract records: quantities with units and ranges, integer arrays, and their encoding.

The canonical form is JSON with sorted keys, no spaces and integers only.
"""

import binascii
import re
import struct
from collections.abc import Hashable, Iterable, Iterator
from functools import lru_cache
from typing import Annotated, Any, TypeVar, cast

import msgspec
from msgspec import Meta

from chaincode.api.errors import InvalidArgument

MAX_INT = 2**62

EnergyWh = Annotated[int, Meta(ge=0, le=10**12, description="energy, whole watt-hours")]
SignedEnergyWh = Annotated[int, Meta(ge=-(10**12), le=10**12, description="energy, whole Wh; positive buys")]
AmountNano = Annotated[int, Meta(ge=0, le=MAX_INT, description="money, 1e-9 of the currency")]
PositiveAmountNano = Annotated[int, Meta(ge=1, le=MAX_INT, description="money, 1e-9 of the currency")]
PriceNanoPerWh = Annotated[
    int, Meta(ge=-(10**12), le=10**12, description="price, 1e-9 of the currency per Wh")
]
LAST_TIME_S = 10**10 - 1
TimeS = Annotated[int, Meta(ge=0, le=LAST_TIME_S, description="time, whole seconds since 1970 UTC")]
DurationS = Annotated[int, Meta(ge=1, le=10**9, description="duration, whole seconds")]
Name = Annotated[
    str, Meta(pattern=r"\A[a-z0-9][a-z0-9-]{0,63}\Z", description="lower-case letters, digits, hyphens")
]
PartyId = Annotated[
    str,
    Meta(
        pattern=r"\A[a-z0-9][a-z0-9-]{0,63}\.[a-z0-9][a-z0-9-]{0,63}\Z",
        description="organisation.name, the pseudonymous id of a member",
    ),
]
HexDigest = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z", description="SHA-256, lower-case hexadecimal")]


def split_party(party_id: str) -> tuple[str, str]:
    """Return the organisation and the name of a party."""
    organisation, _, name = party_id.partition(".")
    return organisation, name


def organisation_of(party_id: str) -> str:
    """Return the organisation of a party."""
    return split_party(party_id)[0]


_BEARER_NAME = re.compile(r"[0-9a-f]{64}")


def is_bearer(party_id: str) -> bool:
    """Tell whether a party's name is the hash of a key, which marks an anonymous account such as a purse.

    No certificate may carry such a name.
    """
    return _BEARER_NAME.fullmatch(split_party(party_id)[1]) is not None


INT64_MIN, INT64_MAX = -(2**63), 2**63 - 1


class Int64Array:
    """An immutable sequence of signed 64-bit integers.

    Raises
    ------
    ValueError : an element does not fit in 64 bits, or a packed form is not a whole number of elements
    """

    __slots__ = ("values",)
    values: tuple[int, ...]

    def __init__(self, values: Iterable[int]) -> None:
        self.values = tuple(values)
        if self.values and not (min(self.values) >= INT64_MIN and max(self.values) <= INT64_MAX):
            raise ValueError("an element does not fit in a signed 64-bit integer")

    @classmethod
    def zeros(cls, length: int) -> "Int64Array":
        """Return `length` zeros."""
        return cls((0,) * length)

    @classmethod
    def unpack(cls, text: str) -> "Int64Array":
        """Read the wire form: base64 of packed 64-bit little-endian integers."""
        try:
            packed = binascii.a2b_base64(text, strict_mode=True)
        except binascii.Error as error:
            raise ValueError("expected base64 of packed 64-bit little-endian integers") from error
        if len(text) != (len(packed) + 2) // 3 * 4:  # Python before 3.13 takes padding that is not needed
            raise ValueError("expected base64 without excess padding")
        if len(packed) % 8:
            raise ValueError(f"{len(packed)} bytes are not a whole number of 64-bit integers")
        array = cls.__new__(cls)
        array.values = struct.unpack(f"<{len(packed) // 8}q", packed)  # 64 bits each: nothing to check
        return array

    def pack(self) -> str:
        """Write the wire form."""
        return binascii.b2a_base64(struct.pack(f"<{len(self.values)}q", *self.values), newline=False).decode()

    def __len__(self) -> int:
        return len(self.values)

    def __iter__(self) -> Iterator[int]:
        return iter(self.values)

    def __getitem__(self, index: int) -> int:
        return self.values[index]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Int64Array) and self.values == other.values

    __hash__ = None  # type: ignore[assignment]  # a rule never keys by an array

    def __repr__(self) -> str:
        return f"Int64Array({list(self.values)!r})"


T = TypeVar("T")


class Record(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Base of every argument, result, event and state value: immutable, keyword only, no unknown field."""


class MalformedRecord(ValueError):
    """The bytes are not the canonical JSON of the expected record; the text names the field."""


MAX_REASON_CHARS = 300
"""Maximum length of a decoder's error message, which might otherwise quote the whole input."""


def to_wire(value: object) -> object:
    """Return the JSON form of a value that msgspec does not know; raise `TypeError` if it has none."""
    if isinstance(value, Int64Array):
        return value.pack()
    raise TypeError(f"{type(value).__name__} has no form on the ledger")


def _from_wire(kind: type, value: object) -> object:
    if kind is Int64Array and isinstance(value, str):
        return Int64Array.unpack(value)
    raise ValueError(f"expected {kind.__name__}")


def _schema_of(kind: type) -> dict[str, Any]:
    if kind is Int64Array:
        return {
            "type": "string",
            "contentEncoding": "base64",
            "description": "packed signed 64-bit little-endian integers",
        }
    raise TypeError(f"{kind.__name__} has no JSON schema")


_encoder = msgspec.json.Encoder(enc_hook=to_wire, order="sorted")


@lru_cache(1_024)  # bounded, because each new copy of a plug-in's modules has new classes
def _decoder(kind: Hashable) -> msgspec.json.Decoder[Any]:
    return msgspec.json.Decoder(cast("Any", kind), dec_hook=_from_wire)


MAX_DEPTH = 32
MAX_DIGITS = 19
"""The most digits that a JSON number may have, which is as many as a signed 64-bit integer has."""

_ALIKE = bytes.maketrans(b"{}123456789", b"[]000000000")
_TOO_LONG = b"0" * (MAX_DIGITS + 1)
_ALL_BUT_BRACKETS = bytes(byte for byte in range(256) if byte not in b"[]")


def require_plain(data: bytes) -> None:
    """Raise `MalformedRecord` if JSON from outside is nested too deeply or has a number of too many digits.

    Versions of Python differ in how deep a decoder may go and how long a number it reads; results must not.
    """
    alike = data.translate(_ALIKE)
    if alike.count(b"[") <= MAX_DEPTH and _TOO_LONG not in alike:
        return
    parts = alike.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"')
    outside = b'"'.join(parts[::2])  # the text outside of strings
    if _TOO_LONG in outside:
        raise MalformedRecord(f"a number has more than {MAX_DIGITS} digits")
    depth = 0
    for opened in outside.translate(None, _ALL_BUT_BRACKETS).split(b"]"):
        depth += len(opened)
        if depth > MAX_DEPTH:
            raise MalformedRecord(f"values are nested more than {MAX_DEPTH} deep")
        depth -= 1


def encode(value: object) -> bytes:
    """Return the canonical JSON of a record."""
    return _encoder.encode(value)


def decode(data: bytes, kind: type[T]) -> T:
    """Read a record of the given type; raise `MalformedRecord` naming what is wrong and where."""
    try:
        return _decoder(kind).decode(data)  # type: ignore[arg-type, no-any-return]
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise MalformedRecord(str(error)[:MAX_REASON_CHARS]) from error


def json_schema(kinds: list[Any]) -> tuple[list[dict[str, Any]], dict[str, Any]]:
    """Return one JSON schema per type and the definitions that they share."""
    schemas, definitions = msgspec.json.schema_components(kinds, schema_hook=_schema_of)
    return list(schemas), definitions


def per_slot(values: Int64Array, slots: int) -> list[int]:
    """Return a list with one number per slot; a single number is repeated for all slots."""
    return list(values.values) * slots if len(values) == 1 else list(values.values)


def require_per_slot(field: str, values: Int64Array, slots: int) -> None:
    """Raise `InvalidArgument` unless the array has one number, or one for each slot."""
    if len(values) not in (1, slots):
        raise InvalidArgument(reason=f"{field} has {len(values)} numbers, needs 1 or {slots}")
