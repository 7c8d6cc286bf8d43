"""The balance that is stored with a document, and its agreement with the bank files.

Before each test, Ann's invoice 1 of 26.00 is being collected, and Tom is to transfer 52.00 for invoice 4.
"""

import dataclasses
from datetime import date

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api.records import decode, encode
from market.billing.bank import invoice_balances
from market.billing.bank.account import statement_of
from market.billing.bank.account_terms import follow_setting
from market.billing.bank.files import write_bank_files
from market.billing.bank.invoice_balances import with_balances
from market.billing.bank.items import Receivables
from market.billing.bank.next_files import read_invoices
from market.billing.bank.payment_orders import read_orders
from market.billing.bank.renewing import list_files
from market.billing.bank.swiss import reference_of
from market.billing.invoicing.documents import pdf_of
from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import last_number
from market.billing.invoicing.other_documents import Heading, make_reissue
from market.billing.letters.texts import payment_text
from market.billing.pdf.invoice_pdf import draw_invoice
from market.billing.wording import Wording
from market.office.bank.accounts import join
from market.office.bank.reminders import write_reminders
from market.office.customers.lookup import customers_of
from tests.market.billing.bank.claims import claim_of
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, TODAY, collected, returned
from tests.market.billing.bank.statements import transfer
from tests.market.billing.papers import codes_on, lacking, pages_of, printed, read_pdf

ENGLISH = Wording(CUSTOMERS["tom"].language, "EUR")
TOM = {"name": "Tom Müller", "iban": ACCOUNTS["tom"]}


class Runs:
    """Writes documents, given as (home, cents) or (home, cents, corrects), as an invoice run does."""

    def __init__(self, office, sample):
        self.office, self.sample, self.folder = office, sample, office.folder
        self.customers = customers_of(office.town, office.records)

    def plan(self, *documents, **more):
        new = [
            replace(
                self.sample,
                number=number,
                party_id=f"community.{home}",
                customer=CUSTOMERS[home],
                issued_on=TODAY,
                due_on=date(2026, 4, 8),
                corrects=corrects[0] if corrects else None,
                payment=replace(self.sample.payment, due_cents=cents, ledger_nano=0),
            )
            for number, (home, cents, *corrects) in enumerate(documents, start=last_number(self.folder) + 1)
        ]
        return with_balances(self.folder, new, self.customers, **more)

    def store(self, *new):
        for each in new:
            pdf_of(self.folder, each).touch()
            (self.folder / f"issued/{each.number}.json").write_bytes(encode(each))

    async def bank(self):
        await write_bank_files(self.folder, self.office.client, today=TODAY, customers=self.customers)

    async def write(self, *documents):
        self.store(*(new := self.plan(*documents)))
        await self.bank()
        return new

    def ordered(self):
        return {each.number: each.cents for each in read_orders(self.folder) if each.number > 5}


@pytest.fixture
def runs(office, sample):
    follow_setting(office.folder, set_off=True)
    return Runs(office, sample)


def lines(issued):
    it = issued.balance
    return it.previous_cents, it.payments_cents, it.document_cents, it.same_run_cents, it.closing_cents


async def test_a_customer_who_has_overpaid_is_asked_for_nothing_and_told_the_credit(office, runs):
    await office.book(transfer(25_200, "Invoice 4", **TOM))
    [new] = await runs.write(("tom", 1_754))
    assert lines(new) == (5_200, -25_200, 1_754, 0, -18_246)
    assert (new.pay_cents, new.balance.set_off_cents, new.balance.credit_cents) == (0, 1_754, 18_246)
    assert read_invoices(office.folder, [6]) == [new]


