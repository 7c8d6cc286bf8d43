"""The interface that both engines offer to the gateway, and the listeners notified of each block."""

import shutil
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import asdict, dataclass
from functools import cached_property
from types import MappingProxyType
from typing import TYPE_CHECKING, ClassVar

from chaincode.api.context import MarketClock
from chaincode.api.contract import Contract
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import Status
from chaincode.api.state import Overlay
from chaincode.governance.records import Rules
from chaincode.plugins.trial.runner import TrialRunner, Verdicts
from chaincode.registry.records import Client
from network import block_records
from network.application.application import Application
from network.application.backfill import Backfill
from network.application.build_log import BuildLog
from network.application.execution import BlockResult, DecidedBlock
from network.application.queries import Question
from network.application.rules import RuleBook
from network.chain.genesis import Genesis
from network.chain.validators import ValidatorSet
from network.private.keeper import PayloadKeeper
from network.proofs import public_genesis
from network.signing import ValidatorHealth
from network.state.errors import HeightUnavailable, KeyAbsent
from network.state.store import Store
from network.transactions import MAX_VALIDITY_S, SignedTransaction, ValidityTooFar
from network.wire import gateway_pb2, ledger_pb2
from wattloom.errors import WattloomError
from wattloom.health import Check

if TYPE_CHECKING:
    from prometheus_client.registry import Collector

HEARTBEAT_S = 300
"""An idle ledger makes an empty block at this interval, s, to show that the validators are running."""


class Busy(Exception):
    """The engine's queue is full. Nothing was taken, and sending again later is safe."""


class Behind(Busy):
    """The last block is too old to check a current transaction. The transaction was not accepted."""

    def __init__(self, behind_s: int) -> None:
        super().__init__(f"the last block is {behind_s} s old")
        self.behind_s = behind_s


class Paused(Busy):
    """A solo ledger makes no blocks because its clock has leapt. The transaction was not accepted."""


class EngineStopped(WattloomError):
    """The engine accepts no more calls: it was stopped, or it stopped itself after a machine fault."""


class Joining(EngineStopped):
    """The node has no state yet, and accepts no calls until it has a snapshot or its first block."""


class ProofUnavailable(ChaincodeError):
    """No proof can be given: no such key, or a height that is not kept or not signed yet."""

    code = "PROOF_UNAVAILABLE"

    def __init__(self, *, reason: str) -> None:
        super().__init__(f"no proof can be given: {reason}", reason=reason)


@dataclass(frozen=True, slots=True)
class NewBlock:
    """A durable block, as followers receive it.

    Attributes
    ----------
    refusal_texts : the refusals of this block in words, by transaction id; they are not stored
    dropped : queued transactions that no block can hold any more, by id, with the reason
    """

    height: int
    record: ledger_pb2.BlockRecord
    refusal_texts: Mapping[bytes, str]
    dropped: Mapping[bytes, ChaincodeError]

    @classmethod
    def of(
        cls,
        height: int,
        record: ledger_pb2.BlockRecord,
        result: BlockResult,
        dropped: Mapping[bytes, ChaincodeError] = MappingProxyType({}),
    ) -> "NewBlock":
        """Build a `NewBlock`, taking the refusal messages from the block's result."""
        texts = {
            tx_id: outcome.log
            for tx_id, outcome in zip(result.tx_ids, result.outcomes, strict=True)
            if outcome.status is Status.REFUSED
        }
        return cls(height, record, texts, dropped)

    @property
    def time_s(self) -> int:
        """The block's time as its contracts knew it, Unix seconds."""
        return self.record.time_s


Listener = Callable[[NewBlock], None]


