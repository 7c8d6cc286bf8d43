"""Picking a home's devices among the entities of Home Assistant: by options, and at a terminal by questions.

Nothing is guessed. What no option says is asked; without a terminal it is refused, with the choices.
"""

import difflib
from collections.abc import Mapping, Sequence
from typing import Any, Final

import typer
from msgspec import to_builtins

from market.agents.pairing import HomeEquipment
from market.at_home.settings import HomeError
from market.devices.home_assistant.candidates import Candidate
from market.devices.settings import HomeAssistantSettings
from wattloom.form import WrongField
from wattloom.form_fields import fill_record

SHOWN: Final = 8
"""Candidates in a question; any other entity can be typed."""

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
"""The values that plans need of each device, and the question for each."""

UNASKED: Final = {
    "battery.efficiency",
    "battery.wear_per_kwh",
    "battery.reserve_share",
    "battery.modes_only",
    "car.min_power_kw",
}
"""The values of the model that only an option sets."""


class Picker:
    """Collects answers by the settings' names, such as `battery.level`.

    Parameters
    ----------
    given : what options have answered
    may_ask : whether there is a person at a terminal
    """

    def __init__(
        self, given: Mapping[str, str], candidates: Mapping[str, Sequence[Candidate]], *, may_ask: bool
    ) -> None:
        self._answers, self._candidates, self._may_ask = dict(given), candidates, may_ask

    def pick(
        self, link: Mapping[str, str], known: HomeEquipment
    ) -> tuple[HomeAssistantSettings, HomeEquipment]:
        """Return the entities beside `link`, and a model of those devices alone; raise `HomeError`."""
        self._entity("grid", "Power at the grid connection")
        self._sign("grid", "grid_positive", ("import", "export"))
        self._entity("sun", "Solar power", is_optional=True)
        steps = {"battery": self._battery, "car": self._car, "heat_pump": self._heat_pump}
        for device, step in steps.items():
            if self._has(device, getattr(known, device) is not None):
                step()
                self._model(device, getattr(known, device))
        models = {name: value for name, value in self._answers.items() if _is_of_model(name)}
        entities = {name: value for name, value in self._answers.items() if name not in models}
        tables = _tables(models)
        for device in tables.keys() & DEVICES.keys():
            if (before := getattr(known, device)) is not None:
                tables[device] = to_builtins(before) | tables[device]
        try:
            model = fill_record(tables | {"boldness": known.boldness.value}, HomeEquipment)
            return fill_record(_tables(entities) | dict(link), HomeAssistantSettings), model
        except WrongField as wrong:
            raise HomeError(f"--set {wrong}") from wrong

    def _has(self, device: str, was_known: bool) -> bool:
        if any(name.startswith(f"{device}.") for name in self._answers):
            return True
        return self._may_ask and typer.confirm(f"Shall the agent steer {DEVICES[device]}?", default=was_known)

    def _battery(self) -> None:
        self._entity("battery.power", "Power of the battery")
        self._sign("battery.power", "battery.power_positive", ("charging", "discharging"))
        self._entity("battery.level", "State of charge")
        mode = self._entity("battery.mode", "Mode of the battery")
        options = mode.options if mode else ()
        self._choice("battery.normal", "Mode in which nobody steers", options)
        charge = self._choice("battery.charge", "Mode that forces charging", options)
        discharge = self._choice("battery.discharge", "Mode that forces discharging", options)
        self._entity("battery.set_point", "Set point of its power")
        if charge == discharge:
            self._choice(
                "battery.set_point_positive", "A positive set point means", ("charging", "discharging")
            )

    def _car(self) -> None:
        self._entity("car.power", "Power of the charger")
        self._entity("car.plugged_in", "Whether the car is plugged in")
        set_point = self._entity("car.set_point", "Set point of its power or current")
        self._value("car.normal", "Value of that set point when nobody steers", set_point and set_point.state)
        if set_point is not None and set_point.unit == "A":
            self._choice("car.phases", "Phases on which the car charges", ("1", "2", "3"))
        self._entity("car.switch", "Switch that pauses charging", is_optional=True)

    def _heat_pump(self) -> None:
        self._entity("heat_pump.thermostat", "Thermostat")
        self._value("heat_pump.normal", "Target temperature when nobody steers", None)
        self._entity("heat_pump.power", "Power of the heat pump", is_optional=True)
        self._entity("outdoor", "Outdoor temperature", is_optional=True)

    def _model(self, device: str, known: object) -> None:
        """Ask for the values that plans need; the portal's values are the defaults."""
        for name, question in MODEL.items():
            if name.startswith(f"{device}."):
                before = getattr(known, name.partition(".")[2], None)
                if before is not None and not self._may_ask:
                    self._answers.setdefault(name, str(before))
                self._value(name, question, before)

    def _entity(self, name: str, question: str, *, is_optional: bool = False) -> Candidate | None:
        """Determine an entity from options or by asking; return it if it is a candidate."""
        found = {each.entity_id: each for each in self._candidates.get(name, ())}
        if name not in self._answers and not (is_optional and not (self._may_ask and found)):
            shown = list(found.values())[:SHOWN]
            labels = [
                f"{each.entity_id} ({each.name}: {each.state} {each.unit or ''}".rstrip() + ")"
                for each in shown
            ]
            if picked := self._ask(name, question, [each.entity_id for each in shown], labels, is_optional):
                self._answers[name] = picked
        if (picked := self._answers.get(name, "")) and picked not in found:
            like = difflib.get_close_matches(picked, found, n=1) or list(found)[:SHOWN]
            remedy = f"did you mean {' or '.join(like)}?" if like else "it has none that fits"
            problem = f"Home Assistant has no entity {picked} of the kind and unit that this takes; {remedy}"
            if not self._may_ask:
                raise HomeError(f"--set {name}: {problem}")
            typer.echo(problem)
            del self._answers[name]
            return self._entity(name, question, is_optional=is_optional)
        return found.get(picked)

    def _sign(self, entity: str, name: str, choices: Sequence[str]) -> None:
        """Determine the sign convention of a power entity; the energy dashboard may state it."""
        picked = next(each for each in self._candidates[entity] if each.entity_id == self._answers[entity])
        if picked.positive:
            self._answers.setdefault(name, picked.positive)
        self._choice(name, f"A positive {picked.entity_id} (now {picked.state}) means", choices)

    def _choice(self, name: str, question: str, choices: Sequence[str]) -> str:
        while self._answers.get(name) not in choices:
            if name in self._answers and not self._may_ask:
                raise HomeError(
                    f"--set {name}: is {self._answers[name]!r}; write one of {', '.join(choices)}"
                )
            self._answers[name] = self._ask(name, question, choices, choices, is_optional=False)
        return self._answers[name]

    def _value(self, name: str, question: str, usual: object) -> None:
        if name not in self._answers:
            if not self._may_ask:
                raise HomeError(f"{question}: add --set {name}=VALUE")
            self._answers[name] = typer.prompt(question, default=None if usual is None else str(usual))

    def _ask(
        self, name: str, question: str, choices: Sequence[str], labels: Sequence[str], is_optional: bool
    ) -> str:
        """Return a choice by its number, or what is typed; "" for none."""
        if not choices:
            raise HomeError(
                f"{question}: Home Assistant has no entity that fits; add one, and run this again"
            )
        if not self._may_ask:
            raise HomeError(f"{question}: add --set {name}=VALUE, with one of {', '.join(labels)}")
        typer.echo(f"{question}:")
        for number, text in enumerate([*labels, *["none"] * is_optional], start=1):
            typer.echo(f"  {number}  {text}")
        numbered = {str(number): each for number, each in enumerate([*choices, *[""] * is_optional], start=1)}
        typed = str(typer.prompt("Number")).strip()
        return numbered.get(typed, typed)


def _is_of_model(name: str) -> bool:
    return name in MODEL or name in UNASKED


def _tables(answers: Mapping[str, str]) -> dict[str, Any]:
    """Return answers by dotted names as tables."""
    tables: dict[str, Any] = {}
    for name, value in sorted(answers.items()):
        table, dot, field = name.partition(".")
        if not dot:
            tables[name] = value.split(",") if name == "sun_forecast" else value
        elif isinstance(tables.setdefault(table, {}), dict):
            tables[table][field] = value
    return tables
