"""Restore a hold node that lives in the market's folder, without ever rolling its database back.

A node's key must never meet an older database, because it would sign the same money twice. So the node's
surviving folder moves into the restored market, or else the backup's database gets a new key.
"""

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from identity.errors import KeyFileError
from market.backup import databases
from market.backup.archive import BackupError, MarketDescription
from market.holds.errors import HoldError
from market.holds.folder import KEY_FILE, SERIES, SETTINGS_FILE, HoldFolder
from market.holds.tls import certificate_of
from market.storage.folder import Town
from market.storage.own_servers import hold_node_path, make_new_node
from wattloom.errors import WattloomError

DATABASE: Final = "hold.db"
MOVING_KEY: Final = f"{KEY_FILE}.moving"


def surviving_node(town: Town, facts: MarketDescription, named: Path | None) -> Path | None:
    """Return the node's folder that was in use last: the `named` one, or that of the old market, if any.

    Raises
    ------
    BackupError : that folder cannot take the place of the backup's node
    """
    inside = _folder_inside(town)
    if inside is None:
        if named is not None:
            raise BackupError("--hold-node: this backup holds no hold node; leave the option out")
        return None
    found = named
    with suppress(WattloomError, OSError):
        if found is None and Town(Path(facts.folder)).secret_of("backup") == town.secret_of("backup"):
            found = Path(facts.folder) / inside
    if found is None:
        return None
    if not all((found / name).is_file() for name in (KEY_FILE, SETTINGS_FILE, DATABASE)):
        if named is None:
            return None
        raise BackupError(f"--hold-node {named}: lacks {KEY_FILE}, {SETTINGS_FILE} or {DATABASE}")
    _require_successor(found, town.path / inside)
    return found


@contextmanager
def giving_up_key(survivor: Path | None) -> Iterator[None]:
    """Delete the key of a folder that has been copied, unless the restore fails.

    Otherwise the old folder could be served or restored later, when its database is out of date.
    """
    if survivor is None:
        yield
        return
    try:
        (survivor / KEY_FILE).rename(survivor / MOVING_KEY)
    except OSError as error:
        raise BackupError(
            f"{survivor}: cannot give up its key ({error.strerror}); make it writable"
        ) from None
    try:
        yield
    except BaseException:
        (survivor / MOVING_KEY).rename(survivor / KEY_FILE)
        raise
    (survivor / MOVING_KEY).unlink()


def restore_node(town: Town, survivor: Path | None) -> list[str]:
    """Put the surviving node into an unpacked backup, or give the backup's node a new key; return notes."""
    if (inside := _folder_inside(town)) is None:
        return []
    path = town.path / inside
    if survivor is None:
        make_new_node(path)
        then = "register it, and it serves" if town.settings.trading.hold_node else "it serves"
        return [
            f"the hold node's database has not survived, so the node has a new key; {then} from the next "
            "term, within 15 days. Settle private trades since the backup by hand. If the node's folder "
            "still exists, restore again with --hold-node instead"
        ]
    for file in path.glob(f"{DATABASE}*"):
        file.unlink()
    databases.copy_sqlite(survivor / DATABASE, path / DATABASE)
    (path / DATABASE).chmod(0o600)
    shutil.copy(survivor / KEY_FILE, path / KEY_FILE)
    if (survivor / SERIES).exists():
        shutil.copytree(survivor / SERIES, path / SERIES, dirs_exist_ok=True)
    return [f"the hold node has moved here from {survivor}, with its newest database"]


def _folder_inside(town: Town) -> Path | None:
    """Return the node's folder relative to the market's; None unless the backup holds it."""
    path = hold_node_path(town)
    if path is None or not (path / SETTINGS_FILE).exists():
        return None
    root = town.path.resolve()
    return path.resolve().relative_to(root) if path.resolve().is_relative_to(root) else None


def _require_successor(found: Path, backed_up: Path) -> None:
    """Refuse another node's folder, one that is older than the backup, and one that is still served."""
    for key in (backed_up / SERIES).rglob("*.key"):
        same = found / key.relative_to(backed_up)
        if not same.exists() or same.read_bytes() != key.read_bytes():
            raise BackupError(f"{found}: is not this market's hold node, or is older than the backup")
    if databases.ask(found / DATABASE, "PRAGMA quick_check") != [("ok",)]:
        raise BackupError(f"{found / DATABASE}: is damaged; delete it, and the node gets a new key")
    open_holds = f"SELECT purse, number FROM holds WHERE expires_at_s > {int(time.time())}"  # noqa: S608
    known = set(databases.ask(found / DATABASE, open_holds))
    if not known.issuperset(databases.ask(backed_up / DATABASE, open_holds)):
        raise BackupError(
            f"{found / DATABASE}: is older than the backup; delete it, and the node gets a new key"
        )
    node = HoldFolder(found)
    with suppress(HoldError, KeyFileError):  # it is silent, or its key has a passphrase
        certificate_of(node.settings.address, node.key().spki)
        raise BackupError(f"the hold node still runs at {node.settings.address}; stop it, then restore")
