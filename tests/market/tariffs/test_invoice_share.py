"""The shares of a month's days add up to its invoice."""

from decimal import Decimal

import numpy as np
import pytest

from market.tariffs.invoice_lines import (
    NANO_PER_CENT,
    SERVICES,
    Delivered,
    InvoiceLine,
    make_invoice,
    with_producer_vat,
)
from market.tariffs.invoice_share import InvoiceShare, VatRates, invoice_share
from tests.market.billing.papers import DAYS, TARIFF, march

NO_REBATE = np.zeros(24, dtype=np.int64)


def shares_of(tariff, month, rates, *, earned_nano=0):
    for day in range(DAYS):
        start_s, metered_wh = month.slot_start_s + day * 86_400, month.metered_wh[24 * day : 24 * day + 24]
        delivered = Delivered.alone(start_s, 3_600, metered_wh)
        yield invoice_share(tariff, delivered, rates, rebate_nano=NO_REBATE, earned_nano=earned_nano)


@pytest.mark.parametrize(("self_billed", "first_cents"), [(False, 194), (True, 155)])
def test_the_days_add_up_to_the_invoice(tmp_path, self_billed, first_cents):
    tariff, month = march(tmp_path)
    shares = list(shares_of(tariff, month, VatRates.of(tariff, self_billed=self_billed), earned_nano=10**9))
    # (9 kWh x 0.35 + 0.10) x 1.2, less 12 kWh x 0.08 and 1.00 of services, which may have VAT too.
    assert shares[0].total_nano / NANO_PER_CENT == pytest.approx(first_cents, abs=0.5)
    served = InvoiceLine(SERVICES, "Demand response", Decimal(DAYS), "kWh", None, -DAYS * 10**9)
    invoice = make_invoice(tariff, month, [served])
    invoice = with_producer_vat(invoice) if self_billed else invoice
    total = InvoiceShare.summed(shares)
    assert total.total_nano / NANO_PER_CENT == pytest.approx(invoice.total_cents, abs=1)
    assert total.total_nano == total.energy_nano + total.services_nano + total.fixed_nano + total.vat_nano


def test_a_months_peak_charge_is_not_put_on_each_day(tmp_path):
    plain, month = march(tmp_path)
    with_peak, _ = march(tmp_path, tariff=TARIFF + "peak:\n  - {name: Peak, per_kw_month: 3}\n")
    rates = VatRates.of(plain, self_billed=False)
    assert make_invoice(with_peak, month).total_cents > make_invoice(plain, month).total_cents
    assert list(shares_of(with_peak, month, rates)) == list(shares_of(plain, month, rates))


@pytest.mark.parametrize(("self_billed", "rebate_nano"), [(False, 2_200), (True, 2_400)])
def test_a_rebate_has_the_vat_of_its_direction(tmp_path, self_billed, rebate_nano):
    tariff, month = march(tmp_path)
    day = Delivered.alone(month.slot_start_s, 3_600, np.array([500, -500]))
    rates = VatRates.of(tariff, self_billed=self_billed)
    share = invoice_share(tariff, day, rates, rebate_nano=np.array([1_000, 1_000]), earned_nano=0)
    assert share.rebate_nano == rebate_nano
