"""Members join and leave while money, debts, orders and holds are open. No money is lost or stays locked."""

from collections import Counter
from contextlib import suppress

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from chaincode.accounts.debts import BookDebtInvoice, DebtDays, DebtStatement, is_invoiced
from chaincode.accounts.errors import LessOwed
from chaincode.accounts.invariants import faults_of_state
from chaincode.accounts.records import Account
from chaincode.api import AlreadyExists, Forbidden
from chaincode.api.keys import prefix_range
from chaincode.api.records import decode
from chaincode.auction.errors import NoTariff, OtherSide, TooManyOrders
from chaincode.auction.records import Side
from chaincode.escrow.errors import NothingLeft
from chaincode.escrow.hold_nodes import TERM_S
from chaincode.escrow.statements import purse_id
from chaincode.governance.consensus import observer_admitted
from chaincode.governance.messages import AddValidator, BookPayment, RemoveValidator, SetObservers, Status
from chaincode.governance.records import Admission, ObserverOwners
from tests.chaincode.escrow import world as escrow
from tests.chaincode.governance.trading_members import EUR, TradingMembers, bank
from tests.chaincode.governance.world import admin, key, node_id
from tests.support import searches
from wattloom import DAY_S

NAMES = ["east", "hill", "lake", "north", "south", "west"]
FOUNDERS = ["east", "north", "south", "west"]
places = st.integers(0, 59)
"""A place in a list of up to six, modulo its length."""


def pick(items, place):
    return items[place % len(items)]


