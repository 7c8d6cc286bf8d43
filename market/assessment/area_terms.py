"""The terms of a day's bills in all areas at once, for homes that have only a meter.

The contract adds up one community slot by slot, which would take too long for hundreds of areas. This module
gives the same bills for what an assessment simulates: sharing by use without trades, or trades at one price
in each book with neighbours who stand in. `test_area_terms.py` compares the two.
"""

from typing import NamedTuple

import numpy as np

from chaincode.api import Int64Array
from chaincode.metering.arithmetic import divide_up
from chaincode.metering.billing import Billing
from chaincode.metering.by_meter import Shortage
from chaincode.metering.prices import Prices, community_price, prices_of
from chaincode.metering.records import Period, Rule, Sums
from chaincode.metering.sharing import NANO_KWH_PER_WH, ShareTerms, _Round, share_of
from chaincode.metering.slot_bill import SlotTerms
from chaincode.metering.stand_ins import FEWEST_HOMES, SIDES, WH_PER_KWH, Pools, PoolTerms, premium_of
from market.assessment.areas import Areas
from market.billing.bills.array_bills import Nested, PeriodTerms, in_blocks, map_arrays, to_numpy
from market.billing.bills.exact_array import ExactArray, Operand
from market.local_time import Ints


class _Pool(NamedTuple):
    """What the buyers or the sellers of each area have agreed and missed, and could stand in with."""

    agreed_wh: Operand
    missed_wh: Operand
    spare_wh: Operand


class AreaTerms:
    """A day's `terms`. Each value is an array of areas by slots, (A, T), or of slots for all areas, (T,)."""

    def __init__(self, areas: Areas, period: Period, terms: SlotTerms) -> None:
        self._areas = areas
        self._terms = terms
        self._billing = Billing(period, Sums(surplus_wh=Int64Array([0] * period.slots), rounds=[]))

    def for_block(self, homes: slice, slots: slice) -> PeriodTerms:
        """Return the terms of some homes in some slots, as `itemise_homes` takes them."""
        in_slots = map_arrays(lambda values: values[..., slots], self._terms)
        own: Operand = _for_homes(in_slots, self._areas, homes)
        return PeriodTerms(self._billing, map_arrays(ExactArray, own), own.price)


def _for_homes(terms: Nested, areas: Areas, homes: slice) -> Nested:
    return map_arrays(lambda values: areas.for_homes(values, homes) if values.ndim > 1 else values, terms)


def _stated_prices(period: Period) -> Prices:
    return Prices(*np.array(prices_of(period), dtype=np.int64).T)


def sharing_terms(areas: Areas, period: Period, plan_nano_per_wh: Ints, metered_wh: Ints) -> AreaTerms:
    """Return the terms of sharing, from each area's session prices and each home's readings."""
    price = _stated_prices(period)
    open_wh: Operand = metered_wh * price.is_worth_sharing
    drawn_wh: Operand = areas.sums(open_wh.clip(0))
    spare_wh: Operand = drawn_wh - areas.sums(open_wh)
    asked = _Round(Rule.USE, offered=spare_wh * NANO_KWH_PER_WH, weight=drawn_wh * NANO_KWH_PER_WH, given=0)
    got_nano_kwh = np.empty_like(open_wh)
    for homes in in_blocks(*open_wh.shape):
        need_wh: Operand = ExactArray(open_wh[homes].clip(0))
        got = share_of(
            need_wh, 0, map_arrays(ExactArray, _for_homes(ShareTerms(rounds=(asked,)), areas, homes))
        )
        got_nano_kwh[homes] = to_numpy(got, open_wh[homes].shape)
    sold_nano_kwh: Operand = areas.sums(got_nano_kwh)
    inputs: Operand = map_arrays(ExactArray, (price, plan_nano_per_wh, drawn_wh, spare_wh))
    stated, plan, drawn, spare = inputs
    inside: Operand = to_numpy(community_price(stated, plan, drawn_wh=drawn, spare_wh=spare), drawn_wh.shape)
    sharing = ShareTerms(spare_wh, sold_nano_kwh, (asked,))
    return AreaTerms(areas, period, SlotTerms(price._replace(inside=inside), sharing=sharing))


def trading_terms(
    areas: Areas, period: Period, book_nano_per_wh: Ints, metered_wh: Ints, traded_wh: Ints
) -> AreaTerms:
    """Return the terms of a peer-to-peer market, from each book's price and each home's readings and trades.

    All homes of a pool have the usual margin, so the charges leave nothing over for a bonus.
    """
    price = _stated_prices(period)
    buyers, sellers = (_pool(areas, side * metered_wh, side * traded_wh) for side in SIDES)
    lost_wh = np.maximum(buyers.missed_wh - buyers.spare_wh, sellers.missed_wh - sellers.spare_wh).clip(0)
    buyers_lost_wh = np.minimum(buyers.missed_wh, lost_wh)
    sellers_lost_wh = np.minimum(sellers.missed_wh, lost_wh)
    by_partners_wh = sellers_lost_wh - buyers_lost_wh
    kept_wh = buyers.agreed_wh - np.minimum(buyers_lost_wh, sellers_lost_wh)
    spread = np.maximum(price.highest - price.surplus, 0) * WH_PER_KWH
    sellers_margin = ((book_nano_per_wh - price.surplus) * WH_PER_KWH).clip(0, spread)
    buyers_margin = spread - sellers_margin
    pools = Pools(
        _pool_terms(buyers, buyers_lost_wh, (-by_partners_wh).clip(0), buyers_margin, sellers_margin),
        _pool_terms(sellers, sellers_lost_wh, by_partners_wh.clip(0), sellers_margin, buyers_margin),
        at_usual_price=True,
    )
    return AreaTerms(areas, period, SlotTerms(price, short=Shortage(by_partners_wh, kept_wh), pools=pools))


def _pool(areas: Areas, metered_wh: Ints, traded_wh: Ints) -> _Pool:
    """Add up the homes whose trade is positive."""
    is_member = traded_wh > 0
    agreed_wh = traded_wh * is_member
    beyond_wh = metered_wh.clip(0) * is_member - agreed_wh
    may_stand_in = areas.sums(is_member) >= FEWEST_HOMES
    return _Pool(
        areas.sums(agreed_wh), areas.sums((-beyond_wh).clip(0)), areas.sums(beyond_wh.clip(0)) * may_stand_in
    )


def _pool_terms(
    pool: _Pool, lost_wh: Ints, caused_wh: Ints, margin: Operand, others_margin: Ints
) -> PoolTerms:
    """Return a pool's terms. It pays the other pool's margin on `caused_wh`, and a premium for cover."""
    covered_wh = pool.missed_wh - lost_wh
    premium: Operand = premium_of(margin, spread=margin + others_margin)
    compensation_pico = ExactArray(caused_wh) * ExactArray(others_margin)
    charges_pico = compensation_pico + ExactArray(covered_wh) * ExactArray(premium)
    divisor: Operand = ExactArray(pool.missed_wh.clip(1))
    charge: Operand = to_numpy(divide_up(charges_pico, divisor), margin.shape)
    return PoolTerms(pool.missed_wh, pool.spare_wh, covered_wh, margin + premium, charge, usual_margin=margin)
