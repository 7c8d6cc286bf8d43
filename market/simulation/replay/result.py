"""A replayed town's invoices, compared with its homes' costs without the community."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from itertools import groupby
from typing import NamedTuple

import numpy as np

from market.agents.ledger import StandaloneLedger
from market.agents.saving import day_alone, day_of
from market.agents.simulated import Surroundings
from market.agents.store import Store
from market.agents.without_community import state_at_midnight
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import BilledPeriod, read_billed
from market.billing.invoicing.home_month import bill_month
from market.homes.checks import FloatArray
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints
from market.service.market import Market
from market.simulation.replay.baselines import (
    Cost,
    HomeScenario,
    bill_in_memory,
    by_inverter,
    by_one_planner,
    energy_cost,
    planner_groups,
)
from market.simulation.replay.limits import KeptLimits, kept_limits
from market.tariffs.invoice_lines import Delivered, Invoice, make_invoice
from market.units import NANO


def _no_homes() -> FloatArray:
    return np.zeros(0)


@dataclass(frozen=True, slots=True)
class TownResult:
    """Money without VAT and fixed charges, in the currency; positive is paid.

    Attributes
    ----------
    homes : names, in the order of all rows
    paid : (N,), the lines of each home's invoices
    alone : (N,), at the tariff, had each home planned by itself with the same forecasts and devices
    perfect : of all homes together, had one planner known the days
    billed : how many days have a bill of every home
    invoiced_cents : the totals of all invoices, with VAT and fixed charges
    rebate : (N,), what sharing took off the tariff; `paid` includes it
    wear, alone_wear, perfect_wear : of the batteries in these three cases
    inverter : of all homes without agents and neighbours, by the self-consumption rule
    sharing : of all homes, had they planned as `alone` and then shared
    perfect_is_least : whether the planner had the true prices and wear, and no stand-ins
    limits : how well the grid operator's limits were kept
    perfect_in_groups : whether the planner split the town, which costs a little more than the least
    grid_loss, tax_loss : how much less than alone the homes pay in grid fees and peak charges, and in levies
        and duties
    """

    homes: tuple[str, ...]
    paid: FloatArray
    alone: FloatArray
    perfect: float
    billed: int
    invoiced_cents: int = 0
    rebate: FloatArray = field(default_factory=_no_homes)
    wear: FloatArray | float = 0.0
    alone_wear: FloatArray | float = 0.0
    perfect_wear: float = 0.0
    inverter: Cost = field(default_factory=Cost)
    sharing: Cost = field(default_factory=Cost)
    perfect_is_least: bool = True
    currency: str = ""
    limits: KeptLimits = field(default_factory=KeptLimits)
    perfect_in_groups: bool = False
    grid_loss: float = 0.0
    tax_loss: float = 0.0

    @property
    def utility_loss(self) -> float:
        """How much less the utility gets for energy, after feed-in, than if each home were alone."""
        return float(self.alone.sum() - self.paid.sum()) - self.grid_loss - self.tax_loss

    @property
    def saved(self) -> FloatArray:
        """Each home's saving compared with being alone, after wear, (N,)."""
        return self.alone + self.alone_wear - self.paid - self.wear

    @property
    def ways(self) -> dict[str, Cost]:
        """The cost of all homes under each method, from no control to the best."""
        return {
            "inverter": self.inverter,
            "alone": Cost(float(self.alone.sum()), float(np.sum(self.alone_wear))),
            "sharing": self.sharing,
            "market": Cost(float(self.paid.sum()), float(np.sum(self.wear))),
            "perfect": Cost(self.perfect, self.perfect_wear),
        }

    @property
    def is_bounded(self) -> bool:
        """Whether the planner's cost is a true lower bound; only then is `kept` meaningful."""
        ways = self.ways
        least = min(cost.total for cost in ways.values())
        return self.perfect_is_least and ways["perfect"].total <= least + LEAST_SAVING

    @property
    def kept(self) -> float:
        """The share of the possible saving that was made."""
        return self.kept_by("market")

    def kept_by(self, way: str) -> float:
        """Return the share of the possible saving that one of the `ways` makes."""
        totals = {name: cost.total for name, cost in self.ways.items()}
        possible = totals["alone"] - totals["perfect"]
        return (totals["alone"] - totals[way]) / possible if possible > LEAST_SAVING else 0.0

    @property
    def losers(self) -> list[str]:
        """Homes that are worse off than alone, by more than a cent."""
        return [home for home, saved in zip(self.homes, self.saved, strict=True) if saved < -LEAST_SAVING]

    @classmethod
    def of(cls, months: "Sequence[TownResult]") -> "TownResult":
        """Add up the monthly results of the same homes."""
        return cls(
            homes=months[0].homes,
            paid=np.sum([each.paid for each in months], axis=0),
            alone=np.sum([each.alone for each in months], axis=0),
            perfect=sum(each.perfect for each in months),
            billed=sum(each.billed for each in months),
            invoiced_cents=sum(each.invoiced_cents for each in months),
            rebate=np.sum([each.rebate for each in months], axis=0),
            wear=sum((each.wear for each in months), start=np.zeros(1)),
            alone_wear=sum((each.alone_wear for each in months), start=np.zeros(1)),
            perfect_wear=sum(each.perfect_wear for each in months),
            inverter=Cost.of([each.inverter for each in months]),
            sharing=Cost.of([each.sharing for each in months]),
            perfect_is_least=all(each.perfect_is_least for each in months),
            currency=months[0].currency,
            perfect_in_groups=any(each.perfect_in_groups for each in months),
            grid_loss=sum(month.grid_loss for month in months),
            tax_loss=sum(month.tax_loss for month in months),
        )


