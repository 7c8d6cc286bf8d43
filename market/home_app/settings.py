"""`home.toml`: the family's settings for its agent. None of them leaves the home."""

from pathlib import Path
from typing import Annotated, Final
from urllib.parse import urlsplit

import msgspec
from msgspec import Meta

from market.agents.pairing import HomeEquipment
from market.devices.remedies import in_addon
from market.devices.settings import EVCC, HOME_ASSISTANT, DevicesSettings, as_toml
from market.home_app.alone.tariff import OwnTariff
from market.home_app.page.settings import PageSettings
from market.households.devices import HeatPump, HomeCar
from market.households.household import Boldness, HomeBattery
from market.households.kinds import NAMES
from market.tariffs.spot import is_loopback
from wattloom.form import FieldError, WrongField, read_text
from wattloom.messages import Message, Text, TranslatedError
from wattloom.terminal import is_address
from wattloom.toml_form import parse_form

REMARKS: Final = {
    "portal": "your utility's portal, which tells gateways, tariff and bills; empty: no market",
    "portal_ca": "root certificate (PEM) of the portal, if this system lacks it",
    "gateways": "host:port of the ledger, in the place of those that the portal names",
    "tick_s": "seconds between two looks at the devices, 5 to 60",
    "meter_folder": "folder of `wattloom meter run` on this computer: its receipts pay private purchases",
    "boldness": 'how far plans rely on forecasts: "careful", "balanced" or "bold"',
    "cents_per_kwh": "with VAT; with spot_source, what is added to the spot price",
    "connection_kw": "the most that your grid connection carries",
    "spot_source": '"energy-charts", "awattar", "entsoe", a URL or a path; empty: no spot prices',
    "hourly": "your supplier bills the mean spot price of each hour",
    "holidays": "public holidays of this country or region have Sunday's prices",
    "extra_holidays": 'further days with Sunday\'s prices, such as "08-15" or "easter+1"',
    "export_limit_kw": "your inverter curtails solar power above this export",
    "peak_per_kw_month": "with VAT, not in cents: the price of each kW of a month's highest quarter hour",
    "peak_least_kw": "the lowest power that the peak charge bills",
    "efficiency": "one way, 0 to 1",
    "wear_per_kwh": "what a kWh through the battery costs you, in the tariff's currency",
    "reserve_share": "the part that always stays in it, 0 to 1",
    "modes_only": "it takes no power, only normal, hold and charge",
    "min_power_kw": "the charger's lowest power: 6 A are 1.38 kW on each phase",
    "need_kwh": "what it takes on a usual day",
    "low_c": "rooms stay between these two temperatures",
    "preferred_c": "heat is moved in time around this temperature",
    "comfort": '"balanced", "steady", or "saving" to save by a lower temperature',
    "cooling": 'in cooling mode; comfort is "saving", "balanced" or "steady"',
    "listen": "address of your page; 0.0.0.0:8380 opens it to your network",
    "names": "host names under which you open it, such as pi.local",
}

EVCC_TICK_S: Final = 30
"""Longest tick with evcc, which drops a mode that is not repeated within a minute."""


class HomeError(TranslatedError):
    """The home's folder or settings cannot be used; the message names the file and the remedy."""


