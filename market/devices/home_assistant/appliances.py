"""Start an appliance through a button, switch or script of Home Assistant. Nothing here switches one off."""

import re
from datetime import datetime

from market.agents.ports import AlreadyOn, DeviceError
from market.devices.home_assistant.api import HomeAssistant
from market.households.appliances import STARTING_ENTITY, Appliance


def check_start(api: HomeAssistant, appliance: Appliance) -> int | None:
    """Raise `DeviceError` unless the appliance's entity can take a start now.

    Returns the time at which its button was last pressed or its script last ran, in Unix seconds.
    """
    if not re.fullmatch(STARTING_ENTITY, appliance.started_by):
        raise DeviceError("no button, switch or script of Home Assistant is named; add one to its settings")
    api.check()
    entity = api.state(appliance.started_by)
    if entity.state == "unavailable":
        raise DeviceError(
            "%(entity)s is unavailable in Home Assistant; check that remote start is allowed",
            entity=entity.entity_id,
        )
    if entity.state == "on":
        raise AlreadyOn("%(entity)s is on already", entity=entity.entity_id)
    # A button's state is the time of its last press, and "unknown" before the first.
    last_start = entity.attributes.get("last_triggered") or entity.state
    try:
        return int(datetime.fromisoformat(str(last_start)).timestamp())
    except ValueError:
        return None


def start(api: HomeAssistant, appliance: Appliance) -> None:
    """Press the appliance's button, turn its switch on, or run its script."""
    domain = appliance.started_by.partition(".")[0]
    action = "press" if domain.endswith("button") else "turn_on"
    api.call_once(f"{domain}.{action}", {"entity_id": appliance.started_by})
