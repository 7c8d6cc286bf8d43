"""Real servers of a backbone on free ports, and homes that negotiate over them."""

import asyncio
import time
from contextlib import AsyncExitStack, asynccontextmanager

from identity.tls import TlsAuthority
from market.negotiation.negotiator import Negotiator
from market.negotiation.routing import Backbone
from market.negotiation.sealing import NegotiationKey
from market.negotiation.server import BackboneServer
from market.negotiation.terms import Terms
from wattloom.ports import free_ports

START_S = int(time.time()) - 3_600
TLS = TlsAuthority.create("test TLS", not_before_s=START_S)
SERVER_TLS = TLS.issue_server(not_before_s=START_S)


def terms(price=250, **changes):
    now_s = int(time.time())
    usual = {"energy_wh": 1_000, "starts_at_s": now_s + 600, "expires_at_s": now_s + 4_200}
    return Terms(price_nano_per_wh=price, **{**usual, **changes})


def backbone_of(count):
    addresses = {f"s{number:02d}": f"127.0.0.1:{port}" for number, port in enumerate(free_ports(count))}
    return Backbone(addresses, ca_certificate=TLS.ca_pem)


@asynccontextmanager
async def running(count, *, kind=BackboneServer, **options):
    """Run so many servers; yield the backbone, and the servers by name."""
    backbone = backbone_of(count)
    async with AsyncExitStack() as stack:
        servers = {}
        for name in backbone.addresses:
            servers[name] = kind(backbone, name, tls=SERVER_TLS, **options)
            await servers[name].start()
            stack.push_async_callback(servers[name].stop)
        yield backbone, servers


async def kill(server):
    """End a server at once, as if its process had been killed."""
    await server._rpc._server.stop(None)


def key_near(backbone, name):
    """Return a new key for which a server is responsible."""
    while backbone.nearest((key := NegotiationKey.generate()).place)[0] != name:
        pass
    return key


@asynccontextmanager
async def two_homes(backbone, *, seller=None, buyer=None, seller_via=None, buyer_via=None):
    """Yield two connected homes, each with its address."""
    seller, buyer = seller or NegotiationKey.generate(), buyer or NegotiationKey.generate()
    async with (
        Negotiator(backbone, seller, via=seller_via) as one,
        Negotiator(backbone, buyer, via=buyer_via) as other,
    ):
        yield one, seller.place.hex(), other, buyer.place.hex()


async def next_message(home):
    async with asyncio.timeout(30):
        return await home.next_message()