class HomeSettings(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The contents of `home.toml`. `REMARKS` holds the comments that explain the fields in that file.

    Fields
    ------
    portal : URL of the utility's portal, with `https://`; empty for a home without a market
    portal_ca : PEM file of the portal's root certificate, if the system lacks it
    gateways : addresses of the ledger as `HOST:PORT`, in place of those that the portal names
    tick_s : seconds between two readings of the devices
    meter_folder : folder of the home's certified meter, if it runs on this computer. Private purchases need
        its receipts
    boldness : how far plans rely on forecasts. Pairing copies the value from the portal
    """

    portal: Annotated[str, Meta(max_length=500, description="a URL such as https://energy.example.org")] = ""
    portal_ca: str = ""
    gateways: Annotated[tuple[str, ...], Meta(max_length=20)] = ()
    tick_s: Annotated[int, Meta(ge=5, le=60)] = 20
    meter_folder: str | msgspec.UnsetType = msgspec.UNSET
    boldness: Boldness = Boldness.BOLD
    tariff: OwnTariff | None = None
    battery: HomeBattery | None = None
    car: HomeCar | None = None
    heat_pump: HeatPump | None = None
    page: PageSettings = PageSettings()
    devices: DevicesSettings | None = None

    def __post_init__(self) -> None:
        if self.is_alone and self.tariff is None:
            raise WrongField("portal", "is missing; name your utility's portal, or add the table [tariff]")
        if not self.is_alone and (problem := portal_problem(self.portal)):
            raise WrongField("portal", problem)
        for gateway in self.gateways:
            if not is_address(gateway):
                raise WrongField(
                    "gateways",
                    "%(gateway)s is no host:port, such as node.example.org:7460",
                    gateway=repr(gateway),
                )
        if self.heat_pump is not None and self.heat_pump.high_c <= self.heat_pump.low_c:
            raise WrongField(
                ("heat_pump", "high_c"),
                in_addon(
                    Message("must be above the lowest room temperature"),
                    otherwise=Message("must be above low_c"),
                ),
            )
        named = self.devices and self.devices.link == HOME_ASSISTANT and self.devices.home_assistant
        if (
            self.heat_pump
            and self.heat_pump.cooling
            and named
            and named.heat_pump
            and not named.heat_pump.normal_cooling
        ):
            raise WrongField(
                ("heat_pump", "cooling"),
                "needs the thermostat's usual target; add normal_cooling to "
                "[devices.home_assistant.heat_pump]",
            )
        if self.devices is not None and 2 * self.tick_s > self.devices.timeout_s:
            raise WrongField(
                "tick_s",
                "lets set points expire between two looks; write %(seconds)s or less, or raise "
                "devices.timeout_s",
                seconds=self.devices.timeout_s // 2,
            )
        if self.devices is not None and self.devices.link == EVCC and self.battery is not None:
            if not self.battery.has_modes_only:
                raise WrongField("battery", "evcc sets a battery's mode, but no power; add modes_only = true")
            if self.tick_s > EVCC_TICK_S:
                raise WrongField(
                    "tick_s",
                    "lets evcc drop the battery's mode; write %(seconds)s or less",
                    seconds=EVCC_TICK_S,
                )

    @property
    def is_alone(self) -> bool:
        """Whether the agent runs without a market and uses `tariff` instead of a utility's tariff."""
        return not self.portal

    @property
    def model(self) -> HomeEquipment:
        """The model of the devices, for planning."""
        return HomeEquipment(
            battery=self.battery, car=self.car, heat_pump=self.heat_pump, boldness=self.boldness
        )


def portal_problem(url: str) -> Text:
    """Describe what is wrong with a portal's URL; return "" if it is valid."""
    try:
        parts = urlsplit(url)
        is_plain = (
            parts.port != 0 and parts.hostname and not (parts.username or parts.query or parts.fragment)
        )
    except ValueError:
        is_plain = False
    if not is_plain or parts.scheme not in {"http", "https"} or parts.path.strip("/") or " " in url:
        return Message(
            "is not a portal's address; write it as the portal shows it, such as https://energy.example.org"
        )
    if parts.scheme == "http" and not is_loopback(url):
        return Message("http:// would show your data to others on the way; write https://")
    return ""


def read_settings(file: Path) -> HomeSettings:
    """Read `home.toml`; raise `HomeError`, which names file, line, field and remedy."""
    try:
        return parse_form(read_text(file).encode(), HomeSettings)
    except FieldError as error:
        raise HomeError(error.in_file(file)) from error


def settings_text(settings: HomeSettings) -> str:
    """Return settings as `home.toml`, with remarks."""
    lines = ["# Your agent's settings. After a change, start `wattloom home run` again.", ""]
    tables = {name: getattr(settings, name) for name in ("tariff", *NAMES, "page")}
    lines += _fields(settings, without={*tables, "devices"})
    for name, table in tables.items():
        if table is not None:
            lines += ["", f"[{name}]", *_fields(table, without=set())]
    return "\n".join([*lines, "", as_toml(settings.devices) if settings.devices else ""])


def _fields(record: msgspec.Struct, *, without: set[str]) -> list[str]:
    lines = []
    for name, value in msgspec.structs.asdict(record).items():
        if name not in without and value is not msgspec.UNSET:
            line = f"{name} = {_toml(msgspec.to_builtins(value))}"
            lines.append(f"{line:<28} # {REMARKS[name]}" if name in REMARKS else line)
    return lines


def _toml(value: object) -> str:
    """Format a value as TOML. Values other than tables are written as in JSON."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name} = {_toml(each)}" for name, each in value.items()) + "}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_toml, value))}]"
    return msgspec.json.encode(value).decode()
