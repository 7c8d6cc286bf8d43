"""Importing homes and customers: plan what rows would change, and carry a plan out.

Planning changes nothing. An edit of one customer is an import of one row, so both have the same checks.
"""

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from datetime import date
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from market.billing.bank.swiss import FRANCS
from market.billing.customers import Customer, Language
from market.billing.invoicing.meter_weights import read_weights, weights_in
from market.billing.invoicing.numbering import writing
from market.households.household import Household
from market.office.approval_requests.guarded_actions import MemberPrices
from market.office.approval_requests.previews import Preview, PreviewLine
from market.office.approval_requests.store import ApprovalNeeded, store_request
from market.office.cells import BadCells, CellProblem, Cells, Say, noting, rounded
from market.office.changes.change_log import command_user, follow_files, log_homes, log_points
from market.office.customers.customer_cells import (
    cells_of,
    cells_of_home,
    choices_of,
    customer_from,
    doubts_of_email,
)
from market.office.customers.home_cells import home_cells, household_from, read_connection_kw
from market.office.customers.home_table import HomeTable, Row, write_table
from market.office.customers.lookup import CUSTOMERS, customers_in_file, homes_customers
from market.office.customers.member_cells import (
    CHOICES,
    MEMBER_COLUMNS,
    changes_billed_price,
    changes_billed_tariff,
    doubts_of_member,
    foreign_treatments,
    needs_price_permission,
    sets_own_price,
    unknown_tariffs,
)
from market.office.customers.second_person import has_four_eyes
from market.office.customers.spreadsheet_damage import PADDED
from market.office.customers.tariff_cells import EARLIER_TARIFFS, LAST_CHANGE, TARIFF_COLUMNS, tariff_cells
from market.office.homes.doubts import (
    LONG_IDS,
    doubts_of_customer,
    doubts_of_letter,
    maybe_rounded,
    rounded_ids,
    short_numbers,
)
from market.office.homes.leavers import rows_by_point
from market.office.homes.members import POINT_COLUMNS, Members, fold_members, point_cells, point_changes
from market.office.homes.other_meters import TIMEOUT_S, add_further_meter, further_meters
from market.office.homes.price_periods import PricePeriod
from market.office.homes.roster import ImportRoster
from market.office.homes.row_prices import RowPrices
from market.office.homes.tariff_changes import first_uninvoiced_day, mark_days_due
from market.office.invoice_runs.progress import mark_preview_outdated
from market.office.invoice_runs.report import ask_for_run
from market.storage.folder import Town
from market.storage.meter_periods import NameTaken, PeriodChange, named
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, FieldChange
from market.storage.records.points import MeteringPoint
from market.storage.records.transaction import Transaction
from market.tariffs.home_choices import TariffChoices
from market.tariffs.tariff import TariffError
from wattloom.file_locks import lock_file

NO_TEXT: Final = "\N{EN DASH}"

HOME_COLUMNS: Final = tuple(home_cells(Household(home="", meter="")))
COLUMNS: Final = (*HOME_COLUMNS[:-1], *cells_of(None), HOME_COLUMNS[-1])
"""The columns of an export. `resident_since` is last, so that the older columns keep their places."""

CHANGEABLE: Final = (*HOME_COLUMNS, "inherited_tariffs")
"""The fields of a household that a row can change."""

POINT_EXPORT_COLUMNS: Final = (
    *("home", *POINT_COLUMNS),
    *(each for each in cells_of(None) if each != "customer_number"),
    *(*MEMBER_COLUMNS, "customer_number"),  # last, so that the older columns keep their places
)

TEMPLATE_COLUMNS: Final = (
    *("meter", "feed_in_meter", "connection_kw", "since", "until"),
    *("name", "street", "postcode", "town", "language", "email"),
    *("iban", "mandate_reference", "mandate_signed_on"),
)


class Remark(msgspec.Struct, frozen=True, omit_defaults=True):
    """An error or warning about a cell; `column` is the file's own heading, and `line` 0 the whole file.

    Fields
    ------
    remedy : the task that solves the problem: `move`, `change-meter`, `points`, `customer` or `community`
    home : the home for which that task must be done
    """

    line: int
    column: str
    sentence: str
    home: str = ""
    remedy: str = ""


