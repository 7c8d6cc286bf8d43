"""The contract `governance`: its queries, its functions, and who may call them.

The vote that passes a proposal also carries it out.
"""

from typing import cast

from msgspec.structs import replace

from chaincode.accounts.contract import OVERSEERS
from chaincode.api import Context, Contract, Page
from chaincode.api.context import VOTER_ROLE
from chaincode.api.state import Overlay
from chaincode.api.versions import (
    BUILT_IN_TIMERS_KEPT,
    CAS_REPLACEABLE,
    MANUFACTURERS_REMOVABLE,
    MEMBERS_LEAVE_IN_ORDER,
    NAMED_PARAMETERS_ONLY,
    PLUGINS_GUARDED,
    PRIVATE_DATA,
    UPGRADES_BY_DATE,
    VOTES_REHEARSED,
)
from chaincode.governance import (
    admission,
    authorities,
    clock,
    keys,
    later_actions,
    leaving,
    observers,
    parameters,
    plugins,
    proposals,
    quorum,
    readers,
    rules,
    seats,
    upgrade_dates,
    validators,
)
from chaincode.governance.errors import NeedsVote
from chaincode.governance.messages import (
    PageRequest,
    Proposal,
    ProposalNumber,
    ProposalView,
    Rehearsal,
    UpgradeView,
    Validators,
)
from chaincode.governance.records import Incident, Observer
from chaincode.governance.seats import Tally, electorate, require_sole_elector
from chaincode.registry import organisations, removals
from chaincode.registry.records import Manufacturer, Organisation


def read_proposal(ctx: Context, request: ProposalNumber) -> ProposalView:
    """Show a proposal with its votes, and how they count now.

    Raises
    ------
    NotFound : no such proposal
    """
    proposal = ctx.state.get(keys.proposal(request.number), Proposal)
    votes = proposals.votes_on(ctx, request.number)
    electors = electorate(ctx.overlay)
    tally = Tally(electors, votes)
    return ProposalView(
        proposal=proposal,
        votes=votes,
        electors=list(electors),
        yes=tally.yes,
        no=tally.no,
        needed=tally.needed,
    )


def list_proposals(ctx: Context, request: PageRequest) -> Page[Proposal]:
    """Show all proposals, oldest first, page by page."""
    return ctx.state.page(Proposal, "proposal", limit=request.limit, bookmark=request.bookmark)


def read_validators(ctx: Context) -> Validators:
    """Show the validator set, the offered seats, and the electors."""
    return Validators(
        seats=seats.all_seats(ctx.state),
        offers=seats.all_offers(ctx.state),
        electors=list(electorate(ctx.overlay)),
        least_active=quorum.LEAST_ACTIVE,
    )


def list_misbehaviour(ctx: Context, request: PageRequest) -> Page[Incident]:
    """Show recorded offences of validators, oldest first, page by page."""
    return ctx.state.page(Incident, "misbehaviour", limit=request.limit, bookmark=request.bookmark)


def list_observers(ctx: Context, request: PageRequest) -> Page[Observer]:
    """Show the listed observer nodes, page by page."""
    return ctx.state.page(Observer, "observer", limit=request.limit, bookmark=request.bookmark)


def read_upgrade(ctx: Context) -> UpgradeView:
    """Show the rules of the next block, and the planned upgrade."""
    height = ctx.block.height + 1
    planned = rules.planned_rules(ctx.state, height)
    return UpgradeView(
        next_block=rules.rules_in_force(ctx.state, height),
        planned=planned,
        support=None if planned is None else rules.support_of(ctx, planned),
    )


def rehearse(ctx: Context, request: Rehearsal) -> Proposal:
    """Show the result of an organisation's call in the next block, or raise its refusal; change nothing.

    Whether enough validators sign for a change of seats shows only in that block.
    """
    name = request.organisation
    trial = replace(
        ctx,
        caller=replace(ctx.caller, party_id=f"{name}.admin", organisation=name, role=ADMIN),
        block=replace(ctx.block, height=ctx.block.height + 1, hash="0" * 64),
        overlay=Overlay(ctx.overlay),
        read_only=False,
        recall=None,
        events=[],
        scheduled=[],
    )
    return cast("Proposal", governance.functions[request.function].run(trial, request.arguments))


