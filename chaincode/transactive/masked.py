"""Masked sessions: participants send their numbers under pairwise masks, and the contract iterates on sums.

With S the sum of N homes' decisions, and anchors that sum to zero, exchange ADMM (see `admm`) needs no more:

    R = floor(fifths S / 5),  mu' = mu + round_half_up(rho R / (N 10^6))
    sum_i ||p_hat_i' - p_hat_i||^2 = (fifths / 5)^2 (sum_i ||x_i - p_hat_i||^2 - ||S||^2 / N)

The participants never change after joining. A sum without one of them, less an earlier sum with it, would be
close to its decision; so a round that lacks an answer is discarded and asked again of the same participants.

The grid operator's limits add rows to each answer, and a congestion price; see `congestion`.
"""

from collections.abc import Sequence

from msgspec.structs import asdict, replace

from chaincode.api import Context, Int64Array, InvalidArgument
from chaincode.api.records import INT64_MIN
from chaincode.api.versions import MASKING_KEYS_CHECKED, PLANS_ALONE_ANNOUNCED, STALLED_PRICES_STEP_FURTHER
from chaincode.metering.connection import HOUR_S
from chaincode.transactive import congestion, dropping, hosted, keys, rounds, sessions, stalls
from chaincode.transactive.admm import Residuals, next_exchange_prices
from chaincode.transactive.errors import (
    AlreadyJoined,
    AlreadySubmitted,
    ClosedRound,
    NotAParticipant,
    WrongShape,
)
from chaincode.transactive.grid_limits import limits_over
from chaincode.transactive.grid_records import Congestion, Limited, PlannedAlone
from chaincode.transactive.masked_records import (
    EXTRA_NUMBERS,
    MAX_DISCARDED,
    MAX_FLOW,
    MIN_AGENTS,
    NANO_KWH_PER_MWH,
    JoinMasked,
    MaskedRound,
    MaskedView,
    Masking,
    OpenMasked,
    RoundDiscarded,
    SubmitMasked,
    Tally,
    is_of_low_order,
)
from chaincode.transactive.messages import (
    DualsUpdated,
    Opened,
    OpenSession,
    Receipt,
    SessionId,
    Started,
    StepDeadline,
)
from chaincode.transactive.records import Phase, Prices, Progress, Roster, Session
from chaincode.transactive.rounding import NANO_KWH_PER_WH, PICO_PER_KWH_IN_NANO_PER_WH, clamp, round_half_up
from chaincode.transactive.settlement import hand_over_price
from chaincode.transactive.terms import MIN_HOMES, Form, Terms


def open_masked(ctx: Context, request: OpenMasked) -> Receipt:
    """Open a metered session with masked decisions, in which the caller submits for the hosted homes.

    Raises
    ------
    InvalidArgument : the terms are not metered and in exchange form, the agents are not of the homes, or a
        page of homes is missing
    WrongShape : first congestion prices are not T
    NotFound, SessionBound : as `open_session`, whose other refusals hold too
    """
    session, masking, groups = create(ctx, request)
    masking = replace(masking, groups=hosted.store(ctx, session.session_id, groups, masking.agents))
    progress = open_joining(ctx, request, session, masking, awaited=len(_invited(session, masking)))
    await_deadline(ctx, session.session_id, progress)
    if masking.too_few_agents and masking.hosted < MIN_HOMES:
        progress = sessions.void_session(ctx, session, progress, reason="too-few-homes")
    return Receipt(session_id=session.session_id, progress=progress)


def create(ctx: Context, request: OpenMasked) -> tuple[Session, Masking, list[Limited]]:
    """Validate and store a new session. Return it, its `Masking`, and the groups to add to that later."""
    # CHECK
    terms, agents = request.terms, request.agents
    invited = hosted.take_invited(ctx, request.session_id, request.homes, pages=request.pages)
    homes = invited.homes
    count = len(invited.homes) - len(agents)
    if not terms.metered or terms.form is not Form.EXCHANGE:
        raise InvalidArgument(reason="a masked session is metered, and in exchange form")
    if agents != sorted(set(agents) & set(homes)):
        raise InvalidArgument(reason="agents must be among homes, sorted, without duplicates")
    for prices in request.start_congestion_pico_per_kwh.values():
        if len(prices) != terms.slots:
            raise WrongShape(field="start_congestion_pico_per_kwh", length=len(prices), needed=terms.slots)
    # WRITE
    opening = OpenSession(session_id=request.session_id, homes=agents, terms=terms)
    session = sessions.create(ctx, opening, has_host=count > 0)
    groups = congestion.among(limits_over(ctx, ctx.caller.organisation, terms.delivery()), homes)
    keeps_peak = request.keeps_peak and not groups
    groups = [congestion.everybody(homes, terms.slots)] if keeps_peak else groups
    masking = Masking(
        hosted=count,
        agents=agents,
        public_keys={},
        too_few_agents=0 < len(agents) < MIN_AGENTS,
        limit_wh=invited.limit_wh * terms.slot_s // HOUR_S,
        ends_s=ctx.block_time_s + request.within_s,
        keeps_peak=keeps_peak,
        depth=congestion.depth(groups),
    )
    return session, masking, groups


