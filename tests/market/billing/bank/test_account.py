"""One running account: set-off, write-offs, payouts that wait, and the statement."""

from datetime import date

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Transfer
from chaincode.api import Record
from market.billing.bank.account import statement_of
from market.billing.bank.account_terms import follow_setting
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.bank.next_files import preview
from market.billing.bank.payment_orders import read_orders
from market.billing.bank.renewing import list_files
from market.billing.bank.waiting_payments import doubt_waiting, read_waiting
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import Special
from market.billing.invoicing.numbering import Gap, write_gap
from market.corrections.amounts.differences import whole_of
from market.office.bank import bank_files
from market.office.bank.accounts import join
from market.office.bank.reminders import preview_reminders
from market.office.bank.service import catch_up
from market.office.customers.lookup import customers_of
from market.tariffs.invoice_lines import NANO_PER_CENT
from network.client import Refused
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, TODAY, collected, issue, returned
from tests.market.billing.bank.statements import detail, entry, transfer
from tests.market.billing.hamlet import BANK
from wattloom import DAY_S

TOM = {"name": "Tom Müller", "iban": ACCOUNTS["tom"]}


@pytest.fixture
def add(office, sample):
    """Bill and issue documents (home, due, ledger's part, corrects), and write their bank files."""

    async def add(*documents, **more):
        for home, due_cents, ledger_cents, corrects in documents:
            number = max(Receivables(office.folder).heads) + 1
            office.bill(home, ledger_cents)
            issue(office.folder, sample, number, home, due_cents, ledger_cents, corrects=corrects, **more)
        await write_bank_files(office.folder, office.client)

    return add


def ordered(office):
    """Return the orders after those of the first five invoices."""
    return {each.end_to_end_id: each.cents for each in read_orders(office.folder) if "1-5" not in each.file}


def account(office, home):
    found = statement_of(Receivables(office.folder, home), home)
    assert found.entries[-1].balance_cents == found.balance_cents
    assert found.balance_cents == found.open_cents - found.refund_cents - found.kept_cents
    return found


async def test_a_credit_note_waits_for_the_debit_of_its_invoice_and_then_goes_out_whole(office, add):
    await add(("ann", -1_300, -1_000, 1))
    assert ordered(office) == {}
    assert office.item(1).state == "collecting"
    assert account(office, "ann").balance_cents == 1_300
    await office.book(collected())
    await add()
    await add()
    assert ordered(office) == {"invoice-6": -1_300}
    assert office.balance("ann") == 0
    assert (account(office, "ann").balance_cents, account(office, "ann").unbacked_cents) == (0, 0)


async def test_a_return_after_the_payout_of_a_credit_note_is_asked_whole_and_shown(office, add):
    await office.book(collected())
    await add(("ann", -1_300, -1_000, 1))
    await office.book(returned())
    found = account(office, "ann")
    assert found.open_cents == 2_600
    assert found.unbacked_cents == 1_300
    assert office.balance("ann") == -2_000
    assert [(each.kind, each.cents, each.fee_cents) for each in found.entries] == [
        ("invoice", 2_600, 0),
        ("credit-note", -1_300, 0),
        ("payout", 1_300, 0),
        ("payment", -2_600, 0),
        ("return", 2_600, 300),
    ]


async def test_only_what_was_really_paid_beyond_the_corrected_amount_goes_back(office, add):
    await office.book(transfer(2_600, "Invoice 4", **TOM))
    await add(("tom", -3_900, -3_000, 4))
    assert ordered(office) == {"invoice-6": -1_300}
    assert office.standing(4) == ("paid", 0, 0)


async def test_a_customer_who_pays_the_old_amount_all_the_same_gets_the_credit_note_once(office, add):
    await add(("tom", -3_900, -3_000, 4))
    assert (office.item(4).open_cents, office.item(6).state) == (1_300, "paid")
    await office.book(transfer(5_200, "Invoice 4", **TOM))
    await office.desk().order([6], is_debit=False, anyway=False, write=True)
    await add()
    assert ordered(office) == {"invoice-6-2": -3_900}
    assert office.balance("tom") == 0


async def test_an_invoice_that_is_cancelled_and_issued_again_while_it_is_collected_is_not_asked_twice(
    office, add
):
    await add(("ann", -2_600, -2_000, 1), ("ann", 2_600, 2_000, 6))
    await office.book(collected())
    await add()
    assert ordered(office) == {}
    assert account(office, "ann").balance_cents == 0
    assert office.balance("ann") == 0


