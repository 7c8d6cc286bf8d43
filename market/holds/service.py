"""The methods of `wattloom.holds.v1.HoldNode`."""

import asyncio
from collections.abc import Callable
from typing import Final

from google.rpc.status_pb2 import Status
from grpc import StatusCode
from prometheus_client import CollectorRegistry, Counter

from chaincode.api import ChaincodeError, Record
from chaincode.api.records import MalformedRecord, decode, encode, organisation_of
from chaincode.escrow.errors import NotAPurse
from chaincode.escrow.offers import Offered, OfferRef, PublishOffer, WithdrawOffer
from chaincode.escrow.records import (
    Commitment,
    Held,
    Ordered,
    OrderRef,
    Paid,
    PaidRef,
    PurseRef,
    PurseView,
    Reclaim,
    ReportConflict,
    Settle,
    SignedCommitment,
    Withdraw,
)
from chaincode.escrow.statements import commitment_id, verify_own
from chaincode.registry.errors import UnknownOrganisation
from chaincode.registry.records import Binding, CertificateStanding
from identity.digests import client_id
from identity.parsing import describe
from market.holds import holds_pb2 as wire
from market.holds.across import Agreements, SalesQuestion
from market.holds.database import SqlBooks
from market.holds.declarations import IN_BROWSER, Declaration, PrivateTrade, TradeSide, verify_declaration
from market.holds.errors import DeclarationRefused, NotCovered, NotRelayed
from market.holds.ledger import LedgerViews
from market.holds.lost_withdrawals import Withdrawals
from market.holds.relaying import require_open, require_stake
from market.holds.roots import HoldTree
from market.holds.rule import Conflict, Holder, Lacking
from market.holds.statements import find_sale_statement, verify_recovery
from network.client import ClientError, Refused, whole
from wattloom.rpc.border import FAILED, error_status
from wattloom.rpc.rates import RateLimiter

MAX_REQUEST_BYTES: Final = 512 * 1024
"""Maximum size of a request; large enough for the certificates of all commitments of a purse."""

SUBMITTED: Final[dict[str, type[Record]]] = {
    "settle": Settle,
    "withdraw": Withdraw,
    "reclaim": Reclaim,
    "cancel_order": OrderRef,
    "publish_offer": PublishOffer,
    "withdraw_offer": WithdrawOffer,
}
ASKED: Final[dict[str, tuple[type[Record], type[Record]]]] = {
    "read_purse": (PurseRef, PurseView),
    "read_order": (OrderRef, Ordered),
    "read_paid": (PaidRef, Paid),
    "read_offer": (OfferRef, Offered),
}
"""The queries that a node relays, each with the types of its argument and its result."""


