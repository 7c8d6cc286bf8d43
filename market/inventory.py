"""Distinguish a file that a market has lost from a file that it never had.

If certain files were missing, a market would continue with defaults and bill differently. The folder
`inventory/` therefore holds an entry for each such file: an empty file of the same name. An entry is created
after its file and removed before it, so a crash cannot make a file appear lost.
"""

import glob
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from identity import files
from wattloom.messages import Message

INVENTORY: Final = "inventory"

ACCOUNTS: Final = "accounts.db"
"""The portal's accounts. The inventory entry also stands for accounts in PostgreSQL, so
`Town.require_accounts` checks the database instead of the file.
"""

LISTED: Final = (
    ACCOUNTS,
    "tariffs/????-??-??.yaml",
    "tariffs/admissions.json",
    "tariffs/corrections.json",
    "tariffs/example.json",
    "tariffs/rounds.json",
    "tariffs/spot/????-??-??.*",
    "invoices/accounts.json",
    "invoices/terms.json",
    "invoices/payouts.json",
    "invoices/restored.json",
    "invoices/last-run.json",
    "invoices/late-corrections.json",
    "invoices/decisions.json",
    "invoices/bank/waiting.json",
    "invoices/reminders/*.json",
    "identity/FORMAT",
    "identity/identity.db",
    "identity/identity.yaml",
    "identity/log.*",
    "identity/tls/tls.*",
    "identity/tls/tls-ca.pem",
    "ledger/moved-to-*.json",
    "servers/hold-node/hold.yaml",
    "private/*/FORMAT",
    "private/*/wallet/wallet.key",
    "private/*/wallet-*/wallet.key",
)
"""The files that get an entry, as patterns within a market's folder."""

FOLDERS: Final = frozenset(pattern.partition("/")[0] for pattern in LISTED)


def write(file: Path, content: bytes, *, mode: int) -> None:
    """Replace a file durably, and add it to the inventory if it belongs to a market."""
    files.replace(file, content, mode=mode)
    files.sync_folder(file.parent)
    enter(file)


def remove(file: Path) -> None:
    """Delete a file, if it exists, and its inventory entry, so that it is not reported as lost."""
    strike(file)
    file.unlink(missing_ok=True)


def strike(path: Path) -> None:
    """Remove a file, or all files of a folder, from the inventory. Call this before deleting them."""
    for entry in filter(None, map(_entry_of, [path, *entered(path, "**/*")])):
        if entry.is_file():
            entry.unlink(missing_ok=True)
            files.sync_folder(entry.parent)


def enter(file: Path) -> bool:
    """Add an existing file to the inventory if it belongs to a market; return whether the entry is new."""
    if (entry := _entry_of(file)) is None or entry.exists():
        return False
    files.make_folder(entry.parent)
    entry.touch(mode=files.PRIVATE)
    return True


def update_inventory(market: Path) -> None:
    """Add the files that were not written through this module, such as those of an earlier release."""
    for pattern in LISTED:
        stored, known = (_names(folder, pattern) for folder in (market, market / INVENTORY))
        for file in (market / name for name in stored - known if not name.endswith(".new")):
            if enter(file) and not file.exists():  # another process has just removed it
                strike(file)


def _names(folder: Path, pattern: str) -> set[str]:
    # Paths are slow, and a market with spot prices has a file for each day.
    return set(glob.glob(pattern, root_dir=folder, include_hidden=True))  # noqa: PTH207


def entered(folder: Path, pattern: str) -> list[Path]:
    """Return the paths in a folder that are listed in the inventory and match a glob pattern."""
    if (entries := _entry_of(folder)) is None:
        return []
    return [folder / each.relative_to(entries) for each in entries.glob(pattern)]


def lost(folder: Path) -> Iterator[tuple[Path, Message]]:
    """Yield each file that a folder has lost, with a sentence that names the remedy."""
    for place, _, names in os.walk(entries) if (entries := _entry_of(folder)) else ():
        inner = folder / os.path.relpath(place, entries)
        for name in sorted(set(names).difference(next(os.walk(inner), ("", [], []))[2])):
            if loss := _loss(inner / name):
                yield inner / name, loss


def require(file: Path, error: Callable[[Message], Exception]) -> None:
    """Raise `error`, with a message that names the remedy, if a file in the inventory is missing."""
    if not file.exists() and (loss := _loss(file)):
        raise error(loss)


def _loss(file: Path) -> Message | None:
    # Check the file again, because it may have just been created.
    if (entry := _entry_of(file)) is None or not entry.exists() or file.exists():
        return None
    return Message(
        "%(file)s: is lost; put it back from a backup, or delete %(entry)s to go on without it",
        file=file,
        entry=entry,
    )


def _entry_of(path: Path) -> Path | None:
    """Return the path of a file's inventory entry, or None if the file is not in a market's folder."""
    for folder in (path, *path.parents):
        if folder.name in FOLDERS and (folder.parent / "market.toml").exists():
            return folder.parent / INVENTORY / path.relative_to(folder.parent)
    return None
