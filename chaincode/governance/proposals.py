"""Proposals: an organisation opens one, the electors vote, and the passing vote executes it.

An action is executed as a whole or not at all.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import ChaincodeError, Context, Forbidden
from chaincode.api.keys import number as number_part
from chaincode.api.state import Overlay
from chaincode.governance import (
    admission,
    keys,
    later_actions,
    leaving,
    messages,
    observers,
    parameters,
    plugin_rights,
    plugins,
    rules,
    upgrade_dates,
    validators,
)
from chaincode.governance.errors import AlreadyVoted, ProposalClosed, TooFewSigning, TooManyProposals
from chaincode.governance.messages import (
    AnyAction,
    CastVote,
    Proposal,
    ProposalNumber,
    Propose,
    Status,
    Voted,
)
from chaincode.governance.records import Vote
from chaincode.governance.seats import Tally, greet_newcomer, require_elector

ACTIONS: dict[type[AnyAction], Callable[[Context, Any], None]] = {
    messages.AddOrganisation: admission.add_organisation,
    messages.RemoveOrganisation: admission.remove_organisation,
    messages.BookPayment: leaving.book_payment,
    messages.AddManufacturer: admission.add_manufacturer,
    messages.RemoveManufacturer: admission.remove_manufacturer,
    messages.AddValidator: validators.add_validator,
    messages.RemoveValidator: validators.remove_validator,
    messages.ReinstateValidator: validators.reinstate_validator,
    messages.SetObservers: observers.set_observers,
    messages.SetParameters: rules.set_parameters,
    messages.SetIssuingLimit: admission.set_issuing_limit,
    messages.SetPluginBudget: plugins.set_plugin_budget,
    messages.Upgrade: rules.plan_upgrade,
    messages.CancelUpgrade: rules.cancel_upgrade,
}
"""The function that executes each kind of action. Each refuses a change that would halt the ledger."""


def rehearse_action(ctx: Context, action: AnyAction) -> None:
    """Dry-run an action and raise any refusal, except the temporary `TooFewSigning`."""
    with suppress(TooFewSigning):
        ACTIONS[type(action)](_trial_of(ctx), action)


def execute_action(ctx: Context, action: AnyAction) -> None:
    """Execute an action; if it is refused, change nothing."""
    trial = _trial_of(ctx)
    ACTIONS[type(action)](trial, action)
    trial.overlay.merge_into(ctx.overlay)
    ctx.events.extend(trial.events)
    ctx.scheduled.extend(trial.scheduled)


def _trial_of(ctx: Context) -> Context:
    return replace(ctx, overlay=Overlay(ctx.overlay), events=[], scheduled=[])


MAX_OPEN = 10
"""The most open proposals of one organisation."""

MAX_WITHDRAWN = 100
"""Maximum number of an organisation's withdrawn proposals before their deadline. Each leaves a timer."""


def propose(ctx: Context, request: Propose, sent_json: bytes) -> Proposal:
    """Open a proposal of the caller's organisation; an action that would fail now is refused at once.

    Raises
    ------
    NotAnElector : the organisation has no vote
    TooManyProposals : it has too many open, or has withdrawn too many
    """
    # READ
    organisation = ctx.caller.organisation
    last = ctx.state.find(keys.LAST, ProposalNumber)
    request, named = parameters.complete_request(ctx, request, sent_json)
    # CHECK
    require_elector(ctx)
    for kind, limit in (("open", MAX_OPEN), ("withdrawn", MAX_WITHDRAWN)):
        if sum(1 for _ in ctx.state.range(ProposalNumber, kind, organisation)) >= limit:
            raise TooManyProposals(kind=kind, limit=limit)
    rehearse_action(ctx, request.action)
    # WRITE
    greet_newcomer(ctx)
    number = 1 if last is None else last.number + 1
    action, text = later_actions.record_action(ctx, number, request)
    text = plugin_rights.record_rights(ctx, number, request, text)
    text = upgrade_dates.record_date(ctx, number, request, text)
    expires_at_s = ctx.block_time_s + request.open_for_s
    if request.begins_at_s is not UNSET:
        expires_at_s = min(expires_at_s, request.begins_at_s)
    if named:
        parameters.record_changes(ctx, number, named)
    proposal = Proposal(
        number=number,
        organisation=organisation,
        proposer=ctx.caller.party_id,
        action=action,
        text=text,
        opened_at_s=ctx.block_time_s,
        expires_at_s=expires_at_s,
    )
    _put_opened(ctx, proposal)
    return proposal


