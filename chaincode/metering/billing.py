"""Computes a home's bill for a period. Utility, home and auditor all use this code.

Everything public stands on the ledger: prices, the community's key and sums, firm trades. The home adds its
own readings. Periods opened under rules 2 are billed `by_meter`. In older ones a trade counts as energy, and
the bill is for the deviation from it (`costs`). A peer-to-peer period can add the rule of `stand_ins`.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering import sharing
from chaincode.metering.by_meter import (
    Shortage,
    SlotBill,
    bill_slot,
    cap_gain,
    kept_wh,
    sum_up_across,
    sum_up_agreed,
)
from chaincode.metering.firm_trades import Prepaid, Trade
from chaincode.metering.joint_sharing import NO_SHARE, JointAllocation, JointShare
from chaincode.metering.pool_sums import lack_spare_energy, sum_up_pools
from chaincode.metering.prices import FREE as FREE
from chaincode.metering.prices import Prices as Prices
from chaincode.metering.prices import prices_of as prices_of
from chaincode.metering.records import GainCap, Missed, Period, Sums, Trades
from chaincode.metering.sharing import NANO_KWH_PER_WH
from chaincode.metering.stand_ins import Delivery, HomeSlot, bill_pooled, pooled_position, terms_of

NO_TRADE = Trade(0, 0)
"""A shared value for the many slots without a trade, which saves memory in large communities."""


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
    """

    party_id: str
    metered_wh: Sequence[int]
    trades: Sequence[Trade]
    private_wh: Sequence[int] = ()
    official_nano_kwh: Sequence[int] | None = None
    prepaid: Sequence[Prepaid] = ()
    private_nano: Sequence[int] = ()
    gain_cap: GainCap | None = None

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
    rules = () if _are_official(homes) else sharing.rounds_of(period)
    part_of = _parts(period)
    parts = [part_of.get(home.party_id, 0) for home in homes]
    if not period.by_meter:
        return sharing.sum_up([_deviations(home) for home in homes], parts, rules)
    prices = prices_of(period)
    if period.stand_ins:
        slots = zip(*(_home_slots(home, prices) for home in homes), strict=True)
        return sum_up_pools(slots, prices, others)
    metered_wh = [home.metered_wh for home in homes]
    agreed_wh = [_agreed(home) for home in homes]
    untraded = [_untraded(*home, prices) for home in zip(metered_wh, agreed_wh, strict=True)]
    across = sum_up_across(metered_wh, agreed_wh, others)
    agreed = sum_up_agreed(metered_wh, agreed_wh, across)
    sums = sharing.sum_up(untraded, parts, rules, agreed if any(agreed.unmatched_wh) else UNSET)
    sums = replace(sums, across=across if any(across.agreed_wh) else UNSET)
    if not period.has_community_price:
        return sums
    drawn_wh = (sum(energy for energy in slot if energy > 0) for slot in zip(*untraded, strict=True))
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
        self._parts = _parts(period)
        self._allocation = sharing.Allocation(sums, sharing.rounds_of(period))
        self._joint = JointAllocation(sums, sums.joint) if sums.joint else None
        self._shortages = [Shortage()] * period.slots
        if agreed := sums.agreed:
            rows = agreed.unmatched_wh, agreed.kept_wh, agreed.missed_wh, sharing.covered_nano_kwh(sums)
            self._shortages = list(map(Shortage, *rows))

    def shares(self, home: HomeEnergy) -> list[int]:
        """Return what a home gets from neighbours (positive) or sells to them in each slot, 1e-9 kWh."""
        beyond = self._to_share(home)
        if home.official_nano_kwh is not None:
            return list(map(_limited, home.official_nano_kwh, beyond))
        return self._allocation.shares(beyond, self._parts.get(home.party_id, 0))

    def joint_shares(self, home: HomeEnergy) -> list[JointShare]:
        """Return what a home shares with other utilities' homes in each slot, beyond its `shares`."""
        if self._joint is None:
            return [NO_SHARE] * self.period.slots
        return self._joint.shares(self._to_share(home), self.shares(home))

    def costs_nano(self, home: HomeEnergy) -> list[int]:
        """Return a home's cost per slot in nano, beyond what it paid for trades (negative: it is paid)."""
        if not self.period.by_meter:
            return costs(_deviations(home), home.trades, self.shares(home), self.prices)
        bills = self.slots(home)
        return [bill.total_nano - trade.paid_nano for bill, trade in zip(bills, home.trades, strict=True)]

    def slots(self, home: HomeEnergy) -> list[SlotBill]:
        """Return a home's energy and money in each slot of a period that is billed by the meter."""
        bills = [bill for bill, _ in self._within_utility(home)]
        if self._joint is None:
            return bills
        return [
            bill._replace(
                shared_nano_kwh=bill.shared_nano_kwh + joint.energy_nano_kwh,
                rebate_nano=bill.rebate_nano + joint.rebate_nano,
                total_nano=bill.total_nano - joint.rebate_nano,
            )
            for bill, joint in zip(bills, self.joint_shares(home), strict=True)
        ]

    def deliveries(self, home: HomeEnergy) -> list[Delivery | None]:
        """Return what became of a home's firm trade in each slot; None where the home is in no pool."""
        if not self.sums.stand_ins:
            return [None] * self.period.slots
        return [delivery for _, delivery in self._within_utility(home)]

    def _within_utility(self, home: HomeEnergy) -> Iterator[tuple[SlotBill, Delivery | None]]:
        """Yield a home's slots as they are without a joint community, which can only reduce them."""
        pools = self.sums.stand_ins
        rows = zip(
            _home_slots(home, self.prices), self.shares(home), self._shortages, self.prices, strict=True
        )
        for slot, (own, shared, short, price) in enumerate(rows):
            delivery = None
            if pools and (position := pooled_position(own, price)):
                terms = terms_of(pools, slot, position.side)
                bill, delivery = bill_pooled(own, position, terms, short=short, price=price)
            else:
                bill = bill_slot(*own, shared_nano_kwh=shared, short=short, price=price)
            if home.gain_cap is not None:
                pooled_nano_kwh = None if delivery is None else delivery.earning_nano_kwh
                bill = cap_gain(bill, *own, price=price, cap=home.gain_cap, pooled_nano_kwh=pooled_nano_kwh)
            yield bill, delivery

    def is_cut_by(self, cap: GainCap, home: HomeEnergy) -> bool:
        """Tell whether a cap on gains changes a home's bill."""
        if not (any(map(any, home.trades)) or any(home.private_wh) or any(home.private_nano)):
            return False
        return self.slots(home._replace(gain_cap=cap)) != self.slots(home._replace(gain_cap=None))

    def _to_share(self, home: HomeEnergy) -> list[int]:
        if not self.period.by_meter:
            return _deviations(home)
        return _untraded(home.metered_wh, _agreed(home), self.prices)


