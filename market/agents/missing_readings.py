"""Name the reading for lack of which a device is not steered."""

from functools import reduce

from market.agents.ports import Telemetry
from market.agents.wording import both, device_label
from market.households.household import Household
from market.households.kinds import KINDS
from wattloom.messages import Message, Text


def missing_readings(home: Household, seen: Telemetry, *, has_weather: bool) -> dict[str, Message]:
    """Return a sentence by each device that lacks a reading; `has_weather` replaces an outdoor sensor."""
    found: dict[str, Message] = {}
    for kind in KINDS:
        if not kind.is_in(home) or (kind.presence_field and getattr(seen, kind.presence_field) is False):
            continue
        missing: list[Text] = [
            words for field, words in kind.needed_readings.items() if getattr(seen, field) is None
        ]
        if kind.needs_weather and not has_weather and seen.outdoor_c is None:
            missing.append(Message("the outdoor temperature (from a sensor or a weather entity)"))
        if missing:
            found[kind.name] = Message(
                "%(device)s is not steered, because nothing reports %(readings)s",
                device=device_label(kind.name),
                readings=reduce(both, missing),
            )
    return found
