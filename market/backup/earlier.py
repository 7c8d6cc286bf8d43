"""A market's earlier backups in a folder: which are its own, and which of them are still whole."""

import gzip
import io
import os
import tarfile
import zlib
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

from identity.backups import encryption
from identity.backups.encryption import NotDecrypted
from market.backup import tar_file
from market.backup.part_store import PartStore
from market.backup.tar_file import ENCRYPTED_SUFFIX, FORMAT_WITHOUT_PARTS, SUFFIX, MarketDescription
from wattloom.errors import WattloomError

UNREADABLE: Final = (NotDecrypted, EOFError, OSError, zlib.error, tarfile.TarError)


def name_end(facts: MarketDescription) -> str:
    """Return the end of a backup's automatic name. It identifies the market without the file's key."""
    return f"-{facts.market[:8]}{ENCRYPTED_SUFFIX}"


def own_backups(folder: Path, facts: MarketDescription) -> list[Path]:
    """Return a market's backups with automatic names, newest first. Those of 0.10.0 may be unencrypted."""
    timed = f"{facts.organisation}-????????T??????Z"
    own = list(folder.glob(timed + name_end(facts)))
    for file in folder.glob(timed + SUFFIX):
        with suppress(WattloomError, OSError):  # an unreadable file may not be our backup
            if tar_file.read_manifest(file).facts.market == facts.market:
                own.append(file)
    return sorted(own, reverse=True)


def lost_parts(backups: Sequence[Path], store: PartStore, keys: Sequence[str]) -> dict[Path, list[Path]]:
    """Return each missing part, with the backups that need it. A lost list counts as the parts' folder."""
    lost = defaultdict[Path, list[Path]](list)
    for backup in backups:
        with suppress(OSError):  # `is_whole` does not count a file that cannot be read
            if (parts := store.parts_of(backup)) is None and _has_parts(backup, keys):
                lost[store.path].append(backup)
            for part in parts or ():
                if not part.exists():
                    lost[part].append(backup)
    return lost


def is_whole(backup: Path, store: PartStore, keys: Sequence[str]) -> bool:
    """Tell whether a backup and all its parts are there, and have no damage. May raise `NoKeyFits`."""
    if not is_intact(backup, keys):
        return False
    if (parts := store.parts_of(backup)) is None:
        return not _has_parts(backup, keys)
    return all(map(store.whole_part, parts))


def can_check(backup: Path, keys: Sequence[str]) -> bool:
    """Tell whether a backup can be read, and is either unencrypted or encrypted to one of some keys."""
    try:
        return not encryption.is_encrypted(backup) or encryption.decrypted_start(backup, keys) is not None
    except OSError:
        return False


def is_intact(file: Path, keys: Sequence[str]) -> bool:
    """Read a backup's own file to its end, and tell whether its checksums hold.

    Raises `NoKeyFits` if the file is encrypted only to other keys. A damaged header can look the same.
    """
    try:
        with file.open("rb") as content, Path(os.devnull).open("wb") as nowhere:
            if encryption.is_encrypted(file):
                encryption.decrypt(content, nowhere, keys)
            elif file.name.endswith(ENCRYPTED_SUFFIX):
                return False
            else:
                with gzip.open(content) as stream:
                    while stream.read(tar_file.CHUNK_BYTES):
                        pass
    except UNREADABLE:
        return False
    return True


def _has_parts(backup: Path, keys: Sequence[str]) -> bool:
    """Tell by the first field of a backup's manifest whether it needs parts; false if it cannot be read."""
    with suppress(*UNREADABLE), backup.open("rb") as content:
        start: IO[bytes] = content
        if encryption.is_encrypted(backup):
            start = io.BytesIO(encryption.decrypted_start(backup, keys) or b"")
        with tarfile.open(fileobj=start, mode="r|gz") as packed:
            first = packed.next()
            manifest = None if first is None else packed.extractfile(first)
            one_file = b'{"format":%d,' % FORMAT_WITHOUT_PARTS
            return manifest is not None and manifest.read(len(one_file)) != one_file
    return False
