"""How simulated families divide the sale of a demo's visitor."""

import pytest

from market.agents.answers import SMALLEST_ORDER_WH
from market.simulation.replay.sure_partners import divide_sale

NEEDS_WH = {"small": 300, "sunny": -900, "large": 800}


@pytest.mark.parametrize(
    ("energy_wh", "purchases_wh"),
    [
        (500, {"large": 500}),
        (1_100, {"large": 800, "small": 300}),
        (801, {"large": 800, "small": SMALLEST_ORDER_WH}),
        (1_101, {}),
    ],
)
def test_families_bid_for_all_of_a_sale_within_their_needs_or_not_at_all(energy_wh, purchases_wh):
    assert divide_sale(energy_wh, NEEDS_WH) == purchases_wh
