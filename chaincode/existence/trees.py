"""Trees of one-time keys: requested by a meter, published anonymously, spent key by key.

Relayers and other contracts call `spend`, which verifies a receipt and spends its key.

A signed root is the certificate of existence (CoE) of Dorri et al. (2018), section II-B, which names two
checks. `publish` makes check (i), of the root's signatures, once for each tree. `spend` makes check (ii),
that the key is in the tree, for each receipt. The paper has one other meter sign a root; here all signers of
an epoch sign it blindly.
"""

from hashlib import sha256
from itertools import pairwise

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, InvalidArgument
from chaincode.existence import epochs, keys
from chaincode.existence.errors import (
    EpochFull,
    EpochNotReady,
    EpochNotRunning,
    KeySpent,
    MeterRevoked,
    ProofRefused,
    RequestsClosed,
    SignersChosen,
    TooFewWitnesses,
    TooManyTrees,
    TreeNotVouched,
)
from chaincode.existence.records import (
    Epoch,
    Publish,
    Received,
    ReportSilence,
    RequestTrees,
    SignedTree,
    Spend,
    SpentKey,
    TreeRef,
    TreeRequest,
    TreeRequestRef,
    TreeRequestView,
    VouchedTree,
)
from chaincode.existence.witnesses import check_meter_signature, is_revoked, registered_meter
from chaincode.registry.membership import rejections_as
from identity.existence import receipts
from identity.verify import verify_receipt, verify_voucher


def request_trees(ctx: Context, request: RequestTrees) -> None:
    """Record how many trees a genuine meter wants; witnesses sign that many for it, without seeing them.

    Raises
    ------
    NotFound : no such epoch, or no such meter is registered
    RequestsClosed : the witnesses are about to be drawn
    AlreadyExists : the meter has asked already
    TooManyTrees : more than one meter may have
    EpochFull : more than the meters of its organisation may have together
    MeterRevoked, ProofRefused : the meter is revoked, or has not signed this
    """
    # READ
    epoch = epochs.load_epoch(ctx, request.epoch)
    meter = registered_meter(ctx, request.lfdi)
    tally = epochs.load_tally(ctx, epoch.number)
    key = keys.tree_request(epoch.number, request.lfdi)
    requested = tally.requested.get(meter.organisation, 0) + request.trees
    # CHECK
    if ctx.block_time_s > epoch.requests_until_s:
        raise RequestsClosed(epoch=epoch.number, closed_s=epoch.requests_until_s)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"existence:{key}")
    if request.trees > epoch.trees_per_meter:
        raise TooManyTrees(epoch=epoch.number, limit=epoch.trees_per_meter)
    if requested > epoch.limit:
        raise EpochFull(epoch=epoch.number, organisation=meter.organisation, limit=epoch.limit)
    statement = receipts.request_statement(
        ctx.block.chain_id, epoch=epoch.number, lfdi=meter.lfdi, trees=request.trees
    )
    check_meter_signature(ctx, meter, request.signature, statement)
    # WRITE
    asked = TreeRequest(epoch=epoch.number, lfdi=meter.lfdi, trees=request.trees)
    ctx.state.put(key, asked)
    all_requested = {**tally.requested, meter.organisation: requested}
    ctx.state.put(keys.tally(epoch.number), replace(tally, requested=all_requested))
    ctx.emit("trees_requested", asked)


