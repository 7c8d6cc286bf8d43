"""Convert entity values to Wattloom's units. Each entity must state its unit, which is never guessed."""

from collections.abc import Mapping
from typing import Final

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState

WATTS: Final = {"mW": 1e-3, "W": 1.0, "kW": 1e3, "MW": 1e6}
WATT_HOURS: Final = {"Wh": 1.0, "kWh": 1e3, "MWh": 1e6}
DEGREES: Final = {"°C": (1.0, 0.0), "°F": (1.8, 32.0), "K": (1.0, 273.15)}
"""For each temperature unit: its degrees per kelvin, and its value at 0 °C."""


def factor(entity: EntityState, units: Mapping[str, float]) -> float:
    """Return the factor from the entity's unit to ours; raise `DeviceError` if it is not in `units`."""
    if entity.unit in units:
        return units[entity.unit]
    known = ", ".join(units)
    if not entity.unit:
        raise DeviceError(
            "%(entity)s has no unit; choose an entity in %(units)s", entity=entity.entity_id, units=known
        )
    raise DeviceError(
        "%(entity)s has the unit %(unit)s; choose an entity in %(units)s",
        entity=entity.entity_id,
        unit=entity.unit[:20],
        units=known,
    )


def number(entity: EntityState, attribute: str | None = None) -> float | None:
    """Return the state or an attribute as a number; None while there is none."""
    value = entity.state if attribute is None else entity.attributes.get(attribute)
    if not entity.is_available or value is None:
        return None
    try:
        return float(value)
    except (TypeError, ValueError):
        raise DeviceError(
            "%(entity)s reads %(value)s; choose an entity with a number",
            entity=entity.entity_id,
            value=repr(str(value)[:40]),
        ) from None


def measured(entity: EntityState, units: Mapping[str, float]) -> float | None:
    """Return a sensor's value in our unit; None while it is unavailable."""
    value = number(entity)
    return None if value is None else value * factor(entity, units)


def to_celsius(value: float, unit: str, entity_id: str) -> float:
    """Convert a temperature from `unit` to °C; raise `DeviceError` for an unknown unit."""
    if unit not in DEGREES:
        raise DeviceError(
            "%(entity)s has no unit of temperature; choose an entity in %(units)s",
            entity=entity_id,
            units=", ".join(DEGREES),
        )
    per_kelvin, zero = DEGREES[unit]
    return (value - zero) / per_kelvin


def from_celsius(value_c: float, unit: str) -> float:
    """Convert a temperature from °C to `unit`, one of `DEGREES`."""
    per_kelvin, zero = DEGREES[unit]
    return value_c * per_kelvin + zero
