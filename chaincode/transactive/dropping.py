"""Dropping settled sessions five weeks after delivery, and emitting their bills as events (rules 2)."""

from msgspec.structs import replace

from chaincode.api import Context, Int64Array
from chaincode.api.versions import OLD_RECORDS_DROPPED
from chaincode.transactive import keys, limits
from chaincode.transactive.errors import SessionDropped
from chaincode.transactive.messages import BillsDropped, SessionId
from chaincode.transactive.records import Bill, Dropped, Session

KEPT_SETTLED_S = 35 * 86_400
"""How long after its delivery a settled session can be read."""

BILLS_IN_EVENT = 100


def drop_later(ctx: Context, session: Session) -> None:
    """Schedule the timer that drops a newly settled session, five weeks after its delivery."""
    if ctx.rules_version >= OLD_RECORDS_DROPPED:
        due = SessionId(session_id=session.session_id)
        ctx.schedule(session.terms.delivery().stop + KEPT_SETTLED_S, "drop_session", due)


def drop_session(ctx: Context, due: SessionId) -> None:
    """Remove a settled session from the state, and emit its bills; its id stays taken."""
    # READ
    session_id = due.session_id
    bills = dict(ctx.state.range(Bill, "bill", session_id))
    found = [*limits.keys_of(ctx, session_id), *bills]
    ctx.take_work(3 * len(found))
    # WRITE
    for key in found:
        ctx.state.drop(key)
    ctx.state.put(keys.dropped(session_id), Dropped(height=ctx.block.height))
    listed = list(bills.values())
    for first in range(0, len(listed), BILLS_IN_EVENT):
        page = listed[first : first + BILLS_IN_EVENT]
        event = BillsDropped(
            session_id=session_id,
            prices_nano_per_wh=page[0].prices_nano_per_wh,
            bills=[replace(bill, prices_nano_per_wh=Int64Array(())) for bill in page],
            left=len(listed) - first - len(page),
        )
        ctx.emit("bills_dropped", event)


def require_kept(ctx: Context, session_id: str) -> None:
    """Raise `SessionDropped` if a session has been dropped and this node has no copy of it."""
    dropped = ctx.state.find(keys.dropped(session_id), Dropped)
    if dropped is not None and not ctx.recalls(keys.session(session_id)):
        raise SessionDropped(session_id=session_id, height=dropped.height)
