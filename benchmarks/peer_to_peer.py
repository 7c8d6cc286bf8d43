"""What measured homes trade and save in a peer-to-peer market: `python -m benchmarks.peer_to_peer HOMES.csv`.

As in `benchmarks.savings`, the product's agents, sessions, matching and bills run in memory.
"""

import asyncio
import json
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated

import numpy as np
import typer
from msgspec import UNSET
from msgspec.structs import replace

from benchmarks.savings import Sessions, TownInMemory
from chaincode.auction.matching import Pricing, match_orders
from chaincode.auction.merit import Quote
from chaincode.auction.records import Exposure, OrderTerms, Side
from chaincode.metering.billing import Billing, HomeEnergy, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices, prices_of
from chaincode.metering.records import Period
from chaincode.metering.sharing import NANO_KWH_PER_WH
from market.agents.alone import relive_alone
from market.agents.batch import live_through, observe
from market.agents.forecast.book_prices import expected_levels, level_of, session_levels
from market.agents.ledger import StandaloneLedger
from market.agents.orders.demand import OrderSlot
from market.agents.orders.placing import find_orders, order_time_s
from market.agents.saving import day_alone, day_of
from market.billing.bills.key import NO_SHARING, make_period
from market.data.curves.quality import Quality
from market.homes.checks import FloatArray
from market.households.consent import Purpose
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints
from market.replay.town import BATTERY, DAYS_BEFORE, EXAMPLE_TARIFF, Replayed, open_town
from market.service.duties.registration import usual_mandate
from market.units import NANO, WH_PER_KWH

FILE_ARRIVES_S = 8 * 3_600
"""The time of day at which the readings of homes without live data arrive."""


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


@dataclass(slots=True)
class Totals:
    """The sums of some days: each home's cost with wear in the currency, and energy in kWh."""

    market: FloatArray
    alone: FloatArray
    tariff_only: FloatArray
    traded_kwh: float = 0.0
    sharable_kwh: float = 0.0
    missed_kwh: float = 0.0
    peak_wh: float = 0.0
    peak_alone_wh: float = 0.0


