"""The device set-up of a home, as questions and answers that a terminal or a web page can present.

Answers are texts by the settings' names, such as `battery.level`. Nothing is guessed: what an integration
settles is not asked, and all else is.
"""

import difflib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import reduce
from itertools import count
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from market.agents.bounds import require_bounds
from market.agents.pairing import HomeEquipment
from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState
from market.devices.home_assistant.discovery import Survey
from market.devices.home_assistant.profile import SENSORS, DeviceProfile, load_profile, shipped_profiles
from market.devices.home_assistant.units import to_celsius
from market.devices.home_assistant.values import (
    COOL,
    LEAST_FAHRENHEIT,
    as_text,
    domain_of,
    in_message,
    is_same,
    shown,
    typed,
)
from market.devices.home_assistant.weather import has_hourly_forecast, solar_forecasts
from market.devices.home_assistant.wiring import wirings_of
from market.devices.remedies import in_addon
from market.devices.settings import FORECAST_SOLAR, HomeAssistantSettings
from market.households.cooling import Comfort, Cooling
from market.households.devices import HeatPump
from market.translation import later
from market.typed_numbers import as_number, parse_quantity
from wattloom.form import WrongField
from wattloom.form_fields import fill_record
from wattloom.messages import Message, Text, figure, message_of

CUSTOM: Final = "custom"
READ_ONLY: Final = "read-only"

DEVICES: Final = {"battery": "a battery", "car": "a car's charger", "heat_pump": "a heat pump"}

MODEL: Final = {
    "battery.capacity_kwh": "Capacity of the battery, in kWh",
    "battery.power_kw": "Most power of the battery, in kW",
    "car.need_kwh": "Energy that the car takes on a usual day, in kWh",
    "car.power_kw": "Most power of the charger, in kW",
    "car.returns": "Time by which the car is back, such as 17:00",
    "car.leaves": "Time at which it leaves on weekdays, such as 07:00",
    "car.leaves_at_weekends": "Time at which it leaves at weekends, such as 10:00",
    "heat_pump.low_c": "Lowest room temperature, in °C",
    "heat_pump.high_c": "Highest room temperature, in °C",
    "heat_pump.power_kw": "Most electric power of the heat pump, in kW",
}
"""The device parameters that planning needs, each with the question that asks for it."""

HEATING_MODEL: Final = {
    "heat_pump.comfort": "What matters more when heating",
    "heat_pump.preferred_c": "Preferred room temperature when heating, in °C; empty for the usual target",
}
"""The family's choice for heating."""

TEMPERATURES: Final = ("heat_pump.preferred_c", "heat_pump.normal", "heat_pump.normal_cooling")
"""Answers that may have a decimal comma."""

_HEATING_COMFORTS: Final = {
    Comfort.BALANCED.value: "Save by timing, around the preferred temperature",
    Comfort.STEADY.value: "A steady temperature",
    Comfort.SAVING.value: "Save by a lower temperature",
}

COOLING_MODEL: Final = {
    "heat_pump.cooling.low_c": "Lowest room temperature when cooling, in °C",
    "heat_pump.cooling.preferred_c": "Preferred room temperature when cooling, in °C",
    "heat_pump.cooling.high_c": "Highest room temperature when cooling, in °C",
    "heat_pump.cooling.comfort": "How near the rooms stay to the preferred temperature",
}
"""The same for cooling. They are asked once `heat_pump.normal_cooling` has an answer."""

OTHER_BATTERY: Final = "other_battery_"
"""The answers about further batteries begin with this and a number, as in `other_battery_1.power`."""

UNASKED: Final = {
    "battery.efficiency",
    "battery.wear_per_kwh",
    "battery.reserve_share",
    "battery.modes_only",
    "car.min_power_kw",
    "heat_pump.min_run_minutes",
    "heat_pump.min_pause_minutes",
}
"""Device parameters that set-up never asks for; only a profile or a preset answer sets them."""

