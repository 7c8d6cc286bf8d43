"""The kinds of device that an agent steers, and the fields in which records hold each kind.

Code that treats all devices alike loops over `KINDS`. What differs between the kinds stands in one module for
each layer: see "Add a kind of device" in `docs/reference/market-internals.md`.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final, Literal, TypeVar

from msgspec import Struct
from msgspec.structs import replace

DeviceName = Literal["battery", "car", "heat_pump"]

EquippedT = TypeVar("EquippedT", bound=Struct)


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class DeviceKind:
    """One kind of device.

    Attributes
    ----------
    name : its field in a household and in `home.toml`, and its name in plans, telemetry and links
    label : its name in an English message
    power_field : the field of `Telemetry` with its power
    needed_field : the field of `Telemetry` without which the agent does not plan for it
    set_point_field : its field of `SetPoints`
    plan_field : the row of a `Plan` that has its planned state
    is_load : it only draws power, and its set points follow the solver's plan
    needs_weather : its model needs the outdoor temperature
    bounds : the minimum and maximum of each numeric setting
    """

    name: DeviceName
    label: str
    power_field: str
    needed_field: str
    set_point_field: str
    plan_field: str
    is_load: bool
    needs_weather: bool = False
    bounds: Mapping[str, tuple[float, float]]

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
    power_field="battery_w",
    needed_field="stored_wh",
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
    power_field="car_w",
    needed_field="car_w",
    set_point_field="car_w",
    plan_field="car_wh",
    is_load=True,
    bounds={"need_kwh": (0.01, 200), "power_kw": (0.01, 100), "min_power_kw": (0, 100)},
)
HEAT_PUMP: Final = DeviceKind(
    name="heat_pump",
    label="heat pump",
    power_field="heat_pump_w",
    needed_field="indoor_c",
    set_point_field="heat_pump_c",
    plan_field="indoor_c",
    is_load=True,
    needs_weather=True,
    bounds={"low_c": (5, 30), "high_c": (5, 30), "power_kw": (0.01, 100)},
)

KINDS: Final = (BATTERY, CAR, HEAT_PUMP)
NAMES: Final = tuple(kind.name for kind in KINDS)
LOADS: Final = tuple(kind for kind in KINDS if kind.is_load)


def has_loads(equipped: object) -> bool:
    """Tell whether a household has a steered device other than a battery."""
    return any(kind.is_in(equipped) for kind in LOADS)


def without(equipped: EquippedT, kinds: Iterable[DeviceKind]) -> EquippedT:
    """Return a copy of a household, or of a home's settings, without the devices of some kinds."""
    return replace(equipped, **{kind.name: None for kind in kinds})
