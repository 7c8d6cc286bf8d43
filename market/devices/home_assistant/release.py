"""Generate the Home Assistant package that returns a device to normal mode if its agent stops responding.

Each device has a timer, which the agent starts before it writes a set point and restarts while it steers.
When the timer expires, or is lost because Home Assistant restarts, an automation restores each entity. This
includes entities that already show their normal value, because that may be a saved or frozen state.

The automation performs each action in a separate run of a script. Before Home Assistant 2026.11, an error in
a device's library ends the run in which it happens, even with `continue_on_error`.
"""

import json
from pathlib import Path
from typing import Any, Final

import yaml

from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.controls import EntityWrite, restoring
from market.devices.home_assistant.first_values import FirstValues
from market.devices.home_assistant.units import WATTS
from market.devices.home_assistant.values import AUTO, COOL, COOLING_MODES, HEAT, PRECISION, Values, domain_of
from market.devices.home_assistant.wiring import SignedPower, Wiring, digest, reach, wirings_of
from market.devices.links import BATTERY, CAR, device_label
from market.devices.plausibility import NOISE_W
from market.devices.remedies import in_addon
from market.devices.settings import BatteryEntities, HomeAssistantSettings
from wattloom.messages import Message, Text

PACKAGE: Final = "home-assistant-package.yaml"
"""The package's file in a home's folder."""

BLIND_ATTEMPTS: Final = 3
"""Number of times that the automation performs an action whose result cannot be read back."""

MEASURED_ATTEMPTS: Final = 10
"""Maximum number of attempts while a battery still charges from or discharges into the grid.

The attempts cover 24 minutes. They are limited because the power readings may be frozen, or the inverter may
follow its own schedule.
"""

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


def script_id(device: str) -> str:
    """Return the entity ID of the script that performs one action of a release."""
    return f"script.wattloom_restore_{device}"


def packaged_values(wiring: Wiring, first: FirstValues) -> Values:
    """Return the values that the automation restores, except doubtful ones that the agent found itself."""
    found = first.of(wiring.device).values
    usual = {k: v for k, v in found.items() if k in wiring.restored and not wiring.is_doubtful(k, v)}
    return usual | wiring.fixed


def timer_name(wiring: Wiring, normal: Values) -> str:
    """Return the timer's name. Its hashes tell the agent what the package restores, and how."""
    return f"{_name_by_values(wiring, normal)}-{digest(_automation(wiring, restoring(wiring, normal)))})"


def release_package(settings: HomeAssistantSettings, folder: Path | None = None) -> str:
    """Return the Home Assistant package (YAML) that restores every entity when the agent stops.

    `folder` is the home's; it holds the family's own profiles, and the first values that the agent found.
    """
    package: dict[str, Any] = {"timer": {}, "script": {}, "automation": []}
    first = FirstValues(folder)
    for device, wiring in wirings_of(settings, folder).items():
        normal = packaged_values(wiring, first)
        writes = restoring(wiring, normal)
        package["timer"][timer_id(device).partition(".")[2]] = {"name": timer_name(wiring, normal)}
        if writes:
            package["script"][script_id(device).partition(".")[2]] = _script(device, writes)
            package["automation"].append(_automation(wiring, writes))
    return HEADER + yaml.dump(package, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=1_000)


def install_advice() -> Message:
    """Tell the family how to install the package."""
    return in_addon(
        Message("the add-on installs it again if you choose “Restart” on its page"),
        otherwise=Message(
            "install %(file)s from the home's folder in Home Assistant as "
            "packages/wattloom.yaml, and restart it",
            file=PACKAGE,
        ),
    )


def package_problem(api: HomeAssistant, timer: EntityState | None, wiring: Wiring, normal: Values) -> Text:
    """Return why the installed release package makes it unsafe to steer a device; empty if it is safe."""
    automation = api.find(automation_id(wiring.device))
    name = _name_of(timer)
    has_script = name.startswith(_name_by_values(wiring, normal))
    script = api.find(script_id(wiring.device)) if has_script else automation
    if (
        not name
        or automation is None
        or script is None
        or not (automation.is_available and script.is_available)
    ):
        return Message("nothing would release it if the agent stopped; %(advice)s", advice=install_advice())
    if name != timer_name(wiring, normal) and not is_outdated(timer, wiring, normal):
        return Message(
            "the automation that releases it was made for other settings; %(advice)s", advice=install_advice()
        )
    return (
        ""
        if automation.state == "on"
        else Message("%(entity)s is switched off; switch it on", entity=automation.entity_id)
    )