@pytest.mark.parametrize(
    ("set_off", "debit_cents", "credit_cents"), [(True, 5_908, 0), (False, 8_305, 2_397)]
)
async def test_an_invoice_announces_the_debit_that_its_bank_file_has(
    office, runs, set_off, debit_cents, credit_cents
):
    if not set_off:
        (office.folder / "accounts.json").write_text('{"joined":{},"set_off_until":0}')
    await office.book(collected(), transfer(2_397, "Invoice 1", name="Ann Müller", iban=ACCOUNTS["ann"]))
    [new] = await runs.write(("ann", 8_305))
    assert new.pay_cents == debit_cents
    assert runs.ordered() == {6: debit_cents}
    assert (new.balance.credit_cents, new.balance.closing_cents) == (credit_cents, 5_908)
    assert [one for each in list_files(office.folder, today=TODAY) for one in each.notices] == []
    assert payment_text(new, ENGLISH).startswith(f"We will collect {debit_cents / 100:.2f} EUR by direct")


@pytest.mark.long
async def test_a_credit_for_a_debtor_leads_with_what_the_customer_still_owes(runs):
    [note] = await runs.write(("tom", -1_504, 4))
    assert (note.pay_cents, note.balance.set_off_cents, note.headline_cents) == (0, -1_504, 3_696)
    assert runs.ordered() == {}
    assert payment_text(note, ENGLISH).startswith("36.96 EUR remains of invoice 4.")
    pdf = draw_invoice(note, "")
    assert not lacking(
        read_pdf(pdf), "Please transfer 36.96 EUR", "what remains of invoice 4", "pay nothing more"
    )
    assert "as those invoices say" not in read_pdf(pdf)
    assert "what you owe 15.04 Rest of invoice 4 36.96 Still to pay 36.96 EUR" in read_pdf(pdf)
    [code] = codes_on(pdf)
    assert code.text.split("\n")[7::3] == ["EUR36.96", "invoice-4"]


@pytest.mark.long
async def test_one_qr_bill_pays_all_that_is_left_of_an_invoice_and_its_corrections(office, runs):
    await runs.write(("tom", 300, 4), ("tom", 1_000))
    [note] = await runs.write(("tom", -1_504, 6))
    swiss = replace(note.utility, address=("Seestrasse 1", "8002 Zürich"), iban="CH5800791123000889012")
    in_francs = replace(note, utility=swiss, invoice=dataclasses.replace(note.invoice, currency="CHF"))
    pdf = draw_invoice(in_francs, "")
    assert not lacking(read_pdf(pdf), "Please pay 39.96 CHF with the QR-bill", "10.00 CHF of other invoices")
    reference = reference_of(swiss, 4)
    assert not lacking(pages_of(pdf)[-1], "39.96", reference)
    await office.book(transfer(3_996, reference.replace(" ", ""), name="A Relative", iban=ACCOUNTS["una"]))
    assert [office.item(number).open_cents for number in (4, 6, 7, 8)] == [0, 0, 1_000, 0]


async def test_each_correction_of_a_run_asks_for_the_rest_of_its_own_invoice(runs):
    await runs.write(("tom", 1_000))
    notes = await runs.write(("tom", -200, 4), ("tom", -100, 6))
    assert [(each.transfer_rest.number, each.headline_cents) for each in notes] == [(4, 5_000), (6, 900)]


async def test_a_credit_that_pays_a_part_of_another_invoice_asks_for_the_rest(runs):
    [credit] = await runs.write(("tom", -200))
    assert (credit.transfer_rest.number, credit.transfer_rest.cents) == (4, 5_000)


@pytest.mark.long
async def test_the_rest_of_a_returned_debit_is_transferred_only_if_a_reminder_has_asked_for_that(
    office, runs
):
    await office.book(collected(), returned(), day="2026-03-31")
    [note] = runs.plan(("ann", -600, 1))
    pdf = draw_invoice(note, "")
    assert not lacking(read_pdf(pdf), "20.00 EUR", "Please do not transfer it.")
    assert codes_on(pdf) == []
    await write_reminders(office.desk(date(2026, 4, 1)), ["ann"])
    [note] = runs.plan(("ann", -600, 1))
    assert "Please transfer 20.00 EUR" in printed(note)


