"""Aliases, which replace the names of homes in the tasks that leave the market's machine."""

import re
from typing import Final
from zlib import crc32

OFFSETS_S: Final = 4 * 3_600
"""The range of `renewal_offset_s`. It is a multiple of each interval at which plans are renewed."""

SHORTEST_SLOT_S: Final = 900

_ALIAS: Final = re.compile(r"<\d+ at (\d+)>")


def renewal_offset_s(name: str) -> int:
    """Return the offset that spreads the renewals of plans over time. An alias has that of its home."""
    alias = _ALIAS.fullmatch(name)
    if alias:
        return int(alias[1])
    offset_s = crc32(name.encode()) % OFFSETS_S
    return offset_s - offset_s % SHORTEST_SLOT_S  # a finer offset would identify the home


def alias_of(name: str, number: int) -> str:
    """Return the alias of a home that has this number within a task."""
    return f"<{number} at {renewal_offset_s(name)}>"


def with_name(message: str, name: str) -> str:
    """Put a home's name back into a task's message about that home."""
    return _ALIAS.sub(lambda _alias: name, message)
