"""Detect text cells that a spreadsheet has damaged by turning them into dates, or by rounding or padding."""

import re
from collections.abc import Iterator, Mapping
from datetime import date, time, timedelta
from typing import Final

from market.meter_files.tables.workbooks import TypedCell
from market.office.cells import CellProblem, rounded

KEPT_DIGITS: Final = 15
"""A spreadsheet keeps this many digits of a number."""
PADDED: Final = ("meter", "feed_in_meter", "mandate_reference", "vat_id", "postcode")
"""The columns in which leading zeros count."""

_MONTH: Final = r"(?:jan|jän|feb|m[aä]r|mrz|apr|ma[iy]|ju[nl]|aug|sep|o[ck]t|nov|de[cz])[a-z]{0,6}\.?"
DATE_AS_TEXT: Final = re.compile(
    rf"\d\d?[-./ ]+{_MONTH}(?:[-./ ]+\d+)?|{_MONTH}[-./ ]+\d+"
    r"|(?:\d\d?[-./]\d\d?[-./](?:19|20)\d\d|\d{4}-\d\d-\d\d)(?: [\d:]+)?"
    r"|\d\d\.\d\d\.\d\d|\d\d?:\d\d.*",
    re.IGNORECASE,
)
"""How spreadsheets save `12/3`, `1-3` or `7 a` in CSV files, once they have made a date or time of it."""
NO_NUMBER: Final = re.compile(r"[+-]?(?:nan|inf|infinity)", re.IGNORECASE)
"""What a failed calculation leaves in place of a number."""


def as_seen(cell: str) -> str:
    """Return the text that a cell of a text column shows."""
    if isinstance(cell, TypedCell) and cell.shown and not _is_rounded(cell):
        return " ".join(cell.shown.split())
    return str(cell)


def damage_of(cell: str, column: str) -> CellProblem | None:
    """Return the error for a text cell that a spreadsheet has altered, or None if it is intact."""
    value = cell.value if isinstance(cell, TypedCell) else None
    if isinstance(value, date | time | timedelta) or (
        column in ("house_number", "postcode") and DATE_AS_TEXT.fullmatch(cell)
    ):
        return CellProblem(
            "%(text)s was made a date or time by a spreadsheet; format the column as text, and type it again",
            column,
            text=cell,
        )
    if column in ("house_number", "postcode") and NO_NUMBER.fullmatch(cell):
        return CellProblem("%(text)s is a spreadsheet's error; correct the cell's formula", column, text=cell)
    if not isinstance(cell, TypedCell):
        return None
    if _is_rounded(cell):
        return rounded(cell, column)
    if isinstance(value, float) and not value.is_integer() and not cell.shown:
        return CellProblem(
            "%(text)s is formatted as a number; format the column as text", column, text=f"{value:.15g}"
        )
    return None


def doubts_of_cells(cells: Mapping[str, str]) -> Iterator[CellProblem]:
    """Yield warnings about cells that a spreadsheet may have altered, as by dropping leading zeros."""
    for column in PADDED:
        cell = cells.get(column)
        if isinstance(cell, TypedCell) and not cell.shown and (column != "postcode" or len(cell) < 5):
            yield CellProblem(
                "%(text)s is a number whose format cannot be read; if this column shows leading zeros or "
                "other characters, save it as xlsx or CSV",
                column,
                text=cell,
            )
    if re.fullmatch(r"[345]\d{4}", number := cells.get("house_number", "")):  # days since 1900
        yield CellProblem(
            "%(text)s may be a spreadsheet's number for a date; check it", "house_number", text=number
        )


def _is_rounded(cell: TypedCell) -> bool:
    return isinstance(cell.value, int | float) and abs(cell.value) >= 10**KEPT_DIGITS
