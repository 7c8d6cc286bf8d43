"""Settling the rest of an order book after some of its homes have been billed (from rules 7 on).

This happens if a book's timer has failed and runs again days later. Those bills know nothing of the trades,
and have priced the energy by the tariff. To settle the trades too would pay for the same energy twice.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import Context
from chaincode.api.records import organisation_of
from chaincode.api.versions import BUILT_IN_TIMERS_KEPT
from chaincode.auction import batches, prices
from chaincode.auction.records import BatchedPart, Fill, HomeSettlement, Market, Side, Slot
from chaincode.metering import keys as metering_keys
from chaincode.metering.archive_records import Archive
from chaincode.metering.kept import newest_sums
from chaincode.metering.records import Period

WHOLE_PPM = 1_000_000


def without_billed_trades(
    ctx: Context, market: Market, slot: Slot, dues: list[HomeSettlement]
) -> list[HomeSettlement]:
    """Return the settlements without the trades of homes that are billed for the slot already.

    Such a buyer pays nothing more. Such a seller gets what its price exceeds the feed-in price, on the part
    of the trades that was delivered, and as far as the buyers' money reaches. The rest of that money goes to
    the utility, which has paid for the energy, or has refunded the buyers.
    """
    if ctx.rules_version < BUILT_IN_TIMERS_KEPT or ctx.block_time_s < slot.slot_start_s:
        return dues
    delivered_ppm = _billed_homes(ctx, [due for due in dues if due.traded_wh], slot.slot_start_s)
    feed_in = prices.slot_rates(ctx, market, slot.slot_start_s).feed_in
    held_nano = slot.held_nano
    settlements = []
    batched_nano = {}
    for due in dues:
        settlement = due
        if due.party_id in delivered_ppm:
            premium_nano = -due.owes_nano - feed_in * due.traded_wh if due.side is Side.SELL else 0
            premium_nano = premium_nano * delivered_ppm[due.party_id] // WHOLE_PPM
            settlement = _lapsed(due, refund_nano=max(min(premium_nano, held_nano), 0))
        elif held_nano + due.owes_nano < 0:  # its buyers' trades have lapsed
            settlement = _lapsed(due, refund_nano=0)
        held_nano += settlement.owes_nano
        settlements.append(settlement)
        if due.batched and settlement is not due:
            batched_nano[due.party_id] = 0 if due.fills else settlement.owes_nano
    batches.cancel_fills(ctx, market.market_id, slot.slot_start_s, batched_nano)
    return settlements


def _lapsed(due: HomeSettlement, *, refund_nano: int) -> HomeSettlement:
    """Return a settlement without energy, whose first order carries the refund."""
    fills = [
        Fill(order_id=fill.order_id, energy_wh=0, amount_nano=0 if place else -refund_nano)
        for place, fill in enumerate(due.fills)
    ]
    if due.batched:
        batched_wh = due.traded_wh - sum(fill.energy_wh for fill in due.fills)
        due = replace(due, batched=BatchedPart(unsold_wh=due.batched.unsold_wh + batched_wh))
    return replace(due, traded_wh=0, owes_nano=-refund_nano, fills=fills)


def _billed_homes(ctx: Context, dues: Sequence[HomeSettlement], at_s: int) -> dict[str, int]:
    """Return the homes that are billed for a time, each with the result of `_delivered_ppm`.

    All homes of an archived period are billed. If its sums have been dropped, its trades count as delivered.
    """
    metering = ctx.within("metering")
    state = metering.state
    delivered_ppm: dict[str, int] = {}
    for organisation in sorted({organisation_of(due.party_id) for due in dues}):
        own = [due for due in dues if organisation_of(due.party_id) == organisation]
        for _, archive in state.range(Archive, "archive", organisation):
            if archive.slot_start_s <= at_s < archive.end_s:
                delivered_ppm |= {due.party_id: WHOLE_PPM for due in own}
        for _, period in state.range(Period, "period", organisation):
            start_s = period.slot_start_s
            if start_s <= at_s < period.end_s:
                billed = [due for due in own if state.exists(metering_keys.bill(due.party_id, start_s))]
                sold_wh = sum(due.traded_wh for due in billed if due.side is Side.SELL)
                part_ppm = _delivered_ppm(metering, period, at_s, sold_wh)
                delivered_ppm |= {due.party_id: part_ppm for due in billed}
    return delivered_ppm


def _delivered_ppm(metering: Context, period: Period, at_s: int, sold_wh: int) -> int:
    """Return at most how much of some unsettled sales was fed in and drawn, in parts per million.

    The ledger has no readings. But the sums count unsettled sellers' energy as surplus, and purchases that
    lack a settled seller as trades with other organisations.
    """
    sums = newest_sums(metering, period)
    if sums is None or not sold_wh:
        return WHOLE_PPM
    place = (at_s - period.slot_start_s) // period.slot_s
    fed_in_ppm = min(sums.surplus_wh[place], sold_wh) * WHOLE_PPM // sold_wh
    if not sums.across or sums.across.agreed_wh[place] <= 0:
        return fed_in_ppm
    bought_wh = sums.across.agreed_wh[place]
    drawn_wh = bought_wh - sums.across.missed_wh[place]
    return min(fed_in_ppm, drawn_wh * WHOLE_PPM // bought_wh)
