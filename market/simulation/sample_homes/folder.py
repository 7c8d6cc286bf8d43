"""Build a community from a data folder: choose its files, homes, days and slot length."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from itertools import chain, zip_longest
from pathlib import Path

import numpy as np
from msgspec import structs

from market.homes.checks import FloatArray
from market.homes.home import Community
from market.meter_files.tables.table import DataError, NotMeasured
from market.simulation.sample_homes.equipment import Batteries, Equipment
from market.simulation.sample_homes.home_builder import HomeBuilder
from market.simulation.sample_homes.measurements import (
    MeasuredDays,
    MeasuredHome,
    MeasuredWeather,
    read_homes,
    read_weather,
)
from market.tariffs.times import Calendar


def in_longer_slots(measured: MeasuredDays, *, slot_s: int) -> MeasuredDays:
    """Return the same days summed into slots of `slot_s`.

    Raises
    ------
    NotMeasured : the slots asked for are finer than the measured ones
    """
    if slot_s < measured.slot_s:
        problem = f"was measured in slots of {measured.slot_s} s, not of {slot_s} s"
        remedy = f"ask for slots of {measured.slot_s} s or longer: what happened within one is unknown"
        raise NotMeasured(file=measured.file, problem=problem, remedy=remedy)
    slots, rest_s = divmod(measured.slots * measured.slot_s, slot_s)
    if rest_s:
        problem = f"has a day that is not made of slots of {slot_s} s, because the clock changes by less"
        raise NotMeasured(file=measured.file, problem=problem, remedy="ask for shorter slots")

    def added(energy_kwh: FloatArray) -> FloatArray:
        return np.asarray(energy_kwh.reshape(slots, -1).sum(axis=1))

    homes = tuple(
        replace(home, load_kwh=added(home.load_kwh), pv_kwh=added(home.pv_kwh)) for home in measured.homes
    )
    return replace(measured, slots=slots, slot_s=slot_s, homes=homes)


def yield_per_kw(homes: Sequence[MeasuredHome]) -> FloatArray | None:
    """Return the mean yield of the roofs whose rating is known, (T,), kWh per kW; None without any."""
    yields = [home.pv_kwh / home.pv_kw for home in homes if home.pv_kw and home.pv_kwh.any()]
    return np.mean(yields, axis=0) if yields else None


def community_of(
    measured: MeasuredDays,
    weather: MeasuredWeather | None,
    homes: Sequence[MeasuredHome],
    equipment: Equipment,
    *,
    name: str,
) -> Community:
    """Return a community of some of the measured homes, ordered by id.

    A home without generation of its own gets the roof that the equipment gives it: a drawn rating times the
    measured yield of the roofs in the file. Without weather there are no turbines.
    """
    builder = HomeBuilder(
        equipment,
        [home.home_id for home in homes],
        calendar=Calendar.of(measured.starts(), measured.zone),
        slot_s=measured.slot_s,
        outdoor_c=weather.temp_c if weather else None,
        wind_pu=weather.wind_pu if weather else None,
    )
    sun = yield_per_kw(measured.homes)

    def pv_kwh(home: MeasuredHome) -> FloatArray:
        if sun is None or home.pv_kwh.any():
            return home.pv_kwh
        return builder.pv_kwh(home.home_id, sun)

    return Community(
        name=f"{name} {measured.day}",
        slots=measured.slots,
        slot_s=measured.slot_s,
        slot_start_s=measured.slot_start_s,
        homes=tuple(
            builder.home(home.home_id, home.home_id, load_kwh=home.load_kwh, pv_kwh=pv_kwh(home))
            for home in homes
        ),
        zone=measured.zone,
        synthetic=False,
        description=_description(measured, weather, equipment),
    )


def _description(measured: MeasuredDays, weather: MeasuredWeather | None, equipment: Equipment) -> str:
    files = f"{measured.file.name}: {measured.understood}" if measured.understood else measured.file.name
    files += "" if weather is None else f"; {weather.file.name}"
    since = f"{measured.days} days from {measured.day}" if measured.days > 1 else str(measured.day)
    assumed = [
        words
        for section, words in (
            ("heat_pump", "heat pumps and comfort"),
            ("pv", "roofs of homes without generation in the data"),
            ("turbine", "turbines"),
            ("battery", "batteries"),
            ("flexible", "which loads can move"),
        )
        if getattr(equipment, section) is not None
    ]
    values = ", ".join([*assumed, "tariff"])
    return f"Loads, sun and weather measured on {since} ({files}). Assumed: {values}."


PAIRS = (
    ("week_nsw_2012-11-05_homes_hourly", "week_nsw_2012-11-05_exogenous_hourly"),
    ("homes", "weather"),
    ("week_fontana_2016-09-06_homes_hourly", "week_fontana_2016-09-06_exogenous_hourly"),
    ("ausgrid_8homes_fy2012_13_hourly", "sydney_nov2012_weather_demand_halfhour"),
    ("sgsc_nov2012_load_halfhour", "sydney_nov2012_weather_demand_halfhour"),
)
"""Files of homes and of weather that belong together, without their suffix, in order of preference."""
SUFFIXES = (".csv", ".csv.gz")
HOUR_S = 3600


def find_pairs(folder: Path) -> list[tuple[Path, Path]]:
    """Return the files of homes and weather in a folder, in order of preference.

    Raises
    ------
    DataError : the folder is missing, or holds no pair completely
    """
    if not folder.is_dir():
        raise DataError(
            file=folder, problem="is not a folder", remedy="name the folder that holds the CSV files"
        )
    found = [tuple(_find_file(folder, name) for name in names) for names in PAIRS]
    if whole := [(homes, weather) for homes, weather in found if homes is not None and weather is not None]:
        return whole
    remedy = (
        "put homes.csv and weather.csv there (.csv.gz is accepted), see docs/reference/files/meter-files.md"
    )
    raise DataError(file=folder, problem="holds no pair of homes and weather files", remedy=remedy)


def read_community(
    folder: Path,
    *,
    homes: int = 10,
    least: int = 2,
    day: date | None = None,
    battery: Batteries | None = None,
) -> Community:
    """Read a community of `least` to `homes` homes for one day (default: the first), in hourly slots.

    The homes are taken in turn from those with generation that day and those without, each by home id, until
    there are enough. What they use and generate was measured; their tariff is assumed, and some may
    get a `battery`.

    Raises
    ------
    DataError : no pair of files, too few homes, or anything that `read_homes` and `read_weather` refuse
    """
    files = find_pairs(folder)[0]
    measured, weather = read_pair(files, homes=least, day=day, days=1, slot_s=HOUR_S, weather_needed=True)
    chosen = _with_and_without_pv(measured.homes)[:homes]
    equipment = structs.replace(Equipment(), pv=None, heat_pump=None, battery=battery)
    ordered = sorted(chosen, key=lambda home: home.home_id)
    return community_of(measured, weather, ordered, equipment, name=measured.file.name.split(".")[0])


def read_first_that_fits(
    folder: Path, *, homes: int, day: date | None, days: int, slot_s: int, weather_needed: bool
) -> tuple[MeasuredDays, MeasuredWeather | None]:
    """Return homes and weather from the first pair of files that has the requested days, homes and slots.

    Raises
    ------
    NotMeasured : no pair has them; the message gives a reason for each file
    DataError : there is no pair of files, or the requested data are faulty
    """
    reasons: list[NotMeasured] = []
    for files in find_pairs(folder):
        try:
            return read_pair(
                files, homes=homes, day=day, days=days, slot_s=slot_s, weather_needed=weather_needed
            )
        except NotMeasured as reason:
            reasons.append(reason)
    if len(reasons) == 1:
        raise reasons[0]
    problem = "; ".join(f"{reason.file.name} {reason.problem}" for reason in reasons)
    raise NotMeasured(file=folder, problem=problem, remedy="ask for what one of them holds") from reasons[0]


def read_pair(
    files: tuple[Path, Path],
    *,
    homes: int,
    day: date | None,
    days: int,
    slot_s: int,
    weather_needed: bool,
) -> tuple[MeasuredDays, MeasuredWeather | None]:
    """Read at least `homes` homes and their weather for some days from two files, in slots of `slot_s`.

    Weather that is not needed may be missing on those days; it is None then.

    Raises
    ------
    NotMeasured : not these days, not so many homes, or no slots this fine
    DataError : anything else that `read_homes` and `read_weather` refuse
    """
    measured = in_longer_slots(read_homes(files[0], day=day, days=days), slot_s=slot_s)
    if homes > (found := len(measured.homes)):
        problem = f"holds {found} home{'s' * (found != 1)} of the {homes} that are needed"
        remedy = "add the readings of neighbours: wattloom readings convert FILES --to homes.csv"
        raise NotMeasured(file=measured.file, problem=problem, remedy=remedy)
    try:
        start_s, slots = measured.slot_start_s, measured.slots
        return measured, read_weather(files[1], slot_start_s=start_s, slots=slots, slot_s=slot_s)
    except NotMeasured:
        if weather_needed:
            raise
        return measured, None


def _find_file(folder: Path, name: str) -> Path | None:
    return next((path for suffix in SUFFIXES if (path := folder / (name + suffix)).is_file()), None)


def _with_and_without_pv(homes: Sequence[MeasuredHome]) -> list[MeasuredHome]:
    """Return the homes, alternating between those with and those without generation."""
    with_pv = [home for home in homes if home.pv_kwh.any()]
    without = [home for home in homes if not home.pv_kwh.any()]
    return [home for home in chain(*zip_longest(with_pv, without)) if home is not None]
