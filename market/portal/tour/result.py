"""The result on a demo's start page: what the simulated street has traded, and what its homes have gained."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import date, timedelta
from functools import lru_cache
from itertools import zip_longest
from typing import Final

import msgspec

from market.households.readings import Source
from market.portal.context import Portal
from market.portal.gain import Gain
from market.portal.market_kind import is_peer_to_peer_on
from market.portal.money.home_bills import slot_figures
from market.portal.money.savings import gain_in
from market.portal.trading.depth import cleared_books
from market.read_model.records import DayTotals
from wattloom import DAY_S

RECENT_S: Final = 3 * DAY_S
"""The newest billed day has begun within this time, even shortly before the morning's bills."""


class HomeResult(msgspec.Struct, frozen=True, kw_only=True):
    """The energy that a home's bill counts to and from neighbours, and the gain that its own pages show."""

    utility: str
    home: str
    sold_wh: int
    bought_wh: int
    gain: Gain


class StreetResult(msgspec.Struct, frozen=True, kw_only=True):
    """The newest day that all utilities have billed. Before the first bill, only the energy is known.

    Fields
    ------
    energy_wh : what neighbours delivered to each other on that day, or else have traded or shared so far
    gain : the sum of all homes' gains
    seller, buyer : the homes with the largest net sale and the largest net purchase, if there are any
    """

    energy_wh: int
    day: date | None = None
    gain: Gain | None = None
    seller: HomeResult | None = None
    buyer: HomeResult | None = None


class _Incomplete(Exception):
    """A bill or its estimate is still missing; an exception, so that the cache stores no result."""


def street_result(portals: Sequence[Portal], at_s: int) -> StreetResult:
    """Return the result of simulated markets, each of which is one of `portals`."""
    recent = [portal.views.totals(at_s - RECENT_S, at_s) for portal in portals]
    for totals in zip(*map(reversed, recent), strict=False):
        if all(utility.billed_homes for utility in totals):
            with suppress(_Incomplete):
                return _billed_result(tuple(portals), totals, at_s // 3_600)
    first = portals[0]
    if is_peer_to_peer_on(first, first.local(at_s).date()):
        books = cleared_books(first, at_s - RECENT_S, at_s)
        return StreetResult(energy_wh=sum(book.volume_wh for book in books))
    return StreetResult(energy_wh=sum(_shared_wh(portals, day.slot_start_s) for day in recent[0]))


@lru_cache(2)
def _billed_result(portals: tuple[Portal, ...], totals: tuple[DayTotals, ...], _hour: int) -> StreetResult:
    """Add up a day's bills. The cache lasts an hour, because services to the grid are paid after the bill."""
    start_s = totals[0].slot_start_s
    if not all(start_s in portal.records.community_days(start_s) for portal in portals):
        raise _Incomplete
    day = portals[0].local(start_s).date()
    homes = [home for portal in portals for home in _home_results(portal, day)]
    homes.sort(key=lambda home: home.bought_wh - home.sold_wh)
    return StreetResult(
        energy_wh=sum(home.bought_wh for home in homes),
        day=day,
        gain=Gain.summed([home.gain for home in homes]),
        seller=next((home for home in homes if home.sold_wh > home.bought_wh), None),
        buyer=next((home for home in reversed(homes) if home.bought_wh > home.sold_wh), None),
    )


def _home_results(portal: Portal, day: date) -> Iterator[HomeResult]:
    starts = portal.slots_of(day)
    for household in portal.records.households():
        for bill in portal.views.bills(portal.town.party(household.home), starts.start, starts.stop):
            slots = slot_figures(portal, household.home, bill)
            gain = gain_in(portal, household, day, day + timedelta(days=1))
            if slots is None or gain is None:
                raise _Incomplete
            yield HomeResult(
                utility=portal.town.settings.organisation,
                home=household.home,
                sold_wh=-int(slots.neighbours_wh.clip(max=0).sum()),
                bought_wh=int(slots.neighbours_wh.clip(min=0).sum()),
                gain=gain,
            )


def _shared_wh(portals: Sequence[Portal], midnight_s: int) -> int:
    """Return what some homes have fed in on a day while others drew it."""
    meters_wh = []
    for portal in portals:
        days = portal.records.readings(midnight_s, midnight_s + 1, source=Source.METER)
        meters_wh += [reading.net_wh for reading in days.get(midnight_s, {}).values()]
    shared_wh = 0
    for slot_wh in zip_longest(*meters_wh, fillvalue=0):
        drawn_wh = sum(wh for wh in slot_wh if wh > 0)
        fed_in_wh = drawn_wh - sum(slot_wh)
        shared_wh += min(drawn_wh, fed_in_wh)
    return shared_wh
