"""The demo's neighbours publish offers and buy from the visitor's, as families do on their pages."""

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple, NoReturn

from chaincode.metering.prices import Prices, prices_of
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import SharingEstimate, fair_prices
from market.agents.private.codes import code_of
from market.agents.private.facts import CENT_NANO_PER_WH
from market.agents.private.surplus import unbought_demand_wh, unsold_surplus_wh
from market.agents.private.trade import SaleLimits, StoredOffer, terms_of
from market.agents.private.trader import STEP_S
from market.households.household import Household
from market.negotiation.terms import Side
from market.service.market import Market
from market.service.private_trading import HostedHome, desk_of
from market.simulation.replay.families import PLAN_DIVISOR, planned_wh, scripted_homes
from market.simulation.replay.holds import FUNDS_NANO, answer_offers, give_money
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

RENEW_S, LEAD_S = 2 * 3_600, 3 * 3_600
"""A new offer is published this long before the last one's delivery, and this long before its own, s."""

STANDING_SELLERS: Final = 2
"""The number of neighbours whose agents sell in private by themselves in a peer-to-peer market."""

STANDING_DAILY_WH: Final = 3_000

Street = tuple[Market, str]
"""A market, and the home in it that the visitor is shown."""


class _Surplus(NamedTuple):
    """A home's surplus in a slot. The largest is the one that the visitor's home can use best."""

    usable_wh: int
    surplus_wh: int
    start_s: int
    home: str


async def begin_standing_sales(market: Market, visitor: str, neighbours: Sequence[str], until_s: int) -> None:
    """Let the agents of the last of the `neighbours` publish offers and confirm sales by themselves."""
    scripted = {home.home for home in scripted_homes(market, visitor)}
    limits = SaleLimits(lowest_nano_per_wh=CENT_NANO_PER_WH, daily_wh=STANDING_DAILY_WH, until_s=until_s)
    for home in scripted.intersection(neighbours[-STANDING_SELLERS:]):
        await give_money(market, home, FUNDS_NANO)
        desk_of(market.town, home).set_sale_limits(limits)


async def keep_buying(streets: Sequence[Street]) -> NoReturn:
    """Let a neighbour answer each public offer of a home that a visitor plays, until cancelled.

    An offer for which no buyer is found is looked at again in each slot.
    """
    looked_s: dict[str, int] = {}
    while True:
        for market, visitor in streets:
            now_s = int(market.clock.seconds())
            slot_start_s = market.settings.calendar.start_of(now_s)
            for code, offer in _unanswered_offers(market, visitor, now_s).items():
                if looked_s.get(code) != slot_start_s:
                    looked_s[code] = slot_start_s
                    try:
                        await _buy(streets, code, offer, now_s)
                    except WattloomError as error:
                        log.info("a simulated family's purchase fails", reason=str(error))
        await asyncio.sleep(STEP_S)


def _unanswered_offers(market: Market, visitor: str, now_s: int) -> dict[str, StoredOffer]:
    """Return the listed offers of the visitor's homes that have no proposal yet, by their code."""
    scripted = {home.home for home in scripted_homes(market, visitor)}
    found = {}
    for desk in (desk_of(market.town, home.home) for home in market.homes if home.home not in scripted):
        for offer in desk.public_offers():
            if offer.listed_wh and offer.is_open(now_s) and all(it.key != offer.key for it in desk.trades()):
                found[code_of(desk.key(offer.key).public_key)] = offer
    return found


async def _buy(streets: Sequence[Street], code: str, offer: StoredOffer, now_s: int) -> None:
    """Ask for as much of an offer as the neighbour with the most demand expects to use."""
    buyers = [(market, home) for market, visitor in streets for home in scripted_homes(market, visitor)]
    wanted_wh = [await _wanted_wh(market, home, offer, now_s) for market, home in buyers]
    if not any(wanted_wh):
        return
    market, buyer = buyers[wanted_wh.index(max(wanted_wh))]
    await give_money(market, buyer.home, FUNDS_NANO)
    desk_of(market.town, buyer.home).offer(
        code,
        Side.BUYER,
        energy_wh=min(max(wanted_wh), offer.terms.energy_wh),
        price_nano_per_wh=offer.terms.price_nano_per_wh,
        delivery=offer.delivery,
        at_s=now_s,
        trade_id=offer.key,
    )


async def _wanted_wh(market: Market, home: Household, offer: StoredOffer, now_s: int) -> int:
    """Return a home's even demand during an offer; 0 if its tariff is cheaper, or it can sign no receipt."""
    calendar = market.settings.calendar
    slots = offer.delivery[:: calendar.slot_s]
    prices = market.tariff.prices(slots)
    is_cheaper = offer.terms.price_nano_per_wh < (prices.utility - prices.neighbours).mean()
    if not is_cheaper or not await HostedHome(market, home.home).has_meter():
        return 0
    trades = desk_of(market.town, home.home).trades()
    demand_wh = unbought_demand_wh(home, market.records, calendar, slots, trades=trades, now_s=now_s)
    return len(slots) * min(demand_wh.get(start_s, 0) for start_s in slots)


async def keep_offering(market: Market, visitor: str) -> NoReturn:
    """Keep an offer of one of the visitor's neighbours published, and answer its buyers, until cancelled."""
    looked_s = 0
    while True:
        now_s = int(market.clock.seconds())
        neighbours = [home.home for home in scripted_homes(market, visitor)]
        desks = [desk_of(market.town, home) for home in neighbours]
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
