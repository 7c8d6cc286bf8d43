"""The agents that a utility hosts: it links them to their homes' devices, and runs them as one batch."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import date
from functools import partial
from typing import Final, NoReturn, Protocol, runtime_checkable

from msgspec import UNSET
from msgspec.structs import replace
from sqlalchemy.exc import DBAPIError

from chaincode.transactive.grid_records import DayLimits
from market.agents import main_loop
from market.agents.agent import Agent
from market.agents.appliance_starts import read_runs, start_due
from market.agents.bounds import steerable
from market.agents.control.slot_energy import with_value
from market.agents.forecast.area_sun import AreaSun
from market.agents.forecast.history import in_chunks, recent_days, state_before
from market.agents.ledger import Ledger
from market.agents.ports import DeviceError, Devices
from market.agents.store import Plan
from market.executor import INLINE, Executor
from market.households.consent import Purpose
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service.health.moment import some_of
from market.service.live_balance import LiveBalance
from market.service.pace import TICK_S, TickWatch
from market.service.planner import PLANS_WITHIN_S, BesideTicks, Planner
from market.service.steered_homes import SteeringWatch
from market.storage.clock import Clock
from market.storage.records import Records
from wattloom.errors import WattloomError
from wattloom.health import CheckDefinition, Part
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of
from wattloom.supervision import Supervisor, Task

LIMITS_WITHIN_S: Final = 5
"""Timeout of the query for the grid's limits, s; the tick waits for it."""

QUICK_PLANS_S: Final = 1.0
"""A tick pauses at most this long between reading and steering, s, so that it can use quick plans at once."""

SAVES_PER_TICK: Final = 50
"""Most homes whose new solar sensor one tick stores, so that the first ticks of a large market stay short."""

TICKING: Final = Task(
    Part.MARKET,
    "ticking",
    "Homes whose devices the market steers: set points expire, and devices return to their normal mode.",
    "Remove the cause that the check names.",
    does="hosted agents read and steer devices, and make the live balance",
    runs_in_pauses=True,  # to release the devices
)

STEERING: Final = CheckDefinition(
    Part.MARKET,
    "steering",
    "The homes named: their devices stay in their normal mode. They are billed as usual.",
    "Ask the family to correct its devices in the portal, or correct the home's connection limit.",
)


class Houses(Protocol):
    """Opens the links to hosted homes' devices."""

    def devices(self, home: Household, state: DeviceState, at_s: int, /) -> Devices | None:
        """Link to a home's devices, last known in `state`; None if it has none. Raise `DeviceError`."""
        ...


@runtime_checkable
class SimulatedHouses(Houses, Protocol):
    """Homes with simulated devices and meters; each slot is simulated after it has ended."""

    @property
    def ends_s(self) -> int:
        """The end of the measured data that the simulation runs on, Unix seconds."""
        ...

    async def counted_wh(self, homes: Sequence[Household], start_s: int, /) -> Mapping[str, int]:
        """Return each home's metered energy in the slot that was just simulated, Wh."""
        ...


@runtime_checkable
class ConnectedHouses(Houses, Protocol):
    """Homes whose devices are all reached over one connection."""

    def check(self) -> None:
        """Raise `DeviceError` while that connection is down."""
        ...


class GridLimits(Protocol):
    """The source from which a utility reads the grid limits on its organisation's homes."""

    @property
    def organisation(self) -> str:
        """The organisation's name."""
        ...

    async def limits(self, day: date, /, *, ask: bool = True) -> DayLimits:
        """Return a day's limits; `ask=False` uses the cached ones. Raise `WattloomError`."""
        ...


class SilentHouses:
    """Homes without a link to devices: their agents plan from meter readings, and control nothing."""

    def devices(self, _home: Household, _state: DeviceState, _at_s: int, /) -> None:
        """Return None, because these homes have no device link."""