FORECASTS: Final = ("sun_forecast", "weather")
"""Questions that are only put to a person, and never hold up a script."""

NO_OUTDOOR: Final = later(
    "The heat pump is not steered without an outdoor temperature. "
    "Choose a sensor for it, or a weather forecast."
)

_CUSTOM: Final = {
    "battery": ("Another, with one mode and one set point", ("mode", "set_point")),
    "car": ("Another, with a set point and perhaps a switch", ("set_point",)),
    "heat_pump": ("A thermostat, without a budget of writes", ("thermostat",)),
}
"""For each device without a profile: the label of that choice, and the answers that imply it."""

_ONE_WAY: Final = ("import", "export", "absorbed", "supplied", "bezug", "einspeis", "_charge", "discharge")
"""Words in the ID of a power sensor that may measure one direction only."""


class SetupChoice(NamedTuple):
    """An answer that can be chosen, and what to show for it."""

    value: str
    label: str


class SetupQuestion(msgspec.Struct, frozen=True, kw_only=True):
    """One question; without choices, it takes any text.

    Fields
    ------
    default : the answer to offer
    is_assumed : the default holds where nobody can be asked
    is_optional : an empty answer means none
    problem : why the given answer is refused
    advice : what the family must prepare for the chosen profile
    found : for a make, the profiles that Home Assistant has an integration for
    entity_id, present : for a first value, its entity and what that shows now
    """

    name: str
    text: str
    choices: tuple[SetupChoice, ...] = ()
    default: str | None = None
    is_assumed: bool = False
    is_optional: bool = False
    problem: Text = ""
    advice: str = ""
    found: tuple[str, ...] = ()
    entity_id: str = ""
    present: Text = ""


def next_question(
    found: Survey,
    answers: Mapping[str, str],
    known: HomeEquipment,
    folder: Path,
    *,
    offers_forecasts: bool = False,
) -> SetupQuestion | None:
    """Return the first question without a valid answer; `known` is the model that gives the defaults."""
    declined = {} if offers_forecasts else dict.fromkeys(FORECASTS, "")
    return _Dialogue(found, declined | dict(answers), known, folder).walk()


def all_questions(
    found: Survey, answers: Mapping[str, str], known: HomeEquipment, folder: Path
) -> list[SetupQuestion]:
    """Return the questions for a form, answered or not, up to the first open one that has no default."""
    dialogue = _Dialogue(found, answers, known, folder, takes_defaults=True)
    dialogue.walk()
    return dialogue.asked


def answers_of(settings: HomeAssistantSettings) -> dict[str, str]:
    """Convert settings back to set-up answers, except the first values, which are read again."""
    answers = {"sun": "", **dict.fromkeys(FORECASTS, ""), **dict.fromkeys(DEVICES, "no")}
    for name, value in msgspec.to_builtins(settings).items():
        if name in DEVICES:
            is_custom = any(each in value for each in _CUSTOM[name][1])
            fields = {"profile": CUSTOM if is_custom else READ_ONLY} | value
            fields |= {f"entities.{role}": each for role, each in value.get("entities", {}).items()}
            answers |= {f"{name}.{k}": str(v) for k, v in fields.items() if not isinstance(v, dict)}
            answers[name] = "yes"
        elif isinstance(value, str):
            answers[name] = value
        elif name == "sun_forecast":
            answers[name] = ",".join(value)
    for number, battery in enumerate(settings.other_batteries, start=1):
        answers |= {f"{OTHER_BATTERY}{number}.{k}": v for k, v in msgspec.to_builtins(battery).items()}
    return answers


