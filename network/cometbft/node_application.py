"""The ABCI application of a running node, which adds snapshots and the pruning of old blocks."""

from collections.abc import Callable

from network.abci import AbciApplication
from network.abci import abci_pb2 as wire
from network.application.application import Application
from network.block_records import oldest_height, prune_records
from network.chain.encoding import NS_PER_S
from network.chain.genesis import Genesis
from network.cometbft.adapter import LedgerApplication
from network.cometbft.idle import IdleController
from network.cometbft.snapshot_form import SnapshotInfo
from network.cometbft.snapshot_headers import HEADERS_AFTER
from network.cometbft.snapshots import Snapshots
from network.engine import NewBlock
from network.state.store import Store
from network.state.views import Batch


class SnapshotCalls(AbciApplication):
    """The ABCI calls that serve snapshots to peers and restore a peer's snapshot."""

    def __init__(self, snapshots: Snapshots) -> None:
        self.snapshots = snapshots

    def list_snapshots(self, _: wire.RequestListSnapshots) -> wire.ResponseListSnapshots:
        """List the snapshots that peers can download from this node."""
        return wire.ResponseListSnapshots(
            snapshots=[
                wire.Snapshot(
                    height=info.height,
                    format=info.format,
                    chunks=info.chunks,
                    hash=info.hash,
                    metadata=info.metadata,
                )
                for info in self.snapshots.list()
            ]
        )

    def load_snapshot_chunk(self, request: wire.RequestLoadSnapshotChunk) -> wire.ResponseLoadSnapshotChunk:
        """Return a chunk, or an empty one if there is no such chunk."""
        chunk = self.snapshots.load_chunk(request.height, request.format, request.chunk)
        return wire.ResponseLoadSnapshotChunk(chunk=chunk)

    def offer_snapshot(self, request: wire.RequestOfferSnapshot) -> wire.ResponseOfferSnapshot:
        """Accept or reject a snapshot that a peer offers."""
        told = request.snapshot
        info = SnapshotInfo(told.height, told.format, told.chunks, told.hash, told.metadata)
        answer = self.snapshots.offer(info, request.app_hash)
        return wire.ResponseOfferSnapshot(result=wire.ResponseOfferSnapshot.Result.ValueType(answer))

    def apply_snapshot_chunk(
        self, request: wire.RequestApplySnapshotChunk
    ) -> wire.ResponseApplySnapshotChunk:
        """Apply a chunk of the snapshot that is being restored."""
        applied = self.snapshots.apply(request.index, request.chunk, request.sender)
        return wire.ResponseApplySnapshotChunk(
            result=wire.ResponseApplySnapshotChunk.Result.ValueType(applied.answer),
            refetch_chunks=applied.refetch_chunks,
            reject_senders=applied.reject_senders,
        )


STRIDE = 100
"""The engine prunes this many blocks at once, because each time costs it a synchronous write."""


def retain_height(
    latest: int, *, keep_blocks: int, evidence_age_blocks: int, oldest_snapshot: int | None
) -> int:
    """Return the height below which nobody needs this node's blocks; 0 while all are needed.

    A node that starts from a snapshot asks for the blocks after it, so that while none is offered every block
    stays. Misbehaviour can be proven as long as its evidence counts, and needs the block that it happened at.
    """
    if oldest_snapshot is None:
        return 0
    below = min(latest + 1 - keep_blocks, latest - evidence_age_blocks, oldest_snapshot)
    return max(0, below // STRIDE * STRIDE)


def prune(batch: Batch, below: int, *, before_s: int | None = None) -> int:
    """Prune some records below a height and before a time; return CometBFT's new retain height.

    It never runs ahead of our own records, so a node that is told to keep less gets there in small steps.
    """
    prune_records(batch, below, before_s=before_s)
    oldest = oldest_height(batch)
    return below if oldest is None else min(below, oldest // STRIDE * STRIDE)


class NodeApplication(SnapshotCalls, LedgerApplication):
    """The ledger application of a CometBFT node, extended with snapshots and pruning.

    Parameters
    ----------
    keep_blocks : how many blocks stay at least; None keeps every block, with an index of its events
    announce : is called with each block once it is committed, in the thread of the consensus connection
    rest : see `LedgerApplication`
    """

    def __init__(
        self,
        application: Application,
        store: Store,
        genesis: Genesis,
        snapshots: Snapshots,
        *,
        keep_blocks: int | None,
        announce: Callable[[NewBlock], None],
        rest: IdleController | None = None,
    ) -> None:
        SnapshotCalls.__init__(self, snapshots)
        LedgerApplication.__init__(
            self,
            application,
            store,
            genesis,
            indexes_events=keep_blocks is None,
            announce=announce,
            rest=rest,
        )
        self._keep_blocks = keep_blocks

    def list_snapshots(self, request: wire.RequestListSnapshots) -> wire.ResponseListSnapshots:
        """List only the snapshots that have enough later headers for a peer to verify them."""
        newest = self._application.info().height - HEADERS_AFTER
        kept = super().list_snapshots(request).snapshots
        return wire.ResponseListSnapshots(snapshots=[each for each in kept if each.height <= newest])

    def forget(self, batch: Batch, height: int) -> int:
        """Prune old results in small steps, and return the height below which CometBFT may prune.

        A block is pruned only once evidence about it has expired, both in blocks and in time. For a younger
        block, CometBFT would keep the header, commit and validators for ever. Source: `store/store.go`,
        `PruneBlocks`.
        """
        if self._keep_blocks is None:
            return 0
        age_blocks, age_s = self._evidence_age()
        below = retain_height(
            height,
            keep_blocks=self._keep_blocks,
            evidence_age_blocks=age_blocks,
            oldest_snapshot=self.snapshots.oldest_height(),
        )
        before_s = self._application.info().block_time_s - age_s
        clock = self._application.market_clock()  # records have the contracts' time
        return prune(batch, below, before_s=before_s if clock is None else clock.market_s(before_s))

    def _evidence_age(self) -> tuple[int, int]:
        """Return how long evidence of misbehaviour stays valid, in blocks and in seconds."""
        if limits := self._application.limits():
            return limits.evidence_max_age_blocks, limits.evidence_max_age_s
        params = self._genesis.params
        return params.evidence_max_age_blocks, -(-params.evidence_max_age_ns // NS_PER_S)

    def after_commit(self, height: int) -> None:
        """Begin a snapshot where one is due."""
        self.snapshots.after_commit(height)
