"""Reminders; `office.py` has the table of amounts, which are due on 18 March."""

from datetime import date
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from market.backup import lost_invoices
from market.billing import index
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.bank.open_books import open_cents
from market.billing.bills.key import BillingError
from market.billing.customers import Language
from market.billing.invoicing.numbering import issued_numbers
from market.billing.letters.home_reminders import reminders_of
from market.billing.letters.reminder_pdf import write_reminder
from market.billing.letters.reminders import due_reminders, pdf_of, read_reminder, read_reminders
from market.office.bank.accounts import join
from market.office.bank.reminders import preview_reminders, write_reminders
from market.office.customers.lookup import customers_of
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, collected, issue, returned
from tests.market.billing.bank.statements import document, transfer
from tests.market.billing.papers import codes_on, read_pdf
from wattloom.errors import WattloomError

APRIL_1 = date(2026, 4, 1)
TOM = {"iban": ACCOUNTS["tom"]}


def due(office, today=APRIL_1, **more):
    run = preview_reminders(office.town, office.records, today, **more)
    return {each.home: each.hindrance or each.cents for each in (*run.reminders, *run.held)}


def printed(office, number):
    return read_pdf(pdf_of(office.folder, number).read_bytes())


async def test_only_what_the_customer_is_late_with_is_reminded(office):
    await office.book(day="2026-03-31")
    assert due(office, date(2026, 3, 25)) == {}
    assert due(office) == {"tom": 5_200}  # the others' debits are with the bank
    await office.book(collected(), returned(), transfer(1_200, "Invoice 4", **TOM), day="2026-03-31")
    assert due(office) == {"ann": 2_600, "tom": 4_000}
    await office.desk(APRIL_1).order([1], is_debit=True, anyway=False, write=True)
    assert due(office) == {"tom": 4_000}
    with pytest.raises(BillingError, match="bob: is no home that owes"):
        await write_reminders(office.desk(APRIL_1), ["tom", "bob"])
    assert read_reminders(office.folder) == []


@pytest.mark.parametrize(("credit_cents", "expected"), [(200, {"tom": 5_000}), (5_200, {}), (6_000, {})])
async def test_a_credit_on_the_account_is_deducted(office, sample, credit_cents, expected):
    issue(office.folder, sample, 6, "tom", -credit_cents, 0)
    await office.book(day="2026-03-31")
    assert due(office) == expected


async def test_a_debit_that_waits_for_its_bank_file_is_not_the_customers_delay(office, sample):
    issue(office.folder, sample, 6, "bob", 900, 0)
    customers = office_customers(office, bob=replace(CUSTOMERS["bob"], mandate=None))
    await write_bank_files(office.folder, office.client, today=date(2026, 3, 5), customers=customers)
    await office.book(day="2026-03-31")
    assert office.item(6).state == "open"
    assert due(office) == {"tom": 5_200}


def office_customers(office, **changed):
    office.records.put_households((), customers=changed)
    return customers_of(office.town, office.records)


async def test_nobody_is_reminded_who_may_have_paid(office):
    assert (due(office), due(office, anyway=True)) == ({"tom": "statements"}, {"tom": 5_200})
    await office.book(day="2026-03-20")
    assert due(office) == {"tom": "statements"}
    await office.book(name="after a gap", opening=77, day="2026-03-31")
    assert due(office) == {"tom": "statements"}
    await office.book(transfer(5_200, "Thanks", **TOM), day="2026-03-31")
    assert due(office, anyway=True) == {"tom": "in-doubt"}


async def test_a_statement_with_a_wrong_year_covers_no_day_after_it_was_booked(office):
    await office.desk(date(2026, 3, 20)).statement([("file", document(day="2062-03-20"))], book=True)
    assert due(office) == {"tom": "statements"}


async def test_a_payment_that_only_the_ledger_knows_stops_the_reminder(office):
    await office.book(day="2026-03-31")
    await office.bill_received()
    assert (await write_reminders(office.desk(APRIL_1))).reminders == []


