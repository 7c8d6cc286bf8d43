"""The contract's itemised bill in whole Wh: the basis of invoices, pages and reports.

`chaincode.metering.slot_bill` computes the money. It counts energy in 1e-9 kWh, which this module rounds.
"""

from collections.abc import Sequence
from dataclasses import dataclass, fields
from functools import partial
from typing import Any, NamedTuple

import numpy as np

from chaincode.metering.arithmetic import anywhere
from chaincode.metering.billing import HomeEnergy
from chaincode.metering.by_meter import HomeSlot
from chaincode.metering.records import GainCap, Period, Sums
from chaincode.metering.sharing import NANO_KWH_PER_WH
from chaincode.metering.slot_bill import SlotBill, rebate_nano
from market.billing.bills.array_bills import (
    PeriodTerms,
    alike_blocks,
    itemise_arrays,
    map_arrays,
    period_terms,
    stack_homes,
    to_numpy,
)
from market.billing.bills.exact_array import ExactArray
from market.local_time import Ints
from market.tariffs.private_energy import PrivateSlot


@dataclass(frozen=True, slots=True, eq=False)
class ItemisedBills:
    """A home's energy and money, (T,) each, or those of N homes. Positive energy is drawn, and money paid.

    Money is without VAT, fixed charges and peak charges. In a period that was opened under rules 1, a trade
    counts as delivered in any case, and the fee on a session's energy is left to the invoice.

    Attributes
    ----------
    agreed_wh, missed_wh, covered_wh, missed_by_partners_wh, stood_in_wh, delivered_wh : all trades with
        neighbours, as in `TradedEnergy`
    private_agreed_wh, private_missed_wh, private_missed_by_partners_wh, private_delivered_wh : the private
        trades' part of these
    shared_wh : the energy from or to neighbours beyond the trades
    joint_wh, joint_nano_per_wh : the part of it that is with other utilities' homes, and its mean price
        without the fee
    tariff_nano, rebate_nano, charge_nano, compensation_nano, returned_nano : as in the contract's `SlotBill`
    pool_charge_nano : where neighbours stand in, the part of `charge_nano` that is for firm trades
    delivered_nano : the price of `firm_delivered_wh`, without the fee
    paid_nano, cost_nano : what trades have paid before delivery, and what the ledger's bill adds
    purses_nano, has_private_price : what purses have paid for private trades, and 1 where that is known
    """

    metered_wh: Ints
    agreed_wh: Ints
    missed_wh: Ints
    covered_wh: Ints
    missed_by_partners_wh: Ints
    stood_in_wh: Ints
    delivered_wh: Ints
    private_agreed_wh: Ints
    private_missed_wh: Ints
    private_missed_by_partners_wh: Ints
    private_delivered_wh: Ints
    shared_wh: Ints
    joint_wh: Ints
    joint_nano_per_wh: Ints
    tariff_nano: Ints
    rebate_nano: Ints
    charge_nano: Ints
    compensation_nano: Ints
    returned_nano: Ints
    pool_charge_nano: Ints
    delivered_nano: Ints
    paid_nano: Ints
    cost_nano: Ints
    purses_nano: Ints
    has_private_price: Ints
    shortfall_nano_per_wh: Ints
    surplus_nano_per_wh: Ints
    inside_nano_per_wh: Ints
    fee_nano_per_wh: Ints

    @property
    def firm_delivered_wh(self) -> Ints:
        """The delivered energy of the trades on the ledger."""
        return self.delivered_wh - self.private_delivered_wh

    @property
    def shared_nano(self) -> Ints:
        """The price of `shared_wh`, without the fee."""
        own_wh = self.shared_wh - self.joint_wh
        return own_wh * self.inside_nano_per_wh + self.joint_wh * self.joint_nano_per_wh

    @property
    def neighbours_wh(self) -> Ints:
        """All energy from or to neighbours."""
        return self.delivered_wh + self.shared_wh

    @property
    def utility_wh(self) -> Ints:
        """The rest of the metered energy."""
        return self.metered_wh - self.neighbours_wh

    @property
    def total_nano(self) -> Ints:
        """The total that the ledger charges."""
        return self.paid_nano + self.cost_nano

    def private_slots(self, starts_s: Ints) -> tuple[PrivateSlot, ...]:
        """Return one home's slots that have private trades; `starts_s` is when each of all slots begins."""
        return tuple(
            PrivateSlot(
                start_s=int(starts_s[at]),
                traded_wh=int(self.private_agreed_wh[at]),
                delivered_wh=int(self.private_delivered_wh[at]),
                paid_nano=int(self.purses_nano[at]) if self.has_private_price[at] else None,
                returned_nano=int(self.returned_nano[at]),
                missed_wh=int(self.private_missed_wh[at]),
                unmatched_wh=int(self.private_missed_by_partners_wh[at]),
                loss_nano=int(self.charge_nano[at] - self.pool_charge_nano[at]),
            )
            for at in np.flatnonzero(self.private_agreed_wh | self.purses_nano)
        )

    def of_homes(self, rows: slice | Ints) -> "ItemisedBills":
        """Return some rows of the bills of many homes."""
        arrays = (getattr(self, each.name) for each in fields(self))
        return ItemisedBills(*(np.broadcast_to(each, self.metered_wh.shape)[rows] for each in arrays))

    def by_home(self) -> "list[ItemisedBills]":
        """Return each row of the bills of many homes."""
        arrays = (getattr(self, each.name) for each in fields(self))
        # Prices have only one row, which all homes share.
        rows = [each if each.ndim > 1 else [each] * len(self.metered_wh) for each in arrays]
        return list(map(ItemisedBills, *rows))

    @classmethod
    def joined(cls, periods: "Sequence[ItemisedBills]") -> "ItemisedBills":
        """Concatenate the slots of several periods."""
        rows = ([getattr(period, row.name) for period in periods] for row in fields(cls))
        return cls(*(np.concatenate(row, axis=-1) for row in rows))


