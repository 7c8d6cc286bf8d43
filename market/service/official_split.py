"""The service for a market without scheduled duties, such as by the official split; downtime is harmless.

It runs the ledger and does the housekeeping. Bills and invoices wait for the treasurer's run.
"""

import asyncio
from typing import Final

from market.readings.inbox import import_inbox
from market.service.duties.erasure import erase_due
from market.service.market import Market
from market.service.payments import count_payments
from market.storage.ledger import extend_certificate
from wattloom.health import Part
from wattloom.logs import log
from wattloom.supervision import Task

EVERY_S: Final = 600

HOUSEKEEPING: Final = Task(
    Part.MARKET,
    "housekeeping",
    "The treasurer: files in readings/ are not imported, and the ledger may lack payments.",
    "Remove the cause that the check names. The service tries again every ten minutes.",
    does="imports files, counts payments and erases former members",
)


async def run_housekeeping(market: Market) -> None:
    """Do the housekeeping now, and then every ten minutes."""
    town, records = market.town, market.records

    async def step() -> None:
        today = market.day(int(market.clock.seconds()))
        extend_certificate(town)
        notes = await asyncio.to_thread(import_inbox, town, records)
        for note in (*notes, *await asyncio.to_thread(erase_due, town, records, today)):
            log.info(note)
        await count_payments(market)

    await market.tasks.repeat(HOUSEKEEPING, step, every_s=EVERY_S)
