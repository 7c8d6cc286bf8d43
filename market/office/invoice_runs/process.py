"""A live service's runs of invoices: beside its agenda, and each in a process of its own.

A large town's run takes many minutes of CPU. A thread would share the interpreter's lock with the agents, and
could not be stopped. The process may be killed at any moment: the next run writes what is missing.
"""

import asyncio
import os
import sys
import threading
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from datetime import date
from pathlib import Path

import msgspec

from market.billing.bills.key import BillingError
from market.billing.invoicing.numbering import InvoicesBusy
from market.office.invoice_runs.months import Office
from market.office.invoice_runs.report import Run
from market.office.invoice_runs.run import write_run
from market.town.folder import Town
from market.town.ledger import endpoint_of
from wattloom.health import is_foreseen, reason_of
from wattloom.logs import configure, log


class _Request(msgspec.Struct, frozen=True):
    folder: str
    gateways: Sequence[str]
    through: date
    now_s: int


class _Answer(msgspec.Struct, frozen=True):
    run: Run | None = None
    problem: str = ""
    is_busy: bool = False


class Invoicing:
    """Does a town's work on invoices in the background, one piece after the other."""

    def __init__(self, town: Town, gateways: Sequence[str]) -> None:
        self._town, self._gateways = town, gateways
        self._turn = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def is_busy(self) -> bool:
        """Whether work has begun and not ended."""
        return bool(self._tasks)

    def begin(self, work: Callable[[], Awaitable[None]]) -> None:
        """Begin work and return at once. Its failure is only logged, so what is due must be stored."""

        async def in_turn() -> None:
            async with self._turn:
                try:
                    await work()
                except Exception as error:  # such as records that are away
                    log.warning("invoices fail", reason=reason_of(error), exc_info=not is_foreseen(error))

        task = asyncio.create_task(in_turn())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def ended(self) -> None:
        """Return once all work has ended."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    async def close(self) -> None:
        """Break off all work, and return once nothing writes any more."""
        for task in self._tasks:
            task.cancel()
        await self.ended()

    async def write_run(self, through: date, now_s: int) -> Run:
        """Do `write_run` in another process; raise `InvoicesBusy`, or `BillingError` for any other fault."""
        request = msgspec.json.encode(_Request(str(self._town.path), self._gateways, through, now_s))
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", __name__, request),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            start_new_session=True,  # Ctrl-C is for the service
        )
        assert process.stdout is not None  # noqa: S101 - it is a pipe
        log.info("invoices begin", through=f"{through:%Y-%m}", pid=process.pid)
        try:
            said = await process.stdout.read()
            code = await process.wait()
        except asyncio.CancelledError:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()
            raise
        if code:
            cause = "was killed, perhaps for lack of memory" if code < 0 else "has failed; see the log"
            raise BillingError(f"the process that writes invoices {cause}")
        answer = msgspec.json.decode(said, type=_Answer)
        if answer.run is None:
            raise InvoicesBusy if answer.is_busy else BillingError(answer.problem)
        log.info("invoices end", written=len(answer.run.invoices), held=len(answer.run.held))
        return answer.run


async def _write(request: _Request) -> Run:
    town = Town(Path(request.folder))
    ledger = replace(endpoint_of(town), addresses=request.gateways)
    with closing(town.records()) as records:
        async with ledger.client(town.member("utility")) as utility:
            office = Office(town, records, utility, utility.acting_as(town.member("bank")), request.now_s)
            return await write_run(office, through=request.through)


def _end_with_service() -> None:
    """Wait for the end of the standard input, which even a killed service closes."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _main() -> None:
    configure()
    threading.Thread(target=_end_with_service, daemon=True).start()
    try:
        answer = _Answer(asyncio.run(_write(msgspec.json.decode(sys.argv[1], type=_Request))))
    except Exception as error:  # the journal gets the reason
        if not is_foreseen(error):
            log.exception("a run of invoices fails")
        answer = _Answer(problem=reason_of(error), is_busy=isinstance(error, InvoicesBusy))
    sys.stdout.buffer.write(msgspec.json.encode(answer))


if __name__ == "__main__":
    _main()
