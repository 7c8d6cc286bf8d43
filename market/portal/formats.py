"""Localised formatting of numbers and times, with caches because pages repeat most values."""

import re
from collections.abc import Sequence
from datetime import date, tzinfo
from decimal import Decimal
from functools import lru_cache
from typing import Final, Protocol, cast

from babel.dates import format_date, format_skeleton, format_time
from babel.numbers import format_currency, format_decimal, format_percent
from flask import current_app
from markupsafe import Markup, escape

from market.local_time import local_time
from market.portal.language import gettext, locale
from market.tariffs.invoice_lines import NANO_PER_CENT, cents_adding_up, to_cents
from market.tariffs.invoice_share import InvoiceShare
from market.units import NANO, WH_PER_KWH

CACHED: Final = 10_000
EXTENSION: Final = "portal"

MINOR_UNITS: Final = {"CHF": ("Rp.", "Rappen"), "GBP": ("p", "pence")}
"""The sign and name of a currency's hundredth, where it is not called a cent."""

_PRINTED_NUMBER: Final = re.compile(r"\b[A-Z]{1,8}-2[0-9]{3}-[0-9]{4,9}(?![^<]*>)")
"""Matches a number such as RE-2026-0001 in HTML, but not within a tag."""


class Locality(Protocol):
    """The site that serves pages: a town's portal, or one home.

    An application stores it under `EXTENSION`.
    """

    @property
    def zone(self) -> tzinfo:
        """The community's time zone."""

    @property
    def currency(self) -> str:
        """The tariff's currency, such as EUR."""


def the_place() -> Locality:
    """Return the site (portal or home) that serves the request, for its time zone and currency."""
    return cast("Locality", current_app.extensions[EXTENSION])


def money(nano: int) -> str:
    """Return an amount, such as 1.24 €."""
    return _money(_cents(nano), the_place().currency, locale())


def amount(nano: int) -> str:
    """Format an amount that a home pays or, in words, receives: no page shows money with a minus sign."""
    return gettext("you get %(amount)s", amount=money(-nano)) if is_income(nano) else money(nano)


def is_income(nano: int) -> bool:
    """Tell whether the home receives an amount, after rounding to cents."""
    return _cents(nano) < 0


def is_nothing(nano: int) -> bool:
    """Tell whether an amount rounds to 0.00."""
    return not _cents(nano)


def as_shown(nano: int) -> int:
    """Round an amount to whole cents as `money` does, in nano."""
    return _cents(nano) * NANO_PER_CENT


def adding_up(parts_nano: Sequence[int], total_nano: int) -> list[int]:
    """Round amounts to whole cents, in nano, so that they add up to a total as `money` shows it.

    If they are not the parts of that total, they add up to their own rounded sum.
    """
    if abs(sum(parts_nano) - total_nano) > NANO_PER_CENT:
        total_nano = sum(parts_nano)
    return [cents * NANO_PER_CENT for cents in cents_adding_up(parts_nano, _cents(total_nano))]


def rounded_parts(share: InvoiceShare | None, net_nano: int, services_nano: int) -> list[int]:
    """Round energy, services, fixed charges and VAT so that they add up to the displayed total.

    Without `share`, only energy and services are returned. Services are rounded as `money` rounds them,
    because other pages show them alone.
    """
    parts_nano = [net_nano, services_nano]
    if share is not None:
        parts_nano = [share.energy_nano, share.services_nano, share.fixed_nano, share.vat_nano]
    total_cents = _cents(sum(parts_nano))
    services_cents = _cents(parts_nano.pop(1))
    rest_cents, fraction_nano = divmod(sum(parts_nano), NANO_PER_CENT)
    if fraction_nano:
        rest_cents = total_cents - services_cents
    energy_cents, *others = cents_adding_up(parts_nano, rest_cents)
    return [each * NANO_PER_CENT for each in (energy_cents, total_cents - rest_cents, *others)]


