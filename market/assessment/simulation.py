"""Simulate one month of an assessment, and compute the homes' invoices."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from operator import itemgetter
from pathlib import Path
from typing import Final

import numpy as np

from chaincode.metering.by_meter import NO_TRADE, HomeSlot
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import Period
from market.assessment.invoices import MonthInvoices, Outcome
from market.assessment.meter_market import MeterMarket
from market.assessment.months import Month, StoredMonth
from market.billing.bills.array_bills import in_blocks, map_arrays, period_terms, sum_up_arrays
from market.billing.bills.itemised import itemise_homes
from market.local_time import Ints
from market.replay.periods import planned_period
from market.replay.town import replay_settings, replay_tariff
from market.town.settings import MarketKind

TODAY: Final = "today"
BATTERIES_ALONE: Final = "batteries without a market"
KINDS: Final[tuple[MarketKind, ...]] = ("sharing", "peer-to-peer")


@dataclass(frozen=True, slots=True)
class Simulation:
    """One month in some kinds of market. `folder` is a scratch folder that does not exist yet."""

    month: StoredMonth
    tariff: str
    kinds: Sequence[MarketKind]
    battery_kwh: float
    folder: Path

    def run(self, on_day: Callable[[], None] = lambda: None) -> list[Outcome]:
        """Return the markets' outcomes. With sharing, that of the same homes without a market comes first."""
        month = self.month.load()
        self.folder.mkdir()
        if not self.battery_kwh:
            return self._as_they_are(month, on_day)
        return [outcome for kind in self.kinds for outcome in self._with_batteries(month, kind, on_day)]

    def _as_they_are(self, month: Month, on_day: Callable[[], None]) -> list[Outcome]:
        settings = {kind: replay_settings(month.calendar, kind) for kind in KINDS}
        tariff = replay_tariff(self.tariff, self.folder, month.days, settings["sharing"])
        market = MeterMarket(month, tariff, settings["peer-to-peer"])
        cases = [TODAY, *self.kinds] if "sharing" in self.kinds else self.kinds
        invoices = {case: MonthInvoices(month, tariff) for case in cases}
        for day in month.days:
            metered_wh = month.day(day).net_wh.astype(np.int64)
            if TODAY in invoices:
                _add_alone(invoices[TODAY], month.places(day).start, metered_wh)
            plan_nano_per_wh = market.plan_nano_per_wh(day)
            for kind in self.kinds:
                period = planned_period(tariff, settings[kind], day, plan_nano_per_wh)
                trades = market.trade(day, period) if kind == "peer-to-peer" else NO_TRADE
                _add_bills(invoices[kind], month.places(day).start, period, metered_wh, trades)
                on_day()
        return [own.outcome(case) for case, own in invoices.items()]

    def _with_batteries(self, month: Month, kind: MarketKind, on_day: Callable[[], None]) -> list[Outcome]:
        # Only batteries need the solver, which takes seconds to import.
        from market.assessment.batteries import BatteryMarket

        market = BatteryMarket(month, self.tariff, kind, self.battery_kwh, self.folder / kind)
        alone, in_market = MonthInvoices(month, market.tariff), MonthInvoices(month, market.tariff)
        wear_alone_nano = wear_nano = 0
        for lived in market.days():
            first = month.places(lived.day).start
            _add_alone(alone, first, lived.alone_wh)
            _add_bills(in_market, first, lived.period, lived.metered_wh, lived.trades)
            wear_alone_nano += lived.wear_alone_nano
            wear_nano += lived.wear_nano
            on_day()
        outcome = in_market.outcome(f"{kind} with batteries", wear_nano)
        return [alone.outcome(BATTERIES_ALONE, wear_alone_nano), outcome] if kind == "sharing" else [outcome]


def _add_alone(invoices: MonthInvoices, first: int, metered_wh: Ints) -> None:
    """Add slots at the tariff alone; `first` is the place of the first one in the month."""
    homes, slots = metered_wh.shape
    for block in in_blocks(homes, slots) if slots else ():
        invoices.add_alone(block, slice(first, first + slots), metered_wh[block])


def _add_bills(invoices: MonthInvoices, first: int, period: Period, metered_wh: Ints, trades: Trade) -> None:
    """Add a day in a market. Before the first surplus or trade, and after the last, the tariff applies."""
    has_neighbours = (metered_wh < 0) | (trades.energy_wh != 0)
    places = np.flatnonzero(has_neighbours.any(axis=0)).tolist()
    start, stop = (places[0], places[-1] + 1) if places else (0, 0)
    _add_alone(invoices, first, metered_wh[:, :start])
    _add_alone(invoices, first + stop, metered_wh[:, stop:])
    if not places:
        return
    energy = HomeSlot(metered_wh, trades)  # type: ignore[arg-type]
    common = period_terms(period, sum_up_arrays(period, energy)).in_slots(slice(start, stop))
    for homes in in_blocks(len(metered_wh), stop - start):
        block = map_arrays(itemgetter((homes, slice(start, stop))), energy)
        block = map_arrays(np.ascontiguousarray, block)
        paid_nano = np.zeros_like(block.metered_wh) + block.firm.paid_nano
        invoices.add_bills(homes, slice(first + start, first + stop), itemise_homes(common, block, paid_nano))
