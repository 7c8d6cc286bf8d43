"""The bank never collects more than an invoice asks for; bank, ledger and invoices agree to the cent."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from market.billing.invoicing.payment import InvoicePayment, split_payment
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.invoicing.support import EURO, account

EARNED_NANO = 104 * NANO_PER_CENT


def following(last, total_cents, billed_nano, now, **more):
    return split_payment(
        total_cents, billed_nano, now, left_nano=last.left_nano, set_off_cents=last.set_off_cents, **more
    )


def test_a_credit_note_whose_earnings_are_locked_collects_nothing_and_is_paid_out_later():
    """The home has earned 1.04, and owes 0.03 of VAT."""
    first = split_payment(-101, -EARNED_NANO, account(EARNED_NANO, locked_nano=EARNED_NANO))
    assert (first.due_cents, first.ledger_nano, first.credit_cents) == (0, 0, 101)
    later = following(first, 0, 0, account(EARNED_NANO))
    assert (later.due_cents, later.ledger_nano, later.credit_cents) == (-101, -EARNED_NANO, 0)


MONTH = st.tuples(
    st.integers(-3 * EURO, 3 * EURO),  # what the ledger has billed
    st.integers(-200, 200),  # cents of VAT, charges and days off the ledger
    st.integers(-3 * EURO, 3 * EURO),  # what it has billed of the next month by the invoice's day
    st.integers(0, 2 * EURO),  # locked for orders
    st.booleans(),  # whether the home has named a bank
)


@given(st.lists(MONTH, min_size=1, max_size=8), st.integers(0, EURO))
def test_over_all_invoices_the_bank_moves_their_sum_and_the_account_has_its_deposit(months, deposit_nano):
    balance_nano, early_nano, invoiced_cents, moved_cents = deposit_nano, 0, 0, 0
    last = InvoicePayment(due_cents=0, ledger_nano=0, carried_cents=0, left_nano=0)
    for billed_nano, beside_cents, next_nano, locked_nano, has_bank in [*months, (0, 0, 0, 0, True)]:
        balance_nano -= billed_nano - early_nano + next_nano
        early_nano, total_cents = next_nano, billed_nano // NANO_PER_CENT + beside_cents
        now = account(balance_nano, locked_nano=locked_nano)
        last = following(last, total_cents, billed_nano, now, has_bank=has_bank)
        assert last.due_cents <= max(total_cents, 0)
        assert -last.ledger_nano <= now.own_nano
        balance_nano += last.ledger_nano
        invoiced_cents, moved_cents = invoiced_cents + total_cents, moved_cents + last.due_cents
        assert moved_cents - invoiced_cents == last.credit_cents >= 0
    assert balance_nano == deposit_nano
    assert moved_cents == invoiced_cents
    assert last.set_off_cents == 0


@pytest.mark.parametrize(
    ("total_cents", "billed_cents", "left_cents", "unpaid_cents", "ledger_cents"),
    [
        pytest.param(120, 100, 0, 0, 100, id="an ordinary invoice"),
        pytest.param(120, 100, 150, 0, -20, id="kept earnings pay the invoice and its VAT"),
        pytest.param(80, 100, 150, 0, 0, id="a discount takes nothing from the ledger"),
        pytest.param(-100, -100, 0, 30, -30, id="a credit note undoes what is unpaid"),
        pytest.param(-100, -100, 50, 500, -100, id="and no more than it credits"),
    ],
)
def test_the_ledgers_part_of_a_payment_without_a_bank_account(
    total_cents, billed_cents, left_cents, unpaid_cents, ledger_cents
):
    payment = split_payment(
        total_cents,
        billed_cents * NANO_PER_CENT,
        None,
        left_nano=left_cents * NANO_PER_CENT,
        unpaid_nano=unpaid_cents * NANO_PER_CENT,
        has_bank=False,
    )
    assert payment.ledger_nano == ledger_cents * NANO_PER_CENT


@pytest.mark.parametrize(
    ("billed_cents", "left_cents", "balance_cents", "locked_cents", "due_cents"),
    [
        pytest.param(-100, 0, 100, 60, -40, id="locked earnings are not paid out"),
        pytest.param(100, 0, -500, 0, 100, id="other debts are not collected"),
        pytest.param(100, 80, -50, 0, 50, id="kept earnings count as far as they are there"),
    ],
)
def test_the_bank_and_the_ledger_move_what_the_account_allows(
    billed_cents, left_cents, balance_cents, locked_cents, due_cents
):
    now = account(balance_cents * NANO_PER_CENT, locked_nano=locked_cents * NANO_PER_CENT)
    payment = split_payment(
        billed_cents, billed_cents * NANO_PER_CENT, now, left_nano=left_cents * NANO_PER_CENT
    )
    assert payment.due_cents == due_cents
    assert payment.ledger_nano == due_cents * NANO_PER_CENT