def exact_money(nano: int) -> str:
    """Return an amount with up to four decimals, for the small sums of a single trade."""
    rounded = round(Decimal(nano) / NANO, 4)
    return str(format_currency(rounded, the_place().currency, locale=locale(), decimal_quantization=False))


def price(nano_per_wh: int) -> str:
    """Format the price of a kWh in cents with at most two decimals, such as 13.25 ct."""
    return exact_price(round(nano_per_wh, -2))


def tenths(nano_per_wh: int) -> str:
    """Format the price of a kWh in cents, rounded to a tenth and without the unit, such as 15.7."""
    return as_cents(round(nano_per_wh, -3), "0.0")


def short_price(nano_per_wh: int) -> str:
    """Format the price of a kWh as families see it, rounded to a tenth of a cent, such as 15.7 ct."""
    return f"{tenths(nano_per_wh)} {cent_sign()}"


def kwh_price(nano_per_wh: int) -> str:
    """Format a `short_price` with its whole unit, such as 15.7 ct/kWh."""
    return f"{tenths(nano_per_wh)} {cents_unit()}"


def exact_price(nano_per_wh: int) -> str:
    """Format the price of a kWh in cents with all its digits, for a price that is agreed or charged."""
    return f"{as_cents(nano_per_wh)} {cent_sign()}"


def cent_sign(currency: str | None = None) -> str:
    """Return the sign of a currency's hundredth, such as ct; by default, that of the site's currency."""
    currency = the_place().currency if currency is None else currency
    return MINOR_UNITS[currency][0] if currency in MINOR_UNITS else "ct"


def unbroken_numbers(html: object) -> Markup:
    """Keep each printed number of a document on one line. Its text stays, so it can be copied and found."""
    escaped = str(escape(html))
    return Markup(_PRINTED_NUMBER.sub(r'<span class="unbroken">\g<0></span>', escaped))  # noqa: S704


def cent_name() -> str:
    """Return the name of the currency's hundredth in the plural, such as cents."""
    return MINOR_UNITS[currency][1] if (currency := the_place().currency) in MINOR_UNITS else gettext("cents")


def cents_unit() -> str:
    """Return the unit in which forms take and show prices, such as ct/kWh."""
    return f"{cent_sign()}/kWh"


def as_cents(nano_per_wh: int | None, digits: str = "0.####") -> str:
    """Format a price as a form takes it: in cents per kWh, with all its digits and without the unit."""
    return "" if nano_per_wh is None else _price_in_cents(nano_per_wh, digits, locale())


def cents_column(nano_per_wh: int) -> str:
    """Format a price in cents per kWh with two decimals, so that a table's rows line up."""
    return as_cents(nano_per_wh, "0.00")


def cent_price(nano_per_wh: int) -> str:
    """Format a price with its unit, such as 13.25 ct/kWh."""
    return f"{as_cents(nano_per_wh)} {cents_unit()}"


def rounded_cent_price(nano_per_wh: int) -> str:
    """Format a computed price with its unit and at most two decimals."""
    return f"{as_cents(nano_per_wh, '0.##')} {cents_unit()}"


def exact_kwh(wh: int) -> str:
    """Format an energy in kWh to the watt-hour, without the unit."""
    return str(format_decimal(Decimal(wh) / WH_PER_KWH, "#,##0.000", locale=locale()))


def energy(wh: int) -> str:
    """Return an energy in kWh, with one decimal below ten."""
    kwh = wh / WH_PER_KWH
    return f"{_decimal(round(kwh, 1), locale()) if abs(kwh) < 10 else _decimal(round(kwh), locale())} kWh"


def fine_energy(wh: int) -> str:
    """Return an energy as `energy` does, but keep its tenths above ten too, such as a car's 12.5 kWh."""
    kwh = round(wh / WH_PER_KWH, 1)
    return energy(wh) if kwh.is_integer() else f"{_decimal(kwh, locale())} kWh"