class Members(RuleBasedStateMachine):
    @initialize()
    def found(self):
        self.ledger = TradingMembers(dict.fromkeys(FOUNDERS, 1))
        self.ledger.agree(SetObservers(admission=Admission.LISTED))
        self.ledger.open_term()
        self.known = list(FOUNDERS)
        self.purses = []
        self.held = []
        self.payments = []
        self.booked_nano = Counter()
        for name in FOUNDERS:
            self.ledger.open_books(name)

    def member(self, place):
        return pick(self.ledger.members(), place)

    @precondition(lambda self: len(self.ledger.members()) < len(NAMES))
    @rule(place=places)
    def admit(self, place, instead_of=None):
        """Admit a newcomer or a former member, with an observer, a seat and a hold node."""
        ledger = self.ledger
        name = pick([name for name in NAMES if name not in ledger.members()], place)
        node = f"{name}-1"
        ledger.add(name)
        ledger.agree(SetObservers(admission=Admission.LISTED, add=[node_id(f"{name}-observer")]))
        owners = ObserverOwners(owners={node_id(f"{name}-observer"): name})
        ledger.submit(admin(name), "governance:name_observers", owners)
        offer = AddValidator(
            organisation=name, node=node, public_key=key(node), node_id=node_id(node), instead_of=instead_of
        )
        ledger.agree(offer)
        ledger.take(node)
        ledger.make_blocks(ledger.height + 3)
        if name not in self.known:
            self.known.append(name)
            ledger.settle_in(name)
            ledger.open_books(name)
        ledger.register_node(name)
        self.follow_members()

    @precondition(lambda self: len(self.ledger.members()) > len(FOUNDERS))
    @rule(place=places, seat_first=st.booleans())
    def remove(self, place, seat_first):
        ledger = self.ledger
        name = self.member(place)
        if seat_first:
            ledger.agree(RemoveValidator(node=f"{name}-1"))
        before = ledger.debts()
        assert ledger.remove(name).status is Status.EXECUTED
        stated = {
            (debt.debtor, debt.creditor): debt.amount_nano for debt in ledger.departure(name).final.debts
        }
        assert ledger.debts() == before
        assert stated == {pair: amount_nano for pair, amount_nano in before.items() if name in pair}
        ledger.make_blocks(ledger.height + 3)
        self.follow_members()

    @precondition(lambda self: len(self.ledger.members()) < len(NAMES))
    @rule(place=places)
    def replace(self, place):
        """Admit a member with the seat of another, whose node follows the ledger until it is removed."""
        leaver = self.member(place)
        self.admit(place, instead_of=f"{leaver}-1")
        assert observer_admitted(self.ledger.committed, node_id(f"{leaver}-1"))
        assert self.ledger.remove(leaver).status is Status.EXECUTED
        self.follow_members()

    def follow_members(self):
        """Open the next term if it is due, as each hold node does. It must have the present members."""
        if self.ledger.term_status().is_next_due:
            self.ledger.open_term()
        assert [node.organisation for node in self.ledger.term().nodes] == self.ledger.members()

    @rule(payer=places, payee=places, cents=st.integers(1, 100))
    def pay(self, payer, payee, cents):
        payer, payee = self.member(payer), pick(self.known, payee)
        if payer == payee:
            return
        try:
            self.ledger.pay(payer, payee, cents * EUR // 100)
        except Forbidden:
            assert payee not in self.ledger.members()
        else:
            assert payee in self.ledger.members()
            self.payments.append((payer, payee, self.ledger.time_s // DAY_S))

    @rule(seller=places, buyer=places, books=places)
    def order(self, seller, buyer, books):
        books = self.member(books)
        with suppress(AlreadyExists):
            self.ledger.price_tomorrow(books)
        for place, side in ((seller, Side.SELL), (buyer, Side.BUY)):
            with suppress(NoTariff, OtherSide, TooManyOrders):
                self.ledger.order(self.member(place), books, side)

    @rule(buyer=places, seller=places)
    def hold(self, buyer, seller):
        term = self.ledger.term()
        paying, receiving = f"purse {len(self.purses)}", f"purse {len(self.purses) + 1}"
        purse = self.ledger.fill_purse(self.member(buyer), paying, term)
        payee = purse_id(self.member(seller), escrow.key(receiving).spki, term=term.number)
        self.purses += [(paying, purse, term), (receiving, payee, term)]
        self.held.append(self.ledger.hold(paying, purse, term, payee))

    @rule(wait_s=st.sampled_from([7_200, DAY_S, 2 * DAY_S, 16 * DAY_S]), is_delivered=st.booleans())
    def wait(self, wait_s, is_delivered):
        """Let time pass. Every held trade can then be paid, whoever has left, until it expires."""
        self.ledger.advance_to(self.ledger.time_s + wait_s)
        if is_delivered:
            for settlement in self.held:
                if self.ledger.time_s <= settlement.held.commitment.expires_at_s:
                    self.ledger.settle(settlement)
            self.held = []
        self.follow_members()

    @precondition(lambda self: self.ledger.debts())
    @rule(place=places)
    def book(self, place):
        debtor, creditor = pick(sorted(self.ledger.debts()), place)
        amount_nano = self.ledger.debts()[debtor, creditor]
        if creditor in self.ledger.members():
            self.ledger.confirm(creditor, debtor, amount_nano)
        else:
            self.ledger.agree(BookPayment(debtor=debtor, creditor=creditor, amount_nano=amount_nano))
        assert (debtor, creditor) not in self.ledger.debts()

    @precondition(lambda self: self.payments)
    @rule(place=places, share=st.sampled_from([1, 2]))
    def book_invoice(self, place, share):
        """Book all or half of a day's lines, twice. The debt falls by what is new, and only once."""
        ledger = self.ledger
        debtor, creditor, day = pick(self.payments, place)
        if creditor not in ledger.members():
            return
        self.wait(DAY_S, is_delivered=False)
        days = DebtDays(debtor=debtor, creditor=creditor, from_day=day, until_day=day + 1)

        def read():
            return ledger.evaluate(bank(creditor), "accounts:read_debt_statement", days, DebtStatement)

        def book(paid_nano):
            paid = BookDebtInvoice(debtor=debtor, from_day=day, until_day=day + 1, paid_nano=paid_nano)
            ledger.submit(bank(creditor), "accounts:book_debt_invoice", paid)

        before = read()
        lines_nano = sum(line.amount_nano for line in before.lines if is_invoiced(line))
        with pytest.raises(LessOwed):
            book(max(lines_nano, 0) + 1)
        paid_nano = lines_nano // share
        if paid_nano <= 0:
            return
        book(paid_nano)
        book(paid_nano)
        new_nano = max(paid_nano - self.booked_nano[days], 0)
        self.booked_nano[days] += new_nano
        assert read().now_nano == before.now_nano - new_nano

    @invariant()
    def money_and_debts_add_up(self):
        assert faults_of_state(self.ledger.committed) == []
        assert sum(account.total_nano for account in self.accounts()) == 200 * EUR * len(self.known)

    @invariant()
    def only_members_nodes_may_connect(self):
        for name in self.known:
            is_member = name in self.ledger.members()
            assert observer_admitted(self.ledger.committed, node_id(f"{name}-1")) == is_member
            if not is_member or name not in FOUNDERS:
                assert observer_admitted(self.ledger.committed, node_id(f"{name}-observer")) == is_member

    def accounts(self):
        stored = self.ledger.committed.scan("accounts", *prefix_range("account"))
        return [decode(value, Account) for _, value in stored]

    def teardown(self):
        """Get all money back, and book all debts. The remaining members' votes must pass for that."""
        self.ledger.advance_to(self.ledger.time_s + TERM_S + 1)
        for key_name, purse, term in self.purses:
            if any(account.party_id == purse for account in self.accounts()):
                with suppress(NothingLeft):
                    self.ledger.reclaim(key_name, purse, term)
        for _ in range(3):  # deadlines that follow from others
            self.ledger.advance_to(self.ledger.time_s + 100 * DAY_S)
        assert [account for account in self.accounts() if account.locked_nano] == []
        while self.ledger.debts():
            self.book(0)
        assert self.ledger.agree(SetObservers(admission=Admission.LISTED)).status is Status.EXECUTED
        assert all(outcome.status == 0 for outcome in self.ledger.timer_outcomes)


TestMembers = Members.TestCase
TestMembers.settings = settings(max_examples=searches.examples(160), stateful_step_count=30)
