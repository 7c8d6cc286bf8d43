"""Check a stored PDF before it leaves the office."""

import io
import zlib
from pathlib import Path

from pypdf import PdfReader
from pypdf.generic import StreamObject


def read_whole_pdf(file: Path) -> bytes | None:
    """Return the content of a PDF; None if it is lost, cut off or damaged.

    A PDF reader skips what it cannot decode, and shows a blank page. So each object is parsed here, and each
    compressed stream is compared with its checksum.
    """
    try:
        content = file.read_bytes()
        reader = PdfReader(io.BytesIO(content), strict=True)
        for number in reader.xref[0]:
            found = reader.get_object(number)
            if isinstance(found, StreamObject):
                _check_stream(found)
        has_pages = len(reader.pages) > 0
    except Exception:  # noqa: BLE001 - pypdf raises errors of many types for a damaged file
        return None
    return content if has_pages and content.rstrip().endswith(b"%%EOF") else None


def _check_stream(stream: StreamObject) -> None:
    stored = StreamObject.get_data(stream)  # the subclass would decode it, and hide a wrong checksum
    if stream.get("/Filter") == "/FlateDecode":
        zlib.decompress(stored)
    elif "/Filter" not in stream and b"\0" in stored:  # only the fonts' tables of characters are plain text
        raise ValueError("a part of the file is overwritten")
