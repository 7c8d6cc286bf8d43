"""A worker process, which runs calls of plug-ins on its node's state and reports what they have done."""

import gc
import os
import signal
import socket
import threading
import time
from collections import deque
from collections.abc import Iterator, Mapping
from hashlib import sha256
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.api.context import Caller, Context, Position, Scheduled
from chaincode.api.contract import Contract, Kind
from chaincode.api.errors import BudgetExceeded, ChaincodeError
from chaincode.api.execution import LEDGER, TIMERS_PER_BLOCK, Outcome, Status, apply, failed, refused, resolve
from chaincode.api.plugin_share import PluginShare
from chaincode.api.recall import Recall
from chaincode.api.records import decode
from chaincode.api.state import HistoryRequest, Overlay
from chaincode.governance.plugins import plugin_budget
from chaincode.installed import CONTRACTS
from chaincode.lint.dangers import DANGEROUS_MODULES, Code
from chaincode.plugins.blueprint import Blueprint
from chaincode.plugins.guard import GuardedPlugin
from chaincode.plugins.trial.conditions import Limits, shift_clocks
from chaincode.plugins.trial.messages import (
    OUT_OF_MEMORY,
    PROGRESS_BYTES,
    Batch,
    Call,
    Done,
    Get,
    Progress,
    Read,
    ReadHistory,
    Report,
    Run,
    Scan,
    Setup,
    as_error,
    encode,
    receive,
    send,
)

MAX_TIMERS: Final = 8
MAX_TIMER_DEPTH: Final = 3
"""A trial runs the timers of the call, those that they schedule, and one more generation."""

BATCH_CPU_S: Final = 0.05
"""After this CPU time, the rest of a batch goes back into the queue, so that other members get their turn."""

MAX_REPETITIONS: Final = 30
REPETITIONS_CPU_S: Final = 0.2
"""Limits for repeating a call that can draw random numbers. Two tosses of a coin agree half of the time."""

_FIRST_ROWS: Final = 16
_MOST_ROWS: Final = 1_024

_decode_batch: Final = msgspec.msgpack.Decoder(Batch).decode
_decode_value: Final = msgspec.msgpack.Decoder(bytes | None).decode
_decode_rows: Final = msgspec.msgpack.Decoder(tuple[list[tuple[str, bytes]], bool]).decode
_decode_outcome: Final = msgspec.msgpack.Decoder(Outcome).decode
_encode_sorted: Final = msgspec.msgpack.Encoder(order="sorted").encode


class _NodeReader:
    """Reads the node's snapshot, or its dropped records, through the socket."""

    def __init__(self, connection: socket.socket, answers: dict[bytes, bytes], *, is_dropped: bool) -> None:
        self._connection = connection
        self._answers = answers
        self._is_dropped = is_dropped

    def get(self, contract: str, key: str) -> bytes | None:
        value: bytes | None = _decode_value(self._ask(Get(self._is_dropped, f"{contract}", f"{key}")))
        return value

    def scan(self, contract: str, start: str, stop: str) -> Iterator[tuple[str, bytes]]:
        request = Scan(self._is_dropped, f"{contract}", f"{start}", f"{stop}", _FIRST_ROWS)
        while True:
            rows, has_more = _decode_rows(self._ask(request))
            yield from rows
            if not has_more:
                return
            request = replace(request, start=rows[-1][0] + "\0", limit=min(4 * request.limit, _MOST_ROWS))

    def read_history(self, request: HistoryRequest) -> bytes:
        outcome = _decode_outcome(self._ask(ReadHistory(request)))
        if outcome.status is not Status.OK:
            raise as_error(outcome)
        return outcome.data

    def _ask(self, request: Read) -> bytes:
        question = encode(request)
        if question not in self._answers:
            send(self._connection, question)
            self._answers[question] = receive(self._connection)
        return self._answers[question]


