"""Replay: the market's own service lives through measured days, as fast as it can or at a speed."""

from collections.abc import Callable

from market.endpoint import Endpoint
from market.replay.grid import GridScript
from market.replay.own_agents import own_agents
from market.replay.result import TownResult, result_of
from market.replay.town import Replayed
from market.service.clock import Clock, ReplayClock
from market.service.health.heartbeat import beating
from market.service.ledger import clock_of, running_ledger
from market.service.market import Market
from market.service.run import Told, run
from market.service.views import keeping_views


async def replay(
    replayed: Replayed,
    *,
    speed: float,
    told: Told,
    slow_from_s: int = 0,
    reached: Callable[[Endpoint], None] = lambda _: None,
    grid: GridScript | None = None,
) -> TownResult:
    """Run a town from its first day, or from where it was stopped, to its last bill; see `ReplayClock`.

    `reached` is told where the ledger is; `grid` is what a grid operator does meanwhile.
    """
    records = replayed.town.records()
    last = records.last_entry()
    clock: Clock = ReplayClock(
        replayed.start_s if last is None else last.at_s, speed=speed, slow_from_s=slow_from_s
    )
    async with running_ledger(replayed.town, clock) as endpoint:
        reached(endpoint)
        if replayed.town.settings.ledger.gateways:
            clock = await clock_of(replayed.town, endpoint)
        from_s = replayed.start_s if isinstance(clock, ReplayClock) else None  # it may have jumped already
        market = Market(replayed.town, records, endpoint, clock, replayed.houses)
        if grid is not None:
            grid.attach(market, done_s=0 if last is None else last.at_s - market.settings.slot_s)
        try:
            with beating(replayed.town, "service", market.tasks) as beat:
                beat.gateways = endpoint.addresses
                async with keeping_views(market) as keeper, own_agents(market, replayed.houses):
                    await run(market, from_s=from_s, until_s=replayed.end_s, told=told)
                    await keeper.caught_up()
            return await result_of(market, replayed.first, replayed.days)
        finally:
            await market.close()
            records.close()
