"""Organisations run hold nodes for a term; one that is late joins the next."""

import pytest
from msgspec.structs import replace

from chaincode.api import Forbidden, NotFound
from chaincode.escrow import hold_nodes
from chaincode.escrow.errors import TermTooEarly, TooFewHoldNodes
from chaincode.escrow.hold_nodes import TERM_S, RegisteredNodes
from chaincode.escrow.records import HoldNode, HoldRoot, HoldRootAt, OrganisationRef, Term, TermRef
from chaincode.registry.servers import MemberServers
from chaincode.testing import caller
from tests.chaincode.escrow.world import ANN, ORGANISATIONS, World, digest, key


@pytest.fixture
def world():
    return World()


def node(organisation):
    return HoldNode(organisation=organisation, public_key=key("new").spki, address="localhost:7001")


@pytest.mark.parametrize(("nodes", "quorum"), [(1, 1), (3, 3), (4, 3), (5, 4), (7, 5), (10, 7)])
def test_any_two_quorums_share_more_nodes_than_may_be_dishonest(nodes, quorum):
    term = Term(number=1, starts_at_s=0, ends_at_s=1, nodes=[node("north")] * nodes)
    assert term.quorum == quorum
    assert 2 * quorum - nodes > (nodes - 1) // 3


def test_a_term_cannot_open_unless_over_two_thirds_of_the_members_have_hold_nodes(world):
    for key_ in [key_ for key_ in world.committed.values["escrow"] if key_.startswith("hold_node/")][:2]:
        world.committed.apply({"escrow": {key_: None}})
    world.advance_to(world.time_s + TERM_S)
    with pytest.raises(TooFewHoldNodes):
        world.submit(ANN, "escrow:open_term")


def test_a_new_hold_node_serves_from_the_next_term_which_begins_before_the_present_one_ends(world):
    world.submit(caller("north.admin", "consortium-admin"), "escrow:register_hold_node", node("north"))
    with pytest.raises(TermTooEarly):
        world.submit(ANN, "escrow:open_term")
    world.advance_to(world.time_s + TERM_S // 2 + 1)
    later = world.call(ANN, "escrow:open_term", None, Term)
    assert [each.organisation for each in later.nodes] == list(ORGANISATIONS)
    assert node("north") in later.nodes
    assert world.evaluate(ANN, "escrow:read_term", TermRef(number=1), Term) == world.term
    assert world.evaluate(ANN, "escrow:read_term", TermRef(), Term) == later
    assert later.starts_at_s < world.term.ends_at_s


def test_an_organisation_can_register_and_report_only_for_its_own_hold_node(world):
    with pytest.raises(Forbidden):
        world.submit(caller("south.admin", "consortium-admin"), "escrow:register_hold_node", node("north"))
    root = HoldRoot(root=digest("holds"), commitments=3)
    world.submit(caller("south.relay", "relayer"), "escrow:record_holds", root)
    shown = world.evaluate(ANN, "escrow:read_hold_root", OrganisationRef(organisation="south"), HoldRootAt)
    assert shown.hold_root == root
    with pytest.raises(NotFound):
        world.evaluate(ANN, "escrow:read_hold_root", OrganisationRef(organisation="north"), HoldRootAt)


def test_a_term_opens_with_the_most_nodes_it_can_have_even_if_there_are_many_more_members(world, monkeypatch):
    monkeypatch.setattr(hold_nodes, "MAX_NODES", 2)
    world.advance_to(world.time_s + TERM_S)
    assert len(world.call(ANN, "escrow:open_term", None, Term).nodes) == 2


def test_a_market_registers_and_replaces_its_own_node_but_never_the_administrators(world):
    utility, register = caller("north.utility", "utility"), "escrow:register_market_node"
    with pytest.raises(Forbidden):
        world.submit(utility, register, node("north"))
    world.committed.apply({"escrow": {"hold_node/north": None, "hold_node/south": None}})
    moved = replace(node("north"), address="elsewhere:7490")
    for each in (node("north"), moved):
        world.submit(utility, register, each)
    registered = world.evaluate(ANN, "escrow:read_hold_nodes", None, RegisteredNodes)
    assert moved in registered.nodes
    assert registered.missing == ["south"]
    assert registered.of_markets == ["north"]

    world.submit(caller("north.admin", "consortium-admin"), "escrow:register_hold_node", node("north"))
    with pytest.raises(Forbidden):
        world.submit(utility, register, moved)


def test_a_utility_cannot_speak_for_the_servers_of_another(world):
    world.committed.apply({"escrow": {"hold_node/south": None}})
    utility = caller("north.utility", "utility")
    with pytest.raises(Forbidden):
        world.submit(utility, "escrow:register_market_node", node("south"))
    with pytest.raises(Forbidden):
        world.submit(utility, "registry:publish_servers", MemberServers(organisation="south"))
