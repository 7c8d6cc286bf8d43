"""Makes a node's payload files follow the ledger, in a thread of its own, so that no block waits for them.

The state alone says what belongs on the disk. The keeper compares everything at each start and after a gap
in the blocks, and otherwise only the payloads that a block's events name. A restored backup, a late join and
a state sync therefore need no code of their own.
"""

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from hashlib import sha256
from heapq import nsmallest
from math import inf
from time import monotonic
from typing import Final, NamedTuple

from chaincode.api.errors import Forbidden, InvalidArgument
from chaincode.api.private import CHANGED, MAX_FIELDS, PrivateEntry, all_entries, find_entry
from chaincode.api.records import decode
from chaincode.api.state import LEDGER, Reader
from chaincode.api.versions import STORED_VALUES_KEPT
from chaincode.governance.readers import reader_nodes
from chaincode.governance.seats import member_organisations
from network.private.exchange import Directory, Exchange, PeerUnavailable
from network.private.files import FOLDER, PAYLOAD_ID, PayloadFiles
from network.private.following import FollowedBlock, FollowedEngine
from network.state.history import StateReader
from network.state.store import Store
from network.transactions import SignedTransaction
from network.wire import gateway_pb2 as wire
from wattloom.logs import log

MAX_AWAITED_PER_MEMBER: Final = 256
"""The most transactions of one member that have not arrived, although payloads are stored for them."""

LOOK_AGAIN_S: Final = 0.5
LONGEST_PAUSE_S: Final = 30.0
"""The pause between two attempts to fetch a payload doubles from `LOOK_AGAIN_S` up to this time."""

LONGEST_EXPECTED_PAUSE_S: Final = 4.0
"""Queries wait for a payload until the pause exceeds this, which is after four failed attempts."""

FETCHED_AT_ONCE: Final = 256


class PayloadState(StrEnum):
    """What has become of a payload on one node. `ERASED` is the node's confirmation that its file is gone."""

    UNKNOWN = "unknown"
    NOT_A_READER = "not a reader"
    MISSING = "missing"
    HELD = "held"
    ERASING = "erasing"
    ERASED = "erased"


def state_of(
    entry: PrivateEntry | None, files: PayloadFiles, *, organisation: str | None, block_time_s: int
) -> PayloadState:
    """Compare a payload's entry with a node's disk. A solo ledger reads for all organisations: None."""
    if entry is None:
        return PayloadState.UNKNOWN
    if entry.is_erased(block_time_s):
        return PayloadState.ERASING if files.has(entry.payload_id) else PayloadState.ERASED
    if organisation is not None and organisation not in entry.readers:
        return PayloadState.NOT_A_READER
    return PayloadState.MISSING if files.load(entry) is None else PayloadState.HELD


class TooManyAwaited(Exception):
    """A member has stored payloads for too many transactions that have not arrived."""


class _Sender(NamedTuple):
    member: str
    argument_hash: bytes


class _Wanted(NamedTuple):
    next_try_s: float
    pause_s: float
    entry: PrivateEntry


