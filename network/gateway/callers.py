"""Identifies a gateway's callers, and limits the streams and queries that each may have open."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import monotonic
from typing import Final
from weakref import WeakValueDictionary

from chaincode.registry.records import Client
from network.application.salts import is_home
from network.engine import Engine
from network.gateway.errors import ReaderUnknown, TooManyQuestions, TooManyStreams
from network.gateway.load import Limits
from network.transactions import SignedTransaction
from wattloom.rpc.calls import CALL, Turns

CHECK_AGAIN_S: Final = 60.0
"""The interval at which a stream's reader is checked again, s, unless the members change before."""

REMEMBERED_KEYS: Final = 50_000


class MemberNames:
    """Maps each key to the name under which it counts against a gateway's limits.

    A home can create any number of keys, so the limits apply per party and not per key. A party's agents
    share a separate limit, so that a busy agent cannot keep the home from revoking it.
    """

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._names: dict[bytes, str] = {}

    def of(self, creator: bytes) -> str:
        """Return the name for an admitted key. A certificate that is new to the ledger uses its own ID."""
        if (name := self._names.get(creator)) is not None:
            return name
        if (client := self._engine.find_client(creator)) is None:
            return creator.hex()
        if len(self._names) >= REMEMBERED_KEYS:
            self._names.clear()
        name = self._names[creator] = f"{'party' if client.mandate is None else 'agents'} {client.party_id}"
        return name


class Caller:
    """A member or an anonymous network address, with its counts of open streams and queries.

    All anonymous callers share one `Turns`.
    """

    def __init__(self, turns: Turns, *, is_member: bool) -> None:
        self.turns = turns
        self.is_member = is_member
        self.streams = self.questions = 0


class Callers:
    """Tracks the callers that have calls in progress, and enforces their limits.

    Attributes
    ----------
    members : the organisations on the ledger, as of the newest block
    """

    def __init__(self, limits: Limits, names: MemberNames) -> None:
        self._limits = limits
        self._names = names
        self._callers = WeakValueDictionary[str, Caller]()
        self._strangers_turns = Turns()
        self._streams = {True: 0, False: 0}
        self.members: list[str] = []

    def member(self, creator: bytes) -> Caller:
        """Return the member with this certificate or key."""
        return self._caller(self._names.of(creator), is_member=True)

    def stranger(self) -> Caller:
        """Return the anonymous caller of the current call, identified by its network address."""
        return self._caller(CALL.get().host, is_member=False)

    @contextmanager
    def stream(self, caller: Caller) -> Iterator[None]:
        """Count a stream. May raise `TooManyStreams`."""
        limits, strangers = self._limits, self._streams[False]
        if caller.streams >= limits.streams_per_caller:
            raise TooManyStreams(limit=limits.streams_per_caller, whose="this caller")
        if not caller.is_member and strangers >= limits.streams // 4:
            raise TooManyStreams(limit=limits.streams // 4, whose="strangers")
        if sum(self._streams.values()) >= limits.streams:
            raise TooManyStreams(limit=limits.streams, whose="all callers")
        caller.streams += 1
        self._streams[caller.is_member] += 1
        try:
            yield
        finally:
            caller.streams -= 1
            self._streams[caller.is_member] -= 1

    @contextmanager
    def question(self, caller: Caller) -> Iterator[None]:
        """Count a query or a proof. May raise `TooManyQuestions`."""
        if caller.questions >= self._limits.questions_per_caller:
            raise TooManyQuestions(limit=self._limits.questions_per_caller)
        caller.questions += 1
        try:
            yield
        finally:
            caller.questions -= 1

    def _caller(self, name: str, *, is_member: bool) -> Caller:
        caller = self._callers.get(name)
        if caller is None:
            turns = Turns() if is_member else self._strangers_turns
            caller = self._callers[name] = Caller(turns, is_member=is_member)
        return caller


class Reader:
    """The reader of blocks, events or proofs: a member, or anybody if the ledger is public.

    `home` is the client of a reader that is a home, an agent or a meter, unless the ledger is public.

    Raises
    ------
    ReaderUnknown : nobody has signed, and the ledger is not public
    ChaincodeError : the signature is no member's
    """

    def __init__(
        self, signed: bytes, engine: Engine, callers: Callers, *, is_public: Callable[[], bool]
    ) -> None:
        self._engine = engine
        self._is_public = is_public
        self._request: SignedTransaction | None = engine.identify_reader(signed) if signed else None
        self.home = self._identify_home()
        if self._request is None:
            self.caller = callers.stranger()
        else:
            self.caller = callers.member(self._request.creator)
        self._check_at_s = monotonic() + CHECK_AGAIN_S
        self._callers = callers
        self._members = callers.members

    def member(self) -> Client:
        """Return the member who has signed; raise `ReaderUnknown` if nobody has."""
        if self._request is None:
            raise ReaderUnknown
        return self._engine.require_member(self._request)

    def check(self) -> None:
        """Check once a minute, and when the members change, that a stream's reader is still allowed."""
        if monotonic() < self._check_at_s and self._members == self._callers.members:
            return
        self._members = self._callers.members
        self._check_at_s = monotonic() + CHECK_AGAIN_S
        if self._request is not None:
            self._engine.require_member(self._request)
        self.home = self._identify_home()  # the members may have closed the ledger meanwhile

    def _identify_home(self) -> Client | None:
        if self._is_public():
            return None
        client = self.member()  # refuses a stranger, or a home could read everything by not signing
        return client if is_home(client) else None
