"""The market's mean prices by day, for the charts of a week or a month. They name no home."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import date

import msgspec

from market.portal.chart_periods import Period, days_of
from market.portal.context import Portal
from market.portal.trading.depth import cleared_books
from market.read_model.records import BookRecord
from market.tariffs.tariff import SlotPrices, TariffError


class DayPrices(msgspec.Struct, frozen=True, kw_only=True):
    """A day's mean prices; each is None if the day has no such price.

    Fields
    ------
    utility_nano_per_wh, feed_in_nano_per_wh : the tariff's mean over all slots, if the market opened the day
    session_nano_per_wh : the session's mean over all slots
    auction_nano_per_wh : the mean clearing price, weighted by the traded energy
    """

    day: date
    utility_nano_per_wh: int | None
    feed_in_nano_per_wh: int | None
    session_nano_per_wh: int | None
    auction_nano_per_wh: int | None


def price_days(portal: Portal, period: Period, last: date, home: str | None = None) -> list[DayPrices]:
    """Return the prices of each day of a week or a month that ends with `last`; nothing for a single day.

    The tariff is the own one of a `home`, or else the main one.
    """
    if period == "day":
        return []
    slots = {day: portal.slots_of(day) for day in days_of(period, last)}
    from_s = slots[min(slots)].start
    until_s = slots[last].stop
    opened = {each.slot_start_s for each in portal.views.totals(from_s, until_s)}
    # If a day has several sessions, the one with the most energy counts, as on the Market page.
    sessions = sorted(portal.views.sessions(from_s, until_s), key=lambda each: each.traded_wh)
    planned = {each.slot_start_s: each.prices_nano_per_wh for each in sessions if each.phase == "settled"}
    books = defaultdict[date, list[BookRecord]](list)
    for book in cleared_books(portal, from_s, until_s):
        books[portal.local(book.slot_start_s).date()].append(book)
    prices = portal.prices if home is None else portal.own_prices(home).prices
    found = []
    for day, starts in slots.items():
        # For a day that was never opened, a spot tariff would give its fallback price.
        utility, feed_in = _tariff_means(prices, starts) if starts.start in opened else (None, None)
        found.append(
            DayPrices(
                day=day,
                utility_nano_per_wh=utility,
                feed_in_nano_per_wh=feed_in,
                session_nano_per_wh=_mean(planned.get(starts.start, ())),
                auction_nano_per_wh=mean_clearing_price(books[day]),
            )
        )
    return found


def _tariff_means(prices_of: Callable[[range], SlotPrices], slots: range) -> tuple[int | None, int | None]:
    with suppress(TariffError):  # the console's checks report it
        prices = prices_of(slots)
        return _mean(prices.utility.tolist()), _mean(prices.feed_in.tolist())
    return None, None


def _mean(prices_nano_per_wh: Sequence[int]) -> int | None:
    return round(sum(prices_nano_per_wh) / len(prices_nano_per_wh)) if prices_nano_per_wh else None


def mean_clearing_price(books: Sequence[BookRecord]) -> int | None:
    """Return the books' mean price, weighted by energy; None without a trade."""
    volume_wh = sum(each.volume_wh for each in books)
    paid_nano = sum(each.volume_wh * each.price_nano_per_wh for each in books)
    return round(paid_nano / volume_wh) if volume_wh else None
