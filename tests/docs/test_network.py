"""The network reference against the code: limits are real, metrics exist, every code has advice."""

import re
from unittest.mock import Mock

import pytest
from prometheus_client.exposition import generate_latest

from chaincode.governance import errors, observers, proposals, quorum, rules, seats, validators
from chaincode.governance.messages import OpenFor
from network import transactions
from network.application.rules import RuleBook
from network.cometbft import engine, snapshots
from network.cometbft.answers import PeerNotAdmitted, UnknownQuery
from network.cometbft.survey import Survey
from network.consortium import processes, spec
from network.consortium.layout import NodeFolder
from network.consortium.new_node import ENGINE_SETTINGS
from network.consortium.node_metrics import NodeMetrics, PluginMetrics, UpgradeMetrics
from network.gateway.load import Limits, Metrics, TimerMetrics
from network.state.store import Store
from tests.docs.pages import ROOT, Page

TEXT = Page(ROOT / "docs/reference/operation/network-operations.md").text
NETWORK_FILE = Page(ROOT / "docs/reference/operation/network-file.md").text

OPEN_FOR = OpenFor.__metadata__[0]

LIMITS = {
    "validators' seats; listed observers": [seats.MAX_SEATS, observers.MAX_OBSERVERS],
    "active validators that no vote goes below": [quorum.LEAST_ACTIVE],
    "open proposals of an organisation; withdrawn ones whose time has not ended": [
        proposals.MAX_OPEN,
        proposals.MAX_WITHDRAWN,
    ],
    "seconds in which an offered seat can be taken": [validators.OFFER_S],
    "a proposal is open for": [OPEN_FOR.ge, OPEN_FOR.le],
    "notice of an upgrade": [rules.NOTICE_BLOCKS],
    "transactions that wait in a gateway for the mempool": [engine.OUTBOX_LIMIT],
    "further pending transactions that a full gateway takes from its own organisation; "
    "of these, from members that are not its officers": [Limits().reserved, Limits().reserved // 2],
    "transactions in a mempool; bytes of them": [
        ENGINE_SETTINGS["mempool_transactions"],
        ENGINE_SETTINGS["mempool_bytes"],
    ],
    "a transaction": [transactions.MAX_TRANSACTION_BYTES],
    "snapshots kept": [snapshots.KEPT],
    "seconds until a node that does not end is killed": [int(processes.STOP_S)],
}

DEFAULTS = {
    "`base_port`": spec.NetworkSpec().base_port,
    "`heartbeat_s`": spec.Parameters().heartbeat_s,
    "`block_max_bytes`": spec.Parameters().block_max_bytes,
    "`snapshot_every_blocks`": spec.Parameters().snapshot_every_blocks,
    "`keep_blocks`": spec.Parameters().keep_blocks,
}


def row(what, page=TEXT):
    """Return the cells of a table's row after the first."""
    (found,) = re.findall(rf"^\| {re.escape(what)} \| (.*) \|$", page, re.MULTILINE)
    return found.split(" | ")


def numbers(text):
    return [int(number.replace(",", "")) for number in re.findall(r"[\d,]*\d", text)]


@pytest.mark.parametrize("what", LIMITS)
def test_a_stated_limit_is_the_real_one(what):
    assert numbers(row(what)[0]) == LIMITS[what]


def test_every_limit_on_the_page_is_checked_here():
    table = TEXT.partition("## Limits of a network\n")[2].partition("\n## ")[0]
    assert set(re.findall(r"^\| (?!what|---)(.*?) \|", table, re.MULTILINE)) == set(LIMITS)


@pytest.mark.parametrize("field", DEFAULTS)
def test_a_stated_default_is_the_real_one(field):
    assert numbers(row(field, NETWORK_FILE)[1]) == [DEFAULTS[field]]


def test_every_field_of_a_networks_file_is_explained():
    for field in (*spec.NetworkSpec.__struct_fields__, *spec.Parameters.__struct_fields__):
        assert f"| `{field}` |" in NETWORK_FILE or f"## `{field}`" in NETWORK_FILE


def test_every_metric_of_a_node_on_the_page_exists(tmp_path):
    named = set(re.findall(r"^\| `(wattloom_\w+)`", TEXT, re.MULTILINE))
    registry, links = (
        Metrics(pending=int, height=int, time_s=int).registry,
        Mock(survey=Survey(), peers=(), seats=()),
    )
    registry.register(NodeMetrics(NodeFolder(tmp_path / "nodes" / "a-1"), links))
    with Store(tmp_path / "state") as store:
        registry.register(PluginMetrics(NodeFolder(tmp_path), store))
        registry.register(TimerMetrics(dict))
        registry.register(UpgradeMetrics("a-1", store, RuleBook()))
        served = generate_latest(registry).decode()
    assert named
    assert named <= set(re.findall(r"^# HELP (\w+)", served, re.MULTILINE))


def test_every_code_of_votes_and_nodes_has_advice():
    codes = {
        kind.code
        for kind in vars(errors).values()
        if getattr(kind, "code", "") and kind.__module__ == errors.__name__
    }
    codes |= {PeerNotAdmitted.code, UnknownQuery.code}
    assert codes
    assert codes <= set(re.findall(r"`([A-Z_]+)`", TEXT.partition("## What to do when")[2]))
