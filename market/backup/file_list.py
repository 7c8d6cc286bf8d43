"""List the files of a market that a backup holds, and keep a copy of them up to date."""

import os
import re
import shutil
import stat
import time
from collections import Counter
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from identity import files
from identity.backups.recovery_code import KEY_FILE
from market.backup import databases
from market.billing.index import INDEX
from market.meter_files.tables.table import MAX_BYTES
from market.readings.inbox import UNFINISHED
from market.storage.folder import PAIRING, RESTORED_TO
from market.storage.last_backup import LAST_BACKUP
from market.storage.own_servers import HOLD_NODE

LEFT_OUT: Final = re.compile(
    rf"(run|health-[^/]*|ledger/data|meters/[^/]*\.counter|{re.escape(LAST_BACKUP)}|lost\+found)"
    rf"|{re.escape(INDEX)}|keys/{re.escape(KEY_FILE)}|{HOLD_NODE}/hold\.key(\.moving)?"
    rf"|{RESTORED_TO}|\.restor(ing|e-id)"
    r"|(?!readings/).*\.(lock|new|db-wal|db-shm|db-purge|db-journal|(db|toml)\.format-.*)"
)
"""Files that belong to a running process, or are copied in another way. The index of invoices is built anew.

A copy from before a migration is left out too: it may hold homes that were erased since. So are meters'
rollback counters, by whose absence a restored meter knows that its one-time keys may have been used. So is
the recovery code, because whoever opens one backup with another key must not get the key to all of them.
So is the key of the service's hold node, which must never sign with an older database.
"""

COUPLED: Final = re.compile(
    r"(keys|inventory|invoices|tariffs|readings|layouts)/.*|[^/]*\.(yaml|toml|png|jpe?g)|last-invoices\.json",
    re.DOTALL,
)
"""Files that must be consistent with the databases."""

OF_RESIDENTS: Final = re.compile(rf"keys/[^/]+/({re.escape(PAIRING)}|[^/]+\.der)")
"""Files that a resident can change at any rate through the portal.

They are copied last, and the backup does not wait for them to stop changing.
"""

BEING_WRITTEN_S: Final = 5
"""An empty key or invoice file younger than this is still being written, s."""

DEEPEST_INBOX: Final = 100
"""Levels of folders that are copied from the inbox; a thousand would exhaust Python's stack."""

LONGEST_INBOX_BYTES: Final = 1_000
"""Maximum length of a path that is copied from the inbox.

The path must still fit below the folder of a copy or a restore.
"""

OF_HOMES: Final = re.compile("readings/(homes/[^/]+|refused)/")
"""The folders that a home can fill. A backup copies at most the size limit of one meter file from each."""

MAX_HOME_ENTRIES: Final = 1_000
"""Maximum number of files and folders that are copied from one home's inbox."""


class FileStatus(NamedTuple):
    """What shows that a file has changed. Programs can set `modified_ns`, but not `changed_ns`."""

    inode: int
    size_bytes: int
    modified_ns: int
    changed_ns: int

    @classmethod
    def of(cls, status: os.stat_result) -> "FileStatus":
        """Return the fields of a result of `stat`."""
        return cls(status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)


Listing = dict[str, FileStatus | None]
"""The status of each file by its name within the market's folder; None for a folder."""


