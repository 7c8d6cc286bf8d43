"""An agent at home orders in a peer-to-peer market, if its family has turned that on."""

from typing import Final

from market.agents.agent import Agent
from market.agents.forecast.forecasts import LOAD_DAYS
from market.agents.ledger import OwnLedger
from market.agents.orders.placing import LEAD_S, order_slot, order_time_s, place_own_orders
from market.agents.private.desk import PRIVATE, PrivateTradeStore
from market.home_app.link import MarketLink
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from wattloom.logs import log

ORDERS_S: Final = 30
"""Interval at which the agent checks whether it is time to order, s."""


class OwnOrders:
    """Places the orders for each slot once."""

    def __init__(self, link: MarketLink) -> None:
        self._link = link
        self._ordered_for_s = 0

    async def place(self, agent: Agent, ledger: OwnLedger) -> None:
        """Place the next slot's orders if its book is about to close. May raise `ClientError`."""
        link, clock = self._link, self._link.clock
        if link.facts.ordering is None or not clock.is_known or clock.problem():
            return
        now_s = clock.now_s()
        gate_closure_s = link.facts.ordering.gate_closure_s
        slot = order_slot(ledger.calendar, now_s, gate_closure_s)
        # A simulated clock may pass the usual lead within one pause.
        from_s = order_time_s(slot.start_s, gate_closure_s) - LEAD_S * (clock.pace - 1)
        if slot.start_s == self._ordered_for_s or not from_s <= now_s <= slot.start_s - gate_closure_s:
            return
        if agent.plan is None or agent.plan.from_s != slot.present_s:
            return  # the plan of this slot is still being made
        if agent.devices is None:
            learn_from_bills(link)
        desk = PrivateTradeStore(link.folder.path / PRIVATE)
        public_key = link.folder.key.public_key.spki
        if placed := await place_own_orders(agent, ledger, slot, public_key=public_key, desk=desk):
            log.info("the agent has placed orders", orders=placed, slot_start_s=slot.start_s)
        self._ordered_for_s = slot.start_s


def learn_from_bills(link: MarketLink) -> None:
    """Store the last bills' energy as meter readings, which are all that a home without devices knows."""
    store = link.store
    for bill in link.bills[-LOAD_DAYS:]:
        reading = Reading(net_wh=bill.metered_wh, quality=[Quality.MEASURED] * len(bill.metered_wh))
        store.put_readings(bill.start_s, {store.known.home: reading}, source=Source.METER)
