"""State snapshots for joining nodes: taken in the background, offered to peers, and restored.

A peer's word is never trusted: chunks must have the hashes that the offer named, rows must be in order, and
all of them must make the state root that the light client found for the height.
"""

import shutil
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import IntEnum
from pathlib import Path

from network import failpoints
from network.abci.abci_pb2 import ResponseApplySnapshotChunk, ResponseOfferSnapshot
from network.application.application import Application
from network.block_records import write_genesis_hash
from network.cometbft.snapshot_folder import SnapshotFolder
from network.cometbft.snapshot_form import (
    CHUNK_BYTES,
    FORMAT,
    ChunkDamaged,
    Head,
    SnapshotInfo,
    SnapshotRejected,
    cut,
    pack,
    unpack,
)
from network.state.errors import ContractUnknown, RestoreRejected
from network.state.history import StateVersion, all_rows, read_version
from network.state.restore import Restore
from network.state.store import Store
from network.state.views import Snapshot
from wattloom.errors import MachineFault
from wattloom.logs import log

ROOM_FACTOR = 3
"""A restored state needs at most this multiple of its rows' size on disk, including overhead."""


class OfferAnswer(IntEnum):
    """The answer to an offer, with ABCI's numbers."""

    ACCEPT = ResponseOfferSnapshot.RESULT_ACCEPT
    REJECT = ResponseOfferSnapshot.RESULT_REJECT
    REJECT_FORMAT = ResponseOfferSnapshot.RESULT_REJECT_FORMAT
    REJECT_SENDER = ResponseOfferSnapshot.RESULT_REJECT_SENDER


class ChunkAnswer(IntEnum):
    """The answer to a chunk, with ABCI's numbers."""

    ACCEPT = ResponseApplySnapshotChunk.RESULT_ACCEPT
    ABORT = ResponseApplySnapshotChunk.RESULT_ABORT
    RETRY = ResponseApplySnapshotChunk.RESULT_RETRY
    RETRY_SNAPSHOT = ResponseApplySnapshotChunk.RESULT_RETRY_SNAPSHOT
    REJECT_SNAPSHOT = ResponseApplySnapshotChunk.RESULT_REJECT_SNAPSHOT


@dataclass(frozen=True, slots=True)
class ChunkResult:
    """The result of applying a chunk, with the chunks to fetch again and the peers to reject.

    CometBFT fetches chunks only from peers that listed the snapshot, so every sender of a false one lied.
    """

    answer: ChunkAnswer
    refetch_chunks: tuple[int, ...] = ()
    reject_senders: tuple[str, ...] = ()


@dataclass(slots=True)
class _Accepted:
    info: SnapshotInfo
    head: Head
    app_hash: bytes
    restore: Restore
    applied: int = 0
    senders: set[str] = field(default_factory=set)


class SnapshotRestorer:
    """Restores one snapshot at a time, from a single thread. A new offer cancels the previous one."""

    def __init__(
        self,
        application: Application,
        store: Store,
        *,
        genesis_hash: bytes,
        on_unknown_contract: Callable[[str], None],
    ) -> None:
        self._on_unknown_contract = on_unknown_contract
        self._application = application
        self._store = store
        self._genesis_hash = genesis_hash
        self._accepted: _Accepted | None = None

    def offer(self, info: SnapshotInfo, app_hash: bytes) -> OfferAnswer:
        """Accept or reject a snapshot; `app_hash` is the state root that the light client verified.

        Raises
        ------
        StateInUse : the engine has lost its blocks, and the application has executed them
        """
        self._give_up()
        if info.format != FORMAT:
            return OfferAnswer.REJECT_FORMAT
        if info.chunks * CHUNK_BYTES * ROOM_FACTOR > shutil.disk_usage(self._store.path).free:
            log.error(
                "no room for a snapshot: free space on the disk", height=info.height, chunks=info.chunks
            )
            return OfferAnswer.REJECT
        try:
            head = info.head()
            restore = self._application.begin_restore(head.contracts)
        except SnapshotRejected as error:
            log.warning("snapshot refused", height=info.height, reason=str(error))
            return OfferAnswer.REJECT_SENDER
        except ContractUnknown as error:
            log.error("another version of this software is needed", height=info.height, reason=str(error))
            self._on_unknown_contract(error.contract)
            return OfferAnswer.REJECT
        self._accepted = _Accepted(info, head, app_hash, restore)
        return OfferAnswer.ACCEPT

    def apply(self, index: int, chunk: bytes, sender: str) -> ChunkResult:
        """Apply the next chunk; after the last one, the state is at the snapshot's height."""
        accepted = self._accepted
        if accepted is None:
            return ChunkResult(ChunkAnswer.ABORT)
        if index != accepted.applied:
            self._give_up()
            return ChunkResult(ChunkAnswer.RETRY_SNAPSHOT)
        accepted.senders.add(sender)
        try:
            accepted.restore.add(unpack(chunk, accepted.head.chunk_hash(index)))
            accepted.applied += 1
            if accepted.applied == accepted.info.chunks:
                self._finish(accepted)
        except ChunkDamaged as error:
            log.warning("chunk refused", index=index, sender=sender, reason=str(error))
            return ChunkResult(ChunkAnswer.RETRY, (index,), (sender,))
        except (SnapshotRejected, RestoreRejected) as error:
            log.warning("snapshot refused", height=accepted.info.height, index=index, reason=str(error))
            self._give_up()
            return ChunkResult(ChunkAnswer.REJECT_SNAPSHOT, reject_senders=tuple(sorted(accepted.senders)))
        return ChunkResult(ChunkAnswer.ACCEPT)

    def _finish(self, accepted: _Accepted) -> None:
        self._application.finish_restore(
            accepted.restore,
            height=accepted.info.height,
            app_hash=accepted.app_hash,
            write_more=lambda batch: write_genesis_hash(batch, self._genesis_hash),
        )
        self._accepted = None
        log.info("snapshot taken over", height=accepted.info.height, chunks=accepted.info.chunks)

    def _give_up(self) -> None:
        """Abandon any restore in progress, which leaves the store empty."""
        accepted, self._accepted = self._accepted, None
        if accepted is not None:
            accepted.restore.abandon()


