"""Debts between utilities for energy that one's homes sold to the other's but did not deliver (rules 3).

The buyers' utility refunds its homes, while the sellers' utility charges its own homes at least its own price
for the missing energy. It passes that price on, minus the members' price, which it already owes for the
energy. It reports both the price and the missing energy itself. The buyers' utilities divide the sum in
proportion to the undelivered purchases that they report, and never get more than that sum. Where
neighbours stand in, a charge that the sellers are spared is not passed on.

From rules 8 on, this holds only for slots that were open at the upgrade; see `counted_misses`.
"""

from collections.abc import Iterator
from itertools import islice

from chaincode.accounts import issuing
from chaincode.accounts.records import MISSED
from chaincode.api import Context, Int64Array, Record
from chaincode.api import keys as api_keys
from chaincode.governance.rules import market_rules
from chaincode.metering import firm_trades
from chaincode.metering.prices import prices_of
from chaincode.metering.records import NOTHING, Period, Sums

KIND = "let_down"
"""Stored keys begin with this earlier word for "missed by partners"."""

KEPT_DAYS = 366
"""How many days the records are kept, which is longer than any period plus its time for corrections."""

MAX_NANO = 2**50
"""Upper limit of the amount owed for one slot, so that no sum overflows."""

Debts = dict[tuple[str, str], tuple[int, int]]
"""The energy in Wh and the money in nano that a sellers' organisation owes a buyers' organisation."""


class LetDownDay(Record, frozen=True, kw_only=True):
    """A period's undelivered trades with other organisations on one day (UTC), per quarter hour.

    An empty array stands for all zeros.

    Fields
    ------
    sales_wh, sales_nano : what its homes have sold to others and not delivered, and what it owes for that
    purchases_wh : what they have bought, and was missed by partners
    """

    organisation: str
    sales_wh: Int64Array
    sales_nano: Int64Array
    purchases_wh: Int64Array


def record_debts(ctx: Context, period: Period, sums: Sums) -> None:
    """Store the undelivered trades that a period's sums report, and adjust debts between organisations."""
    for day, stated in _by_day(ctx, period, sums):
        key = api_keys.join(KIND, api_keys.number(day), period.organisation, str(period.slot_start_s))
        if stated == ctx.state.find(key, LetDownDay):
            continue
        before = _owed(ctx, day)
        if stated is None:
            ctx.state.delete(key)
        else:
            ctx.state.put(key, stated)
        change_debts(ctx, before, _owed(ctx, day))
        _forget_old(ctx, day)


def change_debts(ctx: Context, before: Debts, after: Debts) -> None:
    """Book the difference between two versions of a day's debts."""
    for pair in sorted({*before, *after}):
        wh, nano = after.get(pair, (0, 0))
        had_wh, had_nano = before.get(pair, (0, 0))
        issuing.owe_for_energy(ctx, *pair, nano - had_nano, kind=MISSED, energy_wh=wh - had_wh)


def rates_nano_per_wh(ctx: Context, period: Period) -> list[int]:
    """Return what a utility owes in each slot for a Wh that its homes have sold and not delivered."""
    exchange = market_rules(ctx).exchange_nano_per_wh
    return [max(price.highest - exchange, 0) for price in prices_of(period)]


def _by_day(ctx: Context, period: Period, sums: Sums) -> Iterator[tuple[int, LetDownDay | None]]:
    slots = period.starts()
    if not sums.across:
        yield from ((day, None) for day in firm_trades.days_of(slots))
        return
    sales_wh = [max(-wh, 0) for wh in sums.across.missed_wh]
    rates = rates_nano_per_wh(ctx, period)
    sales_nano = [min(wh * rate, MAX_NANO) for wh, rate in zip(sales_wh, rates, strict=True)]
    if sums.stand_ins:
        pairs = zip(sales_nano, sums.stand_ins.waived_nano, strict=True)
        sales_nano = [max(owed_nano - waived_nano, 0) for owed_nano, waived_nano in pairs]
    purchases_wh = [max(wh, 0) for wh in sums.across.let_down_wh]
    rows = [firm_trades.by_day(slots, row) for row in (sales_wh, sales_nano, purchases_wh)]
    for day in firm_trades.days_of(slots):
        sold, worth, bought = (firm_trades.add_shares(NOTHING, row[day]) for row in rows)
        stated = LetDownDay(
            organisation=period.organisation, sales_wh=sold, sales_nano=worth, purchases_wh=bought
        )
        yield day, stated if sold or worth or bought else None


def _owed(ctx: Context, day: int) -> Debts:
    """Return energy and money that each seller's organisation owes each buyer's for a day."""
    found = [each for _, each in ctx.state.range(LetDownDay, KIND, api_keys.number(day))]
    sellers = [each for each in found if each.sales_wh]
    buyers = [each for each in found if each.purchases_wh]
    sold = added([each.sales_wh for each in sellers])
    wholes = list(map(max, sold, added([each.purchases_wh for each in buyers])))
    owed: Debts = {}
    for seller in sellers:
        for buyer in buyers:
            pair = seller.organisation, buyer.organisation
            wh, nano = (
                sum(
                    amount * part // whole
                    for amount, part, whole in zip(row, buyer.purchases_wh, wholes, strict=False)
                    if part
                )
                for row in (seller.sales_wh, seller.sales_nano)
            )
            had_wh, had_nano = owed.get(pair, (0, 0))
            owed[pair] = had_wh + wh, had_nano + nano
    return owed


def added(rows: list[Int64Array]) -> list[int]:
    """Add up rows of a day's quarter hours, each of which may be empty."""
    return list(map(sum, zip(firm_trades.ZEROS, *filter(None, rows), strict=True)))


def _forget_old(ctx: Context, day: int) -> None:
    first, _ = api_keys.prefix_range(KIND)
    old = ctx.state.scan(first, api_keys.join(KIND, api_keys.number(max(day - KEPT_DAYS, 0))))
    for key, _ in list(islice(old, 2)):
        ctx.state.delete(key)
