"""The kinds of device that an agent steers, and the fields in which records hold each kind.

Code that treats all devices alike loops over `KINDS`. What differs between the kinds stands in one module for
each layer: see "Add a kind of device" in `docs/market-internals.md`.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any, Final, Literal, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from wattloom.messages import Message

DeviceName = Literal["battery", "car", "heat_pump"]

EquippedT = TypeVar("EquippedT", bound=Struct)


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class DeviceKind:
    """One kind of device.

    Attributes
    ----------
    name : its field in a household and in `home.toml`, and its name in plans, telemetry and links
    label : its name in English
    power_label : the name of its power in a message
    verb : what it does while it draws power, in the names of actions that Home Assistant gets
    power_field : the field of `Telemetry` with its power; for a load, also that of the Today page's records
    needed_field : the field of `Telemetry` without which the agent does not plan for it
    needed_readings : the fields of `Telemetry` without which it is not steered, with their names in a message
    presence_field : the field of `Telemetry` that is False while it is away, when it may report nothing
    set_point_field, set_point_unit : its field of `SetPoints`, and the unit of that field
    plan_field : the row of a `Plan` and of a `Reading` that has its state
    energy_field : the row of both that has its part of `steered_wh`; see `energy_by_load`
    wish_fields : further fields of a household on which its plan depends
    is_load : it only draws power, and its set points follow the solver's plan
    needs_weather : its model needs the outdoor temperature
    bounds : the minimum and maximum of each numeric setting
    bands : pairs of settings, of which the second must not be below the first
    """

    name: DeviceName
    label: str
    power_label: Message
    verb: str = "charge"
    power_field: str
    needed_field: str
    needed_readings: Mapping[str, Message]
    presence_field: str | None = None
    set_point_field: str
    set_point_unit: Literal["W", "°C"] = "W"
    plan_field: str
    energy_field: str | None = None
    wish_fields: tuple[str, ...] = ()
    is_load: bool
    needs_weather: bool = False
    bounds: Mapping[str, tuple[float, float]]
    bands: tuple[tuple[str, str], ...] = ()

    def is_in(self, equipped: object) -> bool:
        """Tell whether a household, or another record with a field for each kind, has such a device."""
        return getattr(equipped, self.name) is not None

    def rated_kw(self, equipped: object) -> float:
        """Return the highest power of a household's device; 0 if it has none."""
        device = getattr(equipped, self.name)
        return 0.0 if device is None else float(device.power_kw)

    def is_measured(self, telemetry: object) -> bool:
        """Tell whether a `Telemetry` has the reading that the agent needs to plan for the device."""
        return getattr(telemetry, self.needed_field) is not None

    def power_w(self, telemetry: object) -> float | None:
        """Return the device's power in a `Telemetry`; None without a reading."""
        power_w: float | None = getattr(telemetry, self.power_field)
        return power_w


BATTERY: Final = DeviceKind(
    name="battery",
    label="battery",
    power_label=Message("battery power"),
    power_field="battery_w",
    needed_field="stored_wh",
    needed_readings={"stored_wh": Message("its level"), "battery_w": Message("its power")},
    set_point_field="battery_w",
    plan_field="stored_wh",
    is_load=False,
    bounds={
        "capacity_kwh": (0.01, 1_000),
        "power_kw": (0.01, 100),
        "efficiency": (0.1, 1),
        "wear_per_kwh": (0, 1),
        "reserve_share": (0, 1),
    },
)
CAR: Final = DeviceKind(
    name="car",
    label="car",
    power_label=Message("charging power"),
    power_field="car_w",
    needed_field="car_w",
    needed_readings={
        "car_w": Message("its charging power"),
        "car_is_plugged_in": Message("whether it is plugged in"),
    },
    presence_field="car_is_plugged_in",
    set_point_field="car_w",
    plan_field="car_wh",
    wish_fields=("car_wish",),
    is_load=True,
    bounds={"need_kwh": (0.01, 200), "power_kw": (0.01, 100), "min_power_kw": (0, 100)},
)
HEAT_PUMP: Final = DeviceKind(
    name="heat_pump",
    label="heat pump",
    power_label=Message("the heat pump's power"),
    verb="heat",
    power_field="heat_pump_w",
    needed_field="indoor_c",
    needed_readings={"indoor_c": Message("the room temperature")},
    set_point_field="heat_pump_c",
    set_point_unit="°C",
    plan_field="indoor_c",
    energy_field="heat_pump_wh",
    is_load=True,
    needs_weather=True,
    bounds={"low_c": (5, 30), "high_c": (5, 30), "preferred_c": (5, 30), "power_kw": (0.01, 100)},
    bands=(("low_c", "high_c"),),
)

KINDS: Final = (BATTERY, CAR, HEAT_PUMP)
NAMES: Final = tuple(kind.name for kind in KINDS)
LOADS: Final = tuple(kind for kind in KINDS if kind.is_load)
KIND_OF: Final = {kind.name: kind for kind in KINDS}

STATE_ROWS: Final = tuple(kind.plan_field for kind in KINDS)
ENERGY_ROWS: Final = tuple(kind.energy_field for kind in LOADS if kind.energy_field)
"""The rows that plans and readings have for single devices: states, and parts of `steered_wh`."""


def has_loads(equipped: object) -> bool:
    """Tell whether a household has a steered device other than a battery."""
    return any(kind.is_in(equipped) for kind in LOADS)


def loads_w(powers: object) -> float:
    """Return the total power of the loads in a record such as `Telemetry`; a missing one counts as 0."""
    return sum(kind.power_w(powers) or 0 for kind in LOADS)


def energy_by_load(rows: Any, *, rest: DeviceKind = CAR) -> dict[DeviceKind, list[int]]:  # noqa: ANN401
    """Split the `steered_wh` of a plan or a reading among the loads, Wh per slot; rows may end early.

    The load `rest` gets what the others' rows leave over. The car's energy is stored only in that way.
    """
    own = {kind: getattr(rows, kind.energy_field) for kind in LOADS if kind.energy_field and kind is not rest}
    slots = zip_longest(rows.steered_wh, *own.values(), fillvalue=0)
    own[rest] = [all_wh - sum(parts_wh) for all_wh, *parts_wh in slots]
    return {kind: own.get(kind, []) for kind in LOADS}


def without(equipped: EquippedT, kinds: Iterable[DeviceKind]) -> EquippedT:
    """Return a copy of a household, or of a home's settings, without the devices of some kinds."""
    return replace(equipped, **{kind.name: None for kind in kinds})
