"""The ledger application that every validator runs. It follows ABCI 2.0 and is independent of the engine."""

import time
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial

from chaincode.api.context import Block, Caller, MarketClock, Position
from chaincode.api.contract import Contract, Kind
from chaincode.api.errors import ChaincodeError, InvalidArgument
from chaincode.api.execution import LEDGER, apply, earliest_timer_s, resolve
from chaincode.api.history import HISTORY_QUERY, Journal, Rows, carried_rows, read_page
from chaincode.api.private import WithPayloads
from chaincode.api.recall import Recall
from chaincode.api.records import decode, encode
from chaincode.api.state import HistoryRequest, Overlay, Reader
from chaincode.api.versions import (
    OLD_RECORDS_DROPPED,
    PLUGINS_GUARDED,
    PLUGINS_ISOLATED,
    PLUGINS_SHARE_BLOCKS,
)
from chaincode.genesis import CLOCK, GenesisState, write_genesis
from chaincode.governance import consensus
from chaincode.governance.consensus import ConsensusLimits
from chaincode.governance.records import Rules
from chaincode.governance.seats import GOVERNANCE
from chaincode.plugins.guard import GuardedPlugin
from chaincode.plugins.trial.errors import WorkerUnavailable
from chaincode.plugins.trial.messages import Call
from chaincode.plugins.trial.runner import TrialRunner, Verdicts, can_be_tried
from chaincode.registry.errors import CertificateExpired, ClientRevoked
from chaincode.registry.membership import REGISTRY, Client, admit, find_client
from network.application.admission import Admission
from network.application.admitted import AdmittedTransactions
from network.application.execution import (
    BlockExecution,
    BlockResult,
    DecidedBlock,
    Info,
    LedgerEvent,
    LedgerFacts,
    context_of,
)
from network.application.histories import admit_request
from network.application.pacing import Pacing
from network.application.rules import RuleBook, as_rule_book, open_state
from network.application.timer_alarms import FAILED_TIMERS_QUERY, TimerMonitor
from network.state import key_history
from network.state.dropped import (
    DroppedReader,
    Kept,
    forget_dropped,
    kept_now,
    read_kept,
    write_dropped,
    write_kept,
)
from network.state.history import has_version
from network.state.proofs import StateProof
from network.state.restore import Restore
from network.state.store import HISTORY, META, Store
from network.state.trees import Changes
from network.state.views import Batch, View
from network.state.world import Prepared
from network.transactions import (
    MAX_VALIDITY_S,
    READING,
    BlockTooLarge,
    DuplicateTransaction,
    SignedTransaction,
)

MAX_BLOCK_BYTES = 4 << 20

PLANNED_PAIR_S = 4
"""While new rules wait for their height, the ledger makes two blocks at this interval, s, to reach it."""

WITHHELD = "failed after it had read private data, which its error might quote: repeat it on a MemoryLedger"

BLOCK_TIME = b"application/block_time_s"
"""The key of the last block's time. It is outside the state, so that an empty block keeps the state root."""


@dataclass(frozen=True, slots=True)
class _CommittedFacts:
    """Cached facts of the committed state that every call needs; `rules` are those of the next block.

    `due_s` is what `Application.due_s` returns.
    """

    chain_id: str
    block_time_s: int
    rules: Rules
    clock: MarketClock | None
    due_s: int | None = None

    def time_of(self, time_s: int) -> int:
        """Convert a block's time to the time that contracts see, which differs on a test clock."""
        return time_s if self.clock is None else self.clock.market_s(time_s)


@dataclass(frozen=True, slots=True)
class Question:
    """A query that a member has signed; `run` returns its result and the height read, or raises a refusal.

    After the run, `recall.missed` tells whether a node that keeps more may answer otherwise.
    A plug-in's query runs in a worker, and `run_in` lets the caller choose which.
    """

    creator: bytes
    run: Callable[[], tuple[bytes, int]]
    recall: Recall = field(default_factory=Recall)
    function: str = ""
    run_in: Callable[[TrialRunner], tuple[bytes, int]] | None = None
    missed_payloads: set[str] = field(default_factory=set)