@pytest.mark.long
async def test_a_payout_of_next_week_is_not_listed_as_paid(runs):
    await runs.write(("sun", -1_500))
    [note] = await runs.write(("sun", -275, 6))
    assert "Payout that we have ordered for 8 April 2026 15.00" in printed(note)
    [second] = await runs.write(("sun", -100, 7))
    assert second.balance.ordered_payout.cents == 275


@pytest.mark.long
async def test_a_credit_note_says_that_it_waits_for_the_debit_of_its_invoice(runs):
    [note] = await runs.write(("ann", -1_300, 1))
    assert (note.balance.collecting_cents, note.balance.after_debit_cents) == (2_600, 1_300)
    assert note.balance.earlier_open_cents == 0
    [debit] = (each for each in read_orders(runs.folder) if each.number == 1)
    announced = f"The direct debit of 26.00 EUR on {ENGLISH.day(debit.day)} stays as announced."
    for text in (printed(note), payment_text(note, ENGLISH)):
        assert not lacking(text, announced, "Once it has arrived, we pay you back 13.00 EUR.")
        assert "set off" not in text.lower()
    assert not lacking(printed(note), "You get 13.00 EUR", "Paid back after the direct debit 13.00 EUR")


async def test_credit_notes_share_a_pending_debit_and_get_what_they_announce(office, runs):
    notes = await runs.write(("ann", -2_000, 1), ("ann", -1_000, 1))
    announced = [(each.balance.pending_debit.refund_cents, each.pay_cents) for each in notes]
    assert announced == [(2_000, 0), (600, -400)]
    await office.book(collected())
    assert [office.item(number).open_cents for number in (6, 7)] == [-2_000, -600]


async def test_a_further_charge_does_not_raise_what_is_paid_back_after_a_debit(office, runs):
    note, _ = await runs.write(("ann", -3_000, 1), ("ann", 200, 1))
    assert (note.balance.pending_debit.refund_cents, note.pay_cents) == (2_600, -200)
    assert note.balance.used_credit_cents == 200
    await office.book(collected())
    assert office.item(6).open_cents == -2_600


async def test_a_relative_pays_what_is_left_of_a_case_while_its_payout_is_under_way(office, runs):
    await office.book(transfer(5_200, "Invoice 4", **TOM))
    await runs.write(("tom", -1_000, 4))
    await runs.write(("tom", 500, 4))
    await office.book(transfer(500, "Invoice 4", name="Eva Berger"), name="S-2")
    assert office.item(7).open_cents == 0


async def test_the_documents_of_one_run_share_their_balance_and_the_next_run_begins_with_it(office, runs):
    await office.book(collected())
    new = await runs.write(("ann", 5_000), ("bob", 700), ("ann", -2_000, 1))
    assert [lines(each) for each in new[::2]] == [
        (2_600, -2_600, 5_000, -2_000, 3_000),
        (2_600, -2_600, -2_000, 5_000, 3_000),
    ]
    assert [each.pay_cents for each in new] == [3_000, 700, 0]
    assert runs.ordered() == {6: 3_000, 7: 700}
    # The return is dated before those documents, but the customer has not seen it on them.
    await office.book(returned(), name="S-2")
    [later] = await runs.write(("ann", 100))
    assert lines(later) == (3_000, 2_600, 100, 0, 5_700)
    assert statement_of(Receivables(office.folder), "ann").balance_cents == 5_700


async def test_a_debit_under_a_refused_mandate_is_stated_as_held(office, runs):
    await office.book(collected(), returned(reason="MD01"))
    ann, bob = await runs.write(("ann", 1_000), ("bob", 700))
    assert ann.balance.is_held is True
    assert bob.balance.is_held is False
    assert runs.ordered() == {7: 700}
    assert (ann.pay_cents, ann.balance.earlier_open_cents) == (1_000, 2_600)


async def test_a_write_off_is_not_stated_as_a_payment(office, runs):
    await office.desk().write_off([4], "insolvent", book=True)
    [first], [second] = await runs.write(("tom", 900)), await runs.write(("tom", 100))
    assert lines(first) == (5_200, 0, 900, 0, 900)
    assert first.balance.written_off_cents == -5_200
    assert lines(second) == (900, 0, 100, 0, 1_000)
    assert second.balance.written_off_cents == 0


