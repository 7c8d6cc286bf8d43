"""The `[devices]` table of a home's settings; docs/reference/homes/devices.md explains the links."""

import json
from collections.abc import Iterator
from typing import Annotated, Any, Final, Literal
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta

from wattloom.form import WrongField
from wattloom.messages import Message

HOME_ASSISTANT: Final = "home-assistant"
MQTT: Final = "mqtt"
EVCC: Final = "evcc"

FORECAST_SOLAR: Final = "forecast-solar"
"""Stands in `sun_forecast` for the integration Forecast.Solar, whose sensors do not hold its forecast."""

SUPERVISOR_PATH: Final = "core"
"""The only path that a URL may have: an add-on reaches Home Assistant at http://supervisor/core."""


def _entity(domains: str, example: str) -> Meta:
    return Meta(
        pattern=rf"\A({domains})\.[a-z0-9_]{{1,250}}\Z", description=f"an entity ID such as {example}"
    )


Sensor = Annotated[str, _entity("sensor|number|input_number", "sensor.grid_power")]
SunSource = Annotated[
    str,
    Meta(
        pattern=rf"\A((sensor|number|input_number)\.[a-z0-9_]{{1,250}}|{FORECAST_SOLAR})\Z",
        description=f"an entity ID such as sensor.solcast_today, or {FORECAST_SOLAR}",
    ),
]
Number = Annotated[str, _entity("number|input_number", "number.set_point")]
Select = Annotated[str, _entity("select|input_select", "select.battery_mode")]
Switch = Annotated[str, _entity("switch|input_boolean", "switch.charger")]
Contact = Annotated[str, _entity("binary_sensor|input_boolean|sensor", "binary_sensor.car_plugged_in")]
Thermostat = Annotated[str, _entity("climate", "climate.living_room")]
WeatherEntity = Annotated[str, _entity("weather", "weather.forecast_home")]
Option = Annotated[
    str,  # Home Assistant would run what stands in braces as a template
    Meta(pattern=r"\A[^{}\x00-\x1f]{1,255}\Z", description="an option of the mode, without braces"),
]
AnyEntity = Annotated[str, _entity("[a-z_]{1,40}", "select.battery_mode")]
Name = Annotated[str, Meta(pattern=r"\A[a-z][a-z0-9_]{0,39}\Z", description="a name such as charge_limit")]
ProfileName = Annotated[
    str,
    Meta(
        pattern=r"(?a)\A[\w-]{1,64}(\.yaml)?\Z",
        description="a profile such as go-e, or a file in the home's folder such as my-battery.yaml",
    ),
]
Host = Annotated[
    str,
    Meta(
        pattern=r"(?a)\A(([\w-]{1,63}\.){0,8}[\w-]{1,63}|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*)\Z",
        description="a host name or IP address without port, such as broker.example.org",
    ),
]
Topic = Annotated[
    str,
    Meta(pattern=r"(?a)\A(?=.{1,100}\Z)[\w-]+(/[\w-]+)*\Z", description="a topic such as energy/wattloom"),
]
BatterySign = Literal["charging", "discharging"]


