"""Migrates a ledger of release a6a5cb2 to a new folder, by making its state a new solo ledger's genesis.

Only that release can execute its blocks, so they stay in the old folder, which is read and never written.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from chaincode.api.versions import NEWEST_RULES
from chaincode.genesis import GenesisState
from network.block_records import TABLES
from network.chain.genesis import Genesis
from network.consortium.create import new_folder
from network.consortium.layout import NodeFolder
from network.replay import scratch_store
from network.solo.folder import LedgerFolder, LedgerFolderError
from network.solo.format_0 import Conversion, NotCarried
from network.solo.start import write_ledger
from network.state.errors import RestoreRejected
from network.state.history import SEPARATOR, StateVersion
from network.state.restore import Restore, Row
from network.state.store import META, STATE, VERSION_IN_FORMAT_0, Store
from wattloom.file_locks import lock_file


def carry_over(old: Path, new: Path) -> tuple[Genesis, Conversion]:
    """Make a new solo ledger from a stopped solo ledger or node of format 0; return its genesis.

    It keeps chain ID and TLS keys, so members' keys and clients' settings go on working. The new folder
    appears whole or not at all.

    Raises
    ------
    LedgerFolderError : `old` holds no such ledger, or it is running
    NotCarried : its state is damaged, or does not fit
    FolderError : `new` is not empty
    """
    node = NodeFolder(old)
    solo = LedgerFolder(old)
    is_node = node.genesis_path.is_file()
    if (old / "nodes").is_dir():
        raise LedgerFolderError(f"{old} is a network: stop it, and name a node, such as {old}/nodes/NAME")
    before = node.genesis() if is_node else solo.genesis()
    now_ns = time.time_ns()
    with _stopped(node.state_path if is_node else solo.data_path) as store:
        conversion = Conversion(_checked_rows(store), origin=before.hash, now_s=now_ns // 10**9)
    state = GenesisState(organisations=[], carried=conversion.entries, rules_version=NEWEST_RULES)
    with new_folder(new.absolute()) as scratch:
        write_ledger(
            scratch,
            state,
            chain_id=before.chain_id,
            now_ns=now_ns,
            write_tls=lambda path: shutil.copytree(solo.tls_path, path),
        )
    return LedgerFolder(new).genesis(), conversion


@contextmanager
def _stopped(path: Path) -> Iterator[Store]:
    """Open a format 0 store for reading, and lock it so that the old release cannot write to it."""
    if not (path / "data.mdb").exists():
        raise LedgerFolderError(f"{path.parent} has no blocks: make a new ledger with `wattloom ledger init`")
    try:
        lock = lock_file(path / "writer.lock")
    except BlockingIOError:
        raise LedgerFolderError(f"{path.parent} is running: stop it first") from None
    with lock, Store(path, tables=TABLES, read_only=True, oldest_format=0) as store:
        if store.format != 0:
            raise LedgerFolderError(f"{path.parent} has format {store.format}: serve it as it is")
        yield store


def _checked_rows(store: Store) -> list[Row]:
    """Return the whole state, after checking it against its stored root. May raise `NotCarried`."""
    with store.snapshot() as view:
        version = msgspec.msgpack.decode(view.get(META, VERSION_IN_FORMAT_0) or b"", type=StateVersion)
        parts = ((key.decode().partition(SEPARATOR), value) for key, value in view.items(STATE))
        rows = [(contract, key, value) for (contract, _, key), value in parts]
    try:
        with scratch_store(()) as scratch:
            restore = Restore(scratch, version.contracts)
            restore.add(rows)
            restore.finish(version.height, version.root, version.contracts, lambda _: None)
    except RestoreRejected as error:
        raise NotCarried(f"{store.path} is damaged: restore it from a backup ({error})") from error
    return rows
