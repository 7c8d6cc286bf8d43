"""Resubmit the signed orders of purses that the ledger has lost in a restore.

A restored ledger has not charged the payers of these orders, but the purses remain valid. Unless the hold
node resubmits the orders, the organisation pays for the purses.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace
from sqlalchemy import delete, func, insert, select

from chaincode.accounts.records import Account, Party
from chaincode.api import NotFound
from chaincode.api.records import decode, encode, is_bearer
from chaincode.escrow.records import (
    Exit,
    Order,
    Ordered,
    OrderRef,
    PageOfOrders,
    RestoreOrder,
    Series,
    SeriesRef,
    Term,
)
from chaincode.escrow.statements import purpose_of
from market.holds.database import DeclaredTrades, HoldDatabase, SqlBooks, orders
from market.holds.ledger import LedgerViews
from market.holds.rule import free_nano
from network.client import Refused, list_all_async
from wattloom.health import Check, CheckDefinition, Part
from wattloom.logs import log
from wattloom.messages import Message, Text

KEPT_TERMS: Final = 6
"""Number of terms for which the node keeps orders; together they cover three months."""

AFTER_REFUSAL_S: Final = 3_600
"""Pause before a refused order is sent again, s. Each refused attempt takes up space in a block."""

NAMED: Final = 3

LOST_ORDERS: Final = CheckDefinition(
    Part.HOLDS,
    "lost_orders",
    "The utility: it pays for purses whose orders a restore has lost, until their payers are charged again.",
    "Book the payers' deposits since the backup again. The node then charges them by itself.",
)


class SignedOrders:
    """A node's copy of the orders that its organisation has signed; each step is safe to repeat."""

    def __init__(self, database: HoldDatabase, ledger: LedgerViews, organisation: str) -> None:
        self._database = database
        self._ledger = ledger
        self._organisation = organisation
        self._lost: list[RestoreOrder] = []
        self._refused_s: dict[str, float] = {}  # by order
        self._holders: dict[str, str | None] = {}  # by purse that cannot pay

    async def keep(self, signed: Sequence[Ordered]) -> None:
        """Store the given orders that belong to this organisation, are signed, and are not stored yet."""
        own = [each for each in signed if each.signatures and each.order.organisation == self._organisation]
        if own:
            await asyncio.to_thread(self._add, [(each, self._request(each)) for each in own])

    async def forget(self, newest: Term) -> None:
        """Delete the orders of old terms."""
        first = await self._ledger.first_term(newest, at_least=KEPT_TERMS)

        def forget() -> None:
            with self._database.writing() as connection:
                connection.execute(delete(orders).where(orders.c.term < first))

        await asyncio.to_thread(forget)

    async def compare(self) -> None:
        """Find the stored orders that are missing or unsigned on the ledger, and note them as lost."""
        stored = await asyncio.to_thread(self._read)
        signed = set[str]()
        for term in {each.order.term for each in stored}:
            asked = PageOfOrders(organisation=self._organisation, term=term)
            listed = list_all_async(self._ledger.client, "escrow:list_orders", asked, Ordered)
            signed |= {each.order_id async for each in listed if each.signatures}
        self._lost = [each for each in stored if purpose_of(each.order) not in signed]

    async def restore(self) -> None:
        """Resubmit the lost orders whose payers have enough money."""
        for newest in await asyncio.to_thread(self._read, only_newest=True):
            if newest not in self._lost and not await self._is_signed(newest):
                await self.compare()  # the ledger was restored while the node ran
        self._lost = [each for each in self._lost if not await self._put_back(each)]

    def check(self) -> Check:
        """Return a health check that names the payers who have not yet been charged for lost orders."""
        if not (lost := self._lost):
            return LOST_ORDERS.ok(Message("the ledger has all orders that the node has signed"))
        owed_nano: dict[str, int] = {}
        for order in lost:
            payer = self._holders.get(order.payer) or order.payer
            owed_nano[payer] = owed_nano.get(payer, 0) + order.order.total_nano
        named = [f"{payer} ({nano / 1e9:.2f})" for payer, nano in owed_nano.items()]
        payers: Text = ", ".join(named[:NAMED])
        if len(named) > NAMED:
            payers = Message("%(names)s and %(count)s more", names=payers, count=len(named) - NAMED)
        return LOST_ORDERS.warning(Message("purses are not paid for by %(payers)s", payers=payers))

    async def _put_back(self, lost: RestoreOrder) -> bool:
        if await self._is_signed(lost):  # another process was first, or the wallet has ordered again
            return True
        order_id = purpose_of(lost.order)
        now_s = self._ledger.clock.contracts_s()
        if now_s < self._refused_s.get(order_id, 0) + AFTER_REFUSAL_S:
            return False
        try:
            if await self._find(lost) is None:
                if (payable := await self._payable(lost)) is None:
                    return False
                lost = payable
            await self._ledger.client.evaluate("escrow:read_series", _series_of(lost.order), Series)
        except Refused:  # the ledger does not have the home or the series yet
            return False
        try:
            await self._ledger.client.submit("escrow:restore_order", lost)
        except Refused as refusal:
            self._refused_s[order_id] = now_s
            log.warning("order not restored", payer=lost.payer, reason=str(refusal))
            return False
        log.info("order restored", payer=lost.payer, amount_nano=lost.order.total_nano)
        if is_bearer(lost.payer):
            await self._free_nano(lost)  # refreshes the cached balance
        return True

    async def _payable(self, lost: RestoreOrder) -> RestoreOrder | None:
        """Return the order with a payer that has enough money, or None if there is no such payer.

        If the payer is a purse whose earnings were lost, the home that owns the purse pays instead.
        """
        if await self._free_nano(lost) >= lost.order.total_nano:
            return lost
        if not is_bearer(lost.payer):
            return None
        holder = await asyncio.to_thread(DeclaredTrades(self._database).holder_of, lost.payer)
        self._holders[lost.payer] = holder
        if holder is None:
            return None
        return await self._payable(replace(lost, payer=holder, payer_term=None, opening=None))

    async def _is_signed(self, stored: RestoreOrder) -> bool:
        return (ordered := await self._find(stored)) is not None and bool(ordered.signatures)

    async def _find(self, stored: RestoreOrder) -> Ordered | None:
        order = stored.order
        asked = OrderRef(term=order.term, organisation=order.organisation, order_id=purpose_of(order))
        try:
            return await self._ledger.client.evaluate("escrow:read_order", asked, Ordered)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
        return None

    async def _free_nano(self, lost: RestoreOrder) -> int:
        """Return the free money of an order's payer, without credit or money promised to sellers."""
        if not is_bearer(lost.payer):
            party = Party(party_id=lost.payer)
            return (await self._ledger.client.evaluate("accounts:statement", party, Account)).own_nano
        held = await asyncio.to_thread(SqlBooks(self._database).commitments, lost.payer)
        term = held[0].commitment.term if held else lost.payer_term or lost.order.term
        view = await self._ledger.ask(lost.payer, term)
        unopened_nano = 0 if lost.opening is None or view.purse.filled else lost.opening.amount_nano
        own = purpose_of(Exit(order=lost.order))
        others = (each.commitment for each in held if each.commitment.purpose != own)
        return free_nano(others, view) + unopened_nano

    def _request(self, signed: Ordered) -> RestoreOrder:
        term, opening = self._ledger.seen(signed.payer) if is_bearer(signed.payer) else (None, None)
        return RestoreOrder(
            order=signed.order,
            payer=signed.payer,
            signatures=signed.signatures,
            payer_term=term,
            opening=opening,
        )

    def _add(self, signed: Sequence[tuple[Ordered, RestoreOrder]]) -> None:
        with self._database.writing() as connection:
            for ordered, request in signed:
                known = select(orders.c.term).where(orders.c.order_id == ordered.order_id)
                if connection.execute(known).first() is None:
                    row = ordered.order_id, ordered.order.term, ordered.made_at_s, encode(request)
                    connection.execute(insert(orders).values(row))

    def _read(self, *, only_newest: bool = False) -> list[RestoreOrder]:
        """Return the stored orders, or with `only_newest` only those with the latest timestamp.

        The oldest order comes first, because its purses may have paid for a later order.
        """
        found = select(orders.c.request).order_by(orders.c.made_at_s)
        if only_newest:
            found = found.where(orders.c.made_at_s == select(func.max(orders.c.made_at_s)).scalar_subquery())
        with self._database.reading() as connection:
            return [decode(each, RestoreOrder) for each in connection.execute(found).scalars()]


def _series_of(order: Order) -> SeriesRef:
    return SeriesRef(organisation=order.organisation, term=order.term, amount_nano=order.amount_nano)
