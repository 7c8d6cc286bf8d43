"""Simulated devices for replays: a battery with losses and limits, a car, a heat pump, and their meter.

They obey set points as far as physics allows, and know nothing of the family's settings: a battery that is
told to discharge passes its reserve, and a car that is told to charge passes its need. In normal mode the
battery follows an inverter's self-consumption rule, the car charges as soon as it is home, and the heat pump
keeps the preferred temperature, or else the low end of its band. A battery with modes only charges at
full power, and still stores spare sun while it holds. A load manager keeps the connection's limit: it cuts
first battery, then car, then heat pump. Above an export limit the inverter curtails solar power, and reports
only the rest.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import tzinfo
from typing import Final

from market.agents.control.slot_energy import whole_wh
from market.agents.ports import DeviceError, SetPoints, Telemetry
from market.agents.simulated_house import Conditions, OneMassHouse, SimulatedHouse
from market.homes.checks import FloatArray
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.local_time import Ints
from market.units import WH_PER_KWH

NORMAL_MODE = SetPoints(until_s=0)

CAR_SPARE_WH: Final = 30_000
"""Room in a steered car beyond its need. A car that nobody steers leaves full, so it has no such room."""


@dataclass(frozen=True, slots=True, eq=False)
class Surroundings:
    """The given conditions in T slots: a home's load and sun in Wh, and the weather if known; (T,).

    `sunshine` is the sun on the windows, from 0 to 1. Without it, the sun does not warm the house.
    """

    starts: range
    zone: tzinfo
    load_wh: Sequence[int] | Ints
    sun_wh: Sequence[int] | Ints
    outdoor_c: Sequence[float] | FloatArray | None = None
    sunshine: Sequence[float] | FloatArray | None = None


class SimulatedDevices:
    """One home's simulated `Devices`. Each `read` advances the simulation to the time of the reading.

    Use and sun are constant within a slot. At its end the state is rounded as a reading keeps it, so devices
    that begin from a reading go on exactly as those that made it. Without weather there is no heat pump.

    Parameters
    ----------
    floor_share : the level at which the inverter stops discharging in normal mode; None: the family's reserve
    heat_loss : the heat that the house loses, as a multiple of what plans assume
    house : the rooms, with their own temperature; None: the house that plans assume, apart from `heat_loss`
    is_cooling : the thermostat's mode; None: it cools if the family has turned cooling on

    Attributes
    ----------
    counted_s, counted_wh : when the last slot that is over began, and the meter's import less export in it
    """

    def __init__(
        self,
        household: Household,
        around: Surroundings,
        *,
        state: DeviceState | None = None,
        at_s: int,
        floor_share: float | None = None,
        heat_loss: float = 1.0,
        house: SimulatedHouse | None = None,
        is_cooling: bool | None = None,
    ) -> None:
        state = state or DeviceState()
        self.counted_s = self.counted_wh = 0
        self._home = household
        self._around = around
        self._at_s = at_s
        self._pump = None if around.outdoor_c is None else household.heat_pump
        self._points = NORMAL_MODE
        self._meter_wh = 0.0
        self._car_spare_wh = 0
        self._floor_share = floor_share
        capacity_wh = 0.0 if household.battery is None else household.battery.capacity_kwh * WH_PER_KWH
        self._stored_wh = min(state.stored_wh, capacity_wh)
        self._car_wh = float(state.car_wh)
        self._is_cooling = bool(self._pump and self._pump.cooling) and is_cooling is not False
        self._usual_c = 0.0 if self._pump is None else self._pump.usual_c(is_cooling=self._is_cooling)
        indoor_c = self._usual_c if state.indoor_c is None else state.indoor_c
        self._house = house or OneMassHouse(indoor_c, heat_loss=heat_loss)
        self._begin_slot()

    def read(self, at_s: int) -> Telemetry:
        """Advance to `at_s`; return the state then, and the mean powers since the last reading.

        Raises `DeviceError` for a time of which the surroundings know nothing.
        """
        starts = self._around.starts
        mean_s = max(at_s - self._at_s, 0)
        if self._at_s < starts.start or max(at_s, self._at_s) > starts.stop:
            raise DeviceError(f"{self._home.home}: the measurements of this simulation have ended")
        load_w, sun_w, battery_w, car_w, pump_w = self._advance_to(at_s) if mean_s else self._powers_w(1)
        has_battery, has_car = self._home.battery is not None, self._home.car is not None
        return Telemetry(
            at_s=at_s,
            mean_s=mean_s,
            grid_w=load_w - sun_w + battery_w + car_w + pump_w,
            sun_w=sun_w,
            battery_w=battery_w if has_battery else None,
            stored_wh=self._stored_wh if has_battery else None,
            car_w=car_w if has_car else None,
            car_is_plugged_in=self._is_plugged_in if has_car else None,
            heat_pump_w=None if self._pump is None else pump_w,
            indoor_c=None if self._pump is None else self._house.measured_c(),
            outdoor_c=None if self._pump is None else self._reported_c,
            is_cooling=self._is_cooling,
            swing_k=0.0,
        )

    def apply(self, set_points: SetPoints) -> None:
        """Obey set points from the last reading on, until they expire."""
        self._points = set_points
        if set_points.car_w is not None:
            self._car_spare_wh = CAR_SPARE_WH

    def release(self) -> None:
        """Return to normal mode."""
        self._points = NORMAL_MODE

    close = release

    def _advance_to(self, at_s: int) -> Sequence[float]:
        """Advance to `at_s`, and return the mean powers on the way."""
        means_w, mean_s = [0.0] * 5, at_s - self._at_s
        while self._at_s < at_s:
            until_s = self._points.until_s if self._points.until_s > self._at_s else at_s
            for_s = min(at_s, until_s, self._ends_s) - self._at_s
            powers_w = self._powers_w(for_s)
            self._advance(for_s, *powers_w)
            if for_s == mean_s:
                return powers_w
            means_w = [mean + w * for_s / mean_s for mean, w in zip(means_w, powers_w, strict=True)]
        return means_w

    def _begin_slot(self) -> None:
        around, slot_s = self._around, self._around.starts.step
        place = (self._at_s - around.starts.start) // slot_s
        self._ends_s = around.starts.start + (place + 1) * slot_s
        last = len(around.starts) - 1
        before = min(max(place - 1, 0), last)
        place = min(max(place, 0), last)
        self._load_w = float(around.load_wh[place]) * 3600 / slot_s
        self._sun_w = float(around.sun_wh[place]) * 3600 / slot_s
        if around.outdoor_c is not None:  # a slot's mean is reported once it is over: nobody sees the future
            self._reported_c = float(around.outdoor_c[before])
            sunshine = 0.0 if around.sunshine is None else float(around.sunshine[place])
            self._conditions = Conditions(float(around.outdoor_c[place]), sunshine, self._load_w)
        self._is_plugged_in = self._car_is_home(self._ends_s - slot_s)
        if not self._is_plugged_in:
            self._car_wh = 0.0

    def _car_is_home(self, start_s: int) -> bool:
        """Tell whether the car is at home in a slot, by its usual times or because of a "ready by" wish."""
        car, wish, slot_s = self._home.car, self._home.car_wish, self._around.starts.step
        if car is None:
            return False
        waits = wish is not None and not wish.at_once and start_s + slot_s <= wish.until_s
        end_s = wish.until_s if wish is not None and waits else start_s + slot_s
        leaves_s = car.departures(Outlook(range(start_s, end_s, slot_s), self._around.zone))
        return bool(leaves_s[0]) or (waits and not leaves_s.any())

    def _powers_w(self, for_s: int) -> tuple[float, float, float, float, float]:
        """Return the mean power of use, sun, battery, car and heat pump in the next seconds."""
        points = self._points if self._points.until_s > self._at_s else NORMAL_MODE
        car_w = self._car_w(points.car_w, for_s / 3600)
        pump_w = self._pump_w(points.heat_pump_c)
        spare_w = self._sun_w - self._load_w - car_w - pump_w
        battery_w = self._battery_w(points.battery_w, spare_w, for_s / 3600)
        over_w = battery_w - spare_w - self._home.connection_kw * WH_PER_KWH
        powers_w = [battery_w, car_w, pump_w]
        for place, power_w in enumerate(powers_w):
            cut_w = max(min(over_w, power_w), 0.0)
            powers_w[place], over_w = power_w - cut_w, over_w - cut_w
        battery_w, car_w, pump_w = powers_w
        used_w, limit_w = self._load_w + car_w + pump_w, self._home.export_limit_w
        battery_w = max(battery_w, -used_w - limit_w)
        return self._load_w, min(self._sun_w, used_w + battery_w + limit_w), battery_w, car_w, pump_w

    def _battery_w(self, asked_w: float | None, spare_w: float, hours: float) -> float:
        if (battery := self._home.battery) is None:
            return 0.0
        floor_share = battery.reserve_share if self._floor_share is None else self._floor_share
        if asked_w is None:
            asked_w = spare_w
        elif battery.has_modes_only:
            if asked_w > 0:
                asked_w = math.inf
            elif asked_w < 0:
                asked_w = spare_w
            else:
                asked_w = max(spare_w, 0.0)
        else:
            floor_share = 0.0
        capacity_wh, most_w = battery.capacity_kwh * WH_PER_KWH, battery.power_kw * WH_PER_KWH
        room_w = max(capacity_wh - self._stored_wh, 0.0) / battery.efficiency / hours
        left_w = max(self._stored_wh - floor_share * capacity_wh, 0.0) * battery.efficiency / hours
        return max(min(asked_w, most_w, room_w), -min(most_w, left_w))

    def _car_w(self, asked_w: float | None, hours: float) -> float:
        car, wish = self._home.car, self._home.car_wish
        if car is None or not self._is_plugged_in or (asked_w is not None and asked_w < car.least_w):
            return 0.0
        wished_wh = wish.need_wh if wish is not None and wish.holds(self._at_s) else 0
        room_w = (max(car.need_kwh * WH_PER_KWH, wished_wh) + self._car_spare_wh - self._car_wh) / hours
        return max(min(math.inf if asked_w is None else asked_w, car.power_kw * WH_PER_KWH, room_w), 0.0)

    def _pump_w(self, target_c: float | None) -> float:
        """Return the steady power that brings the rooms to a temperature by the end of the slot."""
        if self._pump is None:
            return 0.0
        target_c = self._usual_c if target_c is None else target_c
        needed_w = self._house.needed_w(target_c, self._ends_s - self._at_s, self._conditions)
        return min(max(-needed_w if self._is_cooling else needed_w, 0.0), self._pump.power_kw * WH_PER_KWH)

    def _advance(
        self, for_s: int, load_w: float, sun_w: float, battery_w: float, car_w: float, pump_w: float
    ) -> None:
        """Advance the devices' state by some seconds at these powers."""
        hours = for_s / 3600
        self._meter_wh += (load_w - sun_w + battery_w + car_w + pump_w) * hours
        self._car_wh += car_w * hours
        if (battery := self._home.battery) is not None:
            gain = battery.efficiency if battery_w > 0 else 1 / battery.efficiency
            self._stored_wh = max(self._stored_wh + battery_w * gain * hours, 0.0)
        if self._pump is not None:
            self._house.advance(for_s, -pump_w if self._is_cooling else pump_w, self._conditions)
        self._at_s += for_s
        if self._at_s == self._ends_s:
            self.counted_s = self._ends_s - self._around.starts.step
            self.counted_wh = whole_wh(self._meter_wh)
            self._meter_wh = 0.0
            self._stored_wh, self._car_wh = whole_wh(self._stored_wh), whole_wh(self._car_wh)
            if self._pump is not None:
                self._house.indoor_c = round(self._house.indoor_c, 3)
            self._begin_slot()
