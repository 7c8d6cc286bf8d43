"""The demo's run: the first day as fast as possible, and then at the visitor's speed."""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import AsyncExitStack
from pathlib import Path

from market.commands.market import example
from market.endpoint import Endpoint
from market.replay.run import Simulation, replaying
from market.replay.town import Replayed
from market.replay.utilities import jumping_clock
from market.service.duties.opening import prepare
from market.service.run import Told
from market.town.agenda import Duty, Event

Notes = list[tuple[str, str]]
"""What the visitor may try: a sentence, and the path of its page."""


async def show(
    examples: Sequence[Replayed],
    network: Path | None,
    *,
    speed: float,
    ledgers: Sequence[Future[Endpoint]],
    progress: Callable[[float], None],
    is_open: Callable[[Notes], None],
) -> None:
    """Run the examples to their last bill; `ledgers` get their endpoints.

    `progress` gets the share of the time that has passed until there is enough to see; then `is_open` is
    called.
    """
    first, from_s = examples[0], example.shown_from_s(examples[0])
    slots = first.town.settings.slots_of(first.first)

    def is_needed(event: Event) -> bool:
        """Leave out the slots before the first day's plans: nobody is billed for them."""
        return event.duty is not Duty.SLOT or event.at_s >= slots.start - slots.step

    def count(event: Event, _: str) -> None:
        progress(max(event.at_s - slots.start, 0) / (from_s - slots.start))

    async with AsyncExitStack() as stack:
        towns = [each.town for each in examples]
        clock = None if network is None else await stack.enter_async_context(jumping_clock(network, towns))
        simulations: list[Simulation] = []
        for each, ledger in zip(examples, ledgers, strict=True):
            grid = example.grid_script(each) if each is first else None
            running = replaying(each, speed=speed, slow_from_s=from_s, grid=grid, shared_clock=clock)
            simulations.append(simulation := await stack.enter_async_context(running))
            ledger.set_result(simulation.endpoint)
            await prepare(simulation.market)  # the host's books must be there before its guest begins

        async def run_until(until_s: int, told: Told) -> None:
            await asyncio.gather(*(each.run_until(until_s, told, only=is_needed) for each in simulations))

        await run_until(from_s, count)
        if clock is not None:
            await clock.run_at(round(speed))
        is_open([])
        await run_until(first.end_s, lambda *_: None)
