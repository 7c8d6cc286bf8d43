"""The page of all settings in `market.toml`, from their types, docstrings and templates."""

from collections.abc import Iterator
from functools import cache

from msgspec import inspect

from market.town.countries import COUNTRIES
from market.town.new_market import first_settings
from market.town.settings import MarketSettings
from network.describing import docstrings
from network.describing.records import struct_of
from reference.fields import default_text, meaning_of, record_in, type_text, value_text
from reference.markdown import code, header, page, table
from wattloom.toml_form import parse_form

INTRODUCTION = """\
`wattloom market init` writes `market.toml` into the market folder; see [Run a
market](../how-to/utility/running-market.md). After you edit the file, restart the service and the portal.
An unknown or invalid setting is refused with a message that names its line. Paths are relative to the
market folder.

The **default** applies if the file does not contain the setting. Some defaults keep the behaviour of
earlier releases, so that an upgrade changes no bill. If `market init` writes a different value, the
column **in a new market** shows it. In that column, *utility* is a market that was created without
`--country` and `--official-split`. *Official split* and *on demand* are the two kinds of [energy
community](../how-to/utility/communities.md)."""

DEVICE_SECTIONS = {
    "mqtt": "Its settings are those of [any MQTT broker](home-settings.md#devicesmqtt).",
    "transformer": "Its settings are those of [a home's `[devices]` table](home-settings.md#devices).",
}
"""Sections whose settings the page of `home.toml` lists."""

COLUMNS = ("setting", "type", "default", "in a new market", "meaning")


def settings_page() -> str:
    """Return the page; raise `ValueError` if a setting has no description."""
    lines = header("Market settings", INTRODUCTION, source="market/town/settings.py")
    lines += ["## Top level", "", *table(COLUMNS, _rows(MarketSettings, ""))]
    for field in struct_of(MarketSettings).fields:
        if (section := record_in(field)) is None:
            continue
        lines += [f"## `[{field.name}]`", ""]
        if field.name in DEVICE_SECTIONS:
            lines += [f"{meaning_of(MarketSettings, field.name)} {DEVICE_SECTIONS[field.name]}", ""]
        else:
            lines += [docstrings.parse(section).prose, "", *table(COLUMNS, _rows(section, field.name))]
    return page(lines)


def _rows(record: type, section: str) -> Iterator[tuple[str, ...]]:
    for field in struct_of(record).fields:
        if record_in(field) is None:
            default = default_text(field)
            new = "" if field.required else _in_new_markets(section, field)
            yield code(field.name), type_text(field.type), default, new, meaning_of(record, field.name)


def _in_new_markets(section: str, field: inspect.Field) -> str:
    """Return the values that `market init` writes in place of the default, with the kinds of market."""
    kinds_by_value: dict[str, list[str]] = {}
    for kind, settings in _new_markets().items():
        holder = getattr(settings, section) if section else settings
        if holder is not None and (value := getattr(holder, field.name)) != field.default:
            kinds_by_value.setdefault(value_text(value), []).append(kind)
    return "; ".join(
        value if len(kinds) == len(_new_markets()) else f"{value} ({', '.join(kinds)})"
        for value, kinds in kinds_by_value.items()
    )


@cache
def _new_markets() -> dict[str, MarketSettings]:
    texts = {
        "utility": first_settings(None, is_official=False, time_zone="UTC"),
        "official split": first_settings(COUNTRIES["AT"], is_official=True, time_zone="UTC"),
        "on demand": first_settings(COUNTRIES["CH"], is_official=False, time_zone="UTC"),
    }
    return {kind: parse_form(text.encode(), MarketSettings) for kind, text in texts.items()}
