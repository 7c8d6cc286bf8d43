"""The steps of a session in circles: forming the circles, closing rounds, and dropping failed circles.

When a circle falls out, the others' anchors no longer sum to zero. Each iteration multiplies what they sum to
by 1 - fifths / 5, so the session converges to the optimum of those that are left.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Mapping, Sequence

from msgspec.structs import replace

from chaincode.api import Context, Int64Array
from chaincode.api.records import organisation_of
from chaincode.transactive import conduct, congestion, hosted, joint_terms, keys, masked, sessions
from chaincode.transactive.circle_records import Circle, CircleSeat, Circling, Fate, FellOut
from chaincode.transactive.grid_records import Congestion, Group, Limited
from chaincode.transactive.joint_records import JointSession
from chaincode.transactive.masked_records import EXTRA_NUMBERS, MAX_MOVED, MIN_AGENTS, Masking, Tally
from chaincode.transactive.messages import SessionId, Started, StepDeadline
from chaincode.transactive.records import Phase, Progress, Roster, Session
from chaincode.transactive.rounding import NANO_KWH_PER_WH
from chaincode.transactive.terms import MIN_HOMES

TIMER = "end_circle_round"

HOST_CIRCLE = 0
"""The circle of the hosted homes in one utility's session, which is void without it.

In a joint session, each host has a numbered circle like any other, and the session goes on without it.
"""

MAX_EXTENSIONS = 3
"""Maximum number of times that a session extends a deadline for a coordinator, or for half of its circles.

