"""Epochs: periods with their own witnesses, which are drawn after the deadline for tree requests."""

from itertools import islice

from msgspec.structs import replace

from chaincode.api import Context, InvalidArgument, Record
from chaincode.existence import keys, witnesses
from chaincode.existence.errors import EpochNotReady, TooFewWitnesses
from chaincode.existence.records import (
    EarlyStart,
    Epoch,
    EpochRef,
    Newest,
    Roll,
    SpentKey,
    Tally,
    TreeRequest,
    VouchedTree,
)
from chaincode.governance.records import ExistenceRules
from chaincode.governance.rules import existence_rules
from identity.existence.receipts import draw_seed, draw_witnesses

EARLY_REQUEST_S, EARLY_PUBLISH_S = 180, 420
"""The longest waiting times of an early epoch, s. A meter takes a step each minute, and needs three steps to
ask a witness, get its answer and report silence.
"""

EARLY_ATTEMPTS = 3
"""How many of a ledger's first epochs can be early. Without a limit, a registrar whose witness refuses
to sign could repeat the draw until it has all signers.
"""

PRUNED_AT_ONCE = 1_000
"""Maximum number of an expired epoch's records that one block deletes."""

FORGOTTEN: tuple[tuple[str, type[Record]], ...] = (
    ("tree_request", TreeRequest),
    ("spent", SpentKey),
    ("tree", VouchedTree),
)
"""Records that are removed after an epoch's receipts have expired, by the first part of their keys."""


def open_epoch(ctx: Context) -> Epoch:
    """Open the next epoch, which begins when the current one ends. The current one must have started.

    Witnesses of the previous epoch are removed from the roll, unless they have enlisted with a new key.

    Raises
    ------
    EpochNotReady : the epoch that was opened last has not begun
    """
    # READ
    rules = existence_rules(ctx)
    before = _find_newest(ctx)
    # CHECK
    _require_begun(ctx, before)
    # WRITE
    return _open(ctx, rules, before)


def open_early_epoch(ctx: Context) -> Epoch:
    """Open an epoch that begins within ten minutes, on a ledger that has never had a tree.

    Only the waiting times are shorter: witnesses are drawn, and trees are signed, as in any epoch. The epoch
    before it, which has no trees, ends when this one begins.

    Raises
    ------
    EpochNotReady : the epoch that was opened last has not begun
    InvalidArgument : a tree has been published, or the first three epochs have been opened
    TooFewWitnesses : fewer meters have enlisted than must sign a tree
    """
    # READ
    rules = existence_rules(ctx)
    before = _find_newest(ctx)
    start = read_early_start(ctx)
    # CHECK
    _require_begun(ctx, before)
    if not start.is_allowed:
        raise InvalidArgument(
            reason=f"only the first {EARLY_ATTEMPTS} epochs can be early, and only until a tree is published"
        )
    if start.witnesses < start.needed:
        number = 1 if before is None else before.number + 1
        raise TooFewWitnesses(epoch=number, needed=start.needed, drawn=start.witnesses)
    # WRITE
    request_s = min(rules.request_s, EARLY_REQUEST_S)
    publish_s = min(rules.publish_s, EARLY_PUBLISH_S)
    if before is not None:
        before = replace(before, ends_at_s=min(before.ends_at_s, ctx.block_time_s + request_s + publish_s))
        save_epoch(ctx, before)
    return _open(ctx, replace(rules, request_s=request_s, publish_s=publish_s), before)


def read_early_start(ctx: Context) -> EarlyStart:
    """Show whether the next epoch may be an early one, and whether enough witnesses have enlisted for it."""
    before = _find_newest(ctx)
    opened = 0 if before is None else before.number
    tallies = (load_tally(ctx, number) for number in range(1, opened + 1))
    is_allowed = opened < EARLY_ATTEMPTS and not any(each.published for each in tallies)
    places = _places(ctx)
    served = [] if before is None else witnesses.with_served_keys(ctx, before.witnesses)
    fresh = sum(places.values()) - sum(each.organisation in places for each in served)
    return EarlyStart(is_allowed=is_allowed, witnesses=fresh, needed=existence_rules(ctx).needed)


def _find_newest(ctx: Context) -> Epoch | None:
    newest = ctx.state.find(keys.NEWEST, Newest)
    return None if newest is None else load_epoch(ctx, newest.number)


def _require_begun(ctx: Context, before: Epoch | None) -> None:
    if before is not None and ctx.block_time_s < before.starts_at_s:
        raise EpochNotReady(epoch=before.number, after_s=before.starts_at_s - 1)


def _places(ctx: Context) -> dict[str, int]:
    """Return the length of each member organisation's roll of witnesses."""
    rolls = ((key.partition("/")[2], roll.places) for key, roll in ctx.state.range(Roll, "roll"))
    return {organisation: places for organisation, places in rolls if witnesses.is_member(ctx, organisation)}


