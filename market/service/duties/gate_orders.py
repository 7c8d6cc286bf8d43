"""In a peer-to-peer market, let the hosted agents order shortly before each book closes.

This has no entry of its own in the journal. Its note becomes part of the next slot's.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from itertools import zip_longest

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import Exposure
from chaincode.metering.records import Period, is_peer_to_peer
from market.agents.agent import Agent
from market.agents.orders.demand import OrderSlot
from market.agents.orders.placing import find_orders, order_slot, order_time_s
from market.agents.position import read_positions
from market.negotiation.errors import Unreadable
from market.service.duties.order_amounts import read_exposures
from market.service.duties.orders import send_orders
from market.service.duties.registration import gather
from market.service.duties.sessions import client_ids_of, mandates_of
from market.service.market import Market
from market.service.private_trading import desk_of
from market.town.agenda import INCOMPLETE, DutyResult
from market.town.clock import LedgerClock
from market.town.order_books import ask_misfit
from wattloom.errors import WattloomError
from wattloom.health import is_foreseen, reason_of
from wattloom.logs import log
from wattloom.processes import check_stop


async def order_before(market: Market, at_s: int) -> None:
    """If orders are due in the slot under way before `at_s`, wait for their time and place them."""
    gate_closure_s = 60 * market.settings.trading.gate_closure_minutes
    slot = order_slot(market.settings.calendar, at_s - 1, gate_closure_s)
    due_s = order_time_s(slot.start_s, gate_closure_s)
    if due_s >= at_s or slot.start_s <= market.ordered_for_s:
        return
    if not any(home.agent_orders for home in market.homes):
        return
    with suppress(WattloomError):  # the ledger may be back in time
        if await _peer_to_peer_period(market, slot) is None:
            return
    if not isinstance(market.clock, LedgerClock):  # a test ledger's time is too fast for the usual lead
        await market.clock.wait_until(due_s)
    market.ordered_for_s = slot.start_s
    if market.clock.seconds() > slot.start_s - gate_closure_s:
        market.gate_orders = DutyResult("no orders: the book had closed", INCOMPLETE)
        return
    try:
        market.gate_orders = await _order(market, slot, due_s)
    except Exception as error:
        check_stop()
        log.warning("no orders are placed", reason=reason_of(error), exc_info=not is_foreseen(error))
        market.gate_orders = DutyResult(f"no orders: {reason_of(error)}", INCOMPLETE)


async def _peer_to_peer_period(market: Market, slot: OrderSlot) -> Period | None:
    period = await market.period(market.day(slot.start_s))
    return period if period is not None and is_peer_to_peer(period) else None


async def _order(market: Market, slot: OrderSlot, due_s: int) -> DutyResult:
    if (period := await _peer_to_peer_period(market, slot)) is None:
        return DutyResult()
    if misfit := await ask_misfit(market.utility, market.settings, slot.start_s):
        return DutyResult(f"no orders: {misfit}", INCOMPLETE)
    await gather(market, market.day(slot.present_s))
    if market.before_gate is not None:
        await market.before_gate(slot, due_s)
    day = market.day(slot.start_s)
    hosted = await market.hosting.agents_at(market.homes, due_s)
    agents = [each for each in hosted if each.household.agent_orders and each.household.trades_on(day)]

    names = [agent.household.home for agent in agents]
    client_ids, without_key = await asyncio.to_thread(client_ids_of, market, names)
    mandates = await mandates_of(market, client_ids)
    exposures = await read_exposures(market, slot.start_s)
    promised, unreadable = await asyncio.to_thread(_promised, market, agents, exposures, slot)
    agents = [agent for agent in agents if agent.household.home in promised.keys() & mandates.keys()]

    names = [agent.household.home for agent in agents]
    found = await find_orders(
        agents,
        slot,
        period,
        promised=[promised[name] for name in names],
        mandates=[mandates[name] for name in names],
        executor=market.hosting.executor,
    )
    # Each home's first order goes first, in case the book closes before all have arrived.
    orders = [
        (name, PlaceOrder(market_id=market.settings.market_id, slot_start_s=slot.start_s, terms=terms))
        for same_rank in zip_longest(*found)
        for name, terms in zip(names, same_rank, strict=True)
        if terms is not None
    ]
    sent_s = min(due_s, int(market.clock.seconds()))
    return await send_orders(
        market, orders, due_s=sent_s, without_key=list(without_key), unreadable=unreadable
    )


def _promised(
    market: Market, agents: Sequence[Agent], exposures: dict[str, Exposure], slot: OrderSlot
) -> tuple[dict[str, Exposure], list[str]]:
    """Return what each home has promised in the slot, and the homes whose private trades cannot be read."""
    slots = range(slot.start_s, slot.start_s + market.settings.slot_s, market.settings.slot_s)
    promised, unreadable = {}, []
    for name in (agent.household.home for agent in agents):
        party_id = market.town.party(name)
        in_auction = exposures.get(party_id) or Exposure(party_id=party_id)
        try:
            desk = desk_of(market.town, name)
            [promised[name]] = read_positions(desk, slots, [in_auction], now_s=slot.present_s)
        except Unreadable:
            unreadable.append(name)
    return promised, unreadable
