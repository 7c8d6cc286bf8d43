"""Start an appliance through a button or a switch of Home Assistant. Nothing here switches one off."""

import re

from market.agents.ports import AlreadyOn, DeviceError
from market.devices.home_assistant.api import HomeAssistant
from market.devices.home_assistant.values import domain_of
from market.households.appliances import STARTING_ENTITY, Appliance


def check_start(api: HomeAssistant, appliance: Appliance) -> None:
    """Raise `DeviceError` unless the appliance's entity can take a start now."""
    if not re.fullmatch(STARTING_ENTITY, appliance.started_by):
        raise DeviceError("no button or switch of Home Assistant is named; add one to its settings")
    api.check()
    entity = api.state(appliance.started_by)
    # A button's state is the time of its last press, and "unknown" before the first.
    if entity.state == "unavailable":
        raise DeviceError(
            f"{entity.entity_id} is unavailable in Home Assistant; check that remote start is allowed"
        )
    if entity.state == "on":
        raise AlreadyOn(f"{entity.entity_id} is on already")


def start(api: HomeAssistant, appliance: Appliance) -> None:
    """Press the appliance's button, or turn its switch on."""
    domain = domain_of(appliance.started_by)
    action = "press" if domain.endswith("button") else "turn_on"
    api.call_once(f"{domain}.{action}", {"entity_id": appliance.started_by})
