"""The settings of a home's car and heat pump, and the car's part of its optimisation problem."""

import math
from dataclasses import dataclass, replace
from datetime import date, datetime, time, timedelta, tzinfo
from functools import lru_cache
from typing import Annotated, Final

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from market.homes import checks
from market.homes.checks import FloatArray
from market.homes.deferred import cvxpy as cp
from market.homes.devices.device import Data, DeviceModel, HomeSetting, Series, before
from market.households.cooling import SWING_K, Comfort, Cooling
from market.households.house import HouseModel
from market.local_time import Ints, local_time
from market.units import WH_PER_KWH
from wattloom import DAY_S
from wattloom.form import WrongField

SATURDAY: Final = 5

MAX_WISH_WH: Final = 400_000

HEAT_PER_KWH: Final = 3.0
"""The coefficient of performance (COP) that is assumed of every heat pump."""


@dataclass(frozen=True, slots=True, eq=False)
class Outlook:
    """The T planned slots: their starts, the time zone, and the outdoor temperature if known.

    Attributes
    ----------
    house, gain_kw : the learned model of the house, and the heat that sun and household give it, (T,)
    wall_c : the temperature of that model's walls at the start; None: as warm as the rooms
    """

    starts: range
    zone: tzinfo
    outdoor_c: FloatArray | None = None
    house: HouseModel | None = None
    gain_kw: FloatArray | float = 0.0
    wall_c: float | None = None


class DeviceState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a home's battery, car and rooms at the boundary between two slots.

    Fields
    ------
    stored_wh : what the battery holds
    own_sun_wh : the part of it that the home's own panels gave; see `market.homes.own_sun`
    car_wh : what the car has taken since it came home
    car_is_plugged_in : None: unknown, so it is assumed to keep its usual times
    indoor_c : None: unknown, so `HeatPump.usual_c` is assumed
    is_cooling : the thermostat is in cooling mode
    """

    stored_wh: int = 0
    own_sun_wh: int = 0
    car_wh: int = 0
    car_is_plugged_in: bool | None = None
    indoor_c: float | None = None
    is_cooling: bool = False


class CarWish(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A one-off request for the car: "ready by" a time, or "charge now".

    Fields
    ------
    until_s : when the car is to be ready, Unix seconds; the wish lapses then
    need_wh : what it is to have taken since it was plugged in
    at_once : it charges at full power from now on, whatever energy costs
    """

    until_s: int
    need_wh: Annotated[int, Meta(gt=0, le=MAX_WISH_WH)]
    at_once: bool = False

    def holds(self, at_s: int) -> bool:
        """Return whether the wish is still valid at `at_s`."""
        return at_s < self.until_s


