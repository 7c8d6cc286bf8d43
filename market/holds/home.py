"""A home's operations on purses: order them, pay from them, check payments, and withdraw money.

The home acts under its own name only where it must: it pays for purses, and reads what everybody may. All
that concerns a single purse goes through a hold node, so the ledger's readers cannot tell whose it is.
"""

import time
from collections.abc import Callable, Container
from typing import Final, Self, TypeVar

from chaincode.api import Record
from chaincode.api.records import encode, organisation_of
from chaincode.escrow.errors import NumberUsed
from chaincode.escrow.records import (
    MAX_NUMBER,
    Agreed,
    Deal,
    Exit,
    Held,
    Order,
    OrderRef,
    Paid,
    PaidRef,
    PurseRef,
    PurseView,
    Reclaim,
    Series,
    SeriesRef,
    Settle,
    Withdraw,
)
from chaincode.escrow.statements import commitment_id, purpose_of, reclaim_statement, sale_statement
from chaincode.existence.records import Spend
from identity.credentials import AgentIdentity, ClientIdentity
from identity.parsing import parse
from market.holds import holds_pb2 as wire
from market.holds.declarations import Countersignature, Declaration, TradeSide, countersign, declare_with
from market.holds.directory import NodeDirectory
from market.holds.errors import NodeRefused, NoPurse, PurseSpoiled
from market.holds.nodes import HoldNodes
from market.holds.statements import find_sale_statement, recovery_statement
from market.holds.wallet import KeptPurse, Wallet
from network.client import AsyncClient

WITHDRAW_S: Final = 3_600
"""Validity of a withdrawal's commitment, and of a request to reclaim a purse's balance, s."""

Result = TypeVar("Result")


class Payment(Record, frozen=True, kw_only=True):
    """The proof of payment that the payee gets before delivery: the certified commitment and its deal."""

    held: Held
    deal: Deal


