"""The background tasks that a hold node performs on the ledger for its organisation.

The node opens terms, signs the purses that homes have paid for, records the Merkle root of its commitments,
reconciles private trades with other organisations, and reports holders who have signed two commitments with
the same number. After the ledger is restored, the node also resubmits the lost orders and withdrawals. Each
task is safe to repeat, so a node that was killed continues where it stopped.
"""

import asyncio
from typing import Final

from chaincode.api import NotFound, Record
from chaincode.api.records import organisation_of
from chaincode.api.versions import TERMS_FOLLOW_MEMBERS
from chaincode.escrow.hold_nodes import TERM_S, TermStatus
from chaincode.escrow.purses import SIGN_S
from chaincode.escrow.records import (
    OpenSeries,
    Ordered,
    PageOfOrders,
    PageOfPayments,
    Paid,
    Purse,
    PurseRef,
    PurseView,
    ReportConflict,
    Series,
    SeriesRef,
    SignOrder,
    Term,
    TermRef,
)
from identity.errors import IdentityRejected, KeyFileError
from market.holds.across import Agreements
from market.holds.database import DeclaredTrades
from market.holds.folder import HoldFolder
from market.holds.ledger import LedgerViews, read_root
from market.holds.lost_orders import SignedOrders
from market.holds.lost_withdrawals import Withdrawals
from market.holds.roots import HoldTree
from network.client import Event, Refused, list_all_async
from wattloom.health import Part
from wattloom.logs import log
from wattloom.supervision import Supervisor, Task

RETRY_S: Final = 5.0
EVERY_S: Final = 60.0
SIGNED_AT_ONCE: Final = 32
IN_TIME_S: Final = SIGN_S // 2
"""Maximum age of an order that the node still signs, s. It is half of `SIGN_S`, so that the payer cannot
cancel an order while it is being signed.
"""

DUTIES: Final = Task(
    Part.HOLDS,
    "duties",
    "Homes that trade privately: orders of purses are not signed, and holds are not recorded on the ledger.",
    "Remove the cause that the check names. The node then goes on by itself.",
    does="follows the ledger, signs purses and records holds",
)