class _Worker:
    def __init__(self, connection: socket.socket, progress_file: int, setup: Setup) -> None:
        self._progress_file = progress_file
        self._number = 0
        self._answers: dict[bytes, bytes] = {}
        self._connection = connection
        self._is_shifted = setup.is_shifted
        self._contracts = _load_contracts(setup)
        self._warmed_up: set[str] = set()
        self._with_randomness = {name for name, each in setup.plugins.items() if _imports_randomness(each)}
        gc.freeze()
        self._limits = Limits()

    def answer(self, batch: Batch) -> Done:
        """Run a batch. The shifted worker runs each function once more, so the two histories differ."""
        self._answers = batch.answers
        reports = []
        ends_s = time.process_time() + BATCH_CPU_S
        for number, call in enumerate(batch.calls):
            self._number = number
            if self._is_shifted and call.function not in self._warmed_up:
                self._warmed_up.add(call.function)
                self._try(call)
            report = self._try(call)
            reports.append(self._repeat(call, report) if self._needs_repetitions(call) else report)
            if not self._is_shifted and time.process_time() > ends_s:
                break
        self._limits.end()
        return Done(reports)

    def _needs_repetitions(self, call: Call) -> bool:
        plugin = call.function.partition(":")[0]
        return not self._is_shifted and call.kind is not Kind.QUERY and plugin in self._with_randomness

    def _repeat(self, call: Call, report: Report) -> Report:
        """Run a call again and again, and add the first repetition that differs to its report."""
        ends_s = time.process_time() + REPETITIONS_CPU_S
        for _ in range(MAX_REPETITIONS):
            if report.runs[0].outcome.code == BudgetExceeded.code or time.process_time() > ends_s:
                break
            runs = self._try(call).runs
            if runs != report.runs:
                return replace(report, repetition=runs)
        return report

    def _begin(self, budget_steps: int, timer: str = "") -> None:
        os.pwrite(
            self._progress_file, msgspec.json.encode(Progress(self._number, timer)).ljust(PROGRESS_BYTES), 0
        )
        self._limits.begin(budget_steps)

    def _try(self, call: Call) -> Report:
        state = _NodeReader(self._connection, self._answers, is_dropped=False)
        budget_steps = plugin_budget(state).steps
        ctx = Context(
            contract=LEDGER,
            block=call.block,
            position=Position(height=call.block.height, index=0),
            caller=call.caller,
            tx_id=call.tx_id,
            overlay=Overlay(state),
            read_only=call.kind is Kind.QUERY,
            recall=self._recall(call),
            plugin_share=PluginShare(),
        )
        self._begin(budget_steps)
        run = self._run(ctx, call.function, call.arguments, call.kind)
        if run.outcome.status is not Status.OK:
            self._limits.begin(budget_steps)
            if refusal := self._refusal_at_admission(call, ctx):
                return Report([Run(call.function, refusal)], is_admitted=False)
        runs = [run, *self._run_timers(ctx, budget_steps)]
        return Report(runs, missed_dropped=ctx.recall is not None and ctx.recall.missed)

    def _recall(self, call: Call) -> Recall | None:
        if call.recall is None:
            return None
        has_dropped, is_whole = call.recall
        reader = _NodeReader(self._connection, self._answers, is_dropped=True)
        return Recall(reader if has_dropped else None, is_whole, history=reader.read_history)

    def _refusal_at_admission(self, call: Call, ctx: Context) -> Outcome | None:
        contract, name = resolve(self._contracts, call.function)
        if not isinstance(contract, GuardedPlugin):
            return None

        def admit(copy: Contract) -> None:
            contract.admit(copy.find(name, kind=call.kind), call.caller, call.arguments, ctx.overlay)

        try:
            contract.isolation.run(admit)
        except ChaincodeError as error:
            if isinstance(error.__cause__, MemoryError):
                raise error.__cause__ from None
            return refused(error)
        return None

    def _run(self, ctx: Context, function: str, arguments: bytes, kind: Kind) -> Run:
        """Run one function, whose writes stay in the context's own overlay."""
        try:
            data, events = apply(self._contracts, ctx, function, arguments, kind=kind)
            outcome = Outcome(status=Status.OK, data=data, events=events)
        except ChaincodeError as error:
            outcome = refused(error)
        except MemoryError:
            raise
        except Exception as error:  # noqa: BLE001 - a bug of the plug-in, which its block will record
            outcome = failed(error)
        writes = dict(ctx.overlay.changes)
        timers = writes.pop(LEDGER, None)
        steps = ctx.plugin_share.call_steps if ctx.plugin_share else 0
        return Run(function, outcome, _digest([writes, sorted(ctx.overlay.dropped)]), _digest(timers), steps)

    def _run_timers(self, ctx: Context, budget_steps: int) -> Iterator[Run]:
        """Run the first timers that follow from a call, each in a block of its own just after it is due."""
        waiting = deque((1, due) for due in self._plugin_timers(ctx.overlay))
        steps_left = budget_steps
        for _ in range(MAX_TIMERS):
            if not waiting or steps_left <= 0:
                return
            depth, due = waiting.popleft()
            height = ctx.block.height + 1
            ctx = replace(
                ctx,
                block=replace(ctx.block, height=height, time_s=max(ctx.block.time_s, due.at_s + 1)),
                position=Position(height=height, index=-TIMERS_PER_BLOCK),
                caller=Caller.LEDGER,
                tx_id="",
                overlay=Overlay(ctx.overlay),
                plugin_share=PluginShare(),
            )
            self._begin(budget_steps, due.function)
            run = self._run(ctx, due.function, due.arguments, Kind.TIMER)
            yield run
            steps_left -= run.steps
            if depth < MAX_TIMER_DEPTH:
                waiting += ((depth + 1, later) for later in self._plugin_timers(ctx.overlay))

    def _plugin_timers(self, overlay: Overlay) -> list[Scheduled]:
        """Return the plug-ins' timers that a call has written, with one of each function first."""
        written = overlay.changes.get(LEDGER, {})
        timers = [
            decode(value, Scheduled) for key, value in written.items() if value and key.startswith("timer/")
        ]
        timers = [due for due in timers if resolve(self._contracts, due.function)[0].is_plugin]
        firsts = {due.function: due for due in reversed(timers)}
        return sorted(timers, key=lambda due: (due is not firsts[due.function], due.at_s))


