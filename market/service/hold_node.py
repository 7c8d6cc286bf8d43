"""Run and register the market's hold node, and check that the nodes of the present term answer."""

import asyncio
from contextlib import AsyncExitStack
from typing import Final

from chaincode.escrow.errors import TermTooEarly
from chaincode.escrow.hold_nodes import TERM_S, RegisteredNodes
from chaincode.escrow.records import HoldNode, Term, TermRef
from market.agents.forecast.community import find_record
from market.endpoint import Endpoint
from market.holds.errors import HoldError
from market.holds.ledger import LedgerTime
from market.holds.server import HoldServer
from market.holds.tls import certificate_of
from market.service.health.moment import some_of
from market.service.market import Market
from market.storage.own_servers import HOLD_NODE, offers_private_trades, prepare_hold_node, runs_hold_node
from network.client import Refused
from wattloom.errors import WattloomError
from wattloom.health import Part, State
from wattloom.messages import Message, Remedy
from wattloom.supervision import Task

LOOK_S: Final = 15
"""Interval at which the servers of private trades are asked whether they answer, s."""

HOLD_NODES: Final = Task(
    Part.MARKET,
    "hold_nodes",
    "Homes that trade privately on their pages: offers, holds and payments wait.",
    "Remove the cause that the check names.",
    does="a term is open, and enough of its hold nodes answer",
    fails_as=State.WARNING,
)
SPARE_HOLD_NODES: Final = Task(
    Part.MARKET,
    "spare_hold_nodes",
    "Homes that trade privately: holds stop once a third of the hold nodes do not answer.",
    "Remove the cause that the check names.",
    does="all hold nodes answer",
)


class NotReady(WattloomError):
    """A server of private trades is not ready; the message says what is missing."""


async def keep_hold_node(market: Market, endpoint: Endpoint) -> None:
    """Run the service's hold node, if it has one, and watch the term's nodes until cancelled."""
    if runs_hold_node(market.town) or offers_private_trades(market.town):
        async with AsyncExitStack() as stack:
            await market.tasks.repeat(
                HOLD_NODES, _HoldNodeKeeper(market, endpoint, stack).step, every_s=LOOK_S
            )


