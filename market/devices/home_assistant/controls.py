"""Convert a set point into the actions of a profile's mode, as pure functions of the entities' states."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.profile import ProfileStep
from market.devices.home_assistant.units import WATTS, factor, from_celsius, measured, number, to_celsius
from market.devices.home_assistant.values import Value, Values, action_for, domain_of, stepped, typed
from market.devices.home_assistant.wiring import Wiring, reach
from market.devices.links import BATTERY, CAR
from market.devices.remedies import in_addon, or_pick_anew
from market.devices.settings import CarEntities
from market.households.cooling import Cooling
from wattloom.messages import Message, Text, figure

if TYPE_CHECKING:
    from market.households.household import Household

BOOST_BAND_K: Final = 0.3
"""A boost starts only this far below the target, so that its relay does not chatter."""

ROUNDING_STEPS: Final = 0.15
"""A target this close to one of a thermostat's steps counts as that step."""

_POWERS: Final = ("$power", "-$power", "$watts", "$amperes")


class EntityWrite(NamedTuple):
    """One action of a mode. Afterwards `entity_id` shows `value`; it is empty if there is no read-back."""

    action: str
    data: dict[str, Any]
    entity_id: str = ""
    value: Value = ""
    again: bool = False


def restoring(wiring: Wiring, normal: Values) -> list[EntityWrite]:
    """Return the actions that release a device: its `normal` steps, then other entities in reverse order."""
    steps = wiring.profile.modes.get("normal", ())
    rest = [name for name in reversed(wiring.profile.restored) if all(each.set != name for each in steps)]
    writes = []
    for step in (*steps, *(ProfileStep(set=name) for name in rest)):
        entity_id = wiring.entity_ids.get(step.set or "", "")
        if entity_id in normal or entity_id not in wiring.restored:
            writes.append(_write(wiring, step, {"$first": normal.get(entity_id, "")}))
    return writes


