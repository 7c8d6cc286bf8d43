"""Parameters that members change by vote (consensus, market, existence), and upgrades of the rules.

An upgrade activates another version of Wattloom's contracts, or of the members' own plug-ins. The state lists
which versions apply from which block height on.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import product

from chaincode.api import Context, InvalidArgument, State
from chaincode.api.execution import BUILT_IN, MISTAKES, resume_timers
from chaincode.governance import keys, seats
from chaincode.governance.errors import NothingPlanned, TooFarAhead, UpgradePlanned, UpgradeTooSoon
from chaincode.governance.messages import CancelUpgrade, SetParameters, Support, Upgrade
from chaincode.governance.records import (
    MAX_PLUGINS,
    ExistenceRules,
    MarketRules,
    RollCall,
    Rules,
    Software,
    address_of,
)


def market_rules(ctx: Context) -> MarketRules:
    """Return the market's rules. Any contract may call this with its own context."""
    return ctx.within(seats.GOVERNANCE).state.find(keys.MARKET, MarketRules) or MarketRules()


def require_within_horizon(ctx: Context, time_s: int) -> None:
    """Raise `TooFarAhead` if a time lies beyond the market's horizon. Any contract may call this."""
    latest_s = ctx.block_time_s + market_rules(ctx).horizon_s
    if time_s > latest_s:
        raise TooFarAhead(time_s=time_s, latest_s=latest_s)


def existence_rules(ctx: Context) -> ExistenceRules:
    """Return the rules of certificates of existence as votes have set them."""
    return ctx.within(seats.GOVERNANCE).state.find(keys.EXISTENCE, ExistenceRules) or ExistenceRules()


def set_parameters(ctx: Context, action: SetParameters) -> None:
    """Store the parameters that the action contains. Consensus limits apply from the next block on.

    Raises
    ------
    InvalidArgument : it names nothing, more witnesses must sign than are drawn, or the gate closes before
        anything may open
    NoValidators : the engine's limits are set on a ledger that records no validators
    """
    # CHECK
    if action.consensus is None and action.market is None and action.existence is None:
        raise InvalidArgument(reason="set_parameters needs consensus, market or existence")
    if action.existence is not None and action.existence.needed > action.existence.witnesses:
        raise InvalidArgument(reason="existence needs more signatures than witnesses are drawn")
    if action.market is not None and action.market.gate_closure_s >= action.market.horizon_s:
        raise InvalidArgument(reason="gate_closure_s must be below horizon_s, or nothing could ever open")
    if action.consensus is not None:
        seats.require_validators(ctx.state)
    # WRITE
    if action.consensus is not None:
        ctx.state.put(keys.CONSENSUS, action.consensus)
    if action.market is not None:
        ctx.state.put(keys.MARKET, action.market)
    if action.existence is not None:
        ctx.state.put(keys.EXISTENCE, action.existence)
    ctx.emit("parameters_set", action)


FIRST_RULES = Rules(version=1, from_height=0)

NOTICE_BLOCKS = 20
"""Minimum number of blocks between the vote that passes an upgrade and the start of the new rules."""


ROLL_CALL_BLOCKS = 10
"""How many blocks before an upgrade are checked for signatures, to see which validators are live."""

OWN_NAMES = frozenset(
    (
        "accounts",
        "auction",
        "escrow",
        "existence",
        "governance",
        "ledger",
        "metering",
        "registry",
        "transactive",
    )
)
"""The names of Wattloom's own parts of the state, which no plug-in contract may use."""

LATER_NAMES = (("services", 2),)
"""Wattloom's contracts that came with later rules. A ledger that had a plug-in of the name keeps it."""


def rules_in_force(state: State, height: int) -> Rules:
    """Return the rules in force for the block of a height, as far as is known now."""
    return [each for each in _all_rules(state) if each.from_height <= height][-1]


def planned_rules(state: State, height: int) -> Rules | None:
    """Return the rules that will follow those of a height, or None where no others are planned."""
    last = _all_rules(state)[-1]
    return last if last.from_height > height else None