class _TradedWh(NamedTuple):
    """The fields of `ItemisedBills` that describe traded energy."""

    agreed_wh: Ints
    missed_wh: Ints
    covered_wh: Ints
    missed_by_partners_wh: Ints
    stood_in_wh: Ints
    delivered_wh: Ints
    private_agreed_wh: Ints
    private_missed_wh: Ints
    private_missed_by_partners_wh: Ints
    private_delivered_wh: Ints


def itemised_bills(period: Period, sums: Sums, home: HomeEnergy) -> ItemisedBills:
    """Itemise a home's bill for each slot, under the rules that opened the period."""
    return itemise_each(period, sums, [home])[0]


def itemise_each(period: Period, sums: Sums, homes: Sequence[HomeEnergy]) -> list[ItemisedBills]:
    """Return `itemised_bills` of any number of homes. A hundred take little longer than one."""
    common = period_terms(period, sums)
    if not period.by_meter:
        return [_under_rules_1(common, home) for home in homes]
    found = dict[int, ItemisedBills]()
    for rows in alike_blocks(period, homes):
        block = [homes[row] for row in rows]
        energy = stack_homes(period, block, common.billing.prices)
        paid_nano = np.array([_paid_nano(home) for home in block], dtype=np.int64)
        cap, has_private_price = block[0].gain_cap, bool(block[0].private_nano)
        bills = itemise_homes(common, energy, paid_nano, cap=cap, has_private_price=has_private_price)
        found.update(zip(rows, bills.by_home(), strict=True))
    return [found[row] for row in range(len(homes))]


def _paid_nano(home: HomeEnergy) -> list[int]:
    return [trade.paid_nano for trade in home.trades]


def itemise_homes(
    common: PeriodTerms,
    homes: HomeSlot,
    paid_nano: Ints,
    *,
    cap: GainCap | None = None,
    has_private_price: bool = False,
) -> ItemisedBills:
    """Itemise the bills of a period that is billed by the meter, from one home's arrays or from many homes'.

    `paid_nano` is what trades have moved on the ledger, including fees.
    """
    array = partial(to_numpy, shape=paid_nano.shape)
    bill = itemise_arrays(homes, common.terms, cap)
    delivered = bill.delivered_nano_kwh
    neighbours_wh = whole_wh(array(delivered + bill.shared_nano_kwh))
    traded = _traded_wh(bill, homes, neighbours_wh)
    shared_wh = neighbours_wh - traded.delivered_wh
    worth_nano = common.terms.price.worth(delivered) * delivered // NANO_KWH_PER_WH
    return ItemisedBills(
        **traded._asdict(),
        **_prices(common),
        metered_wh=np.asarray(homes.metered_wh),
        shared_wh=shared_wh,
        joint_wh=_joint_wh(bill, shared_wh),
        tariff_nano=array(bill.tariff_nano),
        rebate_nano=array(bill.rebate_nano),
        charge_nano=array(bill.charge_nano),
        compensation_nano=array(bill.compensation_nano),
        returned_nano=array(bill.returned_nano),
        pool_charge_nano=array(bill.pooled.charge_nano),
        delivered_nano=array(worth_nano - bill.gain_nano - bill.purses_nano - bill.returned_nano),
        paid_nano=paid_nano,
        cost_nano=array(bill.total_nano - ExactArray(paid_nano)),
        purses_nano=array(bill.purses_nano * has_private_price),
        has_private_price=array(has_private_price),
    )


