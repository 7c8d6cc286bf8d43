"""Choose the encoding of a table with names that is not in Unicode. Its bytes alone seldom show it."""

import math
import re
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Final

from market.meter_files.tables.table import DataError
from wattloom.messages import Message, joined
from wattloom.text import WINDOWS_1252

CODE_PAGES: Final = {
    "windows-1252": Message("Windows, Western Europe"),
    "windows-1250": Message("Windows, Central Europe"),
    "windows-1254": Message("Windows, Turkish"),
    "windows-1251": Message("Windows, Cyrillic"),
    "iso-8859-2": Message("Unix, Central Europe"),
    "mac-roman": Message("Mac, Western Europe"),
    "mac-latin2": Message("Mac, Central Europe"),
    "cp850": Message("MS-DOS, Western Europe"),
    "cp852": Message("MS-DOS, Central Europe"),
}
"""The encodings that a person can choose, each with the computers that use it."""

GERMAN: Final = frozenset("äöüßéÄÖÜÉ\N{NO-BREAK SPACE}".encode(WINDOWS_1252))
FRENCH: Final = frozenset("àâçèêëîïôûœÇ".encode(WINDOWS_1252))
ONLY_FRENCH: Final = frozenset("àâçëî".encode(WINDOWS_1252))
"""The letters that need no question. Alone, è and ê may be a Czech č and a Polish ę."""

SHOWN: Final = 4
MOST_CELLS, LONGEST_CELL = 1_000, 70

_IN_WORD: Final = re.compile(rb"[A-Za-z\x80-\xff]{2,}")
_CELL: Final = re.compile(rb'[^,;|\t"\r\n]+')


class UnclearEncoding(DataError):
    """A table's names depend on its encoding; `names` has some of them in each encoding that may fit."""

    names: Mapping[str, list[str]] = MappingProxyType({})


def code_page_of(file: Path, data: bytes, chosen: str) -> str:
    """Return the encoding of a table with names: empty for Unicode, and else `chosen` or Windows-1252.

    Raises
    ------
    UnclearEncoding : none is chosen, and its words have letters that are unusual in German and French
    """
    if b"\0" in data or data.startswith(b"\xef\xbb\xbf") or _is_utf_8(data):
        return ""
    if chosen:
        return chosen
    cells = [cell for cell in _CELL.findall(data) if not cell.isascii()]
    letters = {
        cell: {code for word in _IN_WORD.findall(cell) for code in word if code > 127} for cell in cells
    }
    usual = GERMAN | FRENCH if any(each & ONLY_FRENCH for each in letters.values()) else GERMAN
    unusual = [cell.strip()[:LONGEST_CELL] for cell, own in letters.items() if not own <= usual]
    if not unusual:
        return WINDOWS_1252
    names = _readings(unusual[:MOST_CELLS])
    offers = [f"{encoding} ({', '.join(shown)})" for encoding, shown in names.items()]
    problem = Message(
        "is not in UTF-8, so its names depend on the encoding: %(offers)s", offers=joined(offers, "; ")
    )
    question = UnclearEncoding(
        file=file,
        problem=problem,
        remedy=Message("choose the right one with --encoding, or save the file as CSV UTF-8"),
    )
    question.names = names
    raise question


def _is_utf_8(data: bytes) -> bool:
    return data.decode("utf_8", "ignore").encode() == data


def _readings(cells: list[bytes]) -> dict[str, list[str]]:
    """Return some cells in each encoding that reads them differently, the library's favourite first."""
    from charset_normalizer import from_bytes

    sample = b"\n".join(cells)
    ranked = [
        str(match)
        for match in from_bytes(
            sample, cp_isolation=list(CODE_PAGES), threshold=math.inf, preemptive_behaviour=False
        )
    ]
    encodings = dict[str, str]()
    for encoding in CODE_PAGES:
        encodings.setdefault(sample.decode(encoding, "replace"), encoding)
    readings = {encodings[text]: text.split("\n") for text in ranked if text in encodings}
    # The cells in which most encodings differ let a person tell them apart.
    variety = [len(set(cell)) for cell in zip(*readings.values(), strict=True)]
    shown = sorted(sorted(range(len(variety)), key=lambda at: -variety[at])[:SHOWN])
    return {
        name: [own[at] for at in shown]
        for name, own in readings.items()
        if "".join(own).replace("\xa0", "").isprintable()
    }
