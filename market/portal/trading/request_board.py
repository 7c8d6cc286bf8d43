"""The figures of requests: a home's requests and answers, and its neighbours' open requests."""

from typing import Final

import msgspec

from chaincode.auction.messages import PageOfOffers, PageOfSlot, RequestRef, RequestSummary
from chaincode.auction.records import Offer, Request, RequestStatus
from chaincode.auction.requests import summarise_request
from market.agents.answers import asking_price
from market.agents.forecast.sharing_prices import SharingEstimate
from market.households.household import Household
from market.portal.context import Portal
from market.portal.signing import reader_of
from market.portal.trading.books import SHOWN_ORDERS, SHOWN_S, ledger_now_s, open_slots
from market.portal.trading.coming import coming_slots
from market.portal.trading.sharing import sharing_estimates
from market.service.order_books import find_misfit
from network.client import Client, ClientError, list_all

EXTRA_WAIT_S: Final = 2_700
"""A request takes offers for one slot and this long, so that agents and people get a turn, s."""


class SeenOffer(msgspec.Struct, frozen=True, kw_only=True):
    """An offer without its home; `accepted_wh` and `amount_nano` are what it has sold and was paid."""

    offer_id: str
    energy_wh: int
    price_nano_per_wh: int
    accepted_wh: int
    amount_nano: int


class OwnRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request of the home, with all its offers, the cheapest first."""

    request: Request
    offers: list[SeenOffer]


class NeighbourRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A neighbour's request, and the home's own offers for it.

    Fields
    ------
    is_open : whether it takes the home's offers
    sharing : the probable prices without a trade; None unless it is open
    suggested_nano_per_wh : the price that an agent would ask; None if no price beats sharing
    """

    request: RequestSummary
    is_open: bool
    offers: list[SeenOffer]
    sharing: SharingEstimate | None
    suggested_nano_per_wh: int | None


class RequestSlot(msgspec.Struct, frozen=True, kw_only=True):
    """A slot for which the home can request energy."""

    start_s: int
    sharing: SharingEstimate


class RequestBoard(msgspec.Struct, frozen=True, kw_only=True):
    """A home's requests, and those of its neighbours. Pages call an offer for a request an answer.

    Fields
    ------
    is_reached : whether the ledger answers
    misfit : why another utility's market takes no requests of this market's homes; empty if it does
    offers_s : how long a new request takes offers
    agent_answers : whether the home's agent answers requests
    own : the home's requests, the latest delivery first
    neighbours : those that are open or have an offer of the home, the earliest delivery first
    """

    is_reached: bool
    offers_s: int
    agent_answers: bool
    misfit: str = ""
    slots: list[RequestSlot] = []
    own: list[OwnRequest] = []
    neighbours: list[NeighbourRequest] = []


def offers_s(portal: Portal) -> int:
    """Return how long a request from the portal takes offers, in seconds."""
    return portal.town.settings.slot_s + EXTRA_WAIT_S


def request_board(portal: Portal, household: Household, *, with_past: bool = True) -> RequestBoard:
    """Return the requests of the next slots, and `with_past` the home's traded ones of the last week."""
    empty = RequestBoard(
        is_reached=False, offers_s=offers_s(portal), agent_answers=bool(household.agent_answers)
    )
    try:
        with reader_of("auditor") as client:  # the home's key may be in a browser
            return _filled(empty, portal, client, household, with_past=with_past)
    except ClientError:
        return empty


def _filled(
    board: RequestBoard, portal: Portal, client: Client, household: Household, *, with_past: bool
) -> RequestBoard:
    settings = portal.town.settings
    party_id = portal.town.party(household.home)
    now_s = ledger_now_s(portal, client)
    starts = open_slots(portal, household, now_s + board.offers_s)
    misfit = str(find_misfit(client, settings, starts[0])) if starts else ""
    present_s = settings.calendar.start_of(now_s)
    past = range(present_s - SHOWN_S, present_s, settings.slot_s)
    traded = _traded_starts(portal, party_id, past) if with_past else []
    coming = range(present_s, max(starts, default=present_s) + 1, settings.slot_s)
    sharing = sharing_estimates(portal, coming, household)
    own, neighbours = [], []
    empty = {at_s for at_s, slot in coming_slots(portal, client, party_id).items() if not slot.has_requests}
    for start_s in [*traded[-SHOWN_ORDERS:], *(at_s for at_s in coming if at_s not in empty)]:
        for asked, offers in _read_requests(client, settings.market_id, start_s):
            if asked.party_id == party_id:
                own.append(OwnRequest(request=asked, offers=_seen(offers)))
                continue
            is_open = asked.status is RequestStatus.BIDDING and asked.until_s > now_s
            line = summarise_request(settings.market_id, asked)
            estimate = sharing.get(start_s)
            seen = NeighbourRequest(
                request=line,
                is_open=is_open,
                offers=_seen([each for each in offers if each.party_id == party_id]),
                sharing=estimate if is_open else None,
                suggested_nano_per_wh=asking_price(line, estimate) if is_open and estimate else None,
            )
            if is_open or seen.offers:
                neighbours.append(seen)
    slots = [RequestSlot(start_s=each, sharing=sharing[each]) for each in starts if each in sharing]
    return msgspec.structs.replace(
        board, is_reached=True, misfit=misfit, slots=slots, own=own[::-1], neighbours=neighbours
    )


def _traded_starts(portal: Portal, party_id: str, slots: range) -> list[int]:
    """Return the slots in which a request or an answer has traded energy for a home."""
    net = portal.views.request_trades(party_id, slots)
    sold = portal.views.offer_trades(party_id, slots)
    return [at_s for at_s, *wh in zip(slots, net.energy_wh, sold.energy_wh, strict=True) if any(wh)]


def _read_requests(client: Client, market_id: str, start_s: int) -> list[tuple[Request, list[Offer]]]:
    """Return a slot's requests, each with its offers."""
    found = []
    page = PageOfSlot(market_id=market_id, slot_start_s=start_s)
    for line in list_all(client, "auction:list_requests", page, RequestSummary):
        ref = RequestRef(market_id=market_id, slot_start_s=start_s, request_id=line.request_id)
        asked = client.evaluate("auction:read_request", ref, Request)
        offers = PageOfOffers(market_id=market_id, request_id=line.request_id)
        found.append(
            (asked, list(list_all(client, "auction:list_offers", offers, Offer)) if asked.offers else [])
        )
    return found


def _seen(offers: list[Offer]) -> list[SeenOffer]:
    in_order = sorted(offers, key=lambda each: (each.price_nano_per_wh, each.offer_id))
    return [msgspec.convert(each, SeenOffer, from_attributes=True) for each in in_order]
