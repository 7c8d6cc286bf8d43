"""Sharing between the homes of several utilities, after each utility has shared among its own homes.

This is pure arithmetic in integers, as in `sharing`. In each slot a utility's sums leave a **rest**: energy
that its homes still need (positive) or still have to spare (negative). A seller `u` with the surplus `X` and
a buyer `v` with the need `D` are partners if the buyer's price, less its fee, is above the seller's feed-in
price. Between partners flows

    F = X * D // max(need of u's partners, surplus of v's partners)

at a price `p` between those two prices, which no utility's sums affect. The producers get `F * (p - feed-in
price)` and the consumers `F * (buyer's price - fee - p)` as a further rebate. Both are positive, so no home
pays more than without the other utilities.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from operator import add, mul, neg, sub
from typing import NamedTuple

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.arithmetic import anywhere, choose, greater, sign_of
from chaincode.metering.joint_records import FlowTotals, JointFlow
from chaincode.metering.prices import Prices, community_price, prices_of
from chaincode.metering.records import JointSums, Period, Sums
from chaincode.metering.sharing import NANO_KWH_PER_WH, sold_nano_kwh


class NetPosition(NamedTuple):
    """A utility's period, and the energy that it offers in each slot; a need is positive."""

    period: Period
    energy_wh: Sequence[int]


class JointShare(NamedTuple):
    """A home's energy from (positive) or to other utilities' homes in a slot, and its further rebate."""

    energy_nano_kwh: int
    rebate_nano: int


NO_SHARE = JointShare(0, 0)


def rest_wh(sums: Sums) -> list[int]:
    """Return the whole Wh that a utility's homes still need (positive) or have to spare in each slot.

    The last round of sharing must be by use, because its weight is then all that the homes still needed.
    """
    if not sums.rounds:
        return [0] * len(sums.surplus_wh)
    slots = zip(_needed_nano_kwh(sums), sums.surplus_wh, sold_nano_kwh(sums), strict=True)
    return [
        needed // NANO_KWH_PER_WH - max(spare_wh * NANO_KWH_PER_WH - sold, 0) // NANO_KWH_PER_WH
        for needed, spare_wh, sold in slots
    ]


def _needed_nano_kwh(sums: Sums) -> list[int]:
    last = sums.rounds[-1]
    return [max(needed - given, 0) for needed, given in zip(last.weights, last.given_nano_kwh, strict=True)]


def match(rests: Mapping[str, NetPosition], *, energy_nano_per_wh: int) -> list[JointFlow]:
    """Match the rests of several organisations' periods with the same slots; return all flows of energy."""
    names = sorted(rests)
    prices = {name: prices_of(rests[name].period) for name in names}
    slots = rests[names[0]].period.slots
    matched_wh: dict[tuple[str, str], list[int]] = {}
    for slot in range(slots):
        offers = {name: (rests[name].energy_wh[slot], prices[name][slot]) for name in names}
        for pair, energy_wh in _match_slot(offers):
            matched_wh.setdefault(pair, [0] * slots)[slot] = energy_wh
    flows = []
    for (seller, buyer), row in sorted(matched_wh.items()):
        lowest = Int64Array(each.surplus for each in prices[seller])
        highest = Int64Array(each.highest for each in prices[buyer])
        plan = _joint_plan(rests[seller].period, rests[buyer].period)
        flows.append(
            JointFlow(
                seller=seller,
                buyer=buyer,
                matched_wh=Int64Array(row),
                given_wh=Int64Array(row),
                taken_wh=Int64Array(row),
                price_nano_per_wh=Int64Array(map(_price, lowest, highest, plan)),
                lowest_nano_per_wh=lowest,
                highest_nano_per_wh=highest,
                energy_nano_per_wh=energy_nano_per_wh,
            )
        )
    return flows


def _match_slot(offers: Mapping[str, tuple[int, Prices]]) -> Iterator[tuple[tuple[str, str], int]]:
    """Yield each seller and buyer of a slot, with the energy that flows between them."""
    pairs = [
        (seller, -spare_wh, buyer, need_wh)
        for seller, (spare_wh, sells_at) in offers.items()
        for buyer, (need_wh, buys_at) in offers.items()
        if spare_wh < 0 < need_wh and buys_at.highest > sells_at.surplus
    ]
    wanted_wh = Counter[str]()
    offered_wh = Counter[str]()
    for seller, spare_wh, buyer, need_wh in pairs:
        wanted_wh[seller] += need_wh
        offered_wh[buyer] += spare_wh
    for seller, spare_wh, buyer, need_wh in pairs:
        if energy_wh := spare_wh * need_wh // max(wanted_wh[seller], offered_wh[buyer]):
            yield (seller, buyer), energy_wh


def _joint_plan(seller: Period, buyer: Period) -> Sequence[int | None]:
    """Return the prices of the session that has planned both periods, if there is one."""
    if seller.plan_nano_per_wh and seller.session_id == buyer.session_id:
        return seller.plan_nano_per_wh.values
    return [None] * seller.slots


