"""The folder of a market's monthly parts: find a part to reuse, and delete those that no backup uses."""

import hashlib
import re
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Final, Literal

import msgspec

from identity import files
from market.backup import tar_file
from market.backup.tar_file import ArchivedFile, Part
from wattloom.file_locks import lock_file

PART_NAME: Final = re.compile(r"([a-z]+-\d{4}-\d\d-[0-9a-f]{16})-([0-9a-f]{16})\.tar\.gz(?:\.age)?")
"""Kind, month and fingerprint of the files, and then the start of the SHA-256 of the part itself."""

Tell = Callable[[str], None]


class _Uses(msgspec.Struct, frozen=True, kw_only=True):
    """The parts that one backup uses, and those of them whose invoices were found to be sound."""

    format: Literal[1] = 1
    parts: list[str]
    checked: list[str]


class PartStore:
    """The folder with a market's parts, and with an unencrypted list of the parts that each backup uses."""

    def __init__(self, backups: Path, market: str) -> None:
        self._backups = backups
        self.path = tar_file.parts_folder(backups, market)
        self._described: dict[Path, ArchivedFile] = {}

    @contextmanager
    def locked(self, *, create: bool = False) -> Iterator[None]:
        """Hold the lock that keeps `delete_unused` from deleting a part which a running backup reuses."""
        if create:
            files.make_folder(self.path)
        with lock_file(self.path / "parts.lock", wait=True) if self.path.is_dir() else nullcontext():
            yield

    def find(self, stem: str, warn: Tell) -> Part | None:
        """Return an undamaged part with this kind, month and fingerprint, if there is one."""
        damaged = []
        for file in sorted(self.path.glob(f"{stem}-*")):
            if part := self.whole_part(file):
                return part
            if PART_NAME.fullmatch(file.name):
                damaged.append(file)
        for file in damaged:
            warn(f"{file}: is damaged, and so are earlier backups that use it; its files are stored again")
        return None

    def whole_part(self, file: Path) -> Part | None:
        """Return the part in a file, if it has the hash that its name states. Each file is read only once."""
        if not (name := PART_NAME.fullmatch(file.name)) or not file.is_file():
            return None
        if file not in self._described:
            self._described[file] = tar_file.describe_file(file)
        found = self._described[file]
        return Part(file.name, found.size, found.sha256) if found.sha256.startswith(name[2]) else None

    def parts_of(self, backup: Path) -> list[Path] | None:
        """Return the parts that a backup uses; None if it has no list of them."""
        uses = _read_uses(self._list_of(backup))
        return None if uses is None else [self.path / name for name in uses.parts]

    def checked_parts(self) -> set[str]:
        """Return the parts in whose invoices an earlier backup has found no fault."""
        lists = filter(None, map(_read_uses, self.path.glob("used-by-*.json")))
        return {name for uses in lists for name in uses.checked}

    def note_use(self, backup: Path, parts: Iterable[Part], *, checked: Iterable[str]) -> None:
        """Record which parts a new backup uses, if any; do nothing if the market has no folder of parts."""
        if self.path.is_dir():
            uses = _Uses(parts=[part.name for part in parts], checked=sorted(checked))
            files.replace(self._list_of(backup), msgspec.json.encode(uses), mode=files.PRIVATE)
            files.sync_folder(self.path)

    def delete_unused(self, kept: Collection[Path], warn: Tell) -> None:
        """Delete the parts that no backup beside the folder uses, whatever that backup's name is.

        Nothing is deleted if one of the backups in `kept` has no list. It may be from before the first part,
        but its list may also be lost. The caller must hold the lock.
        """
        if not self.path.is_dir():
            return
        lists = {}
        for backup in filter(Path.is_file, self._backups.iterdir()):
            with suppress(PermissionError):  # it is another user's file
                lists[backup] = self._list_of(backup)
        used = set[str]()
        for backup, file in lists.items():
            if uses := _read_uses(file):
                used.update(uses.parts)
            elif backup in kept or file.exists():
                warn(f"no parts are deleted while {backup} is kept, because it has no list of its parts")
                return
        for file in self.path.iterdir():
            if PART_NAME.fullmatch(file.name) and file.name not in used:
                file.unlink()
        for file in set(self.path.glob("used-by-*.json")).difference(lists.values()):
            file.unlink()

    def _list_of(self, backup: Path) -> Path:
        """Return the file that lists a backup's parts. It is named by content, so a backup may be renamed."""
        with backup.open("rb") as content:
            start = content.read(tar_file.CHUNK_BYTES)
        return self.path / f"used-by-{hashlib.sha256(start).hexdigest()[:32]}.json"


def _read_uses(file: Path) -> _Uses | None:
    try:
        return msgspec.json.decode(file.read_bytes(), type=_Uses)
    except (FileNotFoundError, msgspec.DecodeError):
        return None
