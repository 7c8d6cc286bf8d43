"""Arrears, second debits and refunds."""

from datetime import date, timedelta

import pytest
from msgspec.structs import replace

from market.billing.bank.arrears import find_arrears
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import Receivables
from market.billing.bills.key import BillingError
from market.billing.customers import Mandate
from market.office.bank.service import catch_up
from market.service.health.bank import check_bank
from market.service.health.moment import CheckMoment
from tests.market.billing.bank.office import ACCOUNTS, CUSTOMERS, TODAY, Office, collected, issue, returned
from tests.market.billing.bank.statements import detail, entry, transfer
from tests.market.billing.bank.support import NEW_IBAN
from tests.market.service.town import start_s


async def order(office, number, *, is_debit=True, anyway=False, today=TODAY):
    [ordered] = (
        await office.desk(today).order([number], is_debit=is_debit, anyway=anyway, write=True)
    ).orders
    return ordered


async def test_arrears_have_their_age_and_leave_out_debits_that_are_on_their_way(office):
    found, _ = await office.desk().arrears()
    assert [(each.item.number, each.days) for each in found.overdue] == [(4, 7)]
    assert found.expected_cents == 4_140
    await office.book(collected(), returned())
    for days, by_age in ((30, [7_800, 0, 0, 0]), (31, [0, 7_800, 0, 0]), (91, [0, 0, 0, 7_800])):
        assert (await office.desk(date(2026, 3, 18) + timedelta(days)).arrears())[0].by_age_cents == by_age


async def test_a_check_warns_while_debits_are_long_due_and_no_statement_came(office):
    def check(day):
        checks = check_bank(CheckMoment(office.town, start_s(day), False, None, None))
        [found] = [each for each in checks if each.name == "bank_statements"]
        return found.state.value, found.sentence

    assert check(TODAY) == ("ok", "none is due yet")
    later = TODAY + timedelta(days=1)
    assert check(later) == (
        "warning",
        "no statement shows the direct debits since 2026-03-18: invoices 1, 2, 5",
    )
    await office.book(collected())
    assert check(later) == ("ok", "they reach to 2026-03-18")


async def test_a_returned_debit_is_collected_again_once_and_after_the_notice(office):
    await office.book(collected(), returned())
    await order(office, 1)
    again = office.order("invoice-1-2")
    assert (again.cents, again.day, again.file) == (2_600, date(2026, 4, 8), "again-1.xml")
    with pytest.raises(BillingError, match=r"is in again-1\.xml for 2026-04-08"):
        await order(office, 1, anyway=True)
    assert [each.item.number for each in (await office.desk().arrears())[0].overdue] == [1, 4]
    await office.book(entry(2_600, batch=again.batch_id, day="2026-04-08"))
    assert office.standing(1) == ("paid", 0, 0)
    with pytest.raises(BillingError, match="nothing is left"):
        await order(office, 1)


@pytest.mark.parametrize(
    ("reason", "words", "change"),
    [
        ("AC04", "The account is closed. Enter a new account", {"iban": NEW_IBAN}),
        (
            "MD01",
            "no valid mandate. Enter a new mandate",
            {"mandate": Mandate(reference="M-2", signed_on=TODAY)},
        ),
        ("XY99", "Ask the bank", None),
    ],
)
async def test_a_debit_that_would_fail_again_needs_new_data_or_the_clerks_word(office, reason, words, change):
    await office.book(returned(reason=reason))
    with pytest.raises(BillingError, match=words):
        await order(office, 1)
    office.records.put_households((), customers={"ann": replace(CUSTOMERS["ann"], **change or {})})
    await order(office, 1, anyway=change is None)
    assert office.order("invoice-1-2").iban == (change or {}).get("iban", ACCOUNTS["ann"])


async def test_nothing_is_collected_blindly(office):
    with pytest.raises(BillingError, match="no statement shows its debit"):
        await order(office, 2, today=TODAY + timedelta(days=1))
    with pytest.raises(BillingError, match=r"mandate.* is missing"):
        await order(office, 4)
    await office.book(returned(), transfer(2_600, "sorry", iban=ACCOUNTS["ann"]))
    with pytest.raises(BillingError, match="a movement in doubt may belong to it"):
        await order(office, 1)
    assert not list((office.folder / "bank").glob("again*"))


async def test_a_payout_whose_file_has_left_the_folder_is_not_paid_again_blindly(office):
    (office.folder / "bank" / "payouts-1-5.xml").unlink()
    with pytest.raises(BillingError, match="first bank file is not in the folder"):
        await order(office, 3, is_debit=False)


