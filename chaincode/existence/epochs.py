"""Epochs: periods with their own witnesses, which are drawn after the deadline for tree requests."""

from itertools import islice

from msgspec.structs import replace

from chaincode.api import Context, Record
from chaincode.existence import keys, witnesses
from chaincode.existence.errors import EpochNotReady
from chaincode.existence.records import (
    Epoch,
    EpochRef,
    Newest,
    Roll,
    SpentKey,
    Tally,
    TreeRequest,
    VouchedTree,
)
from chaincode.governance.rules import existence_rules
from identity.existence.receipts import draw_seed, draw_witnesses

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
    newest = ctx.state.find(keys.NEWEST, Newest)
    before = None if newest is None else load_epoch(ctx, newest.number)
    # CHECK
    if before is not None and ctx.block_time_s < before.starts_at_s:
        raise EpochNotReady(epoch=before.number, after_s=before.starts_at_s - 1)
    # WRITE
    if before is not None:
        witnesses.retire_witnesses(ctx, before.witnesses)
    starts_at_s = ctx.block_time_s + rules.request_s + rules.publish_s
    if before is not None:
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
    rolls = ((key.partition("/")[2], roll.places) for key, roll in ctx.state.range(Roll, "roll"))
    places = {
        organisation: places for organisation, places in rolls if witnesses.is_member(ctx, organisation)
    }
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
