"""A sharing market in memory: a replay without ledger, service and gRPC, and so much cheaper.

It has the same agents, joint plans and contract arithmetic. Tests compare its bills with those of a replay.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta

import numpy as np

from chaincode.api import Int64Array
from chaincode.metering.records import Period, Sums
from chaincode.transactive.congestion import plan_of
from chaincode.transactive.grid_limits import per_slot_wh
from chaincode.transactive.grid_records import ALL, Congestion, DayLimits, GroupDay, Limited, Window
from market.agents.agent import Agent
from market.agents.control.balance_history import BalanceHistory, DayFlow
from market.agents.control.live_balance import BalanceAggregator, Signal
from market.agents.forecast.community import UsualFlow, past_days, usual_flow_of
from market.agents.forecast.outlook import day_problems
from market.agents.grid.envelopes import Envelopes, envelopes_of
from market.agents.ledger import StandaloneLedger, shared_prices_of
from market.agents.main_loop import TICKS, begin_slot, close_slots, live_through, observe, signal_in
from market.agents.plan.kept_plans import SHOWN
from market.agents.saving import DayAlone, day_alone, day_of
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.agents.without_community import relive_alone
from market.billing.bills.billed import BilledPeriod
from market.homes.checks import FloatArray
from market.homes.home import Home
from market.households.consent import Purpose
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import Ints
from market.meter_files.curves.quality import Quality
from market.simulation.replay.baselines import bill_in_memory
from market.simulation.replay.billing_periods import planned_period
from market.simulation.replay.town import Replayed
from market.storage.agenda import moment_s
from market.tariffs.errors import NoPrice
from market.transactive.hosted_plan import HostedPlan, plan_hosted
from market.transactive.terms import masked_terms
from market.units import NANO, WH_PER_KWH, to_pico, to_wh
from wattloom.logs import log


@dataclass(slots=True)
class Sessions(StandaloneLedger):
    """A `Ledger` in memory: each day's joint plan, (N, T) Wh, and the period that has its price.

    Attributes
    ----------
    windows : the limits of all homes together
    limited : each day's limits with its plan, and each home's planned flow
    sums : those behind each day's bills
    traded_wh : each day's firm trades, (N, T), if there are any
    rows : each home's row in plans and trades
    """

    planned: dict[date, tuple[Ints, Period]] = field(default_factory=dict)
    windows: Sequence[Window] = ()
    limited: dict[date, tuple[DayLimits, dict[str, list[int]]]] = field(default_factory=dict)
    sums: dict[date, Sums] = field(default_factory=dict)
    usual: dict[date, UsualFlow | None] = field(default_factory=dict)
    traded_wh: dict[date, Ints] = field(default_factory=dict)
    rows: dict[str, int] = field(default_factory=dict)

    def _rows_of(self, homes: Sequence[Household]) -> list[int]:
        return [self.rows[home.home] for home in homes]

    async def trades(self, homes: Sequence[Household], day: date, /) -> Ints:
        """Return the day's firm trades."""
        if day in self.traded_wh:
            return self.traded_wh[day][self._rows_of(homes)]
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
        if day in self.planned:
            return self.planned[day][0][self._rows_of(homes)]
        return await self.trades(homes, day)

    async def shared_prices(self, day: date, /) -> FloatArray | None:
        """Return the price between neighbours where they balance."""
        return shared_prices_of(self.planned[day][1] if day in self.planned else None)


def _as_read(stated: Limited, joint: HostedPlan, *, slot_s: int) -> DayLimits:
    """Return what the contract shows of a session that has confirmed a plan."""
    congestion = Congestion(
        price_pico_per_kwh=Int64Array(map(to_pico, joint.congestion_per_kwh[ALL].tolist())),
        flow_wh=Int64Array(to_wh(joint.flow_kwh.sum(axis=0)).tolist()),
        peak_wh=joint.peak_wh,
    )
    plan = plan_of(stated, joint.groups, congestion, slot_s=slot_s)
    return DayLimits(groups=[GroupDay(limits=stated, plan=plan)], is_over=True)


