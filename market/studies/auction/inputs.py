"""A simulation's inputs: the users' load and solar profiles, and the grid's prices."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path

import numpy as np
import numpy.typing as npt

from market.local_time import day_start_s
from market.meter_files.tables.table import DataError, NotMeasured
from market.simulation.sample_homes import equipment
from market.simulation.sample_homes.folder import SUFFIXES, in_longer_slots
from market.simulation.sample_homes.measurements import MeasuredDays, read_homes
from market.simulation.sample_homes.synthetic import LOAD_KWH, SUN_KWH
from market.tariffs.files import read_tariff
from market.tariffs.times import Calendar

Ints = npt.NDArray[np.int64]
Floats = npt.NDArray[np.float64]

LOAD_TYPES, PV_TYPES = 15, 3
PV_KW = 5.0
HOURS = 24
HOUR_S = 3600
LOCAL_S = 11 * HOUR_S
"""The study's UTC offset, s: daylight saving time in New South Wales, which lasts all November."""

NOVEMBER = date(2012, 11, 1)
DAYS = 30
FILES = ("homes", "ausgrid_8homes_fy2012_13_hourly", "sgsc_nov2012_load_halfhour")
"""Names, without suffix, of the meter files that are searched for homes with data for November 2012."""


@dataclass(frozen=True, slots=True, eq=False)
class Profiles:
    """Typical daily load and solar profiles, from which users are drawn.

    Attributes
    ----------
    load_wh : (15, 24), what a home uses in each hour, Wh
    pv_wh : (3, 24), what a roof of 5 kW yields in each hour, Wh
    source : where they are from, in words
    """

    load_wh: Ints
    pv_wh: Ints
    source: str


def load_profiles(folder: Path | None, *, seed: int) -> Profiles:
    """Return load and solar profiles, drawn by `seed` from a folder's homes, or synthetic for None.

    Raises
    ------
    NotMeasured : no file holds November 2012, or too few homes or roofs
    DataError : a file is faulty
    """
    return _generated_profiles(seed) if folder is None else _measured_profiles(folder, seed)


def _generated_profiles(seed: int) -> Profiles:
    """Return synthetic profiles: `synthetic_community`'s daily shapes, scaled and shifted, without noise."""
    loads = [
        np.roll(LOAD_KWH, round(equipment.seeded_uniform(-2.5, 2.5, seed, "load", number, "shift")))
        * equipment.seeded_uniform(0.6, 1.4, seed, "load", number, "size")
        for number in range(LOAD_TYPES)
    ]
    roofs = [
        PV_KW * SUN_KWH * equipment.seeded_uniform(0.9, 1.1, seed, "roof", number, "yield")
        for number in range(PV_TYPES)
    ]
    source = f"SYNTHETIC, seed {seed}: variations of the mean November day of one Ausgrid customer"
    return Profiles(_whole_wh(loads), _whole_wh(roofs), source)


def _measured_profiles(folder: Path, seed: int) -> Profiles:
    months = list(_months(folder))
    loads = dict[str, Floats]()
    roofs = dict[str, Floats]()
    for month in months:
        for home in month.homes:
            loads[home.home_id] = _mean_day(home.load_kwh, month)
            if home.pv_kw and home.pv_kwh.any():
                roofs[home.home_id] = PV_KW / home.pv_kw * _mean_day(home.pv_kwh, month)
    names = ", ".join(month.file.name for month in months)
    return Profiles(
        _whole_wh(_drawn(loads, LOAD_TYPES, folder, "homes", seed)),
        _whole_wh(_drawn(roofs, PV_TYPES, folder, "roofs of known rating", seed)),
        f"measured in November 2012 ({names}): {len(loads)} homes and {len(roofs)} roofs to draw from",
    )


def _months(folder: Path) -> Iterator[MeasuredDays]:
    """Yield November 2012 of every file that holds it, in hours."""
    if not folder.is_dir():
        remedy = "name the folder that holds the CSV files"
        raise DataError(file=folder, problem="is not a folder", remedy=remedy)
    found = [
        folder / (name + suffix)
        for name in FILES
        for suffix in SUFFIXES
        if (folder / (name + suffix)).is_file()
    ]
    reasons = []
    for file in found:
        try:
            yield in_longer_slots(
                read_homes(file, day=NOVEMBER, days=DAYS, leave_out_gaps=True), slot_s=HOUR_S
            )
        except NotMeasured as reason:
            reasons.append(reason)
    if len(reasons) == len(found):
        problem = "; ".join(f"{each.file.name} {each.problem}" for each in reasons)
        problem = problem or f"holds none of {', '.join(FILES)}"
        remedy = "give homes of the whole of November 2012, see docs/reference/files/meter-files.md"
        raise NotMeasured(file=folder, problem=problem, remedy=remedy)


def _mean_day(energy_kwh: Floats, month: MeasuredDays) -> Floats:
    """Return the mean energy of each local hour of the day, (24,), kWh."""
    first = (month.slot_start_s + LOCAL_S) // HOUR_S % HOURS
    return np.asarray(np.roll(energy_kwh.reshape(-1, HOURS).mean(axis=0), first))


def _drawn(known: dict[str, Floats], count: int, folder: Path, what: str, seed: int) -> Sequence[Floats]:
    if len(known) < count:
        problem = f"holds {len(known)} {what} in November 2012"
        raise NotMeasured(file=folder, problem=problem, remedy=f"give at least {count}")
    ranked = sorted(known, key=lambda home_id: equipment.seeded_uniform(0.0, 1.0, seed, what, home_id))
    return [known[home_id] for home_id in sorted(ranked[:count])]


def _whole_wh(days_kwh: Sequence[Floats]) -> Ints:
    return np.rint(1000 * np.array(days_kwh)).astype(np.int64)


TARIFF = "au-energyaustralia-2017"
"""The tariff of the study's homes, with VAT. The tariff that the paper used is no longer available."""

CENT_PER_KWH = 10_000
"""One cent per kWh in nano per Wh."""

FEED_IN = 10 * CENT_PER_KWH
"""The paper's price for feeding in."""

SUNDAY = date(2012, 11, 4)
MONDAY = date(2012, 11, 5)


@dataclass(frozen=True, slots=True, eq=False)
class GridPrices:
    """Grid prices, nano per Wh: (2, 24), of weekdays and weekends by local hour; one for feeding in."""

    grid: Ints
    feed_in: int
    source: str

    def at(self, start_s: int) -> int:
        """Return the grid's price in the hour of a time, Unix seconds."""
        local = datetime.fromtimestamp(start_s + LOCAL_S, tz=UTC)
        return int(self.grid[int(local.weekday() >= 5), local.hour])


def load_prices() -> GridPrices:
    """Return the prices of the study's tariff."""
    tariff = read_tariff(TARIFF)
    midnights_s = [day_start_s(day, tariff.zone) for day in (MONDAY, SUNDAY)]
    starts_s = np.add.outer(midnights_s, HOUR_S * np.arange(HOURS)).ravel()
    prices = tariff.prices_at(tariff.assumed_on(Calendar.of(starts_s, tariff.zone)))
    with_vat = np.rint(prices.utility * (1 + float(tariff.vat_percent) / 100)).astype(np.int64)
    return GridPrices(with_vat.reshape(2, HOURS), FEED_IN, tariff.name)
