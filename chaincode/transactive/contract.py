"""The contract `transactive`: its queries, its functions, and who may call them.

All members can read a session's progress and prices, but only a home can read its own part. A step ends with
the last awaited action, or when the ledger's timer runs.
"""

from msgspec.structs import replace

from chaincode.api import Context, Contract, Forbidden, Int64Array, Page
from chaincode.api.records import organisation_of
from chaincode.api.versions import JOINT_COMMUNITIES
from chaincode.transactive import (
    admm,
    circle_rounds,
    circles,
    confirming,
    dropping,
    grid_limits,
    hosted,
    joint,
    keys,
    limits,
    masked,
    rounds,
    sessions,
)
from chaincode.transactive.messages import (
    BillRef,
    PageOfRecords,
    PageOfSessions,
    ParticipantView,
    SessionId,
    SessionSummary,
    SessionView,
)
from chaincode.transactive.records import (
    Bill,
    Dropped,
    Pairs,
    Phase,
    Prices,
    Progress,
    Residual,
    Roster,
    Seat,
    Session,
    Trade,
)
from chaincode.transactive.terms import Form


def read_session(ctx: Context, request: SessionId) -> SessionView:
    """Show a session: terms, phase, prices; to a participant also its decision, anchor and proposed trade.

    Raises
    ------
    NotFound, SessionDropped : no such session, or it is old
    """
    dropping.require_kept(ctx, request.session_id)
    session_id = request.session_id
    session = ctx.state.get(keys.session(session_id), Session)
    progress = ctx.state.get(keys.progress(session_id), Progress)
    prices = ctx.state.get(keys.prices(session_id), Prices)
    seat = ctx.state.find(keys.seat(session_id, ctx.caller.party_id), Seat)
    return SessionView(
        session=session,
        progress=progress,
        homes=ctx.state.get(keys.roster(session_id), Roster).homes,
        rho_nano=session.terms.rho_at(max(progress.iteration, 1)),
        mu_pico_per_kwh=prices.mu_pico_per_kwh,
        pooled_nano_kwh=prices.pooled_nano_kwh,
        own=None if seat is None else _own(ctx, session, progress, prices, seat),
    )


def list_residuals(ctx: Context, request: PageOfRecords) -> Page[Residual]:
    """Show the residuals of each ADMM iteration of a session, page by page."""
    dropping.require_kept(ctx, request.session_id)
    return ctx.state.page(
        Residual, "residual", request.session_id, limit=request.limit, bookmark=request.bookmark
    )


def read_bill(ctx: Context, request: BillRef) -> Bill:
    """Show a bill to its home, to a coordinator or to an auditor.

    Raises
    ------
    NotFound, SessionDropped : no such bill, or its session is old
    """
    if request.party_id != ctx.caller.party_id and ctx.caller.role == "home":
        raise Forbidden(needed="the bill's own home, a coordinator or an auditor")
    dropping.require_kept(ctx, request.session_id)
    return ctx.state.get(keys.bill(request.session_id, request.party_id), Bill)


def list_bills(ctx: Context, request: PageOfRecords) -> Page[Bill]:
    """Show a session's bills, page by page: all to a coordinator or auditor, its own homes' to a utility.

    A page may hold fewer than its limit, even none: go on until the bookmark is empty.
    """
    dropping.require_kept(ctx, request.session_id)
    page = ctx.state.page(Bill, "bill", request.session_id, limit=request.limit, bookmark=request.bookmark)
    if ctx.caller.role != UTILITY:
        return page
    own = [bill for bill in page.items if organisation_of(bill.party_id) == ctx.caller.organisation]
    return Page(items=own, bookmark=page.bookmark)


def list_sessions(ctx: Context, request: PageOfSessions) -> Page[SessionSummary]:
    """Show sessions and their progress, page by page. Only an archive node also lists dropped sessions."""
    if next(ctx.state.range(Dropped, "dropped"), None) is not None:
        ctx.recalls()
    page = ctx.state.page(Session, "session", limit=request.limit, bookmark=request.bookmark)
    lines = [
        SessionSummary(session=session, progress=ctx.state.get(keys.progress(session.session_id), Progress))
        for session in page.items
    ]
    return Page(items=lines, bookmark=page.bookmark)


def read_trades(ctx: Context, request: PageOfRecords) -> Page[Trade]:
    """Show proposed, then final trades in whole Wh, home by home, to a coordinator or an auditor."""
    dropping.require_kept(ctx, request.session_id)
    return ctx.state.page(Trade, "trade", request.session_id, limit=request.limit, bookmark=request.bookmark)


