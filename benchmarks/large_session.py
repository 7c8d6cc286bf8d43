"""One masked session on a real ledger, with the product's participants and the service's time limits.

Each agent has its own key, TLS connection and durable memory, and without hosted homes solves as it does at
home. All run in this process. The session starts as on a market's first day, from the middle price.
"""

import asyncio
import os
import resource
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, cast

import numpy as np
import psutil

from chaincode.accounts.records import Party
from chaincode.api import Int64Array, Record
from chaincode.metering.records import OpenPeriod
from chaincode.registry.records import Home as RegisteredHome
from chaincode.transactive.circle_records import OpenCircles
from chaincode.transactive.grid_records import Window
from chaincode.transactive.masked_records import OpenMasked
from identity.certificates import BACKDATE_S, Authority
from market.agents.home_problem import build_home_problem
from market.endpoint import Endpoint
from market.grid.limits import read_limits, set_group, state_limits
from market.homes.checks import FloatArray
from market.homes.community_solver import compile_solvers
from market.homes.home import Home, SlotTariff
from market.homes.many_homes import ManyHomes, load_and_sun_kwh
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.service.duties.masked_session import WITHIN_S
from market.service.market import in_turns
from market.simulation.replay.generated import FIRST, write_generated
from market.simulation.replay.town import BATTERY
from market.simulation.sample_homes.measurements import read_homes
from market.studies.day.ledgers import EngineName, create_day_ledger
from market.studies.day.trading import ORGANISATION
from market.transactive.hosted_plan import Beginning, begin
from market.transactive.participant import DayPlan, Participant, Standing
from market.transactive.sessions import open_masked
from market.transactive.terms import masked_terms
from market.transactive.waiting import until_ended
from network.client import AsyncClient, CommitUnknown, NotAnswered, NotSubmitted
from wattloom import DAY_S

SLOT_S, KINDS, SESSION = 900, 300, "day"
"""Beyond so many kinds of homes, the same come again with more or less use."""

OFFICERS = ("coordinator", "utility", "registrar", "grid-operator")
QUERIES_AT_ONCE = 32
FEEDER_SHARE = 0.8
"""A feeder carries this part of what its homes would draw, and feed in, without batteries."""


@dataclass(frozen=True, slots=True)
class _File:
    """A participant's memory, which is on disk before anything is sent."""

    path: Path

    def load(self) -> bytes | None:
        return self.path.read_bytes() if self.path.exists() else None

    def save(self, state: bytes) -> None:
        with self.path.open("wb") as out:
            out.write(state)
            out.flush()
            os.fsync(out.fileno())


@dataclass(frozen=True, slots=True)
class _InTurn:
    """A client whose queries take turns with those of all other agents.

    Each answer is followed by a solve. With a thousand at once, calls would time out in this process's queue.
    """

    client: AsyncClient
    turns: asyncio.Semaphore

    def __getattr__(self, name: str) -> object:
        return getattr(self.client, name)

    async def evaluate(self, function: str, argument: Record, result: type[Any]) -> object:
        async with self.turns:
            return await self.client.evaluate(function, argument, result)


