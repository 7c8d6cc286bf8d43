"""Assumed equipment of homes: devices, comfort, tariff and services.

Measured data have a home's load and generation, but not its heat pump, battery or prices. An `Equipment`
record adds them: each value is one number for all homes, or a range [low, high] from which every home draws
its own. The defaults are those of the demo:

| value | here | reason |
|---|---|---|
| tariff | `au-energyaustralia-2017` | a real one of the place that the generated homes resemble |
| grid limit, trade limit | 14 kW, 10 kW | a single-phase 63 A connection; below it |
| C | 3.7..5.5 kWh/K | ISO 13790, table 12: a light and a medium building of 120 m2 |
| R | 4..7 K/kW | 250 and 143 W/K: an older and a newer house |
| T_ref, band | 20..23 C, 3 K either way | usual room temperatures |
| beta | 0.03..0.10 $/(K^2 h) | one kelvin for an hour is worth about half a kWh |
| heat pump | 2.5..3.5 kWh of heat per kWh | common split units |
| its power | a fifth more than the house needs | at -10 C, or in its worst slot |
| photovoltaics | 1.5..4 kW, six homes of ten | generated communities only: measured data include generation |
| battery | 6..14 kWh, 2..4 kW, 0.95 each way, 10..90 %, three homes of ten | common wall batteries |
| wear | 0.01 $/kWh moved | small, but above zero: a battery never charges and discharges at once |
| start | T_ref, half full | nothing is known |

A measured load holds whatever heating and cooling the home has, so `read_community` adds none.
"""

import hashlib
import math
from collections.abc import Sequence
from functools import partial
from typing import Annotated, Literal

import msgspec
import numpy as np
from msgspec import Meta

from market.homes.checks import FloatArray
from market.local_time import Ints
from market.tariffs.files import read_tariff
from market.tariffs.tariff import Tariff

DIGEST_RANGE = 2**64


def seeded_uniform(low: float, high: float, *name: object) -> float:
    """Return a uniform random number from `low` to `high`, seeded by `name`."""
    digest = hashlib.sha256("/".join(map(str, name)).encode()).digest()
    return low + (high - low) * int.from_bytes(digest[:8], "big") / DIGEST_RANGE


def seeded_normal(*name: object) -> float:
    """Return a standard normal number, always the same one for the same name (Box and Muller's transform)."""
    radius = math.sqrt(-2.0 * math.log(1.0 - seeded_uniform(0.0, 1.0, *name, "radius")))
    return radius * math.cos(seeded_uniform(0.0, 2.0 * math.pi, *name, "angle"))


Spread = float | tuple[float, float]
"""A parameter that is either one number for all homes, or a range from which each home draws at random."""

Share = Annotated[float, Meta(ge=0.0, le=1.0)]
Price = Annotated[float, Meta(ge=0.0)]
Positive = Annotated[float, Meta(gt=0.0)]


