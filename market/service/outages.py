"""Detect outages that involve no restart: the service's machine sleeps, or its ledger does not answer."""

import asyncio
from contextlib import suppress
from typing import Final

from market.service.market import Market
from market.storage.outages import note_outage
from network.client import ClientError

LOOK_S: Final = 60


def note_absence(market: Market) -> None:
    """Record an outage if the ledger last answered `look_for_outage` more than two slots ago."""
    if market.reached_s is not None:
        note_outage(market.town, market.reached_s, int(market.clock.seconds()))


async def look_for_outage(market: Market) -> None:
    """Check that the ledger answers. While it does not, hosted agents miss the grid operator's calls."""
    now_s = int(market.clock.seconds())
    note_absence(market)
    with suppress(ClientError):
        await market.utility.describe()
        market.reached_s = now_s


async def keep_looking_for_outages(market: Market) -> None:
    """Check for an outage each minute until cancelled.

    Does nothing on an accelerated test ledger, where a real minute spans many slots.
    """
    while market.clock.pace == 1:
        await look_for_outage(market)
        await asyncio.sleep(LOOK_S)
