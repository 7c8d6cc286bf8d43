"""Private trades in simulated towns: hold nodes and a backbone in this process, and a neighbour."""

import asyncio
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Final

from chaincode.accounts.records import Amount, PaymentRef
from chaincode.escrow.errors import TermTooEarly
from chaincode.escrow.hold_nodes import TERM_S
from chaincode.escrow.records import Series, SeriesRef, Term, TermRef
from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.parsing import parse
from identity.tls import TlsAuthority, TlsIdentity
from market.agents.forecast.community import find_record
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import TradeStage
from market.agents.private.trader import STEP_S
from market.billing.bank.collection import find_payments
from market.endpoint import Endpoint
from market.holds.folder import HoldFolder, HoldSettings
from market.holds.ledger import LedgerTime
from market.holds.server import HoldServer
from market.negotiation.errors import MessageRefused
from market.negotiation.routing import Backbone
from market.negotiation.server import BackboneServer
from market.negotiation.terms import Side
from market.portal.tour.takeover import is_taken_over
from market.service.market import Market, submit_once
from market.service.private_trading import desk_of
from market.storage.folder import KEY_DAYS, SETTINGS, Town
from market.storage.own_servers import AMOUNTS_NANO, offers_private_trades
from market.units import NANO
from network.client import AsyncClient, Refused
from network.consortium import governance
from network.consortium.layout import NetworkFolder
from wattloom.ports import free_address

NODE, BACKBONE, RELAY = "node", "backbone", "relay"
ADMIN: Final = "hold-admin"

FUNDS_NANO: Final = 100 * NANO
"""Own money of a demo's homes that trade privately; their daily bills draw on it, too."""

LOOK_AGAIN_S: Final = 0.05
NEIGHBOUR_PRICE_NANO_PER_WH: Final = 180_000


def prepare_private_trades(towns: Sequence[Town], *, amounts_nano: Sequence[int] = AMOUNTS_NANO) -> None:
    """Set up a hold node for each town, and one shared backbone. The caller must then reopen the towns.

    Towns that have them stay as they are.
    """
    if all(map(offers_private_trades, towns)):
        return
    since_s = int(time.time()) - BACKDATE_S
    authority = TlsAuthority.create("backbone TLS", not_before_s=since_s)
    servers = {RELAY: free_address()}
    authority.issue_server(not_before_s=since_s).save(towns[0].path / BACKBONE / RELAY)
    for town in towns:
        Backbone(servers, ca_certificate=authority.ca_pem).save(town.path / BACKBONE)
        ledger = town.settings.ledger
        settings = HoldSettings(
            chain_id=town.settings.chain_id,
            gateways=list(ledger.gateways or [ledger.address]),
            gateway_ca=f"../{ledger.gateway_ca if ledger.gateways else 'ledger/tls/tls-ca.pem'}",
            member="../keys/bank",
            address=free_address(),
            amounts_nano=tuple(amounts_nano),
            record_s=1,
        )
        HoldFolder.create(town.path / NODE, settings).database().close()  # bills may read it before it serves
        file, section = town.path / SETTINGS, "[trading]\n"
        before, _, after = f"{file.read_text()}\n".partition(f"\n{section}")
        named = f'hold_node = "{NODE}"\nbackbone = "{BACKBONE}/backbone.yaml"\n'
        files.replace(file, f"{before}\n{section}{named}{after}".encode(), mode=files.PUBLIC)


@asynccontextmanager
async def serving_private_trades(
    markets: Sequence[Market], endpoint: Endpoint, network: Path | None = None
) -> AsyncIterator[None]:
    """Run the backbone and the hold nodes of prepared towns on this loop, once purses can be ordered.

    Towns with an issuing CA need the folder of their `network`, whose administrators register the nodes.
    """
    async with AsyncExitStack() as stack:
        folder = markets[0].town.path / BACKBONE
        relay = BackboneServer(
            Backbone.load(folder / "backbone.yaml"), RELAY, tls=TlsIdentity.load(folder / RELAY)
        )
        await relay.start()
        stack.push_async_callback(relay.stop)
        nodes = [HoldFolder(each.town.path / NODE) for each in markets]
        for market, node in zip(markets, nodes, strict=True):
            await submit_once(
                administrator(market, network), "escrow:register_hold_node", node.registration()
            )
        await _open_term_if_due(markets[0])
        for market, node in zip(markets, nodes, strict=True):
            clock = LedgerTime(market.clock.seconds, endpoint.clock)
            client = endpoint.client(node.member())
            server = HoldServer(node, address=node.settings.address, client=client, clock=clock)
            await server.start()
            stack.push_async_callback(server.stop)
        for market, node in zip(markets, nodes, strict=True):
            await _await_series(market, node.settings.amounts_nano[-1])
        yield


