"""Which nodes have the contracts that an upgrade needs, by what their gateways say."""

from dataclasses import replace

import pytest

from chaincode.governance.messages import UpgradeView
from chaincode.governance.plugins import Build
from chaincode.governance.records import InstalledPlugin, Rules
from network.client import Description, Program
from network.consortium import readiness
from network.consortium.builds import BuildComparison
from network.consortium.markets import judge_markets, market_row, market_warnings
from network.consortium.readiness import network_readiness

BOARD, OTHER = "aa" * 32, "bb" * 32


def describe(**plugins):
    """Return what a gateway says of itself; `plugins` are digests by name and version, such as `board_1`."""
    return Description(
        chain_id="town",
        genesis_hash=bytes(32),
        engine="cometbft",
        version="1",
        height=5,
        block_time_s=1,
        contracts=[],
        rules_version=1,
        known_rules=(1,),
        plugins={(name[:-2], int(name[-1])): digest for name, digest in plugins.items()},
    )


@pytest.fixture
def obstacles(make, monkeypatch):
    """Return why each of four nodes is not ready, by what it says and what is planned."""
    network = make()

    def ask(answers, planned=None):
        said = dict(zip((node.name for node in network.nodes()), answers, strict=True))
        monkeypatch.setattr(readiness, "_describe", lambda _, node: said[node.name])
        upgrade = UpgradeView(next_block=Rules(version=1, from_height=0), planned=planned)
        monkeypatch.setattr(readiness, "_ask_ledger", lambda *_: (upgrade, None))
        found = network_readiness(network)
        assert found.is_ready == all(node.ready for node in found.nodes)
        return [node.obstacle for node in found.nodes]

    return ask


def test_a_node_without_a_contract_that_others_have_is_not_ready(obstacles):
    with_board = describe(board_1=BOARD)
    assert obstacles([with_board] * 4) == [""] * 4
    assert obstacles([with_board] * 3 + [describe()]) == ["", "", "", "board 1 is not installed"]


def test_a_node_whose_contract_differs_from_most_is_not_ready(obstacles):
    ours, other = describe(board_1=BOARD), describe(board_1=OTHER)
    differs = "its board 1 differs from other nodes'"
    assert obstacles([ours, ours, ours, other]) == ["", "", "", differs]
    assert obstacles([ours, ours, other, other]) == [differs] * 4


def test_a_planned_upgrade_asks_for_its_own_contracts_alone(obstacles):
    planned = Rules(version=1, from_height=90, plugins={"board": 1})
    more = describe(board_1=BOARD, board_2=OTHER, meters_1=OTHER)
    assert obstacles([describe(board_1=BOARD)] * 3 + [more], planned) == [""] * 4
    assert obstacles([describe()] * 4, planned) == ["board 1 is not installed"] * 4


def test_markets_that_are_too_old_or_have_not_said_are_warned_of():
    declared = [
        Program("north", "service", 4, "0.4.0"),
        Program("south", "service", 3, "0.3.0"),  # at another gateway, such as a second copy
        Program("south", "service", 4, "0.4.0"),
        Program("west", "portal", 4, "0.4.0"),
    ]
    markets = judge_markets(["north", "south", "west"], declared, 4)
    assert list(map(market_row, markets)) == [
        ("north", "service", "0.4.0", "4", "yes"),
        ("south", "service", "0.3.0", "3", "NO"),
        ("west", "portal", "0.4.0", "4", "yes"),
        ("west", "service", "has not said", "", "unknown"),
    ]
    too_old, silent = market_warnings(markets, 4)
    assert "service of south is too old for rules 4" in too_old
    assert "no release is known of the market of west" in silent
    assert list(market_warnings(markets[:1], 4)) == []
    assert "not asked" in next(market_warnings(None, 4))


@pytest.mark.parametrize(("code", "files", "part"), [(OTHER, BOARD, "code"), (BOARD, OTHER, "package files")])
def test_a_build_is_compared_with_what_other_organisations_have_declared(code, files, part):
    usual = [InstalledPlugin(name="board", version=1, digest=BOARD)]
    declared = [Build(organisation=name, plugins=usual, packages=usual) for name in ("east", "north", "west")]
    builds = BuildComparison({"board": 1}, declared)
    node = replace(describe(board_1=code), packages={("board", 1): files})
    builds.add_node("west", node)
    assert builds.obstacle(node) == "its board 1 differs from other nodes'"
    assert list(builds.differences()) == [
        f"the builds of board 1 differ in their {part}: aaaaaaaa at east, north; bbbbbbbb at west"
    ]
