"""Private fields: the ledger holds a salted hash, and only the nodes of its readers hold the value.

A **payload** is the salt followed by the value's canonical JSON. Its ID is a hash of contract, sender,
readers and the payload's hash. Whoever quotes that hash elsewhere therefore names another payload.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, fields, is_dataclass
from functools import lru_cache
from hashlib import sha256
from typing import Annotated, Any, Final, Generic, TypeVar, cast, get_args, get_origin

import msgspec
from msgspec import Meta
from msgspec.structs import astuple, replace

from chaincode.api.context import MAX_EVENTS, Context, Event
from chaincode.api.errors import (
    Forbidden,
    InvalidArgument,
    NotFound,
    PrivateDataErased,
    PrivateDataMalformed,
    PrivateDataUnavailable,
)
from chaincode.api.private_call import PrivateCall, SentValue, has_field
from chaincode.api.records import HexDigest, MalformedRecord, Name, Record, TimeS, decode, encode, to_wire
from chaincode.api.state import LEDGER, Reader
from chaincode.api.versions import PRIVATE_DATA, STORED_VALUES_KEPT

T = TypeVar("T", bound=Record)

SALT_BYTES: Final = 32
MAX_VALUE_BYTES: Final = 64 * 1024
MAX_FIELDS: Final = 16
"""The most private fields in one argument."""

MAX_OVERWRITTEN: Final = 500
"""The most overwritten values that one call erases."""

LONGEST_DURATION_S: Final = 10**9
"""As a time, this is in the year 2001, before any ledger began."""

PREFIX: Final = "private/"
"""The prefix of the entries' keys in the ledger's own part of the state. A payload's ID follows it."""

CHANGED: Final = "private_data_changed"
"""The name of the ledger's event that carries a new or changed entry."""

PAYLOADS: Final = ":payloads"
"""The name under which a query reads payloads by ID. No contract can have it."""

Readers = Annotated[list[Name], Meta(min_length=1, max_length=100, description="organisations, sorted")]


class PrivateEntry(Record, frozen=True, kw_only=True):
    """What the ledger knows about one payload.

    Fields
    ------
    stored_at_s, erase_at_s : by the contracts' time. The payload is erased by the first block at or after
        `erase_at_s`, which can only be brought forward, unless the sender replaces the value by itself.
    """

    payload_id: HexDigest
    contract: str
    hash: HexDigest
    readers: Readers
    stored_at_s: TimeS
    erase_at_s: TimeS | None = None

    def is_erased(self, block_time_s: int) -> bool:
        """Tell whether the payload is erased as of a block."""
        return self.erase_at_s is not None and self.erase_at_s <= block_time_s


def find_entry(state: Reader, payload_id: str) -> PrivateEntry | None:
    """Return a payload's entry, or None if no transaction has brought it."""
    value = state.get(LEDGER, PREFIX + payload_id)
    return None if value is None else decode(value, PrivateEntry)


def all_entries(state: Reader) -> Iterator[PrivateEntry]:
    """Yield the entries of all payloads, including erased ones."""
    for _, value in state.scan(LEDGER, PREFIX, PREFIX + "~"):
        yield decode(value, PrivateEntry)


def payload_id_of(contract: str, client_id: str, readers: Iterable[str], payload_hash: str) -> str:
    """Return the ID of a payload that this client sends to this contract for these readers."""
    return sha256(
        encode(["wattloom private data 1", contract, client_id, [*readers], payload_hash])
    ).hexdigest()


