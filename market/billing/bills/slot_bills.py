"""A home's bill and rebate for each slot, in whole Wh: the basis of invoices, pages and reports.

The contract's own formula for the rebate is in `chaincode.metering.by_meter`.
"""

from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from functools import lru_cache
from typing import Final

import numpy as np

from chaincode.metering.billing import Billing, HomeEnergy, purses_nano
from chaincode.metering.by_meter import kept_wh
from chaincode.metering.records import Period, Sums
from chaincode.metering.sharing import NANO_KWH_PER_WH
from chaincode.metering.stand_ins import Delivery
from market.billing.bills.community import whole_wh
from market.local_time import Ints
from market.tariffs.private_energy import PrivateSlot

CACHED_PERIODS: Final = 128
"""Cache size. An invoice run reads a month's days once per home, and a day may have several sums."""


@dataclass(frozen=True, slots=True, eq=False)
class SlotBills:
    """A home's energy and money, (T,) each; positive energy is drawn, positive money is paid.

    Money is without VAT, fixed charges and peak charges. In a period that was opened under rules 1, a trade
    counts whether or not it has flowed, and the fee on a session's energy is left to the invoice.

    Attributes
    ----------
    agreed_wh, private_wh, shared_wh : from or to neighbours: by firm trades, by private ones, and by sharing
    tariff_nano : the utility's price of the metered energy
    rebate_nano : what shared energy saves or earns beside that; never negative
    agreed_nano : the price of `agreed_wh`, without the fee
    unkept_nano : what trades that did not flow cost; never negative
    private_nano : reverses private trades that did not flow
    paid_nano, cost_nano : what trades have paid before delivery, and what the ledger's bill adds
    declared_wh, purses_nano : private trades whether or not they flowed, and what purses have paid for them
    missed_wh, unmatched_wh : the parts of `declared_wh` that did not flow because of the home's own meter,
        and because the other side fell short
    has_private_price : 1 where `purses_nano` is known, else 0
    joint_wh, joint_nano_per_wh : the part of `shared_wh` that is with other utilities' homes, and its mean
        price without the fee
    traded_wh : firm trades with neighbours, whether or not they flowed. The delivered energy `agreed_wh` is
        `traded_wh - own_missed_wh + covered_wh - let_down_wh`
    own_missed_wh, replaced_wh : the part of them that the home's meter does not show, and the part of that
        for which neighbours stood in
    covered_wh : the further energy with which the home stood in for neighbours
    let_down_wh : the energy that the home kept or covered, but for which the other side failed
    pool_charge_nano, compensation_nano : where neighbours stand in, the part of `unkept_nano` that is for
        firm trades, and what the home gets for `let_down_wh`; never negative
    """

    metered_wh: Ints
    agreed_wh: Ints
    private_wh: Ints
    shared_wh: Ints
    tariff_nano: Ints
    rebate_nano: Ints
    agreed_nano: Ints
    unkept_nano: Ints
    private_nano: Ints
    paid_nano: Ints
    cost_nano: Ints
    shortfall_nano_per_wh: Ints
    surplus_nano_per_wh: Ints
    inside_nano_per_wh: Ints
    fee_nano_per_wh: Ints
    declared_wh: Ints
    purses_nano: Ints
    missed_wh: Ints
    unmatched_wh: Ints
    has_private_price: Ints
    joint_wh: Ints
    joint_nano_per_wh: Ints
    traded_wh: Ints
    own_missed_wh: Ints
    replaced_wh: Ints
    covered_wh: Ints
    let_down_wh: Ints
    pool_charge_nano: Ints
    compensation_nano: Ints

    @property
    def shared_nano(self) -> Ints:
        """The price of `shared_wh`, without the fee."""
        own_wh = self.shared_wh - self.joint_wh
        return own_wh * self.inside_nano_per_wh + self.joint_wh * self.joint_nano_per_wh

    @property
    def neighbours_wh(self) -> Ints:
        """All energy from or to neighbours."""
        return self.agreed_wh + self.private_wh + self.shared_wh

    @property
    def utility_wh(self) -> Ints:
        """The rest of the metered energy."""
        return self.metered_wh - self.neighbours_wh

    @property
    def total_nano(self) -> Ints:
        """The total that the ledger charges."""
        return self.paid_nano + self.cost_nano

    def private_slots(self, starts_s: Ints) -> tuple[PrivateSlot, ...]:
        """Return the slots that have private trades; `starts_s` is when each of all slots begins."""
        return tuple(
            PrivateSlot(
                start_s=int(starts_s[at]),
                traded_wh=int(self.declared_wh[at]),
                delivered_wh=int(self.private_wh[at]),
                paid_nano=int(self.purses_nano[at]) if self.has_private_price[at] else None,
                returned_nano=int(self.private_nano[at]),
                missed_wh=int(self.missed_wh[at]),
                unmatched_wh=int(self.unmatched_wh[at]),
                loss_nano=int(self.unkept_nano[at] - self.pool_charge_nano[at]),
            )
            for at in np.flatnonzero(self.declared_wh | self.purses_nano)
        )

    @classmethod
    def joined(cls, periods: "list[SlotBills]") -> "SlotBills":
        """Concatenate the slot bills of several periods."""
        return cls(*(np.concatenate([getattr(each, row.name) for each in periods]) for row in fields(cls)))


