"""A home's slots under the names that releases up to 0.8.0 offered. New code uses `itemised`."""

from dataclasses import dataclass, fields

import numpy as np

from chaincode.metering.billing import HomeEnergy
from chaincode.metering.records import Period, Sums
from market.billing.bills.itemised import itemised_bills
from market.local_time import Ints
from market.tariffs.private_energy import PrivateSlot

RENAMED = {
    "private_wh": "private_delivered_wh",
    "agreed_nano": "delivered_nano",
    "unkept_nano": "charge_nano",
    "private_nano": "returned_nano",
    "declared_wh": "private_agreed_wh",
    "missed_wh": "private_missed_wh",
    "unmatched_wh": "private_missed_by_partners_wh",
    "replaced_wh": "covered_wh",
    "agreed_wh": "firm_delivered_wh",
}
"""The name in `ItemisedBills` of each field that has another name there."""


@dataclass(frozen=True, slots=True, eq=False)
class SlotBills:
    """A home's energy and money, (T,) each; positive energy is drawn, positive money is paid.

    Money is without VAT, fixed charges and peak charges. In a period that was opened under rules 1, a trade
    counts whether or not it was delivered, and the fee on a session's energy is left to the invoice.

    Attributes
    ----------
    agreed_wh, private_wh, shared_wh : from or to neighbours: by firm trades, by private ones, and by sharing
    tariff_nano : the utility's price of the metered energy
    rebate_nano : what shared energy saves or earns beside that; never negative
    agreed_nano : the price of `agreed_wh`, without the fee
    unkept_nano : the charge for undelivered trades; never negative
    private_nano : reverses undelivered private trades
    paid_nano, cost_nano : what trades have paid before delivery, and what the ledger's bill adds
    declared_wh, purses_nano : the agreed private trades, and what purses have paid for them
    missed_wh, unmatched_wh : the parts of `declared_wh` missed by the home, and missed by partners
    has_private_price : 1 where `purses_nano` is known, else 0
    joint_wh, joint_nano_per_wh : the part of `shared_wh` that is with other utilities' homes, and its mean
        price without the fee
    traded_wh : the agreed firm trades with neighbours. The delivered energy `agreed_wh` is
        `traded_wh - own_missed_wh + covered_wh - let_down_wh`
    own_missed_wh, replaced_wh : the part of them that the home's meter does not show, and the part of that
        for which neighbours stood in
    covered_wh : the further energy with which the home stood in for neighbours
    let_down_wh : the energy that the home kept or covered, but that was missed by partners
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


def slot_bills(period: Period, sums: Sums, home: HomeEnergy) -> SlotBills:
    """Compute a home's bill and rebate per slot, under the rules that opened the period."""
    bills = itemised_bills(period, sums, home)
    traded_wh = bills.agreed_wh - bills.private_agreed_wh
    own_missed_wh = bills.missed_wh - bills.private_missed_wh
    stood_in_wh = bills.stood_in_wh * bool(sums.stand_ins)
    derived = {
        "traded_wh": traded_wh,
        "own_missed_wh": own_missed_wh,
        "covered_wh": stood_in_wh,
        "let_down_wh": traded_wh - own_missed_wh + stood_in_wh - bills.firm_delivered_wh,
    }
    names = [row.name for row in fields(SlotBills) if row.name not in derived]
    return SlotBills(**derived, **{name: getattr(bills, RENAMED.get(name, name)) for name in names})
