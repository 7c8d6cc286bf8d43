"""The form in which a member or the treasurer enters prices that apply from a given day."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import Final

from flask import request

from market.billing.bills.key import NANO_PER_WH_OF_CENT
from market.office.cells import unit_problem
from market.portal.context import the_portal
from market.portal.form_fields import CENTS, FormError, read_number
from market.portal.formats import cents_unit
from market.portal.language import gettext, translated
from market.tariffs.unit_slips import is_below_one_cent
from market.typed_numbers import has_cent_unit
from market.users.stated_prices import MAX_ROWS, StatedPrices

MAX_CENTS: Final = 200
FIRST_YEAR, LAST_YEAR = 2000, 2099


def save_prices(home: str, fields: Sequence[str]) -> None:
    """Store the form's prices, or remove the row that it names; raise `FormError`, and change nothing."""
    book = the_portal().accounts.prices
    if "remove" in request.form:
        book.put(home, _read_day("remove"), None)
        return
    since = _read_day("since")
    prices = {f"{each}_nano_per_wh": _read_cents(each) for each in fields}
    if all(each is None for each in prices.values()):
        raise FormError(gettext("Enter a price."))
    if len({since, *(each.since for each in book.of(home))}) > MAX_ROWS:
        raise FormError(gettext("At most %(most)s entries are kept. Remove an old one.", most=MAX_ROWS))
    book.put(home, since, StatedPrices(since=since, **prices))


def price_label(field: str) -> str:
    """Return the name of one of the form's prices."""
    return {
        "supplier": gettext("Your supplier's energy price"),
        "buyer": gettext("Your buyer's feed-in price"),
        "grid": gettext("Reduction of the grid fee"),
    }[field]


def _read_day(name: str) -> date:
    try:
        day = date.fromisoformat(request.form.get(name, "").strip())
    except ValueError:
        day = date.min
    if not FIRST_YEAR <= day.year <= LAST_YEAR:
        raise FormError(gettext("Enter the first day of these prices, such as 2026-01-01."))
    return day


def _read_cents(name: str) -> int | None:
    if not request.form.get(name, "").strip():
        return None
    cents = read_number(name, CENTS)
    least = int(name == "supplier")  # 0.24 is surely meant in euros
    if cents is None or not least <= cents <= MAX_CENTS:
        values = {"field": price_label(name), "least": least, "most": MAX_CENTS, "unit": cents_unit()}
        raise FormError(gettext("%(field)s: enter %(least)s to %(most)s %(unit)s, such as 9.5.", **values))
    if is_below_one_cent(cents) and not has_cent_unit(request.form[name]):
        problem = unit_problem(Decimal(f"{cents:g}"), name)
        raise FormError(f"{price_label(name)}: {translated(problem.message)}")
    return round(cents * NANO_PER_WH_OF_CENT)
