"""Computes a home's bill for a period. Utility, home and auditor all use this code.

Everything public stands on the ledger: prices, the community's key and sums, firm trades. The home adds its
own readings. Periods opened under rules 2 are billed by the meter, and `slot_bill` itemises each of their
slots. In older ones a trade counts as energy, and the bill is for the deviation from it (`costs`).
"""

from collections.abc import Iterator, Sequence
from itertools import repeat
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering import sharing
from chaincode.metering.arithmetic import greater, total, within
from chaincode.metering.by_meter import NO_TRADE as NO_TRADE
from chaincode.metering.by_meter import HomeSlot, Shortage, sum_up_across, sum_up_agreed
from chaincode.metering.firm_trades import Prepaid, Trade
from chaincode.metering.joint_sharing import JointShare, joint_share_of, joint_terms
from chaincode.metering.pool_sums import lack_spare_energy, sum_up_pools
from chaincode.metering.prices import FREE as FREE
from chaincode.metering.prices import Prices as Prices
from chaincode.metering.prices import prices_of as prices_of
from chaincode.metering.records import GainCap, Missed, Period, Sums, Trades
from chaincode.metering.sharing import NANO_KWH_PER_WH
from chaincode.metering.slot_bill import SlotBill, SlotTerms, itemise
from chaincode.metering.stand_ins import Position, floor_nano, pooled_position, pooled_trade, pools_of


class HomeEnergy(NamedTuple):
    """A home's energy in each slot of a period.

    Attributes
    ----------
    metered_wh : import less export
    trades : its firm trades, by `metering:read_trades`
    private_wh : net energy bought from neighbours in private, which `escrow` has paid for; empty for none
    official_nano_kwh : what the grid operator says it got from neighbours (positive) or sold to them, where
        that settles; it counts as far as it lies beyond the trades
    prepaid : the part of its trades that is with its own utility; empty for none
    private_nano : what purses have paid for `private_wh`; empty: the price between neighbours stands in
    gain_cap : that of the period, by `metering:read_gain_cap`; None if it has none
    refund_nano : what its utility refunds of private purchases after a move; empty for none
    """

    party_id: str
    metered_wh: Sequence[int]
    trades: Sequence[Trade]
    private_wh: Sequence[int] = ()
    official_nano_kwh: Sequence[int] | None = None
    prepaid: Sequence[Prepaid] = ()
    private_nano: Sequence[int] = ()
    gain_cap: GainCap | None = None
    refund_nano: Sequence[int] = ()

    @classmethod
    def of(cls, party_id: str, metered_wh: Sequence[int], trades: Trades) -> "HomeEnergy":
        """Build a home's energy from its readings and from its trades as the ledger reports them."""
        rows = zip(trades.energy_wh, trades.paid_nano, strict=False)
        firm = [Trade(wh, nano) if wh or nano else NO_TRADE for wh, nano in rows]
        prepaid = list(map(Prepaid, trades.grid_wh or (), trades.prepaid_nano or ()))
        return cls(party_id, metered_wh, firm, prepaid=prepaid)

    def with_neighbours(self) -> Sequence[Trade]:
        """Return the firm trades with other homes, without fees."""
        if not self.prepaid:
            return self.trades
        return [
            Trade(trade.energy_wh - own.grid_wh, trade.paid_nano - own.paid_nano)
            for trade, own in zip(self.trades, self.prepaid, strict=True)
        ]


def sums_of(period: Period, homes: Sequence[HomeEnergy], others: Missed | None = None) -> Sums:
    """Return the community's totals per slot, summed over the homes that have readings.

    `others` is the answer of `metering:read_missed`; it matters only where the sums have `across`.
    """
    part_of = parts_of(period)
    parts = [part_of.get(home.party_id, 0) for home in homes]
    if not period.by_meter:
        rules = () if _are_official(homes) else sharing.rounds_of(period)
        return sharing.sum_up([_deviations(home) for home in homes], parts, rules)
    prices = prices_of(period)
    slots = [list(_home_slots(home, prices, part)) for home, part in zip(homes, parts, strict=True)]
    return sums_by_meter(period, slots, others)


def sums_by_meter(period: Period, homes: Sequence[Sequence[HomeSlot]], others: Missed | None = None) -> Sums:
    """Return `sums_of` a period that is billed by the meter, from each home's slots.

    A row of `homes` may stand for many homes; see `arithmetic`.
    """
    prices = prices_of(period)
    if period.stand_ins:
        return sum_up_pools(
            zip(*homes, strict=True), prices, others, at_usual_price=bool(period.at_usual_price)
        )
    metered_wh = [[slot.metered_wh for slot in home] for home in homes]
    agreed_wh = [[slot.agreed_wh for slot in home] for home in homes]
    untraded_wh = [list(map(HomeSlot.untraded_wh, home, prices)) for home in homes]
    across = sum_up_across(metered_wh, agreed_wh, others)
    agreed = sum_up_agreed(metered_wh, agreed_wh, across)
    parts = [home[0].part for home in homes]
    rules = () if _are_official([home[0] for home in homes]) else sharing.rounds_of(period)
    sums = sharing.sum_up(untraded_wh, parts, rules, agreed if any(agreed.unmatched_wh) else UNSET)
    sums = replace(sums, across=across if any(across.agreed_wh) else UNSET)
    if not period.has_community_price:
        return sums
    drawn_wh = (total(greater(wh, 0) for wh in slot) for slot in zip(*untraded_wh, strict=True))
    return replace(sums, shortfall_wh=Int64Array(drawn_wh))