def open_joining(
    ctx: Context, request: OpenMasked, session: Session, masking: Masking, *, awaited: int
) -> Progress:
    """Start a new session's joining phase, and emit the event `opened`."""
    if masking.groups:
        ctx.state.put(keys.congestion(session.session_id), _first_congestion(request, masking))
    ctx.state.put(keys.masking(session.session_id), masking)
    progress = open_round(ctx, session, Progress(phase=Phase.JOINING, awaited=awaited), masking, 0)
    opened: Opened = sessions.announcement(session, request.agents, progress)
    opened = replace(opened, hosted=masking.hosted, organisation=ctx.caller.organisation)
    ctx.emit("opened", opened)
    return progress


def join_masked(ctx: Context, request: JoinMasked) -> Receipt:
    """Join a masked session with a public key, which is final. The last to join starts the first round.

    Raises
    ------
    NotFound : no such masked session
    WrongPhase : joining is over
    NotAParticipant : neither an invited agent nor the coordinator of hosted homes, or agents are too few
    AlreadyJoined : joined before
    InvalidArgument : the session is in circles, or others would have to use a key of low order (rules 3)
    """
    # READ
    session_id, party_id = request.session_id, ctx.caller.party_id
    session, progress, masking = load(ctx, session_id)
    # CHECK
    sessions.require_phase(progress, Phase.JOINING)
    if party_id not in _invited(session, masking):
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    if party_id in masking.public_keys:
        raise AlreadyJoined(session_id=session_id)
    if ctx.state.exists(keys.circling(session_id)):
        raise InvalidArgument(reason="the session is in circles: call join_circle")
    if ctx.rules_version >= MASKING_KEYS_CHECKED and len(_invited(session, masking)) > 1:
        require_usable(request.public_key)
    # WRITE
    masking = replace(masking, public_keys=masking.public_keys | {party_id: request.public_key})
    progress = replace(progress, present=progress.present + 1)
    ctx.state.put(keys.masking(session_id), masking)
    ctx.state.put(keys.progress(session_id), progress)
    if progress.present == progress.awaited:
        progress = _start(ctx, session, progress, masking)
    return Receipt(session_id=session_id, progress=progress)


def submit_masked(ctx: Context, request: SubmitMasked) -> Receipt:
    """Add the caller's masked numbers to the open round; the last answer updates the dual price at once.

    Raises
    ------
    NotFound : no such masked session
    NotAParticipant : the caller does not take part
    WrongPhase, ClosedRound : the session does not iterate, or is at another round
    AlreadySubmitted : the round has the caller's answer
    WrongShape : not R T + 3 numbers
    """
    # READ
    session_id, party_id = request.session_id, ctx.caller.party_id
    session, progress, masking = load(ctx, session_id)
    tally = ctx.state.get(keys.tally(session_id), Tally)
    # CHECK
    if party_id not in masking.public_keys:
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    sessions.require_phase(progress, Phase.ITERATING)
    tally = with_answer(tally, party_id, request)
    # WRITE
    progress = replace(progress, present=progress.present + 1)
    ctx.state.put(keys.tally(session_id), tally)
    ctx.state.put(keys.progress(session_id), progress)
    if progress.present == progress.awaited:
        progress = _close(ctx, session, progress, masking, tally)
    return Receipt(session_id=session_id, progress=progress)


def require_usable(public_key: bytes) -> None:
    """Raise `InvalidArgument` if a key is of low order, because every secret shared with it would be zero."""
    if is_of_low_order(public_key):
        raise InvalidArgument(reason="public_key is of low order, and hides nothing: make a new X25519 key")


