"""The contract `auction`: its queries, its functions, and who may call them.

Members read markets and slots; a home reads its own orders, offers and requests. A market's utility, which
is the other party to every payment, and auditors see all of them. The ledger's timers clear books, close
requests, and drop the records of past days.
"""

from msgspec.structs import replace

from chaincode.accounts.contract import OVERSEERS
from chaincode.api import Context, Contract, Page
from chaincode.api import keys as api_keys
from chaincode.api.records import LAST_TIME_S
from chaincode.api.versions import MEMBERS_LEAVE_IN_ORDER, ORDER_BATCHES, STANDBY_BATCHES
from chaincode.auction import (
    batch_orders,
    batches,
    book_pages,
    clearing,
    guests,
    keys,
    markets,
    offers,
    orders,
    prices,
    requests,
    retention,
    slots,
    standby,
    tariffs,
)
from chaincode.auction.batch_records import BatchRef, BatchSummary, OrderBatch
from chaincode.auction.messages import (
    ComingRef,
    ComingSlot,
    ExposureRef,
    MarketRef,
    OfferRef,
    OrderRef,
    OrderView,
    PageOfMarkets,
    PageOfOffers,
    PageOfSlot,
    RequestRef,
    RequestSummary,
    SlotRef,
)
from chaincode.auction.records import Exposure, Market, Offer, Order, Request, SealedOrder, Slot
from chaincode.auction.requests import summarise_request


def read_market(ctx: Context, request: MarketRef) -> Market:
    """Show a market.

    Raises
    ------
    NotFound : no such market
    """
    return markets.load_market(ctx, request.market_id)


def list_markets(ctx: Context, request: PageOfMarkets) -> Page[Market]:
    """Show all markets, page by page."""
    return ctx.state.page(Market, "market", limit=request.limit, bookmark=request.bookmark)


def read_slot(ctx: Context, request: SlotRef) -> Slot:
    """Show a slot's open demand and supply, and the result of its book.

    Raises
    ------
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    slot = slots.load_slot(ctx, request.market_id, request.slot_start_s)
    batched = batches.load_index(ctx, request.market_id, request.slot_start_s)
    return replace(slot, orders=slot.orders + batched.orders, bids=slot.bids + batched.bids)


def read_exposure(ctx: Context, request: ExposureRef) -> Exposure:
    """Show a home's orders and exposure in a slot to itself, to the market's utility or to an auditor.

    Raises
    ------
    NotFound : no such market
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    _require_concerned(ctx, request.market_id, request.party_id)
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    return slots.whole_exposure(ctx, request.market_id, request.slot_start_s, request.party_id)


def list_coming(ctx: Context, request: ComingRef) -> Page[ComingSlot]:
    """Show a home's exposures in several slots to itself, to the market's utility or to an auditor.

    Raises
    ------
    NotFound : no such market
    SlotDropped : the first slot's day lies more than eight days back, and this is not an archive node
    """
    market_id = request.market_id
    _require_concerned(ctx, market_id, request.party_id)
    retention.require_kept(ctx, market_id, request.slot_start_s)
    slot_s = markets.load_market(ctx, market_id).slot_s
    end_s = min(request.slot_start_s + request.slots * slot_s, LAST_TIME_S + 1)
    found = []
    for start_s in range(request.slot_start_s, end_s, slot_s):
        first_request = next(ctx.state.range(Request, "request", market_id, api_keys.number(start_s)), None)
        exposure = slots.whole_exposure(ctx, market_id, start_s, request.party_id)
        found.append(ComingSlot(slot_start_s=start_s, exposure=exposure, has_requests=bool(first_request)))
    return Page(items=found)


def list_exposures(ctx: Context, request: PageOfSlot) -> Page[Exposure]:
    """Show all homes' orders, exposures and fills in a slot, page by page, to its utility or to an auditor.

    Raises
    ------
    NotFound : no such market
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    _require_overseer(ctx, request.market_id)
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    return book_pages.page_of_exposures(ctx, request)


def read_order(ctx: Context, request: OrderRef) -> OrderView:
    """Show an order and its result to its home, to the market's utility or to an auditor.

    Raises
    ------
    NotFound : no such market or order
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    order = orders.load_order(ctx, request)
    _require_concerned(ctx, request.market_id, order.party_id)
    exposure = slots.whole_exposure(ctx, request.market_id, request.slot_start_s, order.party_id)
    fill = next((fill for fill in exposure.fills if fill.order_id == request.order_id), None)
    if isinstance(order, SealedOrder):
        return OrderView(sealed=order, fill=fill)
    return OrderView(order=order, fill=fill)


