"""Meter readings. The ledger stores only their salted hashes, never their values.

Whoever has the values and the salt can show that they are behind a bill, or that a meter has signed others:
see `identity.existence.receipts.reading_digest`.
"""

from chaincode.api import Context, Forbidden
from chaincode.api.records import organisation_of
from chaincode.api.versions import SIGNED_READINGS_WITHDRAWABLE
from chaincode.metering import keys
from chaincode.metering.errors import MeterSignatureRefused, NotYetDelivered, WindowClosed
from chaincode.metering.kept import closes_s, load_period
from chaincode.metering.records import Commitment, CommitReadings, Period, Quality, Vouched, WithdrawReadings
from chaincode.registry import homes
from chaincode.registry.clients import require_own
from chaincode.registry.membership import rejections_as
from identity.existence.receipts import reading_statement
from identity.signatures import VerifyingKey

METER_AGENT = "meter-agent"


def commit_readings(ctx: Context, request: CommitReadings) -> None:
    """Put hashes of readings on the ledger, signed by the home's meter or vouched for by a metering agent.

    Raises
    ------
    Forbidden : the caller is neither the home nor a metering agent of its organisation, or the meter has not
        signed what a home hands in
    NotFound : no such period or home, or the home has no meter
    NotYetDelivered, WindowClosed : it is too early or too late for readings
    MeterSignatureRefused : it is not of the home's meter, or over something else
    InvalidArgument : the meter was installed after the period had begun
    """
    # READ
    period = load_period(ctx, ctx.caller.organisation, request.slot_start_s)
    # CHECK
    check_time(ctx, period)
    checked = [(each, _check(ctx, period, each)) for each in request.readings]
    # WRITE
    may_restore = ctx.rules_version >= SIGNED_READINGS_WITHDRAWABLE and ctx.caller.role == METER_AGENT
    for each, quality in checked:
        key = keys.commitment(each.party_id, period.slot_start_s, quality)
        ctx.state.put(key, Commitment(digest=each.digest))
        is_restored = may_restore and quality is Quality.SIGNED
        if is_restored and ctx.state.exists(withdrawn := keys.withdrawn(each.party_id, period.slot_start_s)):
            ctx.state.delete(withdrawn)


def withdraw_readings(ctx: Context, request: WithdrawReadings) -> None:
    """Withdraw the hashes that a metering agent submitted, such as those of a wrong home or meter.

    A stated reading may then replace the measured one in a bill. What a meter has signed stays.

    Raises
    ------
    Forbidden : a home is another organisation's
    NotFound : no such period
    NotYetDelivered, WindowClosed : it is too early or too late for readings
    """
    _withdraw(ctx, request, Quality.MEASURED)
    ctx.emit("readings_withdrawn", request)


def withdraw_signed(ctx: Context, request: WithdrawReadings) -> None:
    """Withdraw the readings that meters have signed for homes, after a late-entered move or a revocation.

    Only the registrar may call this, because the registrar decides which meter measures which home. The event
    names each home whose signature was withdrawn, so a signed reading is never replaced unnoticed. If the
    home itself submits a signature afterwards, its bill can still be replaced.

    Raises
    ------
    Forbidden : a home is another organisation's
    NotFound : no such period
    NotYetDelivered, WindowClosed : it is too early or too late for readings
    """
    if lost := _withdraw(ctx, request, Quality.SIGNED):
        ctx.emit("signed_withdrawn", WithdrawReadings(slot_start_s=request.slot_start_s, homes=lost))


def _withdraw(ctx: Context, request: WithdrawReadings, quality: Quality) -> list[str]:
    """Delete the homes' hashes of one quality; return the homes that had one."""
    # READ
    period = load_period(ctx, ctx.caller.organisation, request.slot_start_s)
    # CHECK
    check_time(ctx, period)
    for party_id in request.homes:
        require_own(ctx, organisation_of(party_id))
    # WRITE
    lost = []
    for party_id in request.homes:
        if ctx.state.exists(key := keys.commitment(party_id, period.slot_start_s, quality)):
            if quality is Quality.SIGNED:
                ctx.state.put(keys.withdrawn(party_id, period.slot_start_s), ctx.state.get(key, Commitment))
            ctx.state.delete(key)
            lost.append(party_id)
    return lost


def check_time(ctx: Context, period: Period) -> None:
    """Raise `NotYetDelivered` or `WindowClosed` unless the period currently accepts readings and bills."""
    if ctx.block_time_s < period.end_s:
        raise NotYetDelivered(end_s=period.end_s, block_time_s=ctx.block_time_s)
    if ctx.block_time_s > (closed_s := closes_s(ctx, period)):
        raise WindowClosed(closed_s=closed_s)


def _check(ctx: Context, period: Period, vouched: Vouched) -> Quality:
    """Verify a submitted reading hash and return its `Quality`; see `commit_readings` for the errors."""
    homes.load_home(ctx, vouched.party_id, since_s=period.slot_start_s)
    if ctx.caller.role == METER_AGENT:
        require_own(ctx, organisation_of(vouched.party_id))
    elif ctx.caller.party_id != vouched.party_id:
        raise Forbidden(needed="the home itself, or a metering agent of its organisation")
    elif vouched.signature is None:
        raise Forbidden(needed="the signature of the home's meter, or a metering agent")
    if vouched.signature is None:
        return Quality.MEASURED
    meter = homes.load_home_meter(ctx, vouched.party_id, since_s=period.slot_start_s)
    signed = reading_statement(
        ctx.block.chain_id,
        lfdi=meter.lfdi,
        slot_start_s=period.slot_start_s,
        slot_s=period.slot_s,
        digest=vouched.digest,
    )
    with rejections_as(MeterSignatureRefused):
        VerifyingKey(meter.public_key).verify(vouched.signature, signed)
    return Quality.SIGNED
