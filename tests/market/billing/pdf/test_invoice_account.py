"""An invoice asks for the amount that remains after set-off, and shows the account that leads to it."""

import dataclasses

import pytest
from msgspec.structs import replace

from market.billing.customers import Language
from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.billing.invoicing.numbering import INVOICES_FOLDER
from market.billing.pdf.invoice_pdf import draw_invoice
from tests.market.billing.hamlet import CUSTOMERS
from tests.market.billing.papers import codes_on, lacking, pages_of, printed, read_pdf, sample

ANN = CUSTOMERS.homes["ann"]
TRANSFERS = replace(ANN, mandate=None)


@pytest.fixture
def invoice(tmp_path):
    """Return a function that makes an invoice of `due_cents` with a balance."""

    def make(due_cents, customer=ANN, **balance):
        issued = sample(tmp_path, customer=customer, format=INVOICES_FOLDER.version)
        fields = {"previous_cents": 0, "payments_cents": 0, "set_off_cents": 0} | balance
        pay_cents = due_cents - fields["set_off_cents"]
        return replace(
            issued,
            invoice=dataclasses.replace(
                issued.invoice, income=(), net_cents=due_cents, vat_cents=0, income_cents=0
            ),
            payment=replace(issued.payment, due_cents=due_cents),
            balance=InvoiceBalance(document_cents=due_cents, pay_cents=pay_cents, **fields),
        )

    return make


def test_an_invoice_that_a_credit_pays_asks_for_nothing_and_has_no_code(invoice):
    overpaid = {"previous_cents": 3_000, "payments_cents": -23_000, "credit_cents": 18_246}
    pdf = draw_invoice(invoice(1_754, TRANSFERS, set_off_cents=1_754, **overpaid), "")
    assert not lacking(
        pages_of(pdf)[0],
        "There is nothing to pay.",
        "You still have a credit of 182.46 EUR.",
        "Total 17.54 EUR Set off against your credit -17.54 To pay 0.00 EUR",
        "Previous balance 30.00 Your payments since then -230.00 This document 17.54 "
        "Balance in your favour 182.46 EUR",
    )
    assert "Please transfer" not in read_pdf(pdf)
    assert codes_on(pdf) == []


def test_the_debit_the_epc_code_and_the_qr_bill_have_the_amount_after_set_off(invoice):
    credit = {"previous_cents": -2_397, "set_off_cents": 2_397}
    text = printed(invoice(8_305, **credit))
    assert not lacking(text, "We collect 59.08 EUR", "credit -23.97 To pay 59.08 EUR", "Balance 59.08 EUR")
    assert text.count("83.05 EUR") == 1  # the total
    transfer = invoice(8_305, TRANSFERS, **credit)
    [code] = codes_on(pdf := draw_invoice(transfer, ""))
    assert code.text.split("\n")[7] == "EUR59.08"
    assert "Please transfer 59.08 EUR" in read_pdf(pdf)
    swiss = replace(transfer.utility, address=("Seestrasse 1", "8002 Zürich"), iban="CH5800791123000889012")
    francs = replace(transfer, utility=swiss, invoice=dataclasses.replace(transfer.invoice, currency="CHF"))
    qr_bill = pages_of(draw_invoice(francs, ""))[-1]
    assert "59.08" in qr_bill
    assert "83.05" not in qr_bill


def test_a_refund_that_pays_older_debts_leads_with_what_the_customer_owes(invoice):
    owing = {"previous_cents": 14_000, "set_off_cents": -1_504, "earlier_open_cents": 12_496}
    pdf = draw_invoice(invoice(-1_504, replace(TRANSFERS, language=Language.GERMAN), **owing), "")
    text = read_pdf(pdf)
    assert text.index("Noch zu zahlen") < text.index("124,96 EUR") < text.index("Wofür Sie zahlen")
    assert not lacking(
        text, "Mit Ihren offenen Beträgen verrechnet 15,04", "Saldo 124,96 EUR", "Bitte zahlen"
    )
    assert "Sie bekommen" not in text
    assert "nichts zu zahlen" not in text
    assert codes_on(pdf) == []
    assert "Please pay" not in printed(invoice(-1_504, **owing))  # a debit may yet collect it


def test_a_payout_is_promised_without_a_caveat_and_a_held_debit_says_so(invoice):
    text = printed(replace(invoice(-547), corrects=9))
    assert "We transfer 5.47 EUR" in text
    assert "set off" not in text
    assert "may be delayed" in printed(invoice(547, is_held=True))