KEPT = 3
"""The number of snapshots kept. A peer may still be fetching an older one while the next is made."""


class NothingToSnapshot(Exception):
    """There is no block yet."""


class _Closing(Exception):
    """The node is stopping, so the snapshot in progress is abandoned."""


class Snapshots:
    """The snapshots of one node.

    `after_commit` is called by the thread that commits, `offer` and `apply` by one other, the rest by any.

    Parameters
    ----------
    every_blocks : heights that it divides get a snapshot, on every node alike; 0 for none
    genesis_hash : of the document in the node's folder, which a restored state is marked with
    on_unknown_contract : is called with the name of a contract that a snapshot needs and this node lacks
    """

    def __init__(
        self,
        folder: Path,
        store: Store,
        application: Application,
        *,
        genesis_hash: bytes,
        every_blocks: int,
        keep: int = KEPT,
        on_unknown_contract: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._folder = SnapshotFolder(folder)
        self._store = store
        self._every_blocks = every_blocks
        self._keep = keep
        self._restorer = SnapshotRestorer(
            application, store, genesis_hash=genesis_hash, on_unknown_contract=on_unknown_contract
        )
        self._taking = threading.Lock()
        self._closing = threading.Event()
        self._worker: threading.Thread | None = None

    def close(self) -> None:
        """Abandon any snapshot in progress; call this before the store is closed."""
        self._closing.set()
        self.wait()

    def wait(self) -> None:
        """Return once the snapshot that is being taken is finished."""
        if self._worker is not None:
            self._worker.join()

    def after_commit(self, height: int) -> None:
        """Begin the snapshot of a height that was just committed, if it is to have one."""
        if self._every_blocks == 0 or height % self._every_blocks:
            return
        if self._worker is not None and self._worker.is_alive():
            log.warning("a snapshot is skipped: the one before is not finished", height=height)
            return
        view = self._store.snapshot()
        self._worker = threading.Thread(
            target=self._take_in_thread, args=(view,), name="snapshot", daemon=True
        )
        self._worker.start()

    def take(self) -> SnapshotInfo:
        """Take a snapshot of the last committed height, and return it once it is durable.

        Raises
        ------
        NothingToSnapshot : there is no block yet
        OSError : it could not be written
        """
        with self._store.snapshot() as view:
            return self._take(view)

    def list(self) -> list[SnapshotInfo]:
        """Return the snapshots that peers can download, newest first (ABCI ListSnapshots)."""
        return self._folder.infos()

    def oldest_height(self) -> int | None:
        """Return the height of the oldest snapshot, or None."""
        infos = self._folder.infos()
        return infos[-1].height if infos else None

    def load_chunk(self, height: int, format_: int, index: int) -> bytes:
        """Return a chunk of a snapshot, or no bytes if there is no such chunk (ABCI LoadSnapshotChunk)."""
        return self._folder.chunk(height, format_, index) or b""

    def offer(self, info: SnapshotInfo, app_hash: bytes) -> OfferAnswer:
        """Start restoring a peer's snapshot, or reject it (ABCI OfferSnapshot).

        Raises
        ------
        StateInUse : the engine has lost its blocks, and the application has executed them
        """
        return self._restorer.offer(info, app_hash)

    def apply(self, index: int, chunk: bytes, sender: str) -> ChunkResult:
        """Apply the next chunk of the accepted snapshot (ABCI ApplySnapshotChunk)."""
        return self._restorer.apply(index, chunk, sender)

    def _take_in_thread(self, view: Snapshot) -> None:
        """Take a snapshot in the background; a failure is logged and does not stop the node."""
        with view:
            try:
                info = self._take(view)
            except _Closing:
                return
            except (OSError, MachineFault) as error:
                log.error("no snapshot was taken", reason=str(error))
                return
        log.info("snapshot taken", height=info.height, chunks=info.chunks)

    def _take(self, view: Snapshot) -> SnapshotInfo:
        version = read_version(view)
        if version is None or version.height == 0:
            raise NothingToSnapshot("the ledger has no block yet, so there is no state to join at")
        with self._taking:
            info = self._folder.info(version.height)
            if info is None:
                chunks = self._chunks(view, version)
                info = self._folder.put(version, chunks)
                self._folder.keep(self._keep)
        return info

    def _chunks(self, view: Snapshot, version: StateVersion) -> Iterator[tuple[bytes, bytes]]:
        """Yield hash and packed rows of each chunk: the rows of the contracts that the root covers."""
        covered = set(version.contracts)
        for rows in cut(row for row in all_rows(view) if row[0] in covered):
            if self._closing.is_set():
                raise _Closing
            yield pack(rows)
            failpoints.reach("snapshot chunk written")
