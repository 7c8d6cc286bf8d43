"""Proposals: what each would change, who has voted, and the member's voting keys."""

from typing import Any, Final

import msgspec
from flask import Blueprint, Response

from chaincode.governance.messages import AnyAction, PageRequest, Proposal, SetObservers, Status, Upgrade
from chaincode.governance.records import Vote
from market.portal.console import exports
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.console.network import node_owners
from market.portal.console.words import cents
from market.portal.context import the_portal
from market.portal.language import translated
from market.portal.responses import PageResponse, show
from network.client import Client, ClientError, list_all, whole
from network.consortium.action_fields import Kind, show_value, split_unit
from network.consortium.action_forms import FORMS, LABELS
from network.consortium.effects import describe_effect
from network.consortium.governance import awaited_voters, proposed_action, upgrade_time_s, view_proposal
from network.consortium.parameter_votes import changes_of, risks_of
from network.consortium.voting_keys import VotingKey, list_keys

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
    """Open proposals and the last closed ones, the newest first; without the ledger, `problem` says why.

    `keys` are the member's valid voting keys; None under rules that have none.
    """

    open: list[ShownProposal] = []
    closed: list[ShownProposal] = []
    keys: list[VotingKey] | None = None
    problem: str = ""


@bp.get("/console/proposals", endpoint="show")
@bp.get("/console/proposals.json", endpoint="as_json")
def proposals() -> PageResponse[ProposalsPage]:
    """Show proposals with their effect and votes."""
    own = the_portal().town.settings.organisation
    try:
        with read_ledger() as reader:
            found = _all(reader.client)
            closed = [each for each in found if each.status is not Status.OPEN][:CLOSED]
            figures = ProposalsPage(
                open=[shown_proposal(reader.client, each) for each in found if each.status is Status.OPEN],
                closed=[shown_proposal(reader.client, each) for each in closed],
                keys=list_keys(reader.client, own),
            )
    except ClientError as error:
        figures = ProposalsPage(problem=unanswered(error))
    is_on_network = bool(the_portal().town.settings.ledger.gateways)  # only its commands certify a voting key
    return show("proposals.html", figures, forms=FORMS, own=own, is_on_network=is_on_network)


@bp.get("/console/proposals.csv")
def as_csv() -> Response:
    """Return all proposals with their votes."""
    with read_ledger() as reader:
        found = [shown_proposal(reader.client, each) for each in _all(reader.client)]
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
    found = (shown_proposal(client, each) for each in _all(client) if each.status is Status.OPEN)
    return [each for each in found if each.commands]


def _all(client: Client) -> list[Proposal]:
    return list(list_all(client, "governance:list_proposals", PageRequest(limit=50), whole(Proposal)))[::-1]


def shown_proposal(client: Client, listed: Proposal) -> ShownProposal:
    """Return a proposal with all that its voters need. May raise `ClientError`."""
    view = view_proposal(client, listed.number)
    proposal = view.proposal
    proposed = proposed_action(client, proposal)
    is_open = proposal.status is Status.OPEN
    awaited = awaited_voters(view)
    begins_at_s = upgrade_time_s(client, proposal.number) if isinstance(proposed.action, Upgrade) else None
    return ShownProposal(
        number=proposal.number,
        status=proposal.status,
        failure=proposal.failure,
        organisation=proposal.organisation,
        text=proposed.text,
        opened_at_s=proposal.opened_at_s,
        ends_at_s=proposal.expires_at_s if is_open else proposal.closed_at_s,
        action=msgspec.to_builtins(proposed.action),
        effect=effect_of(client, proposed.action, meters=proposed.meters, begins_at_s=begins_at_s),
        changes=_changes(client, proposal) if is_open else [],
        votes=view.votes,
        yes=view.yes,
        no=view.no,
        needed=view.needed,
        awaited=awaited,
        commands=_commands(proposal.number) if the_portal().town.settings.organisation in awaited else [],
        risks=list(map(translated, risks_of(client, proposed.action))) if is_open else [],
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


def effect_of(
    client: Client, action: AnyAction, *, meters: int | None = None, begins_at_s: int | None = None
) -> str:
    """Describe in the user's language what a governance action does if its proposal passes."""
    said = describe_effect(
        action,
        meters=meters,
        begins=None if begins_at_s is None else the_portal().local(begins_at_s),
        owners=node_owners(client) if isinstance(action, SetObservers) else None,
        say_money=cents,
    )
    return " ".join(map(translated, said))


@bp.app_template_global()
def change_label(ledger_name: str) -> str:
    """Return the label of a number that a vote can change."""
    return translated(LABELS.get(ledger_name, ledger_name))


@bp.app_template_global()
def change_value(ledger_name: str, value: int) -> str:
    """Return such a number in an ordinary unit."""
    _, kind = split_unit(ledger_name)
    return cents(value) if kind is Kind.MONEY else translated(show_value(kind, value))
