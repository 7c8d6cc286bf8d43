"""The roll of witnesses: each organisation's numbered list of the meters that can be drawn.

Meters' signatures are checked here too.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from chaincode.api import AlreadyExists, Context, InvalidArgument, Page
from chaincode.existence import keys
from chaincode.existence.errors import MeterRevoked, ProofRefused
from chaincode.existence.records import (
    Drawn,
    Enlist,
    Enlisted,
    MeterRef,
    PageOfRoll,
    Place,
    Removals,
    RevokedMeter,
    Roll,
    Witness,
)
from chaincode.registry import keys as registry_keys
from chaincode.registry import removals
from chaincode.registry.clients import require_own
from chaincode.registry.membership import rejections_as
from chaincode.registry.records import Meter, MeterCertificate
from identity.existence import receipts
from identity.existence.receipts import modulus
from identity.signatures import VerifyingKey


def registered_meter(ctx: Context, lfdi: str) -> Meter:
    """Return a registered meter; raise `NotFound`."""
    return ctx.within("registry").state.get(registry_keys.meter(lfdi), Meter)


def is_member(ctx: Context, organisation: str) -> bool:
    """Tell whether an organisation is on the ledger."""
    return ctx.within("registry").state.exists(registry_keys.organisation(organisation))


def is_revoked(ctx: Context, organisation: str, lfdi: str) -> bool:
    """Tell whether a meter or its certificate is revoked, or its organisation or manufacturer has left."""
    registry = ctx.within("registry").state
    if ctx.state.exists(keys.revoked(organisation, lfdi)) or not is_member(ctx, organisation):
        return True
    meter = registry.find(registry_keys.meter(lfdi), Meter)
    if meter is not None and removals.is_distrusted(registry, meter):
        return True
    certificate = registry.find(registry_keys.meter_certificate(organisation, lfdi), MeterCertificate)
    if certificate is None:
        return False
    return registry.exists(registry_keys.revocation(organisation, certificate.client_id))


def check_meter_signature(ctx: Context, meter: Meter, signature: bytes, statement: bytes) -> None:
    """Raise `MeterRevoked` if the meter is revoked, or `ProofRefused` if its signature is invalid."""
    if is_revoked(ctx, meter.organisation, meter.lfdi):
        raise MeterRevoked(lfdi=meter.lfdi)
    with rejections_as(ProofRefused):
        VerifyingKey(meter.public_key).verify(signature, statement)


def enlist(ctx: Context, request: Enlist) -> Witness:
    """Add a meter to its organisation's roll of witnesses, or replace its witness key.

    Raises
    ------
    NotFound : no such meter is registered
    MeterRevoked : it is revoked
    InvalidArgument : it has enlisted with this version or a later one, or this key has left the roll
    ProofRefused : it has not signed this, or the key has not the form of a witness's
    """
    # READ
    meter = registered_meter(ctx, request.lfdi)
    before = find_witness(ctx, request.lfdi)
    roll = ctx.state.find(keys.roll(meter.organisation), Roll) or Roll()
    last = ctx.state.find(keys.enlisted(meter.lfdi), Enlisted)
    # CHECK
    if last is not None and request.version <= last.version:
        raise InvalidArgument(reason=f"version is {request.version}, the last enlistment had {last.version}")
    statement = receipts.enlistment_statement(
        ctx.block.chain_id, lfdi=request.lfdi, version=request.version, blind_key=request.blind_key
    )
    check_meter_signature(ctx, meter, request.signature, statement)
    with rejections_as(ProofRefused):
        modulus(request.blind_key)
    if last is not None and before is None and request.blind_key == last.blind_key:
        raise InvalidArgument(reason="blind_key has been on the roll before: enlist with a new one")
    # WRITE
    if before is not None and before.organisation != meter.organisation:
        _strike_off(ctx, before)
        before = None
    witness = Witness(
        lfdi=meter.lfdi,
        organisation=meter.organisation,
        blind_key=request.blind_key,
        place=roll.places if before is None else before.place,
    )
    ctx.state.put(keys.witness(meter.lfdi), witness)
    ctx.state.put(keys.enlisted(meter.lfdi), Enlisted(version=request.version, blind_key=request.blind_key))
    if before is None:
        ctx.state.put(keys.place(witness.organisation, witness.place), Place(lfdi=meter.lfdi))
        ctx.state.put(keys.roll(witness.organisation), Roll(places=roll.places + 1))
    return witness


def dismiss(ctx: Context, request: MeterRef) -> None:
    """Remove a meter of the caller's organisation from the roll of witnesses, such as one that is offline.

    Raises
    ------
    NotFound : it is not on the roll
    """
    witness = ctx.state.get(keys.witness(request.lfdi), Witness)
    require_own(ctx, witness.organisation)
    _strike_off(ctx, witness)


def revoke_meter(ctx: Context, request: MeterRef) -> RevokedMeter:
    """Revoke a meter of the caller's organisation, so that it can neither witness nor request trees there.

    Raises
    ------
    NotFound : no such meter is registered
    AlreadyExists : it is revoked already
    """
    # READ
    meter = registered_meter(ctx, request.lfdi)
    witness = find_witness(ctx, request.lfdi)
    key = keys.revoked(meter.organisation, meter.lfdi)
    # CHECK
    require_own(ctx, meter.organisation)
    if ctx.state.exists(key):
        raise AlreadyExists(key=f"existence:{key}")
    # WRITE
    revoked = RevokedMeter(lfdi=meter.lfdi, organisation=meter.organisation, revoked_at_s=ctx.block_time_s)
    ctx.state.put(key, revoked)
    if witness is not None:
        _strike_off(ctx, witness)
    ctx.emit("meter_revoked", revoked)
    return revoked


def list_roll(ctx: Context, request: PageOfRoll) -> Page[Place]:
    """Show an organisation's roll of witnesses in order, so that anybody can repeat the draw."""
    return ctx.state.page(
        Place, "place", request.organisation, limit=request.limit, bookmark=request.bookmark
    )


