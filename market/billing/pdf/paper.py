"""An A4 page that takes text in any script, as cells, paragraphs and rows. Lengths are in mm."""

import re
import string
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, Self

from fpdf import FPDF
from fpdf.fonts import TTFFont

from market.billing.pdf.fonts import BOLD, REGULAR, Font, choose_fonts, printable
from market.billing.pdf.prepared_fonts import add_prepared_font

Colour = tuple[int, int, int]

LEFT, RIGHT, WIDTH = 20.0, 190.0, 170.0
"""Left edge, right edge and width of the text area."""

INK, PALE, RULE, SHADE = (33, 43, 54), (96, 106, 116), (205, 211, 218), (240, 243, 246)

OWN_LETTERS: Final = (
    f"{string.ascii_letters}{string.digits}{string.punctuation} "
    "ÄÖÜäöüßø€§·…\N{NO-BREAK SPACE}\N{NARROW NO-BREAK SPACE}"
)
"""The characters that our own sentences and numbers need, in all languages."""

FIRST_SHAPED: Final = "\N{COMBINING GRAVE ACCENT}"
"""Letters before it are Latin, and print without text shaping, which is slow."""

_RIGHT_TO_LEFT: Final = "\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc"
RUN: Final = re.compile(
    rf"([{_RIGHT_TO_LEFT}](?:[{_RIGHT_TO_LEFT}\u200c\u200d\d ./-]*[{_RIGHT_TO_LEFT}\d])?)"
)
"""Hebrew or Arabic words with their numbers, such as a street and its house."""

ROW: Final = 4.8

TEXT_SIZE: Final = 8.5
"""The size of paragraphs and tables, pt."""