LEAST_SAVING = 0.01
"""Differences below this amount, one cent, are treated as rounding."""


async def result_of(market: Market, first: date, days: int) -> TownResult:
    """Read homes' bills of some days, and compute their baselines."""
    ledger = StandaloneLedger(market.settings.calendar, market.tariff)
    months = []
    for month in by_month(first, days):
        statements = market.records.statements(
            market.slots_of(month[0]).start, market.slots_of(month[-1]).stop
        )
        billed = await read_billed(WithArchive(market.utility, market.records), statements)
        months.append(month_result(market.homes, ledger, market.records, month, billed))
    return replace(TownResult.of(months), limits=await kept_limits(market, first, days))


def by_month(first: date, days: int) -> Iterator[list[date]]:
    """Yield the days of each calendar month, as invoices take them."""
    for _, month in groupby(
        (first + timedelta(days=more) for more in range(days)), key=lambda day: day.month
    ):
        yield list(month)


class _Day(NamedTuple):
    """A home's day as replayed, its meter had it been alone, and its battery wear in both cases."""

    lived: Reading
    alone_wh: Ints
    wear: float
    alone_wear: float


def month_result(
    homes: Sequence[Household],
    ledger: StandaloneLedger,
    store: Store,
    days: Sequence[date],
    billed: Sequence[BilledPeriod],
) -> TownResult:
    """Return the result of a month's days; a day on which a home has no bill counts nowhere for it.

    The baselines begin with the devices as they were, so that none lacks the energy that batteries held.
    """
    tariff = ledger.tariff
    spans = [ledger.calendar.slots_of(day) for day in days]
    slots = range(spans[0].start, spans[-1].stop, spans[0].step)
    bills: dict[str, dict[int, BilledPeriod]] = {each.home: {} for each in homes}
    for period in sorted(billed, key=lambda each: each.period.slot_start_s):
        bills.setdefault(period.statement.home, {})[period.period.slot_start_s] = period
    rows = [[_day(home, store, span, bills[home.home].get(span.start)) for span in spans] for home in homes]
    months = [bill_month(tariff, list(own.values())) if (own := bills[each.home]) else None for each in homes]
    situations = [
        HomeScenario(
            home, _around(row, slots, ledger), state_at_midnight(home, store, ledger, days[0], Source.LIVE)
        )
        for home, row in zip(homes, rows, strict=True)
    ]
    perfect, is_least = by_one_planner(tariff, situations)
    alone_wear = np.array([sum(day.alone_wear for day in row) for row in rows])
    alone_wh = [np.concatenate([day.alone_wh for day in row]) for row in rows]
    alone = [make_invoice(tariff, Delivered.alone(slots.start, slots.step, net_wh)) for net_wh in alone_wh]
    invoices = [month.invoice for month in months if month]
    return TownResult(
        homes=tuple(each.home for each in homes),
        paid=np.array([energy_cost(each.invoice) if each else 0.0 for each in months]),
        alone=np.array([energy_cost(invoice) for invoice in alone]),
        perfect=perfect.paid,
        billed=sum(all(span.start in bills[each.home] for each in homes) for span in spans),
        invoiced_cents=sum(each.invoice.total_cents for each in months if each),
        rebate=np.array([each.rebate_nano / NANO if each else 0.0 for each in months]),
        wear=np.array([sum(day.wear for day in row) for row in rows]),
        alone_wear=alone_wear,
        perfect_wear=perfect.wear,
        inverter=Cost.of([by_inverter(tariff, each) for each in situations]),
        sharing=Cost(
            _by_sharing(ledger, spans, [bills[each.home] for each in homes], rows), float(alone_wear.sum())
        ),
        perfect_is_least=is_least,
        currency=tariff.currency,
        perfect_in_groups=len(planner_groups(tariff, situations)) > 1,
        grid_loss=_charged(alone, "grid", "peak") - _charged(invoices, "grid", "peak"),
        tax_loss=_charged(alone, "levy", "duty") - _charged(invoices, "levy", "duty"),
    )


