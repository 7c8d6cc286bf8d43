"""Verification of a whole ledger: everything is computed again from a trusted genesis and compared."""

from pathlib import Path

from google.protobuf.message import DecodeError

from chaincode.api.errors import ChaincodeError
from network.application.application import Application
from network.application.execution import DecidedBlock
from network.application.rules import RuleBook
from network.block_records import BLOCKS, height_key, make_record, read_record, write_record
from network.chain.block import Block, SignedBlock, block_id
from network.chain.genesis import Genesis
from network.chain.validators import Commit
from network.chain.verify import Tip
from network.replay import LedgerRejected, Progress, Replay, Scratch, Verified, open_scratch, require_trusted
from network.solo.folder import LedgerFolder
from network.solo.start import record_results_hash, start_application, with_rules
from network.state.views import Snapshot
from network.wire import ledger_pb2


def verify_ledger(
    folder: LedgerFolder,
    *,
    genesis_hash: bytes | None = None,
    rules: RuleBook | None = None,
    progress: Progress = lambda _done, _all: None,
    checkpoint: Path | None = None,
) -> Verified:
    """Execute the whole chain again in a scratch store and compare every stored byte with it.

    `genesis_hash` is what the auditor trusts; without it the folder's own genesis is taken. `progress` is
    called with the heights done and to do. With the folder of a `checkpoint` it goes on from the height that
    is kept there, and keeps the height that it reaches.

    Raises
    ------
    LedgerRejected : names the first difference
    LedgerFolderError : the folder is no ledger
    CheckpointUnusable : the checkpoint is damaged, in use, or cannot be written
    """
    genesis = folder.genesis()
    require_trusted(genesis, genesis_hash)  # (1) the trusted start
    with (
        folder.read_store() as stored,
        stored.snapshot() as snapshot,
        open_scratch(genesis, checkpoint) as scratch,
    ):
        replay = _SoloReplay(genesis, snapshot, scratch, rules)
        heights = _last_height(snapshot, replay.height)
        replay.require_same_history(heights)
        replay.run(heights, progress)  # (2) header chain, signatures, membership, results, roots
        replay.compare(snapshot)  # (3) state, indexes, and all else
        return replay.finish()


def _last_height(stored: Snapshot, checked: int) -> int:
    """Return the last height, assuming no gaps; count the blocks, as the stored count may be damaged."""
    if checked and stored.get(BLOCKS, height_key(checked)) is not None:
        return checked + sum(1 for _ in stored.scan(BLOCKS, height_key(checked + 1)))
    return sum(1 for _ in stored.items(BLOCKS))


class _SoloReplay(Replay):
    """A replay that reads blocks, commits and results from a solo ledger's own store."""

    def __init__(self, genesis: Genesis, stored: Snapshot, scratch: Scratch, rules: RuleBook | None) -> None:
        self._application = Application(scratch.store, rules)
        start_application(scratch.store, self._application, genesis)
        start = Tip.of_genesis(genesis, app_hash=self._application.info().app_hash)
        super().__init__(genesis, scratch, start)
        self._stored = stored
        self._record = ledger_pb2.BlockRecord()
        self._takes_up_rules: int | None = None

    def read(self, height: int) -> SignedBlock:
        """Return a stored block, and keep its record for `execute`."""
        try:
            record = read_record(self._stored, height)
        except DecodeError as error:
            raise LedgerRejected(height=height, what=f"its record cannot be read: {error}") from None
        if record is None:
            raise LedgerRejected(height=height, what="the block is missing")
        self._record = record
        block = Block.decode(record.block)
        version = block.header.app_version
        self._takes_up_rules = version if version > self.tip.params.app_version else None
        if self._takes_up_rules is not None:
            self.tip = with_rules(self.tip, version)
        return SignedBlock(block, block_id(block.header, record.block), Commit.decode(record.commit))

    def execute(self, signed: SignedBlock) -> Tip:
        """Execute a block, and compare its whole record."""
        header = signed.block.header
        decided = DecidedBlock(
            height=header.height,
            time_s=header.time.seconds,
            hash=header.hash,
            transactions=signed.block.txs,
            takes_up_rules=self._takes_up_rules,
        )
        try:
            result = self._application.finalize(decided)
        except ChaincodeError as error:
            what = f"it cannot take up rules {header.app_version}: {error}"
            raise LedgerRejected(height=header.height, what=what) from error
        again = make_record(decided, result, encoded_block=self._record.block, commit=signed.commit.encode())
        _compare_records(header.height, self._record, again)
        with self._scratch.store.batch() as batch:
            self._application.commit(batch)
            write_record(batch, header.height, again)
        return self.tip.after(
            header,
            signed.block_id,
            app_hash=result.app_hash,
            results_hash=record_results_hash(again, signed.block, result.executed_under),
        )


def _compare_records(height: int, stored: ledger_pb2.BlockRecord, again: ledger_pb2.BlockRecord) -> None:
    for index, result in enumerate(again.results):
        if index >= len(stored.results) or stored.results[index] != result:
            what = f"transaction {index} ({result.tx_id.hex()}) has another result"
            raise LedgerRejected(height=height, what=f"{what}: executing it again gives {result.data!r}")
    if stored.events != again.events:
        raise LedgerRejected(height=height, what="its events are not those of executing it again")
    if stored != again or stored.SerializeToString() != again.SerializeToString():
        raise LedgerRejected(height=height, what="its record is not the canonical encoding")
