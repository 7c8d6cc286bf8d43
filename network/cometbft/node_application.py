"""The application as a running node has it: it offers snapshots, takes a peer's, and prunes old blocks."""

from collections.abc import Callable

from network.abci import AbciApplication
from network.abci import abci_pb2 as wire
from network.application.application import Application
from network.block_records import oldest_height, prune_records
from network.chain.encoding import NS_PER_S
from network.chain.genesis import Genesis
from network.cometbft.adapter import LedgerApplication
from network.cometbft.rest import Rest
from network.cometbft.snapshot_form import SnapshotInfo
from network.cometbft.snapshots import Snapshots
from network.engine import NewBlock
from network.state.store import Store
from network.state.views import Batch


class SnapshotCalls(AbciApplication):
    """The part of an application that offers snapshots to peers and takes theirs."""

    def __init__(self, snapshots: Snapshots) -> None:
        self.snapshots = snapshots

    def list_snapshots(self, _: wire.RequestListSnapshots) -> wire.ResponseListSnapshots:
        """List what peers may have."""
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
        """Judge what a peer has."""
        told = request.snapshot
        info = SnapshotInfo(told.height, told.format, told.chunks, told.hash, told.metadata)
        answer = self.snapshots.offer(info, request.app_hash)
        return wire.ResponseOfferSnapshot(result=wire.ResponseOfferSnapshot.Result.ValueType(answer))

    def apply_snapshot_chunk(
        self, request: wire.RequestApplySnapshotChunk
    ) -> wire.ResponseApplySnapshotChunk:
        """Take over a chunk."""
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
    """Drop some records below a height and before a time; return the height that the engine may prune to.

    It never runs ahead of our own records, so a node that is told to keep less gets there in small steps.
    """
    prune_records(batch, below, before_s=before_s)
    oldest = oldest_height(batch)
    return below if oldest is None else min(below, oldest // STRIDE * STRIDE)


HEADERS_AFTER = 2
"""A joining node checks a snapshot by so many later headers, and rejects it for good without them."""


class NodeApplication(SnapshotCalls, LedgerApplication):
    """The ledger under a stock node, with what a node owes its peers and its disk.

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
        rest: Rest | None = None,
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
        """List the snapshots that a peer can check already; at rest the newest one waits for heartbeats."""
        newest = self._application.info().height - HEADERS_AFTER
        kept = super().list_snapshots(request).snapshots
        return wire.ResponseListSnapshots(snapshots=[each for each in kept if each.height <= newest])

    def forget(self, batch: Batch, height: int) -> int:
        """Prune results in small steps; blocks follow, once evidence is too old in blocks and in time.

        Of a younger block the engine would keep header, commit and validators, and never return to them.
        Source: `store/store.go`, `PruneBlocks`.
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
        """Return for how many blocks, and for how many seconds, evidence counts."""
        if limits := self._application.limits():
            return limits.evidence_max_age_blocks, limits.evidence_max_age_s
        params = self._genesis.params
        return params.evidence_max_age_blocks, -(-params.evidence_max_age_ns // NS_PER_S)

    def after_commit(self, height: int) -> None:
        """Begin a snapshot where one is due."""
        self.snapshots.after_commit(height)