async def test_the_next_reminder_waits_until_a_week_after_the_deadline(office):
    await office.book(day="2026-03-31")
    [first] = (await write_reminders(office.desk(APRIL_1))).reminders
    assert (first.number, first.level, first.pay_by) == (1, 1, date(2026, 4, 15))
    await office.book(name="S-2", day="2026-04-21")
    for day in (APRIL_1, date(2026, 4, 22)):
        run = await write_reminders(office.desk(day), anyway=True)
        assert run.reminders == []
        assert [each.hindrance for each in run.held] == ["reminded"]
    [second] = (await write_reminders(office.desk(date(2026, 4, 23)))).reminders
    assert (second.number, second.level, second.cents) == (2, 2, 5_200)
    assert "Payment reminder no. 2" in printed(office, 2)


async def test_a_reminded_invoice_is_collected_again_only_after_its_deadline_and_a_confirmation(office):
    await office.book(collected(), returned(), day="2026-03-31")
    await write_reminders(office.desk(APRIL_1), ["ann"])  # it asks for a transfer by 15 April
    with pytest.raises(BillingError, match="wait for the transfer until 2026-04-22"):
        await office.desk(date(2026, 4, 22)).order([1], is_debit=True, anyway=True, write=True)
    desk = office.desk(date(2026, 4, 23))
    with pytest.raises(BillingError, match="tell the customer not to transfer"):
        await desk.order([1], is_debit=True, anyway=False, write=True)
    [order] = (await desk.order([1], is_debit=True, anyway=True, write=True)).orders
    assert order.cents == 2_600
    assert "ann" not in due(office, date(2026, 4, 24), anyway=True)


async def test_a_document_that_the_next_bank_file_collects_gets_no_reminder(office, sample):
    issue(office.folder, sample, 6, "bob", 500, 0)
    issue(office.folder, sample, 7, "tom", 700, 0)
    assert due(office, anyway=True) == {"tom": 5_900}


async def test_a_transfer_as_the_reminder_words_it_settles_its_invoices(office, sample):
    issue(office.folder, sample, 6, "tom", 1_000, 0)
    issue(office.folder, sample, 7, "tom", -200, 0)
    office_customers(office, tom=replace(CUSTOMERS["tom"], language=Language.GERMAN, address=("Neuweg 7",)))
    await office.book(day="2026-03-31")
    await write_reminders(office.desk(APRIL_1))
    text = printed(office, 1)
    assert "Tom Müller Neuweg 7 Kundennr. tom Datum 1. April 2026 Zahlungserinnerung" in text
    assert "60,00 EUR bis 15. April 2026" in text.replace("bis zum", "bis")
    assert "AT48 3200 0000 1234 5864" in text
    reference = text.partition("Zahlungsreferenz: ")[2].partition(" Oder scannen")[0]
    [code] = codes_on(pdf_of(office.folder, 1).read_bytes())
    assert code.text.endswith(f"EUR60.00\n\n\n{reference}")
    await office.book(transfer(6_000, reference, day="2026-04-02"))
    assert [office.item(number).open_cents for number in (4, 6, 7)] == [0, 0, 0]


async def test_a_later_tenant_is_not_reminded_of_the_former_ones_debt(office):
    await office.book(day="2026-03-31")
    customers = office_customers(office)
    homes = customers.homes | {"tom": replace(CUSTOMERS["tom"], name="New Tenant", since=APRIL_1)}
    [found] = due_reminders(Receivables(office.folder), replace(customers, homes=homes), APRIL_1)
    assert found.reminder.customer.name == "Tom Müller"


async def test_homes_with_one_account_get_one_reminder_for_what_it_owes(office, sample):
    issue(office.folder, sample, 6, "una", -1_000, 0)
    await office.book(collected(), returned(), day="2026-03-31")
    join(office.town, office.records, ["ann", "tom", "una"], separate=False, anyway=True, save=True)
    assert due(office) == due(office, homes=["tom"]) == {"ann": 2_600 + 5_200 - 1_000}


