"""CSV downloads, escaped so that spreadsheets do not run members' text as formulas."""

import csv
import io
from collections.abc import Iterable, Sequence
from typing import Final

from flask import Response

from market.portal.console.words import plain
from market.portal.context import the_portal
from market.portal.responses import download

FORMULA: Final = ("=", "+", "-", "@")
"""Spreadsheets treat a cell that begins with one of these as a formula. Source: OWASP, CSV Injection."""


def table(name: str, columns: Sequence[str], rows: Iterable[Sequence[str | int | None]]) -> Response:
    """Return rows as the download `name.csv`, with text escaped against spreadsheet formulas."""
    text = io.StringIO()
    writer = csv.writer(text, quoting=csv.QUOTE_NONNUMERIC)
    writer.writerow(columns)
    writer.writerows([_cell(each) if isinstance(each, str) else each for each in row] for row in rows)
    return download(text.getvalue().encode(), f"{name}.csv", "text/csv")


def iso(at_s: int) -> str:
    """Format Unix seconds as ISO 8601 in the community's time zone."""
    return the_portal().local(at_s).isoformat()


def _cell(text: str) -> str:
    """Mark each formula as text, also behind a semicolon: many spreadsheets begin a cell there."""
    text = text if text.isprintable() else plain(text)
    return ";".join(f"'{part}" if part.lstrip(' "').startswith(FORMULA) else part for part in text.split(";"))
