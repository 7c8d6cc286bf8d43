"""Purses: anonymous one-time keys that hold a standard amount, blindly signed by their organisation.

A home pays for new purses under its own name, and shows only blinded keys. Nobody, not even its organisation,
can tell later which purse is whose. Until purses are used, what was paid waits in accounts without a holder:
in `unsigned`, and once the organisation has signed in `unopened`.
"""

from hashlib import sha256
from itertools import islice

from msgspec.structs import replace

from chaincode.accounts import former_members, issuing, transfers
from chaincode.accounts.records import Account
from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, Page, Record
from chaincode.api.records import decode, is_bearer, organisation_of
from chaincode.escrow import keys
from chaincode.escrow.errors import NotAPurse, NothingLeft, OrderClosed
from chaincode.escrow.exchange import EnergyOwed
from chaincode.escrow.hold_nodes import load_term, require_running, running_terms
from chaincode.escrow.records import (
    Newest,
    Opening,
    OpenSeries,
    Order,
    Ordered,
    OrderRef,
    PageOfOrders,
    Paid,
    Purse,
    PurseRef,
    PurseView,
    RestoreOrder,
    Series,
    SeriesRef,
    SignOrder,
    TermRef,
)
from chaincode.escrow.statements import purpose_of, verify_opening
from chaincode.existence.errors import ProofRefused
from chaincode.registry.clients import require_own
from chaincode.registry.membership import rejections_as
from chaincode.registry.records import OrganisationId
from identity.existence.receipts import modulus
from identity.verify import verify_blind_signature
from wattloom import DAY_S

SIGN_S = DAY_S
"""How long an organisation has to sign an order; afterwards the payer can take the money back."""


class MemberPurses(Record, frozen=True, kw_only=True):
    """The money in all purses of an organisation's homes."""

    total_nano: int


def open_series(ctx: Context, request: OpenSeries) -> Series:
    """Register a key with which the caller's organisation signs purses of one amount in the newest term.

    Raises
    ------
    NotFound : no term has been opened
    TermOver : the newest term is over
    AlreadyExists : the organisation has a key for this amount, or the key has had a series: with one key for
        two amounts, who pays the smaller one could have the larger one signed
    ProofRefused : the key is no RSA modulus of 2,048 bits
    """
    # READ
    organisation = ctx.caller.organisation
    term = require_running(ctx, ctx.state.get(keys.NEWEST, Newest).number)
    key = keys.series(term.number, organisation, request.amount_nano)
    blind_key = keys.blind_key(sha256(request.blind_key).hexdigest())
    # CHECK
    for new_key in (key, blind_key):
        if ctx.state.exists(new_key):
            raise AlreadyExists(key=f"escrow:{new_key}")
    with rejections_as(ProofRefused):
        modulus(request.blind_key)
    # WRITE
    series = Series(
        organisation=organisation,
        term=term.number,
        amount_nano=request.amount_nano,
        blind_key=request.blind_key,
    )
    ctx.state.put(key, series)
    ctx.state.put(blind_key, TermRef(number=term.number))
    ctx.emit("series_opened", series)
    return series


def order_purses(ctx: Context, request: Order) -> Ordered:
    """Order new purses and pay with the caller's own money, not credit. Its organisation then signs them.

    Raises
    ------
    Forbidden : the purses are another organisation's
    NotFound : no such term or series, or the caller has no account
    TermOver : the term is over
    AlreadyExists : the order was made before
    InsufficientFunds : the caller does not have enough free money of its own
    """
    payer = ctx.caller.party_id
    require_own(ctx, request.organisation)
    ordered: Ordered = check_order(ctx, request, payer=payer)
    transfers.lock_own(ctx, payer, request.total_nano)
    place_order(ctx, ordered)
    return ordered


def check_order(ctx: Context, order: Order, *, payer: str) -> Ordered:
    """Validate an order of purses and return the record to store; see `order_purses` for the errors."""
    require_running(ctx, order.term)
    _series_of(ctx, order)
    order_id = purpose_of(order)
    key = keys.order(order.term, order.organisation, order_id)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"escrow:{key}")
    return Ordered(order_id=order_id, order=order, payer=payer, made_at_s=ctx.block_time_s)


def place_order(ctx: Context, ordered: Ordered) -> None:
    """Store a validated order of purses, and collect its price from the payer's locked money."""
    order = ordered.order
    waiting = unsigned(order.organisation)
    transfers.pay_locked(ctx, payer=ordered.payer, payee=waiting, amount_nano=order.total_nano)
    ctx.state.put(keys.order(order.term, order.organisation, ordered.order_id), ordered)
    ctx.emit("purses_ordered", ordered)


def sign_order(ctx: Context, request: SignOrder) -> Ordered:
    """Sign the blinded keys of an order of the caller's organisation.

    Raises
    ------
    NotFound : no such order
    OrderClosed : it is signed, or the time for that is over
    InvalidArgument : not one signature for each purse
    ProofRefused : a signature is not the series' key's
    """
    ordered = ctx.state.get(keys.order(request.term, ctx.caller.organisation, request.order_id), Ordered)
    series = _series_of(ctx, ordered.order)
    _require_open(ordered, in_time=ctx.block_time_s <= ordered.made_at_s + SIGN_S)
    return _sign(ctx, ordered, series, request.signatures)


