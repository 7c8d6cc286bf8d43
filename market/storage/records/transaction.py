"""Transactions on the records: homes, their readings and the days marked for billing change together."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import date
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import Connection, Table, bindparam, delete, func, select, union

from market.agents.bounds import decode_household
from market.billing.customers import Customer
from market.corrections.amounts.late_amounts import LateCorrection
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.storage.records.change_log import ChangeLog
from market.storage.records.late_correction_table import put_corrections, read_month
from market.storage.records.points import MeteringPoint, put_points
from market.storage.records.tables import (
    customers,
    delivered_days,
    due_days,
    households,
    late_corrections,
    note_new_readings,
    put_rows,
    readings,
    seen_in_files,
    set_aside,
    statements,
)

_encode = msgspec.json.encode


class Owner(NamedTuple):
    """The owner of a stored reading.

    This is normally a home. A reading that is set aside belongs to a meter, to a home's devices, or to a
    home's own files.
    """

    source: Source
    home: str = ""
    meter: str = ""
    is_aside: bool = False


class Difference(NamedTuple):
    """A home's reading of one day and meter, before and after a change."""

    home: str
    day_start_s: int
    before: Reading | None
    after: Reading | None


DayRows = dict[Owner, Reading]

_HOMES_VERSION: Final = {"subject": "homes-version", "home": ""}
"""The key of the row that counts changes of homes. Earlier releases ignore it."""

FEW_HOMES: Final = 100
"""Largest number of homes whose rows are selected by name; for more, reading the whole day is as fast."""


class Transaction:
    """A write transaction on homes and their readings; no other process writes meanwhile.

    Attributes
    ----------
    closed_s : the times of the days that the ledger has closed; a caller sets it to get `late_days`
    late_days : by home, the starts of the closed days whose earlier values the transaction has changed
    differences : if a caller sets it to a list, it gets each home's day whose values have changed
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.changed_days: set[int] = set()
        self.differences: list[Difference] | None = None
        self.closed_s = range(0)
        self.late_days = defaultdict[str, set[int]](set)
        self.log: Final = ChangeLog(connection)

    def households(self) -> dict[str, Household]:
        """Return all homes, by name."""
        return {each.home: each for each in read_households(self._connection)}

    def household(self, home: str) -> Household:
        """Return a home that is known to exist."""
        asked = select(households.c.household).where(households.c.home == home)
        return decode_household(self._connection.execute(asked).scalar_one())

    def put_households(
        self, homes: Iterable[Household], people: Mapping[str, Customer] | None = None
    ) -> None:
        """Add homes and customers, or change them."""
        put_homes(self._connection, homes, people or {})

    def put_points(self, points: Mapping[str, Sequence[MeteringPoint]]) -> None:
        """Replace all metering points of some members."""
        put_points(self._connection, points)

    def is_billed(self, day_start_s: int) -> bool:
        """Tell whether a day has any statement."""
        asked = select(statements.c.home).where(statements.c.slot_start_s == day_start_s).limit(1)
        return self._connection.execute(asked).first() is not None

    def days_in_use(self, from_s: int) -> set[int]:
        """Return the start times of the days from `from_s` on that have any reading or statement."""
        columns = readings.c.day_start_s, set_aside.c.day_start_s, statements.c.slot_start_s
        asked = union(*(select(column).where(column >= from_s) for column in columns))
        return set(self._connection.scalars(asked))

    def make_due(self, day_start_s: int) -> None:
        """Mark a day for billing."""
        count_change(self._connection, day_start_s)

    def late_corrections(self, month: date) -> dict[str, LateCorrection]:
        """Return a month's late corrections, by home."""
        return read_month(self._connection, month)

    def put_late_corrections(self, corrections: Iterable[LateCorrection]) -> None:
        """Add late corrections, or replace them."""
        put_corrections(self._connection, corrections)

    def delete_unassigned(self, before_s: Mapping[str, int]) -> None:
        """Delete the readings that belong to no home, up to a time for each meter ID."""
        for table in (set_aside, delivered_days):
            unassigned = table.c.home == ""
            stored = self._connection.execute(select(*table.primary_key).where(unassigned))
            rows = [row._asdict() for row in stored if row.day_start_s < before_s.get(row.meter, 0)]
            if rows:
                same = [column == bindparam(column.name) for column in table.primary_key]
                self._connection.execute(delete(table).where(*same), rows)
                note_new_readings(self._connection, min(row["day_start_s"] for row in rows))

    def delivered(self, meter: str, day_start_s: int) -> dict[str, bytes]:
        """Return a meter's packed curves of one day from grid operators' dated messages, by direction."""
        asked = select(delivered_days).filter_by(meter=meter, day_start_s=day_start_s)
        return {row.direction: row.curve for row in self._connection.execute(asked)}

    def put_delivered(self, meter: str, day_start_s: int, curves: Mapping[str, bytes], *, home: str) -> None:
        """Store a meter's packed curves of one day, by direction, for `delivered` to return."""
        day = {"meter": meter, "day_start_s": day_start_s, "home": home}
        rows = [day | {"direction": direction, "curve": curve} for direction, curve in curves.items()]
        put_rows(self._connection, delivered_days, rows)

    @contextmanager
    def day(self, day_start_s: int, homes: Sequence[str], sources: Sequence[Source]) -> Iterator[DayRows]:
        """Yield a day's readings of some homes and its unassigned readings, and store changes on exit.

        If a home's readings change, the day is marked for billing and added to `changed_days`.
        """
        own = readings.c.day_start_s == day_start_s, readings.c.source.in_([each.value for each in sources])
        named = (readings.c.home.in_(homes),) if len(homes) <= FEW_HOMES else ()
        kept = self._connection.execute(select(readings).where(*own, *named)).all()
        theirs = (set_aside.c.home.in_(["", *homes]),) if named else ()
        of_day = set_aside.c.day_start_s == day_start_s
        aside = self._connection.execute(select(set_aside).where(of_day, *theirs))
        stored = {Owner(Source(row.source), row.home): row.reading for row in kept}
        stored |= {Owner(Source(row.source), row.home, row.meter, True): row.reading for row in aside}
        before = {owner: msgspec.json.decode(row, type=Reading) for owner, row in stored.items()}
        after = dict(before)
        yield after
        changed = [owner for owner in before | after if before.get(owner) != after.get(owner)]
        if changed:
            note_new_readings(self._connection, day_start_s)
        self._write(set_aside, day_start_s, [each for each in changed if each.is_aside], after)
        if owners := [each for each in changed if not each.is_aside]:
            if self.differences is not None:
                pairs = (Difference(it.home, day_start_s, before.get(it), after.get(it)) for it in owners)
                self.differences += [it for it in pairs if _values(it.before) != _values(it.after)]
            if day_start_s in self.closed_s:
                changed_values = (
                    each for each in owners if _values(before.get(each)) != _values(after.get(each))
                )
                self._note_late(day_start_s, {each.home for each in changed_values})
            self._write(readings, day_start_s, owners, after)
            self.make_due(day_start_s)
            self.changed_days.add(day_start_s)

    def _note_late(self, day_start_s: int, homes: set[str]) -> None:
        """Note a closed day of some homes. First readings correct nothing: the invoice awaits them."""
        known = union(
            select(readings.c.home).where(readings.c.day_start_s == day_start_s),
            select(statements.c.home).where(statements.c.slot_start_s == day_start_s),
            select(late_corrections.c.home),
        )
        for home in homes.intersection(self._connection.scalars(known)):
            self.late_days[home].add(day_start_s)

    def _write(self, table: Table, day_start_s: int, owners: Sequence[Owner], after: DayRows) -> None:
        key = [column.name for column in table.primary_key]
        values = {
            each: each._asdict() | {"day_start_s": day_start_s, "source": each.source.value}
            for each in owners
        }
        rows = {each: {name: row[name] for name in key} for each, row in values.items()}
        if gone := [row for each, row in rows.items() if each not in after]:
            same = [table.c[name] == bindparam(name) for name in key]
            self._connection.execute(delete(table).where(*same), gone)
        new = [row | {"reading": _encode(after[each])} for each, row in rows.items() if each in after]
        put_rows(self._connection, table, new)