@dataclass(frozen=True, slots=True, eq=False)
class _Basis:
    """A period and its sums as a cache key. They contain lists, so they are compared by identity."""

    period: Period
    sums: Sums

    def __hash__(self) -> int:
        return hash((id(self.period), id(self.sums)))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Basis) and self.period is other.period and self.sums is other.sums


@lru_cache(CACHED_PERIODS)
def _common_to_homes(basis: _Basis) -> tuple[Billing, Ints]:
    """Return the billing of a period, and its `Prices` as (4, T)."""
    billing = Billing(basis.period, basis.sums)
    price_rows = np.array(billing.prices, dtype=np.int64).T
    price_rows.flags.writeable = False
    return billing, price_rows


def slot_bills(period: Period, sums: Sums, home: HomeEnergy) -> SlotBills:
    """Compute a home's bill and rebate per slot, under the rules that opened the period."""
    billing, price_rows = _common_to_homes(_Basis(period, sums))
    if period.by_meter and not _has_trades(home):
        return _without_trades(billing, price_rows, home)
    bills = _by_contract(billing, price_rows, home)
    return _with_pools(bills, billing.deliveries(home)) if sums.stand_ins else bills


def _has_trades(home: HomeEnergy) -> bool:
    has_firm_trades = any(map(any, home.trades)) or any(map(any, home.prepaid))
    return has_firm_trades or any(home.private_wh) or any(home.private_nano)


def _without_trades(billing: Billing, price_rows: Ints, home: HomeEnergy) -> SlotBills:
    """Compute the same bills as `_by_contract` for a home without trades, but for all slots at once."""
    shortfall, surplus, inside, fee = price_rows
    metered, shared = (np.array(each, dtype=np.int64) for each in (home.metered_wh, billing.shares(home)))
    tariff = metered * np.where(metered > 0, shortfall, surplus)
    rebate = _rebate_nano(shared, price_rows)
    joint, joint_rebate, joint_price = _joint(billing, price_rows, home)
    shared_wh = whole_wh(shared + joint)
    rebate = rebate + joint_rebate
    nothing = np.zeros_like(metered)
    return SlotBills(
        metered_wh=metered,
        agreed_wh=nothing,
        private_wh=nothing,
        shared_wh=shared_wh,
        tariff_nano=tariff,
        rebate_nano=rebate,
        agreed_nano=nothing,
        unkept_nano=nothing,
        private_nano=nothing,
        paid_nano=nothing,
        cost_nano=tariff - rebate,
        shortfall_nano_per_wh=shortfall,
        surplus_nano_per_wh=surplus,
        inside_nano_per_wh=inside,
        fee_nano_per_wh=fee,
        declared_wh=nothing,
        purses_nano=nothing,
        missed_wh=nothing,
        unmatched_wh=nothing,
        has_private_price=np.full_like(metered, bool(home.private_nano)),
        joint_wh=_joint_wh(joint, shared + joint, shared_wh),
        joint_nano_per_wh=joint_price,
        traded_wh=nothing,
        own_missed_wh=nothing,
        replaced_wh=nothing,
        covered_wh=nothing,
        let_down_wh=nothing,
        pool_charge_nano=nothing,
        compensation_nano=nothing,
    )