def announce_rules(ctx: Context) -> None:
    """In the first block under new rules, emit an event and resume the timers of upgraded contracts."""
    rules = rules_in_force(ctx.state, ctx.block.height)
    if rules.from_height == ctx.block.height:
        _emit_upgraded(ctx, rules)
        before = rules_in_force(ctx.state, max(ctx.block.height - 1, 0))
        upgraded = [name for name, version in rules.plugins.items() if version != before.plugins.get(name)]
        for name, code in product(upgraded, MISTAKES):
            resume_timers(ctx.overlay, code, name)
        if rules.version != before.version:
            retry_timers(ctx)


def retry_timers(ctx: Context) -> None:
    """Let the suspended timers of built-in contracts run again. One that fails again is suspended again."""
    resume_timers(ctx.overlay, BUILT_IN)


def plan_upgrade(ctx: Context, action: Upgrade) -> None:
    """Schedule an upgrade of the rules or plug-ins for a block height.

    Raises
    ------
    UpgradePlanned : others are planned already
    InvalidArgument : it names nothing, a version that is not later than the one in force, a contract of
        Wattloom's as the members' own, or more of these than a ledger can have
    UpgradeTooSoon : the height is less than the notice away
    """
    # READ
    height = ctx.block.height
    before = rules_in_force(ctx.state, height)
    plan = planned_rules(ctx.state, height)
    # CHECK
    if plan is not None:
        raise UpgradePlanned(version=plan.version, from_height=plan.from_height)
    if action.version is None and not action.plugins:
        raise InvalidArgument(reason="upgrade needs version or plugins")
    if action.version is not None and action.version <= before.version:
        raise InvalidArgument(reason=f"rules {before.version} are in force, version must be a later one")
    for name, version in sorted(action.plugins.items()):
        is_taken = any(name == own and before.version >= since for own, since in LATER_NAMES)
        if name in OWN_NAMES or (is_taken and name not in before.plugins):
            raise InvalidArgument(reason=f"{name} is Wattloom's own, it changes with version, not by plugins")
        if version <= before.plugins.get(name, 0):
            raise InvalidArgument(
                reason=f"{name} {before.plugins[name]} is in force, its version must be a later one"
            )
    plugins = before.plugins | action.plugins
    if len(plugins) > MAX_PLUGINS:
        raise InvalidArgument(reason=f"plugins would be {len(plugins)}, a ledger has at most {MAX_PLUGINS}")
    if action.from_height < height + NOTICE_BLOCKS:
        raise UpgradeTooSoon(from_height=action.from_height, earliest=height + NOTICE_BLOCKS)
    # WRITE
    rules = Rules(
        version=action.version or before.version,
        from_height=action.from_height,
        plugins=plugins,
    )
    ctx.state.put(keys.rules(rules.from_height), rules)
    ctx.emit("upgrade_planned", rules)


def cancel_upgrade(ctx: Context, _: CancelUpgrade) -> None:
    """Cancel the planned upgrade.

    Raises
    ------
    NothingPlanned : no rules are planned, or they are in force already
    """
    plan = planned_rules(ctx.state, ctx.block.height)
    if plan is None:
        raise NothingPlanned()
    _forget_plan(ctx, plan)


def declare_software(ctx: Context, request: Software) -> None:
    """Declare the rules and plug-ins that all validators of the caller's organisation have installed.

    The organisation's administrator makes this declaration, as with votes, so that validator keys sign little
    other than blocks.

    Raises
    ------
    NotAnElector : the organisation has no vote
    """
    seats.require_elector(ctx)
    ctx.state.put(keys.software(ctx.caller.organisation), request)
    ctx.emit("software_declared", request)


def settle_upgrade(ctx: Context) -> None:
    """Cancel an upgrade in the block before it starts, unless enough live validators have installed it.

    A validator counts as live if it signed any of the last blocks, because single signatures may be late.
    """
    height = ctx.block.height
    plan = planned_rules(ctx.state, ctx.block.height)
    if plan is None or height < plan.from_height - ROLL_CALL_BLOCKS:
        return
    signers = None if ctx.block.signers is None else _call_roll(ctx, plan, ctx.block.signers)
    if height < plan.from_height - 1:
        return
    support = support_of(ctx, plan, signers)
    if support.votes < support.needed:
        _drop_plan(ctx, support)


