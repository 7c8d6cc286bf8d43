"""An in-memory ledger with one utility's homes, on which tests and benchmarks hold masked sessions."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, TypeVar, cast

import numpy as np

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Party
from chaincode.api import Caller, ChaincodeError, Int64Array, Record
from chaincode.api.context import Event
from chaincode.api.versions import NEWEST_RULES
from chaincode.metering.contract import metering
from chaincode.metering.records import OpenPeriod
from chaincode.registry.contract import registry
from chaincode.registry.records import Home as RegisteredHome
from chaincode.testing import MemoryLedger, caller
from chaincode.transactive.circle_records import OpenCircles
from chaincode.transactive.contract import transactive
from chaincode.transactive.masked_records import OpenMasked
from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver, solve_central
from market.homes.home import Home, SlotTariff
from market.homes.solver import HomeSolver
from market.second_order.homes import Homes, run_in_process
from market.transactive.agent import plan_to_keep
from market.transactive.participant import DayPlan, Participant
from market.transactive.terms import masked_terms
from network.client import AsyncClient, Refused
from wattloom import DAY_S

R = TypeVar("R", bound=Record)

HOST, UTILITY = caller("town.coordinator", "coordinator"), caller("town.utility", "utility")
FEED_IN, FEE = 0.07, 0.045


class Kept:
    """A participant's memory that lasts as long as the process."""

    state: bytes | None = None

    def load(self) -> bytes | None:
        """Return what was saved last."""
        return self.state

    def save(self, state: bytes) -> None:
        """Replace it."""
        self.state = state


@dataclass(frozen=True, slots=True)
class MemoryClient:
    """What a participant uses of a client, on an in-memory ledger; a height counts events."""

    ledger: MemoryLedger
    who: Caller

    async def evaluate(self, function: str, argument: Record, result: type[R]) -> R:
        """Run a query."""
        try:
            return self.ledger.evaluate(self.who, function, argument, result)
        except ChaincodeError as error:
            raise Refused(error.code, error.details, str(error)) from error

    async def submit(self, function: str, argument: Record) -> None:
        """Run a transaction."""
        try:
            self.ledger.submit(self.who, function, argument)
        except ChaincodeError as error:
            raise Refused(error.code, error.details, str(error)) from error

    async def describe(self) -> SimpleNamespace:
        """Tell how far the ledger is."""
        return SimpleNamespace(height=len(self.ledger.events))

    async def events(self, height: int, **_: str) -> AsyncIterator[Event]:
        """Yield events from a height on, without end."""
        while True:
            if height <= len(self.ledger.events):
                yield self.ledger.events[height - 1]
                height += 1
            else:
                await asyncio.sleep(0)


class NotingSolver(CommunitySolver):
    """Keeps its last answer, before that is rounded to whole watt-hours."""

    last_kwh: FloatArray

    def solve_exchange(self, prices_per_kwh: FloatArray, anchors_kwh: FloatArray, rho: float) -> FloatArray:
        """Answer as `CommunitySolver` does."""
        self.last_kwh = super().solve_exchange(prices_per_kwh, anchors_kwh, rho)
        return self.last_kwh


def flat_period(slots: range) -> OpenPeriod:
    """Return a period with constant prices; a session does not depend on them."""
    return OpenPeriod(
        slot_start_s=slots.start,
        slot_s=cast("Any", slots.step),
        slots=len(slots),
        shortfall_nano_per_wh=Int64Array([240_000]),
        surplus_nano_per_wh=Int64Array([70_000]),
        wait_s=600,
        correct_s=DAY_S,
    )


class Street(MemoryLedger):
    """A ledger with registered homes, of which the first have their own agent."""

    def __init__(
        self, names: Sequence[str], *, agents: int, time_s: int, rules_version: int = NEWEST_RULES
    ) -> None:
        super().__init__(
            [accounts, registry, metering, transactive], time_s=time_s, rules_version=rules_version
        )
        self.parties, self.agents = [f"town.{name}" for name in names], agents
        self.submit(UTILITY, "accounts:open", Party(party_id=UTILITY.party_id))
        for party_id in self.parties:
            home = RegisteredHome(party_id=party_id, limit_wh=14_000)
            self.submit(caller("town.office", "registrar"), "registry:register_home", home)

    def open_day(
        self,
        slots: range,
        tariff: SlotTariff,
        start_price_per_kwh: FloatArray,
        *,
        keeps_peak: bool = False,
        in_circles: bool = False,
    ) -> str:
        """Open a period and its session as the service does; return the session's id."""
        self.submit(UTILITY, "metering:open_period", flat_period(slots))
        terms = masked_terms(tariff, slots, homes=len(self.parties), start_price_per_kwh=start_price_per_kwh)
        opening = (OpenCircles if in_circles else OpenMasked)(
            session_id=f"day-{slots.start}",
            homes=sorted(self.parties),
            agents=sorted(self.parties[: self.agents]),
            terms=terms,
            within_s=900,
            keeps_peak=keeps_peak,
        )
        self.submit(HOST, "transactive:open_circles" if in_circles else "transactive:open_masked", opening)
        return opening.session_id

    async def plan(self, session_id: str, homes: Sequence[Home]) -> tuple[list[DayPlan], FloatArray]:
        """Let all take part; return what each agent and the host are left with, and all decisions (N, T)."""
        groups = [NotingSolver.of([home]) for home in homes[: self.agents]]
        runs = [
            self.participant(caller(party_id, "home")).run(session_id, group)
            for party_id, group in zip(self.parties, groups, strict=False)
        ]
        if hosted := homes[self.agents :]:
            sides = Homes(hosted)
            run_in_process(sides)
            groups.append(NotingSolver.of(hosted))
            runs.append(self.participant(HOST).run(session_id, groups[-1], start_kwh=sides.anchor_kwh))
        found = await asyncio.gather(*runs)
        return found, np.concatenate([cast("NotingSolver", group).last_kwh for group in groups])

    def participant(self, who: Caller, memory: Kept | None = None) -> Participant:
        """Return a participant that acts on this ledger."""
        return Participant(cast("AsyncClient", MemoryClient(self, who)), who.party_id, memory or Kept())


def example_tariff(slot_s: int) -> SlotTariff:
    """Return a day of the replay's example tariff."""
    hours = np.arange(0, DAY_S, slot_s) // 3_600
    prices = np.select([(hours < 6) | (hours >= 22), (hours >= 17) & (hours < 21)], [0.16, 0.36], 0.24)
    return SlotTariff(prices, 0.0, FEED_IN, neighbour_charge_per_kwh=FEE)


def lost_and_possible(homes: Sequence[Home], plans_kwh: FloatArray) -> tuple[float, float]:
    """Return what plans cost above the joint optimum, and what that saves; the utility balances the plans."""
    solvers, tariff, lack_kwh = list(map(HomeSolver, homes)), homes[0].tariff, plans_kwh.sum(axis=0)
    cost = sum(
        plan_to_keep(solver, plan, decided_kwh=plan).objective
        for solver, plan in zip(solvers, plans_kwh, strict=True)
    )
    cost += float(np.where(lack_kwh > 0, tariff.energy_prices(lack_kwh.size) - FEE, FEED_IN) @ lack_kwh)
    best, alone = solve_central(homes).objective, sum(each.stand_alone().objective for each in solvers)
    return cost - best, alone - best
