"""`home.db`: the agent's store at home, in one small SQLite file that any thread may use."""

import sqlite3
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from datetime import date
from pathlib import Path
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from market.agents.pairing import BILLED_DAYS, SettledDay
from market.agents.store import Plan
from market.home_app.converted_readings import in_calendar
from market.households.appliances import Appliance, ApplianceRun, swapped
from market.households.devices import CarWish
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone
from wattloom import DAY_S
from wattloom.errors import MachineFault
from wattloom.formats import SqliteFormat
from wattloom.messages import Message

T = TypeVar("T")

HOME_STORE: Final = SqliteFormat(
    "CREATE TABLE readings (source TEXT, day_start_s INTEGER, reading BLOB NOT NULL,"
    " PRIMARY KEY (source, day_start_s));"
    "CREATE TABLE bills (day TEXT PRIMARY KEY, bill BLOB NOT NULL);"
    "CREATE TABLE notes (name TEXT PRIMARY KEY, note BLOB NOT NULL)"
)

HANDED_OVER, HAS_LEFT = "handed_over_s", "has_left"
"""Keys of notes: the start of the last day with readings from the utility, and whether the home has left."""

FAST_CLOCK, CALENDAR = "fast_clock", "calendar"
"""Keys of notes: the clock of a test ledger, and the time zone and slot length of the stored readings."""

OVERRIDE, LEARNS_HOUSE = "override", "learns_house"
"""Keys of notes: the family's last button, and whether it lets its agent learn the house."""

APPLIANCES, APPLIANCE_RUNS = "appliances", "appliance_runs"
"""Keys of notes: the appliances that the family has entered on its page, and the last run of each."""

KEPT_S: Final = 400 * DAY_S
"""Retention period of readings and bills, s. A year of readings takes 2 MB."""


class StoreFault(MachineFault):
    """The store cannot be read or written, as on a full disk."""

    exit_code = 1


