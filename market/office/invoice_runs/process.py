"""Runs of invoices in the background, each in a child process: for the service and for the portal.

A large market's run takes many minutes of CPU. A thread would share the interpreter's lock with agents and
pages, and could not be stopped. The child ends with its parent, and may be killed at any moment: the next run
writes what is missing.
"""

import asyncio
import gc
import os
import subprocess
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from market.billing.bills.key import BillingError
from market.billing.invoicing.numbering import InvoicesBusy, last_number
from market.endpoint import Endpoint
from market.office.invoice_runs.drafts import keep_drafts
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.progress import Job, lock_job, progress_saver, save_job
from market.office.invoice_runs.report import RunReport
from market.office.invoice_runs.run import clerks_run, write_run
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from network.client import Client, ClientError
from network.gateway.server import YOUNG_OBJECTS
from wattloom.health import is_foreseen, reason_of
from wattloom.logs import configure, log
from wattloom.messages import Message, message_of, raised_message

LOCK_TRIES: Final = 10
"""Attempts to lock a job: a page that only asks whether one runs holds the lock for an instant."""


class _Request(msgspec.Struct, frozen=True):
    folder: str
    gateways: Sequence[str]


class _ServiceRequest(_Request, frozen=True, tag=True):
    """The service's request for an invoice run; the child process prints an `_Answer`."""

    through: date
    now_s: int


class _PortalRequest(_Request, frozen=True, tag=True):
    """A clerk's run or preview; the child inherits the job's lock, and saves its state.

    Fields
    ------
    simulated_s : the time of a simulation when the job starts, Unix seconds; None in a live market
    account : the clerk, for the change log
    """

    job: Job
    lock_fd: int
    simulated_s: float | None
    account: str


class _Answer(msgspec.Struct, frozen=True):
    run: RunReport | None = None
    problem: Message | None = None
    is_busy: bool = False
    lacks_ledger: bool = False


_job_processes: Final[set[subprocess.Popen[bytes]]] = set()
"""Children of `start_job`. A child ends when its standard input closes, so the pipe must stay referenced."""


def start_job(
    town: Town,
    ledger: Endpoint,
    *,
    is_preview: bool,
    wait_s: float,
    account: str = "",
    at_year_end: bool = False,
) -> None:
    """Start a clerk's run or preview, and wait at most `wait_s` for its end; `latest_job` has its state.

    Raises
    ------
    InvoicesBusy : another job is running
    """
    job = Job(is_preview=is_preview, after_number=last_number(town.invoices), at_year_end=at_year_end)
    if (lock := lock_job(town, tries=LOCK_TRIES)) is None:
        raise InvoicesBusy
    with lock:  # the child's copy of the descriptor keeps it locked
        save_job(town.path, job)
        simulated_s = None if ledger.clock is time.time else ledger.clock()
        request = _PortalRequest(str(town.path), ledger.addresses, job, lock.fileno(), simulated_s, account)
        process = subprocess.Popen(  # noqa: S603 - our own module
            _command(request), stdin=subprocess.PIPE, pass_fds=[lock.fileno()], start_new_session=True
        )
    _job_processes.add(process)
    with suppress(subprocess.TimeoutExpired):
        process.wait(wait_s)
    for child in _job_processes.copy():
        if child.poll() is not None and child.stdin is not None:
            child.stdin.close()
            _job_processes.discard(child)


