"""Sessions: a coordinator invites homes, homes join with collateral, steps end at their deadlines."""

from collections.abc import Sequence
from itertools import pairwise

from msgspec.structs import replace

from chaincode.accounts import transfers
from chaincode.accounts.currencies import require_one_currency
from chaincode.api import AlreadyExists, Context, Int64Array, InvalidArgument
from chaincode.api.records import organisation_of
from chaincode.governance.rules import market_rules
from chaincode.metering import connection, gain_caps, periods
from chaincode.metering.connection import Promise
from chaincode.registry.homes import load_home
from chaincode.transactive import keys, limits, terms
from chaincode.transactive.errors import (
    AlreadyJoined,
    GateClosed,
    NotAParticipant,
    PriceCapTooHigh,
    WrongPhase,
)
from chaincode.transactive.joint_records import JointSession
from chaincode.transactive.messages import (
    Join,
    Opened,
    OpenSession,
    Receipt,
    SessionId,
    Started,
    StepDeadline,
    Voided,
)
from chaincode.transactive.money import check_mandate
from chaincode.transactive.records import Pairs, Phase, Prices, Progress, Roster, Seat, Session
from chaincode.transactive.rounding import PICO_PER_KWH_IN_NANO_PER_WH, clamp
from chaincode.transactive.terms import MIN_HOMES, Form, Terms, check_start

TIMERS = {Phase.JOINING: "start", Phase.ITERATING: "update_duals", Phase.CONFIRMING: "finalise"}
"""The timer that ends a step of each phase at its deadline."""


def open_step(ctx: Context, session_id: str, progress: Progress, *, within_s: int) -> Progress:
    """Start a session's next step: store its progress, schedule its deadline, and return the progress."""
    progress = replace(progress, deadline_s=ctx.block_time_s + within_s)
    ctx.state.put(keys.progress(session_id), progress)
    ctx.schedule(progress.deadline_s, TIMERS[progress.phase], deadline_of(session_id, progress))
    return progress


def deadline_of(session_id: str, progress: Progress) -> StepDeadline:
    """Return the argument of the timer that ends a session's open step."""
    return StepDeadline(session_id=session_id, phase=progress.phase, number=_step_number(progress))


def overdue_step(ctx: Context, due: StepDeadline) -> tuple[Session, Progress] | None:
    """Return session and progress for an overdue step, and count its timer work; None if it has ended."""
    progress = ctx.state.find(keys.progress(due.session_id), Progress)
    if (
        progress is None
        or (progress.phase, _step_number(progress)) != (due.phase, due.number)
        or ctx.block_time_s <= progress.deadline_s  # a later session of the same id
    ):
        ctx.take_work(1)
        return None
    session = ctx.state.get(keys.session(due.session_id), Session)
    ctx.take_work(_work(progress, session.terms))
    return session, progress


def _work(progress: Progress, agreed: Terms) -> int:
    """Return the most timer work that ending a step takes, as measured with 3 to 1,000 homes in both forms.

    A step may end in a void session, an iteration in a proposal, and a proposal in a settlement.
    """
    homes = progress.participants or progress.present
    if progress.phase is Phase.CONFIRMING:
        return 20 + 10 * homes + homes * agreed.slots * 3 // 4
    return 20 + 3 * homes + homes * agreed.slots // 3 + agreed.numbers(homes) // 20


def require_phase(progress: Progress, needed: Phase) -> None:
    """Raise `WrongPhase` unless the session is in the phase."""
    if progress.phase is not needed:
        raise WrongPhase(phase=progress.phase.value, needed=needed.value)


def require_before_delivery(ctx: Context, slot_start_s: int, *, gate_closure_s: int) -> None:
    """Raise `GateClosed` unless delivery begins after this block, by more than the market's gate closure."""
    if delivery_has_begun(ctx, slot_start_s - gate_closure_s):
        raise GateClosed(
            slot_start_s=slot_start_s, gate_closure_s=gate_closure_s, block_time_s=ctx.block_time_s
        )


