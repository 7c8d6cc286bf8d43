"""Settlement: the utility states what each home has delivered, and the ledger pays it.

The ledger has neither readings nor baselines, only their hashes. Whoever has a home's statement and baseline
recomputes its delivery (`delivery`). The amounts follow from the deliveries here.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.api import AlreadyExists, Context
from chaincode.api.versions import BUILT_IN_TIMERS_KEPT
from chaincode.metering import keys as metering_keys
from chaincode.metering.records import HomeBill, Quality
from chaincode.registry.clients import require_own
from chaincode.services import delivery, keys
from chaincode.services.errors import EventTooLate, ProofRefused, ReadingsAwaited
from chaincode.services.events import (
    TIMER_WORK,
    close_event,
    load_event,
    promise_key,
    promises_of,
    save_event,
)
from chaincode.services.messages import Payment, Prove, Settled
from chaincode.services.records import PROOF_S, READINGS_S, Earned, EventRef, GridEvent, Phase, Promise


def prove(ctx: Context, request: Prove) -> GridEvent:
    """Report what homes delivered in an event, once only. The ledger pays them from the buyer's money.

    The request has each home that has promised and is billed by a measured reading. Four days after the
    event, a home without such a reading has delivered nothing.

    Raises
    ------
    NotFound : no such event
    Forbidden : the caller is another organisation's utility
    AlreadyExists : it is settled
    EventTooLate : it is void
    ReadingsAwaited : it is not over, or a home's reading may still come
    ProofRefused : a home is missing, named twice or has no promise or measured reading; a delivery is more
        than was promised; or the relief is more than was delivered
    """
    # READ
    event = load_event(ctx, request.event)
    promises = [each for each in promises_of(ctx, request.event) if each.power_w]
    stated = {each.party_id: each.delivered_wh for each in request.deliveries}
    # CHECK
    require_own(ctx, event.organisation)
    _check_phase(ctx, event)
    if len(stated) < len(request.deliveries) or not stated.keys() <= {each.party_id for each in promises}:
        raise ProofRefused(reason="deliveries are of different homes that have promised")
    proven = [_proven(ctx, event, each, stated) for each in promises]
    event = replace(
        event,
        asked_wh=sum(sum(delivery.asked_wh(event, each.power_w)) for each in proven),
        delivered_wh=sum(sum(each.delivered_wh) for each in proven),
        relief_wh=request.relief_wh,
    )
    if event.relief_wh > event.delivered_wh:
        raise ProofRefused(reason=f"relief_wh is at most the {event.delivered_wh} Wh that were delivered")
    # WRITE
    paid = [_pay(ctx, event, each) for each in proven]
    close_event(ctx, replace(event, locked_nano=event.locked_nano - sum(each.earned_nano for each in paid)))
    event = replace(event, phase=Phase.SETTLED, locked_nano=0, paid_nano=sum(each.paid_nano for each in paid))
    save_event(ctx, event)
    payments = [
        Payment(party_id=each.party_id, amount_nano=each.paid_nano) for each in paid if each.paid_nano
    ]
    ctx.emit("settled", Settled(event=event, payments=payments))
    return event


def _check_phase(ctx: Context, event: GridEvent) -> None:
    if event.phase is Phase.SETTLED:
        raise AlreadyExists(key=f"services:proof/{event.programme_id}/{event.start_s}")
    if event.phase is Phase.VOID:
        raise EventTooLate(reason="the event had no proof in time", until_s=event.end_s + PROOF_S)
    if ctx.block_time_s < event.end_s:
        raise ReadingsAwaited(until_s=event.end_s + READINGS_S)
    if event.phase is Phase.ANNOUNCED and ctx.rules_version >= BUILT_IN_TIMERS_KEPT:
        raise ProofRefused(reason="the timer services:close_gate has not made the promises firm yet")


def _proven(ctx: Context, event: GridEvent, promise: Promise, stated: Mapping[str, list[int]]) -> Promise:
    """Return a promise with its delivery and its reading's hash filled in; see `prove` for the errors."""
    home = promise.party_id
    asked = delivery.asked_wh(event, promise.power_w)
    bill = ctx.within("metering").state.find(metering_keys.bill(home, event.period_start_s), HomeBill)
    delivered = stated.get(home)
    if delivered == []:
        return promise  # it had no baseline
    if bill is None or bill.quality is Quality.STATED:
        if delivered is not None:
            raise ProofRefused(reason=f"{home} is not billed by a measured reading")
        if ctx.block_time_s < event.end_s + READINGS_S:
            raise ReadingsAwaited(until_s=event.end_s + READINGS_S)
        return replace(promise, delivered_wh=[0] * len(asked))
    if delivered is None:
        raise ProofRefused(reason=f"{home} has a measured reading, and is left out")
    if len(delivered) != len(asked) or any(done > most for done, most in zip(delivered, asked, strict=True)):
        raise ProofRefused(reason=f"{home} has one delivery for each call, up to its promise")
    return replace(promise, delivered_wh=delivered, reading=bill.digest)


def _pay(ctx: Context, event: GridEvent, promise: Promise) -> Promise:
    """Pay a home what it has earned, and take its penalty out of its earnings in the programme."""
    home = promise.party_id
    if not promise.delivered_wh:
        return promise
    earned_nano, penalty_nano = delivery.due(event, promise.power_w, promise.delivered_wh)
    if event.relief_wh < event.delivered_wh:
        earned_nano = earned_nano * event.relief_wh // event.delivered_wh
    transfers.pay_locked(ctx, payer=event.buyer, payee=home, amount_nano=earned_nano)
    key = keys.earned(home, event.programme_id)
    so_far_nano = (ctx.state.find(key, Earned) or Earned()).amount_nano + earned_nano
    penalty_nano = min(penalty_nano, so_far_nano, transfers.free_nano(ctx, home))
    transfers.pay_free(ctx, payer=home, payee=event.buyer, amount_nano=penalty_nano)
    ctx.state.put(key, Earned(amount_nano=so_far_nano - penalty_nano))
    paid = replace(promise, earned_nano=earned_nano, penalty_nano=penalty_nano)
    ctx.state.put(promise_key(home, event.ref), paid)
    return paid


def expire(ctx: Context, ref: EventRef) -> None:
    """Void an event that nobody has proven in time: the buyer's money is free, and no home is charged."""
    ctx.take_work(TIMER_WORK)
    event = load_event(ctx, ref)
    if event.phase is Phase.FIRM:
        close_event(ctx, event)
        event = replace(event, phase=Phase.VOID, locked_nano=0)
        save_event(ctx, event)
        ctx.emit("voided", event)
