import msgspec
import pytest

from chaincode.governance.messages import CastVote, Proposal, Propose
from identity.tls import TlsAuthority, TlsIdentity
from network.chain.validator_key import ValidatorKey
from network.cometbft.rpc import RpcClient
from network.consortium import processes
from network.consortium.add_node import add_observer, find_state_sync
from network.consortium.checks import require_ready
from network.consortium.errors import FolderError
from network.consortium.governance import administrator_client
from network.consortium.layout import NodeKind
from network.consortium.new_node import NodeKey
from tests.network.consortium.conftest import until
from wattloom.yaml_form import FieldError


def test_a_new_observer_is_complete_and_stands_apart_from_the_others(make, engine_program):
    network = make()
    node = add_observer(network, "b").node
    settings = node.settings()
    assert (settings.node, settings.organisation, settings.kind) == ("b-observer-1", "b", NodeKind.OBSERVER)
    assert node.genesis() == network.genesis()
    assert TlsIdentity.load(node.tls_path).ca_pem == TlsAuthority.load(network.tls_path).ca_pem
    require_ready(network.nodes())
    assert len(network.nodes()) == 5


def test_its_peers_are_more_validators_than_may_fail_and_an_archive(make):
    network = make("organisations: [{name: a, validators: 4}, {name: b, archive: false}]")
    ids = {NodeKey.load(node.node_key_path).node_id: node.name for node in network.nodes()}
    peers = [ids[peer.partition("@")[0]] for peer in add_observer(network, "b").node.settings().peers]
    assert "a-1" in peers
    assert len(set(peers)) == len(peers) >= 2


def test_names_and_ports_are_the_next_free_ones(make):
    network = make()
    first, second = (add_observer(network, "b").node.settings() for _ in range(2))
    assert first.node == "b-observer-1"
    assert second.node == "b-observer-2"
    every = [port for node in network.nodes() for port in msgspec.structs.astuple(node.settings().ports)]
    assert len(set(every)) == len(every)


def test_the_votes_name_its_node_id_and_its_key(make):
    added = add_observer(make(), "b")
    node_id = NodeKey.load(added.node.node_key_path).node_id
    assert added.to_observe.add == [node_id]
    assert added.to_validate.node_id == node_id
    assert added.to_validate.public_key == ValidatorKey.load(added.node.validator_key_path).public_key


def test_as_a_validator_a_node_takes_over_from_its_organisations(make):
    network = make()
    assert add_observer(network, "b").to_validate.instead_of == "b-1"
    assert add_observer(network, "guest").to_validate.instead_of is None


def test_an_organisation_that_is_new_may_run_a_node(make):
    settings = add_observer(make(), "guest", host="guest.example", name="watch").node.settings()
    assert (settings.node, settings.organisation, settings.host) == ("watch", "guest", "guest.example")


def test_what_cannot_be_made_is_refused_and_leaves_nothing(make):
    network = make()
    taken = network.node("a-1").settings().ports.gateway
    before = sorted(network.path.rglob("*"))
    for problem, error, words in (
        ({"name": "a-1"}, FolderError, "another name"),
        ({"first_port": taken}, FieldError, "a port of a-1"),
        ({"first_port": 65_535}, FieldError, "leaves no room"),
        ({"name": "../x"}, FieldError, "name"),
        ({"host": "a b"}, FieldError, "host"),
    ):
        with pytest.raises(error, match=words):
            add_observer(network, "a", **problem)
    assert sorted(network.path.rglob("*")) == before


def test_where_others_have_a_snapshot_a_new_node_takes_the_state_from_it(running, make):
    assert find_state_sync(make()) is None
    until(running, lambda _: find_state_sync(running))
    sync = find_state_sync(running)
    assert set(sync.rpc_servers) == {node.settings().rpc_url for node in running.nodes()}
    with RpcClient(sync.rpc_servers[0]) as rpc:
        block_id = rpc.call("commit", height=sync.trust_height)["signed_header"]["commit"]["block_id"]
    assert sync.trust_hash == block_id["hash"]


def test_an_observer_from_the_genesis_is_an_archive_and_ignores_snapshots(running):
    until(running, lambda _: find_state_sync(running))
    node = add_observer(running, "auditor", from_genesis=True).node
    settings = node.settings()
    node.path.rename(running.path / "auditor")
    assert settings.archive
    assert settings.state_sync is None


def carry_by_vote(network, action):
    """Let the members vote for an action."""
    with administrator_client(network, "a") as client:
        number = client.submit("governance:propose", Propose(action=action), Proposal).result.number
    for organisation in ("a", "b", "c"):
        with administrator_client(network, organisation) as client:
            client.submit("governance:vote", CastVote(number=number, approve=True))


def test_an_observer_that_the_members_have_listed_follows_the_chain(running):
    until(running, lambda found: found.nodes[0].height > 2)
    added = add_observer(running, "c")
    node = added.node
    try:
        carry_by_vote(running, added.to_observe)
        processes.start([node])
        found = until(running, lambda found: found.nodes[3].state == "running" and found.nodes[3].agrees)
        assert (found.nodes[3].node, found.nodes[3].signs) == ("c-observer-1", False)
    finally:
        processes.stop([node])
        node.path.rename(running.path / "gone")