def counted_as_missed(sums: Sums) -> Missed | None:
    """Return the other organisations' undelivered trades that were taken into account in these sums."""
    if not sums.across:
        return None
    sales, purchases = (Int64Array(max(side * wh, 0) for wh in sums.across.let_down_wh) for side in (1, -1))
    return Missed(purchases_wh=purchases, sales_wh=sales)


class Billing:
    """Computes a period's bills from one version of its sums, doing the work common to all homes once."""

    def __init__(self, period: Period, sums: Sums) -> None:
        self.period = period
        self.sums = sums
        self.prices = prices_of(period, sums if period.by_meter else None)
        self.terms = _terms_of(period, sums, self.prices)
        self._parts = parts_of(period)

    def slots(self, home: HomeEnergy) -> list[SlotBill]:
        """Return a home's itemised bill for each slot of a period that is billed by the meter."""
        own = _home_slots(home, self.prices, self._parts.get(home.party_id, 0))
        return [itemise(slot, terms, home.gain_cap) for slot, terms in zip(own, self.terms, strict=True)]

    def costs_nano(self, home: HomeEnergy) -> list[int]:
        """Return a home's cost per slot in nano, beyond what it paid for trades (negative: it is paid)."""
        if not self.period.by_meter:
            return costs(_deviations(home), home.trades, self.shares(home), self.prices)
        bills = self.slots(home)
        return [bill.total_nano - trade.paid_nano for bill, trade in zip(bills, home.trades, strict=True)]

    def shares(self, home: HomeEnergy) -> list[int]:
        """Return what a home gets from neighbours (positive) or sells to them in each slot, 1e-9 kWh."""
        if self.period.by_meter:
            return [bill.shared_nano_kwh - bill.joint_nano_kwh for bill in self.slots(home)]
        deviations_wh = _deviations(home)
        if home.official_nano_kwh is not None:
            return list(map(within, home.official_nano_kwh, (wh * NANO_KWH_PER_WH for wh in deviations_wh)))
        part = self._parts.get(home.party_id, 0)
        slots = zip(deviations_wh, self.terms, strict=True)
        return [sharing.share_of(wh, part, terms.sharing) for wh, terms in slots]

    def joint_shares(self, home: HomeEnergy) -> list[JointShare]:
        """Return what a home shares with other utilities' homes in each slot, beyond its `shares`."""
        untraded_wh = map(HomeSlot.untraded_wh, _home_slots(home, self.prices), self.prices)
        return list(map(joint_share_of, untraded_wh, self.shares(home), (each.joint for each in self.terms)))

    def pooled_positions(self, home: HomeEnergy) -> list[Position]:
        """Compare a home's trade in a pool with its meter, in each slot."""
        slots = zip(_home_slots(home, self.prices), self.prices, strict=True)
        return [pooled_position(own, pooled_trade(own, price), price) for own, price in slots]

    def is_cut_by(self, cap: GainCap, home: HomeEnergy) -> bool:
        """Tell whether a cap on gains changes a home's bill."""
        bills = self.slots(home._replace(gain_cap=cap))
        return any(bill.cut_gain_nano or bill.cut_refund_nano for bill in bills)

    def slots_below_floor(self, home: HomeEnergy) -> list[int]:
        """Return the indices of the slots in which a home gains less than its own data guarantee it."""
        if not self.period.at_usual_price:
            return []
        below = []
        slots = zip(_home_slots(home, self.prices), self.slots(home), self.prices, strict=True)
        for index, (own, bill, price) in enumerate(slots):
            items = bill.pooled
            gained_nano = items.gain_nano + items.compensation_nano - items.charge_nano
            if gained_nano < floor_nano(pooled_trade(own, price), items.missed_wh, price):
                below.append(index)
        return below


def _terms_of(period: Period, sums: Sums, prices: Sequence[Prices]) -> list[SlotTerms]:
    shortages = [Shortage()] * period.slots
    if agreed := sums.agreed:
        rows = agreed.unmatched_wh, agreed.kept_wh, agreed.missed_wh, sharing.covered_nano_kwh(sums)
        shortages = list(map(Shortage, *rows))
    shares = sharing.share_terms(sums, sharing.rounds_of(period))
    pools = [pools_of(sums.stand_ins, *slot) if sums.stand_ins else None for slot in enumerate(prices)]
    return list(map(SlotTerms._make, zip(prices, shortages, shares, joint_terms(sums), pools, strict=True)))


def leave_out(sums: Sums, home: HomeEnergy, period: Period | None = None) -> bool:
    """Tell whether the sums must have left this home out, because its surplus exceeds their total.

    Without its period, the home is taken to be billed under rules 1.
    """
    if period is None or not period.by_meter:
        return _lack(sums, _deviations(home))
    prices = prices_of(period)
    if sums.stand_ins:
        return lack_spare_energy(sums.stand_ins, _home_slots(home, prices), prices)
    return _lack(sums, list(map(HomeSlot.untraded_wh, _home_slots(home, prices), prices)))


