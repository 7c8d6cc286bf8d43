"""What an agent can sell in private within the next 24 hours, and what that energy would earn otherwise."""

import asyncio
from collections.abc import Mapping, Sequence
from datetime import date
from typing import Final, NamedTuple

from msgspec.structs import replace

from chaincode.auction.records import Exposure
from market.agents.agent import Agent
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.main_loop import slots_ahead
from market.agents.private.surplus import coming_exposures, expected_net_wh, surplus_after
from market.agents.private.trade import QUARTER_S, StoredOffer, StoredTrade, promised_wh
from market.endpoint import LedgerClient
from market.local_time import SlotCalendar
from market.negotiation.terms import Side
from network.client import Refused
from network.transactions import TransactionExpired
from wattloom.logs import log

UNBACKED_SHARE: Final = 0.5
"""The share of its forecast surplus that a home sells if no steered battery can make up for clouds."""


class SaleOutlook(NamedTuple):
    """A home's figures by slot start. Slots in which it cannot sell, or that are unknown, are left out.

    Attributes
    ----------
    surplus_wh : the export on which it can rely, less its sales in the auction
    prices : what a kWh would earn the home without a private trade, and what it would cost a neighbour
    lead_s : the agent confirms no sale later than this before delivery, because it then places its orders
    """

    calendar: SlotCalendar
    surplus_wh: Mapping[int, float]
    prices: Mapping[int, SharingEstimate]
    lead_s: int = 0

    def knows(self, delivery: range) -> bool:
        """Tell whether a delivery consists of whole slots that all have figures."""
        slot_s = self.calendar.slot_s
        is_known = all(each in self.surplus_wh and each in self.prices for each in delivery[::slot_s])
        return is_known and len(delivery) % slot_s == 0

    def price_during(self, delivery: range) -> SharingEstimate:
        """Return the mean prices of a known delivery."""
        return SharingEstimate.mean([self.prices[each] for each in delivery[:: self.calendar.slot_s]])

    def free_wh(
        self, delivery: range, trades: Sequence[StoredTrade], offers: Sequence[StoredOffer], now_s: int
    ) -> int:
        """Return the most that the home can still sell. A sale counts evenly, so the weakest slot decides."""
        if promised_wh(trades, Side.BUYER, delivery.start, delivery.stop):
            return 0
        slots = delivery[:: self.calendar.slot_s]
        expected_wh = {start_s: self.surplus_wh[start_s] for start_s in slots}
        left_wh = surplus_after(expected_wh, slots.step, trades=trades, offers=offers, now_s=now_s)
        return min(left_wh.values()) * len(slots)


async def read_outlook(
    agent: Agent,
    client: LedgerClient,
    estimates: Mapping[int, SharingEstimate],
    *,
    market_id: str,
    party_id: str,
    now_s: int,
) -> SaleOutlook | None:
    """Return a home's outlook; None if the ledger refuses the agent's key. May raise `ClientError`.

    `client` signs with that key. The queries depend only on the present time, never on that of a trade.
    """
    home, calendar = agent.household, agent.ledger.calendar
    try:
        promised = {
            each.slot_start_s: await client.evaluate("auction:read_exposure", each, Exposure)
            for each in coming_exposures(market_id, party_id, calendar, now_s)
        }
    except Refused as refusal:
        if refusal.code == TransactionExpired.code:  # a simulation's clock has jumped, so try again
            raise
        log.debug("an agent cannot read its orders, and sells nothing", home=home.home, code=refusal.code)
        return None
    slots = slots_ahead([agent], calendar.start_of(now_s))
    net_wh = await asyncio.to_thread(expected_net_wh, home, agent.store, calendar, slots, now_s)
    is_backed = agent.targets is not None and agent.targets.battery is not None
    share = home.boldness.share if is_backed else UNBACKED_SHARE
    surplus_wh = {}
    for start_s, energy_wh in net_wh.items():
        own = promised.get(start_s, Exposure(party_id=party_id))
        if _may_sell(agent, calendar.day(start_s), start_s):
            surplus_wh[start_s] = 0.0 if own.buying_wh else -share * energy_wh - own.selling_wh
    prices = {start_s: estimates[start_s] for start_s in slots if start_s in estimates}
    if not home.agent_orders:
        return SaleOutlook(calendar, surplus_wh, prices)
    prices = await _with_books(agent, prices, slots)
    return SaleOutlook(calendar, surplus_wh, prices, lead_s=max(calendar.slot_s, QUARTER_S))


def _may_sell(agent: Agent, day: date, start_s: int) -> bool:
    """Tell whether the home trades on a day, and no button of the family overrides the slot's plan."""
    button = agent.override
    is_overridden = button is not None and button.overlaps(start_s, start_s + agent.ledger.calendar.slot_s)
    return agent.household.trades_on(day) and not is_overridden


async def _with_books(
    agent: Agent, prices: Mapping[int, SharingEstimate], slots: range
) -> dict[int, SharingEstimate]:
    """Raise the earnings on peer-to-peer days to the price that the agent expects for its orders."""
    levels = await agent.ledger.book_levels(slots)
    found = {}
    for start_s, usual in prices.items():
        if usual.kind == "sharing":
            found[start_s] = usual
        elif levels is not None:
            gap = max(usual.buy_nano_per_wh - usual.fee_nano_per_wh - usual.sell_nano_per_wh, 0)
            in_book = usual.sell_nano_per_wh + round(gap * float(levels[slots.index(start_s)]))
            found[start_s] = replace(usual, sell_nano_per_wh=in_book, sell_between=None)
    return found
