"""Let hosted agents answer their neighbours' requests for energy, as `market.agents.answers` describes."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from datetime import date
from hashlib import sha256

from chaincode.auction.messages import ExposureRef, PageOfOffers, RequestSummary
from chaincode.auction.records import Exposure, Offer
from chaincode.registry.records import AgentIds, Mandates
from identity.errors import KeyFileError
from market.agents.answers import (
    SMALLEST_ORDER_WH,
    asking_price,
    closing_requests,
    offer_for,
    requested_slots,
)
from market.agents.forecast.sharing_prices import SharingBasis, SharingEstimate
from market.agents.private.surplus import unsold_surplus_wh
from market.households.household import Household
from market.negotiation.errors import Unreadable
from market.service.duties.order_amounts import UNREADABLE_TRADE
from market.service.duties.orders import ORDER_WITHIN_S
from market.service.market import Market
from market.service.private_trading import desk_of
from market.storage.agenda import DutyResult
from market.storage.key_faults import UNREADABLE_KEY
from network.client import Refused, list_all_async
from wattloom.messages import Message, join_messages, message_of


async def answer_requests(market: Market, at_s: int) -> DutyResult:
    """Answer the requests that close in the slot from `at_s`; the note names the offers that failed."""
    homes = [each for each in market.homes if each.is_hosted and each.agent_answers]
    if not homes:
        return DutyResult()
    settings = market.settings
    gate_closure_s = 60 * settings.trading.gate_closure_minutes
    answers = _Answers(market, requested_slots(at_s, slot_s=settings.slot_s, gate_closure_s=gate_closure_s))
    # The margin leaves the next slot's duty no request that closes before its offers could arrive.
    closing_s = range(int(market.clock.seconds()), at_s + settings.slot_s + ORDER_WITHIN_S)
    async for asked in closing_requests(market.utility, settings.market_id, answers.slots, closing_s):
        await answers.answer(asked, homes)
    failures = sorted(answers.failures.items())
    return DutyResult(
        join_messages(
            Message("%(count)s offers not made: %(reason)s", count=count, reason=message_of(reason))
            for reason, count in failures
        )
    )


class _Answers:
    """Makes the offers of one slot's duty, and computes each home's surplus and prices once."""

    def __init__(self, market: Market, slots: range) -> None:
        self.slots = slots
        self.failures = Counter[str]()
        self._market = market
        self._sharing: dict[date, SharingBasis | None] = {}
        self._estimates: dict[tuple[str, int], SharingEstimate] = {}
        self._surplus_wh: dict[str, dict[int, int]] = {}

    async def answer(self, asked: RequestSummary, homes: Sequence[Household]) -> None:
        """Let one home after another offer, at its own price; each request has another order of homes."""
        market = self._market
        day = self._market.day(asked.slot_start_s)
        if day not in self._sharing:
            self._sharing[day] = await market.sharing_basis(day)
        if (basis := self._sharing[day]) is None:
            return
        page = PageOfOffers(market_id=asked.market_id, request_id=asked.request_id)
        auditor = market.member("auditor")  # a utility may not list the offers in another utility's market
        offers = [each async for each in list_all_async(auditor, "auction:list_offers", page, Offer)]
        have_offered = {each.party_id for each in offers}
        # An agent that places orders sells its surplus there, one slot before delivery.
        is_late = asked.until_s >= asked.slot_start_s - self.slots.step
        for home in sorted(
            homes, key=lambda each: sha256(f"{asked.request_id}/{each.home}".encode()).digest()
        ):
            is_taken = market.town.party(home.home) in have_offered or (is_late and home.agent_orders)
            if home.trades_on(day) and not is_taken:
                try:
                    offers += await self._offer(home, asked, basis, offers)
                except Refused as refusal:
                    self.failures[refusal.code] += 1
                except KeyFileError:
                    self.failures[str(UNREADABLE_KEY)] += 1
                except Unreadable:
                    self.failures[str(UNREADABLE_TRADE)] += 1

    async def _offer(
        self, home: Household, asked: RequestSummary, basis: SharingBasis, rivals: Sequence[Offer]
    ) -> list[Offer]:
        """Offer what cheaper `rivals` leave open, within a home's surplus and mandate; return that offer."""
        market = self._market
        slot = home.home, asked.slot_start_s
        if slot not in self._estimates:
            estimates = await asyncio.to_thread(market.own_estimates, basis, home)
            self._estimates[slot] = estimates[asked.slot_start_s]
        if (price := asking_price(asked, self._estimates[slot])) is None:
            return []
        wanted_wh = asked.need_wh - sum(each.energy_wh for each in rivals if each.price_nano_per_wh <= price)
        if wanted_wh < SMALLEST_ORDER_WH:
            return []
        if home.home not in self._surplus_wh:
            self._surplus_wh[home.home] = await asyncio.to_thread(self._expected_surplus_wh, home)
        surplus_wh = home.boldness.share * self._surplus_wh[home.home].get(asked.slot_start_s, 0)
        if surplus_wh < SMALLEST_ORDER_WH:
            return []
        key = AgentIds(client_ids=[market.agent_key(home.home).client_id])
        [mandate] = (await market.utility.evaluate("registry:read_mandates", key, Mandates)).mandates
        own = ExposureRef(
            market_id=asked.market_id, slot_start_s=asked.slot_start_s, party_id=market.town.party(home.home)
        )
        promised = await market.member("auditor").evaluate("auction:read_exposure", own, Exposure)
        offer = offer_for(
            asked,
            price,
            wanted_wh=wanted_wh,
            surplus_wh=surplus_wh,
            promised=promised,
            mandate=mandate,
            slot_s=self.slots.step,
        )
        if offer is None:
            return []
        return [(await market.agent(home.home).submit("auction:place_offer", offer, Offer)).result]

    def _expected_surplus_wh(self, home: Household) -> dict[int, int]:
        market = self._market
        desk = desk_of(market.town, home.home)
        now_s = int(market.clock.seconds())
        calendar = market.settings.calendar
        trades = desk.trades()
        offers = desk.public_offers()
        return unsold_surplus_wh(
            home, market.records, calendar, self.slots, trades=trades, offers=offers, now_s=now_s
        )
