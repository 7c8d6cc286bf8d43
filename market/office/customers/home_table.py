"""The table of homes as a file: its columns in English and German, reading it, and writing it."""

import csv
import io
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.reader_process import read_apart
from market.meter_files.tables.moments import DateOrder, NotAMoment
from market.meter_files.tables.sources import Intake, parts_of
from market.meter_files.tables.table import HEADER_WITHIN_LINES, Block, Line, NoReadings, clean, reading
from market.meter_files.tables.workbooks import TypedCell
from market.office.cells import CellProblem, day_of, printable
from market.office.customers.member_cells import OF_NEW_MEMBERS
from market.office.customers.member_list import as_own_table
from market.office.customers.spreadsheet_damage import as_seen, damage_of, doubts_of_cells
from market.office.customers.tariff_cells import FEED_IN, LAST_CHANGE

MAX_ROWS: Final = 100_000
"""Enough for 30,000 homes with three rows each: for former tenants, or for several metering points."""

MAX_NAMED_COLUMNS: Final = 200
"""Number of ignored columns that get a warning each; the others share one."""

HEADINGS: Final = {
    "home": "home id, pseudonym, haushalt",
    "meter": "meter id, meter number, metering point, zähler, zählernummer, zähler nr, zählpunkt, "
    "zählpunktnummer, zählpunktbezeichnung, zählpunkt bezug",
    "feed_in_meter": "feed-in meter id, export meter, einspeisezähler, einspeisezählpunkt, "
    "zählpunkt einspeisung",
    "connection_kw": "connection, anschluss, anschluss kw, anschlussleistung, anschlussleistung kw",
    "since": "first day, start, start date, move-in, beginn, lieferbeginn, einzug, erster tag, seit",
    "until": "last day, end, end date, move-out, ende, lieferende, auszug, letzter tag, bis",
    "name": "customer, customer name, full name, kunde, kundenname",
    "first_name": "given name, vorname",
    "last_name": "surname, family name, nachname, familienname",
    "address": "adresse, anschrift",
    "street": "straße, straße und hausnummer, str",
    "house_number": "hausnummer, hausnr, hnr",
    "postcode": "postal code, zip, zip code, plz, postleitzahl",
    "town": "city, ort, stadt, wohnort",
    "country": "land",
    "language": "sprache",
    "email": "mail, email address, e-mail-adresse",
    "iban": "",
    "bic": "swift",
    "account_holder": "kontoinhaber",
    "town_for_bank": "",
    "mandate_reference": "mandate, mandate id, mandat, mandatsreferenz, mandatsnummer",
    "mandate_signed_on": "mandate date, mandate signed, signed on, mandatsdatum, mandat vom",
    "mandate_last_used_on": "last collection, letzter einzug, letzte lastschrift",
    "vat_id": "vat number, uid, uid-nummer, ust-id, ust-idnr",
    "owes_vat": "umsatzsteuerpflichtig, ust-pflichtig",
    "vat_since": "ust seit",
    "customer_number": "customer no, kundennummer, kunden nr",
    "resident_since": "lived there since, wohnhaft seit",
}
"""Each column, and its alternative headings; case, accents, spaces and punctuation are ignored."""

SWISS_HEADINGS: Final = {
    "meter": "messpunkt, messpunktbezeichnung, messpunktnummer, messpunkt nr, messpunkt id, messpunkt bezug, "
    "messpunkt verbrauch",
    "feed_in_meter": "messpunkt einspeisung, messpunkt rücklieferung, messpunkt produktion",
    "since": "eintritt, eintrittsdatum, mietbeginn",
    "until": "austritt, austrittsdatum, mietende",
    "street": "strasse nr, strasse und nr",
    "town": "ortschaft",
    "vat_id": "mwst nr, mwst nummer, uid nr",
    "owes_vat": "mwst-pflichtig, mehrwertsteuerpflichtig",
    "customer_number": "member number, member no, mitgliedsnummer, mitgliedsnr, mitglied nr, "
    "mitgliedernummer, mitglieder nr",
}
"""Further headings. They count only if the table has no other heading for their column."""