def _by_contract(billing: Billing, price_rows: Ints, home: HomeEnergy) -> SlotBills:
    """Return the bills of any home, as the contract computes them slot by slot."""
    period, prices = billing.period, billing.prices
    shortfall, surplus, inside, fee = price_rows
    metered = np.array(home.metered_wh, dtype=np.int64)
    private = declared = np.array(home.private_wh or [0] * period.slots, dtype=np.int64)
    agreed, paid = np.array(home.trades, dtype=np.int64).T
    firm = np.array([trade.energy_wh for trade in home.with_neighbours()], dtype=np.int64)
    nothing = np.zeros_like(metered)
    if period.by_meter:
        flowed, shared, _, rebate, gain, unkept, undone, total = np.array(
            billing.slots(home), dtype=np.int64
        ).T
        traded = firm + private
        neighbours_wh = whole_wh(flowed + shared)
        flowed_wh = np.where(shared == 0, neighbours_wh, _within(whole_wh(flowed), neighbours_wh))
        worth = np.where(flowed > 0, shortfall - fee, surplus)
        agreed_nano = _priced(flowed, worth) - gain - np.array(purses_nano(home, prices)) - undone
        kept = np.array(list(map(kept_wh, home.metered_wh, traded.tolist())), dtype=np.int64)
        # Private trades have their share of the net trade. If that is zero, nothing was due.
        kept_private, flowed_private = (
            np.where(traded == 0, declared, each * declared // np.where(traded == 0, 1, traded))
            for each in (kept, flowed_wh)
        )
        missed, unmatched = declared - kept_private, kept_private - flowed_private
        own_missed = traded - kept - missed
        private = _within(flowed_private, flowed_wh)
        agreed, shared_wh, cost = flowed_wh - private, neighbours_wh - flowed_wh, total - paid
    else:
        shared = np.array(billing.shares(home), dtype=np.int64)
        rebate = _rebate_nano(shared, price_rows)
        agreed_nano = paid
        shared_wh = whole_wh(shared)
        cost = np.array(billing.costs_nano(home))
        unkept = undone = missed = unmatched = own_missed = nothing
    joint, _, joint_price = _joint(billing, price_rows, home)
    return SlotBills(
        metered_wh=metered,
        agreed_wh=agreed,
        private_wh=private,
        shared_wh=shared_wh,
        tariff_nano=metered * np.where(metered > 0, shortfall, surplus),
        rebate_nano=rebate,
        agreed_nano=agreed_nano,
        unkept_nano=unkept,
        private_nano=undone,
        paid_nano=paid,
        cost_nano=cost,
        shortfall_nano_per_wh=shortfall,
        surplus_nano_per_wh=surplus,
        inside_nano_per_wh=inside,
        fee_nano_per_wh=fee,
        declared_wh=declared,
        purses_nano=np.array(home.private_nano or [0] * period.slots, dtype=np.int64),
        missed_wh=missed,
        unmatched_wh=unmatched,
        has_private_price=np.full_like(metered, bool(home.private_nano)),
        joint_wh=_joint_wh(joint, shared, shared_wh),
        joint_nano_per_wh=joint_price,
        traded_wh=firm,
        own_missed_wh=own_missed,
        replaced_wh=nothing,
        covered_wh=nothing,
        let_down_wh=firm - own_missed - agreed,
        pool_charge_nano=nothing,
        compensation_nano=nothing,
    )


def _with_pools(bills: SlotBills, deliveries: Sequence[Delivery | None]) -> SlotBills:
    """Itemise the slots in which the home was in a pool. There, private trades have the first claim."""
    is_pooled = np.array([delivery is not None for delivery in deliveries])
    rows = np.array([delivery or Delivery() for delivery in deliveries], dtype=np.int64).T
    kept, missed, replaced, covered, let_down, charge_nano, compensation_nano = rows
    flowed_wh = bills.agreed_wh + bills.private_wh
    kept_private_wh = _within(bills.declared_wh, bills.metered_wh)
    firm_wh = whole_wh(kept * NANO_KWH_PER_WH + covered - let_down)
    private_wh = _within(_within(flowed_wh - firm_wh, kept_private_wh), flowed_wh)
    agreed_wh = flowed_wh - private_wh
    # The rounding goes into the covered energy if there is any, so that nobody seems let down by it.
    covered_wh = np.where(covered == 0, 0, _within(agreed_wh + whole_wh(let_down) - kept, bills.metered_wh))
    return replace(
        bills,
        agreed_wh=np.where(is_pooled, agreed_wh, bills.agreed_wh),
        private_wh=np.where(is_pooled, private_wh, bills.private_wh),
        missed_wh=np.where(is_pooled, bills.declared_wh - kept_private_wh, bills.missed_wh),
        unmatched_wh=np.where(is_pooled, kept_private_wh - private_wh, bills.unmatched_wh),
        own_missed_wh=np.where(is_pooled, missed, bills.own_missed_wh),
        let_down_wh=np.where(is_pooled, kept + covered_wh - agreed_wh, bills.let_down_wh),
        replaced_wh=_within(whole_wh(replaced), missed),
        covered_wh=covered_wh,
        agreed_nano=bills.agreed_nano + compensation_nano,
        pool_charge_nano=charge_nano,
        compensation_nano=compensation_nano,
    )


def _joint(billing: Billing, price_rows: Ints, home: HomeEnergy) -> tuple[Ints, Ints, Ints]:
    """Return a home's energy with other utilities' homes in 1e-9 kWh, its rebate, and its mean price."""
    shortfall, surplus, inside, fee = price_rows
    if not (joint := billing.sums.joint):
        return np.zeros_like(inside), np.zeros_like(inside), inside
    energy_nano_kwh, rebate_nano = np.array(billing.joint_shares(home), dtype=np.int64).T
    all_wh = np.array(joint.energy_wh.values)
    gain = np.array(joint.rebate_nano.values) // np.maximum(np.abs(all_wh), 1)
    return energy_nano_kwh, rebate_nano, np.where(all_wh > 0, shortfall - fee - gain, surplus + gain)


def _joint_wh(joint_nano_kwh: Ints, shared_nano_kwh: Ints, shared_wh: Ints) -> Ints:
    """Round the joint part of shared energy so that it never exceeds the rounded whole."""
    if not joint_nano_kwh.any():
        return joint_nano_kwh
    return np.where(
        joint_nano_kwh == shared_nano_kwh, shared_wh, _within(whole_wh(joint_nano_kwh), shared_wh)
    )


def _rebate_nano(shared_nano_kwh: Ints, price_rows: Ints) -> Ints:
    shortfall, surplus, inside, fee = price_rows
    gain_nano_per_wh = np.where(shared_nano_kwh > 0, shortfall - fee - inside, inside - surplus)
    return _priced(np.abs(shared_nano_kwh), gain_nano_per_wh)


def _within(part_wh: Ints, whole: Ints) -> Ints:
    return np.asarray(np.clip(part_wh, np.minimum(whole, 0), np.maximum(whole, 0)))


def _priced(nano_kwh: Ints, nano_per_wh: Ints) -> Ints:
    """Return the cost of energy in nano, rounded down, without overflowing 64-bit integers."""
    energy_wh, rest = np.divmod(nano_kwh, NANO_KWH_PER_WH)
    return np.asarray(energy_wh * nano_per_wh + rest * nano_per_wh // NANO_KWH_PER_WH)