def list_files(
    root: Path,
    left_out: set[str],
    *,
    below: str = "",
    apart: Collection[Path] = (),
    skips: Callable[[str], object] = lambda _: False,
) -> Listing:
    """List the entries to copy, parents first. Symbolic links are followed, because keys may be elsewhere.

    Other parties write into the inbox. An entry there that cannot be read or exceeds a limit is added to
    `left_out`.

    Parameters
    ----------
    below : the only folder to list, such as `invoices/bank/`
    apart : SQLite databases that are copied in another way
    skips : tells by its name whether a file or a whole folder is not listed
    """
    found: Listing = {}
    entries = Counter[str]()
    used_bytes = Counter[str]()
    skipped = {f"{file}{log}" for file in apart for log in ("", "-wal", "-shm", "-purge")}

    def walk(folder: str, prefix: str, above: tuple[tuple[int, int], ...]) -> None:
        wanted = (entry for entry in os.scandir(folder) if not skips(prefix + entry.name))
        for entry in sorted(wanted, key=lambda each: each.name):
            name = prefix + entry.name
            if LEFT_OUT.fullmatch(name) or entry.path in skipped:
                continue
            own = match[0] if (match := OF_HOMES.match(name)) else ""
            entries[own] += 1
            if own.startswith("readings/homes/") and entries[own] > MAX_HOME_ENTRIES:
                left_out.add(f"{own}: all beyond its first {MAX_HOME_ENTRIES} entries")
                return
            if name.startswith("readings/") and (reason := _why_left_out(entry.path, name, used_bytes[own])):
                left_out.add(f"{name}: {reason}")
                continue
            with suppress(FileNotFoundError):  # it has gone meanwhile
                status = entry.stat()
                if stat.S_ISREG(status.st_mode):
                    found[name] = FileStatus.of(status)
                    used_bytes[own] += status.st_size if own else 0
                elif stat.S_ISDIR(status.st_mode) and (place := (status.st_dev, status.st_ino)) not in above:
                    found[name] = None
                    walk(entry.path, f"{name}/", (*above, place))

    walk(str(root.resolve() / below), below, ((root.stat().st_dev, root.stat().st_ino),))
    return found


def _why_left_out(path: str, name: str, used_bytes: int) -> str:
    if name.count("/") >= DEEPEST_INBOX or len(os.fsencode(name)) > LONGEST_INBOX_BYTES:
        return "lies too deep"
    try:
        if re.match("readings/homes/[^/]+/", name) and Path(path).is_symlink():
            return "is a home's link"  # a link could point anywhere, or lead to an endless tree of folders
        status = Path(path).stat()
    except OSError as fault:
        return "" if isinstance(fault, FileNotFoundError) else str(fault.strerror)
    is_folder = stat.S_ISDIR(status.st_mode)
    if not is_folder and used_bytes + status.st_size > MAX_BYTES:
        return "its folder holds too much" if used_bytes else "is larger than a meter file may be"
    return "" if os.access(path, os.R_OK | os.X_OK if is_folder else os.R_OK) else "Permission denied"


def bring_up_to_date(root: Path, copy: Path, listed: Listing, copied: Listing) -> None:
    """Copy changed files and remove deleted ones; `copied` is the listing of the copy."""
    for name in reversed([name for name in copied if listed.get(name, ()) != copied[name]]):
        if copied.pop(name) is None:
            shutil.rmtree(copy / name, ignore_errors=True)
        else:
            (copy / name).unlink(missing_ok=True)
    for name, status in listed.items():
        if name in copied:
            continue
        try:
            if status is None:
                (copy / name).mkdir(mode=0o700)
            elif name.endswith(".db") and not COUPLED.fullmatch(name):
                databases.copy_sqlite(root / name, copy / name)
            else:
                (copy / name).touch(mode=files.PRIVATE)
                shutil.copyfile(root / name, copy / name)
                os.utime(copy / name, ns=(status.modified_ns, status.modified_ns))
        except FileNotFoundError:  # the next listing lacks it
            (copy / name).unlink(missing_ok=True)
        else:
            copied[name] = status


def coupled(listing: Listing) -> Listing:
    """Return the entries that must not change during the copy.

    An upload or a home's file may keep growing, even after it is moved. So only the names of moved files are
    compared: a new name shows that a file was imported.
    """
    return {
        name: None if name.startswith(("readings/done/", "readings/refused/")) else status
        for name, status in listing.items()
        if COUPLED.fullmatch(name)
        and not name.startswith("readings/homes/")
        and not OF_RESIDENTS.fullmatch(name)
        and not (name.startswith("readings/") and name.endswith(UNFINISHED))
    }


def is_being_written(listing: Listing) -> bool:
    """Tell whether a key or an invoice file has been created but is still empty."""
    now_ns = time.time_ns()
    return any(
        status is not None
        and status.size_bytes == 0
        and abs(now_ns - status.modified_ns) < BEING_WRITTEN_S * 10**9
        for name, status in listing.items()
        if name.startswith(("keys/", "invoices/"))
    )


def size_of(listing: Listing) -> int:
    """Return the total size of the listed files, bytes."""
    return sum(status.size_bytes for status in listing.values() if status)
