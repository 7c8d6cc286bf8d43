"""What the market has been told about its flats, homes, meters and readings. A restore takes it back."""

import random
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from functools import cache
from typing import NamedTuple
from zoneinfo import ZoneInfo

from tests.lives.model.prices import FIRST_MAIN_TARIFF, Choice, History, narrowest

ZONE = ZoneInfo("Europe/Vienna")
DAY = timedelta(days=1)

SUN_WH = {"roof": 12_000, "barn": 1_500}
"""The flats with panels, and their generation in an hour of full sun."""

IMPOSSIBLE = "impossible"
"""Stands in place of a file's number while a day's readings are held."""


def time_s(day, hour=0):
    return int(datetime(day.year, day.month, day.day, hour, tzinfo=ZONE).timestamp())


def hours_of(day):
    """Return the start of each hour of a day, which has 23 of them when summer time begins."""
    return range(time_s(day), time_s(day + DAY), 3_600)


def days_from(first, last):
    return [first + number * DAY for number in range((last - first).days + 1)]


@cache
def counted_wh(flat, day, file_number):
    """Return the import and export of each hour, as one meter file states them. Each file has its own."""
    chance = random.Random(f"{flat} {day} {file_number}")
    counted = []
    for hour in range(len(hours_of(day))):
        drawn = chance.randrange(50, 400) if flat == "roof" else chance.randrange(600, 2_000)
        if flat in SUN_WH and 9 <= hour < 17:
            counted.append((drawn // 10, chance.randrange(SUN_WH[flat] // 10, SUN_WH[flat])))
        else:
            counted.append((drawn, 0))
    return counted


@dataclass
class Home:
    """One tenant of a flat. `cells` has the histories of the fields of a `Choice`."""

    name: str
    flat: str
    first: date
    iban: str
    has_mandate: bool
    last: date = date.max
    cells: dict = field(default_factory=lambda: {name: History() for name in Choice._fields})

    def choice(self, day):
        return Choice(**{name: history.on(day) for name, history in self.cells.items()})


class MeterFile(NamedTuple):
    """A file of the grid operator. `meters` has the meter ID that it names for each flat and day."""

    number: int
    meters: dict


class Trade(NamedTuple):
    buyer: str
    seller: str
    energy_wh: int
    price: float
    is_private: bool = False


@dataclass
class Street:
    kind: str
    homes: dict = field(default_factory=dict)
    meters: dict = field(default_factory=dict)  # the history of each flat's meter ID
    main_tariff: History = field(default_factory=lambda: History(FIRST_MAIN_TARIFF))
    opened: dict = field(default_factory=dict)  # the ledger's prices by day
    readings: dict = field(default_factory=dict)  # by flat and day, the number of the file that counts
    imported: set = field(default_factory=set)
    inbox: list = field(default_factory=list)
    orders: dict = field(default_factory=dict)  # by the start of an hour, the trade that two orders will make
    trades: dict = field(default_factory=dict)  # by the start of an hour
    residents: dict = field(default_factory=dict)  # the home of each account in the portal

    def homes_on(self, day):
        return [home for home in self.homes.values() if home.first <= day <= home.last]

    def tenants_of(self, flat):
        tenants = [home for home in self.homes.values() if home.flat == flat and home.first <= home.last]
        return sorted(tenants, key=lambda home: home.first)

    def prices_of(self, home, day):
        return home.choice(day).prices(self.main_tariff.on(day))

    def is_inside(self, home, day):
        return home.choice(day).is_inside(self.main_tariff.on(day), self.kind)

    def prices_to_open(self, day):
        inside = [self.prices_of(home, day) for home in self.homes_on(day) if self.is_inside(home, day)]
        return narrowest([self.main_tariff.on(day), *inside])

    def change_main_tariff(self, prices, valid_from, today):
        """Enter a new price sheet. It replaces a pending one, and leaves the opened days alone."""
        last_opened = max(self.opened)
        self.main_tariff.cancel_after(max(last_opened, today))
        self.main_tariff.change(max(valid_from, last_opened + DAY), prices)

    def has_overdue_tariff(self, today):
        """Tell whether a price sheet has begun on a day that a stopped service has not opened."""
        return any(max(self.opened) < day <= today for day in self.main_tariff.changes)

    def change_meter(self, flat, day, meter):
        self.meters[flat].change(day, meter)
        self.readings = {key: file for key, file in self.readings.items() if key[0] != flat or key[1] < day}

    def import_file(self, file):
        """Let a new file replace readings. One that was imported before only fills the gaps."""
        is_new = file.number not in self.imported
        self.imported.add(file.number)
        for (flat, day), meter in file.meters.items():
            if meter == self.meters[flat].on(day) and (is_new or (flat, day) not in self.readings):
                self.readings[flat, day] = file.number

    def import_inbox(self):
        while self.inbox:
            self.import_file(self.inbox.pop(0))

    def is_measured(self, flat, day):
        return self.readings.get((flat, day), IMPOSSIBLE) != IMPOSSIBLE
