"""The package that makes Home Assistant release a device when its agent falls silent.

Each device has a timer, which the agent starts before it writes a set point and restarts while it steers.
When the timer runs out, or Home Assistant starts and has forgotten it, an automation restores normal mode.
"""

import hashlib
from typing import Any, Final

import msgspec
import yaml

from market.devices.home_assistant.controls import Control, action_for, controls_of
from market.devices.links import device_label
from market.devices.settings import HomeAssistantSettings

HEADER: Final = """\
# Written by Wattloom: returns each device to its normal mode when the agent falls silent.
# Save this as packages/wattloom.yaml beside configuration.yaml, and restart Home Assistant.
# configuration.yaml must have:
#   homeassistant:
#     packages: !include_dir_named packages
"""


def timer_id(device: str) -> str:
    """Return the entity ID of the timer that runs while a device is steered."""
    return f"timer.wattloom_{device}"


def automation_id(device: str) -> str:
    """Return the entity ID of the automation that returns a device to normal mode."""
    return f"automation.wattloom_release_{device}"


def timer_name(device: str, control: Control) -> str:
    """Return the timer's name.

    It includes a hash of the settings, so the agent detects an outdated package.
    """
    digest = hashlib.sha256(msgspec.json.encode([control.normal, control.is_forced])).hexdigest()
    return f"Wattloom steers {device_label(device)} ({digest[:6]})"


def release_package(settings: HomeAssistantSettings) -> str:
    """Return the Home Assistant package (YAML) that restores normal mode when the agent stops."""
    controls = controls_of(settings)
    package = {
        "timer": {
            timer_id(device).removeprefix("timer."): {"name": timer_name(device, control)}
            for device, control in controls.items()
        },
        "automation": [_automation(device, control) for device, control in controls.items()],
    }
    return HEADER + yaml.safe_dump(package, sort_keys=False, allow_unicode=True, width=1_000)


def _automation(device: str, control: Control) -> dict[str, Any]:
    """Return an automation that retries until normal mode shows: actions on absent devices fail silently."""
    is_free = f"is_state('{timer_id(device)}', 'idle')"
    is_there = " and ".join(f"has_value('{entity_id}')" for entity_id in control.normal)
    is_due = f"{is_free} and (not ({is_there}) or ({control.is_forced}))"
    actions = [action_for(entity_id, value) for entity_id, value in control.normal.items()]
    writes = [{"action": action, "data": data, "continue_on_error": True} for action, data in actions]
    attempt = [
        {"wait_template": _template(is_there)},
        {"if": _template(is_due), "then": writes},
        {"wait_template": _template(f"not ({is_due})"), "timeout": "{{ [5 * repeat.index, 300] | min }}"},
    ]
    return {
        "id": f"wattloom_release_{device}",
        "alias": f"Wattloom release {device.replace('_', ' ')}",
        "mode": "restart",
        "triggers": [
            {
                "trigger": "event",
                "event_type": "timer.finished",
                "event_data": {"entity_id": timer_id(device)},
            },
            {"trigger": "homeassistant", "event": "start"},
        ],
        "actions": [{"repeat": {"while": _template(is_due), "sequence": attempt}}],
    }


def _template(expression: str) -> str:
    return f"{{{{ {expression} }}}}"