def _values(reading: Reading | None) -> tuple[object, ...]:
    if reading is None:
        return ()
    return reading.net_wh, reading.two_way_or_zero_wh, [mark == Quality.MISSING for mark in reading.quality]


def read_households(connection: Connection) -> list[Household]:
    """Return all homes, by name."""
    rows = connection.execute(select(households.c.household).order_by(households.c.home)).scalars().all()
    return list(map(decode_household, rows))


def put_homes(connection: Connection, homes: Iterable[Household], people: Mapping[str, Customer]) -> None:
    """Add homes and customers, or change them."""
    put_rows(connection, households, [{"home": each.home, "household": _encode(each)} for each in homes])
    put_rows(
        connection, customers, [{"home": home, "customer": _encode(each)} for home, each in people.items()]
    )
    note_changed_homes(connection)


def read_homes_version(connection: Connection) -> int:
    """Return a number that grows with each change of a home or a customer."""
    return int(connection.scalar(select(seen_in_files.c.cells).filter_by(**_HOMES_VERSION)) or 0)


def note_changed_homes(connection: Connection) -> None:
    """Count a change of homes or customers, so that other processes renew what they have cached."""
    version = read_homes_version(connection) + 1
    put_rows(connection, seen_in_files, [{**_HOMES_VERSION, "cells": _encode(version)}])


def count_change(connection: Connection, day_start_s: int) -> None:
    """Mark a day for billing under a new change number, which reveals a change made during billing."""
    newest = connection.execute(select(func.max(due_days.c.changes))).scalar() or 0
    put_rows(connection, due_days, [{"day_start_s": day_start_s, "changes": newest + 1}])
