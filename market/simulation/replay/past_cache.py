"""The cache of replayed pasts, from which a later start of the demo copies its market.

An entry is one ZIP file in the user's cache. It is renamed into place when it is complete, it never changes,
and each member has a checksum. Demos that start at the same time therefore need no lock.
"""

import hashlib
import os
import platform
import shlex
import shutil
import sqlite3
import stat
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Final
from zipfile import ZIP_DEFLATED, ZipFile

import msgspec

from identity import files
from market import inventory
from market.holds.folder import HoldFolder
from market.negotiation.routing import Backbone
from market.storage.folder import Town
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.ports import is_free
from wattloom.processes import cache_folder
from wattloom.terminal import tell, warn

PACKAGES: Final = ("chaincode", "identity", "loadtest", "market", "network", "wattloom")
SOURCES: Final = Path(__file__).parents[3]

MAX_AGE_S: Final = 30 * DAY_S
"""An older past is replayed again, long before its TLS certificates expire, s."""

MAX_ENTRIES: Final = 4

MANIFEST: Final = "manifest.json"

LEFT_OUT: Final = ("*-wal", "*-shm", "*.db-journal", "run/*", inventory.ACCOUNTS)
"""SQLite's working files, the heartbeats, and the portal's accounts, which hold the visitors' sessions."""


class CacheUnusable(WattloomError):
    """The cache's folder is not private to this user."""


class _Manifest(msgspec.Struct, frozen=True):
    """What a past needs in order to run again.

    Attributes
    ----------
    saved_s : when it was saved, by the machine's clock
    packages : the names and versions of the installed packages; installing further ones changes no past
    ports : of its hold node and its backbone; the hold node's is on the ledger, so it cannot be changed
    """

    saved_s: int
    packages: set[str]
    ports: list[int]


