"""How a peer-to-peer market is doing on a day. No bill is recomputed, because a town has thousands."""

from collections.abc import Sequence
from datetime import date, timedelta

import msgspec

from chaincode.metering.stand_ins import BUYERS
from market.households.consent import Purpose
from market.households.household import Household
from market.portal.context import Portal
from market.portal.market_kind import is_peer_to_peer_on
from market.portal.trading.depth import cleared_books
from market.portal.trading.price_days import mean_clearing_price


class BilledTrading(msgspec.Struct, frozen=True, kw_only=True):
    """What the bills of the utility's homes have made of a day's trades, including requests and private ones.

    Fields
    ------
    traded_wh, delivered_wh : the homes' sales, or their purchases if those are larger, and the delivered part
    gain_nano : what the homes have paid less than their tariff, before VAT
    saved_nano : that gain, less the estimated cost of running devices for the community
    """

    day: date
    traded_wh: int
    delivered_wh: int
    gain_nano: int
    saved_nano: int


class DayTrading(msgspec.Struct, frozen=True, kw_only=True):
    """A day's order books, which include the orders of other utilities' homes.

    Fields
    ------
    volume_wh, price_nano_per_wh : of each slot; the price is the sellers', and None without a trade
    mean_nano_per_wh : the mean price, weighted by energy
    ordering_homes, trading_homes : the utility's homes that now let their agents order, and that have traded
    billed : this day, or else the newest of the two days before it that has its totals
    """

    volume_wh: list[int]
    price_nano_per_wh: list[int | None]
    mean_nano_per_wh: int | None
    ordering_homes: int
    trading_homes: int
    billed: BilledTrading | None


def day_trading(portal: Portal, day: date, homes: Sequence[Household]) -> DayTrading | None:
    """Return the trading of a day on which `homes` take part; None unless the day is peer-to-peer."""
    if not is_peer_to_peer_on(portal, day):
        return None
    slots = portal.slots_of(day)
    books = [book for book in cleared_books(portal, slots.start, slots.stop) if book.volume_wh]
    volumes_wh = {book.slot_start_s: book.volume_wh for book in books}
    prices = {book.slot_start_s: book.price_nano_per_wh for book in books}
    return DayTrading(
        volume_wh=[volumes_wh.get(start_s, 0) for start_s in slots],
        price_nano_per_wh=[prices.get(start_s) for start_s in slots],
        mean_nano_per_wh=mean_clearing_price(books),
        ordering_homes=sum(home.agent_orders and home.allows(Purpose.TRADING) for home in homes),
        trading_homes=portal.views.count_trading_homes(slots),
        billed=next(filter(None, (_billed(portal, day - timedelta(days=ago)) for ago in range(3))), None),
    )


def _billed(portal: Portal, day: date) -> BilledTrading | None:
    start_s = portal.slots_of(day).start
    totals = portal.records.community_days(start_s).get(start_s)
    sums = portal.views.sums_by_start(start_s, start_s + 1).get(start_s)
    if totals is None or totals.trades is None or sums is None:
        return None
    trades = totals.trades
    # Energy is delivered if a home has kept its trade or a neighbour has stood in, unless partners missed it.
    delivered_wh = trades.kept_wh
    if sums.stand_ins:
        pool = sums.stand_ins.buyers if trades.side == BUYERS else sums.stand_ins.sellers
        delivered_wh += sum(pool.covered_wh)
    if sums.agreed:
        delivered_wh -= sum(max(trades.side * wh, 0) for wh in sums.agreed.unmatched_wh)
    return BilledTrading(
        day=day,
        traded_wh=trades.traded_wh,
        delivered_wh=delivered_wh,
        gain_nano=trades.gain_nano,
        saved_nano=totals.alone_nano - totals.actual_nano,
    )
