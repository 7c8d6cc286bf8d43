"""Masked sessions in circles (rules 3): the functions that participants call.

Masks cancel within each circle, so the ledger sees each circle's sum, and can go on without it. A circle
never changes within a session. No call of an agent reads or writes more than its own circle.
`circle_rounds` starts the session and closes its rounds; the iteration is that of `masked`.
"""

from msgspec.structs import asdict, replace

from chaincode.api import Context, Page
from chaincode.metering.connection import HOUR_S
from chaincode.registry.homes import load_home
from chaincode.transactive import circle_rounds, conduct, dropping, hosted, keys, masked, sessions
from chaincode.transactive.circle_records import Circle, CircleSeat, CircleView, Circling, Fate, OpenCircles
from chaincode.transactive.errors import AlreadyJoined, KeptOut, NotAParticipant
from chaincode.transactive.joint_records import JointSession
from chaincode.transactive.masked_records import JoinMasked, MaskedView, Masking, SubmitMasked, Tally
from chaincode.transactive.messages import PageOfRecords, Receipt, SessionId
from chaincode.transactive.records import Phase, Progress, Session


def open_circles(ctx: Context, request: OpenCircles) -> Receipt:
    """Open a masked session in circles. Agents that are excluded for repeated faults are not awaited.

    Raises
    ------
    InvalidArgument, WrongShape, NotFound, SessionBound : as `open_masked`
    """
    session, masking, groups = masked.create(ctx, request)
    session_id = session.session_id
    members = [set(group.homes) for group in groups]
    seats = []
    for party_id in request.agents:
        inside = [at for at, homes in enumerate(members) if party_id in homes]
        seats.append(agent_seat(ctx, party_id, inside, slot_s=session.terms.slot_s))
    if masking.hosted:
        host = session.coordinator
        every = list(range(len(groups)))
        seats.append(CircleSeat(party_id=host, fate=Fate.ABSENT, limit_wh=masking.limit_wh, groups=every))
    for seat in seats:
        ctx.state.put(keys.circle_seat(session_id, seat.party_id), seat)
    ctx.state.put(keys.circling(session_id), Circling())
    masking = replace(masking, agents=[], groups=hosted.store(ctx, session_id, groups, ()))
    awaited = sum(seat.fate is Fate.ABSENT for seat in seats)
    progress = masked.open_joining(ctx, request, session, masking, awaited=awaited)
    masked.await_deadline(ctx, session_id, progress, circle_rounds.TIMER)
    return Receipt(session_id=session_id, progress=progress)


def agent_seat(ctx: Context, party_id: str, groups: list[int], *, slot_s: int) -> CircleSeat:
    """Return the seat of a newly invited agent, which is awaited unless it is a repeated offender."""
    until_s = conduct.load(ctx, party_id).kept_out_until_s
    limit_wh = load_home(ctx, party_id).limit_wh * slot_s // HOUR_S
    seat = CircleSeat(party_id=party_id, fate=Fate.ABSENT, limit_wh=limit_wh, groups=groups)
    return replace(seat, fate=Fate.KEPT_OUT, kept_out_until_s=until_s) if ctx.block_time_s < until_s else seat


def join_circle(ctx: Context, request: JoinMasked) -> Receipt:
    """Join a session in circles with a public key, which is final. The last to join starts round 1.

    Raises
    ------
    NotFound : no such session
    NotAParticipant : neither an invited agent nor the coordinator of hosted homes, or no session in circles
    KeptOut : the agent is a repeated offender
    WrongPhase : joining is over
    AlreadyJoined : joined before
    InvalidArgument : the key is of low order
    """
    # READ
    session_id = request.session_id
    progress = ctx.state.get(keys.progress(session_id), Progress)
    seat = _own_seat(ctx, session_id)
    # CHECK
    if seat.fate is Fate.KEPT_OUT:
        raise KeptOut(until_s=seat.kept_out_until_s)
    sessions.require_phase(progress, Phase.JOINING)
    if seat.fate is Fate.TOO_FEW:  # only a joint session knows this before its first round
        raise NotAParticipant(party_id=seat.party_id, session_id=session_id)
    if seat.public_key:
        raise AlreadyJoined(session_id=session_id)
    masked.require_usable(request.public_key)
    # WRITE
    joined = replace(seat, fate=Fate.COUNTED, public_key=request.public_key)
    progress = replace(progress, present=progress.present + 1)
    ctx.state.put(keys.circle_seat(session_id, seat.party_id), joined)
    ctx.state.put(keys.progress(session_id), progress)
    if progress.present == progress.awaited:
        progress = circle_rounds.start(ctx, session_id)
    return Receipt(session_id=session_id, progress=progress)