def is_outdated(timer: EntityState | None, wiring: Wiring, normal: Values) -> bool:
    """Return whether the installed automation is outdated, but still restores the device's mode."""
    name = _name_of(timer)
    begins = _name_begins(wiring) if wiring.mode_digest else _name_by_values(wiring, normal)
    return name.startswith(begins) and name != timer_name(wiring, normal)


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002 - the base class names it
        """Write repeated parts out, for people to read."""
        return True


def _name_begins(wiring: Wiring) -> str:
    return f"Wattloom steers {device_label(wiring.device)} ({wiring.mode_digest}"


def _name_by_values(wiring: Wiring, normal: Values) -> str:
    """Return the timer's name up to and including the hash of the restored values.

    Installed packages contain this name, so it must not change.
    """
    writes = restoring(wiring, normal)
    whole = digest([(each.action, each.data, _named_condition(wiring, each)) for each in writes])
    return f"{_name_begins(wiring)}{'-' * bool(wiring.mode_digest)}{whole}"


def _named_condition(wiring: Wiring, write: EntityWrite) -> str:
    """Return `_is_ours` as the timer's name hashes it: with the test for heating of the first packages."""
    first_test = f"states('{write.entity_id}') not in ['off', 'cool', 'dry', 'fan_only']"
    return _is_ours(wiring, write).replace(_only_heats(wiring, write.entity_id), first_test)


def _name_of(timer: EntityState | None) -> str:
    return str(timer.attributes.get("friendly_name", "")) if timer and timer.is_available else ""


def _script(device: str, writes: list[EntityWrite]) -> dict[str, Any]:
    choices = [
        {"conditions": _template(f"step == {at}"), "sequence": [{"action": each.action, "data": each.data}]}
        for at, each in enumerate(writes)
    ]
    alias = f"Wattloom restore {device.replace('_', ' ')}"
    return {"alias": alias, "mode": "restart", "sequence": [{"choose": choices}]}


def _automation(wiring: Wiring, writes: list[EntityWrite]) -> dict[str, Any]:
    """Return an automation that retries until normal mode is confirmed: actions may fail silently."""
    device = wiring.device
    script = script_id(wiring.device)
    is_free = f"is_state('{timer_id(device)}', 'idle')"
    # If the writes go to no entity with a state, the power sensor at least shows whether the device is
    # available.
    witnesses = [each.entity_id for each in writes if each.entity_id] or [
        getattr(wiring.named, "power", "") or ""
    ]
    is_there = " and ".join(f"has_value('{each}')" for each in witnesses if each) or "true"
    is_in_doubt = _is_in_doubt(wiring)
    reasons = [_is_ours(wiring, each) for each in writes if each.entity_id]
    if not all(domain_of(each.entity_id) == "climate" for each in writes):
        reasons.append(is_in_doubt)
    is_forced = " or ".join(f"({each})" for each in dict.fromkeys(reasons))
    shows_forced = " or ".join(f"({_is_ours(wiring, each)})" for each in writes if each.entity_id) or "false"
    is_due = f"{is_free} and (not ({is_there}) or {is_forced})"
    attempt: list[dict[str, Any]] = [{"wait_template": _template(f"({is_there}) or {shows_forced}")}]
    is_ready = is_free
    for at, write in enumerate(writes):
        ours = _is_ours(wiring, write)
        run = [
            {"action": "script.turn_on", "data": {"entity_id": script, "variables": {"step": at}}},
            {"wait_template": _template(f"not is_state('{script}', 'on')"), "timeout": 60},
            *([{"wait_template": _template(f"not ({ours})"), "timeout": 5}] if write.entity_id else []),
        ]
        is_needed = _is_needed(wiring, write, is_in_doubt)
        attempt.append({"if": _template(f"{is_ready} and ({is_needed})"), "then": run})
        # Lifting a limit while the battery is in a forced mode would make it run at full power.
        if device == BATTERY and write.entity_id:
            is_ready += f" and has_value('{write.entity_id}') and not ({ours})"
    pause = "{{ [5 * repeat.index * repeat.index, 600] | min }}"
    attempt.append({"wait_template": _template(f"not ({is_due})"), "timeout": pause})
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


