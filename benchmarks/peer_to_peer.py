"""What measured homes trade and save in a peer-to-peer market: `python -m benchmarks.peer_to_peer HOMES.csv`.

As in `benchmarks.savings`, the product's agents, sessions, matching and bills run in memory.
"""

import json
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Annotated

import numpy as np
import typer

from benchmarks.savings import replace_devices, street_peaks_kw
from chaincode.metering.billing import Billing
from chaincode.metering.sharing import NANO_KWH_PER_WH
from market.billing.bills.billed import BilledPeriod
from market.homes.checks import FloatArray
from market.local_time import Ints
from market.simulation.replay.in_memory_trading import TradingInMemory
from market.simulation.replay.town import BATTERY, EXAMPLE_TARIFF, Replayed, open_town
from market.units import NANO, WH_PER_KWH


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


class TradingTown(TradingInMemory):
    """A peer-to-peer market in memory, with the figures of this benchmark."""

    def __init__(self, replayed: Replayed, *, resale: bool = False, restless: bool = False) -> None:
        super().__init__(replayed, resale=resale)
        replace_devices(self, restless=restless)

    def live(self) -> dict[str, Totals]:
        """Live through all days; return the totals of each calendar month."""
        months: dict[str, Totals] = defaultdict(lambda: Totals(*np.zeros((3, len(self.homes)))))
        for day, billed in self.billed_days():
            self._add_day(months[f"{day:%Y-%m}"], day, billed)
        return months

    def _add_day(self, totals: Totals, day: date, billed: Sequence[BilledPeriod]) -> None:
        """Add a billed day to the totals."""
        slots = self.settings.slots_of(day)
        energy = [bill.statement.energy(bill.trades) for bill in billed]
        meters_wh = np.array([list(home.metered_wh) for home in energy])
        alone_wh = np.zeros(len(slots))
        traded_wh = self.ledger.traded_wh[day]
        billing = Billing(billed[0].period, billed[0].sums)
        buy, sell, _, _ = np.array(billing.prices).T

        def at_tariff(net_wh: Ints) -> float:
            return float(np.sum(net_wh * np.where(net_wh > 0, buy, sell))) / NANO

        for row, home in enumerate(self.homes):
            bills = billing.slots(energy[row])
            alone = self.day_alone(home, slots)
            alone_wh += alone.metered_wh
            load_wh, _ = self.replayed.houses.measured_in(home, slots)
            totals.market[row] += (sum(bill.total_nano for bill in bills) + alone.real_wear_nano) / NANO
            totals.alone[row] += at_tariff(alone.metered_wh) + alone.wear_nano / NANO
            totals.tariff_only[row] += at_tariff(load_wh)
            delivered_wh = sum(max(bill.delivered_nano_kwh, 0) for bill in bills) / NANO_KWH_PER_WH
            totals.traded_kwh += delivered_wh / WH_PER_KWH
            totals.missed_kwh += (traded_wh[row].clip(0).sum() - delivered_wh) / WH_PER_KWH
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
        "street_peaks_kw": street_peaks_kw(town),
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
