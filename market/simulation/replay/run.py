"""Run the market service through measured days, as fast as possible or at a set speed."""

from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing, nullcontext
from dataclasses import dataclass

from market.endpoint import Endpoint
from market.households.readings import Source
from market.read_model.keeper import Keeper
from market.service.duties.registration import gather
from market.service.hosting import Houses
from market.service.market import Market
from market.service.private_trading import keep_trading
from market.service.run import DutyCallback, run
from market.service.views import keeping_views
from market.simulation.replay.grid import GridScript
from market.simulation.replay.network import JumpingClock
from market.simulation.replay.own_agents import own_agents
from market.simulation.replay.query_cache import QueryCache
from market.simulation.replay.result import TownResult, result_of
from market.simulation.replay.town import Replayed
from market.storage.agenda import Event
from market.storage.clock import Clock, LedgerClock, ReplayClock
from market.storage.folder import Town
from market.storage.heartbeat import Heartbeat, beating
from market.storage.ledger import HEARTBEAT_S, clock_of, running_ledger
from wattloom.supervision import running


@dataclass(frozen=True, slots=True)
class Simulation:
    """The service of a simulated town, which runs its duties on request."""

    market: Market
    endpoint: Endpoint
    _start_s: int
    _beat: Heartbeat
    _keeper: Keeper

    async def run_until(
        self, until_s: int, on_duty: DutyCallback, *, only: Callable[[Event], bool] | None = None
    ) -> None:
        """Do all duties up to a time, and wait until the read model has their results."""
        clock = self.market.clock
        is_ours = isinstance(clock, ReplayClock)

        def beat_and_report(event: Event, note: str) -> None:
            self._beat.simulated_s = int(clock.seconds()) if is_ours else None
            self._beat.clock = clock.rule if isinstance(clock, LedgerClock) else None
            on_duty(event, note)

        jumps = isinstance(clock, JumpingClock)
        from_s = self._start_s if is_ours or jumps else None  # it may have jumped already
        async with clock.working() if isinstance(clock, JumpingClock) else nullcontext():
            await run(self.market, from_s=from_s, until_s=until_s, told=beat_and_report, only=only)
        await self._keeper.caught_up()


@asynccontextmanager
async def simulating(
    town: Town,
    houses: Houses,
    *,
    start_s: int,
    speed: float = 0.0,
    slow_from_s: int = 0,
    rest_s: int = 0,
    shared_clock: Clock | None = None,
    runs_traders: bool = True,
) -> AsyncIterator[Simulation]:
    """Start ledger and service where the town was stopped, or at `start_s`; see `ReplayClock`.

    A town on a network goes by `shared_clock`, or else by the network's own. A caller that starts the hold
    nodes later turns `runs_traders` off, and then runs `keep_trading` for the homes' private trades itself.
    """
    async with AsyncExitStack() as stack:
        records = stack.enter_context(closing(town.records()))
        last = records.last_entry()
        clock: Clock = ReplayClock(
            start_s if last is None else last.at_s, speed=speed, slow_from_s=slow_from_s, rest_s=rest_s
        )
        endpoint = await stack.enter_async_context(running_ledger(town, clock, asks_directly=True))
        if town.settings.ledger.gateways:
            clock = shared_clock or await clock_of(town, endpoint)
        market = Market(town, records, endpoint, clock, houses)
        stack.push_async_callback(market.close)
        if isinstance(clock, ReplayClock):
            market.reader = QueryCache(market.utility, clock.height)
        beat = stack.enter_context(beating(town, "service", market.tasks))
        beat.gateways = endpoint.addresses
        beat.simulated_s = int(clock.seconds()) if isinstance(clock, ReplayClock) else None
        keeper = await stack.enter_async_context(keeping_views(market))
        if runs_traders:
            await stack.enter_async_context(running(keep_trading(market)))
        yield Simulation(market, endpoint, start_s, beat, keeper)


@asynccontextmanager
async def replaying(
    replayed: Replayed,
    *,
    speed: float = 0.0,
    slow_from_s: int = 0,
    grid: GridScript | None = None,
    shared_clock: Clock | None = None,
    runs_traders: bool = True,
) -> AsyncIterator[Simulation]:
    """Start a replayed town's simulation, with its homes' own agents and the grid operator's script."""
    async with simulating(
        replayed.town,
        replayed.houses,
        start_s=replayed.start_s,
        speed=speed,
        slow_from_s=slow_from_s,
        rest_s=2 * HEARTBEAT_S - 1,  # catching up takes two blocks: as many as a live ledger's heartbeats
        shared_clock=shared_clock,
        runs_traders=runs_traders,
    ) as simulation:
        market = simulation.market
        if grid is not None:
            last = market.records.last_entry()
            grid.attach(market, done_s=0 if last is None else last.at_s - market.settings.slot_s)
        async with own_agents(market, replayed.houses):
            await _live_passed_slots(market, replayed)
            yield simulation


async def replay(
    replayed: Replayed,
    *,
    speed: float,
    on_duty: DutyCallback,
    slow_from_s: int = 0,
    reached: Callable[[Endpoint], None] = lambda _: None,
    grid: GridScript | None = None,
) -> TownResult:
    """Run a town from its first day, or from where it was stopped, to its last bill; see `ReplayClock`.

    `reached` is called with the ledger's endpoint; `grid` is the grid operator's script.
    """
    async with replaying(replayed, speed=speed, slow_from_s=slow_from_s, grid=grid) as simulation:
        reached(simulation.endpoint)
        if slow_from_s:  # from then on people look at pages and checks: the read model catches up first
            await simulation.run_until(slow_from_s - 1, on_duty)
        await simulation.run_until(replayed.end_s, on_duty)
        return await result_of(simulation.market, replayed.first, replayed.days)


async def _live_passed_slots(market: Market, replayed: Replayed) -> None:
    """Simulate the slots that an earlier, shorter replay skipped without data while it finished billing."""
    last = market.records.last_entry()
    if last is None or not isinstance(market.clock, ReplayClock):  # a network's time has gone on
        return
    day = market.day(last.at_s)
    slots = market.slots_of(day)
    passed = range(slots.start, min(last.at_s, replayed.houses.ends_s) - slots.step + 1, slots.step)
    counted = market.records.readings(slots.start, slots.start + 1, source=Source.METER).get(slots.start, {})
    if day > replayed.first and min((len(each.net_wh) for each in counted.values()), default=0) < len(passed):
        await gather(market, day)
        for start_s in passed:
            await market.hosting.end_slot(market.homes, start_s)
