"""Atomic replacement of a file: a reader sees either the old or the new content, never a part of it."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO


@contextmanager
def replacing(path: Path, *, draft_name: str, mode: int = 0o600, sync: bool = True) -> Iterator[BinaryIO]:
    """Yield an open draft that replaces `path` if the block succeeds, and is removed if it fails.

    Parameters
    ----------
    draft_name : name of the draft in the same folder. It must be random if several processes may write at
        once. Otherwise a fixed name is better, because the next write reuses a draft that a crash has left.
    mode : permissions of a new draft, less those that the umask removes
    sync : whether to sync the draft to disk first, so that a power cut cannot leave a truncated file
    """
    draft = path.with_name(draft_name)
    try:
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
        with os.fdopen(descriptor, "wb") as file:
            yield file
            if sync:
                file.flush()
                os.fsync(descriptor)
        draft.replace(path)
    except BaseException:
        with suppress(OSError):
            draft.unlink()
        raise
