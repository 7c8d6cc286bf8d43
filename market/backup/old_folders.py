"""Find the folders of a market that have survived on this machine, for what is newer than its backup."""

import os
from contextlib import suppress
from operator import itemgetter
from pathlib import Path
from typing import NamedTuple

from identity import files
from market.backup.tar_file import MarketDescription
from market.storage.folder import RESTORED_TO, SALT_KEY, SETTINGS, Town
from market.storage.last_backup import last_backup
from wattloom.errors import WattloomError


class OldFolders(NamedTuple):
    """The earlier folders of a market.

    Attributes
    ----------
    last : where it has run last, as far as is known; the folder may be gone, or may have lost its settings
    town : that folder, if it can be opened
    others : its further folders, which may be outdated copies
    """

    last: Path | None
    town: Town | None
    others: list[Path]


def find_old_folders(town: Town, facts: MarketDescription, target: Path) -> OldFolders:
    """Look where the backup was made, where earlier restores went, and beside these and the new folder."""
    salt = _salt_in(town.path)
    visited = [Path(facts.folder)]
    while (following := _restored_to(visited[-1])) not in visited and _is_market(following, salt):
        visited.append(following)
    nearby = list(visited)
    for parent in {Path.cwd(), *(each.absolute().parent for each in (*visited, target))}:
        with suppress(OSError):
            nearby += sorted(parent.iterdir())
    others = [each for each in nearby if _is_market(each, salt)]
    last = visited[-1]
    if _salt_in(last) not in (b"", salt):  # another market has taken its place
        return OldFolders(None, None, others)
    with suppress(WattloomError, OSError):
        return OldFolders(last, Town(last) if last in others else None, others)
    return OldFolders(last, None, others)


def find_renamed(old: OldFolders, facts: MarketDescription) -> Town | None:
    """Return the newest folder that knows the backup, if the last one is gone. It may be only a copy."""
    if old.town is not None:
        return None
    found = []
    for folder in old.others:
        with suppress(WattloomError, OSError):
            town = Town(folder)
            # In a folder from before the backup, newer accounts would look as if they had been removed.
            if (noted := last_backup(town)) and noted.made_at_s >= facts.made_at_s:
                found.append((max(file.stat().st_mtime for file in folder.iterdir()), town))
    return max(found, key=itemgetter(0))[1] if found else None


def note_restore(old: OldFolders, target: Path) -> None:
    """Tell the last folder where the market goes on, so that a further restore finds what is newer there."""
    if old.last is not None and old.last.resolve() != target.resolve():
        with suppress(OSError):  # a folder that is gone or read-only cannot give up its hold node either
            files.replace(old.last / RESTORED_TO, os.fsencode(target.resolve()), mode=files.PRIVATE)


def _restored_to(folder: Path) -> Path:
    with suppress(OSError):
        return Path(os.fsdecode((folder / RESTORED_TO).read_bytes()))
    return folder


def _is_market(folder: Path, salt: bytes) -> bool:
    """Tell whether a folder is of the same market. An unfinished restore has no settings yet."""
    return bool(salt) and _salt_in(folder) == salt and (folder / SETTINGS).exists()


def _salt_in(folder: Path) -> bytes:
    """Read the key that identifies a market. Opening the folder would migrate other people's markets."""
    with suppress(OSError):
        return (folder / "keys" / SALT_KEY).read_bytes()
    return b""
