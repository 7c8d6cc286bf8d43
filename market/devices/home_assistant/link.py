"""A home's devices as entities of Home Assistant."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from identity import files
from market.agents.ports import DeviceError, SetPoints, Telemetry, Weather
from market.devices.home_assistant import appliances
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.controls import least_w
from market.devices.home_assistant.first_values import FirstValues
from market.devices.home_assistant.release import PACKAGE, release_package
from market.devices.home_assistant.steering import Steering
from market.devices.home_assistant.units import WATT_HOURS, WATTS, measured, number, to_celsius
from market.devices.home_assistant.values import COOL, domain_of
from market.devices.home_assistant.weather import read_weather
from market.devices.home_assistant.wiring import Wiring, digest, wirings_of
from market.devices.links import (
    BATTERY,
    CAR,
    COOLING,
    HEAT_PUMP,
    SET_POINT_OF,
    DeviceFaults,
    DeviceTraits,
    ReadBack,
    faults_of,
)
from market.devices.plausibility import NOISE_W
from market.devices.remedies import or_pick_anew
from market.devices.settings import HomeAssistantSettings
from market.devices.solar_sensor import SolarSensor
from wattloom.errors import WattloomError
from wattloom.messages import Message, Text

if TYPE_CHECKING:
    from market.households.appliances import Appliance
    from market.households.household import Household

SHORTEST_S: Final = 2
"""Shortest timer, s. Home Assistant starts timers at the last full second, so a shorter one may end at once.
"""


FRESH_S: Final = 60
"""If a reading's timestamp is younger than this, its age is not checked with a further request, s."""

DAYLIGHT_DEGREES: Final = 10
"""Elevation of the sun above which an inverter must be awake."""