def _charged(invoices: Sequence[Invoice], *parts: str) -> float:
    """Return what invoices charge for some parts of the tariff, in the currency."""
    lines = [line for invoice in invoices for line in invoice.charges if line.part in parts]
    return sum(line.amount_nano for line in lines) / NANO


def _day(home: Household, store: Store, slots: range, bill: BilledPeriod | None) -> _Day:
    """Return a day; if telemetry is incomplete, the meter's import counts as use and its export as PV."""
    metered_wh: Ints = np.array(bill.statement.metered_wh.values if bill else [0] * len(slots))
    lived, alone = (day_of(home, store, slots, source) for source in (Source.LIVE, Source.ALONE))
    if bill is None or lived is None:
        load_wh, sun_wh = np.maximum([metered_wh, -metered_wh], 0).tolist()
        return _Day(Reading(net_wh=metered_wh.tolist(), load_wh=load_wh, sun_wh=sun_wh), metered_wh, 0.0, 0.0)
    found = day_alone(home, metered_wh, lived, alone)
    return _Day(lived, found.metered_wh, found.real_wear_nano / NANO, found.wear_nano / NANO)


def _around(days: Sequence[_Day], slots: range, ledger: StandaloneLedger) -> Surroundings:
    outdoor_c = [each for day in days for each in day.lived.outdoor_c]
    return Surroundings(
        slots,
        ledger.calendar.zone,
        [wh for day in days for wh in day.lived.unsteered_wh],
        [wh for day in days for wh in day.lived.sun_wh],
        outdoor_c if len(outdoor_c) == len(slots) else None,
    )


def _by_sharing(
    ledger: StandaloneLedger,
    spans: Sequence[range],
    bills: Sequence[dict[int, BilledPeriod]],
    rows: Sequence[Sequence[_Day]],
) -> float:
    """Return the total cost if homes plan alone and the contract then shares their energy."""
    by_home = defaultdict[str, list[BilledPeriod]](list)
    for at, span in enumerate(spans):
        there = [
            (own[span.start], row[at]) for own, row in zip(bills, rows, strict=True) if span.start in own
        ]
        if there:
            meters_wh = {bill.statement.party_id: day.alone_wh for bill, day in there}
            for period in bill_in_memory(there[0][0].period, meters_wh):
                by_home[period.statement.party_id].append(period)
    return sum(energy_cost(bill_month(ledger.tariff, own).invoice) for own in by_home.values())
