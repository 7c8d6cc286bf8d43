"""An agent at home answers its neighbours' requests for energy, if its family has turned that on."""

import asyncio
from collections.abc import Callable
from datetime import date
from typing import Final

from chaincode.auction.messages import ExposureRef, RequestSummary
from chaincode.auction.records import Exposure
from market.agents.answers import asking_price, closing_requests, offer_for, requested_slots
from market.agents.forecast.sharing_prices import SharingEstimate, own_readings, read_basis
from market.agents.orders.placing import read_own_mandate
from market.agents.private.desk import PRIVATE, PrivateTradeStore
from market.agents.private.surplus import unsold_surplus_wh
from market.home_app.link import MarketLink
from network.client import Refused
from wattloom.logs import log

ANSWERS_S: Final = 600
"""Interval at which the agent looks for requests, s. It is shorter than a slot, so that none is missed."""

ANSWERED_NOTE: Final = "answered_requests"


async def answer_requests(link: MarketLink, *, follows_plan: Callable[[int, int], bool]) -> None:
    """Make an offer for each request that closes within the length of a slot. May raise `ClientError`.

    `follows_plan` tells whether the devices are expected to follow the plan between two times.
    """
    facts = link.facts
    now_s = link.clock.now_s()
    if facts.answering is None or not link.clock.is_known or link.clock.problem():
        return
    calendar, slot_s, home = facts.calendar, facts.slot_s, link.store.known
    slots = requested_slots(
        calendar.start_of(now_s), slot_s=slot_s, gate_closure_s=facts.answering.gate_closure_s
    )
    # A home cannot list a request's offers, so it keeps those that it has answered until they close.
    noted = link.store.note(ANSWERED_NOTE, dict[str, int]) or {}
    answered = {request_id: until_s for request_id, until_s in noted.items() if until_s >= now_s}
    estimates: dict[date, dict[int, SharingEstimate]] = {}
    closing_s = range(now_s + 1, now_s + slot_s + 1)
    async for asked in closing_requests(link.client, facts.answering.market_id, slots, closing_s):
        start_s = asked.slot_start_s
        day = calendar.day(asked.slot_start_s)
        may_sell = home.trades_on(day) and follows_plan(start_s, start_s + slot_s)
        if asked.request_id in answered or not may_sell:
            continue
        if day not in estimates:
            estimates[day] = await _own_estimates(link, day, now_s)
        sharing = estimates[day].get(start_s)
        if sharing is None or (price := asking_price(asked, sharing)) is None:
            continue
        own = ExposureRef(market_id=asked.market_id, slot_start_s=start_s, party_id=facts.party_id)
        offer = offer_for(
            asked,
            price,
            wanted_wh=asked.need_wh,
            surplus_wh=await asyncio.to_thread(_reliable_surplus_wh, link, asked, now_s),
            promised=await link.client.evaluate("auction:read_exposure", own, Exposure),
            mandate=await read_own_mandate(link.client, link.folder.key.public_key.spki),
            slot_s=slot_s,
        )
        if offer is None:
            continue
        answered[asked.request_id] = asked.until_s
        link.store.put_note(ANSWERED_NOTE, answered)  # first, so that a lost answer leads to no second offer
        try:
            await link.client.submit("auction:place_offer", offer)
        except Refused as refusal:  # such as for a request that has just closed, or is full
            log.info("an offer for a neighbour's request is refused", code=refusal.code)
        else:
            log.info("offered %s Wh for a neighbour's request", offer.energy_wh)


async def _own_estimates(link: MarketLink, day: date, now_s: int) -> dict[int, SharingEstimate]:
    """Return what sharing would probably pay the home in each slot of a day; nothing if it is not open."""
    calendar = link.facts.calendar
    basis = await read_basis(link.client, link.facts.organisation, calendar, day, now_s=now_s)
    if basis is None:
        return {}
    home = link.store.known
    return basis.for_home(home, link.tariff.prices).estimates(own_readings(link.store, calendar, home, now_s))


def _reliable_surplus_wh(link: MarketLink, asked: RequestSummary, now_s: int) -> float:
    """Return the part of the expected surplus in a request's slot on which the family wants to rely."""
    home, facts, start_s = link.store.known, link.facts, asked.slot_start_s
    slot = range(start_s, start_s + facts.slot_s, facts.slot_s)
    desk = PrivateTradeStore(link.folder.path / PRIVATE)
    expected = unsold_surplus_wh(
        home, link.store, facts.calendar, slot, trades=desk.trades(), offers=desk.public_offers(), now_s=now_s
    )
    return home.boldness.share * expected.get(start_s, 0)
