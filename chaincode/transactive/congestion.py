"""Grid limits in a masked session: which homes' flows are summed, and how congestion prices are updated.

A home's flow m is import less export at its meter. With S the sum of the flows of a group's n homes, I and E
their share of its limits, and K the most groups that a home is in, each slot's price steps by

    nu' = clamp(max(nu + rho (S - I) / (n K), 0) + min(nu + rho (S + E) / (n K), 0), -cap, cap)

A home pays the sum p of its groups' prices in its plan, and holds its flow to m - (p' - p) / rho. That is
ADMM for sharing problems, with a block for each group. Source: Boyd et al. 2011, 7.3, doi:10.1561/2200000016.
The cap makes a limit soft: where it cannot be kept, the price stays at the cap and the sum above the limit.
"""

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.connection import HOUR_S
from chaincode.transactive.grid_records import ALL, Congestion, GroupPlan, Limited
from chaincode.transactive.masked_records import MIN_AGENTS, Masking
from chaincode.transactive.rounding import (
    NANO_KWH_PER_WH,
    PICO_PER_KWH_IN_NANO_PER_WH,
    PRODUCT_IN_PICO_PER_KWH,
    clamp,
    round_half_up,
)
from chaincode.transactive.terms import Terms

WORTH = 3
"""A home's congestion prices add up to at most this multiple of the session's price cap."""

TOLERANCE_W = 10
"""How far a plan may exceed a limit, per home, without a reported shortfall. Sessions converge only
roughly."""


def among(stated: Sequence[Limited], homes: Sequence[str]) -> list[Limited]:
    """Return the groups that have a limit and contain any of `homes`, each reduced to those homes."""
    found = []
    for group in stated:
        listed = set(group.homes)
        inside = [home for home in homes if group.group == ALL or home in listed]
        if inside and any(each is not None for each in (*group.import_wh, *group.export_wh)):
            found.append(replace(group, homes=inside, size=max(group.size, len(inside))))
    return found


def everybody(homes: Sequence[str], slots: int) -> Limited:
    """Return a group of all homes for the peak rule. Its limit is set later, by the first iteration."""
    nothing: list[int | None] = [None] * slots
    return Limited(group=ALL, homes=list(homes), size=len(homes), import_wh=nothing, export_wh=nothing)


def hidden(homes: Collection[str], groups: Sequence[Limited]) -> list[str]:
    """Return, sorted, the homes that are in exactly the same groups as at least two other given homes.

    Every sum holds such homes all or none, and so does every difference of sums, however groups overlap.
    """
    members = [set(group.homes) for group in groups]
    cells: dict[tuple[bool, ...], list[str]] = {}
    for home in sorted(homes):
        cells.setdefault(tuple(home in each for each in members), []).append(home)
    return sorted(home for cell in cells.values() if len(cell) >= MIN_AGENTS for home in cell)


def summed(groups: Sequence[Limited], homes: Collection[str]) -> list[Limited]:
    """Return the groups reduced to the homes that `hidden` returns; some groups may become empty."""
    counted = set(hidden(homes, groups))
    return [replace(group, homes=[home for home in group.homes if home in counted]) for group in groups]


def depth(groups: Sequence[Limited]) -> int:
    """Return K, the most groups that a home is in; at least 1."""
    counts: dict[str, int] = {}
    for group in groups:
        for home in group.homes:
            counts[home] = counts.get(home, 0) + 1
    return max(counts.values(), default=1)


def cap_pico_per_kwh(terms: Terms, *, depth: int) -> int:
    """Return the highest congestion price of a group."""
    return WORTH * terms.price_cap_nano_per_wh * PICO_PER_KWH_IN_NANO_PER_WH // depth


def share_wh(limits_wh: Sequence[int | None], *, homes: int, size: int) -> list[int | None]:
    """Return the share of a group's limits that belongs to `homes` of its `size` homes, rounded down."""
    return [None if each is None else each * homes // size for each in limits_wh]


def peak_wh(alone_nano_kwh: Sequence[int], *, homes: int) -> int:
    """Return the peak rule's limit: the peak of the uncoordinated plans, plus 1 Wh per home for rounding."""
    return max(*alone_nano_kwh, 0) // NANO_KWH_PER_WH + homes


def step(
    before: Congestion, flows_nano_kwh: Sequence[int], masking: Masking, terms: Terms, rho_nano: int
) -> tuple[Int64Array, int]:
    """Return the next congestion prices per group and slot, and the squared primal residual, (1e-9 kWh)^2."""
    cap = cap_pico_per_kwh(terms, depth=masking.depth)
    most = masking.depth
    slots = terms.slots
    prices, residual = [], 0
    for number, group in enumerate(masking.groups):
        homes = len(group.homes) + group.hosted
        if not homes:
            prices += [0] * slots
            continue
        divisor = homes * most * PRODUCT_IN_PICO_PER_KWH
        imports = share_wh(group.import_wh, homes=homes, size=group.size)
        exports = share_wh(group.export_wh, homes=homes, size=group.size)
        for slot in range(slots):
            price, flow = (
                before.price_pico_per_kwh[number * slots + slot],
                flows_nano_kwh[number * slots + slot],
            )
            upper = imports[slot] if before.peak_wh is None else before.peak_wh
            lower = exports[slot]
            after = 0
            if upper is not None:
                after += max(price + round_half_up(rho_nano * (flow - upper * NANO_KWH_PER_WH), divisor), 0)
            if lower is not None:
                after += min(price + round_half_up(rho_nano * (flow + lower * NANO_KWH_PER_WH), divisor), 0)
            prices.append(clamp(after, -cap, cap))
            residual += (abs(prices[-1] - price) * divisor // rho_nano) ** 2
    return Int64Array(prices), residual


def plan_of(
    stated: Limited, groups: Sequence[Limited], congestion: Congestion, *, slot_s: int
) -> GroupPlan | None:
    """Return a session's plan for a group, compared with its current limits; None if its homes differ."""
    number = next((at for at, each in enumerate(groups) if each.group == stated.group), None)
    homes = [] if number is None else groups[number].homes
    if number is None or not homes or not (stated.group == ALL or set(homes) <= set(stated.homes)):
        return None
    slots = len(stated.import_wh)
    size = max(stated.size, len(homes))
    flows = congestion.flow_wh.values[number * slots : (number + 1) * slots]
    prices = congestion.price_pico_per_kwh.values[number * slots : (number + 1) * slots]
    imports, exports = (
        share_wh(each, homes=len(homes), size=size) for each in (stated.import_wh, stated.export_wh)
    )
    beyond = [
        (0 if upper is None else max(flow - upper, 0)) + (0 if lower is None else min(flow + lower, 0))
        for flow, upper, lower in zip(flows, imports, exports, strict=True)
    ]
    tolerance_wh = TOLERANCE_W * len(homes) * slot_s // HOUR_S
    return GroupPlan(
        size=len(homes),
        homes=[] if stated.group == ALL else homes,
        flow_wh=list(flows),
        price_nano_per_wh=[round_half_up(each, PICO_PER_KWH_IN_NANO_PER_WH) for each in prices],
        shortfall_wh=[each if abs(each) > tolerance_wh else 0 for each in beyond],
        peak_wh=congestion.peak_wh,
    )