def submit_circle(ctx: Context, request: SubmitMasked) -> Receipt:
    """Add the caller's masked numbers to its circle's sum; the last answer of all closes the round.

    Raises
    ------
    NotFound : no such session
    NotAParticipant : the caller does not take part, or its circle has fallen out
    WrongPhase, ClosedRound : the session does not iterate, or is at another round
    AlreadySubmitted : the round has the caller's answer
    WrongShape : not R T + 3 numbers
    """
    # READ
    session_id = request.session_id
    progress = ctx.state.get(keys.progress(session_id), Progress)
    seat = _own_seat(ctx, session_id)
    # CHECK
    sessions.require_phase(progress, Phase.ITERATING)
    if seat.fate is not Fate.COUNTED or seat.circle is None:
        raise NotAParticipant(party_id=seat.party_id, session_id=session_id)
    circling = ctx.state.get(keys.circling(session_id), Circling)
    empty = ctx.state.get(keys.tally(session_id), Tally)
    tally = masked.with_answer(
        circle_rounds.tally_of(ctx, session_id, seat.circle, empty), seat.party_id, request
    )
    # WRITE
    circle_rounds.note_delay(ctx, session_id, seat, progress, idle_s=ctx.block_time_s - circling.answered_s)
    progress = replace(progress, present=progress.present + 1)
    if circling.answered_s != ctx.block_time_s:
        ctx.state.put(keys.circling(session_id), replace(circling, answered_s=ctx.block_time_s))
    ctx.state.put(keys.circle_tally(session_id, seat.circle), tally)
    ctx.state.put(keys.progress(session_id), progress)
    if progress.present == progress.awaited:
        progress = circle_rounds.close(ctx, session_id)
    return Receipt(session_id=session_id, progress=progress)


def read_circle(ctx: Context, request: SessionId) -> CircleView:
    """Show the caller its own circle, the open round and its prices; nothing if the session has no circles.

    A joint session is shown with the coordinator and the hosted homes of the caller's utility.

    Raises
    ------
    NotFound, SessionDropped : no such masked session, or it is old
    """
    session_id, party_id = request.session_id, ctx.caller.party_id
    dropping.require_kept(ctx, session_id)
    session, progress, masking = masked.load(ctx, session_id)
    if not ctx.state.exists(keys.circling(session_id)):
        return CircleView()
    present = masked.present_round(ctx, session_id)
    seat = ctx.state.find(keys.circle_seat(session_id, party_id), CircleSeat)
    if session.is_joint:
        session, masking = _as_own_session(ctx, session, masking, seat)
    public_keys, inside = {}, []
    if seat is not None and seat.circle is not None:
        public_keys = ctx.state.get(keys.circle(session_id, seat.circle), Circle).public_keys
        inside = [] if party_id == session.coordinator else sorted(public_keys)
        tally = ctx.state.find(keys.circle_tally(session_id, seat.circle), Tally)
        has_answered = tally is not None and tally.round == present.round and party_id in tally.answered
        present = replace(present, answered=[party_id] if has_answered or seat.round else [])
    elif seat is not None and progress.phase is Phase.JOINING:
        public_keys = {party_id: seat.public_key} if seat.public_key else {}
        inside = [party_id]
    is_agent = seat is not None and seat.fate is not Fate.KEPT_OUT and party_id != session.coordinator
    masking = replace(
        masking,
        agents=[party_id] if is_agent else [],
        public_keys=public_keys,
        too_few_alike=[party_id] if seat is not None and seat.fate is Fate.TOO_FEW else [],
        groups=[
            replace(group, homes=inside if seat is not None and at in seat.groups else [], hosted=0)
            for at, group in enumerate(masking.groups)
        ],
    )
    return CircleView(view=MaskedView(session=session, masking=masking, **asdict(present)), seat=seat)


def list_circle_seats(ctx: Context, request: PageOfRecords) -> Page[CircleSeat]:
    """Show the status of each participant of a session in circles, page by page."""
    dropping.require_kept(ctx, request.session_id)
    return ctx.state.page(
        CircleSeat, "circle_seat", request.session_id, limit=request.limit, bookmark=request.bookmark
    )


def _as_own_session(
    ctx: Context, session: Session, masking: Masking, seat: CircleSeat | None
) -> tuple[Session, Masking]:
    """Return a joint session in the form of the caller's utility's own, which agents of all releases know."""
    entrants = ctx.state.get(keys.joint(session.session_id), JointSession).entrants
    own = next((each for each in entrants if each.organisation == ctx.caller.organisation), None)
    if own is None:
        return session, masking
    too_few = seat is not None and seat.fate is Fate.TOO_FEW and seat.party_id != own.coordinator
    masking = replace(masking, hosted=own.hosted, too_few_agents=too_few)
    return replace(session, coordinator=own.coordinator), masking


def _own_seat(ctx: Context, session_id: str) -> CircleSeat:
    seat = ctx.state.find(keys.circle_seat(session_id, ctx.caller.party_id), CircleSeat)
    if seat is None:
        raise NotAParticipant(party_id=ctx.caller.party_id, session_id=session_id)
    return seat
