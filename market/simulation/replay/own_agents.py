"""Simulated homes that run their own agent, in the replay's process but with their own databases.

Each has a database of its own in the town's folder, reaches the ledger under its agent's key, and takes part
in sessions by masked decisions. The utility learns only what its meter counts.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing, suppress
from datetime import date, timedelta
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from market.agents.forecast.outlook import day_problems
from market.agents.grid.services import OwnServices
from market.agents.ledger import OwnLedger
from market.agents.orders.demand import OrderSlot
from market.agents.orders.placing import place_own_orders
from market.agents.ports import Devices
from market.agents.private.held_trades import HeldTrades
from market.endpoint import LedgerClient
from market.grid.baselines import Baseline
from market.homes.community_solver import CommunitySolver
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.kinds import KINDS, without
from market.households.readings import Source
from market.service.duties.opening import prepare
from market.service.hosting import Hosting
from market.service.market import Market
from market.service.private_trading import desk_of
from market.simulation.replay.houses import MeasuredHouses
from market.simulation.replay.query_cache import QueryCache
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from market.storage.records import Records
from market.transactive.participant import Participant
from market.transactive.waiting import await_session
from network.client import Refused
from wattloom.logs import log

FOLDER: Final = "simulated-homes"

FOR_EVER_S: Final = 2**40


def move_home(town: Town, records: Records, name: str) -> None:
    """Move a simulated home from the hosted agent to its own, with its devices, telemetry and plans."""
    home = records.household(name)
    if home is None or not home.is_hosted:
        return
    (town.path / FOLDER).mkdir(exist_ok=True)
    with closing(_store(_file(town, name))) as own:
        own.put_households([home])
        for midnight, readings in records.readings(0, FOR_EVER_S, source=Source.LIVE, home=name).items():
            own.put_readings(midnight, readings, source=Source.LIVE)
        # In a running market, the new agent keeps to what the hosted one has planned and promised.
        if plan := records.plans(name).get(name):
            own.put_plans({name: plan})
            today = town.settings.calendar.day(plan.from_s)
            midnight = town.settings.slots_of(today).start
            if name in (flows := records.day_flows(midnight)):
                own.put_day_plans(midnight, {name: records.day_plans(midnight)[name]}, {name: flows[name]})
    records.forget_plan(name)
    key = town.agent(name).key.public_key.spki.hex()
    records.put_households([replace(without(home, KINDS), own_agent=key)])


@asynccontextmanager
async def own_agents(market: Market, houses: MeasuredHouses) -> AsyncIterator[None]:
    """Run the simulated homes' own agents beside the hosted ones, for the duration of the context."""
    names = [each.home for each in market.records.households() if not each.is_hosted]
    homes = {name: _Home(market, houses, name) for name in names if _file(market.town, name).exists()}
    street = _Street(houses, homes)
    market.hosting.houses = street
    market.before_gate = street.order
    try:
        if homes:
            await prepare(market)  # the ledger answers only agents that it knows
        for home in homes.values():
            home.await_session(int(market.clock.seconds()))
        yield
    finally:
        for home in homes.values():
            await home.close()


