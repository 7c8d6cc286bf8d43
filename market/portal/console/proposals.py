"""Proposals: what each would change, who has voted, and the command to vote. No voting key is here."""

from typing import Any, Final

import msgspec
from flask import Blueprint, Response

from chaincode.governance import messages as actions
from chaincode.governance.messages import PageRequest, Proposal, Status
from chaincode.governance.records import Admission, Vote
from market.portal.answers import PageResponse, show
from market.portal.console import exports
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.console.words import cents
from market.portal.context import the_portal
from market.portal.language import gettext, translated
from network.client import Client, ClientError, list_all, whole
from network.consortium.governance import proposed_action, view_proposal
from network.consortium.parameter_votes import changes_of, risks_of

bp = Blueprint("proposals", __name__)

CLOSED: Final = 30
"""Number of recent closed proposals shown; the export has all."""


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """A parameter that an open proposal would change; `before` is None if it has its genesis value."""

    name: str
    before: Any
    after: Any


class ShownProposal(msgspec.Struct, frozen=True, kw_only=True):
    """A governance proposal, with the details that members need in order to vote.

    Fields
    ------
    effect : what happens if it passes
    yes, no, needed : votes, one for each active validator; of an open proposal
    awaited : electors who have not voted on an open proposal
    commands : by which the utility votes for it and against it; empty if it cannot
    risks : how the values of an open proposal can stop a part of a market
    """

    number: int
    status: Status
    failure: str
    organisation: str
    text: str
    opened_at_s: int
    ends_at_s: int
    action: Any
    effect: str
    changes: list[Change]
    votes: list[Vote]
    yes: int
    no: int
    needed: int
    awaited: list[str]
    commands: list[str]
    risks: list[str] = []


class ProposalsPage(msgspec.Struct, frozen=True, kw_only=True):
    """Open proposals and the last closed ones, the newest first; without the ledger, `problem` says why."""

    open: list[ShownProposal] = []
    closed: list[ShownProposal] = []
    problem: str = ""


@bp.get("/console/proposals", endpoint="show")
@bp.get("/console/proposals.json", endpoint="as_json")
def proposals() -> PageResponse[ProposalsPage]:
    """Show proposals with their effect and votes."""
    try:
        with read_ledger() as reader:
            found = _all(reader.client)
            closed = [each for each in found if each.status is not Status.OPEN][:CLOSED]
            figures = ProposalsPage(
                open=[_shown(reader.client, each) for each in found if each.status is Status.OPEN],
                closed=[_shown(reader.client, each) for each in closed],
            )
    except ClientError as error:
        figures = ProposalsPage(problem=unanswered(error))
    return show("proposals.html", figures)


@bp.get("/console/proposals.csv")
def as_csv() -> Response:
    """Return all proposals with their votes."""
    with read_ledger() as reader:
        found = [_shown(reader.client, each) for each in _all(reader.client)]
    rows = (
        (
            each.number,
            each.status.value,
            each.organisation,
            exports.iso(each.opened_at_s),
            exports.iso(each.ends_at_s),
            each.text,
            each.effect,
            msgspec.json.encode(each.action).decode(),
            *(
                " ".join(vote.organisation for vote in each.votes if vote.approve is side)
                for side in (True, False)
            ),
        )
        for each in found
    )
    columns = ("number", "status", "by", "opened", "ends", "text", "effect", "action", "for", "against")
    return exports.table("proposals", columns, rows)


def awaiting_vote(client: Client) -> list[ShownProposal]:
    """Return the open proposals on which the utility can still vote. May raise `ClientError`."""
    found = (_shown(client, each) for each in _all(client) if each.status is Status.OPEN)
    return [each for each in found if each.commands]


def _all(client: Client) -> list[Proposal]:
    return list(list_all(client, "governance:list_proposals", PageRequest(limit=50), whole(Proposal)))[::-1]


def _shown(client: Client, listed: Proposal) -> ShownProposal:
    view = view_proposal(client, listed.number)
    proposal = view.proposal
    proposed = proposed_action(client, proposal)
    voted = {each.organisation for each in view.votes}
    is_open = proposal.status is Status.OPEN
    awaited = [each for each in view.electors if each not in voted] if is_open else []
    return ShownProposal(
        number=proposal.number,
        status=proposal.status,
        failure=proposal.failure,
        organisation=proposal.organisation,
        text=proposed.text,
        opened_at_s=proposal.opened_at_s,
        ends_at_s=proposal.expires_at_s if is_open else proposal.closed_at_s,
        action=msgspec.to_builtins(proposed.action),
        effect=effect_of(proposed.action, meters=proposed.meters),
        changes=_changes(client, proposal) if is_open else [],
        votes=view.votes,
        yes=view.yes,
        no=view.no,
        needed=view.needed,
        awaited=awaited,
        commands=_commands(proposal.number) if the_portal().town.settings.organisation in awaited else [],
        risks=list(map(translated, risks_of(client, proposal))),
    )


