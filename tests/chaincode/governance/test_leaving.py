"""A member leaves: its last day, its observers, and the votes on its debts."""

import pytest

from chaincode.api import Forbidden, Int64Array, NotFound
from chaincode.auction.guests import Guests
from chaincode.auction.records import Side
from chaincode.governance.consensus import observer_admitted
from chaincode.governance.errors import TooManyObservers
from chaincode.governance.later_actions import PLACEHOLDER
from chaincode.governance.messages import (
    AddValidator,
    BookPayment,
    KnownAction,
    ProposalNumber,
    ProposedAction,
    SetObservers,
    Status,
)
from chaincode.governance.records import Admission, ObserverOwners
from chaincode.metering.records import OpenPeriod
from chaincode.registry.records import LastDay, OrganisationId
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


def test_an_organisation_that_has_never_been_a_member_has_no_departure(ledger):
    with pytest.raises(NotFound):
        ledger.departure("lake")


def test_a_member_names_at_most_a_thousand_nodes(ledger):
    name_nodes(ledger, "north", **{f"node{number}": "north" for number in range(1_000)})
    with pytest.raises(TooManyObservers):
        name_nodes(ledger, "north", one_more="north")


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
