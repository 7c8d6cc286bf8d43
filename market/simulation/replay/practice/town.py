"""A practice town: a market whose clock stands still until the user advances it.

One process runs its `service`. Another asks that for a day by the file `run/advance.json`, and plays the
bank. No other service looks for that file, so no real market's clock can be moved.
"""

import shutil
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date, timedelta
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market.billing.invoicing.documents import read_issued
from market.local_time import day_start_s, time_zone
from market.office.current_day import market_today
from market.office.customers.lookup import CUSTOMERS
from market.simulation.replay.practice import bank, meter_files
from market.simulation.replay.practice.customers import FIRST_DAY, UTILITY, spreadsheet
from market.simulation.replay.town import whole_folder
from market.storage.agenda import moment_s
from market.storage.folder import PRACTICE, SIMULATED, Town
from market.storage.heartbeat import file_of, read_heartbeat, read_note
from market.storage.settings import TEMPLATE, SettingsError
from wattloom.rpc.server import ANY_PORT

DAY: Final = timedelta(days=1)
OPENS = FIRST_DAY - DAY
LAST_DAY = date(2026, 12, 31)
MORNING: Final = "09:00"
TIME_ZONE: Final = "Europe/Vienna"
LOOK_S: Final = 0.1


class _Size(msgspec.Struct, frozen=True):
    """The content of `practice.json`."""

    customers: int


class Wish(msgspec.Struct, frozen=True):
    """A request to advance the clock to a day: `run/advance.json`, which exists until that is reached."""

    day: date
    is_stopped: bool


@dataclass(frozen=True, slots=True)
class Practice:
    """A practice town, with the number of meters that its grid operator reads."""

    town: Town
    customers: int

    @classmethod
    def create(cls, path: Path, *, customers: int) -> "Practice":
        """Make a town without homes, and the clerk's desk beside it. May raise `SettingsError`."""
        if _desk_of(path).exists():  # its bank would answer another market's invoices
            raise SettingsError(f"{_desk_of(path)}: is there already; delete it, or name another folder")
        settings = TEMPLATE.substitute(
            organisation="smalltown",
            chain_id=SIMULATED,
            time_zone=TIME_ZONE,
            tariff="tariff.yaml",
            slot_minutes=60,
            address=ANY_PORT,
            coordination="none",
            invoices_on=20,  # late, so that the clerk can go first
        )
        with whole_folder(path) as folder:
            Town.create(folder, settings, now_s=day_start_s(OPENS, time_zone(TIME_ZONE)))
            shutil.copyfile(Path(__file__).with_name("tariff.yaml"), folder / "tariff.yaml")
            (folder / CUSTOMERS).write_text(UTILITY, encoding="utf-8")
            (folder / PRACTICE).write_bytes(msgspec.json.encode(_Size(customers)))
        return cls.open(path)

    @classmethod
    def open(cls, path: Path) -> "Practice":
        """Return the practice town in a folder; raise `SettingsError` for any other market."""
        town = Town(path)
        size = read_note(path / PRACTICE, _Size)
        if size is None or town.settings.ledger.gateways or town.ledger().genesis().chain_id != SIMULATED:
            raise SettingsError(
                f"{path}: is no practice market, so its clock cannot be moved; make one in a new folder "
                "with `wattloom market practice`"
            )
        found = cls(town, size.customers)
        found.counter.mkdir(parents=True, exist_ok=True)
        if not found.spreadsheet.exists():
            found.spreadsheet.write_text(spreadsheet(size.customers), encoding="utf-8")
        return found

    @property
    def desk(self) -> Path:
        """The folder of the files that the clerk gets."""
        return _desk_of(self.town.path)

    @property
    def spreadsheet(self) -> Path:
        """The file of the customers."""
        return self.desk / "customers.csv"

    @property
    def counter(self) -> Path:
        """The folder in which the clerk hands files to the bank."""
        return self.desk / "to-bank"

    @property
    def wish_file(self) -> Path:
        """The file by which the service is asked to go on."""
        return file_of(self.town, "advance")

    def today(self) -> date:
        """Return the day on which the clock stands."""
        with self.town.records() as records:
            return OPENS if records.last_entry() is None else market_today(self.town, records)

    def wish(self) -> Wish | None:
        """Return the pending request to the service; None once it is done."""
        return read_note(self.wish_file, Wish)

    def morning_s(self, day: date) -> int:
        """Return 09:00 local time of a day, after the morning's bills, in Unix seconds."""
        return moment_s(day, MORNING, self.town.settings)

    def advance(self, day: date, *, is_stopped: bool, show: Callable[[date], None]) -> Iterator[str]:
        """Advance the running service to a day's morning; yield messages from the bank and grid operator.

        Parameters
        ----------
        is_stopped : whether the service is away until then
        show : called with each day that is reached

        Raises
        ------
        SettingsError : the service does not run, or the day cannot be reached
        FileRefused : a file for the bank is none
        """
        self._await_service(show)  # of an earlier call that was interrupted
        if not (today := self.today()) <= day <= LAST_DAY:
            raise SettingsError(f"{day}: the clock only goes forward; name a day from {today} to {LAST_DAY}")
        yield from bank.take_files(self.counter, today)
        wish = msgspec.json.encode(Wish(day, is_stopped))
        files.replace(self.wish_file, wish, mode=files.PUBLIC)
        self._await_service(show)
        yield from self._post(day)

    def _await_service(self, show: Callable[[date], None]) -> None:
        """Wait until the service is idle, and has published its simulated time for other commands."""
        calendar = self.town.settings.calendar
        while self.town.is_served():
            wish = self.wish()
            beat = read_heartbeat(self.town, "service")
            if beat is not None and beat.simulated_s is not None and not beat.has_ended:
                show(calendar.day(beat.simulated_s))
                if wish is None and beat.simulated_s >= self.morning_s(self.today()):
                    return
            time.sleep(LOOK_S)
        path = self.town.path
        raise SettingsError(f"{path}: does not run; start it with `wattloom market practice {path}`")

    def _post(self, today: date) -> Iterator[str]:
        """Put the files that have arrived by a day into the clerk's folder."""
        late = self.desk / "late-readings.csv"
        if today >= meter_files.FOUND_ON and not late.exists():
            late.write_text(meter_files.late_file(self.town.settings.calendar), encoding="utf-8")
            yield f"the grid operator sends {late}"
        sent = (each.stem.removeprefix("statement-") for each in self.desk.glob("statement-????-??-??.xml"))
        first = max(map(date.fromisoformat, sent), default=FIRST_DAY)
        booked = bank.bookings(self.counter, read_issued(self.town.invoices))
        if any(first <= each.day < today for each in booked):
            file = self.desk / f"statement-{today}.xml"
            files.replace(file, bank.statement(booked, first, today - DAY), mode=files.PUBLIC)
            yield f"the bank sends {file}"


def _desk_of(town: Path) -> Path:
    named = town.resolve() if town.name in ("", "..") else town
    return named.with_name(f"{named.name}-desk")
