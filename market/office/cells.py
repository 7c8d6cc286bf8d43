"""Parse the cells of a table or form (text, IDs, dates), and detect the damage that spreadsheets do.

CellProblem  one cell cannot be used, or should be checked
BadCells     all problems of a row or a form
"""

import re
import unicodedata
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import date, timedelta
from decimal import Decimal
from typing import Final

from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.moments import DateOrder, NotAMoment, UnknownOrder, is_day_number, read_moment
from market.meter_files.tables.numbers import GAPS
from market.tariffs.mistakes import HIGHEST_USUAL_CENTS
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.messages import Message, Text, figure, join_messages, message_of, prefixed

Cells = Mapping[str, str]
"""A row's text by column name. If a column is missing, its field is left unchanged."""

Say = Callable[[Text], str]
"""Turns a message into the text of a result: `str` for a terminal or JSON, `translated` for a page."""

SCIENTIFIC: Final = re.compile(r"\d(?:[.,]\d+[eE][+-]?|[eE][+-])\d+")
FORMATTED: Final = re.compile(r"[1-9]\d?([.,' ]\d{3})+|\d{3}([.,]\d{3})+|\d+[.,]0+")
"""A whole number with groups of thousands, or with decimals."""
SHORT_YEAR: Final = re.compile(r"(\d\d?(?:[./ ]\d\d?[./ ]|[-./ ]?[A-Za-z]{3}[-./ ]?))(\d\d)((?:[ T,].*)?)")
UNCLEAR_YEARS: Final = range(50, 70)
"""Two-digit years whose century is unclear. Lower ones are read as 20xx, and higher ones as 19xx."""
YES: Final = frozenset({"yes", "y", "true", "1", "x", "ja", "j", "wahr"})
NO: Final = frozenset({"no", "n", "false", "0", "", "nein", "falsch"})
JOINERS: Final = "\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"
"""Invisible characters that are allowed, because Persian and Indian names need them."""
MAX_COMPOSED: Final = 4
"""Code points that Unicode's NFC joins into one."""


class CellProblem(WattloomError):
    """A cell's fault, given as the sentence and the values of a `Message`. Long texts are shortened.

    Attributes
    ----------
    message : the fault without the column's name
    remedy : the task that solves the problem; see `Remark`
    """

    def __init__(self, sentence: str, column: str = "", *, remedy: str = "", **values: object) -> None:
        shown = {name: _short(value) for name, value in values.items()}
        self.message = Message(sentence, remedy=None, **shown)
        self.column = column
        self.remedy = remedy
        super().__init__(prefixed(column, self.message) if column else self.message)


class BadCells(WattloomError):
    """A row or a form cannot be used."""

    def __init__(self, problems: list[CellProblem]) -> None:
        super().__init__(join_messages(map(message_of, problems)))
        self.problems = problems


@contextmanager
def noting(problems: list[CellProblem]) -> Iterator[None]:
    """Collect cell problems instead of raising them, so that one pass reports every bad cell."""
    try:
        yield
    except CellProblem as problem:
        problems.append(problem)
    except BadCells as bad:
        problems.extend(bad.problems)


def read_text(cell: str, column: str, *, longest: int) -> str:
    """Return one line of text with single spaces. May raise `CellProblem`."""
    text = " ".join(cell.split())
    if len(text) <= MAX_COMPOSED * longest:  # else it is too long anyway, and composing it may take seconds
        text = unicodedata.normalize("NFC", text)
    if text.startswith("#") and text.endswith(("!", "?", "N/A", "NV", "##")):
        raise CellProblem("%(text)s is a spreadsheet's error; correct the cell's formula", column, text=text)
    if len(text) > longest:
        raise CellProblem(
            "%(text)s is longer than %(most)s characters; shorten it", column, text=text, most=longest
        )
    if not all(each.isprintable() or each in JOINERS for each in text):
        raise CellProblem("%(text)s holds an invisible character; type it again", column, text=text)
    return text


def read_id(cell: str, column: str, *, longest: int = 64) -> str:
    """Return an ID, empty for a dash or the like; raise `CellProblem` if it was saved as a number."""
    text = read_text(cell, column, longest=longest)
    if SCIENTIFIC.fullmatch(text):
        raise rounded(text, column)
    if FORMATTED.fullmatch(text):
        raise CellProblem("%(text)s is formatted as a number; format the column as text", column, text=text)
    return "" if text.lower() in GAPS else text


def rounded(text: str, column: str) -> CellProblem:
    """Build the error for a long ID whose last digits a spreadsheet has rounded away."""
    return CellProblem(
        "%(text)s was rounded by a spreadsheet; format the column as text, and paste the IDs again",
        column,
        text=text,
    )


