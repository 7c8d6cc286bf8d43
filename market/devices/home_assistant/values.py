"""Read, compare and set the values of writable Home Assistant entities."""

import math
from typing import Any, Final

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.units import number
from wattloom.messages import Message, Text

Value = float | str
Values = dict[str, Value]
"""Entity values by entity ID."""

PRECISION: Final = 0.01
"""Tolerance for comparing numbers: some integrations store them with single precision."""

HEAT: Final = "heat"
COOL: Final = "cool"
AUTO: Final = "auto"
HEAT_COOL: Final = "heat_cool"
COOLING_MODES: Final = (COOL, HEAT_COOL, "dry")
"""A thermostat that offers one of these modes may also cool in the mode `auto`."""

LEAST_FAHRENHEIT: Final = 40
"""A thermostat's target from this number on is in °F."""

_NUMERIC: Final = ("number", "sensor", "climate")


def domain_of(entity_id: str) -> str:
    """Return an entity's domain; a helper such as `input_number` counts as the domain that it imitates."""
    return entity_id.partition(".")[0].removeprefix("input_").replace("boolean", "switch")


def shown(entity: EntityState, *, cools: bool = False, heats_in_auto: bool = False) -> Value | None:
    """Return the value that an entity was set to; None while it is unavailable.

    A thermostat shows its target for heating, or with `cools` for cooling. In another mode it shows the mode.
    """
    domain = domain_of(entity.entity_id)
    if domain == "climate":
        target = number(entity, "temperature")
        is_in_mode = entity.state == COOL if cools else _only_heats(entity, heats_in_auto=heats_in_auto)
        return entity.state if entity.is_available and (not is_in_mode or target is None) else target
    if domain in _NUMERIC:
        return number(entity)
    return entity.state if entity.is_available else None


def _only_heats(thermostat: EntityState, *, heats_in_auto: bool) -> bool:
    if thermostat.state != AUTO:
        return thermostat.state == HEAT
    modes = thermostat.attributes.get("hvac_modes") or COOLING_MODES
    return heats_in_auto or not any(mode in modes for mode in COOLING_MODES)


def rounding_step(written: Value, now: Value) -> float | None:
    """Return the step to which a thermostat would round `written` to show `now`; None if there is none."""
    if isinstance(written, str) or isinstance(now, str):
        return None
    if written >= LEAST_FAHRENHEIT:  # a unit that works in whole °C is up to 1 °F off
        return 1.0 if abs(now - written) < 1 + PRECISION else None
    for step in (0.5, 1.0):
        if abs(math.remainder(now, step)) < PRECISION and abs(now - written) < step - PRECISION:
            return step
    return None


def typed(entity_id: str, value: Value) -> Value:
    """Convert a configured value to the type that its entity accepts; raise `DeviceError` if invalid."""
    if domain_of(entity_id) in _NUMERIC:
        try:
            if math.isfinite(float(value)):
                return float(value)
        except ValueError:
            pass
        raise DeviceError(
            "%(entity)s cannot be set to %(value)s; write a number", entity=entity_id, value=repr(value)
        )
    if domain_of(entity_id) == "switch" and value not in ("on", "off"):
        raise DeviceError(
            "%(entity)s cannot be set to %(value)s; write on or off", entity=entity_id, value=repr(value)
        )
    return value if isinstance(value, str) else as_text(value)


def as_text(value: Value | None) -> str:
    """Format an entity's value."""
    return f"{value:.10g}" if isinstance(value, float | int) else (value or "nothing")[:60]


def in_message(value: Value | None) -> Text:
    """Return an entity's value, or the word for its absence, as the value of a message."""
    return Message("nothing") if value in (None, "") else as_text(value)


def is_same(one: Value | None, other: Value | None) -> bool:
    """Tell whether two entity values are equal; numbers may differ by less than `PRECISION`."""
    if isinstance(one, float | int) and isinstance(other, float | int):
        return abs(one - other) < PRECISION
    return one == other


def action_for(entity_id: str, value: Value) -> tuple[str, dict[str, Any]]:
    """Return the action that gives an entity a value, and its data."""
    domain = entity_id.partition(".")[0]
    data = {"entity_id": entity_id}
    if domain == "climate":
        return "climate.set_temperature", {**data, "temperature": value}
    if domain.endswith("number"):
        return f"{domain}.set_value", {**data, "value": value}
    if domain.endswith("select"):
        return f"{domain}.select_option", {**data, "option": value}
    return f"{domain}.turn_{value}", data


def stepped(entity: EntityState, value: float) -> float | None:
    """Round towards zero to a step of a number entity; None if the result is below its minimum."""
    low, high, step = (number(entity, name) for name in ("min", "max", "step"))
    value = min(value, high) if high is not None else value
    value = max(value, low) if low is not None and low < 0 else value
    if step := step or float(entity.unit == "A"):
        value = round(math.trunc(value / step + math.copysign(1e-6, value)) * step, 6) + 0.0
    return None if low is not None and value < low else value
