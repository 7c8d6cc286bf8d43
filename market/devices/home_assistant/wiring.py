"""Combine a device's settings with its profile. If the settings name no profile, build one from them."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

import msgspec

from market.agents.ports import DeviceError
from market.devices.home_assistant.profile import (
    SENSORS,
    DeviceProfile,
    ProfileEntity,
    ProfileStep,
    load_profile,
)
from market.devices.home_assistant.values import LEAST_FAHRENHEIT, Value, Values, domain_of, is_same, typed
from market.devices.links import COOLING, SET_POINT_OF
from market.devices.remedies import or_pick_anew
from market.devices.settings import (
    BatteryEntities,
    CarEntities,
    DeviceEntities,
    HeatPumpEntities,
    HomeAssistantSettings,
)
from wattloom.messages import Message


class SignedPower(NamedTuple):
    """A power as `sign * (sensor - minus)`, positive for import and for charging."""

    sensor: str
    minus: str | None
    sign: int


@dataclass(frozen=True)
class Wiring:
    """A steered device's settings, combined with its profile and its entity IDs.

    Attributes
    ----------
    entity_ids : the entity IDs, by their names in the profile
    fixed : the normal values that settings or profile state, by entity ID; the agent finds the others
    mode_digest : for settings without a profile, the hash that identifies an automation that restores the
        right mode
    grid : the meter, by which the automation sees that a battery is still forced
    """

    device: str
    named: DeviceEntities
    profile: DeviceProfile
    entity_ids: Mapping[str, str]
    fixed: Values
    mode_digest: str = ""
    grid: SignedPower | None = None

    @property
    def cools(self) -> bool:
        """Whether it steers a thermostat in cooling mode."""
        return self.device == COOLING

    @property
    def restored(self) -> dict[str, str]:
        """The name of each entity that a release restores, by entity ID."""
        return {self.entity_ids[name]: name for name in self.profile.restored}

    def is_doubtful(self, entity_id: str, value: Value) -> bool:
        """Return whether an entity's value is unlikely to be its normal setting, such as a limit of 0."""
        never = self.profile.entities[self.restored[entity_id]].not_normal
        return any(is_same(value, typed(entity_id, each)) for each in never)

    def options(self, entity_id: str) -> list[str]:
        """Return the options that the forced modes write to a select."""
        return self.profile.options(self.restored[entity_id])


def wirings_of(settings: HomeAssistantSettings, folder: Path | None) -> dict[str, Wiring]:
    """Return each steered device's `Wiring`; raise `DeviceError` if settings and profile do not match."""
    found = {device: wiring_of(device, getattr(settings, device), folder) for device in SET_POINT_OF}
    if (heating := found.get("heat_pump")) is not None and settings.heat_pump is not None:
        found[COOLING] = _cooling(heating, settings.heat_pump)
        # Heating keeps its passed check when cooling is added.
        found["heat_pump"] = replace(
            heating, named=msgspec.structs.replace(settings.heat_pump, normal_cooling=None)
        )
    grid = SignedPower(settings.grid, settings.grid_minus, 1 if settings.grid_positive == "import" else -1)
    return {device: replace(wiring, grid=grid) for device, wiring in found.items() if wiring is not None}


def wiring_of(device: str, named: DeviceEntities | None, folder: Path | None) -> Wiring | None:
    """Return a device's `Wiring`; None if the device is not configured, or is only read."""
    if named is None:
        return None
    if named.profile is not None:
        return _joined(device, named, load_profile(named.profile, folder), named.entities)
    if isinstance(named, BatteryEntities):
        return _battery(named)
    if isinstance(named, CarEntities):
        return _car(named)
    return _thermostat(named) if isinstance(named, HeatPumpEntities) else None


def digest(*parts: object) -> str:
    """Return a short hash that tells settings apart."""
    return hashlib.sha256(msgspec.json.encode(parts)).hexdigest()[:6]


def reach(normal: float) -> float:
    """Return how far from normal a thermostat's target may be: 3 K, or about as much in °F."""
    return 3.0 if normal < LEAST_FAHRENHEIT else 5.0


