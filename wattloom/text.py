"""Turn the bytes of files that people and devices have saved into text."""

import math
from typing import IO, Final

UTF_8: Final = "utf_8_sig"
WINDOWS_1252: Final = "cp1252"
ENCODINGS: Final = ["utf_8", "utf_16", "utf_16_le", "utf_16_be", WINDOWS_1252]
"""The encodings that are read, in the order of preference."""


def is_plain_ascii(data: bytes) -> bool:
    """Tell whether bytes say nothing about their file's encoding, except that it is not UTF-16."""
    return data.isascii() and b"\0" not in data


def encoding_of(data: bytes) -> str:
    """Return the codec for bytes that end with a whole character. If none fits, it is UTF-8."""
    if is_plain_ascii(data):  # most commands thus start without the library
        return UTF_8
    from charset_normalizer import from_bytes

    # The library's `best` expects prose. It takes short tables for Chinese, and some UTF-8 for Windows-1252.
    matches = from_bytes(data, cp_isolation=ENCODINGS, threshold=math.inf, preemptive_behaviour=False)
    names = [name for match in matches for name in match.could_be_from_charset]
    fitting = [name for name in names if name == "utf_16" or _is_mostly_ascii(data.decode(name, "replace"))]
    best = min(fitting, key=ENCODINGS.index, default="utf_8")
    return UTF_8 if best == "utf_8" else best


def _is_mostly_ascii(text: str) -> bool:
    return "\0" not in text and 2 * len(text.encode("ascii", "ignore")) > len(text)


def lenient_text(data: bytes) -> str:
    """Decode bytes of which only the codes and numbers matter. An invalid byte becomes U+FFFD."""
    return data.decode(encoding_of(data), "replace")


def read_characters(stream: IO[bytes], size: int) -> bytes:
    """Read `size` bytes, and a few more if they might end within a character."""
    data = stream.read(size + size % 2)
    for _ in range(1_000):
        if data[-2:].isascii():
            break
        data += stream.read(2)
    return data