class _Home:
    """One home's own agent and store. It also serves as the `Memory` of its session participant."""

    def __init__(self, market: Market, houses: MeasuredHouses, name: str) -> None:
        self._market = market
        self._name = name
        self._store = _store(_file(market.town, name))
        self._client = market.agent(name)
        self._party_id = market.town.party(name)
        settings = market.settings
        reader: LedgerClient = self._client
        if isinstance(market.clock, ReplayClock):
            reader = QueryCache(self._client, market.clock.height, shared=market.reader)
        self._ledger = OwnLedger(
            settings.calendar,
            market.tariff,
            reader,
            self._party_id,
            lambda day: self._store.day_plans(settings.slots_of(day).start).get(name),
            settings.trading.battery_resale,
            lambda day: self._store.day_flows(settings.slots_of(day).start).get(name),
            services=OwnServices(self._client, self._party_id, self._baseline),
            market_id=settings.market_id,
            private_trades=HeldTrades(lambda: {name: desk_of(market.town, name).path}).over,
        )
        self._hosting = Hosting(self._ledger, self._store, houses, market.clock)
        self._sessions: dict[date, asyncio.Task[None]] = {}
        self._in_session = asyncio.Lock()

    def load(self) -> bytes | None:
        return self._store.session_memory()

    def save(self, state: bytes) -> None:
        self._store.put_session_memory(state)

    async def live(self, start_s: int) -> int:
        """Simulate a slot; return its metered energy."""
        async with self._in_session:  # the service may be quicker to see that a session has ended
            self._ledger.tariff = self._market.tariff
            # The agent's key is revoked, so the slot is simulated and metered, but not planned.
            with suppress(Refused):
                await self._hosting.end_slot(self._households(), start_s)
        self.await_session(start_s + self._ledger.calendar.slot_s)
        midnight, place = self._ledger.calendar.place(start_s)
        days = self._store.readings(midnight, midnight + 1, source=Source.METER)
        return days[midnight][self._name].net_wh[place]

    async def order(self, slot: OrderSlot, at_s: int) -> None:
        """Simulate the slot under way up to a time, and place the home's orders."""
        known = self._market.records.household(self._name)
        if known is None or not known.agent_orders:
            return
        public_key = self._market.town.agent(self._name).key.public_key.spki
        desk = desk_of(self._market.town, self._name)
        async with self._in_session:
            with suppress(Refused):  # the agent's key is revoked
                for agent in await self._hosting.agents_at(self._households(), at_s):
                    await place_own_orders(agent, self._ledger, slot, public_key=public_key, desk=desk)

    def _households(self) -> list[Household]:
        """Return the home's own record, with the choice about orders that the utility has recorded."""
        known = self._market.records.household(self._name)
        agent_orders = known is not None and known.agent_orders
        if any(home.agent_orders != agent_orders for home in self._store.households()):
            self._store.change_household(self._name, agent_orders=agent_orders)
        return self._store.households()

    def await_session(self, at_s: int) -> None:
        """Start a task that joins the session for the day after `at_s`, and cancel those of other days."""
        day = self._ledger.calendar.day(at_s) + timedelta(days=1)
        if day not in self._sessions:
            for session in self._sessions.values():
                session.cancel()
            self._sessions = {day: asyncio.create_task(self._take_part(day))}

    async def close(self) -> None:
        for session in self._sessions.values():
            session.cancel()
        await asyncio.gather(*self._sessions.values(), return_exceptions=True)
        self._hosting.close()
        self._store.close()

    async def _baseline(self, digest: str) -> Baseline | None:
        """Return the home's baseline for an event from the utility's records, in place of the portal."""
        return self._market.records.baselines(digest, home=self._name).get(self._name)

    async def _take_part(self, day: date) -> None:
        slots = self._ledger.calendar.slots_of(day)
        if self._store.day_plans(slots.start):
            return
        try:
            session_id = await await_session(self._client, self._party_id, slots.start)
            async with self._in_session:
                agents = self._hosting.agents_of(self._store.households())
                group = CommunitySolver.of(day_problems(agents, slots, at_s=slots.start - 1))
                found = await Participant(self._client, self._party_id, self).run(session_id, group)
                self._store.put_day_plans(slots.start, *found.by_home([self._name]))
        except Exception:  # as at home, the session goes on without it
            log.exception("a simulated home misses its session", home=self._name)


class _Street:
    """A `SimulatedHouses` that also advances the homes with their own agent, and reads their meters."""

    def __init__(self, houses: MeasuredHouses, homes: Mapping[str, _Home]) -> None:
        self._houses = houses
        self._homes = homes
        self.ends_s = houses.ends_s

    def devices(self, home: Household, state: DeviceState, at_s: int, /) -> Devices:
        return self._houses.devices(home, state, at_s)

    async def order(self, slot: OrderSlot, at_s: int) -> None:
        for home in self._homes.values():
            await home.order(slot, at_s)

    async def counted_wh(self, homes: Sequence[Household], start_s: int, /) -> dict[str, int]:
        counted_wh = await self._houses.counted_wh(homes, start_s)
        for name in (each.home for each in homes if not each.is_hosted and each.home in self._homes):
            counted_wh[name] = await self._homes[name].live(start_s)
        return counted_wh


def _file(town: Town, name: str) -> Path:
    return town.path.resolve() / FOLDER / f"{name}.db"


def _store(file: Path) -> Records:
    return Records(f"sqlite:///{file}")
