"""The read model beside the service: pages and commands read it, and it may be deleted at any time."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from market.service.market import Market
from market.service.proofs import keep_lineage
from market.service.town import Town
from market.store.database import ViewDatabase
from market.store.keeper import Keeper
from network.client import ClientError
from wattloom.logs import log

RETRY_S: Final = 5.0


def open_views(town: Town) -> ViewDatabase:
    """Open the town's read model, with its tables up to date."""
    database = ViewDatabase(town.views_url)
    database.migrate()
    return database


@asynccontextmanager
async def keeping_views(market: Market) -> AsyncIterator[Keeper]:
    """Keep the read model and the validators of proofs up to date for as long as the context lasts."""
    database = open_views(market.town)
    keeper = Keeper(market.utility, database, organisation=market.settings.organisation)
    tasks = [asyncio.create_task(each) for each in (_keep(keeper), keep_lineage(market.town, market.utility))]
    try:
        yield keeper
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        database.close()


async def _keep(keeper: Keeper) -> None:
    while True:
        try:
            await keeper.run()
        except ClientError as error:
            log.warning("the read model waits for the ledger", reason=str(error))
            await asyncio.sleep(RETRY_S)