class HomeAssistantDevices:
    """Reads and steers the entities that the settings name.

    Parameters
    ----------
    folder : the home's; it holds the family's own profiles, the first values and the release package
    pace : the agent's seconds per real second
    """

    def __init__(
        self,
        api: HomeAssistant,
        settings: HomeAssistantSettings,
        household: Callable[[], Household],
        *,
        folder: Path,
        pace: float = 1.0,
    ) -> None:
        self._api = api
        self._settings = settings
        self._household = household
        self._pace = pace
        self._folder = folder
        self._first = FirstValues(folder)
        self._wirings = wirings_of(settings, folder)
        battery = household().battery
        has_modes_only = BATTERY in self._wirings and self._wirings[BATTERY].profile.modes_only
        if has_modes_only and battery is not None and not battery.has_modes_only:
            advice = or_pick_anew(Message("add modes_only = true to [battery] in home.toml"))
            raise DeviceError("the battery takes no power; %(advice)s", advice=advice)
        self._steerings = {device: Steering(api, each, self._first) for device, each in self._wirings.items()}
        self._traits = {
            device: _traits(self._wirings[device])
            if device in self._wirings
            else DeviceTraits(is_steered=False)
            for device in SET_POINT_OF
            if getattr(settings, device) is not None
        }
        self._sun = SolarSensor(is_there=True)
        self._at_s = 0
        self._degrees = ""
        self._is_cooling = False
        self._room_c: float | None = None
        self._absent: list[str] = []
        self._sources: dict[str, list[EntityState]] = {}
        self._packaged: object = None

    def traits(self) -> Mapping[str, DeviceTraits]:
        """Return each device's traits, such as its delay and write budget, for the safety guard."""
        if self._in_mode(HEAT_PUMP) == COOLING:
            return self._traits | {HEAT_PUMP: _traits(self._wirings[COOLING])}
        return self._traits

    def read(self, at_s: int) -> Telemetry:
        """Return the entities' present values. A device with an unavailable entity has no reading."""
        self._at_s, self._degrees, self._absent, self._sources = at_s, self._api.check(), [], {}
        named, battery, car = self._settings, self._settings.battery, self._settings.car
        pump = named.heat_pump
        faults = faults_of(self._steerings, lambda device: self._steerings[device].read())
        thermostats = self._steerings[HEAT_PUMP].entities if HEAT_PUMP in self._steerings else None
        self._is_cooling = thermostats is not None and COOL in thermostats.shown().values()
        self._renew_package()
        grid_w = self._measure("grid_w", WATTS, named.grid, named.grid_minus)
        if grid_w is None:
            raise DeviceError(
                "%(entity)s is unavailable in Home Assistant; check the meter's connection",
                entity=self._absent[0],
            )
        battery_w = self._measure("battery_w", WATTS, battery.power, battery.power_minus) if battery else None
        if battery and battery_w and battery.power_positive == "discharging":
            battery_w = -battery_w
        grid_w = grid_w if named.grid_positive == "import" else -grid_w
        car_w = self._measure("car_w", WATTS, car.power if car else None)
        powers_w = {BATTERY: battery_w, CAR: car_w}
        sound = [k for k in self._steerings if k not in faults]
        faults |= faults_of(sound, lambda each: self._steerings[each].confirm(powers_w.get(each), grid_w))
        is_plugged_in = self._is_plugged_in()
        self._room_c = self._indoor_c()
        # Some chargers switch off, or their entities go, when the car leaves.
        present = {k: v for k, v in self._active().items() if k != CAR or is_plugged_in is not False}
        self._absent += [each for steering in present.values() for each in steering.entities.absent]
        by_hand = {k: v.notes for k, v in present.items() if v.is_by_hand and (k != CAR or is_plugged_in)}
        sun_w = self._sun_w(rest_w=grid_w - (battery_w or 0.0) - (car_w or 0.0))
        stored_wh = self._stored_wh()
        expected = {"sun_w": sun_w} | ({"battery_w": battery_w, "stored_wh": stored_wh} if battery else {})
        return Telemetry(
            at_s=at_s,
            grid_w=grid_w,
            sun_w=sun_w or 0.0,
            battery_w=battery_w,
            stored_wh=stored_wh,
            unavailable=tuple(field for field, value in expected.items() if value is None),
            other_batteries_w=self._other_batteries_w(),
            car_w=car_w,
            car_is_plugged_in=is_plugged_in,
            heat_pump_w=self._measure("heat_pump_w", WATTS, pump.power if pump else None),
            indoor_c=self._room_c,
            outdoor_c=self._celsius(named.outdoor),
            by_hand=tuple(by_hand),
            notes=(
                *(
                    Message("%(entity)s is unavailable in Home Assistant", entity=each)
                    for each in dict.fromkeys(self._absent)
                ),
                *(note for notes in by_hand.values() for note in notes),
                *(note for steering in self._steerings.values() for note in steering.warnings),
            ),
            ages_s=self._ages_s(),
            faults=_by_kind(faults),
            is_cooling=self._is_cooling,
            in_other_mode=tuple(device for device in by_hand if present[device].entities.in_other_mode),
            handed_back=tuple(device for device, steering in present.items() if steering.is_handed_back),
            normal_c=self._normal_c(),
        )

    def read_back(self, device: str, *, is_release: bool) -> ReadBack:
        """Return whether a device's entities show the last command."""
        return self._active()[device].read_back(is_release=is_release)

    def weather(self, at_s: int) -> Weather | None:  # noqa: ARG002 - the port names it
        """Read the solar and weather forecasts from the entities in the settings; None if there are none."""
        return read_weather(self._api, self._settings)

    def apply(self, set_points: SetPoints) -> None:
        """Steer each device that has a set point, and release the others, even if one of them fails."""
        lasts_s = max(math.ceil((set_points.until_s - self._at_s) / self._pace), SHORTEST_S)
        values = {self._in_mode(each): getattr(set_points, field) for each, field in SET_POINT_OF.items()}

        def steer(device: str) -> None:
            if (value := values.get(device)) is None:
                self._steerings[device].release()
            else:
                self._steerings[device].apply(value, lasts_s, self._household(), self._degrees, self._room_c)

        if faults := faults_of(self._steerings, steer):
            raise DeviceFaults(_by_kind(faults))

    def check_start(self, appliance: Appliance) -> int | None:
        """Raise `DeviceError` unless the appliance's entity can take a start; return its last start."""
        return appliances.check_start(self._api, appliance)

    def start(self, appliance: Appliance) -> None:
        """Press the appliance's button, turn its switch on, or run its script."""
        appliances.start(self._api, appliance)

    def release(self) -> None:
        """Release every device, continuing with the others if one fails."""
        self._api.check(clock=False)
        if faults := faults_of(self._steerings, lambda device: self._steerings[device].release()):
            raise DeviceFaults(_by_kind(faults))

    def close(self) -> None:
        """End the connection."""
        self._api.close()

    def _in_mode(self, device: str) -> str:
        """Return the name of the steering that serves a device in its present mode."""
        return COOLING if device == HEAT_PUMP and self._is_cooling and COOLING in self._steerings else device

    def _active(self) -> dict[str, Steering]:
        return {each: self._steerings[self._in_mode(each)] for each in self._steerings if each != COOLING}

    def _other_batteries_w(self) -> float | None:
        """Return the sum of the other batteries that have a reading; None if none has."""
        powers_w = [
            power_w if each.power_positive == "charging" else -power_w
            for each in self._settings.other_batteries
            if (power_w := self._measure("other_batteries_w", WATTS, each.power, each.power_minus))
            is not None
        ]
        return sum(powers_w) if powers_w else None

    def _renew_package(self) -> None:
        """Keep the package in the home's folder up to date, since warnings tell the family to install it."""
        found = [self._first.of(device).values for device in self._steerings]
        if found and found != self._packaged:
            file = self._folder / PACKAGE
            package = release_package(self._settings, self._folder).encode()
            with suppress(OSError, WattloomError):  # a full disk must not end the readings
                if not file.exists() or file.read_bytes() != package:
                    files.replace(file, package, mode=files.PUBLIC)
                self._packaged = found

    def _measure(
        self, field: str, units: Mapping[str, float], entity_id: str | None, minus: str | None = None
    ) -> float | None:
        """Return a sensor's value minus that of the optional second sensor; None if either is unavailable."""
        sensors = [self._api.state(each) for each in (entity_id, minus) if each]
        values = [value for each in sensors if (value := measured(each, units)) is not None]
        self._absent += [each.entity_id for each in sensors if not each.is_available]
        if not values or len(values) < len(sensors):
            return None
        self._sources[field] = sensors
        return values[0] - sum(values[1:])

    def _sun_w(self, *, rest_w: float) -> float | None:
        """Return the solar power. Without a reading it is unknown only by day, as many inverters sleep.

        `rest_w` is the home's use less its sun, so it is negative only while the sun shines.
        """
        if self._settings.sun is None:
            return 0.0
        absent = list(self._absent)
        sun_w = self._measure("sun_w", WATTS, self._settings.sun)
        now_s = self._at_s / self._pace
        if sun_w is not None:
            self._sun.note(sun_w, now_s)
            return sun_w
        sky = self._api.find("sun.sun")
        elevation = None if sky is None else number(sky, "elevation")
        if elevation is None:
            is_asleep = self._sun.may_be_zero(-rest_w, now_s)
        else:
            is_asleep = elevation < DAYLIGHT_DEGREES and rest_w > -NOISE_W
        if not is_asleep:
            return None
        self._absent = absent
        return 0.0

    def _ages_s(self) -> dict[str, float]:
        """Return each reading's age, if known. Of two sensors the newer counts, as one may stay at zero."""
        ages_s = {
            each.entity_id: max(time.time() - each.last_reported.timestamp(), 0.0)
            for sensors in self._sources.values()
            for each in sensors
            if each.last_reported is not None
        }
        if old := [entity_id for entity_id, age_s in ages_s.items() if age_s > FRESH_S]:
            ages_s = {entity_id: age_s for entity_id, age_s in ages_s.items() if age_s <= FRESH_S}
            with suppress(DeviceError):
                ages_s |= zip(old, self._api.ages_s(old) or (), strict=False)
        known = {
            field: [ages_s[each.entity_id] for each in sensors if each.entity_id in ages_s]
            for field, sensors in self._sources.items()
        }
        return {field: min(each) for field, each in known.items() if each}

    def _is_absent(self, device: str) -> bool:
        return device in self._steerings and bool(self._steerings[device].entities.absent)

    def _stored_wh(self) -> float | None:
        named = self._settings.battery
        battery = self._household().battery
        if named is None or battery is None or self._is_absent(BATTERY):
            return None
        return self._measure("stored_wh", {**WATT_HOURS, "%": 10 * battery.capacity_kwh}, named.level)

    def _is_plugged_in(self) -> bool | None:
        if (car := self._settings.car) is None or car.plugged_in is None:
            return None
        unplugged = self._wirings[CAR].profile.unplugged if CAR in self._wirings else ("off",)
        if domain_of(car.plugged_in) != "sensor":
            unplugged = ("off",)
        elif unplugged == ("off",):
            raise DeviceError(
                "%(entity)s needs a profile that lists its states; choose a binary sensor",
                entity=car.plugged_in,
            )
        contact = self._api.state(car.plugged_in)
        if not contact.is_available:
            self._absent.append(contact.entity_id)
            return None
        if contact.state in unplugged:
            return False
        return None if self._is_absent(CAR) else True

    def _indoor_c(self) -> float | None:
        if (named := self._settings.heat_pump) is None:
            return None
        if named.indoor is not None or HEAT_PUMP not in self._steerings:
            return self._celsius(named.indoor)
        for entity_id, state in self._steerings[HEAT_PUMP].entities.states.items():
            if (value := number(state, "current_temperature")) is not None:
                return to_celsius(value, self._degrees, entity_id)
        return None

    def _normal_c(self) -> float | None:
        """Return the thermostat's normal target in its present mode; None without a thermostat."""
        device = self._in_mode(HEAT_PUMP)
        if device not in self._steerings:
            return None
        for entity_id, value in (self._first.of(device).values | self._wirings[device].fixed).items():
            if entity_id in self._wirings[device].restored and isinstance(value, float | int):
                return to_celsius(value, self._degrees, entity_id)
        return None

    def _celsius(self, entity_id: str | None) -> float | None:
        if entity_id is None:
            return None
        sensor = self._api.state(entity_id)
        if (value := number(sensor)) is None:
            self._absent.append(sensor.entity_id)
        return None if value is None else to_celsius(value, sensor.unit, sensor.entity_id)


def _by_kind(faults: Mapping[str, Text]) -> dict[str, Text]:
    return {HEAT_PUMP if each == COOLING else each: fault for each, fault in faults.items()}


def _traits(wiring: Wiring) -> DeviceTraits:
    profile = wiring.profile
    return DeviceTraits(
        delay_s=profile.delay_s,
        reading_s=profile.reading_s,
        writes_per_day=profile.writes_per_day,
        has_timeout=False,  # `lasts_s` is far longer than a set point
        has_power=not profile.modes_only,
        can_discharge="discharge" in profile.modes,
        takes_sun=profile.takes_sun,
        min_w=least_w(wiring),
        profile=wiring.named.profile or "",
        digest=digest(wiring.named, profile.modes),
    )
