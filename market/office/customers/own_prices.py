"""Look up each home's own prices, for pages and plans that ask many times."""

from collections.abc import Callable
from contextlib import suppress
from datetime import date, timedelta
from functools import lru_cache
from typing import Final

from msgspec import UNSET, UnsetType

from market.billing.home_tariffs import own_tariff, stays_outside
from market.households.household import Household
from market.office.customers.lookup import CUSTOMERS, tariff_choices
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.home_choices import TariffChoices, choice_on
from market.tariffs.narrowest import narrowest_of, prices_in_market
from market.tariffs.tariff import NoPrice, SlotPrices, Tariff

PERCENT_STEP: Final = 5


class HomePrices:
    """The prices of all homes that have made the same choices.

    Attributes
    ----------
    tariff : their tariff on all days; the main one if the market lacks a tariff that they have named
    prices : gives the prices of slots, from a cache
    is_one_of_several : whether the market has named tariffs, or these homes have a choice of their own
    """

    def __init__(self, market_tariff: Tariff, choices: TariffChoices) -> None:
        self.market_tariff = market_tariff
        self.choices = choices
        self.is_one_of_several: Final = bool(market_tariff.tariffs or choices)
        self.tariff = own_tariff(market_tariff, (), market_tariff.valid_from)
        with suppress(NoPrice):
            self.tariff = own_tariff(market_tariff, choices, market_tariff.valid_from, date.max)
        self.prices: Final[Callable[[range], SlotPrices]] = lru_cache(64)(self.tariff.prices)

    def stays_outside(self, day: date) -> bool:
        """Tell whether the homes neither share nor trade on a day."""
        return stays_outside(self.market_tariff, self.choices, day)

    def name_on(self, day: date) -> str:
        """Return the name of their named tariff on a day; it is empty for the main tariff."""
        return choice_on(self.choices, day).name

    def percent_on_ledger(self, starts: range) -> int:
        """Return the ledger's mean supply price as a percentage of theirs, rounded down to `PERCENT_STEP`."""
        if not self.market_tariff.tariffs:
            return 100
        market_tariff = self.market_tariff.with_spot(None)  # the result should not change from day to day
        calendar = market_tariff.nearest(starts)
        on_ledger = narrowest_of(list(prices_in_market(market_tariff, calendar).values())).utility.sum()
        own = self.tariff.with_spot(None).prices_at(calendar).utility.sum()
        if not 0 < on_ledger < own:
            return 100
        return max(int(100 * on_ledger // own) // PERCENT_STEP, 1) * PERCENT_STEP

    def outside_from(self, home: Household, today: date) -> date | UnsetType:
        """Return what `Household.outside_from` should be. Agents order for today and tomorrow."""
        if self.stays_outside(today):
            return min(home.outside_from or today, today)
        tomorrow = today + timedelta(days=1)
        return tomorrow if self.stays_outside(tomorrow) else UNSET


class PriceBook:
    """A cache of the homes' `HomePrices`. Call `refresh` before each piece of work.

    With `reads_all`, the choices of all homes are read together; otherwise each home's when it is asked for.
    """

    def __init__(self, town: Town, records: Records, *, reads_all: bool = False) -> None:
        self._town = town
        self._records = records
        self._reads_all = reads_all
        self._version: object = None
        self._choices: dict[str, TariffChoices] | None = None
        self._prices: tuple[Tariff | None, dict[TariffChoices, HomePrices]] = None, {}

    def refresh(self) -> None:
        """Forget the choices if a customer may have changed."""
        file = self._town.path / CUSTOMERS
        version = self._records.homes_version(), file.stat().st_mtime_ns if file.exists() else 0
        if version != self._version:
            self._version, self._choices = version, None

    def of(self, home: str, market_tariff: Tariff) -> HomePrices:
        """Return a home's prices. The same object is returned until its choices or the tariff change."""
        choices = self._choices_of(home)
        tariff, known = self._prices
        if tariff is not market_tariff:
            known = {}
            self._prices = market_tariff, known
        if choices not in known:
            with_later = self._town.with_later_tariffs(market_tariff) if choices else market_tariff
            known[choices] = HomePrices(with_later, choices)
        return known[choices]

    def _choices_of(self, home: str) -> TariffChoices:
        known = self._choices
        if known is None:
            known = self._choices = tariff_choices(self._town, self._records) if self._reads_all else {}
        if not self._reads_all and home not in known:
            known[home] = tariff_choices(self._town, self._records, home).get(home, ())
        return known.get(home, ())
