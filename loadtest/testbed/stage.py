"""A rehearsal whose servers run, on this machine or on others."""

import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from types import NoneType
from typing import Final, TypeVar

from loadtest.generator.process import RunFailed
from loadtest.report.records import Machine, ProcessUsage
from loadtest.testbed.control import ask_host, control_server
from loadtest.testbed.host import Host
from loadtest.testbed.installation import Installation
from loadtest.testbed.new_rehearsal import make_rehearsal
from loadtest.testbed.rehearsal import Plan, Rehearsal
from loadtest.testbed.staging import Staging, check_gateways, read_roots
from loadtest.testbed.town import EveningTown, copy_town
from market.storage.agenda import Duty
from network.client import Client
from network.engine_binary import find_engine
from wattloom.ports import LOOPBACK

T = TypeVar("T")

LOOK_S: Final = 0.5


@dataclass(frozen=True, kw_only=True)
class Stage(Staging):
    """The running ledger and portal of a rehearsal; `made` is this machine's copy of the market's keys."""

    plan: Plan
    roots: bytes
    made: EveningTown

    def ask_market(self, step: str, result_type: type[T], *arguments: int) -> T:
        """Let the market's machine perform a step of `Host`."""
        return ask_host(self.plan, self.plan.hosts[0], step, result_type, *arguments)

    def read_note(self, duty: Duty) -> str | None:
        """Return the journal's note on a duty, or None if the service has not ended it yet."""
        return self.ask_market("read_note", str | None, duty)  # type: ignore[arg-type]

    def wait_for(self, duty: Duty) -> str:
        """Wait until the service has ended a duty, and return the journal's note."""
        while (note := self.read_note(duty)) is None:
            time.sleep(LOOK_S)
        return note

    def bill_yesterday(self) -> str:
        """Let the service do the morning's duty, and return the journal's note."""
        self.ask_market("start_bills", NoneType)
        return self.wait_for(Duty.BILL)

    def read_processes(self) -> list[ProcessUsage]:
        """Return what all servers have used since their start, by their metrics."""
        by_host = _ask_all(self.plan, "read_processes", list[ProcessUsage])
        return [process for processes in by_host for process in processes]

    def read_machines(self) -> list[Machine]:
        """Return the cores, memory and free disk space of each machine."""
        return _ask_all(self.plan, "read_machine", Machine)

    def read_bytes(self) -> tuple[int, int]:
        """Return what one validator has sent to its peers, and what it keeps for good."""
        host = self.plan.gateways[0].rpartition(":")[0]
        return ask_host(self.plan, host, "read_bytes", tuple[int, int])


@contextmanager
def local_rehearsal(installation: Installation, tell: Callable[[str], None]) -> Iterator[Rehearsal]:
    """Make a rehearsal in a scratch folder, and serve it on this machine until the context ends."""
    if installation.validators:
        find_engine()  # the homes' keys take minutes
    with tempfile.TemporaryDirectory(prefix="wattloom-load-") as scratch:
        tell(f"{installation.traffic.homes:,} homes get keys and accounts")
        rehearsal = Rehearsal(Path(scratch, "rehearsal"))
        make_rehearsal(installation, rehearsal.path)
        with control_server(Host(rehearsal, LOOPBACK)) as server:
            threading.Thread(target=server.serve_forever, name="control", daemon=True).start()
            try:
                yield rehearsal
            finally:
                server.shutdown()


@contextmanager
def running_stage(rehearsal: Rehearsal, tell: Callable[[str], None], *, has_session: bool) -> Iterator[Stage]:
    """Start the ledger and the portal on the rehearsal's machines, and stop all servers at the end.

    The caller starts the service. Raises `RunFailed` or `LoadError`.
    """
    plan = rehearsal.load_plan()
    roots = read_roots(rehearsal.ledger_path)
    with ExitStack() as stack:
        path = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="wattloom-load-")))
        for host in plan.hosts:  # this names an absent machine before any node waits for it
            ask_host(plan, host, "reserve", NoneType)
            stack.callback(_stop, plan, host)
        tell("the ledger starts")
        _ask_all(plan, "start_ledger", NoneType)
        check_gateways(plan.gateways, roots, chain_id=plan.chain_id, option="--rehearsal")
        tell("the homes get a week of readings, and the portal starts")
        now_s = int(time.time())
        made = copy_town(
            rehearsal, path / "market", homes=len(plan.homes), now_s=now_s, has_session=has_session
        )
        ask_host(plan, plan.hosts[0], "start_portal", NoneType, now_s, has_session)
        auditor = made.town.member("auditor")
        gateways = [
            stack.enter_context(Client([address], ca_certificate=roots, identity=auditor))
            for address in plan.gateways
        ]
        options = [f"--rehearsal={rehearsal.path}"]
        yield Stage(path=path, gateways=gateways, locust_options=options, plan=plan, roots=roots, made=made)


def _ask_all(plan: Plan, step: str, result_type: type[T]) -> list[T]:
    with ThreadPoolExecutor(len(plan.hosts)) as threads:
        return list(threads.map(lambda host: ask_host(plan, host, step, result_type), plan.hosts))


def _stop(plan: Plan, host: str) -> None:
    with suppress(RunFailed):  # the run has reported why
        ask_host(plan, host, "stop", NoneType)
