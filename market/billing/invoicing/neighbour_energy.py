"""A home's energy from and to neighbours, and its price against the tariff, for bills and invoices."""

from collections.abc import Sequence
from fractions import Fraction
from typing import Final

import numpy as np

from chaincode.api import Record
from market.billing.invoicing.trade_figures import add_up
from market.tariffs.invoice_lines import Delivered
from market.tariffs.invoice_share import VatRates
from market.tariffs.tariff import SlotPrices

NOTABLE_WH: Final = 50
"""Less energy from or to neighbours changes a bill by about a cent at most, so it gets no sentence."""


class NeighbourFlow(Record, frozen=True, kw_only=True):
    """The energy from neighbours, or to them, whether it was traded or shared. Amounts include fees and VAT.

    Fields
    ------
    energy_wh, all_wh : that energy, and all that the home drew, or fed in
    amount_nano : what the home paid for it, or got, including payments from purses
    tariff_nano : what the same energy would have cost, or earned, at the tariff
    unpriced_wh : the part that was traded in private at a price that the utility does not know
    """

    energy_wh: int = 0
    all_wh: int = 0
    amount_nano: int = 0
    tariff_nano: int = 0
    unpriced_wh: int = 0

    @property
    def is_notable(self) -> bool:
        """Whether there is enough energy to speak of."""
        return self.energy_wh >= NOTABLE_WH

    @property
    def prices_nano_per_wh(self) -> tuple[int, int] | None:
        """The mean price and the tariff's; None without energy, or if a price is unknown."""
        if self.unpriced_wh or not self.energy_wh:
            return None
        return round(self.amount_nano / self.energy_wh), round(self.tariff_nano / self.energy_wh)


class NeighbourEnergy(Record, frozen=True, kw_only=True):
    """Both directions, and the trade adjustment: the charge less the compensation, which the home pays."""

    bought: NeighbourFlow = NeighbourFlow()
    sold: NeighbourFlow = NeighbourFlow()
    adjustment_nano: int = 0

    @property
    def flows(self) -> list[tuple[NeighbourFlow, bool]]:
        """Both directions, each with whether the home buys. The one with more energy comes first."""
        return sorted([(self.bought, True), (self.sold, False)], key=lambda each: -each[0].energy_wh)

    @classmethod
    def of(cls, delivered: Delivered, prices: SlotPrices, rates: VatRates) -> "NeighbourEnergy":
        """Add up the slots of a day or a month."""
        return cls(
            bought=_flow(delivered, prices, rates.bought, side=1),
            sold=_flow(delivered, prices, rates.supplied, side=-1),
            adjustment_nano=delivered.charge_nano - delivered.compensation_nano,
        )

    @classmethod
    def summed(cls, parts: Sequence["NeighbourEnergy"]) -> "NeighbourEnergy":
        """Add up several days or months."""
        return cls(
            bought=add_up(NeighbourFlow, [part.bought for part in parts]),
            sold=add_up(NeighbourFlow, [part.sold for part in parts]),
            adjustment_nano=sum(part.adjustment_nano for part in parts),
        )


def _flow(delivered: Delivered, prices: SlotPrices, vat_rate: Fraction, *, side: int) -> NeighbourFlow:
    """Return the purchases if `side` is 1, and the sales if it is -1."""
    buys = side > 0
    energy_wh = np.maximum(side * delivered.neighbours_wh, 0)
    utility_wh = delivered.from_utility_wh if buys else delivered.fed_in_wh
    invoiced_nano = side * int(delivered.neighbours_nano[energy_wh > 0].sum())
    fees_nano = int(energy_wh @ prices.neighbours) if buys else 0
    tariff_nano = int(energy_wh @ (prices.utility if buys else prices.feed_in))
    private = [slot for slot in delivered.private if side * slot.delivered_wh > 0]
    purses_nano = sum(slot.paid_nano + slot.returned_nano for slot in private if slot.paid_nano is not None)
    return NeighbourFlow(
        energy_wh=int(energy_wh.sum()),
        all_wh=int(energy_wh.sum() + utility_wh.sum()),
        amount_nano=round((1 + vat_rate) * (invoiced_nano + fees_nano)) + side * purses_nano,
        tariff_nano=round((1 + vat_rate) * tariff_nano),
        unpriced_wh=sum(abs(slot.delivered_wh) for slot in private if slot.paid_nano is None),
    )
