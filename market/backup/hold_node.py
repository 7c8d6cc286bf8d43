"""Restore a hold node that lives in the market's folder, with the newest database that survives.

A node's key must never meet an older database, because it would sign the same money twice. So the key moves
into the restored market only from the folder that has used it last. Any other database gets a new key.

The key moves in steps, after each of which a restore may be killed:

1. The old folder's key is renamed, so that the folder cannot be served.
2. Key and database are copied into the new market, which nobody can serve yet.
3. The old key is deleted, and only then does the new market get its settings.

A renamed key therefore proves that no other folder has signed with it.
"""

import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from identity import files
from identity.errors import KeyFileError
from market.backup import databases
from market.backup.old_folders import OldFolders
from market.backup.tar_file import BackupError
from market.holds.errors import HoldError
from market.holds.folder import KEY_FILE, SERIES, SETTINGS_FILE, HoldFolder
from market.holds.tls import certificate_of
from market.storage.folder import Town
from market.storage.own_servers import hold_node_path, make_new_node

DATABASE: Final = "hold.db"
MOVING_KEY: Final = f"{KEY_FILE}.moving"

_PROGRESS: Final = (
    "SELECT max(made_at_s) FROM (SELECT made_at_s FROM orders UNION SELECT made_at_s FROM withdrawals)",
    "SELECT max(expires_at_s) FROM holds",
    "SELECT max(ends_at_s) FROM trades",
    "SELECT count(*) FROM trades",
    "SELECT count(*) FROM holds",
    "SELECT count(*) FROM homes",
)
"""Figures by which two databases of one node are compared, those that concern money first."""


class Survivor(NamedTuple):
    """A node's folder that has survived, and its key file if the restored node may go on with that key."""

    path: Path
    key: Path | None = None


def surviving_node(town: Town, old: OldFolders, named: Path | None) -> Survivor | None:
    """Return the node with the newest database; None if that is the backup's.

    `named` is the folder that the node has used last, if the operator has named it.

    Raises
    ------
    BackupError : the `named` or the last folder cannot take the place of the backup's node
    """
    inside = _folder_inside(town)
    if inside is None:
        if named is not None:
            raise BackupError("--hold-node: this backup holds no hold node; leave the option out")
        return None
    backed_up = town.path / inside
    if named is not None and not _is_node(named):
        raise BackupError(f"--hold-node {named}: lacks {SETTINGS_FILE} or {DATABASE}")
    used_last = named or (old.last and old.last / inside)
    found = []
    if used_last is not None and _is_node(used_last):
        if problem := _why_no_successor(used_last, backed_up):
            raise BackupError(problem)
        keys = (used_last / name for name in (KEY_FILE, MOVING_KEY))
        found.append(Survivor(used_last, next(filter(Path.is_file, keys), None)))
    else:
        found.append(Survivor(backed_up))
    nodes = (each / inside for each in old.others)
    found += [Survivor(each) for each in nodes if _is_node(each) and not _why_no_successor(each, backed_up)]
    newest = max(found, key=lambda each: _progress(each.path))  # the first of equals
    if newest.path == backed_up:
        return None
    _require_stopped(newest.path)
    return newest


@contextmanager
def holding_key(survivor: Survivor | None) -> Iterator[None]:
    """Keep a surviving node from being served, and give it its key back if the restore fails."""
    if survivor is None or survivor.key is None:
        yield
        return
    key, moving = survivor.path / KEY_FILE, survivor.path / MOVING_KEY
    try:
        survivor.key.rename(moving)
    except OSError as error:
        raise BackupError(
            f"{survivor.path}: cannot give up its key ({error.strerror}); make it writable"
        ) from None
    try:
        yield
    except BaseException:
        with suppress(FileNotFoundError):  # the key has been given up
            moving.rename(key)
        raise