@dataclass(frozen=True)
class Control:
    """Turns one device's set point into actions.

    Attributes
    ----------
    normal : the values that a release restores
    degrees : Home Assistant's unit of temperature
    """

    wiring: Wiring
    normal: Values
    states: Mapping[str, EntityState]
    household: Household
    degrees: str = "°C"
    indoor_c: float | None = None
    is_steered: bool = False

    def writes(self, set_point: float) -> list[EntityWrite] | None:
        """Return the actions for a set point in W or °C; None if normal mode serves it best."""
        self._check_entities()
        modes = self.wiring.profile.modes
        if self.wiring.device == BATTERY:
            if set_point > 0:
                mode = "charge"
            elif set_point < 0:
                mode = "discharge"
            else:
                mode = "hold"
            if mode not in modes:
                return None
            return self._mode(mode, abs(set_point)) or self._mode("hold", 0.0)
        if self.wiring.device == CAR:
            return self._mode("charge", set_point) or self._mode("pause", 0.0)
        if "heat" in modes:
            return self._mode("heat", set_point)
        return self._mode("boost", 0.0) if self._wants_boost(set_point) else None

    def _mode(self, mode: str, set_point: float) -> list[EntityWrite]:
        """Return the actions for a mode, or an empty list if the power is below the device's minimum."""
        writes = []
        for step in self.wiring.profile.modes[mode]:
            entity = self.states.get(self.wiring.entity_ids.get(step.set or "", ""))
            values = {name: self._variable(name, set_point, entity) for name in step.variables}
            if mode in ("charge", "discharge") and 0 in (values.get(each) for each in _POWERS):
                return []
            writes.append(_write(self.wiring, step, {k: v for k, v in values.items() if v is not None}))
        return writes

    def _variable(self, name: str, set_point: float, entity: EntityState | None) -> Value | None:
        if name == "$watts":
            return math.floor(set_point) if self._is_enough(set_point) else 0
        if name == "$amperes":
            amperes = math.floor(
                1.01 * set_point / self._watts_per_ampere(Message("the profile's set point"))
            )
            return amperes if amperes >= self.wiring.profile.min_a else 0
        if entity is None:
            return None
        if name == "$temperature":
            return self._temperature(entity, set_point)
        if name == "$first":
            return self.normal[entity.entity_id]
        if name == "$least":
            return number(entity, "min") or 0.0
        if name.endswith("$power"):
            return self._power(entity, -set_point if name[0] == "-" else set_point)
        return None

    def _power(self, entity: EntityState, power_w: float) -> float:
        """Return a power in an entity's unit, rounded towards zero; 0 if it is below the minimum."""
        watts = self._watts_per_unit(entity)
        if self.wiring.device != CAR:
            return stepped(entity, power_w / watts) or 0.0
        # The rating of a charger is rounded: 11 kW are 15.94 A.
        wanted = (1.01 if entity.unit == "A" else 1.0) * power_w / watts
        value = stepped(entity, min(wanted, float(self.normal.get(entity.entity_id, wanted)))) or 0.0
        return value if self._is_enough(value * watts) else 0.0

    def _is_enough(self, power_w: float) -> bool:
        return power_w >= least_w(self.wiring) - 0.01

    def _watts_per_unit(self, entity: EntityState) -> float:
        if entity.unit == "A" and self.wiring.device == CAR:
            return self._watts_per_ampere(entity.entity_id)
        reference = self.states.get(self.wiring.entity_ids.get("full_power", ""))
        full_w = self._rated_w if reference is None else measured(reference, WATTS)
        return factor(entity, {**WATTS, "%": full_w / 100} if full_w else WATTS)

    def _watts_per_ampere(self, what: Text) -> float:
        named = self.wiring.named
        if not isinstance(named, CarEntities) or named.phases is None:
            advice = or_pick_anew(Message("add `phases` to [devices.home_assistant.car]"))
            raise DeviceError("%(set_point)s is a current; %(advice)s", set_point=what, advice=advice)
        return named.phases * named.volts

    @property
    def _rated_w(self) -> float:
        model = getattr(self.household, self.wiring.device)
        return 0.0 if model is None else 1_000 * float(model.power_kw)

    def _temperature(self, entity: EntityState, target_c: float) -> float:
        """Round a target to the thermostat's step, towards the preferred temperature or else the normal one.

        The result is within the comfort band and the thermostat's own range.
        """
        normal = float(self.normal[entity.entity_id])
        pump = self.household.heat_pump
        degrees = self.degrees
        band = None if pump is None else pump.band(is_cooling=self.wiring.cools)
        normal_c = to_celsius(normal, degrees, entity.entity_id)
        if band is None or not band.low_c - 0.3 <= normal_c <= band.high_c + 0.3:
            raise DeviceError(
                "%(setting)s of the heat pump, %(value)s %(unit)s, is outside the comfort band",
                setting=self._setting_of(entity),
                value=figure(normal, "g"),
                unit=degrees,
            )
        step = number(entity, "target_temp_step") or 0.5
        if degrees == "°F":  # the step is in the device's own unit, and Home Assistant shows whole °F
            step = math.ceil(step)
        least = number(entity, "min_temp") or -math.inf
        most = number(entity, "max_temp") or math.inf
        low = max(from_celsius(band.low_c, degrees), normal - reach(normal), least)
        high = min(from_celsius(band.high_c, degrees), normal + reach(normal), most)
        first = math.ceil(low / step - 1e-6)
        last = math.floor(high / step + 1e-6)
        preferred_c = band.preferred_c if isinstance(band, Cooling) else band.kept_c
        preferred = normal if preferred_c is None else from_celsius(preferred_c, degrees)
        steps = from_celsius(target_c, degrees) / step
        below = math.floor(steps + ROUNDING_STEPS)
        above = math.ceil(steps - ROUNDING_STEPS)
        nearest = min(max(round(preferred / step), below), above)
        nearest = min(max(nearest, first), last)
        return float(round(nearest * step, 2)) if first <= last else normal

    def _setting_of(self, entity: EntityState) -> Message:
        """Return the name of the setting that holds an entity's normal value."""
        name = (
            f"first.{self.wiring.restored.get(entity.entity_id)}" if self.wiring.named.profile else "normal"
        )
        key = Message("`%(key)s`", key="normal_cooling" if self.wiring.cools else name)
        return in_addon(Message("the normal value"), otherwise=key)

    def _wants_boost(self, target_c: float) -> bool:
        """Return whether the plan wants to store heat, and the room is still below the planned target."""
        pump = self.household.heat_pump
        if pump is None or self.indoor_c is None or target_c < (pump.kept_c or pump.middle_c) + BOOST_BAND_K:
            return False
        return self.indoor_c < target_c - (0.0 if self.is_steered else BOOST_BAND_K)

    def _check_entities(self) -> None:
        """Refuse entities that could not carry out every mode, before the first is written."""
        for _, step in self.wiring.profile.steps():
            if step.set is None:
                continue
            entity = self.states[self.wiring.entity_ids[step.set]]
            if domain_of(entity.entity_id) == "select":
                _check_options(entity, [self.normal.get(entity.entity_id), *[step.to] * (not step.variables)])
        for _, step in self.wiring.profile.steps():
            if step.set is not None:
                self._check_number(self.states[self.wiring.entity_ids[step.set]], step)

    def _check_number(self, entity: EntityState, step: ProfileStep) -> None:
        if step.to == "0" and domain_of(entity.entity_id) == "number" and (number(entity, "min") or 0) > 0:
            raise DeviceError(
                "%(entity)s cannot be set to 0; choose an entity that can", entity=entity.entity_id
            )
        if not step.to.endswith("$power"):
            return
        watts = self._watts_per_unit(entity)
        rated_w = self._rated_w
        if rated_w and entity.unit != "%":
            _check_scale(entity, watts, rated_w)
        if step.to[0] == "-" and number(entity, "min") == 0:
            remedy = (
                Message("correct the profile") if self.wiring.named.profile else Message("name two options")
            )
            raise DeviceError(
                "%(entity)s takes no negative value; %(advice)s, for charge and discharge",
                entity=entity.entity_id,
                advice=remedy,
            )
        normal = float(self.normal.get(entity.entity_id, math.inf))
        if self.wiring.device == CAR and normal * watts < 0.9 * rated_w:
            raise DeviceError(
                "%(setting)s of the car is %(value)s %(unit)s, less than its power of %(rated_kw)s "
                "kW, so it would be late. That is the usual value of %(entity)s; raise it, or give "
                "the charger's power as %(normal_kw)s kW",
                setting=self._setting_of(entity),
                value=figure(normal, "g"),
                unit=entity.unit,
                rated_kw=figure(rated_w / 1000, "g"),
                entity=entity.entity_id,
                normal_kw=figure(normal * watts / 1000, "g"),
            )