def finish(
    found: Survey, answers: Mapping[str, str], known: HomeEquipment, folder: Path, link: Mapping[str, str]
) -> tuple[HomeAssistantSettings, HomeEquipment]:
    """Build the Home Assistant settings and the model of the steered devices. May raise `WrongField`."""
    dialogue = _Dialogue(found, dict.fromkeys(FORECASTS, "") | dict(answers), known, folder)
    if (question := dialogue.walk()) is not None:
        raise WrongField(question.name, question.problem or Message("is not answered; answer it"))
    given = {
        name: value
        for name, value in dialogue.answers.items()
        if value and name not in DEVICES and dialogue.answers.get(name.partition(".")[0]) != "no"
        if not (name.endswith(".profile") and value in (CUSTOM, READ_ONLY))
    }
    for name in given.keys() & {*TEMPERATURES, *COOLING_MODEL}:
        given[name] = as_number(given[name])
    of_model = MODEL.keys() | HEATING_MODEL.keys() | COOLING_MODEL.keys() | UNASKED
    steered = {
        k: v for k, v in given.items() if dialogue.answers.get(f"{k.split('.')[0]}.profile") != READ_ONLY
    }
    tables = _tables({name: value for name, value in steered.items() if name in of_model})
    for device in tables.keys() & DEVICES.keys():
        if (before := getattr(known, device)) is not None:
            tables[device] = msgspec.to_builtins(before) | tables[device]
    if "heat_pump.normal_cooling" not in given:
        tables.get("heat_pump", {}).pop("cooling", None)
    if "heat_pump" in tables and not dialogue.answers.get("heat_pump.preferred_c"):
        _prefer_normal_target(tables["heat_pump"], given)
    model = fill_record(tables | {"boldness": known.boldness.value}, HomeEquipment)
    require_bounds(model)
    entities = _tables({name: value for name, value in given.items() if name not in of_model})
    others = [entities.pop(name) for name in sorted(entities) if name.startswith(OTHER_BATTERY)]
    entities["other_batteries"] = [each for each in others if "power" in each]
    settings = fill_record(entities | dict(link), HomeAssistantSettings)
    try:
        wirings_of(settings, folder)
    except DeviceError as error:
        raise WrongField("devices", message_of(error)) from None
    return settings, model


def _prefer_normal_target(pump: dict[str, Any], answers: Mapping[str, str]) -> None:
    """Make the thermostat's normal target the preferred temperature, or else the middle of the band."""
    pump.pop("preferred_c", None)
    if pump.pop("comfort", Comfort.SAVING) == Comfort.SAVING:
        return
    try:
        band = fill_record(pump, HeatPump)
    except WrongField:
        return  # it is reported with the other settings, under its full name
    normal_c = normal_target_c(answers) or band.middle_c
    preferred_c = min(max(normal_c, band.low_c), band.high_c)
    pump |= {"preferred_c": preferred_c, "comfort": answers["heat_pump.comfort"]}


def normal_target_c(answers: Mapping[str, str]) -> float | None:
    """Return the thermostat's target for heating when nobody steers, if the answers have one."""
    normal = _number(answers.get("heat_pump.normal") or answers.get("heat_pump.first.thermostat", ""))
    if normal is None:
        return None
    return round(normal if normal < LEAST_FAHRENHEIT else to_celsius(normal, "°F", ""), 1)


def _number(typed: str) -> float | None:
    number = parse_quantity(typed)
    return None if number is None else float(number)


class _Open(Exception):
    """Raised when the dialogue reaches a question that has no valid answer."""


