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
            if isinstance(found, StreamObject) and found.get("/Filter") == "/FlateDecode":
                zlib.decompress(StreamObject.get_data(found))  # the subclass would hide a wrong checksum
        has_pages = len(reader.pages) > 0
    except Exception:  # noqa: BLE001 - pypdf raises errors of many types for a damaged file
        return None
    return content if has_pages and content.rstrip().endswith(b"%%EOF") else None
