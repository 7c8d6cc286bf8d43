"""The service's hold node and backbone server get over faults, and say what they wait for."""

import asyncio
import socket
from contextlib import ExitStack

import pytest
from msgspec.structs import replace

from chaincode.escrow.records import Term, TermRef
from chaincode.registry.servers import ServerContact
from market.service import backbone, hold_node
from market.simulation.replay.holds import administrator
from market.storage.folder import Town
from market.storage.own_servers import contact_of, prepare_backbone_tls, prepare_hold_node
from tests.market.service.town import make_town, opened
from wattloom.ports import free_ports
from wattloom.supervision import running

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


@pytest.fixture
def town(tmp_path, monkeypatch):
    for module in (backbone, hold_node):
        monkeypatch.setattr(module, "LOOK_S", 0.1)
    settings = make_town(tmp_path / "town").path / "market.toml"
    text = settings.read_text().replace("private_trades = false", "private_trades = true")
    for usual, free in zip((7480, 7490), free_ports(2), strict=True):
        text = text.replace(f"= {usual}", f"= {free}")
    settings.write_text(text)
    return Town(settings.parent)


def servers_of(market):
    return running(hold_node.keep_hold_node(market, market.meters._endpoint), backbone.keep_backbone(market))


async def says(market, task, words):
    while not any(each.name == task.name and words in each.sentence for each in market.tasks.checks()):
        await asyncio.sleep(0.05)


async def test_both_servers_start_once_their_ports_are_free(town):
    ports = town.settings.servers.hold_node_port, town.settings.servers.backbone_port
    with ExitStack() as taken:
        for port in ports:
            taken.enter_context(socket.create_server(("127.0.0.1", port)))
        async with opened(town) as market, servers_of(market):
            for task, port in zip((hold_node.HOLD_NODES, backbone.BACKBONE), ports, strict=True):
                await says(market, task, str(port))
            taken.close()
            for task in (hold_node.HOLD_NODES, backbone.BACKBONE):
                await says(market, task, task.does)


async def test_a_node_with_a_new_key_waits_for_the_next_term(town):
    async with opened(town) as market:
        async with servers_of(market):
            await says(market, hold_node.HOLD_NODES, hold_node.HOLD_NODES.does)
        first = await market.utility.evaluate("escrow:read_term", TermRef(), Term)
        (prepare_hold_node(town).path / "hold.key").unlink()
        async with servers_of(market):
            await says(market, hold_node.HOLD_NODES, "serves from the next term")
        await market.clock.wait_until(first.starts_at_s + 16 * 86_400)
        async with servers_of(market):
            await says(market, hold_node.HOLD_NODES, hold_node.HOLD_NODES.does)
        second = await market.utility.evaluate("escrow:read_term", TermRef(), Term)
    assert second.nodes == [prepare_hold_node(town).registration()]
    assert second.nodes != first.nodes


async def test_the_service_leaves_the_administrators_node_registered(town):
    other = replace(prepare_hold_node(town).registration(), address="127.0.0.1:1")
    async with opened(town) as market:
        await administrator(market).submit("escrow:register_hold_node", other)
        async with servers_of(market):
            await says(market, hold_node.HOLD_NODES, "the administrator has registered another hold node")


def test_the_node_follows_its_market_to_a_network_and_keeps_its_key(town):
    before = prepare_hold_node(town).registration()
    settings = town.path / "market.toml"
    text = settings.read_text().replace("# gateways =", "gateways =").replace("# public_host", "public_host")
    settings.write_text(text)
    moved = Town(town.path)
    node = prepare_hold_node(moved)
    assert node.settings.gateways == list(moved.settings.ledger.gateways)
    assert node.settings.gateway_ca == "../../tls-ca.pem"
    port = moved.settings.servers.hold_node_port
    assert node.registration() == replace(before, address=f"market.example.org:{port}")


def test_a_members_unusable_server_is_left_out(town):
    contact = contact_of(town, prepare_backbone_tls(town), 7480)
    assert backbone.is_usable(contact)
    assert not backbone.is_usable(replace(contact, address="east.example:99999"))
    assert not backbone.is_usable(ServerContact(address=contact.address, tls_root=b"no certificate"))
