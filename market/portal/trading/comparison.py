"""Market's form: whether to buy or sell, when and how much, and the ways to do so."""

from typing import Final

import msgspec
from flask import request

from chaincode.auction.records import Side
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.private.surplus import expected_net_wh
from market.households.household import Household
from market.portal.context import Portal
from market.portal.form_fields import CENTS, FormError, read_number
from market.portal.signing import reader_of
from market.portal.trading import order_forms, ways
from market.portal.trading.books import SuggestedPrice, ledger_now_s, lively_slots, order_slots, suggest
from market.portal.trading.coming import with_exposures
from market.portal.trading.depth import SlotBook, slot_book
from market.portal.trading.desk_figures import DeskSite, the_site
from market.portal.trading.expected_price import same_time_books
from market.portal.trading.gains import SlotOutlook, slot_outlook
from market.portal.trading.listed_offers import ListedOffer
from market.portal.trading.request_board import NeighbourRequest, RequestBoard, request_board
from market.portal.trading.ways import TradeWay, Verdict, Wish
from market.tariffs.errors import NoPrice
from network.client import ClientError

USUAL_WH: Final = 100
"""The energy that the form starts with if the home expects neither demand nor surplus."""

SURE_SHARE: Final = 0.5
"""In a peer-to-peer market, the form starts with this part of the expected energy. An order is then likely to
be matched, and each Wh that the home misses costs more than a traded one gains."""


class WayComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The ways to make the trade of `?side=`, `?slot=`, `?energy_kwh=` and an optional `?price_ct=`.

    Without them, it is the first slot that takes every way, and the home's expected demand or surplus. A
    simulated peer-to-peer market prefers a slot in which the home has energy and a likely partner.

    Fields
    ------
    is_reached : whether the ledger answers
    misfit : why another utility's market takes no trades of this market's homes; empty if it does
    starts_s : the slots to choose from; if there are none, the fields below are empty
    last_order_start_s : the last of them whose order book is open to the home
    own_wh : the expected demand or surplus that the home has not traded yet; None if it is unknown
    verdict, promising : whether to trade, and the place in `ways` of the way that this judges; None if no
        way has a gain to compare
    best : the same place if the way is worth it; None if doing nothing is best
    problem : what is wrong with the parameters, in the reader's language
    requests, offers : all open requests and public offers of neighbours that the home can take up
    """

    is_reached: bool
    misfit: str = ""
    starts_s: list[int] = []
    last_order_start_s: int | None = None
    side: Side = Side.BUY
    slot_start_s: int | None = None
    energy_wh: int | None = None
    own_wh: int | None = None
    sharing: SharingEstimate | None = None
    suggested: SuggestedPrice | None = None
    book: SlotBook | None = None
    ways: list[TradeWay] = []
    verdict: Verdict | None = None
    promising: int | None = None
    best: int | None = None
    problem: str = ""
    requests: list[NeighbourRequest] = []
    offers: list[ListedOffer] = []


def compare_ways(portal: Portal, household: Household) -> WayComparison:
    """Return the ways to make the trade that the request asks for."""
    board = request_board(portal, household, with_past=False)
    if not board.is_reached or board.misfit:
        return WayComparison(is_reached=board.is_reached, misfit=board.misfit)
    try:
        return _compare(portal, household, board)
    except ClientError:
        return WayComparison(is_reached=False)
    except NoPrice:  # Today and the console's checks report it
        return WayComparison(is_reached=True)


def _compare(portal: Portal, household: Household, board: RequestBoard) -> WayComparison:
    site = the_site()
    requests = [each for each in board.neighbours if each.is_open]
    request_starts = [each.start_s for each in board.slots]
    with reader_of("auditor") as client:  # the home's key may be in a browser
        order_starts = order_slots(portal, household, ledger_now_s(portal, client))
        starts = sorted({*order_starts, *request_starts, *(each.request.slot_start_s for each in requests)})
        if not starts:
            return WayComparison(is_reached=True)
        # The first slot is about to close, and is too near for a request.
        usual_s = (request_starts or starts[1:] or starts)[0]
        if "slot" not in request.values and portal.town.is_simulated:
            usual_s = _promising_slot(site, lively_slots(portal, order_starts[1:]), usual_s)
        asked_s = request.values.get("slot", usual_s, type=int)
        start_s = asked_s if asked_s in starts else usual_s
        site = with_exposures(site, portal, client, start_s)
        outlook = _asked_outlook(site, start_s)
        suggested = suggest(portal, client, start_s, outlook.sharing)
    offers = site.on_offer()
    book = slot_book(portal, start_s)
    found = WayComparison(
        is_reached=True,
        starts_s=starts,
        last_order_start_s=max(order_starts, default=None),
        side=Side.BUY if outlook.buys else Side.SELL,
        slot_start_s=start_s,
        own_wh=outlook.own_wh,
        sharing=outlook.sharing,
        suggested=suggested,
        book=book,
        problem="" if asked_s == start_s else order_forms.reason("BOOK_CLOSED"),
        requests=requests,
        offers=[each for each in offers or () if each.code],
    )
    try:
        wish = _read_wish(portal, household, start_s, outlook)
    except FormError as error:
        return msgspec.structs.replace(found, problem=str(error))
    listed = []
    if start_s in order_starts:
        listed.append(ways.by_order(wish, suggested, book, same_time_books(portal, start_s)))
    if outlook.buys:
        listed += [ways.by_request(wish)] if start_s in request_starts else []
        listed += ways.by_public_offers(wish, site, found.offers)
    else:
        listed += ways.by_answers(wish, requests)
        listed += [ways.by_publishing(wish)] if offers is not None else []
    promising = ways.most_promising(listed)
    verdict = None if promising is None else listed[promising].verdict
    best = promising if verdict is Verdict.WORTH_IT else None
    return msgspec.structs.replace(
        found, energy_wh=wish.energy_wh, ways=listed, verdict=verdict, promising=promising, best=best
    )


def _promising_slot(site: DeskSite, lively: list[int], usual_s: int) -> int:
    """Return the first lively slot from the usual one on in which the home has energy for the asked side."""
    starts = [start_s for start_s in lively if start_s >= usual_s]
    if not starts:
        return usual_s
    slots = range(starts[0], starts[-1] + 1, site.calendar.slot_s)
    net_wh = expected_net_wh(site.household, site.store, site.calendar, slots, site.now_s)
    signs = {"buy": [1], "sell": [-1]}.get(request.values.get("side", ""), [1, -1])
    for start_s in starts:
        if any(sign * net_wh.get(start_s, 0) >= USUAL_WH for sign in signs):
            return start_s
    return starts[0]


def _asked_outlook(site: DeskSite, start_s: int) -> SlotOutlook:
    """Return the outlook for the asked side; by default a home buys unless it expects a surplus."""
    side = request.values.get("side")
    if side in list(Side):
        return slot_outlook(site, start_s, buys=side == Side.BUY)
    buying = slot_outlook(site, start_s, buys=True)
    if buying.own_wh != 0:
        return buying
    selling = slot_outlook(site, start_s, buys=False)
    return selling if selling.own_wh else buying


def _read_wish(portal: Portal, household: Household, start_s: int, outlook: SlotOutlook) -> Wish:
    """Read the energy and the optional price; raise `FormError` if no trade could have them."""
    share = SURE_SHARE if outlook.is_peer_to_peer else 1
    energy_wh = round(share * (outlook.own_wh or 0)) or USUAL_WH
    if request.values.get("energy_kwh", "").strip():
        energy_wh = order_forms.read_energy_wh(portal, household, request.values)
    price = None
    if request.values.get("price_ct", "").strip():
        cents = read_number("price_ct", CENTS, request.values)
        price = order_forms.checked_price(portal, start_s, None if cents is None else cents / 100)
    return Wish(start_s=start_s, energy_wh=energy_wh, price_nano_per_wh=price, outlook=outlook)
