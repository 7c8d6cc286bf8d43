"""Tracks the private fields that a call receives and stores, so that an erasure removes the right values."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from hashlib import sha256

from chaincode.api import keys
from chaincode.api.records import Record, decode, encode
from chaincode.api.state import LEDGER, Overlay


@dataclass(slots=True)
class SentValue:
    """A payload in the call's argument. If it was sent before, the earlier value has the same ID.

    Attributes
    ----------
    is_repeated : whether an earlier call has brought the same payload
    was_erased : whether that earlier value had been erased before this call
    was_replaced : whether it was waiting for its erasure, and no record held it any more
    fields : the argument's own objects. An equal field from the state stands for the earlier value.
    erase_at_s, erase_earlier_at_s : the times at which the new value, and the earlier one, are to be erased
    """

    is_repeated: bool
    was_erased: bool
    was_replaced: bool
    fields: list[object] = field(default_factory=list)
    erase_at_s: list[int] = field(default_factory=list)
    erase_earlier_at_s: list[int] = field(default_factory=list)


class _Place(Record, frozen=True, kw_only=True):
    key: str


def has_field(data: bytes | None, payload_id: str) -> bool:
    """Tell whether an encoded record has a private field."""
    return data is not None and f'"payload_id":"{payload_id}"'.encode() in data


class PrivateCall:
    """One call's private fields, and its changes to the index of the keys that have held each payload.

    The index is in the ledger's own part of the state, because a transaction cannot read a key's history.
    """

    def __init__(self, state: Overlay) -> None:
        self.sent: dict[str, SentValue] = {}
        self.index = Overlay(state)
        self.overwritten_count = 0
        self.unused_ids: set[str] = set()  # erased when the call ends, unless it stores them again

    def add_to_index(self, contract: str, key: str, payload_id: str) -> None:
        """Note that a key holds a payload."""
        self.unused_ids.discard(payload_id)
        for row in _rows(contract, key, payload_id):
            self.index.put(LEDGER, row, encode(_Place(key=key)))

    def remove_from_index(self, contract: str, key: str, payload_id: str) -> None:
        """Forget that a key has held a payload."""
        self.overwritten_count += 1
        for row in _rows(contract, key, payload_id):
            self.index.put(LEDGER, row, None)

    def payloads_of(self, contract: str, key: str) -> Iterator[str]:
        """Yield the IDs of the payloads that a key has held."""
        for row, _ in self.index.scan(LEDGER, *keys.prefix_range("private_by_key", _digest(contract, key))):
            yield row.rpartition(keys.SEPARATOR)[2]

    def keys_of(self, payload_id: str) -> Iterator[str]:
        """Yield the keys that have held a payload."""
        for _, value in self.index.scan(LEDGER, *keys.prefix_range("private_by_id", payload_id)):
            yield decode(value, _Place).key


def _digest(contract: str, key: str) -> str:
    return sha256(encode([contract, key])).hexdigest()


def _rows(contract: str, key: str, payload_id: str) -> tuple[str, str]:
    place = _digest(contract, key)
    return keys.join("private_by_key", place, payload_id), keys.join("private_by_id", payload_id, place)
