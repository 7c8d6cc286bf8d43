"""A home's agent in an auction: it orders energy, requests what is missing, and offers what is left.

Orders, requests and offers are all that leaves the home. The agent keeps the home's plan: the grid supplies
or takes what neighbours do not.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

import numpy as np

from chaincode.api import NotFound
from chaincode.auction.errors import BookFull
from chaincode.auction.messages import (
    ExposureRef,
    Interval,
    OfferRef,
    PlaceOffer,
    PlaceOrder,
    RequestEnergy,
    RequestRef,
    RequestSummary,
    Suggestion,
)
from chaincode.auction.records import Exposure, Offer, Order, OrderTerms, Request, RequestStatus, Side
from market.billing.bills.statement import Statement, check_bill
from market.endpoint import LedgerClient
from market.studies.auction_day.market_feed import TIMEOUT_S, MarketFeed
from market.studies.auction_day.strategies import Ints, Situation, Strategy
from market.studies.auction_day.terms import OFFERS_S, AuctionTerms
from market.studies.auction_day.trades import FirmTrades
from network.client import Refused

T = TypeVar("T")

POLL_S = 0.05


async def poll_until(condition: Callable[[T], bool], read: Callable[[], Awaitable[T]]) -> T:
    """Read until the result meets a condition, and return it. May raise `TimeoutError`."""
    async with asyncio.timeout(TIMEOUT_S):
        while not condition(found := await read()):
            await asyncio.sleep(POLL_S)
    return found


OWN_HOME = np.zeros(1, dtype=np.intp)
"""The home indices for an agent's strategy, which serves only one home, number 0."""


class Quoter:
    """Asks the ledger for its suggested price, and the strategy for a quote."""

    def __init__(self, client: LedgerClient, terms: AuctionTerms, strategy: Strategy) -> None:
        self._client = client
        self._terms = terms
        self._strategy = strategy
        self._quoted = False

    async def order_price(self, slot: int, *, buying: bool) -> int:
        """Return the limit price of an order, nano per Wh; a buyer's includes the utility's fee."""
        found = await self._suggestion(self._terms.starts_s(slot))
        fee = int(self._terms.fee_nano_per_wh[slot])
        lowest, highest = found.feed_in_nano_per_wh, found.grid_nano_per_wh
        suggested = found.price_nano_per_wh
        if buying:
            lowest = min(lowest + fee, highest)
            suggested = suggested + fee
        else:
            highest = max(highest - fee, lowest)
        situation = Situation(highest, lowest, min(max(suggested, lowest), highest))
        return self._quote(situation, buying=buying)

    async def offer_price(self, line: RequestSummary) -> int:
        """Return the price of an offer to a request, nano per Wh."""
        lowest, highest = line.lowest_nano_per_wh, line.highest_nano_per_wh
        found = await self._suggestion(line.slot_start_s)
        suggested = min(max(found.price_nano_per_wh, lowest), highest)
        return self._quote(Situation(highest, lowest, suggested), buying=False)

    def learn(self, *, served: bool) -> None:
        """Let the strategy know whether the energy of its last quote was traded in full."""
        if self._quoted:  # an order that was placed before a restart is not this strategy's
            self._strategy.observe(OWN_HOME, np.array([served]))

    async def _suggestion(self, slot_start_s: int) -> Suggestion:
        interval = Interval(
            market_id=self._terms.market_id, start_s=slot_start_s, duration_s=self._terms.slot_s
        )
        return await self._client.evaluate("auction:suggest_price", interval, Suggestion)

    def _quote(self, situation: Situation, *, buying: bool) -> int:
        self._quoted = True
        return int(self._strategy.quote(OWN_HOME, np.array([buying]), situation)[0])


