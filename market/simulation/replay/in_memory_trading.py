"""A peer-to-peer market in memory, with the agents' own orders and the contract's matching."""

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.auction.batch_records import MAX_BATCHED_ORDERS
from chaincode.auction.matching import Pricing, match_orders
from chaincode.auction.merit import Quote
from chaincode.auction.records import Exposure, OrderTerms, Side
from chaincode.metering.prices import Prices, prices_of
from chaincode.metering.records import Period, Trades
from market.agents.forecast.book_prices import expected_levels, level_of, session_levels
from market.agents.main_loop import live_through
from market.agents.orders.demand import OrderSlot
from market.agents.orders.placing import find_orders, order_time_s
from market.billing.bills.billed import BilledPeriod
from market.homes.checks import FloatArray
from market.local_time import Ints
from market.service.duties.registration import usual_mandate
from market.simulation.replay.baselines import bill_in_memory
from market.simulation.replay.billing_periods import planned_period
from market.simulation.replay.in_memory import Sessions, SharingInMemory
from market.simulation.replay.town import Replayed


@dataclass(slots=True)
class Books(Sessions):
    """A `Ledger` in memory that also has the price level of each book that has cleared."""

    cleared: dict[int, float] = field(default_factory=dict)

    async def book_levels(self, starts: range, /, *, ask: bool = True) -> FloatArray | None:  # noqa: ARG002 - the port's
        """Return the expected price levels."""
        planned: dict[int, float] = {}
        for day in {self.calendar.day(starts[0]), self.calendar.day(starts[-1])} & self.planned.keys():
            planned |= session_levels(self.planned[day][1])
        return expected_levels(self.cleared, planned, starts)


class TradingInMemory(SharingInMemory):
    """A market in memory whose agents order shortly before each book closes.

    `absent` has the rows of the homes that place no orders on some days.
    """

    ledger_type = Books
    ledger: Books

    def __init__(
        self, replayed: Replayed, *, resale: bool = False, absent: Mapping[date, Container[int]] | None = None
    ) -> None:
        super().__init__(replayed, resale=resale)
        self._absent = absent or {}
        self.orders = 0
        self.stand_ins = self.settings.trading.stand_ins
        self._mandates = [
            usual_mandate(home, self.ledger.tariff, now_s=replayed.start_s) for home in self.homes
        ]
        self._paid_nano: dict[date, Ints] = {}

    async def live_slot(self, start_s: int) -> None:
        """Simulate a slot, and clear the next slot's book on the way."""
        slot = OrderSlot(start_s, start_s + self.settings.slot_s)
        orders_s = order_time_s(slot.start_s, 60 * self.settings.trading.gate_closure_minutes)
        live_through(self.linked_agents, start_s, ticks=self.ticks, part_s=range(start_s, orders_s + 1))
        if self.ledger.calendar.day(slot.start_s) in self.ledger.planned:
            await self._order(slot)
        live_through(self.linked_agents, start_s, ticks=self.ticks, part_s=range(orders_s + 1, slot.start_s))

    async def _order(self, slot: OrderSlot) -> None:
        calendar = self.ledger.calendar
        period = self.ledger.planned[calendar.day(slot.start_s)][1]
        promised = [Exposure(party_id=home.home) for home in self.homes]
        orders = await find_orders(
            self.agents, slot, period, promised=promised, mandates=self._mandates, places=MAX_BATCHED_ORDERS
        )
        absent = self._absent.get(calendar.day(slot.start_s), ())
        orders = [[] if row in absent else own for row, own in enumerate(orders)]
        self.orders += sum(map(len, orders))
        self._clear(slot.start_s, orders, prices_of(period)[calendar.place(slot.start_s)[1]])

    def _clear(self, start_s: int, orders: Sequence[Sequence[OrderTerms]], prices: Prices) -> None:
        """Match the homes' orders as the contract does, and note the trades."""
        day = self.ledger.calendar.day(start_s)
        place = self.ledger.calendar.place(start_s)[1]
        shape = len(self.homes), len(self.settings.slots_of(day))
        traded_wh = self.ledger.traded_wh.setdefault(day, np.zeros(shape, dtype=np.int64))
        paid_nano = self._paid_nano.setdefault(day, np.zeros(shape, dtype=np.int64))
        quotes: dict[Side, list[Quote]] = {Side.BUY: [], Side.SELL: []}
        for row, own in enumerate(orders):
            for number, terms in enumerate(own):
                price = terms.price_nano_per_wh - (prices.fee if terms.side is Side.BUY else 0)
                quotes[terms.side].append(Quote(price, terms.energy_wh, f"{row:05d}.{number}", str(row)))
        bids, asks = quotes[Side.BUY], quotes[Side.SELL]
        for trade in match_orders(bids, asks, Pricing.UNIFORM):
            self.ledger.cleared[start_s] = level_of(trade.price_nano_per_wh, prices)
            for quote, energy_wh in (bids[trade.bid], trade.energy_wh), (asks[trade.ask], -trade.energy_wh):
                traded_wh[int(quote.party_id), place] += energy_wh
                paid_nano[int(quote.party_id), place] += energy_wh * trade.price_nano_per_wh

    def _period(self, day: date, plan_nano_per_wh: Ints) -> Period:
        trading = replace(self.settings.trading, kind="peer-to-peer", stand_ins=self.stand_ins)
        return planned_period(
            self.ledger.tariff, replace(self.settings, trading=trading), day, plan_nano_per_wh
        )

    def _bill(self, day: date) -> list[BilledPeriod]:
        rows = zip(self.ledger.traded_wh[day].tolist(), self._paid_nano[day].tolist(), strict=True)
        trades = [Trades(energy_wh=Int64Array(wh), paid_nano=Int64Array(nano)) for wh, nano in rows]
        return bill_in_memory(self.ledger.planned[day][1], self._meters_wh(day), trades)
