"""In a peer-to-peer market, let the hosted agents order shortly before each book closes.

This has no entry of its own in the journal. Its note becomes part of the next slot's.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NoReturn

from chaincode.auction.batch_records import MAX_BATCHED_ORDERS
from chaincode.auction.records import Exposure
from chaincode.metering.records import Period, is_peer_to_peer
from market.agents.agent import Agent
from market.agents.orders.demand import OrderSlot
from market.agents.orders.placing import order_slot, order_time_s, stream_orders
from market.agents.position import read_positions
from market.agents.private.desk import PRIVATE
from market.negotiation.errors import Unreadable
from market.service.duties.order_amounts import read_exposures
from market.service.duties.order_batches import delegated_mandates, send_batches
from market.service.duties.orders import with_left_out
from market.service.duties.registration import gather
from market.service.market import Market
from market.service.order_books import ask_misfit
from market.service.private_trading import desk_of
from market.storage.agenda import INCOMPLETE, DutyResult
from market.storage.clock import LedgerClock, LiveClock
from wattloom.errors import WattloomError
from wattloom.health import Part, is_foreseen, reason_of
from wattloom.logs import log
from wattloom.messages import Message, message_of, messages_in
from wattloom.processes import check_stop
from wattloom.supervision import Task

ORDERING: Final = Task(
    Part.MARKET,
    "ordering",
    "Hosted homes of a peer-to-peer market: their agents place no orders, so they pay their tariff.",
    "Remove the cause that the check names.",
    does="hosted agents order before each book closes",
)


async def keep_ordering(market: Market) -> NoReturn:
    """Order in every slot beside the agenda, so that no order waits for a session, bills or invoices."""
    while True:
        now_s = int(market.clock.seconds())
        end_s = market.settings.calendar.start_of(now_s) + market.settings.slot_s
        market.tasks.works(ORDERING)
        await order_before(market, end_s)
        await market.clock.wait_until(end_s)


async def order_before(market: Market, at_s: int) -> None:
    """If orders are due in the slot under way before `at_s`, wait for their time and place them."""
    gate_closure_s = 60 * market.settings.trading.gate_closure_minutes
    slot = order_slot(market.settings.calendar, at_s - 1, gate_closure_s)
    due_s = order_time_s(slot.start_s, gate_closure_s)
    if due_s >= at_s or slot.start_s <= market.ordered_for_s:
        return
    homes = market.homes
    if isinstance(market.clock, LiveClock) and market.settings.trading.kind == "peer-to-peer":
        homes = await asyncio.to_thread(market.records.households)  # the agenda may still be at yesterday
    willing = [home for home in homes if home.agent_orders]
    if not willing:
        return
    with suppress(WattloomError):  # the ledger may be back in time
        if await _peer_to_peer_period(market, slot) is None:
            return
        if not market.ordered_for_s:  # the first delegations can take minutes
            await delegated_mandates(
                market, [home.home for home in willing if home.is_hosted and home.home in market.on_ledger]
            )
    if not isinstance(market.clock, LedgerClock):  # a test ledger's time is too fast for the usual lead
        await market.clock.wait_until(due_s)
    market.ordered_for_s = slot.start_s
    result = DutyResult(Message("no orders: the book had closed"), INCOMPLETE)
    try:
        if market.clock.seconds() <= slot.start_s - gate_closure_s:
            result = await _order(market, slot, due_s)
    except Exception as error:
        check_stop()
        log.warning("no orders are placed", reason=reason_of(error), exc_info=not is_foreseen(error))
        result = DutyResult(Message("no orders: %(reason)s", reason=reason_of(error)), INCOMPLETE)
    # A late agenda may not have recorded earlier notes yet.
    if result.note and message_of(result.note) not in messages_in(market.gate_orders.note):
        market.gate_orders = DutyResult.join([market.gate_orders, result])


async def _peer_to_peer_period(market: Market, slot: OrderSlot) -> Period | None:
    period = await market.period(market.day(slot.start_s))
    return period if period is not None and is_peer_to_peer(period) else None


async def _order(market: Market, slot: OrderSlot, due_s: int) -> DutyResult:
    if (period := await _peer_to_peer_period(market, slot)) is None:
        return DutyResult()
    if misfit := await ask_misfit(market.utility, market.settings, slot.start_s):
        return DutyResult(Message("no orders: %(reason)s", reason=misfit), INCOMPLETE)
    if market.order_instead is not None and await market.order_instead(slot.start_s):
        return DutyResult()
    agents = await _ordering_agents(market, slot, due_s)
    names = [agent.household.home for agent in agents]
    mandates, without_key = await delegated_mandates(market, names)
    exposures = await read_exposures(market, slot.start_s)
    promised, unreadable = await asyncio.to_thread(_promised, market, agents, exposures, slot)
    able = promised.keys() & mandates.keys()
    names = [name for name in names if name in able]
    found = stream_orders(
        [agent for agent in agents if agent.household.home in able],
        slot,
        period,
        promised=[promised[name] for name in names],
        mandates=[mandates[name] for name in names],
        executor=market.hosting.executor,
        places=MAX_BATCHED_ORDERS,
    )
    has_seller = any(each.selling_wh for each in exposures.values())
    result = await send_batches(market, slot.start_s, found, on_standby=not has_seller)
    return with_left_out(result, without_key=without_key, unreadable=unreadable)


async def _ordering_agents(market: Market, slot: OrderSlot, due_s: int) -> list[Agent]:
    """Return the hosted agents whose families let them order in the slot."""
    today = market.day(slot.present_s)
    if isinstance(market.clock, LiveClock):  # a duty may be using `market.homes` for another day
        households = await asyncio.to_thread(market.records.households)
        homes = [home for home in households if home.takes_part(today) and home.home in market.on_ledger]
    else:
        await gather(market, today)
        homes = list(market.homes)
    if market.before_gate is not None:
        await market.before_gate(slot, due_s)
    day = market.day(slot.start_s)
    hosted = await market.hosting.agents_at(homes, due_s)
    return [agent for agent in hosted if agent.household.agent_orders and agent.household.trades_on(day)]


def _promised(
    market: Market, agents: Sequence[Agent], exposures: dict[str, Exposure], slot: OrderSlot
) -> tuple[dict[str, Exposure], list[str]]:
    """Return what each home has promised in the slot, and the homes whose private trades cannot be read."""
    slots = range(slot.start_s, slot.start_s + market.settings.slot_s, market.settings.slot_s)
    with_folder = {path.name for path in (market.town.path / PRIVATE).glob("*")}
    promised, unreadable = {}, []
    for name in (agent.household.home for agent in agents):
        party_id = market.town.party(name)
        in_auction = exposures.get(party_id) or Exposure(party_id=party_id)
        if name not in with_folder:
            promised[name] = in_auction
            continue
        try:
            desk = desk_of(market.town, name)
            [promised[name]] = read_positions(desk, slots, [in_auction], now_s=slot.present_s)
        except Unreadable:
            unreadable.append(name)
    return promised, unreadable
