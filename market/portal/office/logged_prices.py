"""Show the prices and amounts of the change log in words. The log stores them as a tariff file has them."""

import re
from datetime import date
from typing import Final

from babel.numbers import get_decimal_symbol

from market.portal.formats import cents_unit
from market.portal.language import gettext, locale, with_local_day
from market.portal.office.importing import column_name
from market.portal.office.price_words import time_words

LISTS: Final = frozenset(
    {"meter_fees", "joining_fees", "shared_fees", "discounts", "grid_prices", "tariffs", "earlier_vat"}
)
"""The columns that have lines of prices, beside those that are named after one line."""

NUMBERS: Final = frozenset(
    {
        *("amount", "instalment", "connection_kw", "kw", "import_kw", "export_kw", "sharing_part"),
        *("feed_in_cents_per_kwh", "inside_cents_per_kwh", "inside_percent", "earlier_prices"),
        *("vat_percent", "confirmed_cents", "meter_weights"),
    }
)
"""The columns that have numbers."""

_QUOTED: Final = r'"(?:[^"\\]|\\.)*"'
_FIELD: Final = re.compile(rf"{_QUOTED}|\b(?P<key>[a-z_]+): (?P<value>[^,;()\"]*)")
_WORD: Final = re.compile(rf"{_QUOTED}|[^\s,:]+")


def logged_label(column: str) -> str:
    """Return the label of a logged field, which for a line of a tariff has its name and times."""
    return in_words(column) if has_prices(column) and column not in LISTS else column_name(column)


def has_prices(column: str) -> bool:
    """Tell whether a column has lines of a tariff."""
    return column in LISTS or column.partition(" ")[0] in ("charges", "feed_in", "peak", "fixed")


def prices_text(text: str) -> str:
    """Translate the keys and values of lines such as `cents_per_kwh: 12, part: energy`."""
    labels = _labels()

    def field(found: re.Match[str]) -> str:
        key, value = found["key"], found["value"]
        if key not in labels:
            return found[0]
        return f"{labels[key]}: {value if key == 'name' else in_words(value)}"

    return _FIELD.sub(field, text)


def in_words(text: str) -> str:
    """Translate the keys, times, numbers and days in a text; quoted names stay as they are."""
    words = _labels() | time_words() | _values()
    words.pop("name")

    def word(found: re.Match[str]) -> str:
        return found[0] if found[0].startswith('"') else words.get(found[0]) or local_figures(found[0])

    return _WORD.sub(word, text)


def local_figures(text: str) -> str:
    """Return a text with the decimal mark and the days of the reader's language."""
    text = re.sub(r"(?<=\d)\.(?=\d)", get_decimal_symbol(locale()), text)
    return re.sub(r"\d{4}-\d{2}-\d{2}", lambda found: local_day(found[0]), text)


def local_day(text: str) -> str:
    """Return a day such as 2026-05-04 as the console writes it, and any other text unchanged."""
    try:
        return str(with_local_day(date.fromisoformat(text)))
    except ValueError:
        return text


def _labels() -> dict[str, str]:
    return {name: column_name(name) for name in (*LISTS, "name", "valid_from", "valid_until", "shares")} | {
        "charges": gettext("Price"),
        "feed_in": gettext("Feed-in"),
        "peak": gettext("Price of the peak"),
        "fixed": gettext("Fixed fee"),
        "cents_per_kwh": cents_unit(),
        "part": gettext("Kind of price"),
        "energy_from": gettext("For energy from"),
        "spot_factor": gettext("Factor on the spot price"),
        "grid_percent": gettext("Percent of the grid price"),
        "per_month": gettext("per month"),
        "per_day": gettext("per day"),
        "per_kw_month": gettext("per kW and month"),
        "least_kw": gettext("Least power in kW"),
        "interval_minutes": gettext("Minutes"),
        "months": gettext("Months"),
        "days": gettext("Days"),
        "hours": gettext("Hours"),
        "percent": "%",
        "amount": gettext("Amount"),
        "direction": gettext("Direction"),
        "until": gettext("Last day"),
        "added_on": gettext("Added on"),
    }


def _values() -> dict[str, str]:
    return {
        "energy": gettext("Energy"),
        "grid": gettext("Grid"),
        "levy": gettext("Levy"),
        "duty": gettext("Duty on electricity"),
        "utility": gettext("the grid"),
        "neighbours": gettext("neighbours"),
        "any": gettext("the grid or neighbours"),
        "consumption": gettext("consumption"),
        "generation": gettext("generation"),
        "sharing": gettext("Price of the community's own energy"),
        "True": gettext("yes"),
        "False": gettext("no"),
    }
