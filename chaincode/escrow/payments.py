"""Payments out of purses: for delivered energy, as withdrawals, and as reclaims after a term has ended.

A commitment is paid at most once, because its purse remembers its number. What it does not pay stays in the
purse. Hold nodes sign no commitment that the purse could not pay beside all others that are open, so a
certificate is always covered; only an organisation that spends beyond its issuing limit can break that.

`settle` completes the atomic meta-transaction of Dorri et al. (2018), section II-B. Our commitment is the
paper's Commit To Pay (CTP), and our receipt is its Energy Receipt Confirmation (ERC).
"""

from msgspec.structs import replace

from chaincode.accounts import former_members, transfers
from chaincode.accounts.currencies import require_one_currency
from chaincode.api import Context, InvalidArgument, Page
from chaincode.api.records import is_bearer, organisation_of
from chaincode.escrow import keys, offers
from chaincode.escrow.errors import (
    CommitmentExpired,
    NotAConflict,
    NotDelivered,
    NothingLeft,
    NumberUsed,
    OtherPurpose,
    TermOver,
)
from chaincode.escrow.hold_nodes import load_term
from chaincode.escrow.purses import SIGN_S, check_order, load_purse, place_order, require_all_nodes, unsigned
from chaincode.escrow.records import (
    Exit,
    Held,
    PageOfPayments,
    Paid,
    PaidRef,
    Purse,
    Reclaim,
    Reclaimed,
    ReportConflict,
    RestoreWithdrawal,
    Settle,
    Withdraw,
)
from chaincode.escrow.statements import (
    commitment_id,
    purpose_of,
    reclaim_statement,
    verify_commitment,
    verify_own,
    verify_votes,
)
from chaincode.existence import trees
from chaincode.registry.clients import require_own
from chaincode.registry.organisations import require_member


def settle(ctx: Context, request: Settle) -> Paid:
    """Pay for energy that the payer's meter has received; any member may submit this.

    The payee is paid for the energy received, up to the committed amount.

    Raises
    ------
    OtherPurpose : the deal is not the commitment's, or the receipt is for another one
    NotDelivered : the time of delivery is not over
    CommitmentExpired, TermOver : it is too late, or the commitment outlives its purse's term
    NumberUsed : the commitment was paid
    TooFewVotes, ProofRefused : no quorum holds it, or a signature or path is invalid
    NotAPurse, IssuingLimitReached, NothingLeft : the purse was never filled, or cannot be, or has less
    EpochNotRunning, TreeNotVouched, KeySpent : the receipt does not count
    SoldOut : the deal names an offer that has less energy left
    Forbidden : the payer's and the payee's organisations have different currencies
    NotFound : the payee has no account, or there is no such term, series, epoch, tree or offer
    """
    # READ
    commitment, deal, receipt = request.held.commitment, request.deal, request.receipt
    ctp_id = commitment_id(ctx.block.chain_id, commitment)
    # CHECK
    # (1) The deal and the receipt both belong to this commitment.
    if purpose_of(deal) != commitment.purpose or deal.price_nano != commitment.amount_nano:
        raise OtherPurpose(what="deal")
    if receipt.subject != ctp_id:
        raise OtherPurpose(what="receipt")
    # (2) The delivery period is over.
    if ctx.block_time_s <= deal.ends_at_s:
        raise NotDelivered(ends_at_s=deal.ends_at_s, block_time_s=ctx.block_time_s)
    # (3) The commitment is unexpired and unpaid. The hold nodes' votes replace the lookup in the paper's
    # CTP database (section III).
    purse = _claim(ctx, request.held)
    # (4) A genuine meter has signed the receipt, as its certificate of existence proves.
    trees.spend(ctx, receipt)
    # (5) Only energy that was both agreed and received counts, and a public offer must have that much left.
    energy_wh = min(receipt.energy_wh, deal.energy_wh)
    offers.take(ctx, request, ctp_id, energy_wh)
    # WRITE
    # (6) Mark the commitment as used, and pay the seller. The rest of the money stays in the purse.
    paid = Paid(
        commitment_id=ctp_id,
        purse=purse.purse,
        payee=deal.payee,
        energy_wh=energy_wh,
        amount_nano=energy_wh * deal.price_nano_per_wh,
    )
    ctx.state.put(keys.purse(purse.term, purse.purse), purse)
    ctx.state.put(keys.paid(purse.term, ctp_id), paid)
    _require_payable(ctx, commitment.term, paid)
    _pay(ctx, purse.purse, paid.payee, paid.amount_nano)
    ctx.emit("settled", paid)
    return paid


def read_paid(ctx: Context, request: PaidRef) -> Paid:
    """Show the payment of a commitment, to any member who knows the commitment's name.

    Raises
    ------
    NotFound : it was not paid, or its term is forgotten
    """
    return ctx.state.get(keys.paid(request.term, request.commitment_id), Paid)


def list_paid(ctx: Context, request: PageOfPayments) -> Page[Paid]:
    """Show a term's payments for energy, page by page, so that a utility can find its homes' sales."""
    part = keys.term(request.term).partition("/")[2]
    return ctx.state.page(Paid, "paid", part, limit=request.limit, bookmark=request.bookmark)