class TradingTown(TownInMemory):
    """A town in memory whose agents order shortly before each book closes."""

    def __init__(self, replayed: Replayed, *, resale: bool = False, restless: bool = False) -> None:
        super().__init__(replayed, resale=resale, restless=restless)
        self.ledger = self.books = Books(self.settings.calendar, replayed.town.tariff(), resale)
        for agent in self.agents:
            agent.ledger = self.ledger
        self.orders = 0
        self.stand_ins = self.settings.trading.stand_ins
        self._mandates = [
            usual_mandate(home, self.ledger.tariff, now_s=replayed.start_s) for home in self.homes
        ]
        self._paid_nano: dict[date, Ints] = {}
        self._meter_only = [home for home in self.homes if not home.allows(Purpose.DEVICES)]
        for agent in self.agents:
            if agent.household in self._meter_only:
                agent.devices = None
        for ago in range(2, DAYS_BEFORE + 1):
            self._import_readings(replayed.first - timedelta(days=ago))

    def before_slot(self, day: date, start_s: int) -> None:
        """Import yesterday's meter file in the morning."""
        if start_s == self.settings.slots_of(day).start + FILE_ARRIVES_S:
            self._import_readings(day - timedelta(days=1))

    def _import_readings(self, day: date) -> None:
        slots = self.settings.slots_of(day)
        for home in self._meter_only:
            quality = [Quality.MEASURED.value] * len(slots)
            reading = Reading(net_wh=self._metered_wh(home, slots).tolist(), quality=quality)
            self.store.put_readings(slots.start, {home.home: reading}, source=Source.METER)

    def _metered_wh(self, home: Household, slots: range) -> Ints:
        if lived := day_of(home, self.store, slots, Source.LIVE):
            return np.array(lived.net_wh)
        load_wh, sun_wh = self.replayed.houses.measured_in(home, slots)
        return load_wh - sun_wh

    def live(self) -> dict[str, Totals]:
        """Live through all days; return the totals of each calendar month."""
        first = self.replayed.first
        alone = StandaloneLedger(self.ledger.calendar, self.ledger.tariff)
        observe(self.agents, self.replayed.start_s)
        asyncio.run(self._live(first - timedelta(days=1)))
        months: dict[str, Totals] = defaultdict(lambda: Totals(*np.zeros((3, len(self.homes)))))
        for day in (first + timedelta(days=number) for number in range(self.replayed.days)):
            asyncio.run(self._live(day))
            self.live_alone(alone, day)
            self._add_day(months[f"{day:%Y-%m}"], day)
        return months

    def live_alone(self, alone: StandaloneLedger, day: date) -> None:
        """Simulate a day of the same homes without a market."""
        relive_alone(self.homes, alone, self.store, day)

    async def live_slot(self, start_s: int) -> None:
        """Simulate a slot, and clear the next slot's book on the way."""
        slot = OrderSlot(start_s, start_s + self.settings.slot_s)
        orders_s = order_time_s(slot.start_s, 60 * self.settings.trading.gate_closure_minutes)
        live_through(self.agents, start_s, ticks=self.ticks, part_s=range(start_s, orders_s + 1))
        if self.ledger.calendar.day(slot.start_s) in self.ledger.planned:
            await self._order(slot)
        live_through(self.agents, start_s, ticks=self.ticks, part_s=range(orders_s + 1, slot.start_s))

    async def _order(self, slot: OrderSlot) -> None:
        calendar = self.ledger.calendar
        period = self.ledger.planned[calendar.day(slot.start_s)][1]
        promised = [Exposure(party_id=home.home) for home in self.homes]
        orders = await find_orders(self.agents, slot, period, promised=promised, mandates=self._mandates)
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
            self.books.cleared[start_s] = level_of(trade.price_nano_per_wh, prices)
            for quote, energy_wh in (bids[trade.bid], trade.energy_wh), (asks[trade.ask], -trade.energy_wh):
                traded_wh[int(quote.party_id), place] += energy_wh
                paid_nano[int(quote.party_id), place] += energy_wh * trade.price_nano_per_wh

    def _period(self, day: date, plan_nano_per_wh: Ints) -> Period:
        organisation = self.settings.organisation
        opened = make_period(
            self.ledger.tariff,
            NO_SHARING,
            first=day,
            days=1,
            slot_s=self.settings.slot_s,
            organisation=organisation,
        )
        return replace(
            super()._period(day, plan_nano_per_wh), sharing=opened.sharing, stand_ins=self.stand_ins or UNSET
        )

    def _add_day(self, totals: Totals, day: date) -> None:
        """Bill a day by the contract's arithmetic, and add it to the totals."""
        slots = self.settings.slots_of(day)
        period = self.ledger.planned[day][1]
        meters_wh = np.array([self._metered_wh(home, slots) for home in self.homes])
        alone_wh = np.zeros(len(slots))
        traded_wh = self.ledger.traded_wh[day]
        rows = zip(
            self.homes, meters_wh.tolist(), traded_wh.tolist(), self._paid_nano[day].tolist(), strict=True
        )
        energy = [
            HomeEnergy(home.home, net_wh, list(map(Trade, wh, nano))) for home, net_wh, wh, nano in rows
        ]
        billing = Billing(period, sums_of(period, energy))
        buy, sell, _, _ = np.array(billing.prices).T

        def at_tariff(net_wh: Ints) -> float:
            return float(np.sum(net_wh * np.where(net_wh > 0, buy, sell))) / NANO

        for row, home in enumerate(self.homes):
            bills = billing.slots(energy[row])
            lived = day_of(home, self.store, slots, Source.LIVE)
            alone = day_alone(home, meters_wh[row], lived, day_of(home, self.store, slots, Source.ALONE))
            alone_wh += alone.metered_wh
            load_wh, _ = self.replayed.houses.measured_in(home, slots)
            totals.market[row] += (sum(bill.total_nano for bill in bills) + alone.real_wear_nano) / NANO
            totals.alone[row] += at_tariff(alone.metered_wh) + alone.wear_nano / NANO
            totals.tariff_only[row] += at_tariff(load_wh)
            flowed_wh = sum(max(bill.flowed_nano_kwh, 0) for bill in bills) / NANO_KWH_PER_WH
            totals.traded_kwh += flowed_wh / WH_PER_KWH
            totals.missed_kwh += (traded_wh[row].clip(0).sum() - flowed_wh) / WH_PER_KWH
        totals.peak_wh = max(totals.peak_wh, float(meters_wh.sum(axis=0).max()))
        totals.peak_alone_wh = max(totals.peak_alone_wh, float(alone_wh.max()))
        drawn_wh, spare_wh = meters_wh.clip(0).sum(axis=0), (-meters_wh).clip(0).sum(axis=0)
        totals.sharable_kwh += float(np.minimum(drawn_wh, spare_wh).sum()) / WH_PER_KWH


