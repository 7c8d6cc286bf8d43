"""Sharing after delivery: who gets the community's surplus in each slot.

Pure arithmetic in integers: the utility bills by it, a home and an auditor check by it (see `billing`). What
a home gets follows from its own energy and the community's sums alone, so nobody needs its neighbours'.

A home's **deviation** is what its meter shows beyond its trades: positive energy is missing, negative is
spare. Spare energy of all homes is shared in rounds among those that miss some: by use, in proportion to what
each still misses, or by fixed parts, as far as it has a use for them. Producers have sold in proportion to
what they had to spare. The rest is bought from and sold to the utility.

Shares are in 1e-9 kWh (`_nano_kwh`), rounded down; their rounding, below 1e-9 kWh a home and slot, is the
utility's. Any home's value may be an array; see `arithmetic`.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.arithmetic import choose, greater, lesser, total
from chaincode.metering.records import AgreedSums, Period, RoundSums, Rule, Sums, is_peer_to_peer

NANO_KWH_PER_WH = 10**6


def rounds_of(period: Period) -> Sequence[Rule]:
    """Return the rounds in which a period's surplus is shared. A peer-to-peer period has none."""
    return () if period.sharing is None or is_peer_to_peer(period) else period.sharing.rounds


def sum_up(
    deviations_wh: Sequence[Sequence[int]],
    parts: Sequence[int],
    rules: Sequence[Rule],
    agreed: AgreedSums | UnsetType = UNSET,
) -> Sums:
    """Return the sums by which a community's surplus is shared.

    Parameters
    ----------
    deviations_wh : (N, T)
    parts : (N,), each home's fixed part; rounds by use ignore them
    agreed : sales that partners have missed are shared too, after the homes' surplus
    """
    slots = list(zip(*deviations_wh, strict=True))
    surplus_wh = Int64Array(total(greater(-energy, 0) for energy in slot) for slot in slots)
    unshared = Sums(surplus_wh=surplus_wh, rounds=[], agreed=agreed)
    found = [list(_rounds(*slot, parts, rules)) for slot in zip(slots, offers_wh(unshared), strict=True)]
    return replace(
        unshared,
        rounds=[
            RoundSums(
                weights=Int64Array(slot[at].weight for slot in found),
                given_nano_kwh=Int64Array(slot[at].given for slot in found),
            )
            for at in range(len(rules))
        ],
    )


def offers_wh(sums: Sums) -> Sequence[int]:
    """Return the energy for sharing in each slot: the homes' surplus, and sales that partners missed."""
    if not sums.agreed:
        return sums.surplus_wh.values
    return [spare + max(-wh, 0) for spare, wh in zip(sums.surplus_wh, sums.agreed.unmatched_wh, strict=True)]


def covered_nano_kwh(sums: Sums) -> list[int]:
    """Return, per slot, how much of the energy that partners missed other homes supplied or took instead."""
    given = _given(sums)
    return [abs(sold - taken) for sold, taken in zip(_sold(sums, given), given, strict=True)]


def sold_nano_kwh(sums: Sums) -> list[int]:
    """Return, per slot, the part of the homes' surplus that goes to neighbours."""
    return _sold(sums, _given(sums))


def _given(sums: Sums) -> list[int]:
    return [sum(each.given_nano_kwh[slot] for each in sums.rounds) for slot in range(len(sums.surplus_wh))]


def _sold(sums: Sums, given: list[int]) -> list[int]:
    """Return the surplus per slot that goes to neighbours, by sharing or in place of missed sales."""
    if not sums.agreed or not sums.rounds:
        return given
    return [
        min(taken + max(by_partners_wh, 0) * NANO_KWH_PER_WH, spare_wh * NANO_KWH_PER_WH)
        for taken, by_partners_wh, spare_wh in zip(
            given, sums.agreed.unmatched_wh, sums.surplus_wh, strict=True
        )
    ]


class _Round(NamedTuple):
    """One sharing round in a slot: the energy left to share, the total weight, and the energy allocated."""

    rule: Rule
    offered: int
    weight: int
    given: int


class ShareTerms(NamedTuple):
    """One slot's sums, from which each home computes its share.

    Without rounds nobody shares by the key: the period is peer-to-peer, or the grid operator's figures count.
    """

    spare_wh: int = 0
    sold_nano_kwh: int = 0
    rounds: tuple[_Round, ...] = ()


def share_terms(sums: Sums, rules: Sequence[Rule]) -> list[ShareTerms]:
    """Return the terms of each slot."""
    if not sums.rounds:
        return [ShareTerms()] * len(sums.surplus_wh)
    slots = enumerate(zip(sums.surplus_wh, sold_nano_kwh(sums), offers_wh(sums), strict=True))
    return [
        ShareTerms(spare_wh, sold, tuple(_rounds_of(sums, slot, offered_wh, rules)))
        for slot, (spare_wh, sold, offered_wh) in slots
    ]


def share_of(deviation_wh: int, part: int, terms: ShareTerms) -> int:
    """Return what a home gets from neighbours (positive) or sells to them in a slot, 1e-9 kWh."""
    if not terms.rounds:
        return 0
    missing = greater(deviation_wh, 0) * NANO_KWH_PER_WH
    got = 0
    for asked in terms.rounds:
        got += _take(missing - got, part, asked)
    sold = greater(-deviation_wh, 0) * terms.sold_nano_kwh // greater(terms.spare_wh, 1)
    return got - sold


def shares(deviations_wh: Sequence[int], part: int, sums: Sums, rules: Sequence[Rule]) -> list[int]:
    """Return a home's `share_of` each slot."""
    slots = zip(deviations_wh, share_terms(sums, rules), strict=True)
    return [share_of(deviation_wh, part, terms) for deviation_wh, terms in slots]


def _rounds(
    energy_wh: Sequence[int], offered_wh: int, parts: Sequence[int], rules: Sequence[Rule]
) -> Iterator[_Round]:
    """Yield a slot's sharing rounds. After the first, only homes that still need energy have a part."""
    missing = [greater(energy, 0) * NANO_KWH_PER_WH for energy in energy_wh]
    offered = offered_wh * NANO_KWH_PER_WH
    for number, rule in enumerate(rules):
        weights = missing
        if rule is Rule.FIXED:
            homes = zip(parts, missing, strict=True)
            weights = [choose((need > 0) | (number == 0), part, 0) for part, need in homes]
        asked = _Round(rule, offered, total(weights), 0)
        taken = [_take(need, part, asked) for need, part in zip(missing, parts, strict=True)]
        given = total(taken)
        yield asked._replace(given=given)
        missing = [need - energy for need, energy in zip(missing, taken, strict=True)]
        offered -= given


def _rounds_of(sums: Sums, slot: int, offered_wh: int, rules: Sequence[Rule]) -> Iterator[_Round]:
    offered = offered_wh * NANO_KWH_PER_WH
    for rule, each in zip(rules, sums.rounds, strict=True):
        yield _Round(rule, offered, each.weights[slot], each.given_nano_kwh[slot])
        offered -= each.given_nano_kwh[slot]


def _take(missing: int, part: int, asked: _Round) -> int:
    weight = greater(asked.weight, 1)
    if asked.rule is Rule.USE:
        return missing * lesser(asked.offered, asked.weight) // weight
    return lesser(missing, part * (asked.weight > 0) * asked.offered // weight)
