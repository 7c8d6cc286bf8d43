"""Find each home's meters and its area in the customer list that `market import-homes` reads."""

import re
import unicodedata
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from difflib import get_close_matches
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from msgspec import structs

from market.assessment.readings import MeterReadings, PairedSlots
from market.meter_files.large.parsing import MAX_HOMES
from market.meter_files.meter_ids import ungrouped
from market.meter_files.tables.numbers import GAPS
from market.meter_files.tables.table import DataError
from market.office.cells import SCIENTIFIC, CellProblem, read_id, read_text, rounded
from market.office.customers.home_cells import read_connection_kw
from market.office.customers.home_table import HomeTable, NoHomeTable, Row, read_home_table
from market.office.customers.tariff_cells import TARIFF_COLUMNS, read_tariff_cells
from market.tariffs.home_choices import MAIN_TARIFF, TariffChoices
from market.tariffs.tariff import Tariff
from wattloom.text import WINDOWS_1252

METER_COLUMNS: Final = ("meter", "feed_in_meter")
TOTAL_LABELS: Final = ("total", "totals", "sum", "summe", "gesamt", "gesamtergebnis")
"""A spreadsheet's row of totals has one of these in place of a meter ID."""
WHOLE_NUMBER: Final = re.compile(r"0*(\d+|\d{1,3}([.,' ]\d{3})+)(\.0)?")
"""Matches the ways in which a spreadsheet may write the number of an area."""
MAX_AREA_CHARACTERS: Final = 100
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
    choices : the tariffs of the homes that have their own, by main meter
    unread_columns : the headings that mean nothing to an import
    area_column, areas : the heading of the column of areas, and each home's area; empty for one pool
    other_areas_meters, homes_in_other_areas : the meters and the number of homes that were not chosen
    """

    file: Path
    unread_columns: Sequence[str] = ()
    homes: dict[str, str] = field(default_factory=dict)
    meters: dict[str, str] = field(default_factory=dict)
    connections_kw: dict[str, float] = field(default_factory=dict)
    choices: dict[str, TariffChoices] = field(default_factory=dict)
    area_column: str = ""
    areas: dict[str, str] = field(default_factory=dict)
    other_areas_meters: Collection[str] = ()
    homes_in_other_areas: int = 0

    def in_areas(self, names: Sequence[str]) -> "CustomerList":
        """Return the list with the homes of some areas only. Raises `DataError` for an unknown area."""
        known = {_area_key(area): area for area in self.areas.values()}
        if unknown := next((name for name in names if _area_key(name) not in known), None):
            closest = get_close_matches(_area_key(unknown), known, cutoff=0)
            remedy = f"give --only-area one of its names, such as {', '.join(known[key] for key in closest)}"
            raise DataError(
                file=self.file, column=self.area_column, problem=f"has no area {unknown}", remedy=remedy
            )
        chosen = {known.get(_area_key(name)) for name in names}
        areas = {main: area for main, area in self.areas.items() if area in chosen}
        meters = {meter: main for meter, main in self.meters.items() if main in areas}
        homes = {main: self.homes[main] for main in areas}
        return replace(
            self,
            homes=homes,
            meters=meters,
            areas=areas,
            other_areas_meters=self.meters.keys() - meters.keys(),
            homes_in_other_areas=len(self.homes) - len(homes),
        )

    def unknown_tariffs(self, tariff: Tariff) -> list[str]:
        """Return the names of tariffs that the list has, and the tariff's file lacks."""
        names = {choice.name for main in self.homes for choice in self.choices.get(main, ())}
        known = "", tariff.name.casefold()
        return sorted(name for name in names if name.casefold() not in known and not tariff.find(name))

    def choices_under(self, tariff: Tariff, meters: Iterable[str]) -> dict[str, TariffChoices]:
        """Return the choices of the homes that have any. A name that is not in `tariffs` means the main one.

        Raises `DataError` if the file has named tariffs, but not all of those in the list.
        """
        if tariff.tariffs and (unknown := self.unknown_tariffs(tariff)):
            remedy = "add it under tariffs in the file for --tariff, or correct the name"
            raise DataError(file=self.file, problem=f"has the unknown tariff {unknown[0]}", remedy=remedy)
        found = {}
        for meter in meters:
            choices = self.choices.get(ungrouped(meter), ())
            known = tuple(
                each if tariff.find(each.name) else structs.replace(each, name="") for each in choices
            )
            if any(structs.replace(each, since=None) != MAIN_TARIFF for each in known):
                found[meter] = known
        return found

    def pairing_remedy(self) -> str:
        """Say how the list should name a home's further meters."""
        remedy = (
            "give each home one row, write a separate export meter in its column feed_in_meter, and list no "
            "production meter"
        )
        if self.unread_columns:
            remedy += f" (these columns are not read: {', '.join(self.unread_columns)})"
        return remedy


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


