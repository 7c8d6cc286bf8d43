"""The utility's own records: households, customers, readings, plans, and the journal of what was done.

They exist nowhere else: back them up.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import islice
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace
from sqlalchemy import Column, ColumnElement, Executable, Table, bindparam, delete, insert, select

from chaincode.api.records import decode, encode
from market.agents.balance import Report, Signal
from market.agents.household import Household
from market.agents.store import Plan, Reading, Source
from market.billing.archive import Leaf, PeriodCopy
from market.billing.customers import Customer
from market.billing.statement import Statement
from market.grid.baselines import Baseline
from market.service.agenda import Duty, Event
from market.service.record_changes import (
    FEW_HOMES,
    DayRows,
    Owner,
    Transaction,
    count_change,
    put_homes,
    read_households,
)
from market.service.record_tables import (
    archived_leaves,
    archives,
    baselines,
    customers,
    day_plans,
    due_days,
    households,
    journal,
    live_reports,
    live_signal,
    metadata,
    plans,
    put_rows,
    readings,
    session_memory,
    set_aside,
    statements,
)
from network.chain.encoding import HASH_BYTES
from wattloom import databases

__all__ = [
    "DAY_PLANS_KEPT_S",
    "FEW_HOMES",
    "MIGRATIONS",
    "DayRows",
    "Entry",
    "Owner",
    "Records",
    "Transaction",
    "metadata",
]

MIGRATIONS: Final = Path(__file__).parent / "migrations"

DAY_PLANS_KEPT_S: Final = 4 * 86_400
"""Slots are made up for within a day, so nothing asks for an older plan."""

NAMES_AT_ONCE: Final = 500
"""Homes that one statement names; databases limit the number of parameters."""


class _DayPlan(msgspec.Struct, frozen=True):
    """A row of `day_plans` whose session has added up the home's flow; else the row is the plan alone."""

    plan_wh: list[int]
    flow_wh: list[int]


class Entry(NamedTuple):
    """What became of an event."""

    at_s: int
    duty: Duty
    subject_s: int
    outcome: str
    note: str


_encode = msgspec.json.encode
_READING: Final = msgspec.json.Decoder(Reading)
_DAY_PLAN: Final = msgspec.json.Decoder(list[int] | _DayPlan)


def _within(start: Column[int]) -> ColumnElement[bool]:
    return (start >= bindparam("first_s")) & (start < bindparam("end_s"))


_HOUSEHOLD: Final = select(households.c.household).where(households.c.home == bindparam("home"))
_CUSTOMER: Final = select(customers).where(customers.c.home == bindparam("home"))
_HOUSEHOLDS: Final = select(households).where(households.c.home.in_(bindparam("homes", expanding=True)))
_READINGS: Final = select(readings.c.day_start_s, readings.c.home, readings.c.reading).where(
    _within(readings.c.day_start_s), readings.c.source == bindparam("source")
)
_HOME_READINGS: Final = _READINGS.where(readings.c.home == bindparam("home"))
_SOME_READINGS: Final = _READINGS.where(readings.c.home.in_(bindparam("homes", expanding=True)))
_LAST_READ: Final = select(  # one look into the index for each home; `max` by group would read all of it
    households.c.home,
    select(readings.c.day_start_s)
    .where(readings.c.home == households.c.home, readings.c.source == Source.METER.value)
    .order_by(readings.c.day_start_s.desc())
    .limit(1)
    .scalar_subquery()
    .label("day_start_s"),
)
_STATEMENTS: Final = (
    select(statements).where(_within(statements.c.slot_start_s)).order_by(*statements.primary_key)
)
_HOME_STATEMENTS: Final = _STATEMENTS.where(statements.c.home == bindparam("home"))
_HOME_PLAN: Final = select(plans).where(plans.c.home == bindparam("home"))
_DAY_PLANS: Final = select(day_plans).where(day_plans.c.day_start_s == bindparam("day_start_s"))
_LAST_ENTRY: Final = select(journal).order_by(journal.c.at_s.desc(), journal.c.duty.desc()).limit(1)