class _Dialogue:
    """Goes through the questions from the start, with the answers so far."""

    def __init__(
        self,
        found: Survey,
        answers: Mapping[str, str],
        known: HomeEquipment,
        folder: Path,
        *,
        takes_defaults: bool = False,
    ) -> None:
        self._found = found
        self._known = known
        self._folder = folder
        self._takes_defaults = takes_defaults
        self.answers = dict(answers)
        self.asked = list[SetupQuestion]()
        self._advice = ""

    def walk(self) -> SetupQuestion | None:
        try:
            self._power("grid", "Power at the grid connection", ("import", "export"))
            self._sun()
            self._forecasts()
            for device in DEVICES:
                self._device(device)
        except _Open:
            return self.asked[-1]
        return None

    def _sun(self) -> None:
        """Ask for the solar sensor.

        A sensor that a profile knows is only offered as the default, because the home may have a second
        inverter.
        """
        fitting = [each.entity_id for each in self._found.candidates.get("sun", ())]
        suns = self._found.suns()
        among = sorted(fitting, key=lambda each: each not in suns)
        default = next((each for each in among if each in suns), None)
        self._entity("sun", "Solar power", among=among, default=default, is_optional=True)

    def _forecasts(self) -> None:
        """Offer the solar forecast, as the sensors of one integration, and an hourly weather forecast."""
        states = self._found.states
        given = self.answers.get("sun_forecast")
        labels = {
            ",".join(ids): f"{kind}: {', '.join(ids)}"
            for kind, ids in solar_forecasts(states.values()).items()
        }
        if self._found.has_forecast_solar or given == FORECAST_SOLAR:
            labels[FORECAST_SOLAR] = "Forecast.Solar"
        if labels and self.answers.get("sun"):
            if given and set(given.split(",")) <= {*states, FORECAST_SOLAR}:
                labels.setdefault(given, given.replace(",", ", "))
            choices = tuple(SetupChoice(*each) for each in labels.items())
            self._ask(
                SetupQuestion(
                    name="sun_forecast",
                    text="Solar forecast",
                    choices=choices,
                    default=choices[0].value,
                    is_optional=True,
                )
            )
        among = [
            each.entity_id
            for each in self._found.candidates.get("weather", ())
            if has_hourly_forecast(states[each.entity_id]) or each.entity_id == self.answers.get("weather")
        ]
        self._entity(
            "weather", "Weather forecast", among=among, default=next(iter(among), None), is_optional=True
        )

    def _device(self, device: str) -> None:
        if any(name.startswith(f"{device}.") for name in self.answers):
            self.answers.setdefault(device, "yes")
        has = getattr(self._known, device) is not None or bool(self._found.profiles(device))
        if (
            self._choice(device, f"Is there {DEVICES[device]}?", ("yes", "no"), "yes" if has else "no")
            == "no"
        ):
            return
        chosen = self._profile(device)
        profile = None if chosen in (CUSTOM, READ_ONLY) else load_profile(chosen, self._folder)
        if profile is not None:
            self._advice = profile.advice
            self._settle(device, profile)
        {"battery": self._battery, "car": self._car, "heat_pump": self._heat_pump}[device](chosen, profile)
        for name, text in MODEL.items():
            if chosen != READ_ONLY and name.startswith(f"{device}."):
                before = getattr(getattr(self._known, device), name.partition(".")[2], None)
                default = None if before is None else str(before)
                self._ask(SetupQuestion(name=name, text=text, default=default, is_assumed=before is not None))
        if device == "battery" and chosen != READ_ONLY:
            self._other_batteries()
        if device == "heat_pump" and chosen != READ_ONLY:
            self._heating()
            self._cooling()

    def _heating(self) -> None:
        """Ask what matters when heating. A heat pump that is known already keeps its choice by default."""
        known = self._known.heat_pump
        comfort = Comfort.BALANCED if known is None else known.choice
        if comfort is Comfort.SAVING and self.answers.get("heat_pump.preferred_c"):
            comfort = Comfort.BALANCED
        name = "heat_pump.comfort"
        question = SetupQuestion(
            name=name,
            text=HEATING_MODEL[name],
            choices=tuple(SetupChoice(*each) for each in _HEATING_COMFORTS.items()),
            default=comfort.value,
            is_assumed=True,
        )
        is_saving = self._ask(question) == Comfort.SAVING
        if is_saving and not self._takes_defaults:
            return
        name = "heat_pump.preferred_c"
        before = as_text(known.preferred_c) if known and known.preferred_c else None
        question = SetupQuestion(
            name=name,
            text=HEATING_MODEL[name],
            default=before,
            is_assumed=True,
            is_optional=True,
            problem="" if is_saving else self._preferred_problem(),
        )
        self._ask(question)

    def _preferred_problem(self) -> Text:
        """Say why the typed preferred temperature does not fit the comfort band; empty if it does."""
        typed = self.answers.get("heat_pump.preferred_c", "")
        low_c = _number(self.answers.get("heat_pump.low_c", ""))
        high_c = _number(self.answers.get("heat_pump.high_c", ""))
        if not typed or low_c is None or high_c is None or not low_c <= high_c:
            return ""  # a wrong band is reported with the other settings
        preferred_c = _number(typed)
        if preferred_c is not None and low_c <= preferred_c <= high_c:
            return ""
        return Message(
            "is %(value)s; write a number from %(least)s to %(most)s",
            value=repr(typed),
            least=figure(low_c, "g"),
            most=figure(high_c, "g"),
        )

    def _cooling(self) -> None:
        """Offer cooling if the thermostat has that mode. It stays off unless the family names a target."""
        name = "heat_pump.normal_cooling"
        picked = [self._found.states.get(v) for k, v in self.answers.items() if k.startswith("heat_pump.")]
        can_cool = any(each and COOL in (each.attributes.get("hvac_modes") or ()) for each in picked)
        if not (can_cool or self.answers.get(name)):
            return
        text = "Target temperature in cooling mode when nobody steers; empty if your agent shall not cool"
        if not self._ask(SetupQuestion(name=name, text=text, is_optional=True)):
            return
        before = (self._known.heat_pump and self._known.heat_pump.cooling) or Cooling()
        comforts = tuple(SetupChoice(each.value, each.value) for each in Comfort)
        for name, text in COOLING_MODEL.items():
            default = str(getattr(before, name.rpartition(".")[2]))
            choices = comforts * name.endswith("comfort")
            self._ask(SetupQuestion(name=name, text=text, choices=choices, default=default, is_assumed=True))

    def _other_batteries(self) -> None:
        """Determine the batteries that are only read. Few homes have one, so only a form offers them."""
        among = [each.entity_id for each in self._found.candidates["battery.power"]]
        for number in count(1):
            name = f"{OTHER_BATTERY}{number}.power"
            if not (self._takes_defaults or name in self.answers):
                return
            if not (
                entity_id := self._entity(name, "Power of a further battery", among=among, is_optional=True)
            ):
                return
            self._choice(f"{name}_positive", f"A positive {entity_id} means", ("charging", "discharging"))
            if f"{name}_minus" in self.answers or any(word in entity_id for word in _ONE_WAY):
                text = f"Sensor for the other direction, if {entity_id} is never negative"
                self._entity(f"{name}_minus", text, among=among, is_optional=True)

    def _profile(self, device: str) -> str:
        name, (custom, telling) = f"{device}.profile", _CUSTOM[device]
        if any(f"{device}.{each}" in self.answers for each in telling):
            self.answers.setdefault(name, CUSTOM)
        found = self._found.profiles(device)
        shipped = {k: each.title for k, each in shipped_profiles().items() if each.device == device}
        labels = {each: f"{shipped[each]}, found in Home Assistant" for each in found}
        labels |= {each.name: f"Your own, {each.name}" for each in self._own_profiles(device)}
        labels |= {CUSTOM: custom, READ_ONLY: "Only read it, and do not steer it"}
        labels |= {each: title for each, title in shipped.items() if each not in found}
        problem: Text = ""
        if (given := self.answers.get(name, "")).endswith(".yaml") and Path(given).name == given:
            try:
                load_profile(given, self._folder)
            except DeviceError as error:
                problem = message_of(error)
        question = SetupQuestion(
            name=name,
            text=f"Kind of {device.replace('_', ' ').replace('car', 'charger')}",
            choices=tuple(SetupChoice(*each) for each in labels.items()),
            default=found[0] if found else CUSTOM,
            is_assumed=len(found) < 2,
            found=tuple(found),
            problem=problem,
        )
        return self._ask(question)

    def _own_profiles(self, device: str) -> list[Path]:
        own = []
        for file in sorted(self._folder.glob("*.yaml")):
            with suppress(DeviceError):  # the folder also has YAML files that are not profiles
                own += [file] * (load_profile(file.name, self._folder).device == device)
        return own

    def _settle(self, device: str, profile: DeviceProfile) -> None:
        """Answer the questions for which the device's integration has exactly one matching entity."""
        for role in profile.entities:
            name = f"{device}.{role}" if role in SENSORS else f"{device}.entities.{role}"
            matches = [each for each in self._found.matches(profile, role) if each in self._found.states]
            if len(matches) == 1:
                self.answers.setdefault(name, matches[0])
        power = self.answers.get(f"{device}.power", "")
        if profile.power_positive and power in self._found.matches(profile, "power"):
            self.answers.setdefault(f"{device}.power_positive", profile.power_positive)

    def _battery(self, chosen: str, profile: DeviceProfile | None) -> None:
        self._power("battery.power", "Power of the battery", ("charging", "discharging"))
        if chosen != READ_ONLY:
            self._entity("battery.level", "State of charge")
        if profile is not None:
            self._roles("battery", profile)
            had_modes_only = self._known.battery is not None and self._known.battery.has_modes_only
            if profile.modes_only or had_modes_only:
                self.answers.setdefault("battery.modes_only", str(profile.modes_only))
        elif chosen == CUSTOM:
            mode = self._found.states[self._entity("battery.mode", "Mode of the battery")]
            options = [str(each) for each in mode.attributes.get("options") or ()]
            self._choice("battery.normal", "Mode in which nobody steers", options)
            charge = self._choice("battery.charge", "Mode that forces charging", options)
            discharge = self._choice("battery.discharge", "Mode that forces discharging", options)
            set_point = self._entity("battery.set_point", "Set point of its power")
            if charge == discharge:
                signs = ("charging", "discharging")
                self._choice("battery.set_point_positive", "A positive set point means", signs)
            self._first("battery.first.set_point", set_point, ("0",), is_optional=True)

    def _car(self, chosen: str, profile: DeviceProfile | None) -> None:
        self._entity("car.power", "Power of the charger")
        if chosen == READ_ONLY:
            return
        has_status = profile is not None and profile.unplugged != ("off",)
        among = self._fitting(profile, "plugged_in") if profile is not None and has_status else None
        self._entity("car.plugged_in", "Whether the car is plugged in", among=among)
        if profile is None:
            set_point = self._found.states[self._entity("car.set_point", "Set point of its power or current")]
            text = "Value of that set point when nobody steers"
            self._ask(SetupQuestion(name="car.normal", text=text, default=set_point.state))
            has_current = set_point.unit == "A"
        else:
            units = [each.unit for each in self._roles("car", profile)]
            has_current = "A" in units or "$amperes" in profile.variables
        if has_current:
            phases = self._choice("car.phases", "Phases on which the car charges", ("1", "2", "3"))
            with suppress(ValueError):  # a wrong voltage is named with the other settings
                least_w = (
                    (profile.min_a if profile else 6) * int(phases) * int(self.answers.get("car.volts", 230))
                )
                self.answers.setdefault("car.min_power_kw", as_text(least_w / 1_000) if least_w else "")
        if profile is None:
            self._entity("car.switch", "Switch that pauses charging", is_optional=True)

    def _heat_pump(self, chosen: str, profile: DeviceProfile | None) -> None:
        if chosen == CUSTOM:
            self._entity("heat_pump.thermostat", "Thermostat")
            self._ask(SetupQuestion(name="heat_pump.normal", text="Target temperature when nobody steers"))
        elif profile is not None:
            states = self._roles("heat_pump", profile)
            if not any(each.attributes.get("current_temperature") is not None for each in states):
                self._entity("heat_pump.indoor", "Room temperature")
        self._entity("heat_pump.power", "Power of the heat pump", is_optional=chosen != READ_ONLY)
        outdoor = self._entity("outdoor", "Outdoor temperature", is_optional=True)
        if chosen != READ_ONLY and not (outdoor or self.answers.get("weather")):
            self._advice = NO_OUTDOOR

    def _roles(self, device: str, profile: DeviceProfile) -> list[EntityState]:
        """Determine a profile's entities and their first values; return the entities."""
        picked = []
        for role, entity in profile.entities.items():
            if role in SENSORS:
                continue
            text = entity.label or role
            among = self._fitting(profile, role)
            options = profile.options(role) if entity.domain == "select" and not entity.written_by else []
            if entity_id := self._entity(
                f"{device}.entities.{role}",
                text,
                among=among,
                options=options,
                is_optional=bool(entity.needs),
            ):
                picked.append(self._found.states[entity_id])
            if role in profile.restored and entity.normal is None:
                self._first(f"{device}.first.{role}", entity_id, entity.not_normal)
        if "$device" in profile.variables:
            if device_id := self._found.device_of(self.answers.get(f"{device}.power", "")):
                self.answers.setdefault(f"{device}.device_id", device_id)
            text = "Device ID: the end of the address of the device's page in Home Assistant"
            self._ask(SetupQuestion(name=f"{device}.device_id", text=text))
        return picked

    def _first(
        self, name: str, entity_id: str, not_normal: Sequence[str], *, is_optional: bool = False
    ) -> None:
        """Determine the value that a release restores: the current value, or ask if that is doubtful."""
        state = self._found.states[entity_id]
        now = shown(state)
        is_thermostat = domain_of(entity_id) == "climate"
        is_doubtful = now is None or any(is_same(now, typed(entity_id, each)) for each in not_normal)
        if not (is_doubtful or is_thermostat or self._found.is_steered(name.partition(".")[0])):
            self.answers.setdefault(name, as_text(now) if isinstance(now, float) else state.state)
            return
        text = f"Value of {entity_id} when nobody steers. It is now {as_text(now)}"
        if is_same(now, 0.0):
            text += "; if it is a limit, 0 stops the device"
        options = [str(each) for each in state.attributes.get("options") or ()]
        choices = tuple(
            SetupChoice(each, each)
            for each in (("on", "off") if domain_of(entity_id) == "switch" else options)
        )
        default = as_text(now) if is_thermostat and isinstance(now, float) else None
        self._ask(
            SetupQuestion(
                name=name,
                text=text,
                choices=choices,
                default=default,
                is_optional=is_optional,
                entity_id=entity_id,
                present=in_message(now),
            )
        )

    def _fitting(self, profile: DeviceProfile, role: str) -> list[str]:
        """Return the entities of a role's domain, those of the profile's integration first."""
        domain = profile.entities[role].domain if role in profile.entities else "sensor"
        matches = self._found.matches(profile, role)
        words = role.split("_")
        fitting = [
            each for each in self._found.states if domain_of(each) == domain and ".wattloom_" not in each
        ]
        return sorted(fitting, key=lambda k: (k not in matches, -sum(word in k for word in words), k))

    def _power(self, name: str, text: str, signs: Sequence[str]) -> None:
        """Determine a power's sensor and sign, and a second sensor if the first measures one direction."""
        entity_id = self._entity(name, text)
        picked = next(each for each in self._found.candidates[name] if each.entity_id == entity_id)
        is_settled = f"{name}_positive" in self.answers and self._found.is_profiled(entity_id)
        if picked.positive:
            self.answers.setdefault(f"{name}_positive", picked.positive)
        self._choice(f"{name}_positive", f"A positive {entity_id} (now {picked.state}) means", signs)
        is_one_way = any(word in entity_id for word in _ONE_WAY) and not picked.state.startswith("-")
        if f"{name}_minus" in self.answers or (is_one_way and not picked.positive and not is_settled):
            others = [each.entity_id for each in self._found.candidates[name] if each is not picked]
            text = f"Sensor for the other direction, if {entity_id} is never negative"
            self._entity(f"{name}_minus", text, among=others, is_optional=True)

    def _entity(
        self,
        name: str,
        text: str,
        *,
        among: Sequence[str] | None = None,
        options: Sequence[str] = (),
        default: str | None = None,
        is_optional: bool = False,
    ) -> str:
        """Determine an entity; a select must have `options`."""
        if among is None:
            among = [each.entity_id for each in self._found.candidates.get(name, ())]
        if is_optional and not among and not self.answers.get(name):
            return ""
        problem: Text = "" if among else _none_fits()
        if (given := self.answers.get(name)) and given not in among:
            like: Sequence[Text] = difflib.get_close_matches(given, among, n=1) or among[:8]
            remedy = (
                Message("did you mean %(entities)s?", entities=reduce(_either, like))
                if like
                else Message("it has none that fits")
            )
            problem = Message(
                "Home Assistant has no entity %(entity)s of the kind and unit that this takes; %(advice)s",
                entity=given,
                advice=remedy,
            )
        elif given and (lacking := _lacking_option(self._found.states[given], options)):
            problem = Message(
                "%(entity)s has no option %(option)s, which this make needs; check its integration",
                entity=given,
                option=repr(lacking),
            )
        choices = tuple(SetupChoice(each, _label(self._found.states[each])) for each in among)
        return self._ask(
            SetupQuestion(
                name=name,
                text=text,
                choices=choices,
                default=default,
                is_optional=is_optional,
                problem=problem,
            )
        )

    def _choice(self, name: str, text: str, values: Sequence[str], default: str | None = None) -> str:
        choices = tuple(SetupChoice(each, each) for each in values)
        return self._ask(SetupQuestion(name=name, text=text, choices=choices, default=default))

    def _ask(self, question: SetupQuestion) -> str:
        """Return the answer to a question; raise `_Open` if it has no valid one."""
        name = question.name
        values = [each.value for each in question.choices]
        if self._takes_defaults and (question.default is not None or question.is_optional):
            self.answers.setdefault(name, question.default or "")
        given = self.answers.get(name)
        problem = question.problem
        if given and values and given not in values and not problem:
            problem = Message(
                "is %(value)s; write one of %(known)s", value=repr(given), known=", ".join(values)
            )
        is_open = bool(problem) or given is None or not (given or question.is_optional)
        if is_open or self._takes_defaults:
            default = given if given is not None and not is_open else question.default
            self.asked.append(
                msgspec.structs.replace(question, default=default, problem=problem, advice=self._advice)
            )
            self._advice = ""
        if is_open:
            raise _Open
        return given or ""


