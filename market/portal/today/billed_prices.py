"""What a further kWh would have cost a home on its last bills.

In a peer-to-peer market, agents order more than their homes usually need, and neighbours stand in for each
other. A further kWh at noon is therefore often billed near the order book's price. Where few neighbours
share, it raises the price of all of the home's energy. This module bills each past slot again with another
reading. It uses only the home's own readings and trades, and what all members see on the ledger: the sums,
and how many homes have traded.

A price is kept as a **level**, which is 0 at the feed-in price and 1 at the tariff, both with VAT. A level
applies to a day with other prices too.
"""

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import Final

import numpy as np

from chaincode.metering.arithmetic import sign_of
from chaincode.metering.billing import HomeEnergy
from chaincode.metering.by_meter import HomeSlot
from chaincode.metering.firm_trades import Trade
from chaincode.metering.pool_sums import estimate_pools
from chaincode.metering.prices import prices_of
from chaincode.metering.records import is_peer_to_peer
from chaincode.metering.slot_bill import itemise
from chaincode.metering.stand_ins import FEWEST_HOMES
from market.agents.forecast.balances import Balances, rebates
from market.agents.forecast.forecasts import by_clock
from market.agents.forecast.sharing_prices import COMPARED_DAYS, RANGE_QUANTILES
from market.agents.market_kind import MarketKind
from market.billing.bills.array_bills import period_terms
from market.homes.checks import FloatArray
from market.households.household import Household
from market.local_time import Ints
from market.portal.context import Portal
from market.portal.money.home_bills import Recomputed, recompute_bills
from market.portal.today.ahead import Ahead
from market.portal.today.expected_prices import FURTHER_W, BilledLevels
from market.read_model.records import BillBasis, BillRecord
from market.tariffs.invoice_share import VatRates
from wattloom import DAY_S

LOOKS_BACK_S: Final = (COMPARED_DAYS + 2) * DAY_S
"""This allows for two days that are not billed yet."""

FEW_DAYS: Final = 3
POOLED_S: Final = 5_400
"""With at most `FEW_DAYS` bills, a slot is pooled with those that begin this long before or after it."""


class _BeingCorrected(Exception):
    """Raised for a bill that is being corrected, so that no result for it is cached."""


def billed_levels(
    portal: Portal, household: Household, ahead: Ahead, rates: VatRates
) -> dict[int, BilledLevels]:
    """Return the levels of the coming slots by their start, from bills of the same kind of market.

    A peer-to-peer slot has none unless the home's agent may order for it.
    """
    if not ahead.sharing:
        return {}
    kind = ahead.sharing[0].kind
    calendar = portal.town.settings.calendar
    midnight_s, _ = calendar.place(ahead.start_s)
    bills = portal.views.bills(portal.town.party(household.home), midnight_s - LOOKS_BACK_S, midnight_s)
    days = []
    for bill in bills[-COMPARED_DAYS:]:
        with suppress(_BeingCorrected):
            if (levels := _day_levels(portal, household.home, bill, kind, rates)) is not None:
                days.append(levels)
    if not days:
        return {}
    billed = np.array(days)
    places = by_clock(ahead.starts, calendar.zone)
    cost, earning, usual = pooled_levels(billed)[..., places].swapaxes(0, 1)
    low, high = np.quantile(billed[:, 0, places], RANGE_QUANTILES, axis=0)
    rows = np.array([cost.mean(axis=0), low, high, earning.mean(axis=0), usual.mean(axis=0)]).T.tolist()
    found = {}
    for place, (start_s, estimate) in enumerate(zip(ahead.starts, ahead.sharing, strict=False)):
        may_order = household.agent_orders and household.trades_on(calendar.day(start_s))
        if estimate.kind == kind and (may_order or kind == "sharing"):
            mean_cost, low_cost, high_cost, mean_earning, mean_usual = rows[place]
            found[start_s] = BilledLevels(
                mean_cost, low_cost, high_cost, mean_earning, None if kind == "sharing" else mean_usual
            )
    return found


def pooled_levels(levels: FloatArray) -> FloatArray:
    """Return the levels of some days, (days, 3, T), each as the median of its neighbours if days are few.

    One hour's cooking would otherwise make that hour of every coming day look expensive. Unlike a mean, the
    median keeps the step at sunrise and sunset.
    """
    days, _, slots = levels.shape
    if days > FEW_DAYS:
        return levels
    reach = POOLED_S * slots // DAY_S
    neighbours = [np.roll(levels, shift, axis=-1) for shift in range(-reach, reach + 1)]
    return np.asarray(np.median(neighbours, axis=0))


