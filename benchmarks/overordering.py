"""What a home gains by ordering more than its agent: `python -m benchmarks.overordering HOMES.csv`.

The homes have only a meter. Their market runs once in memory. The same books are then cleared and billed
again for each home, with only that home's orders multiplied, so its neighbours do not adapt.
"""

import json
import tempfile
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer
from msgspec.structs import replace

from benchmarks.peer_to_peer import TradingTown
from chaincode.auction.records import OrderTerms
from chaincode.metering.prices import Prices
from market.simulation.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.units import NANO

FACTORS: Final = (1.5, 2, 3)


class RecordingTown(TradingTown):
    """A peer-to-peer market in memory that can clear its books again."""

    def __init__(self, replayed: Replayed) -> None:
        super().__init__(replayed)
        self._books: dict[int, tuple[Sequence[Sequence[OrderTerms]], Prices]] = {}

    def _clear(self, start_s: int, orders: Sequence[Sequence[OrderTerms]], prices: Prices) -> None:
        self._books[start_s] = orders, prices
        super()._clear(start_s, orders, prices)

    def cost_with_factor(self, row: int, factor: float) -> float:
        """Return a home's cost in the currency, with trades and bills, if it alone multiplies its orders."""
        for by_day in self.ledger.traded_wh, self._paid_nano:
            for amounts in by_day.values():
                amounts.fill(0)
        for start_s, (orders, prices) in self._books.items():
            changed = list(orders)
            changed[row] = [
                replace(terms, energy_wh=round(factor * terms.energy_wh)) for terms in orders[row]
            ]
            super()._clear(start_s, changed, prices)
        days = [self.replayed.first + timedelta(days=number) for number in range(self.replayed.days)]
        trades_nano = sum(int(self._paid_nano[day][row].sum()) for day in days)
        bills_nano = sum(self._bill(day)[row].bill.amount_nano for day in days)
        return (trades_nano + bills_nano) / NANO


def figures(town: RecordingTown) -> dict[str, object]:
    """Run the market, and return for each factor how much a home's gain rises, in percent."""
    months = town.live().values()
    costs = np.sum([month.market for month in months], axis=0)
    gains = np.sum([month.alone for month in months], axis=0) - costs
    if gains.min() <= 0:
        raise SystemExit("A home gains nothing in this market, so its gain cannot rise by a percentage.")
    if not np.isclose(town.cost_with_factor(0, 1), costs[0]):
        raise RuntimeError("the same orders have given other bills")
    rises = {}
    for factor in FACTORS:
        new_costs = np.array([town.cost_with_factor(row, factor) for row in range(len(costs))])
        percent = 100 * (costs - new_costs) / gains
        rises[str(factor)] = {"mean": round(percent.mean()), "highest": round(percent.max())}
    return {"saved": round(float(gains.sum()), 2), "rise_percent": rises}


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 14,
    homes: Annotated[int, typer.Option(min=2, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
) -> None:
    """Print the figures as JSON."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(
            Path(scratch) / "town",
            data,
            days=days,
            tariff=tariff,
            most_homes=homes,
            kind="peer-to-peer",
            battery_kwh=0,
            meter_only=True,
        )
        print(json.dumps(figures(RecordingTown(replayed))))


if __name__ == "__main__":
    typer.run(main)