class PastCache:
    """The cached past of a demo with these options, sources and Python version.

    A fault of the cache never stops a demo. It is reported, and the demo replays its past as usual.
    """

    def __init__(self, options: Mapping[str, object]) -> None:
        self._options = options
        self._key = _key_of(options)
        self._folder = _private_folder()
        self._file = self._folder / f"{self._key}.zip"

    @classmethod
    def open(cls, options: Mapping[str, object]) -> "PastCache | None":
        """Return the cache for a demo's options; warn and return None if its folder cannot be used."""
        try:
            return cls(options)
        except (OSError, CacheUnusable) as error:
            warn(f"the demo's past is not cached: {error}")
            return None

    def load(self, to: Path) -> bool:
        """Copy the past into the new folder `to`; return False, and create nothing, if there is none."""
        if not self._file.exists():
            return False
        try:
            with ZipFile(self._file) as archive, tempfile.TemporaryDirectory(dir=to.parent) as scratch:
                manifest = msgspec.json.decode(archive.read(MANIFEST), type=_Manifest)
                if obstacle := _obstacle(manifest):
                    tell(f"the cached past is not used, because {obstacle}")
                    return False
                _extract(archive, Path(scratch, to.name))
                Path(scratch, to.name).rename(to)
        except Exception as error:  # noqa: BLE001 - a damaged ZIP file raises errors of many kinds
            warn(f"the cached past is not used, because {self._file} cannot be copied: {error}")
            self.discard()
            return False
        with suppress(OSError):
            os.utime(self._file)  # the entries that were used last are kept
        return True

    def save(self, folder: Path, town: Town, *, is_untouched: Callable[[], bool]) -> None:
        """Save `folder`, which holds `town` and its homes' data, and remove old entries.

        The market must be stopped, but its portal may run. Nothing is saved unless `is_untouched` still
        returns true after the files have been read.
        """
        manifest = _Manifest(int(time.time()), _installed_packages(), _ports_of(town))
        try:
            with tempfile.TemporaryDirectory(dir=self._folder, prefix="draft-") as drafts:
                draft = Path(drafts, self._file.name)
                with ZipFile(draft, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
                    archive.writestr(MANIFEST, msgspec.json.encode(manifest))
                    _add_folder(archive, folder)
                draft.chmod(files.PRIVATE)
                # The sources may have been edited while the past was replayed.
                if is_untouched() and _key_of(self._options) == self._key:
                    draft.replace(self._file)
            _remove_old_entries(self._folder)
        except (OSError, sqlite3.Error) as error:
            warn(f"the demo's past is not cached: {error}")

    def discard(self) -> None:
        """Remove this past from the cache, so that the next start replays it."""
        with suppress(OSError):
            self._file.unlink()


def _key_of(options: Mapping[str, object]) -> str:
    """Return a hash of the options, the Python version, and every file of Wattloom's packages."""
    digest = hashlib.sha256(repr((sorted(options.items()), sys.version, platform.machine())).encode())
    for file in sorted(_source_files()):
        digest.update(os.fsencode(file.relative_to(SOURCES)))
        digest.update(hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()[:32]


def _source_files() -> Iterator[Path]:
    for package in PACKAGES:
        for folder, subfolders, names in os.walk(SOURCES / package):
            subfolders[:] = [name for name in subfolders if name != "__pycache__"]
            yield from (Path(folder, name) for name in names if not name.startswith("."))


def _installed_packages() -> set[str]:
    """Return the names of the packages' metadata folders, such as numpy-2.3.1.dist-info."""
    return {found.name for entry in sys.path for found in Path(entry).glob("*-*.*-info")}


def _private_folder() -> Path:
    """Create the cache's folder. Raise `CacheUnusable` if others could read or replace the keys in it."""
    folder = cache_folder() / "demo"
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    status = folder.stat()
    if status.st_uid != os.geteuid():
        raise CacheUnusable(f"{folder} belongs to another user; remove it, or set XDG_CACHE_HOME")
    if stat.S_IMODE(status.st_mode) != 0o700:
        raise CacheUnusable(f"{folder} must have mode 700; run: chmod 700 {shlex.quote(str(folder))}")
    return folder


def _ports_of(town: Town) -> list[int]:
    trading = town.settings.trading
    hold_node = HoldFolder(town.path / trading.hold_node).settings.address
    backbone = Backbone.load(town.path / trading.backbone).addresses.values()
    return [int(address.rpartition(":")[2]) for address in (hold_node, *backbone)]


def _obstacle(manifest: _Manifest) -> str:
    """Return why a past cannot run here and now, or "" if it can."""
    if not 0 <= time.time() - manifest.saved_s < MAX_AGE_S:
        return f"it was not made within the last {MAX_AGE_S // DAY_S} days"
    if not manifest.packages <= _installed_packages():
        return "the installed packages have changed"
    taken = [port for port in manifest.ports if not is_free(port)]
    return f"its port {taken[0]} is in use" if taken else ""


def _add_folder(archive: ZipFile, folder: Path) -> None:
    for path in sorted(folder.rglob("*")):
        name = path.relative_to(folder)
        if any(name.match(pattern) for pattern in LEFT_OUT):
            continue
        # SQLite reads its own files, because the portal has some of them open. It cannot read an empty one.
        if path.suffix == ".db" and path.stat().st_size:
            with closing(sqlite3.connect(path)) as database:
                archive.writestr(str(name), database.serialize())
        else:
            archive.write(path, name)


def _extract(archive: ZipFile, to: Path) -> None:
    """Extract a past, and make all its files private, because ZIP files do not restore modes."""
    archive.extractall(to, [name for name in archive.namelist() if name != MANIFEST])
    for path in [to, *to.rglob("*")]:
        path.chmod(0o700 if path.is_dir() else files.PRIVATE)


def _remove_old_entries(folder: Path) -> None:
    """Keep the entries that were used last. Remove the others, and the drafts of demos that were killed."""
    with suppress(FileNotFoundError):  # another demo is tidying up too
        entries = sorted(folder.glob("*.zip"), key=lambda entry: entry.stat().st_mtime, reverse=True)
        for entry in entries[MAX_ENTRIES:]:
            entry.unlink()
        for draft in folder.glob("draft-*"):
            if time.time() - draft.stat().st_mtime > DAY_S:
                shutil.rmtree(draft)
