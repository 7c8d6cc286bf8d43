"""Parse numbers with a decimal point or comma, and with or without thousands separators."""

import re
from collections.abc import Iterable
from typing import Literal

from wattloom.messages import Message

Mark = Literal[".", ","]

PLAIN = re.compile(r"[+-]?(?:[0-9]+[.,]?[0-9]*|[.,][0-9]+)(?:[eE][+-]?[0-9]+)?")
"""Matches a number with at most one point or comma, which is the decimal mark unless `EITHER` matches too."""
EITHER = re.compile(r"[+-]?[1-9][0-9]{0,2}([.,])[0-9]{3}")
"""Matches an ambiguous number such as 1,234, whose mark may be a decimal mark or a thousands separator."""
GROUPED = re.compile(
    r"(?P<whole>[+-]?[0-9]{1,3}(?P<sign>[.,' \u00a0\u202f])[0-9]{3}(?:(?P=sign)[0-9]{3})*)"
    r"(?:(?!(?P=sign))[.,](?P<part>[0-9]+))?"
)
GAPS = frozenset(
    {"", "-", "--", "?", "na", "n/a", "n.a.", "n/e", "n.e.", "nan", "null", "none", "#n/a", "#nv"}
)
"""Texts that mean a missing value, in lower case."""


class NotANumber(ValueError):
    """A cell is not a number, or is ambiguous; the message says which."""


class Notation:
    """A file's number format: `mark` is its decimal mark, None while it is unknown.

    With `is_stated` a person gave the mark, so the other sign groups thousands.
    `float` alone will not do: it reads 0_9 as 9, and the digits of every script.
    """

    def __init__(self, mark: Mark | None, *, is_stated: bool = False) -> None:
        self.mark = mark
        self.is_stated = is_stated

    def read(self, text: str) -> float:
        """Return a cell's number. May raise `NotANumber`."""
        text = text.replace("\N{MINUS SIGN}", "-")
        either = EITHER.fullmatch(text)
        if either and either[1] != self.mark:
            if self.is_stated:
                return float(text.replace(either[1], ""))
            small = text.replace(",", ".")
            large = re.sub("[.,]", "", text)
            raise NotANumber(
                Message("%(text)s may be %(small)s or %(large)s", text=repr(text), small=small, large=large)
            )
        if PLAIN.fullmatch(text):
            return float(text.replace(",", "."))
        if grouped := GROUPED.fullmatch(text):
            return float(re.sub(r"[^0-9+-]", "", grouped["whole"]) + "." + (grouped["part"] or "0"))
        raise NotANumber(Message("%(text)s is not a number", text=repr(text)))


def shown_mark(cells: Iterable[str]) -> Mark | None:
    """Infer the decimal mark from cells; return None if they show neither or both.

    0,5 decides it. So do 1,234 and 2,345 if every non-zero number has the mark, which is unlikely for a
    thousands separator.
    """
    proven = set[str]()
    likely = set[str]()
    bare = False
    for cell in cells:
        if either := EITHER.fullmatch(cell):
            likely.add(either[1])
        elif PLAIN.fullmatch(cell):
            mark = next((sign for sign in cell if sign in ".,"), None)
            bare |= mark is None and cell.strip("+-0") != ""
            proven |= {mark} - {None}  # type: ignore[arg-type]
    marks = proven or (set() if bare else likely)
    return marks.pop() if len(marks) == 1 else None  # type: ignore[return-value]