class Private(Record, Generic[T], frozen=True, kw_only=True):
    """A field whose value only some organisations can read.

    Fields
    ------
    payload_id : names the payload on the readers' nodes
    hash : of the salt and the value. Two fields have the same hash if both salt and value are equal.
    """

    payload_id: HexDigest
    hash: HexDigest
    readers: Readers

    @staticmethod
    def of(value: T, *, readers: Iterable[str], salt: bytes | None = None) -> "Private[T]":
        """Return a stand-in for an argument, which `client.submit` or a `MemoryLedger` turns into a field.

        The client draws the salt, and returns it in the receipt. To let a contract compare two parties'
        values, they agree on 32 random bytes, and both pass them as `salt`.

        Raises
        ------
        ValueError : the value is out of its range or too large, or the readers or the salt are malformed
        """
        data = encode(value)
        decode(data, type(value))
        if len(data) > MAX_VALUE_BYTES:
            raise ValueError(f"a private value has at most {MAX_VALUE_BYTES} bytes, this has {len(data)}")
        if salt is not None and len(salt) != SALT_BYTES:
            raise ValueError(f"salt: give {SALT_BYTES} random bytes, or leave it out")
        try:
            names = msgspec.convert(readers if isinstance(readers, str) else sorted(set(readers)), Readers)
        except msgspec.ValidationError as error:
            raise ValueError("readers: list 1 to 100 organisations, such as ['north', 'south']") from error
        return cast("Private[T]", UnsentPrivateValue(names, data, salt))

    @staticmethod
    def hash_of(value: Record, salt: bytes) -> str:
        """Return the hash of a field with this value and salt; raise `InvalidArgument` for a bad salt."""
        if len(salt) != SALT_BYTES:
            raise InvalidArgument(reason=f"a salt has {SALT_BYTES} bytes, this has {len(salt)}")
        return sha256(salt + encode(value)).hexdigest()

    def read(self, ctx: Context, kind: type[T], *, for_outsiders: bool = False) -> T:
        """Return the value. Only a query may call this, because a secret must not decide a public result.

        The caller must belong to one of the readers, unless the contract passes `for_outsiders`.

        Raises
        ------
        Forbidden : the caller's organisation is no reader
        PrivateDataErased, PrivateDataUnavailable, PrivateDataMalformed : the value is erased, is not on this
            node, or is no record of this kind
        """
        if not ctx.read_only:
            raise TypeError("only a query can read a private field; a transaction can compare its hash")
        entry = self._entry(ctx)
        if not for_outsiders and ctx.caller.organisation not in entry.readers:
            raise Forbidden(needed="to belong to " + " or ".join(entry.readers))
        if entry.is_erased(ctx.block_time_s):
            raise PrivateDataErased(payload_id=self.payload_id)
        payload = ctx.overlay.get(PAYLOADS, self.payload_id)
        if payload is None:
            raise PrivateDataUnavailable(payload_id=self.payload_id, readers=entry.readers)
        try:
            return decode(payload[SALT_BYTES:], kind)
        except MalformedRecord:  # its message may quote the value
            raise PrivateDataMalformed(payload_id=self.payload_id, expected=kind.__name__) from None

    def erase(self, ctx: Context, *, at_s: int | None = None) -> None:
        """Make all readers delete the value and its salt, now or at the Unix time `at_s`.

        The earliest time counts. If the call's argument repeats this value, and the call stores it, it stays.
        """
        if ctx.read_only:
            raise TypeError("a query cannot erase a private field")
        entry = self._entry(ctx)
        is_duration = at_s is not None and at_s <= LONGEST_DURATION_S and at_s < entry.stored_at_s
        if is_duration and ctx.rules_version >= STORED_VALUES_KEPT:
            raise InvalidArgument(reason=f"at_s is a Unix time: write ctx.block_time_s + {at_s}")
        _erase(ctx, entry, ctx.block_time_s if at_s is None else max(at_s, ctx.block_time_s), self)

    @staticmethod
    def erase_overwritten(ctx: Context, key: str) -> bool:
        """Erase the values that a key has held under rules 7 or later, and that no record holds any more.

        Call it after `put` or `delete`. It takes effect when the transaction or timer ends, and handles up to
        500 values. The result is False if more are left for a later call.
        """
        call = ctx.private_call
        if call is None:
            raise TypeError(f"erase_overwritten needs a transaction or timer, and rules {STORED_VALUES_KEPT}")
        record = ctx.overlay.get(ctx.contract, key)
        for payload_id in call.payloads_of(ctx.contract, key):
            if has_field(record, payload_id):
                continue
            if call.overwritten_count == MAX_OVERWRITTEN:
                return False
            call.remove_from_index(ctx.contract, key, payload_id)
            if not _is_in_a_record(ctx, call, payload_id):
                call.unused_ids.add(payload_id)
        return True

    def is_erased(self, ctx: Context) -> bool:
        """Tell whether the value has been erased."""
        return self._entry(ctx).is_erased(ctx.block_time_s)

    def _entry(self, ctx: Context) -> PrivateEntry:
        entry = _current_entry(ctx, self.payload_id)
        if entry is None or entry.contract != ctx.contract:
            raise NotFound(key=f"{ctx.contract}:{PREFIX}{self.payload_id}")
        return entry


def _current_entry(ctx: Context, payload_id: str) -> PrivateEntry | None:
    changed = ctx.private_entries.get(payload_id)
    return find_entry(ctx.overlay, payload_id) if changed is None else decode(changed, PrivateEntry)


def _save(ctx: Context, entry: PrivateEntry) -> None:
    is_counted = ctx.private_call is not None and entry.payload_id in ctx.private_entries
    if len(ctx.private_entries) >= MAX_EVENTS and not is_counted:
        raise InvalidArgument(reason=f"a transaction changes at most {MAX_EVENTS} private fields")
    data = encode(entry)
    decode(data, PrivateEntry)  # a time that is out of range fails this call, and not the entry's readers
    ctx.private_entries[entry.payload_id] = data


