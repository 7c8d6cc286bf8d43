"""The price of the public offer that the demo's neighbours keep."""

import pytest

from chaincode.metering.prices import Prices
from market.agents.forecast.sharing_prices import SharingEstimate
from market.simulation.replay.public_offers import offer_price

PRICES = Prices(shortfall=240_000, surplus=70_000, inside=132_500, fee=45_000)


@pytest.mark.parametrize(
    ("sell", "buy", "expected"),
    [
        pytest.param(104_000, 169_000, 114_000, id="each side gains a cent"),
        pytest.param(104_100, 149_300, 104_100, id="rounding makes neither side lose"),
        pytest.param(140_000, 169_000, 140_000, id="no price suits both"),
    ],
)
def test_the_offer_leaves_both_sides_a_margin_against_sharing_if_it_can(sell, buy, expected):
    sharing = SharingEstimate(sell_nano_per_wh=sell, buy_nano_per_wh=buy, fee_nano_per_wh=45_000, days=3)
    assert offer_price(PRICES, sharing) == expected


def test_without_an_estimate_the_offer_has_the_stated_price():
    assert offer_price(PRICES, None) == PRICES.inside
