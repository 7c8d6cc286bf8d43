"""Programmes: a grid operator states what it buys, homes opt in, and their utility fixes baselines."""

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, NotFound
from chaincode.api.versions import SERVICES_COUNT_ALL_HOMES
from chaincode.metering.connection import hourly_limit_wh
from chaincode.services import keys
from chaincode.services.errors import OutsideTerms, ServicesFull
from chaincode.services.messages import FixBaselines, OpenProgramme, OptIn, ProgrammeId
from chaincode.services.records import (
    MAX_HOMES,
    MAX_PROGRAMMES,
    Baselines,
    Book,
    Member,
    Programme,
    ProgrammeRules,
    Service,
)


def load_book(ctx: Context, organisation: str) -> Book:
    """Return an organisation's open programmes, unsettled events and newest baselines."""
    return ctx.state.find(keys.book(organisation), Book) or Book()


def load_programme(ctx: Context, programme_id: str) -> Programme:
    """Return an open programme of the caller's organisation; raise `NotFound`."""
    key = keys.programme(ctx.caller.organisation, programme_id)
    programme = ctx.state.get(key, Programme)
    if not programme.is_open:
        raise NotFound(key=f"services:{key}")
    return programme


def load_rules(ctx: Context, organisation: str, programme_id: str) -> ProgrammeRules:
    """Return the rules under which a programme was opened."""
    return ctx.state.find(keys.rules(organisation, programme_id), ProgrammeRules) or ProgrammeRules()


def require_buyer(ctx: Context, buyer: str) -> None:
    """Raise `Forbidden` unless the caller is the grid operator that pays."""
    if ctx.caller.party_id != buyer:
        raise Forbidden(needed="the grid operator that has opened the programme")


def open_programme(ctx: Context, request: OpenProgramme) -> Programme:
    """Open a programme for the homes of the caller's organisation; the caller's account pays.

    Raises
    ------
    AlreadyExists : the organisation has, or has had, a programme of this name
    InvalidArgument : the gate is earlier than the notice, or demand response is paid for readiness
    ServicesFull : the organisation has the maximum number of open programmes
    NotFound : the caller has no account
    """
    # READ
    organisation, terms = ctx.caller.organisation, request.terms
    key = keys.programme(organisation, request.programme_id)
    book = load_book(ctx, organisation)
    # CHECK
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"services:{key}")
    if terms.gate_s >= terms.notice_s:
        raise InvalidArgument(reason="gate_s is less than notice_s, so that homes have time to skip")
    if terms.ready_nano_per_wh and terms.service is not Service.RESERVE:
        raise InvalidArgument(reason="ready_nano_per_wh belongs to reserve")
    if len(book.programmes) >= MAX_PROGRAMMES:
        raise ServicesFull(what="open programmes", limit=MAX_PROGRAMMES)
    transfers.free_nano(ctx, ctx.caller.party_id)
    # WRITE
    programme = Programme(
        organisation=organisation, programme_id=request.programme_id, buyer=ctx.caller.party_id, terms=terms
    )
    ctx.state.put(key, programme)
    if ctx.rules_version >= SERVICES_COUNT_ALL_HOMES:
        rules = ProgrammeRules(rules_version=ctx.rules_version)
        ctx.state.put(keys.rules(organisation, request.programme_id), rules)
    ctx.state.put(keys.book(organisation), replace(book, programmes=[*book.programmes, request.programme_id]))
    ctx.emit("programme_opened", programme)
    return programme


def close_programme(ctx: Context, request: ProgrammeId) -> None:
    """Close a programme and end its opt-ins; events that are announced go on, and are paid.

    Raises
    ------
    NotFound : no such open programme
    Forbidden : the caller has not opened it
    """
    # READ
    programme = load_programme(ctx, request.programme_id)
    organisation, programme_id = programme.organisation, programme.programme_id
    book = load_book(ctx, organisation)
    members = [key for key, _ in ctx.state.range(Member, "member", organisation, programme_id)]
    # CHECK
    require_buyer(ctx, programme.buyer)
    # WRITE
    for key in members:
        ctx.state.delete(key)
    closed = replace(programme, is_open=False, homes=0, power_w=0)
    ctx.state.put(keys.programme(organisation, programme_id), closed)
    others = [each for each in book.programmes if each != programme_id]
    ctx.state.put(keys.book(organisation), replace(book, programmes=others))
    ctx.emit("programme_closed", closed)


def opt_in(ctx: Context, request: OptIn) -> Member:
    """Opt in to a programme with an amount, or change it; this counts for events announced from now on.

    Raises
    ------
    NotFound : no such open programme; or the caller is no registered home, or has no account
    OutsideTerms : the amount is below the programme's least, or above the home's connection or mandate
    ServicesFull : the programme has the maximum number of homes
    """
    # READ
    party_id = ctx.caller.party_id
    programme = load_programme(ctx, request.programme_id)
    key = keys.member(party_id, request.programme_id)
    limit_w = hourly_limit_wh(ctx, party_id)
    before = ctx.state.find(key, Member)
    # CHECK
    if not programme.terms.least_w <= request.power_w <= limit_w:
        raise OutsideTerms(reason=f"promise between {programme.terms.least_w} and {limit_w} W")
    if before is None and programme.homes >= MAX_HOMES:
        raise ServicesFull(what="homes in the programme", limit=MAX_HOMES)
    transfers.free_nano(ctx, party_id)
    # WRITE
    member = Member(party_id=party_id, programme_id=request.programme_id, power_w=request.power_w)
    ctx.state.put(key, member)
    more_w = member.power_w - (0 if before is None else before.power_w)
    _count(ctx, programme, homes=int(before is None), power_w=more_w)
    ctx.emit("opted_in", member)
    return member


def opt_out(ctx: Context, request: ProgrammeId) -> None:
    """Leave a programme; promises for events that are announced stand, unless the home skips them.

    Raises
    ------
    NotFound : the home is in no such programme
    """
    member = ctx.state.get(keys.member(ctx.caller.party_id, request.programme_id), Member)
    remove_member(ctx, member)
    ctx.emit("opted_out", member)


def remove_member(ctx: Context, member: Member) -> None:
    """End an opt-in of a home of the caller's organisation."""
    ctx.state.delete(keys.member(member.party_id, member.programme_id))
    _count(ctx, load_programme(ctx, member.programme_id), homes=-1, power_w=-member.power_w)


def fix_baselines(ctx: Context, request: FixBaselines) -> Baselines:
    """Record the hash of the baselines of the caller's homes, for events that are announced from now on."""
    organisation = ctx.caller.organisation
    baselines = Baselines(digest=request.digest, fixed_s=ctx.block_time_s)
    ctx.state.put(keys.book(organisation), replace(load_book(ctx, organisation), baselines=baselines))
    return baselines


def _count(ctx: Context, programme: Programme, *, homes: int, power_w: int) -> None:
    counted = replace(programme, homes=programme.homes + homes, power_w=programme.power_w + power_w)
    ctx.state.put(keys.programme(programme.organisation, programme.programme_id), counted)
