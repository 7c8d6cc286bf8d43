"""Escrow agreements between named members, in three transactions, without meters or purses.

The seller deploys its terms. The buyer pays into the agreement, and confirms when it has received the energy.
If the buyer does not confirm in time, its payment is refunded. Dorri et al. (2018) compare their trades with
such agreements (Peer-to-Peer EnergyTrade, arXiv 1812.08315).
"""

from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, Record
from chaincode.api import keys as api_keys
from chaincode.api.records import EnergyWh, HexDigest, PartyId, PositiveAmountNano, TimeS
from chaincode.api.versions import AGREEMENTS_EXPIRE_IN_BATCHES
from chaincode.escrow import keys
from wattloom import DAY_S

LONGEST_S = 30 * DAY_S
"""How far ahead an agreement may expire."""

ENDED_AT_ONCE = 20
"""Maximum number of agreements with the same party and expiry time that one block ends. The remaining
agreements are ended later, after the timers of other parties.
"""


class Deploy(Record, frozen=True, kw_only=True):
    """The caller's offer to sell energy for a fixed amount to the first party that pays."""

    energy_wh: EnergyWh
    amount_nano: PositiveAmountNano
    expires_at_s: TimeS


class Agreement(Record, frozen=True, kw_only=True):
    """An escrow agreement on the ledger; `payer` is set once the amount is locked."""

    agreement_id: HexDigest
    payee: PartyId
    terms: Deploy
    payer: PartyId | None = None


class AgreementRef(Record, frozen=True, kw_only=True):
    """Reference to an agreement."""

    agreement_id: HexDigest


class Expiry(Record, frozen=True, kw_only=True):
    """Reference to all agreements that one party has deployed or paid and that expire at the same time."""

    party_id: PartyId
    expires_at_s: TimeS


def deploy(ctx: Context, request: Deploy) -> Agreement:
    """Offer energy under an escrow agreement that the ledger enforces.

    Raises
    ------
    InvalidArgument : it would expire now, or in more than 30 days
    """
    if not ctx.block_time_s < request.expires_at_s <= ctx.block_time_s + LONGEST_S:
        raise InvalidArgument(reason="expires_at_s must be within the next 30 days")
    agreement = Agreement(agreement_id=ctx.tx_id, payee=ctx.caller.party_id, terms=request)
    ctx.state.put(keys.agreement(agreement.agreement_id), agreement)
    if ctx.rules_version >= AGREEMENTS_EXPIRE_IN_BATCHES:
        _await_expiry(ctx, agreement)
    else:
        ctx.schedule(request.expires_at_s, "refund", AgreementRef(agreement_id=agreement.agreement_id))
    ctx.emit("agreement_deployed", agreement)
    return agreement


def pay(ctx: Context, request: AgreementRef) -> Agreement:
    """Lock the caller's own money, not its credit, for an agreement.

    Raises
    ------
    NotFound : no such agreement, or it has expired, or the caller has no account
    AlreadyExists : somebody has paid
    InsufficientFunds : the caller does not have enough free money
    """
    key = keys.agreement(request.agreement_id)
    agreement = ctx.state.get(key, Agreement)
    if agreement.payer is not None:
        raise AlreadyExists(key=f"payment for escrow:{key}")
    transfers.lock_own(ctx, ctx.caller.party_id, agreement.terms.amount_nano)
    paid: Agreement = replace(agreement, payer=ctx.caller.party_id)
    ctx.state.put(key, paid)
    # The buyer gets a timer too, so that the refund does not wait for the seller's other agreements.
    if ctx.rules_version >= AGREEMENTS_EXPIRE_IN_BATCHES:
        _await_expiry(ctx, paid)
    ctx.emit("agreement_paid", paid)
    return paid


def confirm(ctx: Context, request: AgreementRef) -> None:
    """Confirm that the energy was received; the seller is paid.

    Raises
    ------
    NotFound : no such agreement, or it has expired, or the seller has no account
    Forbidden : the caller has not paid for it
    """
    key = keys.agreement(request.agreement_id)
    agreement: Agreement = ctx.state.get(key, Agreement)
    if agreement.payer != ctx.caller.party_id:
        raise Forbidden(needed="the member that has paid")
    transfers.pay_locked(
        ctx, payer=agreement.payer, payee=agreement.payee, amount_nano=agreement.terms.amount_nano
    )
    ctx.state.delete(key)
    ctx.emit("agreement_confirmed", agreement)


def refund(ctx: Context, request: AgreementRef) -> None:
    """End an expired agreement that was made under rules 1 or 2, and refund the buyer's payment."""
    ctx.take_work(1)
    _end(ctx, request)


def end_agreements(ctx: Context, due: Expiry) -> None:
    """End and refund a batch of a party's expired agreements. If more remain, continue in the next block."""
    found = list(islice(_expiring(ctx, due), ENDED_AT_ONCE + 1))
    ctx.take_work(2 * len(found))
    for key, named in found[:ENDED_AT_ONCE]:
        ctx.state.delete(key)
        _end(ctx, named)
    if len(found) > ENDED_AT_ONCE:
        ctx.schedule(ctx.block_time_s - 1, "end_agreements", due)


def _await_expiry(ctx: Context, agreement: Agreement) -> None:
    """Schedule the expiry of an agreement for the caller.

    A party's agreements that expire at the same time share one timer, so they cannot delay other parties.
    """
    due = Expiry(party_id=ctx.caller.party_id, expires_at_s=agreement.terms.expires_at_s)
    if next(_expiring(ctx, due), None) is None:
        ctx.schedule(due.expires_at_s, "end_agreements", due)
    key = keys.expiring(due.party_id, due.expires_at_s, agreement.agreement_id)
    ctx.state.put(key, AgreementRef(agreement_id=agreement.agreement_id))


def _expiring(ctx: Context, due: Expiry) -> Iterator[tuple[str, AgreementRef]]:
    return ctx.state.range(AgreementRef, "expiring", due.party_id, api_keys.number(due.expires_at_s))


def _end(ctx: Context, request: AgreementRef) -> None:
    key = keys.agreement(request.agreement_id)
    if not ctx.state.exists(key):  # confirmed in time, or ended by the other party's timer
        return
    agreement: Agreement = ctx.state.get(key, Agreement)
    if agreement.payer is not None:
        transfers.unlock(ctx, agreement.payer, agreement.terms.amount_nano)
    ctx.state.delete(key)
    ctx.emit("agreement_expired", agreement)


def read_agreement(ctx: Context, request: AgreementRef) -> Agreement:
    """Show an agreement.

    Raises
    ------
    NotFound : no such agreement, or it is confirmed or expired
    """
    return ctx.state.get(keys.agreement(request.agreement_id), Agreement)
