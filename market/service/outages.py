"""Outages of a service that is never restarted: its machine sleeps, or its ledger does not answer."""

import asyncio
from contextlib import suppress
from typing import Final

from market.service.market import Market
from market.town.outages import note_outage
from network.client import ClientError

LOOK_S: Final = 60


def note_absence(market: Market) -> None:
    """Record an outage if the ledger's last answer to `look_for_outage` is long ago."""
    if market.reached_s is not None:
        note_outage(market.town, market.reached_s, int(market.clock.seconds()))


async def look_for_outage(market: Market) -> None:
    """Ask the ledger for a sign of life; without one, hosted agents hear no call of the grid operator."""
    now_s = int(market.clock.seconds())
    note_absence(market)
    with suppress(ClientError):
        await market.utility.describe()
        market.reached_s = now_s


async def keep_looking_for_outages(market: Market) -> None:
    """Look each minute until cancelled; not on a test ledger's fast clock, where a minute is many slots."""
    while market.clock.pace == 1:
        await look_for_outage(market)
        await asyncio.sleep(LOOK_S)
