"""The prices that the rows of an import give to homes, and the day from which they apply."""

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from market.billing.customers import Customer, Language
from market.households.household import Household
from market.office.cells import CellProblem, Cells, read_day
from market.office.customers.customer_cells import choices_of, customer_from
from market.office.customers.tariff_cells import LAST_CHANGE, high_own_price, holds_already, with_known_tariff
from market.office.homes.moves import former_tenant, next_tenant
from market.office.homes.price_periods import PriceOutlook
from market.office.homes.price_warnings import PriceChange, doubts_of_history, doubts_of_prices
from market.office.homes.roster import ImportRoster
from market.office.homes.tariff_changes import with_leaving, with_repricing
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.home_choices import TariffChoices, choice_on, inherited_after
from market.tariffs.tariff import TariffError


class RowPrices:
    """Reads the prices of one import's rows. `free` is the first day that no invoice has, or `date.min`.

    Attributes
    ----------
    changes : those of the rows that were accepted so far
    """

    def __init__(self, town: Town, records: Records, roster: ImportRoster, today: date, free: date) -> None:
        self._town = town
        self._records = records
        self._roster = roster
        self._today = today
        self._free = free
        self._stated = None
        with suppress(TariffError):
            self._stated = town.stated_tariff()
        self.outlook: Final = PriceOutlook(town, records, today)
        self.changes: Final = list[PriceChange]()
        self._typed_days = Counter[str]()

    def note_listed(self, rows: Iterable[Cells]) -> None:
        """Note the days of all rows, before the first row is read."""
        self._typed_days.update(cells.get("tariff_since", "") for cells in rows)

    def with_inherited(self, home: Household) -> Household:
        """Give a new home the prices of the tenant who had its meter before."""
        former = former_tenant(self._roster.with_same_meter(home), home, self._town.settings.calendar)
        if former is None or former.until is None or self._town.mode.has_member_terms:
            return home
        choices = choices_of(self._roster.customers.get(former.home), former)
        return replace(home, inherited_tariffs=inherited_after(choices, former.until) or UNSET)

    def customer(
        self,
        cells: Cells,
        before: Customer | None,
        home: Household | None,
        language: Language,
        *,
        has_stored_day: bool,
    ) -> Customer:
        """Return a row's customer. With `has_stored_day`, a day that the home has already is no typed day."""
        choices = choices_of(before, home)
        cells = dict(cells)
        is_known = home is not None and home.home in self._roster.homes
        day = cells.get("tariff_since", "")
        if has_stored_day and day and read_day(day, "tariff_since") in {each.since for each in choices}:
            cells["tariff_since"] = ""
        elif not (is_known or day or choices):  # an export brings a home that this market lacks
            cells["tariff_since"] = cells.get(LAST_CHANGE, "")
        if self._stated:
            cells = with_known_tariff(cells, self._stated, choices)
        # A day that is filled down a list dates the rows that change, and takes nothing from the others.
        if day and self._typed_days[day] > 1 and holds_already(cells, choices):
            cells["tariff_since"] = ""
        customer = customer_from(
            cells,
            before,
            language=language,
            is_member=False,
            inherited=choices,
            undated_since=lambda: self._undated_since(home) if home and is_known else date.min,
        )
        if self._stated and (cents := high_own_price(cells, choices, self._stated)):
            customer = replace(customer, confirmed_cents=tuple({*(customer.confirmed_cents or ()), cents}))
        with suppress(TariffError):
            customer = with_leaving(customer, choices, self.outlook, self._today) if is_known else customer
        return with_repricing(customer, before, self._free, self._today)

    def _undated_since(self, home: Household) -> date:
        """Return the first day of a change that names none: tomorrow, unless the home has no bill yet."""
        if self._roster.has_bills(home):
            return self._today + timedelta(days=1)
        # No later than the home's first day, and otherwise not within the months that are invoiced.
        return min(self._free, home.since or self._free)

    def note(
        self, home: Household, before: TariffChoices, after: TariffChoices, *, is_new: bool
    ) -> list[CellProblem]:
        """Note an accepted row's prices, and return the warnings about them."""
        self.changes.append(PriceChange(home, () if is_new else before, after))
        if not is_new:
            return [
                *doubts_of_history(self._town, self._records, self.changes[-1]),
                *self._of_next(home, after),
            ]
        day = home.since or date.min
        if before and choice_on(before, day) != choice_on(after, day):
            return [CellProblem("the former tenant of this meter had other prices; check these", "tariff")]
        return []

    def _of_next(self, home: Household, choices: TariffChoices) -> Iterator[CellProblem]:
        after = next_tenant(self._roster.with_same_meter(home), home, self._town.settings.calendar)
        if after is None or after.since is None:
            return
        own = choices_of(self._roster.customers.get(after.home), after)
        if choice_on(own, after.since) != choice_on(choices, after.since):
            yield CellProblem(
                "the next tenant, %(home)s, keeps other prices; change them too if they belong to the meter",
                "tariff",
                home=after.home,
                remedy="customer",
            )

    def doubts_of_file(self) -> list[CellProblem]:
        """Return the warnings about what all changes together do to the market."""
        return doubts_of_prices(self.outlook, self.changes)
