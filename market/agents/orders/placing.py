"""When agents order, and the steps from their measurements to their orders."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from itertools import compress
from typing import Final

import numpy as np

from chaincode.api.context import Mandate
from chaincode.auction.messages import ExposureRef, PlaceOrder
from chaincode.auction.records import MAX_ORDERS, Exposure, Order, OrderTerms
from chaincode.metering.prices import prices_of
from chaincode.metering.records import Period, PeriodRef
from chaincode.registry.records import Client, PageOfAgents
from market.agents.agent import Agent
from market.agents.forecast.community import find_record
from market.agents.forecast.outlook import TOGETHER
from market.agents.ledger import OwnLedger, exchange_over
from market.agents.main_loop import slots_ahead
from market.agents.market_kind import kind_of
from market.agents.orders.demand import OrderSlot, orders_by_readings, past_meters_wh, wanted_meters_wh
from market.agents.orders.ladder import Bidders, orders_of
from market.agents.position import read_positions
from market.agents.private.desk import PrivateTradeStore
from market.endpoint import LedgerClient
from market.executor import INLINE, Executor
from market.homes.checks import FloatArray
from market.local_time import SlotCalendar
from network.client import Refused, list_all_async
from wattloom.logs import log

LEAD_S: Final = 150
"""Agents order this long before a book closes, s."""


def order_time_s(start_s: int, gate_closure_s: int) -> int:
    """Return when agents order for the slot that begins at `start_s`."""
    return start_s - gate_closure_s - LEAD_S


def order_slot(calendar: SlotCalendar, at_s: int, gate_closure_s: int) -> OrderSlot:
    """Return the slot that contains `at_s`, and the slot for which agents order during it."""
    present_s = calendar.start_of(at_s)
    start_s = calendar.start_of(present_s + gate_closure_s + LEAD_S - 1) + calendar.slot_s
    return OrderSlot(present_s, start_s)


async def find_orders(
    agents: Sequence[Agent],
    slot: OrderSlot,
    period: Period,
    *,
    promised: Sequence[Exposure],
    mandates: Sequence[Mandate],
    executor: Executor = INLINE,
    places: int = MAX_ORDERS,
) -> list[list[OrderTerms]]:
    """Return each agent's orders for a slot of a peer-to-peer period. Ledger and tariff errors are raised."""
    found = stream_orders(
        agents, slot, period, promised=promised, mandates=mandates, executor=executor, places=places
    )
    by_home = {home: orders async for home, orders in found}
    return [by_home.get(agent.household.home, []) for agent in agents]


async def stream_orders(
    agents: Sequence[Agent],
    slot: OrderSlot,
    period: Period,
    *,
    promised: Sequence[Exposure],
    mandates: Sequence[Mandate],
    executor: Executor,
    places: int = MAX_ORDERS,
) -> AsyncIterator[tuple[str, list[OrderTerms]]]:
    """Yield homes' names and orders as they are found. The agents share `places` places in the book."""
    if not agents:
        return
    ledger = agents[0].ledger
    homes = [agent.household for agent in agents]
    ahead = slots_ahead(agents, slot.start_s)
    planned = [row for row, agent in enumerate(agents) if not orders_by_readings(agent, slot)]
    exchange = await exchange_over(ledger, [homes[row] for row in planned], ahead) if planned else None
    levels = await ledger.book_levels(ahead[:1]) if exchange is None else exchange.book_levels
    if levels is None:
        return
    prices = prices_of(period)[ledger.calendar.place(slot.start_s)[1]]
    expected_level = float(levels[0])
    exchange_rows = {row: number for number, row in enumerate(planned)}

    def find(rows: list[int]) -> list[list[OrderTerms]]:
        by_readings = [row not in exchange_rows for row in rows]
        past_wh = past_meters_wh([agents[row] for row in compress(rows, by_readings)], slot)
        wanted: dict[int, FloatArray] = {}
        if exchange is not None and (by_plans := [row for row in rows if row in exchange_rows]):
            own = exchange.of([exchange_rows[row] for row in by_plans])
            found = wanted_meters_wh([agents[row] for row in by_plans], slot, own)
            wanted = dict(zip(by_plans, found, strict=True))
        meters_wh = np.full((len(rows), max([past_wh.shape[1], *map(len, wanted.values())])), np.nan)
        meters_wh[by_readings, : past_wh.shape[1]] = past_wh
        for row, own_wh in wanted.items():
            meters_wh[row - rows[0], : len(own_wh)] = own_wh
        bidders = Bidders.of(
            [mandates[row] for row in rows],
            [promised[row] for row in rows],
            [homes[row].boldness.share for row in rows],
        )
        orders = orders_of(
            meters_wh,
            prices,
            expected_level,
            bidders,
            slot_s=period.slot_s,
            stand_ins=bool(period.stand_ins),
            most_orders=places // len(agents),
        )
        return orders.terms()

    for first in range(0, len(agents), TOGETHER):
        rows = list(range(len(agents))[first : first + TOGETHER])
        for row, orders in zip(rows, await executor.between_ticks(find, rows), strict=True):
            yield homes[row].home, orders


async def read_own_mandate(client: LedgerClient, public_key: bytes) -> Mandate | None:
    """Return the mandate of the agent that has this key; None if its home has withdrawn it."""
    agents = list_all_async(client, "registry:list_agents", PageOfAgents(), Client)
    return next(iter([each.mandate async for each in agents if each.public_key == public_key]), None)


async def place_own_orders(
    agent: Agent, ledger: OwnLedger, slot: OrderSlot, *, public_key: bytes, desk: PrivateTradeStore
) -> int:
    """Place the orders of an agent that has its own key, and return their number. May raise `ClientError`.

    It does nothing on a day with sharing. `desk` holds the home's private trades.
    """
    calendar = ledger.calendar
    day = calendar.day(slot.start_s)
    if not (agent.household.agent_orders and agent.household.trades_on(day) and ledger.market_id):
        return 0
    organisation = ledger.party_id.partition(".")[0]
    ref = PeriodRef(organisation=organisation, slot_start_s=calendar.slots_of(day).start)
    period = await find_record(ledger.client, "metering:read_period", ref, Period)
    if period is None or kind_of(period) == "sharing":
        return 0
    if (mandate := await read_own_mandate(ledger.client, public_key)) is None:
        return 0
    own = ExposureRef(market_id=ledger.market_id, slot_start_s=slot.start_s, party_id=ledger.party_id)
    in_auction = await ledger.client.evaluate("auction:read_exposure", own, Exposure)
    slots = range(slot.start_s, slot.start_s + calendar.slot_s, calendar.slot_s)
    promised = await asyncio.to_thread(read_positions, desk, slots, [in_auction], now_s=slot.present_s)
    [orders] = await find_orders([agent], slot, period, promised=promised, mandates=[mandate])
    for number, terms in enumerate(orders):
        order = PlaceOrder(market_id=ledger.market_id, slot_start_s=slot.start_s, terms=terms)
        try:
            await ledger.client.submit("auction:place_order", order, Order)
        except Refused as refusal:  # such as for a book that has just closed, or for lack of credit
            log.info("order refused", home=agent.household.home, code=refusal.code)
            return number
    return len(orders)
