"""Generated homes as a file of measurements, for towns that replay days without any data."""

import csv
import math
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from pathlib import Path
from typing import Final

from market.agents.forecast.forecasts import LOAD_DAYS
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.home import Home
from market.simulation.replay.town import weather_beside
from market.simulation.sample_homes.synthetic import synthetic_community
from market.storage.settings import SettingsError

SLOT_S: Final = 1_800

LARGE_ROOF: Final = 3
"""Size of a large roof as a multiple of a usual one; it has a surplus even after the battery is full."""

FIRST: Final = date(2026, 5, 4)


def generated_homes(
    town: Path,
    *,
    homes: int,
    days: int,
    traded_from: date | None = None,
    slot_s: int = SLOT_S,
    is_lopsided: bool = False,
    sunshine: Callable[[date], float] = lambda _: 1,
    warming_k: Callable[[date], float] = lambda _: 0,
) -> Path:
    """Return a file of generated homes beside a town's folder, long enough to trade for `days` days.

    `traded_from` is the first of those days, if it matters. `warming_k` returns how much warmer than in
    spring a day is. See `write_generated` for the other options.
    Raises `SettingsError` if the file exists already, with fewer homes or with other days.
    """
    first = FIRST if traded_from is None else traded_from - timedelta(days=LOAD_DAYS + 1)
    file = town.with_name(f"{town.name}-homes.csv")
    if file.exists():
        with file.open("rb") as lines:
            starts = [line.partition(b"T")[0] for line in lines][1:]
        if traded_from is not None and starts[:1] != [str(first).encode()]:
            raise SettingsError(
                f"{file}: has another market's days; delete it, or name a new folder with --to"
            )
        if len(starts) < homes * (LOAD_DAYS + 1 + days) * 86_400 // slot_s:
            raise SettingsError(f"{file}: has fewer homes or days; name a new folder with --to")
    else:
        file.parent.mkdir(parents=True, exist_ok=True)
        days += LOAD_DAYS + 1
        _write_weather(weather_beside(file), first=first, days=days, warming_k=warming_k)
        write_generated(
            file,
            homes=homes,
            first=first,
            days=days,
            slot_s=slot_s,
            is_lopsided=is_lopsided,
            sunshine=sunshine,
        )
    return file


def write_generated(
    file: Path,
    *,
    homes: int,
    first: date,
    days: int,
    slot_s: int = SLOT_S,
    is_lopsided: bool = False,
    sunshine: Callable[[date], float] = lambda _: 1,
) -> None:
    """Write a CSV file of synthetic homes' load and PV from the day `first` on, at a fixed UTC+2.

    Use and sun are those of `sample_homes.synthetic`: late spring, a home uses about 18 kWh a day.
    If `is_lopsided`, the first half of the homes have larger roofs, and the others have no panels. Nor has
    the second home, so that somebody in the first half owes money. `sunshine` returns the factor by which a
    day's solar power is multiplied.
    """
    community = synthetic_community(homes=homes, slots=days * 86_400 // slot_s, slot_s=slot_s)
    midnight = datetime.combine(first, time())
    with file.open("w", encoding="utf-8", newline="") as out:
        rows = csv.writer(out, lineterminator="\n")
        rows.writerow(("slot_start", "home_id", "load_kwh", "pv_kwh"))
        for number, home in enumerate(community.homes):
            has_panels = number < homes // 2 and number != 1
            roof = LARGE_ROOF * has_panels if is_lopsided else 1
            for slot, (load, sun) in enumerate(_energy(home)):
                start = midnight + timedelta(seconds=slot * slot_s)
                pv = roof * sun * sunshine(start.date())
                rows.writerow((f"{start:%Y-%m-%dT%H:%M}+02:00", home.home_id, f"{load:.4f}", f"{pv:.4f}"))


def _write_weather(file: Path, *, first: date, days: int, warming_k: Callable[[date], float]) -> None:
    """Write cool days of spring: about 7 °C at three in the night, and 17 °C in the afternoon."""
    rows = ["slot_start,temp_c"]
    for hour in range(24 * days):
        start = datetime.combine(first, time()) + timedelta(hours=hour)
        temp_c = 12 - 5 * math.cos(math.tau * (hour - 3) / 24) + 1.5 * math.sin(hour / 20)
        temp_c += warming_k(start.date())
        rows.append(f"{start:%Y-%m-%dT%H:%M}+02:00,{temp_c:.1f}")
    file.write_text("\n".join(rows) + "\n", encoding="utf-8")


def _energy(home: Home) -> list[tuple[float, float]]:
    load = next(each.load_kwh for each in home.devices if isinstance(each, MustRun))
    sun = next(
        (each.available_kwh for each in home.devices if isinstance(each, Renewable) and each.name == "pv"),
        0 * load,
    )
    return list(zip(load.tolist(), sun.tolist(), strict=True))
