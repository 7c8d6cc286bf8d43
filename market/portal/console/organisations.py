"""The Members page: the consortium's organisations, the money each one backs, and their mutual debts."""

from collections.abc import Iterable

import msgspec
from flask import Blueprint, Response

from chaincode.accounts.records import Debt, Issuer, PageOfOrganisations
from chaincode.api.records import decode
from chaincode.governance.messages import (
    AddOrganisation,
    PageRequest,
    Proposal,
    RemoveOrganisation,
    Validators,
)
from chaincode.registry import keys
from chaincode.registry.records import Organisation
from identity.parsing import parse
from market.office.documents.bill_proofs import read_lineage
from market.portal.console import exports
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.context import the_portal
from market.portal.language import translated
from market.portal.responses import PageResponse, show
from network.client import Client, ClientError, list_all
from network.consortium.checklist import Checklist, read_checklist
from network.consortium.errors import LeavingRefused
from wattloom.messages import message_of

bp = Blueprint("members", __name__)


class MemberRow(msgspec.Struct, frozen=True, kw_only=True):
    """An organisation of the consortium.

    Fields
    ------
    liable_nano, limit_nano : the money that it stands for, and how much the members allow
    authority_ends_s : when the certificate of its authority ends
    """

    organisation: str
    votes: int
    validators: list[str]
    liable_nano: int
    limit_nano: int
    authority_ends_s: int


class MembersPage(msgspec.Struct, frozen=True, kw_only=True):
    """The members, their debts with positive amounts, and the `former` members.

    Without the ledger, `problem` says why.
    """

    own: str
    members: list[MemberRow] = []
    debts: list[Debt] = []
    former: list[str] = []
    problem: str = ""


class ChecklistPage(msgspec.Struct, frozen=True, kw_only=True):
    """The checklist of a member or a former member; without one, `problem` says why."""

    organisation: str
    checklist: Checklist | None = None
    problem: str = ""


@bp.get("/console/members", endpoint="show")
@bp.get("/console/members.json", endpoint="as_json")
def members() -> PageResponse[MembersPage]:
    """Show the members, and what they owe each other."""
    own = the_portal().town.settings.organisation
    try:
        with read_ledger() as reader:
            present = read_members(reader.client)
            removed = set(_named_in(reader.client, RemoveOrganisation))
            former = sorted(removed - {each.organisation for each in present})
            figures = MembersPage(own=own, members=present, debts=_debts(reader.client), former=former)
    except ClientError as error:
        figures = MembersPage(own=own, problem=unanswered(error))
    return show("members.html", figures)


@bp.get("/console/members/<organisation>", endpoint="checklist")
@bp.get("/console/members/<organisation>.json", endpoint="checklist_as_json")
def checklist(organisation: str) -> PageResponse[ChecklistPage]:
    """Show what a member's leaving would leave open, or a former member's final statement."""
    try:
        with read_ledger() as reader:
            figures = ChecklistPage(
                organisation=organisation, checklist=read_checklist(reader.client, organisation)
            )
    except LeavingRefused as refusal:
        figures = ChecklistPage(organisation=organisation, problem=translated(message_of(refusal)))
    except ClientError as error:
        figures = ChecklistPage(organisation=organisation, problem=unanswered(error))
    return show("member.html", figures)


@bp.get("/console/debts.csv")
def debts_as_csv() -> Response:
    """Return what the members owe each other."""
    with read_ledger() as reader:
        rows = [(each.debtor, each.creditor, each.amount_nano) for each in _debts(reader.client)]
    return exports.table("debts", ("debtor", "creditor", "amount_nano"), rows)


def read_members(client: Client) -> list[MemberRow]:
    """Return the organisations on the ledger, by name. May raise `ClientError`."""
    town = the_portal().town
    validators = client.evaluate("governance:read_validators", None, Validators)
    listed = list_all(client, "accounts:list_issuers", PageOfOrganisations(), Issuer)
    issuers = {each.organisation: each for each in listed}
    # No query lists members, so each name that the ledger mentions is looked up in the registry.
    names = {town.settings.organisation, *validators.electors, *issuers, *_named_in(client, AddOrganisation)}
    names |= {each.organisation for each in validators.seats}
    proof = client.prove_state(
        [("registry", keys.organisation(each)) for each in sorted(names)], read_lineage(town)
    )
    found = []
    for member in (decode(value.value.encode(), Organisation) for value in proof.values):
        seats = [seat for seat in validators.seats if seat.organisation == member.organisation]
        issuer = issuers.get(member.organisation, Issuer(organisation=member.organisation))
        votes = sum(seat.power for seat in seats) or int(member.organisation in validators.electors)
        found.append(
            MemberRow(
                organisation=member.organisation,
                votes=votes,
                validators=[seat.node for seat in seats],
                liable_nano=issuer.liable_nano,
                limit_nano=issuer.limit_nano,
                authority_ends_s=parse(member.ca_certificate).not_after_s,
            )
        )
    return found


def _named_in(client: Client, kind: type[AddOrganisation | RemoveOrganisation]) -> Iterable[str]:
    proposals = list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal)
    return (each.action.organisation for each in proposals if isinstance(each.action, kind))


def _debts(client: Client) -> list[Debt]:
    """Return the debts between organisations with positive amounts, the largest first."""
    debts = [
        each
        if each.amount_nano > 0
        else Debt(debtor=each.creditor, creditor=each.debtor, amount_nano=-each.amount_nano)
        for each in list_all(client, "accounts:list_debts", PageOfOrganisations(), Debt)
        if each.amount_nano
    ]
    return sorted(debts, key=lambda each: -each.amount_nano)
