"""Masked sessions: participants send their numbers under pairwise masks, and the contract iterates on sums.

With S the sum of N homes' decisions, and anchors that sum to zero, exchange ADMM (see `admm`) needs no more:

    R = floor(fifths S / 5),  mu' = mu + round_half_up(rho R / (N 10^6))
    sum_i ||p_hat_i' - p_hat_i||^2 = (fifths / 5)^2 (sum_i ||x_i - p_hat_i||^2 - ||S||^2 / N)

The participants never change after joining. A sum without one of them, less an earlier sum with it, would be
close to its decision; so a round that lacks an answer is discarded and asked again of the same participants.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import Context, Int64Array, InvalidArgument
from chaincode.api.records import INT64_MIN
from chaincode.metering.connection import HOUR_S
from chaincode.registry.homes import load_home
from chaincode.transactive import keys, rounds, sessions
from chaincode.transactive.admm import Residuals
from chaincode.transactive.errors import (
    AlreadyJoined,
    AlreadySubmitted,
    ClosedRound,
    NotAParticipant,
    WrongShape,
)
from chaincode.transactive.masked_records import (
    EXTRA_NUMBERS,
    MIN_AGENTS,
    MOST_DISCARDED,
    NANO_KWH_PER_MWH,
    JoinMasked,
    MaskedView,
    Masking,
    OpenMasked,
    RoundDiscarded,
    SubmitMasked,
    Tally,
)
from chaincode.transactive.messages import (
    DualsUpdated,
    OpenSession,
    Receipt,
    SessionId,
    Started,
    StepDeadline,
)
from chaincode.transactive.records import Phase, Prices, Progress, Roster, Session
from chaincode.transactive.rounding import (
    NANO_KWH_PER_WH,
    PICO_PER_KWH_IN_NANO_PER_WH,
    PRODUCT_IN_PICO_PER_KWH,
    clamp,
    round_half_up,
)
from chaincode.transactive.settlement import hand_over_price
from chaincode.transactive.terms import MIN_HOMES, Form, Terms


def open_masked(ctx: Context, request: OpenMasked) -> Receipt:
    """Open a metered session in which decisions are masked; the caller answers for the hosted homes.

    Raises
    ------
    InvalidArgument : the terms are not metered and in exchange form, or the agents are not of the homes
    NotFound, SessionBound : as `open_session`, whose other refusals hold too
    """
    # CHECK
    terms, agents = request.terms, request.agents
    if not terms.metered or terms.form is not Form.EXCHANGE:
        raise InvalidArgument(reason="a masked session is metered, and in exchange form")
    if agents != sorted(set(agents) & set(request.homes)):
        raise InvalidArgument(reason="agents must be among homes, sorted, without duplicates")
    # WRITE
    session = sessions.create(
        ctx, OpenSession(session_id=request.session_id, homes=request.homes, terms=terms)
    )
    masking = Masking(
        hosted=len(request.homes) - len(agents),
        agents=agents,
        public_keys={},
        too_few_agents=0 < len(agents) < MIN_AGENTS,
        limit_wh=sum(load_home(ctx, home).limit_wh for home in request.homes) * terms.slot_s // HOUR_S,
        ends_s=ctx.block_time_s + request.within_s,
    )
    ctx.state.put(keys.masking(session.session_id), masking)
    joining = Progress(phase=Phase.JOINING, awaited=len(_invited(session, masking)))
    progress = _open_round(ctx, session, joining, 0)
    sessions.announce(ctx, session, request.homes, progress)
    if masking.too_few_agents and masking.hosted < MIN_HOMES:
        progress = sessions.void_session(ctx, session, progress, reason="too-few-homes")
    return Receipt(session_id=session.session_id, progress=progress)


def join_masked(ctx: Context, request: JoinMasked) -> Receipt:
    """Join a masked session with a key that nobody can replace; the last to join starts the first round.

    Raises
    ------
    NotFound : no such masked session
    WrongPhase : joining is over
    NotAParticipant : neither an invited agent nor the coordinator of hosted homes, or agents are too few
    AlreadyJoined : joined before
    """
    # READ
    session_id, party_id = request.session_id, ctx.caller.party_id
    session, progress, masking = _load(ctx, session_id)
    # CHECK
    sessions.require_phase(progress, Phase.JOINING)
    if party_id not in _invited(session, masking):
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    if party_id in masking.public_keys:
        raise AlreadyJoined(session_id=session_id)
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
    WrongShape : not T + 3 numbers
    """
    # READ
    session_id, party_id = request.session_id, ctx.caller.party_id
    session, progress, masking = _load(ctx, session_id)
    tally = ctx.state.get(keys.tally(session_id), Tally)
    # CHECK
    if party_id not in masking.public_keys:
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    sessions.require_phase(progress, Phase.ITERATING)
    if request.round != tally.round:
        raise ClosedRound(iteration=request.round, current=tally.round)
    if party_id in tally.answered:
        raise AlreadySubmitted(iteration=tally.round)
    if len(request.numbers) != len(tally.total):
        raise WrongShape(field="numbers", length=len(request.numbers), needed=len(tally.total))
    # WRITE
    pairs = zip(tally.total, request.numbers, strict=True)
    total = Int64Array((before + sent - INT64_MIN) % 2**64 + INT64_MIN for before, sent in pairs)
    tally = replace(tally, total=total, answered=[*tally.answered, party_id])
    progress = replace(progress, present=progress.present + 1)
    ctx.state.put(keys.tally(session_id), tally)
    ctx.state.put(keys.progress(session_id), progress)
    if progress.present == progress.awaited:
        progress = _close(ctx, session, progress, masking, tally)
    return Receipt(session_id=session_id, progress=progress)


