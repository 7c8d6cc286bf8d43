"""Tell a file that a market has lost from one that it never had.

Without certain files a market would go on by defaults, and bill otherwise. So `inventory/` has an empty file
under the same name for each. An entry is made after its file and removed before it: no crash feigns a loss.
"""

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from identity import files

INVENTORY: Final = "inventory"

ACCOUNTS: Final = "accounts.db"
"""Its entry also stands for accounts in PostgreSQL, so `Town.require_accounts` asks the database."""

LISTED: Final = (
    ACCOUNTS,
    "tariffs/????-??-??.yaml",
    "tariffs/rounds.json",
    "tariffs/spot/????-??-??.*",
    "invoices/accounts.json",
    "invoices/terms.json",
    "invoices/restored.json",
    "invoices/last-run.json",
    "invoices/bank/waiting.json",
    "invoices/reminders/*.json",
    "identity/FORMAT",
    "identity/identity.db",
    "identity/identity.yaml",
    "identity/log.*",
    "identity/tls/tls.*",
    "identity/tls/tls-ca.pem",
    "private/*/FORMAT",
    "private/*/wallet/wallet.key",
    "private/*/wallet-*/wallet.key",
)
"""The files that get an entry, as patterns within a market's folder."""

FOLDERS: Final = frozenset(pattern.partition("/")[0] for pattern in LISTED)


def write(file: Path, content: bytes, *, mode: int) -> None:
    """Replace a file durably, and enter it if it is a market's."""
    files.replace(file, content, mode=mode)
    files.sync_folder(file.parent)
    enter(file)


def remove(file: Path) -> None:
    """Delete a file on purpose, if it is there."""
    strike(file)
    file.unlink(missing_ok=True)


def strike(path: Path) -> None:
    """Remove the entry of a file, or all entries of a folder, before it is deleted on purpose."""
    for entry in filter(None, map(_entry_of, [path, *entered(path, "**/*")])):
        if entry.is_file():
            entry.unlink(missing_ok=True)
            files.sync_folder(entry.parent)


def enter(file: Path) -> bool:
    """Enter a file that exists, if it is a market's; tell whether its entry is new."""
    if (entry := _entry_of(file)) is None or entry.exists():
        return False
    files.make_folder(entry.parent)
    entry.touch(mode=files.PRIVATE)
    return True


def take_stock(market: Path) -> None:
    """Enter the files that were written in another way, such as by an earlier release."""
    for file in (file for pattern in LISTED for file in market.glob(pattern) if file.suffix != ".new"):
        if enter(file) and not file.exists():  # another process has just removed it
            strike(file)


def entered(folder: Path, pattern: str) -> list[Path]:
    """Return the paths that a folder must have, by a glob pattern."""
    if (entries := _entry_of(folder)) is None:
        return []
    return [folder / each.relative_to(entries) for each in entries.glob(pattern)]


def lost(folder: Path) -> Iterator[tuple[Path, str]]:
    """Yield each file that a folder has lost, with a sentence that names the remedy."""
    for place, _, names in os.walk(entries) if (entries := _entry_of(folder)) else ():
        inner = folder / os.path.relpath(place, entries)
        for name in sorted(set(names).difference(next(os.walk(inner), ("", [], []))[2])):
            if loss := _loss(inner / name):
                yield inner / name, loss


def require(file: Path, error: Callable[[str], Exception]) -> None:
    """Raise `error` with a remedy if a file has an entry, and is missing."""
    if not file.exists() and (loss := _loss(file)):
        raise error(loss)


def _loss(file: Path) -> str:
    if (entry := _entry_of(file)) is None or not entry.exists() or file.exists():  # it may be new
        return ""
    return f"{file}: is lost; put it back from a backup, or delete {entry} to go on without it"


def _entry_of(path: Path) -> Path | None:
    """Return where a path's entry belongs; None outside a market, as for `wattloom bill invoices`."""
    for each in (path, *path.parents):
        if each.name in FOLDERS and (each.parent / "market.toml").exists():
            return each.parent / INVENTORY / path.relative_to(each.parent)
    return None
