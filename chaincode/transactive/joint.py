"""Joint sessions (rules 4): one session in circles for the homes of all utilities of a charter.

Each utility enters with its own homes. The first entry creates the session with the charter's terms, so the
session has no coordinator. From then on it is a session in circles with several hosts; see `circle_rounds`.
"""

from msgspec.structs import replace

from chaincode.api import Context, Int64Array, InvalidArgument
from chaincode.governance.rules import market_rules, require_within_horizon
from chaincode.metering import charters, periods
from chaincode.metering import keys as metering_keys
from chaincode.metering.connection import HOUR_S
from chaincode.metering.joint_records import Community
from chaincode.metering.records import Period
from chaincode.transactive import (
    circle_rounds,
    circles,
    congestion,
    dropping,
    hosted,
    joint_terms,
    keys,
    masked,
    sessions,
)
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS, CircleSeat, Circling, Fate
from chaincode.transactive.errors import AlreadyJoined, CannotEnter, PriceCapTooHigh
from chaincode.transactive.grid_limits import limits_over
from chaincode.transactive.grid_records import Congestion
from chaincode.transactive.joint_records import JOINT_PAGES, EnterJoint, Entrant, JointSession, new_joint_id
from chaincode.transactive.masked_records import MAX_MASKED_HOMES, MIN_AGENTS, Invitation, Masking
from chaincode.transactive.messages import Opened, Receipt, SessionId
from chaincode.transactive.records import Phase, Prices, Progress, Roster, Session
from chaincode.transactive.rounding import PICO_PER_KWH_IN_NANO_PER_WH, clamp
from chaincode.transactive.terms import MAX_SLOTS, SLOTS_S, Terms, check_terms


def enter_joint(ctx: Context, request: EnterJoint) -> Receipt:
    """Enter the community's session with the caller's homes, and bind the utility's period to it.

    The first round starts once all members have entered and all their participants have joined with
    `join_circle`, or else at the deadline.

    Raises
    ------
    CannotEnter : the utility has no charter, other slots, or grid limits, or is too early or too late
    NotFound, SessionBound : the utility has no such period, or the period has a session
    AlreadyJoined : the utility has entered before
    InvalidArgument, WrongShape : the homes or the start prices do not fit, or the homes are too many
    GateClosed, TooFarAhead, PriceCapTooHigh : as `open_session`
    """
    # READ
    organisation = ctx.caller.organisation
    start_s = request.slot_start_s
    market = market_rules(ctx)
    period = ctx.within("metering").state.get(metering_keys.period(organisation, start_s), Period)
    slots = range(start_s, start_s + period.slots * period.slot_s, period.slot_s)
    community = charters.in_force(ctx, organisation, start_s)
    invited = hosted.take_invited(ctx, JOINT_PAGES, request.homes, pages=request.pages, fewest=1)
    # CHECK
    if community is None:
        raise CannotEnter(reason=f"{organisation} is in no joint community on that day")
    if period.slot_s != community.charter.slot_s or period.slot_s not in SLOTS_S or period.slots > MAX_SLOTS:
        raise CannotEnter(
            reason="the period's slots are not the charter's, or too short or many for a session"
        )
    _check_homes(ctx, request, invited, slots, members=len(community.members))
    sessions.require_before_delivery(ctx, start_s, gate_closure_s=market.gate_closure_s)
    require_within_horizon(ctx, start_s)
    if request.price_cap_nano_per_wh > market.highest_price_cap_nano_per_wh:
        raise PriceCapTooHigh(highest_nano_per_wh=market.highest_price_cap_nano_per_wh)
    offered = replace(
        joint_terms.first_terms(community.charter.planning, slots, pace=_pace(ctx)),
        start_price_pico_per_kwh=request.start_price_pico_per_kwh,
        price_cap_nano_per_wh=request.price_cap_nano_per_wh,
    )
    check_terms(offered, homes=len(request.agents) + 1)
    joint = _session_to_enter(ctx, community, offered)
    # WRITE
    periods.bind_session(ctx, joint.session_id, slots)
    progress = _admit(ctx, joint, offered, invited, request.agents)
    if progress.present == progress.awaited:
        progress = circle_rounds.start(ctx, joint.session_id)
    return Receipt(session_id=joint.session_id, progress=progress)