def least_w(wiring: Wiring) -> float:
    """Return the least power at which a charger charges; 0 if it is not known, and for other devices."""
    named = wiring.named
    return wiring.profile.min_a * (named.phases or 0) * named.volts if isinstance(named, CarEntities) else 0.0


def _write(wiring: Wiring, step: ProfileStep, variables: Mapping[str, Value]) -> EntityWrite:
    lasts_s = wiring.profile.lasts_s or 0
    device_id = wiring.named.device_id or ""
    variables = {"$device": device_id, "$seconds": lasts_s, "$minutes": math.ceil(lasts_s / 60), **variables}
    if step.set is None:
        filled = {k: variables.get(v, v) if isinstance(v, str) else v for k, v in step.data.items()}
        # Some actions take whole numbers only.
        data = {k: int(v) if isinstance(v, float) and v.is_integer() else v for k, v in filled.items()}
        target = {"entity_id": wiring.entity_ids[step.entity]} if step.entity else {}
        return EntityWrite(step.action or "", {**target, **data})
    entity_id, entity = wiring.entity_ids[step.set], wiring.profile.entities[step.set]
    value = typed(entity_id, variables.get(step.to, step.to))
    if entity.written_by is None:
        write = EntityWrite(*action_for(entity_id, value))
    else:
        write = _write(wiring, entity.written_by, {"$value": value})
    return (
        write if entity.is_write_only else write._replace(entity_id=entity_id, value=value, again=step.again)
    )


def _check_options(entity: EntityState, wanted: list[Value | None]) -> None:
    options = [str(each) for each in entity.attributes.get("options") or ()]
    for option in wanted:
        if option is not None and option not in options:
            raise DeviceError(
                "%(entity)s has no option %(option)s; it has %(options)s",
                entity=entity.entity_id,
                option=repr(option),
                options=", ".join(options)[:300],
            )


def _check_scale(entity: EntityState, watts: float, rated_w: float) -> None:
    """Refuse an entity whose range shows that its unit is wrong by a factor of a thousand."""
    high = number(entity, "max")
    if high is not None and (
        high * watts < rated_w / 20 or (watts >= 1_000 and high * watts > 200 * rated_w)
    ):
        raise DeviceError(
            "%(entity)s goes up to %(highest)s %(unit)s, and the device has %(rated_kw)s kW; W "
            "and kW seem to be mixed up, so correct its unit",
            entity=entity.entity_id,
            highest=figure(high, "g"),
            unit=entity.unit,
            rated_kw=figure(rated_w / 1000, "g"),
        )