class PdfDocument(FPDF):
    """A document, to be used in a `with` block.

    `text` has every letter beyond `OWN_LETTERS` that will be written. One that no font has is printed as its
    code, such as [U+738B].
    """

    def __init__(self, language: str, text: str) -> None:
        super().__init__(format="A4")
        self._font_files = ExitStack()
        letters = choose_fonts(OWN_LETTERS + text).letters
        self._printed = frozenset(letter for each in letters.values() for letter in each)
        self._latin = frozenset(
            each for each in letters[REGULAR] if each < FIRST_SHAPED or each in OWN_LETTERS
        )
        self._add(BOLD, "sans", "B", letters[REGULAR])
        self._add(REGULAR, "sans", "", letters.pop(REGULAR))
        others = [f"other{number}" for number in range(len(letters))]
        for family, (font, own) in zip(others, letters.items(), strict=True):
            self._add(font, family, "", own)
        if self._printed != self._latin:
            self.set_fallback_fonts(["sans", *others], exact_match=False)
        self._table_head: tuple[Sequence[str], Sequence[float], str] | None = None
        self.alias_nb_pages("")  # or {nb} in a name would become the number of pages
        self.set_lang(language)
        self.c_margin = 0
        self.set_margins(LEFT, 18, 210 - RIGHT)
        self.set_auto_page_break(True, margin=22)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for font in self.fonts.values():
            if isinstance(font, TTFFont):
                font.close()
        self._font_files.close()

    def put(
        self,
        text: str,
        *,
        size: float,
        width: float = WIDTH,
        height: float = ROW,
        bold: bool = False,
        colour: Colour = INK,
        align: str = "L",
    ) -> None:
        """Write a text on one line, smaller if it is too long, and move right."""
        if not text:
            self.x += width
            return
        self.make_room(height)
        text = self._pen(text, size, bold=bold)
        if (needed := self._width(text)) > width:
            self.set_font_size(size * width / needed)
        self.set_text_color(*colour)
        end = self.x + width
        self.x += max(width - needed, 0) * {"L": 0, "C": 0.5, "R": 1}[align]
        if self.text_shaping:
            for piece in _pieces(text):
                self.cell(None, height, piece)
        else:  # the same as a cell, and quicker
            self.text(self.x, self.y + height / 2 + 0.3 * self.font_size, text)
        self.x = end

    def paragraph(
        self,
        text: str,
        *,
        size: float = TEXT_SIZE,
        width: float = WIDTH,
        bold: bool = False,
        colour: Colour = INK,
    ) -> None:
        """Write a text on as many lines as it needs, and move below them."""
        left = self.x
        for line in self.wrap(text, size=size, width=width, bold=bold):
            self.put(line, size=size, width=width, height=size * 0.5, bold=bold, colour=colour)
            self.set_xy(left, self.y + size * 0.5)

    def note(self, text: str) -> None:
        """Write a remark in small print below a table."""
        self.ln(0.8)
        self.paragraph(text, size=7.5, colour=PALE)

    def row(
        self,
        cells: Sequence[str],
        widths: Sequence[float],
        aligns: str,
        *,
        bold: bool = False,
        colour: Colour = INK,
        ruled: bool = False,
    ) -> None:
        """Write a row of a table; a long first text takes the empty cells after it, then further lines."""
        spans = list(widths)
        for at in range(len(cells) - 1, 0, -1):
            if not any(cells[1 : at + 1]):
                spans[at - 1], spans[at] = spans[at - 1] + spans[at], 0
        columns = [
            self.wrap(text, size=TEXT_SIZE, width=width - 2) if align == "L" else [text]
            for text, width, align in zip(cells, spans, aligns, strict=True)
        ]
        lines = max(map(len, columns))
        height = ROW + 0.5 + (lines - 1) * 3.8
        if self._table_head and self.will_page_break(height):
            self.band(*self._table_head, room=height)
        self.make_room(height)
        if ruled:
            self.set_draw_color(*RULE)
            self.line(LEFT, self.y + 0.2, RIGHT, self.y + 0.2)
            self.y += 0.5
        for at in range(lines):
            for column, width, align in zip(columns, spans, aligns, strict=True):
                text = column[at] if at < len(column) else ""
                self.put(text, size=TEXT_SIZE, width=width, bold=bold, colour=colour, align=align)
            self.ln(ROW if at == lines - 1 else 3.8)

    def rows(self, rows: Sequence[Sequence[str]], widths: Sequence[float], aligns: str) -> None:
        """Write a row of column names, and the other rows between rules."""
        for at, cells in enumerate(rows):
            self.row(cells, widths, aligns, colour=INK if at else PALE, ruled=at > 0)

    def band(self, cells: Sequence[str], widths: Sequence[float], aligns: str, *, room: float = 10) -> None:
        """Begin a table with its title and the names of its other columns; further pages repeat them."""
        self._table_head = cells, widths, aligns
        self.ln(3)
        self.make_room(ROW + room)
        title_width = widths[0] + widths[1] / 2  # the next name stands at the right of its column
        self.put(cells[0], size=9, width=title_width, bold=True)
        self.x = LEFT + widths[0]
        for text, width, align in zip(cells[1:], widths[1:], aligns[1:], strict=True):
            self.put(text, size=7.5, width=width, colour=PALE, align=align)
        self.ln(ROW + 0.3)
        self.set_draw_color(*INK)
        self.line(LEFT, self.y, RIGHT, self.y)
        self.ln(0.6)

    def heading(self, text: str, *, room: float = 20) -> None:
        """Write a heading, on a new page if less than `room` is left."""
        self._table_head = None
        self.ln(4)
        self.make_room(7 + room)
        self.put(text, size=11, bold=True)
        self.ln(6.5)

    def fill_grid(self, x: float, y: float, step: float, runs: Iterable[tuple[int, int, int]]) -> None:
        """Fill runs of squares in a grid, each given by its column, its row and its length.

        They form one path, which shows no seams, and takes a tenth of the time of single rectangles.
        """
        scale = step * self.k
        to_grid = f"{scale:.4f} 0 0 {-scale:.4f} {x * self.k:.2f} {(self.h - y) * self.k:.2f} cm"
        path = " ".join(f"{column} {row} {length} 1 re" for column, row, length in runs)
        self._out(f"q {to_grid} {path} f Q")

    def make_room(self, height: float) -> None:
        """Begin a new page if less than `height` is left."""
        if self.will_page_break(height):
            left = self.x
            self.add_page()
            self.x = left

    def wrap(self, text: str, *, size: float, width: float, bold: bool = False) -> list[str]:
        """Return the lines of a text, broken at spaces; fpdf2's own way is much slower."""
        text = self._pen(text, size, bold=bold)
        return [text] if self._width(text) <= width else list(self._lines(text.split(" "), width))

    def _lines(self, words: Sequence[str], width: float) -> Iterator[str]:
        line: list[str] = []
        used = 0.0
        space = self._width(" ")
        for word in words:
            needed = self._width(word)
            if line and used + needed > width:
                yield " ".join(line)
                line, used = [], 0.0
            line.append(word)
            used += needed + space
        yield " ".join(line)

    def _pen(self, text: str, size: float, *, bold: bool = False) -> str:
        """Choose font and shaping for a text, and return it as it will be printed."""
        if not self._latin.issuperset(text):
            text = "".join(
                each if each in self._printed else f"[U+{ord(each):04X}]" for each in printable(text)
            )
        style = "B" if bold else ""
        if (self.font_family, self.font_style, self.font_size_pt) != ("sans", style, size):
            self.set_font("sans", style, size)
        shaped = not self._latin.issuperset(text)
        if shaped != bool(self.text_shaping):
            self.set_text_shaping(shaped)
        return text

    def _width(self, text: str) -> float:
        if self.text_shaping or self.current_font is None:
            return self.get_string_width(text)
        return self.current_font.get_text_width(text, self.font_size_pt, None)[1] / self.k

    def _add(self, font: Font, family: str, style: str, letters: set[str]) -> None:
        is_shaped = self._printed != self._latin
        content = font.cut(frozenset(letters), shaped=is_shaped)
        if is_shaped:
            self._add_as_file(content, family, style)
        else:
            add_prepared_font(self, content, family, style)

    def _add_as_file(self, content: bytes, family: str, style: str) -> None:
        """Add a font in fpdf2's usual way, which reads only files."""
        folder = self._font_files.enter_context(TemporaryDirectory(prefix="wattloom-fonts-"))
        file = Path(folder, "font.otf")
        file.write_bytes(content)
        self.add_font(family, style, file)
        added = self.fonts[family + style]
        if isinstance(added, TTFFont):
            added.ttfont.recalcBBoxes = False  # they are right; computing them takes a third of the time


def _pieces(text: str) -> list[str]:
    """Split a line at each Hebrew or Arabic `RUN`, whose numbers fpdf2 would otherwise misplace."""
    pieces = RUN.split(text)
    return list(filter(None, pieces)) if any(map(str.isalpha, pieces[0])) else [text]
