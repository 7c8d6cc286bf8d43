"""Name the reading for lack of which a device is not steered."""

from market.agents.ports import Telemetry
from market.households.household import Household
from market.households.kinds import KINDS


def missing_readings(home: Household, seen: Telemetry, *, has_weather: bool) -> dict[str, str]:
    """Return a sentence by each device that lacks a reading; `has_weather` replaces an outdoor sensor."""
    found: dict[str, str] = {}
    for kind in KINDS:
        if not kind.is_in(home) or (kind.presence_field and getattr(seen, kind.presence_field) is False):
            continue
        missing = [words for field, words in kind.needed_readings.items() if getattr(seen, field) is None]
        if kind.needs_weather and not has_weather and seen.outdoor_c is None:
            missing.append("the outdoor temperature (from a sensor or a weather entity)")
        if missing:
            lacking = " and ".join(missing)
            found[kind.name] = f"the {kind.label} is not steered, because nothing reports {lacking}"
    return found
