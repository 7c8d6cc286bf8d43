"""The prices of shared energy that a real tariff gives to a day which was opened by another one."""

from decimal import Decimal

import numpy as np
import pytest

from market.billing.bills.key import SharingKey
from market.billing.invoicing.example_sharing import real_inside_prices
from market.storage.countries import ON_DEMAND_TARIFF
from market.tariffs.files import read_tariff
from tests.market.billing.metered_day import NOON, billed_day

NIGHT = 2
FREE_NIGHT = """\
  - {name: Energy from the grid, part: energy, energy_from: utility, cents_per_kwh: 0, hours: 00:00-06:00}
  - {name: Energy from the grid, part: energy, energy_from: utility, cents_per_kwh: 36, hours: 17:00-20:00}
feed_in:
  - {cents_per_kwh: 0, hours: 00:00-06:00}
"""


@pytest.mark.parametrize(
    ("key", "night_nano_per_wh", "noon_nano_per_wh"),
    [(SharingKey(), 100_000, 210_000), (SharingKey(inside_percent=Decimal(50)), 0, 160_000)],
    ids=["halfway", "a percentage"],
)
def test_hours_that_were_opened_as_free_get_the_lowest_price(
    tmp_path, key, night_nano_per_wh, noon_nano_per_wh
):
    text = ON_DEMAND_TARIFF.substitute(time_zone="Europe/Zurich", valid_from="2026-01-01")
    (tmp_path / "opened.yaml").write_text(text.replace("feed_in:", FREE_NIGHT))
    (tmp_path / "real.yaml").write_text(text.replace(": 28}", ": 32}").replace(": 8}", ": 10}"))
    opened, real = (read_tariff(tmp_path / name) for name in ("opened.yaml", "real.yaml"))
    day, _ = billed_day(opened, {NOON: (-1_000,)}, {NOON: (1_000,)}, key=key)
    starts_s = np.arange(day.period.slot_start_s, day.period.end_s, 3_600)

    prices = real_inside_prices(day.period, day.sums, real.prices(starts_s), key)

    assert (prices[NIGHT], prices[NOON]) == (night_nano_per_wh, noon_nano_per_wh)
