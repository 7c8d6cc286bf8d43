"""Stores snapshots on disk, one folder each. A folder gets its final name only when it is complete."""

import os
import shutil
import threading
from collections.abc import Iterable
from pathlib import Path

import msgspec

from identity.files import sync_folder
from network import failpoints
from network.cometbft.snapshot_form import FORMAT, Head, SnapshotInfo, SnapshotRejected
from network.state.history import StateVersion
from wattloom.logs import log

_TAKING = ".taking-"
_CHUNKS, _INDEX = "chunks", "index"


class _Index(msgspec.Struct, frozen=True, array_like=True):
    """The index file of a snapshot: its metadata, and the end offset of each chunk in the chunks file."""

    head: Head
    ends: list[int]


class SnapshotFolder:
    """The snapshots that a node offers; any thread may read while one writes.

    What a crash left unfinished, and what is damaged, is removed on opening.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._lock = threading.Lock()
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for leftover in folder.glob(f"{_TAKING}*"):
            shutil.rmtree(leftover)
        self._indexes = {int(path.name): index for path in _snapshots(folder) if (index := _open(path))}

    def infos(self) -> list[SnapshotInfo]:
        """Return every snapshot, newest first."""
        with self._lock:
            indexes = sorted(self._indexes.items(), reverse=True)
        return [SnapshotInfo.of(height, index.head) for height, index in indexes]

    def info(self, height: int) -> SnapshotInfo | None:
        """Return the snapshot of a height, or None."""
        return next((info for info in self.infos() if info.height == height), None)

    def chunk(self, height: int, format_: int, number: int) -> bytes | None:
        """Return a compressed chunk, or None if there is no such chunk."""
        with self._lock:
            index = self._indexes.get(height)
        if index is None or format_ != FORMAT or not 0 <= number < len(index.ends):
            return None
        start = index.ends[number - 1] if number else 0
        try:
            with (self._path(height) / _CHUNKS).open("rb") as file:
                file.seek(start)
                return file.read(index.ends[number] - start)
        except FileNotFoundError:  # removed since
            return None

    def put(self, version: StateVersion, chunks: Iterable[tuple[bytes, bytes]]) -> SnapshotInfo:
        """Write the snapshot of a height from its chunks: hash and packed bytes, in order.

        An exception, also one of `chunks`, leaves nothing.
        """
        scratch = self._folder / f"{_TAKING}{version.height}"
        scratch.mkdir(mode=0o700)
        try:
            index = _write_chunks(scratch / _CHUNKS, version.contracts, chunks)
            _write(scratch / _INDEX, msgspec.msgpack.encode(index))
            sync_folder(scratch)
            failpoints.reach("snapshot written")
            scratch.rename(self._path(version.height))
        finally:
            shutil.rmtree(scratch, ignore_errors=True)
        sync_folder(self._folder)
        with self._lock:
            self._indexes[version.height] = index
        return SnapshotInfo.of(version.height, index.head)

    def keep(self, newest: int) -> None:
        """Remove all but the `newest` most recent snapshots."""
        for info in self.infos()[newest:]:
            with self._lock:
                del self._indexes[info.height]
            shutil.rmtree(self._path(info.height))

    def _path(self, height: int) -> Path:
        return self._folder / str(height)


def _write_chunks(path: Path, contracts: tuple[str, ...], chunks: Iterable[tuple[bytes, bytes]]) -> _Index:
    hashes = bytearray()
    ends = []
    with path.open("xb") as file:
        for chunk_hash, packed in chunks:
            file.write(packed)
            hashes += chunk_hash
            ends.append(file.tell())
        file.flush()
        os.fsync(file.fileno())
    return _Index(Head(contracts, bytes(hashes)), ends)


def _write(path: Path, content: bytes) -> None:
    with path.open("xb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


def _snapshots(folder: Path) -> list[Path]:
    return [path for path in folder.iterdir() if path.name.isdecimal()]


def _open(path: Path) -> _Index | None:
    """Read a snapshot's index; if the snapshot is damaged, remove it and return None."""
    try:
        return _read_index(path)
    except (OSError, msgspec.MsgspecError, UnicodeDecodeError, SnapshotRejected) as error:
        log.warning("a damaged snapshot is removed", path=str(path), reason=str(error))
    shutil.rmtree(path)
    return None


def _read_index(path: Path) -> _Index:
    index = msgspec.msgpack.decode((path / _INDEX).read_bytes(), type=_Index)
    SnapshotInfo.of(int(path.name), index.head).head()
    if len(index.ends) != index.head.chunks or (path / _CHUNKS).stat().st_size != index.ends[-1]:
        raise SnapshotRejected("its chunks are not whole")
    return index