def weight(grams: int) -> str:
    """Return a weight in kg."""
    return f"{_decimal(round(grams / 1_000, 1), locale())} kg"


def power(watts: int) -> str:
    """Return a power in kW, without its sign."""
    return f"{_decimal(round(abs(watts) / 1_000, 1), locale())} kW"


def exact_power(watts: int) -> str:
    """Return a power in kW to the watt, as an invoice states it."""
    return f"{exact_kwh(watts)} kW"


def degrees(celsius: float) -> str:
    """Return a temperature."""
    return f"{_decimal(round(float(celsius), 1), locale())} °C"


def percent(part: int, whole: int) -> str:
    """Format `part / whole` as a whole percentage."""
    return _percent(round(part / whole, 2), locale())


def clock(at_s: int) -> str:
    """Return the time of day in the community's time zone."""
    return _time(at_s, the_place().zone, locale())


def number(value: float) -> str:
    """Format a device setting for a form field, with at most two decimals."""
    return str(format_decimal(value, "0.##", locale=locale()))


def time_field(at_s: int) -> str:
    """Format the local time of day as HH:MM, for a form field."""
    return f"{local_time(at_s, the_place().zone):%H:%M}"


def date_of(at_s: int) -> date:
    """Return the local day of a time."""
    return local_time(at_s, the_place().zone).date()


def day_of(at_s: int) -> str:
    """Format the local date of Unix seconds in full, such as 4 May 2026."""
    return str(format_date(date_of(at_s), "long", locale=locale()))


def weekday(day: date) -> str:
    """Return a day's name and date."""
    return _weekday(day, gettext("EEEE, d MMMM"), locale())


def month_name(month: date) -> str:
    """Return a month such as May 2026."""
    return str(format_skeleton("yMMMM", month, locale=locale()))


def short_day(day: date) -> str:
    """Return a day such as Mon, 4 May."""
    return str(format_skeleton("MMMEd", day, locale=locale()))


WORDS: Final = (
    money,
    amount,
    is_income,
    is_nothing,
    as_shown,
    adding_up,
    rounded_parts,
    exact_money,
    price,
    tenths,
    short_price,
    kwh_price,
    exact_price,
    cent_sign,
    cent_name,
    cents_unit,
    as_cents,
    cents_column,
    cent_price,
    rounded_cent_price,
    exact_kwh,
    energy,
    fine_energy,
    weight,
    power,
    exact_power,
    degrees,
    percent,
    clock,
    number,
    time_field,
    date_of,
    day_of,
    weekday,
    short_day,
    month_name,
)
"""The functions available to templates."""


def _cents(nano: int) -> int:
    return to_cents(int(nano))  # as invoices round; a template may pass a float


@lru_cache(CACHED)
def _money(cents: int, currency: str, of: str) -> str:
    return str(format_currency(Decimal(cents) / 100, currency, locale=of))


@lru_cache(CACHED)
def _price_in_cents(nano_per_wh: int, digits: str, of: str) -> str:
    return str(format_decimal(Decimal(100 * nano_per_wh * WH_PER_KWH) / NANO, digits, locale=of))


@lru_cache(CACHED, typed=True)
def _decimal(value: float, of: str) -> str:
    return str(format_decimal(value, "#,##0.0" if isinstance(value, float) else "#,##0", locale=of))


@lru_cache(CACHED)
def _percent(share: float, of: str) -> str:
    return str(format_percent(share, locale=of))


@lru_cache(CACHED)
def _time(at_s: int, zone: tzinfo, of: str) -> str:
    local = local_time(at_s, zone)
    shown = str(format_time(local.time(), "short", locale=of))
    comes_twice = local.replace(fold=0).utcoffset() != local.replace(fold=1).utcoffset()
    return f"{shown} {local.tzname()}" if comes_twice else shown


@lru_cache(CACHED)
def _weekday(day: date, pattern: str, of: str) -> str:
    return str(format_date(day, pattern, locale=of))