@lru_cache(8_000)  # a week of 1,000 homes; a correction is another bill
def _day_levels(
    portal: Portal, home: str, bill: BillRecord, kind: MarketKind, rates: VatRates
) -> FloatArray | None:
    """Return the levels of a further kWh that is used, of one that is fed in, and of the billed use, (3, T).

    Return None for a day of the other kind, and for one on which the clocks changed.
    """
    [found] = recompute_bills(portal, home, [bill])
    if found is None:
        raise _BeingCorrected
    period = found.basis.period
    if is_peer_to_peer(period) == (kind == "sharing") or period.slots * period.slot_s != DAY_S:
        return None
    metered_wh = found.slots.metered_wh
    if kind == "sharing" and not found.basis.sums.rounds:  # the grid operator has computed the shares
        return None
    if kind == "sharing":
        costs_nano = partial(_shared_costs_nano, found.basis, metered_wh, rates)
    else:
        firm = portal.views.firm_trades(bill.party_id, period.starts())
        trades = HomeEnergy.of(bill.party_id, (), firm).with_neighbours()
        costs_nano = partial(_traded_costs_nano, portal, found, trades, rates)
    more_wh = FURTHER_W * period.slot_s // 3_600
    feeding_wh = np.minimum(metered_wh, 0)
    billed_nano = costs_nano(metered_wh)
    cost = (costs_nano(metered_wh + more_wh) - billed_nano) / more_wh
    usual = np.where(metered_wh > 0, billed_nano / np.maximum(metered_wh, 1), cost)
    earning = (costs_nano(feeding_wh) - costs_nano(feeding_wh - more_wh)) / more_wh
    shortfall, surplus, _, _ = np.array(prices_of(period)).T  # the costs are at the ledger's prices too
    lowest = surplus * (1 + float(rates.supplied))
    highest = shortfall * (1 + float(rates.bought))
    levels = (np.array([cost, earning, usual]) - lowest) / np.maximum(highest - lowest, 1)
    return np.where(highest > lowest, levels, [[1], [0], [1]])


def _shared_costs_nano(basis: BillBasis, billed_wh: Ints, rates: VatRates, metered_wh: Ints) -> FloatArray:
    """Return each slot's cost with VAT on a day with sharing, if the readings had been `metered_wh`."""
    period, sums = basis
    billed = Balances.of(period, [sums])
    drawn_wh = billed.drawn_wh + metered_wh.clip(min=0) - billed_wh.clip(min=0)
    spare_wh = billed.spare_wh - metered_wh.clip(max=0) + billed_wh.clip(max=0)
    prices = np.array(prices_of(period), dtype=np.float64).T
    [gained], [saved] = rebates(
        period, prices, billed.with_supply(spare_wh.clip(min=0), drawn_wh.clip(min=0))
    )
    tariff, feed_in, _, _ = prices
    bought = (tariff - saved) * (1 + float(rates.bought))
    sold = (feed_in + gained) * (1 + float(rates.supplied))
    return np.asarray(metered_wh * np.where(metered_wh > 0, bought, sold))


@lru_cache(2 * COMPARED_DAYS)  # all homes ask for the same days, whose trades no longer change
def _pool_sizes(portal: Portal, starts: range) -> Counter[tuple[int, int]]:
    return portal.views.count_sides(starts)


def _traded_costs_nano(
    portal: Portal, found: Recomputed, trades: Sequence[Trade], rates: VatRates, metered_wh: Ints
) -> FloatArray:
    """Return the same for a peer-to-peer day. Private trades are left out, because they do not recur."""
    all_terms = period_terms(*found.basis).billing.terms
    sizes = _pool_sizes(portal, found.basis.period.starts())
    costs_nano = []
    for place, (trade, terms) in enumerate(zip(trades, all_terms, strict=True)):
        home = HomeSlot(int(metered_wh[place]), trade)
        can_stand_in = sizes[place, sign_of(trade.energy_wh)] >= FEWEST_HOMES
        billed_wh = int(found.slots.metered_wh[place])
        pools = terms.pools
        if pools is not None and can_stand_in and home.metered_wh != billed_wh:
            pools = estimate_pools(pools, home, billed_wh=billed_wh, short=terms.short, price=terms.price)
        bill = itemise(home, terms._replace(pools=pools))
        adjustment_nano = bill.charge_nano - bill.compensation_nano  # it bears no VAT
        rate = rates.bought if home.metered_wh > 0 else rates.supplied
        costs_nano.append(bill.total_nano + float(rate) * (bill.total_nano - adjustment_nano))
    return np.array(costs_nano)
