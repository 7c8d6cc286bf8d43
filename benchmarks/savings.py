"""What measured homes save, month by month: `python -m benchmarks.savings HOMES.csv --days 357`.

It is `wattloom market replay` without ledger, databases and gRPC, and so cheaper: the same agents, joint
plans, contract arithmetic and baselines, in memory. A test holds the two together.
"""

import asyncio
import json
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer
from msgspec.structs import asdict, replace
from numpy.lib.stride_tricks import sliding_window_view

from benchmarks.simulated_forecast import simulated_forecast
from chaincode.api import Int64Array
from chaincode.metering.records import Period, Sums
from chaincode.transactive.congestion import plan_of
from chaincode.transactive.grid_limits import per_slot_wh
from chaincode.transactive.grid_records import ALL, Congestion, DayLimits, GroupDay, Limited, Window
from market.agents.agent import Agent
from market.agents.alone import relive_alone
from market.agents.batch import TICKS, begin_slot, close_slots, live_through, observe, signal_in
from market.agents.control.balance import BalanceAggregator, Signal
from market.agents.control.balance_history import BalanceHistory, DayFlow
from market.agents.forecast.community import UsualFlow, past_days, usual_flow_of
from market.agents.forecast.outlook import day_problems
from market.agents.grid.envelopes import Envelopes, envelopes_of
from market.agents.ledger import StandaloneLedger, shared_prices_of
from market.agents.ports import SetPoints, Telemetry
from market.agents.saving import day_alone, days_of
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import SharingKey, make_period
from market.devices.budgets import Budgets
from market.devices.links import BATTERY, DeviceTraits
from market.homes.checks import FloatArray
from market.homes.home import Home
from market.households.consent import WITH_BALANCE, Purpose
from market.households.household import Household
from market.households.readings import Source
from market.local_time import Ints
from market.replay.baselines import bill_in_memory
from market.replay.result import TownResult, by_month, month_result
from market.replay.town import BATTERY as HOME_BATTERY
from market.replay.town import EXAMPLE_TARIFF, Replayed, open_town
from market.town.agenda import moment_s
from market.transactive.hosted_plan import HostedPlan, plan_hosted
from market.transactive.terms import masked_terms
from market.units import NANO, WH_PER_KWH, to_pico, to_wh
from wattloom import DAY_S

SPAN_DAYS: Final = 21
"""Peaks are also compared within each span of so many days, because one day's peak can hide all others."""

RESTLESS_S: Final = 300
RESTLESS_SHAPES: Final = (2.0, 16.0)
"""Of gamma distributions: within a slot, use varies by 70 % and sun by 25 %, anew every five minutes."""


