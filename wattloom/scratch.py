"""A scratch folder for unencrypted copies, which is deleted even if its process is killed."""

import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

DELETE_AT_END_OF_INPUT: Final = "import shutil, sys; sys.stdin.read(); shutil.rmtree(sys.argv[1], True)"


@contextmanager
def scratch_folder(parent: Path, prefix: str) -> Iterator[Path]:
    """Yield a new private folder in `parent`, and delete it afterwards.

    A child process deletes the folder if this process dies, as when the machine runs out of memory.
    """
    path = parent.absolute() / f"{prefix}{secrets.token_hex(8)}"
    command = [sys.executable, "-I", "-S", "-c", DELETE_AT_END_OF_INPUT, os.fspath(path)]
    silent = subprocess.DEVNULL
    with subprocess.Popen(  # noqa: S603 - our own program
        command, stdin=subprocess.PIPE, stdout=silent, stderr=silent, start_new_session=True
    ) as watcher:
        try:
            path.mkdir(mode=0o700)
            yield path
        finally:
            shutil.rmtree(path, ignore_errors=True)
            watcher.kill()


@contextmanager
def scratch_in(place: Path) -> Iterator[Path]:
    """Yield a `scratch_folder` in `place`, which only one process at a time may use.

    What a power cut has left there is deleted first.
    """
    shutil.rmtree(place, ignore_errors=True)
    place.mkdir(mode=0o700, exist_ok=True)
    try:
        with scratch_folder(place, "") as path:
            yield path
    finally:
        with suppress(OSError):
            place.rmdir()
