"""The simulated families of a demo, who place orders and publish requests as people do in the portal."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final, NoReturn

from chaincode.auction.messages import PlaceOrder, RequestEnergy
from chaincode.auction.records import OrderTerms, Side
from chaincode.metering.billing import prices_of
from chaincode.metering.prices import Prices
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import SharingEstimate, fair_prices
from market.agents.store import Plan
from market.households.household import Household
from market.portal.tour.takeover import is_taken_over
from market.service.market import Market
from market.simulation.replay.prepared_trades import Family
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.logs import log

AHEAD_S: Final = 4 * 3_600
"""How long before delivery the families place their orders, s."""

PLAN_DIVISOR: Final = 3
"""A family trades a third of what its plan expects, because forecasts err and the visitor trades too."""

PRICE_STEP_NANO_PER_WH: Final = 5_000
"""The families' prices are multiples of half a cent per kWh."""

SALE_FROM_S, SALE_UNTIL_S = 2 * 3_600, 6 * 3_600
"""Matching orders are delivered between these times after their morning, while the sun is high, s."""

MATCHING_ORDER_WH: Final = 250

REQUEST_EVERY_S, REQUEST_AHEAD_S = 3_600, 2 * 3_600
"""A family's request takes offers until the next one is published, and is for this much later, s."""

LOOK_S: Final = 0.5


def scripted_homes(market: Market, visitor: str) -> list[Household]:
    """Return the hosted homes whose families the demo plays: not `visitor`, and none that is taken over."""
    neighbours = (home for home in market.homes if home.is_hosted and home.home != visitor)
    return [home for home in neighbours if not is_taken_over(market.town, home.home)]


def let_agents_answer(market: Market, visitor: str) -> None:
    """Let the agents of the visitor's neighbours answer requests."""
    for household in scripted_homes(market, visitor):
        market.records.change_household(household.home, agent_answers=True)


