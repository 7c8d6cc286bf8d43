"""Fetch a day's spot prices from a market's sources, either on time or after substitute prices were used."""

from collections.abc import Iterable
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from msgspec.structs import replace

from market.pricing.unmeant_prices import PricesUnconfirmed, in_place_of_example
from market.storage.folder import Town
from market.tariffs.errors import NoPrice, TariffError
from market.tariffs.price_server import PriceServers
from market.tariffs.sources import PriceSource
from market.tariffs.spot import QUARTER_S, Spot, block_means
from market.tariffs.stored_prices import DayPrices, Origin
from wattloom.processes import check_stop

SOURCE_FIELDS: Final = ("prices", "second_prices", "token_file", "sequence")
"""The fields of `Spot` that say where prices come from."""

LATE_MONTHS: Final = 3
"""Number of past months for which late prices are still fetched; invoice runs correct the same number."""


def spot_of(town: Town, day: date) -> Spot | None:
    """Return the `spot` section of a day's tariff. May raise `TariffError`.

    A source that has moved or was mistyped is mended at once, by any later version that is valid on that day.
    A tariff that begins later may be of another bidding zone, so it has no say.
    """
    own = town.tariffs.of_day(day) or town.stated_tariff()
    with suppress(PricesUnconfirmed):
        own = in_place_of_example(town, own, day)
    later = [town.tariffs.of_day(first) for first in town.tariffs.first_days() if first > day]
    with suppress(TariffError):
        later.append(town.stated_tariff())
    sources = [each.spot for each in later if each and each.spot and each.valid_from <= day]
    if own.spot is None or not sources:
        return own.spot
    return replace(own.spot, **{name: getattr(sources[-1], name) for name in SOURCE_FIELDS})


class ExchangeQuery:
    """One round of requests to a market's price sources. Several of the `days` share one request."""

    def __init__(self, town: Town, days: Iterable[date] = (), servers: PriceServers | None = None) -> None:
        self._town = town
        self._days = list(days)
        self._servers = servers or PriceServers()
        self._sources: dict[tuple[Spot, str], PriceSource] = {}

    def of_day(self, day: date) -> DayPrices:
        """Return a day's prices as they are billed, with the mean of each slot. May raise `NoPrice`."""
        town = self._town
        settings = self._town.settings
        spot = spot_of(self._town, day)
        tariff = town.tariffs.of_day(day) or town.stated_tariff()
        if spot is None:
            raise NoPrice("%(tariff)s has no spot prices for %(day)s", tariff=tariff.name, day=day)
        if (source := self._sources.get((spot, tariff.currency))) is None:
            folder = (town.path / settings.tariff).parent
            source = self._sources[spot, tariff.currency] = PriceSource(
                spot, folder, zone=settings.zone, currency=tariff.currency, servers=self._servers
            )
            source.announce(self._days)
        return DayPrices(block_means(source.of_day(day), settings.slot_s // QUARTER_S), Origin.EXCHANGE)


def days_to_correct(town: Town, today: date) -> list[date]:
    """Return the recent days with substitute prices, to fetch their real ones. May raise `TariffError`."""
    since = today.replace(day=1)
    for _ in range(LATE_MONTHS):
        since = (since - timedelta(days=1)).replace(day=1)
    return town.spot_prices.substituted_days(max(since, town.settings.day.late_spot_prices_from or since))


def ask_late(town: Town, days: Iterable[date], servers: PriceServers | None = None) -> dict[date, DayPrices]:
    """Return the spot prices of those `days` for which a source now has them."""
    found = {}
    asked = sorted(days)
    query = ExchangeQuery(town, asked, servers)
    for day in asked:
        check_stop()
        with suppress(NoPrice):
            found[day] = query.of_day(day)
    return found
