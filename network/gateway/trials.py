"""Queues the calls of plug-ins for their trial, so that one that overruns holds up few others."""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from itertools import chain, islice, takewhile, zip_longest
from time import monotonic
from typing import Any, Final

from chaincode.api.errors import BudgetExceeded
from chaincode.plugins.trial.errors import NotDeterministic, Overrun, WorkerUnavailable
from chaincode.plugins.trial.runner import TrialRunner
from network.engine import Engine
from network.gateway.errors import TrialBusy
from network.transactions import SignedTransaction
from wattloom.logs import log

MAX_WAIT_S: Final = 3.0
"""How long a call waits for its turn. After ten seconds without an answer, a client asks another gateway."""

SUSPECT_S: Final = 300.0
"""For so long after an overrun, a function's calls go to a second pair of workers."""

BATCH_CALLS: Final = 64
REMEMBERED_REFUSALS: Final = 1_024

Query = Callable[[TrialRunner], tuple[bytes, int]]


@dataclass(slots=True, eq=False)
class _Job:
    work: SignedTransaction | Query
    function: str
    member: str
    answer: asyncio.Future[Any]
    queued_s: float = field(default_factory=monotonic)


class _Lane:
    """A pair of workers, the thread that talks to them, and each member's jobs in their order."""

    def __init__(self) -> None:
        self.runner = TrialRunner()
        self.thread = ThreadPoolExecutor(1, thread_name_prefix="trial")
        self.task: asyncio.Task[None] | None = None
        self.jobs: dict[str, deque[_Job]] = {}

    def next_jobs(self) -> list[_Job]:
        """Return one query or several transactions, with the members taking turns."""
        in_turns = filter(None, chain.from_iterable(zip_longest(*self.jobs.values())))
        jobs = list(islice(in_turns, BATCH_CALLS))
        return list(takewhile(lambda job: isinstance(job.work, SignedTransaction), jobs)) or jobs[:1]

    def remove(self, job: _Job) -> None:
        """Remove a job, and move its member to the end of the queue."""
        jobs = self.jobs.pop(job.member)
        jobs.remove(job)
        if jobs:
            self.jobs[job.member] = jobs


class TrialQueue:
    """The trials and the plug-ins' queries of one gateway, on its event loop."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._loop = asyncio.get_running_loop()
        self._usual = _Lane()
        self._suspect = _Lane()
        self._suspect_until_s: dict[str, float] = {}
        self._refusals: dict[bytes, Exception] = {}

    def start(self) -> None:
        """Start the workers in the background, if the ledger has plug-ins that need them."""
        if self._engine.rules()[0].plugins:
            self._usual.thread.submit(self._start)

    def _start(self) -> None:
        if contracts := self._engine.contracts_to_try():
            self._usual.runner.start(contracts)

    def stop(self) -> None:
        """End the workers, and wait until no thread reads the ledger's state any more."""
        for lane in (self._usual, self._suspect):
            if lane.task is not None:
                lane.task.cancel()
            lane.runner.close()
            lane.thread.shutdown(cancel_futures=True)

    async def try_transaction(self, tx: SignedTransaction, member: str) -> None:
        """Raise the reason why a transaction must not enter a block, or `TrialBusy`."""
        if tx.tx_id in self._refusals:  # a call that only sometimes differs gets no second chance
            raise self._refusals[tx.tx_id].with_traceback(None)
        try:
            await self._queue(_Job(tx, tx.function, member, self._loop.create_future()))
        except (Overrun, NotDeterministic, BudgetExceeded) as refusal:
            log.warning("a call of a plug-in is turned away", function=tx.function, reason=str(refusal))
            self._refusals[tx.tx_id] = refusal
            if len(self._refusals) > REMEMBERED_REFUSALS:
                del self._refusals[next(iter(self._refusals))]
            raise

    async def run_query(self, query: Query, function: str, member: str) -> tuple[bytes, int]:
        """Return a query's result and height; raise its refusal, or `TrialBusy`."""
        answer: tuple[bytes, int] = await self._queue(
            _Job(query, function, member, self._loop.create_future())
        )
        return answer

    def _queue(self, job: _Job) -> asyncio.Future[Any]:
        lane = self._suspect if self._is_suspect(job.function) else self._usual
        lane.jobs.setdefault(job.member, deque()).append(job)
        if lane.task is None or lane.task.done():
            lane.task = self._loop.create_task(self._work_off(lane))
        return job.answer

    async def _work_off(self, lane: _Lane) -> None:
        while jobs := lane.next_jobs():
            outcomes = await self._loop.run_in_executor(lane.thread, self._run, jobs, lane.runner)
            for number, outcome in outcomes.items():
                lane.remove(jobs[number])
                self._finish(jobs[number], outcome)
            self._sort_out(lane)

    def _run(self, jobs: list[_Job], runner: TrialRunner) -> Mapping[int, object]:
        """Return the result or the error of at least one job, by its number."""
        first = jobs[0].work
        try:
            if not isinstance(first, SignedTransaction):
                return {0: first(runner)}
            return self._engine.try_calls(
                [job.work for job in jobs if isinstance(job.work, SignedTransaction)], runner
            )
        except Exception as error:  # noqa: BLE001 - the job's caller gets it
            return {0: error}

    def _finish(self, job: _Job, outcome: object) -> None:
        if isinstance(outcome, Overrun | BudgetExceeded | WorkerUnavailable):
            now_s = monotonic()
            current = {name: until_s for name, until_s in self._suspect_until_s.items() if until_s > now_s}
            self._suspect_until_s = current | {job.function: now_s + SUSPECT_S}
        if isinstance(outcome, WorkerUnavailable):
            log.error("a call of a plug-in could not be tried", function=job.function, reason=str(outcome))
            outcome = TrialBusy(function=job.function, reason=str(outcome))
        if job.answer.done():  # its caller has gone
            return
        if isinstance(outcome, Exception):
            job.answer.set_exception(outcome)
        else:
            job.answer.set_result(outcome)

    def _sort_out(self, lane: _Lane) -> None:
        """Move the waiting calls of a function that has just overrun, and end those that waited too long."""
        oldest_s = monotonic() - MAX_WAIT_S
        for job in list(chain.from_iterable(lane.jobs.values())):
            if lane is self._usual and self._is_suspect(job.function):
                lane.remove(job)
                self._queue(job)
            elif job.answer.done() or job.queued_s < oldest_s:
                lane.remove(job)
                self._finish(
                    job, TrialBusy(function=job.function, reason="other calls keep the workers busy")
                )

    def _is_suspect(self, function: str) -> bool:
        return function in self._suspect_until_s and monotonic() < self._suspect_until_s[function]
