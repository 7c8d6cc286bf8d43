"""The pages of all fields in `home.toml`, a tariff, a network's file and a device profile."""

from collections.abc import Iterator, Sequence
from inspect import get_annotations
from typing import NamedTuple

from market.devices import settings as devices
from market.devices.home_assistant.profile import DeviceProfile, ProfileEntity
from market.home_app.alone.tariff import OwnTariff
from market.home_app.page.settings import PageSettings
from market.home_app.settings import HomeSettings
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery
from market.tariffs.charges import Charge, Fixed, Peak, Rate
from market.tariffs.spot import Spot
from market.tariffs.tariff import Tariff
from market.tariffs.times import TimeWindow, Validity
from network.consortium.spec import ClockSpec, NetworkSpec, OrganisationSpec, Parameters
from network.describing.records import struct_of
from reference.fields import default_text, meaning_of, record_in, type_text
from reference.markdown import code, header, page, table

COLUMNS = ("setting", "type", "default", "meaning")


class Section(NamedTuple):
    """One record of a file, with its heading and the text above its table."""

    heading: str
    record: type
    introduction: str = ""


HOME_INTRODUCTION = """\
An [agent at home](agent-at-home.md) reads `home.toml` when it starts. `wattloom home init` writes the file.
Paths are relative to the home's folder. If a value of a device is [out of
bounds](devices.md#bounds-of-a-model), the agent steers no device, and reports which value is wrong."""

HOME_SECTIONS = (
    Section("Top level", HomeSettings),
    Section(
        "`[tariff]`",
        OwnTariff,
        "[Your own tariff](agent-at-home.md#your-own-tariff) is used only if `portal` is empty. "
        "Its prices are in cents per kWh, with VAT.",
    ),
    Section("`[battery]`", HomeBattery),
    Section("`[car]`", HomeCar),
    Section(
        "`[heat_pump]`", HeatPump, "See [Heating](devices.md#heating) and [Cooling](devices.md#cooling)."
    ),
    Section("`[page]`", PageSettings, "The address of [the agent's page](agent-at-home.md#the-page)."),
    Section("`[devices]`", devices.DevicesSettings, "The agent's [link to its devices](devices.md)."),
    Section("`[devices.home_assistant]`", devices.HomeAssistantSettings),
    Section(
        "Any device in Home Assistant",
        devices.DeviceEntities,
        "Each of the next three tables may also have these settings.",
    ),
    Section("`[devices.home_assistant.battery]`", devices.BatteryEntities),
    Section("`[devices.home_assistant.car]`", devices.CarEntities),
    Section("`[devices.home_assistant.heat_pump]`", devices.HeatPumpEntities),
    Section("`[devices.evcc]`", devices.EvccSettings),
    Section("`[devices.mqtt]`", devices.BrokerSettings),
)

TARIFF_INTRODUCTION = """\
[Tariff files](tariffs.md) has an example, and says how lines combine. All prices are without VAT. For the
lines of a community's fees and discounts, see
[Tariffs and fees](../market/communities.md#tariffs-and-fees)."""

TARIFF_SECTIONS = (
    Section("Top level", Tariff),
    Section("Any line", Validity, "A line without these fields applies for as long as the tariff does."),
    Section(
        "A price per kWh", Rate, "The lines of `charges`, `feed_in` and `grid_prices` have these fields."
    ),
    Section("The times of a price per kWh", TimeWindow),
    Section("A line of `charges`", Charge),
    Section("A line of `peak`", Peak),
    Section("A line of `fixed`", Fixed),
    Section("`spot`", Spot, "See [Spot prices](tariffs.md#spot-prices)."),
)

NETWORK_INTRODUCTION = """\
One YAML file describes a new network; see [Run a network](../../how-to/operator/network.md). To change a
node's settings later, edit its `node.json`, not the engine's `config.toml`. A change of `peers` there needs
no restart."""

NETWORK_SECTIONS = (
    Section("Top level", NetworkSpec),
    Section("An entry of `organisations`", OrganisationSpec),
    Section("`parameters`", Parameters),
    Section(
        "`market_clock`",
        ClockSpec,
        "This makes a **test ledger**, whose contracts see a simulated time. Certificates and the validity "
        "of transactions still use the machines' clocks. Any member's administrator can [move the simulated "
        "clock forward](../contracts/governance.md#the-clock-of-a-test-ledger).",
    ),
)

PROFILE_INTRODUCTION = (
    "[Device profiles](device-profiles.md#your-own-profile) has an example, and explains the modes."
)

PROFILE_SECTIONS = (
    Section("Top level", DeviceProfile),
    Section(
        "An entity",
        ProfileEntity,
        "Each entry of `entities` has these fields. So has the top-level field `sun`, which names the "
        "integration's sensor of solar power for set-up.",
    ),
)


def home_settings_page() -> str:
    """Return the page of `home.toml`; raise `ValueError` if a setting has no description."""
    lines = header("Settings of an agent at home", HOME_INTRODUCTION, source="market/home_app/settings.py")
    return page([*lines, *_sections(HOME_SECTIONS)])


def tariff_fields_page() -> str:
    """Return the page of a tariff's file; raise `ValueError` if a field has no description."""
    lines = header("Fields of a tariff", TARIFF_INTRODUCTION, source="market/tariffs")
    return page([*lines, *_sections(TARIFF_SECTIONS)])


def network_file_page() -> str:
    """Return the page of a network's file; raise `ValueError` if a setting has no description."""
    lines = header("The network file", NETWORK_INTRODUCTION, source="network/consortium/spec.py")
    return page([*lines, *_sections(NETWORK_SECTIONS)])


def profile_fields_page() -> str:
    """Return the page of a device profile; raise `ValueError` if a field has no description."""
    source = "market/devices/home_assistant/profile.py"
    lines = header("Fields of a device profile", PROFILE_INTRODUCTION, source=source)
    return page([*lines, *_sections(PROFILE_SECTIONS)])


def _sections(sections: Sequence[Section]) -> Iterator[str]:
    records = {section.record for section in sections}
    for section in sections:
        yield from (f"## {section.heading}", "", section.introduction, "")
        yield from table(COLUMNS, _rows(section.record, records))


def _rows(record: type, with_section: set[type]) -> Iterator[tuple[str, ...]]:
    """Yield a record's fields, except those that another section lists."""
    for field in struct_of(record).fields:
        is_inherited = field.name not in get_annotations(record)
        if not is_inherited and record_in(field) not in with_section:
            yield code(field.name), type_text(field.type), default_text(field), meaning_of(record, field.name)
