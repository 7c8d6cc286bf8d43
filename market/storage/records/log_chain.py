"""The hashes that chain the entries of the change log.

An entry's hash must survive the erasure of its personal data. So each row keeps the entry twice: whole,
and as an erasure would leave it. The chain covers the erased form, and a salted hash of the whole one. An
erasure deletes the whole entry and the salt, after which that hash says nothing about the texts.
"""

import hashlib
import secrets
from typing import Final, NamedTuple

BEFORE_FIRST: Final = bytes(32)
"""Stands for the hash of the entry before the first."""
SALT_BYTES: Final = 16


class Seal(NamedTuple):
    """The columns that tie an entry into the chain; `salt` is None once the entry is erased."""

    erased_entry: bytes
    salt: bytes | None
    entry_digest: bytes
    digest: bytes


def seal(previous: bytes, entry: bytes, erased_entry: bytes) -> Seal:
    """Return the seal of an encoded entry that follows the one with the hash `previous`."""
    salt = secrets.token_bytes(SALT_BYTES)
    entry_digest = _sha256(salt + entry)
    return Seal(erased_entry, salt, entry_digest, _sha256(previous + entry_digest + erased_entry))


def fits(previous: bytes, entry: bytes, stored: Seal) -> bool:
    """Tell whether an encoded entry and its seal are as they were made, apart from an erasure."""
    if stored.salt is None:
        is_same = entry == stored.erased_entry
    else:
        is_same = len(stored.salt) == SALT_BYTES and _sha256(stored.salt + entry) == stored.entry_digest
    is_whole = len(stored.entry_digest) == len(BEFORE_FIRST)
    return (
        is_same
        and is_whole
        and stored.digest == _sha256(previous + stored.entry_digest + stored.erased_entry)
    )


def _sha256(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()