def delivery_has_begun(ctx: Context, slot_start_s: int) -> bool:
    """Tell whether delivery has begun, which makes it too late to settle."""
    return slot_start_s <= ctx.block_time_s


def is_time_to_agree(ctx: Context, terms: Terms) -> bool:
    """Tell whether one more iteration and its agreement might end after delivery has begun."""
    return delivery_has_begun(ctx, terms.slot_start_s - terms.round_s - terms.confirm_s)


def load_seats(ctx: Context, session_id: str) -> list[Seat]:
    """Return the participants in index order."""
    return [seat for _, seat in ctx.state.range(Seat, "seat", session_id)]


def coordinators(ctx: Context, session: Session) -> list[str]:
    """Return the session's coordinator, or in a joint session that of each utility that has entered."""
    if not session.is_joint:
        return [session.coordinator]
    return [each.coordinator for each in ctx.state.get(keys.joint(session.session_id), JointSession).entrants]


def void_session(ctx: Context, session: Session, progress: Progress, *, reason: str) -> Progress:
    """End a session without trades, unlock all collateral, and schedule its deletion in a day."""
    for seat in load_seats(ctx, session.session_id):
        transfers.unlock(ctx, seat.party_id, seat.collateral_nano)
        release_connection(ctx, session.terms, seat)
    progress = replace(progress, phase=Phase.VOID, reason=reason, deadline_s=0)
    ctx.state.put(keys.progress(session.session_id), progress)
    ctx.emit("void", Voided(session_id=session.session_id, reason=reason))
    ctx.schedule(ctx.block_time_s + limits.KEPT_VOID_S, "forget", SessionId(session_id=session.session_id))
    return progress


def release_connection(ctx: Context, terms: Terms, seat: Seat, trades_wh: Sequence[int] = ()) -> None:
    """Release the connection capacity that a home reserved by joining, except for what it has traded."""
    if terms.metered:
        return
    traded = trades_wh or [0] * terms.slots
    unsold = Promise(
        terms.delivery(),
        buying_wh=[max(energy, 0) - seat.limit_wh for energy in traded],
        selling_wh=[max(-energy, 0) - seat.limit_wh for energy in traded],
    )
    connection.promise(ctx, seat.party_id, unsold)


def _step_number(progress: Progress) -> int:
    return progress.proposal if progress.phase is Phase.CONFIRMING else progress.iteration


def open_session(ctx: Context, request: OpenSession) -> Receipt:
    """Open a session and invite its homes; nothing after this needs the coordinator.

    A metered session is bound to the organisation's period with the same slots, and invites only its homes.

    Raises
    ------
    AlreadyExists : the id is taken
    GateClosed : delivery has begun, or begins before the market's gate closure has passed
    TooFarAhead, TooManySessions : see `limits`
    PriceCapTooHigh : the price cap exceeds the market's highest price
    InvalidArgument, TooManyNumbers, WrongShape : the homes or the terms do not fit
    NotFound : a home is not registered, or a metered session has no period
    SessionBound : the period of a metered session has one already
    """
    session = create(ctx, request)
    awaiting = Progress(phase=Phase.JOINING, awaited=len(request.homes))
    progress = open_step(ctx, session.session_id, awaiting, within_s=session.terms.join_s)
    ctx.emit("opened", announcement(session, request.homes, progress))
    return Receipt(session_id=session.session_id, progress=progress)


