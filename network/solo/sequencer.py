"""The solo sequencer: puts transactions into blocks, and announces a block once it is durable."""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from itertools import islice

from network import failpoints
from network.application.application import Application
from network.application.execution import DecidedBlock
from network.application.rules import RuleBook
from network.block_records import make_record, require_no_later_block, write_record
from network.chain.block import Block, block_id
from network.chain.encoding import Timestamp
from network.chain.header import BlockID
from network.chain.validators import Commit, vote_time
from network.chain.verify import make_block, next_time
from network.engine import Busy, Engine, EngineStopped, NewBlock, Paused, ProofUnavailable
from network.pause import Pause
from network.solo.folder import LedgerFolder
from network.solo.start import record_results_hash, resume, with_rules
from network.state.errors import StateCorrupt
from network.transactions import SignedTransaction
from network.wire import ledger_pb2
from wattloom.clock_guard import ClockGuard
from wattloom.health import Check
from wattloom.logs import log

NS = 1_000_000_000

OLDEST_S = 2
"""If the next block's time would be this many seconds old, an empty block is made before any work."""

LOOK_AGAIN_S = 1.0
"""How often an idle ledger checks the clock, s, since the clock may be set or the machine may sleep."""

PROOF_BLOCK_AFTER_S = 0.05
"""The delay after a state change before an idle ledger makes the block whose header holds the new root."""

GATHER_S = 0.004
"""After a block with several transactions, the next one collects transactions for at least this long, s."""

PAUSE_BLOCKS = 4
"""The longest pause, in block durations. The gateway takes longer per transaction than the block does."""

QUEUE_LIMIT = 10_000
MAX_BLOCK_TRANSACTIONS = 1_000


def present_ns() -> int:
    """Return the machine's time, Unix nanoseconds."""
    return time.time_ns()


