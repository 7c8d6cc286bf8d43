"""The invoice: two published bills to the cent, and what each kind of energy pays."""

from datetime import datetime
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, make_invoice
from tests.market.tariffs.samples import tariff

PARTS = ("energy", "grid", "levy", "duty")


def month_of(zone, year, *, drawn_kwh, shared_kwh=0, shared_cents=0):
    """Return June in quarter hours: the energy is drawn at noon, the last of it from neighbours."""
    start_s = int(datetime(year, 6, 1, tzinfo=ZoneInfo(zone)).timestamp())
    metered = np.zeros(30 * 96, dtype=np.int64)
    metered[48::96] = drawn_kwh * 1000 // 30
    shared = np.zeros_like(metered)
    shared[48::96][: shared_kwh // 10] = 10_000
    return Delivered(start_s, 900, metered, shared, shared * shared_cents * 10_000)


def by_part(invoice):
    return [sum(line.cents for line in invoice.charges if line.part == part) for part in PARTS]


@pytest.mark.parametrize(
    ("name", "zone", "year", "shared_cents", "parts", "vat_cents", "total_cents", "alone_cents"),
    [
        ("at-upper-austria-2025", "Europe/Vienna", 2025, 15, [4500, 1861, 159, 300], 1364, 8184, 8669),
        ("de-energy-sharing-2026", "Europe/Berlin", 2026, 13, [4331, 2778, 884, 410], 1597, 10000, 10500),
    ],
)
def test_a_month_with_a_third_of_its_energy_shared_costs_what_the_published_bill_says(
    name, zone, year, shared_cents, parts, vat_cents, total_cents, alone_cents
):
    published = read_tariff(name)
    shared = month_of(zone, year, drawn_kwh=300, shared_kwh=100, shared_cents=shared_cents)
    invoice = make_invoice(published, shared)
    assert by_part(invoice) == parts
    assert (invoice.vat_cents, invoice.total_cents) == (vat_cents, total_cents)
    assert make_invoice(published, month_of(zone, year, drawn_kwh=300)).total_cents == alone_cents


def test_lines_add_up_to_the_total_though_each_has_a_part_of_a_cent():
    charges = [
        {"name": f"Levy {number}", "part": "levy", "energy_from": "any", "cents_per_kwh": 0.4}
        for number in range(7)
    ]
    invoice = make_invoice(tariff(charges=charges), Delivered.alone(0, 3600, np.full(24, 41)))
    assert sum(line.cents for line in invoice.charges) == invoice.net_cents
    exact_cents = 24 * 41 / 1000 * (20 + 7 * 0.4)
    assert invoice.net_cents == round(exact_cents)


def test_a_home_that_sells_is_paid_without_vat():
    metered, sold = np.array([-3000, 1000]), np.array([-2000, 0])
    invoice = make_invoice(
        tariff(vat_percent=50, feed_in=[{"cents_per_kwh": 8}]),
        Delivered(0, 3600, metered, sold, np.array([-2000 * 150_000, 0])),
    )
    assert [(line.name, line.cents) for line in invoice.income] == [
        ("Energy sold to neighbours", -30),
        ("Energy fed in", -8),
    ]
    assert invoice.total_cents == 30 - 38


def test_energy_that_was_sold_and_not_delivered_is_bought_from_the_utility():
    delivered = Delivered(0, 3600, np.array([-500]), np.array([-2000]), np.array([-2000 * 100_000]))
    invoice = make_invoice(tariff(), delivered)
    assert [(line.quantity, line.cents) for line in invoice.charges] == [(1.5, 30)]


def test_the_peak_of_each_month_is_its_highest_import():
    two_months = np.zeros(59 * 24, dtype=np.int64)  # January and February 1970
    two_months[5], two_months[40 * 24] = 4_000, 1_000
    invoice = make_invoice(
        tariff(peak=[{"name": "Capacity", "per_kw_month": 3.5, "least_kw": 2.5}]),
        Delivered.alone(0, 3600, two_months),
    )
    peaks = [(line.name, line.quantity, line.cents) for line in invoice.charges if line.part == "peak"]
    assert peaks == [("Capacity, 1970-01", 4, 1400), ("Capacity, 1970-02", 2.5, 875)]


def test_a_peak_of_the_utilitys_energy_leaves_out_what_neighbours_supplied():
    bought = Delivered(0, 3600, np.array([3_000]), np.array([2_000]), np.array([0]))
    peaks = [{"name": name, "per_kw_month": 1, "energy_from": name} for name in ("any", "utility")]
    invoice = make_invoice(tariff(peak=peaks), bought)
    assert [line.quantity for line in invoice.charges if line.part == "peak"] == [3, 1]


def test_a_fixed_charge_is_due_for_the_days_that_are_billed():
    fixed = [{"name": "Meter", "per_month": 3.10}, {"name": "Supply", "per_day": 0.5}]
    invoice = make_invoice(tariff(fixed=fixed), Delivered.alone(0, 3600, np.zeros(10 * 24, dtype=np.int64)))
    assert [line.cents for line in invoice.charges] == [100, 500]
