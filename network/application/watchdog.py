"""Names the calls of plug-ins that run for too long.

The log is written by a small process of its own, because a call such as a slow regular expression holds
Python's global lock, and so stops every thread of the node.
"""

import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from chaincode.plugins.running import Calls, recording, running_calls
from wattloom import logs

LONG_CALL_S: Final = 10


def long_calls(path: Path) -> list[Calls]:
    """Return the calls in a node's file that have been running for too long."""
    return [call for call in running_calls(path) if time.time() - call.started_s >= LONG_CALL_S]


@contextmanager
def watching_calls(path: Path) -> Iterator[None]:
    """Record this process's calls of plug-ins in a file, and log those that run for too long."""
    command = [sys.executable, "-m", __name__, str(path)]
    with recording(path), subprocess.Popen(command, stdin=subprocess.PIPE):  # noqa: S603 - this module
        yield


def _watch(path: Path) -> None:
    """Log each long call once, until the node closes this process's input or dies."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    logs.configure("info")
    reported: set[Calls] = set()
    while not select.select([sys.stdin], [], [], 1.0)[0]:
        calls = set(long_calls(path))
        for call in calls - reported:
            logs.log.error("a call of a plug-in does not end", height=call.height, function=call.functions[0])
        reported = calls


if __name__ == "__main__":
    _watch(Path(sys.argv[1]))
