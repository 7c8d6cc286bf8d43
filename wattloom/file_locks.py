"""Locks on files and folders, which end with the process that holds them."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO


def lock_file(path: Path, *, wait: bool = False, mode: int = 0o666) -> IO[bytes]:
    """Create a lock file, take its exclusive lock, and return the open file. Closing it releases the lock.

    If another process has the lock, raise `BlockingIOError` or, with `wait`, wait until it is released.
    """
    held = os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT, mode), "wb")
    try:
        _acquire(held.fileno(), fcntl.LOCK_EX, wait=wait)
    except OSError:
        held.close()
        raise
    return held


@contextmanager
def locked(path: Path, *, wait: bool = True) -> Iterator[None]:
    """Hold the exclusive lock of an existing file or folder, which leaves no lock file behind.

    Without `wait`, raise `BlockingIOError` if another process has the lock.
    """
    with _opened(path) as descriptor:
        _acquire(descriptor, fcntl.LOCK_EX, wait=wait)
        yield


def is_locked(path: Path) -> bool:
    """Tell whether a file or folder exists, and this process or another holds its exclusive lock."""
    try:
        with _opened(path) as descriptor:
            # The lock is shared, so that two callers do not block each other.
            _acquire(descriptor, fcntl.LOCK_SH, wait=False)
    except BlockingIOError:
        return True
    except FileNotFoundError:
        pass
    return False


def _acquire(descriptor: int, kind: int, *, wait: bool) -> None:
    fcntl.flock(descriptor, kind if wait else kind | fcntl.LOCK_NB)


@contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