def report_silence(ctx: Context, request: ReportSilence) -> None:
    """Record which witnesses have not answered a meter, so that others can be chosen as signers.

    Raises
    ------
    NotFound : no such epoch, or the meter has not asked in it
    EpochNotReady : the witnesses are not drawn yet
    SignersChosen : the signers are chosen, or about to be
    InvalidArgument : not witnesses of the epoch in order, or not fewer than the meter has reported before
    MeterRevoked, ProofRefused : the meter is revoked, or has not signed this
    """
    # READ
    epoch = epochs.load_epoch(ctx, request.epoch)
    meter = registered_meter(ctx, request.lfdi)
    tally = epochs.load_tally(ctx, epoch.number)
    key = keys.tree_request(epoch.number, request.lfdi)
    asked = ctx.state.get(key, TreeRequest)
    drawn = range(len(epoch.witnesses))
    before = asked.silent
    silent = request.silent
    # CHECK
    if not epoch.drawn:
        raise EpochNotReady(epoch=epoch.number, after_s=epoch.requests_until_s)
    if ctx.block_time_s > epoch.answers_until_s:
        raise SignersChosen(epoch=epoch.number, closed_s=epoch.answers_until_s)
    if silent != sorted(set(silent) & set(drawn)):
        raise InvalidArgument(reason="silent must be witnesses of the epoch, in order and without duplicates")
    if before is not None and not set(silent) < set(before):
        raise InvalidArgument(reason="silent must be some of those that were reported before, but not all")
    statement = receipts.silence_statement(
        ctx.block.chain_id, epoch=epoch.number, lfdi=meter.lfdi, silent=silent
    )
    check_meter_signature(ctx, meter, request.signature, statement)
    # WRITE
    counted = tally.silent or [0] * len(drawn)
    now = [counted[each] + (each in silent) - (each in (before or ())) for each in drawn]
    ctx.state.put(key, replace(asked, silent=silent))
    ctx.state.put(keys.tally(epoch.number), replace(tally, silent=now))


def publish(ctx: Context, request: Publish) -> None:
    """Publish trees that all signers of the epoch have signed. If one tree is invalid, none is published.

    A signer signs once for each tree that was asked for, so one honest signer is enough to bound them.

    Raises
    ------
    NotFound : no such epoch
    EpochNotReady : its signers are not chosen yet
    TooFewWitnesses : it has fewer signers than must sign
    EpochNotRunning : it is over
    InvalidArgument : roots are not in order, or a tree has not one signature of each signer
    AlreadyExists : a tree is published already
    TooManyTrees : more than were asked for
    ProofRefused : a signature is invalid
    """
    # READ
    epoch = epochs.load_epoch(ctx, request.epoch)
    tally = epochs.load_tally(ctx, request.epoch)
    roots = [tree.root for tree in request.trees]
    # CHECK
    # (1) The epoch has enough signers, and is not over.
    _check_open(ctx, epoch)
    # (2) Each root is new.
    if any(first >= second for first, second in pairwise(roots)):
        raise InvalidArgument(reason="trees must be sorted by root, without duplicates")
    for key in (keys.tree(epoch.number, root) for root in roots):
        if ctx.state.exists(key):
            raise AlreadyExists(key=f"existence:{key}")
    # (3) There are no more trees than certified meters have requested.
    if tally.published + len(roots) > (requested := sum(tally.requested.values())):
        raise TooManyTrees(epoch=epoch.number, limit=requested)
    # (4) Every signer has signed every root: the paper's check (i).
    for tree in request.trees:
        _check_signatures(ctx, epoch, tree)
    # WRITE
    for root in roots:
        published = VouchedTree(epoch=epoch.number, root=root)
        ctx.state.put(keys.tree(epoch.number, root), published)
        ctx.emit("tree_published", published)
    ctx.state.put(keys.tally(epoch.number), replace(tally, published=tally.published + len(roots)))


def read_tree_request(ctx: Context, request: TreeRequestRef) -> TreeRequestView:
    """Show how many trees a meter has requested, and its public key, so that a witness can check it.

    Raises
    ------
    NotFound : the meter has not asked, or the epoch is over
    MeterRevoked : the meter is revoked
    """
    asked = ctx.state.get(keys.tree_request(request.epoch, request.lfdi), TreeRequest)
    meter = registered_meter(ctx, request.lfdi)
    if is_revoked(ctx, meter.organisation, meter.lfdi):
        raise MeterRevoked(lfdi=meter.lfdi)
    return TreeRequestView(
        epoch=asked.epoch,
        lfdi=asked.lfdi,
        trees=asked.trees,
        silent=asked.silent,
        public_key=meter.public_key,
    )