def _open(ctx: Context, rules: ExistenceRules, before: Epoch | None) -> Epoch:
    starts_at_s = ctx.block_time_s + rules.request_s + rules.publish_s
    if before is not None:
        witnesses.retire_witnesses(ctx, before.witnesses)
        starts_at_s = max(starts_at_s, before.ends_at_s)
    epoch = Epoch(
        number=1 if before is None else before.number + 1,
        depth=rules.depth,
        requests_until_s=starts_at_s - rules.publish_s,
        answers_until_s=starts_at_s - (rules.publish_s + 1) // 2,
        starts_at_s=starts_at_s,
        ends_at_s=starts_at_s + rules.epoch_s,
        grace_s=rules.grace_s,
        to_draw=rules.witnesses,
        needed=rules.needed,
        trees_per_meter=rules.trees_per_meter,
        limit=rules.trees,
    )
    save_epoch(ctx, epoch)
    ctx.state.put(keys.NEWEST, Newest(number=epoch.number))
    ctx.schedule(epoch.requests_until_s, "draw", EpochRef(number=epoch.number))
    ctx.schedule(epoch.ends_at_s + epoch.grace_s, "prune", EpochRef(number=epoch.number))
    ctx.emit("epoch_opened", epoch)
    return epoch


def draw(ctx: Context, request: EpochRef) -> None:
    """Draw an epoch's witnesses, using the hash of the first block after the request deadline as seed."""
    witnesses.strike_off_distrusted(ctx)
    # READ
    epoch = load_epoch(ctx, request.number)
    places = _places(ctx)
    # WRITE
    seed = draw_seed(ctx.block.chain_id, epoch=epoch.number, block_hash=ctx.block_hash)
    drawn = draw_witnesses(seed, places=places, number=epoch.to_draw)
    drawn_epoch: Epoch = replace(
        epoch,
        drawn_height=ctx.block.height,
        block_hash=ctx.block_hash,
        places=places,
        witnesses=[witnesses.witness_at(ctx, *place) for place in drawn],
    )
    save_epoch(ctx, drawn_epoch)
    ctx.schedule(epoch.answers_until_s, "choose_signers", request)
    ctx.emit("witnesses_drawn", drawn_epoch)


def choose_signers(ctx: Context, request: EpochRef) -> None:
    """Choose the witnesses that sign all trees: those that the fewest meters have reported as silent.

    Among equals the one that was drawn first; revoked ones come last.
    """
    # READ
    epoch = load_epoch(ctx, request.number)
    tally = load_tally(ctx, request.number)
    silent = tally.silent or [0] * len(epoch.witnesses)
    revoked = [witnesses.is_revoked(ctx, each.organisation, each.lfdi) for each in epoch.witnesses]
    # WRITE
    best = sorted(range(len(silent)), key=lambda position: (revoked[position], silent[position], position))
    chosen: Epoch = replace(epoch, signers=sorted(best[: epoch.needed]))
    save_epoch(ctx, chosen)
    ctx.emit("signers_chosen", chosen)


def prune(ctx: Context, request: EpochRef) -> None:
    """Remove requests, trees and spent keys of an expired epoch, some in each block."""
    part = keys.epoch(request.number).partition("/")[2]
    found = (key for name, kind in FORGOTTEN for key, _ in ctx.state.range(kind, name, part))
    pruned = list(islice(found, PRUNED_AT_ONCE))
    ctx.take_work(len(pruned))
    for key in pruned:
        ctx.state.delete(key)
    if len(pruned) == PRUNED_AT_ONCE:
        ctx.schedule(ctx.block_time_s, "prune", request)
    else:
        ctx.emit("epoch_forgotten", request)


def read_epoch(ctx: Context, request: EpochRef) -> Epoch:
    """Show an epoch: its rules, and its witnesses once they are drawn.

    Raises
    ------
    NotFound : no such epoch
    """
    return load_epoch(ctx, request.number)


def newest_epoch(ctx: Context) -> Epoch:
    """Show the epoch that was opened last.

    Raises
    ------
    NotFound : none has been opened
    """
    return load_epoch(ctx, ctx.state.get(keys.NEWEST, Newest).number)


def read_tally(ctx: Context, request: EpochRef) -> Tally:
    """Show how many trees of an epoch were asked for, and how many are published."""
    return load_tally(ctx, request.number)


def load_epoch(ctx: Context, number: int) -> Epoch:
    """Return an epoch; raise `NotFound`."""
    return ctx.state.get(keys.epoch(number), Epoch)


def save_epoch(ctx: Context, epoch: Epoch) -> None:
    """Store an epoch."""
    ctx.state.put(keys.epoch(epoch.number), epoch)


def load_tally(ctx: Context, number: int) -> Tally:
    """Return the tally of an epoch, empty at first."""
    return ctx.state.find(keys.tally(number), Tally) or Tally()