def read_joint(ctx: Context, request: SessionId) -> JointSession:
    """Show which utilities have entered a joint session, and with how many homes.

    Raises
    ------
    NotFound, SessionDropped : no such joint session, or it is old
    """
    dropping.require_kept(ctx, request.session_id)
    return ctx.state.get(keys.joint(request.session_id), JointSession)


def _pace(ctx: Context) -> int:
    return 1 if ctx.block.clock is None else ctx.block.clock.speed


def _check_homes(
    ctx: Context, request: EnterJoint, invited: Invitation, slots: range, *, members: int
) -> None:
    """Raise unless the homes can plan jointly. Each member has an equal share of a session's size limits."""
    most_homes, most_agents = MAX_MASKED_HOMES // members, MAX_CIRCLE_AGENTS // members
    if request.agents != sorted(set(request.agents) & set(invited.homes)):
        raise InvalidArgument(reason="agents must be among homes, sorted, without duplicates")
    if len(invited.homes) > most_homes or len(request.agents) > most_agents:
        raise InvalidArgument(reason=f"a member enters at most {most_homes} homes, {most_agents} with agents")
    if congestion.among(limits_over(ctx, ctx.caller.organisation, slots), invited.homes):
        raise CannotEnter(reason="the grid operator has set limits for that day")


def _session_to_enter(ctx: Context, community: Community, terms: Terms) -> JointSession:
    """Return the community's session for these slots if it is open for entries; the first call creates it."""
    planning = community.charter.planning
    pace = _pace(ctx)
    window = joint_terms.entry_window(planning, terms.slot_start_s, pace=pace)
    day_key = keys.joint_day(community.charter_id, terms.slot_start_s, terms.slots)
    known = ctx.state.find(day_key, SessionId)
    if known is None:
        if ctx.block_time_s < window.earliest_s:
            raise CannotEnter(reason="the joint session has not opened yet")
        # The ID cannot be foreseen, so nobody can block the session by taking its ID first.
        joint = JointSession(
            session_id=new_joint_id(f"{ctx.block_hash}/{ctx.tx_id}"),
            charter_id=community.charter_id,
            members=sorted(community.members),
            entrants=[],
            closes_s=window.closes_s,
            within_s=joint_terms.stretched_within_s(planning, pace=pace),
        )
    else:
        joint = ctx.state.get(keys.joint(known.session_id), JointSession)
    if any(each.organisation == ctx.caller.organisation for each in joint.entrants):
        raise AlreadyJoined(session_id=joint.session_id)
    if ctx.block_time_s > joint.closes_s:
        raise CannotEnter(reason="the time to enter the joint session is over")
    if known is None:
        ctx.state.put(day_key, SessionId(session_id=joint.session_id))
        _create(ctx, joint, terms, keeps_peak=not planning.may_raise_peak)
    return joint


def _create(ctx: Context, joint: JointSession, terms: Terms, *, keeps_peak: bool) -> None:
    """Store a session without homes. Each member counts as one awaited participant until it has entered."""
    session_id = joint.session_id
    nothing = Int64Array.zeros(terms.slots)
    session = Session(session_id=session_id, coordinator="", terms=terms, numbers=0)
    masking = Masking(
        hosted=0,
        agents=[],
        public_keys={},
        too_few_agents=False,
        limit_wh=0,
        ends_s=0,
        groups=[congestion.everybody([], terms.slots)] if keeps_peak else [],
        keeps_peak=keeps_peak,
    )
    ctx.state.put(keys.session(session_id), session)
    ctx.state.put(keys.masking(session_id), masking)
    ctx.state.put(keys.circling(session_id), Circling())
    ctx.state.put(keys.roster(session_id), Roster(homes=[]))
    ctx.state.put(keys.prices(session_id), Prices(mu_pico_per_kwh=nothing, pooled_nano_kwh=nothing))
    if keeps_peak:
        ctx.state.put(keys.congestion(session_id), Congestion(price_pico_per_kwh=nothing, flow_wh=nothing))
    joining = Progress(phase=Phase.JOINING, awaited=len(joint.members))
    progress = masked.open_round(ctx, session, joining, masking, 0)
    ctx.state.put(keys.progress(session_id), replace(progress, deadline_s=joint.closes_s + terms.join_s))