@pytest.mark.parametrize(
    ("is_on", "orders", "open_cents"), [(True, {}, 3_900), (False, {"invoice-6": -1_300}, 5_200)]
)
async def test_earnings_pay_another_invoice_only_with_the_setting(office, add, is_on, orders, open_cents):
    follow_setting(office.folder, set_off=is_on)
    office.bill("tom", -4_000)  # a deposit, so that the ledger covers the payout
    await add(("tom", -1_300, -1_000, None))
    assert ordered(office) == orders
    assert office.item(4).open_cents == open_cents


async def test_an_overpayment_lowers_the_next_debit_and_bill_received_counts_no_more_than_that(office, add):
    follow_setting(office.folder, set_off=True)
    await office.book(collected(), transfer(600, "Invoice 1", iban=ACCOUNTS["ann"], name="Ann Müller"))
    await add(("ann", 1_300, 1_000, None))
    [notice] = [one for each in list_files(office.folder, today=date(2026, 3, 4)) for one in each.notices]
    assert ordered(office) == {"invoice-6": 700}
    assert notice.cents == 700
    await office.bill_received("6-6")
    await catch_up(office.folder, office.client, TODAY)
    assert office.standing(6) == ("paid", 0, 0)
    assert account(office, "ann").balance_cents == 0
    follow_setting(office.folder, set_off=False)
    assert (office.item(1).state, office.item(6).state) == ("paid", "paid")


async def test_earnings_do_not_wait_for_the_debit_of_another_invoice(office, add):
    follow_setting(office.folder, set_off=True)
    office.bill("ann", -2_000)
    await add(("ann", -500, -400, None))
    assert ordered(office) == {"invoice-6": -500}


async def test_two_homes_of_a_customer_share_an_account_and_the_ledger_follows(office, add):
    def regroup(*homes, separate=False, anyway=False):
        return join(office.town, office.records, homes, separate=separate, anyway=anyway, save=True)

    follow_setting(office.folder, set_off=True)
    with pytest.raises(BillingError, match="Ann Müller and Sun Müller"):
        regroup("ann", "sun")
    with pytest.raises(BillingError, match="'nobody' has no customer"):
        regroup("ann", "nobody")
    await office.book(collected())
    regroup("ann", "sun", anyway=True)
    await add(("ann", 2_600, 2_000, None), ("sun", -1_700, -2_000, None))
    assert ordered(office) == {"invoice-6": 900}
    await office.book(entry(900, detail(ref="invoice-6"), day="2026-03-19"))
    assert account(office, "ann") == account(office, "sun")
    assert account(office, "ann").balance_cents == 0
    assert office.balance("ann") == 0
    assert office.balance("sun") == 0
    found = regroup("sun", separate=True)
    assert [(each.homes, each.balance_cents) for each in found] == [(["ann"], 1_700), (["sun"], -1_700)]


async def test_the_next_tenant_of_a_home_does_not_pay_the_last_ones_debt(office, add):
    follow_setting(office.folder, set_off=True)
    office.bill("tom", -4_000)
    await add(("tom", -1_300, -1_000, None), customer=replace(CUSTOMERS["tom"], name="Nia", since=TODAY))
    assert ordered(office) == {"invoice-6": -1_300}
    assert office.item(4).open_cents == 5_200
    assert [each.number for each in account(office, "tom").items] == [6]


async def test_a_payout_that_rests_on_mark_paid_waits_for_the_clerk_and_pays_no_other_invoice(office, add):
    follow_setting(office.folder, set_off=True)
    await office.desk().settle([4], "cash", book=True)
    await add(("tom", -3_900, -3_000, 4), ("tom", 100, 0, None))
    [held] = preview(office.folder, today=TODAY, customers=customers_of(office.town, office.records)).waiting
    assert ordered(office) == {}
    assert held.faults[0].field == "mark-paid"
    assert office.item(7).open_cents == 100
    bank_files.release(office.town, [6])
    await add()
    assert ordered(office) == {"invoice-6": -3_900}


async def test_a_payment_after_mark_paid_goes_back_only_by_the_clerks_refund(office, add):
    await office.desk().settle([4], "cash", book=True)
    await office.book(transfer(1_000, "Invoice 4", **TOM))
    await add()
    assert ordered(office) == {}
    await office.desk().order([4], is_debit=False, anyway=False, write=True)
    assert list(ordered(office).values()) == [-1_000]


