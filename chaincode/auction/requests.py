"""Requests: a home asks for energy, neighbours offer until the timeout, the grid supplies the rest."""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import Context, Forbidden
from chaincode.api.records import organisation_of
from chaincode.auction import (
    clearing,
    guests,
    keys,
    markets,
    order_ids,
    prices,
    results,
    retention,
    slots,
    turns,
)
from chaincode.auction.errors import TooLateToBid
from chaincode.auction.matching import accept_cheapest
from chaincode.auction.merit import Quote
from chaincode.auction.messages import RequestClosed, RequestEnergy, RequestRef, RequestSummary
from chaincode.auction.records import Connection, Market, Offer, Request, RequestStatus, Side
from chaincode.governance.rules import market_rules, require_within_horizon
from chaincode.metering.firm_trades import Prepaid


def close_request(ctx: Context, due: RequestRef) -> None:
    """Close a request at its timeout; it is void if delivery has begun."""
    market = markets.load_market(ctx, due.market_id)
    asked = ctx.state.get(keys.request(due.market_id, due.slot_start_s, due.request_id), Request)
    ctx.take_work(1 + asked.offers * clearing.OFFER_WORK)
    turns.pass_turn(ctx, asked)
    offers = [offer for _, offer in ctx.state.range(Offer, "offer", due.market_id, due.request_id)]
    slot = slots.add_energy(slots.load_slot(ctx, due.market_id, due.slot_start_s), Side.BUY, -asked.need_wh)
    slot = slots.add_energy(slot, Side.SELL, -sum(offer.energy_wh for offer in offers))
    slots.save_slot(ctx, due.market_id, slot)
    if ctx.block_time_s >= asked.start_s:
        _void_request(ctx, market, asked, offers)
    else:
        settle_request(ctx, market, asked, offers)


def settle_request(ctx: Context, market: Market, asked: Request, offers: Sequence[Offer]) -> Request:
    """Bill a request: cheapest offers first, the remainder at the grid's price, fees to the utility.

    Homes of other organisations have their own grid: they get no remainder, and do not pay for it. Nor is
    energy sold ahead while the grid's price is negative: the bill credits it when the meter has counted it.

    Source: Wang et al. (2023), section 2, steps 7 to 9.
    """
    quotes = [Quote(offer.price_nano_per_wh, offer.energy_wh, offer.offer_id) for offer in offers]
    taken = accept_cheapest(asked.need_wh, quotes)
    sold = [
        replace(offer, accepted_wh=wh, amount_nano=wh * offer.price_nano_per_wh)
        for offer, wh in zip(offers, taken, strict=True)
    ]
    neighbours_wh = sum(taken)
    is_sold = _is_supplied(market, asked.party_id) and asked.grid_nano_per_wh >= 0
    grid_wh = asked.need_wh - neighbours_wh if is_sold else 0
    fee = 0 if guests.is_guest(ctx, market, asked.party_id) else asked.fee_nano_per_wh
    paid_nano = sum(offer.amount_nano for offer in sold) + neighbours_wh * fee
    closed = replace(
        asked,
        status=RequestStatus.SETTLED,
        neighbours_wh=neighbours_wh,
        grid_wh=grid_wh,
        amount_nano=paid_nano + grid_wh * asked.grid_nano_per_wh,
    )
    _move_money(ctx, market, closed, sold)
    _record_trades(ctx, market, closed, sold)
    _write_closed(ctx, market, closed, sold)
    return closed


def _is_supplied(market: Market, party_id: str) -> bool:
    """Tell whether the market's utility supplies a home."""
    return organisation_of(party_id) == organisation_of(market.utility)


def _void_request(ctx: Context, market: Market, asked: Request, offers: Sequence[Offer]) -> None:
    transfers.unlock(ctx, asked.party_id, asked.cost_nano)
    for offer in offers:
        if offer.cost_nano:
            transfers.unlock(ctx, offer.party_id, offer.cost_nano)
    _write_closed(ctx, market, replace(asked, status=RequestStatus.VOID), offers)


