"""Manufacturers that the members have voted out, and what that means for their meters.

A removal changes no meter's record, so past bills and proofs stay valid. If the manufacturer is admitted
again, each meter must enrol again, because a stolen root key may have certified false meters before.
"""

from chaincode.api import Context
from chaincode.api.records import split_party
from chaincode.api.state import State
from chaincode.registry import keys
from chaincode.registry.records import Manufacturer, ManufacturerId, ManufacturerStanding, Meter, Removal

REGISTRY = "registry"
METER_PREFIX = "meter-"
"""The name of a meter's party is this prefix and the meter's LFDI."""


def remove_manufacturer(ctx: Context, name: str) -> None:
    """End the trust in a manufacturer and in all its meters; raise `NotFound` if it is not trusted."""
    # READ
    registry = ctx.within(REGISTRY)
    registry.state.get(keys.manufacturer(name), Manufacturer)
    before = registry.state.find(keys.removal(name), Removal)
    # WRITE
    number = 1 if before is None else before.number + 1
    removal = Removal(manufacturer=name, number=number, removed_at_s=ctx.block_time_s)
    registry.state.delete(keys.manufacturer(name))
    registry.state.put(keys.removal(name), removal)
    registry.emit("manufacturer_removed", removal)


def read_manufacturer(ctx: Context, request: ManufacturerId) -> ManufacturerStanding:
    """Show whether a manufacturer is trusted, or has been voted out. An unknown one is neither."""
    return ManufacturerStanding(
        is_trusted=ctx.state.exists(keys.manufacturer(request.manufacturer)),
        is_removed=is_removed(ctx, request.manufacturer),
    )


def is_removed(ctx: Context, name: str) -> bool:
    """Tell whether a manufacturer was voted out, and has not been admitted again."""
    registry = ctx.within(REGISTRY).state
    return registry.exists(keys.removal(name)) and not registry.exists(keys.manufacturer(name))


def count_removals(ctx: Context) -> int:
    """Count the votes that have removed a manufacturer."""
    return sum(removal.number for _, removal in ctx.within(REGISTRY).state.range(Removal, "removal"))


def count_meters(ctx: Context, name: str) -> int:
    """Count the registered meters of all organisations that a manufacturer's removal would affect."""
    registry = ctx.within(REGISTRY).state
    meters = (meter for _, meter in registry.range(Meter, "meter") if meter.manufacturer == name)
    return sum(not is_distrusted(registry, meter) for meter in meters)


def is_distrusted(registry: State, meter: Meter) -> bool:
    """Tell whether a meter's manufacturer has been voted out since the meter last enrolled."""
    removal = registry.find(keys.removal(meter.manufacturer), Removal)
    return removal is not None and registry.find(keys.enrolled_after(meter.lfdi), Removal) != removal


def is_distrusted_party(registry: State, party_id: str) -> bool:
    """Tell whether a party is that of a distrusted meter."""
    name = split_party(party_id)[1]
    lfdi = name.removeprefix(METER_PREFIX)
    if not lfdi or lfdi == name:
        return False
    meter = registry.find(keys.meter(lfdi), Meter)
    return meter is not None and is_distrusted(registry, meter)


def restore_trust(registry: State, meter: Meter) -> None:
    """Trust a meter that enrols after its manufacturer was admitted again."""
    if is_distrusted(registry, meter):
        registry.put(keys.enrolled_after(meter.lfdi), registry.get(keys.removal(meter.manufacturer), Removal))