class Followers:
    """The block listeners of one engine. Any thread may add one; the engine's thread notifies them."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._all: list[tuple[Listener, Callable[[], None]]] = []
        self._stopped = False

    def add(self, listener: Listener, on_stop: Callable[[], None]) -> Callable[[], None]:
        """Add a follower and return a function that removes it; after `stop`, call `on_stop` at once."""
        follower = (listener, on_stop)
        with self._lock:
            is_late = self._stopped
            self._all = [*self._all, follower]
        if is_late:
            on_stop()

        def remove() -> None:
            with self._lock:
                self._all = [each for each in self._all if each is not follower]

        return remove

    def announce(self, block: NewBlock) -> None:
        """Notify every follower of a block."""
        for listener, _ in self._all:
            listener(block)

    def stop(self) -> None:
        """Tell every listener, once, that the engine has stopped."""
        with self._lock:
            self._stopped = True
            followers, self._all = self._all, []
        for _, on_stop in followers:
            on_stop()


class Engine(ABC):
    """One node's view of the ledger; every call may come from any thread.

    State and results are the application's own, so they are answered here. How transactions get into blocks,
    and where blocks and commits are kept, is each engine's own matter.
    """

    name: ClassVar[str]
    node_name = ""
    """The name of a network's node."""
    organisation = ""
    """The organisation that runs a network's node."""
    hash_secret = ""
    """The fingerprint of the secret from which a network's node has its hash seed."""
    validator_health: Sequence[ValidatorHealth] = ()
    """The validators as a network's node saw them a few seconds ago."""
    collectors: Sequence["Collector"] = ()
    """Further metrics, which the gateway serves with its own."""

    def __init__(self, application: Application, store: Store, genesis: Genesis) -> None:
        self.chain_id = genesis.chain_id
        self.genesis_hash = genesis.hash
        self._genesis = genesis
        self._application = application
        self._store = store
        self._followers = Followers()
        self.backfill = Backfill(application, store, genesis, self._decided_blocks)
        self.payloads = PayloadKeeper(store, self)
        application.load_payload = self.payloads.load
        if application.rules.plugins:
            builds = BuildLog(store.path.parent, application.rules, application.info().height)
            self.follow(lambda _block: builds.note(application.next_rules()))

    @abstractmethod
    def enqueue(self, transaction: SignedTransaction) -> None:
        """Queue a checked transaction for a block. May raise `Busy` or `EngineStopped`."""

    @abstractmethod
    def block(self, height: int) -> ledger_pb2.BlockRecord | None:
        """Return a block with its commit and results, or None if it is not kept; may wait."""

    @abstractmethod
    def signed_header(self, height: int) -> tuple[bytes, bytes]:
        """Return a block's encoded header and the commit for it; may wait.

        Raises
        ------
        ProofUnavailable : the block is not kept
        EngineStopped : blocks cannot be read now
        """

    def _decided_blocks(self, first: int, last: int) -> Iterator[tuple[DecidedBlock, bytes]]:
        """Yield stored blocks as the application got them; see `backfill.StoredBlocks`."""
        raise NotImplementedError(f"the engine {self.name} cannot read its blocks again")

    def latest(self) -> tuple[int, int]:
        """Return height and block time (s) of the last committed block; height 0 before the first."""
        info = self._application.info()
        return info.height, info.block_time_s

    def time_s(self) -> int:
        """Return the ledger's time, which goes on while it rests; see `Application.time_s`."""
        return self._application.time_s()

    def is_stalled(self) -> bool:
        """Tell whether a block is long overdue at this node, so that clients should use another."""
        return False

    def behind_blocks(self) -> int:
        """Return how many blocks this node lacks if it is far behind its peers, and otherwise 0."""
        return 0

    def checks(self) -> list[Check]:
        """Return the health checks that the gateway serves with its metrics."""
        return []

    def notice_time(self) -> None:  # noqa: B027
        """Make blocks soon so that block time catches up with the clock, even without transactions."""

    def wake_for(self, reader: bytes) -> None:  # noqa: ARG002 - for nodes that must ask others
        """Make blocks soon for a member who waits for a height; `reader` is its signed request."""
        self.notice_time()

    def node(self) -> gateway_pb2.Node:
        """Describe this node to a member."""
        total, _, free = shutil.disk_usage(self._store.path)
        validators = [gateway_pb2.ValidatorHealth(**asdict(each)) for each in self.validator_health]
        return gateway_pb2.Node(
            name=self.node_name, disk_free_bytes=free, disk_total_bytes=total, validators=validators
        )

    def market_clock(self) -> MarketClock | None:
        """Return the adjustable clock of a test ledger; None if contracts use real time."""
        return self._application.market_clock()

    def check(self, raw: bytes) -> SignedTransaction:
        """Check a transaction against the committed state before it is queued.

        Raises
        ------
        ChaincodeError : refused, with the code that its block would give
        Behind : the transaction is valid by this node's clock, but the ledger's time lags behind. The ledger
            has stood still, this node is catching up, or the clock has jumped past a timer that has yet to
            run
        """
        try:
            return self._application.check(raw)
        except ValidityTooFar as refusal:
            now_s = self._now_s()
            if int(refusal.details["valid_until_s"]) > now_s + MAX_VALIDITY_S:
                raise
            raise Behind(now_s - self.latest()[1]) from refusal

    def suspended_timers(self) -> Mapping[str, int]:
        """Return the number of failed timers of each function."""
        failed = self._application.timer_monitor.failed_timers()
        return failed.built_in | failed.plugins

    def is_plugin_call(self, transaction: SignedTransaction) -> bool:
        """Tell whether a transaction calls a member's own contract."""
        return self._application.is_plugin_call(transaction)

    def contracts_to_try(self) -> Mapping[str, Contract] | None:
        """Return the next block's contracts, or None if it has no plug-ins or its rules have no trial."""
        return self._application.contracts_to_try()

    def needs_trial(self, transaction: SignedTransaction) -> bool:
        """Tell whether `try_calls` must pass a checked transaction before it is queued."""
        return self._application.needs_trial(transaction)

    def try_calls(self, transactions: Sequence[SignedTransaction], runner: TrialRunner) -> Verdicts:
        """Run calls of plug-ins in the runner's workers, and judge at least one of them; may wait."""
        return self._application.try_calls(transactions, runner)

    def _now_s(self) -> int:
        """Return the current time by this node's clock, Unix seconds."""
        return int(time.time())

    def lasting_refusal(self, transaction: SignedTransaction) -> ChaincodeError | None:
        """Return the refusal that proves a transaction never was or will be executed; None if unsure."""
        return self._application.lasting_refusal(transaction)

    def admit_query(self, raw: bytes) -> Question:
        """Find out which member signed a query, and return it ready to run; raise its refusal."""
        return self._application.admit_query(raw)

    def where_to_ask(self) -> str:
        """Return a message that says why this node lacks a dropped record or a history, and where to ask."""
        if not self._application.keeps_dropped:
            return "this node is pruned: ask the gateway of an archive node, see `wattloom network status`"
        return self.backfill.status or (
            "it goes back before this node's first block: ask an archive node that has all blocks, or the "
            "ledger that this one goes on from"
        )

    def identify_reader(self, raw: bytes) -> SignedTransaction:
        """Return a member's signed request to read blocks, events and proofs; raise its refusal."""
        return self._application.identify_reader(raw)

    def require_member(self, reader: SignedTransaction) -> Client:
        """Return the member who signed; raise a `MembershipRefusal` if it is no member any more."""
        return self._application.require_member(reader)

    def find_client(self, creator: bytes) -> Client | None:
        """Return the client of a certificate or an agent's key; None before its first transaction."""
        return self._application.find_client(creator)

    def committed_state(self) -> AbstractContextManager[Overlay]:
        """Return a reader of the committed state, for use in a `with` block."""
        return self._application.overlay()

    def anybody_may_read(self) -> bool:
        """Tell whether the consortium lets everybody follow the ledger."""
        return self._application.anybody_may_follow()

    def committed(self, tx_id: bytes) -> gateway_pb2.Committed | None:
        """Return a transaction's height, index and result, or None if no stored block contains it."""
        with self._store.snapshot() as snapshot:
            return block_records.find_transaction(snapshot, tx_id)

    def results(self, height: int) -> ledger_pb2.BlockRecord | None:
        """Return a block's results without waiting, possibly without the block; None if not stored."""
        with self._store.snapshot() as snapshot:
            return block_records.read_record(snapshot, height)

    def prove(self, contract: str, key: str, height: int) -> gateway_pb2.ProveResponse:
        """Return a value with its proof up to a signed header; may wait.

        Height 0 asks for the newest state that can be proven: the one before the last block, because the root
        after a block stands in the next block's header.

        Raises
        ------
        ProofUnavailable : no such key, or the height is not kept or not signed yet
        EngineStopped : blocks cannot be read now
        """
        latest, _ = self.latest()
        proven = height or latest - 1
        if not 0 <= proven < latest:
            raise ProofUnavailable(reason=f"no signed header holds the state root of height {proven} yet")
        try:
            proof = self._application.prove(contract, key, height=proven)
        except (HeightUnavailable, KeyAbsent) as error:
            raise ProofUnavailable(reason=str(error)) from error
        header, commit = self.signed_header(proven + 1)
        return gateway_pb2.ProveResponse(
            height=proven, value=proof.value, proof=proof.encode(), header=header, commit=commit
        )

    def validators(self, height: int) -> ValidatorSet:  # noqa: ARG002 - for engines whose validators change
        """Return the validator set at a height; this may block, and raises like `signed_header`."""
        return self._genesis.validator_set

    def signers(self, height: int) -> gateway_pb2.SignersResponse:
        """Return a height's signed header and validators, or for height 0 the genesis.

        Like `signed_header`, this may block, and raises the same errors.
        """
        if not height:
            return gateway_pb2.SignersResponse(genesis=self._public_genesis)
        header, commit = self.signed_header(height)
        answer = gateway_pb2.SignersResponse(header=header, commit=commit)
        for validator in self.validators(height).validators:
            answer.validators.add(public_key=validator.public_key, power=validator.power)
        return answer

    def snapshot_signers(self) -> gateway_pb2.SignersResponse:
        """Like `signers`, for the newest snapshot that a node can start from; empty if there is none."""
        return gateway_pb2.SignersResponse()

    @cached_property
    def _public_genesis(self) -> bytes:
        return public_genesis(self._genesis).encode()

    def follow(self, listener: Listener, on_stop: Callable[[], None] = lambda: None) -> Callable[[], None]:
        """Call `listener` for each new block and `on_stop` after the last, in the engine's thread.

        Returns a function that ends the following. If the engine has stopped, `on_stop` is called at once.
        """
        return self._followers.add(listener, on_stop)

    def rules(self) -> tuple[Rules, RuleBook]:
        """Return the rules of the next block, and all that this software can execute."""
        return self._application.next_rules(), self._application.rules
