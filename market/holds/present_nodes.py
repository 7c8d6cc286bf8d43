"""The hold nodes that the members run now. They take every call that needs no vote, whatever its term.

A term lists its nodes for good, but a node may lose its key or its database, and its member may leave.
"""

import secrets
from collections.abc import Sequence
from typing import TypeVar

from chaincode.api import Record
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import decode, encode
from chaincode.escrow.hold_nodes import RegisteredNodes
from chaincode.escrow.records import Held, HoldNode, Term, TermRef
from market.holds import holds_pb2 as wire
from market.holds.declarations import Declaration
from market.holds.errors import NodeRefused, NodeSilent
from market.holds.nodes import NodeConnection
from market.holds.tls import OTHER_KEY
from network.client import AsyncClient, Refused

Result = TypeVar("Result")


async def read_present_nodes(client: AsyncClient) -> list[HoldNode]:
    """Return the node that each member has registered last. May raise `ClientError`."""
    try:
        return (await client.evaluate("escrow:read_hold_nodes", None, RegisteredNodes)).nodes
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
    # Before rules 9, the ledger shows only the nodes of terms.
    return (await client.evaluate("escrow:read_term", TermRef(), Term)).nodes


class PresentNodes:
    """A home's client for the present nodes. Each method may raise `NodeRefused` or `NodeSilent`.

    Parameters
    ----------
    nodes : one for each member that has registered one
    spare : the newest term's other nodes, which relay while a node is registered but not started yet
    """

    def __init__(self, nodes: Sequence[NodeConnection], spare: Sequence[NodeConnection] = ()) -> None:
        self._nodes = {node.name: node for node in nodes}
        self._spare = spare

    def key_of(self, organisation: str) -> bytes | None:
        """Return the public key of an organisation's node; None if it has no node, or has left."""
        node = self._nodes.get(organisation)
        return None if node is None else node.public_key

    async def declare(self, organisation: str, said: Declaration) -> None:
        """Send a declaration to one organisation's node only."""
        await self._node_of(organisation).call("Declare", wire.DeclareRequest(declaration=encode(said)))

    async def announce(self, organisation: str, said: Declaration, held: Held) -> None:
        """Send a seller's declaration to its organisation's hold node before the payment."""
        request = wire.AnnounceRequest(declaration=encode(said), held=encode(held))
        await self._node_of(organisation).call("Announce", request)

    async def has_sale(self, organisation: str, request: wire.FindSaleRequest) -> bool:
        """Tell whether an organisation's node knows a sale."""
        node = self._nodes.get(organisation)
        return node is not None and bool((await node.call("FindSale", request)).is_known)

    def _node_of(self, organisation: str) -> NodeConnection:
        if organisation not in self._nodes:
            raise NodeRefused("NO_NODE", f"{organisation} has no hold node: tell it yourself")
        return self._nodes[organisation]

    async def relay(self, function: str, argument: Record, result: type[Result]) -> Result:
        """Call an escrow function through a random node that answers.

        A function that returns nothing answers with an empty `Record`.
        """
        request = wire.RelayRequest(function=function, arguments=encode(argument))
        shuffled = secrets.SystemRandom().sample(list(self._nodes.values()), len(self._nodes))
        failures = []
        for node in (*shuffled, *self._spare):
            try:
                answer = await node.call("Relay", request)
            except NodeSilent as error:
                failures.append(error)
            except NodeRefused as refusal:
                if refusal.code != OTHER_KEY:
                    raise
                failures.append(NodeSilent(str(refusal)))
            else:
                return decode(answer.result, result)
        raise failures[0]
