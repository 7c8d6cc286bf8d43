"""An upgrade begins at its time, however fast blocks are made; a rehearsal changes nothing."""

import pytest

from chaincode.api import Forbidden, InvalidArgument
from chaincode.api.records import encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.governance.errors import AlreadyVoted, TooFewValidators
from chaincode.governance.messages import (
    AddValidator,
    CancelUpgrade,
    CastVote,
    Proposal,
    Propose,
    Rehearsal,
    RemoveValidator,
    Status,
    Upgrade,
    UpgradeView,
)
from chaincode.governance.records import Software
from chaincode.governance.rules import NOTICE_BLOCKS
from tests.chaincode.governance.world import MEMBER, T0, Consortium, admin, key, seat

MEMBERS = ["a", "b", "c", "d"]
UPGRADE = Upgrade(version=NEWEST_RULES + 1, from_height=30)
BEGINS_S = T0 + 100


@pytest.fixture
def ledger():
    made = Consortium(MEMBERS, [seat(name) for name in MEMBERS])
    for name in MEMBERS:
        made.declare(name, Software(versions=[NEWEST_RULES + 1]))
    return made


def upgrades(ledger):
    return ledger.evaluate(MEMBER, "governance:read_upgrade", None, UpgradeView)


def plan(ledger, begins_at_s=BEGINS_S):
    number = ledger.propose("a", UPGRADE, begins_at_s=begins_at_s)
    ledger.make_blocks(40)  # the vote takes longer than the proposed height allows
    for name in "abc":
        passed = ledger.vote(name, number)
    assert passed.status is Status.EXECUTED
    return passed


def test_fast_blocks_do_not_bring_an_upgrade_forward(ledger):
    plan(ledger)
    ledger.make_blocks(400)
    assert upgrades(ledger).planned.from_height > 400 + NOTICE_BLOCKS


def test_slow_blocks_do_not_delay_an_upgrade(ledger):
    plan(ledger, T0 + 100_000)
    assert upgrades(ledger).planned.from_height > 50_000
    ledger.advance_to(T0 + 100_000)
    assert upgrades(ledger).planned.from_height <= ledger.height + NOTICE_BLOCKS
    ledger.make_blocks(ledger.height + NOTICE_BLOCKS)
    assert upgrades(ledger).next_block.version == NEWEST_RULES + 1


def test_the_vote_ends_by_the_time_of_the_upgrade_and_released_programs_can_read_that_time(ledger):
    passed = plan(ledger)
    assert passed.expires_at_s == BEGINS_S
    assert passed.text == "Begins at 2023-11-14 22:15+00:00; the height is an estimate."


def test_a_cancelled_upgrade_leaves_no_time_to_the_next_one(ledger):
    plan(ledger)
    ledger.agree(CancelUpgrade())
    ledger.agree(Upgrade(version=NEWEST_RULES + 1, from_height=5_000))
    ledger.advance_to(BEGINS_S)
    ledger.make_blocks(ledger.height + 2)
    assert upgrades(ledger).planned.from_height == 5_000


@pytest.mark.parametrize(
    ("action", "begins_at_s"),
    [
        (UPGRADE, T0 + 59),
        (UPGRADE, T0 + 400 * 86_400),
        (AddValidator(organisation="a", node="a-2", public_key=key("a-2"), instead_of="a-1"), BEGINS_S),
    ],
)
def test_only_an_upgrade_has_a_time_and_it_lies_within_a_year(ledger, action, begins_at_s):
    ledger.refused(admin("a"), "propose", Propose(action=action, begins_at_s=begins_at_s), InvalidArgument)


def rehearse(ledger, organisation, function, argument, by=None):
    request = Rehearsal(organisation=organisation, function=function, arguments=encode(argument))
    return ledger.evaluate(by or admin("d"), "governance:rehearse", request, Proposal)


def test_a_rehearsal_shows_the_result_or_the_refusal_and_changes_nothing(ledger):
    offer = AddValidator(organisation="a", node="a-2", public_key=key("a-2"), instead_of="a-1")
    vote = CastVote(number=ledger.propose("a", offer), approve=True)
    ledger.vote("a", vote.number)
    ledger.vote("b", vote.number)
    before = ledger.contract_state()
    assert rehearse(ledger, "c", "vote", vote).status is Status.EXECUTED
    with pytest.raises(AlreadyVoted):
        rehearse(ledger, "b", "vote", vote)
    with pytest.raises(TooFewValidators):
        rehearse(ledger, "a", "propose", Propose(action=RemoveValidator(node="b-1")))
    with pytest.raises(Forbidden):
        rehearse(ledger, "c", "vote", vote, by=MEMBER)
    assert ledger.contract_state() == before
