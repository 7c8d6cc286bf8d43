"""Database records for billing: readings, days marked for billing, statements, baselines and archives."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec
from sqlalchemy import Column, ColumnElement, Select, bindparam, delete, func, select

from chaincode.api.records import decode, encode
from market.billing.bills.archive import Leaf, PeriodCopy
from market.billing.bills.statement import Statement
from market.grid.baselines import OLDEST_DAYS, Baseline
from market.households.readings import Reading, Source
from market.storage.records.part import RecordsPart
from market.storage.records.tables import (
    archived_leaves,
    archives,
    baselines,
    delivered_days,
    due_days,
    households,
    note_new_readings,
    put_rows,
    reading_changes,
    readings,
    set_aside,
    statements,
)
from market.storage.records.transaction import count_change
from network.chain.encoding import HASH_BYTES
from wattloom import DAY_S

_encode = msgspec.json.encode
_READING: Final = msgspec.json.Decoder(Reading)


def _within(start: Column[int]) -> ColumnElement[bool]:
    return (start >= bindparam("first_s")) & (start < bindparam("end_s"))


_READINGS: Final = select(readings.c.day_start_s, readings.c.home, readings.c.reading).where(
    _within(readings.c.day_start_s), readings.c.source == bindparam("source")
)
_HOME_READINGS: Final = _READINGS.where(readings.c.home == bindparam("home"))
_SOME_READINGS: Final = _READINGS.where(readings.c.home.in_(bindparam("homes", expanding=True)))
_UNASSIGNED: Final = select(set_aside.c.day_start_s, set_aside.c.meter, set_aside.c.reading).where(
    _within(set_aside.c.day_start_s),
    set_aside.c.source == Source.METER.value,
    set_aside.c.home == "",
    set_aside.c.meter.in_(bindparam("homes", expanding=True)),
)
_READING_CHANGES: Final = select(func.sum(reading_changes.c.changes).label("changes")).where(
    reading_changes.c.day_start_s < bindparam("before_s")
)
_IS_NAMED: Final = households.c.home.in_(bindparam("homes", expanding=True))
_LAST_READ: Final = select(  # one look into the index for each home; `max` by group would read all of it
    households.c.home,
    select(readings.c.day_start_s)
    .where(readings.c.home == households.c.home, readings.c.source == Source.METER.value)
    .where(readings.c.day_start_s < bindparam("before_s"))
    .order_by(readings.c.day_start_s.desc())
    .limit(1)
    .scalar_subquery()
    .label("day_start_s"),
)
_FIRST_BILLED: Final = select(
    households.c.home,
    select(func.min(statements.c.slot_start_s))
    .where(statements.c.home == households.c.home)
    .scalar_subquery()
    .label("day_start_s"),
)
_STATEMENTS: Final = (
    select(statements).where(_within(statements.c.slot_start_s)).order_by(*statements.primary_key)
)
_HOME_STATEMENTS: Final = _STATEMENTS.where(statements.c.home == bindparam("home"))


class BillRecords(RecordsPart):
    """The part of `Records` from which bills are made and proven."""

    def readings(
        self,
        first_s: int,
        end_s: int,
        *,
        source: Source,
        home: str | None = None,
        homes: Collection[str] | None = None,
    ) -> dict[int, dict[str, Reading]]:
        """Return the readings of days that begin in a time span, by day and home; of all homes or some."""
        found: dict[int, dict[str, Reading]] = {}
        span = {"first_s": first_s, "end_s": end_s, "source": source.value}
        if home is None and homes is not None:
            rows = self._rows_of(homes, _SOME_READINGS, span)
        else:
            rows = self._database.rows(_READINGS if home is None else _HOME_READINGS, home=home, **span)
        for day_start_s, name, reading in rows:
            found.setdefault(day_start_s, {})[name] = _READING.decode(reading)
        return found

    def unassigned_readings(
        self, first_s: int, end_s: int, meters: Collection[str]
    ) -> dict[int, dict[str, Reading]]:
        """Return what meters have counted while they belonged to no home, by day and meter ID."""
        found: dict[int, dict[str, Reading]] = {}
        span = {"first_s": first_s, "end_s": end_s}
        for day_start_s, meter, reading in self._rows_of(meters, _UNASSIGNED, span):
            found.setdefault(day_start_s, {})[meter] = _READING.decode(reading)
        return found

    def last_read_days(
        self, homes: Collection[str] | None = None, *, before_s: int = 2**62
    ) -> dict[str, int]:
        """Return, for some or all homes, the start of the last day with a meter reading before a time."""
        return self._days_by_home(_LAST_READ, homes, before_s=before_s)

    def _days_by_home(
        self, asked: Select[Any], homes: Collection[str] | None, **values: object
    ) -> dict[str, int]:
        rows: Iterable[Sequence[Any]]
        if homes is None:
            rows = self._database.rows(asked, **values)
        else:
            rows = self._rows_of(homes, asked.where(_IS_NAMED), values)
        return {home: start_s for home, start_s in rows if start_s is not None}

    def put_readings(self, day_start_s: int, found: Mapping[str, Reading], *, source: Source) -> None:
        """Store homes' readings of a day, replacing earlier ones from the same source."""
        day = {"day_start_s": day_start_s, "source": source.value}
        rows = [{"home": home, "reading": _encode(each), **day} for home, each in found.items()]
        if rows:
            with self._database.writing() as connection:
                put_rows(connection, readings, rows)
                note_new_readings(connection, day_start_s)

    def reading_changes(self, *, before_s: int) -> int:
        """Return a number that grows whenever any process changes readings of a day before a time."""
        return int(self._database.rows(_READING_CHANGES, before_s=before_s)[0].changes or 0)

    def forget_set_aside(self, *, before_s: int, but_s: Collection[int] = ()) -> None:
        """Delete the readings of no home, for days that begin before `before_s` and not at one of `but_s`."""
        with self._database.writing() as connection:
            start_s = set_aside.c.day_start_s
            waiting = Source.HELD.value, Source.SPREAD.value
            is_unneeded = start_s.not_in(sorted(but_s)) & set_aside.c.source.not_in(waiting)
            connection.execute(delete(set_aside).where(start_s < before_s, is_unneeded))
            old = delivered_days.c.day_start_s < before_s
            connection.execute(delete(delivered_days).where(old, delivered_days.c.home == ""))

    def due_days(self) -> dict[int, int]:
        """Return the start of each day that is marked for billing, with the number of its latest change."""
        with self._database.reading() as connection:
            return {row.day_start_s: row.changes for row in connection.execute(select(due_days))}

    def make_due(self, day_start_s: int) -> None:
        """Mark a day for billing."""
        with self._database.writing() as connection:
            count_change(connection, day_start_s)

    def settle_day(self, day_start_s: int, changes: int) -> None:
        """Clear a day's mark for billing, unless it has changed again since `due_days` returned `changes`."""
        same = due_days.c.day_start_s == day_start_s, due_days.c.changes == changes
        with self._database.writing() as connection:
            connection.execute(delete(due_days).where(*same))

    def statements(self, first_s: int, end_s: int, *, home: str | None = None) -> list[Statement]:
        """Return the latest billed statements of the periods that begin from `first_s` to before `end_s`."""
        asked = _STATEMENTS if home is None else _HOME_STATEMENTS
        rows = self._database.rows(asked, first_s=first_s, end_s=end_s, home=home)
        return [decode(row.statement, Statement) for row in rows]

    def has_readings(self, day_start_s: int) -> bool:
        """Tell whether any home has a reading of a day, from any source."""
        asked = select(readings.c.home).where(readings.c.day_start_s == day_start_s)
        return bool(self._database.rows(asked.limit(1)))

    def is_billed(self, day_start_s: int) -> bool:
        """Tell whether any home has a statement of a day."""
        asked = select(statements.c.home).where(statements.c.slot_start_s == day_start_s)
        return bool(self._database.rows(asked.limit(1)))

    def billed_homes(self, day_start_s: int) -> set[str]:
        """Return the homes that have a statement of a day."""
        asked = select(statements.c.home).where(statements.c.slot_start_s == day_start_s)
        return {row.home for row in self._database.rows(asked)}

    def last_billed_day(self, *, before_s: int) -> int | None:
        """Return the start of the last billed day before `before_s` that is not marked for billing again."""
        start = statements.c.slot_start_s
        asked = select(start).where(start < before_s, start.not_in(select(due_days.c.day_start_s)))
        return next((row[0] for row in self._database.rows(asked.order_by(start.desc()).limit(1))), None)

    def first_billed_days(self, homes: Collection[str] | None = None) -> dict[str, int]:
        """Return, for some or all homes, the start of the first day with a statement."""
        return self._days_by_home(_FIRST_BILLED, homes)

    def put_statements(self, told: Iterable[Statement]) -> None:
        """Store the statements that homes are billed by; call this before they go to the ledger."""
        rows: list[dict[str, object]] = [
            {"home": each.home, "slot_start_s": each.slot_start_s, "statement": encode(each)} for each in told
        ]
        self._put(statements, rows)

    def baselines(self, digest: str, *, home: str | None = None) -> dict[str, Baseline]:
        """Return the set of baselines with a given hash, or one home's baseline from that set."""
        asked = select(baselines).where(baselines.c.digest == digest)
        rows = self._database.rows(asked if home is None else asked.where(baselines.c.home == home))
        return {row.home: decode(row.baseline, Baseline) for row in rows}

    def last_baselines(self, from_s: int, until_s: int) -> dict[str, Baseline]:
        """Return the last set of baselines that was made between two times; empty if there is none."""
        asked = select(baselines.c.digest).where(baselines.c.made_s.between(from_s, until_s))
        rows = self._database.rows(asked.order_by(baselines.c.made_s.desc()).limit(1))
        return self.baselines(rows[0].digest) if rows else {}

    def baselines_of_home(self, home: str, *, lost_days_s: Collection[int] = ()) -> dict[str, Baseline]:
        """Return a home's stored baselines, keyed by their hash on the ledger.

        `lost_days_s` holds the start times of days that no longer belong to the home. Baselines that may have
        been computed from one of those days are left out.
        """
        rows = self._database.rows(select(baselines).where(baselines.c.home == home))
        return {
            row.digest: decode(row.baseline, Baseline)
            for row in rows
            if not any(1 <= (row.made_s - start_s) // DAY_S <= OLDEST_DAYS for start_s in lost_days_s)
        }

    def put_baselines(self, digest: str, made: Mapping[str, Baseline], *, made_s: int) -> None:
        """Store homes' baselines; call this before their hash goes to the ledger."""
        rows: list[dict[str, object]] = [
            {"digest": digest, "home": home, "made_s": made_s, "baseline": encode(each)}
            for home, each in made.items()
        ]
        self._put(baselines, rows)

    def forget_baselines(self, *, before_s: int, but: Iterable[str]) -> None:
        """Delete baselines that were made before a time, except the sets whose hashes are in `but`."""
        with self._database.writing() as connection:
            old = baselines.c.made_s < before_s, baselines.c.digest.not_in(sorted(but))
            connection.execute(delete(baselines).where(*old))

    def archived(self, slot_start_s: int, homes: Sequence[str] | None = None) -> PeriodCopy | None:
        """Return the stored copy of an archived period, with the Merkle leaves of `homes` or of all homes.

        Returns None if there is no copy.
        """
        asked = select(archived_leaves).where(archived_leaves.c.slot_start_s == slot_start_s)
        with self._database.reading() as connection:
            hashes = connection.scalar(
                select(archives.c.hashes).where(archives.c.slot_start_s == slot_start_s)
            )
            rows = connection.execute(
                asked if homes is None else asked.where(archived_leaves.c.home.in_(homes))
            )
            leaves = {row.home: decode(row.leaves, list[Leaf]) for row in rows}
        if hashes is None:
            return None
        return PeriodCopy([hashes[at : at + HASH_BYTES] for at in range(0, len(hashes), HASH_BYTES)], leaves)

    def archived_roots(self) -> dict[int, str]:
        """Return the Merkle root of each archived period, by the period's start."""
        rows = self._database.rows(select(archives.c.slot_start_s, archives.c.root))
        return {row.slot_start_s: row.root for row in rows}

    def archived_of_home(self, home: str) -> list[Leaf]:
        """Return a home's Merkle leaves in all archived periods, the oldest first."""
        asked = (
            select(archived_leaves)
            .where(archived_leaves.c.home == home)
            .order_by(*archived_leaves.primary_key)
        )
        return [each for row in self._database.rows(asked) for each in decode(row.leaves, list[Leaf])]

    def put_archived(self, slot_start_s: int, copy: PeriodCopy) -> None:
        """Store or replace the copy of an archived period; call this before its root goes to the ledger."""
        whole = {"slot_start_s": slot_start_s, "root": copy.root, "hashes": b"".join(copy.hashes)}
        rows = [
            {"home": home, "slot_start_s": slot_start_s, "leaves": encode(own)}
            for home, own in copy.leaves.items()
        ]
        with self._database.writing() as connection:
            connection.execute(delete(archived_leaves).where(archived_leaves.c.slot_start_s == slot_start_s))
            put_rows(connection, archived_leaves, rows)
            put_rows(connection, archives, [whole])