def _erase(ctx: Context, entry: PrivateEntry, at_s: int, private: Private[Any] | None) -> None:
    sent = ctx.private_call.sent.get(entry.payload_id) if ctx.private_call else None
    if sent is not None and sent.is_repeated:
        is_new_value = any(private is argument for argument in sent.fields)
        # A later time makes no sense for a value that is already gone, so it is meant for the new one.
        was_gone = sent.was_erased or sent.was_replaced
        if not is_new_value and not (was_gone and at_s > ctx.block_time_s):
            sent.erase_earlier_at_s.append(at_s)  # `finish_call` decides
            return
        sent.erase_at_s.append(at_s)
    if entry.erase_at_s is None or at_s < entry.erase_at_s:
        _save(ctx, replace(entry, erase_at_s=at_s))


def _is_in_a_record(ctx: Context, call: PrivateCall, payload_id: str) -> bool:
    records = (ctx.overlay.get(ctx.contract, key) for key in call.keys_of(payload_id))
    return any(has_field(record, payload_id) for record in records)


def _is_replaced(ctx: Context, call: PrivateCall, entry: PrivateEntry | None) -> bool:
    """Tell whether a value waits for its erasure, and has left all records that held it."""
    if entry is None or entry.erase_at_s is None or entry.is_erased(ctx.block_time_s):
        return False
    return any(call.keys_of(entry.payload_id)) and not _is_in_a_record(ctx, call, entry.payload_id)


def index_fields(ctx: Context, call: PrivateCall, key: str, record: Record) -> None:
    """Note the private fields of a record that a call stores, for `Private.erase_overwritten`."""
    for private in _fields_in(record):
        entry = _current_entry(ctx, private.payload_id)
        if entry is not None and entry.contract == ctx.contract:
            call.add_to_index(ctx.contract, key, private.payload_id)


def finish_call(ctx: Context, call: PrivateCall) -> list[str]:
    """Settle a call's overwritten and repeated values; return the IDs of those that it stores as erased."""
    for payload_id in sorted(call.unused_ids):
        if unused := _current_entry(ctx, payload_id):
            _erase(ctx, unused, ctx.block_time_s, None)
    lost = []
    for payload_id, sent in call.sent.items():
        entry = decode(ctx.private_entries[payload_id], PrivateEntry)
        is_stored = _is_stored(ctx, payload_id)
        earlier_s = min(sent.erase_earlier_at_s, default=None)
        if earlier_s is not None and not is_stored:
            entry = replace(entry, erase_at_s=min(earlier_s, entry.erase_at_s or earlier_s))
        elif earlier_s == ctx.block_time_s or (is_stored and sent.was_replaced):
            # The earlier value is gone, and its deadline with it.
            entry = replace(entry, erase_at_s=min(sent.erase_at_s, default=None))
        _save(ctx, entry)
        if is_stored and entry.is_erased(ctx.block_time_s):
            lost.append(payload_id)
    call.index.merge_into(ctx.overlay)
    return lost


def _is_stored(ctx: Context, payload_id: str) -> bool:
    records = [data for changes in ctx.overlay.changes.values() for data in changes.values()]
    timers = [due.arguments for due in ctx.scheduled]
    return any(has_field(data, payload_id) for data in [*records, *timers])


def write_entries(ctx: Context) -> None:
    """Add the entries that a finished call has changed to its writes, and announce each by an event."""
    for payload_id, data in ctx.private_entries.items():
        ctx.overlay.put(LEDGER, PREFIX + payload_id, data)
        ctx.events.append(Event(contract=LEDGER, name=CHANGED, payload=data))


def may_have_fields(arguments: bytes) -> bool:
    """Rule out private fields cheaply. JSON can also spell a field's name with escapes."""
    return arguments.find(b"payload_id") >= 0 or arguments.find(b"\\u") >= 0  # `in` is slower for bytes


def accept_fields(ctx: Context, argument: object) -> None:
    """Check that the private fields of an argument are the caller's own; a transaction also records them.

    Raises
    ------
    InvalidArgument : a field was made by another client, for another contract, or for other readers
    PrivateDataErased : the same payload has been erased before, under rules 6
    """
    found = _fields_in(argument)
    if found and ctx.rules_version < PRIVATE_DATA:
        raise InvalidArgument(reason=f"private fields need rules {PRIVATE_DATA}")
    if len(found) > MAX_FIELDS:
        raise InvalidArgument(reason=f"an argument has at most {MAX_FIELDS} private fields")
    for each in found:
        own_id = payload_id_of(ctx.contract, ctx.caller.client_id, each.readers, each.hash)
        if each.payload_id != own_id or each.readers != sorted(set(each.readers)):
            raise InvalidArgument(reason="a private field is not the caller's own: make it with Private.of")
        if not ctx.read_only:
            _record(ctx, each)


