"""Formatting of numbers, times and ledger records for the console."""

import re
import time
from contextlib import suppress
from datetime import date
from decimal import Decimal
from typing import Any, Final

import msgspec
from babel.dates import format_timedelta
from babel.numbers import format_decimal
from flask import g

from chaincode.accounts.currencies import Currencies
from chaincode.api import Int64Array
from market.portal.context import the_portal
from market.portal.formats import as_cents, as_shown, cent_sign
from market.portal.language import gettext, locale, with_local_day
from market.portal.signing import reader_of
from market.read_model.indexer import PARTY, batched_orders
from market.read_model.search import IndexEntry
from market.storage.heartbeat import read_heartbeat
from market.tariffs.tariff import TariffError
from network.client import ClientError
from network.describing.results import SCALES, TIMES_S
from wattloom.messages import Text

DEEPEST: Final = 20
"""Deeper JSON is shown as text."""

YEARS: Final = range(1971, 2200)

PACKED: Final = (*(end for end, _, _ in SCALES), "weights")
"""Suffixes of the field names that hold packed arrays; events have no schema that says so."""

UNITS: Final = {"_w": "W", "_percent": "%", "_bytes": "bytes"}
"""Suffixes of the field names whose values are shown unscaled, with their units."""

PENALTY: Final = "rho_nano"
"""The ADMM penalty, which is no amount of money despite its suffix."""

BINARY: Final = re.compile(
    r"(?:[a-z0-9-]+\.)?[0-9a-f]{64}|(?:[A-Za-z0-9+/]{4}){10,}[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]{2}"
)
"""A hash, a purse's name, or 32 bytes or more in base64."""


class ConsoleError(Exception):
    """A page cannot be shown; the sentence is for the operator, and `status` is HTTP's."""

    def __init__(self, sentence: Text, status: int = 400) -> None:
        super().__init__(sentence)
        self.status = status


def day_of_text(text: str) -> date | None:
    """Parse a typed ISO date; return None for empty text, and raise `ConsoleError` for an invalid one."""
    with suppress(ValueError):
        if not text or (day := date.fromisoformat(text)).year in YEARS:
            return day if text else None
    raise ConsoleError(gettext("Write a day as 2026-05-04."))


def decoded(data: bytes) -> Any:  # noqa: ANN401 - any JSON
    """Decode a ledger record, with packed arrays as lists; data that is not JSON is returned as text."""
    if not data:
        return None
    try:
        return _unpacked("", msgspec.json.decode(data), DEEPEST)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return data.decode(errors="replace")


def _unpacked(name: str, value: object, depth: int) -> object:
    if depth < 0:
        raise RecursionError
    if isinstance(value, dict):
        return {key: _unpacked(key, each, depth - 1) for key, each in value.items()}
    if isinstance(value, list):
        return [_unpacked(name, each, depth - 1) for each in value]
    if isinstance(value, str) and name.endswith(PACKED):
        with suppress(ValueError):
            return list(Int64Array.unpack(value))
    return value


def labelled_arguments(entry: IndexEntry, arguments: object) -> object:
    """Return a transaction's decoded arguments, with field names for the bare numbers in a batch's rows."""
    if not isinstance(arguments, dict):
        return arguments
    rows = [
        {
            "party_id": party_id,
            "side": ["buy" if energy_wh > 0 else "sell" for energy_wh, _ in orders],
            "energy_wh": [abs(energy_wh) for energy_wh, _ in orders],
            "price_nano_per_wh": [price for _, price in orders],
        }
        for party_id, orders in batched_orders(entry, msgspec.json.encode(arguments))
    ]
    return arguments | {"rows": rows} if rows else arguments


def field_text(name: str, value: object) -> str:
    """Format a field's value exactly, in an everyday unit; the field's name gives the ledger's unit."""
    if isinstance(value, str):
        return plain(value)
    if type(value) is not int or value.bit_length() > 64:  # a refused transaction may hold any number
        return msgspec.json.encode(value).decode()
    if name == PENALTY:
        return str(value)
    for end, places, unit in SCALES:
        if name.endswith(end):
            if unit == " kWh":
                return f"{_exact(value, places, '#,##0')} kWh"
            if unit == " per kWh":
                return f"{_exact(value, places - 2, '#,##0')} {cent_sign(_currency())}/kWh"
            return f"{_exact(value, places, '#,##0.00')} {_currency()}".strip()
    if name.endswith("_s"):
        return moment(value) if value in TIMES_S else f"{value} s"
    return next((f"{count(value)} {unit}" for end, unit in UNITS.items() if name.endswith(end)), str(value))


