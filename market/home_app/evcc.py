"""Link a home to evcc. The command line and the add-on ask their own questions, and share these steps."""

from collections.abc import Mapping
from typing import Any

from msgspec import to_builtins
from msgspec.structs import replace

from market.agents.bounds import require_bounds
from market.agents.pairing import HomeEquipment
from market.devices.evcc_link import EvccBattery
from market.devices.settings import EVCC, DevicesSettings, EvccSettings
from market.home_app.settings import EVCC_TICK_S, HomeSettings
from market.households.household import HomeBattery
from market.households.kinds import LOADS, without
from wattloom.form_fields import fill_record


def proposed_values(found: EvccBattery, known: HomeBattery | None) -> dict[str, Any]:
    """Return the known fields of the battery. The capacity that evcc reports overrides a stored capacity."""
    values: dict[str, Any] = to_builtins(known) or {}
    if all(each.capacity for each in found.devices):
        values["capacity_kwh"] = sum(each.capacity or 0.0 for each in found.devices)
    return values


def battery_of(values: Mapping[str, object]) -> HomeBattery:
    """Return the model of a battery that evcc steers. May raise `WrongField`."""
    battery = fill_record({**values, "modes_only": True}, HomeBattery)
    require_bounds(HomeEquipment(battery=battery))
    return battery


def linked_to_evcc(
    settings: HomeSettings, link: EvccSettings, battery: HomeBattery | None, *, has_sun: bool
) -> HomeSettings:
    """Return settings in which evcc is the link to the devices. Car and heat pump are left to evcc."""
    before = settings.devices or DevicesSettings(link=EVCC, evcc=link)
    return replace(
        without(settings, LOADS),
        tick_s=min(settings.tick_s, EVCC_TICK_S),
        battery=battery,
        devices=replace(before, link=EVCC, evcc=link, home_assistant=None, has_sun=has_sun),
    )
