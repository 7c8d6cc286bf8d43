"""The note of the bank files that a person has handed to the bank.

A file is noted with its hash, so one that is written again waits again. If the note is lost, the files that
no statement has shown are only asked for once more.
"""

import hashlib
from collections.abc import Iterable
from functools import lru_cache
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market.billing.index import stamp_of
from market.billing.invoicing.numbering import BANK

HANDED_IN: Final = "handed-in.json"


def was_handed_in(folder: Path, name: str) -> bool:
    """Tell whether a bank file was handed in as it is now."""
    noted = _read(folder)
    return name in noted and noted[name] == _hash(folder, name)


def note_handed_in(folder: Path, names: Iterable[str]) -> None:
    """Note that the bank has got some files; the caller holds the lock `writing`."""
    noted = _read(folder) | {name: _hash(folder, name) for name in names}
    files.replace(folder / BANK / HANDED_IN, msgspec.json.encode(noted), mode=files.PRIVATE)


def _read(folder: Path) -> dict[str, str]:
    try:
        return msgspec.json.decode((folder / BANK / HANDED_IN).read_bytes(), type=dict[str, str])
    except (FileNotFoundError, msgspec.DecodeError):
        return {}


def _hash(folder: Path, name: str) -> str:
    file = folder / BANK / name
    return _hash_of(file, stamp_of(file))


@lru_cache(maxsize=32)  # pages ask until a statement shows the file
def _hash_of(file: Path, _stamp: str) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()
