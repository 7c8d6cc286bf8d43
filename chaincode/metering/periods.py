"""Billing periods, which a utility opens before delivery with its prices and the rules for sharing."""

from collections.abc import Sequence

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import Context, Forbidden, Int64Array, InvalidArgument
from chaincode.api.records import organisation_of, require_per_slot
from chaincode.api.versions import PEER_TO_PEER_PERIODS, TRADES_BILLED_BY_METER
from chaincode.governance.rules import market_rules, require_within_horizon
from chaincode.metering import charters, gain_caps, keys, net_trades
from chaincode.metering.errors import PeriodHasBegun, PeriodOverlaps, PricesFinal, PriceTooHigh, SessionBound
from chaincode.metering.kept import load_period
from chaincode.metering.prices import prices_of
from chaincode.metering.records import (
    MAX_STAND_IN_SLOTS,
    Latest,
    OpenPeriod,
    Period,
    PeriodRef,
    Rule,
    SetPrices,
    Sharing,
    is_peer_to_peer,
)
from chaincode.registry.organisations import require_before_leaving


def open_period(ctx: Context, request: OpenPeriod) -> Period:
    """Open a billing period for the homes of the caller's organisation, with the caller as their utility.

    Raises
    ------
    PeriodHasBegun : the first slot begins with this block or before
    TooFarAhead : it begins later than the market's horizon
    Forbidden : it begins after the last day that the organisation has named
    PeriodOverlaps : an earlier period of the organisation ends after it
    InvalidArgument : prices are not one or one per slot; neighbours' energy costs more than the utility's or
        earns less; parts are missing, another organisation's or twice the same home's; or bills are awaited
        longer than they may be corrected, or than the market holds sellers' earnings; or `stand_ins` is set
        in a period that shares or has more than 1,000 slots
    PriceTooHigh : a price exceeds the market's highest price
    NotFound : the caller has no account
    """
    # READ
    organisation = ctx.caller.organisation
    latest = ctx.state.find(keys.latest(organisation), Latest) or Latest()
    period = period_of(ctx, request, previous_end_s=latest.end_s)
    # CHECK
    if period.slot_start_s <= ctx.block_time_s:
        raise PeriodHasBegun(slot_start_s=period.slot_start_s, block_time_s=ctx.block_time_s)
    require_within_horizon(ctx, period.slot_start_s)
    require_before_leaving(ctx, period.slot_start_s)
    if period.slot_start_s < latest.end_s:
        raise PeriodOverlaps(latest_end_s=latest.end_s)
    check_terms(ctx, period)
    # WRITE
    net_trades.begin(ctx)
    ctx.state.put(keys.period(organisation, period.slot_start_s), period)
    ctx.state.put(keys.latest(organisation), Latest(end_s=period.end_s))
    gain_caps.record(ctx, period, request.gain_cap or None)
    ctx.emit("period_opened", period)
    charters.review_charters(ctx, organisation)
    return period


def period_of(ctx: Context, request: OpenPeriod, *, previous_end_s: int) -> Period:
    """Build a `Period` from the request, without validating it."""
    return Period(
        organisation=ctx.caller.organisation,
        utility=ctx.caller.party_id,
        slot_start_s=request.slot_start_s,
        slot_s=request.slot_s,
        slots=request.slots,
        shortfall_nano_per_wh=request.shortfall_nano_per_wh,
        surplus_nano_per_wh=request.surplus_nano_per_wh,
        sharing=request.sharing,
        wait_s=request.wait_s,
        correct_s=request.correct_s,
        previous_end_s=previous_end_s,
        by_meter=True if ctx.rules_version >= TRADES_BILLED_BY_METER else UNSET,
        provisional=request.provisional or UNSET,
        tariff_digest=request.tariff_digest,
        stand_ins=request.stand_ins or UNSET,
        at_usual_price=request.at_usual_price or UNSET,
    )


def check_terms(ctx: Context, period: Period) -> None:
    """Validate a period's prices, waiting times and sharing rules; see `open_period` for the errors."""
    market = market_rules(ctx)
    if period.wait_s > min(period.correct_s, market.hold_s):
        most_s = min(period.correct_s, market.hold_s)
        raise InvalidArgument(reason=f"wait_s is at most correct_s and the market's hold_s: here {most_s}")
    _check_prices(period, highest=market.highest_price_cap_nano_per_wh)
    if is_peer_to_peer(period) and ctx.rules_version >= PEER_TO_PEER_PERIODS:
        if period.has_community_price:
            raise InvalidArgument(reason="a key without parts shares nothing: leave out community_price")
    elif period.sharing is not None:
        _check_parts(period.sharing, period.organisation)
    if period.stand_ins and (not is_peer_to_peer(period) or period.slots > MAX_STAND_IN_SLOTS):
        raise InvalidArgument(
            reason=f"stand_ins needs a peer-to-peer period of at most {MAX_STAND_IN_SLOTS} slots"
        )
    if period.at_usual_price and not period.stand_ins:
        raise InvalidArgument(reason="at_usual_price needs stand_ins")
    transfers.free_nano(ctx, period.utility)


