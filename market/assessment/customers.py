"""Decide which meters form a home, from the customer list that `market import-homes` reads."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from market.assessment.readings import MeterReadings, PairedSlots
from market.data.large.parsing import MAX_HOMES
from market.data.meter_ids import ungrouped
from market.data.tables.table import DataError
from market.office.cells import CellProblem, read_id
from market.office.customers.home_cells import read_connection_kw
from market.office.customers.home_table import HomeTable, NoHomeTable, Row, read_home_table

METER_COLUMNS: Final = ("meter", "feed_in_meter")
TOTAL_LABELS: Final = ("total", "totals", "sum", "summe", "gesamt", "gesamtergebnis")
"""A spreadsheet's row of totals has one of these in place of a meter ID."""
STRAY_EXPORT_SHARE: Final = 0.01
"""A main meter may export this share of its feed-in meter's energy without a caution."""


@dataclass(frozen=True, slots=True)
class CustomerList:
    """The homes of a customer list. All IDs are `ungrouped`.

    Attributes
    ----------
    homes : each home's feed-in meter, or an empty string, by its main meter
    meters : the main meter of the home to which each meter belongs
    connections_kw : the connection limits that the list states, by meter
    unread_columns : the headings that mean nothing to an import
    """

    file: Path
    unread_columns: Sequence[str] = ()
    homes: dict[str, str] = field(default_factory=dict)
    meters: dict[str, str] = field(default_factory=dict)
    connections_kw: dict[str, float] = field(default_factory=dict)

    def pairing_remedy(self) -> str:
        """Say how the list should name a home's further meters."""
        remedy = (
            "give each home one row, write a separate export meter in its column feed_in_meter, and list no "
            "production meter"
        )
        if self.unread_columns:
            remedy += f" (these columns are not read: {', '.join(self.unread_columns)})"
        return remedy


@dataclass(frozen=True, slots=True)
class WantedMeters:
    """The meters that count: those of the customer list, or else all, apart from the `ignored` ones."""

    customers: CustomerList | None
    ignored: Collection[str]

    def __contains__(self, meter: object) -> bool:
        key = ungrouped(str(meter))
        return key not in self.ignored and (self.customers is None or key in self.customers.meters)

    def is_unlisted(self, meter: str) -> bool:
        """Tell whether a meter is left out only because the customer list lacks it."""
        return meter not in self and ungrouped(meter) not in self.ignored


class Pairing(NamedTuple):
    """The readings of homes, each under the ID of its main meter, and what did not fit the customer list.

    Attributes
    ----------
    feed_in_meters : by main meter
    without_readings : the listed meters that are in no file
    exporting_twice : the main meters that export, although their home has a feed-in meter
    """

    homes: list[MeterReadings]
    feed_in_meters: dict[str, str]
    without_readings: list[str]
    exporting_twice: list[str]


def read_customers(file: Path) -> CustomerList:
    """Read the meters and connection limits of a customer list. May raise `DataError`."""
    try:
        table = _read_table(file)
    except NoHomeTable as problem:
        remedy = "write the heading meter above the meter IDs, and feed_in_meter above separate export meters"
        raise DataError(file=file, problem="has no column of meter IDs", remedy=remedy) from problem
    except CellProblem as problem:
        raise _as_error(problem, file) from problem
    customers = CustomerList(file, table.ignored)
    for row in table.rows:
        if row.cells.get("meter", "").rstrip(":").casefold() in TOTAL_LABELS:
            continue
        try:
            _add_row(customers, row)
        except CellProblem as problem:
            raise _as_error(problem, file, row.line, table.headings.get(problem.column)) from problem
    return customers


def _read_table(file: Path) -> HomeTable:
    """Read the table that an import would read. Only if there is none, a column of meter IDs is enough."""
    try:
        return read_home_table(file, most_rows=MAX_HOMES)
    except NoHomeTable:
        return read_home_table(file, most_rows=MAX_HOMES, meters_suffice=True)


def _add_row(customers: CustomerList, row: Row) -> None:
    """Add a home. Successive tenants have rows with the same meter, and count as one home."""
    damage = (problem for problem in row.damage if problem.column in METER_COLUMNS)
    if problem := row.problem or next(damage, None):
        raise problem
    main, feed_in = (ungrouped(read_id(row.cells.get(column, ""), column)) for column in METER_COLUMNS)
    if not main:
        raise CellProblem("the meter ID is blank; write it as the meter files have it", "meter")
    if feed_in == main:
        raise CellProblem(
            "is the home's meter; leave it blank if one meter counts both directions", "feed_in_meter"
        )
    earlier = customers.homes.get(main)
    if earlier and feed_in not in ("", earlier):
        raise CellProblem("an earlier row gives this home another feed-in meter; leave one", "feed_in_meter")
    connection_kw = read_connection_kw(row.cells.get("connection_kw", ""), "connection_kw")
    for column, meter in zip(METER_COLUMNS, (main, feed_in), strict=True):
        if meter and customers.meters.setdefault(meter, main) != main:
            raise CellProblem("%(meter)s also belongs to another home; leave it in one", column, meter=meter)
        if meter and connection_kw:
            customers.connections_kw[meter] = connection_kw
    customers.homes[main] = earlier or feed_in


def _as_error(
    problem: CellProblem, file: Path, line: int | None = None, column: str | None = None
) -> DataError:
    sentence = str(problem).removeprefix(f"{problem.column}: ")
    finding, _, remedy = sentence.partition("; ")
    return DataError(
        file=file, line=line, column=column, problem=finding, remedy=remedy or "correct the list"
    )


def pair_meters(meters: Sequence[MeterReadings], wanted: WantedMeters) -> Pairing:
    """Add each feed-in meter to its home. Without a list, each meter is a home."""
    customers = wanted.customers
    if customers is None:
        return Pairing(list(meters), {}, [], [])
    by_id: dict[str, MeterReadings] = {}
    for meter in meters:
        first = by_id.setdefault(ungrouped(meter.meter), meter)
        if first is not meter:
            problem = f"has one meter that the files spell both {first.meter!r} and {meter.meter!r}"
            raise DataError(file=customers.file, problem=problem, remedy="use one spelling in all files")
    without_readings = [meter for meter in customers.meters if meter in wanted and meter not in by_id]
    pairing = Pairing([], {}, without_readings, [])
    for key, main in by_id.items():
        if key not in customers.homes:
            continue
        feed_in = by_id.get(customers.homes[key])
        if feed_in is None:
            pairing.homes.append(main)
            continue
        home = _paired(main, feed_in)
        pairing.homes.append(home)
        pairing.feed_in_meters[main.meter] = feed_in.meter
        if main.export_wh > STRAY_EXPORT_SHARE * home.export_wh:
            pairing.exporting_twice.append(main.meter)
    return pairing


def _paired(main: MeterReadings, feed_in: MeterReadings) -> MeterReadings:
    """Return a home's readings. A day is complete only if it is complete for both meters."""
    return MeterReadings(
        main.meter,
        PairedSlots(main.slots, feed_in.slots),
        is_complete=main.is_complete & feed_in.is_complete,
        readings=np.maximum(main.readings, feed_in.readings),
        estimates=np.maximum(main.estimates, feed_in.estimates),
        fault=main.fault or feed_in.fault,
        dispute=main.dispute or feed_in.dispute,
        repeats=main.repeats + feed_in.repeats,
        import_wh=main.import_wh,
        export_wh=feed_in.import_wh + feed_in.export_wh,
    )
