"""Private trades on a home's bills. They are paid from purses, so the bills do not charge their price.

The utility knows a trade only after both sides have declared it. Trades in the same slot count net.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, fields
from typing import NamedTuple


class PrivateSlot(NamedTuple):
    """A slot's private trades; positive energy is bought, and positive money is paid by the home.

    Attributes
    ----------
    traded_wh : the energy that purses have paid for
    delivered_wh : the part of it that the bill counts as exchanged with neighbours
    paid_nano : what purses have paid; None if the home's statement has no price
    returned_nano : what the bill adds for the energy that was not delivered, at the trade's price
    missed_wh, unmatched_wh, loss_nano : see `Shortfall`; the energy has the sign of `traded_wh`
    firm_wh : the home's other trades with neighbours in the slot; only the pages of trades fill it in
    """

    start_s: int
    traded_wh: int
    delivered_wh: int
    paid_nano: int | None
    returned_nano: int
    missed_wh: int = 0
    unmatched_wh: int = 0
    loss_nano: int = 0
    firm_wh: int = 0

    @property
    def own_loss_nano(self) -> int:
        """The private trades' part of `loss_nano`, which trades in the same direction share by energy."""
        if self.firm_wh * self.traded_wh <= 0:
            return self.loss_nano
        return round(self.loss_nano * self.traded_wh / (self.traded_wh + self.firm_wh))

    @property
    def nano_per_wh(self) -> int | None:
        """The price of the energy; None if it is not known, or if purchases and sales cancel out."""
        if self.paid_nano is None or not self.traded_wh:
            return None
        return round(self.paid_nano / self.traded_wh)

    @property
    def is_purchase(self) -> bool:
        """Whether the home is a net buyer in this slot; if the energy cancels out, whether it paid."""
        return (self.traded_wh or self.paid_nano or 0) > 0


@dataclass(frozen=True, slots=True)
class Shortfall:
    """Why a bill counts less than a home has bought or sold in private, and the money that this moves.

    Bills do not know who traded with whom, so the two sides of a trade can have different shortfalls.

    Attributes
    ----------
    missed_wh : the private trades' share of all traded energy that the home's own meter does not show
    unmatched_wh : missed by partners: its share of what the other side has missed, and no neighbour covered
    offset_wh : cancels out against the home's opposite trades in the same slots
    returned_nano : the agreed price that the bill refunds to a buyer, or takes back from a seller
    loss_nano : the charge for the home's undelivered trades of all kinds in these slots
    """

    is_purchase: bool
    missed_wh: int
    unmatched_wh: int
    offset_wh: int
    returned_nano: int
    loss_nano: int

    @classmethod
    def of(cls, slots: Sequence[PrivateSlot], *, is_purchase: bool) -> "Shortfall | None":
        """Return the shortfall of the purchases or the sales among some slots; None if there is none."""
        short = [it for it in slots if it.is_purchase == is_purchase and it.delivered_wh != it.traded_wh]
        if not short:
            return None
        missed_wh = sum(abs(each.missed_wh) for each in short)
        by_partners_wh = sum(abs(each.unmatched_wh) for each in short)
        whole_wh = sum(abs(each.traded_wh - each.delivered_wh) for each in short)
        return cls(
            is_purchase=is_purchase,
            missed_wh=missed_wh,
            unmatched_wh=by_partners_wh,
            offset_wh=whole_wh - missed_wh - by_partners_wh,
            returned_nano=abs(sum(each.returned_nano for each in short)),
            loss_nano=sum(each.loss_nano for each in short),
        )


@dataclass(frozen=True, slots=True)
class PrivateTotals:
    """The sums of a home's private trades over a day or an invoice.

    Attributes
    ----------
    bought_wh, sold_wh : the energy that purses have paid for
    unused_wh, undelivered_wh : the parts of these that the bills do not count as exchanged
    paid_nano, received_nano : the money that has left and reached the home's purses, where prices are known
    unpriced_wh : the energy, bought or sold, whose price is not known
    """

    bought_wh: int
    sold_wh: int
    unused_wh: int
    undelivered_wh: int
    paid_nano: int
    received_nano: int
    unpriced_wh: int

    @classmethod
    def of(cls, slots: Sequence[PrivateSlot]) -> "PrivateTotals":
        """Return the sums of some slots."""
        bought = [each for each in slots if each.is_purchase]
        sold = [each for each in slots if not each.is_purchase]
        return cls(
            bought_wh=sum(each.traded_wh for each in bought),
            sold_wh=-sum(each.traded_wh for each in sold),
            unused_wh=sum(each.traded_wh - each.delivered_wh for each in bought),
            undelivered_wh=-sum(each.traded_wh - each.delivered_wh for each in sold),
            paid_nano=sum(each.paid_nano or 0 for each in bought),
            received_nano=-sum(each.paid_nano or 0 for each in sold),
            unpriced_wh=sum(abs(each.traded_wh) for each in slots if each.paid_nano is None),
        )

    @classmethod
    def summed(cls, totals: Iterable["PrivateTotals"]) -> "PrivateTotals":
        """Return the sums of several months."""
        parts = list(totals)
        return cls(*(sum(getattr(each, field.name) for each in parts) for field in fields(cls)))

    @property
    def purses_nano(self) -> int | None:
        """The net amount paid from purses, outside the bills; None if a price is unknown."""
        return None if self.unpriced_wh else self.paid_nano - self.received_nano
