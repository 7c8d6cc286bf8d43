"""What an invoice run may take from a home's ledger account, and which earlier documents it builds on."""

from datetime import date
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from chaincode.api.records import encode
from market.billing.invoicing import documents, issuer
from market.billing.invoicing.issuer import Issuer
from market.billing.invoicing.months import Month
from market.billing.invoicing.payment import InvoicePayment
from market.billing.invoicing.whole_credits import CreditRule
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.hamlet import CUSTOMERS, TODAY
from tests.market.billing.invoicing.support import EURO, account
from tests.market.billing.metered_day import EVENING, NOON, billed_day
from tests.market.billing.samples import write_tariff

MARCH, DAY = date(2026, 3, 1), date(2026, 3, 2)
HOME = "t.h0"
ONE_DAY = replace(CUSTOMERS, homes={"h0": replace(CUSTOMERS.homes["ann"], since=DAY, until=DAY)})


@pytest.fixture
def run(tmp_path):
    """Return a function that invoices a home's only day. A kWh costs 30 cents, and earns 8."""
    tariff = read_tariff(write_tariff(tmp_path))

    def run(noon_wh, evening_wh=0, *, balance_nano=0, issued=(), **options):
        accounts = {HOME: account(balance_nano)}
        made = Issuer(ONE_DAY, issued=issued, accounts=accounts, today=date(2026, 4, 4), **options)
        made.add(Month(MARCH, tariff, billed_day(tariff, {NOON: (noon_wh,), EVENING: (evening_wh,)})))
        made.finish_corrections()
        return made

    return run


@pytest.mark.parametrize(("after_number", "number"), [(0, 4), (7, 8)])
def test_a_new_document_follows_both_the_stored_numbers_and_those_that_a_restore_has_lost(
    run, after_number, number
):
    stored = replace(run(1_000).new[0].issued, number=3)
    assert run(2_000, issued=[stored], after_number=after_number).new[0].issued.number == number


def test_a_payout_leaves_the_homes_deposit_for_the_later_months_of_the_run(run):
    made = run(-10_000, balance_nano=5 * EURO)
    assert made._accounts[HOME].own_nano == 5 * EURO - 80 * NANO_PER_CENT


@pytest.mark.parametrize(
    ("noon_wh", "balance_cents", "left_cents"),
    [
        pytest.param(-10_000, -895, 0, id="the debt belongs to an unpaid invoice"),
        pytest.param(-10_000, -1_095, 5, id="the home has spent the earnings"),
        pytest.param(-20_000, -815, 85, id="a payout waits for the unpaid invoice"),
    ],
)
def test_a_last_invoice_takes_the_earnings_that_pay_its_charges_from_an_account_in_debt(
    run, noon_wh, balance_cents, left_cents
):
    balance_nano = balance_cents * NANO_PER_CENT
    accounts = {HOME: account(balance_nano)}
    rule = CreditRule(can_spend=True, sets_off=True, accounts=accounts, awaited_nano=lambda *_: 9 * EURO)
    made = run(noon_wh, 2_500, balance_nano=balance_nano, credit_rule=rule)
    assert made.new[0].issued.payment.left_nano == left_cents * NANO_PER_CENT


def test_earnings_that_have_paid_a_former_homes_charges_are_taken_out_once_they_are_all_there(run):
    last = run(-10_000, 2_500, balance_nano=-EURO).new[0].issued
    assert last.payment.set_off_cents == 5
    assert not run(-10_000, 2_500, balance_nano=3 * NANO_PER_CENT, issued=[last]).new

    [rest] = (each.issued for each in run(-10_000, 2_500, balance_nano=EURO, issued=[last]).new)

    assert rest.payment == InvoicePayment(
        due_cents=0, ledger_nano=-5 * NANO_PER_CENT, carried_cents=0, left_nano=0
    )
    assert not run(-10_000, 2_500, balance_nano=EURO, issued=[last, rest]).new


def test_a_credit_note_undoes_an_unpaid_invoice_although_the_home_has_no_money_of_its_own(run):
    first = run(10_000).new[0].issued
    made = run(0, balance_nano=-9 * EURO, issued=[first], unpaid_nano=lambda *_: 3 * EURO)
    assert made.new[0].issued.payment.ledger_nano == -3 * EURO


@pytest.mark.parametrize(
    ("unpaid_cents", "open_cents", "held_cents", "undone_cents"),
    [
        pytest.param(30, -20, 0, 50, id="the ledger is about to give money back"),
        pytest.param(30, 20, 0, 30, id="the ledger is about to charge"),
        pytest.param(500, 0, 40, 60, id="earnings rest on an estimate"),
        pytest.param(30, 0, 40, 30, id="less is unpaid than the other earnings"),
    ],
)
def test_a_credit_of_100_cents_for_a_home_that_has_left_in_debt(
    unpaid_cents, open_cents, held_cents, undone_cents
):
    made = Issuer(
        ONE_DAY,
        issued=(),
        accounts={HOME: account(-4 * EURO)},
        today=TODAY,
        unpaid_nano=lambda *_: unpaid_cents * NANO_PER_CENT,
    )
    payment = made._payment(
        "h0",
        HOME,
        -100,
        -EURO,
        open_nano=open_cents * NANO_PER_CENT,
        before=SimpleNamespace(latest=SimpleNamespace(number=1)),
        held_nano=held_cents * NANO_PER_CENT,
    )
    assert payment.ledger_nano == -undone_cents * NANO_PER_CENT


@pytest.mark.parametrize(
    ("estimated_nano", "measured_nano", "earnings_nano"),
    [([-50, 20], -100, 50), ([-50], 30, 20), ([-50], 80, 0)],
)
def test_estimated_earnings_are_those_of_estimated_days_up_to_the_months_net_earnings(
    estimated_nano, measured_nano, earnings_nano
):
    days = [SimpleNamespace(estimated=True, ledger_nano=nano) for nano in estimated_nano]
    days.append(SimpleNamespace(estimated=False, ledger_nano=measured_nano))
    totals = SimpleNamespace(ledger_nano=sum(day.ledger_nano for day in days))
    assert issuer._estimated_earnings_nano(SimpleNamespace(days=days, reconciliation=totals)) == earnings_nano


@pytest.mark.parametrize(("kept_cents", "is_whole"), [(1, True), (2, False)])
def test_a_kept_refund_is_paid_whole_if_the_account_lacks_at_most_a_cent(run, kept_cents, is_whole):
    draft = run(1_000).new[0].issued
    draft = replace(draft, utility=replace(draft.utility, carry_below_cents=0))
    payment = InvoicePayment(
        due_cents=0, ledger_nano=0, carried_cents=0, left_nano=kept_cents * NANO_PER_CENT
    )
    rule = CreditRule(can_spend=True, sets_off=False, accounts={HOME: account(0)}, awaited_nano=lambda *_: 0)
    assert (
        rule.is_whole(draft, [], sent=[replace(draft, payment=payment)], unstored=[], open_nano=0) is is_whole
    )


@pytest.mark.parametrize("numbers", [(1, 2), (2, 1)])
def test_a_homes_latest_old_invoice_is_found_in_whichever_order_the_files_are_listed(
    run, tmp_path, monkeypatch, numbers
):
    issued = run(1_000).new[0].issued
    files = [tmp_path / f"{number}.json" for number in numbers]
    for number, file in zip(numbers, files, strict=True):
        file.write_bytes(encode(replace(issued, number=number)))
    monkeypatch.setattr(documents, "_files_since", lambda *_: files)
    assert [each.number for each in documents.read_issued(tmp_path / "invoices", since=date(2027, 1, 1))] == [
        2
    ]