class Duties:
    """Runs a node's background tasks on its service's event loop, and restarts them after a failure."""

    def __init__(
        self,
        folder: HoldFolder,
        ledger: LedgerViews,
        tree: HoldTree,
        trades: DeclaredTrades,
        agreements: Agreements,
        signed: SignedOrders,
        withdrawals: Withdrawals,
    ) -> None:
        self._folder = folder
        self._ledger = ledger
        self._client = ledger.client
        self._tree = tree
        self._trades = trades
        self._agreements = agreements
        self._signed = signed
        self._withdrawals = withdrawals
        self._sales: dict[str, dict[str, int]] = {}  # by purse and commitment: what was paid, nano
        self._organisation = folder.registration().organisation
        self._amounts = folder.settings.amounts_nano
        self.tasks: Final = Supervisor()
        self._loop = asyncio.get_running_loop()
        self._task: asyncio.Task[None] | None = None
        self._orders: asyncio.Queue[Ordered] = asyncio.Queue()

    def start(self) -> None:
        """Start the tasks, including work left from an earlier run."""
        self._task = asyncio.create_task(self._run())

    async def stop(self) -> None:
        """Stop the tasks. Unfinished work is resumed at the next start."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def report(self, evidence: ReportConflict) -> None:
        """Report a double-signed commitment to the ledger, which freezes the purse; thread-safe."""
        asyncio.run_coroutine_threadsafe(self._submit("escrow:report_conflict", evidence), self._loop)

    async def _run(self) -> None:
        self.tasks.works(DUTIES)
        while True:
            try:
                async with asyncio.TaskGroup() as group:
                    for duty in (
                        self._follow_ledger,
                        self._open_terms,
                        self._sign_orders,
                        self._restore_orders,
                        self._record_holds,
                        self._agree_on_trades,
                        self._report_recovery,
                    ):
                        group.create_task(duty())
            except* Exception as errors:  # noqa: BLE001 - whatever it is, the duties begin again
                self.tasks.fails(DUTIES, errors)
            await asyncio.sleep(RETRY_S)

    async def _report_recovery(self) -> None:
        """Report the tasks as healthy again once they have run for a while, and the ledger answers."""
        if self.tasks.is_failing(DUTIES):
            await asyncio.sleep(RETRY_S)
            await self._client.describe()
            self.tasks.works(DUTIES)

    async def _follow_ledger(self) -> None:
        """Read the existing orders, then handle each new event."""
        height = (await self._client.describe()).height
        newest = await self._newest_term()
        if newest is not None:
            await self._begin_term(newest)
            for number in range(await self._ledger.first_term(newest, at_least=2), newest.number + 1):
                await self._read_sales(number)
                await self._read_orders(number)
        async for event in self._client.events(height + 1, contract="escrow"):
            await self._handle_event(event)

    async def _handle_event(self, event: Event) -> None:
        match event.name:
            case "term_opened":
                await self._begin_term(event.read(Term))
            case "purses_ordered":
                self._orders.put_nowait(event.read(Ordered))
            case "order_signed":
                await self._signed.keep([event.read(Ordered)])
            case "settled":
                self._note_sale(event.read(Paid))
            case "purse_frozen":
                frozen = event.read(Purse)
                await self._ledger.ask(frozen.purse, frozen.term)

    async def _open_terms(self) -> None:
        """Open the next term when it is due. Any node may do this for all nodes.

        The members open the first one, when all their nodes are registered.
        """
        while True:
            if await self._is_next_term_due():
                await self._submit("escrow:open_term", None)
            await asyncio.sleep(EVERY_S)

    async def _is_next_term_due(self) -> bool:
        """Tell whether half of the newest term has passed, or the members have changed."""
        newest = await self._newest_term()
        if newest is None:
            return False
        if self._ledger.clock.contracts_s() > newest.ends_at_s - TERM_S // 2:
            return True
        if (await self._client.describe()).rules_version < TERMS_FOLLOW_MEMBERS:
            return False
        return (await self._client.evaluate("escrow:read_term_status", None, TermStatus)).is_next_due

    async def _newest_term(self) -> Term | None:
        try:
            return await self._client.evaluate("escrow:read_term", TermRef(), Term)
        except Refused as refusal:
            if refusal.code == NotFound.code:
                return None
            raise

    async def _begin_term(self, term: Term) -> None:
        """Publish the keys that sign this term's purses, and delete the commitments of ended terms."""
        first = await self._ledger.first_term(term, at_least=2)
        earlier = [await self._ledger.term(number) for number in range(first, term.number)]
        have_served = {node.organisation for each in earlier for node in each.nodes}
        self._ledger.former_members = have_served - {node.organisation for node in term.nodes}
        await asyncio.to_thread(self._tree.forget, first_term=first)
        await self._signed.forget(term)
        for amount_nano in self._amounts:
            key = await asyncio.to_thread(self._folder.make_series_key, term.number, amount_nano)
            series = await self._find_series(term.number, amount_nano)
            if series is None or series.blind_key != key.blind_key:
                await self._submit(
                    "escrow:open_series", OpenSeries(amount_nano=amount_nano, blind_key=key.blind_key)
                )

    async def _find_series(self, term: int, amount_nano: int) -> Series | None:
        wanted = SeriesRef(organisation=self._organisation, term=term, amount_nano=amount_nano)
        try:
            return await self._client.evaluate("escrow:read_series", wanted, Series)
        except Refused as refusal:
            if refusal.code == NotFound.code:
                return None
            raise

    async def _read_orders(self, term: int) -> None:
        if self._amounts:
            asked = PageOfOrders(organisation=self._organisation, term=term)
            listed = list_all_async(self._client, "escrow:list_orders", asked, Ordered)
            await self._signed.keep(found := [each async for each in listed])
            for ordered in found:
                self._orders.put_nowait(ordered)

    async def _read_sales(self, term: int) -> None:
        if self._amounts:
            async for paid in list_all_async(
                self._client, "escrow:list_paid", PageOfPayments(term=term), Paid
            ):
                self._note_sale(paid)

    def _note_sale(self, paid: Paid) -> None:
        if organisation_of(paid.payee) == self._organisation:
            self._sales.setdefault(paid.payee, {})[paid.commitment_id] = paid.amount_nano

    async def _sign_orders(self) -> None:
        while True:
            waiting = [await self._orders.get()]
            while len(waiting) < SIGNED_AT_ONCE and not self._orders.empty():
                waiting.append(self._orders.get_nowait())
            await asyncio.gather(*map(self._sign, waiting))

    async def _sign(self, ordered: Ordered) -> None:
        """Blind-sign an order of purses, unless it is signed, too old, or paid from undeclared sales."""
        order = ordered.order
        if ordered.signatures or order.organisation != self._organisation:
            return
        block_time_s = (await self._client.describe()).block_time_s
        if block_time_s > ordered.made_at_s + IN_TIME_S:
            log.error("order too old to be signed", order_id=ordered.order_id)
            return
        if await self._takes_undeclared(ordered):
            log.info("order waits: its purse has earned undeclared money", order_id=ordered.order_id)
            self._loop.call_later(RETRY_S, self._orders.put_nowait, ordered)
            return
        try:
            key = self._folder.series_key(order.term, order.amount_nano)
            signatures = [await asyncio.to_thread(key.blind_sign, each) for each in order.blinded]
        except (IdentityRejected, KeyFileError) as error:  # a restore may have lost an earlier term's key
            log.warning("order not signed", order_id=ordered.order_id, reason=str(error))
            return
        signing = SignOrder(term=order.term, order_id=ordered.order_id, signatures=signatures)
        await self._submit("escrow:sign_order", signing)

    async def _takes_undeclared(self, ordered: Ordered) -> bool:
        """Tell whether an order has spent money that its purse received from undeclared sales.

        Undeclared money may stay in a purse, because anybody can pay into a purse for a deal that its holder
        never sees and therefore cannot declare.
        """
        if not (sold := self._sales.get(ordered.payer)):
            return False
        declared = await asyncio.to_thread(self._trades.sold_by, ordered.payer)
        if sold.keys() <= declared:
            return False
        # The balance is the same whichever term is named.
        asked = PurseRef(purse=ordered.payer, term=ordered.order.term)
        view = await self._client.evaluate("escrow:read_purse", asked, PurseView)
        return view.balance_nano < sum(nano for name, nano in sold.items() if name not in declared)

    async def _restore_orders(self) -> None:
        await self._signed.compare()
        await self._withdrawals.compare()
        while True:
            # Withdrawals first, because their money may have paid for orders.
            await self._withdrawals.restore()
            await self._signed.restore()
            await asyncio.sleep(min(EVERY_S, self._folder.settings.record_s))

    async def _record_holds(self) -> None:
        """Every `record_s`, put the Merkle root of the certified commitments on the ledger, if it is new."""
        recorded = await read_root(self._client, self._organisation)
        while True:
            if recorded is not None:
                await asyncio.to_thread(self._tree.mark_recorded, recorded)
            recorded = await asyncio.to_thread(self._tree.grow)
            if recorded is not None:
                await self._client.submit("escrow:record_holds", recorded)
                await asyncio.to_thread(self._tree.mark_recorded, recorded)
            await asyncio.sleep(self._folder.settings.record_s)

    async def _agree_on_trades(self) -> None:
        """Every `record_s`, ask other organisations' nodes to confirm our homes' purchases."""
        while True:
            await self._agreements.ask()
            await asyncio.sleep(self._folder.settings.record_s)

    async def _submit(self, function: str, argument: Record | None) -> None:
        """Submit a transaction, and only log a refusal; raise `ClientError` if the ledger does not answer."""
        try:
            await self._client.submit(function, argument)
        except Refused as refusal:
            log.info("refused by the ledger", function=function, reason=str(refusal))
