"""A member leaves: its last day, its observers, its debts, and the terms of the hold nodes."""

import pytest

from chaincode.accounts.debts import BookDebtInvoice
from chaincode.accounts.errors import LessOwed
from chaincode.accounts.invariants import faults_of_state
from chaincode.accounts.records import Debt
from chaincode.api import Forbidden, Int64Array, InvalidArgument, NotFound
from chaincode.auction.guests import Guests
from chaincode.auction.records import Side
from chaincode.escrow.errors import NotAPurse, TermOver, TermTooEarly
from chaincode.escrow.purses import MemberPurses
from chaincode.escrow.statements import purse_id
from chaincode.governance.consensus import observer_admitted
from chaincode.governance.errors import TooManyObservers
from chaincode.governance.later_actions import PLACEHOLDER
from chaincode.governance.messages import (
    AddValidator,
    BookPayment,
    KnownAction,
    ProposalNumber,
    ProposedAction,
    SetIssuingLimit,
    SetObservers,
    Status,
)
from chaincode.governance.records import Admission, ObserverOwners
from chaincode.metering.records import OpenPeriod
from chaincode.registry.records import LastDay, OrganisationId
from chaincode.testing import caller
from tests.chaincode.escrow import world as escrow
from tests.chaincode.governance.trading_members import AUDITOR, EUR, TradingMembers, utility
from tests.chaincode.governance.world import admin, key, node_id
from wattloom import DAY_S


@pytest.fixture
def ledger():
    return TradingMembers({"north": 2, "south": 2, "hill": 1})


def open_day(ledger, name, start_s):
    period = OpenPeriod(
        slot_start_s=start_s,
        slot_s=3_600,
        slots=24,
        wait_s=3_600,
        correct_s=DAY_S,
        shortfall_nano_per_wh=Int64Array([300_000]),
        surplus_nano_per_wh=Int64Array([100_000]),
    )
    ledger.submit(utility(name), "metering:open_period", period)


@pytest.mark.parametrize("zone_hours", [-11, 0, 1, 12])
def test_a_member_opens_its_last_day_and_no_later_one_until_it_decides_to_stay(ledger, zone_hours):
    last_day = ledger.time_s // DAY_S + 3
    start_s = last_day * DAY_S - zone_hours * 3_600
    ledger.submit(admin("hill"), "governance:name_last_day", LastDay(day=last_day))
    assert ledger.departure("hill").last_day == last_day
    open_day(ledger, "hill", start_s)
    with pytest.raises(Forbidden):
        open_day(ledger, "hill", start_s + DAY_S)
    open_day(ledger, "north", start_s + DAY_S)

    ledger.submit(admin("hill"), "governance:name_last_day", LastDay(day=None))
    open_day(ledger, "hill", start_s + DAY_S)


def test_a_member_that_comes_back_has_its_debts_and_no_last_day(ledger):
    ledger.pay("north", "hill", 4 * EUR)
    ledger.submit(admin("hill"), "governance:name_last_day", LastDay(day=1))
    ledger.remove("hill")
    ledger.add("hill")
    found = ledger.departure("hill")
    assert (found.is_member, found.last_day, found.final) == (True, None, None)
    ledger.pay("north", "hill", EUR)
    assert ledger.debts() == {("north", "hill"): 5 * EUR}


def name_nodes(ledger, member, **owners):
    stated = ObserverOwners(owners={node_id(node): owner for node, owner in owners.items()})
    ledger.submit(admin(member), "governance:name_observers", stated)


@pytest.mark.parametrize(("successor", "is_kept"), [("guest", True), ("south", False)])
def test_a_node_whose_seat_passes_to_another_member_follows_until_its_member_is_removed(successor, is_kept):
    ledger = TradingMembers({"north": 1, "south": 1, "east": 1, "west": 1, "hill": 1})
    ledger.agree(SetObservers(admission=Admission.LISTED))
    ledger.add("guest")
    node = f"{successor}-2"
    ledger.agree(
        AddValidator(
            organisation=successor,
            node=node,
            public_key=key(node),
            node_id=node_id(node),
            instead_of="south-1",
        )
    )
    ledger.take(node)
    assert observer_admitted(ledger.committed, node_id("south-1")) is is_kept

    assert node_id("south-1") not in ledger.departure("west").observers
    ledger.remove("south" if is_kept else "west")
    assert not observer_admitted(ledger.committed, node_id("south-1"))


def test_a_removal_ends_every_observer_that_no_remaining_member_is_known_to_own(ledger):
    nodes = ["hill-1", "north-1", "of_hill", "of_south", "unknown", "claimed_by_hill"]
    ledger.agree(SetObservers(admission=Admission.LISTED, add=[node_id(node) for node in nodes]))
    name_nodes(ledger, "north", of_hill="hill")
    name_nodes(ledger, "north", of_south="south")
    name_nodes(ledger, "hill", claimed_by_hill="north")
    ending = {node_id(node) for node in ("hill-1", "of_hill", "unknown", "claimed_by_hill")}
    assert set(ledger.departure("hill").observers) == ending

    ledger.remove("hill")
    admitted = [node for node in nodes if observer_admitted(ledger.committed, node_id(node))]
    assert admitted == ["north-1", "of_south"]
    assert ledger.evaluate(AUDITOR, "governance:read_parameters", None, dict)["observers"]["listed"] == 2


def test_a_member_names_at_most_a_thousand_nodes(ledger):
    name_nodes(ledger, "north", **{f"node{number}": "north" for number in range(1_000)})
    with pytest.raises(TooManyObservers):
        name_nodes(ledger, "north", one_more="north")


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


