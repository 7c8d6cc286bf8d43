"""Temporary files, in which readings are sorted by home without being held in memory."""

import os
import pickle
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from wattloom.errors import WattloomError
from wattloom.messages import Message, prefixed, system_reason


class NoTemporarySpace(WattloomError):
    """A temporary file cannot be written."""


@contextmanager
def writing_temporary(file: Path) -> Iterator[None]:
    """Convert an `OSError` into an error that says how to get more space."""
    try:
        yield
    except OSError as error:
        problem = Message(
            "cannot be written: %(reason)s; set TMPDIR to a folder that has about as much free space "
            "as the unpacked meter files take",
            reason=system_reason(error),
        )
        raise NoTemporarySpace(prefixed(file, problem)) from error


@dataclass(frozen=True, slots=True)
class Shelf:
    """Numbered buckets of objects in an existing folder. Several processes may add to them at once."""

    folder: Path

    def add(self, bucket: int, item: object) -> None:
        """Append an object to a bucket. May raise `NoTemporarySpace`."""
        file = self.folder / f"{bucket}-{os.getpid()}"
        with writing_temporary(file), file.open("ab") as stream:
            pickle.dump(item, stream, pickle.HIGHEST_PROTOCOL)

    def buckets(self) -> dict[int, list[Path]]:
        """Return the files of each bucket that holds something."""
        found: dict[int, list[Path]] = {}
        for file in self.folder.iterdir():
            found.setdefault(int(file.name.partition("-")[0]), []).append(file)
        return dict(sorted(found.items()))


def load_bucket(files: Sequence[Path], *, delete: bool) -> Iterator[Any]:
    """Yield a bucket's objects; those of one process come in the order in which it has added them."""
    for file in files:
        with file.open("rb") as stream:
            while stream.peek(1):
                yield pickle.load(stream)  # noqa: S301 - our own file, in a private folder
        if delete:
            file.unlink()
