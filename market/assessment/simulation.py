"""Simulate one month of an assessment, and compute the homes' invoices."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from pathlib import Path
from typing import Final

import numpy as np

from chaincode.metering.by_meter import HomeSlot
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import Period
from market.assessment.area_terms import sharing_terms, trading_terms
from market.assessment.invoices import MonthInvoices, Outcome
from market.assessment.meter_market import MeterMarket
from market.assessment.months import Month, StoredMonth
from market.assessment.tariff_groups import TariffGroups
from market.billing.bills.array_bills import PeriodTerms, in_blocks, map_arrays, period_terms, sum_up_arrays
from market.billing.bills.exact_array import Operand
from market.billing.bills.itemised import itemise_homes
from market.local_time import Ints
from market.simulation.replay.billing_periods import planned_period
from market.simulation.replay.town import replay_settings, replay_tariff
from market.storage.settings import MarketKind
from market.tariffs.home_choices import TariffChoices

TODAY: Final = "today"
BATTERIES_ALONE: Final = "batteries without a market"
KINDS: Final[tuple[MarketKind, ...]] = ("sharing", "peer-to-peer")
WITH_BATTERIES: Final = {TODAY: BATTERIES_ALONE} | {kind: f"{kind} with batteries" for kind in KINDS}

BlockTerms = Callable[[slice, slice], PeriodTerms]
"""Returns the terms of some homes in some slots of a day."""


@dataclass(frozen=True, slots=True)
class Simulation:
    """One month in some kinds of market. `folder` is a scratch folder that does not exist yet.

    With an `area`, only its homes take part. Batteries are simulated for one area at a time.
    `choices` has the tariffs of the homes that have their own, by meter.
    """

    month: StoredMonth
    tariff: str
    kinds: Sequence[MarketKind]
    battery_kwh: float
    folder: Path
    area: str | None = None
    choices: Mapping[str, TariffChoices] = field(default_factory=dict)

    def run(self, on_day: Callable[[], None] = lambda: None) -> list[Outcome]:
        """Return the markets' outcomes. With sharing, that of the same homes without a market comes first."""
        month = self.month.load()
        if self.area is not None:
            month = month.of_area(self.area)
        self.folder.mkdir()
        if not self.battery_kwh:
            return self._without_batteries(month, on_day)
        if not month.has_surplus.any():  # nobody gets a battery
            outcomes = self._without_batteries(month, on_day)
            return [outcome._replace(case=WITH_BATTERIES[outcome.case]) for outcome in outcomes]
        return [outcome for kind in self.kinds for outcome in self._with_batteries(month, kind, on_day)]

    def _without_batteries(self, month: Month, on_day: Callable[[], None]) -> list[Outcome]:
        if not any(choice.name for own in self.choices.values() for choice in own):
            return self._as_they_are(month, self.kinds, on_day)
        # The two kinds of market admit different tariffs.
        return [outcome for kind in self.kinds for outcome in self._as_they_are(month, [kind], on_day)]

    def _as_they_are(
        self, month: Month, kinds: Sequence[MarketKind], on_day: Callable[[], None]
    ) -> list[Outcome]:
        settings = {kind: replay_settings(month.calendar, kind) for kind in KINDS}
        tariff = replay_tariff(self.tariff, self.folder, month.days, settings["sharing"])
        groups = TariffGroups(month, tariff, self.choices, kinds[0])
        tariff = groups.market_tariff
        in_market = groups.in_market()
        market = MeterMarket(in_market, tariff, settings["peer-to-peer"])
        cases = [TODAY, *kinds] if "sharing" in kinds else kinds
        invoices = {case: MonthInvoices(month, groups) for case in cases}
        for day in month.days:
            places = month.places(day)
            real_wh = month.day(day).net_wh.astype(np.int64)
            metered_wh: Operand = (
                real_wh if in_market is month else in_market.day(day).net_wh.astype(np.int64)
            )
            if TODAY in invoices:
                _add_without_market(invoices[TODAY], places, real_wh)
            feed_in_nano_per_wh = groups.own_feed_in_nano_per_wh(day)
            plan_nano_per_wh = market.plan_nano_per_wh(day, feed_in_nano_per_wh)
            for kind in kinds:
                # Each area has its own session prices, so the period has none.
                period = planned_period(
                    tariff, settings[kind], day, np.zeros(0, dtype=np.int64), feed_in_nano_per_wh
                )
                if kind == "sharing":
                    energy = HomeSlot(metered_wh)
                    terms = sharing_terms(month.areas, period, plan_nano_per_wh, metered_wh)
                else:
                    traded_wh, book_nano_per_wh = market.trade(day, period, plan_nano_per_wh)
                    paid_nano = traded_wh * month.areas.for_homes(book_nano_per_wh)
                    energy = HomeSlot(metered_wh, Trade(traded_wh, paid_nano))  # type: ignore[arg-type]
                    terms = trading_terms(month.areas, period, book_nano_per_wh, metered_wh, traded_wh)
                _add_bills(invoices[kind], places, energy, terms.for_block, real_wh)
                on_day()
        return [own.outcome(case) for case, own in invoices.items()]

    def _with_batteries(self, month: Month, kind: MarketKind, on_day: Callable[[], None]) -> list[Outcome]:
        # Only batteries need the solver, which takes seconds to import.
        from market.assessment.batteries import BatteryMarket

        settings = replay_settings(month.calendar, kind)
        tariff = replay_tariff(self.tariff, self.folder, month.days, settings)
        groups = TariffGroups(month, tariff, self.choices, kind)
        tariff = groups.market_tariff
        inside = groups.in_market()
        days = BatteryMarket(inside, self.tariff, kind, self.battery_kwh, self.folder / kind).days()
        alone, in_market = MonthInvoices(month, groups), MonthInvoices(month, groups)
        wear_alone_nano = wear_nano = 0
        for lived in days:
            places = month.places(lived.day)
            outside_wh = month.day(lived.day).net_wh - inside.day(lived.day).net_wh
            _add_without_market(alone, places, lived.alone_wh + outside_wh)
            period = lived.period
            if not groups.is_uniform:  # the batteries' market knows no home's own prices
                feed_in_nano_per_wh = groups.own_feed_in_nano_per_wh(lived.day)
                plan_nano_per_wh = np.array(period.plan_nano_per_wh or (), dtype=np.int64)
                period = planned_period(tariff, settings, lived.day, plan_nano_per_wh, feed_in_nano_per_wh)
            energy = HomeSlot(lived.metered_wh, lived.trades)  # type: ignore[arg-type]
            terms = _terms_by_contract(period, energy)
            _add_bills(in_market, places, energy, terms, lived.metered_wh + outside_wh)
            wear_alone_nano += lived.wear_alone_nano
            wear_nano += lived.wear_nano
            on_day()
        outcome = in_market.outcome(WITH_BATTERIES[kind], wear_nano)
        return [alone.outcome(BATTERIES_ALONE, wear_alone_nano), outcome] if kind == "sharing" else [outcome]