class OrderingFamilies:
    """Places the hosted homes' orders for each slot that begins after `after_s`.

    Every family orders some hours ahead, and again in the slot before delivery, when its plan knows more.
    Nothing is ordered for the home `visitor`, nor for a home that a visitor has taken over.
    """

    def __init__(self, market: Market, *, after_s: int, visitor: str) -> None:
        self._market = market
        self._visitor = visitor
        self._ordered_s = after_s
        self._looked_s = 0
        self._makes_requests = False
        self._sharing: dict[int, SharingEstimate] = {}

    def begin_requests(self) -> None:
        """Let the visitor's neighbours publish requests from now on, and let their agents answer requests."""
        self._makes_requests = True
        let_agents_answer(self._market, self._visitor)

    async def keep_ordering(self) -> NoReturn:
        """Place the orders of each new slot, until cancelled."""
        while True:
            await self.order()
            await asyncio.sleep(LOOK_S)

    async def order(self) -> None:
        """Place the orders that are due in the present slot, unless that is done."""
        market, slot_s = self._market, self._market.settings.slot_s
        now_s = market.settings.calendar.start_of(int(market.clock.seconds()))
        if now_s == self._looked_s:
            return
        starts = range(max(self._ordered_s, now_s) + slot_s, now_s + AHEAD_S + 1, slot_s)
        self._ordered_s, self._looked_s = now_s + AHEAD_S, now_s
        homes = scripted_homes(market, self._visitor)
        plans = market.records.plans()
        self._sharing = {}
        with suppress(ClientError):  # the orders then fail too, and log that
            for day in {market.day(now_s + slot_s), market.day(now_s + AHEAD_S)}:
                self._sharing |= await market.sharing_estimates(day)
        orders = []
        for rank, home in enumerate(homes, start=1):
            plan = plans.get(home.home)
            eagerness = rank / len(homes)
            orders.append(self._place(home, plan, now_s + slot_s, eagerness=eagerness))
            # Some families first wait for a better price, so that the books have a spread.
            early = -eagerness if home.agent_orders else eagerness
            orders += [self._place(home, plan, start_s, eagerness=early) for start_s in starts]
        if self._makes_requests and homes and now_s % REQUEST_EVERY_S < slot_s:
            orders.append(self._request(homes, plans, now_s + REQUEST_AHEAD_S))
        await asyncio.gather(*orders)

    async def _request(self, homes: Sequence[Household], plans: Mapping[str, Plan], start_s: int) -> None:
        """Publish a request of the home that plans to draw the most, and only log a failure."""
        market, settings = self._market, self._market.settings
        most_wh, home = max((planned_wh(market, plans.get(it.home), start_s), it.home) for it in homes)
        need = RequestEnergy(
            market_id=settings.market_id,
            start_s=start_s,
            duration_s=settings.slot_s,
            need_wh=max(most_wh // PLAN_DIVISOR, SMALLEST_ORDER_WH),
            offers_s=REQUEST_EVERY_S,
        )
        try:
            await market.member(home).submit("auction:request_energy", need)
        except WattloomError as error:
            log.info("a simulated family's request fails", home=home, reason=str(error))

    async def _place(self, home: Household, plan: Plan | None, start_s: int, *, eagerness: float) -> None:
        market = self._market
        energy_wh = int(planned_wh(market, plan, start_s) / PLAN_DIVISOR)
        if abs(energy_wh) >= SMALLEST_ORDER_WH and home.trades_on(market.day(start_s)):
            await _order(market, home.home, start_s, energy_wh, eagerness, self._sharing.get(start_s))


async def trade_by_orders(seller: Family, buyer: Family, *, at_s: int) -> None:
    """Let two families place matching orders for the sunny hours after `at_s`."""
    starts = range(at_s + SALE_FROM_S, at_s + SALE_UNTIL_S, seller.market.settings.slot_s)
    sides = (seller, -MATCHING_ORDER_WH), (buyer, MATCHING_ORDER_WH)
    await asyncio.gather(
        *(
            _order(family.market, family.home, start_s, energy_wh, 0.5)
            for family, energy_wh in sides
            for start_s in starts
        )
    )


async def _order(
    market: Market,
    home: str,
    start_s: int,
    energy_wh: int,
    eagerness: float,
    sharing: SharingEstimate | None = None,
) -> None:
    """Place an order with a home's own key, and only log a failure; see `_terms`."""
    try:
        if (period := await market.period(market.day(start_s))) is not None:
            terms = _terms(energy_wh, prices_of(period)[market.place(start_s)[1]], eagerness, sharing)
            order = PlaceOrder(market_id=market.settings.market_id, slot_start_s=start_s, terms=terms)
            await market.member(home).submit("auction:place_order", order)
    except WattloomError as error:  # such as for a home whose key the visitor has moved into the browser
        log.info("a simulated family's order fails", home=home, reason=str(error))


def _terms(energy_wh: int, prices: Prices, eagerness: float, sharing: SharingEstimate | None) -> OrderTerms:
    """Return a bid, or for negative energy an ask.

    `eagerness`, from -1 to 1, moves its price away from that of sharing and towards the other side, by
    up to a third of the range between the utility's two prices.
    """
    concession = eagerness * (prices.highest - prices.surplus) / 3
    sell, buy = fair_prices(prices, sharing)
    fee = prices.fee if energy_wh > 0 else 0
    price = buy + concession + fee if energy_wh > 0 else sell - concession
    rounded = round(price / PRICE_STEP_NANO_PER_WH) * PRICE_STEP_NANO_PER_WH
    return OrderTerms(
        side=Side.BUY if energy_wh > 0 else Side.SELL,
        energy_wh=abs(energy_wh),
        price_nano_per_wh=min(max(rounded, prices.surplus + fee), prices.highest + fee),
    )


def planned_wh(market: Market, plan: Plan | None, start_s: int) -> int:
    """Return a plan's import less export in a slot; 0 outside the plan."""
    if plan is None:
        return 0
    place = (start_s - plan.from_s) // market.settings.slot_s
    return plan.net_wh[place] if 0 <= place < len(plan.net_wh) else 0
