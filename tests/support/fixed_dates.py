"""Runs Python programs on a fixed day, so that a test does not depend on the day on which it runs.

The day must be in the past, because gRPC's timers stall if libfaketime sets the clock ahead.
"""

import os
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

from tests.support.needs import missing

ROOT = Path(__file__).parents[2]

STARTUP = "import tests.support.under_faketime\n"
"""The line that each program of a `FixedDay` must run first."""


def faketime_environment():
    """Return the variables that load libfaketime into a program and its children."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        missing("libfaketime; install it with `make services`")
    return {
        "LD_PRELOAD": str(library),
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_FORCE_MONOTONIC_FIX": "0",  # with that fix, threads spin while they wait for Python's GIL
        "NO_FAKE_STAT": "1",
    }


class FixedDay:
    """A clock that starts at 09:00 UTC on a day, and runs on in all programs that are started with it."""

    def __init__(self, day):
        offset_s = round(datetime(day.year, day.month, day.day, 9, tzinfo=UTC).timestamp() - time.time())
        assert offset_s < 0, f"{day} is not in the past"
        self._variables = faketime_environment() | {"FAKETIME": str(offset_s)}

    def command(self, *words):
        """Return a command line that runs a program by this clock."""
        return ["env", *(f"{name}={value}" for name, value in self._variables.items()), *words]

    def call(self, function, *arguments):
        """Call a module's function with text arguments in a new process; it must not raise."""
        name = function.__name__
        code = f"{STARTUP}import sys; from {function.__module__} import {name}; {name}(*sys.argv[1:])"
        command = self.command(sys.executable, "-c", code, *map(os.fspath, arguments))
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr[-5_000:]