class Section(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A section of an equipment record; a range in it must go from low to high."""

    def __post_init__(self) -> None:
        for field in self.__struct_fields__:
            value = getattr(self, field)
            if isinstance(value, tuple) and len(value) == 2 and not isinstance(value[0], msgspec.Struct):
                low, high = value
                if not low <= high:
                    raise ValueError(f"{field} is [{low}, {high}]; write the lower end first")


class PriceWindow(Section, frozen=True, kw_only=True):
    """A price that applies daily from `first_hour` up to but excluding `end_hour`, in local time."""

    first_hour: Annotated[int, Meta(ge=0, le=23)] = 0
    end_hour: Annotated[int, Meta(ge=1, le=24)] = 24
    price: Price

    def __post_init__(self) -> None:
        if self.first_hour >= self.end_hour:
            remedy = "end after the first hour, and write a window over midnight as two"
            raise ValueError(f"the window {self.first_hour}..{self.end_hour} is empty; {remedy}")


class HeatPumps(Section, frozen=True, kw_only=True):
    """Parameters of heat pumps, rooms and comfort (see `devices.hvac.Hvac`); rooms start at `reference_c`.

    Without `power_kw` each unit is as large as its house needs, see `home_builder.needed_power_kw`.
    """

    share: Share = 1.0
    discretisation: Literal["exact", "euler"] = "exact"
    capacity_kwh_per_k: Spread = (3.7, 5.5)
    resistance_k_per_kw: Spread = (4.0, 7.0)
    reference_c: Spread = (20.0, 23.0)
    band_k: Positive = 3.0
    cop_heating: Spread = (2.5, 3.5)
    cop_cooling: Spread = (2.5, 3.5)
    power_kw: Spread | None = None
    discomfort_per_k2_h: Spread = (0.03, 0.10)


class Turbines(Section, frozen=True, kw_only=True):
    """Parameters of wind turbines; output is the rating times the measured or modelled wind factor."""

    share: Share = 0.2
    rating_kw: Spread = (1.0, 2.0)


class Photovoltaics(Section, frozen=True, kw_only=True):
    """Parameters of PV roofs: the rating is drawn at random; the yield per kW is measured or generated."""

    share: Share = 0.6
    rating_kw: Spread = (1.5, 4.0)


class Batteries(Section, frozen=True, kw_only=True):
    """Parameters of batteries (see `devices.battery.Battery`); charge levels are shares of the capacity."""

    share: Share = 0.3
    capacity_kwh: Spread = (6.0, 14.0)
    power_kw: Spread = (2.0, 4.0)
    charge_efficiency: Spread = 0.95
    discharge_efficiency: Spread = 0.95
    low_share: Share = 0.1
    high_share: Share = 0.9
    start_share: Share = 0.5
    wear_per_kwh: Spread = 0.01


class FlexibleLoads(Section, frozen=True, kw_only=True):
    """The part of a home's load that can be shifted within a window of each day.

    Attributes
    ----------
    load_share : of the load in the window; the rest must run. When it was used is the preferred time
    first_hour, hours : where the window begins and how long it is, whole hours within one day
    power_kw : appliance limit; at least what the preferred use takes
    discomfort_per_kw2_h : $ per kW^2 away from the preferred use and hour: per kWh^2 with hourly slots
    """

    share: Share = 1.0
    load_share: Spread
    first_hour: Spread = 0.0
    hours: Spread = 24.0
    power_kw: Spread = (1.0, 3.0)
    discomfort_per_kw2_h: Spread = 0.1


class Equipment(Section, frozen=True, kw_only=True):
    """The equipment of a community's homes; if a device is None, no home has it.

    Attributes
    ----------
    tariff : every home's; its newest prices hold on any date, by the community's clock
    grid_limit_kw : the most that a home may draw from the grid, or a little more than its load needs
    trade_limit_kw : the most that a home may trade with its neighbours on average in a slot
    reserve : $ for each kWh held ready during an hour, in the hours of this service; empty: no service
    demand_response : $ for each kWh drawn less than the baseline, in event hours; empty: no events
    """

    tariff: Tariff = msgspec.field(default_factory=partial(read_tariff, "au-energyaustralia-2017"))
    grid_limit_kw: Positive = 14.0
    trade_limit_kw: Positive = 10.0
    heat_pump: HeatPumps | None = HeatPumps()
    pv: Photovoltaics | None = Photovoltaics()
    turbine: Turbines | None = None
    battery: Batteries | None = Batteries()
    flexible: FlexibleLoads | None = None
    reserve: tuple[PriceWindow, ...] = ()
    demand_response: tuple[PriceWindow, ...] = ()

    def __post_init__(self) -> None:
        for field in ("reserve", "demand_response"):
            hours = hours_of(getattr(self, field))
            if len(set(hours)) < len(hours):
                raise ValueError(f"{field} prices an hour twice; let its windows not overlap")
        if self.reserve and self.battery is None:
            raise ValueError("reserve is paid for, but battery is missing; give homes one, or no reserve")


def hours_of(windows: Sequence[PriceWindow]) -> list[int]:
    """Return the hours of the day in any of the windows, sorted; an hour in two windows appears twice."""
    return sorted(hour for window in windows for hour in range(window.first_hour, window.end_hour))


def prices_by_slot(windows: Sequence[PriceWindow], hours: Ints) -> FloatArray:
    """Return the price of slots that begin in these local hours, (T,); zero outside the windows."""
    by_hour = np.zeros(24)
    for window in windows:
        by_hour[window.first_hour : window.end_hour] = window.price
    return np.asarray(by_hour[hours])


def drawn(spread: Spread, *name: object) -> float:
    """Return a fixed value as it is, or draw one from the range, seeded by `name`."""
    return seeded_uniform(*spread, *name) if isinstance(spread, tuple) else spread


def owners(kind: str, share: float, characters: Sequence[str]) -> frozenset[str]:
    """Randomly pick `share` of the homes (rounded up) to own a device; `characters` are the homes' seeds."""
    ranked = sorted(characters, key=lambda character: seeded_uniform(0.0, 1.0, character, kind))
    return frozenset(ranked[: int(np.ceil(share * len(ranked)))])
