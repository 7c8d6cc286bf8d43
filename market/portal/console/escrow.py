"""Totals of the escrow: payments from the ledger, and open and expired holds from the market's hold node."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from flask import Blueprint
from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.records import decode
from chaincode.escrow.records import PageOfPayments, Paid, PurseRef, PurseView, Settle, Term, TermRef
from market.holds.database import SqlBooks
from market.holds.rule import BookEntry
from market.office.homes.home_copies import hold_database
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.context import Portal, the_portal
from market.portal.key_tree import KeyPath, key_path_of
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.read_model.blocks import Reader
from market.read_model.search import IndexEntry
from market.storage.own_servers import hold_node_path
from network.client import Client, ClientError, Refused, list_all
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.health import reason_of
from wattloom.logs import log

bp = Blueprint("escrow", __name__)

MAX_PURSES: Final = 2_000
"""Maximum number of purses that one request looks up on the ledger."""

LATEST, LATEST_DAYS = 10, 7


class Total(msgspec.Struct, frozen=True, kw_only=True):
    """A number of payments or holds, and their sum."""

    count: int
    amount_nano: int


class Holds(msgspec.Struct, frozen=True, kw_only=True):
    """Totals of the commitments at the market's hold node that have not been used to pay for energy.

    Fields
    ------
    held, expired : those that the ledger may still pay, and those that it never will
    withdrawn : those with which a purse's holder took out its own money
    unchecked : those of the purses beyond the limit of one request
    """

    held: Total
    expired: Total
    withdrawn: Total
    unchecked: Total


class EscrowPage(msgspec.Struct, frozen=True, kw_only=True):
    """The escrow totals of all members for the two newest terms; a hold node keeps no older ones.

    Fields
    ------
    at_s : the ledger's time, by which holds expire
    holds : None without a term or a hold node, or if `hold_problem` says why its database cannot be read
    settlements : the newest ones of the last seven days
    key_path : from the receipt of the newest of them that was paid; None if its block is pruned
    problem : why the ledger gives no answer; nothing else is set then
    """

    at_s: int | None = None
    terms: list[Term] = []
    paid: Total | None = None
    paid_wh: int | None = None
    holds: Holds | None = None
    hold_problem: str = ""
    settlements: list[IndexEntry] = []
    key_path: KeyPath | None = None
    problem: str = ""


@bp.get("/console/escrow", endpoint="show")
@bp.get("/console/escrow.json", endpoint="as_json")
def escrow() -> PageResponse[EscrowPage]:
    """Show how much the escrow has paid, how much it holds, and how much has expired."""
    try:
        with read_ledger() as reader:
            figures = _read_totals(the_portal(), reader.client)
            figures = replace(figures, key_path=_newest_key_path(reader, figures.settlements))
    except ClientError as error:
        figures = EscrowPage(problem=unanswered(error))
    return show("escrow.html", figures)


def _read_totals(portal: Portal, client: Client) -> EscrowPage:
    # The time is read first, so that a hold that is paid meanwhile never counts as expired.
    at_s = client.describe().block_time_s
    terms = _newest_terms(client)
    book, hold_problem = _read_book(portal, terms)
    pages = (PageOfPayments(term=each.number, limit=1_000) for each in terms)
    paid = [each for page in pages for each in list_all(client, "escrow:list_paid", page, Paid)]
    since_s = at_s - LATEST_DAYS * DAY_S
    return EscrowPage(
        at_s=at_s,
        terms=terms,
        paid=_total(paid),
        paid_wh=sum(each.energy_wh for each in paid),
        holds=None if book is None else _holds(client, book, {each.commitment_id for each in paid}, at_s),
        hold_problem=hold_problem,
        settlements=portal.views.search.calls_of("escrow:settle", most=LATEST, since_s=since_s),
    )


def _newest_key_path(reader: Reader, settlements: Sequence[IndexEntry]) -> KeyPath | None:
    paid = next((entry for entry in settlements if not entry.refusal), None)
    if paid is None or paid.place is None:
        return None
    with suppress(Refused):  # the block is pruned
        [block] = reader.blocks(reader.client.describe(), paid.height, paid.height)
        if signed := block.calls[paid.place].signed:
            return key_path_of(decode(signed.arguments, Settle).receipt)
    return None


def _newest_terms(client: Client) -> list[Term]:
    terms = list[Term]()
    try:
        terms.append(client.evaluate("escrow:read_term", TermRef(), Term))
        for number in range(terms[0].number - 1, 0, -1):
            earlier = client.evaluate("escrow:read_term", TermRef(number=number), Term)
            if len(terms) > 1 and earlier.ends_at_s <= terms[0].starts_at_s:
                break
            terms.append(earlier)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
    return terms


def _read_book(portal: Portal, terms: Sequence[Term]) -> tuple[dict[PurseRef, list[BookEntry]] | None, str]:
    """Return the hold node's commitments by purse, or why they cannot be read."""
    if not terms or hold_node_path(portal.town) is None:
        return None, ""
    try:
        with hold_database(portal.town) as database:
            return SqlBooks(database).entries_since(terms[-1].number), ""
    except WattloomError as error:
        log.warning("the hold node's book cannot be read", reason=reason_of(error))
        return None, gettext("The hold node's database cannot be read. The overview's checks say why.")


def _holds(client: Client, book: dict[PurseRef, list[BookEntry]], paid: Collection[str], at_s: int) -> Holds:
    groups = {name: list[BookEntry]() for name in Holds.__struct_fields__}
    asked = 0
    for purse, entries in book.items():
        if not (unpaid := [each for each in entries if each.commitment_id not in paid]):
            continue
        if (asked := asked + 1) > MAX_PURSES:
            groups["unchecked"] += unpaid
            continue
        # A hold node cannot tell a withdrawal from a purchase, and the ledger lists only purchases.
        used = client.evaluate("escrow:read_purse", purse, PurseView).purse.used
        for agreement in unpaid:
            if agreement.number in used:
                name = "withdrawn"
            elif agreement.expires_at_s < at_s:
                name = "expired"
            else:
                name = "held"
            groups[name].append(agreement)
    return Holds(**{name: _total(entries) for name, entries in groups.items()})


def _total(entries: Sequence[Paid | BookEntry]) -> Total:
    return Total(count=len(entries), amount_nano=sum(each.amount_nano for each in entries))
