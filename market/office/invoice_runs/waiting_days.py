"""Find the unbilled days of a market that bills on demand, and ask the service to bill them."""

import asyncio
from datetime import date
from typing import Final

from identity import files
from market.billing.bills.key import BillingError
from market.pricing.unmeant_prices import require_own_prices
from market.storage.folder import Town
from market.storage.on_demand import ASKED, is_asked, read_rounds
from market.storage.records import Records
from wattloom.file_locks import lock_file

LOOK_S: Final = 0.5
"""Interval at which the service looks for a request, and a command for its end, s."""


def waiting_days(town: Town, records: Records, today: date) -> list[date]:
    """Return the days to bill, in months that are over and from the tariff's first day on."""
    return town.mode.waiting_days(town, records, today)


def ask_for_bills(town: Town) -> None:
    """Ask the service to bill the waiting days; raise `BillingError` if it is stopped or has no prices."""
    require_own_prices(town, town.stated_tariff(), read_rounds(town.path).first_free)
    _require_service(town)
    with lock_file(town.path / "tariff.lock", wait=True):  # prices are not saved meanwhile
        files.replace(town.path / ASKED, b"", mode=files.PRIVATE)


async def bill_waiting_days(town: Town, records: Records, today: date) -> None:
    """Ask for the bills of the days that wait, if any, and return when the service is done."""
    if waiting_days(town, records, today):
        ask_for_bills(town)
    while is_asked(town.path):
        _require_service(town)
        await asyncio.sleep(LOOK_S)


def _require_service(town: Town) -> None:
    if not town.is_served():
        raise BillingError("the market is not running; start it, and try again")
