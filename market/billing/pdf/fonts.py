"""Fonts for names in any script: DejaVu Sans, which comes with Wattloom, and the system's Noto fonts.

DejaVu has the Latin, Greek, Cyrillic, Armenian, Georgian, Arabic and Hebrew letters.
"""

import os
import re
import unicodedata
from collections import defaultdict
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path
from typing import Final, NamedTuple

import uharfbuzz as hb
from fontTools.unicodedata import script, script_name

JOINERS: Final = frozenset("\N{ZERO WIDTH JOINER}\N{ZERO WIDTH NON-JOINER}")
"""Invisible, but part of the spelling in Persian and Indic scripts."""

VARIANTS: Final = re.compile("[\ufe00-\ufe0f\U000e0100-\U000e01ef]")
"""Variation selectors, as in Japanese names; the letter before one prints in its usual form."""

SPLITTING: Final = range(0x0900, 0x1D00)
"""Scripts of South and Southeast Asia. Shaping splits some of their letters into others of the same block."""

CJK: Final = "NotoSansCJK-Regular.ttc"
CJK_FACES: Final = {"Hira": 0, "Kana": 0, "Hang": 1, "Hani": 2}
"""Script to its face in `CJK`. Chinese characters take the Japanese or Korean form beside those scripts."""


class Font(NamedTuple):
    """A font file, and the index of the face if the file is a collection."""

    file: Path
    face: int = 0

    def has(self, letters: set[str]) -> bool:
        """Tell whether the font has all these letters."""
        return _letters_of(self).issuperset(map(ord, letters))

    def cut(self, letters: frozenset[str], *, shaped: bool) -> bytes:
        """Return a subset font with only these letters, which loads many times faster."""
        return _cut(self, letters, shaped=shaped)


_DEJAVU: Final = Path(__file__).with_name("dejavu")

REGULAR: Final = Font(_DEJAVU / "DejaVuSans.ttf")
BOLD: Final = Font(_DEJAVU / "DejaVuSans-Bold.ttf")


@dataclass(frozen=True, slots=True)
class Choice:
    """The letters that each font is to print, and those that no font has."""

    letters: dict[Font, set[str]]
    missing: set[str]


def printable(text: str) -> str:
    """Normalise a text to NFC, replace line breaks with spaces, and drop marks such as bidi controls."""
    if text.isascii() and text.isprintable():
        return text
    composed = unicodedata.normalize("NFC", VARIANTS.sub("", text))
    kinds = ((each, unicodedata.category(each)) for each in composed)
    return "".join(
        " " if kind in ("Cc", "Zl", "Zp") else each for each, kind in kinds if kind != "Cf" or each in JOINERS
    )


def choose_fonts(text: str) -> Choice:
    """Return the fonts for a text. A script's letters get one font if possible, because they may join."""
    by_script: dict[str, set[str]] = defaultdict(set)
    for letter in set(printable(text)):
        by_script[script(letter)].add(letter)
    choice = Choice(defaultdict(set), set())
    cjk_face = min((face for code, face in CJK_FACES.items() if code in by_script), default=0)
    for code, letters in sorted(by_script.items()):
        if REGULAR.has(letters):
            choice.letters[REGULAR] |= letters
            continue
        fonts = [REGULAR, *_noto_fonts(code, cjk_face)]
        whole = None if code in ("Latn", "Zyyy", "Zinh") else next((f for f in fonts if f.has(letters)), None)
        for letter in sorted(letters):
            font = whole or next((each for each in fonts if each.has({letter})), None)
            (choice.missing if font is None else choice.letters[font]).add(letter)
    return choice


def font_folders() -> list[Path]:
    """Return where Linux and macOS keep fonts. Source: XDG Base Directory Specification."""
    home = Path(os.environ.get("HOME", "/"))
    own = os.environ.get("XDG_DATA_HOME") or home / ".local" / "share"
    shared = (os.environ.get("XDG_DATA_DIRS") or "/usr/local/share:/usr/share").split(os.pathsep)
    on_macos = (home / "Library" / "Fonts", Path("/Library/Fonts"))
    return [*(Path(each, "fonts") for each in (own, *shared)), *on_macos]


def _noto_fonts(code: str, cjk_face: int) -> list[Font]:
    """Return the installed Noto fonts, the script's own first. Not cached, so new fonts are found at once."""
    own = CJK if code in CJK_FACES else f"NotoSans{script_name(code, '').replace(' ', '')}-Regular.ttf"
    found = [file for folder in font_folders() for file in folder.rglob("Noto*-Regular.[ot]t[fc]")]
    found.sort(key=lambda file: (file.name != own, not file.name.startswith("NotoSans"), file.name))
    return [Font(file, cjk_face if file.name == CJK else 0) for file in found]


@lru_cache(maxsize=32)  # most documents of a run need the same letters
def _cut(font: Font, letters: frozenset[str], *, shaped: bool) -> bytes:
    wanted = hb.SubsetInput()
    wanted.unicode_set.update(map(ord, {*letters, " "}))  # shaping puts a space for what is invisible
    for block in {ord(each) & ~0x7F for each in letters if ord(each) in SPLITTING}:
        wanted.unicode_set.add_range(block, block + 0x7F)
    wanted.flags = hb.SubsetFlags.NO_HINTING | hb.SubsetFlags.NOTDEF_OUTLINE | hb.SubsetFlags.GLYPH_NAMES
    unused = (b"MATH", b"kern") if shaped else (b"MATH", b"kern", b"GSUB", b"GPOS", b"GDEF")
    wanted.drop_table_tag_set.update(int.from_bytes(tag) for tag in unused)
    return bytes(hb.subset(_face(font), wanted).blob.data)


@cache
def _face(font: Font) -> hb.Face:
    return hb.Face(hb.Blob.from_file_path(font.file), font.face)


@cache
def _letters_of(font: Font) -> frozenset[int]:
    try:
        return frozenset(_face(font).unicodes)
    except hb.HarfBuzzError:  # unreadable: as good as missing
        return frozenset()