MEMBER_HEADINGS: Final = {
    "member_tariff": "mitgliedstarif",
    "member_tariff_since": "mitgliedstarif seit",
    "vat_treatment": "ust-regelung",
    "vat_treatment_since": "ust-regelung seit",
    "joining_fee_paid": "beitrittsgebühr bezahlt",
    **{column: column for column in OF_NEW_MEMBERS},
}
"""The further columns of a market that bills by the official split."""

TARIFF_HEADINGS: Final = {
    "tariff": "tarif, tariff name, tarifname",
    "feed_in_cents_per_kwh": "feed-in price, feed-in cents, feed-in tariff, einspeisepreis, einspeisetarif, "
    "einspeisevergütung, rückliefertarif",
    "shares": "takes part, nimmt teil",
    "tariff_since": "tariff from, tarif seit, tarif ab",
    LAST_CHANGE: "tarif geändert am",
}
"""The further columns of a market that supplies its homes in full."""

DAYS: Final = (
    *("since", "until", "mandate_signed_on", "mandate_last_used_on", "vat_since"),
    *("member_tariff_since", "vat_treatment_since", "resident_since", "tariff_since", LAST_CHANGE),
)
IDS: Final = ("home", "meter", "feed_in_meter", "mandate_reference", "vat_id", "customer_number")
VALUES: Final = (*DAYS, "connection_kw", "owes_vat", "joining_fee_paid", "cents_per_kwh", FEED_IN, "shares")
"""The columns that are read by a cell's value; all others are read by its displayed text."""

_DIRECTION: Final = frozenset({"energierichtung", "richtung", "energydirection", "direction"})
_FEEDS_IN: Final = re.compile(r"generat|produ[ck]|erzeug|einspeis|feed|export", re.IGNORECASE)
_FORMULA: Final = r"""(?=[ "']*[=+\-@])"""
_CELL_START: Final = r"(^|[;,\n])"
"""Where a spreadsheet may begin a cell, whichever separator it expects. Source: OWASP, CSV Injection."""
_GUARD: Final = re.compile(f"{_CELL_START}'{_FORMULA}")


def _key(heading: str) -> str:
    return re.sub(r"(?<=[aou])e| ", "", fold(heading.casefold()))  # Zaehler is Zähler


_COLUMNS: Final = {
    _key(heading): column
    for column, others in HEADINGS.items()
    for heading in (column, *filter(None, others.split(", ")))
}
_SWISS: Final = {
    _key(each): column for column, others in SWISS_HEADINGS.items() for each in others.split(", ")
}
_OF_MEMBERS: Final = {_key(e): column for column, other in MEMBER_HEADINGS.items() for e in (column, other)}
_OF_HOMES: Final = {
    _key(heading): column
    for column, others in TARIFF_HEADINGS.items()
    for heading in (column, *others.split(", "))
}
_OF_POINTS: Final = {
    **dict.fromkeys(("tariff", "tarif"), "tariff"),
    **dict.fromkeys(_DIRECTION, "direction"),
    **dict.fromkeys(
        map(_key, ("member", "member number", "mitgliedsnummer", "mitglied nr", "mitgliedernummer")), "member"
    ),
    **dict.fromkeys(map(_key, ("cents_per_kwh", "cent pro kwh")), "cents_per_kwh"),
}
"""The further columns of a table with a row for each metering point."""


class NoHomeTable(CellProblem):
    """No line of a file has the headings of a table of homes."""


class Row(NamedTuple):
    """A row's line number, and its cells by column.

    Attributes
    ----------
    problem : why it cannot be a home, whatever its cells hold
    damage : the cells that a spreadsheet has changed
    doubts : warnings about cells that it may have changed
    """

    line: int
    cells: dict[str, str]
    problem: CellProblem | None = None
    damage: Sequence[CellProblem] = ()
    doubts: Sequence[CellProblem] = ()


