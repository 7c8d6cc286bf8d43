"""The forecast's rebates in floats agree with the contract's bills."""

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.billing import Billing, sums_of
from chaincode.metering.prices import prices_of
from market.agents.forecast.balances import Balances, rebates
from tests.chaincode.metering.support import home, period_of


@pytest.mark.parametrize("fed_in_wh", [1, 300, 1_700, 5_000])
@pytest.mark.parametrize("plan_nano_per_wh", [None, 1, 190_000, 900_000])
@pytest.mark.parametrize("community_price", [False, True])
def test_the_rebates_are_those_of_the_bills(community_price, plan_nano_per_wh, fed_in_wh):
    period = period_of()
    period = replace(period, sharing=replace(period.sharing, community_price=community_price))
    if plan_nano_per_wh is not None:
        period = replace(period, plan_nano_per_wh=Int64Array([plan_nano_per_wh]))
    seller, buyer, _ = homes = [home("ann", -fed_in_wh), home("bob", 1_000), home("cat", 700)]
    sums = sums_of(period, homes)
    [sellers_bill] = Billing(period, sums).slots(seller)
    [buyers_bill] = Billing(period, sums).slots(buyer)

    prices = np.array(prices_of(period), dtype=np.float64).T
    gained, saved = rebates(period, prices, Balances.of(period, [sums]))

    # The contract rounds the price down twice, to whole nano per Wh.
    assert gained.item() == pytest.approx(sellers_bill.rebate_nano / fed_in_wh, abs=2)
    assert saved.item() == pytest.approx(buyers_bill.rebate_nano / 1_000, abs=2)
