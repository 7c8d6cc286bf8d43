"""The prices that the next tenant takes over with a meter: the tariff, the feed-in price and `shares`."""

from datetime import date
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from market.billing.customers import Customer
from market.households.household import Household
from market.office.cells import CellProblem, Say
from market.office.customers.customer_cells import choices_of
from market.office.customers.lookup import homes_customers
from market.office.customers.member_cells import needs_price_permission
from market.office.customers.tariff_cells import (
    changed_values,
    high_own_price,
    read_tariff_cells,
    with_known_tariff,
)
from market.office.homes.price_periods import PriceOutlook, PricePeriod
from market.office.homes.price_warnings import PriceChange, doubts_of_prices
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.home_choices import TariffChoices, inherited_after


class NextPrices(msgspec.Struct, frozen=True, kw_only=True):
    """The prices of a next tenant; `is_inherited` unless the clerk has chosen others."""

    home: str
    is_inherited: bool
    periods: list[PricePeriod]
    warnings: list[str]


class Handover:
    """Gives one move's next tenant its prices. `cells` has those that the clerk has chosen.

    Attributes
    ----------
    people : the stored customer of a home that is used again, before and after
    """

    def __init__(self, town: Town, records: Records, cells: dict[str, str], *, may_set_prices: bool) -> None:
        self._town = town
        self._records = records
        self._cells = cells
        self._may_set_prices = may_set_prices
        self._customers = homes_customers(town, records)
        self._change: PriceChange | None = None
        self.people: Final = dict[str, tuple[Customer | None, Customer]]()

    def next_home(self, old: Household, new: Household, *, is_new: bool) -> Household:
        """Return the next tenant's home with its prices. May raise `CellProblem`."""
        if self._town.mode.has_member_terms:
            return new
        customer = self._customers.get(new.home)
        if not is_new:
            own = choices_of(customer, new)
            if changed_values(self._known_cells(own), own):
                raise CellProblem(
                    "%(home)s is entered already; change its prices as a customer's", home=new.home
                )
            return new
        inherited = inherited_after(choices_of(self._customers.get(old.home), old), old.until or date.max)
        choices = read_tariff_cells(self._known_cells(inherited), inherited)
        if choices != inherited and not self._may_set_prices:
            raise needs_price_permission("tariff")
        self._change = PriceChange(new, inherited, choices)
        if customer is None:
            return replace(new, inherited_tariffs=choices or UNSET)
        if choices != (customer.tariffs or ()):
            self.people[new.home] = (
                customer,
                replace(customer, tariffs=choices or UNSET, since=None, until=None),
            )
        return new

    def result(self, today: date, say: Say) -> NextPrices | None:
        """Return the next tenant's prices; None if the move has no new one."""
        if self._change is None:
            return None
        home, inherited, choices = self._change
        outlook = PriceOutlook(self._town, self._records, today)
        return NextPrices(
            home=home.home,
            is_inherited=choices == inherited,
            periods=outlook.periods(choices, home),
            warnings=[say(each.message) for each in doubts_of_prices(outlook, [self._change])],
        )

    def _known_cells(self, before: TariffChoices) -> dict[str, str]:
        if not self._cells:
            return self._cells
        tariff = self._town.stated_tariff()
        high_own_price(self._cells, before, tariff)
        return with_known_tariff(self._cells, tariff, before)
