"""Write the monthly meter files of a generated town, fast enough for gigabytes."""

from datetime import date, datetime, timedelta
from itertools import groupby
from pathlib import Path
from zoneinfo import ZoneInfo

import numpy as np

from market.local_time import day_start_s

ZONE = ZoneInfo("Europe/Berlin")
FIRST = date(2025, 4, 23)
"""After eight days of history, the assessed days begin on 1 May."""
ROW = "M0000000,{:%Y-%m-%dT%H:%M%z},0.000,0.000\n"
NUMBERS = np.array([f"{wh / 1_000:.3f}" for wh in range(10_000)], dtype="S5").view(np.uint8).reshape(-1, 5)
"""The characters of each number of Wh, as kWh."""


def write_town(folder: Path, homes: int, days: int, *, slot_s: int = 900) -> None:
    """Write a file for each month, ordered by meter. Every third home has solar panels."""
    dates = (FIRST + timedelta(days=more) for more in range(days))
    for name, grouped in groupby(dates, key=lambda day: f"{day:%Y-%m}"):
        month = list(grouped)
        starts_s = range(
            day_start_s(month[0], ZONE), day_start_s(month[-1] + timedelta(days=1), ZONE), slot_s
        )
        _write_month(folder / f"{name}.csv", homes, starts_s)


def write_customers(file: Path, homes: int, areas: int) -> None:
    """Write a customer list that divides the town's homes among transformers at random."""
    numbers = np.random.default_rng(1).permutation(homes) % areas
    rows = (f"M{home:07d},T{number:03d}\n" for home, number in enumerate(numbers))
    file.write_text("meter,transformer\n" + "".join(rows))


def _write_month(file: Path, homes: int, starts_s: range) -> None:
    starts = [datetime.fromtimestamp(start_s, ZONE) for start_s in starts_s]
    text = "".join(map(ROW.format, starts))
    rows = np.frombuffer(text.encode(), np.uint8).reshape(len(starts), -1).copy()
    hours = np.array([start.hour + start.minute / 60 for start in starts])
    chance = np.random.default_rng(starts_s.start)
    season = 0.6 - 0.4 * np.cos(2 * np.pi * starts[0].month / 12)
    clouds = chance.uniform(0.3, 1, 32)[[start.day for start in starts]]
    sun = season * clouds * np.sin(np.pi * (hours - 6) / 14).clip(0)
    usual_w = 350 + 250 * np.cos(2 * np.pi * (hours - 19) / 24)
    with file.open("wb") as out:
        out.write(b"meter,start,import_kwh,export_kwh\n")
        for home in range(homes):
            net_w = usual_w * chance.uniform(0.2, 1.8, len(starts)) - sun * (home % 3 == 0) * (
                3_000 + home % 5_000
            )
            net_wh = (net_w * starts_s.step / 3_600).astype(np.int64)
            rows[:, 1:8] = np.frombuffer(f"{home:07d}".encode(), np.uint8)
            rows[:, -12:-7] = NUMBERS[net_wh.clip(0)]
            rows[:, -6:-1] = NUMBERS[(-net_wh).clip(0)]
            out.write(rows.tobytes())
