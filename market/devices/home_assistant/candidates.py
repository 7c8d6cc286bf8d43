"""Entities that could be a home's meter and devices, for a family to pick from."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Any, Final, NamedTuple

import msgspec

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.units import DEGREES, WATT_HOURS, WATTS


class Candidate(msgspec.Struct, frozen=True, kw_only=True):
    """An entity that fits a setting.

    Fields
    ------
    positive : value for `grid_positive` or `power_positive`, if the energy dashboard states the sign
    is_likely : the energy dashboard or its name suggests it; the others only have the right kind and unit
    """

    entity_id: str
    name: str
    state: str
    unit: str
    positive: str | None = None
    is_likely: bool = False


class _Role(NamedTuple):
    domains: str
    units: Collection[str] | None
    words: str


_BATTERY: Final = "batter akku speicher storage"
_CAR: Final = "charger wallbox evse car_ _car ev_ loadpoint"
_PUMP: Final = "heat_pump heatpump waermepumpe warmepumpe"

ROLES: Final = {
    "grid": _Role("sensor", WATTS, "grid netz meter mains"),
    "sun": _Role("sensor", WATTS, "solar pv sun photovolt"),
    "outdoor": _Role("sensor", DEGREES, "outdoor outside aussen"),
    "weather": _Role("weather", None, "weather"),
    "battery.power": _Role("sensor", WATTS, _BATTERY),
    "battery.level": _Role("sensor", {"%", *WATT_HOURS}, f"{_BATTERY} soc state_of_charge"),
    "battery.mode": _Role("select input_select", None, _BATTERY),
    "battery.set_point": _Role("number input_number", WATTS, _BATTERY),
    "heat_pump.indoor": _Role("sensor", DEGREES, "indoor inside room innen raum"),
    "car.power": _Role("sensor", WATTS, _CAR),
    "car.plugged_in": _Role("binary_sensor input_boolean", None, f"{_CAR} plug"),
    "car.set_point": _Role("number input_number", {"A", *WATTS}, _CAR),
    "car.switch": _Role("switch input_boolean", None, _CAR),
    "heat_pump.thermostat": _Role("climate", None, "climate"),
    "heat_pump.power": _Role("sensor", WATTS, _PUMP),
}

_DASHBOARD_ROLES: Final = {
    "grid": ("grid", "import", "export"),
    "battery": ("battery.power", "discharging", "charging"),
    "solar": ("sun", None, None),
}
"""For each type of dashboard source: our setting, and the signs of its standard and inverted power sensors.
"""


def find_candidates(api: HomeAssistant, states: list[EntityState]) -> dict[str, list[Candidate]]:
    """Return the entities that fit each setting, such as "battery.level", the likeliest first."""
    states = [each for each in states if ".wattloom_" not in each.entity_id]
    stated: dict[tuple[str, str], str | None] = {}
    with suppress(DeviceError), api.commands() as ask:  # a home need not have an energy dashboard
        stated = dict(_on_dashboard(ask("energy/get_prefs")))
    return {setting: _fitting(setting, states, stated) for setting in ROLES}


def _fitting(
    setting: str, states: list[EntityState], stated: dict[tuple[str, str], str | None]
) -> list[Candidate]:
    role, ranked = ROLES[setting], []
    for state in states:
        is_kind = state.entity_id.partition(".")[0] in role.domains.split()
        is_counter = str(state.attributes.get("state_class")).startswith("total")
        if not is_kind or is_counter or (role.units is not None and state.unit not in role.units):
            continue
        name = str(state.attributes.get("friendly_name", state.entity_id))
        text = f"{state.entity_id} {name}".lower().replace(" ", "_")
        is_stated = (setting, state.entity_id) in stated
        hits = sum(word in text for word in role.words.split())
        candidate = Candidate(
            entity_id=state.entity_id,
            name=name,
            state=state.state,
            unit=state.unit,
            positive=stated.get((setting, state.entity_id)),
            is_likely=is_stated or hits > 0,
        )
        ranked.append(((not is_stated, -hits, not state.is_available, state.entity_id), candidate))
    return [candidate for _, candidate in sorted(ranked, key=lambda pair: pair[0])]


def _on_dashboard(preferences: dict[str, Any]) -> Iterator[tuple[tuple[str, str], str | None]]:
    """Yield ((setting, entity ID), sign) for each power and level sensor on the energy dashboard."""
    for source in preferences.get("energy_sources", ()):
        if source.get("type") not in _DASHBOARD_ROLES:
            continue
        setting, standard, inverted = _DASHBOARD_ROLES[source["type"]]
        if entity_id := source.get("stat_rate"):
            yield (setting, entity_id), standard
        if entity_id := (source.get("power_config") or {}).get("stat_rate_inverted"):
            yield (setting, entity_id), inverted
        if entity_id := source.get("stat_soc"):
            yield ("battery.level", entity_id), None
