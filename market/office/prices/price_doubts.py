"""Find typed prices that are probably not meant. A price that is typed with its unit is confirmed."""

from collections.abc import Mapping
from datetime import date
from decimal import Decimal

from msgspec.structs import replace

from market.billing.bills.key import SharingKey
from market.office.cells import BadCells, CellProblem, unit_problem
from market.pricing.unmeant_prices import (
    is_example,
    unconfirmed_example,
    unconfirmed_example_key,
    unconfirmed_slips,
)
from market.storage.folder import Town
from market.tariffs.tariff import Tariff
from market.typed_numbers import CENTS, has_cent_unit, parse_number
from wattloom.messages import figure


def with_confirmed(
    town: Town, tariff: Tariff, key: SharingKey, since: date, cells: Mapping[str, str]
) -> Tariff:
    """Return a form's tariff with the doubtful prices as confirmed that `cells` have with their unit.

    Raises
    ------
    BadCells : a cell has such a price without its unit
    """
    example = [*unconfirmed_example(town, tariff, since), *unconfirmed_example_key(town, tariff, key)]
    doubtful = [*example, *unconfirmed_slips(town, tariff, key, since)]
    confirmed = dict.fromkeys(tariff.confirmed_cents or ())
    problems = []
    for column, text in cells.items():
        cents = parse_number(text.rpartition("%")[2].strip().removeprefix("+"), decimals=4, units=CENTS)
        if cents is None or cents not in doubtful:
            continue
        if has_cent_unit(text):
            confirmed[cents] = None
        elif cents in example:
            problems.append(_example_problem(cents, column))
        else:
            problems.append(unit_problem(cents, column))
    if problems:
        raise BadCells(problems)
    return replace(tariff, confirmed_cents=tuple(confirmed)) if confirmed else tariff


def _example_problem(cents: Decimal, column: str) -> CellProblem:
    return CellProblem(
        "these are the example's prices; enter yours, or confirm this one by writing %(cents)s ct",
        column,
        cents=figure(cents, "f"),
    )


def may_lack_suppliers_vat(town: Town, tariff: Tariff) -> bool:
    """Tell whether a community without VAT may have saved its grid price without the VAT that it pays."""
    mode = town.mode
    is_unchecked = not is_example(town, tariff) and not tariff.includes_suppliers_vat
    return mode.has_treasurer and mode.supplies_grid_energy and not tariff.vat_percent and is_unchecked