class _HoldNodeKeeper:
    def __init__(self, market: Market, endpoint: Endpoint, stack: AsyncExitStack) -> None:
        self._market = market
        self._endpoint = endpoint
        self._stack = stack
        self._own: HoldNode | None = None
        self._server: HoldServer | None = None

    async def step(self) -> None:
        """Do what is missing for private trades to be held, and raise `NotReady` if something still is."""
        market = self._market
        if runs_hold_node(market.town) and self._server is None:
            self._own = prepare_hold_node(market.town).registration()
        try:
            registered = await self._register()
        finally:  # A node may open the next term when it starts, so its key is registered first.
            if self._own is not None:
                await self._serve()
        term = await find_record(market.utility, "escrow:read_term", TermRef(), Term)
        if term is None and self._own is not None and not registered.missing:
            term = await self._open_first_term()
        if term is None or term.ends_at_s < market.clock.seconds():
            raise NotReady(self._why_no_term(registered))
        self._require_seat(term, registered)
        await self._require_quorum(term)
        # A newcomer has the first half of the term to start its node.
        is_next_due = market.clock.seconds() > term.ends_at_s - TERM_S // 2
        if is_next_due and len(registered.nodes) <= 2 * len(registered.missing):
            raise NotReady(
                Message(
                    "no term can follow after %(day)s, because these members have no hold node: %(members)s",
                    day=market.day(term.ends_at_s),
                    members=some_of(registered.missing),
                    remedy=Remedy("ask them to run one"),
                )
            )

    async def _require_quorum(self, term: Term) -> None:
        """Raise `NotReady` if too few of the term's nodes answer, and only warn while the others suffice."""
        answers = await asyncio.gather(*map(_answers, term.nodes))
        silent = [node for node, answer in zip(term.nodes, answers, strict=True) if not answer]
        tasks = self._market.tasks
        if not silent:
            tasks.works(SPARE_HOLD_NODES)
            return
        nodes = some_of([f"{node.organisation} ({node.address})" for node in silent])
        remedy = Remedy("start each of them, or ask its organisation to")
        message = Message("these hold nodes do not answer: %(nodes)s", nodes=nodes, remedy=remedy)
        tasks.report(SPARE_HOLD_NODES.warning(message))
        if sum(answers) < term.quorum:
            raise NotReady(message)

    async def _register(self) -> RegisteredNodes:
        """Register the service's node, unless the administrator has chosen another; return all nodes."""
        utility, own = self._market.utility, self._own
        registered = await utility.evaluate("escrow:read_hold_nodes", None, RegisteredNodes)
        if own is None or own in registered.nodes:
            return registered
        if own.organisation not in (*registered.missing, *registered.of_markets):
            raise NotReady(
                Message(
                    "the administrator has registered another hold node", remedy=self._ask_administrator()
                )
            )
        await utility.submit("escrow:register_market_node", own)
        return await utility.evaluate("escrow:read_hold_nodes", None, RegisteredNodes)

    async def _serve(self) -> None:
        market = self._market
        if self._server is None:
            folder = prepare_hold_node(market.town)
            servers = market.settings.servers
            async with AsyncExitStack() as stack:
                client = await stack.enter_async_context(self._endpoint.client(folder.member()))
                clock = LedgerTime(market.clock.seconds, self._endpoint.clock)
                address = servers.listening(servers.hold_node_port)
                server = HoldServer(folder, address=address, client=client, clock=clock)
                stack.push_async_callback(server.stop)
                await server.start()
                self._stack.push_async_exit(stack.pop_all())
            self._server = server
        for check in await asyncio.to_thread(self._server.checks):
            market.tasks.report(check)

    async def _open_first_term(self) -> Term | None:
        utility = self._market.utility
        try:
            await utility.submit("escrow:open_term", None)
        except Refused as refusal:
            if refusal.code != TermTooEarly.code:  # another member was quicker
                raise
        return await find_record(utility, "escrow:read_term", TermRef(), Term)

    def _why_no_term(self, registered: RegisteredNodes) -> Message:
        town = self._market.town
        folder = town.path / (town.settings.trading.hold_node or HOLD_NODE)
        command = ["wattloom", "hold", "open-term", folder, "--as", town.keys / "bank"]
        remedy = Remedy(
            "wait until all have started their markets, or open a term once more than two thirds have a node",
            command=command,
        )
        if not registered.missing:
            return Message("no term is open", remedy=remedy)
        return Message(
            "no term is open, because these members have no hold node yet: %(members)s",
            members=some_of(registered.missing),
            remedy=remedy,
        )

    def _require_seat(self, term: Term, registered: RegisteredNodes) -> None:
        """Raise `NotReady` unless the term lists the organisation's present node."""
        market, own = self._market, self._own
        keys = {node.organisation: node.public_key for node in term.nodes}
        if (key := keys.get(market.settings.organisation)) and (own is None or key == own.public_key):
            return
        if market.settings.organisation in registered.missing:
            raise NotReady(Message("your hold node is not registered", remedy=self._ask_administrator()))
        day = market.day(term.ends_at_s - TERM_S // 2)
        raise NotReady(Message("your hold node is new, and serves from the next term on %(day)s", day=day))

    def _ask_administrator(self) -> Remedy:
        town = self._market.town
        folder = town.path / (town.settings.trading.hold_node or HOLD_NODE)
        command = ["wattloom", "hold", "register", folder, "--as", "ADMIN"]
        return Remedy("register the market's node with the administrator's key", command=command)


async def _answers(node: HoldNode) -> bool:
    try:
        await asyncio.to_thread(certificate_of, node.address, node.public_key)
    except HoldError:
        return False
    return True