class PayloadKeeper:
    """The payloads of one engine. Its methods may be called from any thread.

    Attributes
    ----------
    exchange : how a network's node reaches the other readers; None on a solo ledger
    """

    def __init__(self, store: Store, engine: FollowedEngine) -> None:
        self.exchange: Exchange | None = None
        self._store = store
        self._engine = engine
        self._files = PayloadFiles(store.path.parent / FOLDER)
        self._disk = threading.Lock()
        self._senders: dict[str, _Sender] = {}
        self._tx_ids: dict[str, set[bytes]] = {}
        self._news = threading.Condition()
        self._changed: set[str] = set()
        self._must_compare_all = False
        self._is_stopping = False
        self._height = 0
        self._thread: threading.Thread | None = None
        # Only the keeper's thread changes these.
        self._expires_at_s: dict[str, int] = {}
        self._erase_at_s: dict[str, int] = {}
        self._next_erasure_s: float = inf
        self._wanted: dict[str, _Wanted] = {}

    def start(self, exchange: Exchange | None = None) -> None:
        """Follow the engine's blocks. The thread starts only once the ledger has private data."""
        self.exchange = exchange
        self._engine.follow(self._note_block)
        self._height = self._engine.latest()[0]
        self._compare_all_soon()

    def stop(self) -> None:
        """End the thread, before the store is closed."""
        with self._news:
            self._is_stopping = True
            self._news.notify()
        if self._thread is not None:
            self._thread.join()

    def declared_for(self) -> str:
        """Return the organisation for which the ledger lists this node as a reader; empty if for none."""
        if self.exchange is None or not self.exchange.is_declared(self._directory()):
            return ""
        return self.exchange.organisation

    def members(self) -> list[str]:
        """Return the organisations that can be readers."""
        with self._state() as state:
            return member_organisations(state)

    def state(self, payload_id: str) -> PayloadState:
        """Tell what has become of a payload on this node."""
        return self._look_up(payload_id)[1]

    def load(self, payload_id: str) -> bytes | None:
        """Return a payload for a query. A node that is far behind gives none, as it may be erased by now."""
        entry, state = self._look_up(payload_id)
        if state is PayloadState.MISSING:
            self._examine_soon({payload_id})  # its file may have been damaged since the start
        if entry is None or state is not PayloadState.HELD or self._engine.is_stalled():
            return None
        return self._files.load(entry)

    def is_expected(self, payload_id: str) -> bool:
        """Tell whether a payload that a query has missed is here by now, or is likely to be fetched soon."""
        if not self.declared_for() or self._engine.is_stalled():
            return False
        wanted = self._wanted.get(payload_id)
        is_overdue = wanted is not None and wanted.pause_s > LONGEST_EXPECTED_PAUSE_S
        return not is_overdue and self.state(payload_id) in (PayloadState.HELD, PayloadState.MISSING)

    def accept(self, payload_id: str, payload: bytes, *, member: str, tx: SignedTransaction) -> None:
        """Store a client's checked payload durably until its transaction arrives.

        Raises
        ------
        TooManyAwaited, InvalidArgument : the member has too many transactions, or this one too many payloads
        """
        can_return = self._engine.rules()[0].version >= STORED_VALUES_KEPT
        with self._disk:
            state = self.state(payload_id)
            if state in (PayloadState.ERASING, PayloadState.ERASED) and not can_return:
                return  # the ledger will refuse its transaction
            if payload_id not in self._senders:
                self._admit(payload_id, _Sender(member, sha256(tx.arguments).digest()))
            self._tx_ids.setdefault(payload_id, set()).add(tx.tx_id)
            until_s = max(tx.valid_until_s, self._files.awaited_until_s(payload_id))
            is_sent_again = can_return and (state is not PayloadState.UNKNOWN or self._files.has(payload_id))
            try:
                self._files.save(payload_id, payload, awaited_until_s=until_s, is_sent_again=is_sent_again)
            finally:
                self._examine_soon({payload_id})

    def _admit(self, payload_id: str, sender: _Sender) -> None:
        """Give one place to all payloads of a call. Otherwise calls would wait for each other's places."""
        awaited = Counter(other for other in self._senders.values() if other.member == sender.member)
        if sender not in awaited and len(awaited) >= MAX_AWAITED_PER_MEMBER:
            raise TooManyAwaited
        if awaited[sender] >= MAX_FIELDS:
            raise InvalidArgument(reason=f"an argument has at most {MAX_FIELDS} private fields")
        self._senders[payload_id] = sender

    def answer_fetch(self, request: wire.FetchPayloadsRequest) -> list[bytes]:
        """Return the payloads that another node asks for and may read; raise as `Exchange.authenticate`."""
        if self.exchange is None:
            raise Forbidden(needed="a node of a network, but this is a solo ledger")
        body = self.exchange.authenticate(request, self._directory(), time_s=self._engine.time_s())
        found = []
        for payload_id in body.payload_ids:
            entry = self._entry(payload_id)
            may_read = entry is not None and body.organisation in entry.readers
            payload = self.load(payload_id) if may_read else None
            found.append(payload or b"")
        return found

    @contextmanager
    def _state(self) -> Iterator[Reader]:
        with self._store.snapshot() as view:
            yield StateReader(view)

    def _directory(self) -> Directory:
        with self._state() as state:
            return reader_nodes(state)

    def _entry(self, payload_id: str) -> PrivateEntry | None:
        with self._state() as state:
            return find_entry(state, payload_id) if PAYLOAD_ID.fullmatch(payload_id) else None

    def _look_up(self, payload_id: str) -> tuple[PrivateEntry | None, PayloadState]:
        block_time_s = self._contracts_time_s(self._engine.latest()[1])
        entry = self._entry(payload_id)
        organisation = None if self.exchange is None else self.exchange.organisation
        return entry, state_of(entry, self._files, organisation=organisation, block_time_s=block_time_s)

    def _contracts_time_s(self, time_s: int) -> int:
        clock = self._engine.market_clock()
        return time_s if clock is None else clock.market_s(time_s)

    def _note_block(self, block: FollowedBlock) -> None:
        previous, self._height = self._height, block.height
        if not previous or block.height != previous + 1:  # no events announce a genesis or a snapshot
            self._compare_all_soon()
        if not self._engine.rules()[0].plugins:
            return
        events = [each for each in block.record.events if each.name == CHANGED and each.contract == LEDGER]
        if events:
            self._examine_soon({decode(each.payload, PrivateEntry).payload_id for each in events})

    def _compare_all_soon(self) -> None:
        with self._state() as state:
            has_entries = any(all_entries(state))
        if has_entries or self._files.path.exists():
            with self._news:
                self._must_compare_all = True
            self._examine_soon(set())

    def _examine_soon(self, payload_ids: set[str]) -> None:
        with self._news:
            self._changed |= payload_ids
            self._news.notify()
            if self._thread is None and not self._is_stopping:
                self._thread = threading.Thread(target=self._run, name="payloads", daemon=True)
                self._thread.start()

    def _run(self) -> None:
        failed: set[str] = set()
        while not self._is_stopping:
            with self._news:
                if not (self._changed or self._must_compare_all or self._is_stopping):
                    self._news.wait(LONGEST_PAUSE_S if failed else LOOK_AGAIN_S)
                changed, self._changed = self._changed, set()
                compares_all, self._must_compare_all = self._must_compare_all, False
            if compares_all:
                with self._state() as state:
                    changed.update(entry.payload_id for entry in all_entries(state))
                changed.update(self._files.ids())
            failed = self._examine_all(changed | failed | self._due())
            self._fetch_missing()

    def _due(self) -> set[str]:
        """Return the payloads whose time has come, and wake a ledger at rest if only a block is lacking."""
        block_time_s = self._engine.latest()[1]
        due = {payload_id for payload_id, at_s in self._expires_at_s.items() if at_s < block_time_s}
        contracts_time_s = self._contracts_time_s(block_time_s)
        if self._next_erasure_s <= contracts_time_s:
            due |= {payload_id for payload_id, at_s in self._erase_at_s.items() if at_s <= contracts_time_s}
            later = (at_s for at_s in self._erase_at_s.values() if at_s > contracts_time_s)
            self._next_erasure_s = min(later, default=inf)
        now_s = self._engine.time_s()
        has_expired = any(block_time_s <= at_s < now_s for at_s in self._expires_at_s.values())
        if has_expired or self._next_erasure_s <= self._contracts_time_s(now_s):
            self._engine.notice_time()
        return due

    def _examine_all(self, payload_ids: set[str]) -> set[str]:
        """Examine payloads, and return those that must be tried again because of a fault of the disk."""
        failed = set()
        for payload_id in payload_ids:
            if self._is_stopping:
                break
            try:
                with self._disk:
                    self._examine(payload_id)
            except OSError as error:
                log.error("private data cannot be read or erased", payload_id=payload_id, why=error.strerror)
                failed.add(payload_id)
        return failed

    def _examine(self, payload_id: str) -> None:
        """Erase one payload if that is due, or else note when it needs attention again."""
        block_time_s = self._engine.latest()[1]  # first: the state below must include that block
        have_arrived = self._have_arrived(payload_id)  # and these transactions
        entry, state = self._look_up(payload_id)
        self._expires_at_s.pop(payload_id, None)
        self._erase_at_s.pop(payload_id, None)
        if state is not PayloadState.MISSING:
            self._wanted.pop(payload_id, None)
        until_s = self._files.awaited_until_s(payload_id)
        if until_s >= block_time_s and (entry is None or self._files.was_sent_again(payload_id)):
            self._expires_at_s[payload_id] = until_s
            if entry is None or (state is PayloadState.ERASING and not have_arrived):
                return  # a transaction that is on its way may store the value
        else:
            self._tx_ids.pop(payload_id, None)
        self._senders.pop(payload_id, None)
        if entry is None or state not in (PayloadState.HELD, PayloadState.MISSING):
            if self._files.has(payload_id):
                self._files.erase(payload_id)
                log.info("private data erased" if entry else "private data expired", payload_id=payload_id)
            return
        if entry.erase_at_s is not None:
            self._erase_at_s[payload_id] = entry.erase_at_s
            self._next_erasure_s = min(self._next_erasure_s, entry.erase_at_s)
        if state is PayloadState.MISSING:
            self._wanted.setdefault(payload_id, _Wanted(0.0, LOOK_AGAIN_S, entry))

    def _have_arrived(self, payload_id: str) -> bool:
        """Tell whether all transactions of a payload are in blocks. After a restart, that is not known."""
        tx_ids = self._tx_ids.get(payload_id)
        return tx_ids is not None and all(self._engine.committed(tx_id) is not None for tx_id in tx_ids)

    def _fetch_missing(self) -> None:
        """Ask the other readers' nodes in turn for the missing payloads whose pause has ended."""
        now_s = monotonic()
        ready = (each for each in self._wanted.values() if each.next_try_s <= now_s)
        chosen = nsmallest(FETCHED_AT_ONCE, ready, key=lambda each: each.next_try_s)
        exchange = self.exchange
        if not chosen or exchange is None or self._engine.is_stalled():
            return
        directory = self._directory()
        if not exchange.is_declared(directory):
            return
        missing = {each.entry.payload_id: each.entry for each in chosen}
        for name, peer in directory.items():
            ids = [each.payload_id for each in missing.values() if peer.organisation in each.readers]
            if not ids or name == (exchange.organisation, exchange.node) or self._is_stopping:
                continue
            try:
                self._save_fetched(exchange.fetch(peer, ids, time_s=self._engine.time_s()), missing)
            except (PeerUnavailable, OSError) as error:
                log.warning("private data was not fetched", peer=peer.node, why=str(error))
        for _, pause_s, entry in chosen:
            if entry.payload_id in missing:
                longer_s = min(2 * pause_s, LONGEST_PAUSE_S)
                self._wanted[entry.payload_id] = _Wanted(monotonic() + pause_s, longer_s, entry)

    def _save_fetched(self, payloads: dict[str, bytes], missing: dict[str, PrivateEntry]) -> None:
        """Store the payloads that have the ledger's hashes, and remove them from `missing`."""
        for payload_id, payload in payloads.items():
            if payload_id in missing and sha256(payload).hexdigest() == missing[payload_id].hash:
                with self._disk:
                    if self.state(payload_id) is PayloadState.MISSING:  # it may have been erased meanwhile
                        until_s = self._engine.latest()[1]
                        self._files.save(payload_id, payload, awaited_until_s=until_s)
                    self._examine(payload_id)
                del missing[payload_id]