No deadline is extended beyond this many rounds after the session should have ended.
"""

FREE_PARTS, MAX_DELAY_ROUNDS = 10, 2
"""An agent may delay each round by a tenth of `round_s`. Any further delays may add up to two rounds per
session.
"""


def end_circle_round(ctx: Context, due: StepDeadline) -> None:
    """At a deadline, start the session in circles, or close its round without the late circles."""
    session_id = due.session_id
    progress = ctx.state.find(keys.progress(session_id), Progress)
    if progress is None or progress.phase is not due.phase or not ctx.state.exists(keys.circling(session_id)):
        ctx.take_work(1)
        return
    if ctx.block_time_s <= progress.deadline_s:
        ctx.take_work(1)
    else:
        session, _, masking = masked.load(ctx, session_id)
        agents = session.numbers // session.terms.slots
        groups = len(masking.groups)
        ctx.take_work(20 + 5 * agents + (10 + agents // 4 + masking.hosted // 20) * groups)
        progress = (start if progress.phase is Phase.JOINING else close)(ctx, session_id)
    if progress.phase is due.phase:
        masked.await_deadline(ctx, session_id, progress, TIMER)


def start(ctx: Context, session_id: str) -> Progress:
    """Assign the agents that have joined to circles, and open the first round."""
    # READ
    session, progress, masking = masked.load(ctx, session_id)
    invited = {seat.party_id: seat for _, seat in ctx.state.range(CircleSeat, "circle_seat", session_id)}
    joined = {party_id: seat for party_id, seat in invited.items() if seat.public_key}
    hosted_by = _hosted_by(ctx, session, masking)
    places = {
        party_id: (organisation_of(party_id), *seat.groups)
        for party_id, seat in joined.items()
        if party_id not in hosted_by
    }
    # WRITE
    drawn = [circle for host in hosted_by for circle in _draw(ctx, organisation_of(host), places)]
    # The hosted homes' sum has no mask, so if agents take part it needs as many homes as a circle.
    fewest = MIN_AGENTS if drawn else 1
    hosts = {host: homes for host, homes in hosted_by.items() if host in joined and homes >= fewest}
    seating = _store_circles(ctx, session, joined, drawn, hosts)
    _store_seats(ctx, session_id, joined, seating, places)
    count = sum(hosts.values())
    agents = sorted(party_id for circle in drawn for party_id in circle)
    groups = hosted.load(ctx, session_id, masking.groups)
    groups = _seated_groups(groups, hosts, invited, {party_id: seating[party_id] for party_id in agents})
    masking = replace(
        masking,
        too_few_agents=not agents,
        groups=hosted.store(ctx, session_id, groups, ()),
        depth=congestion.depth(groups),
    )
    if session.is_joint:  # only now is it known how many homes take part
        terms = joint_terms.with_tolerances(session.terms, homes=count + len(agents))
        within_s = ctx.state.get(keys.joint(session_id), JointSession).within_s
        session = replace(session, terms=terms)
        masking = replace(masking, ends_s=ctx.block_time_s + within_s)
        ctx.state.put(keys.session(session_id), session)
    ctx.state.put(keys.masking(session_id), masking)
    _wake(ctx, session_id)
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    if count + len(agents) < MIN_HOMES:
        return sessions.void_session(ctx, session, progress, reason="too-few-homes")
    ctx.state.put(keys.roster(session_id), Roster(homes=agents))
    first = Progress(
        phase=Phase.ITERATING, awaited=len(seating), participants=count + len(agents), iteration=1
    )
    progress = masked.open_round(ctx, session, first, masking, 1)
    masked.await_deadline(ctx, session_id, progress, TIMER)
    ctx.emit(
        "started", Started(session_id=session_id, homes=agents, hosted=count, deadline_s=progress.deadline_s)
    )
    return progress


def _store_circles(
    ctx: Context,
    session: Session,
    joined: Mapping[str, CircleSeat],
    drawn: Sequence[Sequence[str]],
    hosts: Mapping[str, int],
) -> dict[str, Circle]:
    """Store the agents' circles and one for each host with its homes, and return each party's circle."""
    circles = [_circle(number, [joined[each] for each in circle]) for number, circle in enumerate(drawn, 1)]
    for host, homes in hosts.items():
        number = len(circles) + 1 if session.is_joint else HOST_CIRCLE
        circles.append(replace(_circle(number, [joined[host]]), homes=homes))
    for circle in circles:
        ctx.state.put(keys.circle(session.session_id, circle.number), circle)
    return {party_id: circle for circle in circles for party_id in circle.public_keys}


def _store_seats(
    ctx: Context,
    session_id: str,
    joined: Mapping[str, CircleSeat],
    seating: Mapping[str, Circle],
    places: Mapping[str, Hashable],
) -> None:
    """Record for each party that has joined either its circle, or why it has none."""
    alike = Counter(places.values())
    for party_id, seat in joined.items():
        if party_id in seating:
            seated = replace(seat, circle=seating[party_id].number, groups=seating[party_id].groups)
        elif party_id in places and (
            alike[places[party_id]] >= MIN_AGENTS or conduct.load(ctx, party_id).circle
        ):
            seated = replace(seat, fate=Fate.WAITING)
        else:
            seated = replace(seat, fate=Fate.TOO_FEW)
        ctx.state.put(keys.circle_seat(session_id, party_id), seated)


def _seated_groups(
    groups: Sequence[Limited], hosts: Collection[str], invited: Collection[str], agents: Mapping[str, Circle]
) -> list[Limited]:
    """Reduce the grid's groups to the hosted homes that take part and to the agents that have a circle."""
    hosting = set(map(organisation_of, hosts))
    listed = {home for group in groups for home in group.homes}
    own = {home for home in listed if organisation_of(home) in hosting and home not in invited}
    hidden = congestion.hidden(own, groups)
    reduced = []
    for place, group in enumerate(groups):
        seated = [party_id for party_id, circle in agents.items() if place in circle.groups]
        reduced.append(_with_only(group, {*hidden, *seated}))
    return reduced


def _hosted_by(ctx: Context, session: Session, masking: Masking) -> dict[str, int]:
    """Return how many homes each coordinator answers for."""
    if not session.is_joint:
        return {session.coordinator: masking.hosted}
    entrants = ctx.state.get(keys.joint(session.session_id), JointSession).entrants
    return {each.coordinator: each.hosted for each in entrants}


