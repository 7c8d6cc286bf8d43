"""The narrowest prices, with which a market that has several tariffs opens its slots on the ledger.

They are the lowest supply price and the highest feed-in price of all that take part. Any price between them
suits every home, so nobody loses by local energy, and the utility pays no subsidy.
"""

from collections.abc import Sequence
from dataclasses import fields, replace
from datetime import date
from functools import lru_cache
from typing import Final

import numpy as np

from market.local_time import Ints
from market.tariffs.admission import Outside
from market.tariffs.spot import QUARTER_S, quarters_of
from market.tariffs.tariff import SlotPrices, Tariff
from market.tariffs.times import Calendar
from wattloom import DAY_S

CACHED_DAYS: Final = 1_024
"""Days whose prices are cached. A list of customers may have a change on each day of the year."""


def narrowest_prices(
    tariff: Tariff, starts_s: Sequence[int] | Ints, own_feed_in_nano_per_wh: int | None = None
) -> SlotPrices:
    """Return the ledger's prices of some slots; with one tariff, they are its own. May raise `NoPrice`.

    Supply prices are compared without each tariff's fee on local energy. The result has the lowest fee, so
    the ledger never charges a home more than its invoice does. `own_feed_in_nano_per_wh` is the highest price
    that a home in the market has for itself.
    """
    calendar = tariff.calendar(starts_s)
    if tariff.tariffs:
        rows = (getattr(calendar, each.name) for each in fields(Calendar))
        prices = _of_all_tariffs(tariff, tuple(None if row is None else row.tobytes() for row in rows))
    else:
        prices = tariff.prices_at(calendar)
    if own_feed_in_nano_per_wh is None:
        return prices
    return SlotPrices(prices.utility, prices.neighbours, np.maximum(prices.feed_in, own_feed_in_nano_per_wh))


def prices_in_market(tariff: Tariff, calendar: Calendar) -> dict[str, SlotPrices]:
    """Return the prices of each tariff by name; the main one has an empty name.

    On days on which a named tariff takes no part, it has the main tariff's prices.
    """
    main = tariff.prices_at(calendar)
    found = {"": main}
    days = np.unique(calendar.day).tolist()
    for named in tariff.tariffs or ():
        if days_inside := [day for day in days if named.narrows(date.fromordinal(day))]:
            own = tariff.named(named.name).prices_at(calendar)
            is_inside = np.isin(calendar.day, days_inside)
            found[named.name] = SlotPrices(
                utility=np.where(is_inside, own.utility, main.utility),
                neighbours=np.where(is_inside, own.neighbours, main.neighbours),
                feed_in=np.where(is_inside, own.feed_in, main.feed_in),
            )
    return found


def narrowest_of(prices: Sequence[SlotPrices]) -> SlotPrices:
    """Return the narrowest of several tariffs' prices."""
    supply = np.min([each.utility - each.neighbours for each in prices], axis=0)
    fee = np.min([each.neighbours for each in prices], axis=0)
    feed_in = np.max([each.feed_in for each in prices], axis=0)
    return SlotPrices(supply + fee, fee, feed_in)


@lru_cache(maxsize=64)  # nearly all homes of a month have the same slots
def _of_all_tariffs(tariff: Tariff, calendar_rows: tuple[bytes | None, ...]) -> SlotPrices:
    rows = (None if row is None else np.frombuffer(row, dtype=np.int64) for row in calendar_rows)
    calendar = Calendar(*rows)  # type: ignore[arg-type]  # only its optional rows are None
    return narrowest_of(list(prices_in_market(tariff, calendar).values()))


@lru_cache(maxsize=4_096)
def ends_sharing(tariff: Tariff, day: date, feed_in_nano_per_wh: int) -> bool:
    """Tell whether a home's own feed-in price would leave nothing to share in half of a day's useful slots.

    Spot prices count at their fallback value, so that the answer does not change when they arrive.
    """
    prices = _narrowest_of_day(tariff, day)
    supply = prices.utility - prices.neighbours
    useful = supply[supply > prices.feed_in]
    if feed_in_nano_per_wh <= prices.feed_in.min():
        return False
    return bool(2 * (useful <= feed_in_nano_per_wh).sum() >= useful.size)


@lru_cache(maxsize=CACHED_DAYS)
def _narrowest_of_day(tariff: Tariff, day: date) -> SlotPrices:
    day = date.fromordinal(min(max(day.toordinal(), tariff.first), tariff.end - 1))
    return narrowest_prices(tariff.with_spot(None), quarters_of(day, tariff.zone))


def week_of(tariff: Tariff, day: date) -> Calendar:
    """Return the quarter hours of a whole week, all dated on the tariff's day that is nearest to `day`."""
    ordinal = min(max(day.toordinal(), tariff.first), tariff.end - 1)
    start_s = quarters_of(date.fromordinal(ordinal), tariff.zone).start
    week = Calendar.of(range(start_s, start_s + 7 * DAY_S, QUARTER_S), tariff.zone)
    return replace(week, day=np.full_like(week.day, ordinal), month=np.full_like(week.month, week.month[0]))


@lru_cache(maxsize=CACHED_DAYS)
def week_prices(tariff: Tariff, name: str, day: date) -> SlotPrices:
    """Return one tariff's prices for a whole week, by its lines of one day and the fallback spot price."""
    return tariff.named(name).prices_at(week_of(tariff, day))


def is_above_middle(tariff: Tariff, day: date, feed_in_nano_per_wh: int | Ints) -> bool:
    """Tell whether a feed-in price would ever take more than half of the main tariff's mean spread."""
    main = week_prices(tariff, "", day)
    middle = (main.utility - main.neighbours + main.feed_in).mean() / 2
    return bool((feed_in_nano_per_wh > np.maximum(main.feed_in, middle)).any())


def spot_parts(tariff: Tariff, day: date) -> set[str]:
    """Return which of a tariff's own lists `charges` and `feed_in` follow spot prices on a day."""
    lines = ((part, line) for part in ("charges", "feed_in") for line in getattr(tariff, part))
    return {part for part, line in lines if line.spot_factor is not None and line.covers(day.toordinal())}


@lru_cache(maxsize=4_096)
def reason_in_prices(tariff: Tariff, name: str, day: date, *, is_peer_to_peer: bool) -> Outside | None:
    """Return why a named tariff's prices keep its homes outside, unless it says `shares: true`."""
    if spot_parts(tariff.named(name), day) - spot_parts(tariff, day):
        return Outside.SPOT
    main = week_prices(tariff, "", day)
    own = week_prices(tariff, name, day)
    if is_above_middle(tariff, day, own.feed_in):
        return Outside.FEED_IN
    has_lower_supply = (own.utility - own.neighbours < main.utility - main.neighbours).any()
    if is_peer_to_peer and (has_lower_supply or (own.utility < main.utility).any()):
        return Outside.CHEAPER
    return None