class EnergyRequests:
    """One home's requests for energy, and its offers to the requests of others."""

    def __init__(
        self,
        client: LedgerClient,
        terms: AuctionTerms,
        feed: MarketFeed,
        trades: FirmTrades,
        quoter: Quoter,
        generator: np.random.Generator,
    ) -> None:
        self._client = client
        self._terms = terms
        self._feed = feed
        self._trades = trades
        self._quoter = quoter
        self._generator = generator
        self._requests: dict[int, str] = {}
        self._offers: dict[int, list[tuple[str, Offer]]] = {}

    async def request(self, slot: int, need_wh: int) -> str:
        """Request energy from neighbours; the grid supplies the remainder. Return the request's id."""
        wanted = RequestEnergy(
            market_id=self._terms.market_id,
            start_s=self._terms.starts_s(slot),
            duration_s=self._terms.slot_s,
            need_wh=need_wh,
            offers_s=OFFERS_S,
        )
        receipt = await self._client.submit("auction:request_energy", wanted, Request)
        self._requests[slot] = receipt.result.request_id
        return receipt.result.request_id

    async def offer(self, slot: int, surplus_wh: int) -> None:
        """Offer a surplus to the open requests, one after the other, until all of it is promised.

        Each home draws its own order: if all began with the same request, the others would get no offers.
        """
        requests = self._feed.requests.get(self._terms.starts_s(slot), {})
        lines = [
            line
            for id_, line in requests.items()
            if id_ != self._requests.get(slot) and line.highest_nano_per_wh >= line.lowest_nano_per_wh
        ]
        for at in self._generator.permutation(len(lines)):
            if surplus_wh == 0:
                return
            energy_wh = min(surplus_wh, lines[at].need_wh)
            if await self._offer(slot, lines[at], energy_wh):
                surplus_wh -= energy_wh

    async def read_results(self, slot: int) -> None:
        """Wait until the home's request and offers of a slot are closed, and record what they traded."""
        if slot in self._requests:
            await self._read_request(slot, self._requests[slot])
        for request_id, offer in self._offers.get(slot, []):
            await self._read_offer(slot, request_id, offer)

    async def _offer(self, slot: int, line: RequestSummary, energy_wh: int) -> bool:
        """Offer energy; return False if the request is full of better offers."""
        offer = PlaceOffer(
            market_id=self._terms.market_id,
            slot_start_s=line.slot_start_s,
            request_id=line.request_id,
            energy_wh=energy_wh,
            price_nano_per_wh=await self._quoter.offer_price(line),
        )
        try:
            receipt = await self._client.submit("auction:place_offer", offer, Offer)
        except Refused as refusal:
            if refusal.code != BookFull.code:
                raise
            return False
        self._offers.setdefault(slot, []).append((line.request_id, receipt.result))
        return True

    async def _read_request(self, slot: int, request_id: str) -> None:
        request_key = RequestRef(
            market_id=self._terms.market_id, slot_start_s=self._terms.starts_s(slot), request_id=request_id
        )
        found = await poll_until(
            _is_closed, lambda: self._client.evaluate("auction:read_request", request_key, Request)
        )
        grid_nano = found.grid_wh * found.grid_nano_per_wh + found.neighbours_wh * found.fee_nano_per_wh
        self._trades.neighbours_wh[slot] += found.neighbours_wh
        self._trades.neighbours_nano[slot] += found.amount_nano - grid_nano
        self._trades.grid_wh[slot] += found.grid_wh
        self._trades.grid_nano[slot] += grid_nano
        self._trades.requests += 1
        self._trades.supplied_wh += found.neighbours_wh

    async def _read_offer(self, slot: int, request_id: str, offer: Offer) -> None:
        await self._feed.wait_for(lambda: request_id in self._feed.closed)
        offer_key = OfferRef(
            market_id=self._terms.market_id,
            slot_start_s=self._terms.starts_s(slot),
            request_id=request_id,
            offer_id=offer.offer_id,
        )
        try:
            found = await self._client.evaluate("auction:read_offer", offer_key, Offer)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
            found = offer  # a better one has taken its place, so it has sold nothing
        self._trades.neighbours_wh[slot] -= found.accepted_wh
        self._trades.neighbours_nano[slot] -= found.amount_nano
        self._quoter.learn(served=found.accepted_wh == found.energy_wh)


def _is_closed(request: Request) -> bool:
    return request.status is not RequestStatus.BIDDING