def withdraw(ctx: Context, request: Withdraw) -> Paid:
    """Withdraw committed money from a purse, into a member's account or to pay for new purses.

    Raises
    ------
    OtherPurpose : the commitment was made for something else
    InvalidArgument : the exit does not take just this amount to one place, or leads to a stranger's purse
    CommitmentExpired, TermOver : it is too late, or the commitment outlives its purse's term
    NumberUsed : the commitment was paid
    TooFewVotes, ProofRefused : no quorum holds it, or a signature or path is invalid
    NotAPurse, IssuingLimitReached, NothingLeft : the purse was never filled, or cannot be, or has less
    NotFound : the party has no account, or there is no such term or series
    AlreadyExists : the order was made before
    """
    return _withdraw(ctx, request)


def restore_withdrawal(ctx: Context, request: RestoreWithdrawal) -> None:
    """Repeat a `withdraw` or `reclaim` into an account, after a restore has lost the transaction.

    The request is accepted even if it has expired. The money may have been spent or paid back since the
    withdrawal, and without this call it would also still be in its purse.

    Raises
    ------
    InvalidArgument : the `exit` of a request does not name an account
    Forbidden : the purse is another organisation's, or its expired commitment has other hold nodes too
    NumberUsed, NothingLeft : the ledger already has this withdrawal
    OtherPurpose, TermOver, TooFewVotes, ProofRefused : as for `withdraw` and `reclaim`
    NotAPurse, NotFound, IssuingLimitReached : as for `withdraw` and `reclaim`
    """
    if any(each is not None and each.exit.party_id is None for each in (request.withdraw, request.reclaim)):
        raise InvalidArgument(reason="exit must lead to an account")
    if request.withdraw is not None:
        commitment = request.withdraw.held.commitment
        require_own(ctx, organisation_of(commitment.purse))
        if ctx.block_time_s > commitment.expires_at_s:
            require_all_nodes(ctx)
        _withdraw(ctx, request.withdraw, may_be_late=True)
    if request.reclaim is not None:
        require_own(ctx, organisation_of(request.reclaim.purse))
        _reclaim(ctx, request.reclaim, may_be_late=True)


def _withdraw(ctx: Context, request: Withdraw, *, may_be_late: bool = False) -> Paid:
    commitment = request.held.commitment
    if purpose_of(request.exit) != commitment.purpose:
        raise OtherPurpose(what="exit")
    purse = _claim(ctx, request.held, may_be_late=may_be_late)
    ctx.state.put(keys.purse(purse.term, purse.purse), purse)
    payee = _leave(ctx, purse, request.exit, commitment.amount_nano)
    paid = Paid(
        commitment_id=commitment_id(ctx.block.chain_id, commitment),
        purse=purse.purse,
        payee=payee,
        amount_nano=commitment.amount_nano,
    )
    ctx.emit("withdrawn", paid)
    return paid


def _claim(ctx: Context, held: Held, *, may_be_late: bool = False) -> Purse:
    """Check a held commitment, and return its purse with the commitment's number marked as used.

    Raises
    ------
    CommitmentExpired : it is too late
    TermOver : the commitment outlives its purse's term
    NotAPurse, NotFound, IssuingLimitReached : see `purses.load_purse`
    NumberUsed : the commitment was paid
    TooFewVotes, ProofRefused : see `statements.verify_votes`
    """
    commitment = held.commitment
    term = load_term(ctx, commitment.term)
    if ctx.block_time_s > commitment.expires_at_s and not may_be_late:
        raise CommitmentExpired(expired_at_s=commitment.expires_at_s, block_time_s=ctx.block_time_s)
    if commitment.expires_at_s > term.ends_at_s:
        raise TermOver(term=term.number, ends_at_s=term.ends_at_s, block_time_s=ctx.block_time_s)
    verify_votes(ctx.block.chain_id, held, term)
    purse = load_purse(ctx, commitment.purse, commitment.term, held.opening)
    if commitment.number in purse.used:
        raise NumberUsed(purse=purse.purse, number=commitment.number)
    return replace(purse, used=sorted([*purse.used, commitment.number]))


def _require_payable(ctx: Context, term: int, paid: Paid) -> None:
    """Raise unless the purse has the money, and the payee's organisation was a member during the term."""
    _require_left(ctx, paid.purse, paid.amount_nano)
    organisation = organisation_of(paid.payee)
    final = former_members.find_final_statement(ctx, organisation)
    if final is not None:
        # A trade that was held before the removal is still paid. No later term can have such a trade.
        if load_term(ctx, term).starts_at_s >= final.removed_at_s:
            require_member(ctx, organisation)
    elif is_bearer(paid.payee):
        require_member(ctx, organisation)