def leave_out(sums: Sums, home: HomeEnergy, period: Period | None = None) -> bool:
    """Tell whether the sums must have left this home out, because its surplus exceeds their total.

    Without its period, the home is taken to be billed under rules 1.
    """
    if period is None or not period.by_meter:
        return _lack(sums, _deviations(home))
    prices = prices_of(period)
    if sums.stand_ins:
        return lack_spare_energy(sums.stand_ins, _home_slots(home, prices), prices)
    return _lack(sums, _untraded(home.metered_wh, _agreed(home), prices))


def shares_of(period: Period, sums: Sums, home: HomeEnergy) -> list[int]:
    """Return `Billing.shares` of one home."""
    return Billing(period, sums).shares(home)


def costs_of(period: Period, sums: Sums, home: HomeEnergy) -> list[int]:
    """Return `Billing.costs_nano` of one home."""
    return Billing(period, sums).costs_nano(home)


def purses_nano(home: HomeEnergy, prices: Sequence[Prices]) -> Sequence[int]:
    """Return what a home's private trades have cost it in each slot."""
    return home.private_nano or [wh * price.inside for wh, price in zip(_private(home), prices, strict=True)]


def _home_slots(home: HomeEnergy, prices: Sequence[Prices]) -> Iterator[HomeSlot]:
    private: Sequence[Trade] = [NO_TRADE] * len(home.metered_wh)
    if any(home.private_wh) or any(home.private_nano):
        private = list(map(Trade, _private(home), purses_nano(home, prices)))
    return map(HomeSlot._make, zip(home.metered_wh, home.with_neighbours(), private, strict=True))


def _are_official(homes: Sequence[HomeEnergy]) -> bool:
    return any(home.official_nano_kwh is not None for home in homes)


def _parts(period: Period) -> dict[str, int]:
    return {} if period.sharing is None else {each.party_id: each.parts for each in period.sharing.parts}


def _deviations(home: HomeEnergy) -> list[int]:
    return deviations(home.metered_wh, home.trades, _private(home))


def _private(home: HomeEnergy) -> Sequence[int]:
    return home.private_wh or [0] * len(home.metered_wh)


def _agreed(home: HomeEnergy) -> list[int]:
    return [trade.energy_wh + wh for trade, wh in zip(home.with_neighbours(), _private(home), strict=True)]


def _lack(sums: Sums, to_share_wh: Sequence[int]) -> bool:
    spare = zip(to_share_wh, sums.surplus_wh, strict=True)
    return bool(sums.rounds) and any(-energy_wh > all_wh for energy_wh, all_wh in spare)


def _untraded(metered_wh: Sequence[int], agreed_wh: Sequence[int], prices: Sequence[Prices]) -> list[int]:
    """Return the metered energy per slot that no trade covers, or zero where sharing saves nothing."""
    return [
        metered - kept_wh(metered, agreed) if price.is_worth_sharing else 0
        for metered, agreed, price in zip(metered_wh, agreed_wh, prices, strict=True)
    ]


def _limited(shared: int, beyond_wh: int) -> int:
    """Limit a share from the grid operator to the home's untraded energy, in both size and direction."""
    most = beyond_wh * NANO_KWH_PER_WH
    return max(min(shared, most), 0) if most > 0 else min(max(shared, most), 0)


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
