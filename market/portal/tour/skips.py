"""The duties to which a demo's visitor can skip ahead."""

from collections.abc import Iterator
from typing import Final

from market.agents.private.trade import TradeStage
from market.portal.context import Portal
from market.service.private_trading import desk_of
from market.service.schedule import agenda
from market.storage.agenda import Duty, Event
from wattloom import DAY_S

NOT_AGREED: Final = (TradeStage.YOUR_TURN, TradeStage.DECLINED, TradeStage.WITHDRAWN, TradeStage.EXPIRED)

LOOKS_AHEAD_S: Final = 3 * DAY_S


def next_session_or_bill(portal: Portal, now_s: int) -> Event:
    """Return the next planning session or the next morning's bills, whichever comes first."""
    return next(event for event in _coming(portal, now_s) if event.duty in (Duty.SESSION, Duty.BILL))


def bill_of_last_trade(portal: Portal, home: str, now_s: int) -> Event | None:
    """Return the duty that bills the last trade that a family has made itself; None if all are billed."""
    bills = (event for event in _coming(portal, now_s) if event.duty is Duty.BILL)
    bill = next(bills)
    starts_s = _trade_starts_s(portal, home, from_s=bill.subject_s, now_s=now_s)
    if not starts_s:
        return None
    midnight_s, _ = portal.town.settings.calendar.place(max(starts_s))
    while bill.subject_s < midnight_s:
        bill = next(bills)
    return bill


def _coming(portal: Portal, now_s: int) -> Iterator[Event]:
    return agenda(portal.town.settings, after=(now_s, max(Duty)))


def _trade_starts_s(portal: Portal, home: str, *, from_s: int, now_s: int) -> list[int]:
    """Return when a home's own orders, answered requests and private trades begin, from a time on."""
    orders = portal.accounts.orders.since(home, from_s)
    starts_s = [order.slot_start_s for order in orders if not order.is_withdrawn]
    slots = range(from_s, from_s + LOOKS_AHEAD_S, portal.town.settings.slot_s)
    requested = portal.views.request_trades(portal.town.party(home), slots)
    starts_s += [start_s for start_s, wh in zip(slots, requested.energy_wh, strict=True) if wh]
    private = [trade for trade in desk_of(portal.town, home).trades() if trade.stage(now_s) not in NOT_AGREED]
    starts_s += [trade.delivery.start for trade in private if trade.delivery.start >= from_s]
    return starts_s
