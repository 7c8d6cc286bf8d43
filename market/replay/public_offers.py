"""The demo's neighbours keep a public offer on the list, as families do on their pages."""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple, NoReturn

from chaincode.metering.prices import Prices, prices_of
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import SharingEstimate, fair_prices
from market.agents.private.facts import CENT_NANO_PER_WH
from market.agents.private.surplus import unsold_surplus_wh
from market.agents.private.trade import terms_of
from market.agents.private.trader import STEP_S
from market.replay.families import PLAN_DIVISOR, planned_wh
from market.replay.holds import FUNDS_NANO, answer_offers, give_money
from market.service.market import Market
from market.service.private_trading import desk_of
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

RENEW_S, LEAD_S = 2 * 3_600, 3 * 3_600
"""A new offer is published this long before the last one's delivery, and this long before its own, s."""


class _Surplus(NamedTuple):
    """A home's surplus in a slot. The largest is the one that the visitor's home can use best."""

    usable_wh: int
    surplus_wh: int
    start_s: int
    home: str


async def keep_offering(market: Market, visitor: str, neighbours: Sequence[str]) -> NoReturn:
    """Keep an offer of one of the `neighbours` published, and answer its buyers, until cancelled."""
    desks = [desk_of(market.town, home) for home in neighbours]
    looked_s = 0
    while True:
        now_s = int(market.clock.seconds())
        selling = [desk for desk in desks if any(each.is_open(now_s) for each in desk.public_offers())]
        for desk in selling:
            answer_offers(desk, now_s)
        if (slot_start_s := market.settings.calendar.start_of(now_s)) != looked_s:
            looked_s = slot_start_s
            offers = (each for desk in selling for each in desk.public_offers())
            if not any(each.is_open(now_s + RENEW_S) for each in offers):
                try:
                    await _publish(market, visitor, neighbours, now_s)
                except WattloomError as error:
                    log.info("a simulated family's public offer fails", reason=str(error))
        await asyncio.sleep(STEP_S)


def offer_price(prices: Prices, sharing: SharingEstimate | None) -> int:
    """Return the price at which both sides gain the same against sharing, or else the seller loses nothing.

    The middle leaves both a margin, because the estimate can change while the offer is listed.
    """
    middle = None if sharing is None else sharing.middle_price()
    return max(fair_prices(prices, sharing)[0] if middle is None else middle, CENT_NANO_PER_WH)


async def _publish(market: Market, visitor: str, neighbours: Sequence[str], now_s: int) -> None:
    """Offer a part of the best surplus for no less than sharing would pay, if any home expects enough."""
    best = await asyncio.to_thread(_best_surplus, market, visitor, neighbours, now_s)
    if best is None or (period := await market.period(market.day(best.start_s))) is None:
        return
    sharing = (await market.sharing_estimates(market.day(best.start_s))).get(best.start_s)
    terms = terms_of(
        round(best.surplus_wh // PLAN_DIVISOR, -1),
        offer_price(prices_of(period)[market.place(best.start_s)[1]], sharing),
        range(best.start_s, best.start_s + market.settings.slot_s),
    )
    await give_money(market, best.home, FUNDS_NANO)
    desk_of(market.town, best.home).publish(terms, at_s=now_s)


def _best_surplus(market: Market, visitor: str, neighbours: Sequence[str], now_s: int) -> _Surplus | None:
    calendar = market.settings.calendar
    plan = market.records.plans(visitor).get(visitor)
    present_s = calendar.start_of(now_s)
    slots = range(present_s + LEAD_S, present_s + DAY_S, calendar.slot_s)
    found = []
    for home in (each for each in market.homes if each.home in neighbours and each.is_hosted):
        desk = desk_of(market.town, home.home)
        expected_wh = unsold_surplus_wh(
            home,
            market.records,
            calendar,
            slots,
            trades=desk.trades(),
            offers=desk.public_offers(),
            now_s=now_s,
        )
        found += [
            _Surplus(min(wh, max(planned_wh(market, plan, start_s), 0)), wh, start_s, home.home)
            for start_s, wh in expected_wh.items()
            if wh >= PLAN_DIVISOR * SMALLEST_ORDER_WH
        ]
    return max(found, default=None)