def _move_money(ctx: Context, market: Market, closed: Request, sold: Sequence[Offer]) -> None:
    """Transfer the buyer's payment to the utility, and pay the sellers out of it."""
    dues = [transfers.Obligation(closed.party_id, unlock_nano=closed.cost_nano, owes_nano=closed.amount_nano)]
    dues += [
        transfers.Obligation(offer.party_id, unlock_nano=offer.cost_nano, owes_nano=-offer.amount_nano)
        for offer in sold
        if offer.accepted_wh or offer.cost_nano
    ]
    left_nano = transfers.settle_obligations(ctx, dues, clearing_house=market.utility)
    transfers.unlock(ctx, market.utility, left_nano)


def _record_trades(ctx: Context, market: Market, closed: Request, sold: Sequence[Offer]) -> None:
    flows = [(closed.party_id, closed.neighbours_wh + closed.grid_wh, closed.amount_nano)]
    flows += [(offer.party_id, -offer.accepted_wh, -offer.amount_nano) for offer in sold if offer.accepted_wh]
    for party_id, bought_wh, paid_nano in flows:
        slots.record_trade(ctx, party_id, closed.flow, bought_wh, paid_nano=paid_nano)
    to_utility_nano = closed.amount_nano - sum(offer.amount_nano for offer in sold)
    slots.record_prepaid(ctx, market, closed.party_id, closed.flow, Prepaid(closed.grid_wh, to_utility_nano))
    bought = [(party_id, bought_wh) for party_id, bought_wh, _ in flows]
    slots.exchange_energy(ctx, market, closed.flow, bought)


def _write_closed(ctx: Context, market: Market, closed: Request, offers: Sequence[Offer]) -> None:
    """Write the result of a request and its offers, and release energy that was not traded."""
    market_id, slot_start_s = market.market_id, closed.slot_start_s
    ctx.state.put(keys.request(market_id, slot_start_s, closed.request_id), closed)
    left = [(closed.party_id, Side.BUY, closed.need_wh - closed.neighbours_wh - closed.grid_wh)]
    for offer in offers:
        ctx.state.put(keys.offer(market_id, closed.request_id, offer.offer_id), offer)
        left.append((offer.party_id, Side.SELL, offer.energy_wh - offer.accepted_wh))
    for party_id, side, energy_wh in left:
        if energy_wh:
            slots.release_exposure(ctx, market_id, slot_start_s, party_id, side, energy_wh)
            slots.promise(ctx, party_id, closed.flow, side, -energy_wh)
    said = RequestClosed(
        market_id=market_id,
        slot_start_s=slot_start_s,
        request_id=closed.request_id,
        status=closed.status,
        neighbours_wh=closed.neighbours_wh,
        grid_wh=closed.grid_wh,
    )
    results.announce_request(ctx, market_id, closed, offers)
    ctx.emit("request_closed", said)