def figures(town: TradingTown, months: Sequence[Totals]) -> dict[str, object]:
    """Return the figures of a run. Costs are by class of home, as in Wang et al. (2023)."""
    market, alone, tariff_only = (
        np.array([getattr(month, name) for month in months]) for name in ("market", "alone", "tariff_only")
    )
    solar_meters = {home.home_id for home in town.replayed.measured.homes if home.pv_kwh.any()}
    generates = np.array([home.meter in solar_meters for home in town.homes])
    peak_wh = max(month.peak_wh for month in months)
    peak_alone_wh = max(month.peak_alone_wh for month in months)
    classes = {"consumers": ~generates, "generating": generates, "all": generates | ~generates}
    return {
        "traded_kwh": round(sum(month.traded_kwh for month in months), 1),
        "sharable_kwh": round(sum(month.sharable_kwh for month in months), 1),
        "missed_kwh": round(sum(month.missed_kwh for month in months), 1),
        "peak_ratio": round(peak_wh / max(peak_alone_wh, 1.0), 2),
        "orders": town.orders,
        "saved": round(float((alone - market).sum()), 2),
        "saved_by_home": (alone - market).sum(axis=0).round(2).tolist(),
        "worst_home_month": round(float((alone - market).min()), 2),
        "costs": {
            name: {
                way: round(float(costs[:, members].sum()), 2)
                for way, costs in (("market", market), ("alone", alone), ("without_devices", tariff_only))
            }
            for name, members in classes.items()
            if members.any()
        },
        "cpu_s": round(time.process_time()),
    }


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 21,
    homes: Annotated[int, typer.Option(min=2, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
    resale: Annotated[bool, typer.Option(help="Let batteries sell what they have bought.")] = False,
    restless: Annotated[bool, typer.Option(help="Add noise within each slot.")] = False,
    battery_kwh: Annotated[
        float, typer.Option(min=0, help="Battery of each solar home; 0 for none.")
    ] = BATTERY.capacity_kwh,
    meter_only: Annotated[bool, typer.Option(help="Homes without a battery send no live data.")] = False,
    stand_ins: Annotated[bool, typer.Option(help="Let neighbours stand in for missed trades.")] = True,
) -> None:
    """Print the figures as JSON. `benchmarks.savings` gives those of the same homes with sharing."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        folder = Path(scratch) / "town"
        replayed = open_town(
            folder,
            data,
            days=days,
            tariff=tariff,
            most_homes=homes,
            kind="peer-to-peer",
            battery_kwh=battery_kwh,
            meter_only=meter_only,
        )
        town = TradingTown(replayed, resale=resale, restless=restless)
        town.stand_ins = stand_ins
        print(json.dumps(figures(town, list(town.live().values()))))


if __name__ == "__main__":
    typer.run(main)