class Hosting:
    """Runs the agents of hosted homes: links them to their devices, steers those, and replans each slot."""

    def __init__(
        self,
        ledger: Ledger,
        store: Records,
        houses: Houses,
        clock: Clock,
        tasks: Supervisor | None = None,
        *,
        limits: GridLimits | None = None,
        executor: Executor = INLINE,
    ) -> None:
        self.houses = houses
        self._limits = limits
        self._limits_asked_s = 0
        self._tasks = tasks or Supervisor()
        self.balance = LiveBalance(store, self._tasks, ledger.calendar)
        self._ledger = ledger
        self._store = store
        self._clock = clock
        self._agents: dict[str, Agent] = {}
        self._linked_as: dict[str, Household] = {}
        self._simulated_s = range(0)  # the beginning of the slot under way, if it is already simulated
        self._busy = asyncio.Lock()
        self._planning_unlinked = asyncio.Lock()
        self._executor = executor
        self._beside = BesideTicks(executor)
        self.planner = Planner(self._beside, self._tasks)
        self.ticks = TickWatch(self._tasks)
        self.steering = SteeringWatch()
        self.area_sun: AreaSun | None = None

    @property
    def executor(self) -> Executor:
        """The executor for work with these agents. Simulated devices have no ticks to make room for."""
        return self._executor if isinstance(self.houses, SimulatedHouses) else self._beside

    def agents_of(self, homes: Sequence[Household]) -> list[Agent]:
        """Return one agent for each home, in the same order; create those that do not exist yet."""
        for home in homes:
            if home.home not in self._agents:
                self._agents[home.home] = Agent(home, self._ledger, self._store)
            self._agents[home.home].household = home
            self._agents[home.home].area_sun = self.area_sun
        return [self._agents[each.home] for each in homes]

    async def agents_at(self, homes: Sequence[Household], at_s: int) -> list[Agent]:
        """Return the hosted agents during a slot. Simulated devices first run up to that time."""
        start_s = self._ledger.calendar.start_of(at_s)
        if not isinstance(self.houses, SimulatedHouses):
            agents = self.agents_of([home for home in homes if home.is_hosted])
            async with self._planning_unlinked:  # the slot's duty may still wait behind a session
                unplanned = [agent for agent in agents if _lacks_plan(agent, start_s)]
                await self._plan_unlinked(unplanned, start_s)
            return agents
        async with self._busy:
            agents = self._host(homes)
            planned_s = max((each.plan.from_s for each in agents if each.plan is not None), default=0)
            if start_s >= self.houses.ends_s or planned_s != start_s:
                return []
            if start_s not in self._simulated_s:
                self._link_out_of_date(agents, start_s)
                self._simulated_s = range(start_s, at_s + 1)
                main_loop.live_through(
                    agents, start_s, signal_of=self.balance.signal, part_s=self._simulated_s
                )
            return agents

    async def end_slot(self, homes: Sequence[Household], start_s: int) -> list[Agent]:
        """Close a slot that has ended, let the hosted homes plan again, and return their agents."""
        end_s = start_s + self._ledger.calendar.slot_s
        if isinstance(self.houses, SimulatedHouses):
            async with self._busy:
                agents = self._host(homes)
                await self._simulate(self.houses, agents, homes, start_s)
                await main_loop.begin_slot(agents, end_s, self._executor, save_idle=self._save_idle)
        else:
            agents = await self._end_real_slot(homes, end_s)
        self._name_unsteered(agents)
        return agents

    async def _end_real_slot(self, homes: Sequence[Household], end_s: int) -> list[Agent]:
        """Tick, and wait for the new plans while further ticks go on. A late plan places no order."""
        async with self._busy:
            agents = await self._beside.in_tick(self._host, homes)
            await self._tick(agents)
        await self.planner.refresh(_linked(agents))
        async with self._planning_unlinked:
            # A duty that is caught up late must not replace the plans from which agents are ordering.
            present_s = self._ledger.calendar.start_of(int(self._clock.seconds()))
            due = [
                agent for agent in agents if agent.plan is None or not end_s < agent.plan.from_s <= present_s
            ]
            await self._plan_unlinked(due, end_s)
        await self.planner.wait(PLANS_WITHIN_S)
        return agents

    async def _plan_unlinked(self, agents: Sequence[Agent], start_s: int) -> None:
        """Plan the homes without a link to devices; the ticks plan the others."""
        unlinked = {agent: agent.household for agent in agents if agent.devices is None}
        save = partial(self._save_unchanged, unlinked)
        await main_loop.begin_slot(
            list(unlinked), start_s, self._beside, save=save, save_idle=self._save_idle
        )

    def _save_idle(self, agents: Sequence[Agent], empty: Plan) -> None:
        """Store one empty plan for all homes with only a meter, except those linked or removed meanwhile."""
        idle = {agent.household.home: agent for agent in agents if agent.devices is None}
        new_homes = self._store.households_of(idle.keys() - self._store.idle_homes())
        self._store.put_idle_plan(empty, joining=[name for name, home in new_homes.items() if home.is_hosted])
        for agent in idle.values():
            agent.plan, agent.planned_for = empty, ()

    def _save_unchanged(self, planned_for: Mapping[Agent, Household], plans: Mapping[Agent, Plan]) -> None:
        """Save the plans of homes without a link, unless a home was changed or linked meanwhile."""
        stored = self._store.households_of([agent.household.home for agent in plans])
        unchanged = {}
        for agent, plan in plans.items():
            home = stored.get(agent.household.home)
            if home is not None and steerable(home)[0] == planned_for[agent] and agent.devices is None:
                unchanged[agent] = plan
        main_loop.save_plans(unchanged)

    def _name_unsteered(self, agents: Sequence[Agent]) -> None:
        """Report the homes without a plan in a health check, which is first listed when there is one."""
        names = [
            each.household.home
            for each in agents
            if each.plan is not None and any(fault.kind == "plan" for fault in each.plan.faults)
        ]
        if names:
            self._tasks.report(
                STEERING.warning(Message("no plan is found for %(homes)s", homes=some_of(names)))
            )
        elif any(each.name == STEERING.name for each in self._tasks.checks()):
            self._tasks.report(STEERING.ok(Message("each hosted home has a plan")))

    async def keep_ticking(self, homes: Sequence[Household]) -> NoReturn:
        """Let agents read and steer real devices, beside the service's duties, until cancelled."""
        self._host(homes)

        async def tick() -> None:
            async with self._busy:
                today = self._ledger.calendar.day(int(self._clock.seconds()))
                await self._tick([each for each in self._agents.values() if each.household.takes_part(today)])

        try:
            await self._tasks.repeat(TICKING, tick, every_s=TICK_S)
        finally:
            self.ticks.stop()

    def close(self) -> None:
        """Return all devices to their normal mode."""
        self.planner.stop()
        self.ticks.stop()
        self._host([])
        self.balance.close()

    def _host(self, homes: Sequence[Household]) -> list[Agent]:
        """Return the agents of the homes that are hosted, and stop all others."""
        self.balance.expect(homes)
        hosted = [each for each in homes if each.is_hosted]
        for name in self._agents.keys() - {each.home for each in hosted}:
            self._agents.pop(name).stop()
            self._linked_as.pop(name, None)
        return self.agents_of(hosted)

    async def _tick(self, agents: Sequence[Agent]) -> None:
        try:
            if self._tasks.is_paused():
                await self._beside.in_tick(self._unlink, agents)
            else:
                await self._read_and_steer(agents, int(self._clock.seconds()))
            await self._beside.in_tick(self._check_steering, agents)
            if found := _with_new_solar_sensor(agents):
                await self._beside.in_tick(self._save_solar_sensors, found[:SAVES_PER_TICK])
        finally:
            if _linked(agents):
                self.ticks.note_tick()
            else:
                self.ticks.stop()

    async def _read_and_steer(self, agents: Sequence[Agent], now_s: int) -> None:
        if self._limits is not None and self.balance.needs_limits:
            await self._pass_limits(self._limits, now_s)
        linked = await self._beside.in_tick(self._read, agents, now_s)
        await self.planner.after_reading(linked, now_s, within_s=QUICK_PLANS_S)
        # Even without linked homes, agents at home need the signal.
        await self._beside.in_tick(partial(main_loop.steer, signal_of=self.balance.signal), linked, now_s)

    def _check_steering(self, agents: Sequence[Agent]) -> None:
        if isinstance(self.houses, SilentHouses):
            return
        link_fault: Text = ""
        if isinstance(self.houses, ConnectedHouses):
            try:
                self.houses.check()
            except DeviceError as error:
                link_fault = message_of(error)
        self._tasks.report(self.steering.judge(_linked(agents), link_fault, int(self._clock.seconds())))

    def _save_solar_sensors(self, agents: Sequence[Agent]) -> None:
        """Store in the homes' settings that they have a solar sensor, so that a restart expects its value."""
        with suppress(DBAPIError):  # the records have a check of their own
            for agent in agents:
                name = agent.household.home
                self._store.change_household(name, has_sun=True)
                # The link knows the sensor already, and opening it again would release the devices.
                agent.household = self._linked_as[name] = replace(agent.household, has_sun=True)

    def _read(self, agents: Sequence[Agent], now_s: int) -> list[Agent]:
        """Take up changed settings, read the devices and start appliances; return the linked agents."""
        main_loop.reload_households(_linked(agents))
        self._link([agent for agent in agents if self._has_changed(agent)], now_s)
        linked = _linked(agents)
        main_loop.observe(linked, now_s)
        start_due(read_runs(linked, now_s), now_s)
        return linked

    async def _pass_limits(self, source: GridLimits, at_s: int) -> None:
        """Pass the current grid limits to the live balance. They are read once per slot, as for agents."""
        calendar = self._ledger.calendar
        day = calendar.day(at_s)
        start_s = calendar.start_of(at_s)
        if start_s != self._limits_asked_s:
            self._limits_asked_s = start_s
            try:
                async with asyncio.timeout(LIMITS_WITHIN_S):
                    await source.limits(day)
            except (WattloomError, TimeoutError) as error:
                log.warning(
                    "the live balance keeps the limits that it knows", reason=str(error) or "no answer"
                )
        known = await source.limits(day, ask=False)
        self.balance.set_limits(
            known, source.organisation, calendar.slots_of(day), calendar.place(start_s)[1]
        )

    async def _simulate(
        self, houses: SimulatedHouses, agents: Sequence[Agent], homes: Sequence[Household], start_s: int
    ) -> None:
        """Simulate the devices for one slot, unless that was already done before a restart."""
        end_s = start_s + self._ledger.calendar.slot_s
        if start_s >= houses.ends_s:  # a replay goes on until its last day is billed
            for agent in agents:
                agent.stop()
            return
        planned_s = max((each.plan.from_s for each in agents if each.plan is not None), default=start_s)
        is_simulated = planned_s == end_s and self._has_reading(agents[0].household, start_s)
        if planned_s >= end_s and not is_simulated:  # a replay has got data for slots that it has passed
            await self._go_back(agents, start_s)
        if is_simulated:
            self._link_out_of_date(agents, end_s)
            main_loop.observe(agents, end_s)
            return
        if start_s in self._simulated_s:
            self._simulate_rest(agents, range(self._simulated_s.stop, end_s))
        else:
            self._link_out_of_date(agents, start_s)
            main_loop.live_through(agents, start_s, signal_of=self.balance.signal)
        self._keep_counted(await houses.counted_wh(homes, start_s), start_s)

    def _simulate_rest(self, agents: Sequence[Agent], rest_s: range) -> None:
        """Finish the slot that `agents_at` has begun. A home that was changed meanwhile begins it again."""
        start_s = self._simulated_s.start
        self._simulated_s = range(0)
        unchanged = [agent for agent in agents if not self._has_changed(agent)]
        changed = [agent for agent in agents if self._has_changed(agent)]
        main_loop.live_through(unchanged, start_s, signal_of=self.balance.signal, part_s=rest_s)
        for agent in changed:
            agent.open_slots.pop(start_s, None)
        self._link(changed, start_s)
        main_loop.live_through(changed, start_s)

    def _link_out_of_date(self, agents: Sequence[Agent], at_s: int) -> None:
        """Link simulated devices again if they are at another time, or if their home has changed."""
        out_of_date = (each for each in agents if each.telemetry is None or each.telemetry.at_s != at_s)
        self._link(list({*out_of_date, *filter(self._has_changed, agents)}), at_s)

    def _has_reading(self, home: Household, start_s: int) -> bool:
        """Tell whether a home's meter or its devices have recorded a slot."""
        midnight, place = self._ledger.calendar.place(start_s)
        for source in (Source.METER, Source.LIVE):
            found = self._store.readings(midnight, midnight + 1, source=source, home=home.home)
            if any(len(each.net_wh) > place for each in found.get(midnight, {}).values()):
                return True
        return False

    async def _go_back(self, agents: Sequence[Agent], start_s: int) -> None:
        """Put simulated devices into their state at the start of an earlier slot, and plan from there."""
        for agent in agents:
            agent.plan = None
        self._link(agents, start_s)
        main_loop.observe(agents, start_s)
        await main_loop.begin_slot(agents, start_s, self._executor)

    def _keep_counted(self, counted_wh: Mapping[str, int], start_s: int) -> None:
        """Store each simulated meter's reading of one slot; earlier slots without one are marked missing."""
        midnight, place = self._ledger.calendar.place(start_s)
        measured = int(Quality.MEASURED)
        missing = int(Quality.MISSING)
        for some in in_chunks(list(counted_wh)):
            found = self._store.readings(midnight, midnight + 1, source=Source.METER, homes=some)
            known = found.get(midnight, {})
            days = {}
            for home in some:
                day = known.get(home) or Reading(net_wh=[])
                days[home] = Reading(
                    net_wh=with_value(day.net_wh, place, counted_wh[home], 0),
                    quality=with_value(day.quality, place, measured, missing),
                )
            self._store.put_readings(midnight, days, source=Source.METER)

    def _unlink(self, agents: Sequence[Agent]) -> None:
        """Return devices to their normal mode, until a tick links them again."""
        for agent in agents:
            agent.stop()
            self._linked_as.pop(agent.household.home, None)

    def _has_changed(self, agent: Agent) -> bool:
        return self._linked_as.get(agent.household.home) != agent.household

    def _link(self, agents: Sequence[Agent], at_s: int) -> None:
        """Close the agents' device links, and reopen those of homes that consent to device access."""
        for agent in agents:
            agent.stop()
            self._linked_as[agent.household.home] = agent.household
        for asked in in_chunks([each for each in agents if each.household.allows(Purpose.DEVICES)]):
            calendar = self._ledger.calendar
            known = recent_days(calendar, self._store, [each.household for each in asked], at_s)
            for agent, days in zip(asked, known, strict=True):
                if days:
                    self.steering.has_worked.add(agent)
                state = state_before(days, calendar.start_of(at_s), calendar.slot_s)
                try:
                    agent.devices = self.houses.devices(agent.household, state, at_s)
                except DeviceError as error:
                    agent.devices = _Unreachable(message_of(error))


def _lacks_plan(agent: Agent, start_s: int) -> bool:
    """Tell whether an agent has not planned a slot, or has got a device since it found nothing to plan."""
    plan = agent.plan
    if plan is None or plan.from_s < start_s:
        return True
    return not (plan.net_wh or plan.faults) and not agent.has_only_meter


def _with_new_solar_sensor(agents: Sequence[Agent]) -> list[Agent]:
    """Return the agents that read solar power, although their home's settings say nothing of a sensor."""
    undecided = (agent for agent in agents if agent.household.has_sun is UNSET)
    return [agent for agent in undecided if agent.telemetry is not None and agent.telemetry.sun_w > 0]


def _linked(agents: Sequence[Agent]) -> list[Agent]:
    return [agent for agent in agents if agent.devices is not None]


class _Unreachable:
    """Stands in for devices whose link failed to open; each call raises, so the agent reports the cause."""

    def __init__(self, cause: Message) -> None:
        self._cause = cause

    def read(self, *_: object) -> NoReturn:
        raise DeviceError(self._cause)

    apply = release = close = read
