"""The utility's database: households, customers, readings, plans, and the journal of duties.

These records exist nowhere else: back them up.
"""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final, Self
from weakref import WeakValueDictionary

import msgspec
from msgspec.structs import replace
from sqlalchemy import bindparam, delete, false, select

from market.agents.bounds import decode_household
from market.billing.customers import Customer
from market.households.household import Household
from market.storage.records.bills import BillRecords
from market.storage.records.certified_meters import MeterRecords
from market.storage.records.change_log import ChangeLog, LoggedChange, entries_of_home
from market.storage.records.community_days import CommunityRecords
from market.storage.records.duty_journal import JournalRecords
from market.storage.records.held import HeldRecords
from market.storage.records.imports import ImportRecords
from market.storage.records.late_correction_table import LateRecords
from market.storage.records.plans import PlanRecords
from market.storage.records.points import PointRecords, erase_values
from market.storage.records.tables import customers, households, metadata, split_statements, statements
from market.storage.records.transaction import Transaction, note_changed_homes, put_homes, read_homes_version
from wattloom import databases
from wattloom.messages import Message

MIGRATIONS: Final = Path(__file__).parent / "migrations"

DECODED_FOR_S: Final = 600
"""Lifetime of the cache of decoded homes, s, so that it keeps no former settings or homes for long."""

_HOUSEHOLD: Final = select(households.c.household).where(households.c.home == bindparam("home"))
_ALL_HOUSEHOLDS: Final = select(households.c.household).order_by(households.c.home)
_CUSTOMER: Final = select(customers).where(customers.c.home == bindparam("home"))
_HOUSEHOLDS: Final = select(households).where(households.c.home.in_(bindparam("homes", expanding=True)))


class Records(
    BillRecords,
    HeldRecords,
    ImportRecords,
    LateRecords,
    PlanRecords,
    JournalRecords,
    MeterRecords,
    PointRecords,
    CommunityRecords,
):
    """The utility's database, with its homes and customers. For `url`, see `wattloom.databases`.

    A missing or empty database is created. With `must_exist`, `DatabaseUnusable` is raised instead.
    """

    def __init__(self, url: str, *, must_exist: bool = False) -> None:
        super().__init__(databases.Database(url, migrations=MIGRATIONS))
        self._decoded: dict[bytes, Household] = {}
        self._decoded_until_s = 0.0
        self._customers_in_use = WeakValueDictionary[bytes, Customer]()
        if must_exist and self._database.is_empty():
            self.close()
            reason = Message(
                "is missing or empty, although the market has homes; put it back, or restore a backup"
            )
            raise databases.DatabaseUnusable(url=url, reason=reason)
        self._database.migrate()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the database."""
        self._database.close()

    def has_statements(self) -> bool:
        """Tell whether any statement is stored, which means that the market has billed before."""
        tables = statements, split_statements
        return any(self._database.rows(select(each.c.home).limit(1)) for each in tables)

    def households(self) -> list[Household]:
        """Return all homes, sorted by name. Each slot asks, so only the changed ones are decoded."""
        known = self._decoded
        rows = self._database.rows(_ALL_HOUSEHOLDS)
        decoded = {stored: known.get(stored) or decode_household(stored) for (stored,) in rows}
        homes = list(decoded.values())  # before another thread can add to the cache
        self._decoded = decoded
        self._decoded_until_s = time.monotonic() + DECODED_FOR_S
        return homes

    def homes_version(self) -> int:
        """Return a number that grows whenever any process changes a home or a customer."""
        with self._database.reading() as connection:
            return read_homes_version(connection)

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """Open a transaction for changing homes and readings together; an exception rolls it back."""
        with self._database.writing() as connection:
            yield Transaction(connection)

    @contextmanager
    def change_log(self) -> Iterator[ChangeLog]:
        """Open the log of changes for reading; a `transaction` writes to it."""
        with self._database.reading() as connection:
            yield ChangeLog(connection)

    def changes_of(self, home: str) -> list[LoggedChange]:
        """Return a home's entries in the log of changes, the newest first."""
        return entries_of_home(self._database, home)

    def require_writable(self) -> None:
        """Raise an error if the database is not writable. Call it before work that is logged afterwards."""
        with self._database.writing() as connection:
            # Attempt a real write, because a read-only standby would still grant the lock.
            connection.execute(delete(households).where(false()))

    def household(self, home: str) -> Household | None:
        """Return a home; None if there is none of this name."""
        rows = self._database.rows(_HOUSEHOLD, home=home)
        return decode_household(rows[0].household) if rows else None

    def households_of(self, homes: Collection[str]) -> dict[str, Household]:
        """Return the homes with the given names.

        An unchanged home is usually the same object as before, so that a tick need not check it again.
        """
        if time.monotonic() > self._decoded_until_s:
            self._decoded = {}
            self._decoded_until_s = time.monotonic() + DECODED_FOR_S
        decoded = self._decoded
        found = {}
        for home, stored in self._rows_of(homes, _HOUSEHOLDS, {}):
            if stored not in decoded:
                decoded[stored] = decode_household(stored)
            found[home] = decoded[stored]
        if len(found) < len(homes):  # another process may have erased one
            self._decoded = {}
        return found

    def put_households(
        self, homes: Iterable[Household], *, customers: Mapping[str, Customer] | None = None
    ) -> None:
        """Insert or replace homes, and their customers, in one transaction."""
        with self._database.writing() as connection:
            put_homes(connection, homes, customers or {})

    def customers(self, home: str | None = None) -> dict[str, Customer]:
        """Return the customers that were imported or edited, or that of one home; see `office.customers`."""
        rows = self._database.rows(select(customers) if home is None else _CUSTOMER, home=home)
        return {row.home: self._customer_of(row.customer) for row in rows}

    def _customer_of(self, stored: bytes) -> Customer:
        """Decode a customer, unless this process still uses the same one. Checking its IBAN is slow."""
        customer = self._customers_in_use.get(stored)
        if customer is None:
            customer = msgspec.json.decode(stored, type=Customer)
            self._customers_in_use[stored] = customer
        return customer

    def change_household(self, home: str, **fields: object) -> Household:
        """Change some fields of a home, without overwriting concurrent changes of other fields."""
        with self._database.writing() as connection:
            known = connection.execute(select(households.c.household).where(households.c.home == home))
            changed = replace(decode_household(known.scalar_one()), **fields)
            put_homes(connection, [changed], {})
        return changed

    def choose_orders(self, home: str, *, allowed: bool) -> Household:
        """Let a home's agent place orders or not. With this choice, the fixed price of release 0.4.0 ends."""
        return self.change_household(
            home, agent_orders=allowed, orders_follow_sharing=allowed or msgspec.UNSET
        )

    def erase(self, home: str) -> None:
        """Erase a home from every table; the log of changes keeps its entries, without their texts."""
        with self._database.erasing() as connection:
            erase_values(connection, home)
            ChangeLog(connection).erase_texts(home)
            for table in metadata.tables.values():
                if "home" in table.c and table.name != "change_log":
                    connection.execute(delete(table).where(table.c.home == home))
            note_changed_homes(connection)
        self._decoded = {}
