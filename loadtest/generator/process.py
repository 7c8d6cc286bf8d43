"""Locust as a child process. It cannot share ours, because gevent changes how threads and sockets wait."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

import msgspec

from loadtest.generator.tally import Counts
from network.consortium.processes import last_lines
from wattloom.errors import WattloomError
from wattloom.processes import tied_to_this_thread

SOCKET = "WATTLOOM_LOADTEST_SOCKET"
"""The environment variable that names the socket descriptor from which Locust reads its loads."""

STEERED = Path(__file__).with_name("steered.py")
SILENCE_S = 600.0
"""Timeout for Locust to prepare its users, or to answer after a load should have ended, s."""


class RunFailed(WattloomError):
    """A process of a load test exited or failed at its task."""

    exit_code = 1


class Load(msgspec.Struct, frozen=True, kw_only=True):
    """A number of users and a duration. Users act at `due_s` from the start, or else after each answer.

    Attributes
    ----------
    script : what is due at each of those times, for users that do several things
    goes_on : the load before is continued, with its start and its counts
    """

    users: int
    seconds: float
    due_s: list[float] | None = None
    script: Sequence[str] = ()
    goes_on: bool = False


class Residents(msgspec.Struct, frozen=True, kw_only=True):
    """What Locust needs to simulate a town: the portal URL, and the homes' agent key files and cookies."""

    portal: str
    agent_keys: dict[str, str]
    cookies: list[str]


class Generator:
    """A running Locust whose users are ready; raises `RunFailed`."""

    def __init__(self, pid: int, link: socket.socket, lines: BinaryIO, log: Path) -> None:
        self.pid = pid
        self._link = link
        self._lines = lines
        self._log = log
        self._ask(b"", 0.0)

    def play(self, load: Load) -> Counts:
        """Run a load, and return its counts once the last action has ended."""
        return self._ask(msgspec.json.encode(load) + b"\n", load.seconds)

    def _ask(self, line: bytes, seconds: float) -> Counts:
        self._link.settimeout(seconds + SILENCE_S)
        try:
            self._link.sendall(line)
            return msgspec.json.decode(self._lines.readline(), type=Counts)
        except (OSError, msgspec.DecodeError) as error:
            raise RunFailed(f"Locust has stopped: {' '.join(last_lines(self._log, 1)) or error}") from error


@contextmanager
def running_locust(locustfile: Path, options: Sequence[str], *, users: int, log: Path) -> Iterator[Generator]:
    """Run Locust with the users of a file until the context ends; tasks with the tag `check` are left out."""
    command = ["-m", "locust", "-f", f"{locustfile},{STEERED}", "--headless", "--only-summary"]
    command += [f"--users={users}", f"--spawn-rate={users}", "--exclude-tags=check", *options]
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
            process.kill()