def _none_fits() -> Message:
    return in_addon(
        Message("Home Assistant has no entity that fits; add one, and load this page again"),
        otherwise=Message("Home Assistant has no entity that fits; add one, and run this again"),
    )


def _either(first: Text, second: Text) -> Text:
    return Message("%(first)s or %(second)s", first=first, second=second)


def _lacking_option(select: EntityState, wanted: Sequence[str]) -> str:
    """Return the first wanted option that a select lacks; empty if it has all, or does not list any yet."""
    options = [str(each) for each in select.attributes.get("options") or ()]
    return next((each for each in wanted if options and each not in options and "$" not in each), "")


def _label(state: EntityState) -> str:
    name = state.attributes.get("friendly_name", state.entity_id)
    return f"{state.entity_id} ({name}: {state.state} {state.unit}".rstrip() + ")"


def _tables(answers: Mapping[str, str]) -> dict[str, Any]:
    """Convert answers with dotted names, such as `battery.level`, to nested dicts."""
    tables: dict[str, Any] = {}
    for name, value in sorted(answers.items()):
        *outer, field = name.split(".")
        table = tables
        for table_name in outer:
            if not isinstance(table := table.setdefault(table_name, {}), dict):
                raise WrongField(
                    name, "does not go with an answer for %(name)s; remove one of them", name=table_name
                )
        table[field] = value.split(",") if name == "sun_forecast" else value
    return tables
