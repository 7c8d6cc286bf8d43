"""Parse amounts, prices and rates as people type them, such as 1'234.50, 1.234,50, 40.- or CHF 40."""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Final

MAX_CHARACTERS: Final = 40

MONEY: Final = ("chf", "sfr.", "sfr", "fr.", "fr", "euro", "eur", "€")
CENTS: Final = tuple(
    unit + per for unit in ("rappen", "rp.", "rp", "cents", "cent", "ct.", "ct") for per in ("/kwh", "")
)
PERCENT: Final = ("%",)
"""The units that may stand before or after a number, in lower case. A field takes only its own kind."""

_SAME_SIGNS: Final = str.maketrans(
    dict.fromkeys("\N{RIGHT SINGLE QUOTATION MARK}\N{LEFT SINGLE QUOTATION MARK}\N{ACUTE ACCENT}`", "'")
    | dict.fromkeys("\N{MINUS SIGN}\N{EN DASH}\N{EM DASH}", "-")
)

_PLAIN: Final = re.compile(r"(?P<whole>[0-9]+)(?:[.,](?:(?P<decimals>[0-9]+)|--?))?")
_GROUPED: Final = re.compile(
    r"(?P<whole>[1-9][0-9]{0,2}(?P<gap>[' .,])[0-9]{3}(?:(?P=gap)[0-9]{3})*)"
    r"(?:(?!(?P=gap))[.,](?:(?P<decimals>[0-9]+)|--?))?"
)
_QUANTITY: Final = re.compile(
    r"(?P<sign>-?)(?P<before>[^0-9.,]*)(?P<number>[0-9.,' ]*[0-9])[.,]?(?P<after>[^0-9]*)"
)


def parse_number(text: str, *, decimals: int, units: tuple[str, ...] = ()) -> Decimal | None:
    """Return a typed number, or None if it is no number or has more than `decimals` decimals.

    A single point or comma always begins the decimals. So 16.919 is a valid price, and 1,234 is refused
    as an amount of money, where it could have two meanings.
    """
    if len(text := " ".join(text.split())) > MAX_CHARACTERS:
        return None
    text = text.casefold().translate(_SAME_SIGNS)
    if unit := next((each for each in units if text.startswith(each) or text.endswith(each)), None):
        text = (text.removeprefix(unit) if text.startswith(unit) else text.removesuffix(unit)).strip()
    sign = "-" * text.startswith("-")
    text = text.removeprefix("-")
    found = _PLAIN.fullmatch(text) or _GROUPED.fullmatch(text)
    if found is None or len(fraction := found["decimals"] or "") > decimals:
        return None
    whole = re.sub("[^0-9]", "", found["whole"])
    return Decimal(f"{sign}{whole}.{fraction}" if fraction else f"{sign}{whole}")


def parse_quantity(text: str, units: Mapping[str, int] | None = None) -> Decimal | None:
    """Return a typed quantity such as 21,5 °C or .5 kWh in its field's unit, or None if it is invalid.

    `units` has the accepted units in lower case, and how many of each equal the field's own unit.
    """
    text = " ".join(text.split()).casefold().translate(_SAME_SIGNS).removeprefix("+")
    found = _QUANTITY.fullmatch(text) if len(text) <= MAX_CHARACTERS else None
    if found is None:
        return None
    unit = (found["before"] + found["after"]).replace(" ", "")
    parts = (units or {}).get(unit) if unit else 1
    zero = "0" if found["number"][0] in ".," else ""
    number = parse_number(found["sign"] + zero + found["number"], decimals=MAX_CHARACTERS)
    return None if number is None or parts is None else number / parts


def as_number(typed: str) -> str:
    """Return a typed number as a settings file has it. Any other text is left for that file's reader."""
    number = parse_quantity(typed)
    return typed if number is None else f"{number:f}"


def parse_cents(text: str, *, below: int) -> int | None:
    """Return the cents of an amount without a sign; None if it is invalid or not `below` whole units."""
    amount = parse_number(text, decimals=2, units=MONEY)
    return None if amount is None or amount.is_signed() or amount >= below else int(amount * 100)


def has_cent_unit(text: str) -> bool:
    """Tell whether a price was typed with the unit of cents, as in 0.5 ct."""
    plain = text.strip().casefold()
    return plain.startswith(CENTS) or plain.endswith(CENTS)
