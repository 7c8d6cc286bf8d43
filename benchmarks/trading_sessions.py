"""What ADMM sessions add to a peer-to-peer market: `python -m benchmarks.trading_sessions HOMES.csv`.

The product's agents, plans, matching and bills run in memory. All homes order in one book, and are billed as
one pool under one tariff. Only the planning differs. The two halves of the file stand for two utilities.
"""

import dataclasses
import json
import tempfile
import time
from collections.abc import Sequence
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated, Literal

import numpy as np
import typer

from benchmarks.peer_to_peer import TradingTown
from chaincode.auction.batch_records import MAX_BATCHED_ORDERS
from chaincode.auction.records import Exposure
from chaincode.metering.prices import prices_of
from chaincode.transactive.grid_records import Window
from market.agents.agent import Agent
from market.agents.forecast.outlook import day_problems
from market.agents.orders.demand import OrderSlot
from market.agents.orders.placing import find_orders
from market.simulation.replay.in_memory_trading import Books
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.transactive.hosted_plan import plan_hosted
from market.transactive.terms import masked_terms
from market.units import NANO, WH_PER_KWH, to_wh

Planning = Literal["no session", "a session each", "one session"]


class PlanningTown(TradingTown):
    """A market whose homes plan in one session, in one for each half, or in none."""

    def __init__(self, replayed: Replayed, planning: Planning, limits: Sequence[Window] = ()) -> None:
        super().__init__(replayed)
        self.planning = planning
        self.ledger.windows = limits
        self.planned_wh = 0
        rows = range(len(self.homes))
        self.groups: list[tuple[range, Books]] = [(rows, self.ledger)]
        if planning == "a session each":
            halves = rows[: len(rows) // 2], rows[len(rows) // 2 :]
            self.groups = [(half, dataclasses.replace(self.ledger, planned={})) for half in halves]
            for half, books in self.groups:
                for row in half:
                    self.agents[row] = Agent(self.homes[row], books, self.store, self.agents[row].devices)

    def _plan_together(self, day: date, at_s: int) -> None:
        slots = self.settings.slots_of(day)
        nothing_wh = np.zeros((len(self.homes), len(slots)), dtype=np.int64)
        self.ledger.planned[day] = nothing_wh, self._period(day, np.zeros(0, dtype=np.int64))
        if self.planning == "one session":
            super()._plan_together(day, at_s)
        elif self.planning == "a session each":
            for half, books in self.groups:
                self._plan_half(half, books, day, at_s)
        self.planned_wh += sum(int(books.planned[day][0].clip(0).sum()) for _, books in self.groups)

    def _plan_half(self, half: range, books: Books, day: date, at_s: int) -> None:
        slots = self.settings.slots_of(day)
        homes = day_problems([self.agents[row] for row in half], slots, at_s=at_s)
        terms = masked_terms(homes[0].tariff, slots, homes=len(homes), start_price_per_kwh=np.zeros(1))
        stated = books.stated(day, homes=len(homes))
        joint = plan_hosted(homes, [home.home_id for home in homes], [stated], terms, keeps_peak=True)
        if joint is None:
            raise RuntimeError(f"the session of {day} has found no plan")
        plans_wh = np.zeros((len(self.homes), len(slots)), dtype=np.int64)
        plans_wh[half] = to_wh(joint.trade_kwh)
        prices = np.rint(joint.price_per_kwh * NANO / WH_PER_KWH).astype(int)
        books.planned[day] = plans_wh, self._period(day, prices)

    async def _order(self, slot: OrderSlot) -> None:
        day = self.ledger.calendar.day(slot.start_s)
        place = self.ledger.calendar.place(slot.start_s)[1]
        orders = []
        for rows, books in self.groups:
            orders += await find_orders(
                [self.agents[row] for row in rows],
                slot,
                books.planned[day][1],
                promised=[Exposure(party_id=self.homes[row].home) for row in rows],
                mandates=[self._mandates[row] for row in rows],
                places=MAX_BATCHED_ORDERS,
            )
        self._clear(slot.start_s, orders, prices_of(self.ledger.planned[day][1])[place])

    def days(self) -> list[date]:
        """Return the days that are billed."""
        return [self.replayed.first + timedelta(days=number) for number in range(self.replayed.days)]

    def limits_at(self, share: float) -> list[Window]:
        """Return an import limit for each day, at a share of that day's peak without a market."""
        windows = []
        for slots in map(self.settings.slots_of, self.days()):
            peak_wh = np.sum([self.day_alone(home, slots).metered_wh for home in self.homes], axis=0).max()
            limit_w = round(share * max(peak_wh, 0) * 3_600 / slots.step)
            windows.append(Window(start_s=slots.start, end_s=slots.stop, import_w=limit_w))
        return windows

    def excess_kwh(self, limits: Sequence[Window]) -> float:
        """Return the energy that the street has drawn above the limits of `limits_at`."""
        excess_wh = 0.0
        for day, window in zip(self.days(), limits, strict=True):
            street_wh = np.sum(list(self._meters_wh(day).values()), axis=0)
            limit_wh = (window.import_w or 0) * self.settings.slot_s / 3_600
            excess_wh += (street_wh - limit_wh).clip(0).sum()
        return excess_wh / WH_PER_KWH


def measure(town: PlanningTown) -> dict[str, object]:
    """Live through all days, and return the figures; raise `RuntimeError` if the market has not worked."""
    months = town.live().values()
    traded_kwh = sum(month.traded_kwh for month in months)
    if not traded_kwh:
        raise RuntimeError(f"{town.planning}: nobody has traded")
    if bool(town.planned_wh) == (town.planning == "no session"):
        raise RuntimeError(f"{town.planning}: the homes have planned {town.planned_wh} Wh")
    has_plans = all(town.ledger.planned[day][1].plan_nano_per_wh for day in town.days())
    if town.planning == "one session" and not has_plans:
        raise RuntimeError("a session has found no plan")
    return {
        "planning": town.planning,
        "has_limit": bool(town.ledger.windows),
        "cost": round(sum(float(month.market.sum()) for month in months), 2),
        "traded_kwh": round(traded_kwh, 1),
    }


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 21,
    share: Annotated[float, typer.Option(min=0, help="The limit, as a share of a day's peak alone.")] = 0.8,
) -> None:
    """Print a line of JSON for each run. Under a grid limit, utilities cannot plan in a joint session."""
    runs: list[tuple[Planning, bool]] = [
        ("no session", False),
        ("a session each", False),
        ("one session", False),
        ("no session", True),
        ("one session", True),
    ]
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(
            Path(scratch) / "town",
            data,
            days=days,
            tariff=str(EXAMPLE_TARIFF),
            most_homes=50,
            kind="peer-to-peer",
        )
        limits: list[Window] = []
        for planning, has_limit in runs:
            town = PlanningTown(replayed, planning, limits if has_limit else ())
            found = measure(town)
            limits = limits or town.limits_at(share)
            found["above_limit_kwh"] = round(town.excess_kwh(limits), 1)
            print(json.dumps(found | {"cpu_s": round(time.process_time())}), flush=True)


if __name__ == "__main__":
    typer.run(main)