async def test_what_is_written_off_is_not_reminded(office):
    await office.book(day="2026-03-31")
    await office.desk().write_off([4], "has moved away", book=True)
    assert due(office) == {}


async def test_a_fee_is_charged_once_even_if_the_first_run_ends_before_its_reminder(office):
    await office.book(day="2026-03-31")
    (office.folder / "reminders").touch()  # so the reminder cannot be written
    with pytest.raises(WattloomError, match="reminders"):
        await write_reminders(office.desk(APRIL_1), fee_cents=250)
    (office.folder / "reminders").unlink()
    for day in (2, 3):
        await write_reminders(office.desk(date(2026, 4, day)), fee_cents=300)
    [reminder] = read_reminders(office.folder)
    assert (reminder.total_cents, reminder.fee_cents, reminder.fee_number) == (5_200, 250, 6)
    assert open_cents(office.folder)["tom"] == 5_450
    assert "The fee for this reminder is 2.50 EUR. Invoice 6 asks for it." in printed(office, 1)


async def fees(office):
    """Return the fees of the preview, those of the written reminders, and the numbers of their invoices."""
    before = issued_numbers(office.folder)
    shown = preview_reminders(office.town, office.records, APRIL_1, fee_cents=250)
    written = await write_reminders(office.desk(APRIL_1), fee_cents=250)
    cents = ({each.home: each.fee_cents for each in run.reminders} for run in (shown, written))
    return *cents, issued_numbers(office.folder) - before


async def test_a_former_tenants_fee_is_neither_shown_nor_charged_to_the_later_one(office):
    await office.book(collected(), returned(), day="2026-03-31")
    office_customers(office, tom=replace(CUSTOMERS["tom"], name="New Tenant", since=APRIL_1))
    assert await fees(office) == ({"ann": 250, "tom": 0}, {"ann": 250, "tom": 0}, {6})


@pytest.mark.parametrize(("last_invoice", "cents", "numbers"), [(5, 250, {6}), (6, 0, set())])
async def test_a_fee_that_a_restore_may_have_lost_is_not_asked_again(office, last_invoice, cents, numbers):
    await office.book(day="2026-03-31")
    lost_invoices.hold(office.town, made_at_s=1_775_030_000, now_s=1_775_030_001)
    lost_invoices.resume(office.town, last_invoice)
    assert await fees(office) == ({"tom": cents}, {"tom": cents}, numbers)


@pytest.mark.parametrize("has_index", [False, True])
async def test_a_homes_reminders_are_found_despite_a_neighbours_damaged_one(office, monkeypatch, has_index):
    monkeypatch.setattr(index, "MIN_DOCUMENTS", 0 if has_index else 1_000)
    await office.book(collected(), returned(), day="2026-03-31")
    await write_reminders(office.desk(APRIL_1))
    ann, tom = read_reminders(office.folder)
    assert (reminders_of(office.folder, "ann"), reminders_of(office.folder, "tom")) == ([1], [2])
    assert (office.folder.parent / index.INDEX).exists() is has_index

    write_reminder(office.folder, ann)
    toms = pdf_of(office.folder, tom.number).with_suffix(".json")
    whole = toms.read_bytes()
    toms.write_text("{")
    assert (reminders_of(office.folder, "ann"), reminders_of(office.folder, "tom")) == ([1, 3], [])
    toms.write_bytes(whole)
    assert reminders_of(office.folder, "tom") == [2]


async def test_with_an_index_no_neighbours_reminder_is_read(office, monkeypatch):
    monkeypatch.setattr(index, "MIN_DOCUMENTS", 0)
    await office.book(collected(), returned(), day="2026-03-31")
    await write_reminders(office.desk(APRIL_1))
    reminders_of(office.folder, "ann")
    with patch("market.billing.letters.home_reminders.read_reminder", wraps=read_reminder) as reading:
        assert reminders_of(office.folder, "tom") == [2]
    assert [each.args[1] for each in reading.call_args_list] == [2]