@dataclass(frozen=True, slots=True)
class HomeTable:
    """A file's rows, its own heading for each column, the headings that are not imported, and warnings."""

    rows: list[Row]
    headings: dict[str, str]
    ignored: list[str]
    by_point: bool = False
    notes: Sequence[CellProblem] = ()


def read_home_table(
    file: Path,
    *,
    by_point: bool = False,
    most_rows: int | None = None,
    meters_suffice: bool = False,
    areas: str = "",
    encoding: str = "",
) -> HomeTable:
    """Read a CSV file, or the one sheet of a workbook that has homes.

    With `by_point`, a table that has the column direction has a row for each metering point of a member.
    `most_rows` replaces `MAX_ROWS`. With `meters_suffice`, a table needs no other column than meter.
    If exactly one column has the heading `areas`, it is also returned as the column area.
    `encoding` counts for a text that is not in Unicode.

    Raises
    ------
    DataError : the file cannot be read; it is `UnclearEncoding` if a person must choose its encoding
    CellProblem : it has no table of homes, or more than one
    ReaderAway : the process that reads files is not to be had
    """
    return read_apart(file, partial(_read, file, by_point, most_rows, meters_suffice, areas, encoding))


def _read(
    file: Path,
    by_point: bool = False,
    most_rows: int | None = None,
    meters_suffice: bool = False,
    areas: str = "",
    encoding: str = "",
) -> HomeTable:
    table, found = None, []
    with reading(file):
        for part in parts_of(file, Intake(as_shown=True, code_page=encoding)):
            if isinstance(part.content, str | NoReadings):
                continue
            notes = list[CellProblem]()
            lines = as_own_table(_lines(part.content), notes, by_point=by_point)
            if each := _table(lines, by_point, most_rows or MAX_ROWS, meters_suffice, areas):
                found += [part.name] if each.rows else []
                table = replace(each, notes=notes) if each.rows or table is None else table
    if table is None:
        raise NoHomeTable(
            "is no table of homes; give a CSV file or a workbook with the columns meter and name"
        )
    if len(found) > 1:
        raise CellProblem(
            "has homes in several sheets (%(names)s); import one at a time", names=", ".join(found)
        )
    if not table.rows:
        raise CellProblem("has no rows below its heading; add a row for each home")
    return table


def _lines(blocks: Iterable[Block]) -> Iterator[Line]:
    """Yield the number and the cleaned cells of each non-blank line; a `TypedCell` is kept as it is."""
    for block in blocks:
        for line, row in zip(*block, strict=True):
            if any(cells := [cell if isinstance(cell, TypedCell) else clean(cell) for cell in row]):
                yield line, cells


def _table(
    lines: Iterator[Line], by_point: bool, most_rows: int, meters_suffice: bool, areas: str
) -> HomeTable | None:
    known = _COLUMNS | (_OF_MEMBERS if by_point else _OF_HOMES)
    for _, header in islice(lines, HEADER_WITHIN_LINES):
        keys = [_key(cell[:100]) for cell in header]
        columns = [known.get(key, "") for key in keys]
        for at, key in enumerate(keys):
            if not columns[at] and _SWISS.get(key, "") not in columns:
                columns[at] = _SWISS[key]
        if {"home", "meter"} & set(columns) and sum(map(bool, columns)) > 1:
            break
        if meters_suffice and "meter" in columns:
            break
    else:
        return None
    direction = next((at for at, key in enumerate(keys) if key in _DIRECTION), None)
    if by_point := by_point and direction is not None:
        columns = [_OF_POINTS.get(key, column) for key, column in zip(keys, columns, strict=True)]
        direction = None
    area_at = _place_of(areas, header)
    rows = [
        _row(line, cells, columns, direction, area_at)
        for line, cells in islice(lines, most_rows + 1)
        if cells != header
    ]
    if not rows:
        return HomeTable([], {}, [])
    headings = {} if area_at is None else {"area": printable(header[area_at])}
    for column, heading in zip(columns, map(printable, header), strict=True):
        if column in headings:
            raise CellProblem(
                "%(one)s and %(other)s mean the same; rename one", one=headings[column], other=heading
            )
        if column:
            headings[column] = heading
    if {"house_number", "postcode", "town"} & set(columns) and not {"address", "street"} & set(columns):
        raise CellProblem("has parts of addresses without their streets; call that column street")
    if len(rows) > most_rows or next(lines, None):
        raise CellProblem("has more than %(most)s rows; split it", most=most_rows)
    _settle_day_order(rows)
    ignored = [printable(cell[:100]) for column, cell in zip(columns, header, strict=True) if not column]
    ignored = list(filter(None, ignored))
    if len(ignored) > MAX_NAMED_COLUMNS:
        ignored[MAX_NAMED_COLUMNS:] = [f"{ignored[MAX_NAMED_COLUMNS]} … {ignored[-1]}"]
    return HomeTable(rows, headings, ignored, by_point)