def _terms_by_contract(period: Period, energy: HomeSlot) -> BlockTerms:
    common = period_terms(period, sum_up_arrays(period, energy))
    return lambda _homes, slots: common.in_slots(slots)


def _add_without_market(invoices: MonthInvoices, day: slice, metered_wh: Ints) -> None:
    invoices.add_flows(day, metered_wh)
    _add_alone(invoices, day.start, metered_wh)


def _add_alone(invoices: MonthInvoices, first: int, metered_wh: Ints) -> None:
    """Add slots at the tariff alone; `first` is the place of the first one in the month."""
    homes, slots = metered_wh.shape
    for block in in_blocks(homes, slots) if slots else ():
        invoices.add_alone(block, slice(first, first + slots), metered_wh[block])


def _add_bills(
    invoices: MonthInvoices, day: slice, energy: HomeSlot, terms: BlockTerms, metered_wh: Ints
) -> None:
    """Add a day in a market. Before the first surplus or trade, and after the last, the tariff applies.

    Unlike `energy`, `metered_wh` includes the homes that stay outside.
    """
    invoices.add_flows(day, metered_wh)
    has_neighbours = (np.asarray(energy.metered_wh) < 0) | (energy.firm.energy_wh != 0)
    places = np.flatnonzero(has_neighbours.any(axis=0)).tolist()
    start, stop = (places[0], places[-1] + 1) if places else (0, 0)
    _add_alone(invoices, day.start, metered_wh[:, :start])
    _add_alone(invoices, day.start + stop, metered_wh[:, stop:])
    if not places:
        return
    slots = slice(start, stop)
    for homes in in_blocks(len(metered_wh), stop - start):
        block = map_arrays(itemgetter((homes, slots)), energy)
        block = map_arrays(np.ascontiguousarray, block)
        paid_nano = np.zeros_like(block.metered_wh) + block.firm.paid_nano
        bills = itemise_homes(terms(homes, slots), block, paid_nano)
        invoices.add_bills(homes, slice(day.start + start, day.start + stop), bills, metered_wh[homes, slots])
