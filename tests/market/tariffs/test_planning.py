"""A home's own problem sees the tariff that bills it."""

from datetime import datetime
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import Home
from market.homes.solver import HomeSolver
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, make_invoice
from market.tariffs.planning import lay_over
from market.tariffs.tariff import TariffError
from tests.market.tariffs.samples import tariff

NOON_S = int(datetime(2025, 6, 2, 12, tzinfo=ZoneInfo("Europe/Vienna")).timestamp())


def test_a_plan_with_trades_costs_what_its_invoice_says():
    terms = read_tariff("at-upper-austria-2025")
    starts_s = NOON_S + 3600 * np.arange(3)
    prices = lay_over(terms, terms.calendar(starts_s), grid_limit_kw=14.0)
    home = Home("ann", 3, 3600, prices, (MustRun(np.array([2.0, 5.0, 1.0])),))
    plan = HomeSolver(home).solve_fixed(np.array([1.5, 0.0, 1.0]))
    metered_wh, bought_wh = np.array([2000, 5000, 1000]), np.array([1500, 0, 1000])
    billed = make_invoice(terms, Delivered(NOON_S, 3600, metered_wh, bought_wh, 0 * bought_wh))
    assert 100 * plan.payment == pytest.approx(billed.net_cents, abs=0.5)


def test_the_peak_that_is_billed_at_least_costs_a_plan_nothing():
    terms = tariff(peak=[{"name": "Capacity", "per_kw_month": 3, "least_kw": 2.5}])
    prices = lay_over(terms, terms.calendar([0]), grid_limit_kw=14.0)
    assert (prices.peak_so_far_kw, prices.peak_price_per_kw, prices.peak_at_meter) == (2.5, 3.0, True)


def test_an_assumed_tariff_has_its_newest_prices_on_any_date():
    terms = read_tariff("de-leipzig-2026")
    old = terms.assumed_on(terms.calendar([NOON_S]))
    assert terms.prices_at(old).utility.tolist() == [259_300]


def test_peaks_of_different_energy_cannot_be_planned_with():
    peaks = [{"name": name, "per_kw_month": 1, "energy_from": name} for name in ("any", "utility")]
    terms = tariff(peak=peaks)
    with pytest.raises(TariffError, match="write the same energy_from"):
        lay_over(terms, terms.calendar([0]), grid_limit_kw=14.0)