def list_orders(ctx: Context, request: PageOfSlot) -> Page[Order]:
    """Show a slot's orders, page by page, to the market's utility or to an auditor.

    Raises
    ------
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    _require_overseer(ctx, request.market_id)
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    return book_pages.page_of_orders(ctx, request)


def read_batch(ctx: Context, request: BatchRef) -> BatchSummary:
    """Show a batch's orders without their homes. Negative energy sells; zero was cancelled or amended.

    Raises
    ------
    NotFound : no such batch
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    batch = ctx.state.get(
        keys.order_batch(request.market_id, request.slot_start_s, request.position), OrderBatch
    )
    return BatchSummary(
        first_order_id=batch.first_order_id,
        energy_wh=batch.energy_wh,
        price_nano_per_wh=batch.price_nano_per_wh,
    )


def read_request(ctx: Context, request: RequestRef) -> Request:
    """Show a request to its home, to the market's utility or to an auditor.

    Raises
    ------
    NotFound : no such request
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    asked = ctx.state.get(keys.request(request.market_id, request.slot_start_s, request.request_id), Request)
    _require_concerned(ctx, request.market_id, asked.party_id)
    return asked


def list_requests(ctx: Context, request: PageOfSlot) -> Page[RequestSummary]:
    """Show a slot's requests, page by page, without their homes.

    Raises
    ------
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    start = api_keys.number(request.slot_start_s)
    page = ctx.state.page(
        Request, "request", request.market_id, start, limit=request.limit, bookmark=request.bookmark
    )
    lines = [summarise_request(request.market_id, asked) for asked in page.items]
    return Page(items=lines, bookmark=page.bookmark)


def read_offer(ctx: Context, request: OfferRef) -> Offer:
    """Show an offer and its result to its home, to the market's utility or to an auditor.

    Raises
    ------
    NotFound : no such offer
    SlotDropped : the slot's day lies more than eight days back, and this is not an archive node
    """
    retention.require_kept(ctx, request.market_id, request.slot_start_s)
    offer = ctx.state.get(keys.offer(request.market_id, request.request_id, request.offer_id), Offer)
    _require_concerned(ctx, request.market_id, offer.party_id)
    return offer


def list_offers(ctx: Context, request: PageOfOffers) -> Page[Offer]:
    """Show a request's offers, page by page, to the market's utility or to an auditor."""
    _require_overseer(ctx, request.market_id)
    page = ctx.state.page(
        Offer, "offer", request.market_id, request.request_id, limit=request.limit, bookmark=request.bookmark
    )
    retention.note_lost_offers(ctx, request.market_id, found_any=bool(page.items))
    return page


def _require_concerned(ctx: Context, market_id: str, party_id: str) -> None:
    if ctx.caller.party_id != party_id:
        _require_overseer(ctx, market_id)


def _require_overseer(ctx: Context, market_id: str) -> None:
    if ctx.caller.party_id != markets.load_market(ctx, market_id).utility:
        ctx.require_role("auditor")


auction = Contract(
    "auction", summary="Requests that neighbours answer with offers, and an order book for every slot."
)

HOME, UTILITY, AUDITOR = "home", "utility", "auditor"
MEMBERS = [HOME, UTILITY, AUDITOR]

auction.transaction(roles=[UTILITY])(markets.open_market)
auction.transaction(roles=[UTILITY])(tariffs.set_tariff)
auction.transaction(roles=[UTILITY])(markets.connect)
auction.transaction(roles=[HOME], agents=True)(requests.request_energy)
auction.transaction(roles=[HOME], agents=True)(offers.place_offer)
auction.transaction(roles=[HOME], agents=True)(offers.withdraw_offer)
auction.transaction(roles=[HOME], agents=True)(orders.place_order)
auction.transaction(roles=[HOME], agents=True)(orders.amend_order)
auction.transaction(roles=[HOME], agents=True)(orders.cancel_order)
auction.transaction(roles=[HOME], agents=True)(orders.commit_order)
auction.transaction(roles=[HOME], agents=True)(orders.reveal_order)
auction.transaction(roles=[UTILITY], since=ORDER_BATCHES)(batch_orders.place_batch)
auction.transaction(roles=[UTILITY], since=STANDBY_BATCHES)(standby.place_standby_batch)
auction.timer(clearing.clear)
auction.timer(requests.close_request)
auction.timer(prices.count_paid)
auction.timer(retention.drop_day, since=2)
auction.query()(prices.suggest_price)
auction.query()(read_market)
auction.query()(list_markets)
auction.query(roles=OVERSEERS, since=MEMBERS_LEAVE_IN_ORDER)(guests.list_guests)
auction.query()(tariffs.read_tariff)
auction.query(roles=MEMBERS)(read_slot)
auction.query(roles=MEMBERS)(read_exposure)
auction.query(roles=MEMBERS, since=6)(list_coming)
auction.query(roles=[UTILITY, AUDITOR])(list_exposures)
auction.query(roles=MEMBERS)(read_order)
auction.query(roles=[UTILITY, AUDITOR])(list_orders)
auction.query(roles=MEMBERS, since=ORDER_BATCHES)(read_batch)
auction.query(roles=MEMBERS)(read_request)
auction.query(roles=MEMBERS)(list_requests)
auction.query(roles=MEMBERS)(read_offer)
auction.query(roles=[UTILITY, AUDITOR])(list_offers)
