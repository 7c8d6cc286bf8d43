"""A backup's file: an encrypted, gzipped tar whose first member lists all others with their SHA-256.

The monthly parts of a backup have the same form, and its manifest lists them with their hashes. Releases up
to 0.10.0 also wrote both without encryption.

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
import time
import zlib
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Final, TypeVar
from urllib.parse import quote, unquote_to_bytes

import msgspec

from identity import files
from identity.backups.encryption import (
    BackupKeyError,
    NoKeyFits,
    NotDecrypted,
    decrypt,
    encrypt,
    is_encrypted,
)
from identity.backups.recovery_code import with_sealed_keys
from market.backup.encryption import keys_near
from wattloom.formats import read_stated
from wattloom.messages import TranslatedError

MANIFEST: Final = "manifest.json"
FORMAT: Final = 2
FORMAT_WITHOUT_PARTS: Final = 1
"""The format of a backup in one file."""

SUFFIX, ENCRYPTED_SUFFIX = ".tar.gz", ".tar.gz.age"

TOWN: Final = "town/"
"""The path prefix of all archive members except the manifest, so that `tar` unpacks a single folder."""

MAX_MANIFEST_BYTES: Final = 256 * 2**20
"""Enough for more than a million files."""

CHUNK_BYTES: Final = 2**20


class BackupError(TranslatedError):
    """A backup cannot be taken or restored as asked; nothing was changed."""


class BackupDamaged(BackupError):
    """A file is not a whole backup of a market."""

    exit_code = 1

    def __init__(self, file: Path, reason: object, remedy: str = "use another one") -> None:
        super().__init__(f"{file}: is not a whole backup of a market ({reason}); {remedy}")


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


class Part(msgspec.Struct, frozen=True):
    """A monthly part: its file's name in the folder of parts, with that file's size in bytes and SHA-256."""

    name: str
    size: int
    sha256: str

    def is_whole(self, folder: Path) -> bool:
        """Tell whether a folder of parts has this part, undamaged."""
        file = folder / self.name
        return file.is_file() and describe_file(file) == ArchivedFile(self.size, self.sha256)


class Contents(msgspec.Struct, frozen=True, kw_only=True):
    """The list of an archive's files, and the manifest of a part; names are relative to the town's folder."""

    format: int = FORMAT
    folders: list[str]
    files: dict[str, ArchivedFile]

    @staticmethod
    def of_folder(folder: Path) -> "Contents":
        """List the files of a folder with their hashes."""
        paths = {path.relative_to(folder).as_posix(): path for path in sorted(folder.rglob("*"))}
        folders = [_spelled(name) for name, path in paths.items() if path.is_dir()]
        members = {_spelled(name): describe_file(path) for name, path in paths.items() if path.is_file()}
        return Contents(folders=folders, files=members)


class Manifest(Contents, frozen=True, kw_only=True):
    """The list of a backup's files, and of the monthly parts that have its other files."""

    facts: MarketDescription
    parts: list[Part] | msgspec.UnsetType = msgspec.UNSET

    @classmethod
    def of(cls, folder: Path, facts: MarketDescription, parts: list[Part]) -> "Manifest":
        """Return the manifest of a market's copy."""
        contents = Contents.of_folder(folder)
        return cls(
            format=FORMAT if parts else FORMAT_WITHOUT_PARTS,
            folders=contents.folders,
            files=contents.files,
            facts=facts,
            parts=parts or msgspec.UNSET,
        )


ContentsT = TypeVar("ContentsT", bound=Contents)


def parts_folder(beside: Path, market: str) -> Path:
    """Return the folder with the monthly parts of a market whose backups are in the folder `beside`."""
    return beside / f"parts-{market[:8]}"


def pack(folder: Path, manifest: Contents, out: Path, *, encrypt_to: Sequence[str]) -> None:
    """Pack a folder and its manifest into a new encrypted file, durably.

    The archive is first packed into a file without a name, beside `folder`.
    """
    listed = msgspec.json.encode(manifest)
    if len(listed) > MAX_MANIFEST_BYTES:  # no release can read a manifest of this size
        raise BackupError("the market has too many files for a backup; move your own files out of its folder")
    with TemporaryFile(dir=folder.parent) as plain:
        with tarfile.open(fileobj=plain, mode="w:gz", compresslevel=1) as archive:
            _add(archive, MANIFEST, io.BytesIO(listed), size=len(listed), at_s=int(time.time()))
            for name, member in manifest.files.items():
                path = folder / _unspelled(name)
                with path.open("rb") as content:
                    _add(archive, TOWN + name, content, size=member.size, at_s=path.stat().st_mtime)
        require_room(out.parent, plain.tell())
        plain.seek(0)
        with _new_file(out) as file:
            encrypt(plain, file, encrypt_to)


def listed_bytes(name: str) -> int:
    """Return at most how much room a file takes in a manifest."""
    return len(_spelled(name)) + len('"":{"size":9999999999,"sha256":""},') + 64


def read_manifest(file: Path, *, keys: Sequence[str] = ()) -> Manifest:
    """Return a backup's manifest. May raise `BackupDamaged`, `BackupKeyError` or `FormatRefused`."""
    with _opened(file, _keys_for(file, keys), None) as (_, archive):
        return _manifest(archive, file, Manifest)


