"""The context that a plug-in gets. It counts reads and writes, and checks each record and event."""

from collections.abc import Iterator
from typing import Final

from msgspec import structs

from chaincode.api import keys
from chaincode.api.context import Context
from chaincode.api.private import index_fields, may_have_fields
from chaincode.api.private_call import PrivateCall
from chaincode.api.recall import WithDropped
from chaincode.api.records import Record
from chaincode.api.state import HistoryRequest, Overlay, State
from chaincode.api.versions import ALL_KEYS_LISTED, STORED_VALUES_KEPT
from chaincode.plugins.budget import Budget
from chaincode.plugins.rights import Rights
from chaincode.plugins.set_order import require_sortable

READ_STEPS: Final = 10
READ_BYTES_PER_STEP: Final = 32
WRITE_STEPS: Final = 20
WRITTEN_BYTES_PER_STEP: Final = 4
MAX_NAME_CHARS: Final = 256
MAX_ROW_BYTES: Final = 510
"""The room that a node's store has for a contract's name and a key."""
AFTER_ALL_KEYS: Final = "\U0010ffff" * 2
"""Unicode's last code point is no character, so no text begins with it."""


def is_text(value: object) -> bool:
    """Tell whether a value is a string that can be encoded."""
    return isinstance(value, str) and value.encode(errors="replace").decode() == value


class PluginContext(Context, frozen=True, kw_only=True):
    """A context that stays counted and checked when it is passed to another contract.

    `built_in` has the names of the ledger's built-in contracts. There are no `rights` before rules 6.
    """

    budget: Budget
    built_in: frozenset[str]
    rights: Rights | None = None
    is_payment: bool = False

    @classmethod
    def of(cls, ctx: Context, budget: Budget, built_in: frozenset[str]) -> "PluginContext":
        """Return a context that shares the writes, events and timers of `ctx`."""
        if ctx.rules_version >= STORED_VALUES_KEPT and not ctx.read_only:
            ctx = structs.replace(ctx, private_call=PrivateCall(ctx.overlay))
        return cls(**structs.asdict(ctx), budget=budget, built_in=built_in)

    @property
    def state(self) -> State:
        """The records of the context's contract."""
        return _CheckedState(self)

    def _is_capped(self) -> bool:
        return True

    def emit(self, name: str, payload: Record) -> None:
        """Emit an event that every follower can read."""
        if not is_text(name) or len(name) > MAX_NAME_CHARS:
            self.budget.reject("event", f"its name must be a string of at most {MAX_NAME_CHARS} characters")
        Context.emit(self, name, payload)
        self.check_written("event", payload, self.events[-1].payload)
        if self.is_payment and self.rights:
            self.rights.note_payment(self.events[-1])

    def schedule(self, at_s: int, function: str, arguments: Record) -> None:
        """Schedule a timer. The guard checks its function at the end of the call."""
        try:
            keys.number(at_s)
        except (TypeError, ValueError):
            self.budget.reject("timer", f"the time of {function} must be in whole seconds since 1970")
        Context.schedule(self, at_s, function, arguments)
        self.check_written("timer", arguments, self.scheduled[-1].arguments)
        if self.is_payment and self.rights:
            self.rights.note_payment(self.scheduled[-1])

    def within(self, contract: str) -> Context:
        """Return this context for a call into another contract."""
        if not is_text(contract):
            self.budget.reject("argument", "ctx.within takes the name of a contract")
        if self.rights and not (self.is_payment or self.budget.in_built_in):  # those may read other contracts
            self.rights.require(contract)
        return Context.within(self, contract)

    def _for_payment(self) -> Context:
        rights = self.rights
        if rights is None:
            return self.within("accounts")
        rights.require_own_payment(self)
        overlay = self.overlay if rights.allow("accounts") else rights.payments_overlay
        return structs.replace(self, contract="accounts", overlay=overlay, is_payment=True)

    def check_written(self, what: str, record: Record, data: bytes) -> None:
        """Count an encoded record, and refuse the call if its readers could not decode it."""
        kind = type(record)
        self.count(WRITE_STEPS + len(data) // WRITTEN_BYTES_PER_STEP)
        if self.contract in self.built_in and not kind.__module__.startswith("chaincode."):
            self.budget.reject(what, f"{kind.__name__} is no record of {self.contract}; use your own context")
        require_sortable(self.budget, what, record, data)
        self.budget.require_readable(what, data, kind)

    def count(self, steps: int) -> None:
        """Count steps, unless they are a built-in contract's."""
        if not self.budget.in_built_in:
            self.budget.spend(steps)


class _CheckedState(State):
    __slots__ = ("_ctx",)

    def __init__(self, ctx: PluginContext) -> None:
        self._ctx = ctx
        self._overlay = _CountedOverlay(ctx)
        self._contract = ctx.contract
        self._read_only = ctx.read_only
        self._recall = ctx.recall

    def put(self, key: str, record: Record) -> None:
        ctx = self._ctx
        if not is_text(key) or len(f"{ctx.contract}{key}".encode()) > MAX_ROW_BYTES:
            ctx.budget.reject("record", "its key must be a short string; build it with keys.join")
        State.put(self, key, record)
        data = ctx.overlay.changes[ctx.contract][key] or b""
        ctx.check_written("record", record, data)
        if ctx.private_call is not None and may_have_fields(data):
            index_fields(ctx, ctx.private_call, key, record)

    def _read_history(self, request: HistoryRequest) -> bytes:
        page = State._read_history(self, request)  # noqa: SLF001 - the base class
        self._ctx.count(4 * READ_STEPS + len(page) // READ_BYTES_PER_STEP)
        return page

    def _prefix_range(self, *parts: str) -> tuple[str, str]:
        if parts or self._ctx.rules_version < ALL_KEYS_LISTED:
            return keys.prefix_range(*parts)
        return "", AFTER_ALL_KEYS


class _CountedOverlay(Overlay):
    """Counts the reads of a call's overlay, and shares its writes."""

    def __init__(self, ctx: PluginContext) -> None:
        self._ctx = ctx
        self.base = ctx.overlay
        if ctx.recall is not None and ctx.recall.dropped is not None:
            self.base = WithDropped(ctx.overlay, ctx.recall.dropped)
        self.changes = ctx.overlay.changes
        self.dropped = ctx.overlay.dropped

    def get(self, contract: str, key: str) -> bytes | None:
        value = self.base.get(contract, key)
        self._ctx.count(READ_STEPS + len(value or b"") // READ_BYTES_PER_STEP)
        return value

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        self._ctx.count(4 * READ_STEPS + len(self.changes.get(contract, ())) // 4)
        for key, value in self.base.scan(contract, start, stop):
            self._ctx.count(READ_STEPS + len(value) // READ_BYTES_PER_STEP)
            yield key, value
