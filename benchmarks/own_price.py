"""How good a home's estimated price is, and what its agent's orders bring it.

    python -m benchmarks.own_price estimates HOMES.csv --days 357
    python -m benchmarks.own_price orders HOMES.csv --days 31
    python -m benchmarks.own_price steps

All run a town of `benchmarks.savings` in memory, with the contracts' own matching and billing.
"""

import asyncio
import json
import tempfile
from collections.abc import Iterator
from datetime import date, timedelta
from pathlib import Path
from statistics import fmean
from typing import Annotated, Final, NamedTuple

import numpy as np
import typer
from msgspec.structs import replace

from benchmarks.savings import TownInMemory
from chaincode.auction.matching import Pricing, match_orders
from chaincode.auction.merit import Quote
from chaincode.metering.billing import HomeEnergy, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import prices_of
from chaincode.metering.records import Sums
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.forecast.sharing_prices import SharingBasis, SharingEstimate, compared_days, order_prices
from market.agents.main_loop import observe
from market.billing.bills.itemised import ItemisedBills, itemised_bills
from market.commands.market.demo import PAST_DAYS
from market.commands.market.example import open_example
from market.households.readings import Reading, Source
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.storage.agenda import moment_s
from market.units import NANO, WH_PER_KWH
from wattloom import DAY_S

AHEAD_S: Final = 3_600
PLAIN_DAYS: Final = 7
"""The baseline is the plain mean of so many days, as in release 0.5.0."""

CENT_NANO_PER_WH: Final = 10_000

app = typer.Typer(help=__doc__)

Data = Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")]
Days = Annotated[int, typer.Option(min=2, help="Number of days to trade.")]


class Comparison(NamedTuple):
    """A price that a home was billed, and its estimates, in nano per Wh."""

    billed: float
    plain: float
    estimated: int
    low: int
    high: int