def _joined(
    device: str, named: DeviceEntities, profile: DeviceProfile, entity_ids: Mapping[str, str], mark: str = ""
) -> Wiring:
    table = f"devices.home_assistant.{device}"
    wanted = profile.entities.keys() - set(SENSORS)
    if profile.device != device:
        raise DeviceError(
            "[%(table)s]: the profile %(profile)s is for a %(device)s; choose another",
            table=table,
            profile=named.profile,
            device=profile.device,
        )
    for part, given, known in (("entities", entity_ids, wanted), ("first", named.first, profile.restored)):
        if unknown := sorted(given.keys() - set(known)):
            remedy = (
                Message("write one of %(known)s", known=", ".join(sorted(known)))
                if known
                else Message("remove it")
            )
            raise DeviceError(
                "[%(table)s.%(part)s]: %(name)s is unknown; %(advice)s",
                table=table,
                part=part,
                name=unknown[0],
                advice=remedy,
            )
    for name in sorted(wanted):
        domain = profile.entities[name].domain
        if name not in entity_ids and profile.entities[name].needs is None:
            raise DeviceError(
                "[%(table)s.entities] lacks %(name)s; add it, with a %(domain)s entity",
                table=table,
                name=name,
                domain=domain,
            )
        if name in entity_ids and domain_of(entity_ids[name]) != domain:
            raise DeviceError(
                "[%(table)s.entities]: %(name)s is %(entity)s; choose a %(domain)s entity",
                table=table,
                name=name,
                entity=entity_ids[name],
                domain=domain,
            )
    if len(set(entity_ids.values())) < len(entity_ids):
        raise DeviceError("[%(table)s.entities] names one entity twice; give each name its own", table=table)
    if "$device" in profile.variables and named.device_id is None:
        advice = or_pick_anew(Message("`wattloom home init` finds it"))
        raise DeviceError("[%(table)s] lacks device_id; %(advice)s", table=table, advice=advice)
    stated = {name: named.first.get(name, profile.entities[name].normal) for name in profile.restored}
    fixed = {
        entity_ids[name]: typed(entity_ids[name], value)
        for name, value in stated.items()
        if value is not None
    }
    return Wiring(device, named, profile, entity_ids, fixed, mark)


# The texts in the three digests below never change: installed automations carry their hashes.


def _battery(named: BatteryEntities) -> Wiring | None:
    """Wire a battery without a profile. Power is written before the mode, so an old power is never used."""
    if not (named.mode and named.set_point and named.charge and named.discharge):
        return None
    inward = "-$power" if named.set_point_positive == "discharging" else "$power"
    outward = "-$power" if named.set_point_positive == "charging" else "$power"
    profile = DeviceProfile(
        title="A mode and a set point",
        device="battery",
        entities={
            "set_point": ProfileEntity(domain="number", is_set_point=True, not_normal=("0",)),
            "mode": ProfileEntity(domain="select", normal=named.normal),
        },
        modes={
            "hold": _steps(set_point="0", mode=named.charge),
            "charge": _steps(set_point=inward, mode=named.charge),
            "discharge": _steps(set_point=outward, mode=named.discharge),
        },
    )
    options = json.dumps([named.charge, named.discharge], ensure_ascii=False)
    mark = digest({named.mode: named.normal}, f"states('{named.mode}') in {options}")
    return _joined("battery", named, profile, {"set_point": named.set_point, "mode": named.mode}, mark)


def _car(named: CarEntities) -> Wiring | None:
    if not (named.set_point and named.normal):
        return None
    entity_ids = {"set_point": named.set_point}
    entities = {"set_point": ProfileEntity(domain="number", normal=str(named.normal))}
    modes = {"charge": _steps(set_point="$power"), "pause": _steps(set_point="$least")}
    normal: Values = {named.set_point: named.normal}
    forced = f"states('{named.set_point}') | float({named.normal}) < {named.normal} - 0.01"
    if named.switch:
        entity_ids["switch"], entities["switch"] = named.switch, ProfileEntity(domain="switch", normal="on")
        modes = {"charge": _steps(set_point="$power", switch="on"), "pause": _steps(switch="off")}
        normal[named.switch], forced = "on", f"{forced} or is_state('{named.switch}', 'off')"
    profile = DeviceProfile(title="A set point and a switch", device="car", entities=entities, modes=modes)
    return _joined("car", named, profile, entity_ids, digest(normal, forced))


def _thermostat(named: HeatPumpEntities) -> Wiring | None:
    if not (named.thermostat and named.normal):
        return None
    profile = DeviceProfile(
        title="A thermostat",
        device="heat_pump",
        entities={"thermostat": ProfileEntity(domain="climate", normal=str(named.normal))},
        modes={"heat": _steps(thermostat="$temperature")},
    )
    target = f"state_attr('{named.thermostat}', 'temperature') | float(0)"
    forced = f"0.01 < (({target}) - {named.normal}) | abs <= {reach(named.normal)} + 0.01"
    mark = digest({named.thermostat: named.normal}, forced)
    return _joined("heat_pump", named, profile, {"thermostat": named.thermostat}, mark)


def _cooling(heating: Wiring, named: HeatPumpEntities) -> Wiring | None:
    """Wire the heat pump's thermostat a second time, with the normal target of its cooling mode."""
    if named.normal_cooling is None:
        return None
    steps = [step for _, step in heating.profile.steps()]
    if len(steps) != 1 or steps[0].to != "$temperature" or [*map(domain_of, heating.restored)] != ["climate"]:
        raise DeviceError(
            "[devices.home_assistant.heat_pump]: the profile %(profile)s cannot cool; choose one "
            "that only sets a thermostat's target, or remove normal_cooling",
            profile=named.profile,
        )
    fixed: Values = dict.fromkeys(heating.restored, named.normal_cooling)
    return replace(heating, device=COOLING, fixed=fixed, mode_digest="")


def _steps(**values: str) -> tuple[ProfileStep, ...]:
    return tuple(ProfileStep(set=name, to=value) for name, value in values.items())