class _Table(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """Base of the settings tables; it refuses unknown fields."""


class DeviceEntities(_Table, frozen=True, kw_only=True):
    """The settings common to all devices in Home Assistant. A device without controls is only read.

    Fields
    ------
    profile : a shipped profile, or a YAML file in the home's folder, such as `my-battery.yaml`
    entities : the entity for each name in the profile, as `entities.NAME`
    first : the value that a release restores, in the entity's unit, as `first.NAME`. For a battery without a
        profile, use `first.set_point`
    device_id : the device's ID in Home Assistant, if the profile's actions need it
    """

    profile: ProfileName | None = None
    entities: Annotated[dict[Name, AnyEntity], Meta(max_length=20)] = {}
    first: Annotated[dict[Name, Option | float], Meta(max_length=20)] = {}
    device_id: Annotated[str, Meta(pattern=r"\A[0-9a-zA-Z]{1,64}\Z", description="a device ID")] | None = None

    def _require(self, *names: str) -> None:
        for name in names:
            if getattr(self, name) is None:
                raise WrongField((), "lacks %(name)s; add it", name=name)

    def _is_mapped(self, *names: str) -> bool:
        """Return whether any of these fields, which take the place of a profile, is given."""
        given = [name for name in names if getattr(self, name) is not None]
        if given and self.profile is not None:
            raise WrongField(given[0], "does not go with a profile; remove one of them", other=("profile",))
        if self.entities and self.profile is None:
            raise WrongField("entities", "needs a profile; add `profile`")
        return bool(given)


class BatteryEntities(DeviceEntities, frozen=True, kw_only=True):
    """A battery in Home Assistant.

    Fields
    ------
    power : the sensor of the battery's power
    power_minus : a second sensor for the other direction, which is subtracted
    power_positive : the direction in which `power` is positive
    level : the sensor of the state of charge, in %, Wh or kWh
    mode : without a profile, the select entity that sets the battery's mode
    normal : the option of `mode` in which nobody steers
    charge : the option of `mode` that forces charging. With a set point of 0, it holds the battery
    discharge : the option of `mode` that forces discharging
    set_point : with `mode`, the number entity that sets the forced power. Its unit may also be % of
        `power_kw`
    set_point_positive : the direction of a positive set point, if `charge` and `discharge` are the same
        option
    """

    power: Sensor
    power_minus: Sensor | None = None
    power_positive: BatterySign
    level: Sensor | None = None
    mode: Select | None = None
    normal: Option | None = None
    charge: Option | None = None
    discharge: Option | None = None
    set_point: Number | None = None
    set_point_positive: BatterySign | None = None

    def __post_init__(self) -> None:
        mapping = ("mode", "normal", "charge", "discharge", "set_point")
        if self.profile is not None:
            self._require("level")
        if not self._is_mapped(*mapping, "set_point_positive"):
            return
        self._require("level", *mapping)
        if self.normal in (self.charge, self.discharge):
            raise WrongField("normal", "is a forced mode too; name the option in which nobody steers")
        if self.charge == self.discharge and self.set_point_positive is None:
            raise WrongField(
                "discharge",
                "is the same option as charge, so the set point has a sign; add set_point_positive = "
                '"charging" or "discharging"',
            )
        if self.charge != self.discharge and self.set_point_positive is not None:
            raise WrongField(
                "set_point_positive", "applies only if charge and discharge are equal; remove it"
            )


class OtherBattery(_Table, frozen=True, kw_only=True):
    """A further battery in Home Assistant, which is only read; its fields are those of `BatteryEntities`."""

    power: Sensor
    power_minus: Sensor | None = None
    power_positive: BatterySign


class CarEntities(DeviceEntities, frozen=True, kw_only=True):
    """A charger in Home Assistant.

    Fields
    ------
    power : the sensor of the charging power
    plugged_in : a binary sensor, or a status sensor whose states the profile lists
    set_point : without a profile, the number entity that sets the charging power or current
    normal : the value of `set_point` when nobody steers, in its unit, such as 16
    phases : the number of phases, if the set point is a current. Below 6 A the charger is paused
    volts : the voltage, if the set point is a current
    switch : with `set_point`, a switch that pauses charging. Without it, the agent pauses by setting
        `set_point` to its minimum
    """

    power: Sensor
    plugged_in: Contact | None = None
    set_point: Number | None = None
    normal: Annotated[float, Meta(gt=0, le=100_000)] | None = None
    phases: Literal[1, 2, 3] | None = None
    volts: Annotated[int, Meta(ge=100, le=277)] = 230
    switch: Switch | None = None

    def __post_init__(self) -> None:
        if self._is_mapped("set_point", "normal", "switch"):
            self._require("plugged_in", "set_point", "normal")
        elif self.profile is not None:
            self._require("plugged_in")


class HeatPumpEntities(DeviceEntities, frozen=True, kw_only=True):
    """A heat pump in Home Assistant.

    Fields
    ------
    thermostat : without a profile, a climate entity with a current and a target temperature
    normal : the thermostat's target when nobody steers, in Home Assistant's unit, within the comfort band
    normal_cooling : the same in cooling mode, also with a profile. Without it, the thermostat is left alone
        in that mode
    indoor : the sensor of the room temperature, if no thermostat gives it
    power : the sensor of the heat pump's electric power
    """

    thermostat: Thermostat | None = None
    normal: Annotated[float, Meta(ge=5, le=86)] | None = None
    normal_cooling: Annotated[float, Meta(ge=16, le=86)] | None = None
    indoor: Sensor | None = None
    power: Sensor | None = None

    def __post_init__(self) -> None:
        if self._is_mapped("thermostat", "normal"):
            self._require("thermostat", "normal")
        elif self.profile is None and self.power is None:
            raise WrongField((), "lacks thermostat; add it, or a profile, or `power` to read it only")
        elif self.profile is None and self.normal_cooling is not None:
            raise WrongField("normal_cooling", "needs a thermostat; add one, or remove this")


class HomeAssistantSettings(_Table, frozen=True, kw_only=True):
    """The address of Home Assistant, and the entities of the home's meter and devices.

    Fields
    ------
    url : scheme, host and port. With `http`, the token crosses your network unencrypted. Redirects and proxy
        variables are ignored
    token_file : holds a long-lived access token. Statistics and the age of an unchanged reading need an
        administrator's token. The agent uses a new token without a restart
    ca : PEM file of the root certificate, if the system lacks it
    grid : the sensor of the power at the meter
    grid_minus : a second sensor for the other direction, which is subtracted
    grid_positive : the direction in which `grid` is positive
    sun : the sensor of the solar power. While it is unavailable by day, the home's use is unknown
    outdoor : the sensor of the outdoor temperature. A heat pump is steered only with this or `weather`
    sun_forecast : solar forecast sensors, whose values are added. Each must have the attribute
        `detailedForecast` (Solcast) or `watts` (Open-Meteo Solar Forecast). Write `["forecast-solar"]` for
        Forecast.Solar, and choose it for your panels in the energy dashboard
    weather : a weather entity with an hourly forecast
    other_batteries : batteries that are only read, such as `[{power = "sensor.balcony", power_positive =
        "charging"}]`. With `wattloom home init`, set `other_battery_1.power` and
        `other_battery_1.power_positive`
    """

    url: Annotated[str, Meta(max_length=300, description="a URL such as https://home.example.org:8123")]
    token_file: str = "keys/home-assistant.token"  # noqa: S105 - a file's name
    ca: str = ""
    grid: Sensor
    grid_minus: Sensor | None = None
    grid_positive: Literal["import", "export"]
    sun: Sensor | None = None
    outdoor: Sensor | None = None
    sun_forecast: Annotated[tuple[SunSource, ...], Meta(max_length=8)] = ()
    weather: WeatherEntity | None = None
    battery: BatteryEntities | None = None
    car: CarEntities | None = None
    heat_pump: HeatPumpEntities | None = None
    other_batteries: Annotated[tuple[OtherBattery, ...], Meta(max_length=8)] = ()

    def __post_init__(self) -> None:
        powers = [each.power for each in (self.battery, *self.other_batteries) if each is not None]
        if len(set(powers)) < len(powers):
            raise WrongField("other_batteries", "names a battery twice; give each its own power sensor")
        if mistake := url_mistake(self.url):
            raise WrongField("url", mistake)


class BrokerSettings(_Table, frozen=True, kw_only=True):
    """An MQTT broker.

    Fields
    ------
    host : the broker's host name or IP address
    port : the broker's port; by default 8883 with TLS, and otherwise 1883
    security : with `"none"`, the password is sent unencrypted
    ca : PEM file of the broker's root certificate, if the system lacks it
    user : the name with which to log in
    password_file : holds the password of `user`
    prefix : the first level of Wattloom's topics
    discovery_prefix : where Home Assistant looks for new sensors
    """

    host: Host
    port: Annotated[int, Meta(ge=1, le=65_535)] | None = None
    security: Literal["tls", "none"] = "tls"
    ca: str = ""
    user: Annotated[str, Meta(max_length=200)] = ""
    password_file: str = "keys/mqtt.password"  # noqa: S105 - a file's name
    prefix: Topic = "wattloom"
    discovery_prefix: Topic = "homeassistant"

    def __post_init__(self) -> None:
        if self.ca and self.security == "none":
            raise WrongField("ca", 'has no effect with security = "none"; remove one of them')


class EvccSettings(_Table, frozen=True, kw_only=True):
    """The address of evcc.

    Fields
    ------
    url : scheme, host and port, such as `http://evcc.local:7070`. evcc requires no login for these routes
    ca : PEM file of the root certificate, if the system lacks it
    """

    url: Annotated[str, Meta(max_length=300, description="a URL such as http://evcc.local:7070")]
    ca: str = ""

    def __post_init__(self) -> None:
        if mistake := url_mistake(self.url, example="http://evcc.local:7070"):
            raise WrongField("url", mistake)


class DevicesSettings(_Table, frozen=True, kw_only=True):
    """How an agent reaches its home's devices.

    Fields
    ------
    link : `"home-assistant"`, `"evcc"`, `"mqtt"`, or the name of a plug-in
    timeout_s : the longest time for which a set point stays in force
    has_sun : with MQTT and evcc, whether the home has a solar sensor. If not set, it has one from the first
        value on. While that sensor gives no value by day, the home's use is unknown
    options : a plug-in's own settings
    """

    link: Annotated[
        str, Meta(min_length=1, max_length=64, description='"home-assistant", "evcc", "mqtt" or a plug-in')
    ]
    timeout_s: Annotated[int, Meta(ge=5, le=900)] = 180
    home_assistant: HomeAssistantSettings | None = None
    mqtt: BrokerSettings | None = None
    options: dict[str, bool | int | float | str] = {}
    evcc: EvccSettings | None = None
    has_sun: bool | None = None

    def __post_init__(self) -> None:
        if self.link == HOME_ASSISTANT and self.home_assistant is None:
            raise WrongField("link", "needs the table [devices.home_assistant]; add it")
        if self.link == EVCC and self.evcc is None:
            raise WrongField("link", "needs the table [devices.evcc]; add it")
        if self.link == MQTT and self.mqtt is None:
            raise WrongField("link", "needs the table [devices.mqtt]; add it")


def url_mistake(url: str, example: str = "https://home.example.org:8123") -> Message | None:
    """Describe what is wrong with a URL, without quoting it, because it may contain a password."""
    try:
        parts = urlsplit(url)
        is_whole = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        is_whole = False
    if not is_whole or not url.isascii() or not url.isprintable() or " " in url:
        return Message("is no http or https URL; write it as %(example)s", example=example)
    if (
        "@" in parts.netloc
        or parts.path.strip("/") not in ("", SUPERVISOR_PATH)
        or parts.query
        or parts.fragment
    ):
        return Message("has more than scheme, host and port; write it as %(example)s", example=example)
    return None


def as_toml(settings: DevicesSettings) -> str:
    """Format the device settings as TOML tables, without the fields that have their default."""
    return "\n".join(_tables("devices", msgspec.to_builtins(settings)))


def _tables(name: str, fields: dict[str, Any]) -> Iterator[str]:
    plain = {key: value for key, value in fields.items() if not isinstance(value, dict)}
    lines = [
        f"{key if key.isidentifier() else _toml(key)} = {_toml(value)}\n" for key, value in plain.items()
    ]
    yield f"[{name}]\n{''.join(lines)}"
    for key, value in fields.items():
        if key not in plain:
            yield from _tables(f"{name}.{key}", value)


def _toml(value: object) -> str:
    """Format a value as TOML. Strings and numbers are written as in JSON."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name} = {_toml(each)}" for name, each in value.items()) + "}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_toml, value))}]"
    return json.dumps(value, ensure_ascii=False)
