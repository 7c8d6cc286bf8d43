"""The cells of a home's tariff, feed-in price and sharing, in a market that supplies its homes in full."""

from collections.abc import Callable, Sequence
from datetime import date
from decimal import Decimal
from typing import Final

from msgspec import UNSET, UnsetType

from market.office.cells import CellProblem, Cells, read_day, read_text, read_yes, unit_problem
from market.tariffs.home_choices import (
    HIGHEST_FEED_IN_CENTS,
    MAIN_TARIFF,
    TariffChoice,
    TariffChoices,
    history_of,
    with_value,
)
from market.tariffs.tariff import Tariff
from market.tariffs.unit_slips import is_below_one_cent, lacks_decimal_mark
from market.typed_numbers import CENTS, has_cent_unit, parse_number

FEED_IN: Final = "feed_in_cents_per_kwh"

CHOICE_FIELDS: Final = {"tariff": "name", FEED_IN: FEED_IN, "shares": "shares"}
"""The columns that have a history of their own, each with its field of `TariffChoice`."""

TARIFF_COLUMNS: Final = (*CHOICE_FIELDS, "tariff_since")

EARLIER_TARIFFS: Final = "tariff_before"
"""A read-only cell that lists a home's earlier choices."""

LAST_CHANGE: Final = "tariff_changed_on"
"""A read-only cell with the first day of a home's newest choice."""

MAX_CHOICES: Final = 100


def tariff_cells(choices: Sequence[TariffChoice] | UnsetType) -> dict[str, str]:
    """Return the non-blank cells of a home's newest choice, and the list of its earlier ones."""
    if not choices:
        return {}
    *earlier, newest = choices
    cells = {
        "tariff": newest.name,
        FEED_IN: _price_cell(newest),
        "shares": _shares_cell(newest),
        "tariff_since": str(newest.since or ""),
        EARLIER_TARIFFS: ", ".join(map(_in_short, earlier)),
    }
    return {column: cell for column, cell in cells.items() if cell}


def as_exported(cells: dict[str, str]) -> dict[str, str]:
    """Move the stored day into a read-only cell, so that it cannot date a change when the cells come back."""
    if "tariff_since" not in cells:
        return cells
    return cells | {"tariff_since": "", LAST_CHANGE: cells["tariff_since"]}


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
    cells: Cells, before: Sequence[TariffChoice], undated_since: Callable[[], date] = lambda: date.min
) -> TariffChoices:
    """Return a home's choices after a row. May raise `CellProblem`.

    A cell that differs from its newest value replaces that value's history from `tariff_since` on, or else
    from the day that `undated_since` gives. A row that changes no value can correct the last change's day.
    """
    choices = tuple(before)
    values = changed_values(cells, before)
    since = read_day(cells.get("tariff_since", ""), "tariff_since")
    if values:
        since = since or undated_since()
        for field, value in values.items():
            choices = with_value(choices, field, value, since)
    elif since:
        named = [field for column, field in CHOICE_FIELDS.items() if column in cells]
        choices = _with_corrected_day(choices, named or list(CHOICE_FIELDS.values()), since)
    if len(choices) > MAX_CHOICES:
        raise CellProblem("has changed too often; write an earlier first day", "tariff_since")
    return choices


def changed_values(cells: Cells, before: Sequence[TariffChoice]) -> dict[str, object]:
    """Return the values in which a row differs from a home's newest choice, by their field."""
    newest = before[-1] if before else MAIN_TARIFF
    values = dict[str, object]()
    name = read_text(cells.get("tariff", newest.name), "tariff", longest=60)
    if name.casefold() != newest.name.casefold():
        values["name"] = name
    if cells.get(FEED_IN, _price_cell(newest)) != _price_cell(newest):
        values[FEED_IN] = _read_price(cells[FEED_IN], newest)
    if "shares" in cells:
        values["shares"] = read_yes(cells["shares"], "shares") if cells["shares"].strip() else UNSET
    return {field: value for field, value in values.items() if value != getattr(newest, field)}


def holds_already(cells: Cells, before: Sequence[TariffChoice]) -> bool:
    """Tell whether a row names values, and the home has had all of them since the row's day or earlier."""
    since = read_day(cells.get("tariff_since", ""), "tariff_since")
    named = [field for column, field in CHOICE_FIELDS.items() if column in cells]
    if since is None or not named or changed_values(cells, before):
        return False
    return all(day <= since for field in named for day, _ in history_of(tuple(before), field))


def high_own_price(cells: Cells, before: Sequence[TariffChoice], tariff: Tariff) -> Decimal | None:
    """Return a row's new feed-in price if it is very high; raise `CellProblem` unless it is confirmed."""
    cents = changed_values(cells, before).get(FEED_IN)
    if not isinstance(cents, Decimal) or not lacks_decimal_mark(cents, tariff.currency):
        return None
    if not has_cent_unit(cells[FEED_IN]) and cents not in (tariff.confirmed_cents or ()):
        raise unit_problem(cents, FEED_IN)
    return cents


def _with_corrected_day(choices: TariffChoices, fields: Sequence[str], since: date) -> TariffChoices:
    """Move the last change of some fields to another day."""
    histories = {
        field: [(date.min, getattr(MAIN_TARIFF, field)), *history_of(choices, field)] for field in fields
    }
    # A field that has always had its default has no change to move.
    changed = {field: history for field, history in histories.items() if history[-1] != history[0]}
    last_days = {history[-1][0] for history in changed.values()}
    if since in last_days:  # the same list is imported again
        return choices
    for field, (*_, (_, earlier), (day, value)) in changed.items():
        if day == max(last_days):
            choices = with_value(with_value(choices, field, earlier, day), field, value, since)
    return choices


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


def _shares_cell(choice: TariffChoice) -> str:
    return {UNSET: "", True: "yes", False: "no"}[choice.shares]


def _in_short(choice: TariffChoice) -> str:
    price = _price_cell(choice)
    shares = _shares_cell(choice)
    parts = (choice.name or "-", price and f"{price} ct/kWh", shares and f"shares={shares}")
    return " ".join(filter(None, (*parts, str(choice.since or ""))))