def read_tree(ctx: Context, request: TreeRef) -> VouchedTree:
    """Show a tree, if it is published.

    Raises
    ------
    NotFound : no such tree is published, or its epoch is over
    """
    return ctx.state.get(keys.tree(request.epoch, request.root), VouchedTree)


def _check_open(ctx: Context, epoch: Epoch) -> None:
    if not epoch.drawn or (epoch.witnesses and not epoch.signers):
        raise EpochNotReady(epoch=epoch.number, after_s=epoch.answers_until_s)
    if len(epoch.signers) < epoch.needed:
        raise TooFewWitnesses(epoch=epoch.number, needed=epoch.needed, drawn=len(epoch.witnesses))
    if ctx.block_time_s > epoch.ends_at_s:
        raise EpochNotRunning(
            epoch=epoch.number,
            starts_at_s=epoch.starts_at_s,
            until_s=epoch.ends_at_s,
            block_time_s=ctx.block_time_s,
        )


def _check_signatures(ctx: Context, epoch: Epoch, tree: SignedTree) -> None:
    if len(tree.signatures) != len(epoch.signers):
        raise InvalidArgument(
            reason=f"a tree needs one signature of each of the {len(epoch.signers)} signers"
        )
    statement = receipts.tree_statement(
        ctx.block.chain_id, epoch=epoch.number, depth=epoch.depth, root=bytes.fromhex(tree.root)
    )
    with rejections_as(ProofRefused):
        for position, signature in zip(epoch.signers, tree.signatures, strict=True):
            verify_voucher(epoch.witnesses[position].blind_key, statement, signature)


def spend(ctx: Context, request: Spend) -> None:
    """Verify an anonymous meter's receipt for the calling contract, and mark its one-time key as spent.

    That contract checks the subject and decides on payment. Anybody can copy a receipt out of a transaction
    that is pending, and submit it first: so the effect must not depend on the caller.

    Raises
    ------
    NotFound : no such epoch, or its tree is not published
    EpochNotRunning : the epoch has not begun, or is over
    TreeNotVouched : all signers of the epoch are revoked
    KeySpent : the key has been used
    ProofRefused : path or signature is invalid, or the receipt is for another contract
    """
    # READ
    own = ctx.within("existence")
    epoch = epochs.load_epoch(own, request.epoch)
    key_hash = sha256(request.public_key).hexdigest()
    spent_key = keys.spent(epoch.number, key_hash)
    # CHECK
    # (1) The epoch is running, or in its grace period.
    if not epoch.counts(ctx.block_time_s):
        raise EpochNotRunning(
            epoch=epoch.number,
            starts_at_s=epoch.starts_at_s,
            until_s=epoch.ends_at_s + epoch.grace_s,
            block_time_s=ctx.block_time_s,
        )
    # (2) The root is published, so its signatures were verified, and at least one signer is not revoked.
    tree = own.state.get(keys.tree(epoch.number, request.root), VouchedTree)
    signers = (epoch.witnesses[position] for position in epoch.signers)
    if all(is_revoked(own, signer.organisation, signer.lfdi) for signer in signers):
        raise TreeNotVouched(epoch=epoch.number)
    # (3) The one-time key is unused, so that a receipt cannot be replayed.
    if own.state.exists(spent_key):
        raise KeySpent(epoch=epoch.number, key_hash=key_hash)
    # (4) The Merkle path leads from the key to the root, which is the paper's check (ii), and the key has
    # signed this receipt.
    with rejections_as(ProofRefused):
        verify_receipt(
            request.receipt(),
            chain_id=ctx.block.chain_id,
            contract=ctx.contract,
            root=bytes.fromhex(tree.root),
            depth=epoch.depth,
        )
    # WRITE
    own.state.put(spent_key, SpentKey(root=tree.root, subject=request.subject))
    own.emit(
        "received",
        Received(epoch=epoch.number, root=tree.root, subject=request.subject, energy_wh=request.energy_wh),
    )
