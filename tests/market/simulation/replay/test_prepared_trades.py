"""The demo's private sale fits the homes that make it."""

import numpy as np
import pytest

from market.simulation.replay.prepared_trades import fitting_sale


@pytest.mark.parametrize(
    ("matched_wh", "delivery", "energy_wh"),
    [
        ([300, 300, 600, 500], range(20, 40), 1_000),
        ([300, 2_000, 600, 500], range(10, 20), 1_000),
        ([200, -100, 123, 150], range(20, 40), 240),
        ([-300, -200, -100, -200], range(20, 30), 50),
    ],
)
def test_a_sale_is_the_shortest_of_one_kwh_or_else_the_largest_that_fits(matched_wh, delivery, energy_wh):
    assert fitting_sale(np.array(matched_wh), range(0, 40, 10)) == (delivery, energy_wh)
