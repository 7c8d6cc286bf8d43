"""Reconcile private trades between homes of two organisations, through their hold nodes.

Each home declares a trade to its own organisation. The buyer's node then asks the seller's node which of
these trades were declared there as sales. Before the seller's node confirms a sale, it records on the ledger
that its organisation owes the energy to the buyer's organisation. A purse that falsely names another
organisation therefore costs that organisation nothing, and a node that lies harms only its own organisation.
Neither node names a home.

The ledger shows one sum for each pair of organisations and each term. The sum grows in fixed steps, so that
it does not reveal which trades were declared together and may belong to the same home.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from functools import partial
from itertools import pairwise
from typing import Annotated, Final

from msgspec import Meta
from msgspec.structs import replace

from chaincode.api import NotFound, Record
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import HexDigest, Name, encode
from chaincode.escrow.exchange import EnergyOwed, EnergyOwedRef, OweEnergy
from chaincode.escrow.records import HoldNode, Paid, PaidRef, TermNumber
from chaincode.existence.errors import ProofRefused
from chaincode.registry.membership import rejections_as
from chaincode.registry.records import FormerHome, Home, HomeId, Signature
from identity.signatures import VerifyingKey
from market.holds import holds_pb2 as wire
from market.holds.billable import ASKED_S, BillableSales
from market.holds.database import DeclaredTrades, sold_within_wh
from market.holds.declarations import PrivateTrade, TradeSide
from market.holds.errors import DeclarationRefused, HoldError
from market.holds.ledger import LedgerViews
from market.holds.nodes import NodeConnection
from market.holds.present_nodes import read_present_nodes
from market.holds.statements import sales_statement
from network.client import Refused, whole
from wattloom.logs import log

STEP_WH: Final = 10_000
"""Step in which debts between organisations grow, Wh; a debt exceeds the sales by one step at most."""

SALES_AT_A_TIME: Final = 200
"""Maximum number of a home's sales that may overlap a newly announced sale. The limit is needed because
announcing costs nothing, while checking a sale against the others is slow.
"""

AT_ONCE: Final = 500
HOUR_S: Final = 3_600
QUARTER_S: Final = 900


class SalesQuestion(Record, frozen=True, kw_only=True):
    """A buyer's hold node asks the seller's which of these commitments were declared there as sales.

    `signature` is the asking hold node's.
    """

    buyer: Name
    term: TermNumber
    commitment_ids: Annotated[list[HexDigest], Meta(min_length=1, max_length=AT_ONCE)]
    signature: Signature


def _node_of(organisation: str, nodes: Iterable[HoldNode]) -> HoldNode | None:
    return next((node for node in nodes if node.organisation == organisation), None)


def _require_within(home: Home, sold_wh: int, length_s: int) -> None:
    if sold_wh > (most_wh := home.limit_wh * length_s // HOUR_S):
        raise DeclarationRefused(
            f"{home.party_id} sells {sold_wh} Wh in that time, its grid connection allows {most_wh}"
        )


class Agreements:
    """Reconciles private trades with other organisations' hold nodes; each step is safe to repeat."""

    def __init__(
        self,
        chain_id: str,
        organisation: str,
        ledger: LedgerViews,
        trades: DeclaredTrades,
        sign: Callable[[bytes], bytes],
    ) -> None:
        self._chain_id = chain_id
        self._organisation = organisation
        self._ledger = ledger
        self._trades = trades
        self._sign = sign
        self._billable = BillableSales(organisation, ledger)
        self._confirmed_by = defaultdict[bytes, set[str]](set)  # by the key of a seller's new node

    async def declare(self, trade: PrivateTrade) -> None:
        """Store a declared trade, unless it is a sale that exceeds the seller's grid connection.

        Without this limit, a home that never delivers and never pays its bills could sell all the energy that
        its friends draw. With the limit, such a home costs its utility no more than if it drew that energy
        itself.

        Raises
        ------
        DeclarationRefused : the home's sales at that time would exceed its connection, or the trade belongs
            to another home
        Refused, NotAnswered : an unregistered home sells to another organisation's, or there is no answer
        """
        await self.count_announced([trade.commitment_id])
        seller = await self._seller(trade) if trade.energy_wh < 0 else None
        check = None if seller is None else partial(self._require_carried, trade, seller)
        await asyncio.to_thread(self._trades.add, trade, check)

    async def announce(self, sale: PrivateTrade) -> None:
        """Store a sale before it is paid, and reserve capacity for it in the seller's grid connection.

        Raises
        ------
        DeclarationRefused : as `declare`; or the seller is not registered now, so no bill would count it
        NotAnswered : the ledger does not answer
        """
        named = HomeId(party_id=sale.party_id)
        try:
            seller = await self._ledger.client.evaluate("registry:read_home", named, whole(Home))
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
            raise DeclarationRefused(f"{sale.party_id} is no registered home; ask your utility") from refusal

        def check() -> None:
            if len(self._trades.sales_during(sale)) >= SALES_AT_A_TIME:
                raise DeclarationRefused(f"{sale.party_id} has {SALES_AT_A_TIME} sales in that time already")
            self._require_carried(sale, seller)

        await asyncio.to_thread(self._trades.forget_unpaid, int(self._ledger.clock.contracts_s()) - ASKED_S)
        await asyncio.to_thread(self._trades.add, sale, check, is_paid=False)

    async def count_announced(self, commitment_ids: Collection[str]) -> None:
        """Mark the given announced sales as declared if the ledger shows that they are paid.

        A sale to another organisation is skipped if the seller left before delivery ended, so that it does
        not create a debt to that organisation.
        """
        for sale in await asyncio.to_thread(self._trades.unpaid, commitment_ids):
            if sale.partner != self._organisation and not await self._billable.has_seller(sale):
                continue
            asked = PaidRef(term=sale.term, commitment_id=sale.commitment_id)
            try:
                paid = await self._ledger.client.evaluate("escrow:read_paid", asked, Paid)
            except Refused as refusal:
                if refusal.code != NotFound.code:
                    raise
            else:
                await asyncio.to_thread(self._trades.note_paid, paid)

    async def has_sale(self, commitment_id: str, payer: str) -> bool:
        """Tell whether a commitment would count as a home's sale if it were paid from the purse `payer`."""
        sale = await asyncio.to_thread(self._trades.find_sale, commitment_id, payer)
        return (
            sale is not None
            and await self._billable.has_seller(sale)
            and await self._billable.is_in_time(sale)
            and (sale.partner == self._organisation or await self._can_owe_for(sale))
        )

    async def _can_owe_for(self, sale: PrivateTrade) -> bool:
        """Tell whether the issuing limit allows the debt for a sale, on top of the agreed sales."""
        paid, total_wh = await asyncio.to_thread(
            self._trades.trades_with, TradeSide.SOLD, sale.partner, sale.term, [sale.commitment_id]
        )
        return not await self._beyond_limit_wh(
            sale.term, sale.partner, total_wh - (0 if paid else sale.energy_wh)
        )

    async def _beyond_limit_wh(self, term: int, buyer: str, total_wh: int) -> int:
        """Return by how many Wh a term's sales to the organisation `buyer` exceed the issuing limit."""
        owed_wh = await self._owed_wh(term, seller=self._organisation, buyer=buyer)
        if total_wh <= owed_wh or (more_wh := await self._billable.may_owe_wh()) is None:
            return 0
        return max(total_wh - max((owed_wh + more_wh) // STEP_WH * STEP_WH, owed_wh), 0)

    async def _seller(self, trade: PrivateTrade) -> Home | None:
        """Return the selling home, even if it has moved out, or None if the ledger never knew it."""
        named = HomeId(party_id=trade.party_id)
        client = self._ledger.client
        try:
            return await client.evaluate("registry:read_home", named, whole(Home))
        except Refused as refusal:
            if refusal.code != NotFound.code or trade.partner != self._organisation:
                raise
        try:
            return (await client.evaluate("registry:read_former_home", named, whole(FormerHome))).home
        except Refused as refusal:
            if refusal.code not in (NotFound.code, UnknownFunction.code):
                raise
        return None  # harmless, because bills count a sale only if its seller is billed

    def _require_carried(self, trade: PrivateTrade, home: Home) -> None:
        if trade.ends_at_s - trade.starts_at_s < QUARTER_S:  # bills count trades by the quarter hour
            first_s, last_s = trade.starts_at_s, trade.ends_at_s
            trade = replace(
                trade, starts_at_s=first_s - first_s % QUARTER_S, ends_at_s=last_s + -last_s % QUARTER_S
            )
        sold_wh = self._trades.sold_during_wh(trade) - trade.energy_wh
        _require_within(home, sold_wh, trade.ends_at_s - trade.starts_at_s)
        # The average over a long sale can hide hours in which shorter sales already use the whole connection.
        sales = [trade, *self._trades.sales_during(trade)]
        edges = {at_s for each in sales for at_s in (each.starts_at_s, each.ends_at_s)}
        cuts = {cut for at_s in edges for cut in (at_s - at_s % QUARTER_S, at_s + -at_s % QUARTER_S)}
        for from_s, until_s in pairwise(sorted(cuts)):
            if from_s < trade.ends_at_s and until_s > trade.starts_at_s:
                sold_wh = sum(sold_within_wh(each, from_s, until_s) for each in sales)
                _require_within(home, sold_wh, until_s - from_s)

    async def ask(self) -> None:
        """Ask sellers' hold nodes to confirm our homes' purchases, and mark the confirmed ones as agreed.

        Raises `ClientError` if the ledger does not answer.
        """
        since_s = int(self._ledger.clock.contracts_s()) - ASKED_S
        own = self._organisation
        partners = await asyncio.to_thread(self._trades.sellers_by_term, own, since_s)
        present = await read_present_nodes(self._ledger.client) if partners else []
        for term, seller in partners:
            node = _node_of(seller, present)
            if node is None:  # then its homes cannot declare either
                continue
            try:
                names = await self._to_ask(term, node, since_s)
                for first in range(0, len(names), AT_ONCE):
                    await self._ask(term, node, names[first : first + AT_ONCE])
            except (HoldError, Refused) as error:
                log.info("private trades wait", partner=seller, reason=str(error))

    async def _to_ask(self, term: int, node: HoldNode, since_s: int) -> list[str]:
        """Return the purchases that a seller's node has to confirm, sorted so that the order shows no homes.

        A node with a new key may have lost its database. Its bills count a sale only once it has been asked,
        so it is also asked about the sales that the former node has confirmed.
        """
        former = _node_of(node.organisation, (await self._ledger.term(term)).nodes)
        is_new = former is None or former.public_key != node.public_key
        bought = await asyncio.to_thread(
            self._trades.bought_from, node.organisation, term, since_s, with_agreed=is_new
        )
        return sorted(bought - self._confirmed_by[node.public_key])

    async def _ask(self, term: int, node: HoldNode, names: list[str]) -> None:
        own, seller = self._organisation, node.organisation
        statement = sales_statement(self._chain_id, buyer=own, seller=seller, term=term, commitment_ids=names)
        question = SalesQuestion(buyer=own, term=term, commitment_ids=names, signature=self._sign(statement))
        connection = NodeConnection(node)
        try:
            request = wire.ConfirmSalesRequest(question=encode(question))
            answer = await connection.call("ConfirmSales", request)
        finally:
            await connection.close()
        confirmed = set(names).intersection(answer.commitment_ids)
        if not confirmed:
            return
        bought, total_wh = await asyncio.to_thread(
            self._trades.trades_with, TradeSide.BOUGHT, seller, term, confirmed
        )
        owed_wh = await self._owed_wh(term, seller=seller, buyer=own)
        if total_wh > owed_wh:
            log.warning("confirmed sales are not owed for", partner=seller, wh=total_wh, owed_wh=owed_wh)
            return
        await asyncio.to_thread(self._trades.agree, bought)
        if node not in (await self._ledger.term(term)).nodes:
            self._confirmed_by[node.public_key] |= bought

    async def confirm(self, question: SalesQuestion) -> list[str]:
        """Return the commitment IDs from the question that our homes have declared as sales and we can bill.

        Before answering, the node records on the ledger that this organisation owes that energy to the
        buyer's organisation.

        Raises
        ------
        ProofRefused : the question is not signed by the buyer's hold node
        Refused, NotAnswered : the ledger refuses a higher debt, or does not answer
        """
        term, buyer, names = question.term, question.buyer, question.commitment_ids
        node = _node_of(buyer, await read_present_nodes(self._ledger.client))
        if node is None:
            raise ProofRefused(reason="NO_NODE", sentence=f"{buyer} has no hold node")
        statement = sales_statement(
            self._chain_id, buyer=buyer, seller=self._organisation, term=term, commitment_ids=names
        )
        with rejections_as(ProofRefused):
            VerifyingKey(node.public_key).verify(question.signature, statement)
        await self.count_announced(names)
        new = await asyncio.to_thread(self._trades.unagreed_sales, names)
        late = {each.commitment_id for each in new if not await self._billable.is_in_time(each)}
        sold, total_wh = await asyncio.to_thread(
            self._trades.trades_with, TradeSide.SOLD, buyer, term, set(names) - late
        )
        if not sold:
            return []
        try:
            most_wh = total_wh - await self._beyond_limit_wh(term, buyer, total_wh)
            # Postpone the largest sales, so that they do not block the others. The last sale is always
            # submitted, so that the ledger's refusal gives the reason.
            for new_sale in sorted(new, key=lambda sale: sale.energy_wh):
                if total_wh > most_wh and len(sold) > 1 and new_sale.commitment_id in sold:
                    log.warning("a private sale waits for a higher issuing limit", partner=buyer)
                    sold.remove(new_sale.commitment_id)
                    total_wh += new_sale.energy_wh
            if total_wh > await self._owed_wh(term, seller=self._organisation, buyer=buyer):
                owing = OweEnergy(term=term, buyer=buyer, energy_wh=-(-total_wh // STEP_WH) * STEP_WH)
                await self._ledger.client.submit("escrow:owe_energy", owing)
        except Refused as refusal:
            log.warning("private sales cannot be confirmed", partner=buyer, reason=str(refusal))
            raise
        await asyncio.to_thread(self._trades.agree, sold)
        return sorted(sold)

    async def _owed_wh(self, term: int, *, seller: str, buyer: str) -> int:
        reference = EnergyOwedRef(term=term, seller=seller, buyer=buyer)
        owed = await self._ledger.client.evaluate("escrow:read_energy_owed", reference, whole(EnergyOwed))
        return owed.energy_wh