def give_up_key(survivor: Survivor | None) -> None:
    """Delete a surviving node's key. Otherwise it could later be used with a database that is out of date."""
    if survivor is not None and survivor.key is not None:
        (survivor.path / MOVING_KEY).unlink()
        files.sync_folder(survivor.path)


def restore_node(town: Town, survivor: Survivor | None) -> list[str]:
    """Put a surviving node into an unpacked backup, inside `holding_key`; return notes for the operator."""
    if (inside := _folder_inside(town)) is None:
        return []
    path = town.path / inside
    if survivor is not None:
        for file in path.glob(f"{DATABASE}*"):
            file.unlink()
        databases.copy_sqlite(survivor.path / DATABASE, path / DATABASE)
        (path / DATABASE).chmod(0o600)
        if (survivor.path / SERIES).exists():
            shutil.copytree(survivor.path / SERIES, path / SERIES, dirs_exist_ok=True)
        if survivor.key is not None:
            shutil.copy(survivor.path / MOVING_KEY, path / KEY_FILE)
            return [f"the hold node has moved here from {survivor.path}, with its newest database"]
    make_new_node(path)
    then = "register it, and " if town.settings.trading.hold_node else ""
    pause = (
        f"the node has a new key; {then}new private trades wait for the next term, up to 15 days. "
        "Earlier trades end by themselves, and earlier purses can be emptied after their term"
    )
    if survivor is not None:
        return [
            f"the hold node has the newest database, from {survivor.path}, but {pause}. If that is the "
            "node's own folder and no copy, restore again into a new folder, and name it with --hold-node"
        ]
    notes = [
        f"the hold node's database has not survived, so {pause}. If the node's folder still exists, restore "
        "again into a new folder with --hold-node instead"
    ]
    if not town.settings.ledger.gateways:
        notes.append(
            "purses that agents at home or commands have bought since the backup stay valid, but nobody is "
            "charged for them: the utility bears their cost"
        )
    return notes


def _folder_inside(town: Town) -> Path | None:
    """Return the node's folder relative to the market's; None unless the backup holds it."""
    path = hold_node_path(town)
    if path is None or not (path / SETTINGS_FILE).exists():
        return None
    root = town.path.resolve()
    return path.resolve().relative_to(root) if path.resolve().is_relative_to(root) else None


def _is_node(path: Path) -> bool:
    return all(os.path.isfile(path / name) for name in (SETTINGS_FILE, DATABASE))  # noqa: PTH113 - never raises


def _progress(node: Path) -> list[int]:
    rows = (databases.ask(node / DATABASE, question) for question in _PROGRESS)
    return [(found[0][0] or 0) if found else 0 for found in rows]


def _why_no_successor(found: Path, backed_up: Path) -> str:
    """Say why a folder is another node's, damaged, or older than the backup; empty if it is none of these."""
    for key in (backed_up / SERIES).rglob("*.key"):
        same = found / key.relative_to(backed_up)
        if not same.exists() or same.read_bytes() != key.read_bytes():
            return f"{found}: is not this market's hold node, or is older than the backup"
    if databases.ask(found / DATABASE, "PRAGMA quick_check") != [("ok",)]:
        return f"{found / DATABASE}: is damaged; delete it, and the node gets a new key"
    open_holds = f"SELECT purse, number FROM holds WHERE expires_at_s > {int(time.time())}"  # noqa: S608
    known = set(databases.ask(found / DATABASE, open_holds))
    if not known.issuperset(databases.ask(backed_up / DATABASE, open_holds)):
        return f"{found / DATABASE}: is older than the backup; delete it, and the node gets a new key"
    return ""


def _require_stopped(path: Path) -> None:
    node = HoldFolder(path)
    with suppress(HoldError, KeyFileError):  # it is silent, or its key is gone or has a passphrase
        certificate_of(node.settings.address, node.key().spki)
        raise BackupError(f"the hold node still runs at {node.settings.address}; stop it, then restore")