async def test_a_write_off_is_no_payment_shrinks_with_one_and_can_be_taken_back(office):
    await office.desk(date(2026, 3, 19)).write_off([4], "insolvent", book=True)
    assert (office.standing(4), office.item(4).paid_cents) == (("written-off", 0, 0), 0)
    await office.book(transfer(1_300, "Invoice 4", day="2026-03-23", **TOM))
    assert (office.standing(4), office.item(4).written_off_cents) == (("written-off", 0, 0), 3_900)
    await office.desk().write_off([4], "he is back", book=True, undo=True)
    assert office.standing(4) == ("part-paid", 3_900, -3_000)
    assert [(each.day.day, each.kind, each.cents) for each in account(office, "tom").entries[1:]] == [
        (19, "write-off", -5_200),
        (23, "payment", -1_300),
        (23, "write-back", 1_300),
        (25, "write-back", 3_900),
    ]


@pytest.mark.parametrize(
    ("number", "note", "words"),
    [
        (1, "gone", "is being collected by debits-1-5.xml"),
        (3, "gone", "nothing of it is open"),
        (2, "gone", "set the movement clerk-1-2 aside first"),
        (9, "gone", "no invoice 9"),
        (4, " ", "note: say why"),
    ],
)
async def test_a_write_off_is_refused_whole(office, number, note, words):
    await office.desk().settle([2], "cash", book=True)
    with pytest.raises(BillingError, match=words):
        await office.desk().write_off([4, number], note, book=True)
    assert office.item(4).state == "open"


async def test_a_stored_credit_note_that_has_paid_out_its_vat_leaves_the_rest_to_ask(office, sample):
    """As 0.2.0 wrote it: the ledger's part stays in the home's account, and the VAT goes to the bank."""
    office.bill("ann", -1_000)
    payment = replace(sample.payment, due_cents=-300, ledger_nano=0, carried_cents=-1_000)
    await office.book(collected())
    issue(office.folder, sample, 6, "ann", 0, 0, corrects=1, payment=payment, format=3)
    await write_bank_files(office.folder, office.client)
    await office.book(returned())
    found = account(office, "ann")
    assert (found.balance_cents, found.open_cents, found.unbacked_cents) == (1_600, 1_600, 300)
    await office.book(transfer(1_600, "Invoice 1", iban=ACCOUNTS["ann"], day="2026-03-23"))
    assert office.standing(1) == ("paid", 0, 0)
    assert account(office, "ann").unbacked_cents == 0


async def test_after_a_restore_a_credit_note_that_was_set_off_needs_the_clerks_word(office, add):
    await add(("ann", -1_300, -1_000, 1))
    doubt_waiting(office.folder)
    await add()
    await office.book(collected())
    await add()
    assert ordered(office) == {}
    bank_files.release(office.town, [6])
    await add()
    assert ordered(office) == {"invoice-6": -1_300}


@pytest.mark.parametrize("corrects", [1, None], ids=["a correction", "another invoice"])
async def test_a_refund_that_a_restore_holds_pays_no_later_debt(office, add, corrects):
    await add(("ann", -1_300, -1_000, 1))
    doubt_waiting(office.folder)
    await office.book(collected())
    await add()
    await add(("ann", 2_600, 2_000, corrects))
    assert ordered(office) == {"invoice-7": 2_600}
    assert (office.item(6).open_cents, read_waiting(office.folder).in_doubt) == (-1_300, {6})
    with pytest.raises(BillingError, match="waits for its first bank file"):
        await office.desk().order([6], is_debit=False, anyway=True, write=True)

    doubt_waiting(office.folder)  # a second restore
    assert office.item(6).open_cents == -1_300
    bank_files.release(office.town, [6])
    assert not read_waiting(office.folder).known_until


async def test_a_debit_that_a_restore_holds_takes_no_later_credit_of_another_case(office, add, sample):
    await office.book(collected())
    office.bill("ann", 2_000)
    issue(office.folder, sample, 6, "ann", 2_600, 2_000)
    doubt_waiting(office.folder, also={6})
    await add(("ann", -1_300, -1_000, 1))
    assert ordered(office) == {"invoice-7": -1_300}
    assert office.item(6).open_cents == 2_600


async def test_a_refund_in_a_bank_file_counts_although_the_debit_comes_back_before_it_shows(office, add):
    """Ann has paid twice, and takes the debit back while the clerk refunds her transfer."""
    await office.book(collected(), transfer(2_600, "Invoice 1", iban=ACCOUNTS["ann"]))
    await office.desk().order([1], is_debit=False, anyway=False, write=True)
    await office.book(returned())
    assert office.standing(1) == ("returned", 2_600, -2_000)
    assert account(office, "ann").balance_cents == 2_600
    with pytest.raises(BillingError, match=r"is in refund-1\.xml"):
        await office.desk().order([1], is_debit=True, anyway=True, write=True)
    await add(("ann", -1_300, -1_000, 1))
    assert ordered(office) == {"invoice-1-2": -2_600}
    assert office.item(1).open_cents == 1_300


