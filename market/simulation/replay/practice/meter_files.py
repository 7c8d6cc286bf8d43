"""The made-up grid operator of a practice market: it sends a file of hourly readings for each day."""

import math
import random
from collections.abc import Iterable, Iterator
from datetime import date, datetime
from typing import Final

from market.local_time import SlotCalendar, local_time
from market.simulation.replay.practice.customers import SUNNY_EVERY, meter_of

CHANGED, NEW_METER = 4, "AT0020004"
CHANGED_AT: Final = datetime.fromisoformat("2026-04-09T11:00+02:00")
"""The time at which customer number `CHANGED` gets the meter `NEW_METER`."""

SILENT: Final = 6
SILENT_DAYS: Final = tuple(date(2026, 4, day) for day in range(27, 31))
SILENT_FACTOR: Final = 2.0
"""Factor on a customer's use while their meter is silent, so that the estimate is clearly wrong."""

FOUND_ON: Final = date(2026, 5, 7)
"""The day on which the grid operator sends the silent meter's missing readings."""

USE_BY_HOUR: Final = (3, 2, 2, 2, 2, 3, 5, 7, 5, 4, 4, 5, 6, 5, 4, 4, 5, 7, 9, 9, 8, 7, 5, 4)
"""A household's relative use in each hour of the day."""

SUNRISE_H, SUNSET_H = 7, 19


def daily_file(calendar: SlotCalendar, day: date, customers: int) -> str:
    """Return the readings of a day as they come the next morning."""
    heard = (each for each in range(1, customers + 1) if each != SILENT or day not in SILENT_DAYS)
    return _csv(row for number in heard for row in _rows(calendar, day, number))


def late_file(calendar: SlotCalendar) -> str:
    """Return the CSV file of the silent meter's readings, which the daily files lack."""
    return _csv(row for day in SILENT_DAYS for row in _rows(calendar, day, SILENT, factor=SILENT_FACTOR))


def _csv(rows: Iterable[str]) -> str:
    return "\n".join(["meter_id,interval_start,import_kwh,export_kwh", *rows, ""])


def _rows(calendar: SlotCalendar, day: date, number: int, *, factor: float = 1.0) -> Iterator[str]:
    """Yield a customer's hourly CSV rows for a day; they are random, but seeded by customer and day."""
    size, weather, chance = (random.Random(seed) for seed in (number, str(day), f"{number}/{day}"))  # noqa: S311
    daily_kwh = factor * size.uniform(5, 14)
    peak_kw = size.uniform(3, 6) * weather.uniform(0.2, 1) if number % SUNNY_EVERY == 0 else 0
    for start_s in calendar.slots_of(day):
        start = local_time(start_s, calendar.zone)
        use_kwh = daily_kwh * USE_BY_HOUR[start.hour] / sum(USE_BY_HOUR) * chance.uniform(0.6, 1.4)
        sun_kwh = peak_kw * max(
            math.sin(math.pi * (start.hour + 0.5 - SUNRISE_H) / (SUNSET_H - SUNRISE_H)), 0
        )
        meter = NEW_METER if number == CHANGED and start >= CHANGED_AT else meter_of(number)
        drawn_kwh = max(use_kwh - sun_kwh, 0)
        fed_in_kwh = max(sun_kwh - use_kwh, 0)
        yield f"{meter},{start.isoformat(timespec='minutes')},{drawn_kwh:.3f},{fed_in_kwh:.3f}"