class SoloEngine(Engine):
    """The engine of a solo ledger: a single validator that executes, signs and stores blocks.

    One thread makes blocks; every other call may come from any thread. `clock` returns Unix nanoseconds; a
    simulated day may move it forward. `resumed_at_s` is the time of the first block after this start.
    A block is made for a transaction, a due timer, the proof of a change, and after `heartbeat_s` of rest;
    whoever runs a ledger for long gives `network.engine.HEARTBEAT_S`, and a `guard`. That replaces `clock`,
    and pauses the blocks while the machine's clock has leapt.
    """

    name = "solo"

    def __init__(
        self,
        folder: LedgerFolder,
        *,
        rules: RuleBook | None = None,
        heartbeat_s: float = 1.0,
        clock: Callable[[], int] = present_ns,
        guard: ClockGuard | None = None,
    ) -> None:
        genesis = folder.genesis()
        self._folder = folder
        self._key = folder.validator_key()
        self._heartbeat_s = heartbeat_s
        self._clock = clock if guard is None else guard.now_ns
        self._guard = guard
        store = folder.open_store()
        try:
            application = Application(store, rules)
            if not application.info().height:
                require_no_later_block(store)  # then the state is damaged, and no block is lost
                folder.require_unsigned()
            self._tip, self._last_commit, self._owes_proof = resume(store, application, genesis)
            if application.info().height:  # an earlier release has left no note
                folder.note_signed()
        except BaseException:
            store.close()
            raise
        super().__init__(application, store, genesis)
        self.resumed_at_s = next_time(self._tip, self._last_commit).seconds
        self._under_load = False
        self._pause = Pause(blocks=PAUSE_BLOCKS)
        self._queue: OrderedDict[bytes, SignedTransaction] = OrderedDict()
        self._wake = threading.Condition()
        self._stopping = self._moved = False
        self._held_s: int | None = 0  # where the ledger's time stands while a block is owed; None at rest
        application.rested_until_s = self._rested_until_s
        self._failure: BaseException | None = None
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._run, name="solo-sequencer", daemon=True)

    def start(self) -> None:
        """Start making blocks, and return once block time has caught up with the clock."""
        self._thread.start()
        self._ready.wait()
        if self._failure is not None:
            raise EngineStopped("the ledger cannot start") from self._failure
        self.backfill.start()
        self.payloads.start()

    def stop(self) -> None:
        """Finish the current block, refuse the queued transactions, and close the store."""
        with self._wake:
            self._stopping = True
            self._wake.notify()
        if self._thread.is_alive():
            self._thread.join()
        self.backfill.stop()
        self.payloads.stop()
        self._application.close()
        self._store.close()

    def __enter__(self) -> "SoloEngine":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def is_stalled(self) -> bool:
        """Tell whether blocks pause for a leap of the clock."""
        return self._guard is not None and self._guard.has_leapt()

    def checks(self) -> list[Check]:
        """Return the failing check of a leap of the clock, if there is one."""
        leap = None if self._guard is None else self._guard.failing_check()
        return [] if leap is None else [leap]

    def check(self, raw: bytes) -> SignedTransaction:
        """Check a transaction as `Engine.check` does, or raise `Paused`."""
        if self.is_stalled():
            raise Paused("the clock has leapt")
        return super().check(raw)

    def enqueue(self, transaction: SignedTransaction) -> None:
        """Queue a checked transaction for the next block, unless it is already queued."""
        with self._wake:
            if self._stopping:
                raise EngineStopped("the ledger is stopping") from self._failure
            if len(self._queue) >= QUEUE_LIMIT:
                raise Busy(f"{QUEUE_LIMIT} transactions are waiting")
            if not self._queue:
                self._end_rest()
                self._wake.notify()
            self._queue.setdefault(transaction.tx_id, transaction)
            self._pause.note_arrival(transaction)

    @property
    def failure(self) -> BaseException | None:
        """The error that has stopped the ledger for good, such as a full disk; None if there was none."""
        return self._failure

    @property
    def newer_rules(self) -> int | None:
        """The newest rules version that this software has, or None if the ledger already uses it."""
        newest = self._application.rules.versions[-1]
        return newest if newest > self._application.next_rules().version else None

    def take_up_rules(self) -> str | None:
        """Switch to the newest rules with one empty block, before `start`; return a message or None.

        Raises
        ------
        UpgradePlanned : the members have voted for other rules, which have not begun
        """
        if self._thread.is_alive():
            raise RuntimeError("rules are taken up before the start")
        if (version := self.newer_rules) is None:
            return None
        before = self._application.next_rules().version
        height = self._tip.height
        self._make_block([], takes_up_rules=version)
        self.resumed_at_s = next_time(self._tip, self._last_commit).seconds
        return f"rules {version} judge the ledger from block {height} on; earlier blocks keep rules {before}"

    def notice_time(self) -> None:
        """Make blocks at once so that block time catches up, for example after the clock was moved."""
        with self._wake:
            self._moved = True
            self._wake.notify()

    def block(self, height: int) -> ledger_pb2.BlockRecord | None:
        """Return a block's record, or None."""
        return self.results(height)

    def signed_header(self, height: int) -> tuple[bytes, bytes]:
        """Return a block's encoded header and commit. May raise `ProofUnavailable`."""
        record = self.results(height)
        if record is None:
            raise ProofUnavailable(reason=f"there is no block {height}")
        return Block.decode(record.block).header.encode(), record.commit

    def _decided_blocks(self, first: int, last: int) -> Iterator[tuple[DecidedBlock, bytes]]:
        version = (
            self._genesis.params.app_version if first == 1 else self._stored(first - 1).header.app_version
        )
        for height in range(first, last + 1):
            block = self._stored(height)
            header = block.header
            decided = DecidedBlock(
                height=height,
                time_s=header.time.seconds,
                hash=header.hash,
                transactions=block.txs,
                takes_up_rules=header.app_version if header.app_version > version else None,
            )
            version = header.app_version
            yield decided, header.app_hash

    def _stored(self, height: int) -> Block:
        record = self.results(height)
        if record is None:
            raise StateCorrupt(f"block {height}", "it is missing")
        return Block.decode(record.block)

    def _run(self) -> None:
        try:
            if self._now_s() - self._tip.last_time.seconds >= OLDEST_S and not self.is_stalled():
                self._make_block([])
                self._make_block([])
            with self._wake:
                self._held_s = self._now_s()
            self._ready.set()
            while (taken := self._await_work()) is not None:
                with self._wake:
                    is_moved, self._moved = self._moved, False
                # No transaction may get a time before one that was told at rest: a gate may have closed.
                if (taken or is_moved) and self._is_stale(told_s=self._held_s if taken else None):
                    self._make_block([])
                self._make_block(taken)
        except BaseException as error:
            log.critical("the ledger stops", height=self._tip.height, exc_info=error)
            with self._wake:
                self._failure = error
                self._stopping = True
            self._ready.set()
        self._followers.stop()

    def _is_stale(self, *, told_s: int | None) -> bool:
        """Tell whether the next block's time, which is that of the last vote, is old or before `told_s`."""
        earliest_s = max(told_s or 0, self._now_s() - OLDEST_S + 1)
        return next_time(self._tip, self._last_commit).seconds < earliest_s

    def _now_s(self) -> int:
        return self._clock() // NS

    def _rested_until_s(self) -> int:
        with self._wake:
            return self._now_s() if self._held_s is None else self._held_s

    def _end_rest(self) -> None:
        if self._held_s is None:
            self._held_s = self._now_s()

    def _rest(self) -> None:
        """Wait, with the lock held, until there is a reason for a block."""
        ends_s = time.monotonic() + (PROOF_BLOCK_AFTER_S if self._owes_proof else self._heartbeat_s)
        due_s = self._application.due_s()
        while not (self._queue or self._stopping or self._moved):
            self._held_s = None
            left_s = ends_s - time.monotonic()
            if due_s is not None:
                left_s = min(left_s, due_s - self._clock() / NS)
            if left_s <= 0:
                break
            self._wake.wait(min(left_s, LOOK_AGAIN_S))
        self._end_rest()

    def _await_work(self) -> list[SignedTransaction] | None:
        """Return the next block's transactions, an empty list if an empty block is due, or None to stop."""
        with self._wake:
            self._rest()
        if self._under_load:
            time.sleep(GATHER_S)  # not on the condition: a wake-up per transaction costs more than it gains
            if 0 < len(self._queue) < MAX_BLOCK_TRANSACTIONS:
                self._pause.wait()
        with self._wake:
            while self.is_stalled() and not self._stopping:
                self._wake.wait(LOOK_AGAIN_S)
            if self._stopping:
                return None
            return list(islice(self._application.pace(self._queue.values()), MAX_BLOCK_TRANSACTIONS))

    def _make_block(self, taken: list[SignedTransaction], *, takes_up_rules: int | None = None) -> None:
        self._pause.note_proposal()
        tip = self._tip if takes_up_rules is None else with_rules(self._tip, takes_up_rules)
        time_s = next_time(tip, self._last_commit).seconds
        raws, dropped = self._application.prepare([tx.raw for tx in taken], time_s=time_s)
        block = make_block(tip, raws, self._key.address, self._last_commit)
        encoded = block.encode()
        failpoints.reach("proposed")
        decided = DecidedBlock(
            height=tip.height,
            time_s=time_s,
            hash=block.header.hash,
            transactions=raws,
            takes_up_rules=takes_up_rules,
        )
        result = self._application.finalize(decided)
        failpoints.reach("executed")
        commit = self._sign(block, block_id(block.header, encoded))
        record = make_record(decided, result, encoded_block=encoded, commit=commit.encode())
        self._store_block(tip.height, record)
        if tip.height == tip.initial_height:
            self._folder.note_signed()
        self._tip = tip.after(
            block.header,
            commit.block_id,
            app_hash=result.app_hash,
            results_hash=record_results_hash(record, block, result.executed_under),
        )
        self._last_commit = commit
        self._under_load = len(raws) > 1
        self._owes_proof = result.app_hash != block.header.app_hash
        self._forget([*result.tx_ids, *dropped])
        self._followers.announce(NewBlock.of(tip.height, record, result, dropped))
        failpoints.reach("announced")

    def _sign(self, block: Block, identity: BlockID) -> Commit:
        """Vote for the block, at a time later than its own, and return the commit of that one vote."""
        height = block.header.height
        voted = vote_time(block.header.time, Timestamp.of_ns(self._clock()))
        vote = self._key.precommit(self.chain_id, height, identity, voted)
        return Commit(height=height, round=0, block_id=identity, signatures=(vote,))

    def _store_block(self, height: int, record: ledger_pb2.BlockRecord) -> None:
        """Write the state, the block and its transaction index in one durable batch."""
        with self._store.batch() as batch:
            failpoints.reach("signed")
            self._application.commit(batch)
            failpoints.reach("state written")
            write_record(batch, height, record)
            failpoints.reach("block written")
        failpoints.reach("durable")

    def _forget(self, tx_ids: list[bytes]) -> None:
        with self._wake:
            for tx_id in tx_ids:
                self._queue.pop(tx_id, None)
            self._pause.note_commit(tx_ids)
            for transaction in islice(self._queue.values(), MAX_BLOCK_TRANSACTIONS):
                self._pause.note_arrival(transaction)