def _price(lowest: int, highest: int, plan: int | None) -> int:
    """Return the community price of a slot in which supply meets demand."""
    middle = (lowest + highest) // 2
    between = Prices(shortfall=highest, surplus=lowest, inside=middle, fee=0)
    return community_price(between, middle if plan is None else plan, drawn_wh=1, spare_wh=1)


def corrected(flows: Sequence[JointFlow], organisation: str, sums: Sums) -> list[JointFlow]:
    """Return an organisation's flows with its own side of each reduced to what these sums show.

    A larger rest earns nothing more, and a smaller rest reduces all flows of its slot in proportion.
    """
    rest = rest_wh(sums)
    found = []
    for side, field in ((-1, "given_wh"), (1, "taken_wh")):
        own = [each for each in flows if (each.buyer if side > 0 else each.seller) == organisation]
        totals_wh = [sum(slot) for slot in zip(*(each.matched_wh for each in own), strict=True)]
        for flow in own:
            kept_wh = Int64Array(
                wh and wh * min(max(side * left_wh, 0), total_wh) // total_wh
                for wh, left_wh, total_wh in zip(flow.matched_wh, rest, totals_wh, strict=True)
            )
            found.append(replace(flow, **{field: kept_wh}))
    return found


def joint_sums(flows: Sequence[JointFlow], organisation: str, sums: Sums) -> JointSums | UnsetType:
    """Return what an organisation's homes get from a match together, given their newest sums."""
    energy_wh = [0] * len(sums.surplus_wh)
    rebate_nano = [0] * len(sums.surplus_wh)
    for flow in corrected(flows, organisation, sums):
        flowed_wh = flow.taken_wh if flow.buyer == organisation else map(neg, flow.given_wh)
        energy_wh = list(map(add, energy_wh, flowed_wh))
        rebate_nano = list(map(add, rebate_nano, rebates_nano(flow, organisation)))
    if not any(energy_wh):
        return UNSET
    return JointSums(energy_wh=Int64Array(energy_wh), rebate_nano=Int64Array(rebate_nano))


def rebates_nano(flow: JointFlow, organisation: str) -> list[int]:
    """Return the further rebate that a flow gives the seller's or the buyer's homes in each slot."""
    if flow.buyer == organisation:
        return list(map(mul, flow.taken_wh, map(sub, flow.highest_nano_per_wh, flow.price_nano_per_wh)))
    return list(map(mul, flow.given_wh, map(sub, flow.price_nano_per_wh, flow.lowest_nano_per_wh)))


def totals_of(flow: JointFlow) -> FlowTotals:
    """Return a flow's energy, and what its two utilities owe each other for it.

    For energy that both sides still show, the buyer owes the producers' price, and the seller the charter's.
    For energy that only one side still shows, the other utility pays the rebate that was granted on it.
    """
    shared_wh = [min(slot) for slot in zip(flow.given_wh, flow.taken_wh, strict=True)]
    one_sided = replace(
        flow,
        given_wh=Int64Array(map(sub, flow.given_wh, shared_wh)),
        taken_wh=Int64Array(map(sub, flow.taken_wh, shared_wh)),
    )
    producers_nano = sum(rebates_nano(one_sided, flow.seller))
    consumers_nano = sum(rebates_nano(one_sided, flow.buyer))
    return FlowTotals(
        given_wh=sum(flow.given_wh),
        taken_wh=sum(flow.taken_wh),
        shared_wh=sum(shared_wh),
        sale_nano=sum(map(mul, shared_wh, flow.price_nano_per_wh)),
        procurement_nano=sum(shared_wh) * flow.energy_nano_per_wh,
        compensation_nano=producers_nano - consumers_nano,
    )


class JointTerms(NamedTuple):
    """One slot's values from `JointSums`, and the homes' unshared need and their surplus."""

    energy_wh: int = 0
    rebate_nano: int = 0
    needed_nano_kwh: int = 0
    spare_wh: int = 0


def joint_terms(sums: Sums) -> list[JointTerms]:
    """Return the terms of each slot."""
    if not sums.joint:
        return [JointTerms()] * len(sums.surplus_wh)
    rows = sums.joint.energy_wh, sums.joint.rebate_nano, _needed_nano_kwh(sums), sums.surplus_wh
    return list(map(JointTerms._make, zip(*rows, strict=True)))


def joint_share_of(untraded_wh: int, shared_nano_kwh: int, terms: JointTerms) -> JointShare:
    """Return a home's part of its utility's joint energy and rebate, given what it has shared at home."""
    side = sign_of(terms.energy_wh)
    takes_part = side * untraded_wh > 0
    if not anywhere(takes_part):
        return NO_SHARE
    # All producers have sold the same part of their surplus, so their surpluses can be the weights.
    weight = takes_part * choose(side > 0, untraded_wh * NANO_KWH_PER_WH - shared_nano_kwh, -untraded_wh)
    whole = choose(side > 0, terms.needed_nano_kwh, terms.spare_wh)
    whole = greater(greater(whole, weight), 1)  # sums that were kept after a restore may lack this home
    energy_nano_kwh = abs(terms.energy_wh) * NANO_KWH_PER_WH * weight // whole
    return JointShare(side * energy_nano_kwh, terms.rebate_nano * weight // whole)


Rest = NetPosition  # installed plug-ins may import this name
