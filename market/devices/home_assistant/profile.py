"""Profiles: how each make of device is found in Home Assistant, and which actions put it into each mode.

The shipped ones are the YAML files in `profiles/`. docs/reference/homes/device-profiles.md has an example.
"""

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from market.agents.ports import DeviceError
from market.devices.links import BATTERY, CAR, HEAT_PUMP
from market.devices.settings import BatterySign, Name, Option
from market.households.kinds import DeviceName
from wattloom.form import FieldError, Place, WrongField
from wattloom.messages import Message
from wattloom.yaml_form import read_form

SHIPPED: Final = Path(__file__).with_name("profiles")

SENSORS: Final = ("power", "level", "plugged_in")
"""Names in a profile that only help set-up to find the settings of the same name."""

MODES: Final = {
    BATTERY: (("hold", "charge"), ("discharge", "normal")),
    CAR: (("charge", "pause"), ("normal",)),
    HEAT_PUMP: ((), ("heat", "boost", "normal")),
}
"""Each device's required and optional modes."""

_WRITABLE: Final = ("number", "select", "switch", "climate")
_FOR_ENTITIES: Final = ("$power", "-$power", "$temperature", "$seconds", "$least", "$first")
_FOR_ACTIONS: Final = ("$watts", "$amperes", "$minutes", "$seconds", "$device")
_OF_SET_POINT: Final = ("$power", "-$power", "$temperature", "$watts", "$amperes")

Seconds = Annotated[int, Meta(ge=1, le=86_400)]
ActionName = Annotated[str, Meta(pattern=r"\A[a-z0-9_]+\.[a-z0-9_]+\Z", description="such as keba.enable")]
Data = Annotated[dict[Name, float | bool | Option], Meta(max_length=20)]


