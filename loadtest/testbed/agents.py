"""Simulated home agents that call the ledger with the code of `wattloom home run`, and time the calls.

They run beside Locust and not in it, because gRPC's asyncio client does not run under gevent.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Iterator
from contextlib import aclosing, contextmanager
from typing import Any, Final, TypeVar

from chaincode.api import NotFound
from chaincode.api.records import encode
from loadtest.generator.tally import Tally
from loadtest.testbed.community import TIMEOUT_S
from loadtest.testbed.stage import Stage
from loadtest.testbed.town import SLOTS, House
from market.agents.grid.services import OwnServices
from market.agents.home_problem import build_home_problem
from market.agents.ledger import OwnLedger, exchange_over
from market.homes.many_homes import ManyHomes
from market.households.devices import DeviceState, Outlook
from market.transactive.participant import OVERTAKEN, DayPlan, Participant
from market.transactive.waiting import await_session
from network.client import AsyncClient, ClientError, CommitUnknown, NotAnswered, Refused
from network.client._steps import Call, Pause
from network.transactions import Signer
from wattloom import DAY_S

T = TypeVar("T")

NEW_SLOT: Final = "all queries of a slot"
TURN_S: Final = 0.001


class MeasuredClient(AsyncClient):
    """A ledger client that records the latency and response size of each contract function.

    After an answer agents take turns, so that other answers are timed before the next agent computes.
    """

    def __init__(self, stage: Stage, identity: Signer, tally: Tally, turn: asyncio.Lock) -> None:
        super().__init__(
            stage.plan.gateways,
            ca_certificate=stage.roots,
            identity=identity,
            chain_id=stage.plan.chain_id,
            patience_s=TIMEOUT_S,
        )
        self._tally = tally
        self._turn = turn
        self.takes_turns = False

    async def submit(self, function: str, *arguments: Any, **options: Any) -> Any:  # noqa: ANN401
        """Submit, and measure until the transaction is committed."""
        return await self._measure(function, super().submit(function, *arguments, **options))

    async def evaluate(self, function: str, *arguments: Any, **options: Any) -> Any:  # noqa: ANN401
        """Query, and measure."""
        answer = await self._measure(function, super().evaluate(function, *arguments, **options))
        self._tally.received[function] += len(encode(answer))
        return answer

    async def describe(self) -> Any:  # noqa: ANN401
        """Ask for the ledger's height and time, and measure."""
        return await self._measure("describe", super().describe())

    async def events(self, *arguments: Any, **options: Any) -> AsyncIterator[Any]:  # noqa: ANN401
        """Follow events, and count their bytes."""
        async with aclosing(super().events(*arguments, **options)) as events:  # type: ignore[type-var]
            async for event in events:
                self._tally.received["events"] += len(event.payload)
                yield event

    async def _perform(self, step: Call | Pause) -> object:
        self._tally.retries += isinstance(step, Pause)
        return await super()._perform(step)

    async def _measure(self, name: str, call: Awaitable[T]) -> T:
        began_s = time.perf_counter()
        try:
            answer = await call
        except Refused as refusal:
            if refusal.code == NotFound.code:  # such as a home without firm trades
                self._tally.record(name, time.perf_counter() - began_s)
            elif refusal.code in OVERTAKEN:  # agents expect that a round may close before they answer
                self._tally.record(f"{name} {refusal.code}", time.perf_counter() - began_s)
            else:
                self._tally.refusals[f"{name} {refusal.code}"] += 1
            raise
        self._tally.record(name, time.perf_counter() - began_s)
        if self.takes_turns:
            async with self._turn:
                await asyncio.sleep(TURN_S)
        return answer


class HomeAgent:
    """A home agent with its own connection. It also serves as the `Memory` of its `Participant`."""

    def __init__(self, stage: Stage, house: House, tally: Tally, turn: asyncio.Lock) -> None:
        town, self._home, self._tally = stage.made.town, house.household, tally
        self._party_id = town.party(self._home.home)
        self._slots = stage.made.tomorrow
        self.client = MeasuredClient(stage, town.agent(self._home.home), tally, turn)
        self._ledger = OwnLedger(
            town.settings.calendar, town.tariff(), self.client, self._party_id, lambda _: None
        )
        self._services = OwnServices(self.client, self._party_id, lambda _: asyncio.sleep(0))
        problem = build_home_problem(
            self._home,
            self._ledger.tariffs([self._home], self._slots)[0],
            Outlook(self._slots, town.settings.zone, None),
            load_kwh=house.load_kwh[-SLOTS:],
            sun_kwh=house.sun_kwh[-SLOTS:],
            state=DeviceState(),
        )
        self._solver = ManyHomes([problem])
        self._state: bytes | None = None

    def load(self) -> bytes | None:
        """Return the participant's state."""
        return self._state

    def save(self, state: bytes) -> None:
        """Replace the participant's state."""
        self._state = state

    async def take_part(self) -> DayPlan | None:
        """Take part in tomorrow's session until it has ended; return None after a failure."""
        plan, self.client.takes_turns = None, True
        with counting_failures(self._tally, "session"):
            session_id = await await_session(self.client, self._party_id, self._slots.start)
            plan = await Participant(self.client, self._party_id, self).run(session_id, self._solver)
        self.client.takes_turns = False
        return plan

    async def await_next_session(self) -> None:
        """Keep a stream of events open, as an agent does each morning."""
        with counting_failures(self._tally, "waiting for a session"):
            await await_session(self.client, self._party_id, self._slots.stop)

    async def begin_slot(self, due_s: float) -> None:
        """Run the queries for a plan that starts at noon tomorrow; a new town has no market today."""
        noon_s = self._slots[SLOTS // 2]
        with counting_failures(self._tally, NEW_SLOT):
            await exchange_over(self._ledger, [self._home], range(noon_s, noon_s + DAY_S, self._slots.step))
            await self._services.invitations([self._home], noon_s)
            self._tally.record(NEW_SLOT, time.perf_counter() - due_s)

    async def ask_time(self) -> None:
        """Ask for the ledger's time."""
        with counting_failures(self._tally, "describe"):
            await self.client.describe()


@contextmanager
def counting_failures(tally: Tally, name: str) -> Iterator[None]:
    """Count a failed call of the ledger, and go on."""
    try:
        yield
    except ClientError as error:
        tally.fail(f"{name}: {type(error).__name__}: {error}")
        tally.unfinished += isinstance(error, CommitUnknown | NotAnswered)
