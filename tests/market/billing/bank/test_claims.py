"""What is open, collected, paid out or set off of a single document, in cents that are worked by hand."""

import pytest

from market.billing.bank.account import unbacked_cents
from market.billing.bank.journal import Movement, MovementSource, Received, WriteOff
from market.billing.bank.matching import share_out
from market.billing.bank.posting import Debt, LedgerTally
from market.billing.bank.set_off import set_off
from market.billing.bank.successors import note_successors
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.bank.claims import ANN, DAY, book_by_hand, claim_of


def test_a_debit_counts_as_being_collected_only_for_what_is_still_unpaid():
    assert claim_of(100, ordered_cents=100, moved_cents=30).collecting_cents == 70


def test_a_credit_is_no_part_of_what_a_later_document_asks_for():
    claims = [claim_of(100, ordered_cents=60), claim_of(-30, number=2, head={"corrects": 1})]
    claims.append(claim_of(0, number=3, head={"corrects": 1, "balance": {"remainder": {"number": 1}}}))
    note_successors([claims])
    assert [(claim.item().pay_with, claim.rest_cents) for claim in claims] == [(3, 0), (None, 0), (None, 40)]


@pytest.mark.parametrize(
    ("ordered_cents", "by_hand_cents", "paying_out_cents"),
    [(-100, -40, -60), (-100, -150, 0), (-50, -10, -50)],
)
def test_a_payout_in_a_bank_file_counts_only_for_what_the_clerk_has_not_booked(
    ordered_cents, by_hand_cents, paying_out_cents
):
    claim = claim_of(-100, ordered_cents=ordered_cents)
    book_by_hand(claim, by_hand_cents)
    assert claim.paying_out_cents == paying_out_cents


def test_a_smaller_payment_on_the_ledger_does_not_reduce_what_the_bank_has_shown():
    claim = claim_of(100, moved_cents=100)
    claim.vouch(Received(number=1, cents=60), DAY)
    assert claim.paid_cents == 100


@pytest.mark.parametrize(("cents", "paid_cents"), [(20, 50), (80, 80), (-20, 30)])
def test_only_an_incoming_payment_replaces_one_that_the_ledger_has_recorded(cents, paid_cents):
    claim = claim_of(100, vouched_cents=50)
    book_by_hand(claim, cents)
    assert claim.paid_cents == paid_cents


def test_the_item_of_a_quarter_has_its_last_month_and_its_amount_includes_kept_earnings():
    item = claim_of(-100, carried_cents=-50, head={"first": "2026-10-01", "last": "2026-12-31"}).item()
    assert (item.month, item.last_month, item.amount_cents) == ("2026-10", "2026-12", -150)
    assert claim_of(100).item().last_month is None


def test_a_payout_by_hand_beyond_the_credit_is_not_backed():
    claim = claim_of(-100)
    book_by_hand(claim, -150)
    assert unbacked_cents([claim]) == 50


@pytest.mark.parametrize(
    ("debt_cents", "fixed_debt_cents", "credit_cents", "fixed_credit_cents", "set_off_cents"),
    [(100, 30, 100, 80, 30), (20, 80, 100, 80, 20), (100, 80, 100, 30, 30), (100, 80, 20, 80, 20)],
)
def test_a_fixed_set_off_holds_as_far_as_its_debt_and_its_credit_still_exist(
    debt_cents, fixed_debt_cents, credit_cents, fixed_credit_cents, set_off_cents
):
    fixed = {"fixed_set_offs": {"1": fixed_debt_cents, "2": -fixed_credit_cents}}
    debt = claim_of(debt_cents)
    credit = claim_of(-credit_cents, number=2, head={"balance": fixed})
    set_off([[debt], [credit]], across_until=0)
    assert debt.set_off_cents == set_off_cents
    assert credit.set_off_cents == -set_off_cents


@pytest.mark.parametrize(("carried_cents", "from_kept_cents"), [(50, 20), (-50, 70)])
def test_a_credit_notes_kept_70_cents_pay_its_invoice_as_far_as_no_other_document_has_used_them(
    carried_cents, from_kept_cents
):
    invoice = claim_of(100)
    note = claim_of(0, number=2, carried_cents=-70, head={"corrects": 1})
    set_off([[invoice, note]], across_until=None, carried=[(ANN, carried_cents)])
    assert invoice.from_kept_cents == from_kept_cents


@pytest.mark.parametrize(
    ("waived_cents", "paid_cents", "cents"), [(40, 30, 40), (100, 30, 70), (100, 130, 0)]
)
def test_a_write_off_covers_no_more_than_the_clerk_has_entered_and_than_is_open(
    waived_cents, paid_cents, cents
):
    write_off = WriteOff(number=1, cents=waived_cents, note="gone")
    claim = claim_of(100, moved_cents=paid_cents, waived=[(DAY, write_off)])
    set_off([[claim]], across_until=None)
    assert claim.written_off_cents == cents


@pytest.mark.parametrize(("cents", "shares"), [(100, {1: 100}), (400, {1: 300, 2: 100})])
def test_a_payment_for_two_invoices_fills_the_first_one_first(cents, shares):
    movement = Movement(source=MovementSource.STATEMENT, day=DAY, cents=cents)
    assert share_out(movement, [claim_of(300), claim_of(300, number=2)]).shares == shares


@pytest.mark.parametrize(("credit_cents", "set_off_cents"), [(-70, [50, 20, -70]), (-500, [50, 50, -100])])
def test_a_credit_pays_the_oldest_debts_as_far_as_it_reaches(credit_cents, set_off_cents):
    claims = [claim_of(50), claim_of(50, number=2), claim_of(credit_cents, number=3)]
    set_off([[claim] for claim in claims], across_until=None)
    assert [claim.set_off_cents for claim in claims] == set_off_cents


def test_money_that_is_paid_out_for_an_invoice_with_earnings_posts_nothing_to_the_ledger():
    paid = claim_of(10, ledger_cents=10, moved_cents=10)
    with_earnings = claim_of(100, number=2, ledger_cents=-80, moved_cents=-20)
    assert Debt(ANN, "invoices-1-2", [paid, with_earnings], LedgerTally()).wanted_nano == 10 * NANO_PER_CENT
