"""A home's devices as entities of Home Assistant."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Final

from market.agents.ports import DeviceError, SetPoints, Telemetry, Weather
from market.devices.home_assistant.api import HomeAssistant, NotFound
from market.devices.home_assistant.controls import controls_of
from market.devices.home_assistant.steering import Steering
from market.devices.home_assistant.units import WATT_HOURS, WATTS, measured, number, to_celsius
from market.devices.home_assistant.weather import read_weather
from market.devices.links import BATTERY, CAR, HEAT_PUMP, SET_POINT_OF
from market.devices.settings import HomeAssistantSettings

if TYPE_CHECKING:
    from market.agents.household import Household

SHORTEST_S: Final = 2
"""Shortest timer, s. Home Assistant starts timers at the last full second, so a shorter one may end at once.
"""


class HomeAssistantDevices:
    """Reads and steers the entities that the settings name; `pace` is the agent's seconds per real second."""

    def __init__(
        self,
        api: HomeAssistant,
        settings: HomeAssistantSettings,
        household: Callable[[], Household],
        *,
        pace: float = 1.0,
    ) -> None:
        self._api, self._settings, self._household, self._pace = api, settings, household, pace
        controls = controls_of(settings)
        self._steerings = {device: Steering(api, device, control) for device, control in controls.items()}
        self._at_s, self._degrees = 0, ""
        self._absent: list[str] = []

    def read(self, at_s: int) -> Telemetry:
        """Return the entities' present values. A device with an unavailable entity has no reading."""
        self._at_s, self._degrees, self._absent = at_s, self._api.check(), []
        named, battery, car = self._settings, self._settings.battery, self._settings.car
        for steering in self._steerings.values():
            steering.read()
            self._absent += steering.absent
        grid_w = self._measure(named.grid, WATTS)
        if grid_w is None:
            raise DeviceError(f"{named.grid} is unavailable in Home Assistant; check the meter's connection")
        battery_w = self._measure(battery.power, WATTS) if battery else None
        if battery and battery_w and battery.power_positive == "discharging":
            battery_w = -battery_w
        is_plugged_in = self._is_plugged_in()
        by_hand = {
            device: steering.notes
            for device, steering in self._steerings.items()
            if steering.is_by_hand and (device != CAR or is_plugged_in)  # some switch off when the car leaves
        }
        return Telemetry(
            at_s=at_s,
            grid_w=grid_w if named.grid_positive == "import" else -grid_w,
            sun_w=self._measure(named.sun, WATTS) or 0.0,
            battery_w=battery_w,
            stored_wh=self._stored_wh(),
            car_w=self._measure(car.power, WATTS) if car else None,
            car_is_plugged_in=is_plugged_in,
            heat_pump_w=self._measure(named.heat_pump.power, WATTS) if named.heat_pump else None,
            indoor_c=self._indoor_c(),
            outdoor_c=self._outdoor_c(),
            by_hand=tuple(by_hand),
            notes=(
                *(f"{each} is unavailable in Home Assistant" for each in dict.fromkeys(self._absent)),
                *(note for notes in by_hand.values() for note in notes),
            ),
        )

    def weather(self, at_s: int) -> Weather | None:  # noqa: ARG002 - the port names it
        """Read the solar and weather forecasts from the entities in the settings; None if there are none."""
        return read_weather(self._api, self._settings)

    def apply(self, set_points: SetPoints) -> None:
        """Steer each device that has a set point, and release the others."""
        lasts_s = max(math.ceil((set_points.until_s - self._at_s) / self._pace), SHORTEST_S)
        for device, steering in self._steerings.items():
            if (value := getattr(set_points, SET_POINT_OF[device])) is None:
                steering.release()
            else:
                steering.apply(value, lasts_s, self._household(), self._degrees)

    def release(self) -> None:
        """Release every device. A missing entity raises `NotFound` only after the others are released."""
        self._api.check(clock=False)
        missing: list[NotFound] = []
        for steering in self._steerings.values():
            try:
                steering.release()
            except NotFound as error:
                missing.append(error)
        if missing:
            raise missing[0]

    def close(self) -> None:
        """End the connection."""
        self._api.close()

    def _measure(self, entity_id: str | None, units: Mapping[str, float]) -> float | None:
        value = None if entity_id is None else measured(self._api.state(entity_id), units)
        if entity_id is not None and value is None:
            self._absent.append(entity_id)
        return value

    def _stored_wh(self) -> float | None:
        named, battery = self._settings.battery, self._household().battery
        if named is None or battery is None or self._steerings[BATTERY].absent:
            return None
        return self._measure(named.level, {**WATT_HOURS, "%": 10 * battery.capacity_kwh})

    def _is_plugged_in(self) -> bool | None:
        if self._settings.car is None:
            return None
        contact = self._api.state(self._settings.car.plugged_in)
        if not contact.is_available:
            self._absent.append(contact.entity_id)
        return contact.state == "on" if contact.is_available and not self._steerings[CAR].absent else None

    def _indoor_c(self) -> float | None:
        if (named := self._settings.heat_pump) is None:
            return None
        value = number(self._steerings[HEAT_PUMP].states[named.thermostat], "current_temperature")
        return None if value is None else to_celsius(value, self._degrees, named.thermostat)

    def _outdoor_c(self) -> float | None:
        if self._settings.outdoor is None:
            return None
        sensor = self._api.state(self._settings.outdoor)
        if (value := number(sensor)) is None:
            self._absent.append(sensor.entity_id)
        return None if value is None else to_celsius(value, sensor.unit, sensor.entity_id)
