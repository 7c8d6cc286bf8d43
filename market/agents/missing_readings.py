"""Name the reading for lack of which a device is not steered."""

from market.agents.ports import Telemetry
from market.households.household import Household


def missing_readings(home: Household, seen: Telemetry, *, has_weather: bool) -> dict[str, str]:
    """Return a sentence by each device that lacks a reading; `has_weather` replaces an outdoor sensor."""
    outdoor = "the outdoor temperature (from a sensor or a weather entity)"
    needs = {
        "battery": (home.battery, {"its level": seen.stored_wh, "its power": seen.battery_w}),
        "car": (
            home.car and seen.car_is_plugged_in is not False,  # some chargers go silent without a car
            {"its charging power": seen.car_w, "whether it is plugged in": seen.car_is_plugged_in},
        ),
        "heat_pump": (
            home.heat_pump,
            {"the room temperature": seen.indoor_c, outdoor: has_weather or seen.outdoor_c},
        ),
    }
    found = {}
    for device, (is_there, readings) in needs.items():
        if is_there and (missing := [name for name, value in readings.items() if value is None]):
            lacking = " and ".join(missing)
            found[device] = (
                f"the {device.replace('_', ' ')} is not steered, because nothing reports {lacking}"
            )
    return found
