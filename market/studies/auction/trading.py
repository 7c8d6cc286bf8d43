"""Simulated trading in both forms: an order book every hour, or requests and offers minute by minute."""

import heapq
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
import numpy.typing as npt

from chaincode.api import Page
from chaincode.api.records import decode
from chaincode.auction.messages import PageOfOffers, PlaceOffer, PlaceOrder, RequestEnergy, Suggestion
from chaincode.auction.records import Offer, OrderTerms, Request, Side
from market.studies.auction.community import (
    INTERVALS,
    LONGEST_MIN,
    MINUTE_S,
    OFFERS,
    OFFERS_S,
    SHORTEST_MIN,
    START_S,
    STORAGE_WH,
    EnergyTotals,
    Flows,
    Population,
    Setup,
    local_hours,
    random_stream,
)
from market.studies.auction.inputs import HOUR_S, HOURS, LOCAL_S, Ints
from market.studies.auction.ledgers import (
    AUDITOR,
    GATE_S,
    MARKET,
    LedgerCall,
    StudyLedger,
    number_of,
    suggestion,
    user,
)
from market.studies.auction_day.strategies import Situation, Strategy

ORDERS_LEAD_S = 60
"""How long before its gate closes a book gets its orders."""


class OrderBookTrading:
    """One run of the order book, hour by hour."""

    def __init__(
        self, setup: Setup, people: Population, strategy: Strategy, ledger: StudyLedger, totals: EnergyTotals
    ) -> None:
        self._setup = setup
        self._strategy = strategy
        self._ledger = ledger
        self._totals = totals
        self._net_wh = people.net_wh
        self._own_need_wh = people.own_need_wh()
        self._stored_wh: Ints = np.zeros(setup.users, dtype=np.int64)

    def run(self) -> Iterator[int]:
        """Trade every hour of the run; yield the time at the end of each hour."""
        for number, hour in enumerate(local_hours(START_S, self._setup.hours).tolist()):
            slot_start_s = START_S + number * HOUR_S
            self._trade(number, hour, slot_start_s)
            self._ledger.tidy()
            yield slot_start_s + HOUR_S
        self._totals.left_wh = int(self._stored_wh.sum())

    def _trade(self, number: int, hour: int, slot_start_s: int) -> None:
        net_wh = self._net_wh[:, hour]
        own_wh = np.minimum(self._stored_wh, np.maximum(net_wh, 0))
        need_wh = np.maximum(net_wh, 0) - own_wh
        stock_wh = self._stored_wh - own_wh + np.maximum(-net_wh, 0)
        kept_wh = self._own_need_wh[:, (hour + 1) % HOURS] if self._setup.keeps_own else 0
        for_sale_wh = np.where(need_wh > 0, 0, np.maximum(stock_wh - kept_wh, 0))
        said = suggestion(self._ledger, start_s=slot_start_s)
        bought_wh, sold_wh = self._matched(slot_start_s, said, need_wh, for_sale_wh)
        self._stored_wh = np.minimum(stock_wh - sold_wh, STORAGE_WH)
        totals, grid_wh = self._totals, need_wh - bought_wh
        totals.fed_in_wh += stock_wh - sold_wh - self._stored_wh
        totals.need_wh[:, number], totals.grid_wh[:, number] = need_wh, grid_wh
        totals.bought_wh += bought_wh
        totals.sold_wh += sold_wh
        totals.grid_owed_nano += grid_wh * said.grid_nano_per_wh

    def _matched(
        self, slot_start_s: int, said: Suggestion, need_wh: Ints, for_sale_wh: Ints
    ) -> tuple[Ints, Ints]:
        """Let everybody place one order, and return what each has bought and sold, (N,), Wh."""
        homes = np.flatnonzero(need_wh + for_sale_wh)
        buying = need_wh[homes] > 0
        wanted_wh = (need_wh + for_sale_wh)[homes]
        situation = Situation(said.grid_nano_per_wh, said.feed_in_nano_per_wh, said.price_nano_per_wh)
        quotes = self._strategy.quote(homes, buying, situation)
        calls = _orders(slot_start_s, homes, buying, wanted_wh, quotes)
        gate_s = slot_start_s - GATE_S
        self._ledger.block(calls, time_s=gate_s - ORDERS_LEAD_S)
        self._ledger.block([], time_s=gate_s + 1)
        self._totals.offers += len(calls)
        traded_wh = self._traded(slot_start_s, homes)
        self._strategy.observe(homes, traded_wh[homes] == wanted_wh)
        bought_wh = np.where(need_wh > 0, traded_wh, 0)
        return bought_wh, traded_wh - bought_wh

    def _traded(self, slot_start_s: int, homes: npt.NDArray[np.intp]) -> Ints:
        names = [user(number) for number in homes.tolist()]
        held = self._ledger.exposures(slot_start_s, names)
        traded_wh = np.zeros(self._setup.users, dtype=np.int64)
        traded_wh[homes] = [sum(fill.energy_wh for fill in each.fills) for each in held]
        return traded_wh


