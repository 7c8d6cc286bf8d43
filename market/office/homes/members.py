"""A table with a row for each metering point: fold it into a row for each member, with all its points.

Metering points that the table does not name stay as they are.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, timedelta
from decimal import Decimal
from itertools import combinations
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.billing.customers import Customer
from market.meter_files.meter_ids import ungrouped
from market.meter_files.splits.points import PointDirection
from market.office.cells import BadCells, CellProblem, Cells, noting, read_day, read_text, unit_problem
from market.office.changes.change_log import as_one_word
from market.office.customers.customer_cells import customer_from
from market.office.customers.home_table import Row
from market.storage.records.change_log import FieldChange
from market.storage.records.points import MeteringPoint
from market.tariffs.unit_slips import is_doubtful
from market.typed_numbers import CENTS, has_cent_unit, parse_number

POINT_COLUMNS: Final = ("meter", "direction", "since", "until", "cents_per_kwh", "tariff")
NOT_OF_MEMBER: Final = (*POINT_COLUMNS, "member", "feed_in_meter")
PERSON: Final = ("name", "first_name", "last_name", "address", "street", "house_number", "postcode", "town")

DIRECTIONS: Final = {
    PointDirection.CONSUMPTION: re.compile(r"consum|verbrauch|bezug|import", re.IGNORECASE),
    PointDirection.GENERATION: re.compile(r"generat|produ[ck]|erzeug|einspeis|feed|export", re.IGNORECASE),
}
NATIONAL: Final = re.compile(r"(AT|CH)[0-9]")
NATIONAL_LENGTH: Final = 33
"""Austrian and Swiss metering points have this many characters."""

Points = Mapping[str, Sequence[MeteringPoint]]


class Members(NamedTuple):
    """One merged row per member, with each member's metering points and the faults, both by line number."""

    rows: list[Row]
    points: dict[int, list[MeteringPoint]]
    faults: dict[int, list[CellProblem]]


def fold_members(rows: Sequence[Row], stored: Points, customers: Mapping[str, Customer]) -> Members:
    """Return the members of a table; one with a fault in any of its rows is left out."""
    found = Members([], {}, defaultdict(list))
    owners = defaultdict(list)
    groups = _by_member(rows, stored, customers)
    for home, own in groups:
        points = list(stored.get(home, ()))
        problems = dict[int, list[CellProblem]]()
        named = list[MeteringPoint]()
        cells = {"home": home}
        for row in own:
            with noting(problems.setdefault(row.line, [])):
                if (
                    damaged := [row.problem]
                    if row.problem
                    else [e for e in row.damage if e.column == "meter"]
                ):
                    raise BadCells(damaged)
                points = _with_point(points, named, row.cells)
                cells = _joined(cells, row.cells, own[0].line)
        if any(problems.values()):
            found.faults.update(problems)
            continue
        cells = _with_number(cells, own, customers.get(home))
        damage = [each for row in own for each in row.damage if each.column in cells]
        found.rows.append(Row(own[0].line, cells, None, damage))
        found.points[own[0].line] = sorted(points, key=lambda each: (*each.key, each.since))
    changed = {row.cells["home"]: row.line for row in found.rows}
    for line, home, kept in (
        *((0, home, points) for home, points in stored.items() if home not in changed),
        *((row.line, row.cells["home"], found.points[row.line]) for row in found.rows),
    ):
        for point in kept:
            owners[point.key].append((line, home, point))
    for one, other in (pair for alike in owners.values() for pair in combinations(alike, 2)):
        if one[2].overlaps(other[2]):
            for line in filter(None, (one[0], other[0])):  # the one's last day may be what frees it
                found.faults[line].append(
                    CellProblem(
                        "two members have %(point)s on the same days; give the earlier one its last day",
                        "meter",
                        point=one[2].point,
                        home=min(one, other, key=lambda each: (each[2].since, each[0]))[1],
                        remedy="points",
                    )
                )
    return found._replace(rows=[row for row in found.rows if not found.faults.get(row.line)])


def point_cells(point: MeteringPoint) -> dict[str, str | Decimal]:
    """Return the cells of a metering point's row."""
    price = "" if point.cents_per_kwh is None else point.cents_per_kwh
    days = str(point.since), str(point.until or "")
    return dict(
        zip(POINT_COLUMNS, (point.point, point.direction.value, *days, price, point.tariff), strict=True)
    )


def point_changes(before: Sequence[MeteringPoint], after: Sequence[MeteringPoint]) -> Iterator[FieldChange]:
    """Yield a change for each metering point whose days or price differ."""
    for key in dict.fromkeys(each.key for each in (*after, *before)):
        old, new = ("; ".join(_told(e) for e in points if e.key == key) for points in (before, after))
        if old != new:
            yield FieldChange("metering_point", old, new)


def _told(point: MeteringPoint) -> str:
    price = "" if point.cents_per_kwh is None else f" {point.cents_per_kwh.normalize():f} ct/kWh"
    days = f"{point.since}..{point.until or ''}"
    tariff = as_one_word(point.tariff)
    return f"{point.point} {point.direction} {days}{price} {tariff}".strip()


