"""Confirming a session's trades: homes accept the rounded proposal, keep their decision, or withdraw.

`proposals` computes what they are asked to accept.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from chaincode.api import Context, Forbidden, InvalidArgument
from chaincode.transactive import keys, sessions
from chaincode.transactive.errors import ClosedProposal, NotAParticipant, NotAwaited, SavingTooLarge
from chaincode.transactive.messages import Confirm, Proposed, Receipt, StepDeadline
from chaincode.transactive.proposals import first_proposal, is_settled, next_proposal, with_answer
from chaincode.transactive.records import Phase, Progress, Seat, Session, Trade, TradeStatus
from chaincode.transactive.settlement import pay_withdrawals, settle
from chaincode.transactive.terms import Absent

MAX_PROPOSALS = 10
"""Maximum number of proposals. After that, homes that do not agree are held to their own decisions."""


def propose(
    ctx: Context, session: Session, progress: Progress, seats: Sequence[Seat], *, held: Sequence[bool]
) -> Progress:
    """Make the first proposal of trades to all participants; see `first_proposal` for `held`."""
    trades = first_proposal(seats, session.terms, held=held)
    return _put_forward(ctx, session, replace(progress, phase=Phase.CONFIRMING), trades)


def confirm(ctx: Context, request: Confirm) -> Receipt:
    """Accept or refuse the caller's proposed trade. The last answer settles, or causes a new proposal.

    Raises
    ------
    NotAParticipant : the caller has no trade in this session
    WrongPhase, ClosedProposal : no proposal is open, or another one
    NotAwaited : the caller has answered, or its trade stands without an answer
    Forbidden : an agent declares a saving, which its home would pay
    InvalidArgument, SavingTooLarge : the answer contradicts itself, or declares more than the terms allow
    """
    # READ
    session_id, party_id = request.session_id, ctx.caller.party_id
    session = ctx.state.get(keys.session(session_id), Session)
    progress = ctx.state.get(keys.progress(session_id), Progress)
    # CHECK
    if not ctx.state.exists(keys.seat(session_id, party_id)):
        raise NotAParticipant(party_id=party_id, session_id=session_id)
    sessions.require_phase(progress, Phase.CONFIRMING)
    if request.proposal != progress.proposal:
        raise ClosedProposal(proposal=request.proposal, current=progress.proposal)
    trade = ctx.state.get(keys.trade(session_id, party_id), Trade)
    if trade.status is not TradeStatus.AWAITED:
        raise NotAwaited(proposal=progress.proposal, status=trade.status.value)
    _check_answer(request, session)
    if request.saving_nano and ctx.caller.mandate is not None:
        raise Forbidden(needed="the home's own key, to declare a saving")
    # WRITE
    progress = replace(progress, present=progress.present + 1)
    ctx.state.put(keys.trade(session_id, party_id), with_answer(trade, request))
    if progress.present == progress.awaited:
        progress = _close(ctx, session, progress)
    else:
        ctx.state.put(keys.progress(session_id), progress)
    return Receipt(session_id=session_id, progress=progress)


def finalise(ctx: Context, due: StepDeadline) -> None:
    """End a proposal at its deadline: propose anew to the homes that confirmed, or void the session."""
    found = sessions.overdue_step(ctx, due)
    if found is not None:
        _close(ctx, *found)


def _check_answer(request: Confirm, session: Session) -> None:
    if request.accept and request.withdraw:
        raise InvalidArgument(reason="withdraw contradicts accept: leave one of them out")
    if request.saving_nano and not request.accept:
        raise InvalidArgument(reason="saving_nano needs accept")
    if request.saving_nano > session.terms.saving_limit_nano:
        raise SavingTooLarge(limit_nano=session.terms.saving_limit_nano)


def _close(ctx: Context, session: Session, progress: Progress) -> Progress:
    if sessions.delivery_has_begun(ctx, session.terms.slot_start_s):
        return sessions.void_session(ctx, session, progress, reason="delivery-has-begun")
    terms = session.terms
    trades = [trade for _, trade in ctx.state.range(Trade, "trade", session.session_id)]
    if terms.absent is Absent.ZERO:
        trades = [
            replace(trade, status=TradeStatus.WITHDRAWN) if trade.status is TradeStatus.AWAITED else trade
            for trade in trades
        ]
    if all(map(is_settled, trades)):
        return settle(ctx, session, progress, trades)
    seats = sessions.load_seats(ctx, session.session_id)
    following = next_proposal(trades, seats, terms, asks=True)
    ends = progress.proposal == MAX_PROPOSALS or sessions.delivery_has_begun(
        ctx, terms.slot_start_s - terms.confirm_s
    )
    if following is None or (ends and not all(map(is_settled, following))):
        following = next_proposal(trades, seats, terms, asks=False)
    if following is None:
        pay_withdrawals(ctx, session, trades)
        return sessions.void_session(ctx, session, progress, reason="nobody-can-balance")
    return _put_forward(ctx, session, progress, following)


def _put_forward(ctx: Context, session: Session, progress: Progress, trades: list[Trade]) -> Progress:
    """Store a proposal and wait for the homes whose trades it changes; settle at once if there are none."""
    session_id = session.session_id
    for trade in trades:
        ctx.state.put(keys.trade(session_id, trade.party_id), trade)
    awaited = [trade.party_id for trade in trades if trade.status is TradeStatus.AWAITED]
    progress = replace(progress, proposal=progress.proposal + 1, awaited=len(awaited), present=0)
    if not awaited:
        return settle(ctx, session, progress, trades)
    progress = sessions.open_step(ctx, session_id, progress, within_s=session.terms.confirm_s)
    proposed = Proposed(
        session_id=session_id, proposal=progress.proposal, awaited=awaited, deadline_s=progress.deadline_s
    )
    ctx.emit("proposal", proposed)
    return progress


MOST_PROPOSALS = MAX_PROPOSALS  # installed plug-ins may import this name