def read_witness(ctx: Context, request: MeterRef) -> Witness:
    """Show a meter's position on the roll of witnesses, and the key with which it would sign.

    Raises
    ------
    NotFound : it is not on the roll
    """
    return ctx.state.get(keys.witness(request.lfdi), Witness)


def find_witness(ctx: Context, lfdi: str) -> Witness | None:
    """Return a witness, or None where the meter is not on the roll."""
    return ctx.state.find(keys.witness(lfdi), Witness)


def witness_at(ctx: Context, organisation: str, place: int) -> Drawn:
    """Return the witness at a place of an organisation's roll."""
    lfdi = ctx.state.get(keys.place(organisation, place), Place).lfdi
    blind_key = ctx.state.get(keys.witness(lfdi), Witness).blind_key
    return Drawn(lfdi=lfdi, organisation=organisation, blind_key=blind_key)


def with_served_keys(ctx: Context, drawn: Iterable[Drawn]) -> Iterator[Witness]:
    """Yield those of an epoch's witnesses that are still on the roll with the key that was drawn."""
    for witness_draw in drawn:
        witness = find_witness(ctx, witness_draw.lfdi)
        if witness is not None and witness.blind_key == witness_draw.blind_key:
            yield witness


def retire_witnesses(ctx: Context, drawn: Iterable[Drawn]) -> None:
    """Take drawn witnesses off the roll, unless they have enlisted with a new key.

    Witnesses sign blindly, so if one used the same key in a second epoch, old signatures would count again.
    """
    for witness in with_served_keys(ctx, drawn):  # read one by one, because each removal moves another
        _strike_off(ctx, witness)


def strike_off_distrusted(ctx: Context) -> None:
    """Take a removed manufacturer's meters off the rolls, so that they cannot crowd out the others."""
    handled = ctx.state.find(keys.REMOVALS, Removals) or Removals()
    present = Removals(count=removals.count_removals(ctx))
    if handled == present:
        return
    registry = ctx.within("registry").state
    lfdis = [place.lfdi for _, place in ctx.state.range(Place, "place")]
    ctx.take_work(len(lfdis))
    for lfdi in lfdis:
        if removals.is_distrusted(registry, registered_meter(ctx, lfdi)):
            _strike_off(ctx, ctx.state.get(keys.witness(lfdi), Witness))
    ctx.state.put(keys.REMOVALS, present)


def _strike_off(ctx: Context, witness: Witness) -> None:
    """Remove a witness from the roll, and move the last witness into the gap."""
    roll = keys.roll(witness.organisation)
    last = ctx.state.get(roll, Roll).places - 1
    moved = ctx.state.get(keys.place(witness.organisation, last), Place).lfdi
    if moved != witness.lfdi:
        ctx.state.put(keys.place(witness.organisation, witness.place), Place(lfdi=moved))
        ctx.state.put(
            keys.witness(moved), replace(ctx.state.get(keys.witness(moved), Witness), place=witness.place)
        )
    ctx.state.delete(keys.place(witness.organisation, last))
    ctx.state.delete(keys.witness(witness.lfdi))
    if last:
        ctx.state.put(roll, Roll(places=last))
    else:
        ctx.state.delete(roll)