def _draw(ctx: Context, organisation: str, places: Mapping[str, Hashable]) -> list[list[str]]:
    """Assign one utility's agents to circles; a circle never has agents of two utilities."""
    own = {each: place for each, place in places.items() if organisation_of(each) == organisation}
    # Circles are reused on later days, so a new one also respects groups that have no limit today.
    listed = [set(group.homes) for _, group in ctx.state.range(Group, "group", organisation)]
    feeders = {party_id: tuple(party_id in homes for homes in listed) for party_id in own}
    conduct.forget_old(ctx, organisation)
    return conduct.seat_in_circles(ctx, [feeders, own])


def close(ctx: Context, session_id: str) -> Progress:
    """Close a round: drop circles with incomplete or implausible sums, and update prices from the rest."""
    # READ
    session, progress, masking = masked.load(ctx, session_id)
    empty = ctx.state.get(keys.tally(session_id), Tally)
    circles = [each for _, each in ctx.state.range(Circle, "circle", session_id) if not each.is_out]
    tallies = {each.number: tally_of(ctx, session_id, each.number, empty) for each in circles}
    circling = ctx.state.get(keys.circling(session_id), Circling)
    round_s = session.terms.round_s
    # CHECK
    late = {each.number for each in circles if len(tallies[each.number].answered) < len(each.public_keys)}
    failed = late | _misbehaving(session, masking, circles, tallies)
    left = [each for each in circles if each.number not in failed]
    is_host_late = not late.isdisjoint(_host_circles(ctx, session))
    # While answers keep coming in, the ledger may be what is slow.
    is_busy = 2 * circling.answered_s > 2 * progress.deadline_s - round_s
    # The ledger makes a block for each due timer. A late timer therefore shows that the ledger has stalled
    # and could not accept answers for a while.
    has_stalled = ctx.block_time_s > progress.deadline_s + 1 + round_s // FREE_PARTS
    may_wait = circling.extensions < MAX_EXTENSIONS and (
        has_stalled or is_host_late or 2 * len(late) >= len(circles)
    )
    # WRITE
    _wake(ctx, session_id)
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    if late and (is_busy or may_wait) and ctx.block_time_s < masking.ends_s + MAX_EXTENSIONS * round_s:
        return _extend_deadline(ctx, session, progress, circling, is_counted=not is_busy)
    if failed:
        is_outage = is_busy or has_stalled or is_host_late or 2 * progress.present <= progress.awaited
        dropped = [each for each in circles if each.number in failed]
        seats = _drop_circles(ctx, session, dropped, tallies, is_outage=is_outage)
        homes = sum(each.homes for each in left)
        if HOST_CIRCLE in failed or homes < MIN_HOMES:
            return sessions.void_session(ctx, session, progress, reason=_void_reason(seats))
        progress = replace(progress, awaited=sum(len(each.public_keys) for each in left), participants=homes)
        masking = _go_on_without(ctx, session, masking, {seat.party_id for seat in seats}, left)
    if masking.keeps_peak and progress.iteration == 1:
        _store_stand_alone_sums(ctx, session, left, tallies)
    tally = replace(empty, total=_sum([tallies[each.number].total for each in left]))
    ctx.state.put(keys.tally(session_id), tally)
    return masked.update(ctx, session, progress, masking, tally)


def _misbehaving(
    session: Session, masking: Masking, circles: Sequence[Circle], tallies: Mapping[int, Tally]
) -> set[int]:
    """Return the numbers of the circles that have a slow agent, or a complete sum that is impossible."""
    numbers = set()
    for circle in circles:
        tally = tallies[circle.number]
        is_complete = len(tally.answered) >= len(circle.public_keys)
        if _slow(circle, session.terms.round_s) or (
            is_complete and not _is_possible(tally.total.values, circle, masking, session.terms.slots)
        ):
            numbers.add(circle.number)
    return numbers


