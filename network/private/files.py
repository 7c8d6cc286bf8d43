"""Payloads on disk, with one file for each. A database would keep erased bytes in free pages and journals."""

import os
import re
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from typing import Final

from chaincode.api.private import PrivateEntry
from identity import files

FOLDER: Final = "private"
"""The name of the folder, which lies beside the ledger's store."""

PAYLOAD_ID: Final = re.compile(r"[0-9a-f]{64}")
_TIME_BYTES: Final = 8
_SENT_AGAIN: Final = 1 << 63


class PayloadFiles:
    """A folder of files that are named by payload ID. One thread at a time may change it.

    A file begins with the time until which its transaction may still arrive, and the payload follows.
    From rules 7 on, the time's highest bit marks a payload that was sent more than once.
    """

    def __init__(self, path: Path) -> None:
        self.path = path

    def ids(self) -> list[str]:
        """Return the IDs of all payloads."""
        return [path.name for path in self.path.glob("*") if PAYLOAD_ID.fullmatch(path.name)]

    def has(self, payload_id: str) -> bool:
        """Tell whether a payload has a file, even a damaged one."""
        return (self.path / payload_id).exists()

    def load(self, entry: PrivateEntry) -> bytes | None:
        """Return a payload, or None if it is missing or does not have the ledger's hash."""
        payload = self._read(entry.payload_id)[_TIME_BYTES:]
        return payload if payload and sha256(payload).hexdigest() == entry.hash else None

    def awaited_until_s(self, payload_id: str) -> int:
        """Return the last block time at which a payload's transaction can be executed; 0 without a file."""
        return int.from_bytes(self._read(payload_id)[:_TIME_BYTES]) & ~_SENT_AGAIN

    def was_sent_again(self, payload_id: str) -> bool:
        """Tell whether a payload was stored for more than one transaction."""
        return bool(int.from_bytes(self._read(payload_id)[:_TIME_BYTES]) & _SENT_AGAIN)

    def save(
        self, payload_id: str, payload: bytes, *, awaited_until_s: int = 0, is_sent_again: bool = False
    ) -> None:
        """Write a payload durably.

        It is written in place, because a temporary copy would have to be erased too. A crash can damage only
        a payload that was not acknowledged yet, since a second write of the same payload repeats its bytes.
        """
        if not self.path.exists():
            self.path.mkdir(mode=0o700)
            files.sync_folder(self.path.parent)
        header = awaited_until_s | (_SENT_AGAIN if is_sent_again else 0)
        descriptor = os.open(self.path / payload_id, os.O_WRONLY | os.O_CREAT, files.PRIVATE)
        with os.fdopen(descriptor, "wb") as file:
            file.write(header.to_bytes(_TIME_BYTES) + payload)
            file.truncate()
            file.flush()
            os.fsync(descriptor)
        files.sync_folder(self.path)

    def erase(self, payload_id: str) -> None:
        """Overwrite a payload's file with zeros, and remove it durably."""
        path = self.path / payload_id
        with path.open("r+b") as file:
            file.write(bytes(path.stat().st_size))
            file.flush()
            os.fsync(file.fileno())
        path.unlink()
        files.sync_folder(self.path)

    def copy_to(self, other: "PayloadFiles", payload_id: str) -> None:
        """Write a payload's file into another folder, unless that has one already."""
        if not other.has(payload_id) and (content := self._read(payload_id)):
            other.save(
                payload_id,
                content[_TIME_BYTES:],
                awaited_until_s=self.awaited_until_s(payload_id),
                is_sent_again=self.was_sent_again(payload_id),
            )

    def contents(self) -> Iterator[tuple[str, bytes]]:
        """Yield the ID and the content of each file, also while a node erases some of them."""
        for payload_id in self.ids():
            if content := self._read(payload_id):
                yield payload_id, content

    def _read(self, payload_id: str) -> bytes:
        try:
            return (self.path / payload_id).read_bytes()
        except FileNotFoundError:
            return b""
