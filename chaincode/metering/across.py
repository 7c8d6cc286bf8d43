"""Undelivered trades between organisations: each utility reports its homes' part for the others.

No bill waits for another utility. Such a trade counts as far as the community's own meters show it, until the
other side reports it as missed; then the bills are corrected. `counted_misses` says how far a report counts.
Slots that were open before rules 8 keep the earlier rule, in which a miss counts in full against every
organisation on the other side.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import Context, Int64Array
from chaincode.api.versions import MISSED_DELIVERIES_SETTLED
from chaincode.metering import counted_misses, firm_trades, keys, net_trades
from chaincode.metering.by_meter import missed_by_partners_wh
from chaincode.metering.kept import load_period, newest_sums
from chaincode.metering.missed_debts import record_debts
from chaincode.metering.records import NOTHING, Missed, MissedDay, Period, PeriodRef, StateSums, Sums


def record_missed(ctx: Context, period: Period, request: StateSums) -> None:
    """Store, by day, the undelivered trades that a period's sums report, for other utilities to read."""
    unlimited = net_trades.unlimited_slots(ctx, period.starts())
    if unlimited:
        _record_unlimited(ctx, period, _in_first_slots(request.sums, unlimited))
    if unlimited < period.slots:
        counted_misses.record(ctx, period, request, first_slot=unlimited)


def _in_first_slots(sums: Sums, slots: int) -> Sums:
    """Return sums whose later slots report nothing as missed."""
    if not sums.across:
        return sums
    missed_wh, by_partners_wh = (
        Int64Array([*row.values[:slots], *[0] * (len(row) - slots)])
        for row in (sums.across.missed_wh, sums.across.let_down_wh)
    )
    return replace(sums, across=replace(sums.across, missed_wh=missed_wh, let_down_wh=by_partners_wh))


def _record_unlimited(ctx: Context, period: Period, sums: Sums) -> None:
    slots = period.starts()
    missed_wh = sums.across.missed_wh if sums.across else [0] * period.slots
    purchases, sales = (
        firm_trades.by_day(slots, [max(side * wh, 0) for wh in missed_wh]) for side in (1, -1)
    )
    for day in firm_trades.days_of(slots):
        key = keys.missed(day, period.organisation, period.slot_start_s)
        missed = MissedDay(
            organisation=period.organisation,
            purchases_wh=firm_trades.add_shares(NOTHING, purchases[day]),
            sales_wh=firm_trades.add_shares(NOTHING, sales[day]),
        )
        if missed.purchases_wh or missed.sales_wh:
            ctx.state.put(key, missed)
        elif ctx.state.exists(key):
            ctx.state.delete(key)
    if ctx.rules_version >= MISSED_DELIVERIES_SETTLED:
        record_debts(ctx, period, sums)


def read_missed(ctx: Context, request: PeriodRef) -> Missed:
    """Show the traded energy that other organisations did not deliver or draw in each slot of a period.

    Raises
    ------
    NotFound, Archived : no such period, or it has been dropped
    """
    period = load_period(ctx, request.organisation, request.slot_start_s)
    slots = period.starts()
    days = firm_trades.days_of(slots)
    found = [
        [
            each
            for _, each in ctx.state.range(MissedDay, *keys.missed_on(day))
            if each.organisation != period.organisation
        ]
        for day in days
    ]
    purchases = firm_trades.flows([_added([each.purchases_wh for each in day]) for day in found], days, slots)
    sales = firm_trades.flows([_added([each.sales_wh for each in day]) for day in found], days, slots)
    stated = newest_sums(ctx, period)
    unlimited = net_trades.unlimited_slots(ctx, slots)
    if unlimited < period.slots:
        counted = counted_misses.missed_by_others(ctx, period, has_sums=stated is not None)
        purchases[unlimited:], sales[unlimited:] = (row[unlimited:] for row in counted)
    is_news = False
    if stated is not None and stated.across:
        now_wh = map(missed_by_partners_wh, stated.across.agreed_wh, purchases, sales)
        is_news = list(now_wh) != list(stated.across.let_down_wh)
    return Missed(purchases_wh=Int64Array(purchases), sales_wh=Int64Array(sales), changes_bills=is_news)


def _added(rows: Sequence[Int64Array]) -> Int64Array:
    return Int64Array(map(sum, zip(*(row for row in rows if row), strict=True)))
