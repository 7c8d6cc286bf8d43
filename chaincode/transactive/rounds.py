"""ADMM iterations: homes submit decisions, and the last decision or the deadline updates the prices.

`submit_decision` records a home's trades, and `update_duals` computes the next prices. The arithmetic is in
`admm`. Source: Yang and Wang (2020), Algorithm 1, and Yang et al. (2021), section 4.1 and appendix.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import cycle
from operator import mul, sub

from msgspec.structs import replace

from chaincode.api import Context, Int64Array
from chaincode.transactive import admm, keys, sessions
from chaincode.transactive.admm import Residuals
from chaincode.transactive.confirming import propose
from chaincode.transactive.errors import AlreadySubmitted, ClosedRound, NotAParticipant, Overflow
from chaincode.transactive.messages import DualsUpdated, Receipt, RoundLate, StepDeadline, SubmitDecision
from chaincode.transactive.money import check_mandate, money_prices
from chaincode.transactive.records import Pairs, Phase, Prices, Progress, Residual, Seat, Session
from chaincode.transactive.rounding import (
    PICO_KWH_IN_NANO,
    PICO_PER_KWH_IN_NANO_PER_WH,
    array_in_64_bits,
    clamp,
    in_64_bits,
)
from chaincode.transactive.settlement import bill_nano, hand_over
from chaincode.transactive.terms import Absent, Billing, Form, Terms, check_decision, whole_decision


@dataclass(frozen=True, slots=True)
class DualUpdate:
    """The result of a dual update: new prices, residuals, and `pairs` (None in exchange form)."""

    prices: Prices
    pairs: Pairs | None
    residuals: Residuals


def next_duals(
    seats: Sequence[Seat], prices: Prices, pairs: Pairs | None, terms: Terms, *, rho_nano: int
) -> DualUpdate:
    """Return the next prices and, in pairwise form, the next pairs; raise `Overflow`."""
    if pairs is None:
        step = _next_exchange(seats, prices, terms, rho_nano=rho_nano)
    else:
        step = _next_pairwise(seats, pairs, terms, rho_nano=rho_nano)
    in_64_bits(step.residuals.primal_nano_kwh, what="the primal residual")
    in_64_bits(step.residuals.dual_nano_per_kwh, what="the dual residual")
    return step


def next_anchor(seat: Seat, prices: Prices, terms: Terms, *, homes: int) -> Int64Array:
    """Return a home's next anchor (p_hat), from its last decision and the update; empty in pairwise form."""
    if terms.form is Form.PAIRWISE:
        return seat.anchor
    relaxed = admm.relax_trades(seat.trades.values, seat.anchor.values, terms.relaxation_fifths)
    pooled = prices.pooled_nano_kwh.values
    return Int64Array(admm.next_p_hat(relaxed, pooled, index=seat.index, homes=homes))


PATIENCE = 3
"""For how many iterations in a row a late home's last decision is reused. After that it trades nothing."""

IDLE = 10
"""A session becomes void if fewer than half of its homes have decided within this many iterations."""


def is_gone(seat: Seat, terms: Terms, *, iteration: int) -> bool:
    """Tell whether a late home is treated as trading nothing, instead of repeating its last decision."""
    return terms.absent is Absent.ZERO or iteration - seat.decided > PATIENCE


def carried_over(seat: Seat, prices: Prices, terms: Terms, *, homes: int, iteration: int) -> Seat:
    """Return a late seat as if it had submitted its last decision again, or zero."""
    gone = is_gone(seat, terms, iteration=iteration)
    trades = Int64Array.zeros(len(seat.trades)) if gone else seat.trades
    anchor = next_anchor(seat, prices, terms, homes=homes)
    return replace(seat, iteration=iteration, trades=trades, anchor=anchor)


