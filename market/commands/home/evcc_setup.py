"""Setting a home up for evcc: its meter and battery are found there, and the rest is asked."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

import typer

from market.devices.evcc_link import NO_CONTROL, Evcc, EvccBattery
from market.devices.settings import EvccSettings
from market.home_app.evcc import battery_of, linked_to_evcc, proposed_values
from market.home_app.settings import HomeError, HomeSettings
from market.households.household import HomeBattery
from market.households.kinds import LOADS
from wattloom.form import WrongField, field_name
from wattloom.terminal import warn

QUESTIONS: Final = {
    "capacity_kwh": "Capacity of the battery, in kWh",
    "power_kw": "Power at which the battery charges from the grid, in kW",
}

NAMES: Final = ("ca", *(f"battery.{each}" for each in HomeBattery.__struct_fields__ if each != "modes_only"))


def with_evcc(
    settings: HomeSettings, folder: Path, url: str, given: Mapping[str, str], *, may_ask: bool
) -> HomeSettings:
    """Return settings that link the home to evcc. May raise `HomeError` or `DeviceError`."""
    for name in given:
        if name not in NAMES:
            raise HomeError(f"--set {name}: is unknown with --evcc; write one of {', '.join(NAMES)}")
    try:
        link = EvccSettings(url=url, ca=given.get("ca", ""))
    except WrongField as wrong:
        raise HomeError(f"--evcc: {wrong.what}") from wrong
    state, _, found = Evcc(link, folder).state()
    battery = _battery(found, settings.battery, given, may_ask=may_ask) if found.is_controllable else None
    if battery is None:
        warn(f"{NO_CONTROL if found.devices else 'evcc has no battery'}. Until then nothing is steered")
    for kind in LOADS:
        if kind.is_in(settings):
            warn(f"the {kind.label} is left to evcc, so the agent neither plans nor steers it")
    return linked_to_evcc(settings, link, battery, has_sun=bool(state.pv))


def _battery(
    found: EvccBattery, known: HomeBattery | None, given: Mapping[str, str], *, may_ask: bool
) -> HomeBattery:
    """Return the battery's model. Options override evcc's capacity, which overrides the stored value."""
    values = proposed_values(found, known)
    for name, question in QUESTIONS.items():
        if f"battery.{name}" in given:
            continue
        if may_ask:
            values[name] = typer.prompt(question, default=str(values[name]) if name in values else None)
        elif name not in values:
            raise HomeError(f"{question}: add --set battery.{name}=VALUE")
    values |= {name.removeprefix("battery."): value for name, value in given.items() if name != "ca"}
    try:
        return battery_of(values)
    except WrongField as wrong:
        place = wrong.place if wrong.place[:1] == ("battery",) else ("battery", *wrong.place)
        raise HomeError(f"--set {field_name(place)}: {wrong.what}") from wrong
