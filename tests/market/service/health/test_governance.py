"""A member is told of a vote, an upgrade and a seat that wait for it, on the real contracts in memory."""

from types import SimpleNamespace
from zoneinfo import ZoneInfo

from chaincode.governance.messages import AddValidator, Upgrade
from chaincode.governance.records import Software
from market.service.health.governance import check_governance
from tests.chaincode.governance.trading_members import AUDITOR, TradingMembers
from tests.chaincode.governance.world import key

MEMBERS = dict.fromkeys(("east", "north", "south", "west"), 1)


def warnings_for(organisation, ledger):
    """Return the sentence of each check that warns a member, by the check's name."""
    settings = SimpleNamespace(
        organisation=organisation, zone=ZoneInfo("Europe/Vienna"), ledger=SimpleNamespace(gateways=["node:1"])
    )
    client = SimpleNamespace(
        evaluate=lambda *call: ledger.evaluate(AUDITOR, *call),
        describe=lambda: SimpleNamespace(block_time_s=ledger.time_s, rules_version=ledger.rules_version),
    )
    checks = list(check_governance(SimpleNamespace(settings=settings), client))
    assert len(checks) == 3
    return {check.name: check.sentence for check in checks if check.state == "warning"}


def test_a_vote_waits_only_for_those_who_have_not_voted_and_a_seat_until_it_is_taken():
    ledger = TradingMembers(MEMBERS)
    ledger.add("hill")
    number = ledger.propose(
        "north", AddValidator(organisation="hill", node="hill-1", public_key=key("hill-1"))
    )
    ledger.vote("north", number)
    assert warnings_for("north", ledger) == {}
    assert warnings_for("hill", ledger) == {}
    assert warnings_for("east", ledger)["proposals"].endswith((" CET", " CEST"))

    ledger.vote("east", number)
    ledger.vote("south", number)
    assert warnings_for("west", ledger) == {}
    assert warnings_for("hill", ledger)["seats"].startswith("hill-1 can take its seat until ")
    ledger.take("hill-1")
    assert warnings_for("hill", ledger) == {}


def test_an_upgrade_warns_each_member_until_it_has_declared_that_it_is_ready():
    ledger = TradingMembers(MEMBERS)
    version = ledger.rules_version + 1
    height = ledger.height + 100
    ledger.agree(Upgrade(version=version, from_height=height))
    ledger.declare("north", Software(versions=[version - 1, version]))
    assert warnings_for("north", ledger) == {}
    assert warnings_for("east", ledger)["upgrade"].endswith(f"the upgrade that begins at block {height}")