def read_customers(file: Path, area_column: str = "") -> CustomerList:
    """Read a customer list's meters, limits and tariffs, and any column of areas. May raise `DataError`."""
    try:
        table = _read_table(file, area_column)
    except NoHomeTable as problem:
        remedy = "write the heading meter above the meter IDs, and feed_in_meter above separate export meters"
        raise DataError(file=file, problem="has no column of meter IDs", remedy=remedy) from problem
    except CellProblem as problem:
        raise _as_error(problem, file) from problem
    heading = table.headings.get("area", "")
    if area_column and not heading:
        headings = ", ".join([*table.ignored, *table.headings.values()])
        finding = f"has no column {area_column}, or has several"
        raise DataError(file=file, problem=finding, remedy=f"give --areas one of its headings: {headings}")
    customers = CustomerList(file, [each for each in table.ignored if each != heading], area_column=heading)
    spellings: dict[str, str] = {}
    for row in table.rows:
        if row.cells.get("meter", "").rstrip(":").casefold() in TOTAL_LABELS:
            continue
        try:
            main = _add_row(customers, row)
            if heading:
                _add_area(customers, main, row, spellings)
        except CellProblem as problem:
            raise _as_error(problem, file, row.line, table.headings.get(problem.column)) from problem
    return customers


def _read_table(file: Path, area_column: str) -> HomeTable:
    """Read the table that an import would read. Only if there is none, a column of meter IDs is enough."""
    # A report shows no customer's name, so it does not ask for the encoding.
    read = partial(read_home_table, most_rows=MAX_HOMES, areas=area_column, encoding=WINDOWS_1252)
    try:
        return read(file)
    except NoHomeTable:
        return read(file, meters_suffice=True)


def _add_row(customers: CustomerList, row: Row) -> str:
    """Add a home, and return its main meter. The rows of successive tenants count as one home."""
    damage = (
        problem for problem in row.damage if problem.column in (*METER_COLUMNS, *TARIFF_COLUMNS, "area")
    )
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
    customers.choices[main] = read_tariff_cells(row.cells, customers.choices.get(main, ()))
    return main


def _add_area(customers: CustomerList, main: str, row: Row, spellings: dict[str, str]) -> None:
    """Put a home into its row's area. `spellings` has the first spelling of each area so far."""
    name = read_text(row.cells.get("area", ""), "area", longest=MAX_AREA_CHARACTERS)
    if name.lower() in GAPS:
        raise CellProblem("names no area; write the home's area in every row, or remove the row", "area")
    if SCIENTIFIC.fullmatch(name):
        raise rounded(name, "area")
    if WHOLE_NUMBER.fullmatch(name):
        name = name.replace(" ", "")
    area = spellings.setdefault(_area_key(name), name)
    if area != name and WHOLE_NUMBER.fullmatch(name):
        raise CellProblem(
            "%(name)s may be the area %(other)s; write both alike, or rename one",
            "area",
            name=name,
            other=area,
        )
    if customers.areas.setdefault(main, area) != area:
        raise CellProblem("an earlier row puts this home into another area; leave one", "area")


def _area_key(name: str) -> str:
    """Return the same key for names that differ only in case and spacing, or in the format of a number."""
    text = " ".join(unicodedata.normalize("NFKC", name).split()).casefold()
    number = WHOLE_NUMBER.fullmatch(text)
    return re.sub(r"\D", "", number[1]) if number else text


def _as_error(
    problem: CellProblem, file: Path, line: int | None = None, column: str | None = None
) -> DataError:
    return DataError(file=file, line=line, column=column, problem=problem.message, remedy="correct the list")


def pair_meters(
    meters: Sequence[MeterReadings], customers: CustomerList | None, ignored: Collection[str]
) -> Pairing:
    """Add each feed-in meter to its home. Without a list, each meter is a home."""
    if customers is None:
        return Pairing(list(meters), {}, [], [])
    by_id: dict[str, MeterReadings] = {}
    for meter in meters:
        first = by_id.setdefault(ungrouped(meter.meter), meter)
        if first is not meter:
            problem = f"has one meter that the files spell both {first.meter!r} and {meter.meter!r}"
            raise DataError(file=customers.file, problem=problem, remedy="use one spelling in all files")
    in_files = {*by_id, *map(ungrouped, ignored)}
    without_readings = [meter for meter in customers.meters if meter not in in_files]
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
