"""Complete import rows that give only a metering point and its last day, using the stored records."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date

from market.billing.customers import Customer
from market.meter_files.meter_ids import ungrouped
from market.office.cells import BadCells, CellProblem, Cells, read_day
from market.office.customers.customer_cells import customer_from
from market.office.customers.home_table import HomeTable, Row
from market.office.homes.members import DIRECTIONS, Points
from market.storage.records.points import MeteringPoint

_Owned = tuple[str, MeteringPoint]


def rows_by_point(
    table: HomeTable, stored: Points, customers: Mapping[str, Customer]
) -> tuple[list[Row], list[Row]]:
    """Return a table's rows of metering points, with those of leavers completed, and its other rows."""
    owners = defaultdict[str, list[_Owned]](list)
    for home, points in stored.items():
        for point in points:
            owners[point.point].append((home, point))
    of_points = list[Row]()
    others = list[Row]()
    for row in table.rows:
        cells = {column: cell for column, cell in row.cells.items() if cell}  # a blank one changes nothing
        is_short = "until" in cells and "meter" in cells and not {"since", "direction"} <= cells.keys()
        if not is_short or (cells["meter"] in stored and not table.by_point):  # a member's name
            (of_points if table.by_point else others).append(row)
            continue
        try:
            owned = owners[ungrouped(cells["meter"]).upper()]
            of_points += [row._replace(cells=each) for each in _completed(cells, owned, customers)]
        except CellProblem as problem:
            of_points.append(row._replace(problem=problem))
    return of_points, others


def _completed(
    cells: Cells, owned: Sequence[_Owned], customers: Mapping[str, Customer]
) -> Iterator[dict[str, str]]:
    """Expand a short row into a full row per energy direction; a Swiss metering point may have both."""
    since, until = (read_day(cells.get(column, ""), column) for column in ("since", "until"))
    fitting = [
        (home, point)
        for home, point in sorted(owned, key=lambda each: each[1].since)
        if cells.get("home", home) == home
        and since in (None, point.since)
        and point.since <= (until or date.min)
        and ("direction" not in cells or DIRECTIONS[point.direction].match(cells["direction"]))
    ]
    if not fitting:
        raise CellProblem(
            "no member has this metering point by that day; correct it, or give direction and first day",
            "meter",
        )
    home, last = fitting[-1]
    if not _is_same_customer(cells, customers.get(home)):
        raise CellProblem(
            "%(home)s has this metering point, and other details; to end it, give only its ID and last day",
            "meter",
            home=home,
        )
    newest = {point.direction: point for owner, point in fitting if owner == home}.values()
    for point in [each for each in newest if (each.until or date.max) >= (until or date.min)] or [last]:
        latest = max(each.since for owner, each in owned if (owner, each.key) == (home, point.key))
        if latest > point.since and until != point.until:
            raise CellProblem(
                "the member has this metering point again from %(day)s; write a whole row for each period",
                "until",
                day=latest,
            )
        yield {**cells, "home": home, "direction": point.direction.value, "since": str(point.since)}


def _is_same_customer(cells: Cells, customer: Customer | None) -> bool:
    """Tell whether a row leaves a customer as it is; otherwise it may be a new tenant's incomplete row."""
    if cells.keys() <= {"home", "member", "meter", "direction", "since", "until"}:
        return True
    with suppress(BadCells):
        return customer_from(cells, customer) == customer
    return False
