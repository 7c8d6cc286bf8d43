"""A home's position: the energy that it has already promised to buy or to sell in a slot.

Orders, private offers and the advice on Today all use it, so that no energy is promised twice. Three uses
leave out a part on purpose:

- Devices keep only the private trades whose money is held (`market.agents.private.held_trades`).
- On a day with sharing, orders ignore public offers, so that an upgrade changes no bill.
- The advice ignores orders whose book has not cleared, because only a signed query shows them.
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from chaincode.auction.records import Exposure
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import StoredOffer, StoredTrade, most_sold_w, promised_wh
from market.negotiation.terms import Side

NO_ORDERS: Final = Exposure(party_id="")


def position_in(
    slot: range,
    in_auction: Exposure = NO_ORDERS,
    *,
    trades: Sequence[StoredTrade],
    offers: Sequence[StoredOffer] = (),
    at_peak_power: bool = False,
) -> Exposure:
    """Add a home's private trades and its open public `offers` to what it has promised in the auction.

    With `at_peak_power`, a sale that is shorter than the slot counts as if it lasted throughout. A further
    private sale needs this, because it may fall into the same quarter hour.
    """
    slot_s = slot.stop - slot.start
    bought_wh = promised_wh(trades, Side.BUYER, slot.start, slot.stop)
    if at_peak_power:
        still_open = [trade for trade in trades if not trade.is_closed]
        sold_wh = most_sold_w(still_open, range(slot.start, slot.stop)) * slot_s / 3_600
    else:
        sold_wh = promised_wh(trades, Side.SELLER, slot.start, slot.stop)
    for offer in offers:
        if slot.start in offer.delivery:
            # The part of an offer that is promised to a buyer is among the trades.
            sold_wh += max(offer.free_wh(trades), 0) * slot_s / len(offer.delivery)
    return replace(
        in_auction,
        buying_wh=in_auction.buying_wh + round(bought_wh),
        selling_wh=in_auction.selling_wh + round(sold_wh),
    )


def read_positions(
    desk: PrivateTradeStore, slots: range, in_auction: Sequence[Exposure], *, now_s: int
) -> list[Exposure]:
    """Return a home's position in each slot, given its folder of private trades. May raise `Unreadable`."""
    if not desk.is_used:
        return list(in_auction)
    trades = [trade for trade in desk.trades() if trade.delivery.stop > slots.start]
    offers = [offer for offer in desk.public_offers() if offer.is_open(now_s)]
    return [
        position_in(range(start_s, start_s + slots.step), exposure, trades=trades, offers=offers)
        for start_s, exposure in zip(slots, in_auction, strict=True)
    ]
