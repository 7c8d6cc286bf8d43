"""How a set point becomes values of entities, for each kind of device; pure functions of their states."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Protocol

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.units import WATTS, factor, from_celsius, number, to_celsius
from market.devices.links import BATTERY, CAR, HEAT_PUMP
from market.devices.settings import BatteryEntities, CarEntities, HeatPumpEntities, HomeAssistantSettings

if TYPE_CHECKING:
    from market.agents.household import Household

Value = float | str
Values = dict[str, Value]
"""Entity values by entity ID, in the order in which they are written."""

States = Mapping[str, EntityState]

PRECISION: Final = 0.01
"""Tolerance for comparing numbers: some integrations store them with single precision."""


class Control(Protocol):
    """The interface that turns one device's set point into values of Home Assistant's entities."""

    @property
    def entity_ids(self) -> tuple[str, ...]:
        """The IDs of the entities that this control writes."""

    @property
    def normal(self) -> Values:
        """The values of the normal mode."""

    @property
    def is_forced(self) -> str:
        """A Jinja expression: the device is in a state that we may have set."""

    def values(self, set_point: float, states: States, household: Household, degrees: str, /) -> Values:
        """Return the values for a set point; `degrees` is Home Assistant's unit of temperature."""


def controls_of(settings: HomeAssistantSettings) -> dict[str, Control]:
    """Return the control of each device that the settings name."""
    found: dict[str, Control | None] = {
        BATTERY: BatteryControl(settings.battery) if settings.battery else None,
        CAR: CarControl(settings.car) if settings.car else None,
        HEAT_PUMP: HeatPumpControl(settings.heat_pump) if settings.heat_pump else None,
    }
    return {device: control for device, control in found.items() if control is not None}


@dataclass(frozen=True)
class BatteryControl:
    """Steers a battery by mode and power.

    Power is written first, so no forced mode starts with an old one.
    """

    entities: BatteryEntities

    @property
    def entity_ids(self) -> tuple[str, ...]:
        """The IDs of the entities that this control writes."""
        return self.entities.set_point, self.entities.mode

    @property
    def normal(self) -> Values:
        """The values of the normal mode."""
        return {self.entities.mode: self.entities.normal}

    @property
    def is_forced(self) -> str:
        """A Jinja expression: the device is in a state that we may have set."""
        options = json.dumps([self.entities.charge, self.entities.discharge], ensure_ascii=False)
        return f"states('{self.entities.mode}') in {options}"

    def values(self, set_point: float, states: States, household: Household, _degrees: str) -> Values:
        """Return the values of the power and mode entities for a set point in W, rounded towards zero."""
        named, power = self.entities, states[self.entities.set_point]
        options = states[named.mode].attributes.get("options", ())
        for option in (named.normal, named.charge, named.discharge):
            if option not in options:
                raise DeviceError(f"{named.mode} has no option {option!r}; it has {', '.join(options)[:300]}")
        watts = factor(power, WATTS)
        if household.battery is not None:
            _check_scale(power, watts, 1_000 * household.battery.power_kw)
        if named.set_point_positive is not None and number(power, "min") == 0:
            raise DeviceError(
                f"{named.set_point} takes no negative value; name two options, for charge and discharge"
            )
        signed = {None: abs(set_point), "charging": set_point, "discharging": -set_point}
        value = _stepped(power, signed[named.set_point_positive] / watts)
        if value is None:
            value = _stepped(power, 0.0)
        if value is None:
            raise DeviceError(
                f"{named.set_point} cannot be set to 0; choose an entity that can hold the battery"
            )
        return {named.set_point: value, named.mode: named.discharge if set_point < 0 else named.charge}


@dataclass(frozen=True)
class CarControl:
    """Steers a charger by power or current. An optional switch pauses it below its minimum."""

    entities: CarEntities

    @property
    def entity_ids(self) -> tuple[str, ...]:
        """The IDs of the entities that this control writes."""
        return tuple(self.normal)

    @property
    def normal(self) -> Values:
        """The entities' values while nobody steers: the configured set point, and the switch on, if any."""
        switch = self.entities.switch
        return {self.entities.set_point: self.entities.normal, **({switch: "on"} if switch else {})}

    @property
    def is_forced(self) -> str:
        """A Jinja expression: the device is in a state that we may have set."""
        named = self.entities
        slowed = f"states('{named.set_point}') | float({named.normal}) < {named.normal} - {PRECISION}"
        return f"{slowed} or is_state('{named.switch}', 'off')" if named.switch else slowed

    def values(self, set_point: float, states: States, household: Household, _degrees: str) -> Values:
        """Return the charger's entity values for a set point in W, rounded down and at most `normal`.

        Without a switch it is at least the minimum.
        """
        named, entity = self.entities, states[self.entities.set_point]
        if entity.unit == "A" and named.phases is None:
            raise DeviceError(f"{named.set_point} is a current; add `phases` to [devices.home_assistant.car]")
        watts = factor(entity, {**WATTS, "A": (named.phases or 0) * named.volts})
        if household.car is not None:
            _check_scale(entity, watts, 1_000 * household.car.power_kw)
            if named.normal * watts < 0.9 * 1_000 * household.car.power_kw:
                raise DeviceError(
                    f"`normal` of the car is {named.normal:g} {entity.unit}, less than its power of"
                    f" {household.car.power_kw:g} kW, so it would be late; correct one of them"
                )
        # The rating of a charger is rounded: 11 kW are 15.94 A.
        value = _stepped(
            entity, min(1.01 * set_point / watts if entity.unit == "A" else set_point / watts, named.normal)
        )
        if named.switch is None:
            return {named.set_point: float(entity.attributes.get("min", 0)) if value is None else value}
        return {named.set_point: value, named.switch: "on"} if value else {named.switch: "off"}