def cancel_period(ctx: Context, request: PeriodRef) -> None:
    """Cancel the organisation's last period before it begins, such as one with a wrong date or price.

    Raises
    ------
    NotFound : no such period
    Forbidden : the caller is not its utility
    PeriodHasBegun : its first slot begins with this block or before
    PeriodOverlaps : a later period is open: cancel that first
    """
    # READ
    key = keys.period(request.organisation, request.slot_start_s)
    period = ctx.state.get(key, Period)
    latest = ctx.state.get(keys.latest(request.organisation), Latest)
    # CHECK
    if ctx.caller.party_id != period.utility:
        raise Forbidden(needed="the utility of the period")
    if period.slot_start_s <= ctx.block_time_s:
        raise PeriodHasBegun(slot_start_s=period.slot_start_s, block_time_s=ctx.block_time_s)
    if latest.end_s != period.end_s:
        raise PeriodOverlaps(latest_end_s=latest.end_s)
    # WRITE
    ctx.state.delete(key)
    gain_caps.forget(ctx, period)
    ctx.state.put(keys.latest(request.organisation), Latest(end_s=period.previous_end_s))
    ctx.emit("period_cancelled", request)


def set_prices(ctx: Context, request: SetPrices) -> Period:
    """Replace the fallback prices of a provisional period, once, and before its first sums are stated.

    Raises
    ------
    NotFound : no such period
    Forbidden : the caller is not its utility
    PricesFinal : the period is not provisional, or has sums
    InvalidArgument, PriceTooHigh : as in `open_period`; or the prices of sharing are missing, or not needed
    """
    # READ
    before = own_period(ctx, request.slot_start_s)
    inside, fee, sharing = request.inside_nano_per_wh, request.fee_nano_per_wh, before.sharing
    # CHECK
    if not before.provisional or ctx.state.exists(keys.versions(before.organisation, before.slot_start_s)):
        raise PricesFinal(slot_start_s=before.slot_start_s)
    if sharing is not None and inside is not None and fee is not None:
        sharing = replace(sharing, inside_nano_per_wh=inside, fee_nano_per_wh=fee)
    elif sharing is not None or inside is not None or fee is not None:
        raise InvalidArgument(
            reason="give inside_nano_per_wh and fee_nano_per_wh if, and only if, homes share"
        )
    period = replace(
        before,
        shortfall_nano_per_wh=request.shortfall_nano_per_wh,
        surplus_nano_per_wh=request.surplus_nano_per_wh,
        sharing=sharing,
        provisional=UNSET,
        tariff_digest=request.tariff_digest,
    )
    _check_prices(period, highest=market_rules(ctx).highest_price_cap_nano_per_wh)
    # WRITE
    _change(ctx, period)
    return period


def own_period(ctx: Context, slot_start_s: int) -> Period:
    """Return a period of which the caller is the utility; raise `NotFound`, `Archived` or `Forbidden`."""
    period = load_period(ctx, ctx.caller.organisation, slot_start_s)
    if ctx.caller.party_id != period.utility:
        raise Forbidden(needed="the utility of the period")
    return period


def bind_session(ctx: Context, session_id: str, slots: range) -> None:
    """Bind a new trading session to the period that it plans. `transactive` calls this.

    Raises
    ------
    NotFound : no period begins with the first slot
    InvalidArgument : the period has other slots, or was opened under rules 1
    SessionBound : it has a session, even a void one
    """
    metering = ctx.within("metering")
    period = metering.state.get(keys.period(ctx.caller.organisation, slots.start), Period)
    if not period.by_meter:
        raise InvalidArgument(reason="the period was opened under rules 1: its session trades firmly")
    if (period.slot_s, period.slots) != (slots.step, len(slots)):
        raise InvalidArgument(reason=f"the period has {period.slots} slots of {period.slot_s} s: plan these")
    if period.session_id:
        raise SessionBound(session_id=period.session_id)
    _change(metering, replace(period, session_id=session_id))


def take_plan(ctx: Context, ref: PeriodRef, session_id: str, dual_nano_per_wh: Sequence[int]) -> None:
    """Store a session's resulting prices (its dual variable) in its period, unless that was cancelled."""
    metering = ctx.within("metering")
    period = metering.state.find(keys.period(ref.organisation, ref.slot_start_s), Period)
    if period is not None and period.session_id == session_id:
        _change(metering, replace(period, plan_nano_per_wh=Int64Array(dual_nano_per_wh)))


def _change(ctx: Context, period: Period) -> None:
    ctx.state.put(keys.period(period.organisation, period.slot_start_s), period)
    ctx.emit("period_changed", period)


def _check_prices(period: Period, *, highest: int) -> None:
    named = {"shortfall": period.shortfall_nano_per_wh, "surplus": period.surplus_nano_per_wh}
    if period.sharing is not None:
        named |= {"inside": period.sharing.inside_nano_per_wh, "fee": period.sharing.fee_nano_per_wh}
    for name, prices in named.items():
        require_per_slot(f"{name}_nano_per_wh", prices, period.slots)
        if max(map(abs, prices)) > highest:
            raise PriceTooHigh(highest_nano_per_wh=highest)
    for slot, price in enumerate(prices_of(period)):
        if period.by_meter and not price.is_worth_sharing:
            continue  # nothing is shared, and all is billed by the tariff
        if price.surplus > price.shortfall:
            raise InvalidArgument(
                reason=f"in slot {slot} the surplus price {price.surplus} is above the shortfall price "
                f"{price.shortfall}"
            )
        if period.sharing is not None and (price.saved < 0 or price.gained < 0):
            raise InvalidArgument(
                reason=f"in slot {slot} a neighbour's energy earns {price.inside} and costs "
                f"{price.inside + price.fee}: keep both between {price.surplus} and {price.shortfall}"
            )


def _check_parts(sharing: Sharing, organisation: str) -> None:
    homes = [part.party_id for part in sharing.parts]
    if (Rule.FIXED in sharing.rounds) != bool(homes):
        raise InvalidArgument(reason="parts belong to rounds by fixed parts: give both or neither")
    if len(set(homes)) < len(homes) or any(organisation_of(home) != organisation for home in homes):
        raise InvalidArgument(reason=f"parts are of different homes of {organisation}")