def _commands(number: int) -> list[str]:
    """Return the commands to vote yes and no; they contain only the number and the utility's name."""
    settings = the_portal().town.settings
    if settings.ledger.gateways:
        vote = f"wattloom network vote NETWORK {number} --as {settings.organisation}"
        return [vote, f"{vote} --against"]
    submit = "wattloom submit governance:vote --town TOWN --as ADMIN"
    return [f"""{submit} '{{"number": {number}, "approve": {side}}}'""" for side in ("true", "false")]


def _changes(client: Client, proposal: Proposal) -> list[Change]:
    return [
        Change(name=each.name, before=each.before, after=each.after)
        for each in changes_of(client, proposal)
        if each.before != each.after
    ]


def effect_of(action: actions.AnyAction, *, meters: int = 0) -> str:
    """Describe in the user's language what a governance action does if its proposal passes."""
    fields = {name: getattr(action, name) for name in action.__struct_fields__}
    sentences: dict[type, str] = {
        actions.AddOrganisation: gettext("%(organisation)s becomes a member, and can read the ledger."),
        actions.RemoveOrganisation: gettext(
            "%(organisation)s is removed with its validators, and its homes can no longer trade."
        ),
        actions.AddManufacturer: gettext("Meters of the manufacturer %(manufacturer)s are trusted."),
        actions.RemoveManufacturer: gettext(
            "Meters of the manufacturer %(manufacturer)s are no longer trusted. Past bills stay valid."
        ),
        actions.SetPluginBudget: gettext(
            "A call of a member's contract may take %(steps)s steps, at a call depth of up to %(call_depth)s."
        ),
        actions.AddValidator: gettext(
            "The node %(node)s of %(organisation)s is offered a validator's seat, and with it a vote."
        ),
        actions.RemoveValidator: gettext(
            "The node %(node)s loses its validator's seat, and its organisation that vote."
        ),
        actions.ReinstateValidator: gettext("The node %(node)s is offered its seat again."),
        actions.SetParameters: gettext("Parameters of the ledger change for all members."),
        actions.CancelUpgrade: gettext("The planned upgrade is cancelled."),
    }
    said = [sentences.get(type(action), "") % fields]
    match action:
        case actions.RemoveManufacturer():
            said.append(gettext("Meters affected: %(meters)s.", meters=meters))
        case actions.AddValidator(instead_of=str(node)):
            said.append(gettext("The seat of %(node)s ends then.", node=node))
        case actions.ReinstateValidator(public_key=bytes()):
            said.append(gettext("It gets a new key."))
        case actions.SetObservers():
            is_open = action.admission is Admission.OPEN
            said.append(
                gettext("Any node may follow the ledger.")
                if is_open
                else gettext("Only listed nodes may follow the ledger.")
            )
            if action.add:
                said.append(gettext("These nodes are added: %(nodes)s.", nodes=", ".join(action.add)))
            if action.remove:
                said.append(gettext("These nodes are removed: %(nodes)s.", nodes=", ".join(action.remove)))
        case actions.BookPayment():
            said.append(
                gettext(
                    "A payment of %(amount)s by %(debtor)s to the former member %(creditor)s is booked. Vote "
                    "for it only if you have seen the bank's confirmation.",
                    amount=cents(action.amount_nano),
                    debtor=action.debtor,
                    creditor=action.creditor,
                )
            )
        case actions.SetIssuingLimit():
            said.append(
                gettext(
                    "%(organisation)s may be liable for up to %(amount)s.",
                    organisation=action.organisation,
                    amount=cents(action.limit_nano),
                )
            )
        case actions.Upgrade():
            contracts = [f"Wattloom {action.version}"] if action.version else []
            contracts += [f"{name} {version}" for name, version in action.plugins.items()]
            said.append(
                gettext(
                    "From block %(height)s on, these rules hold: %(rules)s. A node without them stops.",
                    height=action.from_height,
                    rules=", ".join(contracts),
                )
            )
            if action.plugins:
                said.append(gettext("A member's contract is trusted code, which can halt the network."))
    return " ".join(said).strip() or type(action).__name__
