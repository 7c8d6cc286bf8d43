"""The homes and customers as they stand while an import is planned; each good row updates them."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, timedelta
from functools import cached_property
from itertools import count
from typing import Final

from market.billing.bank.checks import shared_mandates
from market.billing.customers import Customer
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import GAP
from market.households.household import Household
from market.meter_files.meter_ids import ByMeter, ungrouped
from market.office.cells import BadCells, CellProblem, Cells, lost_zeros, read_day, read_id
from market.office.customers.customer_cells import customer_from
from market.office.customers.lookup import homes_customers
from market.office.homes.home_copies import read_copied_homes
from market.office.homes.lost_homes import is_same_home, read_lost_homes
from market.storage.folder import Town
from market.storage.meter_periods import MeterTaken, require_own_meters
from market.storage.records import Records
from market.storage.records.points import MeteringPoint

METERS: Final = ("meter", "feed_in_meter")
FAR_AHEAD: Final = timedelta(days=366)
LOOK_ALIKES: Final = str.maketrans("OIL", "011")
TOTAL: Final = re.compile(r"(grand |sub|gesamt|zwischen)?(total|sum|summe|ergebnis)\W*|(ins)?gesamt\W*", re.I)


class ImportRoster:
    """The stored homes and customers, with the changes of the rows accepted so far."""

    def __init__(self, town: Town, records: Records, today: date, *, named: set[str]) -> None:
        self._town = town
        self._today = today
        self.homes: Final = {each.home: each for each in records.households()}
        self.customers: Final = homes_customers(town, records)
        self._has_run = records.last_entry() is not None
        self._records = records
        self._earliest = town.earliest_day(today)
        self._opened = min(town.tariffs.first_days(), default=date.max)
        self._by_meter: dict[str, set[str]] = defaultdict(set)
        self._by_mandate: dict[str, set[str]] = defaultdict(set)
        self._by_person: dict[tuple[str, ...], str] = {}
        for home in list(self.homes.values()):
            self.put(home, self.customers.get(home.home))
        self._padded = {each.lstrip("0"): each for each in self._by_meter if re.fullmatch(r"0\d+", each)}
        self._stored = ByMeter(dict.fromkeys(self._by_meter))
        self._named = named
        self._listed = set[str]()
        self._known = self.homes.keys() | self.customers.keys()
        used = named | self._known
        names = (f"home{number:04d}" for number in count(1))
        self._free: Iterator[str] = (each for each in names if each not in used and town.is_free_name(each))

    @cached_property
    def _read(self) -> dict[str, int]:
        return self._records.last_read_days()

    @cached_property
    def _billed(self) -> dict[str, int]:
        return self._records.first_billed_days()

    def put(self, home: Household, customer: Customer | None) -> None:
        """Add or update a home and its customer, for the checks of later rows."""
        self.homes[home.home] = home
        for meter in (*home.meters, *(each.meter for each in home.former_meters)):
            self._by_meter[meter].add(home.home)
        if customer is not None:
            self.customers[home.home] = customer
            self._by_person.setdefault((customer.name, *customer.address), home.home)
            if customer.mandate:
                self._by_mandate[customer.mandate.reference.upper()].add(home.home)

    def with_meters_as_stored(self, cells: Cells) -> dict[str, str]:
        """Return the cells with known meter IDs written as stored, and new IDs without separators."""
        meters = {column: self._stored.spelling(cells[column]) for column in METERS if column in cells}
        return {**cells} | {
            column: meter if meter in self._stored else ungrouped(meter) for column, meter in meters.items()
        }

    def note_listed(self, rows: Iterable[Cells]) -> None:
        """Note the meters that the table names, so that no row takes one of them for a typing mistake."""
        self._listed = {cells.get(column, "") for cells in rows for column in METERS} - {""}

    def home_of(self, cells: Cells) -> str:
        """Return the home that a row names, or else the one with its meter on its days; empty for none.

        Raises
        ------
        CellProblem : the name cannot be used, or the row fits several homes
        """
        if name := cells.get("home", ""):
            if name not in self.homes and not self._town.is_ledger_name(name):
                raise CellProblem(
                    "%(text)s cannot be a name on the ledger; write a pseudonym such as home0007, or nothing",
                    "home",
                    text=name,
                )
            if name not in self.homes and not self._town.is_free_name(name):
                raise CellProblem("%(text)s is taken, or was erased; choose another name", "home", text=name)
            return name
        meter = read_id(cells.get("meter", ""), "meter")
        if TOTAL.fullmatch(meter) and meter not in self._stored:
            raise CellProblem("%(text)s is no meter ID; delete the row of totals", "meter", text=meter)
        if re.fullmatch(r"0\d+", meter) and meter not in self._stored and meter.lstrip("0") in self._stored:
            raise CellProblem(
                "%(homes)s has this meter without its leading zeros; write the ID as the meter files have "
                "it, and name the home in the column home",
                "meter",
                homes=", ".join(sorted(self._by_meter[self._stored.spelling(meter.lstrip("0"))])),
            )
        first, last = (read_day(cells.get(column, ""), column) for column in ("since", "until"))
        found = [self.homes[name] for name in sorted(self._by_meter.get(meter, ()))]
        far_ahead = [each for each in found if (each.since or date.min) > self._today + FAR_AHEAD]
        found = [
            each
            for each in found
            if (each.since or date.min) <= (last or date.max)
            and (first or date.min) <= (each.until or date.max)
        ]
        if len(found) > 1:
            found = [each for each in found if first and each.since == first] or found
        if len(found) > 1:
            raise CellProblem(
                "%(homes)s have had this meter; add the column home, and name one",
                "meter",
                homes=", ".join(each.home for each in found),
            )
        if found:
            return found[0].home
        if far_ahead and (name := self._home_of_customer(cells)) == far_ahead[0].home:
            return name  # the row corrects the year of its first day
        return "" if meter in self._stored else self._mistyped_home(meter, cells)

    def _mistyped_home(self, meter: str, cells: Cells) -> str:
        """Return the home of the same customer whose meter ID a row corrects; empty if there is none.

        A row on its own may add a customer's second meter, so it must differ only in look-alike characters.
        """
        name = self._home_of_customer(cells)
        if not (name and meter) or name in self._read or name in self._named:
            return ""
        home = self.homes[name]
        if home.meter not in self._stored or home.meter in self._listed or self.has_bills(home):
            return ""
        is_known_list = any(each in self._stored for each in self._listed)
        is_alike = home.meter.upper().translate(LOOK_ALIKES) == meter.upper().translate(LOOK_ALIKES)
        return name if is_known_list or is_alike else ""

    def _home_of_customer(self, cells: Cells) -> str:
        try:
            return self.namesake(customer_from(cells)) or ""
        except BadCells:  # the row's own check reports them
            return ""

    def doubts_of_home(self, home: Household, before: Household | None) -> Iterator[CellProblem]:
        """Yield warnings about a corrected meter ID, and about a first day that is far ahead."""
        for column in METERS if before else ():
            if (old := getattr(before, column)) not in ("", getattr(home, column)):
                yield CellProblem(
                    "replaces %(meter)s on all days; if the meter was changed, enter a meter change",
                    column,
                    meter=old,
                    home=home.home,
                    remedy="change-meter",
                )
        is_new_day = before is None or before.since != home.since
        if is_new_day and home.since and home.since > self._today + FAR_AHEAD:
            yield CellProblem("%(day)s is more than a year ahead; check the year", "since", day=home.since)

    def new_name(self) -> str:
        """Return the next unused pseudonym, such as home0007."""
        return next(each for each in self._free if each not in self._lost and each not in self._copied)

    def lost_name(self, home: Household, customer: Customer | None, points: Sequence[MeteringPoint]) -> str:
        """Return the name that a newly imported home had before a restore, or "" if it had none.

        The name is looked up in the invoices and in the hold node's copy of the homes.
        """
        copied = (name for name, meter in self._copied.items() if meter == home.meter)
        former = [*self._invoiced_as(home, customer, points), *(it for it in copied if it not in self._lost)]
        free = (name for name in former if name not in self._named)
        return next((name for name in free if name not in self.homes), "")

    def doubts_of_name(
        self, home: Household, customer: Customer | None, points: Sequence[MeteringPoint]
    ) -> Iterator[CellProblem]:
        """Yield a warning if a new home's name may not be the one that it had before a restore."""
        if home.home in (own := self._invoiced_as(home, customer, points)):
            return
        if home.home in self._lost:
            yield CellProblem(
                "%(home)s has invoices of another meter or customer; unless they are this home's, leave the "
                "name out",
                "home",
                home=home.home,
            )
        elif own:
            yield CellProblem(
                "the invoices of this home are those of %(home)s; write that name", "home", home=own[0]
            )
        elif home.home not in self._named and self._town.lost_note(home.home).exists():
            yield CellProblem(
                "gets %(home)s by the order of the rows, and with it the account that this name has from "
                "before the restore; in the column home, write the name that this home had, or a new one",
                "home",
                home=home.home,
            )

    def _invoiced_as(
        self, home: Household, customer: Customer | None, points: Sequence[MeteringPoint]
    ) -> list[str]:
        meters = [(each, home.since, home.until) for each in home.meters]
        meters += [(each.point, each.since, each.until) for each in points]
        return [name for name, sent in self._lost.items() if is_same_home(sent, meters, customer)]

    @cached_property
    def _lost(self) -> dict[str, list[IssuedInvoice]]:
        return read_lost_homes(self._town, self._known)

    @cached_property
    def _copied(self) -> dict[str, str]:
        return read_copied_homes(self._town, self._known) if (self._town.invoices / GAP).exists() else {}

    def with_same_meter(self, home: Household) -> dict[str, Household]:
        """Return the homes that have or had a home's meter, by name."""
        return {name: self.homes[name] for name in self._by_meter.get(home.meter, ())}

    def namesake(self, customer: Customer) -> str | None:
        """Return a home whose customer has the same name and address."""
        return self._by_person.get((customer.name, *customer.address)) if customer.address else None

    def problems_of_home(self, home: Household, before: Household | None) -> Iterator[CellProblem]:
        """Yield a problem for each cell that would change billed days, or take another home's meter."""
        for column in METERS:
            meter = getattr(home, column)
            if meter in self._padded and meter not in self._by_meter:
                yield lost_zeros(meter, self._padded[meter], column)
            elif before and meter != getattr(before, column) and self.has_bills(before):
                yield CellProblem(
                    "the home has %(meter)s, and bills rest on it; enter a meter change with its time",
                    column,
                    meter=getattr(before, column) or "-",
                    home=before.home,
                    remedy="change-meter",
                )
            else:
                yield from self._others_with(meter, home, column)
        earliest = self._earliest
        is_new_day = before is None or (before.since != home.since and not self.has_bills(before))
        if is_new_day and max(home.since or date.min, self._opened) < earliest:
            yield CellProblem(
                "days before %(day)s cannot be billed any more; write a later one", "since", day=earliest
            )
        if before and (home.until or date.max) > before.latest_day:
            yield CellProblem(
                "the home has asked for erasure; leave its last day, %(day)s", "until", day=before.until
            )
        for column in ("since", "until") if before and self.has_bills(before) else ():
            old = getattr(before, column)
            new = getattr(home, column)
            if old != new and self._is_past(column, old, new):
                yield CellProblem(
                    "the home has %(day)s, and bills rest on it; enter a move",
                    column,
                    day=old or "-",
                    home=home.home,
                    remedy="move",
                )

    def is_billed_afterwards(self, home: Household) -> bool:
        """Tell whether a new home's first day lies in the market's past, so that past days get bills."""
        return max(home.since or date.min, self._opened) < self._today

    def problems_of_mandate(self, name: str, customer: Customer) -> Iterator[CellProblem]:
        """Yield a problem if another home has the same mandate reference but another account or date."""
        reference = customer.mandate.reference.upper() if customer.mandate else ""
        for other in sorted(self._by_mandate.get(reference, set()) - {name}):
            if shared_mandates({name: customer, other: self.customers[other]}):
                yield CellProblem(
                    "%(home)s has another mandate with this reference; each needs its own",
                    "mandate_reference",
                    home=other,
                )
                return

    def _others_with(self, meter: str, home: Household, column: str) -> Iterator[CellProblem]:
        for other in sorted(self._by_meter.get(meter, set()) - {home.home}):
            try:
                require_own_meters([self.homes[other], home], self._town.settings.calendar)
            except MeterTaken:
                yield CellProblem(
                    "%(home)s has this meter on these days; correct the ID, or give that home its last day",
                    column,
                    home=other,
                    remedy="move",
                )
                return
            last_day = self.homes[other].until
            if last_day and home.is_history(last_day) and self.homes[other].takes_part(last_day):
                yield CellProblem(
                    "%(home)s had this meter until %(day)s; write a later day",
                    "resident_since",
                    home=other,
                    day=last_day,
                )
                return

    def has_bills(self, home: Household) -> bool:
        """Tell whether a home has a bill, or days that the ledger has closed and the tariff bills."""
        return home.home in self._billed or max(home.since or date.min, self._opened) < self._earliest

    def _is_past(self, column: str, *days: date | None) -> bool:
        """Tell whether changing a first or last day affects days already traded, which include tomorrow."""
        if column == "until":
            return self._has_run and any(day and day <= self._today for day in days)
        return self._has_run and any((day or date.min) <= self._today + timedelta(days=1) for day in days)
