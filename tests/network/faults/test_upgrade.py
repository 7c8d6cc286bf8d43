"""New rules from a height on, by vote: who has the software goes over, who has not stops and says so."""

import json

import pytest

from chaincode.api.versions import NEWEST_RULES
from chaincode.installed import RULES
from network.application.rules import RuleBook, WrongRules
from network.client import Refused
from network.consortium.audit import audit_node
from network.consortium.readiness import network_readiness
from network.replay import LedgerRejected
from tests.network.application.trials import trials
from tests.network.consortium.shell import run
from tests.network.faults.load import Load
from tests.network.faults.patched_node import THIS, UPGRADED
from tests.network.notes import Name, Note, notes
from tests.network.waiting import wait_for

KNOWS_BOTH = (THIS, "--upgraded")
NOTICE_BLOCKS = 60
"""The rules ask for 20 after the vote; the rest is room for the proposal and its votes."""


@pytest.fixture(scope="module")
def network(make_network):
    """Four validators; the software of the last one knows rules 1 alone."""
    network = make_network(rules_version=1)
    for node in network.nodes[:3]:
        node.program = KNOWS_BOTH
    network.nodes[-1].program = (THIS, "--outdated")
    return network.start()


@pytest.fixture(scope="module")
def laggard(network):
    return network.nodes[-1]


def plan_upgrade(network, from_height):
    """Propose and vote as administrators do."""
    folder = network.folder.path
    action = {"type": "upgrade", "version": NEWEST_RULES, "plugins": {"notes": 1}, "from_height": from_height}
    proposed = run("propose", folder, "-", "--as", "east", stdin=json.dumps(action))
    assert proposed.exit_code == 0, proposed.output
    number = proposed.stdout.split()[1]
    told = [run("vote", folder, number, "--as", name) for name in ("east", "hills", "south")]
    assert told[-1].stdout == f"proposal {number} is executed\n", told[-1].output


def app_version(node, height):
    header = node.ask("commit", height=height)["signed_header"]["header"]
    return int(header["version"]["app"])


def not_ready(network):
    """Return who is not ready for the newest rules, and the exit status of `readiness`."""
    shown = run("readiness", network.folder.path, "--json")
    told = json.loads(shown.stdout)
    assert told["rules"] == NEWEST_RULES
    return [node["node"] for node in told["nodes"] if not node["ready"]], shown.exit_code


def test_an_upgrade_leaves_behind_who_is_not_ready_until_it_has_the_software(network, laggard):
    others, nodes = network.others(laggard), network.nodes
    member = network.community.member("ann")
    assert not_ready(network) == ([laggard.name], 1)
    begin = network.height() + NOTICE_BLOCKS
    plan_upgrade(network, begin)
    planned = wait_for(lambda: network_readiness(network.folder).planned, "the gateway asked knows of it")
    assert (planned.version, planned.from_height) == (NEWEST_RULES, begin)
    assert not_ready(network) == ([laggard.name], 1)
    declared = run("readiness", network.folder.path, "--declare")
    assert "declared by east, hills, south: 3 of 3 votes needed" in declared.stdout, declared.output

    with network.client(*others, identity=member) as client:
        assert client.describe().rules_version == 1
        with pytest.raises(Refused) as early:
            client.submit("notes:write", Note(name="n"))
        assert early.value.code == "UNKNOWN_FUNCTION"
        with Load(network, 1, gateways=others) as load:
            assert laggard.wait_ended(120) == 1
            load.wait_acknowledged(10)
        network.wait_height(begin + 2, others)
        assert laggard.why_stopped.height == begin - 1
        assert f"under rules {NEWEST_RULES}, this software knows 1" in laggard.why_stopped.reason
        written = client.submit("notes:write", Note(name="n", text="new"), Note)
        assert written.height >= begin
        assert client.evaluate("notes:read", Name(name="n"), Note).text == "new"
        described = client.describe()
        assert (described.rules_version, described.known_rules) == (NEWEST_RULES, tuple(RULES))
        assert "notes" in {each["contract"] for each in described.contracts}
    versions = [app_version(others[0], height) for height in (begin - 1, begin, begin + 1)]
    assert versions == [1, NEWEST_RULES, NEWEST_RULES]

    stopped = laggard.why_stopped.reason
    laggard.spawn()
    assert laggard.wait_ended() != 0
    assert laggard.why_stopped.reason in stopped, "the same word is left when it is started in vain"
    shown = run("readiness", network.folder.path)
    assert shown.exit_code == 1
    assert f"{laggard.name} stopped by itself" in shown.stdout

    laggard.program = KNOWS_BOTH
    laggard.start()
    network.wait_blocks(2)
    assert not_ready(network) == ([], 0)
    network.wait_status(lambda found: all(node.agrees for node in found.nodes), "all have one state")
    with network.client(laggard, identity=member) as client:
        wait_for(lambda: client.describe().rules_version == NEWEST_RULES, "it is under the new rules")
        assert client.evaluate("notes:read", Name(name="n"), Note).text == "new"

    for node in nodes:
        node.stop()
    for node in (laggard, others[0]):
        assert audit_node(node.folder, rules=UPGRADED).height > begin
    with pytest.raises(WrongRules):
        audit_node(laggard.folder)
    for version, height in ((NEWEST_RULES, begin), (1, 1)):
        versions = {**RULES, version: {**RULES[version], trials.name: trials}}
        with pytest.raises(LedgerRejected) as difference:
            audit_node(laggard.folder, rules=RuleBook(versions, plugins=[notes]))
        assert height <= difference.value.height <= height + 1
