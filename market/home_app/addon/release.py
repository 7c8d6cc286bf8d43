"""Install the release package through Home Assistant's API, as its own editors of helpers and automations do.

That needs no restart and no access to Home Assistant's files. It does need the lines of a new installation's
configuration.yaml that include automations.yaml and scripts.yaml.
"""

from contextlib import suppress
from typing import Any, Final

import yaml

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import HomeAssistant, NotFound
from market.devices.home_assistant.release import automation_id, script_id, timer_id
from market.devices.links import COOLING, SET_POINT_OF

FILES: Final = {"script": "scripts.yaml", "automation": "automations.yaml"}
"""Where Home Assistant's editors save each kind; scripts come first, because automations call them."""


def install_release(api: HomeAssistant, package: str) -> bool:
    """Install a package's timers, scripts and automations, and remove those of other devices.

    What is there already is not written again. Returns False while another device's automation must stay,
    because it has yet to restore that device. Raises `DeviceError`.
    """
    wanted = yaml.safe_load(package) or {}
    timers = wanted.get("timer", {})
    configs = {
        "script": wanted.get("script", {}),
        "automation": {each["id"]: each for each in wanted.get("automation", ())},
    }
    with api.commands() as ask:
        stored = {each["id"]: each for each in ask("timer/list")}
        for key, timer in timers.items():
            if key not in stored:
                if api.find(f"timer.{key}") is not None:
                    raise DeviceError(
                        "Home Assistant has timer.%(key)s from elsewhere; delete packages/wattloom.yaml "
                        "of an earlier installation, and restart Home Assistant",
                        key=key,
                    )
                ask("timer/create", name=key)  # the first name becomes the ID
            if not timer.items() <= stored.get(key, {}).items():
                ask("timer/update", timer_id=key, **timer)
        for kind, each in configs.items():
            for key, config in each.items():
                _save(api, kind, key, config)
        is_tidy = True
        for device in (*SET_POINT_OF, COOLING):
            key = timer_id(device).removeprefix("timer.")
            if key not in stored or key in timers:
                continue
            if _is_releasing(api, device):
                is_tidy = False
            else:
                _remove(api, automation_id(device))
                _remove(api, script_id(device))
                ask("timer/delete", timer_id=key)
    return is_tidy


def _save(api: HomeAssistant, kind: str, key: str, config: dict[str, Any]) -> None:
    with suppress(NotFound):
        if api.edit("GET", kind, key) == config and api.find(f"{kind}.{key}") is not None:
            return
    api.edit("POST", kind, key, config)
    api.call(f"{kind}.reload", {})  # saving does that too, but answers before it is done
    if api.find(f"{kind}.{key}") is None:
        raise DeviceError(
            "Home Assistant does not load %(kind)s.%(key)s; its configuration.yaml needs the "
            "line `%(kind)s ui: !include %(file)s`",
            kind=kind,
            key=key,
            file=FILES[kind],
        )


def _is_releasing(api: HomeAssistant, device: str) -> bool:
    """Tell whether the automation still has to restore a device, for example one that is offline."""
    timer = api.find(timer_id(device))
    automation = api.find(automation_id(device))
    return bool((timer and timer.state != "idle") or (automation and automation.attributes.get("current")))


def _remove(api: HomeAssistant, entity_id: str) -> None:
    kind, _, key = entity_id.partition(".")
    with suppress(NotFound):
        api.edit("GET", kind, key)
        api.edit("DELETE", kind, key)