def field_label(name: str) -> str:
    """Return a field's name in words, without the ledger's unit, because `field_text` shows another."""
    ends = () if name == PENALTY else (*(end for end, _, _ in SCALES), *UNITS, "_s")
    bare = next((name.removesuffix(end) for end in ends if name.endswith(end)), name)
    return plain(bare or name).replace("_", " ")


def is_binary(value: object) -> bool:
    """Tell whether a value is a hash, a key or a signature, or a list of them."""
    if isinstance(value, list):
        return bool(value) and all(map(is_binary, value))
    return isinstance(value, str) and BINARY.fullmatch(value) is not None


def plain(text: str) -> str:
    """Replace unprintable characters in a member's text, which could hide or reorder the text around them."""
    return "".join(character if character.isprintable() else _substitute(character) for character in text)


def _substitute(unprintable: str) -> str:
    return " " if unprintable.isspace() else "\N{REPLACEMENT CHARACTER}"


def is_party(value: object) -> bool:
    """Tell whether a value has the form of a party id."""
    return isinstance(value, str) and PARTY.fullmatch(f'"{value}"'.encode()) is not None


def cents(nano: int) -> str:
    """Format an amount in nano with its currency, rounded to cents."""
    rounded = Decimal(as_shown(nano)).scaleb(-9)
    return f"{format_decimal(rounded, '#,##0.00', locale=locale())} {_currency()}".strip()


def all_decimals(amount: Decimal) -> str:
    """Format an amount with its currency, and as many decimals as it has, zeros included; at least two."""
    pattern = "#,##0." + "0" * max(len(f"{amount:f}".partition(".")[2]), 2)
    return f"{format_decimal(amount, pattern, locale=locale())} {_currency()}".rstrip()


def per_kwh(nano_per_wh: int) -> str:
    """Format a price per kWh in cents, with two decimals so that a table's rows line up."""
    return f"{as_cents(nano_per_wh, '#,##0.00')} {cent_sign(_currency())}"


def count(value: int) -> str:
    """Return a whole number with thousands separators."""
    return str(format_decimal(value, locale=locale()))


def size(in_bytes: int) -> str:
    """Format a number of bytes in GB."""
    return f"{format_decimal(in_bytes / 1e9, '#,##0.0', locale=locale())} GB"


def moment(at_s: int) -> str:
    """Format Unix seconds as date and time in the community's time zone."""
    at = the_portal().local(at_s)
    return f"{with_local_day(at.date())} {at:%H:%M:%S}"


def deadline(at_s: int) -> str:
    """Format a time that members in other time zones read too."""
    return f"{moment(at_s)[:-3]} {the_portal().local(at_s).tzname()}"


def since(machine_s: int) -> str:
    """Format when a check's state began: as a date, or as an age if the market's clock is simulated."""
    town = the_portal().town
    if town.is_simulated or ((beat := read_heartbeat(town, "service")) and beat.clock):
        age = format_timedelta(min(machine_s - int(time.time()), -1), add_direction=True, locale=locale())
        return gettext("began %(age)s, in real time", age=age)
    return gettext("since %(time)s", time=moment(machine_s)[:-3])


def rounded(value: float) -> str:
    """Format a measured value with three significant digits."""
    return str(format_decimal(value, "@##" if abs(value) < 1_000 else "#,##0", locale=locale()))


def _exact(value: int, places: int, pattern: str) -> str:
    scaled = Decimal(value).scaleb(-places)
    return str(format_decimal(scaled, pattern, locale=locale(), decimal_quantization=False))


def _currency() -> str:
    """Return the tariff's currency; the console has to open while the tariff is missing."""
    if "currency" not in g:  # a broken tariff would be read again for each amount
        try:
            g.currency = the_portal().currency if the_portal().town.has_market else _stated_currency()
        except TariffError:
            g.currency = ""
    return str(g.currency)


def _stated_currency() -> str:
    """Return the currency that the members have stated on the ledger; empty unless there is exactly one."""
    with suppress(ClientError), reader_of("auditor") as client:
        stated = set(client.evaluate("accounts:read_currencies", None, Currencies).by_organisation.values())
        if len(stated) == 1:
            return stated.pop()
    return ""


WORDS: Final = (
    *(field_text, field_label, is_binary, plain, is_party, labelled_arguments),
    *(cents, per_kwh, count, rounded, size, moment, deadline, since),
)
"""The functions available to templates."""