class SharingInMemory:
    """The homes of a replay that has not begun, with their agents and simulated devices."""

    ledger_type = Sessions

    def __init__(
        self,
        replayed: Replayed,
        *,
        resale: bool = False,
        change_homes: Callable[[list[Household]], list[Household]] = list,
    ) -> None:
        self.replayed = replayed
        self.settings = replayed.town.settings
        with replayed.town.records() as records:
            self.homes = change_homes(records.households())
            self.store = MemoryStore(self.homes)
            for source in (Source.LIVE, Source.METER):
                for start_s, readings in records.readings(0, replayed.start_s, source=source).items():
                    self.store.put_readings(start_s, readings, source=source)
        rows = {home.home: row for row, home in enumerate(self.homes)}
        self.ledger = self.ledger_type(
            self.settings.calendar, replayed.town.stated_tariff(), resale, rows=rows
        )
        self.agents = [Agent(home, self.ledger, self.store, self._devices_of(home)) for home in self.homes]
        self.keeps_peak = True
        self.ticks = TICKS
        self.flows: dict[date, DayFlow] = {}
        self._meter_only = [home for home in self.homes if not home.allows(Purpose.DEVICES)]
        self._balance = BalanceAggregator()
        self._history = BalanceHistory(
            self.settings.calendar, lambda days: [self.flows[day] for day in days if day in self.flows]
        )

    @property
    def linked_agents(self) -> list[Agent]:
        """The agents that have devices to read or steer."""
        return [agent for agent in self.agents if agent.devices is not None]

    def _devices_of(self, home: Household) -> SimulatedDevices | None:
        if not home.allows(Purpose.DEVICES):
            return None
        starts = self.replayed.measured.starts()
        load_wh, sun_wh = self.replayed.houses.measured_in(home, starts)
        around = Surroundings(starts, self.replayed.measured.zone, load_wh.tolist(), sun_wh.tolist())
        return SimulatedDevices(home, around, at_s=self.replayed.start_s)

    def billed_days(self, *, also_alone: bool = True) -> Iterator[tuple[date, list[BilledPeriod]]]:
        """Simulate the days one by one, and yield each with its bills, in the order of the homes."""
        first = self.replayed.first
        alone = StandaloneLedger(self.ledger.calendar, self.ledger.tariff)
        observe(self.agents, self.replayed.start_s)
        asyncio.run(self._live(first - timedelta(days=1)))
        for day in (first + timedelta(days=number) for number in range(self.replayed.days)):
            asyncio.run(self._live(day))
            if also_alone:
                self.live_alone(alone, day)
            yield day, self._bill(day)

    def live_alone(self, alone: StandaloneLedger, day: date) -> None:
        """Simulate a day of the same homes without a market."""
        relive_alone(self.homes, alone, self.store, day)

    def day_alone(self, home: Household, slots: range) -> DayAlone:
        """Return a home's day as it would have been without a market, and its battery's wear."""
        lived, alone = (day_of(home, self.store, slots, source) for source in (Source.LIVE, Source.ALONE))
        return day_alone(home, self._metered_wh(home, slots), lived, alone)

    async def _live(self, day: date) -> None:
        slots = self.settings.slots_of(day)
        session_s = moment_s(day, self.settings.day.session, self.settings)
        for start_s in range(max(slots.start, self.replayed.start_s), slots.stop, slots.step):
            close_slots(self.agents, start_s)
            self.before_slot(day, start_s)
            await begin_slot(self.agents, start_s, are_shown=self._is_before_session(day, start_s))
            if start_s <= session_s < start_s + slots.step:
                self._plan_if_priced(day + timedelta(days=1), session_s)
            await self.live_slot(start_s)
        close_slots(self.agents, slots.stop)

    def _is_before_session(self, day: date, start_s: int) -> bool:
        """Tell whether a plan of this slot may last until the next session, which alone reads plans here.

        Every plan is renewed within that time, so the session gets the same ones as in a running market.
        """
        days = day, day + timedelta(days=1)
        sessions_s = (moment_s(each, self.settings.day.session, self.settings) for each in days)
        return any(0 <= at_s - start_s < SHOWN.age_s + self.settings.slot_s for at_s in sessions_s)

    def signal_of(self, agents: Sequence[Agent], at_s: int) -> Signal | None:
        """Return the live balance's signal, as the service computes it."""
        self._balance.usual = self._history.at(at_s)
        return signal_in(self._balance, agents, at_s)

    async def live_slot(self, start_s: int) -> None:
        """Simulate the devices in a slot that has been planned."""
        live_through(self.linked_agents, start_s, ticks=self.ticks, signal_of=self.signal_of)

    def before_slot(self, day: date, start_s: int) -> None:
        """Import yesterday's meter file in the morning."""
        if start_s == moment_s(day, self.settings.day.bills, self.settings):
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

    def problems(self, day: date, at_s: int) -> list[Home]:
        """Return what homes tell the session of a day."""
        return day_problems(self.agents, self.settings.slots_of(day), at_s=at_s)

    def _plan_if_priced(self, day: date, at_s: int) -> None:
        """Plan a day. The day after the last is never billed, so its spot prices may be missing."""
        try:
            self._plan_together(day, at_s)
        except NoPrice:
            if (day - self.replayed.first).days < self.replayed.days:
                raise

    def _plan_together(self, day: date, at_s: int) -> None:
        homes = self.problems(day, at_s)
        slots = self.settings.slots_of(day)
        names = [each.home_id for each in homes]
        stated = self.ledger.stated(day, homes=len(homes))
        terms = masked_terms(homes[0].tariff, slots, homes=len(homes), start_price_per_kwh=np.zeros(1))
        joint = plan_hosted(homes, names, [stated], terms, keeps_peak=self.keeps_peak)
        if joint is None:  # the service would iterate on the ledger, so this understates its saving
            log.warning("no joint plan was found, so homes plan by themselves", day=str(day))
            nothing_wh = np.zeros((len(self.homes), len(self.settings.slots_of(day))), dtype=np.int64)
            self.ledger.planned[day] = nothing_wh, self._period(day, np.zeros(0, dtype=np.int64))
            return
        plan_nano_per_wh = np.rint(joint.price_per_kwh * NANO / WH_PER_KWH).astype(int)
        self.ledger.planned[day] = to_wh(joint.trade_kwh), self._period(day, plan_nano_per_wh)
        if joint.groups:
            flows_wh = dict(zip(names, to_wh(joint.flow_kwh).tolist(), strict=True))
            self.ledger.limited[day] = _as_read(stated, joint, slot_s=slots.step), flows_wh

    def _period(self, day: date, plan_nano_per_wh: Ints) -> Period:
        return planned_period(self.ledger.tariff, self.settings, day, plan_nano_per_wh)

    def _meters_wh(self, day: date) -> dict[str, Ints]:
        slots = self.settings.slots_of(day)
        return {self.replayed.town.party(home.home): self._metered_wh(home, slots) for home in self.homes}

    def _bill(self, day: date) -> list[BilledPeriod]:
        meters_wh = self._meters_wh(day)
        billed = bill_in_memory(self.ledger.planned[day][1], meters_wh)
        self.ledger.sums[day] = billed[0].sums
        slots = self.settings.slots_of(day)
        alone_wh = np.array([self.day_alone(home, slots).metered_wh for home in self.homes])
        has_reported = [home.allows(Purpose.BALANCE) for home in self.homes]
        self.flows[day] = DayFlow.of(np.array(list(meters_wh.values())), alone_wh, has_reported=has_reported)
        return billed
