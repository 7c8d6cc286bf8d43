"""Fonts that are parsed once for many documents, and embedded as HarfBuzz has cut them.

fpdf2 parses and cuts each font again for each document, which takes longer than drawing an invoice. It has no
option against that, so each document gets a copy of a parsed font in its `fonts`, whose tables are hidden.
Text that needs shaping cannot use these fonts.
"""

import copy
from functools import lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO

from fontTools.ttLib import TTFont
from fpdf import FPDF
from fpdf.fonts import SubsetMap, TTFFont


class _FinishedFont(TTFont):  # type: ignore[misc]
    """A font in which fontTools finds no table to cut, and which is saved as it was given."""

    def __init__(self, content: bytes, glyph_names: list[str]) -> None:
        super().__init__()
        super().setGlyphOrder(glyph_names)
        self._content = content

    def setGlyphOrder(self, _: list[str]) -> None:  # noqa: N802 - the name in fontTools
        """Keep the numbers of the glyphs, because none is removed."""

    def save(self, file: IO[bytes]) -> None:
        """Write the font's file."""
        file.write(self._content)


def add_prepared_font(document: FPDF, content: bytes, family: str, style: str) -> None:
    """Add a TrueType font to a document, like `add_font`. All its glyphs are embedded."""
    parsed, glyph_names = _parse(content, family, style)
    font = copy.copy(parsed)
    # These are the parts that a document changes.
    font.i = len(document.fonts) + 1
    font.desc = copy.copy(parsed.desc)
    font.missing_glyphs = []
    font.subset = SubsetMap(font)
    font.ttfont = _FinishedFont(content, glyph_names)
    document.fonts[font.fontkey] = font


@lru_cache(maxsize=32)  # most documents of a run need the same letters
def _parse(content: bytes, family: str, style: str) -> tuple[TTFFont, list[str]]:
    """Return a font as fpdf2 reads it, and the names of its glyphs in their order."""
    with TemporaryDirectory(prefix="wattloom-fonts-") as folder:
        file = Path(folder, "font.ttf")
        file.write_bytes(content)
        font = TTFFont(FPDF(), file, family + style, style)
        glyph_names = font.ttfont.getGlyphOrder()
        font.close()
    return font, glyph_names