def _own(ctx: Context, session: Session, progress: Progress, prices: Prices, seat: Seat) -> ParticipantView:
    session_id, terms = session.session_id, session.terms
    trade = ctx.state.find(keys.trade(session_id, seat.party_id), Trade)
    own = ParticipantView(
        index=seat.index,
        limit_wh=seat.limit_wh,
        collateral_nano=seat.collateral_nano,
        decided=progress.phase is Phase.ITERATING and seat.iteration == progress.iteration,
        trades_nano_kwh=seat.trades,
        anchor_nano_kwh=seat.anchor,
        multipliers_pico_per_kwh=Int64Array(()),
        proposed_wh=None if trade is None else trade.trades_wh,
        trade_status=None if trade is None else trade.status,
    )
    if not progress.participants:
        return own
    if terms.form is Form.PAIRWISE:
        return _with_pairs(ctx.state.get(keys.pairs(session_id), Pairs), own, session, progress)
    if own.decided:
        return own
    anchor = rounds.next_anchor(seat, prices, terms, homes=progress.participants)
    return replace(own, anchor_nano_kwh=anchor)


def _with_pairs(pairs: Pairs, own: ParticipantView, session: Session, progress: Progress) -> ParticipantView:
    homes, slots = progress.participants, session.terms.slots
    p_hat, multipliers = pairs.p_hat_nano_kwh.values, pairs.multipliers_pico_per_kwh.values
    return replace(
        own,
        anchor_nano_kwh=Int64Array(admm.row_of(p_hat, own.index, homes=homes, slots=slots, mirrored=-1)),
        multipliers_pico_per_kwh=Int64Array(
            admm.row_of(multipliers, own.index, homes=homes, slots=slots, mirrored=1)
        ),
    )


transactive = Contract(
    "transactive", summary="Trading sessions: ADMM in integers, agreement on whole Wh, bills."
)

COORDINATOR, HOME, UTILITY, AUDITOR = "coordinator", "home", "utility", "auditor"
GRID_OPERATOR = "grid-operator"
MEMBERS = [COORDINATOR, HOME, AUDITOR]

transactive.transaction(roles=[COORDINATOR])(sessions.open_session)
transactive.transaction(roles=[HOME], agents=True)(sessions.join)
transactive.transaction(roles=[HOME], agents=True)(rounds.submit_decision)
transactive.transaction(roles=[HOME], agents=True)(confirming.confirm)
transactive.transaction(roles=[COORDINATOR], since=2)(hosted.invite_masked)
transactive.transaction(roles=[COORDINATOR], since=2)(masked.open_masked)
transactive.transaction(roles=[HOME, COORDINATOR], agents=True, since=2)(masked.join_masked)
transactive.transaction(roles=[HOME, COORDINATOR], agents=True, since=2)(masked.submit_masked)
transactive.transaction(roles=[COORDINATOR], since=3)(circles.open_circles)
transactive.transaction(roles=[HOME, COORDINATOR], agents=True, since=3)(circles.join_circle)
transactive.transaction(roles=[HOME, COORDINATOR], agents=True, since=3)(circles.submit_circle)
transactive.transaction(roles=[COORDINATOR], since=JOINT_COMMUNITIES)(joint.enter_joint)
transactive.transaction(roles=[GRID_OPERATOR], since=2)(grid_limits.set_group)
transactive.transaction(roles=[GRID_OPERATOR], since=2)(grid_limits.state_limits)
transactive.timer(masked.end_masked_round, since=2)
transactive.timer(circle_rounds.end_circle_round, since=3)
transactive.timer(sessions.start)
transactive.timer(rounds.update_duals)
transactive.timer(confirming.finalise)
transactive.timer(limits.forget)
transactive.timer(dropping.drop_session, since=2)
transactive.query(roles=MEMBERS)(read_session)
transactive.query(roles=MEMBERS, since=2)(masked.read_masked)
transactive.query(roles=MEMBERS, since=2)(masked.read_round)
transactive.query(roles=MEMBERS, since=3)(circles.read_circle)
transactive.query(roles=MEMBERS, since=JOINT_COMMUNITIES)(joint.read_joint)
transactive.query(roles=[COORDINATOR, AUDITOR], since=3)(circles.list_circle_seats)
transactive.query(roles=[COORDINATOR, AUDITOR], since=2)(hosted.list_hosted)
transactive.query(roles=[*MEMBERS, UTILITY, GRID_OPERATOR], since=2)(grid_limits.read_limits)
transactive.query(roles=MEMBERS)(list_residuals)
transactive.query(roles=MEMBERS)(list_sessions)
transactive.query(roles=MEMBERS)(read_bill)
transactive.query(roles=[COORDINATOR, UTILITY, AUDITOR])(list_bills)
transactive.query(roles=[COORDINATOR, AUDITOR])(read_trades)