@dataclass(frozen=True)
class HeatPumpControl:
    """Steers a thermostat's target, within `reach` of normal: a value further off is a person's setting."""

    entities: HeatPumpEntities

    @property
    def entity_ids(self) -> tuple[str, ...]:
        """The IDs of the entities that this control writes."""
        return (self.entities.thermostat,)

    @property
    def normal(self) -> Values:
        """The values of the normal mode."""
        return {self.entities.thermostat: self.entities.normal}

    @property
    def reach(self) -> float:
        """How far from normal a target may be: 3 K, or about as much in °F."""
        return 3.0 if self.entities.normal < 40 else 5.0

    @property
    def is_forced(self) -> str:
        """A Jinja expression: the device is in a state that we may have set."""
        target = f"state_attr('{self.entities.thermostat}', 'temperature') | float(0)"
        return f"{PRECISION} < (({target}) - {self.entities.normal}) | abs <= {self.reach} + {PRECISION}"

    def values(self, set_point: float, states: States, household: Household, degrees: str) -> Values:
        """Return the thermostat's target: its step nearest to the set point, within the comfort band."""
        named, pump = self.entities, household.heat_pump
        normal_c = to_celsius(named.normal, degrees, named.thermostat)
        if pump is None or not pump.low_c - 0.3 <= normal_c <= pump.high_c + 0.3:
            raise DeviceError(
                f"`normal` of the heat pump, {named.normal:g} {degrees}, is outside the comfort band"
            )
        step = number(states[named.thermostat], "target_temp_step") or (0.5 if degrees == "°C" else 1.0)
        low = max(from_celsius(pump.low_c, degrees), named.normal - self.reach)
        high = min(from_celsius(pump.high_c, degrees), named.normal + self.reach)
        first, last = math.ceil(low / step - 1e-6), math.floor(high / step + 1e-6)
        nearest = min(max(round(from_celsius(set_point, degrees) / step), first), last)
        return {named.thermostat: round(nearest * step, 2) if first <= last else named.normal}


def shown(entity: EntityState) -> Value | None:
    """Return the value that an entity was set to; None while it is unavailable."""
    domain = entity.entity_id.partition(".")[0]
    if domain == "climate":
        target = number(entity, "temperature")
        return entity.state if entity.state == "off" or (target is None and entity.is_available) else target
    if domain.endswith("number"):
        return number(entity)
    return entity.state if entity.is_available else None


def is_same(one: Value | None, other: Value | None) -> bool:
    """Tell whether two entity values are equal; numbers may differ by less than `PRECISION`."""
    if isinstance(one, float | int) and isinstance(other, float | int):
        return abs(one - other) < PRECISION
    return one == other


def action_for(entity_id: str, value: Value) -> tuple[str, dict[str, Any]]:
    """Return the action that gives an entity a value, and its data."""
    domain, data = entity_id.partition(".")[0], {"entity_id": entity_id}
    if domain == "climate":
        return "climate.set_temperature", {**data, "temperature": value}
    if domain.endswith("number"):
        return f"{domain}.set_value", {**data, "value": value}
    if domain.endswith("select"):
        return f"{domain}.select_option", {**data, "option": value}
    return f"{domain}.turn_{value}", data


def _stepped(entity: EntityState, value: float) -> float | None:
    """Round towards zero to a step of a number entity; None if the result is below its minimum."""
    low, high, step = (number(entity, name) for name in ("min", "max", "step"))
    value = min(value, high) if high is not None else value
    value = max(value, low) if low is not None and low < 0 else value
    if step:
        value = round(math.trunc(value / step + math.copysign(1e-6, value)) * step, 6) + 0.0
    return None if low is not None and value < low else value


def _check_scale(entity: EntityState, watts: float, rated_w: float) -> None:
    """Refuse an entity whose range shows that its unit is wrong by a factor of a thousand."""
    high = number(entity, "max")
    if high is not None and (
        high * watts < rated_w / 20 or (watts >= 1_000 and high * watts > 200 * rated_w)
    ):
        raise DeviceError(
            f"{entity.entity_id} goes up to {high:g} {entity.unit}, and the device has"
            f" {rated_w / 1_000:g} kW; W and kW seem to be mixed up, so correct its unit"
        )