class HomeChange(msgspec.Struct, frozen=True, kw_only=True):
    """The changes that one row makes to a home; `name` is the customer's.

    Fields
    ------
    prices : the resulting periods, if the home is new or its prices change
    """

    line: int
    home: str
    name: str
    fields: list[FieldChange]
    prices: list[PricePeriod] = []


class ImportResult(msgspec.Struct, kw_only=True):
    """The result of an import, or its preview.

    Fields
    ------
    unchanged : homes that are as their rows say
    faults : why rows cannot be imported
    warnings : remarks on cells that are imported, but should be checked
    digest : a hash of the changes; an import that is given it makes these changes or none
    """

    new: list[HomeChange] = []
    changed: list[HomeChange] = []
    unchanged: list[str] = []
    faults: list[Remark] = []
    warnings: list[Remark] = []
    digest: str = ""
    is_applied: bool = False

    @property
    def bad_rows(self) -> int:
        """How many rows have faults."""
        return len({each.line for each in self.faults})


def import_homes(
    town: Town,
    records: Records,
    table: HomeTable,
    *,
    today: date,
    now_s: int,
    apply: bool = False,
    skip_bad_rows: bool = False,
    digest: str | None = None,
    say: Say = str,
    by: ChangeAuthor | None = None,
    may_set_prices: bool = True,
    is_approved: bool = False,
    clock_day: date | None = None,
) -> ImportResult:
    """Return a table's changes, and with `apply` store them, all in one transaction.

    Parameters
    ----------
    now_s : start of validity of the new homes' certificates
    skip_bad_rows : take the good rows of a table with faults; else such a table changes nothing
    digest : the hash from a preview; nothing is stored if the changes now differ from it
    say : turns the messages of remarks into text
    by : for the log of changes; None: the user of this process
    may_set_prices : whether rows may change the prices and tariffs of members
    is_approved : whether a second person has approved changes of the prices of invoiced months
    clock_day : the day by the clock, if `today` is that of a service which has stopped; new prices follow it

    Raises
    ------
    BillingError : `customers.yaml` has a mistake
    ApprovalNeeded : the table changes prices of invoiced months, so all of it waits for a second person
    """
    make_plan = partial(_ImportPlan, town, records, table, today, clock_day or today, say, may_set_prices)
    if not apply:
        return make_plan().result
    with lock_file(town.path / "import.lock", wait=True):
        follow_files(town, records)  # else a file's edit would vanish behind this change
        plan = make_plan()
        if (skip_bad_rows or not plan.result.faults) and digest in (None, plan.result.digest):
            if plan.corrects_prices and not is_approved and has_four_eyes(town):
                raise ApprovalNeeded(town, _ask_approval(records, table, plan.result, by or command_user()))
            people = plan.people()

            def log(transaction: Transaction, change: PeriodChange) -> None:
                transaction.put_points(plan.points)
                log_homes(town, by or command_user(), people, transaction, change)
                log_points(transaction.log, by or command_user(), plan.point_changes)
                of_known_homes = [each for each in plan.prices.changes if each.home.home in change.before]
                mark_days_due(town, transaction, of_known_homes, today)

            with writing(town.invoices, patience_s=TIMEOUT_S) if plan.further else nullcontext():
                town.change_periods(
                    records, plan.homes, today=today, now_s=now_s, customers=plan.customers, log=log
                )
                for meter, member in plan.further:
                    add_further_meter(town, records, meter, member, today=today, by=by or command_user())
            plan.result.is_applied = True
            mark_preview_outdated(town)
            if plan.corrects_prices and town.mode.bills_automatically and town.invoices.is_dir():
                ask_for_run(town)
    return plan.result


def import_preview(result: ImportResult) -> Preview:
    """Return what a second person sees of an import: each changed column of each home."""
    changes = [*result.new, *result.changed]
    notes = [
        f"{change.name} ({change.home}), {field.column}: {field.before or NO_TEXT} → {field.after or NO_TEXT}"
        for change in changes
        for field in change.fields
    ]
    return Preview(lines=[PreviewLine(home=each.home, cents=0) for each in changes], note="\n".join(notes))


def _ask_approval(records: Records, table: HomeTable, result: ImportResult, by: ChangeAuthor) -> int:
    """Store the good rows of a table as a request, and return its number."""
    bad_lines = {each.line for each in result.faults}
    rows = {row.line: dict(row.cells) for row in table.rows if row.line not in bad_lines}
    homes = [*(each.home for each in (*result.new, *result.changed)), *result.unchanged]
    action = MemberPrices(rows=rows, by_point=table.by_point, homes=homes)
    return store_request(records, by, action, import_preview(result))


