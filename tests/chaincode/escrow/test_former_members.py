"""Terms, holds and purses while members join and leave."""

import pytest

from chaincode.api import Forbidden, NotFound
from chaincode.escrow.errors import NotAPurse, TermOver, TermTooEarly
from chaincode.escrow.purses import MemberPurses
from chaincode.escrow.statements import purse_id
from chaincode.registry.records import OrganisationId
from tests.chaincode.escrow import world as escrow
from tests.chaincode.governance.trading_members import AUDITOR, EUR, TradingMembers
from wattloom import DAY_S


@pytest.fixture
def ledger():
    return TradingMembers({"north": 2, "south": 2, "hill": 1})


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