def _extend_deadline(
    ctx: Context, session: Session, progress: Progress, circling: Circling, *, is_counted: bool
) -> Progress:
    """Give the open round more time. An extension that `is_counted` uses up one of `MAX_EXTENSIONS`."""
    circling = replace(circling, extensions=circling.extensions + int(is_counted))
    progress = replace(progress, deadline_s=ctx.block_time_s + session.terms.round_s)
    ctx.state.put(keys.circling(session.session_id), circling)
    ctx.state.put(keys.progress(session.session_id), progress)
    return progress


def _drop_circles(
    ctx: Context,
    session: Session,
    circles: Sequence[Circle],
    tallies: Mapping[int, Tally],
    *,
    is_outage: bool,
) -> list[CircleSeat]:
    """Remove circles from the session, announce that, and return their seats."""
    seats = []
    for circle in circles:
        seats += _fall_out(ctx, session, circle, tallies[circle.number], is_outage)
    ctx.emit("fell_out", FellOut(session_id=session.session_id, seats=seats))
    return seats


def _void_reason(dropped: Sequence[CircleSeat]) -> str:
    return "participants-missing" if any(seat.fate is Fate.SILENT for seat in dropped) else "impossible-sums"


def _store_stand_alone_sums(
    ctx: Context, session: Session, circles: Sequence[Circle], tallies: Mapping[int, Tally]
) -> None:
    """Save what each circle would draw alone, so that the peak can be computed again if one falls out."""
    slots = session.terms.slots
    for circle in circles:
        alone = Int64Array(tallies[circle.number].total.values[2 * slots : 3 * slots])
        ctx.state.put(keys.circle(session.session_id, circle.number), replace(circle, alone_nano_kwh=alone))


def note_delay(ctx: Context, session_id: str, seat: CircleSeat, progress: Progress, *, idle_s: int) -> None:
    """Add the time since the last answer to an agent's delay, if all hosts and most others are done."""
    if not idle_s or not seat.circle or 2 * progress.present <= progress.awaited:
        return
    session = ctx.state.get(keys.session(session_id), Session)
    round_s = session.terms.round_s
    delay_s = min(idle_s, round_s) - round_s // FREE_PARTS  # one stall must not exclude an agent
    if delay_s <= 0:
        return
    empty = ctx.state.get(keys.tally(session_id), Tally)
    key = keys.circle(session_id, seat.circle)
    hosts = _host_circles(ctx, session)
    if seat.circle not in hosts and all(tally_of(ctx, session_id, each, empty).answered for each in hosts):
        circle = ctx.state.get(key, Circle)
        delays_s = circle.delays_s | {seat.party_id: circle.delays_s.get(seat.party_id, 0) + delay_s}
        ctx.state.put(key, replace(circle, delays_s=delays_s))


def _host_circles(ctx: Context, session: Session) -> list[int]:
    """Return the numbers of the circles in which a coordinator still answers for hosted homes."""
    seats = [
        ctx.state.find(keys.circle_seat(session.session_id, each), CircleSeat)
        for each in sessions.coordinators(ctx, session)
    ]
    return [each.circle for each in seats if each and each.circle is not None and each.fate is Fate.COUNTED]


def _slow(circle: Circle, round_s: int) -> list[str]:
    """Return the agents that have exceeded their allowed delay.

    Without this limit, one slow agent could leave the session time for only a few iterations.
    """
    return [each for each, delay_s in circle.delays_s.items() if delay_s > MAX_DELAY_ROUNDS * round_s]


def tally_of(ctx: Context, session_id: str, number: int, empty: Tally) -> Tally:
    """Return a circle's sum in the open round, or `empty` if none of its agents has answered yet."""
    found = ctx.state.find(keys.circle_tally(session_id, number), Tally)
    return found if found is not None and found.round == empty.round else empty


def _circle(number: int, seats: Sequence[CircleSeat]) -> Circle:
    return Circle(
        number=number,
        public_keys={seat.party_id: seat.public_key for seat in seats},
        homes=len(seats),
        limit_wh=sum(seat.limit_wh + 1 for seat in seats),  # limits are rounded down, and decisions are not
        groups=[at for at in seats[0].groups if all(at in seat.groups for seat in seats)],
    )