def test_a_debtor_with_a_majority_of_its_own_cannot_book_its_payment_alone():
    ledger = TradingMembers({"north": 5, "south": 1, "hill": 1})
    ledger.pay("north", "hill", 40 * EUR)
    ledger.remove("hill")
    number = ledger.propose("north", BookPayment(debtor="north", creditor="hill", amount_nano=40 * EUR))
    assert ledger.vote("north", number).status is Status.OPEN
    assert ledger.debts() == {("north", "hill"): 40 * EUR}
    assert ledger.vote("south", number).status is Status.EXECUTED
    assert ledger.debts() == {}


def test_guests_are_the_other_members_whose_homes_order_in_a_members_books(ledger):
    def guests(name):
        asked = OrganisationId(organisation=name)
        return ledger.evaluate(AUDITOR, "auction:list_guests", asked, Guests).organisations

    ledger.open_books("hill")
    ledger.order("hill", "hill", Side.SELL)
    ledger.order("north", "hill", Side.BUY)
    assert (guests("hill"), guests("north")) == (["north"], [])
    ledger.advance_to(ledger.time_s + 3 * DAY_S)
    assert guests("hill") == []


def test_each_change_of_members_opens_one_early_term_and_shortens_none(ledger):
    first = ledger.open_term()
    ledger.advance_to(ledger.time_s + DAY_S)
    ledger.add("lake")
    with pytest.raises(TermTooEarly):
        ledger.open_term()
    ledger.register_node("lake")
    assert ledger.term_status().is_next_due
    second = ledger.open_term()
    ledger.remove("hill")
    third = ledger.open_term()
    assert [node.organisation for node in second.nodes] == ["hill", "lake", "north", "south"]
    assert [node.organisation for node in third.nodes] == ["lake", "north", "south"]
    assert ledger.term_status().running == [first, second, third]
    with pytest.raises(TermTooEarly):
        ledger.open_term()


def test_a_founder_whose_node_is_late_opens_no_early_term():
    ledger = TradingMembers({"north": 1, "south": 1, "east": 1, "west": 1})
    ledger.committed.apply({"escrow": {"hold_node/west": None}})
    assert len(ledger.open_term().nodes) == 3
    ledger.register_node("west")
    with pytest.raises(TermTooEarly):
        ledger.open_term()


def test_a_trade_that_was_held_before_a_removal_is_paid_in_both_directions(ledger):
    term = ledger.open_term()
    ours, theirs = ledger.fill_purse("north", "a", term), ledger.fill_purse("hill", "b", term)
    settlements = [ledger.hold("a", ours, term, theirs), ledger.hold("b", theirs, term, "south.ann")]
    ledger.advance_to(ledger.time_s + 60)
    ledger.remove("hill")
    ledger.advance_to(ledger.time_s + 7_200)
    for settlement in settlements:
        ledger.settle(settlement)
    assert ledger.debts() == {("north", "hill"): EUR // 5, ("hill", "south"): EUR // 5}
    assert ledger.departure("hill").final.debts == []
    in_purses = ledger.evaluate(
        AUDITOR, "escrow:read_member_purses", OrganisationId(organisation="hill"), MemberPurses
    )
    assert in_purses.total_nano == EUR


@pytest.mark.parametrize("payee", ["hill.ann", purse_id("hill", escrow.key("b").spki, term=2)])
def test_a_later_term_pays_nothing_to_a_former_member(ledger, payee):
    ledger.open_term()
    ledger.remove("hill")
    term = ledger.open_term()
    settlement = ledger.hold("a", ledger.fill_purse("north", "a", term), term, payee)
    ledger.advance_to(ledger.time_s + 7_200)
    with pytest.raises(NotFound):
        ledger.settle(settlement)


def test_purses_come_back_after_their_own_term_and_only_within_a_former_member(ledger):
    term = ledger.open_term()
    ours, theirs = ledger.fill_purse("north", "a", term), ledger.fill_purse("hill", "b", term)
    ledger.remove("hill")
    ledger.open_term()
    with pytest.raises(TermOver):
        ledger.reclaim("a", ours, term)
    ledger.advance_to(term.ends_at_s + 1)
    with pytest.raises(Forbidden):
        ledger.reclaim("a", ours, term, into="hill")
    with pytest.raises(Forbidden):
        ledger.reclaim("b", theirs, term, into="north")
    ledger.reclaim("a", ours, term)
    ledger.reclaim("b", theirs, term)
    assert ledger.debts() == {}


def test_a_former_member_cannot_sign_purses_that_nobody_has_paid_for():
    world = escrow.World()
    opening = world.sign_unpaid("a")
    final = b'{"debts":[],"organisation":"north","removed_at_s":%d}' % world.time_s
    world.committed.apply({"accounts": {"final/north": final}})
    world.advance_to(world.term.ends_at_s + 1)
    with pytest.raises(NotAPurse):
        world.submit(escrow.ANN, "escrow:reclaim", escrow.reclaiming("a", world.time_s + 60, opening=opening))


def test_the_last_release_can_read_a_proposal_that_books_a_payment():
    ledger = TradingMembers({"north": 5, "south": 1, "hill": 1})
    ledger.pay("north", "hill", 40 * EUR)
    ledger.remove("hill")
    payment = BookPayment(debtor="north", creditor="hill", amount_nano=40 * EUR)
    number = ProposalNumber(number=ledger.propose("north", payment))
    known = ledger.evaluate(admin("south"), "governance:read_action", number, KnownAction)
    assert known.action == PLACEHOLDER
    assert known.text.startswith("book_payment of 40000000000 nano from north to hill")
    assert (
        ledger.evaluate(admin("south"), "governance:read_any_action", number, ProposedAction).action
        == payment
    )
