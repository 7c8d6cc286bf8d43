"""Format versions of stored data. Data in a newer format than this release knows is refused unchanged.

A folder states its format in the file `FORMAT`, a JSON file in the key `format`, and a plain SQLite file in
its header. What states none was written before formats were stated, and has format 1.
"""

import json
import os
import secrets
import sqlite3
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from wattloom.atomic_files import replacing
from wattloom.database_errors import driver_reason
from wattloom.errors import MachineFault, WattloomError
from wattloom.logs import log
from wattloom.messages import Message

FORMAT_FILE: Final = "FORMAT"


class FormatRefused(MachineFault):
    """Stored data has a format that this release cannot use; nothing of it was changed."""


def newer_format(what: object, found: object, known: object) -> FormatRefused:
    """Return the refusal of data that a later release has written."""
    return FormatRefused(
        Message(
            "%(what)s has format %(found)s, and this release of Wattloom knows formats up to %(known)s: "
            "install the release that wrote it, or a later one",
            what=what,
            found=found,
            known=known,
        )
    )


def read_stated(data: bytes, what: object, known: int) -> dict[str, Any]:
    """Return the JSON object in `data`, empty if there is none; raise `FormatRefused` if it is too new."""
    try:
        stated = json.loads(data)
    except (ValueError, RecursionError):
        return {}  # the caller's own parser reports the error
    if not isinstance(stated, dict):
        return {}
    if isinstance(found := stated.get("format"), int) and found > known:
        raise newer_format(what, found, known)
    return stated


@dataclass(frozen=True, slots=True)
class FolderFormat:
    """The format version of one kind of folder, which covers its layout, settings and plain files."""

    kind: str
    version: int = 1

    def write(self, folder: Path, **facts: str) -> None:
        """Write a folder's format file atomically, because a truncated file would make it unusable."""
        text = json.dumps({"kind": self.kind, "format": self.version, **facts})
        draft_name = f"{FORMAT_FILE}.{secrets.token_hex(4)}.new"  # two programs may write at once
        with replacing(folder / FORMAT_FILE, draft_name=draft_name) as file:
            file.write(f"{text}\n".encode())

    def require(self, folder: Path) -> dict[str, Any]:
        """Return the content of a folder's FORMAT file; raise `FormatRefused` if it is unusable."""
        path = folder / FORMAT_FILE
        if not path.is_file():
            return {}
        stated = read_stated(path.read_bytes(), f"the {self.kind} in {folder}", self.version)
        if not isinstance(stated.get("format"), int):
            raise FormatRefused(
                Message("%(path)s states no format: restore the file from a backup", path=path)
            )
        return stated


@dataclass(frozen=True, slots=True)
class SqliteFormat:
    """The tables of an SQLite file on a device that has no SQLAlchemy, such as a meter.

    Attributes
    ----------
    schema : statements that make the present tables, separated by semicolons
    steps : by format, the statements that lead to the next one
    unstated : returns the format of a file whose header states none
    """

    schema: str
    version: int = 1
    steps: Mapping[int, str] = field(default_factory=dict)
    unstated: Callable[[sqlite3.Connection], int] = lambda _: 1

    def open(self, path: Path) -> sqlite3.Connection:
        """Open a file in autocommit mode; an empty one gets the tables, an older one is migrated.

        Raises
        ------
        FormatRefused : it is newer, no database, or cannot be migrated; it is as it was
        """
        db = sqlite3.connect(path, isolation_level=None)
        try:
            if _stated(db) != self.version:
                self._migrate(db, path)
        except BaseException as error:
            db.close()  # which rolls back
            if isinstance(error, sqlite3.Error):
                problem = Message(
                    "%(file)s cannot be opened, and is unchanged: %(reason)s",
                    file=path,
                    reason=driver_reason(error),
                )
                raise FormatRefused(problem) from error
            raise
        return db

    def _migrate(self, db: sqlite3.Connection, path: Path) -> None:
        db.execute("BEGIN IMMEDIATE")
        is_empty = db.execute("SELECT 1 FROM sqlite_master").fetchone() is None
        found = self.version if is_empty else _stated(db) or self.unstated(db)
        if found > self.version:
            raise newer_format(path, found, self.version)
        copy = keep_copy(path, found) if found < self.version else None
        scripts = [self.schema] if is_empty else [self.steps[each] for each in range(found, self.version)]
        for statement in ";".join(scripts).split(";"):  # `executescript` would commit first
            db.execute(statement)
        db.execute(f"PRAGMA user_version = {self.version}")
        db.execute("COMMIT")
        if copy is not None:
            tell_migrated(path, found, self.version, copy)


def _stated(db: sqlite3.Connection) -> int:
    return int(db.execute("PRAGMA user_version").fetchone()[0])


def keep_copy(path: Path, found: object) -> Path:
    """Copy an SQLite file atomically to `NAME.format-N` before its migration, and return the copy."""
    copy = path.with_name(f"{path.name}.format-{found}")
    draft = path.with_name(f"{copy.name}.new")
    draft.unlink(missing_ok=True)
    draft.touch(mode=0o600)
    try:
        with closing(sqlite3.connect(path)) as source, closing(sqlite3.connect(draft)) as target:
            source.backup(target)
        draft.replace(copy)
    finally:
        draft.unlink(missing_ok=True)
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
    return copy


def tell_migrated(what: object, found: object, version: object, copy: object) -> None:
    """Log a migration, and where the copy is."""
    log.warning(
        "%s was migrated from format %s to %s; the old data is kept in %s", what, found, version, copy
    )


class NamedFileMissing(WattloomError):
    """A setting names a file or folder that is not there."""


def relative_to(folder: Path, path: Path) -> str:
    """Return `path` relative to a settings folder, so that both can be moved together."""
    return os.path.relpath(path.resolve(), folder.resolve())


def find_named(settings: Path, setting: str, named: str) -> Path:
    """Return the file or folder that a setting names, also if the settings' folder was moved or renamed.

    Raises
    ------
    NamedFileMissing : it is not found
    """
    folder = settings.parent.resolve()
    marker = folder / FORMAT_FILE
    made_in = json.loads(marker.read_bytes()).get("made_in", folder) if marker.is_file() else folder
    for start in (folder, Path(made_in)):  # moved together with it, or alone
        if (path := Path(os.path.normpath(start / named))).exists():
            return path
    if (moved := _moved_with(folder, Path(named))) is not None:
        log.warning("%s: %s: %s is gone, so %s is used; correct the setting", settings, setting, named, moved)
        return moved
    raise NamedFileMissing(
        f"{settings}: {setting}: {named} does not exist; write where it is now, relative to {folder}"
    )


def _moved_with(folder: Path, named: Path) -> Path | None:
    """Find a moved absolute path of format 1 by looking for its last parts in the two parent folders."""
    if not named.is_absolute():
        return None
    owner = folder.stat().st_uid
    for first in range(1, len(named.parts) - 1):
        for above in folder.parents[:2]:
            path = above.joinpath(*named.parts[first:])
            if path.exists() and path.stat().st_uid == owner:  # another user's could be a trap
                return path
    return None
