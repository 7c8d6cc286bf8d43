"""`network status` names the contract that a node lacks."""

import pytest

from chaincode.api.records import encode
from chaincode.genesis import GenesisEntry
from chaincode.governance import keys
from chaincode.governance.records import Rules
from network.application.application import Application
from network.application.rules import RuleBook
from network.cometbft.snapshots import OfferAnswer, Snapshots
from network.consortium.layout import NodeFolder
from network.consortium.plugin_alarms import plugin_alarms, record_installed
from network.consortium.upgrade_alarms import lacking
from network.state.store import Store
from tests.network.application.bench import Bench
from tests.network.community import Community
from tests.network.notes import notes

WITH_NOTES = RuleBook(plugins=[notes])


@pytest.fixture
def node(tmp_path):
    folder = NodeFolder(tmp_path / "west-1")
    folder.run_path.mkdir(parents=True)
    record_installed(folder, RuleBook())
    return folder


def test_a_planned_contract_is_named_until_the_node_has_loaded_it(node):
    plan = Rules(version=1, from_height=90, plugins={"notes": 1})
    planned = GenesisEntry(contract="governance", key=keys.rules(90), value=encode(plan))
    Bench(node.state_path, Community(), carried=[planned]).store.close()
    [alarm] = plugin_alarms(node, is_running=True)
    assert alarm.startswith("west-1: it lacks the contract notes 1, and stops at block 90")
    assert list(lacking(plan, versions=[1], plugins=RuleBook().plugins)) == ["notes 1"]
    assert list(lacking(plan, versions=[1], plugins=WITH_NOTES.plugins)) == []
    record_installed(node, WITH_NOTES)
    assert list(plugin_alarms(node, is_running=True)) == []


def test_a_newcomer_is_told_which_contract_a_snapshot_needs(node, tmp_path):
    options = {"genesis_hash": b"", "every_blocks": 0}
    founder = Bench(tmp_path / "founder", Community(), rules=WITH_NOTES, plugins={"notes": 1})
    with founder.store, Store(node.state_path) as store:
        root = founder.block().app_hash
        offered = Snapshots(tmp_path / "snapshots", founder.store, founder.application, **options).take()
        options["on_unknown_contract"] = node.refused_snapshot_path.write_text
        snapshots = Snapshots(node.snapshots_path, store, Application(store, RuleBook()), **options)
        assert snapshots.offer(offered, root) is OfferAnswer.REJECT
    [alarm] = plugin_alarms(node, is_running=True)
    assert "snapshot needs the contract 'notes'" in alarm
