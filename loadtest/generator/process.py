"""Locust as a child process. It cannot share ours, because gevent changes how threads and sockets wait."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import BinaryIO, NamedTuple

import msgspec
from msgspec.structs import replace

from loadtest.generator.arrivals import LoadError
from loadtest.generator.tally import Counts
from loadtest.report.records import ProcessUsage
from network.consortium.processes import last_lines
from wattloom.errors import WattloomError
from wattloom.processes import tied_to_this_thread

SOCKET = "WATTLOOM_LOADTEST_SOCKET"
"""The environment variable that names the socket descriptor from which Locust reads its loads."""

STEERED = Path(__file__).with_name("steered.py")
SILENCE_S = 600.0
"""Timeout for Locust to prepare its users, or to answer after a load should have ended, s."""

WORKERS_S = 300
QUITTING_S = 10.0
"""How long a master waits for its workers to connect, and how long it may take to dismiss them, s."""


class RunFailed(WattloomError):
    """A process of a load test exited or failed at its task."""

    exit_code = 1


class Load(msgspec.Struct, frozen=True, kw_only=True):
    """A number of users and a duration. Users act at `due_s` from the start, or else after each answer.

    Attributes
    ----------
    script : what is due at each of those times, for users that do several things
    goes_on : the load before is continued, with its start and its counts
    grace_s : how long after the end an answer is still in time; with it, falling behind is no failure
    """

    users: int
    seconds: float
    due_s: list[float] | None = None
    script: Sequence[str] = ()
    goes_on: bool = False
    grace_s: float | None = None

    def divide(self, users_of_workers: Sequence[int]) -> list["Load"]:
        """Return a part for each worker. The workers that get users take the due times in turn."""
        shares: list[int] = []
        for users in users_of_workers:
            shares.append(min(users, self.users - sum(shares)))
        parts = [replace(self, users=users, due_s=None, script=()) for users in shares]
        if self.due_s is not None:
            active = [place for place, users in enumerate(shares) if users]
            for turn, place in enumerate(active):
                own = slice(turn, None, len(active))
                parts[place] = replace(parts[place], due_s=self.due_s[own], script=self.script[own])
        return parts


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """The counts of a load and what each worker has used, or the reason why the run cannot go on."""

    counts: Counts
    workers: Sequence[ProcessUsage] = ()
    failure: str = ""


class Master(NamedTuple):
    """How many workers Locust waits for, and where it listens for them."""

    workers: int
    host: str
    port: int

    def check_address(self) -> None:
        """Raise `LoadError` unless Locust can listen at this address."""
        try:
            socket.create_server((str(IPv4Address(self.host)), self.port)).close()
        except (OSError, ValueError) as error:
            raise LoadError(
                f"cannot listen for workers at {self.host}:{self.port} ({error}); give an IPv4 address of "
                "this machine as --master-bind-host, and a free port as --master-bind-port"
            ) from error

    @property
    def options(self) -> list[str]:
        """The same as Locust's options."""
        return [
            "--master",
            f"--expect-workers={self.workers}",
            f"--expect-workers-max-wait={WORKERS_S}",
            f"--master-bind-host={self.host}",
            f"--master-bind-port={self.port}",
        ]


class Generator:
    """A running Locust whose users are ready; raises `RunFailed`.

    Attributes
    ----------
    workers : what each worker has used during the last load; empty without workers
    """

    def __init__(self, pid: int, link: socket.socket, lines: BinaryIO, log: Path) -> None:
        self.pid = pid
        self._link = link
        self._lines = lines
        self._log = log
        self.workers: Sequence[ProcessUsage] = ()
        self.play(Load(users=0, seconds=0))  # is answered once the users are ready

    def play(self, load: Load) -> Counts:
        """Run a load, and return its counts once the last action has ended."""
        self._link.settimeout(load.seconds + SILENCE_S)
        try:
            self._link.sendall(msgspec.json.encode(load) + b"\n")
            answer = msgspec.json.decode(self._lines.readline(), type=Answer)
        except TimeoutError as error:
            raise RunFailed(f"Locust's users have not answered for {SILENCE_S:g} s") from error
        except (OSError, msgspec.DecodeError) as error:
            raise RunFailed(f"Locust has stopped: {' '.join(last_lines(self._log, 1)) or error}") from error
        if answer.failure:
            raise RunFailed(answer.failure)
        self.workers = answer.workers
        return answer.counts


@contextmanager
def running_locust(
    locustfile: Path, options: Sequence[str], *, users: int, log: Path, master: Master | None = None
) -> Iterator[Generator]:
    """Run Locust with the users of a file until the context ends; tasks with the tag `check` are left out."""
    command = ["-m", "locust", "-f", f"{locustfile},{STEERED}", "--headless", "--only-summary"]
    command += [f"--users={users}", f"--spawn-rate={users}", "--exclude-tags=check", *options]
    if master:
        command += master.options
    ours, theirs = socket.socketpair()
    with theirs, log.open("wb") as output:
        process = subprocess.Popen(
            tied_to_this_thread(sys.executable, *command),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            pass_fds=[theirs.fileno()],
            env={**os.environ, SOCKET: str(theirs.fileno()), "TMPDIR": str(log.parent)},
        )
    with process, ours, ours.makefile("rb") as lines:
        try:
            yield Generator(process.pid, ours, lines, log)
        finally:
            if master:  # it must tell its workers to quit
                process.terminate()
                with suppress(subprocess.TimeoutExpired):
                    process.wait(QUITTING_S)
            process.kill()
