"""Repeat the withdrawals from purses that the ledger has lost in a restore.

The withdrawn money may since have bought other purses or been paid back to the family. If it also stayed in
the purse, the family would have it twice.
"""

import asyncio
from typing import Final

from sqlalchemy import delete, func, insert, select

from chaincode.accounts.records import Account, Party
from chaincode.api import Record
from chaincode.api.records import decode, encode, organisation_of
from chaincode.escrow.records import Reclaim, RestoreWithdrawal, Withdraw
from market.holds.database import HoldDatabase, SqlBooks, withdrawals
from market.holds.ledger import LedgerViews
from market.holds.lost_orders import AFTER_REFUSAL_S
from market.holds.rule import free_nano
from network.client import Refused
from wattloom import DAY_S
from wattloom.logs import log

KEPT_S: Final = 105 * DAY_S
"""How long the node keeps a withdrawal: at least as long as an order."""


class Withdrawals:
    """A hold node's copy of the withdrawals that it has relayed. Each step is safe to repeat."""

    def __init__(self, database: HoldDatabase, ledger: LedgerViews, organisation: str) -> None:
        self._database = database
        self._ledger = ledger
        self._organisation = organisation
        self._lost: list[Withdraw | Reclaim] = []
        self._refused_s: dict[tuple[str, int, int], float] = {}

    async def keep(self, done: Record) -> None:
        """Store a request that the ledger has executed, if it is a withdrawal that this node could repeat."""
        if not isinstance(done, Withdraw | Reclaim) or done.exit.party_id is None:
            return
        purse, term, _ = _place(done)
        nodes = {each.organisation for each in (await self._ledger.term(term)).nodes}
        if nodes == {self._organisation} == {organisation_of(purse)}:
            await asyncio.to_thread(self._add, done)

    async def compare(self) -> None:
        """Find the stored withdrawals that the ledger lacks."""
        self._lost = [each for each in await asyncio.to_thread(self._read) if not await self._is_done(each)]

    async def restore(self) -> None:
        """Repeat the lost withdrawals whose purses have enough money."""
        for newest in await asyncio.to_thread(self._read, only_newest=True):
            if newest not in self._lost and not await self._is_done(newest):
                await self.compare()  # the ledger was restored while the node ran
        self._lost = [each for each in self._lost if not await self._repeat(each)]

    async def _repeat(self, lost: Withdraw | Reclaim) -> bool:
        if await self._is_done(lost):
            return True
        client = self._ledger.client
        now_s = self._ledger.clock.contracts_s()
        place = _place(lost)
        if now_s < self._refused_s.get(place, 0) + AFTER_REFUSAL_S:
            return False
        try:
            await client.evaluate("accounts:statement", Party(party_id=str(lost.exit.party_id)), Account)
            if isinstance(lost, Withdraw) and not await self._is_covered(lost):
                return False
        except Refused:  # the ledger does not have the home or the series yet
            return False
        try:
            await client.submit("escrow:restore_withdrawal", _request(lost))
        except Refused as refusal:
            self._refused_s[place] = now_s
            log.warning("withdrawal not restored", payee=lost.exit.party_id, reason=str(refusal))
            return False
        log.info("withdrawal restored", payee=lost.exit.party_id)
        return await self._is_done(lost)  # refreshes the cached balance

    async def _is_done(self, stored: Withdraw | Reclaim) -> bool:
        purse, term, number = _place(stored)
        view = await self._ledger.ask(purse, term)
        if isinstance(stored, Withdraw):
            return number in view.purse.used
        return not view.balance_nano and (stored.opening is None or view.purse.filled)

    async def _is_covered(self, lost: Withdraw) -> bool:
        """Tell whether the purse covers the withdrawal in addition to its promises to sellers."""
        own = lost.held.commitment
        view = await self._ledger.purse(own, lost.held.opening)
        held = await asyncio.to_thread(SqlBooks(self._database).commitments, own.purse)
        return free_nano((it.commitment for it in held if it.commitment != own), view) >= own.amount_nano

    def _add(self, done: Withdraw | Reclaim) -> None:
        purse, _, number = _place(done)
        now_s = int(self._ledger.clock.contracts_s())
        same = (withdrawals.c.purse == purse) & (withdrawals.c.number == number)
        with self._database.writing() as connection:
            connection.execute(delete(withdrawals).where(same | (withdrawals.c.made_at_s < now_s - KEPT_S)))
            connection.execute(insert(withdrawals).values((purse, number, now_s, encode(_request(done)))))

    def _read(self, *, only_newest: bool = False) -> list[Withdraw | Reclaim]:
        """Return the stored withdrawals, oldest first; with `only_newest`, those of the latest second."""
        recent = withdrawals.c.made_at_s >= int(self._ledger.clock.contracts_s()) - KEPT_S
        found = select(withdrawals.c.request).where(recent).order_by(withdrawals.c.made_at_s)
        if only_newest:
            last_s = select(func.max(withdrawals.c.made_at_s)).scalar_subquery()
            found = found.where(withdrawals.c.made_at_s == last_s)
        with self._database.reading() as connection:
            stored = [decode(each, RestoreWithdrawal) for each in connection.execute(found).scalars()]
        return [request for each in stored if (request := each.withdraw or each.reclaim)]


def _place(request: Withdraw | Reclaim) -> tuple[str, int, int]:
    """Return a request's purse, term and commitment number. The number of a reclaim is 0."""
    if isinstance(request, Reclaim):
        return request.purse, request.term, 0
    commitment = request.held.commitment
    return commitment.purse, commitment.term, commitment.number


def _request(lost: Withdraw | Reclaim) -> RestoreWithdrawal:
    return RestoreWithdrawal(reclaim=lost) if isinstance(lost, Reclaim) else RestoreWithdrawal(withdraw=lost)
