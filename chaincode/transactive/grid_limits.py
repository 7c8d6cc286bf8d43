"""The grid operator names groups of homes, and states what each may draw and feed in; members read that."""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import Context, InvalidArgument
from chaincode.api.records import encode, organisation_of
from chaincode.metering import kept
from chaincode.metering import keys as metering_keys
from chaincode.metering.connection import HOUR_S
from chaincode.metering.records import Period
from chaincode.registry import keys as registry_keys
from chaincode.registry.clients import require_own
from chaincode.registry.homes import HOME, load_home
from chaincode.registry.records import Home
from chaincode.transactive import hosted, keys
from chaincode.transactive.congestion import among, plan_of
from chaincode.transactive.grid_records import (
    ALL,
    KEPT_S,
    MAX_GROUPS,
    MAX_LISTED_BYTES,
    MAX_WINDOWS,
    Congestion,
    DayLimits,
    Group,
    GroupDay,
    Limited,
    LimitsOfDay,
    SetGroup,
    StateLimits,
    Window,
)
from chaincode.transactive.masked_records import Masking
from chaincode.transactive.records import Phase, Progress


def set_group(ctx: Context, request: SetGroup) -> Group:
    """Set the homes of a group, keeping its limits. An empty list removes the group and its limits.

    Raises
    ------
    NotFound : a home is not registered, or the group to remove does not exist
    InvalidArgument : the group is `all`; homes are unsorted or of another organisation; too many of either
    """
    # READ
    organisation, name, homes = request.organisation, request.group, request.homes
    key = keys.group(organisation, name)
    others = [each for each in _groups(ctx, organisation) if each.group not in (name, ALL)]
    before = ctx.state.find(key, Group) if homes else ctx.state.get(key, Group)
    # CHECK
    require_own(ctx, organisation)
    if name == ALL:
        raise InvalidArgument(reason=f"the group {ALL} always has all homes: choose another name")
    if homes != sorted(set(homes)) or any(organisation_of(home) != organisation for home in homes):
        raise InvalidArgument(reason=f"homes must be of {organisation}, sorted, without duplicates")
    if len(others) >= MAX_GROUPS:
        raise InvalidArgument(reason=f"an organisation has at most {MAX_GROUPS} groups")
    if sum(len(encode(each)) for each in (homes, *(other.homes for other in others))) > MAX_LISTED_BYTES:
        raise InvalidArgument(reason=f"the ids that all groups list take at most {MAX_LISTED_BYTES} bytes")
    for home in homes:
        load_home(ctx, home)
    # WRITE
    group = Group(group=name, homes=homes, windows=before.windows if before and homes else [])
    if homes:
        ctx.state.put(key, group)
    else:
        ctx.state.delete(key)
    ctx.emit("group_set", request)
    return group


def state_limits(ctx: Context, request: StateLimits) -> Group:
    """Set a group's limits for time windows. A window without limits lifts them; the past is not changed.

    Raises
    ------
    NotFound : no such group
    InvalidArgument : windows are empty, overlap, are out of order or all over, or the group has too many
    """
    # READ
    key = keys.group(request.organisation, request.group)
    now_s = ctx.block_time_s
    if request.group == ALL:
        group = ctx.state.find(key, Group) or Group(group=ALL, homes=[], windows=[])
    else:
        group = ctx.state.get(key, Group)
    # CHECK
    require_own(ctx, request.organisation)
    last_s = 0
    for window in request.windows:
        if not last_s <= window.start_s < window.end_s:
            raise InvalidArgument(reason="each window must end after its start, and before the next begins")
        last_s = window.end_s
    if last_s <= now_s:
        raise InvalidArgument(reason="all windows are over")
    new = [replace(each, start_s=max(each.start_s, now_s)) for each in request.windows if each.end_s > now_s]
    windows = overlaid([each for each in group.windows if each.end_s > now_s - KEPT_S], new)
    if len(windows) > MAX_WINDOWS:
        windows = [each for each in windows if each.end_s > now_s]
    if len(windows) > MAX_WINDOWS:
        raise InvalidArgument(reason=f"a group has at most {MAX_WINDOWS} windows to come")
    # WRITE
    group = replace(group, windows=windows)
    ctx.state.put(key, group)
    ctx.emit("limits_stated", request)
    return group


def read_limits(ctx: Context, request: LimitsOfDay) -> DayLimits:
    """Show each group's limits on a day, and what the day's session has planned, with the shortfall.

    A home finds only itself in the lists of homes.
    """
    day = _day_limits(ctx, request)
    if ctx.caller.role != HOME:
        return day
    own = ctx.caller.party_id
    groups = [
        GroupDay(
            limits=replace(each.limits, homes=[own] if own in each.limits.homes else []),
            plan=each.plan and replace(each.plan, homes=[own] if own in each.plan.homes else []),
        )
        for each in day.groups
    ]
    return replace(day, groups=groups)


