"""Signed orders and offers through the gateway: throughput, confirmation, CPU; measured as transfers are.

Every client is a home with its own key and TLS connection. Homes of even number sell, the others buy; each
puts 20 orders into a slot's book, then goes on to the next slot. Offers go to open requests in turn, as long
as each takes any.
"""

import asyncio
import tempfile
import time
from collections import Counter
from pathlib import Path
from typing import Any

from benchmarks.gateway import measure
from benchmarks.members import CHAIN_ID, ORGANISATION
from chaincode.auction.messages import PlaceOffer, PlaceOrder, RequestEnergy
from chaincode.auction.records import MAX_OFFERS, MAX_ORDERS_OF_HOME, OrderTerms, Request, Side
from identity.certificates import BACKDATE_S, Authority
from identity.tls import TlsAuthority
from loadtest.generator.traffic import SLOT_S
from loadtest.testbed.community import Community
from loadtest.testbed.servers import serving
from network.client import AsyncClient
from network.solo.start import create_ledger

CLIENTS = (16, 64)
SECONDS = 6.0
PRICE = 300_000
DAYS = 4
OFFERS_S = 7_200
REQUESTS = 40
"""Open at a time: together they take 20,000 offers."""


def run(clients: tuple[int, ...] = CLIENTS, seconds: float = SECONDS) -> list[dict[str, Any]]:
    """Return one figure per kind of bid and number of clients."""
    return [
        {"call": kind, **figure}
        for kind in ("place_order", "place_offer")
        for count in clients
        for figure in [_figure(kind, count, seconds)]
    ]


def _figure(kind: str, count: int, seconds: float) -> dict[str, Any]:
    """Return the figure of one kind of bid on a ledger of its own, so that no figure depends on another."""
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        authority = Authority.create(
            "bench CA", organisation=ORGANISATION, not_before_s=int(time.time()) - BACKDATE_S
        )
        folder = create_ledger(Path(scratch, "ledger"), chain_id=CHAIN_ID, organisations=[authority])
        ca_pem = TlsAuthority.load(folder.tls_path).ca_pem
        with serving(folder) as (address, process):
            community = Community([address], ca_pem=ca_pem, authority=authority)
            street = Street(community, homes=count, requests=REQUESTS if kind == "place_offer" else 0)
            act = street.order if kind == "place_order" else street.offer
            return asyncio.run(
                measure(street.homes, address, ca_pem, process.pid, seconds, Path(scratch), act=act)
            )


class Street:
    """Homes of a community, and its market with open requests for energy in its first slot."""

    def __init__(self, community: Community, *, homes: int, requests: int) -> None:
        self.homes = [community.add_home(scale=100).identity for _ in range(homes)]
        self._first = community.open_market(days=DAYS)
        asking = community.add_home(scale=100).client
        need = RequestEnergy(
            market_id=self._first.market_id,
            start_s=self._first.slot_start_s,
            duration_s=SLOT_S,
            need_wh=1_000,
            offers_s=OFFERS_S,
        )
        self._requests = [
            asking.submit("auction:request_energy", need, Request).result for _ in range(requests)
        ]
        self._sent: Counter[int] = Counter()

    async def order(self, client: AsyncClient, index: int) -> None:
        """Place a home's next order."""
        slot, self._sent[index] = self._sent[index] // MAX_ORDERS_OF_HOME, self._sent[index] + 1
        side = Side.BUY if index % 2 else Side.SELL
        terms = OrderTerms(side=side, energy_wh=1_000, price_nano_per_wh=PRICE + self._sent[index])
        slot_start_s = self._first.slot_start_s + slot * SLOT_S
        placed = PlaceOrder(market_id=self._first.market_id, slot_start_s=slot_start_s, terms=terms)
        await client.submit("auction:place_order", placed)

    async def offer(self, client: AsyncClient, index: int) -> None:
        """Make a home's next offer, to the request after that of its last."""
        number, self._sent[-1] = self._sent[-1], self._sent[-1] + 1
        if number >= REQUESTS * MAX_OFFERS:
            raise RuntimeError("all requests have as many offers as they take: measure for less time")
        asked = self._requests[number % REQUESTS]
        placed = PlaceOffer(
            market_id=self._first.market_id,
            slot_start_s=asked.slot_start_s,
            request_id=asked.request_id,
            energy_wh=10,
            price_nano_per_wh=PRICE + index,
        )
        await client.submit("auction:place_offer", placed)