def unpack(file: Path, folder: Path, *, keys: Sequence[str] = ()) -> Manifest:
    """Unpack a backup and its parts into an empty folder, readable only by its owner; verify all checksums.

    Without private `keys`, those of `keys_near` are tried.

    Raises
    ------
    BackupDamaged, FormatRefused, BackupError, BackupKeyError : the folder may hold some of the files
    """
    keys = _keys_for(file, keys)
    with _opened(file, keys, folder) as (stream, archive):
        manifest = _manifest(archive, file, Manifest)
        parts = _require_parts(file, manifest)
        _extract(stream, archive, manifest, file, folder)
    for part in parts:
        with _opened(part, keys, folder) as (stream, archive):
            _extract(stream, archive, _manifest(archive, part, Contents), part, folder)
    return manifest


def _keys_for(file: Path, given: Sequence[str]) -> list[str]:
    return with_sealed_keys(file.resolve().parent, given or keys_near(file))


def _require_parts(file: Path, manifest: Manifest) -> list[Path]:
    """Return the files of a backup's parts; raise `BackupDamaged`, which names each one that is not whole."""
    if not manifest.parts:
        return []
    # A link such as `latest.tar.gz` may lie in another folder than the backup and its parts.
    folder = parts_folder(file.resolve().parent if file.is_symlink() else file.parent, manifest.facts.market)
    if any("/" in part.name for part in manifest.parts) or "/" in manifest.facts.market:
        raise BackupDamaged(file, "it names a part outside its folder of parts")
    remedy = "copy the parts from another place that has this backup, or use another one"
    if not folder.is_dir():
        raise BackupDamaged(file, f"{folder}, the folder of its monthly parts, is missing", remedy)
    faults = [
        f"the part {folder / part.name} is {'damaged' if (folder / part.name).exists() else 'missing'}"
        for part in manifest.parts
        if not part.is_whole(folder)
    ]
    if faults:
        raise BackupDamaged(file, "; ".join(faults), remedy)
    return [folder / part.name for part in manifest.parts]


def _extract(
    stream: gzip.GzipFile, archive: tarfile.TarFile, manifest: Contents, file: Path, folder: Path
) -> None:
    """Write the members that follow an archive's manifest into a folder."""
    require_room(folder, sum(each.size for each in manifest.files.values()))
    for name in sorted(manifest.folders):
        (folder / _unspelled(name)).mkdir(mode=0o700, exist_ok=True)  # parts share folders
    awaited = dict(manifest.files)  # (1) the manifest lists what must follow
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


def require_room(folder: Path, needed_bytes: int) -> None:
    """Raise `BackupError` unless a folder's disk has `needed_bytes` free: a full disk could stop a market."""
    free_bytes = shutil.disk_usage(folder).free
    if free_bytes < needed_bytes:
        raise BackupError(
            "%(folder)s: its disk has %(free)s MiB free, and %(needed)s MiB are needed; make room, or "
            "choose another place",
            folder=folder,
            free=free_bytes // 2**20,
            needed=needed_bytes // 2**20 + 1,
        )


@contextmanager
def _opened(
    file: Path, keys: Sequence[str], room: Path | None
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
                decrypt(stack.enter_context(file.open("rb")), plain, keys)
                plain.seek(0)
            with gzip.open(packed) as stream, tarfile.open(fileobj=stream, mode="r|") as archive:
                yield stream, archive
    except NoKeyFits as error:
        raise BackupKeyError(f"{file}: is encrypted to another key; give its recovery code") from error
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


def _manifest(archive: tarfile.TarFile, file: Path, kind: type[ContentsT]) -> ContentsT:
    first = archive.next()
    is_manifest = first is not None and first.name == MANIFEST and first.size <= MAX_MANIFEST_BYTES
    content = archive.extractfile(first) if first is not None and is_manifest and first.isfile() else None
    if content is None:
        raise BackupDamaged(file, f"it does not begin with a {MANIFEST}")
    data = content.read()
    stated = read_stated(data, f"the backup {file}", FORMAT)
    if kind is Manifest and stated.keys() == set(Contents.__struct_fields__):
        raise BackupDamaged(file, "it is one monthly part", "name a backup beside the folder of parts")
    manifest = msgspec.json.decode(data, type=kind)
    for name in map(_unspelled, (*manifest.folders, *manifest.files)):
        if "\0" in name or {"", ".", ".."} & set(name.split("/")):
            raise BackupDamaged(file, f"{name[:200]!r} is outside the market's folder")
    return manifest


def _spelled(name: str) -> str:
    """Escape a file name for JSON: meter files come with names in any encoding."""
    return quote(os.fsencode(name), safe="/ ")


def _unspelled(name: str) -> str:
    return os.fsdecode(unquote_to_bytes(name))


@contextmanager
def _new_file(path: Path) -> Iterator[IO[bytes]]:
    files.write_new(path, b"", mode=files.PRIVATE)
    with path.open("wb") as file:
        yield file
        file.flush()
        os.fsync(file.fileno())


def describe_file(path: Path) -> ArchivedFile:
    """Return a file's size and SHA-256."""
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
