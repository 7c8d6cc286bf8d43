"""A home's view of the terms and their hold nodes, with one connection to each node."""

import asyncio
from collections.abc import Callable
from typing import Final

from chaincode.escrow.hold_nodes import TERM_S
from chaincode.escrow.records import HoldNode, Term, TermRef
from market.holds.nodes import HoldNodes, NodeConnection
from market.holds.present_nodes import PresentNodes, read_present_nodes
from network.client import AsyncClient

FRESH_S: Final = 600
"""How long the newest term and the present nodes are cached, s. A change of members changes both."""


class NodeDirectory:
    """Reads terms and nodes from the ledger, and caches them. Each method may raise `ClientError`."""

    def __init__(self, chain_id: str, client: AsyncClient, now_s: Callable[[], float]) -> None:
        self._chain_id = chain_id
        self._client = client
        self._now_s = now_s
        self._connections: dict[HoldNode, NodeConnection] = {}
        self._terms: dict[int, HoldNodes] = {}
        self._newest_until_s = 0.0
        self._present: PresentNodes | None = None
        self._present_until_s = 0.0
        self._can_hold: dict[int, bool] = {}

    async def close(self) -> None:
        """Give slower nodes a moment, and disconnect."""
        for nodes in self._terms.values():
            await nodes.wait_for_late_votes()
        await asyncio.gather(*(each.close() for each in self._connections.values()))

    async def of_term(self, number: int | None = None) -> HoldNodes:
        """Return the nodes that vote in a term, or in the newest; raise `Refused` if there is none."""
        if number is None and self._now_s() <= self._newest_until_s:
            number = max(self._terms)
        if number in self._terms:
            return self._terms[number]
        term = await self._client.evaluate("escrow:read_term", TermRef(number=number), Term)
        if number is None:
            next_due_s = term.ends_at_s - TERM_S // 2
            self._newest_until_s = min(self._now_s() + FRESH_S, next_due_s)
        nodes = HoldNodes(self._chain_id, term, list(map(self._connection, term.nodes)))
        return self._terms.setdefault(term.number, nodes)

    async def present(self) -> PresentNodes:
        """Return the nodes that take the calls which need no vote."""
        if self._present is None or self._now_s() > self._present_until_s:
            newest = (await self.of_term()).term
            nodes = await read_present_nodes(self._client)
            spare = [each for each in newest.nodes if each not in nodes]
            self._present = PresentNodes(
                list(map(self._connection, nodes)), list(map(self._connection, spare))
            )
            self._present_until_s = self._now_s() + FRESH_S
            self._can_hold.clear()
        return self._present

    async def terms_since(self, since_s: float, *, at_least: int = 0) -> list[Term]:
        """Return the terms that end at or after a time, oldest first, and `at_least` so many of the newest.

        A change of members opens a term early, so any number of terms may run at once.
        """
        found: list[Term] = []
        for number in range((await self.of_term()).term.number, 0, -1):
            term = (await self.of_term(number)).term
            if term.ends_at_s < since_s and len(found) >= at_least:
                break
            found.append(term)
        return found[::-1]

    async def can_hold(self, number: int) -> bool:
        """Tell whether a term still runs, and enough of its nodes are left for a quorum.

        The node of a member that has left is gone. A replaced node counts only while it still answers.
        """
        term = (await self.of_term(number)).term
        if self._now_s() > term.ends_at_s:
            return False
        present = await self.present()
        if number not in self._can_hold:
            of_members = [each for each in term.nodes if present.key_of(each.organisation)]
            replaced = [each for each in of_members if present.key_of(each.organisation) != each.public_key]
            left = len(of_members) - len(replaced)
            if left < term.quorum:
                left += sum(await asyncio.gather(*(self._connection(each).answers() for each in replaced)))
            self._can_hold[number] = left >= term.quorum
        return self._can_hold[number]

    async def holding_terms(self, until_s: int) -> list[Term]:
        """Return the terms whose nodes can hold money until a time, oldest first."""
        return [each for each in await self.terms_since(until_s) if await self.can_hold(each.number)]

    def _connection(self, node: HoldNode) -> NodeConnection:
        if node not in self._connections:
            self._connections[node] = NodeConnection(node)
        return self._connections[node]