async def test_a_joined_account_states_the_payments_of_both_homes(office, runs):
    await office.book(collected())
    await runs.write(("tom", 900))
    join(office.town, office.records, ["ann", "tom"], separate=False, anyway=True, save=True)
    [new] = await runs.write(("ann", 100))
    assert lines(new) == (6_100, 0, 100, 0, 6_200)
    assert new.balance.joined_homes == ("ann", "tom")


async def test_a_preview_counts_the_payout_that_the_run_will_order_first(office, runs):
    await office.book(collected())
    runs.store(*runs.plan(("ann", -2_000)))
    [previewed] = runs.plan(("ann", 5_000), banks_earlier_first=True)
    await runs.bank()
    assert await runs.write(("ann", 5_000)) == [previewed]
    assert runs.ordered() == {6: -2_000, 7: 5_000}


@pytest.mark.parametrize("documents", [[(5_000,), (-2_000, 1)], [(-2_000, 1), (5_000,)], [(900,), (-900, 1)]])
async def test_a_run_that_is_interrupted_and_repeated_moves_what_its_first_document_announced(
    office, runs, documents
):
    await office.book(collected())
    first, second = runs.plan(*(("ann", *each) for each in documents))
    runs.store(first)
    await runs.bank()  # the repeated run begins with the bank files of earlier documents,
    await runs.bank()  # and may be interrupted again
    [again] = await runs.write(("ann", *documents[1]))
    assert (again.pay_cents, again.balance.closing_cents) == (second.pay_cents, second.balance.closing_cents)
    assert runs.ordered() == {each.number: each.pay_cents for each in (first, second) if each.pay_cents}
    assert sum(runs.ordered().values()) == documents[0][0] + documents[1][0]


async def test_a_reissue_asks_only_for_what_remains_of_the_first_document(office, runs):
    await office.book(transfer(2_000, "Invoice 4", **TOM))
    [old] = read_invoices(office.folder, [4])
    reissue = make_reissue(Heading(6, TODAY, old.party_id, old.utility, old.customer, None), old)
    [new] = with_balances(office.folder, [reissue], runs.customers)
    assert (new.pay_cents, new.as_first_issued().pay_cents, new.balance.earlier_open_cents) == (0, 3_200, 0)


def test_an_invoice_without_a_balance_asks_for_its_due_amount(sample):
    assert b"balance" not in encode(sample)
    old = decode(encode(sample), IssuedInvoice)
    assert (old.balance, old.pay_cents, old.headline_cents) == (UNSET, *[sample.payment.due_cents] * 2)


async def test_a_correction_leaves_an_earlier_set_off_in_place_and_is_paid_as_one_amount(office, runs):
    await runs.write(("tom", -1_050))
    await office.book(transfer(4_150, "Invoice 4", **TOM))
    [correction] = await runs.write(("tom", -1_717, 4))
    assert correction.pay_cents == -1_717
    assert correction.balance.set_off_cents == 0
    assert runs.ordered() == {7: -1_717}
    assert office.item(6).open_cents == 0


def test_a_reissue_of_an_invoice_that_is_being_collected_leaves_the_other_open_amounts_as_they_are():
    nothing = {name: 0 for name in InvoiceBalance.__struct_fields__ if name.endswith("_cents")}
    shared = InvoiceBalance(**nothing | {"earlier_open_cents": 500}, last_number=2)
    original = claim_of(100, ordered_cents=100, set_off_cents=30)
    balance = invoice_balances._for_document(shared, claim_of(0, number=2), original)
    assert balance.earlier_open_cents == 500
    assert balance.credit_cents == 0


async def test_an_unpaid_invoice_without_a_debit_is_neither_a_credit_nor_collected_twice(office):
    books = Receivables(office.folder)
    balance = invoice_balances._account_balance(books, books.account_of("tom"), first_new=6)
    assert balance.earlier_open_cents == 5_200
    assert balance.after_debit_cents == 0
    assert balance.credit_cents == 0