def _under_rules_1(common: PeriodTerms, home: HomeEnergy) -> ItemisedBills:
    energy = map_arrays(
        lambda rows: rows[0], stack_homes(common.billing.period, [home], common.billing.prices)
    )
    paid_nano = np.array(_paid_nano(home), dtype=np.int64)
    nothing = np.zeros_like(paid_nano)
    metered_wh = np.asarray(energy.metered_wh)
    private_wh = nothing + energy.private.energy_wh
    agreed_wh = nothing + energy.agreed_wh
    shared_nano_kwh = np.array(common.billing.shares(home), dtype=np.int64)
    exact_metered, exact_shared = map_arrays(ExactArray, (metered_wh, shared_nano_kwh))
    price: Any = common.terms.price
    rows = dict.fromkeys((row.name for row in fields(ItemisedBills)), nothing) | _prices(common)
    rows |= {
        "metered_wh": metered_wh,
        "agreed_wh": agreed_wh,
        "delivered_wh": agreed_wh,
        "private_agreed_wh": private_wh,
        "private_delivered_wh": private_wh,
        "shared_wh": whole_wh(shared_nano_kwh),
        "tariff_nano": to_numpy(price.tariff_nano(exact_metered), nothing.shape),
        "rebate_nano": to_numpy(rebate_nano(exact_shared, price), nothing.shape),  # type: ignore[arg-type]
        "delivered_nano": paid_nano,
        "paid_nano": paid_nano,
        "cost_nano": np.array(common.billing.costs_nano(home)),
        "purses_nano": np.array(home.private_nano or nothing, dtype=np.int64),
        "has_private_price": nothing + bool(home.private_nano),
    }
    return ItemisedBills(**rows)


def _prices(common: PeriodTerms) -> dict[str, Ints]:
    """Return the fields of `ItemisedBills` that are prices."""
    shortfall, surplus, inside, fee = common.price_rows
    joint_price = inside
    if joint := common.billing.sums.joint:
        all_wh = np.array(joint.energy_wh.values)
        gain = np.array(joint.rebate_nano.values) // np.maximum(np.abs(all_wh), 1)
        joint_price = np.where(all_wh > 0, shortfall - fee - gain, surplus + gain)
    return {
        "shortfall_nano_per_wh": shortfall,
        "surplus_nano_per_wh": surplus,
        "inside_nano_per_wh": inside,
        "fee_nano_per_wh": fee,
        "joint_nano_per_wh": joint_price,
    }