def decision_costs(
    seats: Sequence[Seat], prices: Prices, pairs: Pairs | None, terms: Terms, *, iteration: int
) -> Int64Array:
    """Return the cost in nano of each home's last decision, at the prices it then saw; raise `Overflow`.

    In pairwise form these are the home's prices towards its partners.
    """
    costs: list[int] = []
    for seat in seats:
        if iteration > 1 and seat.decided < iteration:
            costs.append(prices.costs_nano[seat.index])
            continue
        seen: Iterable[int] = prices.mu_pico_per_kwh.values
        if pairs is not None:
            multipliers = pairs.multipliers_pico_per_kwh.values
            row = admm.row_of(multipliers, seat.index, homes=len(seats), slots=terms.slots, mirrored=1)
            seen = map(sub, cycle(terms.start_prices()), row)
        costs.append(sum(map(mul, seat.trades.values, seen)) // PICO_KWH_IN_NANO)
    return array_in_64_bits(costs, what="the cost of a decision")


def is_held(seat: Seat, prices: Prices, terms: Terms) -> bool:
    """Tell whether a home's last decision remains binding if the home does not answer again.

    It does if it costs no more at the session's final prices than when the home decided, allowing for
    rounding: one watt-hour per slot, and one nano per watt-hour.
    """
    if terms.billing is Billing.FIXED:
        return True
    own = whole_decision(seat.trades.values, terms)
    money = money_prices(terms, prices)
    rounding_nano = sum(map(abs, own)) + sum(map(abs, money))
    return bill_nano(own, money) - rounding_nano <= prices.costs_nano[seat.index]


def _next_exchange(seats: Sequence[Seat], prices: Prices, terms: Terms, *, rho_nano: int) -> DualUpdate:
    after = admm.update_exchange(
        [seat.trades.values for seat in seats],
        [seat.anchor.values for seat in seats],
        prices.mu_pico_per_kwh.values,
        rho_nano=rho_nano,
        fifths=terms.relaxation_fifths,
    )
    for anchor in after.anchors:
        array_in_64_bits(anchor, what="p_hat")
    cap = terms.price_cap_nano_per_wh * PICO_PER_KWH_IN_NANO_PER_WH
    mu = array_in_64_bits(after.mu, what="mu")
    following = Prices(
        mu_pico_per_kwh=Int64Array(clamp(price, -cap, cap) for price in mu),
        pooled_nano_kwh=array_in_64_bits(after.pooled, what="the sum of decisions"),
    )
    return DualUpdate(following, None, _residuals(after, rho_nano))


def _next_pairwise(seats: Sequence[Seat], pairs: Pairs, terms: Terms, *, rho_nano: int) -> DualUpdate:
    after = admm.update_pairwise(
        [seat.trades.values for seat in seats],
        pairs.p_hat_nano_kwh.values,
        pairs.multipliers_pico_per_kwh.values,
        slots=terms.slots,
        rho_nano=rho_nano,
        fifths=terms.relaxation_fifths,
    )
    mu = admm.effective_prices(terms.start_prices(), after.multipliers, slots=terms.slots)
    following = Pairs(
        p_hat_nano_kwh=array_in_64_bits(after.p_hat, what="p_hat"),
        multipliers_pico_per_kwh=array_in_64_bits(after.multipliers, what="a multiplier"),
    )
    prices = Prices(mu_pico_per_kwh=array_in_64_bits(mu, what="mu"), pooled_nano_kwh=Int64Array(()))
    return DualUpdate(prices, following, _residuals(after, rho_nano))


def _residuals(after: admm.ExchangeUpdate | admm.PairwiseUpdate, rho_nano: int) -> Residuals:
    return Residuals.of(
        primal_squared=after.primal_squared, moves_squared=after.moves_squared, rho_nano=rho_nano
    )


def submit_decision(ctx: Context, request: SubmitDecision) -> Receipt:
    """Record the caller's decision for the open iteration. The last decision triggers the price update.

    Raises
    ------
    NotAParticipant : the caller has not joined
    WrongPhase, ClosedRound : the session does not iterate, or is at another iteration
    AlreadySubmitted : the iteration has the caller's decision
    WrongShape : not T numbers (pairwise: not (N-1) T)
    BeyondLimit : a trade, or in pairwise form a slot's net trade, exceeds the registered limit
    BeyondMandate : an agent would trade at a worse price than its home allows
    Overflow : this last decision would drive the update out of 64 bits
    """
    # READ
    state, session_id, party_id = ctx.state, request.session_id, ctx.caller.party_id
    session = state.get(keys.session(session_id), Session)
    progress = state.get(keys.progress(session_id), Progress)
    seat = state.find(keys.seat(session_id, party_id), Seat)
    # CHECK
    if seat is None:
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    sessions.require_phase(progress, Phase.ITERATING)
    if request.iteration != progress.iteration:
        raise ClosedRound(iteration=request.iteration, current=progress.iteration)
    if seat.iteration == progress.iteration:
        raise AlreadySubmitted(iteration=progress.iteration)
    trades, homes = request.trades_nano_kwh, progress.participants
    check_decision(trades.values, session.terms, limit_wh=seat.limit_wh, homes=homes)
    prices = state.get(keys.prices(session_id), Prices)
    if ctx.caller.mandate is not None:
        check_mandate(ctx, session.terms, prices, trades)
    # WRITE
    anchor = next_anchor(seat, prices, session.terms, homes=homes)
    now = progress.iteration
    decided = replace(seat, iteration=now, decided=now, trades=trades, anchor=anchor)
    progress = replace(progress, present=progress.present + 1)
    state.put(keys.seat(session_id, party_id), decided)
    if progress.present == progress.awaited:
        progress = _close(ctx, session, progress)
    else:
        state.put(keys.progress(session_id), progress)
    return Receipt(session_id=session_id, progress=progress)


def update_duals(ctx: Context, due: StepDeadline) -> None:
    """End an iteration at its deadline. For a late home, its last decision or zero is used."""
    found = sessions.overdue_step(ctx, due)
    if found is None:
        return
    try:
        _close(ctx, *found)
    except Overflow:
        sessions.void_session(ctx, *found, reason="overflow")


def _close(ctx: Context, session: Session, progress: Progress) -> Progress:
    """End an iteration: update the prices, log the residuals, and go on, or void an idle session.

    Raises
    ------
    Overflow : a quantity leaves 64 bits; nothing was written
    """
    # READ
    session_id, terms = session.session_id, session.terms
    if sessions.delivery_has_begun(ctx, terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    if progress.present == 0:
        return sessions.void_session(ctx, session, progress, reason="nobody-decided")
    seats = sessions.load_seats(ctx, session_id)
    prices = ctx.state.get(keys.prices(session_id), Prices)
    pairs = ctx.state.get(keys.pairs(session_id), Pairs) if terms.form is Form.PAIRWISE else None
    # CHECK
    late = [
        carried_over(seat, prices, terms, homes=len(seats), iteration=progress.iteration)
        for seat in seats
        if seat.iteration < progress.iteration
    ]
    for seat in late:
        seats[seat.index] = seat
    if 2 * sum(progress.iteration - seat.decided < IDLE for seat in seats) < len(seats):
        return sessions.void_session(ctx, session, progress, reason="too-few-decide")
    step = next_duals(seats, prices, pairs, terms, rho_nano=terms.rho_at(progress.iteration))
    converged = step.residuals.within(
        primal_nano_kwh=terms.primal_tolerance_nano_kwh, dual_nano_per_kwh=terms.dual_tolerance_nano_per_kwh
    )
    is_last = converged or progress.iteration == terms.max_iterations or sessions.is_time_to_agree(ctx, terms)
    costs = decision_costs(seats, prices, pairs, terms, iteration=progress.iteration)
    following = replace(step.prices, costs_nano=costs)
    if is_last:
        following = replace(following, mu_pico_per_kwh=prices.mu_pico_per_kwh)
    # WRITE
    missing = [seat.party_id for seat in late if not is_gone(seat, terms, iteration=progress.iteration)]
    if missing:
        ctx.emit("round_late", RoundLate(session_id=session_id, iteration=progress.iteration, late=missing))
    for seat in late:
        ctx.state.put(keys.seat(session_id, seat.party_id), seat)
    ctx.state.put(keys.prices(session_id), following)
    if step.pairs is not None:
        ctx.state.put(keys.pairs(session_id), step.pairs)
    residual = log_residuals(ctx, session, progress.iteration, step.residuals, missing)
    progress = replace(progress, converged=converged)
    if is_last and terms.metered:
        progress = hand_over(ctx, session, progress, seats)
    elif is_last:
        held = [is_held(seat, following, terms) for seat in seats]
        progress = propose(ctx, session, progress, seats, held=held)
    else:
        progress = replace(progress, iteration=progress.iteration + 1, present=0)
        progress = sessions.open_step(ctx, session_id, progress, within_s=terms.round_s)
    updated = DualsUpdated(
        session_id=session_id,
        iteration=residual.iteration,
        residual=residual,
        converged=converged,
        progress=progress,
        mu_pico_per_kwh=following.mu_pico_per_kwh,
    )
    ctx.emit("duals_updated", updated)
    return progress


def log_residuals(
    ctx: Context, session: Session, iteration: int, residuals: Residuals, late: list[str]
) -> Residual:
    """Store an iteration's residuals in the session's log, and return the entry."""
    entry = Residual(
        iteration=iteration,
        rho_nano=session.terms.rho_at(iteration),
        primal_nano_kwh=residuals.primal_nano_kwh,
        primal_squared=str(residuals.primal_squared),
        dual_nano_per_kwh=residuals.dual_nano_per_kwh,
        dual_squared=str(residuals.dual_squared),
        late=late,
        block_time_s=ctx.block_time_s,
    )
    ctx.state.put(keys.residual(session.session_id, iteration), entry)
    return entry