def _is_possible(total: Sequence[int], circle: Circle, masking: Masking, slots: int) -> bool:
    """Tell whether a circle's sums fit its homes' grid connections, and are zero for groups it is not in."""
    foreign = [1 + at for at in range(len(masking.groups)) if at not in circle.groups]
    return (
        masked.is_possible(total, limit_wh=circle.limit_wh, homes=circle.homes, slots=slots)
        and max(map(abs, total[:-EXTRA_NUMBERS])) <= circle.limit_wh * NANO_KWH_PER_WH
        and total[-EXTRA_NUMBERS] <= circle.homes * MAX_MOVED
        and not any(any(total[row * slots : (row + 1) * slots]) for row in foreign)
    )


def _fall_out(
    ctx: Context, session: Session, circle: Circle, tally: Tally, is_outage: bool
) -> list[CircleSeat]:
    """Remove a circle from the session, and return its seats. Silence during an outage is not a fault."""
    session_id = session.session_id
    parties = sorted(circle.public_keys)
    slow = _slow(circle, session.terms.round_s)
    silent = [each for each in parties if each not in tally.answered or each in slow]
    if not silent:
        blamed = parties
    elif is_outage:
        blamed = slow
    else:
        blamed = silent
    hosts = sessions.coordinators(ctx, session)
    until_s = {each: conduct.note_fault(ctx, each) for each in blamed if each not in hosts}
    others = Fate.BESIDE_SILENT if silent else Fate.IMPOSSIBLE_SUM
    seats = []
    for party_id in parties:
        key = keys.circle_seat(session_id, party_id)
        seat = replace(
            ctx.state.get(key, CircleSeat),
            fate=Fate.SILENT if party_id in silent else others,
            round=tally.round,
            kept_out_until_s=until_s.get(party_id, 0),
        )
        ctx.state.put(key, seat)
        seats.append(seat)
    ctx.state.put(keys.circle(session_id, circle.number), replace(circle, is_out=True))
    return seats


def _go_on_without(
    ctx: Context, session: Session, masking: Masking, gone: Collection[str], left: Sequence[Circle]
) -> Masking:
    """Remove dropped homes from the session and its groups, so the rest keep only their share of limits."""
    session_id = session.session_id
    agents = [each for each in ctx.state.get(keys.roster(session_id), Roster).homes if each not in gone]
    groups = hosted.load(ctx, session_id, masking.groups)
    failed = {organisation_of(each) for each in sessions.coordinators(ctx, session) if each in gone}
    listed = {home for group in groups for home in group.homes if home not in gone}
    staying = {home for home in listed if organisation_of(home) not in failed}.union(agents)
    groups = [_with_only(group, staying) for group in groups]
    masking = replace(masking, groups=hosted.store(ctx, session_id, groups, ()))
    ctx.state.put(keys.roster(session_id), Roster(homes=agents))
    ctx.state.put(keys.masking(session_id), masking)
    known = ctx.state.find(keys.congestion(session_id), Congestion)
    if known is not None and known.peak_wh is not None:
        alone = _sum([each.alone_nano_kwh for each in left]).values
        peak_wh = congestion.peak_wh(alone, homes=masking.groups[0].hosted)
        ctx.state.put(keys.congestion(session_id), replace(known, peak_wh=peak_wh))
    return masking


def _with_only(group: Limited, homes: Collection[str]) -> Limited:
    return replace(group, homes=[home for home in group.homes if home in homes])


def _sum(rows: Sequence[Int64Array]) -> Int64Array:
    return Int64Array(map(sum, zip(*(row.values for row in rows), strict=True)))


def _wake(ctx: Context, session_id: str) -> None:
    """Emit the small event that participants follow; the other events grow with the session's size."""
    ctx.emit("circles_stepped", SessionId(session_id=session_id))


MOST_DELAY_ROUNDS = MAX_DELAY_ROUNDS  # installed plug-ins may import this name
MOST_EXTENSIONS = MAX_EXTENSIONS  # installed plug-ins may import this name
