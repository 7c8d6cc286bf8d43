"""Recognise a meter file that was imported before, so that it cannot undo its correction."""

import hashlib
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from market.meter_files.meter_file import MeteredHome


class FileImport(NamedTuple):
    """The import of a meter file, whose readings lie between `start_s` and `end_s`.

    Attributes
    ----------
    number : its place in the order of imports
    content_sha256 : the hash of the file
    values_sha256 : the hash of its readings, which stays the same if the file is packed or saved again
    """

    number: int
    imported_s: int
    content_sha256: str
    values_sha256: str
    start_s: int
    end_s: int


def content_digest(file: Path) -> str:
    """Return the SHA-256 of a file, hexadecimal."""
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()


def values_digest(meters: Iterable[MeteredHome]) -> str:
    """Return the SHA-256 of some meters' readings, hexadecimal."""
    digest = hashlib.sha256()
    for meter in sorted(meters, key=lambda each: each.home_id):
        for series in meter.series:
            digest.update(repr((meter.home_id, series is meter.pv, series.start_s, series.step_s)).encode())
            digest.update(series.values.round(6).tobytes())
            digest.update(series.qualities.tobytes())  # a measurement may confirm an earlier estimate
    return digest.hexdigest()
