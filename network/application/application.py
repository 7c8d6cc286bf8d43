"""The ledger application that every validator runs. It follows ABCI 2.0 and is independent of the engine.

This module follows a block from its proposal to its commit. `committed` reads the state and checks calls
against it, `execution` runs a block's transactions, and `queries` answers queries.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from chaincode.api.context import Block
from chaincode.api.contract import Kind
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import LEDGER
from chaincode.api.history import HISTORY_QUERY, Journal, Rows, carried_rows
from chaincode.api.records import encode
from chaincode.api.state import Overlay
from chaincode.api.versions import OLD_RECORDS_DROPPED, PLUGINS_SHARE_BLOCKS, UNDO_COMPRESSED
from chaincode.genesis import GenesisState, write_genesis
from chaincode.governance import consensus
from chaincode.governance.seats import GOVERNANCE
from chaincode.plugins.trial.messages import Call
from chaincode.plugins.trial.runner import TrialRunner, Verdicts
from chaincode.registry.membership import REGISTRY
from network.application import queries
from network.application.admitted import AdmittedTransactions
from network.application.committed import BLOCK_TIME, CommittedFacts, CommittedState, next_due_s, read_clock
from network.application.execution import (
    BlockExecution,
    BlockResult,
    DecidedBlock,
    Info,
    LedgerEvent,
    LedgerFacts,
)
from network.application.pacing import Pacing
from network.application.queries import Question
from network.application.rules import RuleBook
from network.application.timer_alarms import FAILED_TIMERS_QUERY, TimerMonitor
from network.state import key_history
from network.state.dropped import Kept, forget_dropped, kept_now, write_dropped, write_kept
from network.state.history import has_version
from network.state.restore import Restore
from network.state.store import HISTORY, META, Store
from network.state.views import Batch
from network.state.world import Prepared
from network.transactions import BlockTooLarge, DuplicateTransaction, SignedTransaction

MAX_BLOCK_BYTES = 4 << 20


@dataclass(slots=True)
class _Pending:
    facts: CommittedFacts
    prepared: Prepared
    executed: BlockResult
    changes_registry: bool = True
    dropped: Mapping[tuple[str, str], bytes] = field(default_factory=dict)
    history: Rows = field(default_factory=dict)


class Application(CommittedState):
    """Executes contracts on the versioned ledger state.

    The engine calls `finalize` and then `commit` from one thread; `check`, `query` and `prove` may come from
    any thread at any time and see committed state.
    With `keeps_dropped` it keeps the records that contracts drop and the histories of keys, for queries.

    Raises
    ------
    WrongRules : the ledger's next block needs a contract that `rules` (without them: what is installed) lack
    PluginRejected : an installed package brings a contract that cannot be used
    """

    def __init__(self, store: Store, rules: RuleBook | None = None, *, keeps_dropped: bool = True) -> None:
        super().__init__(store, rules)
        self.keeps_dropped = keeps_dropped
        self._history_prefixes = self.rules.history_prefixes if keeps_dropped else {}
        self._admitted = AdmittedTransactions()
        self._pacing = Pacing()
        self.timer_monitor = TimerMonitor(store)
        self._runner = TrialRunner()
        self._pending: _Pending | None = None
        self._open_dropped()
        self._open_history()

    def close(self) -> None:
        """End the workers of queries that did not come through a gateway."""
        self._runner.close()

    def info(self) -> Info:
        """Return the last committed height, state root, block time and rules version (ABCI Info)."""
        facts = self.facts
        return Info(
            height=self.world.height,
            app_hash=self.world.root,
            chain_id=facts.chain_id,
            block_time_s=facts.block_time_s,
            rules_version=facts.rules.version,
        )

    def init_chain(self, *, chain_id: str, time_s: int, app_state: GenesisState, batch: Batch) -> bytes:
        """Write the genesis state as height 0 and return its root (ABCI InitChain)."""
        with self.overlay() as overlay:
            write_genesis(overlay, app_state)
            overlay.put(LEDGER, "facts", encode(LedgerFacts(chain_id=chain_id)))
            rules = self.rules.at(overlay, 1)
            clock = read_clock(overlay)
            facts = CommittedFacts(chain_id, time_s, rules, clock, next_due_s(overlay, 0, time_s, clock))
        prepared = self.world.prepare(overlay.changes, height=0, contracts=self.rules.stores_of(rules))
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
        tx = self.admission.read(raw)
        version = self._admitted.version
        time_s = self._time_for(tx)
        if self._admitted.holds(tx, time_s=time_s):
            return tx
        with self.store.snapshot() as snapshot:
            overlay = Overlay(self.world.reader(snapshot))
            client = self.judge(overlay, tx, kind=Kind.TRANSACTION, time_s=time_s)
        if not overlay.changes:  # a certificate's first use also depends on what precedes it in a block
            self._admitted.add(tx, client, version=version)
        return tx

    def try_calls(self, txs: Sequence[SignedTransaction], runner: TrialRunner) -> Verdicts:
        """Try checked transactions, each as the first of the next block; see `TrialRunner.try_calls`."""
        facts = self.facts
        calls = []
        with self.store.snapshot() as snapshot:
            overlay = Overlay(self.world.reader(snapshot))
            height = self.world.height_of(snapshot) + 1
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
        return self._pacing.choose(waiting, self.facts.rules.plugins, time_s=self.facts.block_time_s)

    def pace_encoded(self, raws: Sequence[bytes]) -> Sequence[bytes]:
        """Do the same as `pace` for encoded transactions."""
        if not self._is_paced():
            return raws
        waiting = []
        for raw in raws:
            with suppress(ChaincodeError):  # no proposal holds malformed bytes
                waiting.append(self.admission.read(raw))
        return [tx.raw for tx in self.pace(waiting)]

    def _is_paced(self) -> bool:
        rules = self.facts.rules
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
        with self.overlay() as overlay:
            for raw in raws:
                if size_bytes + len(raw) > min(max_bytes, MAX_BLOCK_BYTES):
                    break
                try:
                    tx = self.admission.read(raw)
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
            with self.overlay() as overlay:
                for raw in raws:
                    self._propose(overlay, self.admission.read(raw), chosen, time_s)
        except ChaincodeError as error:
            return error
        return None

    def finalize(self, block: DecidedBlock) -> BlockResult:
        """Execute a decided block and return its results; nothing is written yet (ABCI FinalizeBlock)."""
        chain_id, clock = self.facts.chain_id, self.facts.clock
        with self.overlay() as overlay:
            if self._history_prefixes:
                overlay.journal = Journal(self._history_prefixes)
            if block.takes_up_rules is not None:
                consensus.take_up_rules(overlay, block.takes_up_rules, height=block.height)
            rules = self.rules.at(overlay, block.height)
            ledger_block = Block(
                chain_id=chain_id,
                height=block.height,
                time_s=self.facts.time_of(block.time_s),
                hash=block.hash.hex(),
                signers=None if block.signers is None else tuple(block.signers),
                clock=clock,
                rules_version=rules.version,
            )
            seats = consensus.voting_powers(overlay, block.height - 1)
            limits = consensus.consensus_params(overlay)
            begun = consensus.begin_block(overlay, ledger_block, block.misbehaviour)
            execution = BlockExecution(self.rules.contracts(rules), self.admission, overlay, ledger_block)
            delivered = execution.run(block.transactions)
            self.timer_monitor.note_deleted(execution.deleted_timers)
            self._pacing.note_block(execution.plugin_share, execution.plugin_cpu_s)
            limits_after = consensus.consensus_params(overlay)
            rules_after = consensus.rules_at(overlay, block.height + 1)
            prepared = self.world.prepare(
                overlay.changes,
                height=block.height,
                contracts=self.rules.stores_of(rules),
                compress_undo=rules.version >= UNDO_COMPRESSED,
            )
            executed = BlockResult(
                tx_ids=[tx_id for tx_id, _ in delivered],
                outcomes=[outcome for _, outcome in delivered],
                events=[*(LedgerEvent(b"", event) for event in begun), *execution.events],
                app_hash=prepared.root,
                rules_version=rules_after.version,
                time_s=ledger_block.time_s,
                validator_updates=_updates(seats, consensus.voting_powers(overlay, block.height)),
                executed_under=rules.version,
                limits=limits_after if limits_after != limits else None,
            )
            clock = clock and read_clock(overlay)  # a transaction may have moved it
            due_s = next_due_s(overlay, block.height, block.time_s, clock)
            facts = CommittedFacts(chain_id, block.time_s, rules_after, clock, due_s)
            self._pending = _Pending(facts, prepared, executed, REGISTRY in overlay.changes, overlay.dropped)
            if overlay.journal is not None:
                self._pending.history = overlay.journal.rows()
                # The journal's calls refer to the overlay, and a cycle would keep both in memory.
                overlay.journal = None
        return executed

    def commit(self, batch: Batch) -> bytes:
        """Write the finalized block's state into the engine's batch and return its root (ABCI Commit).

        The state counts once the batch is durable, together with whatever else the engine puts in it.
        """
        pending = self._pending
        if pending is None:
            raise RuntimeError("commit without finalize")
        self.world.commit(batch, pending.prepared)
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
        restore = self.world.begin_restore(contracts)
        self.facts = self._read_facts()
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
        self.world.finish_restore(restore, height=height, root=app_hash, write_more=write_more)
        self.facts = self._read_facts()
        self._admitted.forget_all()
        self._open_history()

    def evaluate(self, raw: bytes) -> tuple[bytes, int]:
        """Run a signed query on committed state; return its result and the height read (ABCI Query).

        Raises
        ------
        ChaincodeError : refused
        """
        return self.admit_query(raw).run()

    def admit_query(self, raw: bytes) -> Question:
        """Authenticate a signed query and return it ready to run, or raise its refusal."""
        tx = self.admission.read(raw)
        if tx.function == HISTORY_QUERY:
            return queries.admit_history_query(self, tx)
        if tx.function == FAILED_TIMERS_QUERY:
            return queries.admit_timers_query(self, tx, self.timer_monitor)
        return queries.admit_contract_query(self, tx, self._runner)

    def _open_dropped(self) -> None:
        """Clear the dropped records on a pruned node; otherwise mark them complete if none is missing."""
        with self.store.snapshot() as view:
            is_behind = has_version(view) and kept_now(view) is None
        if not self.keeps_dropped:
            with self.store.batch() as batch:
                forget_dropped(batch)
        elif is_behind and self.facts.rules.version < OLD_RECORDS_DROPPED:
            with self.store.batch() as batch:
                write_kept(batch, Kept(self.world.height, is_whole=True))

    def _open_history(self) -> None:
        """Fit the index of histories to the installed plug-ins; a pruned node deletes it."""
        with self.store.snapshot() as view:
            is_stored = view.has(HISTORY) and view.last(HISTORY) is not None
            is_wanted = has_version(view) and bool(self._history_prefixes)
        if is_stored or is_wanted:
            with self.store.batch() as batch:
                used = self.facts.rules.plugins
                key_history.open_index(batch, self.world.height, self._history_prefixes, used)

    def _time_for(self, tx: SignedTransaction) -> int:
        """Return the time at which to check a transaction: only a block may find that it has expired."""
        return max(self.facts.block_time_s, min(self.time_s(), tx.valid_until_s))

    def _propose(
        self, overlay: Overlay, tx: SignedTransaction, chosen: dict[bytes, bytes], time_s: int
    ) -> None:
        """Add a transaction to those `chosen` by id, or raise its refusal and change nothing."""
        if tx.tx_id in chosen:
            raise DuplicateTransaction(tx_id=tx.tx_id.hex())
        if not self._admitted.holds(tx, time_s=time_s):
            trial = Overlay(overlay)
            self.judge(trial, tx, kind=Kind.TRANSACTION, time_s=time_s)
            trial.merge_into(overlay)
        chosen[tx.tx_id] = tx.raw

    def _follow(self, pending: _Pending) -> None:
        before, self.facts = self.facts, pending.facts
        if pending.changes_registry or pending.facts.rules != before.rules:
            self._admitted.forget_all()
        else:
            self._admitted.forget(pending.executed.tx_ids)


def _updates(before: Mapping[bytes, int], after: Mapping[bytes, int]) -> dict[bytes, int]:
    """Return the changed voting powers by public key; 0 for a removed validator."""
    keys = sorted({*before, *after})
    return {key: after.get(key, 0) for key in keys if before.get(key, 0) != after.get(key, 0)}