def create(ctx: Context, request: OpenSession, *, has_host: bool = False) -> Session:
    """Validate and store a new session, without opening its first step; see `open_session` for errors.

    With `has_host` the coordinator decides too, as one more home.
    """
    # READ
    session_id, agreed = request.session_id, request.terms
    market = market_rules(ctx)
    # CHECK
    if ctx.state.exists(keys.session(session_id)) or ctx.state.exists(keys.dropped(session_id)):
        raise AlreadyExists(key=f"transactive:{keys.session(session_id)}")
    if any(former >= latter for former, latter in pairwise(request.homes)):
        raise InvalidArgument(reason="homes must be sorted, without duplicates")
    require_before_delivery(ctx, agreed.slot_start_s, gate_closure_s=market.gate_closure_s)
    if agreed.price_cap_nano_per_wh > market.highest_price_cap_nano_per_wh:
        raise PriceCapTooHigh(highest_nano_per_wh=market.highest_price_cap_nano_per_wh)
    terms.check_terms(agreed, homes=len(request.homes) + has_host)
    for party_id in request.homes:
        load_home(ctx, party_id)
        if agreed.metered and organisation_of(party_id) != ctx.caller.organisation:
            raise InvalidArgument(reason=f"a metered session is for homes of {ctx.caller.organisation}")
    organisations = set(map(organisation_of, request.homes))
    require_one_currency(ctx, organisations | {ctx.caller.organisation})
    if gain_caps.caps_differ(ctx, organisations, agreed.delivery()):
        raise InvalidArgument(reason="the utilities of all homes must cap gains at that time, or none")
    session = Session(
        session_id=session_id,
        coordinator=ctx.caller.party_id,
        terms=agreed,
        numbers=agreed.numbers(len(request.homes) + has_host),
    )
    opened = limits.with_another(ctx, session)
    # WRITE
    if agreed.metered:
        periods.bind_session(ctx, session_id, agreed.delivery())
    cap = agreed.price_cap_nano_per_wh * PICO_PER_KWH_IN_NANO_PER_WH
    prices = Prices(
        mu_pico_per_kwh=Int64Array(clamp(price, -cap, cap) for price in agreed.start_prices()),
        pooled_nano_kwh=Int64Array.zeros(agreed.slots),
    )
    ctx.state.put(keys.opened(ctx.caller.organisation), opened)
    ctx.state.put(keys.session(session_id), session)
    ctx.state.put(keys.roster(session_id), Roster(homes=request.homes))
    ctx.state.put(keys.prices(session_id), prices)
    return session


def announcement(session: Session, homes: list[str], progress: Progress) -> Opened:
    """Return the event that tells homes that they are invited."""
    agreed = session.terms
    return Opened(
        session_id=session.session_id,
        homes=homes,
        deadline_s=progress.deadline_s,
        slot_start_s=agreed.slot_start_s,
        slot_s=agreed.slot_s,
        slots=agreed.slots,
    )


def join(ctx: Context, request: Join) -> Receipt:
    """Join a session and lock the collateral; the session starts when the last invited home joins.

    The home may trade what its connection has left in every slot, and promises that until the session ends.
    Starting trades, such as a plan made off the ledger, count as the caller's decision before its first.
    In a metered session the home locks and promises nothing.

    Raises
    ------
    WrongPhase : joining is over
    NotAParticipant : not invited
    InvalidArgument : the session is masked
    AlreadyJoined : joined before
    WrongShape, BeyondLimit : starting trades are not T (pairwise: not none), or pass the home's limit
    BeyondMandate : an agent would start with trades at a worse price than its home allows
    BeyondCapacity : the home has reached its grid connection limit in one of the slots
    NotFound, InsufficientFunds : no account, or not enough free money for the collateral
    """
    # READ
    session_id, party_id = request.session_id, ctx.caller.party_id
    session = ctx.state.get(keys.session(session_id), Session)
    progress = ctx.state.get(keys.progress(session_id), Progress)
    # CHECK
    if session.terms.metered and ctx.state.exists(keys.masking(session_id)):
        raise InvalidArgument(reason="the session is masked: call join_masked")
    require_phase(progress, Phase.JOINING)
    if party_id not in ctx.state.get(keys.roster(session_id), Roster).homes:
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    if ctx.state.exists(keys.seat(session_id, party_id)):
        raise AlreadyJoined(session_id=session_id)
    seat = _new_seat(ctx, session.terms, request.start_nano_kwh)
    if ctx.caller.mandate is not None and len(seat.trades):
        check_mandate(ctx, session.terms, ctx.state.get(keys.prices(session_id), Prices), seat.trades)
    account = transfers.load_account(ctx, party_id).lock(seat.collateral_nano)
    promised = [seat.limit_wh] * session.terms.slots
    # WRITE
    transfers.save_account(ctx, account)
    if not session.terms.metered:
        connection.promise(ctx, party_id, Promise(session.terms.delivery(), promised, promised))
    progress = replace(progress, present=progress.present + 1)
    ctx.state.put(keys.seat(session_id, party_id), seat)
    ctx.state.put(keys.progress(session_id), progress)
    if progress.present == progress.awaited:
        progress = _start_session(ctx, session, progress)
    return Receipt(session_id=session_id, progress=progress)