def _admit(
    ctx: Context, joint: JointSession, offered: Terms, invited: Invitation, agents: list[str]
) -> Progress:
    """Add the caller's utility to a session, and emit the event `opened` for it."""
    session_id = joint.session_id
    count = len(invited.homes) - len(agents)
    session, progress, masking = masked.load(ctx, session_id)
    entrant = Entrant(
        organisation=ctx.caller.organisation,
        coordinator=ctx.caller.party_id,
        hosted=count if count >= MIN_AGENTS else 0,  # all members see their sum, which has no mask
        agents=len(agents),
    )
    limit_wh = invited.limit_wh * offered.slot_s // HOUR_S
    seats = _seats(ctx, entrant, agents, offered, limit_wh=limit_wh, keeps_peak=masking.keeps_peak)
    for seat in seats if count else seats[:-1]:
        ctx.state.put(keys.circle_seat(session_id, seat.party_id), seat)
    groups = [
        congestion.everybody(sorted([*group.homes, *invited.homes]), offered.slots)
        for group in hosted.load(ctx, session_id, masking.groups)
    ]
    masking = replace(
        masking,
        hosted=masking.hosted + entrant.hosted,
        limit_wh=masking.limit_wh + limit_wh,
        groups=hosted.store(ctx, session_id, groups, ()),
    )
    terms = _with_offer(session.terms, offered, earlier=len(joint.entrants))
    session = replace(session, terms=terms, numbers=session.numbers + terms.numbers(len(agents) + 1))
    joint = replace(joint, entrants=sorted([*joint.entrants, entrant], key=lambda each: each.organisation))
    awaited = progress.awaited - 1 + sum(seat.fate is Fate.ABSENT for seat in seats)
    progress = replace(progress, awaited=awaited)
    if len(joint.entrants) == len(joint.members):
        progress = replace(progress, deadline_s=ctx.block_time_s + terms.join_s)
    prices = ctx.state.get(keys.prices(session_id), Prices)
    roster = ctx.state.get(keys.roster(session_id), Roster)
    ctx.state.put(keys.prices(session_id), replace(prices, mu_pico_per_kwh=terms.start_price_pico_per_kwh))
    ctx.state.put(keys.roster(session_id), Roster(homes=sorted([*roster.homes, *agents])))
    ctx.state.put(keys.session(session_id), session)
    ctx.state.put(keys.masking(session_id), masking)
    ctx.state.put(keys.joint(session_id), joint)
    ctx.state.put(keys.progress(session_id), progress)
    if len(joint.entrants) in (1, len(joint.members)):
        masked.await_deadline(ctx, session_id, progress, circle_rounds.TIMER)
    opened: Opened = sessions.announcement(session, agents, progress)
    opened = replace(opened, hosted=entrant.hosted, organisation=entrant.organisation)
    ctx.emit("opened", opened)
    return progress


def _seats(
    ctx: Context, entrant: Entrant, agents: list[str], terms: Terms, *, limit_wh: int, keeps_peak: bool
) -> list[CircleSeat]:
    """Return the seats of a utility's agents, and last that of its coordinator."""
    groups = [0] if keeps_peak else []
    seats = [circles.agent_seat(ctx, each, groups, slot_s=terms.slot_s) for each in agents]
    if len(agents) < MIN_AGENTS:
        seats = [replace(each, fate=Fate.TOO_FEW) for each in seats]
    fate = Fate.ABSENT if entrant.hosted else Fate.TOO_FEW
    return [*seats, CircleSeat(party_id=entrant.coordinator, fate=fate, limit_wh=limit_wh, groups=groups)]


def _with_offer(terms: Terms, offered: Terms, *, earlier: int) -> Terms:
    """Return the terms with the highest price cap and the mean start prices of all entrants so far."""
    cap = offered.price_cap_nano_per_wh * PICO_PER_KWH_IN_NANO_PER_WH
    pairs = zip(terms.start_prices(), offered.start_prices(), strict=True)
    return replace(
        terms,
        start_price_pico_per_kwh=Int64Array(
            (earlier * mean + clamp(own, -cap, cap)) // (earlier + 1) for mean, own in pairs
        ),
        price_cap_nano_per_wh=max(terms.price_cap_nano_per_wh, offered.price_cap_nano_per_wh),
    )
