"""How the forms of tariffs name and show prices."""

from decimal import Decimal
from typing import Final, Protocol

from babel.numbers import format_decimal, get_decimal_symbol

from market.office.cells import BadCells, CellProblem
from market.office.prices.price_form import NEW_ROWS, PriceForm
from market.office.prices.price_kinds import may_follow_grid
from market.portal.console.words import all_decimals
from market.portal.context import the_portal
from market.portal.formats import cents_unit
from market.portal.language import gettext, locale, translated
from market.tariffs.price_lines import INSIDE, PER_KWH, VAT, PriceKey


class AnyPrice(Protocol):
    """An amount, which may be the markup on a percentage of the grid price."""

    @property
    def amount(self) -> Decimal:
        """The amount in the unit of its field."""

    @property
    def grid_percent(self) -> Decimal | None:
        """The percentage of the grid price."""


def price_name(key: PriceKey, cell: str = "") -> str:
    """Return the label of a price. That of a treasurer's usual `cell` says what the price is for."""
    mode = the_portal().town.mode
    usual = {
        "energy_cents": gettext("Price of energy from the grid")
        if mode.supplies_grid_energy
        else gettext("Price of received energy"),
        "fee": gettext("Fee per member and month"),
        "meter_fee": gettext("Fee per metering point and month"),
        "joining_fee": gettext("Joining fee"),
        "shared_fee": gettext("Monthly fee that all members share"),
        "discount_percent": gettext("Discount on received energy"),
    }
    unnamed = {
        "feed_in": gettext("Price of energy to the grid")
        if mode.supplies_grid_energy
        else gettext("Price of given energy"),
        "grid_prices": gettext("Grid operator's price"),
        INSIDE.part: gettext("Price of the community's own energy"),
        VAT.part: gettext("VAT"),
    }
    if cell in usual and mode.has_treasurer:
        return usual[cell]
    words = time_words() | {
        "neighbours": gettext("energy from neighbours"),
        "consumption": gettext("consumption"),
        "generation": gettext("generation"),
    }
    times = (words.get(each, each) for each in (key.months, key.days, key.hours) if each)
    markup = gettext("markup on the spot price") if key.spot_factor is not None else ""
    return ", ".join(filter(None, (key.name or unnamed[key.part], words.get(key.applies_to), markup, *times)))


def time_words() -> dict[str, str]:
    """Return the days and months that the form offers, by their text in a tariff file."""
    return {
        "weekdays": gettext("Monday to Friday"),
        "mon-sat": gettext("Monday to Saturday"),
        "weekend": gettext("Saturday and Sunday"),
        "sat": gettext("Saturday"),
        "sun": gettext("Sunday"),
        "apr-sep": gettext("April to September"),
        "oct-mar": gettext("October to March"),
    }


def price_text(key: PriceKey, price: AnyPrice | None) -> str:
    """Format a price with all its decimals and its unit; a price per kWh is in cents."""
    if price is None:
        return "\N{EN DASH}"
    if price.grid_percent is not None:
        share = gettext("%(percent)s of the grid price", percent=f"{_number(price.grid_percent)} %")
        return share + (
            f" {'+' * (price.amount > 0)}{_number(price.amount)} {cents_unit()}" if price.amount else ""
        )
    if key.field in (PER_KWH, "percent"):
        return f"{_number(price.amount)} {cents_unit() if key.field == PER_KWH else '%'}"
    return f"{all_decimals(price.amount)} {price_period(key)}".strip()


def price_may_follow_grid(key: PriceKey) -> bool:
    """Tell whether this market takes a price as a percentage of the grid price."""
    return may_follow_grid(key, the_portal().town.mode)


def price_period(key: PriceKey) -> str:
    """Return the time for which an amount of money is due; empty if it is due once."""
    periods = {
        "per_month": gettext("per month"),
        "per_day": gettext("per day"),
        "per_kw_month": gettext("per kW and month"),
    }
    return periods.get(key.field, "")


def as_typed(price: object) -> str:
    """Return a price as the user would type it."""
    return str(price).replace(".", get_decimal_symbol(locale()))


def form_cells(form: PriceForm) -> dict[str, str]:
    """Return the cells of a form that nobody has changed yet."""
    return {each.cell: as_typed(each.price) for each in form.fields()} | {"first": str(form.shown)}


def faults_of(bad: BadCells | CellProblem) -> dict[str, str]:
    """Return the first problem of each cell, in the user's language."""
    problems = bad.problems if isinstance(bad, BadCells) else [bad]
    return {each.column: translated(each.message) for each in reversed(problems)}


def new_price_rows() -> tuple[str, ...]:
    """Return the prefixes of the rows that add a price for certain times."""
    return NEW_ROWS


def _number(value: Decimal) -> str:
    return str(format_decimal(value, "#,##0.####", locale=locale()))


TEMPLATE_GLOBALS: Final = (
    price_name,
    price_text,
    price_period,
    time_words,
    new_price_rows,
    price_may_follow_grid,
)
