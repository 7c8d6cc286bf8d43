"""Checkpoints that record how far an auditor has verified a ledger, with the state at that height.

The file is a line of JSON, then rows of the replay's store, then the SHA-256 of both. It is replaced at once,
so a crash leaves the one before. Nothing in it comes from the audited folder but through execution.
"""

import hashlib
import os
import shutil
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import groupby, islice
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from identity import files
from network.block_records import TABLES
from network.chain.encoding import HASH_BYTES
from network.chain.verify import Tip
from network.state.store import OWN_TABLES, Store
from wattloom.atomic_files import replacing
from wattloom.errors import WattloomError
from wattloom.file_locks import lock_file
from wattloom.formats import read_stated

FORMAT: Final = 1
"""The format version of a checkpoint file and its rows. Raise it when the store's format changes."""

_TABLES: Final = (*OWN_TABLES, *TABLES)
_ROW = struct.Struct(">BHI")  # place in `_TABLES`, length of the key, length of the value
_HEAD_BYTES = 1 << 20
_ROWS_PER_BATCH = 10_000
_OWN_NAMES = {"checkpoint", "checkpoint.new", "checkpoint.lock", "checkpoint.scratch"}


class CheckpointUnusable(WattloomError):
    """The checkpoint folder cannot be used. This does not mean that the ledger is invalid."""


class Checkpoint(msgspec.Struct, frozen=True, kw_only=True):
    """The point that a verification of the ledger has reached.

    Attributes
    ----------
    release : of Wattloom, which executed the last block
    compared_height : up to here stored rows were compared too; behind the tip where a run was cut short
    """

    format: int = FORMAT
    release: str
    genesis_hash: bytes
    tip: Tip
    transactions: int
    compared_height: int


class CheckpointFolder:
    """The folder that holds an auditor's checkpoint; only one verification can use it at a time."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._file = path / "checkpoint"

    @contextmanager
    def held(self) -> Iterator[Store]:
        """Create and lock the folder, and yield an empty scratch store. May raise `CheckpointUnusable`."""
        scratch = self.path / "checkpoint.scratch"
        with self._faults():
            if self.path.is_file():
                raise CheckpointUnusable(
                    f"{self.path} is a file, and cannot keep a checkpoint: name a folder"
                )
            self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
            if foreign := {each.name for each in self.path.iterdir()} - _OWN_NAMES - {"lost+found"}:
                raise CheckpointUnusable(
                    f"{self.path} holds {min(foreign)}, which is no part of a checkpoint: name a new folder"
                )
            lock = lock_file(self.path / "checkpoint.lock")
        with lock:
            shutil.rmtree(scratch, ignore_errors=True)  # of a run that was killed
            try:
                with Store(scratch, tables=TABLES, durable=False) as store:
                    yield store
            finally:
                shutil.rmtree(scratch, ignore_errors=True)

    def load(self, store: Store) -> Checkpoint | None:
        """Fill an empty store from the checkpoint, and return it; None if there is none yet.

        Raises
        ------
        CheckpointUnusable, FormatRefused : it is damaged, or a later release's
        """
        if not self._file.exists():
            return None
        with self._faults(), self._file.open("rb") as file:
            head = file.readline(_HEAD_BYTES)
            read_stated(head, f"the checkpoint in {self.path}", FORMAT)
            end = os.fstat(file.fileno()).st_size - HASH_BYTES
            if end < len(head) or _digest(file, end) != file.read():
                raise CheckpointUnusable(
                    f"{self._file} is damaged: put a copy of it back, or remove it to verify from the genesis"
                )
            file.seek(len(head))
            for table, rows in groupby(_rows(file, end), key=lambda row: row[0]):
                while portion := [(key, value) for _, key, value in islice(rows, _ROWS_PER_BATCH)]:
                    with store.batch() as batch:
                        batch.append(table, portion)
        return msgspec.json.decode(head, type=Checkpoint)

    def save(self, checkpoint: Checkpoint, store: Store, tables: Sequence[str]) -> None:
        """Replace the checkpoint durably, with these tables of the store. May raise `CheckpointUnusable`."""
        digest = hashlib.sha256()
        with self._faults():
            with replacing(self._file, draft_name="checkpoint.new") as file:
                for part in _parts(checkpoint, store, tables):
                    digest.update(part)
                    file.write(part)
                file.write(digest.digest())
            files.sync_folder(self.path)

    @contextmanager
    def _faults(self) -> Iterator[None]:
        try:
            yield
        except BlockingIOError:
            raise CheckpointUnusable(f"another verification uses {self.path}: wait for its end") from None
        except OSError as error:
            raise CheckpointUnusable(
                f"{self.path} cannot keep a checkpoint ({error.strerror}): it must be a folder of this user, "
                "on a disk with room"
            ) from error


def _parts(checkpoint: Checkpoint, store: Store, tables: Sequence[str]) -> Iterator[bytes]:
    yield msgspec.json.encode(checkpoint) + b"\n"
    with store.snapshot() as view:
        for table in tables:
            place = _TABLES.index(table)
            for key, value in view.items(table):
                yield _ROW.pack(place, len(key), len(value)) + key + value


def _rows(file: BinaryIO, end: int) -> Iterator[tuple[str, bytes, bytes]]:
    while file.tell() < end:
        place, key_bytes, value_bytes = _ROW.unpack(file.read(_ROW.size))
        yield _TABLES[place], file.read(key_bytes), file.read(value_bytes)


def _digest(file: BinaryIO, end: int) -> bytes:
    """Return the SHA-256 of a file's first `end` bytes, and leave the file position there."""
    digest = hashlib.sha256()
    file.seek(0)
    while part := file.read(min(1 << 20, end - file.tell())):
        digest.update(part)
    return digest.digest()