def _day_limits(ctx: Context, request: LimitsOfDay) -> DayLimits:
    first_s, organisation = request.slot_start_s, request.organisation
    slots = range(first_s, first_s + request.slots * request.slot_s, request.slot_s)
    metering = ctx.within("metering")
    period_key = metering_keys.period(organisation, first_s)
    period = metering.state.find(period_key, Period)
    if period is None and kept.is_dropped(ctx, organisation, first_s):
        metering.recalls(period_key)
    fits = period is not None and (period.slot_s, period.slots) == (slots.step, len(slots))
    session_id = (period.session_id or "") if period and fits else ""
    progress = ctx.state.find(keys.progress(session_id), Progress) if session_id else None
    is_over = bool(session_id) and (progress is None or progress.phase in (Phase.SETTLED, Phase.VOID))
    stated = limits_over(ctx, organisation, slots)
    if not session_id or progress is None or progress.phase is not Phase.SETTLED:
        is_dropped = is_over and ctx.state.exists(keys.dropped(session_id))
        is_dropped = is_dropped and not ctx.recalls(keys.session(session_id))
        return DayLimits(
            groups=[GroupDay(limits=each) for each in stated], is_over=is_over, is_dropped=is_dropped
        )
    masking = ctx.state.find(keys.masking(session_id), Masking)
    congestion = ctx.state.find(keys.congestion(session_id), Congestion)
    summed = hosted.load(ctx, session_id, masking.groups) if masking else []
    if masking and masking.keeps_peak and all(each.group != ALL for each in stated):
        stated = [_limited(ctx, organisation, Group(group=ALL, homes=[], windows=[]), slots), *stated]
    if ctx.state.exists(keys.joint(session_id)) and among(stated, summed[0].homes if summed else ()):
        congestion = None  # limits came later, and the flows of several utilities say nothing about them
    found = [
        GroupDay(
            limits=each, plan=plan_of(each, summed, congestion, slot_s=slots.step) if congestion else None
        )
        for each in stated
    ]
    return DayLimits(groups=found, is_over=True)


def limits_over(ctx: Context, organisation: str, slots: range) -> list[Limited]:
    """Return the limits per slot of all groups of an organisation, sorted by group name."""
    return [_limited(ctx, organisation, group, slots) for group in _groups(ctx, organisation)]


def overlaid(before: Sequence[Window], new: Sequence[Window]) -> list[Window]:
    """Overlay new limit windows on old ones, merge equal neighbours, and drop windows without limits."""
    parts = list(new)
    at = 0
    for old in before:
        start_s = old.start_s
        while at < len(new) and new[at].start_s < old.end_s:
            if start_s < new[at].start_s:
                parts.append(replace(old, start_s=start_s, end_s=new[at].start_s))
            start_s = max(start_s, new[at].end_s)
            if new[at].end_s > old.end_s:
                break
            at += 1
        if start_s < old.end_s:
            parts.append(replace(old, start_s=start_s))
    joined: list[Window] = []
    for part in sorted(parts, key=lambda each: each.start_s):
        if joined and replace(joined[-1], start_s=joined[-1].end_s, end_s=part.end_s) == part:
            joined[-1] = replace(joined[-1], end_s=part.end_s)
        elif part.import_w is not None or part.export_w is not None:
            joined.append(part)
    return joined


def per_slot_wh(windows: Sequence[Window], slots: range) -> tuple[list[int | None], list[int | None]]:
    """Return the import and export limit of each slot in Wh, from the lowest window that overlaps it."""
    imports: list[int | None] = [None] * len(slots)
    exports: list[int | None] = [None] * len(slots)
    for window in windows:
        first = max((window.start_s - slots.start) // slots.step, 0)
        end = min(-((slots.start - window.end_s) // slots.step), len(slots))
        for limits, power_w in ((imports, window.import_w), (exports, window.export_w)):
            if power_w is not None:
                energy_wh = power_w * slots.step // HOUR_S
                for slot in range(first, end):
                    known = limits[slot]
                    limits[slot] = energy_wh if known is None else min(known, energy_wh)
    return imports, exports


def _groups(ctx: Context, organisation: str) -> list[Group]:
    return [group for _, group in ctx.state.range(Group, "group", organisation)]


def _limited(ctx: Context, organisation: str, group: Group, slots: range) -> Limited:
    """Return a group's limits per slot with its current homes, leaving out those that have moved out."""
    registry = ctx.within("registry").state
    homes = [home for home in group.homes if registry.exists(registry_keys.home(home))]
    size = len(list(registry.range(Home, "home", organisation))) if group.group == ALL else len(homes)
    imports, exports = per_slot_wh(group.windows, slots)
    return Limited(group=group.group, homes=homes, size=size, import_wh=imports, export_wh=exports)
