"""The generated homes of a rehearsal, and the evening on which each run finds them."""

import shutil
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from pathlib import Path
from typing import Any, Final

import numpy as np
import tomlkit
import yaml

from loadtest.generator.traffic import SLOT_S
from loadtest.testbed.rehearsal import Rehearsal
from market.agents.forecast.forecasts import LOAD_DAYS
from market.homes.checks import FloatArray
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import local_time, time_zone
from market.pricing.unmeant_prices import UTILITY_EXAMPLE_CENTS
from market.service.schedule import events_of
from market.simulation.replay.town import BATTERY, assume_tariff
from market.simulation.sample_homes.synthetic import LOAD_KWH, SUN_KWH
from market.storage.agenda import AHEAD, moment_s
from market.storage.folder import SETTINGS, Town
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.price_download import write_prices
from market.tariffs.spot import quarters_of
from market.units import to_wh
from wattloom import DAY_S
from wattloom.yaml_form import parse_yaml

SLOTS: Final = DAY_S // SLOT_S
EVENING: Final = "22:30"
EVENING_SLOT: Final = 90
"""The local time at which a run begins, and its slot.

A new market's first open day is tomorrow, and the portal takes orders only for the next two hours.
"""

SPOT_PRICES: Final = "spot-prices.csv"


@dataclass(frozen=True, slots=True)
class House:
    """A home with its devices, and what it uses and generates from a week ago until tonight, kWh."""

    household: Household
    load_kwh: FloatArray
    sun_kwh: FloatArray


@dataclass(frozen=True, slots=True)
class EveningTown:
    """A copy of a rehearsal's market, in whose time zone it is `EVENING`."""

    town: Town
    today: date
    houses: list[House]

    @property
    def yesterday(self) -> date:
        """The day that the morning's duty bills."""
        return self.today - timedelta(days=1)

    @property
    def tomorrow(self) -> range:
        """The slots that the session plans."""
        return self.town.settings.slots_of(self.today + timedelta(days=1))


def copy_town(rehearsal: Rehearsal, to: Path, *, homes: int, now_s: int, has_session: bool) -> EveningTown:
    """Copy a rehearsal's market, and move it to the time zone in which it is evening at `now_s`.

    Servers go by the machine's clock, since the live balance takes no other.
    """
    offset_min = (EVENING_SLOT - now_s % DAY_S // SLOT_S + SLOTS // 2) % SLOTS * 15 - 12 * 60
    zone = f"{'-' if offset_min < 0 else '+'}{abs(offset_min) // 60:02d}:{abs(offset_min) % 60:02d}"
    today = local_time(now_s, time_zone(zone)).date()
    day = {"session": EVENING if has_session else "12:00", "bill_closed_days_from": today - timedelta(days=1)}
    shutil.copytree(rehearsal.market_path, to)
    settings = (to / SETTINGS).read_text(encoding="utf-8")
    (to / SETTINGS).write_text(edit_settings(settings, time_zone=zone, day=day), encoding="utf-8")
    copy_tariff(str(rehearsal.market_path / "tariff.yaml"), to / "tariff.yaml", today, zone)
    return EveningTown(Town(to), today, generate_houses(homes))


def add_past(made: EveningTown, agents: Collection[str]) -> None:
    """Store a week of readings, and a journal after which the service plans the evening's slot at once.

    Of the homes in `agents`, the utility has only what their meters have counted yesterday.
    """
    settings = made.town.settings
    with made.town.records() as records:
        for number in range(LOAD_DAYS + 1):
            day = made.today - timedelta(days=LOAD_DAYS - number)
            slots = slice(number * SLOTS, number * SLOTS + (EVENING_SLOT if day == made.today else SLOTS))
            readings = {
                each.household.home: _reading(each, slots)
                for each in made.houses
                if day == made.yesterday or each.household.home not in agents
            }
            records.put_readings(settings.slots_of(day).start, readings, source=Source.LIVE)
        evening_s = moment_s(made.today, EVENING, settings)
        records.note(max(each for each in events_of(settings, made.today) if each.at_s < evening_s), "done")


def edit_settings(text: str, **changes: str | Mapping[str, Any]) -> str:
    """Return the text of a `market.toml` with other values; a mapping changes some values of a table."""
    settings: Any = tomlkit.parse(text)
    for name, value in changes.items():
        if isinstance(value, str):
            settings[name] = value
        else:
            settings[name].update(value)
    return tomlkit.dumps(settings)


def copy_tariff(source: str, to: Path, today: date, zone: str) -> None:
    """Copy a tariff for the weeks around `today`. Generated spot prices replace its files, URLs and token."""
    assume_tariff(source, to, today - timedelta(days=LOAD_DAYS), zone)
    lines = parse_yaml(to.read_bytes())
    lines["source"] = "A copy for load tests."  # the original may name a contract, a path or a private URL
    # The service opens no day at an example's prices, unless they are confirmed.
    confirmed = {*map(str, lines.get("confirmed_cents") or ()), *map(str, UTILITY_EXAMPLE_CENTS)}
    lines["confirmed_cents"] = sorted(map(float, confirmed))
    if spot := lines.get("spot"):
        lines["spot"] = {"prices": SPOT_PRICES, "fallback_cents_per_kwh": spot["fallback_cents_per_kwh"]}
        days = (today + timedelta(days=ahead) for ahead in range(-LOAD_DAYS, AHEAD + 1))
        prices = {day: _spot_prices(len(quarters_of(day, time_zone(zone)))) for day in days}
        write_prices(prices, time_zone(zone), to.with_name(SPOT_PRICES))
    to.write_text(yaml.safe_dump(lines, sort_keys=False, allow_unicode=True), encoding="utf-8")


def _spot_prices(quarters: int) -> list[int]:
    """Return a day's prices, which fall from 12 cents at midnight to 6 cents at noon, nano per Wh."""
    cents = 9 + 3 * np.cos(2 * np.pi * np.arange(quarters) / quarters)
    return [round(each * CENT_PER_KWH) for each in cents]


def generate_houses(homes: int) -> list[House]:
    """Generate houses, a third of them with solar panels and a battery, as in the town benchmark."""
    chance = np.random.default_rng(1)
    hours = np.arange((LOAD_DAYS + 1) * SLOTS) // 4
    houses = []
    for number in range(homes):
        name, has_sun = f"home{number + 1:05d}", number % 3 == 0
        usual_kwh = chance.uniform(0.6, 1.4) * LOAD_KWH[(hours + chance.integers(-2, 3)) % 24] / 4
        sun_kwh = has_sun * chance.uniform(4, 9) * SUN_KWH[hours % 24] / 4
        household = Household(home=name, meter=name, battery=BATTERY if has_sun else None)
        houses.append(House(household, usual_kwh * chance.uniform(0.5, 1.5, hours.size), sun_kwh))
    return houses


def _reading(house: House, slots: slice) -> Reading:
    load_wh = to_wh(house.load_kwh[slots])
    sun_wh = to_wh(house.sun_kwh[slots])
    return Reading(
        net_wh=(load_wh - sun_wh).tolist(),
        load_wh=load_wh.tolist(),
        sun_wh=sun_wh.tolist(),
        stored_wh=[0] * load_wh.size,
    )