@dataclass(slots=True)
class Sessions(StandaloneLedger):
    """A `Ledger` in memory: each day's joint plan, (N, T) Wh, and the period that has its price.

    Attributes
    ----------
    windows : the limits of all homes together
    limited : each day's limits with its plan, and each home's planned flow
    sums : those behind each day's bills
    traded_wh : each day's firm trades, (N, T), if a study makes any
    """

    planned: dict[date, tuple[Ints, Period]] = field(default_factory=dict)
    windows: Sequence[Window] = ()
    limited: dict[date, tuple[DayLimits, dict[str, list[int]]]] = field(default_factory=dict)
    sums: dict[date, Sums] = field(default_factory=dict)
    usual: dict[date, UsualFlow | None] = field(default_factory=dict)
    traded_wh: dict[date, Ints] = field(default_factory=dict)

    async def trades(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return the day's firm trades."""
        if day in self.traded_wh:
            return self.traded_wh[day]
        return await StandaloneLedger.trades(self, homes, day)

    async def usual_flow(self, day: date, /, *, ask: bool = True) -> UsualFlow | None:  # noqa: ARG002 - the port's
        """Return what the community's meters have shown before a day."""
        if day not in self.usual and day in self.planned:
            known = {each: self.sums[each] for each in past_days(day) if each in self.sums}
            self.usual[day] = usual_flow_of(known, self.calendar, homes=len(self.planned[day][0]))
        return self.usual.get(day)

    def stated(self, day: date, *, homes: int) -> Limited:
        """Return the limits of a day."""
        imports, exports = per_slot_wh(self.windows, self.calendar.slots_of(day))
        return Limited(group=ALL, homes=[], size=homes, import_wh=imports, export_wh=exports)

    async def envelopes(self, homes: Sequence[Household], day: date, /, *, ask: bool = True) -> Envelopes:  # noqa: ARG002 - the port's
        """Return each home's share of the limits."""
        unplanned = DayLimits(groups=[GroupDay(limits=self.stated(day, homes=len(homes)))])
        limits, flows_wh = self.limited.get(day, (unplanned, {}))
        return envelopes_of(limits, [each.home for each in homes], flows_wh, len(self.calendar.slots_of(day)))

    async def plans(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return the day's joint plan; zero without one."""
        return self.planned[day][0] if day in self.planned else await self.trades(homes, day)

    async def shared_prices(self, day: date, /) -> FloatArray | None:
        """Return the price between neighbours where they balance."""
        return shared_prices_of(self.planned[day][1] if day in self.planned else None)


class BudgetedDevices(SimulatedDevices):
    """Simulated devices behind the guard's budget of writes; `writes` counts the battery's commands."""

    def __init__(self, home: Household, around: Surroundings, *, at_s: int, per_day: int) -> None:
        super().__init__(home, around, at_s=at_s)
        self._budgets = Budgets(None, 1.0)
        self._traits = {BATTERY: DeviceTraits(writes_per_day=per_day)}
        self._now = super().read(at_s)
        self.writes = 0

    def read(self, at_s: int) -> Telemetry:
        """Return the telemetry, and keep it for the budget."""
        self._now = replace(super().read(at_s), budgeted=(BATTERY,))
        return self._now

    def apply(self, set_points: SetPoints) -> None:
        """Obey the set points that the budget can afford."""
        afforded = self._budgets.afford(set_points, self._points, self._now, self._home, self._traits)
        self._budgets.spend(self._now.at_s, self._points, afforded, self._traits, stores=False)
        self.writes += afforded.battery_w != self._points.battery_w
        super().apply(afforded)


def _restless(energy_wh: Ints, parts: int, shape: float, chance: np.random.Generator) -> Ints:
    """Split each slot's energy into uneven parts."""
    shares = np.cumsum(chance.dirichlet([shape] * parts, size=energy_wh.size), axis=1)
    return np.diff(np.rint(shares * energy_wh[:, None]), prepend=0).astype(np.int64).ravel()


def _with_consent(homes: Sequence[Household], percent: int) -> list[Household]:
    """Let a share of the homes follow the live balance, first those with a battery, as they are asked."""
    asked = sorted(homes, key=lambda home: home.battery is None)
    consenting = {home.home for home in asked[: round(len(homes) * percent / 100)]}
    return [replace(home, consents=WITH_BALANCE) if home.home in consenting else home for home in homes]


def _as_read(stated: Limited, joint: HostedPlan, *, slot_s: int) -> DayLimits:
    """Return what the contract shows of a session that has confirmed a plan."""
    congestion = Congestion(
        price_pico_per_kwh=Int64Array(map(to_pico, joint.congestion_per_kwh[ALL].tolist())),
        flow_wh=Int64Array(to_wh(joint.flow_kwh.sum(axis=0)).tolist()),
        peak_wh=joint.peak_wh,
    )
    plan = plan_of(stated, joint.groups, congestion, slot_s=slot_s)
    return DayLimits(groups=[GroupDay(limits=stated, plan=plan)], is_over=True)


class TownInMemory:
    """The homes of a replay that has not begun, with agents, simulated devices and no service; see `main`."""

    def __init__(
        self,
        replayed: Replayed,
        *,
        resale: bool = False,
        live_balance: bool = False,
        consent_percent: int = 100,
        restless: bool = False,
        may_raise_peak: bool = False,
        modes_only: bool = False,
        writes_per_day: int | None = None,
        limits: Sequence[Window] = (),
    ) -> None:
        self.replayed = replayed
        self.settings = replayed.town.settings
        self.ledger = Sessions(self.settings.calendar, replayed.town.tariff(), resale, windows=limits)
        self.keeps_peak = not may_raise_peak
        records = replayed.town.records()
        measured = replayed.measured
        self.homes = _with_consent(records.households(), consent_percent if live_balance else 0)
        if modes_only:
            self.homes = [
                replace(each, battery=each.battery and replace(each.battery, modes_only=True))
                for each in self.homes
            ]
        self.ticks = measured.slot_s // RESTLESS_S if restless else TICKS
        self._balance = BalanceAggregator()
        self.flows: dict[date, DayFlow] = {}
        self._history = BalanceHistory(
            self.settings.calendar, lambda days: [self.flows[day] for day in days if day in self.flows]
        )
        self.store = MemoryStore(self.homes)
        for start_s, told in records.readings(0, replayed.start_s, source=Source.LIVE).items():
            self.store.put_readings(start_s, told, source=Source.LIVE)
        records.close()
        first_s, slot_s = measured.slot_start_s, measured.slot_s
        starts = range(first_s, first_s + measured.slots * slot_s, slot_s)
        self.agents = []
        energy = {each.home_id: (to_wh(each.load_kwh), to_wh(each.pv_kwh)) for each in measured.homes}
        if restless:
            starts = range(starts.start, starts.stop, RESTLESS_S)
            chance = np.random.default_rng(0)
            for meter, both in energy.items():
                load, sun = map(partial(_restless, chance=chance), both, [self.ticks] * 2, RESTLESS_SHAPES)
                energy[meter] = load, sun
        for home in self.homes:
            around = Surroundings(starts, measured.zone, *(each.tolist() for each in energy[home.meter]))
            devices = SimulatedDevices(home, around, at_s=replayed.start_s)
            if writes_per_day is not None and home.battery is not None:
                devices = BudgetedDevices(home, around, at_s=replayed.start_s, per_day=writes_per_day)
            self.agents.append(Agent(home, self.ledger, self.store, devices))

    def months(self, alone_as: "TownInMemory | None" = None) -> Iterator[tuple[date, TownResult]]:
        """Live through all days; yield the first day and the result of each calendar month.

        The homes' days alone are taken from `alone_as`, if a town of the same homes has lived them before.
        """
        known = {} if alone_as is None else alone_as.store.readings(0, 2**62, source=Source.ALONE)
        for start_s, told in known.items():
            self.store.put_readings(start_s, told, source=Source.ALONE)
        first = self.replayed.first
        alone = StandaloneLedger(self.ledger.calendar, self.ledger.tariff)
        observe(self.agents, self.replayed.start_s)
        asyncio.run(self._live(first - timedelta(days=1)))
        for days in by_month(first, self.replayed.days):
            billed = []
            for day in days:
                asyncio.run(self._live(day))
                if not known:
                    relive_alone(self.homes, alone, self.store, day)
                billed += self._bill(day)
            yield days[0], month_result(self.homes, alone, self.store, days, billed)

    async def _live(self, day: date) -> None:
        slots = self.settings.slots_of(day)
        session_s = moment_s(day, self.settings.day.session, self.settings)
        for start_s in range(max(slots.start, self.replayed.start_s), slots.stop, slots.step):
            close_slots(self.agents, start_s)
            self.before_slot(day, start_s)
            await begin_slot(self.agents, start_s)
            if start_s <= session_s < start_s + slots.step:
                self._plan_together(day + timedelta(days=1), session_s)
            await self.live_slot(start_s)
        close_slots(self.agents, slots.stop)

    def signal_of(self, agents: Sequence[Agent], at_s: int) -> Signal | None:
        """Return the live balance's signal, as the service computes it."""
        self._balance.usual = self._history.at(at_s)
        return signal_in(self._balance, agents, at_s)

    async def live_slot(self, start_s: int) -> None:
        """Simulate the devices in a slot that has been planned."""
        live_through(self.agents, start_s, ticks=self.ticks, signal_of=self.signal_of)

    def before_slot(self, day: date, start_s: int) -> None:
        """Do nothing; a study can step in here."""

    def problems(self, day: date, at_s: int) -> list[Home]:
        """Return what homes tell the session of a day."""
        return day_problems(self.agents, self.settings.slots_of(day), at_s=at_s)

    def _plan_together(self, day: date, at_s: int) -> None:
        homes = self.problems(day, at_s)
        slots = self.settings.slots_of(day)
        names = [each.home_id for each in homes]
        stated = self.ledger.stated(day, homes=len(homes))
        terms = masked_terms(homes[0].tariff, slots, homes=len(homes), start_price_per_kwh=np.zeros(1))
        joint = plan_hosted(homes, names, [stated], terms, keeps_peak=self.keeps_peak)
        if joint is None:  # the service would iterate on the ledger, so this understates its saving
            typer.echo(f"{day}: no joint plan was found, so homes only share", err=True)
            nothing_wh = np.zeros((len(self.homes), len(self.settings.slots_of(day))), dtype=np.int64)
            self.ledger.planned[day] = nothing_wh, self._period(day, np.zeros(0, dtype=np.int64))
            return
        plan_nano_per_wh = np.rint(joint.price_per_kwh * NANO / WH_PER_KWH).astype(int)
        self.ledger.planned[day] = to_wh(joint.trade_kwh), self._period(day, plan_nano_per_wh)
        if joint.groups:
            flows_wh = dict(zip(names, to_wh(joint.flow_kwh).tolist(), strict=True))
            self.ledger.limited[day] = _as_read(stated, joint, slot_s=slots.step), flows_wh

    def _period(self, day: date, plan_nano_per_wh: Ints) -> Period:
        town = self.replayed.town
        slots = self.settings.slots_of(day)
        organisation = self.settings.organisation
        opened = make_period(
            self.ledger.tariff, SharingKey(), first=day, days=1, slot_s=slots.step, organisation=organisation
        )
        terms = {name: value for name, value in asdict(opened).items() if name != "gain_cap"}
        return replace(
            Period(organisation=organisation, utility=town.party("utility"), **terms),
            by_meter=True,
            sharing=opened.sharing and replace(opened.sharing, community_price=True),
            plan_nano_per_wh=Int64Array(plan_nano_per_wh.tolist()),
        )

    def flows_kw(self) -> dict[str, FloatArray]:
        """Return the community's import less export in each slot so far, in the market and alone."""
        first_s = self.settings.slots_of(self.replayed.first).start
        found = {}
        lived = self.store.readings(first_s, 2**62, source=Source.LIVE)
        for way, source in (("market", Source.LIVE), ("alone", Source.ALONE)):
            days = self.store.readings(first_s, 2**62, source=source)
            net_wh = [
                np.sum([each.net_wh for each in (told | days.get(start_s, {})).values()], axis=0)
                for start_s, told in lived.items()
            ]
            found[way] = np.concatenate(net_wh) * 3600 / WH_PER_KWH / self.settings.slot_s
        return found

    def peaks_kw(self) -> dict[str, tuple[float, float]]:
        """Return the community's highest draw and feed-in in a slot so far, in the market and alone."""
        flows = self.flows_kw().items()
        return {way: (round(float(kw.max()), 1), round(-float(kw.min()), 1)) for way, kw in flows}

    def writes_per_day(self) -> float:
        """Return the mean number of commands a day to a battery with a budget."""
        writes = [each.devices.writes for each in self.agents if isinstance(each.devices, BudgetedDevices)]
        return round(sum(writes) / max(len(writes), 1) / self.replayed.days, 1)

    def _bill(self, day: date) -> list[BilledPeriod]:
        town = self.replayed.town
        slots = self.settings.slots_of(day)
        period = self.ledger.planned[day][1]
        lived = self.store.readings(slots.start, slots.start + 1, source=Source.LIVE)[slots.start]
        meters_wh = {town.party(home): np.array(each.net_wh) for home, each in lived.items()}
        billed = bill_in_memory(period, meters_wh)
        self.ledger.sums[day] = billed[0].sums
        alone = days_of(lived, self.store, slots, Source.ALONE)
        metered_wh = np.array([lived[home.home].net_wh for home in self.homes])
        alone_wh = [
            day_alone(home, own_wh, lived[home.home], alone.get(home.home)).metered_wh
            for home, own_wh in zip(self.homes, metered_wh, strict=True)
        ]
        has_reported = [home.allows(Purpose.BALANCE) for home in self.homes]
        self.flows[day] = DayFlow.of(metered_wh, np.array(alone_wh), has_reported=has_reported)
        return billed


def figures(name: str, result: TownResult) -> dict[str, object]:
    """Return the line that is printed of a month, or of all."""
    return {
        "of": name,
        "days": result.billed,
        "cost_with_wear": {way: round(cost.total, 2) for way, cost in result.ways.items()},
        "paid": round(float(result.paid.sum()), 2),
        "rebate": round(float(result.rebate.sum()), 2),
        "kept_percent": round(100 * result.kept, 1),
        "kept_by_sharing_percent": round(100 * result.kept_by("sharing"), 1),
        "saved_by_home": result.saved.round(2).tolist(),
        "cpu_s": round(time.process_time()),
    }


def summary(name: str, town: TownInMemory, months: Sequence[TownResult]) -> dict[str, object]:
    """Return the line that is printed of all months of a run."""
    flows_kw = town.flows_kw()
    span = min(SPAN_DAYS * DAY_S // town.settings.slot_s, len(flows_kw["alone"]))
    market_kw, alone_kw = (
        sliding_window_view(flows_kw[way], span)[:: DAY_S // town.settings.slot_s].max(axis=1)
        for way in ("market", "alone")
    )
    ratios = market_kw / np.maximum(alone_kw, 1e-3)
    return figures(name, TownResult.of(months)) | {
        "peak_ratio_of_worst_span": round(float(ratios.max()), 3),
        "spans_above_1_02": [int((ratios > 1.02).sum()), len(ratios)],
        "worst_home_month": round(min(float(month.saved.min()) for month in months), 2),
        "peak_draw_and_feed_in_kw": town.peaks_kw(),
    }


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=1, help="Number of days to trade.")] = 22,
    homes: Annotated[int, typer.Option(min=2, help="Maximum number of homes.")] = 50,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
    resale: Annotated[bool, typer.Option(help="Let batteries sell what they have bought.")] = False,
    live_balance: Annotated[bool, typer.Option(help="Let all homes follow the live balance.")] = False,
    consent_percent: Annotated[
        list[int] | None,
        typer.Option(
            min=1,
            max=100,
            help="Live the days again with this share of the homes in the live balance, first those with "
            "batteries; repeat it for more.",
        ),
    ] = None,
    restless: Annotated[
        bool,
        typer.Option(help="Add noise within each slot, and steer by readings that are five minutes old."),
    ] = False,
    may_raise_peak: Annotated[bool, typer.Option(help="Plan without the peak rule.")] = False,
    modes_only: Annotated[bool, typer.Option(help="Give batteries only normal, hold and charge.")] = False,
    writes_per_day: Annotated[
        list[int] | None,
        typer.Option(
            min=2, help="Live the days again with this budget for each battery; repeat it for more."
        ),
    ] = None,
    solar_skill: Annotated[
        list[float] | None,
        typer.Option(
            min=0,
            max=1,
            help="Live the days again with a simulated solar forecast for the area, whose mean square error "
            "is lower by this share than that of repeating yesterday; repeat it for more.",
        ),
    ] = None,
    battery_kwh: Annotated[
        float, typer.Option(min=0, help="Battery of each solar home; 0 for none.")
    ] = HOME_BATTERY.capacity_kwh,
) -> None:
    """Print a line of JSON for each month, and one for all of them, and one for each further run."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        replayed = open_town(
            Path(scratch) / "town", data, days=days, tariff=tariff, most_homes=homes, battery_kwh=battery_kwh
        )
        make_town = partial(
            TownInMemory,
            replayed,
            resale=resale,
            live_balance=live_balance,
            restless=restless,
            may_raise_peak=may_raise_peak,
            modes_only=modes_only,
        )
        town = make_town()
        months = []
        for first, result in town.months():
            months.append(result)
            print(json.dumps(figures(f"{first:%Y-%m}", result)), flush=True)
        print(json.dumps(summary("all", town, months)), flush=True)
        for percent in consent_percent or ():
            following = make_town(live_balance=True, consent_percent=percent)
            months = [each for _, each in following.months(alone_as=town)]
            print(json.dumps(summary(f"consent {percent} %", following, months)), flush=True)
        for skill in solar_skill or ():
            informed = make_town()
            area = simulated_forecast(replayed.measured, skill=skill)
            for agent in informed.agents:
                agent.area_sun = area
            months = [each for _, each in informed.months(alone_as=town)]
            print(json.dumps(summary(f"simulated solar skill {skill}", informed, months)), flush=True)
        for budget in writes_per_day or ():
            frugal = make_town(writes_per_day=budget)
            result = TownResult.of([each for _, each in frugal.months(alone_as=town)])
            writes = {"writes_per_day": frugal.writes_per_day()}
            print(json.dumps(figures(f"budget {budget}", result) | writes), flush=True)


if __name__ == "__main__":
    typer.run(main)
