"""The file with a document's table of slots, which lies beside its PDF.

A new table is compressed, as `ann-17.csv.gz`. A plain `ann-17.csv` comes from an earlier release, or from a
person who has unpacked or replaced the table, and so it counts first.
"""

import gzip
import zlib
from pathlib import Path
from typing import Final

from identity import files

PLAIN, COMPRESSED = ".csv", ".csv.gz"

LEVEL: Final = 4
"""The default level takes several times as long, and saves only a tenth more."""


def table_file(pdf: Path) -> Path:
    """Return the file that has the table of a PDF's document; the plain one if the table is lost."""
    plain = pdf.with_suffix(PLAIN)
    compressed = pdf.with_suffix(COMPRESSED)
    return compressed if compressed.exists() and not plain.exists() else plain


def read_table(pdf: Path) -> bytes | None:
    """Return the table of a PDF's document as plain CSV; None if it is lost, or cannot be unpacked."""
    file = table_file(pdf)
    try:
        stored = file.read_bytes()
        return stored if file.suffix == PLAIN else gzip.decompress(stored) or None
    except (FileNotFoundError, gzip.BadGzipFile, EOFError, zlib.error):
        return None


def write_table(pdf: Path, table: bytes) -> None:
    """Store the table of a new document. Equal tables give equal files."""
    pdf.with_suffix(PLAIN).unlink(missing_ok=True)  # a crash of an earlier release may have left one
    files.replace(pdf.with_suffix(COMPRESSED), gzip.compress(table, LEVEL, mtime=0), mode=files.PRIVATE)