def _record(ctx: Context, private: Private[Any]) -> None:
    call = ctx.private_call
    entry = _current_entry(ctx, private.payload_id)
    was_erased = entry is not None and entry.is_erased(ctx.block_time_s)
    if call is not None:
        sent = SentValue(entry is not None, was_erased, _is_replaced(ctx, call, entry))
        sent = call.sent.setdefault(private.payload_id, sent)
        sent.fields.append(private)
        if was_erased:  # it comes back only if the call stores it
            sent.erase_earlier_at_s.append(ctx.block_time_s)
    elif was_erased:
        raise PrivateDataErased(payload_id=private.payload_id)
    elif entry is not None:
        return
    if entry is None or was_erased:
        entry = PrivateEntry(
            payload_id=private.payload_id,
            contract=ctx.contract,
            hash=private.hash,
            readers=private.readers,
            stored_at_s=ctx.block_time_s,
        )
    _save(ctx, entry)


def _fields_in(argument: object) -> list[Private[Any]]:
    found = []
    waiting: list[Any] = [argument]
    for value in waiting:
        if isinstance(value, Private):
            found.append(value)
        elif isinstance(value, msgspec.Struct):
            waiting += astuple(value)
        elif isinstance(value, dict):
            waiting += value.values()
        elif isinstance(value, list | tuple):
            waiting += value
        elif is_dataclass(value):
            waiting += [getattr(value, each.name, None) for each in fields(value)]
    return found


class WithPayloads:
    """A query's reader of the state, which also finds the payloads that its node holds.

    It adds the IDs of the others to `missed`.
    """

    def __init__(self, state: Reader, load: Callable[[str], bytes | None], missed: set[str]) -> None:
        self._missed = missed
        self._state = state
        self._load = load
        self.was_opened = False

    def get(self, contract: str, key: str) -> bytes | None:
        """Return a value or a payload, or None."""
        if contract != PAYLOADS:
            return self._state.get(contract, key)
        self.was_opened = True
        payload = self._load(key)
        if payload is None:
            self._missed.add(key)
        return payload

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        """Yield a range of the state."""
        return self._state.scan(contract, start, stop)


class UnsentPrivateValue:
    """What `Private.of` returns. It is no record or dataclass, so that only `seal` can encode it."""

    def __init__(self, readers: list[str], data: bytes, salt: bytes | None) -> None:
        self.readers = readers
        self.data = data
        self.salt = salt


@dataclass(frozen=True, slots=True)
class Payload:
    """A payload on its way to a reader's node."""

    payload_id: str
    readers: list[str]
    content: bytes = field(repr=False)


def salts_of(payloads: Iterable[Payload]) -> dict[str, bytes]:
    """Return the salts of payloads by the hashes of their fields."""
    return {sha256(payload.content).hexdigest(): payload.content[:SALT_BYTES] for payload in payloads}


def seal(
    argument: object, *, function: str, client_id: str, draw_salt: Callable[[int], bytes]
) -> tuple[bytes, list[Payload]]:
    """Encode an argument with hashes in place of its private values, and return their payloads beside it."""
    payloads: dict[str, Payload] = {}

    def as_field(value: object) -> object:
        if not isinstance(value, UnsentPrivateValue):
            return to_wire(value)
        content = (value.salt or draw_salt(SALT_BYTES)) + value.data
        payload_hash = sha256(content).hexdigest()
        payload_id = payload_id_of(function.partition(":")[0], client_id, value.readers, payload_hash)
        payloads[payload_id] = Payload(payload_id, value.readers, content)
        return Private[Any](payload_id=payload_id, hash=payload_hash, readers=value.readers)

    data = msgspec.json.encode(argument, enc_hook=as_field, order="sorted")
    return data, list(payloads.values())


def require_sealed(argument: object, data: bytes) -> None:
    """Raise `ValueError` if an argument with private fields does not fit its own type, once it is encoded.

    A gateway would refuse it too, but only after it has seen a value that the sender forgot to wrap.
    """
    kind: type = type(argument)
    if not _declares_private_fields(kind):
        return
    try:
        decode(data, kind)
    except MalformedRecord as error:
        raise ValueError(
            f"nothing was sent, because this is no valid {kind.__name__}: {error}. "
            "The value of a private field must be wrapped in Private.of"
        ) from None


@lru_cache(1_024)
def _declares_private_fields(kind: type) -> bool:
    reached: list[Any] = [kind]
    for annotation in reached:
        origin = get_origin(annotation) or annotation
        if origin is Private:
            return True
        parts = list(get_args(annotation))
        if isinstance(origin, type) and issubclass(origin, msgspec.Struct):
            with suppress(NameError):  # such a record can be sent, but no contract could declare it
                parts += [each.type for each in msgspec.structs.fields(origin)]
        reached += [part for part in parts if part not in reached]
    return False