class _Part(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Base of a profile's records; it refuses unknown fields."""


class ProfileStep(_Part, frozen=True, kw_only=True):
    """Either `set` an entity `to` a value, or perform an `action` with `data`, optionally on an `entity`.

    Fields
    ------
    again : also written when the entity shows the value already, to renew a command that would lapse
    """

    set: Name | None = None
    to: Option = "$first"
    again: bool = False
    action: ActionName | None = None
    entity: Name | None = None
    data: Data = {}

    def __post_init__(self) -> None:
        if (self.set is None) == (self.action is None):
            raise WrongField((), "write either `set` with `to`, or `action`")

    @property
    def variables(self) -> list[str]:
        """The placeholders in it, such as `$power`."""
        values = [self.to] if self.set else self.data.values()
        return [each for each in values if isinstance(each, str) and each.startswith(("$", "-$"))]


class ProfileEntity(_Part, frozen=True, kw_only=True):
    """An entity that a profile uses.

    Fields
    ------
    domain : the kind of entity. Helpers such as `input_number` fit too
    label : the text with which set-up asks for the entity
    key : the translation key by which set-up finds it
    unique_id : a regular expression by which set-up finds it in the unique IDs
    normal : the value that a release restores. The default is the value that the entity has during set-up
    not_normal : values that set-up asks about if it finds them, such as `[0]` for a limit
    needs : for a select that the agent never writes, the option that must be selected. Otherwise the device
        is not steered. The settings may leave such an entity out
    is_set_point : whether it has an effect only in a forced mode, so that another value in normal mode does
        not count as a change by hand
    is_write_only : whether it does not show what was written, so that writing it is treated like an action
    written_by : for a sensor, the action that sets it, with `$value` in its `data`
    """

    domain: Literal["sensor", "binary_sensor", "number", "select", "switch", "button", "climate"]
    label: Annotated[str, Meta(max_length=200)] = ""
    key: str = ""
    unique_id: Annotated[str, Meta(max_length=200)] = ""
    normal: Option | None = None
    not_normal: tuple[Option, ...] = ()
    needs: Option | None = None
    is_set_point: bool = False
    is_write_only: bool = False
    written_by: ProfileStep | None = None

    def __post_init__(self) -> None:
        try:
            re.compile(self.unique_id)
        except re.error as error:
            raise WrongField(
                "unique_id", "is no regular expression (see position %(position)s)", position=error.pos
            ) from None
        if self.written_by is not None and "$value" not in self.written_by.variables:
            raise WrongField("written_by", "needs an `action` with $value in its `data`")


class DeviceProfile(_Part, frozen=True, kw_only=True):
    """One make of device in one integration.

    Fields
    ------
    title : the profile's name
    device : the kind of device
    integrations : the domains of the integrations that bring its entities
    advice : what the family must prepare, which set-up shows
    delay_s : the time from a write until the device follows it
    reading_s : the longest time between two readings
    writes_per_day : the most commands in a day. Without it, there is no limit
    lasts_s : the time after which the device drops a command. The agent repeats the command before then
    modes_only : whether the battery accepts no power set point, and can only hold, or charge at a power of
        its own choice
    takes_sun : whether the battery may take spare solar power while it holds or charges
    heats_in_auto : whether the thermostat only heats in the mode `auto`, even if it offers modes for cooling
    min_a : the current below which the charger pauses
    power_positive : the direction in which the battery's power sensor is positive. Without it, set-up asks
    unplugged : the states of `plugged_in` in which no car is plugged in
    sun : the integration's sensor of solar power, which set-up offers first
    entities : the entities that the modes use, by name
    modes : the steps of each mode
    """

    title: Annotated[str, Meta(min_length=1, max_length=100)]
    device: DeviceName
    integrations: tuple[str, ...] = ()
    advice: Annotated[str, Meta(max_length=1_000)] = ""
    delay_s: Seconds = 60
    reading_s: Seconds = 120
    writes_per_day: Annotated[int, Meta(ge=2, le=100_000)] | None = None
    lasts_s: Annotated[int, Meta(ge=1_200, le=86_400)] | None = None
    modes_only: bool = False
    takes_sun: bool = False
    heats_in_auto: bool = False
    min_a: Annotated[float, Meta(ge=0, le=32)] = 6
    power_positive: BatterySign | None = None
    unplugged: tuple[str, ...] = ("off",)
    sun: ProfileEntity | None = None
    entities: Annotated[dict[Name, ProfileEntity], Meta(max_length=20)] = {}
    modes: dict[Name, Annotated[tuple[ProfileStep, ...], Meta(min_length=1, max_length=20)]]

    @property
    def restored(self) -> list[str]:
        """The names of the written entities that can be read back, in the order of their first write."""
        names = dict.fromkeys(step.set for _, step in self.steps() if step.set)
        return [name for name in names if not self.entities[name].is_write_only]

    @property
    def variables(self) -> set[str]:
        """All placeholders that it uses."""
        writers = [each.written_by for each in self.entities.values() if each.written_by]
        return {each for step in (*(step for _, step in self.steps()), *writers) for each in step.variables}

    def options(self, name: str) -> list[str]:
        """Return the options that the forced modes write to a select."""
        return sorted({step.to for _, step in self.steps() if step.set == name} - {"$first"})

    def steps(self) -> Iterator[tuple[str, ProfileStep]]:
        """Yield each step with its mode; those of the normal mode come last."""
        for mode in sorted(self.modes, key="normal".__eq__):
            yield from ((mode, step) for step in self.modes[mode])


def load_profile(name: str, folder: Path | None = None) -> DeviceProfile:
    """Return a shipped profile, or the family's own, whose name ends in `.yaml`. May raise `DeviceError`."""
    if name.endswith(".yaml"):
        return _read((folder or Path()) / name)
    if name not in shipped_names():
        known = ", ".join(shipped_names())
        raise DeviceError(
            "the profile %(name)s is unknown; write one of %(known)s, or a file NAME.yaml",
            name=repr(name),
            known=known,
        )
    return _shipped(name)


def shipped_names() -> list[str]:
    """Return the names of the profiles that come with Wattloom."""
    return sorted(each.stem for each in SHIPPED.glob("*.yaml"))


def shipped_profiles() -> dict[str, DeviceProfile]:
    """Return the profiles that come with Wattloom, by name."""
    return {name: _shipped(name) for name in shipped_names()}


@cache
def _shipped(name: str) -> DeviceProfile:
    return _read(SHIPPED / f"{name}.yaml")


def _read(file: Path) -> DeviceProfile:
    try:
        return read_form(file, DeviceProfile, check=_check, max_bytes=100_000)
    except FieldError as error:
        raise DeviceError(error.in_file(file)) from None


def _check(profile: DeviceProfile) -> None:
    """Refuse a profile that could not be carried out, or not be undone."""
    required, optional = MODES[profile.device]
    if missing := [mode for mode in required if mode not in profile.modes]:
        raise WrongField("modes", "lacks %(name)s; add it", name=missing[0])
    if profile.device == HEAT_PUMP and ("heat" in profile.modes) == ("boost" in profile.modes):
        raise WrongField("modes", "write either heat or boost")
    for mode, steps in profile.modes.items():
        if mode not in (*required, *optional):
            raise WrongField(
                ("modes", mode), "is unknown; write one of %(known)s", known=", ".join(required + optional)
            )
        for at, step in enumerate(steps):
            _check_step(profile, mode, step, ("modes", mode, at))
        has_power = any(each in _OF_SET_POINT for step in steps for each in step.variables)
        if mode in ("charge", "discharge", "heat") and has_power == profile.modes_only:
            raise WrongField(
                ("modes", mode),
                Message("has a set point; remove modes_only")
                if has_power
                else Message("has no set point; use $power, or for a battery add modes_only: true"),
            )
    if profile.modes_only and (profile.device != BATTERY or "discharge" in profile.modes):
        raise WrongField("modes_only", "is for a battery without the mode discharge")
    is_blind = any(step.action or step.set not in profile.restored for _, step in profile.steps())
    if is_blind and "normal" not in profile.modes:
        raise WrongField("modes", "lacks normal, which must undo the actions of the other modes; add it")
    if profile.variables & {"$minutes", "$seconds"} and profile.lasts_s is None:
        raise WrongField((), "lacks lasts_s, which $minutes and $seconds stand for; add it")


def _check_step(profile: DeviceProfile, mode: str, step: ProfileStep, place: Place) -> None:
    name = step.set or step.entity
    entity = profile.entities.get(name) if name and name not in SENSORS else None
    if name and entity is None:
        known = ", ".join(each for each in profile.entities if each not in SENSORS)
        raise WrongField(
            place, "%(name)s is none of the entities that can be written: %(known)s", name=name, known=known
        )
    if step.set and entity and entity.domain not in _WRITABLE and entity.written_by is None:
        raise WrongField(place, "a %(domain)s cannot be set; use an `action`", domain=entity.domain)
    allowed = [
        each
        for each in (_FOR_ENTITIES if step.set else _FOR_ACTIONS)
        if (mode != "normal" or each not in (*_OF_SET_POINT, "$least"))
        and (each != "$temperature" or profile.device == HEAT_PUMP)
    ]
    if wrong := [each for each in step.variables if each not in allowed]:
        raise WrongField(
            place,
            "%(name)s means nothing here; write one of %(known)s",
            name=wrong[0],
            known=", ".join(allowed),
        )
    if step.set and entity and entity.is_write_only and step.to == "$first":
        raise WrongField(place, "%(name)s shows no first value; add `to`", name=name)
    if step.set and entity and not entity.is_write_only and mode == "normal" and step.to != "$first":
        raise WrongField(place, "a release restores the first value; remove `to`")