async def test_a_payout_that_is_settled_by_hand_counts_once(office):
    await office.desk().settle([3], "seen in online banking", book=True)
    assert office.item(3).state == "paid"
    assert account(office, "sun").balance_cents == 0


async def test_a_debt_that_was_written_off_before_its_bank_file_is_collected_once_that_is_undone(
    office, add, sample
):
    issue(office.folder, sample, 6, "ann", 500, 0)
    await office.desk().write_off([6], "insolvent", book=True)
    await add()
    assert ordered(office) == {}
    await office.desk().write_off([6], "a mistake", book=True, undo=True)
    await add()
    assert ordered(office) == {"invoice-6": 500}


async def test_a_debit_whose_set_off_has_ended_waits_for_its_file_and_gets_no_reminder(office, add):
    follow_setting(office.folder, set_off=True)
    await office.book(collected(), transfer(2_600, "Invoice 1", iban=ACCOUNTS["ann"]))
    await add(("ann", 1_300, 1_000, None))
    await office.book(returned())
    found = preview_reminders(office.town, office.records, date(2026, 4, 9), anyway=True)
    assert office.item(6).open_cents == 1_300
    assert [each.home for each in found.reminders] == ["tom"]


async def give_away(office, home, cents):
    caller = replace(BANK, party_id=f"community.{home}", role="home")
    gift = Transfer(payee="community.bob", amount_nano=cents * NANO_PER_CENT)
    await office.market.client(caller).submit("accounts:transfer", gift, Record)


async def test_a_return_is_not_paid_by_a_kept_refund_that_the_home_could_give_away(office, sample):
    await office.book(collected())
    kept = replace(sample.payment, due_cents=0, ledger_nano=0, carried_cents=-1_000)
    issue(office.folder, sample, 6, "ann", 0, 0, corrects=1, payment=kept)
    await office.book(returned())
    assert office.item(1).open_cents == 2_600


async def test_the_refund_of_a_written_off_invoice_is_reserved_until_that_is_no_longer_renewed(office):
    await office.desk().write_off([4], "insolvent", book=True)
    office.bill("tom", -3_000)
    with pytest.raises(Refused, match="INSUFFICIENT_FUNDS"):
        await give_away(office, "tom", 1)
    office.market.ledger.advance_to(3 * DAY_S)
    await give_away(office, "tom", 3_000)


async def test_a_reservation_is_renewed_while_a_restore_holds_the_invoices(office):
    await office.desk().write_off([4], "insolvent", book=True)
    write_gap(office.folder, Gap(held_since_s=0))
    office.market.ledger.advance_to(3 * DAY_S)
    assert await catch_up(office.folder, office.client, TODAY) is None
    office.bill("tom", -3_000)
    with pytest.raises(Refused, match="INSUFFICIENT_FUNDS"):
        await give_away(office, "tom", 1)


async def test_a_credit_note_whose_payout_waits_is_not_given_away_until_a_restore_has_lost_it(office, add):
    await office.desk().settle([4], "cash", book=True)
    await add(("tom", -3_900, -3_000, 4))
    office.market.ledger.advance_to(50 * DAY_S)
    await catch_up(office.folder, office.client, TODAY)
    office.market.ledger.advance_to(100 * DAY_S)
    with pytest.raises(Refused, match="INSUFFICIENT_FUNDS"):
        await give_away(office, "tom", 1)
    office.market.ledger.advance_to(111 * DAY_S)  # no books have renewed it
    await give_away(office, "tom", 3_000)


async def test_charges_that_spent_earnings_were_to_pay_are_kept_from_the_next_earnings(office, sample):
    spent = replace(sample.payment, due_cents=0, ledger_nano=0, carried_cents=-1_700, set_off_cents=300)
    issue(office.folder, sample, 6, "sun", 0, 0, payment=spent)
    await catch_up(office.folder, office.client, TODAY)
    office.bill("sun", -2_000)
    await give_away(office, "sun", 1_700)
    with pytest.raises(Refused, match="INSUFFICIENT_FUNDS"):
        await give_away(office, "sun", 1)


async def test_a_refund_is_reserved_for_the_unpaid_instalments_of_a_settlement(office, add, sample):
    await add(("tom", 4_800, 0, None))
    await add(("tom", 0, 4_000, None), special=Special(instalments=(replace(whole_of(sample), corrects=6),)))
    await office.book(transfer(5_200, "Invoice 4", **TOM))
    office.bill("tom", -3_000)
    assert office.balance("tom") == 3_000
    with pytest.raises(Refused, match="INSUFFICIENT_FUNDS"):
        await give_away(office, "tom", 1)