def shares_of(period: Period, sums: Sums, home: HomeEnergy) -> list[int]:
    """Return `Billing.shares` of one home."""
    return Billing(period, sums).shares(home)


def costs_of(period: Period, sums: Sums, home: HomeEnergy) -> list[int]:
    """Return `Billing.costs_nano` of one home."""
    return Billing(period, sums).costs_nano(home)


def purses_nano(home: HomeEnergy, prices: Sequence[Prices]) -> Sequence[int]:
    """Return what a home's private trades have cost it in each slot."""
    return home.private_nano or [wh * price.inside for wh, price in zip(_private(home), prices, strict=True)]


def _home_slots(home: HomeEnergy, prices: Sequence[Prices], part: int = 0) -> Iterator[HomeSlot]:
    slots = len(home.metered_wh)
    private: Sequence[Trade] = [NO_TRADE] * slots
    if any(home.private_wh) or any(home.private_nano):
        private = list(map(Trade, _private(home), purses_nano(home, prices)))
    official = repeat(None, slots) if home.official_nano_kwh is None else home.official_nano_kwh
    refunds = home.refund_nano or repeat(0, slots)
    rows = home.metered_wh, home.with_neighbours(), private, repeat(part, slots), official, refunds
    return map(HomeSlot._make, zip(*rows, strict=True))


def _are_official(homes: Sequence[HomeEnergy | HomeSlot]) -> bool:
    return any(home.official_nano_kwh is not None for home in homes)


def parts_of(period: Period) -> dict[str, int]:
    """Return the homes' fixed parts by party ID."""
    return {} if period.sharing is None else {each.party_id: each.parts for each in period.sharing.parts}


def _deviations(home: HomeEnergy) -> list[int]:
    return deviations(home.metered_wh, home.trades, _private(home))


def _private(home: HomeEnergy) -> Sequence[int]:
    return home.private_wh or [0] * len(home.metered_wh)


def _lack(sums: Sums, to_share_wh: Sequence[int]) -> bool:
    spare = zip(to_share_wh, sums.surplus_wh, strict=True)
    return any(exceeds_surplus(sums, energy_wh, all_wh) for energy_wh, all_wh in spare)


def exceeds_surplus(sums: Sums, to_share_wh: int, surplus_wh: int) -> bool:
    """Tell whether a home has more to share in a slot than the whole community. Values may be arrays."""
    return bool(sums.rounds) and -to_share_wh > surplus_wh


def deviations(metered_wh: Sequence[int], trades: Sequence[Trade], private_wh: Sequence[int]) -> list[int]:
    """Return the metered energy minus firm and private trades, per slot (positive: drew more)."""
    return [
        metered - trade.energy_wh - private
        for metered, trade, private in zip(metered_wh, trades, private_wh, strict=True)
    ]


def costs(
    deviations_wh: Sequence[int],
    trades: Sequence[Trade],
    shared_nano_kwh: Sequence[int],
    prices: Sequence[Prices],
) -> list[int]:
    """Return what a home's deviation costs in each slot, nano; a negative cost is paid to it.

    Nobody gains by a trade that is not kept: energy sold and not delivered costs at least what it earned, and
    energy bought and not drawn earns at most what it cost. Neighbours' energy counts for the others first.
    All is rounded against the home, by less than a nano each.
    """
    slots = zip(deviations_wh, trades, shared_nano_kwh, prices, strict=True)
    return [
        _cost_of_missing(energy, trade, shared, price)
        if energy > 0
        else -_value_of_spare(-energy, trade, -shared, price)
        for energy, trade, shared, price in slots
    ]


def _cost_of_missing(missing_wh: int, trade: Trade, shared: int, price: Prices) -> int:
    undelivered_wh = min(missing_wh, max(-trade.energy_wh, 0))
    needed_wh = missing_wh - undelivered_wh
    first = min(shared, needed_wh * NANO_KWH_PER_WH)
    cost = needed_wh * price.shortfall - first * price.saved // NANO_KWH_PER_WH
    if undelivered_wh:
        bought_back = undelivered_wh * price.shortfall - (shared - first) * price.saved // NANO_KWH_PER_WH
        cost += max(bought_back, -(trade.paid_nano * undelivered_wh // -trade.energy_wh))
    return cost


def _value_of_spare(spare_wh: int, trade: Trade, shared: int, price: Prices) -> int:
    undrawn_wh = min(spare_wh, max(trade.energy_wh, 0))
    left_wh = spare_wh - undrawn_wh
    first = min(shared, left_wh * NANO_KWH_PER_WH)
    value = left_wh * price.surplus + first * price.gained // NANO_KWH_PER_WH
    if undrawn_wh:
        taken_back = undrawn_wh * price.surplus + (shared - first) * price.gained // NANO_KWH_PER_WH
        value += min(taken_back, trade.paid_nano * undrawn_wh // trade.energy_wh)
    return value