def request_energy(ctx: Context, request: RequestEnergy) -> Request:
    """Request energy, and lock its maximum cost, which is its cost at the grid's price.

    Without bidding, the grid supplies the energy and is paid at once. With bidding, the ledger closes the
    request automatically at its timeout. Source: Wang et al. (2023), section 2, steps 1 to 4.

    Raises
    ------
    NotFound : no such market, the home is not registered, or has no account
    Forbidden : the request has no bidding and the market's utility belongs to another organisation; or only
        one of the two utilities caps gains
    TooLateToBid : delivery begins before offers could come in, or within the market's gate closure
    TooFarAhead : delivery lies beyond the market's horizon
    InvalidArgument, NoTariff : see `prices.mean_rates`
    NotConnected : the utility has not connected the home
    PriceOutOfBounds : the maximum is below the feed-in tariff or above the grid's
    BeyondCapacity : the home would exceed its limit
    InsufficientFunds : the home has less free than the grid charges
    """
    # READ
    market = markets.load_market(ctx, request.market_id)
    home = slots.load_home_slot(ctx, request.market_id, market.slot_start_s(request.start_s))
    account = transfers.load_account(ctx, home.party_id)
    connection = markets.load_connection(ctx, market, home.party_id)
    # CHECK
    if not request.bidding and not _is_supplied(market, home.party_id):
        raise Forbidden(needed="a home of the utility's organisation, or bidding")
    _require_time(ctx, request)
    asked = _new_request(ctx, market, request, connection)
    order_ids.require_unused(ctx, keys.request(market.market_id, asked.slot_start_s, asked.request_id))
    guests.require_same_terms(ctx, market, asked.flow)
    ctx.caller.require_price(asked.grid_nano_per_wh, buying=True)
    home = home.promise(Side.BUY, asked.need_wh)
    account = account.lock(asked.cost_nano)
    # WRITE
    slots.promise(ctx, home.party_id, asked.flow, Side.BUY, asked.need_wh)
    transfers.save_account(ctx, account)
    if not request.bidding:
        retention.note_day(ctx, market.market_id, asked.slot_start_s)
        slots.save_exposure(ctx, market.market_id, asked.slot_start_s, home.exposure)
        return settle_request(ctx, market, asked, [])
    slots.save_home_slot(ctx, home)
    ctx.state.put(keys.request(market.market_id, asked.slot_start_s, asked.request_id), asked)
    due = RequestRef(market_id=market.market_id, slot_start_s=asked.slot_start_s, request_id=asked.request_id)
    turns.schedule_closing(ctx, asked, due)
    _announce(ctx, summarise_request(market.market_id, asked))
    return asked


def summarise_request(market_id: str, asked: Request) -> RequestSummary:
    """Return a request as neighbours may see it."""
    return RequestSummary(
        market_id=market_id,
        slot_start_s=asked.slot_start_s,
        request_id=asked.request_id,
        start_s=asked.start_s,
        duration_s=asked.duration_s,
        need_wh=asked.need_wh,
        zone=asked.zone,
        lowest_nano_per_wh=asked.feed_in_nano_per_wh,
        highest_nano_per_wh=asked.max_price_nano_per_wh - asked.fee_nano_per_wh,
        until_s=asked.until_s,
        status=asked.status,
    )


def _require_time(ctx: Context, request: RequestEnergy) -> None:
    waiting_s = max(request.offers_s if request.bidding else 0, market_rules(ctx).gate_closure_s)
    earliest_s = ctx.block_time_s + waiting_s + 1
    if request.start_s < earliest_s:
        raise TooLateToBid(start_s=request.start_s, earliest_s=earliest_s)
    require_within_horizon(ctx, request.start_s)


def _new_request(ctx: Context, market: Market, request: RequestEnergy, connection: Connection) -> Request:
    rates = prices.home_rates(ctx, market, ctx.caller.party_id, request.start_s, request.duration_s)
    highest = rates.grid if request.max_price_nano_per_wh is None else request.max_price_nano_per_wh
    if highest != rates.grid:  # the grid's own price is always taken, even below the feed-in price
        rates.check(highest)
    return Request(
        request_id=keys.order_id(ctx.position),
        party_id=ctx.caller.party_id,
        slot_start_s=market.slot_start_s(request.start_s),
        start_s=request.start_s,
        duration_s=request.duration_s,
        need_wh=request.need_wh,
        max_price_nano_per_wh=highest,
        grid_nano_per_wh=rates.grid,
        feed_in_nano_per_wh=rates.feed_in,
        fee_nano_per_wh=rates.fee + prices.zone_fee(ctx, market, connection.zone),
        zone=connection.zone,
        until_s=ctx.block_time_s + (request.offers_s if request.bidding else 0),
    )


def _announce(ctx: Context, line: RequestSummary) -> None:
    ctx.emit("energy_requested", line)
