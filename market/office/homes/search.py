"""The table of homes that staff search: customers, meters, state, last reading and open amount."""

import os
from collections.abc import Sequence
from datetime import date
from enum import StrEnum
from functools import lru_cache, partial
from pathlib import Path

import msgspec

from market.billing.bank.open_books import open_cents
from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.billing.invoicing.numbering import BANK, ISSUED
from market.households.household import Household
from market.local_time import local_time
from market.office.cells import Say
from market.office.customers.lookup import homes_customers
from market.office.customers.search import NOBODY, customers_version, home_index
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.size_cache import SizeCache
from wattloom.messages import message_of


class HomeState(StrEnum):
    """Whether a home has yet to join, takes part, has a last day, or has left."""

    COMING = "coming"
    ACTIVE = "active"
    LEAVING = "leaving"
    LEFT = "left"


class FoundHome(msgspec.Struct, frozen=True, kw_only=True):
    """One home in a search result.

    Fields
    ------
    name, address : of its customer; empty if it has none, or if the reader may not see them
    last_reading : the last day with a meter reading
    read_until : the last such day that has ended
    open_cents : its unpaid amount, negative if it is owed money; None if invoices cannot be read
    """

    household: Household
    name: str
    address: tuple[str, ...]
    state: HomeState
    last_reading: date | None
    open_cents: int | None
    read_until: date | None = None


class FoundHomes(msgspec.Struct, frozen=True):
    """The rows of some homes, and the errors that left some of their columns empty."""

    homes: list[FoundHome]
    problems: list[str]


def find_homes(
    town: Town,
    records: Records,
    *,
    today: date,
    search: str = "",
    state: HomeState | None = None,
    with_people: bool = True,
    cache: SizeCache | None = None,
) -> list[Household]:
    """Return the homes whose pseudonym, meter IDs or, `with_people`, customer match a search."""
    index = home_index(town, records, cache or SizeCache(), with_people=with_people)
    return index.select(search, lambda home: state is None or state == state_of(home, today))


def describe_homes(
    town: Town,
    records: Records,
    homes: Sequence[Household],
    *,
    today: date,
    with_people: bool = True,
    say: Say = str,
    cache: SizeCache | None = None,
) -> FoundHomes:
    """Return the rows of some homes, such as those of one page."""
    problems: list[str] = []
    customers: dict[str, Customer] = {}
    try:
        if with_people:
            read = partial(homes_customers, town, records)
            customers = (cache or SizeCache()).until_changed(
                "homes' customers", customers_version(town, records), read
            )
    except BillingError as error:
        problems.append(say(message_of(error)))
        customers = records.customers()
    try:
        owed: dict[str, int] | None = _open_cents(town.invoices)
    except BillingError as error:
        problems.append(say(message_of(error)))
        owed = None
    names = [each.home for each in homes]
    read_s = records.last_read_days(names)
    ended_s = records.last_read_days(names, before_s=town.settings.slots_of(today).start)
    found = []
    for each in homes:
        customer = customers.get(each.home, NOBODY)
        day_s = read_s.get(each.home)
        until_s = ended_s.get(each.home)
        found.append(
            FoundHome(
                household=each,
                name=customer.name,
                address=customer.address,
                state=state_of(each, today),
                last_reading=None if day_s is None else local_time(day_s, town.settings.zone).date(),
                open_cents=None if owed is None else owed.get(each.home, 0),
                read_until=None if until_s is None else town.settings.calendar.day(until_s),
            )
        )
    return FoundHomes(found, problems)


def state_of(home: Household, today: date) -> HomeState:
    """Return a home's state on a day."""
    if home.until is not None and home.until < max(today, home.since or today):
        return HomeState.LEFT
    if home.since is not None and home.since > today:
        return HomeState.COMING
    return HomeState.ACTIVE if home.until is None else HomeState.LEAVING


def _open_cents(folder: Path) -> dict[str, int]:
    """Return the open amounts; cached until a file is added, because a year of invoices takes seconds."""
    folders = filter(Path.is_dir, (folder / ISSUED, folder / BANK))
    versions = ((each.stat().st_mtime_ns, len(os.listdir(each))) for each in folders)  # noqa: PTH208 - faster
    return _read_open_cents(folder, *versions)


@lru_cache(maxsize=1)
def _read_open_cents(folder: Path, *_versions: tuple[int, int]) -> dict[str, int]:
    return open_cents(folder)
