"""A home's bill and rebate for each slot, in whole Wh: the basis of invoices, pages and reports.

The contract's own formula for the rebate is in `chaincode.metering.by_meter`.
"""

from dataclasses import dataclass, fields

import numpy as np

from chaincode.metering.billing import Billing, HomeEnergy, purses_nano
from chaincode.metering.records import Period, Sums
from chaincode.metering.sharing import NANO_KWH_PER_WH
from market.billing.bills.community import whole_wh
from market.local_time import Ints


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

    @classmethod
    def joined(cls, periods: "list[SlotBills]") -> "SlotBills":
        """Concatenate the slot bills of several periods."""
        return cls(*(np.concatenate([getattr(each, row.name) for each in periods]) for row in fields(cls)))


def slot_bills(period: Period, sums: Sums, home: HomeEnergy) -> SlotBills:
    """Compute a home's bill and rebate per slot, under the rules that opened the period."""
    billing = Billing(period, sums)
    prices = billing.prices
    shortfall, surplus, inside, fee = np.array(prices, dtype=np.int64).T
    metered = np.array(home.metered_wh, dtype=np.int64)
    private = np.array(home.private_wh or [0] * period.slots, dtype=np.int64)
    agreed, paid = np.array(home.trades, dtype=np.int64).T
    if period.by_meter:
        flowed, shared, _, rebate, gain, unkept, undone, total = np.array(
            billing.slots(home), dtype=np.int64
        ).T
        traded = np.array([trade.energy_wh for trade in home.with_neighbours()]) + private
        neighbours_wh = whole_wh((flowed + shared).tolist())
        flowed_wh = np.where(shared == 0, neighbours_wh, _within(whole_wh(flowed.tolist()), neighbours_wh))
        worth = np.where(flowed > 0, shortfall - fee, surplus)
        agreed_nano = _priced(flowed, worth) - gain - np.array(purses_nano(home, prices)) - undone
        private = _within(flowed_wh * private // np.where(traded == 0, 1, traded), flowed_wh)
        agreed, shared_wh, cost = flowed_wh - private, neighbours_wh - flowed_wh, total - paid
    else:
        shared = np.array(billing.shares(home), dtype=np.int64)
        rebate = _priced(np.abs(shared), np.where(shared > 0, shortfall - fee - inside, inside - surplus))
        agreed_nano, shared_wh, cost = paid, whole_wh(shared.tolist()), np.array(billing.costs_nano(home))
        unkept = undone = np.zeros_like(metered)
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
    )


def _within(part_wh: Ints, whole: Ints) -> Ints:
    return np.asarray(np.clip(part_wh, np.minimum(whole, 0), np.maximum(whole, 0)))


def _priced(nano_kwh: Ints, nano_per_wh: Ints) -> Ints:
    """Return the price of energy in nano, rounded down; the plain product could leave 64 bits."""
    energy_wh, rest = np.divmod(nano_kwh, NANO_KWH_PER_WH)
    return np.asarray(energy_wh * nano_per_wh + rest * nano_per_wh // NANO_KWH_PER_WH)
