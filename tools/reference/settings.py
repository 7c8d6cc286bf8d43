"""The page of all settings in `market.toml`, from their types, docstrings and templates."""

from collections.abc import Iterator

from market.storage.settings import MarketSettings
from network.describing import docstrings
from network.describing.records import struct_of
from reference.fields import default_text, meaning_of, record_in, type_text
from reference.markdown import code, header, page, table

INTRODUCTION = """\
`wattloom market init` writes `market.toml` into the market folder; see [Run a
market](../../how-to/utility/running-market.md). After you edit the file, restart the service and the portal.
An unknown or invalid setting is refused with a message that names its line. Paths are relative to the
market folder.

The **default** applies if the file does not contain the setting. The file of a new [energy
community](../../how-to/utility/communities.md) states a few other values, such as quarterly invoices."""

DEVICE_SECTIONS = {
    "mqtt": "Its settings are those of [any MQTT broker](../homes/home-settings.md#devicesmqtt).",
    "transformer": "It has the settings of [a home's `[devices]` table](../homes/home-settings.md#devices).",
}
"""Sections whose settings the page of `home.toml` lists."""

COLUMNS = ("setting", "type", "default", "meaning")


def settings_page() -> str:
    """Return the page; raise `ValueError` if a setting has no description."""
    lines = header("Market settings", INTRODUCTION, source="market/storage/settings.py")
    lines += ["## Top level", "", *table(COLUMNS, _rows(MarketSettings))]
    for field in struct_of(MarketSettings).fields:
        if (section := record_in(field)) is None:
            continue
        lines += [f"## `[{field.name}]`", ""]
        if field.name in DEVICE_SECTIONS:
            lines += [f"{meaning_of(MarketSettings, field.name)} {DEVICE_SECTIONS[field.name]}", ""]
        else:
            lines += [docstrings.parse(section).prose, "", *table(COLUMNS, _rows(section))]
    return page(lines)


def _rows(record: type) -> Iterator[tuple[str, ...]]:
    for field in struct_of(record).fields:
        if record_in(field) is None:
            default = default_text(field)
            yield code(field.name), type_text(field.type), default, meaning_of(record, field.name)
