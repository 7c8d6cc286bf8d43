"""Charters, by which utilities found, change and leave a joint community.

A charter is named by the hash of its terms, so members can only sign the same terms. To change the terms or
to admit a member, they sign a new charter. On each day, a utility belongs to the founded charter with the
latest first day up to then.
"""

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, NotFound, Page
from chaincode.api.records import decode
from chaincode.governance.rules import market_rules
from chaincode.metering import keys
from chaincode.metering.errors import PeriodHasBegun, PriceTooHigh
from chaincode.metering.joint_records import (
    Charter,
    CharterRef,
    Community,
    LeaveCharter,
    PageOfCharters,
    SignedCharter,
)
from chaincode.metering.records import PeriodRef
from chaincode.registry.organisations import require_member


def sign_charter(ctx: Context, request: Charter) -> SignedCharter:
    """Sign a charter for the caller's organisation. The first signature proposes it, and the last founds it.

    Raises
    ------
    Forbidden : the charter does not name the caller's organisation
    InvalidArgument : the members are not sorted, or one is named twice
    NotFound : a member is no organisation of this ledger
    PriceTooHigh : the price of energy exceeds the market's highest price
    PeriodHasBegun : the first day has begun
    AlreadyExists : the caller's organisation has signed it
    """
    # READ
    own = ctx.caller.organisation
    names = request.organisations
    key = keys.charter(request.charter_id)
    before = ctx.state.find(key, SignedCharter) or SignedCharter(charter=request, signed=[])
    highest = market_rules(ctx).highest_price_cap_nano_per_wh
    # CHECK
    if own not in names:
        raise Forbidden(needed="the utility of a member that the charter names")
    if names != sorted(set(names)):
        raise InvalidArgument(reason="members must be sorted by organisation, without duplicates")
    for name in names:
        require_member(ctx.within("registry"), name)
    if abs(request.energy_nano_per_wh) > highest:
        raise PriceTooHigh(highest_nano_per_wh=highest)
    if own in before.signed:
        raise AlreadyExists(key=f"metering:{key}")
    if request.start_s <= ctx.block_time_s:
        raise PeriodHasBegun(slot_start_s=request.start_s, block_time_s=ctx.block_time_s)
    # WRITE
    signed: SignedCharter = replace(before, signed=sorted([*before.signed, own]))
    ctx.state.put(key, signed)
    if signed.is_founded:
        for name in names:
            ctx.state.put(keys.chartered(name, request.start_s), CharterRef(charter_id=request.charter_id))
    ctx.emit("charter_signed", signed)
    return signed


def leave_charter(ctx: Context, request: LeaveCharter) -> SignedCharter:
    """Leave a joint community from a day that is not planned yet, or withdraw a signature from a proposal.

    The other members need not agree. A proposal is deleted with its last signature.

    Raises
    ------
    NotFound : no such charter
    Forbidden : the caller's organisation has not signed it
    AlreadyExists : it has left before
    InvalidArgument : the session of the day `from_s` has opened
    """
    # READ
    own = ctx.caller.organisation
    key = keys.charter(request.charter_id)
    before = ctx.state.get(key, SignedCharter)
    planned_s = ctx.block_time_s + before.charter.planning.lead_s
    # CHECK
    if own not in before.signed:
        raise Forbidden(needed="the utility of a member that has signed the charter")
    if own in before.left_s:
        raise AlreadyExists(key=f"metering:{key}")
    if before.is_founded and request.from_s <= planned_s:
        raise InvalidArgument(reason=f"days that begin by {planned_s} are planned: leave from a later day")
    # WRITE
    if before.is_founded:
        after = replace(before, left_s=before.left_s | {own: request.from_s})
    else:
        after = replace(before, signed=[name for name in before.signed if name != own])
    if after.signed:
        ctx.state.put(key, after)
    else:
        ctx.state.delete(key)
    ctx.emit("charter_left", after)
    return after


def list_charters(ctx: Context, request: PageOfCharters) -> Page[SignedCharter]:
    """Show all proposed and founded charters, page by page."""
    return ctx.state.page(SignedCharter, "charter", limit=request.limit, bookmark=request.bookmark)


def read_community(ctx: Context, request: PeriodRef) -> Community:
    """Show the joint community to which an organisation belongs on the day that begins at `slot_start_s`.

    Raises
    ------
    NotFound : it belongs to none on that day
    """
    community = in_force(ctx, request.organisation, request.slot_start_s)
    if community is None:
        raise NotFound(key=f"metering:{keys.chartered(request.organisation, request.slot_start_s)}")
    return community


def in_force(ctx: Context, organisation: str, slot_start_s: int) -> Community | None:
    """Return an organisation's joint community on a day, if it has one. Any contract may call this."""
    metering = ctx.within("metering")
    charter_id = _latest_charter_id(metering, organisation, slot_start_s)
    if charter_id is None:
        return None
    signed = metering.state.get(keys.charter(charter_id), SignedCharter)
    members = [
        name
        for name in signed.charter.organisations
        if (name not in signed.left_s or slot_start_s < signed.left_s[name])
        and _latest_charter_id(metering, name, slot_start_s) == charter_id
    ]
    if organisation not in members or members == [organisation]:
        return None
    return Community(charter_id=charter_id, charter=signed.charter, members=members)


def _latest_charter_id(ctx: Context, organisation: str, slot_start_s: int) -> str | None:
    until = keys.chartered(organisation, slot_start_s) + "!"  # sorts just after that key
    found = list(ctx.state.scan(keys.chartered(organisation, 0), until))
    return decode(found[-1][1], CharterRef).charter_id if found else None
