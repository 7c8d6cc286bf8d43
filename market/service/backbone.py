"""Publish the market's addresses, run its backbone server, and check that all servers answer."""

from contextlib import AsyncExitStack, aclosing
from typing import Final

from chaincode.registry.servers import MemberServers, PageOfServers, ServerContact
from identity.errors import IdentityRejected
from identity.parsing import load_certificate
from identity.tls import TlsFolder
from market.negotiation.mailbox import silent_servers
from market.negotiation.routing import COPIES
from market.negotiation.server import BackboneServer
from market.readings.meter_enrolment import MarketIdentityFolder
from market.service.health.moment import some_of
from market.service.hold_node import LOOK_S, NotReady
from market.service.market import Market
from market.service.private_trading import trading_facts
from market.storage import own_servers
from network.client import list_all_async
from wattloom.health import Part, State
from wattloom.messages import Message, Remedy
from wattloom.supervision import Task
from wattloom.terminal import is_address

BACKBONE: Final = Task(
    Part.MARKET,
    "backbone",
    "Homes that trade privately on their pages: offers, holds and payments wait.",
    "Remove the cause that the check names.",
    does="enough backbone servers answer",
    fails_as=State.WARNING,
)
SPARE_BACKBONE: Final = Task(
    Part.MARKET,
    "spare_backbone",
    "Homes that trade privately: some offers are not delivered once two backbone servers do not answer.",
    "Remove the cause that the check names.",
    does="all backbone servers answer",
)
ADDRESSES: Final = Task(
    Part.MARKET,
    "addresses",
    "Other members: their homes and meters cannot find your servers.",
    "Remove the cause that the check names.",
    does="the ledger has the addresses of the market's servers",
    fails_as=State.WARNING,
)


async def keep_publishing(market: Market) -> None:
    """Keep the addresses of the market's servers on the ledger until cancelled, if it has any."""
    town = market.town
    has_had_backbone = (town.path / own_servers.BACKBONE).exists()
    if town.settings.servers.public_host or own_servers.runs_backbone(town) or has_had_backbone:
        await market.tasks.repeat(ADDRESSES, lambda: _publish(market), every_s=LOOK_S)


async def _publish(market: Market) -> None:
    town = market.town
    servers = town.settings.servers
    backbone = identity = None
    if own_servers.runs_backbone(town):
        backbone = own_servers.contact_of(town, own_servers.prepare_backbone_tls(town), servers.backbone_port)
    published = await _published(market)
    nothing = MemberServers(organisation=town.settings.organisation)
    known = published.get(nothing.organisation, nothing)
    if servers.public_host:
        identity = known.identity  # the identity service may be about to start
        if (address := market.meters.address) is not None:
            port = int(address.rpartition(":")[2])
            identity = own_servers.contact_of(town, MarketIdentityFolder(town).tls_path, port)
    wanted = MemberServers(organisation=nothing.organisation, backbone=backbone, identity=identity)
    if wanted != known:
        await market.utility.submit("registry:publish_servers", wanted)


async def _published(market: Market) -> dict[str, MemberServers]:
    listed = list_all_async(market.utility, "registry:list_servers", PageOfServers(), MemberServers)
    return {each.organisation: each async for each in listed}


async def keep_backbone(market: Market) -> None:
    """Run the service's backbone server, if it has one, and watch all servers until cancelled."""
    if own_servers.offers_private_trades(market.town):
        async with aclosing(_BackboneKeeper(market)) as keeper:
            await market.tasks.repeat(BACKBONE, keeper.step, every_s=LOOK_S)


class _BackboneKeeper:
    def __init__(self, market: Market) -> None:
        self._market = market
        self._stack = AsyncExitStack()
        self._contacts: dict[str, ServerContact] = {}

    async def aclose(self) -> None:
        """Stop the service's server."""
        self._contacts = {}
        await self._stack.aclose()

    async def step(self) -> None:
        """Follow the members' servers on the ledger, and raise `NotReady` if too few answer."""
        town = self._market.town
        if own_servers.runs_backbone(town):
            await self._follow_ledger()
        backbone = trading_facts(town).backbone
        silent = await silent_servers(backbone)
        if not silent:
            self._market.tasks.works(SPARE_BACKBONE)
            return
        servers = some_of([f"{name} ({backbone.addresses[name]})" for name in silent])
        remedy = Remedy("start each of them, or ask its organisation to")
        message = Message("these backbone servers do not answer: %(servers)s", servers=servers, remedy=remedy)
        self._market.tasks.report(SPARE_BACKBONE.warning(message))
        if len(silent) >= min(COPIES, len(backbone.addresses)):  # so many servers have each inbox
            raise NotReady(message)

    async def _follow_ledger(self) -> None:
        """Start the server, and again whenever the list changes, because that changes all routes."""
        town = self._market.town
        servers, name = town.settings.servers, town.settings.organisation
        published = await _published(self._market)
        contacts = {member: each.backbone for member, each in published.items() if each.backbone}
        contacts = {member: contact for member, contact in contacts.items() if is_usable(contact)}
        tls = own_servers.prepare_backbone_tls(town)
        contacts[name] = own_servers.contact_of(town, tls, servers.backbone_port)
        if contacts == self._contacts:
            return
        await self.aclose()
        backbone = own_servers.store_backbone(town, contacts)
        address = servers.listening(servers.backbone_port)
        server = BackboneServer(backbone, name, tls=TlsFolder(tls), address=address)
        self._stack.push_async_callback(server.stop)
        await server.start()
        self._contacts = contacts


def is_usable(contact: ServerContact) -> bool:
    """Tell whether a published server can be listed; one member's mistake must not spoil the list."""
    try:
        load_certificate(contact.tls_root)
    except IdentityRejected:
        return False
    return is_address(contact.address)