def one_row(home: str, cells: Cells) -> HomeTable:
    """Return the table that changes some cells of one home."""
    return HomeTable([Row(1, {**cells, "home": home})], {}, [])


def editable_home_columns(town: Town) -> tuple[str, ...]:
    """Return the columns of the home itself that an edit of one customer may change."""
    return () if town.mode.has_metering_points else ("connection_kw", "resident_since")


def customer_columns(town: Town) -> list[str]:
    """Return the columns that an edit of one customer may change."""
    return [*cells_of(None), *(MEMBER_COLUMNS if town.mode.has_member_terms else TARIFF_COLUMNS)]


def export_homes(town: Town, records: Records, *, separator: str = ",") -> bytes:
    """Return all homes and customers as a CSV file, which imports again without a change."""
    customers = homes_customers(town, records)
    if town.mode.has_metering_points:
        by_point = (
            {"home": home, **point_cells(each), **cells_of(customers.get(home), is_member=True)}
            for home, points in records.points().items()
            for each in points
        )
        return write_table(POINT_EXPORT_COLUMNS, by_point, separator=separator)
    homes = records.households()
    rows = (
        home_cells(home)
        | cells_of_home(customers.get(home.home), home)
        | {"agent_orders": "yes" if home.agent_orders else "no"}
        for home in homes
    )
    trading = town.settings.trading
    has_orders = trading.kind == "peer-to-peer" or trading.market
    columns = (*COLUMNS, "agent_orders") if has_orders else COLUMNS
    if any(choices_of(customers.get(home.home), home) for home in homes):
        columns += (*TARIFF_COLUMNS, LAST_CHANGE)
    return write_table(columns, rows, separator=separator)


def template(*, separator: str = ",", by_point: bool = False) -> bytes:
    """Return a CSV file with the usual columns. It has no example row, which might get imported."""
    of_customer = TEMPLATE_COLUMNS[TEMPLATE_COLUMNS.index("name") :]
    return write_table(
        (*POINT_COLUMNS, *of_customer, "vat_id", "vat_treatment", "member_tariff")
        if by_point
        else TEMPLATE_COLUMNS,
        (),
        separator=separator,
    )


@dataclass(frozen=True, slots=True)
class _GoodRow:
    """A good row: the home and its customer, before and after."""

    home: Household
    customer: Customer | None
    before: Household | None
    customer_before: Customer | None
    points: Sequence[FieldChange] = ()

    def fields(self, *, is_member: bool) -> list[FieldChange]:
        """Return the columns that differ."""
        before = home_cells(self.before) if self.before else {}
        before |= cells_of(self.customer_before, is_member=is_member)
        after = home_cells(self.home) | cells_of(self.customer, is_member=is_member)
        if not is_member:
            before |= tariff_cells(choices_of(self.customer_before, self.before))
            after |= tariff_cells(choices_of(self.customer, self.home))
        columns = (*COLUMNS[1:], *MEMBER_COLUMNS, *(f"{each}_before" for each in CHOICES))
        columns += (*TARIFF_COLUMNS, EARLIER_TARIFFS)
        changed = (FieldChange(column, before.get(column, ""), after.get(column, "")) for column in columns)
        return [each for each in changed if each.before != each.after] + list(self.points)


