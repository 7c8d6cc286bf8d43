"""A backup's file: a gzipped tar whose first member lists all others with their sizes and SHA-256.

The hashes detect damage but not forgery, because whoever can write a backup can also write its manifest.
Encryption does not prevent forgery either, because the key that encrypts is public.
"""

import errno
import gzip
import hashlib
import io
import os
import shutil
import tarfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Final
from urllib.parse import quote, unquote_to_bytes

import msgspec

from identity import files
from market.backup.encryption import NotDecrypted, decrypt, is_encrypted
from wattloom.errors import WattloomError
from wattloom.formats import read_stated

MANIFEST: Final = "manifest.json"
FORMAT: Final = 1

TOWN: Final = "town/"
"""The path prefix of all archive members except the manifest, so that `tar` unpacks a single folder."""

MAX_MANIFEST_BYTES: Final = 256 * 2**20
"""Enough for more than a million files."""

CHUNK_BYTES: Final = 2**20


class BackupError(WattloomError):
    """A backup cannot be taken or restored as asked; nothing was changed."""


class BackupDamaged(BackupError):
    """A file is not a whole backup of a market."""

    exit_code = 1

    def __init__(self, file: Path, reason: object) -> None:
        super().__init__(f"{file}: is not a whole backup of a market ({reason}); use another one")


class ArchivedFile(msgspec.Struct, frozen=True):
    """Size in bytes and hexadecimal SHA-256 of one file."""

    size: int
    sha256: str


class MarketDescription(msgspec.Struct, frozen=True, kw_only=True):
    """The description of the market that a backup contains.

    Attributes
    ----------
    market : tells markets of the same name apart
    host, folder : where the market was
    genesis_hash : hexadecimal; empty if a market on a network has never run
    height : of its own ledger; on a network, the last block in its read model
    last_invoice : the highest number that was used; 0: none
    """

    organisation: str
    market: str
    made_at_s: int
    host: str
    folder: str
    is_solo: bool
    genesis_hash: str
    height: int
    homes: int
    last_invoice: int


class Manifest(msgspec.Struct, frozen=True, kw_only=True):
    """The list of a backup's files; names are relative to the town's folder."""

    format: int = FORMAT
    facts: MarketDescription
    folders: list[str]
    files: dict[str, ArchivedFile]


def pack(folder: Path, facts: MarketDescription, out: Path) -> None:
    """Pack a folder and its manifest into a new gzipped tar that only its owner can read, durably."""
    paths = {path.relative_to(folder).as_posix(): path for path in sorted(folder.rglob("*"))}
    folders = [_spelled(name) for name, path in paths.items() if path.is_dir()]
    members = {_spelled(name): _member(path) for name, path in paths.items() if path.is_file()}
    manifest = msgspec.json.encode(Manifest(facts=facts, folders=folders, files=members))
    if len(manifest) > MAX_MANIFEST_BYTES:  # no release can read a manifest of this size
        raise BackupError("the market has too many files for a backup; move old ones out of readings/")
    files.write_new(out, b"", mode=files.PRIVATE)
    with out.open("wb") as file:
        with tarfile.open(fileobj=file, mode="w:gz", compresslevel=1) as archive:
            _add(archive, MANIFEST, io.BytesIO(manifest), size=len(manifest), at_s=facts.made_at_s)
            for name, member in members.items():
                path = folder / _unspelled(name)
                with path.open("rb") as content:
                    _add(archive, TOWN + name, content, size=member.size, at_s=path.stat().st_mtime)
        file.flush()
        os.fsync(file.fileno())


def read_manifest(file: Path, *, key: Path | None = None) -> Manifest:
    """Return a backup's manifest. May raise `BackupDamaged`, `BackupKeyError` or `FormatRefused`."""
    with _opened(file, key, None) as (_, archive):
        return _manifest(archive, file)


def unpack(file: Path, folder: Path, *, key: Path | None = None) -> Manifest:
    """Unpack a backup into an empty folder, readable only by its owner, and verify all checksums.

    `key` is the file with the private key of an encrypted one.

    Raises
    ------
    BackupDamaged, FormatRefused, BackupError, BackupKeyError : the folder may hold a part of it
    """
    with _opened(file, key, folder) as (stream, archive):
        manifest = _manifest(archive, file)  # (1) it lists what must follow
        require_room(folder, sum(each.size for each in manifest.files.values()))
        for name in sorted(manifest.folders):
            (folder / _unspelled(name)).mkdir(mode=0o700)
        awaited = dict(manifest.files)
        while (found := archive.next()) is not None:
            name = found.name.removeprefix(TOWN)
            member = awaited.pop(name, None)  # (2) nothing else, and nothing twice
            content = archive.extractfile(found) if found.isfile() else None
            if member is None or content is None or found.size != member.size:
                raise BackupDamaged(file, f"{name[:200]!r} is not as its manifest says")
            if _write(content, folder / _unspelled(name), at_s=found.mtime) != member.sha256:  # (3) unchanged
                raise BackupDamaged(file, f"{name[:200]!r} has another SHA-256 than its manifest says")
        if awaited:  # (4) and all of it
            raise BackupDamaged(file, f"it lacks {min(awaited)[:200]!r}")
        while stream.read(CHUNK_BYTES):  # (5) gzip's checksum, at the end, covers the manifest too
            pass
    return manifest


