"""The context that all pages share: the town, its databases, the time, and the signed-in account."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, tzinfo
from functools import cached_property, lru_cache
from typing import Final, cast

from flask import Flask, abort, current_app, g
from sqlalchemy.exc import SQLAlchemyError

from chaincode.metering.prices import prices_of
from market.endpoint import Endpoint
from market.households.household import Household
from market.local_time import local_time
from market.office.customers.own_prices import HomePrices, PriceBook
from market.portal.formats import EXTENSION
from market.portal.home.live_reports import LiveReports
from market.portal.home.mandates import KnownMandates
from market.portal.people.throttle import Throttle
from market.portal.today.page_cache import PageCache
from market.read_model.views import Views
from market.service.health.checks import Health
from market.storage.folder import Town
from market.storage.read_model_lag import lag_of
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeWay
from market.storage.size_cache import SizeCache
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.tariff import SlotPrices, Tariff
from market.users.user_accounts import Account, Accounts
from network.client.shared import SharedQueries
from wattloom.supervision import Supervisor

API_REQUESTS_PER_MINUTE: Final = 600


@dataclass(frozen=True, eq=False)
class Portal:
    """A town as its pages see it.

    Attributes
    ----------
    now_s : the market's time, Unix seconds; in a replay it is not the real time
    ledger : tells how to reach the ledger, for people's own orders
    tasks : supervises the portal's background tasks; their checks stand in the town's list
    by_size : what the console's pages have computed from all homes
    guesses : wrong passwords or codes for a name from one source, such as a network
    by_name, by_address : attempts of unknown browsers for a name from anywhere, and for any name by a network
    """

    town: Town
    records: Records
    views: Views
    accounts: Accounts
    now_s: Callable[[], float]
    ledger: Callable[[], Endpoint]
    tasks: Supervisor = field(default_factory=Supervisor)
    pages: PageCache = field(default_factory=PageCache)
    guesses: Throttle = field(default_factory=lambda: Throttle(most=10, within_s=300))
    by_name: Throttle = field(default_factory=lambda: Throttle(most=50, within_s=300))
    by_address: Throttle = field(default_factory=lambda: Throttle(most=30, within_s=300))
    mandates: KnownMandates = field(default_factory=KnownMandates)
    by_size: SizeCache = field(default_factory=SizeCache)

    @cached_property
    def queries(self) -> SharedQueries:
        """The connection and the cache that pages share for their queries to the ledger."""
        return SharedQueries()

    @cached_property
    def health(self) -> Health:
        """The town's checks."""
        return Health(self.town, self.records, self.views)

    @cached_property
    def is_behind(self) -> Callable[[int], bool]:
        """Return a function that tells whether the read model lags; it rechecks when its argument changes."""

        def look(_round: int) -> bool:
            try:
                return lag_of(self.town, self.records, self.views, self.by_size) is not None
            except SQLAlchemyError:  # pages that need the database say so themselves
                return False

        return lru_cache(1)(look)

    @cached_property
    def tariff(self) -> Tariff:
        """The market's tariff."""
        return self.town.tariff()

    @cached_property
    def prices(self) -> Callable[[range], SlotPrices]:
        """Return a cached function that gives the main tariff's prices of slots."""
        return lru_cache(64)(self.tariff.prices)

    @cached_property
    def price_book(self) -> PriceBook:
        """The cache of the homes' own prices, which each request refreshes."""
        return PriceBook(self.town, self.records)

    def own_prices(self, home: str) -> HomePrices:
        """Return a home's own tariff and prices."""
        return self.price_book.of(home, self.tariff)

    def book_prices(self, start_s: int) -> SlotPrices:
        """Return the prices between which one slot's order book trades: the narrowest of all homes."""
        midnight_s, place = self.town.settings.calendar.place(start_s)
        period = self.views.period(midnight_s)
        opened_feed_in = None if period is None else prices_of(period)[place].surplus
        return narrowest_prices(self.tariff, [start_s], opened_feed_in)

    def tariff_name(self, home: str) -> str:
        """Return the name of a home's tariff today; `self.tariff` may switch to the next one a week early."""
        tomorrow = self.today() + timedelta(days=1)
        will_change = any(first >= tomorrow for first in self.town.tariffs.first_days())
        main = (self.town.tariff(before=tomorrow) if will_change else self.tariff).name
        named = self.own_prices(home).name_on(self.today())
        return f"{main}, {named}" if named else main

    def read_tariff(self) -> None:
        """Reload the tariff; if its file is invalid, raise `TariffError` and keep the old one."""
        vars(self)["tariff"] = self.town.tariff()
        vars(self).pop("prices", None)

    @cached_property
    def links(self) -> Throttle:
        """The rate limit on a home's confirmation e-mails."""
        return Throttle(most=5, within_s=3_600)

    @cached_property
    def detail_changes(self) -> Throttle:
        """The rate limit on a home's changes of its own details, which send e-mails and fill the log."""
        return Throttle(most=10, within_s=3_600)

    @cached_property
    def reports(self) -> Throttle:
        """The rate limit on a home agent's reports to the live balance."""
        return Throttle(most=12, within_s=60)

    @cached_property
    def api_requests(self) -> Throttle:
        """The rate limit on each API token."""
        return Throttle(most=API_REQUESTS_PER_MINUTE, within_s=60)

    @cached_property
    def live_reports(self) -> LiveReports:
        """The channel to the service's live balance."""
        return LiveReports(self.records)

    @cached_property
    def zone(self) -> tzinfo:
        """The community's time zone."""
        return self.town.settings.zone

    @property
    def currency(self) -> str:
        """The tariff's currency."""
        return self.tariff.currency

    def local(self, at_s: int) -> datetime:
        """Return a time in the community's time zone."""
        return local_time(at_s, self.zone)

    def today(self) -> date:
        """Return the local day by the portal's clock."""
        return self.local(int(self.now_s())).date()

    def slots_of(self, day: date) -> range:
        """Return when each slot of a local day begins."""
        return self.town.settings.slots_of(day)

    def attach(self, app: Flask) -> None:
        """Register this portal with a Flask application, for `the_portal`."""
        app.extensions[EXTENSION] = self


def the_portal() -> Portal:
    """Return the portal of the request."""
    return cast("Portal", current_app.extensions[EXTENSION])


def the_account() -> Account:
    """Return the signed-in account; every page that is not `public` has one."""
    return cast("Account", g.account)


def the_author() -> ChangeAuthor:
    """Return the signed-in account, or the request's API token, as an author for the change log."""
    if "token_label" in g:
        return ChangeAuthor(ChangeWay.TOKEN, the_account().name, g.token_label)
    return ChangeAuthor(ChangeWay.PORTAL, the_account().name)


def own_household() -> Household:
    """Return the signed-in account's household; an account without a home gets a 404."""
    household = the_portal().records.household(the_account().home)
    return household if household is not None else abort(404)
