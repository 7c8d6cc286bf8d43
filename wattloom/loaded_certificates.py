"""The certificate files that this process has loaded, so that its health check can name their expiry."""

import warnings
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from wattloom.messages import Message, Text

_ends_s: dict[str, int] = {}


def note_loaded(file: Path, *, is_chain: bool = False) -> None:
    """Remember the expiry of a PEM file that is being loaded; the caller reports an unusable file."""
    _ends_s.update(expiry_of(file, is_chain=is_chain))


def loaded_ends_s() -> dict[str, int]:
    """Return the expiry of each loaded file by its path, in Unix seconds."""
    return _ends_s.copy()


def expiry_of(file: Path, *, is_chain: bool = False) -> Mapping[str, int]:
    """Return a file's path with its expiry; nothing if the file is unusable.

    A chain ends with its first certificate to expire. Trusted roots end with the last, as old ones may stay.
    """
    with suppress(OSError, ValueError):
        ends_s = _parse_ends_s(file.read_bytes())
        return {str(file.absolute()): min(ends_s) if is_chain else max(ends_s)}
    return {}


def file_expiries(ends_s: Mapping[str, int]) -> list[tuple[Text, int]]:
    """Name the files of `ends_s`. The heartbeat of a release up to 0.10.0 has finished names instead."""
    return [
        (Message("the certificate in %(file)s", file=key) if Path(key).is_absolute() else key, end_s)
        for key, end_s in ends_s.items()
    ]


@lru_cache(32)
def _parse_ends_s(pem: bytes) -> list[int]:
    from cryptography import x509  # many commands need no certificate

    with warnings.catch_warnings(action="ignore"):  # public bundles have old roots with the serial number 0
        certificates = x509.load_pem_x509_certificates(pem)
    return [int(found.not_valid_after_utc.timestamp()) for found in certificates]