def generated(count: int, tariff: SlotTariff, slots: range, scratch: Path) -> list[Home]:
    """Return homes in the order of their names, a third of them with batteries."""
    write_generated(scratch / "homes.csv", homes=min(count, KINDS), days=1, slot_s=slots.step, first=FIRST)
    measured = read_homes(scratch / "homes.csv", days=1, leave_out_gaps=True)
    outlook = Outlook(slots, measured.zone, None)
    homes = []
    batteries = 0
    for number in range(count):
        kind = measured.homes[number % len(measured.homes)]
        has_battery = bool(kind.pv_kwh.any()) and 3 * batteries <= number
        batteries += has_battery
        household = Household(home=f"home-{number:05d}", meter="", battery=BATTERY if has_battery else None)
        load_kwh = kind.load_kwh * (1 + 0.2 * np.sin(number // KINDS))
        homes.append(
            build_home_problem(
                household, tariff, outlook, load_kwh=load_kwh, sun_kwh=kind.pv_kwh, state=DeviceState()
            )
        )
    return homes


def hold(
    tariff: SlotTariff,
    *,
    agents: int,
    hosted: int,
    feeders: int,
    engine: EngineName,
    circles: bool = False,
    on_ledger: bool = False,
) -> tuple[dict[str, Any], list[Home], FloatArray]:
    """Return the figures of a session, its homes with the agents first, and their plans (N, T), kWh."""
    compile_solvers()
    start_s = (int(time.time()) // DAY_S + 2) * DAY_S
    slots = range(start_s, start_s + DAY_S, SLOT_S)
    with TemporaryDirectory(prefix="wattloom-") as name:
        scratch = Path(name)
        homes = generated(agents + hosted, tariff, slots, scratch)
        ledger = create_day_ledger(engine, scratch / "ledger")
        with ledger.running() as endpoint:
            day = _Day(homes, agents, slots, scratch, circles, on_ledger)
            figures, plans = asyncio.run(day.run(endpoint, ledger.authority, feeders))
    sizes = {
        "engine": engine.value,
        "agents": agents,
        "hosted": hosted,
        "feeders": feeders,
        "circles": circles,
    }
    return sizes | figures, homes, np.concatenate([each.plans_wh for each in plans]) / 1_000


@dataclass(slots=True)
class _Day:
    homes: list[Home]
    agents: int
    slots: range
    scratch: Path
    circles: bool
    on_ledger: bool
    retries: int = 0
    turns: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(QUERIES_AT_ONCE))

    async def run(
        self, endpoint: Endpoint, authority: Authority, feeders: int
    ) -> tuple[dict[str, Any], list[DayPlan]]:
        roles = dict(zip(OFFICERS, OFFICERS, strict=True))
        roles |= {home.home_id: "home" for home in self.homes[: self.agents]}
        async with AsyncExitStack() as stack:
            clients = {}
            for number, (name, role) in enumerate(roles.items()):
                identity = authority.issue_client(name, role=role, not_before_s=int(time.time()) - BACKDATE_S)
                clients[name] = await stack.enter_async_context(endpoint.client(identity, number=number))
            await self._prepare(clients, feeders)
            host = clients["coordinator"]
            first = (await host.describe()).height + 1
            began_s = time.monotonic()
            used_s = cpu_s()
            plans = await self._plan(clients)
            view = await until_ended(host, SESSION)
            seconds = time.monotonic() - began_s
            spent_s = np.subtract(cpu_s(), used_s).tolist()
            last = (await host.describe()).height
            block_bytes = sum([len(each.block) async for each in host.blocks(first, to_height=last)])
            groups = (await read_limits(host, ORGANISATION, self.slots)).groups
        return {
            "phase": view.progress.phase.value,
            "homes": view.progress.participants,
            "iterations": view.progress.iteration,
            "discarded_rounds": view.round - view.progress.iteration,
            "planned": sum(len(each.plans_wh) for each in plans if each.standing is Standing.PLANNED),
            "retries": self.retries,
            "converged": view.progress.converged,
            "seconds": round(seconds, 1),
            "this_process_cpu_s": round(spent_s[0], 1),
            "validators_cpu_s": round(spent_s[1], 1),
            "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1_024,
            "block_bytes_a_home": block_bytes // len(self.homes),
            "shortfall_kwh": sum(sum(map(abs, each.plan.shortfall_wh)) for each in groups if each.plan)
            / 1_000,
        }, plans

    async def _prepare(self, clients: dict[str, AsyncClient], feeders: int) -> None:
        """Register the homes, state the feeders' limits, and open the day."""
        utility = clients["utility"]
        grid = clients["grid-operator"]
        parties = _parties(self.homes)
        await utility.submit("accounts:open", Party(party_id=f"{ORGANISATION}.utility"))
        homes = (RegisteredHome(party_id=party_id, limit_wh=14_000) for party_id in parties)
        await in_turns(clients["registrar"].submit("registry:register_home", each) for each in homes)
        for number in range(feeders):
            rows = slice(number * len(parties) // feeders, (number + 1) * len(parties) // feeders)
            net_kwh = sum(np.subtract(*load_and_sun_kwh(home)) for home in self.homes[rows])
            net_w = FEEDER_SHARE * 1_000 * 3_600 / SLOT_S * np.asarray(net_kwh)
            most = max(int(net_w.max()), 0)
            least = max(-int(net_w.min()), 0)
            window = Window(start_s=self.slots.start, end_s=self.slots.stop, import_w=most, export_w=least)
            await set_group(grid, ORGANISATION, f"feeder-{number}", parties[rows])
            await state_limits(grid, ORGANISATION, f"feeder-{number}", [window])
        period = OpenPeriod(
            slot_start_s=self.slots.start,
            slot_s=cast("Any", SLOT_S),
            slots=len(self.slots),
            shortfall_nano_per_wh=Int64Array([240_000]),
            surplus_nano_per_wh=Int64Array([70_000]),
            wait_s=600,
            correct_s=DAY_S,
        )
        await utility.submit("metering:open_period", period)

    async def _plan(self, clients: dict[str, AsyncClient]) -> list[DayPlan]:
        """Open the session as the service does, and let all take part."""
        host = clients["coordinator"]
        tariff = self.homes[0].tariff
        count = len(self.slots)
        at_home, hosted = self.homes[: self.agents], self.homes[self.agents :]
        highest = tariff.energy_prices(count) - tariff.neighbour_charges(count)
        middle = (highest + tariff.feed_in_prices(count)) / 2
        start = Beginning(masked_terms(tariff, self.slots, homes=len(self.homes), start_price_per_kwh=middle))
        many = ManyHomes(hosted) if hosted else None
        if many is not None and not self.on_ledger:
            stated = [each.limits for each in (await read_limits(host, ORGANISATION, self.slots)).groups]
            start = await begin(
                many, _parties(hosted), stated, start.terms, agents=self.agents, keeps_peak=True
            )
        opening = (OpenCircles if self.circles else OpenMasked)(
            session_id=SESSION,
            homes=_parties(self.homes),
            agents=_parties(at_home),
            terms=start.terms,
            within_s=start.terms.join_s + WITHIN_S,
            keeps_peak=True,
            start_congestion_pico_per_kwh=start.congestion_pico_per_kwh,
        )
        await open_masked(host, opening)
        runs = [self._take_part(clients, each, uses_batches=many is not None) for each in at_home]
        if many is not None:
            runs.append(self._participant(clients, "coordinator").run(SESSION, many, **start.plans_kwh))
        return await asyncio.gather(*runs)

    async def _take_part(self, clients: dict[str, AsyncClient], home: Home, *, uses_batches: bool) -> DayPlan:
        """Go on after a call without an answer, as an agent at home does."""
        group = ManyHomes([home], uses_batches=uses_batches)
        while True:
            try:
                return await self._participant(clients, home.home_id).run(SESSION, group)
            except (CommitUnknown, NotAnswered, NotSubmitted):
                self.retries += 1

    def _participant(self, clients: dict[str, AsyncClient], name: str) -> Participant:
        client = cast("AsyncClient", _InTurn(clients[name], self.turns))
        return Participant(client, f"{ORGANISATION}.{name}", _File(self.scratch / f"{name}.memory"))


def _parties(homes: Sequence[Home]) -> list[str]:
    return [f"{ORGANISATION}.{home.home_id}" for home in homes]


def cpu_s() -> tuple[float, float]:
    """Return the CPU time of this process, which includes a solo ledger, and of the validators."""
    children = psutil.Process().children(recursive=True)
    return time.process_time(), sum(sum(each.cpu_times()[:2]) for each in children)
