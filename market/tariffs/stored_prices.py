"""The stored spot prices of a market: one CSV file for each day, matching the ledger.

DAY.provisional.csv   the fallback price, with which the day was opened
DAY.pending.csv       prices on their way to the ledger; a stop in between loses nothing
DAY.csv               the final prices, and where they came from
DAY.late.csv          the exchange's prices, which came after a substitute was final; for invoices alone
"""

import csv
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta, tzinfo
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import Final

import numpy as np

from identity import files
from market import inventory
from market.local_time import Ints, local_time
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.errors import TariffError
from market.tariffs.spot import by_clock, quarters_of

LOOK_BACK_DAYS: Final = 7
"""Maximum age of the prices that may replace a day's missing ones, days."""


class Stage(StrEnum):
    """The status of a day's prices; the value is the suffix of the file name."""

    PROVISIONAL = ".provisional.csv"
    PENDING = ".pending.csv"
    FINAL = ".csv"
    LATE = ".late.csv"


class Origin(StrEnum):
    """The origin of a day's spot prices."""

    EXCHANGE = "exchange"
    PREVIOUS_DAY = "previous-day"
    FALLBACK = "fallback"


@dataclass(frozen=True, slots=True, eq=False)
class DayPrices:
    """One local day's quarter-hour spot prices, (Q,) nano per Wh; usable as `SpotPrices` for that day."""

    nano_per_wh: Ints
    origin: Origin

    def of_day(self, _day: date, /) -> Ints:
        """Return the prices."""
        return self.nano_per_wh

    expected = of_day


class StoredPrices:
    """A folder of daily spot prices, usable as `SpotPrices`; a damaged file raises `TariffError`."""

    def __init__(self, path: Path, zone: tzinfo) -> None:
        self.path = path
        self._zone = zone
        self._final: dict[date, DayPrices] = {}

    def of_day(self, day: date) -> Ints | None:
        """Return a day's final prices, or else its provisional ones."""
        found = (
            self.read(day) or self.read(day, Stage.PROVISIONAL) or self.read(day)
        )  # the final prices may have just replaced them
        return None if found is None else found.nano_per_wh

    def expected(self, day: date) -> Ints | None:
        """Return a day's final prices; until it has them, those of the previous day."""
        found = self.read(day) or self.previous(day)
        return self.of_day(day) if found is None else found.nano_per_wh

    def previous(self, day: date) -> DayPrices | None:
        """Return the latest exchange prices from the week before `day`, mapped to that day's clock times."""
        for earlier in (day - timedelta(days=back) for back in range(1, LOOK_BACK_DAYS + 1)):
            found = self.read(earlier)
            if found is not None and found.origin is Origin.EXCHANGE:
                return DayPrices(by_clock(found.nano_per_wh, earlier, day, self._zone), Origin.PREVIOUS_DAY)
        return None

    def waiting_days(self) -> list[date]:
        """Return the days whose prices are not final, in order."""
        return self.days(Stage.PROVISIONAL)

    def substituted_days(self, since: date) -> list[date]:
        """Return the days from `since` on that have substitute prices and still lack the real ones."""
        days = sorted({day for day in self.days(Stage.FINAL) if day >= since} - set(self.days(Stage.LATE)))
        return [day for day in days if (found := self.read(day)) and found.origin is not Origin.EXCHANGE]

    def days(self, stage: Stage) -> list[date]:
        """Return the days that have prices at a stage, in order; other files are left alone."""
        found, pattern = [], f"????-??-??{stage}"
        for file in {
            *self.path.glob(pattern),
            *inventory.entered(self.path, pattern),
        }:  # include lost files, so that `read` reports them
            with suppress(ValueError):
                found.append(date.fromisoformat(file.name[:10]))
        return sorted(found)

    def read(self, day: date, stage: Stage = Stage.FINAL) -> DayPrices | None:
        """Return a day's prices at a stage, if it has such."""
        if stage is Stage.FINAL and day in self._final:
            return self._final[day]
        file = self._file(day, stage)
        try:
            starts, cents, origins = zip(*csv.reader(file.read_text().splitlines()[1:]), strict=True)
            found = DayPrices(
                np.array([int(Decimal(each) * CENT_PER_KWH) for each in cents]), Origin(origins[0])
            )
        except FileNotFoundError:
            inventory.require(file, TariffError)
            return None
        except (OSError, ValueError, ArithmeticError) as error:
            raise TariffError("%(file)s: is damaged; restore it from a backup", file=file) from error
        if list(starts) != self._starts(day):
            raise TariffError("%(file)s: lacks quarter hours of its day; restore it from a backup", file=file)
        return self._final.setdefault(day, found) if stage is Stage.FINAL else found

    def write(self, day: date, stage: Stage, prices: DayPrices) -> None:
        """Write a day's prices atomically."""
        rows = (
            f"{start},{Decimal(price) / CENT_PER_KWH:.4f},{prices.origin}\n"
            for start, price in zip(self._starts(day), prices.nano_per_wh.tolist(), strict=True)
        )
        files.make_folder(self.path)
        text = "".join(["start,cents_per_kwh,origin\n", *rows])
        inventory.write(self._file(day, stage), text.encode(), mode=files.PUBLIC)

    def finish(self, day: date, prices: DayPrices) -> None:
        """Write a day's final prices, and delete its pending and provisional ones."""
        self.write(day, Stage.FINAL, prices)
        self.forget(day, Stage.PENDING)
        self.forget(day, Stage.PROVISIONAL)

    def forget(self, day: date, stage: Stage) -> None:
        """Remove a day's prices at a stage, if it has such."""
        inventory.remove(self._file(day, stage))

    def _starts(self, day: date) -> list[str]:
        quarters = quarters_of(day, self._zone)
        return [local_time(at_s, self._zone).isoformat(timespec="minutes") for at_s in quarters]

    def _file(self, day: date, stage: Stage) -> Path:
        return self.path / f"{day}{stage}"
