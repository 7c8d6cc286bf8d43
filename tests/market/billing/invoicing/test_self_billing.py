"""Producers who owe VAT: their invoices, what the bank and the ledger move, and corrections."""

import xml.etree.ElementTree as ET
from datetime import date
from decimal import ROUND_HALF_UP, Decimal

import pytest
from msgspec.structs import replace

from market.billing.bank.files import write_bank_files
from market.billing.customers import Language
from market.billing.invoicing.documents import write_invoice
from market.billing.invoicing.self_billing import vat_status
from market.tariffs.choices import Choice
from market.tariffs.invoice_lines import SERVICES, InvoiceLine, make_invoice, with_producer_vat
from tests.market.billing.hamlet import CUSTOMERS, FIRST, HOMES, TODAY, Hamlet
from tests.market.billing.papers import issued_for, march, printed

SUN = replace(CUSTOMERS.homes["sun"], owes_vat=True, vat_id="ATU13585627")
DAYS = 3


def customers(sun=SUN):
    homes = CUSTOMERS.homes | {"sun": sun}
    return replace(
        CUSTOMERS, homes={name: replace(each, until=FIRST.replace(day=DAYS)) for name, each in homes.items()}
    )


@pytest.fixture
async def hamlet(tmp_path):
    """Ann and Bob draw 400 Wh in each hour. Sun feeds in 2,345 Wh for ten hours, and else draws 111."""
    it = Hamlet(tmp_path, days=DAYS)
    it.metered_wh[:2], it.metered_wh[2] = 400, 111
    it.metered_wh[2, :, 8:18] = -2_345
    await it.settle()
    return it


def cents(euros):
    return int((euros * 100).quantize(Decimal(1), ROUND_HALF_UP))


async def test_a_producer_is_paid_its_vat_by_the_bank_and_the_ledger_does_not_see_it(hamlet, tmp_path):
    supplied = cents(DAYS * 10 * (Decimal("0.8") * Decimal("0.18") + Decimal("1.545") * Decimal("0.08")))
    bought = DAYS * 14 * Decimal("0.111") * Decimal("0.30") + Decimal("2.40") * DAYS / 28
    own_vat = cents(Decimal(supplied) / 100 / 5)
    total = cents(bought) + cents(bought / 5) - supplied - own_vat
    private = (await hamlet.month(customers=customers(CUSTOMERS.homes["sun"]))).new
    made = (await hamlet.month(customers=customers())).new
    sun = made[2].issued
    assert (sun.invoice.supplied_cents, sun.invoice.income_vat_cents) == (-supplied, -own_vat) == (-803, -161)
    assert sun.invoice.total_cents == sun.payment.due_cents == total
    assert (
        sum(getattr(sun.reconciliation, each) for each in sun.reconciliation.__struct_fields__)
        == total * 10**7
    )
    assert sun.payment.ledger_nano == private[2].issued.payment.ledger_nano
    assert [each.issued for each in made[:2]] == [each.issued for each in private[:2]]
    for each in made:
        write_invoice(tmp_path / "bills", each, hamlet.tariff)
    files = await write_bank_files(tmp_path / "bills", hamlet.bank, today=TODAY)
    payouts = next(file for file in files.written if file.name.startswith("payouts"))
    assert ET.parse(payouts).findtext(".//{*}InstdAmt") == f"{-total / 100:.2f}"
    assert (await hamlet.accounts())[HOMES[2]].balance_nano == 0


async def test_an_invoiced_month_keeps_its_vat_status_unless_the_change_reaches_back(hamlet):
    sent = [each.issued for each in (await hamlet.month(customers=customers(CUSTOMERS.homes["sun"]))).new]
    assert (await hamlet.month(sent, customers=customers())).new == []
    (correction,) = (await hamlet.month(sent, customers=customers(replace(SUN, vat_since=FIRST)))).new
    assert (correction.issued.payment.due_cents, correction.issued.payment.ledger_nano) == (-161, 0)
    sent.append(correction.issued)
    assert (await hamlet.month(sent, customers=customers(CUSTOMERS.homes["sun"]))).new == []


async def test_self_billing_without_vat_id_or_address_holds_back_that_home_alone(hamlet):
    made = await hamlet.month(customers=customers(replace(SUN, vat_id="", address=())))
    assert [each.issued.home for each in made.new] == ["ann", "bob"]
    assert "needs its vat_id and its address; add that" in str(made.wrong["sun"][0])


@pytest.mark.parametrize("owes_vat", [True, False])
def test_months_before_a_change_of_status_have_the_other_one(owes_vat):
    sun = replace(SUN, owes_vat=owes_vat, vat_since=date(2026, 3, 15))
    assert [vat_status(sun, date(2026, month, 1), None).owes_vat for month in (2, 3)] == [
        not owes_vat,
        owes_vat,
    ]


@pytest.mark.long
def test_services_bear_the_producers_vat_and_penalties_and_reversals_do_not(tmp_path):
    more = [
        InvoiceLine(SERVICES, "Demand response", Decimal(3), "kWh", None, -3_120_000_000),
        InvoiceLine(SERVICES, "Promised to the grid and not delivered", Decimal(0), "", None, 10**9),
        InvoiceLine("trades", "Private trades reversed", Decimal(0), "", None, -(10**9)),
    ]
    invoice = with_producer_vat(make_invoice(*march(tmp_path), more))
    for language, parts in {
        "en": (
            "Invoice 17 · Self-billing",
            "VAT ID ATU13585627",
            "Charges without VAT 84.51 VAT 20 % 16.90 Charges with VAT 101.41 EUR",
            "Energy fed in 336.000 kWh 0.08 EUR/kWh 26.88 "
            "Demand response 3.000 kWh avg. 1.0400 EUR/kWh 3.12 "
            "Supplies without VAT 30.00 VAT 20 % 6.00 Supplies with VAT 36.00 EUR",
            "Supplies with VAT -36.00 Promised to the grid and not delivered 1.00 "
            "Price returned for private energy that was not delivered or used -1.00 Total 65.41 EUR",
        ),
        "de": ("Rechnung 17 · Gutschrift", "Lieferungen ohne USt. 30,00 USt. 20 % 6,00"),
    }.items():
        text = printed(issued_for(invoice, customer=replace(SUN, language=Language(language))))
        assert [part for part in parts if part not in text] == []


def test_a_month_without_supplies_is_an_ordinary_invoice(tmp_path):
    tariff, delivered = march(tmp_path)
    delivered.metered_wh[:] = 100
    assert not with_producer_vat(make_invoice(tariff, delivered)).self_billed


@pytest.mark.long
async def test_a_swiss_group_that_supplies_in_full_has_the_treatment_that_fits_its_tariff(hamlet):
    async def month(treatment, percent):
        hamlet.tariff = replace(hamlet.tariff, vat_percent=Decimal(percent))
        utility = replace(CUSTOMERS.utility, vat_treatments=(Choice(name=treatment),))
        return await hamlet.month(customers=replace(customers(CUSTOMERS.homes["sun"]), utility=utility))

    assert "another rate than the tariff's" in str((await month("ch-exempt", "8.1")).wrong["ann"][0])
    exempt, taxed = [(await month(*e)).new[0].issued for e in (("ch-exempt", "0"), ("ch-vat-8.1", "8.1"))]
    assert exempt.invoice.vat_cents == 0
    assert "Not liable for VAT" in printed(exempt)
    assert taxed.invoice.vat_cents == cents(taxed.invoice.net_cents * Decimal("0.00081")) > 0
    assert "VAT 8.1 %" in printed(taxed)