def with_answer(tally: Tally, party_id: str, request: SubmitMasked) -> Tally:
    """Return a tally with one more answer; raise `ClosedRound`, `AlreadySubmitted` or `WrongShape`."""
    if request.round != tally.round:
        raise ClosedRound(iteration=request.round, current=tally.round)
    if party_id in tally.answered:
        raise AlreadySubmitted(iteration=tally.round)
    if len(request.numbers) != len(tally.total):
        raise WrongShape(field="numbers", length=len(request.numbers), needed=len(tally.total))
    pairs = zip(tally.total, request.numbers, strict=True)
    total = Int64Array((before + sent - INT64_MIN) % 2**64 + INT64_MIN for before, sent in pairs)
    return replace(tally, total=total, answered=[*tally.answered, party_id])


def end_masked_round(ctx: Context, due: StepDeadline) -> None:
    """End a step of a masked session at its deadline: start with those who joined, or discard the round.

    One timer follows all rounds, so that rounds which have ended in time wake no resting ledger.
    """
    progress = ctx.state.find(keys.progress(due.session_id), Progress)
    if (
        progress is None
        or progress.phase is not due.phase
        or not ctx.state.exists(keys.tally(due.session_id))
        or ctx.state.exists(keys.circling(due.session_id))  # a later session of the same id
    ):
        ctx.take_work(1)
        return
    if ctx.block_time_s <= progress.deadline_s:
        ctx.take_work(1)
        await_deadline(ctx, due.session_id, progress)
        return
    session, progress, masking = load(ctx, due.session_id)
    ctx.take_work(20 + len(masking.agents) + (10 + masking.hosted // 20) * len(masking.groups))
    if progress.phase is Phase.JOINING:
        _start(ctx, session, progress, masking)
        return
    progress = _close(ctx, session, progress, masking, ctx.state.get(keys.tally(due.session_id), Tally))
    if progress.phase is Phase.ITERATING:
        await_deadline(ctx, due.session_id, progress)


def read_masked(ctx: Context, request: SessionId) -> MaskedView:
    """Show a masked session: terms, participants and their keys, the open round, and its prices.

    Raises
    ------
    NotFound, SessionDropped : no such masked session, or it is old
    """
    dropping.require_kept(ctx, request.session_id)
    session, _, masking = load(ctx, request.session_id)
    return MaskedView(session=session, masking=masking, **asdict(present_round(ctx, request.session_id)))


def read_round(ctx: Context, request: SessionId) -> MaskedRound:
    """Show a masked session's open round and prices. The result's size does not grow with the homes.

    Raises
    ------
    NotFound, SessionDropped : no such masked session, or it is old
    """
    dropping.require_kept(ctx, request.session_id)
    found = present_round(ctx, request.session_id)
    return replace(found, answered=[each for each in found.answered if each == ctx.caller.party_id])


def present_round(ctx: Context, session_id: str) -> MaskedRound:
    """Return the open round and its prices."""
    tally = ctx.state.get(keys.tally(session_id), Tally)
    progress = ctx.state.get(keys.progress(session_id), Progress)
    prices = ctx.state.get(keys.prices(session_id), Prices)
    return MaskedRound(
        progress=progress,
        round=tally.round,
        answered=tally.answered,
        mu_pico_per_kwh=prices.mu_pico_per_kwh,
        pooled_nano_kwh=prices.pooled_nano_kwh,
        bought_wh=tally.total[-2] if progress.phase is Phase.SETTLED else 0,
        congestion=ctx.state.find(keys.congestion(session_id), Congestion),
    )


def load(ctx: Context, session_id: str) -> tuple[Session, Progress, Masking]:
    """Return a masked session; raise `NotFound` for any other."""
    masking = ctx.state.get(keys.masking(session_id), Masking)
    session = ctx.state.get(keys.session(session_id), Session)
    return session, ctx.state.get(keys.progress(session_id), Progress), masking


def _first_congestion(request: OpenMasked, masking: Masking) -> Congestion:
    cap = congestion.cap_pico_per_kwh(request.terms, depth=masking.depth)
    nothing = [0] * request.terms.slots
    rows = [request.start_congestion_pico_per_kwh.get(each.group, nothing) for each in masking.groups]
    prices = Int64Array(clamp(price, -cap, cap) for row in rows for price in row)
    return Congestion(price_pico_per_kwh=prices, flow_wh=Int64Array.zeros(len(prices)))


def _invited(session: Session, masking: Masking) -> list[str]:
    """Return who may join."""
    host = [session.coordinator] if masking.hosted else []
    return host if masking.too_few_agents else [*host, *masking.agents]


def open_round(ctx: Context, session: Session, progress: Progress, masking: Masking, number: int) -> Progress:
    """Open a round with an empty sum, and store its deadline."""
    session_id, terms = session.session_id, session.terms
    deadline_s = ctx.block_time_s + (terms.round_s if number else terms.join_s)
    progress = replace(progress, present=0, deadline_s=deadline_s)
    nothing = Int64Array.zeros(masking.rows(progress.iteration) * terms.slots + EXTRA_NUMBERS)
    ctx.state.put(keys.tally(session_id), Tally(round=number, total=nothing, answered=[]))
    ctx.state.put(keys.progress(session_id), progress)
    return progress


def await_deadline(
    ctx: Context, session_id: str, progress: Progress, timer: str = "end_masked_round"
) -> None:
    """Schedule the timer that ends the open step."""
    due = StepDeadline(session_id=session_id, phase=progress.phase, number=progress.iteration)
    ctx.schedule(progress.deadline_s, timer, due)


def _start(ctx: Context, session: Session, progress: Progress, masking: Masking) -> Progress:
    """Fix the participants and open the first round. Agents too few to hide each other are left out."""
    session_id, host = session.session_id, session.coordinator
    joined = [each for each in masking.agents if each in masking.public_keys]
    agents = set(congestion.hidden(joined, masking.groups))
    count = masking.hosted if host in masking.public_keys else 0
    invited = set(masking.agents)
    groups = hosted.load(ctx, session_id, masking.groups)
    present = {home for each in groups for home in each.homes if count and home not in invited} | agents
    groups = congestion.summed(groups, present)
    masking = replace(
        masking,
        public_keys={
            each: key for each, key in masking.public_keys.items() if each == host or each in agents
        },
        too_few_agents=bool(masking.agents) and not agents,
        too_few_alike=[each for each in joined if each not in agents],
        groups=hosted.store(ctx, session_id, groups, agents),
        depth=congestion.depth(groups),
    )
    ctx.state.put(keys.masking(session_id), masking)
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    if count + len(agents) < MIN_HOMES:
        return sessions.void_session(ctx, session, progress, reason="too-few-homes")
    homes = sorted(agents)
    ctx.state.put(keys.roster(session_id), Roster(homes=homes))
    senders = len(masking.public_keys)
    first = Progress(phase=Phase.ITERATING, awaited=senders, participants=count + len(homes), iteration=1)
    progress = open_round(ctx, session, first, masking, 1)
    await_deadline(ctx, session_id, progress)
    started = Started(session_id=session_id, homes=homes, hosted=count, deadline_s=progress.deadline_s)
    ctx.emit("started", started)
    return progress


def _close(ctx: Context, session: Session, progress: Progress, masking: Masking, tally: Tally) -> Progress:
    """Update the dual price by a round's sum, or discard the round."""
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    missing = sorted(set(masking.public_keys) - set(tally.answered))
    homes, slots = progress.participants, session.terms.slots
    if not missing and is_possible(tally.total.values, limit_wh=masking.limit_wh, homes=homes, slots=slots):
        return update(ctx, session, progress, masking, tally)
    discarded = RoundDiscarded(session_id=session.session_id, round=tally.round, missing=missing)
    ctx.emit("round_discarded", discarded)
    if tally.round - progress.iteration == MAX_DISCARDED:
        reason = "participants-missing" if missing else "impossible-sums"
        return sessions.void_session(ctx, session, progress, reason=reason)
    return open_round(ctx, session, progress, masking, tally.round + 1)


def is_possible(total: Sequence[int], *, limit_wh: int, homes: int, slots: int) -> bool:
    """Tell whether a round's sums are plausible: the masks cancelled, and flows fit the grid connections."""
    *rows, moved, bought_wh, weight = total
    return (
        weight == homes
        and moved >= 0
        and 0 <= bought_wh <= limit_wh * slots
        and max(map(abs, rows[:slots])) <= limit_wh * NANO_KWH_PER_WH
        and max(map(abs, rows)) <= MAX_FLOW * limit_wh * NANO_KWH_PER_WH
    )


def update(ctx: Context, session: Session, progress: Progress, masking: Masking, tally: Tally) -> Progress:
    """Update the prices by a round's sum, and open the next round or end the session."""
    # READ
    session_id, terms, iteration = session.session_id, session.terms, progress.iteration
    *rows, distances_squared, bought_wh, _ = tally.total.values
    trades = rows[: terms.slots]
    mu = ctx.state.get(keys.prices(session_id), Prices).mu_pico_per_kwh
    # CHECK
    homes = progress.participants
    rho_nano = terms.rho_at(iteration)
    fifths = terms.relaxation_fifths
    # (1) Find ||S||^2 and the anchors' moves from sums alone, by the identity in this module's docstring.
    imbalance_squared = sum(trade**2 for trade in trades)
    spread_squared = distances_squared * NANO_KWH_PER_MWH**2 - imbalance_squared // homes
    moves_squared = fifths**2 * max(spread_squared, 0) // 25
    # (2) Update the congestion prices, which are the dual variables of the grid's limits.
    old_congestion = _congestion_after(ctx, session, masking, rows[terms.slots :]) if masking.groups else None
    congestion_prices = Int64Array(())
    excess_squared = 0
    if old_congestion is not None:
        congestion_prices, excess_squared = congestion.step(
            old_congestion, rows[terms.slots :], masking, terms, rho_nano
        )
    # (3) Stop if both residuals are within their tolerances, or if iterations or time have run out.
    residuals = Residuals.of(
        primal_squared=imbalance_squared + excess_squared, moves_squared=moves_squared, rho_nano=rho_nano
    )
    converged = residuals.within(
        primal_nano_kwh=terms.primal_tolerance_nano_kwh, dual_nano_per_kwh=terms.dual_tolerance_nano_per_kwh
    )
    is_late = masking.ends_s <= ctx.block_time_s or sessions.is_time_to_agree(ctx, terms)
    is_last = converged or iteration == terms.max_iterations or is_late
    # (4) Dual update, as in step 3 of `admm.update_exchange`. The homes update their own anchors.
    pooled = Int64Array(fifths * trade // 5 for trade in trades)
    if not is_last:
        mu = _next_prices(mu, pooled, terms, rho_nano=rho_nano, homes=homes)
    # WRITE
    ctx.state.put(keys.prices(session_id), Prices(mu_pico_per_kwh=mu, pooled_nano_kwh=pooled))
    if old_congestion is not None:
        if is_last:
            congestion_prices = old_congestion.price_pico_per_kwh
        elif ctx.rules_version >= STALLED_PRICES_STEP_FURTHER:
            congestion_prices = stalls.lengthen_steps(
                ctx, session, masking, old_congestion, congestion_prices, rho_nano=rho_nano
            )
        new_congestion = replace(old_congestion, price_pico_per_kwh=congestion_prices)
        ctx.state.put(keys.congestion(session_id), new_congestion)
    if masking.keeps_peak and iteration == 1 and ctx.rules_version >= PLANS_ALONE_ANNOUNCED:
        alone_wh = Int64Array(round_half_up(flow, NANO_KWH_PER_WH) for flow in rows[-terms.slots :])
        ctx.emit("planned_alone", PlannedAlone(session_id=session_id, homes=homes, flow_wh=alone_wh))
    residual = rounds.log_residuals(ctx, session, iteration, residuals, [])
    if is_last:
        progress = hand_over_price(ctx, session, replace(progress, converged=converged), traded_wh=bought_wh)
    else:
        following = replace(progress, iteration=iteration + 1)
        progress = open_round(ctx, session, following, masking, tally.round + 1)
    updated = DualsUpdated(
        session_id=session_id,
        iteration=iteration,
        residual=residual,
        converged=converged,
        progress=progress,
        mu_pico_per_kwh=mu,
    )
    ctx.emit("duals_updated", updated)
    return progress


def _congestion_after(ctx: Context, session: Session, masking: Masking, flows: Sequence[int]) -> Congestion:
    """Return the congestion record updated with a round's flows. The first round also sets the peak limit."""
    known = ctx.state.get(keys.congestion(session.session_id), Congestion)
    count = len(known.flow_wh)
    peak_wh = known.peak_wh
    if masking.keeps_peak and peak_wh is None:
        peak_wh = congestion.peak_wh(
            flows[count:], homes=len(masking.groups[0].homes) + masking.groups[0].hosted
        )
    flow_wh = Int64Array(round_half_up(flow, NANO_KWH_PER_WH) for flow in flows[:count])
    return replace(known, flow_wh=flow_wh, peak_wh=peak_wh)


def _next_prices(
    mu: Int64Array, pooled: Int64Array, terms: Terms, *, rho_nano: int, homes: int
) -> Int64Array:
    cap = terms.price_cap_nano_per_wh * PICO_PER_KWH_IN_NANO_PER_WH
    prices = next_exchange_prices(mu.values, pooled.values, rho_nano=rho_nano, homes=homes)
    return Int64Array(clamp(price, -cap, cap) for price in prices)