class HoldService:
    """The gRPC service of a hold node. It runs on one event loop, and writes its database in threads.

    Parameters
    ----------
    authority : certificate of the node's organisation, whose homes declare their trades here
    report : takes each proof that a purse has signed two commitments with one number
    """

    def __init__(
        self,
        chain_id: str,
        books: SqlBooks,
        tree: HoldTree,
        agreements: Agreements,
        ledger: LedgerViews,
        authority: bytes,
        sign: Callable[[bytes], bytes],
        limiter: RateLimiter,
        report: Callable[[ReportConflict], None],
        withdrawals: Withdrawals,
    ) -> None:
        self._chain_id = chain_id
        self._books = books
        self._tree = tree
        self._agreements = agreements
        self._authority = authority
        self._ledger = ledger
        self._limiter = limiter
        self._withdrawals = withdrawals
        self._holder = Holder(chain_id, books, sign, report)
        self.registry: Final = CollectorRegistry()
        self.calls: Final = Counter(
            "wattloom_holds_calls",
            "Calls ended, by method and gRPC status code.",
            ["method", "code"],
            registry=self.registry,
        )

    async def Hold(self, request: wire.HoldRequest) -> wire.HoldResponse:  # noqa: N802 - the method's name
        """Sign a commitment if the signing rule in `rule.py` allows it."""
        self._limiter.require()
        wanted = decode(request.held, Held)
        before = [decode(each, Held) for each in request.before]
        try:
            return wire.HoldResponse(signature=await self._hold(wanted, before))
        except Lacking as lacking:
            return wire.HoldResponse(lacks=lacking.number)
        except Conflict as conflict:
            first = SignedCommitment(commitment=conflict.first.commitment, signature=conflict.first.signature)
            return wire.HoldResponse(conflict=encode(first))

    async def _hold(self, wanted: Held, before: list[Held]) -> bytes:
        """Sign against the cached view of the purse; if that lacks funds, read the ledger and try again."""
        commitment = wanted.commitment
        if (organisation := organisation_of(commitment.purse)) in self._ledger.former_members:
            raise UnknownOrganisation(organisation=organisation)
        term = await self._ledger.term(commitment.term)
        view = await self._ledger.purse(commitment, wanted.opening)
        try:
            return await asyncio.to_thread(self._holder.hold, wanted, before, term=term, view=view)
        except (NotAPurse, NotCovered):
            await self._ledger.ask(commitment.purse, commitment.term)
            view = await self._ledger.purse(commitment, wanted.opening)
            return await asyncio.to_thread(self._holder.hold, wanted, before, term=term, view=view)

    async def Recover(self, request: wire.RecoverRequest) -> wire.RecoverResponse:  # noqa: N802
        """Return the known commitments of a purse to the holder of its key."""
        self._limiter.require()
        verify_recovery(
            self._chain_id,
            request.purse,
            request.term,
            public_key=request.public_key,
            signature=request.signature,
        )
        known = await asyncio.to_thread(self._books.commitments, request.purse)
        return wire.RecoverResponse(held=[encode(each) for each in known])

    async def Relay(self, request: wire.RelayRequest) -> wire.RelayResponse:  # noqa: N802
        """Submit a payment or run a query for an anonymous caller, under the node's own identity."""
        self._limiter.require()
        client, function = self._ledger.client, f"escrow:{request.function}"
        if request.function in SUBMITTED:
            argument = decode(request.arguments, SUBMITTED[request.function])
            await require_stake(self._chain_id, self._ledger, argument)
            done = await client.submit(function, argument)
            await self._withdrawals.keep(argument)
            return wire.RelayResponse(result=done.data)
        if request.function in ASKED:
            asked, answer = ASKED[request.function]
            found = await client.evaluate(function, decode(request.arguments, asked), whole(answer))
            return wire.RelayResponse(result=encode(found))
        raise NotRelayed

    async def ProveHold(self, request: wire.ProveHoldRequest) -> wire.ProveHoldResponse:  # noqa: N802
        """Prove that a commitment is included in the Merkle root that this node has recorded."""
        self._limiter.require()
        certificate = decode(request.held, Held)
        term = await self._ledger.term(certificate.commitment.term)
        await asyncio.to_thread(self._holder.learn, certificate, term)
        index, commitments, path = await asyncio.to_thread(self._tree.prove, certificate.commitment)
        return wire.ProveHoldResponse(index=index, commitments=commitments, path=path)

    async def Declare(self, request: wire.DeclareRequest) -> wire.DeclareResponse:  # noqa: N802
        """Verify a home's declaration of a private trade, and store it for billing."""
        self._limiter.require()
        said = decode(request.declaration, Declaration)
        reference = PaidRef(
            term=said.commitment.term, commitment_id=commitment_id(self._chain_id, said.commitment)
        )
        paid = await self._ledger.client.evaluate("escrow:read_paid", reference, Paid)
        await self._agreements.declare(await self._verified(said, paid))
        return wire.DeclareResponse()

    async def Announce(self, request: wire.AnnounceRequest) -> wire.AnnounceResponse:  # noqa: N802
        """Store a seller's declaration before the payment, so that its buyer can rely on it."""
        self._limiter.require()
        said = decode(request.declaration, Declaration)
        held = decode(request.held, Held)
        commitment, deal = said.commitment, said.deal
        if said.side is not TradeSide.SOLD or held.commitment != commitment:
            raise DeclarationRefused(
                "only the seller announces a trade, with the proof that its money is held"
            )
        if deal.ends_at_s >= commitment.expires_at_s:
            raise DeclarationRefused("the hold expires before delivery ends")
        await require_open(self._chain_id, self._ledger, held)
        in_full = Paid(
            commitment_id=commitment_id(self._chain_id, commitment),
            purse=commitment.purse,
            payee=deal.payee,
            energy_wh=deal.energy_wh,
            amount_nano=commitment.amount_nano,
        )
        await self._agreements.announce(await self._verified(said, in_full))
        return wire.AnnounceResponse()

    async def FindSale(self, request: wire.FindSaleRequest) -> wire.FindSaleResponse:  # noqa: N802
        """Tell a payer whether its seller has announced or declared the sale here."""
        self._limiter.require()
        commitment = decode(request.commitment, Commitment)
        name = commitment_id(self._chain_id, commitment)
        verify_own(
            commitment.purse,
            commitment.term,
            find_sale_statement(name),
            public_key=request.public_key,
            signature=request.signature,
        )
        return wire.FindSaleResponse(is_known=await self._agreements.has_sale(name, commitment.purse))

    async def _verified(self, said: Declaration, paid: Paid) -> PrivateTrade:
        at_s = int(self._ledger.clock.certificates_s())
        trade = verify_declaration(self._chain_id, said, paid, authority=self._authority, at_s=at_s)
        await self._require_standing(trade.party_id, said.chain[0])
        return trade

    async def _require_standing(self, party_id: str, certificate: bytes) -> None:
        """Refuse a revoked certificate, and a browser's certificate that is not the home's active key.

        Other certificates are accepted even if they are not active, because the utility signs for a home that
        has left or that keeps its key in a browser.
        """
        name = client_id(certificate)
        stated = describe(certificate).membership
        if stated is None or stated.attributes != IN_BROWSER:
            # This party has no active key, so only a revocation counts.
            party_id = f"{organisation_of(party_id)}.{name}"
        asked = Binding(party_id=party_id, client_id=name)
        found = await self._ledger.client.evaluate("registry:read_standing", asked, CertificateStanding)
        if not found.accepted:
            raise DeclarationRefused(f"the certificate {name} has ended; declare with the home's present key")

    async def ConfirmSales(self, request: wire.ConfirmSalesRequest) -> wire.ConfirmSalesResponse:  # noqa: N802
        """Tell another organisation's node which trades are sales of homes here."""
        self._limiter.require()
        confirmed = await self._agreements.confirm(decode(request.question, SalesQuestion))
        return wire.ConfirmSalesResponse(commitment_ids=confirmed)


def status_of(error: Exception) -> Status:
    """Return the gRPC status of an error; an unexpected one reveals no details."""
    match error:
        case ChaincodeError() | Refused():
            sentence = error.sentence if isinstance(error, Refused) else str(error)
            return error_status(
                StatusCode.FAILED_PRECONDITION, sentence, reason=error.code, facts=error.details
            )
        case MalformedRecord():
            return error_status(StatusCode.INVALID_ARGUMENT, str(error), reason="BAD_REQUEST", facts={})
        case ClientError():
            return error_status(StatusCode.UNAVAILABLE, str(error), reason="LEDGER_SILENT", facts={})
    return FAILED