def _traded_wh(bill: SlotBill, homes: HomeSlot, neighbours_wh: Ints) -> _TradedWh:
    """Round the traded energy, so that the whole Wh add up in every slot and to `neighbours_wh`."""
    array = partial(to_numpy, shape=neighbours_wh.shape)
    nothing = np.zeros_like(neighbours_wh)
    private_wh = nothing + homes.private.energy_wh
    agreed_wh = array(bill.pooled.agreed_wh + bill.unpooled.agreed_wh)
    if not agreed_wh.any() and not private_wh.any():
        return _TradedWh(*[nothing] * len(_TradedWh._fields))
    missed_wh = array(bill.pooled.missed_wh + bill.unpooled.missed_wh)
    delivered_wh = neighbours_wh
    if anywhere(bill.shared_nano_kwh):
        rounded_wh = _within(whole_wh(array(bill.delivered_nano_kwh)), neighbours_wh)
        delivered_wh = np.where(array(bill.shared_nano_kwh) == 0, neighbours_wh, rounded_wh)

    private_kept_wh = private_delivered_wh = nothing
    if private_wh.any():
        private_kept_wh, private_delivered_wh = _private_parts_wh(bill, private_wh, delivered_wh)
    covered_wh = stood_in_wh = nothing
    if anywhere(bill.pooled.stood_in_nano_kwh):
        # The rounding goes into this energy if there is any, so that no partner seems to have missed it.
        metered_wh = delivered_wh - private_delivered_wh
        metered_wh += whole_wh(array(bill.pooled.missed_by_partners_nano_kwh))
        beyond_wh = _within(metered_wh - array(bill.pooled.agreed_wh), np.asarray(homes.metered_wh))
        stood_in_wh = np.where(array(bill.pooled.stood_in_nano_kwh) == 0, 0, beyond_wh)
    if anywhere(bill.pooled.covered_nano_kwh):
        covered_wh = _within(whole_wh(array(bill.pooled.covered_nano_kwh)), array(bill.pooled.missed_wh))

    side = np.sign(agreed_wh)
    kept_wh = agreed_wh - missed_wh
    missed_by_partners_wh = side * np.maximum(side * (kept_wh + stood_in_wh - delivered_wh), 0)
    return _TradedWh(
        agreed_wh=agreed_wh,
        missed_wh=missed_wh,
        covered_wh=covered_wh,
        missed_by_partners_wh=missed_by_partners_wh,
        stood_in_wh=delivered_wh + missed_by_partners_wh - kept_wh,
        delivered_wh=delivered_wh,
        private_agreed_wh=private_wh,
        private_missed_wh=private_wh - private_kept_wh,
        private_missed_by_partners_wh=private_kept_wh - private_delivered_wh,
        private_delivered_wh=_within(private_delivered_wh, delivered_wh),
    )


def _private_parts_wh(bill: SlotBill, private_wh: Ints, delivered_wh: Ints) -> tuple[Ints, Ints]:
    """Return how much of the private trades the home has kept, and how much of them was delivered."""
    array = partial(to_numpy, shape=private_wh.shape)
    net_wh = array(bill.unpooled.agreed_wh)
    kept_wh = net_wh - array(bill.unpooled.missed_wh)

    # Outside a pool, private trades have their share of the net trade. If that is zero, nothing was due.
    def share_of(energy_wh: Ints) -> Ints:
        return np.where(net_wh == 0, private_wh, energy_wh * private_wh // np.where(net_wh == 0, 1, net_wh))

    # Beside a pooled trade, they are the whole of the other trades.
    is_pooled = array(bill.pooled.agreed_wh) != 0
    rest_wh = delivered_wh - whole_wh(array(bill.pooled.delivered_nano_kwh))
    beside_pool_wh = _within(_within(rest_wh, kept_wh), delivered_wh)
    return share_of(kept_wh), np.where(is_pooled, beside_pool_wh, share_of(delivered_wh))


def _joint_wh(bill: SlotBill, shared_wh: Ints) -> Ints:
    """Round the joint part of shared energy so that it never exceeds the rounded whole."""
    joint_nano_kwh = to_numpy(bill.joint_nano_kwh, shared_wh.shape)
    if not anywhere(bill.joint_nano_kwh):
        return joint_nano_kwh
    is_whole = joint_nano_kwh == to_numpy(bill.shared_nano_kwh, shared_wh.shape)
    return np.where(is_whole, shared_wh, _within(whole_wh(joint_nano_kwh), shared_wh))


def _within(part_wh: Ints, whole: Ints) -> Ints:
    return np.asarray(np.clip(part_wh, np.minimum(whole, 0), np.maximum(whole, 0)))


def whole_wh(shared_nano_kwh: Sequence[int] | Ints) -> Ints:
    """Round energy to whole Wh per slot, preserving each home's totals bought and sold in the period."""
    shared = np.asarray(shared_nano_kwh, dtype=np.int64)
    return _counted(np.maximum(shared, 0)) - _counted(np.maximum(-shared, 0))


def _counted(nano_kwh: Ints) -> Ints:
    so_far_wh = (nano_kwh.cumsum(axis=-1) + NANO_KWH_PER_WH // 2) // NANO_KWH_PER_WH
    counted_wh = so_far_wh.copy()
    counted_wh[..., 1:] -= so_far_wh[..., :-1]
    return np.asarray(counted_wh)