def _pay(ctx: Context, purse: str, payee: str, amount_nano: int) -> None:
    """Move money out of a purse.

    Raises
    ------
    NothingLeft : it has less
    NotFound : a named payee has no account
    Forbidden : the payee's organisation has another currency
    """
    _require_left(ctx, purse, amount_nano)
    require_one_currency(ctx, {organisation_of(purse), organisation_of(payee)})
    if amount_nano:
        transfers.pay_locked(ctx, payer=purse, payee=payee, amount_nano=amount_nano)


def _require_left(ctx: Context, purse: str, amount_nano: int) -> None:
    left_nano = transfers.locked_nano(ctx, purse)
    if amount_nano > left_nano:
        raise NothingLeft(purse=purse, left_nano=left_nano)


def _leave(ctx: Context, purse: Purse, way: Exit, amount_nano: int) -> str:
    """Move money out of a purse to the destination that its holder has signed; return the account's ID.

    Money can leave only to a named account, or as an order of new purses from the purse's own organisation.
    It cannot go straight to another purse, so the organisation can require that sales are declared before it
    signs new purses.
    """
    if (way.party_id is None) == (way.order is None):
        raise InvalidArgument(reason="exit needs party_id or order, not both")
    if way.party_id is not None:
        if is_bearer(way.party_id):
            raise InvalidArgument(reason="exit leads to a member's account or to new purses")
        former_members.require_no_new_debt(ctx, organisation_of(purse.purse), organisation_of(way.party_id))
        _pay(ctx, purse.purse, way.party_id, amount_nano)
        return way.party_id
    assert way.order is not None  # noqa: S101 - one of the two is given
    if way.order.organisation != organisation_of(purse.purse):
        raise InvalidArgument(reason="new purses must be of the purse's own organisation")
    if way.order.total_nano != amount_nano:
        raise InvalidArgument(reason=f"the order costs {way.order.total_nano} nano, not {amount_nano}")
    _require_left(ctx, purse.purse, amount_nano)
    place_order(ctx, check_order(ctx, way.order, payer=purse.purse))
    return unsigned(way.order.organisation)


def reclaim(ctx: Context, request: Reclaim) -> None:
    """Reclaim the rest of a purse after its term, without the hold nodes.

    An order of new purses takes its cost; an account receives the whole rest. The request must expire before
    its order can be cancelled. Otherwise anybody could resubmit it, and a refund would never stay in the
    purse.

    Raises
    ------
    TermOver : the term has not ended, commitments may be open
    InvalidArgument : the request has expired, or would last for more than a day
    ProofRefused : the purse's key has not signed this
    NothingLeft : the purse is empty, or has less than the order costs
    NotAPurse, NotFound, IssuingLimitReached : see `purses.load_purse`
    """
    _reclaim(ctx, request)


def _reclaim(ctx: Context, request: Reclaim, *, may_be_late: bool = False) -> None:
    term = load_term(ctx, request.term)
    if ctx.block_time_s <= term.ends_at_s:
        raise TermOver(term=term.number, ends_at_s=term.ends_at_s, block_time_s=ctx.block_time_s)
    if not (may_be_late or 0 <= request.until_s - ctx.block_time_s <= SIGN_S):
        last_s = ctx.block_time_s + SIGN_S
        raise InvalidArgument(reason=f"until_s must be between {ctx.block_time_s} and {last_s}")
    statement = reclaim_statement(
        ctx.block.chain_id,
        purse=request.purse,
        purpose=purpose_of(request.exit),
        until_s=request.until_s,
    )
    verify_own(
        request.purse, request.term, statement, public_key=request.public_key, signature=request.signature
    )
    purse = load_purse(ctx, request.purse, request.term, request.opening)
    left_nano = transfers.locked_nano(ctx, purse.purse)
    if not left_nano:
        raise NothingLeft(purse=purse.purse, left_nano=0)
    order = request.exit.order
    amount_nano = left_nano if order is None else order.total_nano
    payee = _leave(ctx, purse, request.exit, amount_nano)
    ctx.emit("reclaimed", Reclaimed(purse=purse.purse, payee=payee, amount_nano=amount_nano))


def report_conflict(ctx: Context, request: ReportConflict) -> Purse:
    """Freeze a purse whose holder has signed two commitments with one number; any member may report it.

    Hold nodes accept no further commitments from the purse, so its remaining money can only be reclaimed
    after the term. Commitments that are already held are still paid.

    Raises
    ------
    NotAConflict : the two are the same, or differ in purse, term or number
    ProofRefused : a signature is invalid
    NotAPurse, NotFound, IssuingLimitReached : see `purses.load_purse`
    """
    first, second = request.first.commitment, request.second.commitment
    same = (first.purse, first.term, first.number) == (second.purse, second.term, second.number)
    if first == second or not same:
        raise NotAConflict()
    for signed in (request.first, request.second):
        verify_commitment(
            ctx.block.chain_id, signed.commitment, public_key=request.public_key, signature=signed.signature
        )
    purse: Purse = replace(load_purse(ctx, first.purse, first.term, request.opening), frozen=True)
    ctx.state.put(keys.purse(purse.term, purse.purse), purse)
    ctx.emit("purse_frozen", purse)
    return purse