class Invoicing:
    """Runs the service's invoice work in the background, one task at a time."""

    def __init__(self, town: Town, gateways: Sequence[str]) -> None:
        self._town = town
        self._gateways = gateways
        self._turn = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def is_busy(self) -> bool:
        """Whether an invoice task is running or queued."""
        return bool(self._tasks)

    def begin(self, work: Callable[[], Awaitable[None]]) -> None:
        """Queue `work` as a background task. A failure is only logged: the caller must record it as due."""

        async def in_turn() -> None:
            async with self._turn:
                try:
                    await work()
                except Exception as error:  # such as a database that is down
                    log.warning("invoices fail", reason=reason_of(error), exc_info=not is_foreseen(error))

        task = asyncio.create_task(in_turn())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def ended(self) -> None:
        """Wait until all invoice tasks have ended."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    async def close(self) -> None:
        """Cancel all tasks, and return once nothing writes any more."""
        for task in self._tasks:
            task.cancel()
        await self.ended()

    async def write_run(self, through: date, now_s: int) -> RunReport:
        """Run the invoices in a child process; raise `InvoicesBusy`, or `BillingError` for other faults."""
        process = await asyncio.create_subprocess_exec(
            *_command(_ServiceRequest(str(self._town.path), self._gateways, through, now_s)),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            start_new_session=True,  # Ctrl-C is for the service
        )
        assert process.stdout is not None  # noqa: S101 - it is a pipe
        log.info("invoices begin", through=f"{through:%Y-%m}", pid=process.pid)
        try:
            output = await process.stdout.read()
            code = await process.wait()
        except asyncio.CancelledError:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()
            raise
        if code < 0:
            raise BillingError("the process that writes invoices was killed, perhaps for lack of memory")
        if code:
            raise BillingError("the process that writes invoices has failed; see the log")
        answer = msgspec.json.decode(output, type=_Answer)
        if answer.run is None:
            raise InvoicesBusy if answer.is_busy else BillingError(answer.problem or "")
        log.info("invoices end", written=len(answer.run.invoices), held=len(answer.run.held))
        return answer.run


def _command(request: _Request) -> list[str]:
    return [sys.executable, "-P", "-m", __name__, msgspec.json.encode(request).decode()]


async def _run(town: Town, request: _ServiceRequest | _PortalRequest) -> RunReport:
    ledger = replace(endpoint_of(town), addresses=request.gateways)
    with ExitStack() as stack:
        records = stack.enter_context(closing(town.records()))
        if isinstance(request, _ServiceRequest):
            async with ledger.client(town.member("utility")) as utility:
                office = InvoiceRunContext(
                    town, records, utility, utility.acting_as(town.member("bank")), request.now_s
                )
                return await write_run(office, through=request.through)
        if (start_s := request.simulated_s) is not None:  # the parent's clock jumps, and its ledger follows
            client = stack.enter_context(Client(ledger.addresses, ca_certificate=ledger.ca_certificate))
            ledger = replace(ledger, clock=lambda: max(start_s, client.describe().block_time_s))
        progress = progress_saver(town, request.job)
        is_preview = request.job.is_preview
        drafts = partial(keep_drafts, town)
        return await clerks_run(
            town,
            records,
            ledger,
            is_preview=is_preview,
            progress=progress,
            drafts=drafts,
            account=request.account,
            at_year_end=request.job.at_year_end,
        )


def _end_with_parent() -> None:
    """Exit when standard input closes, which happens even if the parent process is killed."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _main() -> None:
    configure()
    gc.set_threshold(YOUNG_OBJECTS)  # by default, scanning a month's bills takes a tenth of the run
    threading.Thread(target=_end_with_parent, daemon=True).start()
    request = msgspec.json.decode(sys.argv[1], type=_ServiceRequest | _PortalRequest)
    folder = Path(request.folder)
    try:
        answer = _Answer(asyncio.run(_run(Town(folder), request)))
    except Exception as error:  # the journal or the page gets the reason
        if not is_foreseen(error):
            log.exception("a run of invoices fails")
        is_busy = isinstance(error, InvoicesBusy)
        lacks_ledger = isinstance(error, ClientError)
        problem = raised_message(error) or message_of(reason_of(error))
        answer = _Answer(problem=problem, is_busy=is_busy, lacks_ledger=lacks_ledger)
    if isinstance(request, _ServiceRequest):
        sys.stdout.buffer.write(msgspec.json.encode(answer))
        return
    ended = msgspec.structs.replace(
        request.job,
        is_running=False,
        problem=str(answer.problem or ""),
        message=answer.problem or msgspec.UNSET,
        lacks_ledger=answer.lacks_ledger,
        preview=answer.run if request.job.is_preview else None,
    )
    save_job(folder, ended)
    os.close(request.lock_fd)  # now, so that the next job need not wait for the interpreter to shut down


if __name__ == "__main__":
    _main()