def _is_needed(wiring: Wiring, write: EntityWrite, is_in_doubt: str) -> str:
    """Return a Jinja condition for whether this attempt performs the action.

    An entity is left alone if it shows a value that the agent never writes.
    """
    entity_id = write.entity_id
    ours = _is_ours(wiring, write)
    if not entity_id:
        return is_in_doubt
    if domain_of(entity_id) == "climate":  # writing its target would interrupt a thermostat's own schedule
        return ours
    if isinstance(write.value, str):
        shows_normal = f"is_state('{entity_id}', {json.dumps(write.value, ensure_ascii=False)})"
        return f"({ours}) or ({shows_normal} and ({is_in_doubt}))"
    # Numbers are restored last, because lifting a limit in a forced mode would make the battery run at full
    # power.
    shows_normal = f"(states('{entity_id}') | float(1e9) - {write.value}) | abs <= {PRECISION}"
    return f"({ours}) or ({shows_normal} and repeat.index == {BLIND_ATTEMPTS})"


def _is_in_doubt(wiring: Wiring) -> str:
    """Return a Jinja condition for whether the device may be in a forced mode that no entity shows."""
    is_early, named = f"repeat.index <= {BLIND_ATTEMPTS}", wiring.named
    if not isinstance(named, BatteryEntities) or wiring.grid is None:
        return is_early
    sign = 1 if named.power_positive == "charging" else -1
    powers = f"[{_watts(SignedPower(named.power, named.power_minus, sign))}, {_watts(wiring.grid)}]"
    # In its normal mode a battery neither charges from the grid nor discharges into it.
    trades = f"{powers} | min > {NOISE_W} or {powers} | max < -{NOISE_W}"
    return f"{is_early} or (repeat.index <= {MEASURED_ATTEMPTS} and ({trades}))"


def _watts(power: SignedPower) -> str:
    """Return a Jinja expression for a power in W; an unavailable sensor counts as zero."""
    terms = [
        f"states('{each}') | float(0) * {dict(WATTS)}.get(state_attr('{each}', 'unit_of_measurement'), 0)"
        for each in (power.sensor, power.minus)
        if each
    ]
    return f"{power.sign} * ({' - '.join(terms)})"


def _is_ours(wiring: Wiring, write: EntityWrite) -> str:
    """Return a Jinja condition for whether the agent may have set the value that the entity shows.

    In that case the release must perform this action.
    """
    entity_id, normal = write.entity_id, write.value
    if not entity_id:
        return f"repeat.index <= {BLIND_ATTEMPTS}"
    if domain_of(entity_id) == "climate":
        off = f"((state_attr('{entity_id}', 'temperature') | float(0)) - {normal}) | abs"
        is_in_mode = f"states('{entity_id}') == '{COOL}'" if wiring.cools else _only_heats(wiring, entity_id)
        return f"{is_in_mode} and {PRECISION} < {off} <= {reach(float(normal))} + {PRECISION}"
    if isinstance(normal, str):
        options = [each for each in wiring.options(entity_id) if each != normal]
        return f"states('{entity_id}') in {json.dumps(options, ensure_ascii=False)}"
    less = f"{normal} - (states('{entity_id}') | float({normal}))"
    return f"{less} > {PRECISION}" if wiring.device == CAR else f"({less}) | abs > {PRECISION}"


def _only_heats(wiring: Wiring, entity_id: str) -> str:
    """Return a Jinja condition for whether a thermostat is in a mode in which it only heats."""
    if wiring.profile.heats_in_auto:
        return f"states('{entity_id}') in {[HEAT, AUTO]}"
    modes = f"(state_attr('{entity_id}', 'hvac_modes') or {[COOL]})"
    cannot_cool = f"not ({modes} | select('in', {list(COOLING_MODES)}) | list)"
    return f"(is_state('{entity_id}', '{HEAT}') or (is_state('{entity_id}', '{AUTO}') and {cannot_cool}))"


def _template(expression: str) -> str:
    return f"{{{{ {expression} }}}}"
