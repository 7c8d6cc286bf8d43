"""The steps of a removal, its checklist, and the warnings of members that can stop all others."""

from types import SimpleNamespace

import pytest

from chaincode.governance.messages import RemoveOrganisation, RemoveValidator, Status
from chaincode.metering.joint_records import Charter, CharterMember, JointPlanning
from network.consortium.checklist import read_checklist
from network.consortium.errors import LeavingRefused
from network.consortium.removing import _next_step
from network.signing import single_points_of_failure
from tests.chaincode.governance.trading_members import AUDITOR, EUR, TradingMembers, utility
from wattloom import DAY_S


def client_of(ledger):
    return SimpleNamespace(
        evaluate=lambda *query: ledger.evaluate(AUDITOR, *query),
        describe=lambda: SimpleNamespace(block_time_s=ledger.time_s),
    )


def open_items(ledger, name):
    return {item.subject: str(item.message) for item in read_checklist(client_of(ledger), name).open_items}


def test_one_of_three_members_gives_up_its_seats_one_by_one():
    ledger = TradingMembers({"north": 2, "south": 2, "hill": 2})
    assert (
        open_items(ledger, "hill")["seats"] == "it has 2 of 6 votes, so it can be removed only if it agrees"
    )
    steps = []
    while "hill" in ledger.members():
        steps.append(_next_step(client_of(ledger), "hill"))
        assert ledger.agree(steps[-1]).status is Status.EXECUTED
        ledger.make_blocks(ledger.height + 3)
    assert steps == [RemoveValidator(node="hill-2"), RemoveOrganisation(organisation="hill")]


def test_one_of_four_members_needs_a_replacement():
    ledger = TradingMembers(dict.fromkeys(["north", "east", "south", "west"], 1))
    with pytest.raises(LeavingRefused, match="give it the seat of west-1"):
        _next_step(client_of(ledger), "west")


def test_the_checklist_names_debts_purses_holds_and_charters():
    ledger = TradingMembers({"north": 2, "south": 2, "hill": 1})
    assert open_items(ledger, "hill").keys() == {"last day"}
    ledger.pay("hill", "south", 12_345 * EUR // 1_000)
    ledger.pay("north", "hill", EUR // 1_000)
    ledger.fill_purse("hill", "a", ledger.open_term())
    charter = Charter(
        name="valley",
        members=[CharterMember(organisation=name, most_wh=1_000) for name in ("hill", "north")],
        start_s=ledger.tomorrow_s() + DAY_S,
        slot_s=3_600,
        time_zone="UTC",
        currency="EUR",
        energy_nano_per_wh=60_000,
        planning=JointPlanning(lead_s=3_600, max_iterations=10, may_raise_peak=False),
    )
    for name in charter.organisations:
        ledger.submit(utility(name), "metering:sign_charter", charter)
    found = open_items(ledger, "hill")
    assert found["debts"] == "hill owes south 12.34; south books the payment"
    assert found["purses"].startswith("its homes have 1.00 in purses")
    assert "present purses can be emptied only after" in found["held trades"]
    assert found["charters"].startswith("it has a charter with north")


@pytest.mark.parametrize(
    ("validators", "hold_nodes", "stopped"),
    [
        ({"north": 2, "south": 2, "hill": 2}, 3, ["the ledger", "all new private trades"]),
        ({"north": 1, "south": 1, "hill": 1, "town": 1}, 3, ["all new private trades"]),
        ({"north": 1, "south": 1, "hill": 1, "town": 1}, 4, []),
        ({"north": 4}, 1, []),
    ],
)
def test_a_member_that_can_stop_all_others_is_named_with_the_remedy(validators, hold_nodes, stopped):
    found = single_points_of_failure(validators, hold_nodes=list(validators)[:hold_nodes])
    for warning, what in zip(map(str, found), stopped, strict=True):
        assert warning.startswith(f"each of north, south, hill can stop {what}")
        assert "wattloom neutral" in warning
