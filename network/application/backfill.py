"""Recovering the records that an earlier release has dropped, by executing the stored blocks again.

A thread does that in a second store, which is durable: after a stop it goes on where it was. The ledger
meanwhile keeps what its new blocks drop, so the thread ends at the height at which this process began.
"""

import shutil
import threading
import time
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from chaincode.api.records import decode
from chaincode.genesis import GenesisState
from network import failpoints
from network.application.application import Application
from network.application.execution import DecidedBlock
from network.chain.genesis import Genesis
from network.state.dropped import Kept, copy_dropped, kept_now, write_kept
from network.state.errors import StateCorrupt
from network.state.history import has_version, read_version
from network.state.store import DROPPED, Store
from wattloom.errors import MachineFault
from wattloom.logs import log

FOLDER: Final = "backfill"
"""The folder of the replay store, inside the ledger's store. Backups leave it out."""

HURRY_S: Final = 20.0
"""Time for which the recovery runs without pauses and callers are asked to wait, s; below their timeout."""

REPORT_EVERY_S: Final = 60.0
RETRY_S: Final = 1.0
ROWS_PER_BATCH: Final = 2_000

StoredBlocks = Callable[[int, int], Iterator[tuple[DecidedBlock, bytes]]]
"""Yields the blocks from one height to another, each with the state root before it; raises `BlocksAway`."""


class BlocksAway(Exception):
    """The stored blocks cannot be read at the moment, for example while the engine starts."""


class Backfill:
    """Recovers a store's missing dropped records. Create it before the engine's first new block."""

    def __init__(
        self, application: Application, store: Store, genesis: Genesis, blocks: StoredBlocks
    ) -> None:
        self._rules = application.rules
        self._store = store
        self._genesis = genesis
        self._blocks = blocks
        self._target = application.info()
        self._path = store.path / FOLDER
        self._height = 0
        self._failure = ""
        self._hurry_until_s = 0.0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="backfill", daemon=True)
        with store.snapshot() as view:
            self._is_needed = application.keeps_dropped and has_version(view) and kept_now(view) is None

    def start(self) -> None:
        """Start the recovery thread if any dropped record may be missing."""
        if self._is_needed:
            self._hurry_until_s = time.monotonic() + HURRY_S
            self._thread.start()
        else:
            shutil.rmtree(self._path, ignore_errors=True)  # left by a process killed at the very end

    def stop(self) -> None:
        """Stop the recovery after the current block, and wait for its thread."""
        self._stopping.set()
        self.join()

    def join(self) -> None:
        """Wait for the recovery thread to finish."""
        if self._thread.is_alive():
            self._thread.join()

    @property
    def hurries(self) -> bool:
        """Whether the recovery is in its first `HURRY_S`, in which that of a small ledger finishes."""
        return time.monotonic() < self._hurry_until_s and not self._failure

    @property
    def status(self) -> str:
        """A message that tells a caller why records are missing; empty if no recovery is needed."""
        if self._failure:
            return "this node could not recover its dropped records (see its log): ask another archive node"
        if not self._thread.is_alive():
            return ""
        return (
            f"this node is recovering its dropped records, at block {self._height} of {self._target.height}: "
            "ask again later, or ask another archive node"
        )

    def _run(self) -> None:
        log.info("recovering dropped records", blocks=self._target.height)
        try:
            try:
                is_done = self._path.exists() and self._fill()
            except MachineFault as error:  # damaged, or left from before a restore
                log.warning("recovering dropped records begins anew", reason=str(error))
                shutil.rmtree(self._path)
                is_done = False
            if not is_done and (self._stopping.is_set() or not self._fill()):
                return
            log.info("dropped records are recovered", blocks=self._target.height)
        except Exception as error:  # noqa: BLE001 - the ledger goes on without them
            self._failure = str(error) or type(error).__name__
            log.error("dropped records are not recovered", height=self._height, reason=self._failure)
        self._hurry_until_s = 0.0
        shutil.rmtree(self._path, ignore_errors=True)

    def _fill(self) -> bool:
        """Replay the blocks and copy the records that they drop; return False if stopped early."""
        with Store(self._path, replayed=True) as second:
            application = self._open(second)
            while application.info().height < self._target.height and not self._stopping.is_set():
                try:
                    self._execute(application, second)
                except BlocksAway:
                    self._stopping.wait(RETRY_S)
            if self._stopping.is_set():
                return False
            _require_root(application, self._target.height, self._target.app_hash)
            return self._take_over(second)

    def _open(self, second: Store) -> Application:
        application = Application(second, self._rules)
        genesis = self._genesis
        with second.batch() as batch:
            if not has_version(batch):
                application.init_chain(
                    chain_id=genesis.chain_id,
                    time_s=genesis.genesis_time.seconds,
                    app_state=decode(genesis.app_state, GenesisState),
                    batch=batch,
                )
        self._height = application.info().height
        return application

    def _execute(self, application: Application, second: Store) -> None:
        began_s = reported_s = time.monotonic()
        for block, root_before in self._blocks(self._height + 1, self._target.height):
            _require_root(application, block.height - 1, root_before)
            application.finalize(block)
            with second.batch() as batch:
                application.commit(batch)
            self._height = block.height
            now_s = time.monotonic()
            failpoints.reach("block executed again")
            if now_s > reported_s + REPORT_EVERY_S:
                reported_s = now_s
                log.info("recovering dropped records", height=block.height, blocks=self._target.height)
            if self._stopping.wait(0 if self.hurries else now_s - began_s):  # run half of the time
                return
            began_s = time.monotonic()

    def _take_over(self, second: Store) -> bool:
        with second.snapshot() as view:
            recovered = kept_now(view)
            rows = view.items(DROPPED)
            while portion := list(islice(rows, ROWS_PER_BATCH)):
                with self._store.batch() as batch:
                    copy_dropped(batch, portion, up_to=self._target.height)
                failpoints.reach("dropped records copied")
                if self._stopping.wait(0 if self.hurries else RETRY_S / 10):
                    return False
        with self._store.batch() as batch:
            version = read_version(batch)
            if recovered is None or version is None:
                raise StateCorrupt(str(self._path), "it does not say which records it has")
            write_kept(batch, Kept(version.height, recovered.is_whole))
        return True


def _require_root(application: Application, height: int, root: bytes) -> None:
    info = application.info()
    if (info.height, info.app_hash) != (height, root):
        raise StateCorrupt(f"height {height}", "executing the blocks again makes another state root")