class PurseOwner:
    """A home's client for its purses: `async with PurseOwner(wallet, client, ...) as home`.

    Parameters
    ----------
    client : the home's own; its organisation's gateway sees what it asks
    identity : the home's, whose account pays for purses. An agent's key can neither pay for them nor declare
        trades: override `submit_order`, `cancel_order` and `countersign`
    now_s : the time of the ledger's contracts, which in a simulation is not the machine's
    """

    def __init__(
        self,
        wallet: Wallet,
        client: AsyncClient,
        *,
        chain_id: str,
        identity: ClientIdentity | AgentIdentity,
        now_s: Callable[[], float] | None = None,
    ) -> None:
        self.wallet: Final = wallet
        self.client = client
        self.chain_id = chain_id
        self._identity = identity
        self.now_s: Final = now_s or (lambda: time.time())
        if isinstance(identity, AgentIdentity):
            self._party_id = identity.party_id
        else:
            shown = parse(identity.certificate)
            self._party_id = f"{shown.organisation}.{shown.common_name}"
        self.organisation = organisation_of(self._party_id)
        self.directory: Final = NodeDirectory(chain_id, client, lambda: self.now_s())
        self._series: dict[SeriesRef, Series] = {}  # they never change
        self.compared: set[str] = set()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.directory.close()

    async def nodes(self, term: int | None = None) -> HoldNodes:
        """Return the hold nodes of a term, or of the newest; raise `Refused` if there is none."""
        return await self.directory.of_term(term)

    async def relay(self, function: str, argument: Record, result: type[Result]) -> Result:
        """Call an escrow function through any present hold node. May raise `NodeRefused` or `NodeSilent`."""
        return await (await self.directory.present()).relay(function, argument, result)

    async def is_over(self, purse: KeptPurse) -> bool:
        """Tell whether a purse's term has ended, so that its money can be reclaimed without any vote."""
        return self.now_s() > (await self.nodes(purse.place.term)).term.ends_at_s

    async def pay(self, deal: Deal, *, expires_at_s: int, purse: str | None = None) -> Payment:
        """Have the price of a deal held in one purse, and return the proof of payment for the payee.

        Raises
        ------
        NoPurse : no single purse has enough free
        NotHeld : too few hold nodes have signed; `complete` goes on with it
        """
        chosen = self.wallet.purse(purse) if purse else await self.choose(deal.price_nano, expires_at_s)
        return Payment(held=await self._commit(chosen, deal, deal.price_nano, expires_at_s), deal=deal)

    async def complete(self, purse: str) -> None:
        """Collect missing votes for a purse's last commitment. May raise `NotHeld` or `PurseSpoiled`."""
        held = [promise.held for promise in self.wallet.promises(purse)]
        if held and not held[-1].votes:
            nodes = await self.nodes(held[-1].commitment.term)
            try:
                self.wallet.keep(await nodes.hold(held[-1], held[:-1]))
            except PurseSpoiled:
                await self.look(purse)
                raise

    async def _commit(self, purse: KeptPurse, purpose: Deal | Exit, amount_nano: int, until_s: int) -> Held:
        term = (await self.nodes(purse.place.term)).term
        if until_s > term.ends_at_s:  # no node would ever sign it, and the purse could not go on
            raise NoPurse(f"purse {purse.name}: is valid until {term.ends_at_s}, not until {until_s}")
        await self._compare(purse)
        await self.complete(purse.name)
        self.wallet.commit(purse.name, purpose, amount_nano, expires_at_s=until_s)
        await self.complete(purse.name)
        return self.wallet.promises(purse.name)[-1].held

    async def _compare(self, purse: KeptPurse) -> None:
        """Fetch from the hold nodes a purse's commitments that the wallet lacks, as after a restore."""
        if purse.name in self.compared:
            return
        key = self.wallet.signer(purse)
        request = wire.RecoverRequest(
            purse=purse.name,
            term=purse.place.term,
            public_key=key.spki,
            signature=key.sign(recovery_statement(self.chain_id, purse.name)),
        )
        own = len(self.wallet.promises(purse.name))
        for held in (await (await self.nodes(purse.place.term)).recover(request))[own:]:
            self.wallet.keep(held)
        self.compared.add(purse.name)

    async def choose(self, amount_nano: int, until_s: int, terms: Container[int] | None = None) -> KeptPurse:
        """Return the smallest purse that can pay an amount; raise `NoPurse` if there is none.

        The ledger is read only if no purse has enough according to the wallet. Purses that have not traded
        yet are preferred, because a purse reveals that all its trades belong to one home. `terms` are the
        terms in which the payee has purses.
        """
        holding = [each.number for each in await self.directory.holding_terms(until_s)]
        running = [
            purse
            for purse in self.wallet.purses(from_term=min(holding, default=1))
            if purse.place.term in holding
            and (terms is None or purse.place.term in terms)
            and len(self.wallet.promises(purse.name)) < MAX_NUMBER
            and not self.is_set_aside(purse)
        ]
        for look in (False, True):
            if look:
                running = [await self.look(purse.name) for purse in running]
            running = [purse for purse in running if not purse.view.purse.frozen]
            free = {purse.name: self.wallet.free_nano(purse) for purse in running}
            enough = [purse for purse in running if free[purse.name] >= amount_nano]
            if enough:
                return min(enough, key=lambda purse: (self._has_traded(purse), free[purse.name]))
        most_nano = max(free.values(), default=0)
        raise NoPurse(
            f"no purse has {amount_nano} nano free, the largest has {most_nano}: order a larger one"
        )

    def is_set_aside(self, purse: KeptPurse) -> bool:  # noqa: ARG002 - for subclasses
        """Tell whether `choose` must pass over a purse."""
        return False

    def _has_traded(self, purse: KeptPurse) -> bool:
        return purse.opening is None or bool(self.wallet.promises(purse.name))

    async def look(self, name: str) -> KeptPurse:
        """Refresh a purse's balance from the ledger, through a hold node, and return the purse."""
        purse = self.wallet.purse(name)
        reference = PurseRef(purse=name, term=purse.place.term)
        self.wallet.see(await self.relay("read_purse", reference, PurseView))
        return self.wallet.purse(name)

    async def settle(self, payment: Payment, receipt: Spend) -> Paid:
        """Settle a payment on the ledger for the energy in the payer's meter receipt; safe to repeat.

        Payer or payee may call this; if the deal names an offer, only the payee.
        """
        held, deal = payment.held, payment.deal
        request = Settle(held=held, deal=deal, receipt=receipt, agreed=self._agree(payment))
        try:
            return await self.relay("settle", request, Paid)
        except NodeRefused as refusal:
            if refusal.code != NumberUsed.code:
                raise
            name = commitment_id(self.chain_id, held.commitment)
            return await self.relay("read_paid", PaidRef(term=held.commitment.term, commitment_id=name), Paid)

    def _agree(self, payment: Payment) -> Agreed | None:
        """Return the payee's signed consent to a deal on one of this wallet's offers; otherwise None."""
        payee = payment.deal.payee
        if payment.deal.offer is None or not self.wallet.owns(payee):
            return None
        key = self.wallet.signer(self.wallet.purse(payee))
        statement = sale_statement(commitment_id(self.chain_id, payment.held.commitment))
        return Agreed(public_key=key.spki, signature=key.sign(statement))

    async def declare(self, payment: Payment) -> None:
        """Declare a paid trade to the home's own organisation, so that its bill leaves that energy out.

        Raises
        ------
        NoPurse : neither purse of the trade is in this wallet
        """
        said = await self._declaration(payment)
        await (await self.directory.present()).declare(self.organisation, said)

    async def announce(self, payment: Payment) -> None:
        """Announce a sale before it is paid, so that the buyer can rely on it. Raises as `declare` does."""
        said = await self._declaration(payment)
        await (await self.directory.present()).announce(self.organisation, said, payment.held)

    async def is_announced(self, payment: Payment) -> bool:
        """As the buyer, tell whether the seller's organisation knows of the sale.

        If it does not, a buyer who pays the seller may also be billed for the same energy by its utility.

        Raises
        ------
        NoPurse : the paying purse is not in this wallet
        """
        commitment = payment.held.commitment
        key = self.wallet.signer(self.wallet.purse(commitment.purse))
        signature = key.sign(find_sale_statement(commitment_id(self.chain_id, commitment)))
        asked = wire.FindSaleRequest(commitment=encode(commitment), public_key=key.spki, signature=signature)
        return await (await self.directory.present()).has_sale(organisation_of(payment.deal.payee), asked)

    async def _declaration(self, payment: Payment) -> Declaration:
        commitment, deal = payment.held.commitment, payment.deal
        bought = self.wallet.owns(commitment.purse)
        side = TradeSide.BOUGHT if bought else TradeSide.SOLD
        key = self.wallet.signer(self.wallet.purse(commitment.purse if bought else deal.payee))
        signed = await self.countersign(side, payment)
        return declare_with(signed, key, side, commitment, deal, chain_id=self.chain_id)

    async def countersign(self, side: TradeSide, payment: Payment) -> Countersignature:
        """Return the home's own signature for its declaration of a trade."""
        assert isinstance(self._identity, ClientIdentity)  # noqa: S101 - see the class
        return countersign(self._identity, side, payment.held.commitment, chain_id=self.chain_id)

    async def submit_order(self, order: Order) -> None:
        """Pay for an order out of the home's account. May raise `ClientError`."""
        await self.client.submit("escrow:order_purses", order)

    async def cancel_order(self, order: OrderRef) -> None:
        """Cancel an order of purses that was not signed, which refunds the home's account."""
        await self.client.submit("escrow:cancel_order", order)

    async def withdraw(self, purse: str, amount_nano: int) -> Paid:
        """Move money from a purse into the home's account; the ledger's readers then know whose it was."""
        return await self.leave(self.wallet.purse(purse), Exit(party_id=self._party_id), amount_nano)

    async def leave(self, purse: KeptPurse, way: Exit, amount_nano: int) -> Paid:
        """Pay money out of a purse to `way`: the home's account, or an order of new purses."""
        nodes = await self.nodes(purse.place.term)
        until_s = min(int(self.now_s()) + WITHDRAW_S, nodes.term.ends_at_s)
        return await self.exit(await self._commit(purse, way, amount_nano, until_s), way)

    async def exit(self, held: Held, way: Exit) -> Paid:
        """Submit a certified withdrawal to the ledger; a repeat pays nothing twice."""
        commitment = held.commitment
        try:
            return await self.relay("withdraw", Withdraw(held=held, exit=way), Paid)
        except NodeRefused as refusal:
            if refusal.code != NumberUsed.code:
                raise
        return Paid(  # an earlier attempt has done it
            commitment_id=commitment_id(self.chain_id, commitment),
            purse=commitment.purse,
            payee=way.party_id or self.organisation,
            amount_nano=commitment.amount_nano,
        )

    async def reclaim(self, purse: str) -> None:
        """Move all that is left in a purse into the home's account, once the purse's term is over.

        The ledger's readers then know whose purse it was; `renew` does not tell them.
        """
        await self.reclaim_to(self.wallet.purse(purse), Exit(party_id=self._party_id))

    async def reclaim_to(self, purse: KeptPurse, way: Exit) -> None:
        """Pay the balance of a purse whose term is over to `way`: an account, or an order of new purses."""
        key = self.wallet.signer(purse)
        until_s = int(self.now_s()) + WITHDRAW_S
        statement = reclaim_statement(
            self.chain_id, purse=purse.name, purpose=purpose_of(way), until_s=until_s
        )
        request = Reclaim(
            purse=purse.name,
            term=purse.place.term,
            public_key=key.spki,
            signature=key.sign(statement),
            exit=way,
            until_s=until_s,
            opening=purse.opening,
        )
        await self.relay("reclaim", request, Record)

    def find(self, beginning: str) -> KeptPurse:
        """Return the one purse whose name or hash starts with `beginning`; else raise `NoPurse`."""
        found = [
            purse
            for purse in self.wallet.purses()
            if purse.name.startswith(beginning) or purse.name.partition(".")[2].startswith(beginning)
        ]
        if len(found) != 1:
            raise NoPurse(f"purse {beginning[:140]}: {len(found)} purses of this wallet have this prefix")
        return found[0]

    async def series(self, term: int, amount_nano: int, organisation: str | None = None) -> Series:
        """Return the key that signs an organisation's purses of an amount, or raise `Refused`."""
        asked = SeriesRef(organisation=organisation or self.organisation, term=term, amount_nano=amount_nano)
        if asked not in self._series:
            self._series[asked] = await self.client.evaluate("escrow:read_series", asked, Series)
        return self._series[asked]