def _drop_plan(ctx: Context, support: Support) -> None:
    ctx.state.delete(keys.rules(support.rules.from_height))
    ctx.emit("upgrade_lapsed", support)


def _call_roll(ctx: Context, plan: Rules, signers: Sequence[bytes]) -> list[bytes]:
    """Add this block's signers to the stored list of live validators, and return the whole list."""
    before = ctx.state.find(keys.ROLL_CALL, RollCall)
    earlier = before.signers if before is not None and before.from_height == plan.from_height else []
    roll = RollCall(from_height=plan.from_height, signers=sorted({*earlier, *signers}))
    if roll != before:
        ctx.state.put(keys.ROLL_CALL, roll)
    return roll.signers


def prepared_for_change(ctx: Context) -> list[str] | None:
    """Return the organisations that have installed the rules about to begin, or None if none begin.

    The votes in a block are for the block before it, so they do not show yet whether a node has new rules.
    """
    height = ctx.block.height
    beginning = [each for each in _all_rules(ctx.state) if height <= each.from_height <= height + 1]
    return support_of(ctx, beginning[0]).organisations if beginning else None


def support_of(ctx: Context, plan: Rules, signers: Sequence[bytes] | None = None) -> Support:
    """Return the organisations that have installed these rules with identical plug-ins, and their votes.

    If their plug-ins differ, the group with the most votes is returned. With `signers`, the addresses of live
    validators, only those validators' votes count.
    """
    before = rules_in_force(ctx.state, plan.from_height - 1)
    electors = seats.electorate(ctx.overlay)
    votes: Mapping[str, int] = electors
    if signers is not None:
        live = (seat for seat in seats.active_seats(ctx.state) if address_of(seat.public_key) in signers)
        votes = Counter(seat.organisation for seat in live)
    groups: dict[tuple[str, ...], list[str]] = {}
    for organisation in electors:
        software = ctx.state.find(keys.software(organisation), Software)
        digests = None if software is None else _digests(software, plan, before)
        if digests is not None:
            groups.setdefault(digests, []).append(organisation)
    largest = max(groups.values(), key=lambda group: sum(votes.get(name, 0) for name in group), default=[])
    return Support(
        rules=plan,
        organisations=largest,
        votes=sum(votes.get(name, 0) for name in largest),
        needed=seats.majority(sum(electors.values())),
    )


def read_support(ctx: Context, upgrade: Upgrade) -> Support:
    """Show which organisations have declared all that an upgrade would need."""
    before = rules_in_force(ctx.state, ctx.block.height)
    version = upgrade.version or before.version
    return support_of(ctx, Rules(version=version, from_height=ctx.block.height + 1, plugins=upgrade.plugins))


def _digests(software: Software, plan: Rules, before: Rules) -> tuple[str, ...] | None:
    """Return the digests of an upgrade's new plug-ins, or None if the software lacks part of the upgrade."""
    installed = {(each.name, each.version): each.digest for each in software.plugins}
    new = [item for item in sorted(plan.plugins.items()) if item not in before.plugins.items()]
    if plan.version not in (before.version, *software.versions) or not all(item in installed for item in new):
        return None
    return tuple(installed[item] for item in new)


def _emit_upgraded(ctx: Context, rules: Rules) -> None:
    ctx.emit("upgraded", rules)


def _forget_plan(ctx: Context, plan: Rules) -> None:
    ctx.state.delete(keys.rules(plan.from_height))
    if ctx.state.exists(keys.PLANNED_DATE):
        ctx.state.delete(keys.PLANNED_DATE)
    ctx.emit("upgrade_cancelled", plan)


def _all_rules(state: State) -> list[Rules]:
    return [FIRST_RULES, *(rules for _, rules in state.range(Rules, "rules"))]