class SteppedEngine(SoloEngine):
    """A solo engine without a thread, which makes blocks only when `make_blocks` is called.

    `stop` closes it; it is never started.
    """

    def __init__(self, folder: LedgerFolder) -> None:
        self._now_ns = folder.genesis().genesis_time.ns
        super().__init__(folder, clock=lambda: self._now_ns)

    def make_blocks(
        self, transactions: Sequence[SignedTransaction], *, time_s: int
    ) -> list[ledger_pb2.BlockRecord]:
        """Put the transactions into blocks at `time_s`, in order; with none, make one empty block.

        Block time comes to `time_s` first, by empty blocks in which timers run.
        """
        self._now_ns = max(self._now_ns, time_s * NS)
        while self._tip.is_initial or next_time(self._tip, self._last_commit).seconds < time_s:
            self._make_block([])
        firsts = range(0, len(transactions) or 1, MAX_BLOCK_TRANSACTIONS)
        return [self._make(list(transactions[at : at + MAX_BLOCK_TRANSACTIONS])) for at in firsts]

    def _make(self, transactions: list[SignedTransaction]) -> ledger_pb2.BlockRecord:
        height = self._tip.height
        self._make_block(transactions)
        record = self.block(height)
        if record is None:
            raise RuntimeError(f"block {height} was made and is not there")
        return record
