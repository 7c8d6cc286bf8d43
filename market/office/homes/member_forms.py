"""The rows that the forms for members stand for. They are imported like a file, with the same checks."""

from collections.abc import Iterable, Sequence
from datetime import date, timedelta
from typing import Final

from market.office.cells import CellProblem, Cells, read_day
from market.office.customers.home_table import HomeTable, Row
from market.office.homes.members import point_cells
from market.storage.records.points import MeteringPoint

DAY: Final = timedelta(days=1)


def form_table(rows: Iterable[Cells], *, by_point: bool) -> HomeTable:
    """Return a table of rows that a form has made."""
    numbered = [Row(line, dict(cells)) for line, cells in enumerate(rows, 1)]
    return HomeTable(numbered, {"language": "language"}, [], by_point=by_point)


def point_choices(points: Sequence[MeteringPoint]) -> dict[str, list[MeteringPoint]]:
    """Return the periods of each metering point by its ID.

    A Swiss metering point can have both directions, so each of them can also be chosen as "ID DIRECTION".
    """
    choices = dict[str, list[MeteringPoint]]()
    for point in points:
        choices.setdefault(point.point, []).append(point)
        if any(other.point == point.point and other.key != point.key for other in points):
            choices.setdefault(f"{point.point} {point.direction}", []).append(point)
    return choices


def ending_rows(home: str, periods: Sequence[MeteringPoint], last_day: str) -> list[dict[str, str]]:
    """Return the rows that end a member's periods on a day; a blank day takes their end back.

    Periods that have ended before the others keep their last day, and those that begin later are removed.

    Raises
    ------
    CellProblem : the day is not valid, or is before all periods
    """
    last = read_day(last_day, "until") or date.max
    if not periods:
        raise CellProblem("the member does not have this metering point; choose another", "point")
    if last < (first := min(each.since for each in periods)):
        raise CellProblem(
            "%(day)s is before the first day, %(first)s; correct one of them", "until", day=last, first=first
        )
    final = max(each.until or date.max for each in periods)
    return [
        {"home": home, "meter": each.point, "direction": each.direction.value, "since": str(each.since)}
        | {"until": "" if last == date.max else str(max(last, each.since - DAY))}
        for each in periods
        if (each.until or date.max) >= min(last, final)
    ]


def correcting_rows(home: str, periods: Sequence[MeteringPoint], right: Cells) -> list[dict[str, str]]:
    """Return the rows that give a metering point another ID, direction or first day, and keep its prices.

    A blank cell of `right` leaves its field as it is.
    """
    removal = removing_rows(home, periods)
    periods = sorted(periods, key=lambda each: each.since)
    first = read_day(right.get("since", ""), "since") or periods[0].since
    typed = {column: right[column] for column in ("meter", "direction") if right.get(column, "").strip()}
    kept = [each for each in periods if (each.until or date.max) >= first] or periods[-1:]
    rows = [{column: str(cell) for column, cell in point_cells(each).items()} | typed for each in kept]
    for row in rows:
        row["home"] = home
        row["cents_per_kwh"] += " ct" if row["cents_per_kwh"] else ""  # the price was confirmed before
    rows[0]["since"] = str(first)
    return removal + rows


def removing_rows(home: str, periods: Sequence[MeteringPoint]) -> list[dict[str, str]]:
    """Return the rows that remove a member's periods, by ending each before its first day."""
    if not periods:
        raise CellProblem("the member does not have this metering point; choose another", "point")
    return [
        {"home": home, "meter": each.point, "direction": each.direction.value, "since": str(each.since)}
        | {"until": str(each.since - DAY)}
        for each in periods
    ]


def handover_rows(
    home: str, periods: Sequence[MeteringPoint], last_day: str, receiver: Cells
) -> list[dict[str, str]]:
    """Return the rows that end a member's metering point, and give it to `receiver` from the next day on.

    `receiver` has the cell `home` of another member, or the details of a new one. The receiver does not get
    the metering point's own price or tariff, because these were agreed with the earlier member.
    """
    last = read_day(last_day, "until")
    if last is None or last == date.max:
        raise CellProblem("write the last day of the earlier member", "until")
    ending = ending_rows(home, periods, last_day)
    points = dict.fromkeys((row["meter"], row["direction"]) for row in ending)
    return ending + [
        {**receiver, "meter": point, "direction": direction, "since": str(last + DAY)}
        for point, direction in points
    ]


def new_customer_cells(typed: Cells) -> dict[str, str]:
    """Return the cells that are filled in; raise `CellProblem` if the name or the first day is blank."""
    if not typed.get("name", "").strip():
        raise CellProblem("is blank; write the name that stands on invoices", "name")
    if not typed.get("since", "-").strip():
        raise CellProblem("is blank; write the first day that is billed", "since")
    return {column: cell for column, cell in typed.items() if cell.strip()}
