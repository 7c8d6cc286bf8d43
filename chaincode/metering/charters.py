"""Charters, by which utilities found, change and leave a joint community.

A charter is named by the hash of its terms, so members can only sign the same terms. To change the terms or
to admit a member, they sign a new charter. On each day, a utility belongs to the founded charter with the
latest first day up to then.

The members of a day never change once it is planned, because its session and its match rely on them. All
versions of the rules therefore read the state alike in `in_force`, and differ only in what they write.
"""

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, NotFound, Page
from chaincode.api.records import decode
from chaincode.api.versions import (
    ABANDONED_CHARTERS_IGNORED,
    PLANNED_DAYS_KEEP_CHARTER,
    REMOVED_MEMBERS_LEAVE_CHARTERS,
)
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
from chaincode.registry.organisations import is_member, require_member


def sign_charter(ctx: Context, request: Charter) -> SignedCharter:
    """Sign a charter for the caller's organisation. The first signature proposes it, and the last founds it.

    Raises
    ------
    Forbidden : the charter does not name the caller's organisation
    InvalidArgument : the members are not sorted, one is named twice, or (rules 5) a member's current
        community has planned the first day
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
    if ctx.rules_version >= PLANNED_DAYS_KEEP_CHARTER:
        _require_unplanned(ctx, request)
    # WRITE
    signed: SignedCharter = replace(before, signed=sorted([*before.signed, own]))
    ctx.state.put(key, signed)
    if signed.is_founded:
        for name in names:
            _bind(ctx, name, request)
    ctx.emit("charter_signed", signed)
    review_charters(ctx, own)
    return signed


def _require_unplanned(ctx: Context, charter: Charter) -> None:
    for name in charter.organisations:
        current = in_force(ctx, name, charter.start_s)
        if current is not None and current.charter.has_planned(charter.start_s, at_s=ctx.block_time_s):
            raise InvalidArgument(
                reason=f"the community of {name} has planned the first day: choose a later start_s"
            )


def _bind(ctx: Context, organisation: str, charter: Charter) -> None:
    """Make a founded charter hold for a member, and remember the one that had the same first day."""
    key = keys.chartered(organisation, charter.start_s)
    displaced = ctx.state.find(key, CharterRef)
    if displaced is not None and ctx.rules_version >= ABANDONED_CHARTERS_IGNORED:
        ctx.state.put(keys.displaced(charter.charter_id, organisation), displaced)
    ctx.state.put(key, CharterRef(charter_id=charter.charter_id))


def leave_charter(ctx: Context, request: LeaveCharter) -> SignedCharter:
    """Leave a joint community from a day that is not planned yet, or withdraw a signature from a proposal.

    The other members need not agree. A proposal is deleted with its last signature. Under rules 5, a
    charter that all members leave before its first day is planned does not replace their earlier ones.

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
    _cancel_if_abandoned(ctx, after)
    return after


def review_charters(ctx: Context, organisation: str) -> None:
    """Take removed members out of a utility's current and coming charters, and cancel abandoned charters.

    This runs whenever the utility opens a period, which a market does daily, or signs a charter. It thus
    also covers what happened under rules 4.
    """
    if ctx.rules_version < REMOVED_MEMBERS_LEAVE_CHARTERS:
        return
    now = keys.chartered(organisation, ctx.block_time_s)
    bound = list(ctx.state.range(CharterRef, "chartered", organisation))
    begun = [ref for key, ref in bound if key <= now]
    coming = [ref for key, ref in bound if key > now]
    for ref in [*begun[-1:], *coming]:
        signed = _dismiss_removed(ctx, _load(ctx, ref.charter_id))
        _cancel_if_abandoned(ctx, signed)


def is_removed(ctx: Context, organisation: str) -> bool:
    """Tell whether a charter's member was voted out of the ledger. Rules 4 take no notice of that."""
    if ctx.rules_version < REMOVED_MEMBERS_LEAVE_CHARTERS:
        return False
    return not is_member(ctx, organisation)


def _dismiss_removed(ctx: Context, signed: SignedCharter) -> SignedCharter:
    """Let the members that were voted out leave a charter from the first day that is not planned."""
    from_s = ctx.block_time_s + signed.charter.planning.lead_s + 1
    leaving = {
        name: from_s for name in signed.signed if signed.includes(name, from_s) and is_removed(ctx, name)
    }
    if leaving:
        signed = replace(signed, left_s=signed.left_s | leaving)
        ctx.state.put(keys.charter(signed.charter.charter_id), signed)
        ctx.emit("charter_left", signed)
    return signed


def _cancel_if_abandoned(ctx: Context, signed: SignedCharter) -> None:
    """Return the members of an abandoned charter to their earlier ones, unless that changes a planned day."""
    # READ
    start_s = signed.charter.start_s
    charter_id = signed.charter.charter_id
    if (
        ctx.rules_version < ABANDONED_CHARTERS_IGNORED
        or not signed.is_abandoned
        or start_s <= ctx.block_time_s
    ):
        return
    bound = [name for name in signed.signed if _latest_charter_id(ctx, name, start_s) == charter_id]
    displaced = {name: _displaced_charter_id(ctx, name, charter_id) for name in bound}
    # CHECK
    for name in bound:
        earlier_id = displaced[name] or _latest_charter_id(ctx, name, start_s - 1)
        if earlier_id and _load(ctx, earlier_id).charter.has_planned(start_s, at_s=ctx.block_time_s):
            return
    # WRITE
    for name, displaced_id in displaced.items():
        if displaced_id is None:
            ctx.state.delete(keys.chartered(name, start_s))
        else:
            ctx.state.put(keys.chartered(name, start_s), CharterRef(charter_id=displaced_id))


def _displaced_charter_id(ctx: Context, organisation: str, charter_id: str) -> str | None:
    """Return the last charter with the same first day that a charter replaced, skipping abandoned ones."""
    while displaced := ctx.state.find(keys.displaced(charter_id, organisation), CharterRef):
        charter_id = displaced.charter_id
        if not _load(ctx, charter_id).is_abandoned:
            return charter_id
    return None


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
    signed = _load(metering, charter_id)
    members = [
        name
        for name in signed.charter.organisations
        if signed.includes(name, slot_start_s)
        and _latest_charter_id(metering, name, slot_start_s) == charter_id
    ]
    if organisation not in members or members == [organisation]:
        return None
    return Community(charter_id=charter_id, charter=signed.charter, members=members)


def _load(ctx: Context, charter_id: str) -> SignedCharter:
    return ctx.state.get(keys.charter(charter_id), SignedCharter)


def _latest_charter_id(ctx: Context, organisation: str, slot_start_s: int) -> str | None:
    until = keys.chartered(organisation, slot_start_s) + "!"  # sorts just after that key
    found = list(ctx.state.scan(keys.chartered(organisation, 0), until))
    return decode(found[-1][1], CharterRef).charter_id if found else None
