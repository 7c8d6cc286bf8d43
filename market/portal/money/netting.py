"""Find the slots in which a home both bought and sold before delivery, because a bill has only their sum."""

from datetime import date
from typing import NamedTuple

from market.portal.context import own_household, the_portal


class NettedSlot(NamedTuple):
    """What a home has bought from neighbours in a slot, and sold to them; both are positive."""

    start_s: int
    bought_wh: int
    sold_wh: int


def netted_slots(day: date) -> list[NettedSlot]:
    """Return the slots of a day in which the ledger has set the home's purchases off against its sales."""
    portal = the_portal()
    views = portal.views
    party = portal.town.party(own_household().home)
    slots = portal.slots_of(day)
    trades = views.trades(party, slots)
    rows = zip(
        slots,
        trades.session.energy_wh,
        trades.orders.energy_wh,
        views.request_trades(party, slots).energy_wh,
        views.offer_trades(party, slots).energy_wh,
        views.firm_trades(party, slots).grid_wh or [0] * len(slots),
        strict=True,
    )
    found = []
    for start_s, session_wh, auction_wh, by_request_wh, offers_wh, grid_wh in rows:
        # Each part has only one direction. What a request bought from the utility is credited, not netted.
        parts_wh = session_wh, auction_wh - by_request_wh, by_request_wh - offers_wh - grid_wh, offers_wh
        bought_wh = sum(wh for wh in parts_wh if wh > 0)
        sold_wh = -sum(wh for wh in parts_wh if wh < 0)
        if bought_wh and sold_wh:
            found.append(NettedSlot(start_s, bought_wh, sold_wh))
    return found
