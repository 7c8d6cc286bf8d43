"""What a home's own prices add to the ledger's bill of one slot."""

from dataclasses import fields

import numpy as np
import pytest

from market.billing.bills.itemised import ItemisedBills
from market.billing.bills.own_bills import at_own_prices
from market.tariffs.tariff import SlotPrices

ON_LEDGER = {"shortfall_nano_per_wh": 200, "surplus_nano_per_wh": 100, "fee_nano_per_wh": 0}


def repriced(*, supply=200, fee=0, **figures):
    """Return a slot at a home's own prices, nano per Wh. Its cost on the ledger counts as zero."""
    values = {field.name: 0 for field in fields(ItemisedBills)} | ON_LEDGER | figures
    slot = ItemisedBills(**{name: np.array([value]) for name, value in values.items()})
    own = SlotPrices(np.array([supply + fee]), np.array([fee]), np.array([100]))
    return at_own_prices(slot, own, slot.metered_wh)


@pytest.mark.parametrize(
    ("supply", "agreed", "relief"),
    [(250, 150, 0), (180, 150, 0), (120, 150, 30), (120, 900, 80), (250, 900, 0)],
    ids=["dearer tariff", "still a gain", "now a loss", "beyond the ledger's price", "no change"],
)
def test_the_price_of_a_trade_gives_way_only_by_the_loss_from_a_later_change(supply, agreed, relief):
    slot = repriced(supply=supply, metered_wh=10, delivered_wh=10, delivered_nano=10 * agreed)
    assert slot.cost_nano.tolist() == [-10 * relief]


def test_a_share_that_was_rounded_up_leaves_no_negative_rebate():
    """The ledger has paid a rebate of 50 nano for each of 9.6 Wh."""
    slot = repriced(supply=120, metered_wh=10, shared_wh=10, inside_nano_per_wh=150, rebate_nano=480)
    assert slot.rebate_nano.tolist() == [0]


@pytest.mark.parametrize(("energy_wh", "fee_nano"), [(10, 300), (-10, 0)])
def test_only_a_buyer_pays_its_own_fee(energy_wh, fee_nano):
    slot = repriced(fee=30, metered_wh=energy_wh, delivered_wh=energy_wh, delivered_nano=150 * energy_wh)
    assert slot.cost_nano.tolist() == [fee_nano]