def end_masked_round(ctx: Context, due: StepDeadline) -> None:
    """End a step of a masked session at its deadline: start with those who joined, or discard the round."""
    tally = ctx.state.find(keys.tally(due.session_id), Tally)
    progress = ctx.state.find(keys.progress(due.session_id), Progress)
    if (
        tally is None
        or progress is None
        or (progress.phase, tally.round) != (due.phase, due.number)
        or ctx.block_time_s <= progress.deadline_s  # a later session of the same id
    ):
        ctx.take_work(1)
        return
    session, progress, masking = _load(ctx, due.session_id)
    ctx.take_work(20 + masking.hosted // 10 + len(masking.agents))
    if progress.phase is Phase.JOINING:
        _start(ctx, session, progress, masking)
    else:
        _close(ctx, session, progress, masking, tally)


def read_masked(ctx: Context, request: SessionId) -> MaskedView:
    """Show a masked session: terms, participants and their keys, the open round, and its prices.

    Raises
    ------
    NotFound : no such masked session
    """
    session, progress, masking = _load(ctx, request.session_id)
    tally = ctx.state.get(keys.tally(request.session_id), Tally)
    prices = ctx.state.get(keys.prices(request.session_id), Prices)
    return MaskedView(
        session=session,
        progress=progress,
        masking=masking,
        round=tally.round,
        answered=tally.answered,
        mu_pico_per_kwh=prices.mu_pico_per_kwh,
        pooled_nano_kwh=prices.pooled_nano_kwh,
        bought_wh=tally.total[-2] if progress.phase is Phase.SETTLED else 0,
    )


def _load(ctx: Context, session_id: str) -> tuple[Session, Progress, Masking]:
    masking = ctx.state.get(keys.masking(session_id), Masking)
    session = ctx.state.get(keys.session(session_id), Session)
    return session, ctx.state.get(keys.progress(session_id), Progress), masking


def _invited(session: Session, masking: Masking) -> list[str]:
    """Return who may join."""
    host = [session.coordinator] if masking.hosted else []
    return host if masking.too_few_agents else [*host, *masking.agents]


def _open_round(ctx: Context, session: Session, progress: Progress, number: int) -> Progress:
    session_id, terms = session.session_id, session.terms
    deadline_s = ctx.block_time_s + (terms.round_s if number else terms.join_s)
    progress = replace(progress, present=0, deadline_s=deadline_s)
    nothing = Int64Array.zeros(terms.slots + EXTRA_NUMBERS)
    ctx.state.put(keys.tally(session_id), Tally(round=number, total=nothing, answered=[]))
    ctx.state.put(keys.progress(session_id), progress)
    due = StepDeadline(session_id=session_id, phase=progress.phase, number=number)
    ctx.schedule(deadline_s, "end_masked_round", due)
    return progress


def _start(ctx: Context, session: Session, progress: Progress, masking: Masking) -> Progress:
    """Fix the participants, without the agents if they are too few, and open the first round."""
    session_id, host = session.session_id, session.coordinator
    agents = {each for each in masking.agents if each in masking.public_keys}
    if masking.agents and len(agents) < MIN_AGENTS:
        only_host = {each: key for each, key in masking.public_keys.items() if each == host}
        agents, masking = set(), replace(masking, public_keys=only_host, too_few_agents=True)
        ctx.state.put(keys.masking(session_id), masking)
    invited = ctx.state.get(keys.roster(session_id), Roster).homes
    hosted = set(invited) - set(masking.agents) if host in masking.public_keys else set()
    homes = sorted(hosted | agents)
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    if len(homes) < MIN_HOMES:
        return sessions.void_session(ctx, session, progress, reason="too-few-homes")
    ctx.state.put(keys.roster(session_id), Roster(homes=homes))
    senders = len(masking.public_keys)
    first = Progress(phase=Phase.ITERATING, awaited=senders, participants=len(homes), iteration=1)
    progress = _open_round(ctx, session, first, 1)
    ctx.emit("started", Started(session_id=session_id, homes=homes, deadline_s=progress.deadline_s))
    return progress


def _close(ctx: Context, session: Session, progress: Progress, masking: Masking, tally: Tally) -> Progress:
    """Update the dual price by a round's sum, or discard the round."""
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    missing = sorted(set(masking.public_keys) - set(tally.answered))
    if not missing and _is_possible(tally.total.values, masking, homes=progress.participants):
        return _update(ctx, session, progress, masking, tally)
    discarded = RoundDiscarded(session_id=session.session_id, round=tally.round, missing=missing)
    ctx.emit("round_discarded", discarded)
    if tally.round - progress.iteration == MOST_DISCARDED:
        reason = "participants-missing" if missing else "impossible-sums"
        return sessions.void_session(ctx, session, progress, reason=reason)
    return _open_round(ctx, session, progress, tally.round + 1)


def _is_possible(total: Sequence[int], masking: Masking, *, homes: int) -> bool:
    """Tell whether the masks have cancelled, and connections could carry the sums; then nothing overflows."""
    *trades, moved, bought_wh, weight = total
    return (
        weight == homes
        and moved >= 0
        and 0 <= bought_wh <= masking.limit_wh * len(trades)
        and max(map(abs, trades)) <= masking.limit_wh * NANO_KWH_PER_WH
    )


def _update(ctx: Context, session: Session, progress: Progress, masking: Masking, tally: Tally) -> Progress:
    # READ
    session_id, terms, iteration = session.session_id, session.terms, progress.iteration
    *trades, moved, bought_wh, _ = tally.total.values
    mu = ctx.state.get(keys.prices(session_id), Prices).mu_pico_per_kwh
    # CHECK
    homes, rho_nano, fifths = progress.participants, terms.rho_at(iteration), terms.relaxation_fifths
    imbalance = sum(trade**2 for trade in trades)
    moves = fifths**2 * max(moved * NANO_KWH_PER_MWH**2 - imbalance // homes, 0) // 25
    residuals = Residuals.of(primal_squared=imbalance, moves_squared=moves, rho_nano=rho_nano)
    converged = residuals.within(
        primal_nano_kwh=terms.primal_tolerance_nano_kwh, dual_nano_per_kwh=terms.dual_tolerance_nano_per_kwh
    )
    is_late = masking.ends_s <= ctx.block_time_s or sessions.is_time_to_agree(ctx, terms)
    is_last = converged or iteration == terms.max_iterations or is_late
    pooled = Int64Array(fifths * trade // 5 for trade in trades)
    if not is_last:
        mu = _next_prices(mu, pooled, terms, rho_nano=rho_nano, homes=homes)
    # WRITE
    ctx.state.put(keys.prices(session_id), Prices(mu_pico_per_kwh=mu, pooled_nano_kwh=pooled))
    residual = rounds.log_residuals(ctx, session, iteration, residuals, [])
    if is_last:
        progress = hand_over_price(ctx, session, replace(progress, converged=converged), traded_wh=bought_wh)
    else:
        progress = _open_round(ctx, session, replace(progress, iteration=iteration + 1), tally.round + 1)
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


def _next_prices(
    mu: Int64Array, pooled: Int64Array, terms: Terms, *, rho_nano: int, homes: int
) -> Int64Array:
    cap = terms.price_cap_nano_per_wh * PICO_PER_KWH_IN_NANO_PER_WH
    steps = (round_half_up(rho_nano * total, homes * PRODUCT_IN_PICO_PER_KWH) for total in pooled)
    return Int64Array(clamp(price + step, -cap, cap) for price, step in zip(mu, steps, strict=True))