def start(ctx: Context, due: StepDeadline) -> None:
    """At the deadline for joining, start the session if at least two homes have joined, or void it."""
    found = overdue_step(ctx, due)
    if found is not None:
        _start_session(ctx, *found)


def _new_seat(ctx: Context, agreed: terms.Terms, start: Int64Array) -> Seat:
    if agreed.metered:
        limit_wh = connection.hourly_limit_wh(ctx, ctx.caller.party_id) * agreed.slot_s // connection.HOUR_S
    else:
        limit_wh = connection.room_wh(ctx, ctx.caller.party_id, agreed.delivery())
    check_start(start.values, agreed, limit_wh=limit_wh)
    return Seat(
        party_id=ctx.caller.party_id,
        limit_wh=limit_wh,
        collateral_nano=agreed.collateral_nano(limit_wh),
        trades=start,
    )


def _start_session(ctx: Context, session: Session, progress: Progress) -> Progress:
    session_id, agreed = session.session_id, session.terms
    if delivery_has_begun(ctx, agreed.slot_start_s):
        return void_session(ctx, session, progress, reason="delivery-has-begun")
    seats = load_seats(ctx, session_id)
    if len(seats) < MIN_HOMES:
        return void_session(ctx, session, progress, reason="too-few-homes")
    _seat_everybody(ctx, session, seats)
    homes = [seat.party_id for seat in seats]
    ctx.state.put(keys.roster(session_id), Roster(homes=homes))
    first = Progress(phase=Phase.ITERATING, awaited=len(homes), participants=len(homes), iteration=1)
    progress = open_step(ctx, session_id, first, within_s=agreed.round_s)
    ctx.emit("started", Started(session_id=session_id, homes=homes, deadline_s=progress.deadline_s))
    return progress


def _seat_everybody(ctx: Context, session: Session, seats: list[Seat]) -> None:
    """Give every seat its index and its starting trades."""
    session_id = session.session_id
    slots = session.terms.slots
    partners = len(seats) - 1
    exchange = session.terms.form is Form.EXCHANGE
    zero = Int64Array.zeros(slots if exchange else partners * slots)
    starts = [seat.trades if len(seat.trades) else zero for seat in seats]
    for index, (seat, start) in enumerate(zip(seats, starts, strict=True)):
        seated = replace(seat, index=index, trades=start, anchor=start if exchange else Int64Array(()))
        ctx.state.put(keys.seat(session_id, seat.party_id), seated)
    if exchange:
        prices = ctx.state.get(keys.prices(session_id), Prices)
        pooled = Int64Array(map(sum, zip(*starts, strict=True)))
        ctx.state.put(keys.prices(session_id), replace(prices, pooled_nano_kwh=pooled))
    else:
        zeros = Int64Array.zeros(len(seats) * partners // 2 * slots)
        ctx.state.put(keys.pairs(session_id), Pairs(p_hat_nano_kwh=zeros, multipliers_pico_per_kwh=zeros))