def _by_member(
    rows: Sequence[Row], stored: Points, customers: Mapping[str, Customer]
) -> list[tuple[str, list[Row]]]:
    """Return each member's name on the ledger, empty for a new one, with its rows."""
    by_point = {(each.key, each.since): home for home, points in stored.items() for each in points}
    by_person = {(each.name, each.address): home for home, each in customers.items()}
    groups = defaultdict[object, list[Row]](list)
    homes = defaultdict[object, list[Row]](list)
    for row in rows:
        person = tuple(row.cells.get(each, "").casefold() for each in PERSON)
        groups[
            row.cells.get("home") or row.cells.get("member") or (person if any(person) else row.line)
        ].append(row)
    for own in groups.values():
        names = [own[0].cells.get("home")]
        for row in own:
            with suppress(CellProblem, BadCells):
                point = _read_point(row.cells)
                names.append(by_point.get((point.key, point.since)))
        with suppress(CellProblem, BadCells):
            person_of_row = customer_from(own[0].cells, None)
            names.append(by_person.get((person_of_row.name, person_of_row.address)))
        homes[next(filter(None, names), own[0].line)] += own
    return [(home if isinstance(home, str) else "", own) for home, own in homes.items()]


def _joined(member: Cells, row: Cells, line: int) -> dict[str, str]:
    """Add a row's customer data to that of the member's earlier rows."""
    cells = dict(member)
    for column, cell in row.items():
        if column not in NOT_OF_MEMBER and (cell or column not in cells):
            if cells.get(column, "").casefold() not in ("", cell.casefold()):
                raise CellProblem(
                    "differs from line %(line)s, which has the same member; write the same, or nothing",
                    column,
                    line=line,
                )
            cells[column] = cell
    return cells


def _with_number(cells: dict[str, str], rows: Sequence[Row], known: Customer | None) -> dict[str, str]:
    """Take the column `member` as the number of a new member.

    A known member keeps its number, because a later list may use this column only to group its rows.
    """
    number = rows[0].cells.get("member", "")
    is_named = any(cells.get(each) for each in PERSON)
    is_new = known is None and is_named and not cells.get("customer_number")
    return cells | {"customer_number": number} if is_new and re.fullmatch(r"[\w./-]{1,30}", number) else cells


def _with_point(
    points: Sequence[MeteringPoint], named: list[MeteringPoint], cells: Cells
) -> list[MeteringPoint]:
    """Add a row's metering point, replacing an overlapping entry; with a new price, the old entry ends."""
    new = _read_point(cells)
    if any(new.overlaps(each) for each in named):
        raise CellProblem("is in two rows on the same days; leave one", "meter")
    # A stored ID is accepted, so that a row can end or remove it.
    if (
        NATIONAL.match(new.point)
        and len(new.point) != NATIONAL_LENGTH
        and all(old.point != new.point for old in points)
    ):
        raise CellProblem(
            "%(text)s has %(count)s characters, but a metering point has 33; copy it from the grid operator",
            "meter",
            text=new.point,
            count=len(new.point),
        )
    cents = new.cents_per_kwh
    is_known = any((old.key, old.cents_per_kwh) == (new.key, cents) for old in points)
    is_unusual = cents and is_doubtful(cents, "EUR")  # an official split is billed in euros or francs
    if cents and is_unusual and not is_known and not has_cent_unit(cells["cents_per_kwh"]):
        raise unit_problem(cents, "cents_per_kwh")
    kept = []
    for old in points:
        if old in named or not (old.overlaps(new) or (old.key, old.since) == (new.key, new.since)):
            kept.append(old)
            continue
        new = replace(
            new,
            **{
                each: getattr(old, each) for each in ("until", "cents_per_kwh", "tariff") if each not in cells
            },
        )
        if old.since < new.since and (old.cents_per_kwh, old.tariff) != (new.cents_per_kwh, new.tariff):
            kept.append(replace(old, until=new.since - timedelta(days=1)))
    if (new.until or date.max) < new.since:
        return kept
    named.append(new)
    return [*kept, new]


def _read_point(cells: Cells) -> MeteringPoint:
    point = ungrouped(cells.get("meter", "")).upper()
    price = cells.get("cents_per_kwh", "")
    if not re.fullmatch(r"[A-Z0-9]{1,64}", point):
        raise CellProblem("write the metering point's letters and digits as the grid operator does", "meter")
    stated = cells.get("direction", "")
    direction = next((way for way, words in DIRECTIONS.items() if words.match(stated)), None)
    if direction is None:
        raise CellProblem("write consumption or generation", "direction")
    since, until = (read_day(cells.get(column, ""), column) for column in ("since", "until"))
    if since is None:
        raise CellProblem("is blank; write the metering point's first day in the community", "since")
    if until and (since - until).days > 1:
        raise CellProblem(
            "%(day)s is before the first day, %(first)s; correct one of them", "until", day=until, first=since
        )
    cents = parse_number(price, decimals=4, units=CENTS)
    if price and (cents is None or cents.is_signed() or cents >= 1_000):
        raise CellProblem(
            "%(text)s is no price; write cents per kWh, such as 9.5", "cents_per_kwh", text=price
        )
    tariff = read_text(cells.get("tariff", ""), "tariff", longest=60)
    return MeteringPoint(
        point=point, direction=direction, since=since, until=until, cents_per_kwh=cents, tariff=tariff
    )
