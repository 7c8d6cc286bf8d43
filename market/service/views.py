"""The read model beside the service: pages and commands read it, and it may be deleted at any time."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from typing import TYPE_CHECKING, Final

from market.billing.bills.archive import WithArchive
from market.office.documents.bill_proofs import keep_lineage
from market.read_model.database import ViewDatabase
from market.storage.folder import Town
from market.storage.ledger import earlier_ledger
from market.translation import later
from wattloom.databases import DatabaseUnusable
from wattloom.health import CheckDefinition, Part, State
from wattloom.messages import Message
from wattloom.supervision import Task, running

if TYPE_CHECKING:
    from market.read_model.keeper import Keeper
    from market.service.market import Market
    from network.client import Event

READ_MODEL: Final = Task(
    Part.MARKET,
    "read_model",
    "All homes: the portal shows no new bills and trades. The market goes on.",
    "Remove the cause that the check names. The read model then catches up by itself.",
    does="follows the ledger",
)

UNREADABLE_EVENTS: Final = CheckDefinition(
    Part.MARKET,
    "unreadable_events",
    "The homes that this event concerns: the portal does not show it.",
    "Ask the ledger's operator to run `wattloom ledger verify`. Restarting the service clears this warning.",
)

CATCH_UP: Final = later(
    "The service builds it from the ledger: start the service, or the same replay or demo again, and wait. "
    "If it was deleted while service or portal ran, restart them."
)


def open_views(town: Town) -> ViewDatabase:
    """Open the market's read model, with its tables up to date."""
    database = ViewDatabase(town.views_url)
    database.migrate()
    return database


@asynccontextmanager
async def keeping_views(market: "Market") -> AsyncIterator["Keeper"]:
    """Keep the read model and the validators of proofs up to date for as long as the context lasts."""
    from market.read_model.keeper import Keeper  # commands that only read the views do not load it

    earlier = await earlier_ledger(market.town, market.utility)
    database = ViewDatabase(market.town.views_url)
    tasks = market.tasks
    archive = WithArchive(market.utility, market.records)

    def warn_of(event: "Event") -> None:
        sentence = Message(
            "the event %(contract)s:%(event)s of block %(height)s cannot be read",
            contract=event.contract,
            event=event.name,
            height=event.height,
        )
        tasks.report(UNREADABLE_EVENTS.found(State.WARNING, sentence))

    keeper = Keeper(
        market.utility,
        database,
        organisation=market.settings.organisation,
        archive=archive,
        market_id=market.settings.market_id,
        earlier=earlier,
        on_unreadable=warn_of,
    )

    async def follow() -> None:
        await asyncio.to_thread(database.migrate)
        async with asyncio.TaskGroup() as group:
            group.create_task(keeper.run())
            if tasks.is_failing(READ_MODEL):
                await keeper.caught_up()
                tasks.works(READ_MODEL)

    with closing(database):
        with suppress(DatabaseUnusable):  # the market needs no read model; `follow` reports the fault
            database.migrate()
        async with running(tasks.keep(READ_MODEL, follow), keep_lineage(market.town, market.utility, tasks)):
            yield keeper
