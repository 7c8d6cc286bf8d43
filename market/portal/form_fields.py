"""Parse times and numbers in forms: with a decimal point or comma, and with or without a unit."""

import math
import re
from collections.abc import Mapping
from datetime import time
from typing import Final

from babel.numbers import get_currency_symbol
from flask import request

from market.portal.formats import the_place
from market.portal.language import gettext, locale

Units = Mapping[str, int]
"""The units that a field accepts, in lower case, and how many of each equal the field's own unit."""

KWH: Final[Units] = {"kwh": 1, "wh": 1_000}
KW: Final[Units] = {"kw": 1, "w": 1_000}
PERCENT: Final[Units] = dict.fromkeys(("%", "percent", "prozent"), 1)
CELSIUS: Final[Units] = dict.fromkeys(("°", "°c", "º", "ºc", "℃", "c", "degrees", "grad"), 1)
CENTS: Final[Units] = {
    unit + per: 1
    for unit in ("c", "ct", "cent", "cents", "¢", "p", "pence", "rp", "rappen")
    for per in ("", "/kwh")
}

NUMBER: Final = re.compile(r"(?P<sign>[-+]?)(?P<before>[^\d.]*)(?P<digits>[\d.]+)(?P<after>\D*)")


class FormError(Exception):
    """A form field is invalid; the message is meant for the user."""


def read_number(name: str, units: Units, fields: Mapping[str, str] | None = None) -> float | None:
    """Read a number from the form or from `fields`, in the field's unit; None if it is invalid."""
    typed = (request.form if fields is None else fields).get(name, "")
    text = typed.strip().casefold().replace(",", ".").replace("\N{MINUS SIGN}", "-")
    found = NUMBER.fullmatch(text)
    if found is None:
        return None
    unit = "".join((found["before"] + found["after"]).split())
    try:
        value = float(found["sign"] + found["digits"]) / (units[unit] if unit else 1)
    except (KeyError, ValueError):
        return None
    return value if math.isfinite(value) else None


def read_time(name: str) -> time:
    """Read a time of day of the form; raise `FormError` if it is none."""
    try:
        typed = time.fromisoformat(request.form.get(name, "").strip().zfill(5))
    except ValueError:
        typed = None
    if typed is None or ":" not in request.form.get(name, ""):
        raise FormError(gettext("Give the times in hours and minutes, such as 07:30."))
    return time(typed.hour, typed.minute)


def read_price(name: str) -> float | None:
    """Read the price of a kWh, and return it in the tariff's currency.

    Pages send it in cents, in the field `NAME_ct`. Programs may send the field `NAME` instead, in the
    currency: 0.20, €0.20 or 20 ct.
    """
    if f"{name}_ct" in request.form:
        cents = read_number(f"{name}_ct", CENTS)
        return None if cents is None else cents / 100
    currency = the_place().currency
    names = dict.fromkeys((currency, get_currency_symbol(currency, locale())), 1)
    names |= dict.fromkeys(("p",) if currency == "GBP" else ("c", "ct", "cent", "cents", "¢"), 100)
    units = {each.casefold() + per: parts for each, parts in names.items() for per in ("", "/kwh")}
    return read_number(name, units)