def _place_of(heading: str, header: Sequence[str]) -> int | None:
    """Return the index of the only column that has a heading."""
    places = [
        at for at, cell in enumerate(header) if (_key(cell[:100]) or cell) == (_key(heading) or heading)
    ]
    return places[0] if heading and len(places) == 1 else None


def _row(
    line: int, cells: list[str], columns: Sequence[str], direction: int | None, area_at: int | None
) -> Row:
    if any(cells[len(columns) :]):
        return Row(
            line, {}, CellProblem("has more cells than the heading; put text with a comma in quotation marks")
        )
    if any(columns[len(cells) :]):
        return Row(line, {}, CellProblem("has fewer cells than the heading; check that the file is whole"))
    if direction is not None and any(map(_FEEDS_IN.match, cells[direction : direction + 1])):
        sentence = CellProblem(
            "is a feed-in meter; write its ID into the column feed_in_meter of its home's row, or empty "
            "its direction if it is a home of its own",
            "meter",
        )
        return Row(line, {}, sentence)
    named = {column: cell for column, cell in zip(columns, cells, strict=False) if column}
    if area_at is not None and area_at < len(cells):
        named["area"] = cells[area_at]
    damage = [
        found for column, cell in named.items() if column not in VALUES and (found := damage_of(cell, column))
    ]
    texts = {
        column: _GUARD.sub(r"\1", str(cell) if column in VALUES else as_seen(cell))
        for column, cell in named.items()
    }
    return Row(line, texts, None, damage, list(doubts_of_cells(named)))


def _settle_day_order(rows: Sequence[Row]) -> None:
    """Rewrite dates such as 03/04/2026 as ISO dates, if others such as 25/04/2026 show the order."""
    open_days = [(row.cells, column) for row in rows for column in DAYS if "/" in row.cells.get(column, "")]
    readings = [_readings(cells[column]) for cells, column in open_days]
    if len(proven := {order for each in readings if len(each) == 1 for order in each}) == 1:
        [order] = proven
        for (cells, column), each in zip(open_days, readings, strict=True):
            cells[column] = str(each.get(order, cells[column]))


def _readings(text: str) -> dict[DateOrder, date]:
    found = {}
    for order in DateOrder:
        with suppress(NotAMoment):
            found[order] = day_of(text, order)
    return found


def write_table(
    columns: Sequence[str], rows: Iterable[Mapping[str, str | Decimal]], *, separator: str = ","
) -> bytes:
    """Return a CSV file whose text cells a spreadsheet will neither evaluate nor round.

    Beside semicolons, numbers have decimal commas.
    """
    text = io.StringIO()
    writer = csv.writer(text, delimiter=separator)
    writer.writerow(columns)
    writer.writerows([_as_text(row.get(column, ""), column, separator) for column in columns] for row in rows)
    return text.getvalue().encode("utf-8-sig")  # without the byte order mark Excel reads Windows-1252


def _as_text(cell: str | Decimal, column: str, separator: str) -> str:
    if isinstance(cell, Decimal):
        return f"{cell:f}".replace(".", "," if separator == ";" else ".")
    if column in (*IDS, "area") and re.fullmatch(r"\d[\d./eE-]*", cell):
        return f'="{cell}"'
    return re.sub(_CELL_START + _FORMULA, r"\1'", cell)