def restore_order(ctx: Context, request: RestoreOrder) -> Ordered:
    """Record a signed order of purses again after a restore has lost it, and charge its payer again.

    The ordered purses remain valid without the order, but then their organisation bears the cost. If the
    payer is a purse, it is charged only if that organisation runs all hold nodes, because other
    organisations' nodes rely on its balance.

    Raises
    ------
    Forbidden : the order or its payer is another organisation's, or a purse has other hold nodes too
    NotFound : no such series, or the payer has no account
    OrderClosed : the ledger already has the signed order
    InsufficientFunds, NothingLeft : the payer does not have enough free money of its own
    InvalidArgument, ProofRefused : as for `sign_order`, or the opening is invalid
    """
    order = request.order
    order_id = purpose_of(request.order)
    require_own(ctx, order.organisation)
    require_own(ctx, organisation_of(request.payer))
    series = _series_of(ctx, order)
    ordered = ctx.state.find(keys.order(order.term, order.organisation, order_id), Ordered)
    if ordered is None:
        _charge_again(ctx, request)
        ordered = Ordered(order_id=order_id, order=order, payer=request.payer, made_at_s=ctx.block_time_s)
        place_order(ctx, replace(ordered, signatures=request.signatures))
    _require_open(ordered, in_time=True)
    return _sign(ctx, ordered, series, request.signatures)


def _charge_again(ctx: Context, request: RestoreOrder) -> None:
    payer, total_nano = request.payer, request.order.total_nano
    if not is_bearer(payer):
        transfers.lock_own(ctx, payer, total_nano)
        return
    require_all_nodes(ctx)
    if request.payer_term is not None:
        load_purse(ctx, payer, request.payer_term, request.opening)
    if (left_nano := transfers.locked_nano(ctx, payer)) < total_nano:
        raise NothingLeft(purse=payer, left_nano=left_nano)


def require_all_nodes(ctx: Context) -> None:
    """Raise `Forbidden` unless the caller's organisation runs all hold nodes of the recent terms.

    Another organisation's hold node might otherwise rely on the balance of a purse.
    """
    newest = ctx.state.get(keys.NEWEST, Newest).number
    terms = [load_term(ctx, number) for number in range(max(newest - 1, 1), newest + 1)]
    terms += running_terms(ctx)  # after a change of members, more than the last two can have open commitments
    if any(node.organisation != ctx.caller.organisation for term in terms for node in term.nodes):
        raise Forbidden(needed="an organisation that runs all hold nodes")


def _series_of(ctx: Context, order: Order) -> Series:
    return ctx.state.get(keys.series(order.term, order.organisation, order.amount_nano), Series)


def _sign(ctx: Context, ordered: Ordered, series: Series, signatures: list[bytes]) -> Ordered:
    order, organisation = ordered.order, ordered.order.organisation
    # CHECK
    if len(signatures) != len(order.blinded):
        raise InvalidArgument(reason=f"signatures must be {len(order.blinded)}, one for each purse")
    with rejections_as(ProofRefused):
        for blinded, signature in zip(order.blinded, signatures, strict=True):
            verify_blind_signature(series.blind_key, blinded, signature)
    # WRITE
    signed: Ordered = replace(ordered, signatures=signatures)
    ctx.state.put(keys.order(order.term, organisation, ordered.order_id), signed)
    transfers.pay_locked(
        ctx, payer=unsigned(organisation), payee=unopened(organisation), amount_nano=order.total_nano
    )
    ctx.emit("order_signed", signed)
    return signed


def cancel_order(ctx: Context, request: OrderRef) -> None:
    """Refund an order that was not signed in time; any member may call this.

    Raises
    ------
    NotFound : no such order
    OrderClosed : it is signed, or may still be
    """
    # READ
    key = keys.order(request.term, request.organisation, request.order_id)
    ordered: Ordered = ctx.state.get(key, Ordered)
    # CHECK
    _require_open(ordered, in_time=ctx.block_time_s > ordered.made_at_s + SIGN_S)
    # WRITE
    _pay_back(ctx, ordered)
    ctx.state.delete(key)
    ctx.emit("order_cancelled", ordered)


def _pay_back(ctx: Context, ordered: Ordered) -> None:
    order = ordered.order
    waiting = unsigned(order.organisation)
    transfers.pay_locked(ctx, payer=waiting, payee=ordered.payer, amount_nano=order.total_nano)


def _require_open(ordered: Ordered, *, in_time: bool) -> None:
    if ordered.signatures or not in_time:
        raise OrderClosed(
            order_id=ordered.order_id, signed=len(ordered.signatures), until_s=ordered.made_at_s + SIGN_S
        )


def unsigned(organisation: str) -> str:
    """Return the account that holds what was paid for orders that an organisation has not signed."""
    return f"{organisation}.{'1' * 64}"


def unopened(organisation: str) -> str:
    """Return the account that holds what was paid for purses of an organisation which are not in use yet."""
    return f"{organisation}.{'0' * 64}"