def _orders(
    slot_start_s: int,
    homes: npt.NDArray[np.intp],
    buying: npt.NDArray[np.bool_],
    energy_wh: Ints,
    prices: Ints,
) -> Sequence[LedgerCall]:
    return [
        LedgerCall(
            user(number),
            "auction:place_order",
            PlaceOrder(
                market_id=MARKET,
                slot_start_s=slot_start_s,
                terms=OrderTerms(side=Side.BUY if buys else Side.SELL, energy_wh=wh, price_nano_per_wh=price),
            ),
        )
        for number, buys, wh, price in zip(
            homes.tolist(), buying.tolist(), energy_wh.tolist(), prices.tolist(), strict=True
        )
    ]


REQUEST_LEAD_S = OFFERS_S + 2
"""How long before its interval a request is made: its offers are awaited, and the ledger closes it."""


class Need(NamedTuple):
    """A user's unmet demand in an interval."""

    user: int
    start_s: int
    end_s: int
    energy_wh: int


class RequestTrading:
    """Simulates trading by requests and offers, minute by minute; a minute's requests share one block."""

    def __init__(
        self, setup: Setup, people: Population, strategy: Strategy, ledger: StudyLedger, totals: EnergyTotals
    ) -> None:
        self._setup = setup
        self._strategy = strategy
        self._ledger = ledger
        self._totals = totals
        self._flows = Flows(people.net_wh)
        self._own_need: list[list[int]] = people.own_need_wh().tolist()
        self._intervals = random_stream(setup.seed, INTERVALS)
        self._choices = random_stream(setup.seed, OFFERS)
        self._generating: list[bool] = people.generating.tolist()
        self._sellers = np.flatnonzero(people.generating)
        self._stored_wh = [0] * setup.users
        self._surplus_wh = [0] * setup.users
        """Each user's surplus from the interval that is still running."""

    def run(self) -> Iterator[int]:
        """Settle everybody's intervals until the run's end; yield the time at the end of each hour."""
        due = [(START_S, number) for number in range(self._setup.users)]
        hour_end_s = START_S + HOUR_S
        while due and (now_s := due[0][0]) < self._setup.end_s:
            if now_s >= hour_end_s:
                self._ledger.tidy()
                yield hour_end_s
                hour_end_s += HOUR_S
            needs = []
            while due and due[0][0] == now_s:
                _, number = heapq.heappop(due)
                need = self._settle(number, now_s)
                heapq.heappush(due, (need.end_s, number))
                if need.energy_wh:
                    needs.append(need)
            if needs:
                self._trade(needs)
        for number in range(self._setup.users):
            self._bank(number)
        self._totals.left_wh = sum(self._stored_wh)
        yield self._setup.end_s

    def _settle(self, number: int, now_s: int) -> Need:
        """Store a user's last surplus, draw its next interval, and return the demand that storage leaves."""
        self._bank(number)
        minutes = int(self._intervals.integers(SHORTEST_MIN, LONGEST_MIN, endpoint=True))
        end_s = min(now_s + minutes * MINUTE_S, self._setup.end_s)
        net_wh = self._flows.energy_wh(number, now_s, end_s)
        if net_wh <= 0:
            self._surplus_wh[number] = -net_wh
            return Need(number, now_s, end_s, 0)
        own_wh = min(self._stored_wh[number], net_wh)
        self._stored_wh[number] -= own_wh
        return Need(number, now_s, end_s, net_wh - own_wh)

    def _bank(self, number: int) -> None:
        """Move a user's surplus of its last interval into storage, and feed in the overflow."""
        level_wh = self._stored_wh[number] + self._surplus_wh[number]
        self._stored_wh[number] = min(level_wh, STORAGE_WH)
        self._totals.fed_in_wh[number] += level_wh - self._stored_wh[number]
        self._surplus_wh[number] = 0

    def _trade(self, needs: Sequence[Need]) -> None:
        """Submit a request for each need, submit neighbours' offers, and record the results."""
        asked_s = needs[0].start_s - REQUEST_LEAD_S
        answers = self._ledger.block([self._request(need) for need in needs], time_s=asked_s)
        requests = [decode(answer, Request) for answer in answers]
        offers = self._offers(needs, requests)
        self._ledger.block(offers, time_s=asked_s)
        self._ledger.block([], time_s=needs[0].start_s - 1)
        self._totals.requests += len(requests)
        self._totals.offers += len(offers)
        offering = {call.argument.request_id for call in offers if isinstance(call.argument, PlaceOffer)}
        for need, request in zip(needs, requests, strict=True):
            if request.request_id in offering:
                self._conclude(need, self._closed(request))
            else:
                self._supplied(need, grid_wh=need.energy_wh)

    def _request(self, need: Need) -> LedgerCall:
        request = RequestEnergy(
            market_id=MARKET,
            start_s=need.start_s,
            duration_s=need.end_s - need.start_s,
            need_wh=need.energy_wh,
            offers_s=OFFERS_S,
        )
        return LedgerCall(user(need.user), "auction:request_energy", request)

    def _offers(self, needs: Sequence[Need], requests: Sequence[Request]) -> list[LedgerCall]:
        """Return the calls by which randomly chosen sellers offer their stored energy to each request."""
        left_wh = {number: self._for_sale(number, needs[0].start_s) for number in self._sellers.tolist()}
        calls: list[LedgerCall] = []
        for need, request in zip(needs, requests, strict=True):
            ready = [number for number, wh in left_wh.items() if wh > 0 and number != need.user]
            if not ready:
                continue
            count = min(self._setup.max_offers, len(ready))
            offering = self._choices.choice(np.array(ready), size=count, replace=False)
            for number, price in zip(offering.tolist(), self._quotes(offering, need), strict=True):
                energy_wh = min(left_wh[number], need.energy_wh)
                left_wh[number] -= energy_wh
                calls.append(_offer(number, request, energy_wh, price))
        return calls

    def _for_sale(self, number: int, at_s: int) -> int:
        if not self._setup.keeps_own:
            return self._stored_wh[number]
        own_wh = self._own_need[number][(at_s + LOCAL_S) // HOUR_S % HOURS]
        return self._stored_wh[number] - own_wh

    def _quotes(self, sellers: np.ndarray[tuple[int], np.dtype[np.intp]], need: Need) -> list[int]:
        said = suggestion(self._ledger, start_s=need.start_s, duration_s=need.end_s - need.start_s)
        situation = Situation(said.grid_nano_per_wh, said.feed_in_nano_per_wh, said.price_nano_per_wh)
        prices: list[int] = self._strategy.quote(sellers, np.zeros(sellers.size, bool), situation).tolist()
        return prices

    def _closed(self, request: Request) -> list[Offer]:
        page = PageOfOffers(market_id=MARKET, request_id=request.request_id, limit=1_000)
        return self._ledger.ask(AUDITOR, "auction:list_offers", page, Page[Offer]).items

    def _conclude(self, need: Need, offers: Sequence[Offer]) -> None:
        """Book a closed request: take sold energy out of sellers' storage, and update strategy and totals."""
        numbers = [number_of(offer.party_id) for offer in offers]
        for number, offer in zip(numbers, offers, strict=True):
            self._stored_wh[number] -= offer.accepted_wh
            self._totals.sold_wh[number] += offer.accepted_wh
        served = np.array([offer.accepted_wh == offer.energy_wh for offer in offers])
        self._strategy.observe(np.array(numbers, dtype=np.intp), served)
        bought_wh = sum(offer.accepted_wh for offer in offers)
        self._totals.bought_wh[need.user] += bought_wh
        self._supplied(need, grid_wh=need.energy_wh - bought_wh)

    def _supplied(self, need: Need, *, grid_wh: int) -> None:
        self._totals.supply(need.user, need.start_s, need.end_s, need_wh=need.energy_wh, grid_wh=grid_wh)


def _offer(number: int, request: Request, energy_wh: int, price: int) -> LedgerCall:
    offer = PlaceOffer(
        market_id=MARKET,
        slot_start_s=request.slot_start_s,
        request_id=request.request_id,
        energy_wh=energy_wh,
        price_nano_per_wh=price,
    )
    return LedgerCall(user(number), "auction:place_offer", offer)