def administrator(market: Market, network: Path | None = None) -> AsyncClient:
    """Return a client that may register a hold node. Its key is stored, as the ledger accepts no other."""
    town = market.town
    if network is not None and town.has_issuing_authority():
        admin = governance.administrator(NetworkFolder.open(network), town.settings.organisation)
        return market.utility.acting_as(admin)
    if not (town.keys / ADMIN).exists():
        since_s = parse(town.member("utility").certificate).not_before_s
        authority = Authority.load(town.keys / "ca")
        admin = authority.issue_client(ADMIN, role="consortium-admin", not_before_s=since_s, days=KEY_DAYS)
        admin.save(town.keys / ADMIN)
    return market.member(ADMIN)


async def _open_term_if_due(market: Market) -> None:
    term = await find_record(market.utility, "escrow:read_term", TermRef(), Term)
    if term is not None and market.clock.seconds() <= term.ends_at_s - TERM_S // 2:
        return
    try:
        await market.utility.submit("escrow:open_term", None)
    except Refused as refusal:
        if refusal.code != TermTooEarly.code:
            raise


async def _await_series(market: Market, amount_nano: int) -> None:
    term = await market.utility.evaluate("escrow:read_term", TermRef(), Term)
    last = SeriesRef(organisation=market.settings.organisation, term=term.number, amount_nano=amount_nano)
    while True:
        with suppress(Refused):
            await market.utility.evaluate("escrow:read_series", last, Series)
            return
        await asyncio.sleep(LOOK_AGAIN_S)


async def give_money(market: Market, home: str, amount_nano: int, *, reference: str = "deposit") -> None:
    """Book a home's transfer into its account, once for each reference."""
    paid = Amount(party_id=market.town.party(home), amount_nano=amount_nano, reference=reference)
    bank = market.member("bank")
    if not await find_payments(bank, [PaymentRef(party_id=paid.party_id, reference=reference)]):
        await submit_once(bank, "accounts:mint", paid)


async def play_neighbour(
    market: Market, home: str, *, price_nano_per_wh: int = NEIGHBOUR_PRICE_NANO_PER_WH
) -> None:
    """Answer a home's offers: accept the given price or better, and else make a counter-offer.

    This runs until it is cancelled, or until a visitor takes the home over.
    """
    desk = desk_of(market.town, home)
    if desk.code() is None:
        desk.new_code()
    while not is_taken_over(market.town, home):
        answer_offers(desk, int(market.clock.seconds()), price_nano_per_wh)
        await asyncio.sleep(STEP_S)


def answer_offers(
    desk: PrivateTradeStore, now_s: int, price_nano_per_wh: int = NEIGHBOUR_PRICE_NANO_PER_WH
) -> None:
    """Accept or counter each trade whose turn it is; a sale from a public offer has that offer's price."""
    for trade in (each for each in desk.trades() if each.stage(now_s) is TradeStage.YOUR_TURN):
        offer = desk.offer_with_key(trade.key)
        wanted_nano_per_wh = price_nano_per_wh if offer is None else offer.terms.price_nano_per_wh
        more_nano = trade.terms.price_nano_per_wh - wanted_nano_per_wh
        with suppress(MessageRefused):  # the other side was quicker
            if offer is not None and trade.terms.energy_wh > offer.free_wh(desk.trades()):
                desk.leave(trade.trade_id, at_s=now_s)
            elif (more_nano if trade.side is Side.SELLER else -more_nano) >= 0:
                desk.accept(trade.trade_id, answers=trade.answers, at_s=now_s)
            else:
                desk.counter(
                    trade.trade_id,
                    answers=trade.answers,
                    energy_wh=trade.terms.energy_wh,
                    price_nano_per_wh=wanted_nano_per_wh,
                    at_s=now_s,
                )