class HomeCar(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """An electric car that comes home each day, and takes `need_kwh` before it leaves again.

    If `min_power_kw` is unset, it is left out of JSON.

    Fields
    ------
    need_kwh : the energy that the car needs on a usual day
    power_kw : the highest charging power
    returns : when the car comes home
    leaves : when it leaves on weekdays
    leaves_at_weekends : when it leaves on Saturdays and Sundays
    min_power_kw : the charger's lowest power; 6 A are 1.38 kW on each phase
    """

    need_kwh: Annotated[float, Meta(gt=0, le=200)] = 8.0
    power_kw: Annotated[float, Meta(gt=0, le=100)] = 3.7
    returns: time = time(17)
    leaves: time = time(7)
    leaves_at_weekends: time = time(10)
    min_power_kw: Annotated[float, Meta(ge=0, le=100)] | UnsetType = UNSET

    def __post_init__(self) -> None:
        if self.min_power_kw is not UNSET and self.min_power_kw > self.power_kw:
            raise WrongField(
                "min_power_kw", "is above power_kw; write %(power_kw)s or less", power_kw=f"{self.power_kw:g}"
            )

    @property
    def least_w(self) -> float:
        """The lowest power at which the car charges, W."""
        return 0.0 if self.min_power_kw is UNSET else float(round(1_000 * self.min_power_kw))

    def departures(self, outlook: Outlook) -> Ints:
        """Return the car's next departure after each slot, (T,) Unix seconds; 0 if it is away in the slot."""
        starts, zone = outlook.starts, outlook.zone
        first_day = local_time(starts[0], zone).date()
        last_day = local_time(starts[-1], zone).date()
        stays_s = _stays_s(self.returns, self.leaves, self.leaves_at_weekends, first_day, last_day, zone)
        found = np.zeros(len(starts), dtype=np.int64)
        for back_s, gone_s in stays_s:
            first = math.ceil((back_s - starts.start) / starts.step)
            end = (gone_s - starts.start) // starts.step
            if end > 0:
                found[max(first, 0) : end] = gone_s
        return found

    def expected_departures(self, outlook: Outlook, state: DeviceState, wish: CarWish | None) -> Ints:
        """Return `departures`, corrected by what the charger reports and by a wish.

        A car that is home early stays. One that is late is expected in the next slot.
        """
        found = self.departures(outlook)
        starts = outlook.starts
        is_here = state.car_is_plugged_in
        if is_here is None and wish is not None and wish.at_once and wish.holds(starts.start):
            is_here = True
        if is_here and not found[0]:
            back = next(iter(np.flatnonzero(found)), len(found))
            found[:back] = found[back] if back < len(found) else starts.stop + DAY_S
        elif is_here is False:
            found[0] = 0
        if wish is not None and (wished := _wished(wish, starts, found)).size:
            usual_s = int(found[wished[-1]])
            found[(found > 0) & (found == usual_s)] = found[wished] = max(usual_s, wish.until_s)
        return found

    def over(
        self,
        outlook: Outlook,
        state: DeviceState,
        wish: CarWish | None,
        *,
        free_kwh: FloatArray,
        dearest_per_kwh: float,
    ) -> "Charger":
        """Return the car's device model for the home's optimisation problem.

        `free_kwh` (T,) is the energy that the grid connection has left for charging.
        """
        starts, slot_s, taken_kwh = outlook.starts, outlook.starts.step, state.car_wh / WH_PER_KWH
        leaves_s = self.expected_departures(outlook, state, wish)
        is_home = leaves_s > 0
        next_ends_s = np.arange(starts.start, starts.stop, slot_s) + 2 * slot_s
        most_kwh = np.where(is_home, np.clip(free_kwh, 0.0, self.power_kw * slot_s / 3600), 0.0)
        due_kwh = np.where(is_home & (leaves_s < next_ends_s), self.need_kwh, 0.0)
        need_kwh = self.need_kwh
        if wish is not None and (wished := _wished(wish, starts, leaves_s)).size:
            wish_kwh = wish.need_wh / WH_PER_KWH
            need_kwh = max(need_kwh, wish_kwh)
            if wish.at_once:
                due_kwh[wished] = np.minimum(taken_kwh + np.cumsum(most_kwh[wished]), wish_kwh)
            elif wish.until_s < next_ends_s[wished[-1]]:
                due_kwh[wished[-1]] = wish_kwh
        return Charger(
            most_kwh=most_kwh,
            stays=1.0 * (is_home & (leaves_s == np.concatenate([leaves_s[:1], leaves_s[:-1]]))),
            due_kwh=due_kwh,
            need_kwh=need_kwh,
            start_kwh=min(taken_kwh, need_kwh),
            penalty_per_kwh=2 * dearest_per_kwh,
        )


@lru_cache(4_096)
def _stays_s(
    returns: time, leaves: time, leaves_at_weekends: time, first: date, last: date, zone: tzinfo
) -> tuple[tuple[float, int], ...]:
    """Return a car's arrival and departure, Unix seconds, for each stay that may touch days first..last."""
    days = [first + timedelta(days=more) for more in range(-2, (last - first).days + 2)]
    times = [leaves if day.weekday() < SATURDAY else leaves_at_weekends for day in days]
    leaves_s = [int(datetime.combine(*both, zone).timestamp()) for both in zip(days, times, strict=True)]
    stays_s = []
    for day in days[:-1]:
        back_s = datetime.combine(day, returns, zone).timestamp()
        gone_s = next(at_s for at_s in leaves_s if at_s > back_s)
        stays_s.append((back_s, gone_s))
    return tuple(stays_s)


def _wished(wish: CarWish, starts: range, leaves_s: Ints) -> Ints:
    """Return the slots in which a car can charge for a wish: from when it is home until the wish lapses."""
    starts_s = np.array(starts)
    is_in_time = starts_s + (1 if wish.at_once else starts.step) <= wish.until_s
    is_in_time[0] = wish.holds(starts.start)
    return np.flatnonzero(is_in_time & np.maximum.accumulate(leaves_s > 0))


class HeatPump(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A heat pump that keeps rooms between `low_c` and `high_c`, and heats ahead within that comfort band.

    Unset fields are left out of JSON.

    Fields
    ------
    low_c : the lowest room temperature
    high_c : the highest room temperature
    power_kw : the highest electric power
    preferred_c : the temperature around which plans move heat in time. Without it, they save by a lower
        temperature, near `low_c`
    comfort : how near to `preferred_c` the rooms stay; balanced by default. Saving ignores `preferred_c`
    cooling : the comfort band in cooling mode. Without it, the thermostat is left alone in that mode
    min_run_minutes : how long a set point lets the compressor run at least
    min_pause_minutes : how long a set point lets the compressor rest at least
    """

    low_c: Annotated[float, Meta(ge=5, le=30)] = 20.0
    high_c: Annotated[float, Meta(ge=5, le=30)] = 22.0
    power_kw: Annotated[float, Meta(gt=0, le=100)] = 2.0
    preferred_c: Annotated[float, Meta(ge=5, le=30)] | UnsetType = UNSET
    comfort: Comfort | UnsetType = UNSET
    cooling: Cooling | UnsetType = UNSET
    min_run_minutes: Annotated[int, Meta(ge=0, le=60)] | UnsetType = UNSET
    min_pause_minutes: Annotated[int, Meta(ge=0, le=60)] | UnsetType = UNSET

    def __post_init__(self) -> None:
        if self.preferred_c is UNSET and self.comfort not in (UNSET, Comfort.SAVING):
            raise WrongField("preferred_c", "is missing; write the thermostat's usual target in °C")

    @property
    def choice(self) -> Comfort:
        """The family's choice for heating; `SAVING` stands for a lower temperature."""
        if self.preferred_c is UNSET:
            return Comfort.SAVING
        return self.comfort or Comfort.BALANCED

    @property
    def kept_c(self) -> float | None:
        """The temperature that heated rooms have on average; None if the family saves by a lower one."""
        return None if self.choice is Comfort.SAVING else self.preferred_c or None

    @property
    def middle_c(self) -> float:
        """The middle of the comfort band."""
        return (self.low_c + self.high_c) / 2

    def aims_c(self, swing_k: float = SWING_K, normal_c: float | None = None) -> tuple[float, float]:
        """Return the lowest and the highest target for heating with which rooms swing within the band.

        The margin gives way to the preferred temperature, or else to the thermostat's normal target.
        """
        usual_c = min(max(self.kept_c or normal_c or self.middle_c, self.low_c), self.high_c)
        return min(self.low_c + swing_k, usual_c), max(self.high_c - swing_k, usual_c)

    def band(self, *, is_cooling: bool) -> "HeatPump | Cooling | None":
        """Return the settings with the comfort band of a thermostat's mode; None if it is not steered."""
        return (self.cooling or None) if is_cooling else self

    def usual_c(self, *, is_cooling: bool) -> float:
        """Return the temperature that the thermostat is assumed to keep when nobody steers it."""
        if self.cooling and is_cooling:
            return self.cooling.preferred_c
        return self.kept_c or self.low_c


@dataclass(frozen=True, slots=True, eq=False)
class Charger:
    """A car's charging c[t], and what it has taken since it came home, b[t]; kWh, all series (T,).

        b[t] = stays[t] b[t-1] + c[t];   0 <= c <= most;   due - short <= b <= need
        cost = penalty sum short

    Unlike those of `ElectricVehicle`, its times are numbers, so all cars in all slots share one compiled
    problem. And its need is soft, so no time that somebody types leaves the market without a plan.
    """

    most_kwh: FloatArray
    stays: FloatArray
    due_kwh: FloatArray
    need_kwh: float
    start_kwh: float
    penalty_per_kwh: float
    name: str = "car"

    def check(self, setting: HomeSetting, /) -> None:
        """Raise `BadHome` unless there is one limit per slot."""
        checks.length("most_kwh", self.most_kwh, setting.slots)

    def data(self, setting: HomeSetting, /) -> Data:
        """Return the model's parameters; energy charged earlier enters the first slot as `brought_kwh`."""
        names = ("most_kwh", "stays", "due_kwh", "need_kwh", "penalty_per_kwh")
        brought_kwh = np.zeros(setting.slots)
        brought_kwh[0] = self.stays[0] * self.start_kwh
        return {name: getattr(self, name) for name in names} | {"brought_kwh": brought_kwh}

    @staticmethod
    def state(setting: HomeSetting, data: Data, /) -> DeviceModel:
        """Build the cvxpy model: charging, its limits, and the penalty for leaving with too little energy."""
        charge, level, short = (cp.Variable(setting.slots) for _ in range(3))
        return DeviceModel(
            net_demand_kwh=charge,
            constraints=[
                level == cp.multiply(data["stays"], before(level, 0.0)) + data["brought_kwh"] + charge,
                charge >= 0,
                charge <= data["most_kwh"],
                level <= data["need_kwh"],
                level + short >= data["due_kwh"],
                short >= 0,
            ],
            cost=data["penalty_per_kwh"] * short,
            series={"level_kwh": level, "short_kwh": short},
        )

    def carried(self, steps: int, planned: Series, forecast: "Charger", /) -> "Charger":
        """Return `forecast`, starting from the energy that the plan has charged after `steps` slots."""
        return replace(forecast, start_kwh=float(planned["level_kwh"][steps - 1]))
