"""The debts of a member that has left."""

import pytest

from chaincode.accounts.debts import BookDebtInvoice
from chaincode.accounts.errors import LessOwed
from chaincode.accounts.invariants import faults_of_state
from chaincode.accounts.records import Debt
from chaincode.api import Forbidden, InvalidArgument
from chaincode.governance.messages import BookPayment, SetIssuingLimit, Status
from chaincode.testing import caller
from tests.chaincode.governance.trading_members import EUR, TradingMembers
from wattloom import DAY_S


@pytest.fixture
def ledger():
    return TradingMembers({"north": 2, "south": 2, "hill": 1})


def test_the_final_statement_has_the_debts_in_both_directions_and_forgives_none(ledger):
    ledger.pay("north", "hill", 40 * EUR)
    ledger.pay("hill", "south", 7 * EUR)
    ledger.pay("north", "south", EUR)
    before = ledger.debts()
    ledger.remove("hill")
    assert ledger.debts() == before
    assert ledger.departure("hill").final.debts == [
        Debt(debtor="north", creditor="hill", amount_nano=40 * EUR),
        Debt(debtor="hill", creditor="south", amount_nano=7 * EUR),
    ]
    with pytest.raises(Forbidden):
        ledger.pay("north", "hill", EUR)


def test_the_creditor_books_a_former_members_payment_and_the_members_book_a_payment_to_it(ledger):
    ledger.pay("north", "hill", 40 * EUR)
    ledger.pay("hill", "south", 7 * EUR)
    ledger.agree(SetIssuingLimit(organisation="hill", limit_nano=0))
    payment = BookPayment(debtor="north", creditor="hill", amount_nano=40 * EUR)
    ledger.proposal_refused(payment, InvalidArgument)
    ledger.remove("hill")

    ledger.confirm("south", "hill", 7 * EUR)
    ledger.proposal_refused(BookPayment(debtor="north", creditor="hill", amount_nano=40 * EUR + 1), LessOwed)
    ledger.proposal_refused(BookPayment(debtor="south", creditor="hill", amount_nano=1), LessOwed)
    twice = ledger.propose("north", payment)
    assert ledger.agree(payment).status is Status.EXECUTED
    ledger.vote("north", twice)
    assert ledger.vote("south", twice).status is Status.FAILED
    assert ledger.debts() == {}
    assert len(ledger.departure("hill").final.debts) == 2
    assert faults_of_state(ledger.committed) == []


def test_the_invoice_to_a_former_member_is_booked_like_any_other(ledger):
    first_day = ledger.time_s // DAY_S
    ledger.pay("hill", "south", 7 * EUR)
    ledger.remove("hill")
    ledger.advance_to(ledger.time_s + DAY_S)
    paid = BookDebtInvoice(
        debtor="hill", from_day=first_day, until_day=ledger.time_s // DAY_S, paid_nano=7 * EUR
    )
    ledger.submit(caller("south.bank", "settlement-agent"), "accounts:book_debt_invoice", paid)
    assert ledger.debts() == {}
    assert faults_of_state(ledger.committed) == []
