"""The cells of a home's tariff, feed-in price and sharing, in a market that supplies its homes in full."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from market.billing.home_tariffs import HIGHEST_FEED_IN_CENTS, MAIN_TARIFF, TariffChoice
from market.office.cells import CellProblem, Cells, read_day, read_text, read_yes, unit_problem
from market.tariffs.tariff import Tariff
from market.tariffs.unit_slips import is_below_one_cent
from market.typed_numbers import CENTS, has_cent_unit, parse_number

FEED_IN: Final = "feed_in_cents_per_kwh"

TARIFF_COLUMNS: Final = ("tariff", FEED_IN, "shares", "tariff_since")

EARLIER_TARIFFS: Final = "tariff_before"
"""A read-only cell that lists a home's earlier choices."""

MAX_CHOICES: Final = 100


def tariff_cells(choices: Sequence[TariffChoice] | UnsetType) -> dict[str, str]:
    """Return the non-blank cells of a home's newest choice, and the list of its earlier ones."""
    if not choices:
        return {}
    *earlier, newest = choices
    cells = {
        "tariff": newest.name,
        FEED_IN: _price_cell(newest),
        "shares": "no" if newest.shares is False else "",
        "tariff_since": str(newest.since or ""),
        EARLIER_TARIFFS: ", ".join(map(_in_short, earlier)),
    }
    return {column: cell for column, cell in cells.items() if cell}


def with_known_tariff(
    cells: dict[str, str], tariff: Tariff, before: Sequence[TariffChoice] | UnsetType
) -> dict[str, str]:
    """Return a row's cells with a blank for the main tariff's name; refuse an unknown name."""
    name = read_text(cells.get("tariff", ""), "tariff", longest=100)
    if not name or tariff.find(name) or (before and before[-1].name == name):
        return cells
    if name.casefold() == tariff.name.casefold():
        return cells | {"tariff": ""}
    raise CellProblem(
        "the tariff file has no tariff %(name)s; add it under tariffs, or empty the cell for the main tariff",
        "tariff",
        name=name,
    )


def read_tariff_cells(
    cells: Cells, before: Sequence[TariffChoice], undated_since: date | None
) -> tuple[TariffChoice, ...]:
    """Return a home's choices with that of a row, which replaces all from its first day on.

    A change without a first day begins on `undated_since`. May raise `CellProblem`.
    """
    newest = before[-1] if before else MAIN_TARIFF
    choice = newest
    if "tariff" in cells:
        name = read_text(cells["tariff"], "tariff", longest=60)
        choice = choice if name.casefold() == newest.name.casefold() else replace(choice, name=name)
    if cells.get(FEED_IN, _price_cell(newest)) != _price_cell(newest):
        choice = replace(choice, feed_in_cents_per_kwh=_read_price(cells[FEED_IN], newest))
    if "shares" in cells:
        shares = not cells["shares"].strip() or read_yes(cells["shares"], "shares")
        choice = (
            choice if shares == (newest.shares is not False) else replace(choice, shares=shares and UNSET)
        )

    since = read_day(cells.get("tariff_since", ""), "tariff_since")
    if choice == newest:
        if since in (None, newest.since) or not before:
            return tuple(before)
        before = before[:-1]  # only its first day is corrected
    since = since or max(filter(None, (undated_since, newest.since)), default=None)
    kept = [each for each in before if since and (each.since or date.min) < since]
    if len(kept) >= MAX_CHOICES:
        raise CellProblem("has changed too often; write an earlier first day", "tariff_since")
    if not kept and replace(choice, since=None) == MAIN_TARIFF:
        return ()
    return *kept, replace(choice, since=since)


def _read_price(cell: str, newest: TariffChoice) -> Decimal | UnsetType:
    if not cell.strip():
        return UNSET
    cents = parse_number(cell, decimals=4, units=CENTS)
    if cents is None or cents.is_signed() or cents >= HIGHEST_FEED_IN_CENTS:
        raise CellProblem("%(text)s is no price; write cents per kWh, such as 9.5", FEED_IN, text=cell)
    if (
        cents
        and is_below_one_cent(cents)
        and cents != newest.feed_in_cents_per_kwh
        and not has_cent_unit(cell)
    ):
        raise unit_problem(cents, FEED_IN)
    return cents


def _price_cell(choice: TariffChoice) -> str:
    cents = choice.feed_in_cents_per_kwh
    return "" if cents is UNSET else f"{cents.normalize():f}"


def _in_short(choice: TariffChoice) -> str:
    price = _price_cell(choice)
    parts = (choice.name or "-", price and f"{price} ct/kWh", "shares=no" * (choice.shares is False))
    return " ".join(filter(None, (*parts, str(choice.since or ""))))
