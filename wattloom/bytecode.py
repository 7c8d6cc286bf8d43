"""Compile modules on another core before this process imports them.

After an installation, Python compiles each module at its first import, which takes most of a start's time.
"""

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

from wattloom.processes import tied_to_this_thread


@contextmanager
def compiling_bytecode(modules: Sequence[str]) -> Iterator[subprocess.Popen[bytes] | None]:
    """Yield a process that imports the modules, or None if the last one has its bytecode already.

    The process is killed when the context ends. Its errors are ignored, because the real import reports them.
    """
    last = find_spec(modules[-1])
    if sys.dont_write_bytecode or last is None or last.cached is None or Path(last.cached).exists():
        yield None
        return
    command = tied_to_this_thread(sys.executable, "-P", "-c", f"import {', '.join(modules)}")
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:  # noqa: S603 - our own program
        try:
            yield process
        finally:
            process.kill()