class _ImportPlan:
    """The changes that a table makes: `result` for people, `homes` and `customers` for the records."""

    def __init__(
        self,
        town: Town,
        records: Records,
        table: HomeTable,
        today: date,
        clock_day: date,
        say: Say,
        may_set_prices: bool,
    ) -> None:
        self._may_set_prices = may_set_prices
        self.result = ImportResult()
        self.customers: dict[str, Customer] = {}
        self.customers_before: dict[str, Customer | None] = {}
        self._added: list[Household] = []
        self._changes: dict[str, dict[str, object]] = {}
        self._records = records
        self._table = table
        self._today = today
        self._say = say
        self._tariff = None
        with suppress(TariffError):
            self._tariff = town.stated_tariff()
        self._currency = self._tariff.currency if self._tariff else ""
        self._roster = ImportRoster(
            town, records, today, named={row.cells.get("home", "") for row in table.rows}
        )
        self.points: dict[str, list[MeteringPoint]] = {}
        self.point_changes: dict[str, Sequence[FieldChange]] = {}
        self._points_before = records.points()
        self._members = Members(table.rows, {}, {})
        self._mode = town.mode
        self._language = Language(town.settings.language)
        # A treasurer bills a quarter after it has ended, so a new member may have left already.
        self._unbilled_from = town.earliest_day(today) if town.mode.bills_days_on_request else None
        self._is_member = town.mode.has_member_terms
        if self._is_member:
            self._prices_free_from = town.mode.first_free_day(town, records)
        else:
            self._prices_free_from = first_uninvoiced_day(town, records) or date.min
        self.prices = RowPrices(town, records, self._roster, clock_day, self._prices_free_from)
        self.corrects_prices = False
        if table.by_point or self._mode.has_metering_points:
            of_points, others = rows_by_point(table, self._points_before, self._roster.customers)
            folded = fold_members(of_points, self._points_before, self._roster.customers)
            self._members = folded._replace(rows=[*folded.rows, *others])
        for line, problems in self._members.faults.items():
            self.result.faults += self._remarks(line, problems)
        rows = [
            row._replace(cells=self._roster.with_meters_as_stored(row.cells)) for row in self._members.rows
        ]
        self._roster.note_listed(row.cells for row in rows)
        self.prices.note_listed(row.cells for row in rows)
        self._rounded = rounded_ids(rows)
        self._lines = dict[str, int]()
        self._doubted: set[str] = set()
        short = short_numbers(rows)
        for row in sorted(rows, key=lambda row: not row.cells.get("until")):  # move-outs free meters
            problems = [row.problem] if row.problem else []
            if not problems:
                with noting(problems):
                    self._keep(row, self._take(row), short.get(row.line, []))
            self.result.faults += self._remarks(row.line, problems)
        self.further = self._find_further_meters(town) if self._added and town.mode.has_other_meters else []
        self.result.warnings += self._remarks(0, list(self._doubts_of_file(town)))
        for entries in (self.result.new, self.result.changed, self.result.faults, self.result.warnings):
            entries.sort(key=lambda each: each.line)
        changes = msgspec.json.encode([self.result.new, self.result.changed])
        self.result.digest = hashlib.sha256(changes).hexdigest()

    def homes(self, known: Mapping[str, Household]) -> list[Household]:
        """Return the new and the changed homes; other fields that changed since planning are kept."""
        if taken := [each.home for each in self._added if each.home in known]:
            raise NameTaken(home=taken[0])
        changed = [replace(named(known, name), **fields) for name, fields in self._changes.items()]
        return [*changed, *self._added]

    def people(self) -> dict[str, tuple[Customer | None, Customer]]:
        """Return the new and the changed customers, before and after."""
        return {name: (self.customers_before[name], each) for name, each in self.customers.items()}

    def _customer(self, row: Row, before: Customer | None, home: Household | None) -> Customer:
        if self._is_member:
            return customer_from(row.cells, before, language=self._language)
        # Release 0.11.0 exported the stored day in `tariff_since`, and had no column for the last change.
        is_earlier_export = {*COLUMNS, *TARIFF_COLUMNS} <= row.cells.keys() and LAST_CHANGE not in row.cells
        return self.prices.customer(row.cells, before, home, self._language, has_stored_day=is_earlier_export)

    def _find_further_meters(self, town: Town) -> list[tuple[Household, str]]:
        """Return the new homes that are a member's further meter, each with that member, and say so."""
        split = set(weights_in(read_weights(town.invoices), date.max))
        found = further_meters(
            self._added, self._roster.homes, self._roster.customers | self.customers, split
        )
        lines = {self._lines[each] for each in found}
        self.result.warnings = [
            each
            for each in self.result.warnings
            if not (each.line in lines and each.remedy == "change-meter")
        ]
        notice = CellProblem(
            "this member has another meter already, so both are billed on one invoice", "meter"
        )
        for line in lines:
            self.result.warnings += self._remarks(line, [notice])
        return [(each, found[each.home]) for each in self._added if each.home in found]

    def _take(self, row: Row) -> _GoodRow:
        """Parse and check a row. May raise `CellProblem` or `BadCells`."""
        roster = self._roster
        problems = list[CellProblem]()
        name = roster.home_of(row.cells)
        if name in self._lines:
            raise CellProblem(
                "line %(line)s has the same home; leave one row, or give two tenants of a meter their days",
                "home" if row.cells.get("home") else "meter",
                line=self._lines[name],
            )
        before = roster.homes.get(name)
        customer_before = roster.customers.get(name)
        known = (home_cells(before) if before else {}) | cells_of(customer_before)
        damage = {
            each: rounded(row.cells[each], each)
            for each in LONG_IDS
            if (each, row.cells.get(each)) in self._rounded
        }
        damage |= {each.column: each for each in row.damage}
        problems += [each for column, each in damage.items() if row.cells[column] != known.get(column)]
        home = before
        customer = customer_before
        points = self._members.points.get(row.line)
        changes = list(point_changes(self._points_before.get(name, ()), points)) if points is not None else []
        with noting(problems):
            if points is not None:
                home = self._member(name, before, points if changes or before is None else None)
                if connection_kw := read_connection_kw(row.cells.get("connection_kw", ""), "connection_kw"):
                    home = replace(home, connection_kw=connection_kw)
            elif before is None and self._mode.has_metering_points:
                raise CellProblem(
                    "a new member needs a row for each metering point, with the column direction"
                )
            else:
                home = household_from(
                    row.cells, name, before, today=self._today, unbilled_from=self._unbilled_from
                )
            problems += roster.problems_of_home(home, before) if home != before else ()
        with noting(problems):
            if home is not None and before is None:
                home = self.prices.with_inherited(home)
            if customer_before or _names_a_customer(row.cells, home):
                customer = self._customer(row, customer_before, home)
                problems += roster.problems_of_mandate(name, customer) if customer != customer_before else ()
                stored = customer_before.vat_treatments if customer_before else ()
                problems += foreign_treatments(customer.vat_treatments, stored, self._currency)
        if not self._may_set_prices:
            problems += self._price_problems(name, points or (), customer, choices_of(customer_before, home))
        if problems or home is None:
            raise BadCells(problems)
        free = self._prices_free_from
        if changes and changes_billed_price(points or (), self._points_before.get(name, ()), free):
            self.corrects_prices = True
        if customer and changes_billed_tariff(customer, customer_before, free):
            self.corrects_prices = True
        home = replace(home, home=name or roster.lost_name(home, customer, points or ()) or roster.new_name())
        return _GoodRow(
            replace(home, meter=home.meter or home.home), customer, before, customer_before, changes
        )

    def _price_problems(
        self, home: str, points: Sequence[MeteringPoint], customer: Customer | None, before: TariffChoices
    ) -> Iterator[CellProblem]:
        if sets_own_price(points, self._points_before.get(home, ())):
            yield needs_price_permission("cents_per_kwh")
        if customer is not None and (customer.tariffs or ()) != before:
            yield needs_price_permission("member_tariff" if self._is_member else "tariff")

    def _member(
        self, name: str, before: Household | None, points: Sequence[MeteringPoint] | None
    ) -> Household:
        """Return a member's household, with its first and last day taken from its metering points."""
        home = before or Household(home=name, meter="")
        if not points:
            return home
        last = max(each.until or date.max for each in points)
        last_until = None if last == date.max else last
        until = home.until if home.wants_erasure else last_until
        return replace(home, since=min(each.since for each in points), until=until)

    def _keep(self, source: Row, row: _GoodRow, short: Sequence[CellProblem]) -> None:
        line, home, customer, name = source.line, row.home, row.customer, row.home.home
        self._lines[name] = line
        if not (fields := row.fields(is_member=self._is_member)):
            self.result.unchanged.append(name)
            return
        # An xls file has the same doubt in every row of a column; its first row stands for all.
        doubts = [each for each in source.doubts if each.column not in self._doubted]
        self._doubted |= {each.column for each in doubts if each.column in PADDED}
        doubts += maybe_rounded({each.column: each.after for each in fields})
        doubts += doubts_of_email(source.cells)
        if row.before is None:
            doubts += self._roster.doubts_of_name(home, customer, self._members.points.get(line, ()))
        periods = []
        choices = choices_of(customer, home)
        if not self._is_member and (row.before is None or choices != choices_of(row.customer_before, home)):
            doubts += self.prices.note(
                home, choices_of(row.customer_before, home), choices, is_new=not row.before
            )
            periods = self.prices.outlook.periods(choices, home)
        self.result.warnings += self._remarks(line, [*short, *doubts, *self._doubts(row)])
        if customer is not None:  # the customer now has what the home inherited
            home = replace(home, inherited_tariffs=msgspec.UNSET)
        self._roster.put(home, customer)
        if row.points:
            self.points[name], self.point_changes[name] = self._members.points[line], row.points
        change = HomeChange(
            line=line, home=name, name=customer.name if customer else "", fields=fields, prices=periods
        )
        (self.result.changed if row.before else self.result.new).append(change)
        if row.before is None:
            self._added.append(home)
        elif changed := [each for each in CHANGEABLE if getattr(home, each) != getattr(row.before, each)]:
            self._changes[name] = {each: getattr(home, each) for each in changed}
        if customer is not None and customer != row.customer_before:
            self.customers[name] = replace(customer, since=None, until=None)
            self.customers_before[name] = row.customer_before

    def _doubts(self, row: _GoodRow) -> Iterator[CellProblem]:
        yield from self._roster.doubts_of_home(row.home, row.before)
        if row.before is None and self._roster.is_billed_afterwards(row.home):
            yield CellProblem(
                "%(day)s is past; the days since then on which the market ran are billed afterwards",
                "since",
                day=row.home.since,
            )
        if row.customer is None:
            yield CellProblem("is blank, so the home gets no invoice", "name")
        elif row.customer != row.customer_before:
            yield from doubts_of_customer(
                row.customer, row.customer_before, today=self._today, in_francs=self._currency == FRANCS
            )
            if self._is_member:
                yield from doubts_of_member(row.customer, row.customer_before)
            elif changes_billed_tariff(row.customer, row.customer_before, self._prices_free_from):
                yield CellProblem(
                    "this day is in a month that is invoiced, so invoices are corrected", "tariff_since"
                )
            yield from doubts_of_letter(self._records, row.home.home, row.customer, row.customer_before)
            if row.before is None and (other := self._roster.namesake(row.customer)):
                yield CellProblem(
                    "%(home)s has the same name and address; if it has got this meter, enter a meter change",
                    "meter",
                    home=other,
                    remedy="points" if self._mode.has_metering_points else "change-meter",
                )

    def _doubts_of_file(self, town: Town) -> Iterator[CellProblem]:
        yield from self._table.notes
        names = {each.tariff for own in self.points.values() for each in own}
        names |= {one.name for each in self.customers.values() for one in each.tariffs or ()}
        with suppress(TariffError):
            yield from unknown_tariffs(town.stated_tariff(), names)
        yield from self.prices.doubts_of_file()
        for heading in self._table.ignored:
            yield CellProblem("the column %(heading)s is not imported", heading=heading)
        gets_english = self._language is Language.ENGLISH and "language" not in self._table.headings
        if self._added and self.customers and gets_english:
            yield CellProblem("there is no column language, so new customers get English invoices")
        if town.settings.trading.kind == "peer-to-peer" and not all(
            home.resident_since for home in self._added
        ):
            yield CellProblem(
                "agents can use earlier readings, and trade from the first day, only if the column "
                "resident_since says since when the customer has lived there"
            )
        if self._added and self.customers and not (town.path / CUSTOMERS).is_file():
            yield CellProblem("invoices need the utility's name, address and IBAN", remedy="community")
        written = customers_in_file(town)
        has_mandates = self._currency != FRANCS and any(each.mandate for each in self.customers.values())
        if has_mandates and written and not written.utility.creditor_id:
            yield CellProblem(
                "direct debits need your creditor ID; until you enter it, invoices ask for a transfer",
                remedy="community",
            )

    def _remarks(self, line: int, problems: Sequence[CellProblem]) -> list[Remark]:
        headings: Mapping[str, str] = self._table.headings
        return [
            Remark(
                line,
                headings.get(each.column, each.column),
                self._say(each.message),
                home=each.message.values.get("home", "") if each.remedy else "",
                remedy=each.remedy,
            )
            for each in problems
        ]


def _names_a_customer(cells: Cells, home: Household | None) -> bool:
    """Tell whether a row has customer data, beyond a form's drop-down fields and the inherited prices."""
    inherited = tariff_cells(choices_of(None, home))
    return any(
        cell and cell != inherited.get(column)
        for column, cell in cells.items()
        if column not in (*HOME_COLUMNS, "language", "owes_vat", "joining_fee_paid", "shares", LAST_CHANGE)
    )