@dataclass(slots=True)
class _Pending:
    facts: _CommittedFacts
    prepared: Prepared
    executed: BlockResult
    changes_registry: bool = True
    dropped: Mapping[tuple[str, str], bytes] = field(default_factory=dict)
    history: Rows = field(default_factory=dict)


class Application:
    """Executes contracts on the versioned ledger state.

    The engine calls `finalize` and then `commit` from one thread; `check`, `query` and `prove` may come from
    any thread at any time and see committed state. An engine that rests sets `rested_until_s`; see `time_s`.
    With `keeps_dropped` it keeps the records that contracts drop and the histories of keys, for queries.

    Raises
    ------
    WrongRules : the ledger's next block needs a contract that `rules` (without them: what is installed) lack
    PluginRejected : an installed package brings a contract that cannot be used
    """

    def __init__(self, store: Store, rules: RuleBook | None = None, *, keeps_dropped: bool = True) -> None:
        self.rules = as_rule_book(rules)
        self.keeps_dropped = keeps_dropped
        self._history_prefixes = self.rules.history_prefixes if keeps_dropped else {}
        self._store = store
        self._world = open_state(store, self.rules)
        self._admission = Admission()
        self._admitted = AdmittedTransactions()
        self._pacing = Pacing()
        self.timer_monitor = TimerMonitor(store)
        self._runner = TrialRunner()
        self._pending: _Pending | None = None
        self._facts = self._read_facts()
        self.rested_until_s: Callable[[], int] = lambda: 0
        self.load_payload: Callable[[str], bytes | None] = lambda _: None
        self._open_dropped()
        self._open_history()

    def close(self) -> None:
        """End the workers of queries that did not come through a gateway."""
        self._runner.close()

    def due_s(self) -> int | None:
        """Return the block time at which timers or planned rules next need a block; None if never."""
        return self._facts.due_s

    def time_s(self) -> int:
        """Return the ledger's time: the last block's, or later if no block has been needed since.

        It follows the clock while the ledger is idle, and stops while a block is overdue. On a network it is
        only this node's view, so no permanent refusal depends on it.
        """
        rested_s = self.rested_until_s()  # first: a block that comes in between may bring a timer
        facts = self._facts
        if not facts.block_time_s:
            return 0
        return max(facts.block_time_s, rested_s if facts.due_s is None else min(rested_s, facts.due_s - 1))

    def info(self) -> Info:
        """Return the last committed height, state root, block time and rules version (ABCI Info)."""
        facts = self._facts
        return Info(
            height=self._world.height,
            app_hash=self._world.root,
            chain_id=facts.chain_id,
            block_time_s=facts.block_time_s,
            rules_version=facts.rules.version,
        )

    def init_chain(self, *, chain_id: str, time_s: int, app_state: GenesisState, batch: Batch) -> bytes:
        """Write the genesis state as height 0 and return its root (ABCI InitChain)."""
        with self._committed() as overlay:
            write_genesis(overlay, app_state)
            overlay.put(LEDGER, "facts", encode(LedgerFacts(chain_id=chain_id)))
            rules = self.rules.at(overlay, 1)
            clock = _clock(overlay)
            facts = _CommittedFacts(chain_id, time_s, rules, clock, _due_s(overlay, 0, time_s, clock))
        prepared = self._world.prepare(overlay.changes, height=0, contracts=self.rules.stores_of(rules))
        executed = BlockResult(
            tx_ids=[],
            outcomes=[],
            events=[],
            app_hash=prepared.root,
            rules_version=rules.version,
            time_s=time_s,
        )
        self._pending = _Pending(facts, prepared, executed)
        goes_on = any(entry.contract != LEDGER for entry in app_state.carried)
        if self.keeps_dropped:
            write_kept(batch, Kept(0, is_whole=not goes_on or rules.version < OLD_RECORDS_DROPPED))
        root = self.commit(batch)
        key_history.open_index(batch, 0, self._history_prefixes, used=())
        # A new network's genesis also uses `carried`, for its observers and its clock.
        if any(entry.contract not in (LEDGER, GOVERNANCE) for entry in app_state.carried):
            carried = {name: each for name, each in self._history_prefixes.items() if name in rules.plugins}
            key_history.write_rows(
                batch, carried_rows(overlay.changes, carried, time_s=facts.time_of(time_s))
            )
        return root

    def check(self, raw: bytes) -> SignedTransaction:
        """Judge a transaction against committed state, without executing it (ABCI CheckTx).

        Raises
        ------
        ChaincodeError : refused, with the code that a block would give it
        """
        tx = self._admission.read(raw)
        version = self._admitted.version
        time_s = self._time_for(tx)
        if self._admitted.holds(tx, time_s=time_s):
            return tx
        with self._store.snapshot() as snapshot:
            overlay = Overlay(self._world.reader(snapshot))
            client = self._judge(overlay, tx, kind=Kind.TRANSACTION, time_s=time_s)
        if not overlay.changes:  # a certificate's first use also depends on what precedes it in a block
            self._admitted.add(tx, client, version=version)
        return tx

    def lasting_refusal(self, tx: SignedTransaction) -> ChaincodeError | None:
        """Return the refusal that proves a transaction never was or will be executed; None if unsure.

        Admission looks for the id before it looks at the certificate, and a certificate's revocation or end
        is never undone. All else may be: a home authorises its agent again, a party returns to its earlier
        certificate, an organisation is voted back in.
        """
        facts = self._facts
        with self._committed() as overlay:
            known = find_client(overlay, tx.creator)
            if known is not None and known.mandate is not None:
                return None
            try:
                self._judge_signer(overlay, tx, time_s=facts.block_time_s)
            except ClientRevoked as refusal:
                return refusal
            except CertificateExpired as refusal:
                return None if known is None else refusal  # another chain may still introduce it
            except ChaincodeError:
                return None
        return None

    def is_plugin_call(self, tx: SignedTransaction) -> bool:
        """Tell whether a transaction calls a member's own contract."""
        return tx.function.partition(":")[0] in self._facts.rules.plugins

    def contracts_to_try(self) -> Mapping[str, Contract] | None:
        """Return the next block's contracts, or None if it has no plug-ins or its rules have no trial."""
        rules = self._facts.rules
        return self._contracts() if rules.plugins and rules.version >= PLUGINS_ISOLATED else None

    def needs_trial(self, tx: SignedTransaction) -> bool:
        """Tell whether a transaction or a query must run in a worker."""
        if not self.is_plugin_call(tx):
            return False
        contracts = self.contracts_to_try()
        return contracts is not None and can_be_tried(contracts, tx.function)

    def try_calls(self, txs: Sequence[SignedTransaction], runner: TrialRunner) -> Verdicts:
        """Try checked transactions, each as the first of the next block; see `TrialRunner.try_calls`."""
        facts = self._facts
        calls = []
        with self._store.snapshot() as snapshot:
            overlay = Overlay(self._world.reader(snapshot))
            height = self._world.height_of(snapshot) + 1
            for number, tx in enumerate(txs):
                time_s = self._time_for(tx)
                try:
                    caller = self._judge_signer(overlay, tx, time_s=time_s).caller()
                except ChaincodeError as refusal:  # the state has changed since its check
                    return {number: refusal}
                block = Block(
                    chain_id=facts.chain_id,
                    height=height,
                    time_s=facts.time_of(time_s),
                    hash=tx.tx_id.hex(),  # the real one is not known yet
                    clock=facts.clock,
                    rules_version=facts.rules.version,
                )
                calls.append(Call(tx.function, tx.arguments, Kind.TRANSACTION, caller, block, tx.tx_id.hex()))
            return runner.try_calls(self.rules.contracts(facts.rules), overlay, calls)

    def pace(self, waiting: Iterable[SignedTransaction]) -> Iterable[SignedTransaction]:
        """Return the waiting transactions without those calls of plug-ins that are left for later blocks."""
        if not self._is_paced():
            return waiting
        return self._pacing.choose(waiting, self._facts.rules.plugins, time_s=self._facts.block_time_s)

    def pace_encoded(self, raws: Sequence[bytes]) -> Sequence[bytes]:
        """Do the same as `pace` for encoded transactions."""
        if not self._is_paced():
            return raws
        waiting = []
        for raw in raws:
            with suppress(ChaincodeError):  # no proposal holds malformed bytes
                waiting.append(self._admission.read(raw))
        return [tx.raw for tx in self.pace(waiting)]

    def _is_paced(self) -> bool:
        rules = self._facts.rules
        return bool(rules.plugins) and rules.version >= PLUGINS_SHARE_BLOCKS

    def prepare(
        self, raws: Sequence[bytes], *, time_s: int, max_bytes: int = MAX_BLOCK_BYTES
    ) -> tuple[list[bytes], dict[bytes, ChaincodeError]]:
        """Choose what a proposal may hold, in order (ABCI PrepareProposal).

        Returns the transactions that fit, and by id the refusals of those that no block can hold any more.
        The first that does not fit ends the proposal, so that order is kept.
        """
        chosen: dict[bytes, bytes] = {}
        dropped: dict[bytes, ChaincodeError] = {}
        size_bytes = 0
        with self._committed() as overlay:
            for raw in raws:
                if size_bytes + len(raw) > min(max_bytes, MAX_BLOCK_BYTES):
                    break
                try:
                    tx = self._admission.read(raw)
                except ChaincodeError:
                    continue  # malformed bytes have no id
                try:
                    self._propose(overlay, tx, chosen, time_s)
                except ChaincodeError as error:
                    dropped[tx.tx_id] = error
                else:
                    size_bytes += len(raw)
        return list(chosen.values()), dropped

    def process(self, raws: Sequence[bytes], *, time_s: int) -> ChaincodeError | None:
        """Check a proposal against committed state; return its refusal or None (ABCI ProcessProposal)."""
        size_bytes = sum(map(len, raws))
        if size_bytes > MAX_BLOCK_BYTES:
            return BlockTooLarge(size_bytes=size_bytes, limit_bytes=MAX_BLOCK_BYTES)
        chosen: dict[bytes, bytes] = {}
        try:
            with self._committed() as overlay:
                for raw in raws:
                    self._propose(overlay, self._admission.read(raw), chosen, time_s)
        except ChaincodeError as error:
            return error
        return None

    def finalize(self, block: DecidedBlock) -> BlockResult:
        """Execute a decided block and return its results; nothing is written yet (ABCI FinalizeBlock)."""
        chain_id, clock = self._facts.chain_id, self._facts.clock
        with self._committed() as overlay:
            if self._history_prefixes:
                overlay.journal = Journal(self._history_prefixes)
            if block.takes_up_rules is not None:
                consensus.take_up_rules(overlay, block.takes_up_rules, height=block.height)
            rules = self.rules.at(overlay, block.height)
            ledger_block = Block(
                chain_id=chain_id,
                height=block.height,
                time_s=self._facts.time_of(block.time_s),
                hash=block.hash.hex(),
                signers=None if block.signers is None else tuple(block.signers),
                clock=clock,
                rules_version=rules.version,
            )
            seats = consensus.voting_powers(overlay, block.height - 1)
            limits = consensus.consensus_params(overlay)
            begun = consensus.begin_block(overlay, ledger_block, block.misbehaviour)
            execution = BlockExecution(self.rules.contracts(rules), self._admission, overlay, ledger_block)
            delivered = execution.run(block.transactions)
            self.timer_monitor.note_deleted(execution.deleted_timers)
            self._pacing.note_block(execution.plugin_share, execution.plugin_cpu_s)
            limits_after = consensus.consensus_params(overlay)
            rules_after = consensus.rules_at(overlay, block.height + 1)
            prepared = self._world.prepare(
                overlay.changes, height=block.height, contracts=self.rules.stores_of(rules)
            )
            executed = BlockResult(
                tx_ids=[tx_id for tx_id, _ in delivered],
                outcomes=[outcome for _, outcome in delivered],
                events=[*(LedgerEvent(b"", event) for event in begun), *execution.events],
                app_hash=prepared.root,
                rules_version=rules_after.version,
                time_s=ledger_block.time_s,
                validator_updates=_updates(seats, consensus.voting_powers(overlay, block.height)),
                limits=limits_after if limits_after != limits else None,
            )
            clock = clock and _clock(overlay)  # a transaction may have moved it
            due_s = _due_s(overlay, block.height, block.time_s, clock)
            facts = _CommittedFacts(chain_id, block.time_s, rules_after, clock, due_s)
            self._pending = _Pending(facts, prepared, executed, REGISTRY in overlay.changes, overlay.dropped)
            if overlay.journal is not None:
                self._pending.history = overlay.journal.rows()
                overlay.journal = (
                    None  # its calls refer to the overlay, and a cycle would keep both in memory
                )
        return executed

    def commit(self, batch: Batch) -> bytes:
        """Write the finalized block's state into the engine's batch and return its root (ABCI Commit).

        The state counts once the batch is durable, together with whatever else the engine puts in it.
        """
        pending = self._pending
        if pending is None:
            raise RuntimeError("commit without finalize")
        self._world.commit(batch, pending.prepared)
        if self.keeps_dropped:
            write_dropped(batch, pending.prepared.height, pending.dropped)
        if self._history_prefixes:
            key_history.write_block(batch, pending.history)
        batch.put(META, BLOCK_TIME, encode(pending.facts.block_time_s))
        batch.on_durable(lambda: self._follow(pending))
        self._pending = None
        return pending.executed.app_hash

    def begin_restore(self, contracts: Sequence[str]) -> Restore:
        """Clear the state to restore these contracts from another node's snapshot (ABCI OfferSnapshot).

        Raises
        ------
        ContractUnknown, StateInUse : see `WorldState.begin_restore`
        """
        restore = self._world.begin_restore(contracts)
        self._facts = self._read_facts()
        self._admitted.forget_all()
        return restore

    def finish_restore(
        self,
        restore: Restore,
        *,
        height: int,
        app_hash: bytes,
        write_more: Callable[[Batch], None],
    ) -> None:
        """Finish a snapshot restore, and continue from its height (ABCI ApplySnapshotChunk).

        No state root covers the block time, so it is not restored: it is 0 until the next block.

        Raises
        ------
        RestoreRejected : the rows do not make this root
        WrongRules : the next block is under rules that this software does not know
        """
        self._world.finish_restore(restore, height=height, root=app_hash, write_more=write_more)
        self._facts = self._read_facts()
        self._admitted.forget_all()
        self._open_history()

    def evaluate(self, raw: bytes) -> tuple[bytes, int]:
        """Run a signed query on committed state; return its result and the height read (ABCI Query).

        Raises
        ------
        ChaincodeError : refused
        """
        return self.admit_query(raw).run()

    def admit_query(self, raw: bytes, *, state_alone: Container[bytes] = ()) -> Question:
        """Authenticate a signed query and return it ready to run, or raise its refusal.

        The certificates in `state_alone` get no dropped records of built-in contracts.
        """
        tx = self._admission.read(raw)
        if tx.function == HISTORY_QUERY:
            return self._admit_history_query(tx)
        if tx.function == FAILED_TIMERS_QUERY:
            return self._admit_timers_query(tx)
        with self._committed() as overlay:
            caller = self._judge(overlay, tx, kind=Kind.QUERY, time_s=self.time_s()).caller()
        recall = Recall()
        seen = None if tx.creator in state_alone and not self.is_plugin_call(tx) else recall
        missed: set[str] = set()
        answer = partial(self._answer, tx, caller, overlay.changes, seen, missed)
        if self.needs_trial(tx):
            return Question(tx.creator, partial(answer, self._runner), recall, tx.function, answer, missed)
        return Question(tx.creator, answer, recall, tx.function, missed_payloads=missed)

    def _admit_history_query(self, tx: SignedTransaction) -> Question:
        with self._committed() as overlay:
            caller = self._judge_question(overlay, tx).caller()
        request = admit_request(self._contracts(), caller, tx.arguments)
        recall = Recall()

        def answer() -> tuple[bytes, int]:
            with self._store.snapshot() as snapshot:
                recall.history = partial(self._read_history, snapshot)
                return recall.read_history(request), self._world.height_of(snapshot)

        return Question(tx.creator, answer, recall, tx.function)

    def _admit_timers_query(self, tx: SignedTransaction) -> Question:
        with self._committed() as overlay:
            self._judge_question(overlay, tx)

        def answer() -> tuple[bytes, int]:
            height = self._world.height
            return encode(self.timer_monitor.failed_timers()), height

        return Question(tx.creator, answer, function=tx.function)

    def _read_history(self, view: View, request: HistoryRequest) -> bytes:
        index = key_history.HistoryReader(view)
        return read_page(self._contracts(), index, index.is_complete, request)

    def has_dropped(self, contract: str, key: str) -> bool:
        """Tell whether this node keeps a dropped record of a key."""
        with self._store.snapshot() as snapshot:
            return DroppedReader(snapshot).get(contract, key) is not None

    def _answer(
        self,
        tx: SignedTransaction,
        caller: Caller,
        introduced: Changes,
        recall: Recall | None,
        missed: set[str],
        runner: TrialRunner | None = None,
    ) -> tuple[bytes, int]:
        """Run a query; `introduced` holds the registry entries for a certificate used the first time."""
        with self._store.snapshot() as snapshot:
            state = self._world.reader(snapshot)
            payloads = WithPayloads(state, self.load_payload, missed) if self.is_plugin_call(tx) else None
            overlay = Overlay(payloads or state)
            overlay.changes = introduced
            height = self._world.height_of(snapshot)
            facts = self._facts
            time_s = facts.time_of(facts.block_time_s)
            block = Block(
                chain_id=tx.chain_id,
                height=height,
                time_s=time_s,
                hash="",
                clock=facts.clock,
                rules_version=facts.rules.version,
            )
            position = Position(height=height, index=0)
            if recall is not None and (kept := read_kept(snapshot)) is not None and kept.height == height:
                recall.dropped = DroppedReader(snapshot)
                recall.is_whole = kept.is_whole
            if recall is not None:
                recall.history = partial(self._read_history, snapshot)
            ctx = context_of(overlay, block, position, caller, tx, read_only=True, recall=recall)
            try:
                if runner is not None:
                    return runner.query(self._contracts(), ctx, tx.function, tx.arguments), height
                data, _ = apply(self._contracts(), ctx, tx.function, tx.arguments, kind=Kind.QUERY)
            except Exception as error:
                is_foreseen = isinstance(error, ChaincodeError | WorkerUnavailable)
                if payloads and payloads.was_opened and not is_foreseen:
                    raise RuntimeError(f"{tx.function} {WITHHELD}") from None
                raise
        return data, height

    def identify_reader(self, raw: bytes) -> SignedTransaction:
        """Decode and authenticate a member's signed read request, or raise its refusal."""
        tx = self._admission.read(raw)
        if tx.function != READING:
            raise InvalidArgument(reason=f"a reader signs {READING}, this is {tx.function[:80]!a}")
        with self._committed() as overlay:
            self._judge_question(overlay, tx)
        return tx

    def require_member(self, tx: SignedTransaction) -> Client:
        """Return the member who signed; raise a `MembershipRefusal` if it is no member any more."""
        with self._committed() as overlay:
            return admit(
                overlay,
                tx.creator,
                tx.certificates,
                at_s=self.time_s(),
                rules_version=self._facts.rules.version,
            )

    def find_client(self, creator: bytes) -> Client | None:
        """Return the client of a certificate or an agent's key; None before its first transaction."""
        with self._committed() as overlay:
            return find_client(overlay, creator)

    def prove(self, contract: str, key: str, *, height: int) -> StateProof:
        """Return a value of the state at a height with its proof up to that height's root."""
        return self._world.prove(contract, key, height=height)

    def limits(self) -> ConsensusLimits | None:
        """Return the consensus limits set by vote; None if those of the genesis still apply."""
        with self._store.snapshot() as snapshot:
            return consensus.consensus_params(self._world.reader(snapshot))

    def admits_observer(self, node_id: str) -> bool:
        """Tell whether a node may connect, by its id in the engine's network (40 hex digits)."""
        with self._store.snapshot() as snapshot:
            return consensus.observer_admitted(self._world.reader(snapshot), node_id)

    def anybody_may_follow(self) -> bool:
        """Tell whether the members have opened the ledger to everybody."""
        with self._store.snapshot() as snapshot:
            return consensus.anybody_may_follow(self._world.reader(snapshot))

    def market_clock(self) -> MarketClock | None:
        """Return the adjustable clock of a test ledger; None if contracts use real time."""
        return self._facts.clock

    def next_rules(self) -> Rules:
        """Return the rules of the next block, whether this software knows them or not."""
        return self._facts.rules

    @contextmanager
    def _committed(self) -> Iterator[Overlay]:
        """Yield a writable overlay on the committed state, and close its snapshot even on an error."""
        with self._store.snapshot() as snapshot:
            yield Overlay(self._world.reader(snapshot))

    def _contracts(self) -> Mapping[str, Contract]:
        """Return the contracts that the next block is executed under. May raise `WrongRules`."""
        return self.rules.contracts(self._facts.rules)

    def _open_dropped(self) -> None:
        """Clear the dropped records on a pruned node; otherwise mark them complete if none is missing."""
        with self._store.snapshot() as view:
            is_behind = has_version(view) and kept_now(view) is None
        if not self.keeps_dropped:
            with self._store.batch() as batch:
                forget_dropped(batch)
        elif is_behind and self._facts.rules.version < OLD_RECORDS_DROPPED:
            with self._store.batch() as batch:
                write_kept(batch, Kept(self._world.height, is_whole=True))

    def _open_history(self) -> None:
        """Fit the index of histories to the installed plug-ins; a pruned node deletes it."""
        with self._store.snapshot() as view:
            is_stored = view.has(HISTORY) and view.last(HISTORY) is not None
            is_wanted = has_version(view) and bool(self._history_prefixes)
        if is_stored or is_wanted:
            with self._store.batch() as batch:
                used = self._facts.rules.plugins
                key_history.open_index(batch, self._world.height, self._history_prefixes, used)

    def _read_facts(self) -> _CommittedFacts:
        with self._store.snapshot() as snapshot:
            reader = self._world.reader(snapshot)
            value = reader.get(LEDGER, "facts")
            stored = snapshot.get(META, BLOCK_TIME)
            time_s = 0 if stored is None else decode(stored, int)
            rules = self.rules.at(reader, self._world.height + 1)
            clock = _clock(reader)
            due_s = _due_s(Overlay(reader), self._world.height, time_s, clock)
        chain_id = "" if value is None else decode(value, LedgerFacts).chain_id
        return _CommittedFacts(chain_id, time_s, rules, clock, due_s)

    def _time_for(self, tx: SignedTransaction) -> int:
        """Return the time at which to check a transaction: only a block may find that it has expired."""
        return max(self._facts.block_time_s, min(self.time_s(), tx.valid_until_s))

    def _judge(self, overlay: Overlay, tx: SignedTransaction, *, kind: Kind, time_s: int) -> Client:
        """Return the calling client after all checks that are possible without running the function."""
        contract, name = resolve(self._contracts(), tx.function)
        function = contract.find(name, kind=kind)
        if kind is Kind.QUERY:
            client = self._judge_question(overlay, tx)
        else:
            client = self._judge_signer(overlay, tx, time_s=time_s)
        rules_version = self._facts.rules.version
        if not isinstance(contract, GuardedPlugin) or rules_version < PLUGINS_GUARDED:
            function.admit(client.caller(), tx.arguments)
        elif rules_version < PLUGINS_ISOLATED:
            contract.admit(function, client.caller(), tx.arguments, overlay, height=self._world.height)
        else:
            function.admit_caller(client.caller())  # decoding could take any time, so a worker does it
        return client

    def _judge_question(self, overlay: Overlay, tx: SignedTransaction) -> Client:
        """Authenticate a query, allowing for a ledger whose time is far behind the clock."""
        time_s = self.time_s()
        latest_s = max(time_s, int(time.time())) + MAX_VALIDITY_S
        return self._judge_signer(overlay, tx, time_s=time_s, latest_s=latest_s)

    def _judge_signer(
        self, overlay: Overlay, tx: SignedTransaction, *, time_s: int, latest_s: int | None = None
    ) -> Client:
        """Authenticate a call under the rules of the next block."""
        facts = self._facts
        return self._admission.judge(
            overlay,
            tx,
            chain_id=facts.chain_id,
            time_s=time_s,
            latest_s=latest_s,
            rules_version=facts.rules.version,
        )

    def _propose(
        self, overlay: Overlay, tx: SignedTransaction, chosen: dict[bytes, bytes], time_s: int
    ) -> None:
        """Add a transaction to those `chosen` by id, or raise its refusal and change nothing."""
        if tx.tx_id in chosen:
            raise DuplicateTransaction(tx_id=tx.tx_id.hex())
        if not self._admitted.holds(tx, time_s=time_s):
            trial = Overlay(overlay)
            self._judge(trial, tx, kind=Kind.TRANSACTION, time_s=time_s)
            trial.merge_into(overlay)
        chosen[tx.tx_id] = tx.raw

    def _follow(self, pending: _Pending) -> None:
        before, self._facts = self._facts, pending.facts
        if pending.changes_registry or pending.facts.rules != before.rules:
            self._admitted.forget_all()
        else:
            self._admitted.forget(pending.executed.tx_ids)


def _clock(reader: Reader) -> MarketClock | None:
    value = reader.get(LEDGER, CLOCK)
    return None if value is None else decode(value, MarketClock)


def _due_s(overlay: Overlay, height: int, time_s: int, clock: MarketClock | None) -> int | None:
    """Return the block time at which timers or planned rules next need a block, or None."""
    at_s = earliest_timer_s(overlay)
    times_s = [] if at_s is None else [(at_s if clock is None else clock.machine_s(at_s)) + 1]
    if consensus.awaits_rules(overlay, height):
        times_s.append(time_s + PLANNED_PAIR_S)
    return min(times_s, default=None)


def _updates(before: Mapping[bytes, int], after: Mapping[bytes, int]) -> dict[bytes, int]:
    """Return the changed voting powers by public key; 0 for a removed validator."""
    keys = sorted({*before, *after})
    return {key: after.get(key, 0) for key in keys if before.get(key, 0) != after.get(key, 0)}
