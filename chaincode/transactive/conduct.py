"""Agents from one session to the next: who shares a circle, and who is kept out.

Circles stay as they are wherever they can. Were they drawn anew each day, some weeks of their sums would give
every home's usual plan by least squares.

Silence is a fact on the ledger. Noise is not: any agent of the circle may have sent it. So a spoiled circle
is split up, and an agent is kept out only if no two others can have caused all the impossible sums around it.
"""

from collections.abc import Mapping, Sequence
from hashlib import sha256

from msgspec.structs import replace

from chaincode.api import Context
from chaincode.api.records import organisation_of
from chaincode.transactive import keys
from chaincode.transactive.circle_records import CIRCLE_SIZE, Conduct, Mark
from chaincode.transactive.masked_records import MIN_AGENTS

MOST_SILENCES, MOST_MARKS = 3, 6
"""The missed deadline that keeps an agent out, and the number of marks that are remembered."""

REMEMBERED_S, KEPT_OUT_S = 28 * 86_400, 7 * 86_400


def load(ctx: Context, party_id: str) -> Conduct:
    """Return what is remembered of an agent."""
    found = ctx.state.find(_key(party_id), Conduct) or Conduct()
    since_s = ctx.block_time_s - REMEMBERED_S
    return replace(
        found,
        silent_s=[at_s for at_s in found.silent_s if at_s > since_s],
        marks=[mark for mark in found.marks if mark.at_s > since_s],
    )


def forget_old(ctx: Context, organisation: str) -> None:
    """Remove the agents that have not taken part for as long as anything is remembered."""
    for key, found in list(ctx.state.range(Conduct, "conduct", organisation)):
        if found.seen_s <= ctx.block_time_s - REMEMBERED_S:
            ctx.state.delete(key)


def note_silence(ctx: Context, party_id: str) -> int:
    """Count a missed deadline; return until when the agent is kept out for it, or 0."""
    before = load(ctx, party_id)
    silent_s = [*before.silent_s, ctx.block_time_s][-MOST_SILENCES:]
    until_s = ctx.block_time_s + KEPT_OUT_S if len(silent_s) == MOST_SILENCES else 0
    ctx.state.put(_key(party_id), replace(before, silent_s=silent_s, kept_out_until_s=until_s))
    return until_s


def note_impossible_sum(ctx: Context, circle: Sequence[str]) -> dict[str, int]:
    """Mark a circle's agents; return those that are now kept out, and until when. Then no other is marked."""
    marked = {}
    for party_id in circle:
        before = load(ctx, party_id)
        mark = Mark(at_s=ctx.block_time_s, others=[each for each in circle if each != party_id])
        marked[party_id] = replace(before, marks=[*before.marks, mark][-MOST_MARKS:])
    out = {each: ctx.block_time_s + KEPT_OUT_S for each in circle if not two_can_explain(marked[each].marks)}
    for party_id in out or circle:
        after = replace(marked[party_id], is_spoiled=not out, kept_out_until_s=out.get(party_id, 0))
        ctx.state.put(_key(party_id), after)
    return out


def two_can_explain(marks: Sequence[Mark]) -> bool:
    """Tell whether there are two other agents, one of whom was in each of these circles."""
    for first in marks[0].others:
        rest = [mark.others for mark in marks if first not in mark.others]
        if not rest or any(all(second in others for others in rest) for second in rest[0]):
            return True
    return False


def seat_in_circles(ctx: Context, agents: Sequence[str]) -> list[list[str]]:
    """Return circles for three or more agents of the same groups of the grid, and remember them."""
    by_lot = sorted(agents, key=lambda each: sha256(f"{ctx.block_hash}/{each}".encode()).digest())
    known = {each: load(ctx, each) for each in by_lot}
    kept, drawn = draw(known)
    named = [(known[circle[0]].circle, circle) for circle in kept]
    named += [(f"{ctx.block.height}/{circle[0]}", circle) for circle in drawn]
    for name, circle in named:
        for party_id in circle:
            before = known[party_id]
            marks = before.marks if before.is_spoiled else before.marks[1:]  # a good session takes one off
            after = replace(before, circle=name, seen_s=ctx.block_time_s, is_spoiled=False, marks=marks)
            ctx.state.put(_key(party_id), after)
    return [sorted(circle) for _, circle in named]


def draw(agents: Mapping[str, Conduct]) -> tuple[list[list[str]], list[list[str]]]:
    """Return the circles that stay, and new ones; the order of `agents` is their lot.

    A spoiled circle is dealt out with three others, as rows become columns. So its agents part, and no new
    circle differs from an old one by a single home.
    """
    before: dict[str, list[str]] = {}
    for party_id, conduct in agents.items():
        before.setdefault(conduct.circle, []).append(party_id)
    kept, spoiled, loose, pools = [], [], [], []
    for name, circle in before.items():
        if len(circle) > 1 and any(agents[each].is_spoiled for each in circle):
            spoiled.append(circle)
        elif name and MIN_AGENTS <= len(circle) < 2 * CIRCLE_SIZE:
            kept.append(circle)
        else:
            loose += circle
    for circle in spoiled:
        kept = _strangers_first(kept, circle, agents)
        partners, kept = kept[: CIRCLE_SIZE - 1], kept[CIRCLE_SIZE - 1 :]
        if partners:
            pools.append([each for row in (circle, *partners) for each in row])
        else:
            loose += circle
    if 0 < len(loose) < MIN_AGENTS:
        kept.sort(key=len)
        loose = [*(kept.pop(0) if kept else pools.pop()), *loose]
    return kept, [circle for pool in (*pools, loose) if pool for circle in _dealt(pool)]


def _strangers_first(
    circles: Sequence[list[str]], spoiled: Sequence[str], agents: Mapping[str, Conduct]
) -> list[list[str]]:
    """Sort circles so that those come first which tell most about the agents of a spoiled one."""
    met = {other for each in spoiled for mark in agents[each].marks for other in mark.others}
    return sorted(circles, key=lambda circle: sum(each in met or bool(agents[each].marks) for each in circle))


def _dealt(pool: list[str]) -> list[list[str]]:
    count = max(len(pool) // CIRCLE_SIZE, 1)
    return [pool[first::count] for first in range(count)]


def _key(party_id: str) -> str:
    return keys.conduct(organisation_of(party_id), party_id)
