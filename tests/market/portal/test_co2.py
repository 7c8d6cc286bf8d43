from dataclasses import dataclass

import pytest

from market.portal.money.home_bills import BillLine, BillSlot, TradeKind
from market.portal.today.co2 import avoided_g


@dataclass
class Bill:
    slots: list[BillSlot]


def slot(**energy_wh):
    return BillSlot(
        start_s=0,
        lines=[BillLine(way=TradeKind(way), energy_wh=wh, amount_nano=0) for way, wh in energy_wh.items()],
    )


@pytest.mark.parametrize(
    ("slots", "sun_wh", "avoided"),
    [
        ([slot(utility=1_000)], 0, 0),
        ([slot(agreed=600, shared=200, utility=200)], 0, 160),
        ([slot(agreed=1_000, utility=-400)], 0, 120),  # it bought more than it used
        ([slot(agreed=-500, utility=-500)], 3_000, 400),
        ([slot(agreed=-500, utility=900)], 0, 0),  # it sold what it did not have
        ([], 3_000, 0),
    ],
)
def test_energy_counts_where_it_is_used(slots, sun_wh, avoided):
    assert avoided_g(Bill(slots), sun_wh=sun_wh, grid_g_per_kwh=200) == avoided
