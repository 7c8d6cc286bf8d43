"""Parse times and numbers in forms: with a decimal point or comma, and with or without a unit."""

import re
from collections.abc import Mapping
from datetime import time
from typing import Final

from babel.numbers import get_currency_symbol, get_decimal_symbol
from flask import request

from market.portal.formats import the_place
from market.portal.language import gettext, locale
from market.typed_numbers import parse_quantity
from wattloom.errors import WattloomError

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

THOUSANDS: Final = re.compile(r"\D*(?P<before>[1-9]\d{0,2})(?P<mark>[.,])(?P<after>\d{3})\D*")


class FormError(WattloomError):
    """A form cannot be used; the sentence is for the person, in their language."""


def read_number(name: str, units: Units, fields: Mapping[str, str] | None = None) -> float | None:
    """Read a number from the form or from `fields`, in the field's unit; None if it is invalid.

    Raises
    ------
    FormError : it has two meanings in the user's language, such as 1,000 in English and 1.000 in German
    """
    typed = (request.form if fields is None else fields).get(name, "")
    _require_one_meaning(typed)
    value = parse_quantity(typed, units)
    return None if value is None else float(value)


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


def _require_one_meaning(typed: str) -> None:
    decimal_mark = get_decimal_symbol(locale())
    found = THOUSANDS.fullmatch(typed)
    if found is None or found["mark"] == decimal_mark:
        return
    before, after = found["before"], found["after"]
    small = f"{before}{decimal_mark}{after}".rstrip("0").rstrip(decimal_mark)
    question = gettext(
        "%(typed)s can be read in two ways. Do you mean %(large)s or %(small)s? Type it like that.",
        typed=before + found["mark"] + after,
        large=before + after,
        small=small,
    )
    raise FormError(question)