def require_room(folder: Path, needed_bytes: int) -> None:
    """Raise `BackupError` unless a folder's disk has `needed_bytes` free: a full disk could stop a market."""
    free_bytes = shutil.disk_usage(folder).free
    if free_bytes < needed_bytes:
        raise BackupError(
            f"{folder}: its disk has {free_bytes // 2**20} MiB free, and {needed_bytes // 2**20 + 1} MiB "
            "are needed; make room, or choose another place"
        )


@contextmanager
def _opened(
    file: Path, key: Path | None, room: Path | None
) -> Iterator[tuple[gzip.GzipFile, tarfile.TarFile]]:
    """Open a backup; if it is encrypted, decrypt it to a temporary file in `room`, or else in TMPDIR."""
    if file.is_dir():
        newest = max([*file.glob("*.tar.gz"), *file.glob("*.tar.gz.age")], default=None)
        raise BackupError(f"{file}: is a folder; name one backup{f', such as {newest}' if newest else ''}")
    try:
        with ExitStack() as stack:
            packed: Path | IO[bytes] = file
            if is_encrypted(file):
                packed = plain = stack.enter_context(TemporaryFile(dir=room))
                decrypt(file, plain, key)
                plain.seek(0)
            with gzip.open(packed) as stream, tarfile.open(fileobj=stream, mode="r|") as archive:
                yield stream, archive
    except NotDecrypted as error:
        raise BackupDamaged(file, f"it cannot be decrypted: {error}") from error
    except EOFError as error:
        raise BackupDamaged(file, "it is cut off") from error
    except (tarfile.TarError, gzip.BadGzipFile, zlib.error, msgspec.MsgspecError, UnicodeError) as error:
        raise BackupDamaged(file, error) from error
    except OSError as error:
        if error.errno not in {errno.EEXIST, errno.ENOENT, errno.ENOTDIR} or not file.exists():
            raise
        raise BackupDamaged(file, "its files and folders do not fit together") from error


def _manifest(archive: tarfile.TarFile, file: Path) -> Manifest:
    first = archive.next()
    is_manifest = first is not None and first.name == MANIFEST and first.size <= MAX_MANIFEST_BYTES
    content = archive.extractfile(first) if first is not None and is_manifest and first.isfile() else None
    if content is None:
        raise BackupDamaged(file, f"it does not begin with a {MANIFEST}")
    data = content.read()
    read_stated(data, f"the backup {file}", FORMAT)
    manifest = msgspec.json.decode(data, type=Manifest)
    for name in map(_unspelled, (*manifest.folders, *manifest.files)):
        if "\0" in name or {"", ".", ".."} & set(name.split("/")):
            raise BackupDamaged(file, f"{name[:200]!r} is outside the market's folder")
    return manifest


def _spelled(name: str) -> str:
    """Escape a file name for JSON: meter files come with names in any encoding."""
    return quote(os.fsencode(name), safe="/ ")


def _unspelled(name: str) -> str:
    return os.fsdecode(unquote_to_bytes(name))


def _member(path: Path) -> ArchivedFile:
    with path.open("rb") as content:
        return ArchivedFile(path.stat().st_size, hashlib.file_digest(content, "sha256").hexdigest())


def _add(archive: tarfile.TarFile, name: str, content: IO[bytes], *, size: int, at_s: float) -> None:
    member = tarfile.TarInfo(name)
    member.size, member.mode, member.mtime = size, files.PRIVATE, at_s
    archive.addfile(member, content)


def _write(content: IO[bytes], path: Path, *, at_s: float) -> str:
    """Write a new file and return its SHA-256. Keep its mtime, because the inbox is read oldest first."""
    digest = hashlib.sha256()
    mode = files.PUBLIC if path.suffix == ".pem" else files.PRIVATE
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        while chunk := content.read(CHUNK_BYTES):
            digest.update(chunk)
            file.write(chunk)
    with suppress(OverflowError, ValueError):  # damage, which the checksum at the end shows
        os.utime(path, (at_s, at_s))
    return digest.hexdigest()