class BilledTown(TownInMemory):
    """A town that keeps each home's bills, and whose agents place orders if `has_orders`."""

    def __init__(self, replayed: Replayed, *, has_orders: bool = False) -> None:
        super().__init__(replayed)
        self.bills: dict[date, list[ItemisedBills]] = {}
        self._bases: dict[tuple[date, date], SharingBasis] = {}
        self._paid_nano: dict[date, np.ndarray] = {}
        self.homes = [replace(each, agent_orders=has_orders) for each in self.homes]
        for agent, home in zip(self.agents, self.homes, strict=True):
            agent.household = self.store.households[home.home] = home

    def live(self) -> None:
        """Live through all days, and bill each."""
        observe(self.agents, self.replayed.start_s)
        asyncio.run(self._live(self.replayed.first - timedelta(days=1)))
        for number in range(self.replayed.days):
            day = self.replayed.first + timedelta(days=number)
            shape = len(self.homes), len(self.settings.slots_of(day))
            self.ledger.traded_wh[day] = np.zeros(shape, dtype=np.int64)
            self._paid_nano[day] = np.zeros(shape, dtype=np.int64)
            asyncio.run(self._live(day))
            self._bill_with_trades(day)

    def before_slot(self, day: date, start_s: int) -> None:
        """Clear the orders that the agents made a slot earlier, at the prices that the service gives them."""
        if day not in self._paid_nano:
            return
        slots = self.settings.slots_of(day)
        place = slots.index(start_s)
        price = prices_of(self.ledger.planned[day][1])[place]
        bids, asks = [], []
        for row, agent in enumerate(self.agents):
            if agent.plan is None or abs(agent.plan.order_wh) < SMALLEST_ORDER_WH:
                continue
            sell, buy = order_prices(price, self.estimate(row, start_s, at_s=start_s - slots.step))
            if agent.plan.order_wh > 0:
                bids.append(Quote(buy, agent.plan.order_wh, f"{row:05d}", f"home{row}"))
            else:
                asks.append(Quote(sell, -agent.plan.order_wh, f"{row:05d}", f"home{row}"))
        for trade in match_orders(bids, asks, Pricing.UNIFORM):
            for quote, energy_wh in (bids[trade.bid], trade.energy_wh), (asks[trade.ask], -trade.energy_wh):
                self.ledger.traded_wh[day][int(quote.position), place] += energy_wh
                self._paid_nano[day][int(quote.position), place] += energy_wh * trade.price_nano_per_wh

    def estimate(self, row: int, start_s: int, *, at_s: int) -> SharingEstimate:
        """Return a home's estimate for a slot, from what was known at an earlier time."""
        calendar = self.settings.calendar
        basis = self._basis(calendar.day(start_s), calendar.day(at_s))
        return basis.estimates(self._own(row, basis, at_s))[start_s]

    def steady_estimate(self, row: int, start_s: int, *, at_s: int) -> SharingEstimate:
        """Return the `estimate` as pages show it."""
        calendar = self.settings.calendar
        basis = self._basis(calendar.day(start_s), calendar.day(at_s))
        billed_s = moment_s(calendar.day(at_s), self.settings.day.bills, self.settings)
        return basis.with_fresh_bill(billed_s, at_s).steady_estimates(self._own(row, basis, at_s))[start_s]

    def shown(self, row: int, day: date, *, at_s: int) -> dict[int, SharingEstimate]:
        """Return the estimates of a day that a home's pages show at a time, on that day or the day before."""
        today = self.settings.calendar.day(at_s)
        sums = self.earlier_sums(today)
        billed_s = moment_s(today, self.settings.day.bills, self.settings)
        if at_s < billed_s:
            sums.pop(self.settings.slots_of(today - timedelta(days=1)).start, None)
        planned_s = moment_s(day - timedelta(days=1), self.settings.day.session, self.settings)
        basis = SharingBasis.of(self.ledger.planned[day][1], sums, self.settings.calendar)
        basis = basis.with_fresh_plan(max(at_s - planned_s, 0))  # before the session, no plan counts
        return basis.with_fresh_bill(billed_s, at_s).steady_estimates(self._own(row, basis, at_s))

    def _own(self, row: int, basis: SharingBasis, at_s: int) -> dict[int, Reading]:
        calendar = self.settings.calendar
        home = self.homes[row].home
        lived = self.store.readings(min(basis.days_s, default=at_s), at_s, source=Source.LIVE, home=home)
        return {
            midnight: _cut(by_home[home], (at_s - midnight) // calendar.slot_s)
            for midnight, by_home in lived.items()
        }

    def _basis(self, day: date, today: date) -> SharingBasis:
        if (day, today) not in self._bases:
            period = self.ledger.planned[day][1]
            self._bases[day, today] = SharingBasis.of(
                period, self.earlier_sums(today), self.settings.calendar
            )
        return self._bases[day, today]

    def earlier_sums(self, today: date) -> dict[int, Sums]:
        """Return the sums that an estimate uses on a day."""
        days = (each for each in compared_days(today) if each in self.ledger.sums)
        return {self.settings.slots_of(each).start: self.ledger.sums[each] for each in days}

    def readings(self, day: date) -> list[Reading]:
        """Return each home's reading of a day."""
        start_s = self.settings.slots_of(day).start
        lived = self.store.readings(start_s, start_s + 1, source=Source.LIVE)[start_s]
        return [lived[each.home] for each in self.homes]

    def costs(self) -> np.ndarray:
        """Return each home's bills and battery wear, in the currency."""
        paid_nano = np.sum([[each.total_nano.sum() for each in day] for day in self.bills.values()], axis=0)
        moved_wh = np.sum(
            [[np.abs(each.battery_wh).sum() for each in self.readings(day)] for day in self.bills], axis=0
        )
        wear_per_kwh = [each.battery.wear_per_kwh if each.battery else 0 for each in self.homes]
        return np.asarray(paid_nano / NANO + moved_wh / WH_PER_KWH * wear_per_kwh)

    def _bill_with_trades(self, day: date) -> None:
        period = self.ledger.planned[day][1]
        traded_wh = self.ledger.traded_wh[day].tolist()
        rows = zip(self.homes, self.readings(day), traded_wh, self._paid_nano[day].tolist(), strict=True)
        energy = [
            HomeEnergy(self.replayed.town.party(home.home), reading.net_wh, list(map(Trade, wh, nano)))
            for home, reading, wh, nano in rows
        ]
        self.ledger.sums[day] = sums_of(period, energy)
        self.bills[day] = [itemised_bills(period, self.ledger.sums[day], each) for each in energy]


def _cut(reading: Reading, slots: int) -> Reading:
    return Reading(net_wh=reading.net_wh[:slots], sun_wh=reading.sun_wh[:slots])


def comparisons(town: BilledTown, rows: list[int]) -> Iterator[Comparison]:
    """Yield each price that some homes were billed in daylight, unless they had almost no energy then."""
    calendar = town.settings.calendar
    for day in list(town.bills)[1:]:
        period = town.ledger.planned[day][1]
        last_week = list(town.earlier_sums(day).items())[-PLAIN_DAYS:]
        by_day = [
            SharingBasis.of(period, {start_s: sums}, calendar).estimates() for start_s, sums in last_week
        ]
        by_day = [each for each in by_day if each[period.slot_start_s].days] or by_day
        has_daylight = np.any([np.array(each.sun_wh) >= SMALLEST_ORDER_WH for each in town.readings(day)], 0)
        for row in rows:
            bill = town.bills[day][row]
            for place in np.flatnonzero(has_daylight & (np.abs(bill.metered_wh) >= SMALLEST_ORDER_WH)):
                start_s = period.starts()[place]
                own = town.steady_estimate(row, start_s, at_s=start_s - AHEAD_S)
                billed = bill.total_nano[place] / bill.metered_wh[place]
                if bill.metered_wh[place] > 0:
                    plain = fmean(each[start_s].buy_nano_per_wh for each in by_day)
                    yield Comparison(billed, plain, own.buy_nano_per_wh, *own.buy_range)
                else:
                    plain = fmean(each[start_s].sell_nano_per_wh for each in by_day)
                    yield Comparison(billed, plain, own.sell_nano_per_wh, *own.sell_range)


def accuracy(found: list[Comparison]) -> dict[str, float]:
    """Return the mean errors and the range's mean width in cents per kWh, and the share inside the range."""
    billed, plain, estimated, low, high = np.array(found).T / CENT_NANO_PER_WH
    shown = billed.round(2)
    error, plain_error = np.abs(estimated - billed).mean(), np.abs(plain - billed).mean()
    return {
        "prices": len(found),
        "error_ct": round(error, 2),
        "error_of_plain_mean_ct": round(plain_error, 2),
        "ratio": round(error / plain_error, 3),
        "inside_percent": round(100 * np.mean((low <= shown) & (shown <= high)), 1),
        "width_ct": round(np.mean(high - low), 2),
    }


@app.command()
def estimates(data: Data, days: Days = 22) -> None:
    """Print the accuracy of the price one hour ahead in daylight, for homes with and without panels."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        town = BilledTown(_opened(scratch, data, days))
        town.live()
        has_panels = [bool(each.pv_kwh.any()) for each in town.replayed.measured.homes]
        for name, wanted in ("with panels", True), ("without panels", False):
            if rows := [row for row, has in enumerate(has_panels) if has is wanted]:
                print(json.dumps({"homes": name} | accuracy(list(comparisons(town, rows)))), flush=True)


@app.command()
def orders(data: Data, days: Days = 22) -> None:
    """Live the days with all agents' orders off and on, and print what each home gains by them."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = _opened(scratch, data, days)
        without, ordering = BilledTown(replayed), BilledTown(replayed, has_orders=True)
        without.live()
        ordering.live()
        gains = without.costs() - ordering.costs()
    traded_wh = sum(int(each.clip(min=0).sum()) for each in ordering.ledger.traded_wh.values())
    figures = {
        "from": str(replayed.first),
        "traded_kwh": traded_wh / WH_PER_KWH,
        "total_gain": round(gains.sum(), 2),
        "gain_by_home": gains.round(2).tolist(),
    }
    print(json.dumps(figures))


def price_steps(town: BilledTown, row: int, days: list[date]) -> Iterator[float]:
    """Yield how much each coming slot's price moves between two views, as a share of the tariff's gap."""
    for day in days:
        period = town.ledger.planned[day][1]
        before = None
        for at_s in range(period.slot_start_s - DAY_S, period.starts().stop, period.slot_s):
            shown = town.shown(row, day, at_s=at_s)
            for start_s, price in zip(period.starts(), prices_of(period), strict=True):
                if before is not None and start_s >= at_s:
                    sell = abs(shown[start_s].sell_nano_per_wh - before[start_s].sell_nano_per_wh)
                    buy = abs(shown[start_s].buy_nano_per_wh - before[start_s].buy_nano_per_wh)
                    yield max(sell, buy) / (price.shortfall - price.surplus)
            before = shown


@app.command()
def steps() -> None:
    """Print the largest step of an estimated price in half an hour, on the days of the sharing demo."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        town = BilledTown(open_example(Path(scratch) / "town", homes=10, past_days=PAST_DAYS))
        town.live()
    days = list(town.bills)[PAST_DAYS:]
    largest = [round(max(price_steps(town, row, days)), 3) for row in range(len(town.homes))]
    print(json.dumps({"days": len(days), "largest_share_of_gap_by_home": largest}))


def _opened(scratch: str, data: Path, days: int) -> Replayed:
    return open_town(Path(scratch) / "town", data, days=days, tariff=str(EXAMPLE_TARIFF), most_homes=50)


if __name__ == "__main__":
    app()
