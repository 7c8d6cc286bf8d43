"""The generated town of `benchmarks.town` and `benchmarks.live_town`: its homes, weather and spot prices.

30 % of the homes have solar panels and a battery, 20 % a car, and 20 % a heat pump. Some have several of
these, so half of the homes have a device. Every series begins at midnight.
"""

from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from pathlib import Path
from typing import Any, Final

import numpy as np
import yaml

from market.homes.checks import FloatArray
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery
from market.simulation.replay.generated import FIRST
from market.simulation.sample_homes.synthetic import LOAD_KWH, SUN_KWH

STREET_HOMES: Final = 20
"""The mix repeats after this number of homes. The following sets are places in such a street."""

WITH_BATTERY: Final = frozenset(range(6))
WITH_CAR: Final = frozenset({0, 1, 6, 7})
WITH_HEAT_PUMP: Final = frozenset({0, 2, 8, 9})

REPLAY_ZONE: Final = "+02:00"


def has_battery(number: int) -> bool:
    """Tell whether a home has solar panels and a battery."""
    return number % STREET_HOMES in WITH_BATTERY


def is_every_third(number: int) -> bool:
    """Choose the homes with sun for the benchmarks that have batteries only."""
    return number % 3 == 0


def devices_of(number: int) -> dict[str, Any]:
    """Return a home's devices as fields of `Household`."""
    chance = np.random.default_rng(number)
    devices: dict[str, Any] = {}
    if has_battery(number):
        devices["battery"] = HomeBattery(capacity_kwh=float(chance.integers(5, 13)), power_kw=4.0)
    if number % STREET_HOMES in WITH_CAR:
        need_kwh, return_hour, leave_hour = chance.integers((5, 16, 6), (15, 20, 9)).tolist()
        devices["car"] = HomeCar(
            need_kwh=need_kwh,
            power_kw=11.0,
            min_power_kw=4.1,
            returns=time(return_hour),
            leaves=time(leave_hour),
        )
    if number % STREET_HOMES in WITH_HEAT_PUMP:
        devices["heat_pump"] = HeatPump(power_kw=3.0)
    return devices


def load_and_sun_kwh(
    homes: int, *, days: int, slot_minutes: int = 15, has_sun: Callable[[int], bool] = has_battery
) -> tuple[FloatArray, FloatArray]:
    """Return each home's use and generation in each slot, (N, T), after `sample_homes.synthetic`."""
    per_hour = 60 // slot_minutes
    chance = np.random.default_rng(1)
    hours = np.arange(days * 24 * per_hour) // per_hour
    sky = chance.uniform(0.8, 1.2, days).repeat(24 * per_hour) * chance.uniform(0.7, 1.3, len(hours))
    load_kwh, sun_kwh = np.zeros((2, homes, len(hours)))
    for number in range(homes):
        usual_kwh = chance.uniform(0.6, 1.4) * LOAD_KWH[(hours + chance.integers(-2, 3)) % 24] / per_hour
        load_kwh[number] = usual_kwh * chance.lognormal(-(0.45**2) / 2, 0.45, len(hours))
        sun_kwh[number] = has_sun(number) * chance.uniform(4, 9) * SUN_KWH[hours % 24] * sky / per_hour
    return load_kwh, sun_kwh


def outdoor_c(*, days: int, slot_minutes: int = 15) -> FloatArray:
    """Return the temperature in each slot of cool days: about 2 °C at night and 12 °C in the afternoon."""
    hours = np.arange(0, 24 * days, slot_minutes / 60)
    daily_k = 5 * np.sin(2 * np.pi * (hours - 9) / 24)
    drift_k = 1.5 * np.sin(2 * np.pi * hours / (5 * 24))
    return np.asarray(7 + daily_k + drift_k).round(1)


def write_homes(
    file: Path, homes: int, *, days: int, slot_minutes: int = 15, has_sun: Callable[[int], bool] = has_battery
) -> None:
    """Write a meter file for a replay, which gives a battery to each home with sun."""
    load_kwh, sun_kwh = load_and_sun_kwh(homes, days=days, slot_minutes=slot_minutes, has_sun=has_sun)
    times = _timestamps(FIRST, days, slot_minutes, REPLAY_ZONE)
    with file.open("w", encoding="utf-8") as out:
        out.write("slot_start,home_id,load_kwh,pv_kwh\n")
        for number, (load, sun) in enumerate(zip(load_kwh, sun_kwh, strict=True)):
            rows = zip(times, load.round(3).tolist(), sun.round(3).tolist(), strict=True)
            out.writelines(f"{at},m{number:05d},{used},{shone}\n" for at, used, shone in rows)


def write_weather(file: Path, *, days: int, slot_minutes: int) -> None:
    """Write the weather file for a replay."""
    times = _timestamps(FIRST, days, slot_minutes, REPLAY_ZONE)
    _write_series(file, "slot_start,temp_c", times, outdoor_c(days=days, slot_minutes=slot_minutes))


def write_tariff(folder: Path, *, days: int, first: date = FIRST, zone: str = REPLAY_ZONE) -> None:
    """Write tariff.yaml, and its quarter-hourly spot prices with two peaks and a dip at noon."""
    hours = np.tile(np.arange(0, 24, 0.25), days)
    morning_cents = 4 * _bell(hours, at_h=8, width_h=2)
    noon_cents = -7 * _bell(hours, at_h=13, width_h=3)
    evening_cents = 8 * _bell(hours, at_h=19, width_h=2)
    cents = np.random.default_rng(2).normal(9 + morning_cents + noon_cents + evening_cents, 0.6)
    _write_series(folder / "prices.csv", "start,cents_per_kwh", _timestamps(first, days, 15, zone), cents)
    energy = {"name": "Energy", "part": "energy", "energy_from": "utility"}
    tariff = {
        "name": "Benchmark",
        "source": "Generated by benchmarks.mixed_town.",
        "currency": "EUR",
        "time_zone": zone,
        "valid_from": first,
        "vat_percent": 20,
        "spot": {"prices": "prices.csv", "fallback_cents_per_kwh": 10},
        "charges": [
            {**energy, "spot_factor": 1.03, "cents_per_kwh": 1.5},
            {"name": "Grid", "part": "grid", "energy_from": "utility", "cents_per_kwh": 9},
            {"name": "Local grid", "part": "grid", "energy_from": "neighbours", "cents_per_kwh": 3},
        ],
        "feed_in": [{"spot_factor": 1, "cents_per_kwh": -1}],
    }
    (folder / "tariff.yaml").write_text(yaml.safe_dump(tariff), encoding="utf-8")


def _bell(hours: FloatArray, *, at_h: float, width_h: float) -> FloatArray:
    return np.asarray(np.exp(-np.square((hours - at_h) / width_h)))


def _timestamps(first: date, days: int, slot_minutes: int, zone: str) -> list[str]:
    midnight = datetime.combine(first, time())
    starts = (midnight + timedelta(minutes=minutes) for minutes in range(0, days * 24 * 60, slot_minutes))
    return [f"{each:%Y-%m-%dT%H:%M}{zone}" for each in starts]


def _write_series(file: Path, header: str, times: list[str], values: FloatArray) -> None:
    rows = [f"{at},{value:.2f}" for at, value in zip(times, values, strict=True)]
    file.write_text("\n".join([header, *rows, ""]), encoding="utf-8")