@pytest.mark.parametrize("name", ["booked-1.json", "refund-1.xml", "payouts-1-5.xml"])
async def test_nothing_is_booked_or_ordered_while_a_file_of_the_bank_is_lost(office, tmp_path, name):
    await office.book(transfer(6_000, "Invoice 4", iban=ACCOUNTS["tom"]))
    await order(office, 4, is_debit=False)
    lost = (office.folder / "bank" / name).rename(tmp_path / "aside")
    for _ in range(2):  # the morning's look at the ledger does not forget it
        with pytest.raises(BillingError, match=rf"has lost files \({name}\); put them back"):
            await order(office, 4, is_debit=False, anyway=True)
        with pytest.raises(BillingError, match="has lost"):
            await catch_up(office.folder, office.client, TODAY)
    lost.rename(office.folder / "bank" / name)
    await office.book(collected())
    assert office.standing(4) == ("paying-out", 0, 0)


async def test_an_overpayment_is_refunded_once(office):
    await office.book(transfer(6_000, "Invoice 4", iban=ACCOUNTS["tom"]))
    assert (await order(office, 4, is_debit=False)).cents == -800
    assert office.standing(4) == ("paying-out", 0, 0)
    with pytest.raises(BillingError, match=r"is in refund-1\.xml"):
        await order(office, 4, is_debit=False, anyway=True)
    await office.book(entry(-800, detail(ref="invoice-4-2"), day="2026-03-25"))
    assert office.standing(4) == ("paid", 0, 0)


async def test_a_returned_payout_is_owed_until_it_reaches_another_account(office):
    await office.book(
        entry(-1_700, detail(ref="invoice-3")), entry(1_500, detail(ref="invoice-3", reason="AC04"))
    )
    assert (office.standing(3), office.item(3).fee_cents) == (("returned", -1_700, 0), 200)
    with pytest.raises(BillingError, match="Enter a new account"):
        await order(office, 3, is_debit=False)
    office.records.put_households((), customers={"sun": replace(CUSTOMERS["sun"], iban=NEW_IBAN)})
    await order(office, 3, is_debit=False)
    await office.book(entry(-1_700, detail(ref="invoice-3-2"), day="2026-03-25"))
    assert office.standing(3) == ("paid", 0, 0)


async def test_a_refund_that_is_not_due_yet_is_not_a_negative_number_of_days_late(office, sample):
    issue(office.folder, sample, 6, "sun", -500, 0)
    [refund] = find_arrears(Receivables(office.folder), date(2026, 3, 10)).refunds
    assert refund.days == 0


@pytest.mark.parametrize(("due_on", "day"), [(date(2026, 4, 30), 30), (date(2026, 3, 31), 8)])
async def test_a_debit_that_is_rejected_early_is_repeated_after_its_due_date_and_a_new_notice(
    office, sample, due_on, day
):
    issue(office.folder, sample, 6, "ann", 500, 0, due_on=due_on)
    await write_bank_files(office.folder, office.client)
    await office.book(returned(500, ref="invoice-6"))
    await order(office, 6)
    assert office.order("invoice-6-2").day == date(2026, 4, day)


@pytest.fixture
async def credited(office, sample):
    """Sun's credit of 5 euros is in no bank file, and a restored ledger has its 20 euros again."""
    office.bill("sun", -500)
    without_account = replace(CUSTOMERS["sun"], iban="", mandate=None)
    issue(office.folder, sample, 6, "sun", -500, -500, customer=without_account)
    await write_bank_files(office.folder, office.client)
    return Office(office.town, office.records)


async def test_earnings_that_the_home_has_spent_are_not_refunded(credited):
    credited.bill("sun", 2_000)
    with pytest.raises(BillingError, match="has spent these earnings"):
        await order(credited, 6, is_debit=False)
    assert not list(credited.folder.glob("bank/refund-*"))


async def test_a_debit_for_a_credit_that_was_overpaid_takes_no_earnings_off_the_ledger(credited):
    [outgoing] = (await credited.book(transfer(-800, "Too much"))).lines
    await credited.desk().assign(outgoing.movement_id, [6], book=True)
    await order(credited, 6)
    assert credited.order("invoice-6-2").cents == 300
    assert credited.balance("sun") == 2_000


async def test_the_refund_of_an_overpaid_invoice_takes_no_earnings_off_the_ledger(office, sample):
    office.bill("sun", -100)
    issue(office.folder, sample, 6, "sun", 130, -100, customer=replace(CUSTOMERS["sun"], mandate=None))
    await write_bank_files(office.folder, office.client)
    [incoming] = (await office.book(transfer(200, "Too much"))).lines
    await office.desk().assign(incoming.movement_id, [6], book=True)
    restored = Office(office.town, office.records)
    assert (await order(restored, 6, is_debit=False, anyway=True)).cents == -70
    assert restored.balance("sun") == 2_000