def vote(ctx: Context, request: CastVote) -> Proposal:
    """Cast the one vote of the caller's organisation; the passing vote executes the proposal.

    Raises
    ------
    NotFound : no such proposal
    NotAnElector : the organisation has no vote
    ProposalClosed : it is decided, withdrawn or expired
    AlreadyVoted : the organisation has voted
    TooFewSigning : the passing vote would take a validator away that the others need now: vote again later
    """
    # READ
    proposal = ctx.state.get(keys.proposal(request.number), Proposal)
    key = keys.vote(proposal.number, ctx.caller.organisation)
    # CHECK
    electors = require_elector(ctx)
    _require_open(proposal)
    if ctx.state.exists(key):
        raise AlreadyVoted(number=proposal.number, organisation=ctx.caller.organisation)
    # WRITE
    greet_newcomer(ctx)
    cast = Vote(
        organisation=ctx.caller.organisation,
        party_id=ctx.caller.party_id,
        approve=request.approve,
        cast_at_s=ctx.block_time_s,
    )
    ctx.state.put(key, cast)
    votes = votes_on(ctx, proposal.number)
    tally = Tally(electors, votes)
    _announce_vote(ctx, cast, tally, number=proposal.number)
    if tally.passes and not leaving.lacks_witness(later_actions.load_action(ctx, proposal).action, votes):
        return _carry_out(ctx, proposal)
    return _close(ctx, proposal, Status.REJECTED) if tally.cannot_pass else proposal


def withdraw(ctx: Context, request: ProposalNumber) -> Proposal:
    """Withdraw an open proposal of the caller's organisation.

    Raises
    ------
    NotFound : no such proposal
    Forbidden : it is another organisation's
    ProposalClosed : it is decided, withdrawn or expired
    """
    # READ
    proposal = ctx.state.get(keys.proposal(request.number), Proposal)
    # CHECK
    if proposal.organisation != ctx.caller.organisation:
        raise Forbidden(needed=f"a caller of {proposal.organisation}")
    _require_open(proposal)
    # WRITE
    number = ProposalNumber(number=proposal.number)
    ctx.state.put(keys.withdrawn(proposal.organisation, proposal.number), number)
    return _close(ctx, proposal, Status.WITHDRAWN)


def expire(ctx: Context, due: ProposalNumber) -> None:
    """End a proposal at its deadline, if it is still open."""
    proposal = ctx.state.get(keys.proposal(due.number), Proposal)
    if proposal.status is Status.OPEN:
        _close(ctx, proposal, Status.EXPIRED)
    if proposal.status is Status.WITHDRAWN:
        ctx.state.delete(keys.withdrawn(proposal.organisation, proposal.number))


def votes_on(ctx: Context, number: int) -> list[Vote]:
    """Return every vote on a proposal, by organisation."""
    return [vote for _, vote in ctx.state.range(Vote, "vote", number_part(number))]


def _require_open(proposal: Proposal) -> None:
    if proposal.status is not Status.OPEN:
        raise ProposalClosed(number=proposal.number, status=proposal.status.value)


def _put_opened(ctx: Context, proposal: Proposal) -> None:
    number = ProposalNumber(number=proposal.number)
    ctx.state.put(keys.LAST, number)
    ctx.state.put(keys.open_proposal(proposal.organisation, proposal.number), number)
    ctx.state.put(keys.proposal(proposal.number), proposal)
    ctx.schedule(proposal.expires_at_s, "expire", number)
    ctx.emit("proposal_opened", proposal)


def _announce_vote(ctx: Context, cast: Vote, tally: Tally, *, number: int) -> None:
    voted = Voted(
        number=number,
        organisation=cast.organisation,
        approve=cast.approve,
        yes=tally.yes,
        no=tally.no,
        needed=tally.needed,
    )
    ctx.emit("voted", voted)


def _carry_out(ctx: Context, proposal: Proposal) -> Proposal:
    """Execute a passed proposal's action, and close it as executed or, if permanently refused, as failed."""
    ctx.emit("proposal_passed", proposal)
    action = later_actions.load_action(ctx, proposal).action
    try:
        execute_action(ctx, upgrade_dates.with_present_estimate(ctx, proposal.number, action))
    except TooFewSigning:
        raise
    except ChaincodeError as refusal:
        return _close(ctx, replace(proposal, failure=refusal.code), Status.FAILED)
    plugin_rights.grant_rights(ctx, proposal)
    upgrade_dates.plan_date(ctx, proposal.number)
    executed = _close(ctx, proposal, Status.EXECUTED)
    if isinstance(proposal.action, messages.SetParameters):
        parameters.refresh_open_proposals(ctx)
    return executed


def _close(ctx: Context, proposal: Proposal, status: Status) -> Proposal:
    closed = replace(proposal, status=status, closed_at_s=ctx.block_time_s)
    _put_closed(ctx, closed)
    return closed


def _put_closed(ctx: Context, closed: Proposal) -> None:
    ctx.state.delete(keys.open_proposal(closed.organisation, closed.number))
    ctx.state.put(keys.proposal(closed.number), closed)
    ctx.emit("proposal_closed", closed)


MOST_OPEN = MAX_OPEN  # installed plug-ins may import this name
MOST_WITHDRAWN = MAX_WITHDRAWN  # installed plug-ins may import this name
