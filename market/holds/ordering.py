"""Order new purses, paid from a home's account or an old purse, and activate them once they are signed."""

from typing import Final

from chaincode.api import AlreadyExists, NotFound, Record
from chaincode.escrow.purses import SIGN_S
from chaincode.escrow.records import Exit, Order, Ordered, OrderRef
from chaincode.escrow.statements import purpose_of
from market.holds.errors import NodeRefused, NotHeld
from market.holds.home import PurseOwner
from network.client import Refused

CANCEL_S: Final = 60
"""Extra time before an expired order is cancelled, s, to allow for clock skew."""


async def order_purses(home: PurseOwner, amount_nano: int, count: int = 1) -> str:
    """Pay for new purses out of the home's account; return the order's id.

    Raises
    ------
    Refused : the organisation signs no such amount, or the account has too little
    """
    series = await home.series((await home.nodes()).term.number, amount_nano)
    order = home.wallet.order(series, count)
    await _place(home, order)
    return purpose_of(order)


async def fill_purses(home: PurseOwner) -> list[str]:
    """Activate the ordered purses that the organisation has signed; return the IDs of the other orders.

    An order that the ledger does not know was never sent, and is placed now. One that nobody has signed
    in time is cancelled, and its money comes back.
    """
    waiting = []
    for order_id, purses in home.wallet.unsigned().items():
        first = purses[0]
        series = await home.series(first.place.term, first.place.amount_nano)
        ordered = await find_order(home, first.place.term, order_id)
        if ordered is not None and ordered.signatures:
            home.wallet.fill(series, order_id, ordered.signatures)
            home.compared |= {purse.name for purse in purses}
            continue
        waiting.append(order_id)
        if ordered is None and first.paid_by is not None:
            await _pay_again(home, order_id, first.paid_by)
        elif ordered is None:
            await _place(home, home.wallet.order_again(series, order_id))
        elif ordered is not None and home.now_s() > ordered.made_at_s + SIGN_S + CANCEL_S:
            reference = OrderRef(term=first.place.term, organisation=home.organisation, order_id=order_id)
            if first.paid_by is None:
                await home.cancel_order(reference)
            else:  # under the home's name, this would tell whose purse has paid
                await home.relay("cancel_order", reference, Record)
            home.wallet.forget(order_id)
    return waiting


async def _pay_again(home: PurseOwner, order_id: str, purse: str) -> None:
    """Resubmit a purse's payment for an order if its commitment is still open; else forget the order."""
    for held, purpose in home.wallet.promises(purse):
        is_open = home.now_s() <= held.commitment.expires_at_s
        if is_open and isinstance(purpose, Exit) and purpose.order and purpose_of(purpose.order) == order_id:
            try:
                await home.complete(purse)
            except NotHeld:  # the commitment expires within an hour, and other orders must not wait for it
                return
            await home.exit(home.wallet.promises(purse)[held.commitment.number - 1].held, purpose)
            return
    home.wallet.forget(order_id)


async def renew_purse(home: PurseOwner, purse: str, amount_nano: int, count: int = 1) -> None:
    """Move a purse's money into new purses that cannot be linked to it. This works after its term, too."""
    old = home.wallet.purse(purse)
    newest = await home.nodes()
    series = await home.series(newest.term.number, amount_nano)
    way = Exit(order=(order := home.wallet.order(series, count, paid_by=purse)))
    if await home.is_over(old):
        await home.reclaim_to(old, way)
    else:
        await home.leave(old, way, order.total_nano)


async def _place(home: PurseOwner, order: Order) -> None:
    """Place an order, unless the ledger has it already."""
    try:
        await home.submit_order(order)
    except Refused as refusal:
        if refusal.code != AlreadyExists.code:
            home.wallet.forget(purpose_of(order))
            raise


async def find_order(home: PurseOwner, term: int, order_id: str) -> Ordered | None:
    """Return an order as the ledger has it.

    One that bears the home's name is asked for under that name, because hold nodes see the home's purses
    and must not learn whose they are.
    """
    reference = OrderRef(term=term, organisation=home.organisation, order_id=order_id)
    try:
        if home.wallet.unsigned(order_id)[order_id][0].paid_by is None:
            return await home.client.evaluate("escrow:read_order", reference, Ordered)
        return await home.relay("read_order", reference, Ordered)
    except (NodeRefused, Refused) as refusal:
        if refusal.code == NotFound.code:
            return None
        raise
