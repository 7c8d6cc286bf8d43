"""Convert between a `Household` and the cells of a table row. A blank cell leaves its field as it is."""

import re
from collections.abc import Callable
from contextlib import suppress
from datetime import date, timedelta
from typing import Any

from msgspec.structs import replace

from market.households.household import Household
from market.meter_files.curves.plausibility import LARGEST_CONNECTION_KW
from market.meter_files.tables.numbers import GAPS, NotANumber, Notation
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day, read_id, read_text


def household_from(
    cells: Cells, name: str, before: Household | None, *, today: date, unbilled_from: date | None = None
) -> Household:
    """Return the home that cells describe; a new one takes part from tomorrow unless they give a date.

    A new home must not have left before `unbilled_from`, or by default before today.

    Raises
    ------
    BadCells : with a problem for each cell that cannot be used
    """
    fields: dict[str, Any] = {}
    known = home_cells(before) if before else {}
    problems = list[CellProblem]()
    readers: dict[str, Callable[[str, str], object]] = {
        "meter": read_id,
        "feed_in_meter": read_id,
        "connection_kw": read_connection_kw,
        "since": read_day,
        "until": read_day,
        "resident_since": _read_resident_since,
    }
    for column, read in readers.items():
        with noting(problems):
            if (cell := cells.get(column, "")) != known.get(column) and (value := read(cell, column)):
                fields[column] = value
    if before is None and "meter" not in fields and all(each.column != "meter" for each in problems):
        problems.append(CellProblem("is blank; write the meter ID as the meter files have it", "meter"))
    if problems:
        raise BadCells(problems)
    for former in before.former_meters if before else ():  # the list may be older than a change of meters
        if fields.get(column := "feed_in_meter" if former.feed_in else "meter") == former.meter:
            del fields[column]
    home = replace(before or Household(home=name, meter="", since=today + timedelta(days=1)), **fields)
    if home != before:
        _require_sound(home, is_new=before is None, earliest=min(unbilled_from or today, today))
    return home


def home_cells(home: Household) -> dict[str, str]:
    """Return the cells from which `household_from` makes the same home."""
    return {
        "home": home.home,
        "meter": home.meter,
        "feed_in_meter": home.feed_in_meter,
        "connection_kw": f"{home.connection_kw:.15g}",
        "since": str(home.since or ""),
        "until": str(home.until or ""),
        "resident_since": str(home.resident_since or ""),
    }


def _read_resident_since(cell: str, column: str) -> date | None:
    """Read a day. People may have moved in before 1990, which is the first year that dates can have."""
    return date(1990, 1, 1) if re.search(r"\b19[0-8]\d\b", cell) else read_day(cell, column)


def _require_sound(home: Household, *, is_new: bool, earliest: date) -> None:
    if home.feed_in_meter == home.meter:
        raise CellProblem(
            "is the home's meter; leave it blank if one meter counts both directions", "feed_in_meter"
        )
    if home.resident_since and home.resident_since > (home.since or date.min):
        raise CellProblem(
            "%(day)s is after the home's first day in the market; correct one of them",
            "resident_since",
            day=home.resident_since,
        )
    if is_new and home.until and home.until < earliest:
        raise CellProblem("%(day)s is over, so the home has left; delete its row", "until", day=home.until)
    if home.since and home.until and home.until < home.since:
        raise CellProblem(
            "%(day)s is before the first day, %(first)s; correct one of them",
            "until",
            day=home.until,
            first=home.since,
        )


def read_connection_kw(cell: str, column: str) -> float | None:
    """Return the power of a grid connection, or None for a blank cell. May raise `CellProblem`."""
    if (text := read_text(cell, column, longest=64)).lower() in GAPS - {"nan"}:  # a failed calculation
        return None
    with suppress(NotANumber):
        if 0.1 <= (found := Notation(None).read(re.sub(r"(?i) ?kW$", "", text))) <= LARGEST_CONNECTION_KW:
            return found
    raise CellProblem(
        "%(text)s is no connection limit; write 0.1 to %(most)s kW, such as 14",
        column,
        text=text,
        most=int(LARGEST_CONNECTION_KW),
    )
