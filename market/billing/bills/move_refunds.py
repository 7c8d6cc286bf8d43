"""Refund the private purchases of a home on a day that a late move has taken away from it.

The home is billed for no energy on such a day, so the cap on gains allows it no refund. The utility instead
passes on what it gets for the purchase, and never more. Otherwise two friends could earn by a high price.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.records import organisation_of
from chaincode.metering.billing import Billing, HomeEnergy
from market.billing.bills.inputs import per_slot
from market.billing.bills.statement import Statement
from market.holds.declarations import PrivateTrade
from market.local_time import Ints


@dataclass(frozen=True, slots=True)
class MoveRefunds:
    """What the refunds of one period depend on.

    Attributes
    ----------
    absent : the party IDs of the homes that are billed although the day is not theirs
    trades : all private trades that count in the period
    exchange_nano_per_wh : what a seller's utility owes for energy that is sold to this one's homes
    """

    absent: Collection[str]
    trades: Sequence[PrivateTrade]
    exchange_nano_per_wh: int

    def added_to(
        self, statements: Sequence[Statement], energy: Sequence[HomeEnergy], billing: Billing
    ) -> list[Statement]:
        """Return the statements with their refunds; `energy` has a row for each, with the period's cap."""
        homes = {home.party_id: home for home in energy}
        buyers = {each.party_id for each in self.trades if each.energy_wh > 0}.intersection(self.absent)
        completed = list(statements)
        for row, statement in enumerate(statements):
            if statement.party_id in buyers and statement.private_nano:
                refund_nano = self._refund_nano(homes[statement.party_id], homes, billing)
                refund = Int64Array(refund_nano.tolist()) if refund_nano.any() else UNSET
                completed[row] = replace(statement, refund_nano=refund)
        return completed

    def _refund_nano(self, buyer: HomeEnergy, homes: Mapping[str, HomeEnergy], billing: Billing) -> Ints:
        """Return a buyer's refund in each slot."""
        purchases = [each for each in self.trades if each.party_id == buyer.party_id and each.energy_wh > 0]
        # (1) What the utility gets for the purchases.
        due_nano = sum(self._recovered_nano(each, homes, billing) for each in purchases)
        # (2) The bill nets the home's own sales against its purchases, so it has not taken their price back.
        due_nano = due_nano - self._sales_nano(buyer.party_id, billing)
        # (3) The bill may give a part back already: without a cap, or against a loss on firm trades.
        without_purchases = buyer._replace(private_wh=(), private_nano=())
        given_nano = np.subtract(billing.costs_nano(without_purchases), billing.costs_nano(buyer))
        return np.maximum(due_nano - np.maximum(given_nano, 0), 0)

    def _recovered_nano(
        self, purchase: PrivateTrade, homes: Mapping[str, HomeEnergy], billing: Billing
    ) -> Ints:
        """Return what the seller's bill takes back of a purchase, or what its utility owes for it."""
        price = purchase.price_nano_per_wh or 0
        bought_wh = _energy_wh(purchase, billing)
        if purchase.partner != organisation_of(purchase.party_id):
            return bought_wh * min(price, self.exchange_nano_per_wh)
        sales = (each for each in self.trades if each.commitment_id == purchase.commitment_id)
        seller = next((homes.get(each.party_id) for each in sales if each.energy_wh < 0), None)
        if seller is None or not seller.private_nano:  # its readings are still missing
            return np.zeros_like(bought_wh)
        # A bill reverses all of a seller's sales in a slot together, so each buyer has a share.
        returned_nano = [max(slot.returned_nano, 0) for slot in billing.slots(seller)]
        sold_nano = self._sales_nano(seller.party_id, billing).tolist()
        slots = zip(returned_nano, (bought_wh * price).tolist(), sold_nano, strict=True)
        return np.array([returned * paid // max(sold, 1) for returned, paid, sold in slots], dtype=np.int64)

    def _sales_nano(self, party_id: str, billing: Billing) -> Ints:
        """Return what purses have paid a home for its sales in each slot."""
        earned_nano = np.zeros(billing.period.slots, dtype=np.int64)
        for trade in self.trades:
            if trade.party_id == party_id and trade.energy_wh < 0:
                earned_nano -= _energy_wh(trade, billing) * (trade.price_nano_per_wh or 0)
        return earned_nano


def _energy_wh(trade: PrivateTrade, billing: Billing) -> Ints:
    period = billing.period
    energy_wh: Ints = per_slot(
        [trade], [trade.party_id], range(period.slot_start_s, period.end_s, period.slot_s)
    )[0]
    return energy_wh
