"""Agents' history across sessions: which agents share a circle, and which are excluded for faults.

Homes plan much the same on each day, so sums of different days can be compared. Therefore a circle takes part
whole or not at all, and a new one has three newcomers: agents that have been in no sum for `RESTED_S`. In any
combination of sums, no other circle cancels the newcomers of the newest one. So it holds three homes or more.

Silence is a fact on the ledger. Noise is not: any agent of the circle may have sent it. Only sums of other
circles could tell who, and they would also tell the plans. So noise counts against the whole circle.
"""

from collections.abc import Hashable, Mapping, Sequence
from hashlib import sha256

from msgspec.structs import replace

from chaincode.api import Context
from chaincode.api.records import organisation_of
from chaincode.transactive import keys
from chaincode.transactive.circle_records import CIRCLE_SIZE, Conduct
from chaincode.transactive.masked_records import MIN_AGENTS

MAX_FAULTS = 3
"""An agent is excluded once it has this many faults within `REMEMBERED_S`."""

REMEMBERED_S, KEPT_OUT_S = 28 * 86_400, 7 * 86_400

STRANDED_S, RESTED_S = 3 * 86_400, 91 * 86_400
"""How long an agent must be in no sum before it may join a new circle, and before it is a newcomer again."""


def load(ctx: Context, party_id: str) -> Conduct:
    """Return an agent's last circle and its recent faults."""
    found = ctx.state.find(_key(party_id), Conduct) or Conduct()
    since_s = ctx.block_time_s - REMEMBERED_S
    return replace(found, faults_s=[at_s for at_s in found.faults_s if at_s > since_s])


def forget_old(ctx: Context, organisation: str) -> None:
    """Delete the history of agents that have been in no circle for `RESTED_S`."""
    for key, found in list(ctx.state.range(Conduct, "conduct", organisation)):
        if found.seen_s <= ctx.block_time_s - RESTED_S:
            ctx.state.delete(key)


def note_fault(ctx: Context, party_id: str) -> int:
    """Record an agent's fault, and return until when it is excluded as a result, or 0 if it is not."""
    before = load(ctx, party_id)
    faults_s = [*before.faults_s, ctx.block_time_s][-MAX_FAULTS:]
    until_s = ctx.block_time_s + KEPT_OUT_S if len(faults_s) == MAX_FAULTS else 0
    ctx.state.put(_key(party_id), replace(before, faults_s=faults_s, kept_out_until_s=until_s))
    return until_s


def seat_in_circles(ctx: Context, places: Sequence[Mapping[str, Hashable]]) -> list[list[str]]:
    """Assign the agents that have joined to circles, then store and return those; see `draw`."""
    by_lot = sorted(places[0], key=lambda each: sha256(f"{ctx.block_hash}/{each}".encode()).digest())
    known = {each: load(ctx, each) for each in by_lot}
    circles = draw(known, places, now_s=ctx.block_time_s)
    for circle in circles:
        for party_id in circle:
            ctx.state.put(_key(party_id), replace(known[party_id], circle=circle, seen_s=ctx.block_time_s))
    return circles


def draw(
    agents: Mapping[str, Conduct], places: Sequence[Mapping[str, Hashable]], *, now_s: int
) -> list[list[str]]:
    """Return the earlier circles whose agents are all present, plus new circles formed from the rest.

    The order of `agents` is the random draw. Each of `places` maps agents to a place in the grid, and a new
    circle has agents of one place. Agents left over by one mapping are tried with the next.
    """
    circles = [
        known.circle
        for party_id, known in agents.items()
        if known.circle[:1] == [party_id]
        and all(each in agents and agents[each].circle == known.circle for each in known.circle)
    ]
    for place in places:
        seated = {each for circle in circles for each in circle}
        pools: dict[Hashable, tuple[list[str], list[str]]] = {}
        for party_id, known in agents.items():
            if party_id not in seated and (not known.circle or known.seen_s < now_s - STRANDED_S):
                newcomers, stranded = pools.setdefault(place[party_id], ([], []))
                (stranded if known.circle else newcomers).append(party_id)
        circles += [circle for pool in pools.values() for circle in _dealt(*pool)]
    return circles


def _dealt(newcomers: list[str], stranded: list[str]) -> list[list[str]]:
    """Divide agents into circles of about four, each with at least three newcomers. Some may be left over."""
    pool = newcomers + stranded
    count = min(max(len(pool) // CIRCLE_SIZE, 1), len(newcomers) // MIN_AGENTS)
    return [sorted(pool[first::count][: 2 * CIRCLE_SIZE - 1]) for first in range(count)]


def _key(party_id: str) -> str:
    return keys.conduct(organisation_of(party_id), party_id)


MOST_FAULTS = MAX_FAULTS  # installed plug-ins may import this name