class AuctionAgent:
    """Acts for one home with its own key, one step at a time; `rounds.run` calls each step in time.

    The home's orders and requests are on the ledger, so a restarted agent promises nothing twice.

    Parameters
    ----------
    feed : the home's own, or one that homes of the same process share
    expected_wh : (T,), what the home would buy (positive) or sell in each slot
    generator : draws in which order the home offers to requests
    """

    def __init__(
        self,
        client: LedgerClient,
        feed: MarketFeed,
        *,
        party_id: str,
        terms: AuctionTerms,
        expected_wh: Ints,
        strategy: Strategy,
        generator: np.random.Generator,
    ) -> None:
        self.party_id = party_id
        self.trades = FirmTrades(terms.slots)
        self.feed = feed
        self.expected_wh = expected_wh
        self._client = client
        self._terms = terms
        self._quoter = Quoter(client, terms, strategy)
        self._exposures: dict[int, Exposure] = {}
        self._just_started = True
        self._requests = EnergyRequests(client, terms, feed, self.trades, self._quoter, generator)

    @property
    def can_supply(self) -> bool:
        """Whether the home expects a surplus in any slot."""
        return bool((self.expected_wh < 0).any())

    async def order(self, slot: int) -> None:
        """Place an order for the home's expected shortfall or surplus in a slot, unless it has one."""
        expected_wh = int(self.expected_wh[slot])
        just_started = self._just_started
        self._just_started = False
        if expected_wh == 0 or not self._terms.is_traded(slot):
            return
        if just_started and (await self._read_exposure(slot)).orders:
            return
        side = Side.BUY if expected_wh > 0 else Side.SELL
        price = await self._quoter.order_price(slot, buying=side is Side.BUY)
        terms = OrderTerms(side=side, energy_wh=abs(expected_wh), price_nano_per_wh=price)
        placed = PlaceOrder(
            market_id=self._terms.market_id, slot_start_s=self._terms.starts_s(slot), terms=terms
        )
        await self._client.submit("auction:place_order", placed, Order)

    async def read_fills(self, slot: int) -> None:
        """Wait until the slot's book is cleared, and add the fills of the home's order to `trades`."""
        exposure = await poll_until(_is_settled, lambda: self._read_exposure(slot))
        self._exposures[slot] = exposure
        if not exposure.orders:
            return
        filled_wh = sum(fill.energy_wh for fill in exposure.fills)
        expected_wh = int(self.expected_wh[slot])
        fee_nano = filled_wh * int(self._terms.fee_nano_per_wh[slot]) if expected_wh > 0 else 0
        self.trades.neighbours_wh[slot] += filled_wh if expected_wh > 0 else -filled_wh
        self.trades.neighbours_nano[slot] += sum(fill.amount_nano for fill in exposure.fills) - fee_nano
        self.trades.grid_nano[slot] += fee_nano
        self._quoter.learn(served=filled_wh == abs(expected_wh))

    async def request(self, slot: int) -> str | None:
        """Ask neighbours for offers for the energy that the slot's order left unbought.

        Returns the request's id, or None if no request is made.
        """
        if self.expected_wh[slot] <= 0 or not self._terms.is_traded(slot):
            return None
        missing_wh = int(self.expected_wh[slot]) - (await self._exposure(slot)).buying_wh
        return await self._requests.request(slot, missing_wh) if missing_wh > 0 else None

    async def offer(self, slot: int) -> None:
        """Answer neighbours' open requests with the energy that the slot's order left unsold."""
        if self.expected_wh[slot] >= 0:
            return
        left_wh = -int(self.expected_wh[slot]) - (await self._exposure(slot)).selling_wh
        if left_wh > 0:
            await self._requests.offer(slot, left_wh)

    async def read_results(self, slot: int) -> None:
        """Read from the ledger how much energy the home's request and offers have traded in a slot."""
        await self._requests.read_results(slot)

    async def check_bill(self, statement: Statement) -> None:
        """Check the utility's bill of the delivered day, and record its errors and its cost in `trades`."""
        check = await check_bill(self._client, statement)
        self.trades.missed += [f"bill: {sentence}" for sentence in check.wrong]
        self.trades.deviation_nano = sum(check.costs_nano)

    async def _exposure(self, slot: int) -> Exposure:
        """Return what the home has promised in a slot before it requests or offers any more."""
        return self._exposures.get(slot) or await self._read_exposure(slot)

    async def _read_exposure(self, slot: int) -> Exposure:
        exposure_key = ExposureRef(
            market_id=self._terms.market_id,
            slot_start_s=self._terms.starts_s(slot),
            party_id=self.party_id,
        )
        return await self._client.evaluate("auction:read_exposure", exposure_key, Exposure)


def _is_settled(exposure: Exposure) -> bool:
    """Tell whether every order has its fill, which is the case once the order book is cleared."""
    return len(exposure.fills) == len(exposure.orders)
