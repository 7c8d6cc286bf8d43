"""Skip a running demo ahead, one slot at a time, so that all duties and trades happen as usual."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import StoredTrade, TradeStage
from market.local_time import local_time
from market.service.market import Market
from market.service.schedule import agenda
from market.simulation.replay.network import JumpingClock
from market.storage.agenda import Duty, Event
from market.storage.clock import NOTICE_SKIP_S, ReplayClock

TIMEOUT_S: Final = 10
"""Real time in each slot that the agents get for the next step of a private trade, s."""

NIGHT_FROM_H, NIGHT_UNTIL_H = 22, 8


def is_night(market: Market) -> bool:
    """Tell whether a market's clock is in the hours in which little is traded."""
    hour = local_time(int(market.clock.seconds()), market.settings.zone).hour
    return not NIGHT_UNTIL_H <= hour < NIGHT_FROM_H


async def skip_slot(market: Market, desks: Sequence[PrivateTradeStore]) -> None:
    """Skip to the end of the slot under way; see `skip_to`."""
    coming = agenda(market.settings, after=(int(market.clock.seconds()), max(Duty)))
    await skip_to(next(event for event in coming if event.duty is Duty.SLOT), market, desks)


async def skip_to(duty: Event, market: Market, desks: Sequence[PrivateTradeStore]) -> None:
    """Move the clock of a running market to a duty, and return once the duty is done.

    Agents trade privately in real time, so each slot first waits for the trades on `desks`.
    """
    clock, slot_s = market.clock, market.settings.slot_s
    assert isinstance(clock, ReplayClock | JumpingClock)  # noqa: S101 - a demo has one of these
    while (now_s := int(clock.seconds())) < duty.at_s:
        with suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                await _until(
                    lambda: (
                        not any(
                            awaits_agents(one, clock.seconds()) for desk in desks for one in desk.trades()
                        )
                    )
                )
        to_s = min(market.settings.calendar.start_of(now_s) + slot_s, duty.at_s)
        clock.skip_to(to_s)
        await _journal_reaches(market, (to_s, Duty.SLOT))
    await _journal_reaches(market, (duty.at_s, duty.duty))


async def _journal_reaches(market: Market, place: tuple[int, Duty]) -> None:
    await _until(
        lambda: (last := market.records.last_entry()) is not None and (last.at_s, last.duty) >= place
    )


async def _until(is_done: Callable[[], bool]) -> None:
    while not is_done():
        await asyncio.sleep(NOTICE_SKIP_S)


def awaits_agents(trade: StoredTrade, now_s: float) -> bool:
    """Tell whether a trade's next step is up to an agent, and not to the family or the clock."""
    stage = trade.stage(int(now_s))
    if stage in (TradeStage.THEIR_TURN, TradeStage.AGREED):
        return True
    is_over = trade.delivery.stop < now_s
    return (
        is_over
        and not trade.is_declared
        and stage in (TradeStage.HELD, TradeStage.DELIVERED, TradeStage.PAID)
    )
