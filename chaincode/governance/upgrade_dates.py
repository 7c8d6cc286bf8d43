"""Upgrades that begin at a time, because nobody knows how many blocks will be made until then.

Released programs read only an upgrade's height. So the time is stored beside it, and the height is an
estimate that the ledger corrects. The new rules begin `NOTICE_BLOCKS` after the time.
"""

from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Context, InvalidArgument, Record
from chaincode.api.dates import local_time
from chaincode.governance import keys, rules
from chaincode.governance.messages import MAX_TEXT_CHARS, AnyAction, Number, Propose, Upgrade
from chaincode.governance.records import Rules
from wattloom import DAY_S

BLOCK_S: Final = 2
"""The usual time between blocks while an upgrade is planned."""

EARLIEST_S, LATEST_S = 60, 366 * DAY_S


class UpgradeRef(Record, frozen=True, kw_only=True):
    """The upgrade of a proposal, or without a `number` the planned one."""

    number: Number | None = None


class UpgradeDate(Record, frozen=True, kw_only=True):
    """When an upgrade begins; None if it begins at its height."""

    begins_at_s: int | None


def estimate_height(height: int, *, now_s: int, begins_at_s: int) -> int:
    """Return the height at which an upgrade will probably begin, if it is planned now."""
    return height + rules.NOTICE_BLOCKS + 1 + max(begins_at_s - now_s, 0) // BLOCK_S


def read_upgrade_date(ctx: Context, request: UpgradeRef) -> UpgradeDate:
    """Show the time at which a proposed or planned upgrade begins."""
    key = keys.PLANNED_DATE if request.number is None else keys.proposed_date(request.number)
    return ctx.state.find(key, UpgradeDate) or UpgradeDate(begins_at_s=None)


def record_date(ctx: Context, number: int, request: Propose, text: str) -> str:
    """Store the time of a new proposal's upgrade, and return its text with that time.

    Raises
    ------
    InvalidArgument : the action is no upgrade, the time is too near or too far, or the text is too long
    """
    if request.begins_at_s is UNSET:
        return text
    if not isinstance(request.action, Upgrade):
        raise InvalidArgument(reason="only an upgrade has begins_at_s")
    if not EARLIEST_S <= request.begins_at_s - ctx.block_time_s <= LATEST_S:
        raise InvalidArgument(reason="an upgrade must begin between a minute and a year from now")
    begins = local_time(request.begins_at_s, "UTC0").isoformat(" ", "minutes")
    text = f"Begins at {begins}; the height is an estimate. {text}".strip()
    if len(text) > MAX_TEXT_CHARS:
        raise InvalidArgument(reason=f"text is {len(text) - MAX_TEXT_CHARS} characters too long")
    ctx.state.put(keys.proposed_date(number), UpgradeDate(begins_at_s=request.begins_at_s))
    return text


def with_present_estimate(ctx: Context, number: int, action: AnyAction) -> AnyAction:
    """Return a proposal's action; an upgrade with a time gets the height that is estimated now."""
    begins_at_s = read_upgrade_date(ctx, UpgradeRef(number=number)).begins_at_s
    if begins_at_s is None or not isinstance(action, Upgrade):
        return action
    height = estimate_height(ctx.block.height, now_s=ctx.block_time_s, begins_at_s=begins_at_s)
    return replace(action, from_height=height)


def plan_date(ctx: Context, number: int) -> None:
    """Make the time of a proposal that has been executed, if it has one, that of the planned upgrade."""
    if date := ctx.state.find(keys.proposed_date(number), UpgradeDate):
        ctx.state.put(keys.PLANNED_DATE, date)


def follow_date(ctx: Context) -> None:
    """At the start of a block, postpone an upgrade that would begin early, or bring it forward when due."""
    begins_at_s = read_upgrade_date(ctx, UpgradeRef()).begins_at_s
    if begins_at_s is None:
        return
    plan = rules.planned_rules(ctx.state, ctx.block.height)
    if plan is None:
        return
    soonest = ctx.block.height + rules.NOTICE_BLOCKS
    if ctx.block_time_s >= begins_at_s:
        ctx.state.delete(keys.PLANNED_DATE)
        height = soonest
    elif plan.from_height <= soonest:
        height = estimate_height(ctx.block.height, now_s=ctx.block_time_s, begins_at_s=begins_at_s)
    else:
        return
    moved: Rules = replace(plan, from_height=height)
    ctx.state.delete(keys.rules(plan.from_height))
    ctx.state.put(keys.rules(height), moved)
    ctx.emit("upgrade_planned", moved)
