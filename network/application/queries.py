"""Signed queries: each is authenticated first, and later answered from the committed state."""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from chaincode.api.context import Block, Caller, Position
from chaincode.api.contract import Kind
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import apply
from chaincode.api.history import read_page
from chaincode.api.private import WithPayloads
from chaincode.api.recall import Recall
from chaincode.api.records import encode
from chaincode.api.state import HistoryRequest, Overlay
from chaincode.plugins.trial.errors import WorkerUnavailable
from chaincode.plugins.trial.runner import TrialRunner
from chaincode.registry.records import Client
from network.application.committed import CommittedState
from network.application.execution import context_of
from network.application.histories import admit_request
from network.application.timer_alarms import TimerMonitor
from network.state import key_history
from network.state.dropped import DroppedReader, read_kept
from network.state.trees import Changes
from network.state.views import View
from network.transactions import SignedTransaction

WITHHELD = "failed after it had read private data, which its error might quote: repeat it on a MemoryLedger"


@dataclass(frozen=True, slots=True)
class Question:
    """A query that a member has signed; `run` returns its result and the height read, or raises a refusal.

    After the run, `recall.missed` tells whether a node that keeps more may answer otherwise.
    A plug-in's query runs in a worker, and `run_in` lets the caller choose which.
    `client` is the caller of a query that reads records, which a gateway may withhold from it.
    """

    creator: bytes
    run: Callable[[], tuple[bytes, int]]
    recall: Recall = field(default_factory=Recall)
    function: str = ""
    run_in: Callable[[TrialRunner], tuple[bytes, int]] | None = None
    missed_payloads: set[str] = field(default_factory=set)
    client: Client | None = None


def admit_contract_query(committed: CommittedState, tx: SignedTransaction, runner: TrialRunner) -> Question:
    """Admit a call of a contract's query function; see `Application.admit_query`."""
    with committed.overlay() as overlay:
        client = committed.judge(overlay, tx, kind=Kind.QUERY, time_s=committed.time_s())
    recall = Recall()
    missed: set[str] = set()
    answer = partial(_answer, committed, tx, client.caller(), overlay.changes, recall, missed)
    if committed.needs_trial(tx):
        return Question(tx.creator, partial(answer, runner), recall, tx.function, answer, missed, client)
    return Question(tx.creator, answer, recall, tx.function, missed_payloads=missed, client=client)


def admit_history_query(committed: CommittedState, tx: SignedTransaction) -> Question:
    """Admit a query for a page of a key's history."""
    with committed.overlay() as overlay:
        client = committed.judge_question(overlay, tx)
    request = admit_request(committed.next_contracts(), client.caller(), tx.arguments)
    recall = Recall()

    def answer() -> tuple[bytes, int]:
        with committed.store.snapshot() as snapshot:
            recall.history = partial(_read_history, committed, snapshot)
            return recall.read_history(request), committed.world.height_of(snapshot)

    return Question(tx.creator, answer, recall, tx.function, client=client)


def admit_timers_query(committed: CommittedState, tx: SignedTransaction, monitor: TimerMonitor) -> Question:
    """Admit a query for the timers that have failed."""
    with committed.overlay() as overlay:
        committed.judge_question(overlay, tx)

    def answer() -> tuple[bytes, int]:
        height = committed.world.height
        return encode(monitor.failed_timers()), height

    return Question(tx.creator, answer, function=tx.function)


def _read_history(committed: CommittedState, view: View, request: HistoryRequest) -> bytes:
    index = key_history.HistoryReader(view)
    return read_page(committed.next_contracts(), index, index.is_complete, request)


def _answer(
    committed: CommittedState,
    tx: SignedTransaction,
    caller: Caller,
    introduced: Changes,
    recall: Recall,
    missed: set[str],
    runner: TrialRunner | None = None,
) -> tuple[bytes, int]:
    """Run a query; `introduced` holds the registry entries for a certificate used the first time."""
    with committed.store.snapshot() as snapshot:
        state = committed.world.reader(snapshot)
        payloads = (
            WithPayloads(state, committed.load_payload, missed) if committed.is_plugin_call(tx) else None
        )
        overlay = Overlay(payloads or state)
        overlay.changes = introduced
        height = committed.world.height_of(snapshot)
        facts = committed.facts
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
        if (kept := read_kept(snapshot)) is not None and kept.height == height:
            recall.dropped = DroppedReader(snapshot)
            recall.is_whole = kept.is_whole
        recall.history = partial(_read_history, committed, snapshot)
        ctx = context_of(overlay, block, position, caller, tx, read_only=True, recall=recall)
        try:
            if runner is not None:
                return runner.query(committed.next_contracts(), ctx, tx.function, tx.arguments), height
            data, _ = apply(committed.next_contracts(), ctx, tx.function, tx.arguments, kind=Kind.QUERY)
        except Exception as error:
            is_foreseen = isinstance(error, ChaincodeError | WorkerUnavailable)
            if payloads and payloads.was_opened and not is_foreseen:
                raise RuntimeError(f"{tx.function} {WITHHELD}") from None
            raise
    return data, height
