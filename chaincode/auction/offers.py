"""Placing and withdrawing offers for a neighbour's energy request, until the request times out."""

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import Context
from chaincode.auction import guests, keys, markets, order_ids, prices, slots
from chaincode.auction.errors import BiddingClosed, BookFull, OwnRequest, TooManyOrders
from chaincode.auction.messages import OfferCount, OfferRef, PlaceOffer
from chaincode.auction.orders import require_owner
from chaincode.auction.records import (
    MAX_OFFERS,
    MAX_ORDERS_OF_HOME,
    Market,
    Offer,
    Request,
    RequestStatus,
    Side,
)


def place_offer(ctx: Context, request: PlaceOffer) -> Offer:
    """Offer energy for a request, until the request's timeout.

    If the request already has the maximum number of offers, a better offer displaces the worst one. At a
    negative price the seller pays, and that amount is locked in its account.

    Raises
    ------
    NotFound : no such request, the home is not registered, or has no account
    Forbidden : the home's utility caps gains and the market's utility does not, or the reverse
    OwnRequest : the request is the caller's
    BiddingClosed, TooManyOrders : the request takes no more offers, or no more of this home
    BookFull : it is full, and no other offer would save the buyer less
    PriceOutOfBounds : below the feed-in tariff, or above the buyer's maximum less the grid's fee
    BeyondCapacity : the home would exceed its limit
    InsufficientFunds : the price is negative, and the home has less free money than it would pay
    """
    # READ
    home = slots.load_home_slot(ctx, request.market_id, request.slot_start_s)
    key = keys.request(request.market_id, request.slot_start_s, request.request_id)
    asked = ctx.state.get(key, Request)
    account = transfers.load_account(ctx, home.party_id)
    # CHECK
    if asked.party_id == home.party_id:
        raise OwnRequest(request_id=asked.request_id)
    _require_open(ctx, asked)
    guests.require_same_terms(ctx, home.market, asked.flow)
    prices.require_price_between(
        request.price_nano_per_wh,
        lowest=_lowest_offer(ctx, home.market, asked),
        highest=asked.max_price_nano_per_wh - asked.fee_nano_per_wh,
    )
    ctx.caller.require_price(request.price_nano_per_wh, buying=False)
    offer = Offer(
        offer_id=keys.order_id(ctx.position),
        party_id=home.party_id,
        energy_wh=request.energy_wh,
        price_nano_per_wh=request.price_nano_per_wh,
    )
    order_ids.require_unused(ctx, keys.offer(request.market_id, asked.request_id, offer.offer_id))
    worst = _find_worst(ctx, request.market_id, asked, offer)
    home = home.promise(Side.SELL, request.energy_wh)
    # WRITE
    if offer.cost_nano:
        transfers.save_account(ctx, account.lock(offer.cost_nano))
    slots.promise(ctx, home.party_id, asked.flow, Side.SELL, offer.energy_wh)
    ctx.state.put(keys.offer(request.market_id, asked.request_id, offer.offer_id), offer)
    slots.save_home_slot(ctx, home)
    if worst is None:
        _write_offer_count(ctx, request.market_id, asked, offers=asked.offers + 1)
        return offer
    _remove_offer(ctx, home.market, asked, worst)
    left = OfferRef(
        market_id=request.market_id,
        slot_start_s=asked.slot_start_s,
        request_id=asked.request_id,
        offer_id=worst.offer_id,
    )
    ctx.emit("offer_displaced", left)
    return offer


def withdraw_offer(ctx: Context, request: OfferRef) -> None:
    """Withdraw an offer before the timeout.

    Raises
    ------
    NotFound : no such request or offer
    Forbidden : the offer is another home's
    BiddingClosed : the request takes no more offers
    """
    # READ
    market = markets.load_market(ctx, request.market_id)
    key = keys.request(request.market_id, request.slot_start_s, request.request_id)
    asked = ctx.state.get(key, Request)
    offer = ctx.state.get(keys.offer(request.market_id, request.request_id, request.offer_id), Offer)
    # CHECK
    require_owner(ctx, offer.party_id)
    _require_open(ctx, asked)
    # WRITE
    _remove_offer(ctx, market, asked, offer)
    _write_offer_count(ctx, request.market_id, asked, offers=asked.offers - 1)


def _lowest_offer(ctx: Context, market: Market, asked: Request) -> int:
    """Return the feed-in price of the request, or that of the caller's own utility if it is higher."""
    seller = ctx.caller.party_id
    if not (guests.is_guest(ctx, market, seller) or guests.is_guest(ctx, market, asked.party_id)):
        return asked.feed_in_nano_per_wh
    own = prices.home_rates(ctx, market, seller, asked.start_s, asked.duration_s)
    return max(asked.feed_in_nano_per_wh, own.feed_in)


def _find_worst(ctx: Context, market_id: str, asked: Request, new: Offer) -> Offer | None:
    """Return the offer that a new offer displaces, or None if there is room for both.

    An offer is better if it saves the buyer more; among equal offers, the earlier one is better. The offers
    are read only if the request has many.

    Raises
    ------
    TooManyOrders, BookFull : see `place_offer`
    """
    if asked.offers < MAX_ORDERS_OF_HOME:
        return None
    offers = [offer for _, offer in ctx.state.range(Offer, "offer", market_id, asked.request_id)]
    if sum(offer.party_id == new.party_id for offer in offers) >= MAX_ORDERS_OF_HOME:
        raise TooManyOrders(limit=MAX_ORDERS_OF_HOME)
    if len(offers) < MAX_OFFERS:
        return None

    def merit(offer: Offer) -> tuple[int, str]:
        saved = asked.grid_nano_per_wh - asked.fee_nano_per_wh - offer.price_nano_per_wh
        return -saved * min(offer.energy_wh, asked.need_wh), offer.offer_id

    worst = max(offers, key=merit)
    if merit(new) > merit(worst):
        raise BookFull(limit=MAX_OFFERS)
    return worst


def _remove_offer(ctx: Context, market: Market, asked: Request, offer: Offer) -> None:
    """Take back an offer, and release what its home has locked and promised for it."""
    if offer.cost_nano:
        transfers.unlock(ctx, offer.party_id, offer.cost_nano)
    ctx.state.delete(keys.offer(market.market_id, asked.request_id, offer.offer_id))
    slots.promise(ctx, offer.party_id, asked.flow, Side.SELL, -offer.energy_wh)
    home = slots.load_slot_of(ctx, market, asked.slot_start_s, offer.party_id)
    slots.save_home_slot(ctx, home.release(Side.SELL, offer.energy_wh))


def _require_open(ctx: Context, asked: Request) -> None:
    if asked.status is not RequestStatus.BIDDING or ctx.block_time_s > asked.until_s:
        raise BiddingClosed(until_s=asked.until_s, block_time_s=ctx.block_time_s)


def _write_offer_count(ctx: Context, market_id: str, asked: Request, *, offers: int) -> None:
    key = keys.request(market_id, asked.slot_start_s, asked.request_id)
    ctx.state.put(key, replace(asked, offers=offers))
    ctx.emit("offers_counted", OfferCount(market_id=market_id, request_id=asked.request_id, offers=offers))