def add_organisation(ctx: Context, request: Organisation) -> None:
    """Admit an organisation without a vote. Only an organisation that is the sole voter may do this.

    Raises
    ------
    NeedsVote : other organisations have a vote: propose it to them
    AlreadyExists : the name is taken
    CertificateRefused : this is not the organisation's CA, not valid now, or not the CA that it had before
    """
    require_sole_elector(ctx)
    admission.admit(ctx, request)


def add_manufacturer(ctx: Context, request: Manufacturer) -> None:
    """Trust a manufacturer's root certificate without a vote. Only the sole voter may do this.

    The certificate may have expired, because meters outlive it. From rules 6 on, it may be that of an
    intermediate CA.

    Raises
    ------
    NeedsVote : other organisations have a vote, or the manufacturer was voted out: propose it
    AlreadyExists : the name is taken
    CertificateRefused : this is not the manufacturer's root certificate
    """
    require_sole_elector(ctx)
    # A market calls this by itself for the manufacturers in its folder, which must not undo a vote.
    if removals.is_removed(ctx, request.manufacturer):
        raise NeedsVote(electors=1)
    organisations.trust_manufacturer(ctx, request)


governance = Contract(
    "governance", summary="Proposals and votes: validators, members, observers, parameters, upgrades."
)

ADMIN = "consortium-admin"

governance.transaction(roles=[ADMIN, VOTER_ROLE])(proposals.propose)
governance.transaction(roles=[ADMIN, VOTER_ROLE])(proposals.vote)
governance.transaction(roles=[ADMIN, VOTER_ROLE])(proposals.withdraw)
governance.transaction(roles=[ADMIN])(add_organisation)
governance.transaction(roles=[ADMIN])(add_manufacturer)
governance.transaction(roles=[ADMIN])(validators.take_seat)
governance.transaction(roles=[ADMIN])(rules.declare_software)
governance.transaction(roles=[ADMIN], since=3)(clock.move_clock)
governance.transaction(roles=[ADMIN], since=CAS_REPLACEABLE)(authorities.approve_authority)
governance.transaction(roles=[ADMIN], since=PLUGINS_GUARDED)(plugins.declare_packages)
governance.transaction(roles=[ADMIN], since=PRIVATE_DATA)(readers.declare_reader)
governance.transaction(roles=[ADMIN], since=PRIVATE_DATA)(readers.withdraw_reader)
governance.transaction(roles=[ADMIN], since=BUILT_IN_TIMERS_KEPT)(rules.retry_timers)
governance.transaction(roles=[ADMIN], since=MEMBERS_LEAVE_IN_ORDER)(leaving.name_last_day)
governance.transaction(roles=[ADMIN], since=MEMBERS_LEAVE_IN_ORDER)(observers.name_observers)
governance.timer(proposals.expire)
governance.timer(validators.lapse)
governance.query()(read_proposal)
governance.query(since=MANUFACTURERS_REMOVABLE)(later_actions.read_action)
governance.query(since=MEMBERS_LEAVE_IN_ORDER)(later_actions.read_any_action)
governance.query()(list_proposals)
governance.query()(read_validators)
governance.query()(list_misbehaviour)
governance.query()(parameters.read_parameters)
governance.query(since=NAMED_PARAMETERS_ONLY)(parameters.read_changes)
governance.query()(list_observers)
governance.query(since=MEMBERS_LEAVE_IN_ORDER)(observers.read_observer_owners)
governance.query(roles=OVERSEERS, since=MEMBERS_LEAVE_IN_ORDER)(leaving.read_departure)
governance.query(since=PRIVATE_DATA)(readers.list_readers)
governance.query()(read_upgrade)
governance.query(since=UPGRADES_BY_DATE)(upgrade_dates.read_upgrade_date)
governance.query(since=VOTES_REHEARSED)(rules.read_support)
governance.query(roles=OVERSEERS, since=VOTES_REHEARSED)(rehearse)
governance.query(since=PLUGINS_GUARDED)(plugins.read_plugin_budget)
governance.query()(plugins.read_builds)  # under all rules, because operators need it before an upgrade