def lost_zeros(text: str, known: str, column: str) -> CellProblem:
    """Build the error for an ID that matches a known one except for its missing leading zeros."""
    return CellProblem(
        "%(text)s is %(known)s without its leading zeros; format the column as text, and write them again",
        column,
        text=text,
        known=known,
    )


def read_day(cell: str, column: str) -> date | None:
    """Parse a cell as a date; raise `CellProblem` if it is invalid.

    Returns None for a blank cell and for the placeholder dates 31.12.9999 and 1.1.0001.
    """
    text = re.sub(r"(?<=\d\.) +", "", cell.strip())
    if read_text(text, column, longest=64).lower() in GAPS or re.fullmatch(
        r"31.12.[29]999|0?1.0?1.0001( .*)?|([29]999-12-31|0001-01-01)([ T].*)?", text
    ):
        return None
    if (short := SHORT_YEAR.fullmatch(text)) and (
        int(short[2]) in UNCLEAR_YEARS or (column == "until" and int(short[2]) >= UNCLEAR_YEARS.start)
    ):  # 31.12.99 may mean "no end"
        raise CellProblem(
            "%(text)s has an unclear century; write the year with four digits", column, text=text
        )
    try:
        if not text.isdecimal() or is_day_number(text):
            return day_of(text, None)
    except UnknownOrder:
        raise CellProblem(
            "%(text)s may begin with the day or with the month; write it as 2026-05-04", column, text=text
        ) from None
    except NotAMoment:
        pass
    raise CellProblem(
        "%(text)s is no day from 1990 to 2100; write it as 2026-05-04 or 4.5.2026", column, text=text
    )


def day_of(text: str, order: DateOrder | None) -> date:
    """Parse a date, reading a short year such as 98 as 1998. May raise `NotAMoment`."""
    if (short := SHORT_YEAR.fullmatch(text)) and int(short[2]) >= UNCLEAR_YEARS.start:
        if int(short[2]) in UNCLEAR_YEARS:
            raise NotAMoment(Message("%(text)s has an unclear century", text=repr(text)))
        text = f"{short[1]}19{short[2]}{short[3]}"
    return date(1970, 1, 1) + timedelta(days=read_moment(text, order).clock_s // DAY_S)


def read_yes(cell: str, column: str) -> bool:
    """Return whether a cell says yes. May raise `CellProblem`."""
    if (word := fold(cell.casefold())) not in YES | NO:
        raise CellProblem("%(text)s is unclear; write yes or no", column, text=cell)
    return word in YES


def unit_problem(cents: Decimal, column: str) -> CellProblem:
    """Return the error for a very low or high price that was typed without its unit."""
    if abs(cents) >= 1:
        return CellProblem(
            "is more than %(most)s cents per kWh; check its decimal mark, or confirm it by writing "
            "%(cents)s ct",
            column,
            most=HIGHEST_USUAL_CENTS,
            cents=figure(cents, "f"),
        )
    return CellProblem(
        "is less than one cent per kWh; write %(meant)s if you mean that, or confirm it by writing "
        "%(cents)s ct",
        column,
        cents=figure(cents, "f"),
        meant=figure((100 * cents).normalize(), "f"),
    )


def printable(text: str) -> str:
    """Replace control and invisible characters in untrusted text, so that it is safe to display."""
    return "".join(each if each.isprintable() else "\N{REPLACEMENT CHARACTER}" for each in text)


def spelled_out(name: str) -> str:
    r"""Escape the characters of a sign-in name that could imitate another name, as in `zoe\u0308`.

    That is a repeated space, a backslash, and anything but ASCII and whole Latin letters beside a Latin one.
    """
    is_own_script = unicodedata.is_normalized("NFKC", name) and not any(map(_is_latin, name))

    def spelled(found: re.Match[str]) -> str:
        sign = found[0]
        if not sign.isascii() and (is_own_script or _is_latin(sign)):
            return sign
        return f"\\u{ord(sign):04x}" if sign <= "\uffff" else f"\\U{ord(sign):08x}"

    return re.sub(r"[^ -~]|\\|(?<= ) (?= *[^ ])", spelled, name)


def _is_latin(sign: str) -> bool:
    return unicodedata.name(sign, "").startswith("LATIN") and unicodedata.is_normalized("NFKC", sign)


def _short(value: object) -> object:
    if isinstance(value, Message | BaseException | date):
        return value
    text = str(value)
    return printable(text if len(text) <= 80 else f"{text[:77]}...")
