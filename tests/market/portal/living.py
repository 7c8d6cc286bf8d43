"""The town of `make serve` with measured days, whose service the tests let go on hour by hour."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, closing, contextmanager

from market.commands.market.example import open_example
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.market import Market
from market.service.run import run
from market.service.views import keeping_views, open_views
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from market.users.user_accounts import Accounts
from tests.market.portal.conftest import patient_portal
from tests.market.simulation.replay.days import write_days


@contextmanager
def living_town(path, **days):
    """Yield a portal at 10:00 on Saturday, 8 June 2024, and a function that lets so many hours pass.

    `days` are arguments of `write_days` for other days; the town opens a week after their start.
    """
    example = open_example(path / "town", homes=3, data=write_days(path / "data", **{"days": 10, **days}))
    town, clock, stack = example.town, ReplayClock(example.start_s), AsyncExitStack()
    records, views, accounts = (
        stack.enter_context(closing(each))
        for each in (town.records(), open_views(town), Accounts(town.accounts_url))
    )

    async def go_on(hours):
        market = Market(town, records, endpoint, clock, example.houses)
        async with keeping_views(market) as keeper:
            await run(market, until_s=int(clock.seconds()) + 3600 * hours)
            await keeper.caught_up()
        await market.close()

    # Playwright has an event loop of its own in this thread.
    with ThreadPoolExecutor(1) as thread, closing(asyncio.new_event_loop()) as loop, patient_portal():

        def wait(work):
            return thread.submit(loop.run_until_complete, work).result()

        try:
            endpoint = wait(stack.enter_async_context(running_ledger(town, clock)))
            wait(go_on(1))
            portal = Portal(town, records, Views(views), accounts, clock.seconds, lambda: endpoint)
            yield portal, lambda hours: wait(go_on(hours))
        finally:
            wait(stack.aclose())