class Records:
    """The database; `url` is as in `wattloom.databases`.

    Attributes
    ----------
    sessions_kept : how often this object has kept day plans; only the service does, so it may remember them
    """

    def __init__(self, url: str) -> None:
        self._database = databases.Database(url, migrations=MIGRATIONS)
        self._database.migrate()
        self.sessions_kept = 0

    def close(self) -> None:
        """Let the database go."""
        self._database.close()

    def households(self) -> list[Household]:
        """Return all homes, by name."""
        with self._database.reading() as connection:
            return read_households(connection)

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """Change homes and readings together; an exception undoes all of it."""
        with self._database.writing() as connection:
            yield Transaction(connection)

    def household(self, home: str) -> Household | None:
        """Return a home; None if there is none of this name."""
        rows = self._database.rows(_HOUSEHOLD, home=home)
        return msgspec.json.decode(rows[0].household, type=Household) if rows else None

    def households_of(self, homes: Collection[str]) -> dict[str, Household]:
        """Return the homes that have some names."""
        rows = self._rows_of(homes, _HOUSEHOLDS, {})
        return {home: msgspec.json.decode(household, type=Household) for home, household in rows}

    def put_households(
        self, homes: Iterable[Household], *, customers: Mapping[str, Customer] | None = None
    ) -> None:
        """Add homes, or change them; and customers in the same transaction."""
        with self._database.writing() as connection:
            put_homes(connection, homes, customers or {})

    def customers(self, home: str | None = None) -> dict[str, Customer]:
        """Return the customers that were imported or edited, or that of one home; see `office.customers`."""
        rows = self._database.rows(select(customers) if home is None else _CUSTOMER, home=home)
        return {row.home: msgspec.json.decode(row.customer, type=Customer) for row in rows}

    def change_household(self, home: str, **fields: object) -> Household:
        """Change some fields of a home, and none that somebody else changes at the same time."""
        with self._database.writing() as connection:
            known = connection.execute(select(households.c.household).where(households.c.home == home))
            changed = replace(msgspec.json.decode(known.scalar_one(), type=Household), **fields)
            put_rows(connection, households, [{"home": home, "household": _encode(changed)}])
        return changed

    def erase(self, home: str) -> None:
        """Erase a home from every table."""
        with self._database.erasing() as connection:
            for table in metadata.tables.values():
                if "home" in table.c:
                    connection.execute(delete(table).where(table.c.home == home))

    def readings(
        self,
        first_s: int,
        end_s: int,
        *,
        source: Source,
        home: str | None = None,
        homes: Collection[str] | None = None,
    ) -> dict[int, dict[str, Reading]]:
        """Return the days that begin within a time, of all homes, one or some; by day and home."""
        found: dict[int, dict[str, Reading]] = {}
        span = {"first_s": first_s, "end_s": end_s, "source": source.value}
        if home is None and homes is not None:
            rows = self._rows_of(homes, _SOME_READINGS, span)
        else:
            rows = self._database.rows(_READINGS if home is None else _HOME_READINGS, home=home, **span)
        for day_start_s, name, reading in rows:
            found.setdefault(day_start_s, {})[name] = _READING.decode(reading)
        return found

    def last_read_days(self) -> dict[str, int]:
        """Return, by home, when the last day begins of which its meter's files have told."""
        rows = self._database.rows(_LAST_READ)
        return {row.home: row.day_start_s for row in rows if row.day_start_s is not None}

    def put_readings(self, day_start_s: int, found: Mapping[str, Reading], *, source: Source) -> None:
        """Keep what homes have used on a day, in the place of what was known before."""
        day = {"day_start_s": day_start_s, "source": source.value}
        self._put(readings, [{"home": home, "reading": _encode(each), **day} for home, each in found.items()])

    def forget_set_aside(self, *, before_s: int) -> None:
        """Delete the readings that count for no home, of days that begin before a time."""
        with self._database.writing() as connection:
            connection.execute(delete(set_aside).where(set_aside.c.day_start_s < before_s))

    def due_days(self) -> dict[int, int]:
        """Return when days begin that are to be billed anew, and how often their readings have changed."""
        with self._database.reading() as connection:
            return {row.day_start_s: row.changes for row in connection.execute(select(due_days))}

    def make_due(self, day_start_s: int) -> None:
        """Let a day be billed again."""
        with self._database.writing() as connection:
            count_change(connection, day_start_s)

    def settle_day(self, day_start_s: int, changes: int) -> None:
        """Strike a day off those that are due, unless its readings have changed since."""
        same = due_days.c.day_start_s == day_start_s, due_days.c.changes == changes
        with self._database.writing() as connection:
            connection.execute(delete(due_days).where(*same))

    def statements(self, first_s: int, end_s: int, *, home: str | None = None) -> list[Statement]:
        """Return the statements behind the latest bills of periods that begin within a time."""
        asked = _STATEMENTS if home is None else _HOME_STATEMENTS
        rows = self._database.rows(asked, first_s=first_s, end_s=end_s, home=home)
        return [decode(row.statement, Statement) for row in rows]

    def billed_homes(self, day_start_s: int) -> set[str]:
        """Return the homes that have a statement of a day."""
        asked = select(statements.c.home).where(statements.c.slot_start_s == day_start_s)
        return {row.home for row in self._database.rows(asked)}

    def put_statements(self, told: Iterable[Statement]) -> None:
        """Keep what homes are billed by; before the ledger hears of it."""
        rows: list[dict[str, object]] = [
            {"home": each.home, "slot_start_s": each.slot_start_s, "statement": encode(each)} for each in told
        ]
        self._put(statements, rows)

    def plans(self, home: str | None = None) -> dict[str, Plan]:
        """Return the last plan of each home, or of one."""
        rows = self._database.rows(select(plans) if home is None else _HOME_PLAN, home=home)
        return {row.home: msgspec.json.decode(row.plan, type=Plan) for row in rows}

    def put_plans(self, made: Mapping[str, Plan]) -> None:
        """Keep homes' new plans."""
        self._put(plans, [{"home": home, "plan": _encode(plan)} for home, plan in made.items()])

    def forget_plan(self, home: str) -> None:
        """Erase the plan of a home whose agent has moved away."""
        with self._database.erasing() as connection:
            connection.execute(delete(plans).where(plans.c.home == home))

    def day_plans(self, day_start_s: int) -> dict[str, list[int]]:
        """Return what hosted homes plan to get from neighbours in the slots of a day, Wh."""
        kept = self._day_plans(day_start_s).items()
        return {home: each if isinstance(each, list) else each.plan_wh for home, each in kept}

    def day_flows(self, day_start_s: int) -> dict[str, list[int]]:
        """Return the import less export that hosted homes plan in the slots of a day, Wh."""
        kept = self._day_plans(day_start_s).items()
        return {home: each.flow_wh for home, each in kept if not isinstance(each, list)}

    def _day_plans(self, day_start_s: int) -> dict[str, list[int] | _DayPlan]:
        rows = self._database.rows(_DAY_PLANS, day_start_s=day_start_s)
        return {row.home: _DAY_PLAN.decode(row.plan) for row in rows}

    def put_day_plans(
        self,
        day_start_s: int,
        made: Mapping[str, Sequence[int]],
        flows: Mapping[str, list[int]] | None = None,
    ) -> None:
        """Keep the plans and flows of a day's session, and forget that session's memory and old plans."""
        kept = {**made, **{home: _DayPlan(list(made[home]), each) for home, each in (flows or {}).items()}}
        rows: list[dict[str, object]] = [
            {"home": home, "day_start_s": day_start_s, "plan": _encode(plan)} for home, plan in kept.items()
        ]
        with self._database.writing() as connection:
            put_rows(connection, day_plans, rows)
            connection.execute(
                delete(day_plans).where(day_plans.c.day_start_s < day_start_s - DAY_PLANS_KEPT_S)
            )
            connection.execute(delete(session_memory))
        self.sessions_kept += 1

    def session_memory(self) -> bytes | None:
        """Return the key, decisions and anchors of the hosted homes in the running session."""
        return next((row.state for row in self._database.rows(select(session_memory))), None)

    def put_session_memory(self, state: bytes) -> None:
        """Keep them, before the ledger hears of them."""
        self._put(session_memory, [{"number": 1, "state": state}])

    def put_reports(self, told: Mapping[str, tuple[int, Report]]) -> None:
        """Keep the reports of some homes with their times, in one transaction."""
        rows = [{"home": home, "at_s": at_s, "report": _encode(each)} for home, (at_s, each) in told.items()]
        self._put(live_reports, rows)

    def fresh_reports(self, from_s: int) -> dict[str, tuple[int, Report]]:
        """Delete reports from before a time, and return the others with their times, by home."""
        with self._database.writing() as connection:
            connection.execute(delete(live_reports).where(live_reports.c.at_s < from_s))
            rows = connection.execute(select(live_reports))
            return {row.home: (row.at_s, msgspec.json.decode(row.report, type=Report)) for row in rows}

    def signal(self) -> Signal | None:
        """Return the community's newest signal."""
        rows = self._database.rows(select(live_signal))
        return msgspec.json.decode(rows[0].signal, type=Signal) if rows else None

    def put_signal(self, signal: Signal | None) -> None:
        """Keep the community's signal in the place of the last; None: there is none."""
        with self._database.writing() as connection:
            connection.execute(delete(live_signal))
            if signal is not None:
                connection.execute(insert(live_signal), {"number": 0, "signal": _encode(signal)})

    def baselines(self, digest: str, *, home: str | None = None) -> dict[str, Baseline]:
        """Return the baselines that have a hash together, or that of one home among them."""
        asked = select(baselines).where(baselines.c.digest == digest)
        rows = self._database.rows(asked if home is None else asked.where(baselines.c.home == home))
        return {row.home: decode(row.baseline, Baseline) for row in rows}

    def baselines_of_home(self, home: str) -> dict[str, Baseline]:
        """Return all baselines that are kept of a home, by the hash that the ledger has."""
        rows = self._database.rows(select(baselines).where(baselines.c.home == home))
        return {row.digest: decode(row.baseline, Baseline) for row in rows}

    def put_baselines(self, digest: str, made: Mapping[str, Baseline], *, made_s: int) -> None:
        """Keep homes' baselines; before the ledger hears of their hash."""
        rows: list[dict[str, object]] = [
            {"digest": digest, "home": home, "made_s": made_s, "baseline": encode(each)}
            for home, each in made.items()
        ]
        self._put(baselines, rows)

    def forget_baselines(self, *, before_s: int, but: Iterable[str]) -> None:
        """Delete baselines that were made before a time, unless they have one of some hashes."""
        with self._database.writing() as connection:
            old = baselines.c.made_s < before_s, baselines.c.digest.not_in(sorted(but))
            connection.execute(delete(baselines).where(*old))

    def archived(self, slot_start_s: int, homes: Sequence[str] | None = None) -> PeriodCopy | None:
        """Return a closed period's copy with the leaves of a few homes, or of all; None if there is none."""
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
        """Return the root of each period's copy, by the period's start."""
        rows = self._database.rows(select(archives.c.slot_start_s, archives.c.root))
        return {row.slot_start_s: row.root for row in rows}

    def archived_of_home(self, home: str) -> list[Leaf]:
        """Return a home's leaves in all copies, the oldest first."""
        asked = (
            select(archived_leaves)
            .where(archived_leaves.c.home == home)
            .order_by(*archived_leaves.primary_key)
        )
        return [each for row in self._database.rows(asked) for each in decode(row.leaves, list[Leaf])]

    def put_archived(self, slot_start_s: int, copy: PeriodCopy) -> None:
        """Keep a period's copy in the place of an earlier one; before the ledger hears of its root."""
        whole = {"slot_start_s": slot_start_s, "root": copy.root, "hashes": b"".join(copy.hashes)}
        rows = [
            {"home": home, "slot_start_s": slot_start_s, "leaves": encode(own)}
            for home, own in copy.leaves.items()
        ]
        with self._database.writing() as connection:
            connection.execute(delete(archived_leaves).where(archived_leaves.c.slot_start_s == slot_start_s))
            put_rows(connection, archived_leaves, rows)
            put_rows(connection, archives, [whole])

    def last_entry(self) -> Entry | None:
        """Return the newest entry of the journal."""
        row = next(iter(self._database.rows(_LAST_ENTRY)), None)
        return None if row is None else Entry(row.at_s, Duty(row.duty), row.subject_s, row.outcome, row.note)

    def journal(self, most: int, *, without: Duty) -> list[Entry]:
        """Return the newest entries but for those of one duty, the last first."""
        newest = select(journal).where(journal.c.duty != int(without))
        newest = newest.order_by(journal.c.at_s.desc(), journal.c.duty.desc()).limit(most)
        with self._database.reading() as connection:
            return [Entry(row.at_s, Duty(row.duty), *row[2:]) for row in connection.execute(newest)]

    def last_of(self, duty: Duty) -> Entry | None:
        """Return the newest entry of one duty."""
        row = next(iter(self._database.rows(_LAST_ENTRY.where(journal.c.duty == int(duty)))), None)
        return None if row is None else Entry(row.at_s, duty, row.subject_s, row.outcome, row.note)

    def entries(self, outcome: str, *, from_s: int = 0) -> list[Entry]:
        """Return the journal's entries of one outcome, the oldest first."""
        found = select(journal).where(journal.c.outcome == outcome, journal.c.at_s >= from_s)
        found = found.order_by(*journal.primary_key)
        with self._database.reading() as connection:
            return [Entry(row.at_s, Duty(row.duty), *row[2:]) for row in connection.execute(found)]

    def note(self, event: Event, outcome: str, note: str = "") -> None:
        """Write down what became of an event."""
        row = {
            "at_s": event.at_s,
            "duty": int(event.duty),
            "subject_s": event.subject_s,
            "outcome": outcome,
            "note": note[:1000],
        }
        self._put(journal, [row])

    def _rows_of(
        self, homes: Collection[str], asked: Executable, values: Mapping[str, object]
    ) -> Iterable[Sequence[Any]]:
        """Yield the rows of a statement that names homes."""
        names = iter(homes)
        while some := list(islice(names, NAMES_AT_ONCE)):
            yield from self._database.rows(asked, homes=some, **values)

    def _put(self, table: Table, rows: Sequence[Mapping[str, object]]) -> None:
        """Write rows in the place of those with the same key, in one transaction."""
        if rows:
            with self._database.writing() as connection:
                put_rows(connection, table, rows)
