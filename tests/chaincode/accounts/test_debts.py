"""A statement between organisations adds up to their debt, and nobody gains by booking it wrongly."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.accounts.debts import BookDebtInvoice, BookDebtStatement, DebtDays, DebtStatement
from chaincode.accounts.errors import LessOwed
from chaincode.accounts.records import Amount, DebtPaid, Party, Transfer
from chaincode.api import AlreadyExists, ChaincodeError, Forbidden, InvalidArgument
from chaincode.installed import CONTRACTS
from chaincode.testing import MemoryLedger, caller
from wattloom import DAY_S

BANKS = {name: caller(f"{name}.bank", "settlement-agent") for name in ("east", "north", "west")}
HOMES = {name: caller(f"{name}.ann", "home") for name in BANKS}


class Members(MemoryLedger):
    def __init__(self, rules_version=3):
        super().__init__([CONTRACTS["accounts"]], rules_version=rules_version)
        self.first = self.time_s // DAY_S
        for name, home in HOMES.items():
            self.let_issue(name)
            self.submit(home, "accounts:open", Party(party_id=home.party_id))
            self.submit(BANKS[name], "accounts:mint", Amount(party_id=home.party_id, amount_nano=10**6))

    def pay(self, payer, payee, nano):
        self.submit(HOMES[payer], "accounts:transfer", Transfer(payee=f"{payee}.ann", amount_nano=nano))

    def next_day(self):
        self.advance_to((self.time_s // DAY_S + 1) * DAY_S)

    def read(self, day, debtor="east", creditor="north"):
        days = DebtDays(
            debtor=debtor, creditor=creditor, from_day=self.first + day, until_day=self.first + day + 1
        )
        return self.evaluate(BANKS[creditor], "accounts:read_debt_statement", days, DebtStatement)

    def book(self, day, nano, debtor="east", by=BANKS["north"]):
        paid = BookDebtStatement(debtor=debtor, until_day=self.first + day + 1, amount_nano=nano)
        self.submit(by, "accounts:book_debt_statement", paid)


@pytest.fixture
def members():
    """East has come to owe north 100 on day 0, which is over."""
    members = Members()
    members.pay("east", "north", 130)
    members.pay("north", "east", 30)
    members.next_day()
    return members


def test_only_the_creditor_may_book_a_payment_for_a_past_day_and_at_most_the_amount_due(members):
    for error, wrong in (
        (LessOwed, {"nano": 101}),
        (LessOwed, {"debtor": "north", "by": BANKS["east"]}),
        (LessOwed, {"by": BANKS["west"]}),
        (InvalidArgument, {"by": BANKS["east"]}),
        (InvalidArgument, {"day": 1}),
        (Forbidden, {"by": HOMES["north"]}),
    ):
        with pytest.raises(error):
            members.book(**{"day": 0, "nano": 100} | wrong)
    assert [each.amount_nano for each in members.read(0).lines] == [130, -30]
    assert members.read(0).now_nano == 100


def test_the_debtor_is_told_that_it_is_owed_nothing(members):
    with pytest.raises(LessOwed) as booking:
        members.book(0, 1, debtor="north", by=BANKS["east"])
    assert booking.value.details["owed_nano"] == 0
    with pytest.raises(LessOwed) as confirmation:
        members.submit(BANKS["east"], "accounts:confirm_debt_paid", DebtPaid(debtor="north", amount_nano=1))
    assert confirmation.value.details["owed_nano"] == 0


def test_a_statement_is_booked_once_and_its_unpaid_remainder_is_carried_to_the_next(members):
    members.book(0, 60)
    with pytest.raises(AlreadyExists):
        members.book(0, 40)
    assert (members.read(0).due_nano, members.read(0).booking.amount_nano) == (0, 60)
    assert (members.read(1).opening_nano, members.read(1).due_nano) == (100, 40)


def test_a_later_statement_includes_an_unpaid_one_whichever_is_booked_first(members):
    members.pay("east", "north", 50)
    members.next_day()
    members.book(0, 100)
    assert members.read(1).due_nano == 50
    members.pay("east", "north", 7)
    members.next_day()
    members.book(2, 57)
    with pytest.raises(AlreadyExists):
        members.book(1, 50)
    assert members.read(1).now_nano == 0


def test_a_payment_can_be_booked_after_later_trades_have_reversed_the_debt(members):
    members.pay("north", "east", 500)
    members.book(0, 100)
    assert members.read(1, debtor="north", creditor="east").due_nano == 500


def test_a_payment_that_was_confirmed_without_a_statement_is_not_due_again(members):
    members.submit(BANKS["north"], "accounts:confirm_debt_paid", DebtPaid(debtor="east", amount_nano=100))
    members.pay("east", "north", 500)
    with pytest.raises(LessOwed):
        members.book(0, 100)
    assert [members.read(day).due_nano for day in (-1, 0, 1)] == [0, 0, 500]


def test_a_debt_from_rules_2_becomes_an_opening_balance_that_is_marked_as_carried_over():
    old, members = Members(rules_version=2), Members()
    old.pay("east", "north", 70)
    assert not any(key.startswith("debt_") for key in old.committed.values["accounts"])
    members.committed = old.committed
    members.pay("east", "north", 5)
    assert (members.read(0).opening_nano, members.read(0).is_carried_over) == (70, True)
    assert (members.read(1).opening_nano, members.read(1).is_carried_over) == (75, False)


PAIRS = st.permutations(list(BANKS))


@settings(max_examples=15, deadline=None)
@given(st.lists(st.tuples(PAIRS, st.integers(1, 99), st.integers(0, 2), st.booleans()), max_size=12))
def test_daily_statements_add_up_to_the_debt_and_are_mirrored_for_the_other_organisation(steps):
    members, owed, closed = Members(), 0, []
    for (payer, payee, _), nano, back, ends_day in steps:
        sign = {("east", "north"): 1, ("north", "east"): -1}.get((payer, payee), 0)
        members.pay(payer, payee, nano)
        owed += sign * nano
        try:
            members.book(len(closed) - back, nano // 2 + 1, debtor=payer, by=BANKS[payee])
            owed -= sign * (nano // 2 + 1)
        except ChaincodeError:
            pass
        if ends_day:
            members.next_day()
            closed.append(owed)
    for day, (before, after) in enumerate(zip([0, *closed], [*closed, owed], strict=True)):
        found, mirrored = members.read(day), members.read(day, debtor="north", creditor="east")
        assert (found.opening_nano, found.closing_nano, found.now_nano) == (before, after, owed)
        assert sum(each.amount_nano for each in found.lines) == after - before
        assert (mirrored.closing_nano, mirrored.due_nano) == (-after, -found.due_nano)


def test_an_invoice_is_booked_by_its_total_and_at_most_with_the_new_lines_of_its_days():
    members = Members(rules_version=10)
    members.pay("north", "east", 500)
    members.next_day()
    members.pay("east", "north", 100)

    def book(nano, by="north", debtor="east", day=1):
        days = {"from_day": members.first + day, "until_day": members.first + day + 1}
        paid = BookDebtInvoice(debtor=debtor, paid_nano=nano, **days)
        members.submit(BANKS[by], "accounts:book_debt_invoice", paid)
        return members.read(1).now_nano

    with pytest.raises(InvalidArgument):
        book(100)
    members.next_day()
    for wrong in ({"nano": 101}, {"nano": 1, "by": "east", "debtor": "north"}, {"nano": 1, "by": "west"}):
        with pytest.raises(LessOwed) as refusal:
            book(**wrong)
        assert refusal.value.details["owed_nano"] == (100 if wrong == {"nano": 101} else 0)
    assert [book(nano) for nano in (40, 40, 10, 100, 100)] == [-440, -440, -440, -500, -500]
    members.next_day()
    with pytest.raises(LessOwed):  # those payments are no new lines of the other side
        book(1, by="east", debtor="north", day=2)
    assert book(500, by="east", debtor="north", day=0) == 0