class HomeStore:
    """The SQLite store of one home's readings, plan, charging request and bills; see `agents.store.Store`.

    Attributes
    ----------
    known : the household by its settings and its utility; only what its page changes is stored here
    """

    def __init__(self, path: Path, known: Household) -> None:
        self._path = path
        self.known = known
        is_restored = _is_restored(path)
        path.touch(mode=0o600)  # it holds a session's private key
        HOME_STORE.open(path).close()
        if is_restored:
            for run in self.appliance_runs([known.home]).get(known.home, ()):
                self.swap_appliance_run(known.home, run, run.after_restore())

    def household(self, home: str) -> Household | None:
        """Return the household with what the family has set on its page; None for another home's name."""
        if home != self.known.home:
            return None
        return replace(
            self.known,
            car_wish=self.note("wish", CarWish),
            appliances=self.note(APPLIANCES, tuple[Appliance, ...]) or msgspec.UNSET,
            learns_house=self.note(LEARNS_HOUSE, bool) or msgspec.UNSET,
        )

    def households_of(self, homes: Collection[str]) -> dict[str, Household]:
        """Return the household by its name, with its car charging request, if `homes` includes it."""
        return {name: found for name in homes if (found := self.household(name))}

    def change_household(self, home: str, *, car_wish: CarWish | None) -> Household:  # noqa: ARG002 - as `Records`
        """Store a charging request for the car, or cancel it with None; return the updated household."""
        self.put_note("wish", car_wish)
        return replace(self.known, car_wish=car_wish)

    def readings(
        self,
        first_s: int,
        end_s: int,
        *,
        source: Source,
        home: str | None = None,
        homes: Collection[str] | None = None,
    ) -> dict[int, dict[str, Reading]]:
        """Return the readings of the days that begin from `first_s` until before `end_s`."""
        if home not in {None, self.known.home} or (homes is not None and self.known.home not in homes):
            return {}
        if source is Source.BILLED:
            return {
                bill.start_s: {self.known.home: Reading(net_wh=bill.peak_wh or bill.metered_wh)}
                for bill in self.bills()
                if first_s <= bill.start_s < end_s
            }
        asked = "SELECT day_start_s, reading FROM readings WHERE source = ? AND day_start_s BETWEEN ? AND ?"
        with self._open() as db:
            rows = sorted(db.execute(asked, (source.value, first_s, end_s - 1)))
        return {start_s: {self.known.home: msgspec.json.decode(row, type=Reading)} for start_s, row in rows}

    def put_readings(self, day_start_s: int, found: Mapping[str, Reading], *, source: Source) -> None:
        """Store a day's reading, replacing any earlier one from this source."""
        if (reading := found.get(self.known.home)) is not None:
            row = source.value, day_start_s, msgspec.json.encode(reading)
            with self._open() as db:
                db.execute("REPLACE INTO readings VALUES (?, ?, ?)", row)

    def calendar(self) -> SlotCalendar | None:
        """Return the days and slots of the stored readings; None until `use_calendar` has been called."""
        found = self.note(CALENDAR, tuple[str, int])
        return None if found is None else SlotCalendar(time_zone(found[0]), found[1])

    def use_calendar(self, zone_name: str, slot_s: int, *, before: SlotCalendar | None) -> None:
        """Record the calendar of all further readings, and convert those that were stored under `before`.

        The conversion is one transaction. It drops the plan and the simulated days, which are made again.
        """
        calendar = SlotCalendar(time_zone(zone_name), slot_s)
        if calendar == self.calendar():
            return
        with self._open() as db:
            if before is not None and before != calendar:
                asked = "SELECT day_start_s, reading FROM readings WHERE source = ?"
                rows = db.execute(asked, (Source.LIVE.value,)).fetchall()
                days = {start_s: msgspec.json.decode(row, type=Reading) for start_s, row in rows}
                db.execute("DELETE FROM readings")
                db.execute("DELETE FROM notes WHERE name = 'plan'")
                for start_s, each in in_calendar(days, before, calendar).items():
                    row = Source.LIVE.value, start_s, msgspec.json.encode(each)
                    db.execute("INSERT INTO readings VALUES (?, ?, ?)", row)
            db.execute(
                "REPLACE INTO notes VALUES (?, ?)", (CALENDAR, msgspec.json.encode((zone_name, slot_s)))
            )

    def plans(self, home: str | None = None) -> dict[str, Plan]:
        """Return the last plan, by the home's name."""
        plan = self.note("plan", Plan) if home in {None, self.known.home} else None
        return {} if plan is None else {self.known.home: plan}

    def put_plans(self, made: Mapping[str, Plan]) -> None:
        """Store a new plan."""
        if self.known.home in made:
            self.put_note("plan", made[self.known.home])

    def appliance_runs(self, homes: Collection[str]) -> dict[str, tuple[ApplianceRun, ...]]:
        """Return the last run of each appliance, by the home's name."""
        runs = self.note(APPLIANCE_RUNS, tuple[ApplianceRun, ...]) if self.known.home in homes else None
        return {self.known.home: runs} if runs else {}

    def swap_appliance_run(self, home: str, old: ApplianceRun | None, new: ApplianceRun | None) -> bool:  # noqa: ARG002 - as `Records`
        """Replace, add or delete a run, unless another has taken the place of `old`."""
        with self._open() as db:
            db.execute("BEGIN IMMEDIATE")  # so that the page cannot write between reading and writing
            row = db.execute("SELECT note FROM notes WHERE name = ?", (APPLIANCE_RUNS,)).fetchone()
            stored = msgspec.json.decode(row[0], type=tuple[ApplianceRun, ...]) if row else ()
            if (runs := swapped(stored, old, new)) is not None:
                db.execute("REPLACE INTO notes VALUES (?, ?)", (APPLIANCE_RUNS, msgspec.json.encode(runs)))
        return runs is not None

    def bills(self) -> list[SettledDay]:
        """Return the most recent bills in chronological order."""
        with self._open() as db:
            rows = db.execute(
                "SELECT bill FROM bills ORDER BY day DESC LIMIT ?", (BILLED_DAYS + 1,)
            ).fetchall()
        return [msgspec.json.decode(row, type=SettledDay) for (row,) in reversed(rows)]

    def put_bills(self, days: Iterable[SettledDay]) -> None:
        """Store bills, replacing earlier ones of the same days."""
        rows = [(each.day.isoformat(), msgspec.json.encode(each)) for each in days]
        with self._open() as db:
            db.executemany("REPLACE INTO bills VALUES (?, ?)", rows)

    def delete_bills(self, days: Iterable[date]) -> None:
        """Delete the bills of some days."""
        with self._open() as db:
            db.executemany("DELETE FROM bills WHERE day = ?", [(day.isoformat(),) for day in days])

    def forget_old(self, now_s: int, today: date) -> None:
        """Delete readings and bills that are older than `KEPT_S`."""
        with self._open() as db:
            db.execute("DELETE FROM readings WHERE day_start_s < ?", (now_s - KEPT_S,))
            db.execute("DELETE FROM bills WHERE day < date(?, ?)", (str(today), f"-{KEPT_S} seconds"))

    def note(self, name: str, kind: type[T]) -> T | None:
        """Return the value stored under `name`, decoded as `kind`; None if there is none."""
        with self._open() as db:
            row = db.execute("SELECT note FROM notes WHERE name = ?", (name,)).fetchone()
        return None if row is None or row[0] == b"null" else msgspec.json.decode(row[0], type=kind)

    def put_note(self, name: str, value: Any) -> None:  # noqa: ANN401 - whatever msgspec encodes
        """Store a value as JSON under `name`, durably."""
        with self._open() as db:
            db.execute("REPLACE INTO notes VALUES (?, ?)", (name, msgspec.json.encode(value)))

    @contextmanager
    def _open(self) -> Iterator[sqlite3.Connection]:
        """Open a connection for this thread, and yield it inside one transaction."""
        try:
            with closing(sqlite3.connect(self._path, timeout=30)) as db, db:
                yield db
        except sqlite3.Error as error:
            code = getattr(error, "sqlite_errorname", type(error).__name__)
            raise StoreFault(
                Message("%(file)s: cannot be used (%(code)s); is the disk full?", file=self._path, code=code)
            ) from error


def _is_restored(path: Path) -> bool:
    """Tell whether a file was put in place after its last write, with its old date, as by a restore."""
    return path.exists() and path.stat().st_ctime > path.stat().st_mtime + 2
