"""Ask a market's sources for a day's spot prices: in time, or after the day has got a substitute."""

from collections.abc import Iterable
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from msgspec.structs import replace

from market.tariffs.errors import NoPrice, TariffError
from market.tariffs.sources import PriceSource
from market.tariffs.spot import QUARTER_S, Spot, block_means
from market.tariffs.stored_prices import DayPrices, Origin
from market.town.folder import Town
from wattloom.processes import check_stop

SOURCE_FIELDS: Final = ("prices", "second_prices", "token_file", "sequence")
"""The fields of `Spot` that say where prices come from."""

LATE_MONTHS: Final = 3
"""Number of past months whose days are still asked for; runs of invoices correct as many."""


def spot_of(town: Town, day: date) -> Spot | None:
    """Return the `spot` section of a day's tariff; raise `TariffError`.

    A source that has moved or was mistyped is mended at once, by any later version that is valid on that day.
    A tariff that begins later may be of another bidding zone, so it has no say.
    """
    own = town.tariffs.of_day(day) or town.stated_tariff()
    later = [town.tariffs.of_day(first) for first in town.tariffs.first_days() if first > day]
    with suppress(TariffError):
        later.append(town.stated_tariff())
    sources = [each.spot for each in later if each and each.spot and each.valid_from <= day]
    if own.spot is None or not sources:
        return own.spot
    return replace(own.spot, **{name: getattr(sources[-1], name) for name in SOURCE_FIELDS})


def ask_exchange(town: Town, day: date) -> DayPrices:
    """Return a day's prices as they are billed: a slot has the mean of its quarter hours; raise `NoPrice`."""
    settings, spot = town.settings, spot_of(town, day)
    tariff = town.tariffs.of_day(day) or town.stated_tariff()
    if spot is None:
        raise NoPrice(f"{tariff.name} has no spot prices for {day}")
    folder = (town.path / settings.tariff).parent
    found = PriceSource(spot, folder, zone=settings.zone, currency=tariff.currency).of_day(day)
    return DayPrices(block_means(found, settings.slot_s // QUARTER_S), Origin.EXCHANGE)


def days_to_correct(town: Town, today: date) -> list[date]:
    """Return the days with substitute prices whose own are still asked for; raise `TariffError`."""
    if not town.settings.day.correct_spot_prices:
        return []
    since = today.replace(day=1)
    for _ in range(LATE_MONTHS):
        since = (since - timedelta(days=1)).replace(day=1)
    return town.spot_prices.substituted_days(since)


def ask_late(town: Town, days: Iterable[date]) -> dict[date, DayPrices]:
    """Return the prices of those days that a source has by now."""
    found = {}
    for day in days:
        check_stop()
        with suppress(NoPrice):
            found[day] = ask_exchange(town, day)
    return found