def _imports_randomness(blueprint: Blueprint) -> bool:
    imported = (name for module in blueprint.modules.values() for name in module.imports)
    return any(DANGEROUS_MODULES.get(name) is Code.RANDOM for name in imported)


def _digest(value: object) -> bytes:
    return sha256(_encode_sorted(value)).digest()


def _load_contracts(setup: Setup) -> Mapping[str, Contract]:
    built_in = {name: CONTRACTS[name] for name in setup.built_in if name in CONTRACTS}
    plugins = {name: blueprint.load()[0] for name, blueprint in setup.plugins.items()}
    guarded = {name: GuardedPlugin(name, plugins, built_in, setup.plugins[name]) for name in plugins}
    for plugin in guarded.values():
        plugin.isolation.blueprint()  # loads the modules now, outside of a call's limits
    return {**built_in, **guarded}


def _end_with_node() -> None:
    """End this process when the node closes its input or dies, even if a plug-in is sleeping."""
    os.read(0, 1)
    os._exit(0)


def serve(descriptor: int, progress_file: int) -> None:
    """Answer the node's calls on a socket until it is closed."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    threading.Thread(target=_end_with_node, daemon=True).start()
    connection = socket.socket(fileno=descriptor)
    connection.setblocking(True)
    try:
        setup = msgspec.msgpack.decode(receive(connection), type=Setup)
        if setup.is_shifted:
            shift_clocks()
        worker = _Worker(connection, progress_file, setup)
        send(connection, encode(Done([])))
        while True:
            send(connection, encode(worker.answer(_decode_batch(receive(connection)))))
    except MemoryError:
        os._exit(OUT_OF_MEMORY)
    except (EOFError, ConnectionError):
        os._exit(0)