def _fill(ctx: Context, purse: str, amount_nano: int) -> None:
    """Fill a purse from the account that holds the payments for the organisation's unused purses.

    If the organisation has signed more purses than it was paid for, it issues the missing money here and is
    liable for it. Raises `IssuingLimitReached` if that exceeds its limit.
    """
    source = unopened(organisation_of(purse))
    missing_nano = amount_nano - transfers.locked_nano(ctx, source)
    if missing_nano > 0:
        # A former member still has its keys, and could sign purses to pay its friends with a new debt.
        if former_members.find_final_statement(ctx, organisation_of(purse)) is not None:
            raise NotAPurse(purse=purse)
        issuing.issue(ctx, source, missing_nano)
    transfers.pay_locked(ctx, payer=source, payee=purse, amount_nano=amount_nano)


def load_purse(ctx: Context, purse: str, term: int, opening: Opening | None) -> Purse:
    """Return a purse. If it is not funded yet and `opening` is given, verify that and fund it first.

    Raises
    ------
    NotAPurse : it has never held money, and there is no opening; or a former member has signed it unpaid
    NotFound : the opening is of no series
    ProofRefused : its signature is invalid
    IssuingLimitReached : the organisation has signed purses that nobody paid for, beyond its limit
    """
    key = keys.purse(term, purse)
    organisation = organisation_of(purse)
    known = ctx.state.find(key, Purse)
    if opening is None or (known is not None and known.filled):
        if known is None and not transfers.locked_nano(ctx, purse):
            raise NotAPurse(purse=purse)
        return known or Purse(purse=purse, term=term)
    series = ctx.state.get(keys.series(term, organisation, opening.amount_nano), Series)
    verify_opening(ctx.block.chain_id, purse, opening, series)
    _fill(ctx, purse, opening.amount_nano)
    filled: Purse = replace(known or Purse(purse=purse, term=term), filled=True)
    ctx.state.put(key, filled)
    return filled


PRUNED_AT_ONCE = 1_000
FORGOTTEN: tuple[tuple[str, type[Record]], ...] = (
    ("series", Series),
    ("purse", Purse),
    ("paid", Paid),
    ("order", Ordered),
    ("energy_owed", EnergyOwed),
)
"""The kinds of record that are deleted with an old term, in order. Series come first, so that no opening can
fill a deleted purse again.
"""


def forget_term(ctx: Context, request: TermRef) -> None:
    """Delete the records of a term that ended long ago, a limited number in each block.

    Unsigned orders are paid back. Money in purses that the ledger has seen stays in their accounts and can
    still be reclaimed.
    """
    part = keys.term(request.number or 0).partition("/")[2]
    found = (each for name, kind in FORGOTTEN for each in ctx.state.range(kind, name, part))
    forgotten = list(islice(found, PRUNED_AT_ONCE))
    ctx.take_work(len(forgotten))
    for key, record in forgotten:
        if isinstance(record, Ordered) and not record.signatures:
            _pay_back(ctx, record)
        ctx.state.delete(key)
    if len(forgotten) == PRUNED_AT_ONCE:
        ctx.schedule(ctx.block_time_s, "forget_term", request)
    else:
        ctx.emit("term_forgotten", request)


def read_purse(ctx: Context, request: PurseRef) -> PurseView:
    """Show a purse; a purse that the ledger does not know is empty."""
    known = ctx.state.find(keys.purse(request.term, request.purse), Purse)
    return PurseView(
        purse=known or Purse(purse=request.purse, term=request.term),
        balance_nano=transfers.locked_nano(ctx, request.purse),
        block_time_s=ctx.block_time_s,
    )


def read_member_purses(ctx: Context, request: OrganisationId) -> MemberPurses:
    """Show how much money an organisation's purses hold in all, including those that were never used."""
    accounts = ctx.within("accounts").state
    # Every party's ID begins with the organisation and a full stop, and a slash sorts just after that.
    start = f"account/{request.organisation}."
    stop = f"account/{request.organisation}/"
    total_nano = 0
    for key, value in accounts.scan(start, stop):
        if is_bearer(key.removeprefix("account/")):
            total_nano += decode(value, Account).total_nano
    return MemberPurses(total_nano=total_nano)


def read_series(ctx: Context, request: SeriesRef) -> Series:
    """Show the key that signs an organisation's purses of an amount.

    Raises
    ------
    NotFound : no such series
    """
    return ctx.state.get(keys.series(request.term, request.organisation, request.amount_nano), Series)


def read_order(ctx: Context, request: OrderRef) -> Ordered:
    """Show an order of purses, with the signatures once it is signed.

    Raises
    ------
    NotFound : no such order, or it was cancelled
    """
    return ctx.state.get(keys.order(request.term, request.organisation, request.order_id), Ordered)


def list_orders(ctx: Context, request: PageOfOrders) -> Page[Ordered]:
    """Show an organisation's orders of a term, page by page."""
    part = keys.order(request.term, request.organisation, "0").split("/")[1:3]
    return ctx.state.page(Ordered, "order", *part, limit=request.limit, bookmark=request.bookmark)
