"""The cells that only members of an official split have: tariff, VAT treatment and joining fee."""

from collections.abc import Iterator, Sequence
from datetime import date
from typing import Any, Final

from msgspec import UNSET, UnsetType

from market.billing.customers import Customer
from market.billing.vat import TREATMENTS, is_foreign
from market.office.cells import CellProblem, Cells, noting, read_day, read_text, read_yes
from market.storage.records.points import MeteringPoint
from market.tariffs.choices import Choice, with_choice
from market.tariffs.home_choices import TariffChoice, first_difference
from market.tariffs.tariff import Tariff

CHOICES: Final = {"member_tariff": "tariffs", "vat_treatment": "vat_treatments"}
"""The `Customer` field for each column. The matching `_since` column has the newest choice's month."""

MEMBER_COLUMNS: Final = (*(f"{each}{end}" for each in CHOICES for end in ("", "_since")), "joining_fee_paid")

OF_NEW_MEMBERS: Final = {"new_vat_treatment": "vat_treatment", "new_joining_fee_paid": "joining_fee_paid"}
"""Columns that apply only to new members, so that an imported list cannot undo the treasurer's choices."""


def member_cells(customer: Customer) -> dict[str, str]:
    """Return a member's non-blank cells; the read-only `_before` cells list earlier choices."""
    cells = {"joining_fee_paid": "yes" if customer.joining_fee_paid else ""}
    for column, field in CHOICES.items():
        if choices := getattr(customer, field):
            earlier = (f"{each.name or '-'} {each.since or ''}".strip() for each in choices[:-1])
            cells[column], cells[f"{column}_since"] = choices[-1].name, str(choices[-1].since or "")
            cells[f"{column}_before"] = ", ".join(earlier)
    return {column: cell for column, cell in cells.items() if cell}


def read_member_cells(
    cells: Cells, fields: dict[str, Any], problems: list[CellProblem], *, is_new: bool
) -> None:
    """Change a customer's `fields` by the cells that a row has, and add what is wrong to `problems`."""
    if is_new:
        cells = {**{own: cells[each] for each, own in OF_NEW_MEMBERS.items() if each in cells}, **cells}
    for column, field in CHOICES.items():
        with noting(problems):
            fields[field] = _choices(cells, column, fields[field]) or UNSET
    if "joining_fee_paid" in cells:
        with noting(problems):
            fields["joining_fee_paid"] = read_yes(cells["joining_fee_paid"], "joining_fee_paid") or UNSET


def doubts_of_member(customer: Customer, before: Customer | None) -> Iterator[CellProblem]:
    """Yield a warning for each choice that is changed without a month."""
    for column, field in CHOICES.items() if before else ():
        now = getattr(customer, field)
        if now != getattr(before, field) and not (now and now[-1].since):
            yield CellProblem("has no first day, so months that are invoiced already are corrected", column)


def changes_billed_tariff(customer: Customer, before: Customer | None, free: date) -> bool:
    """Tell whether a customer gets another tariff for any day before `free`."""
    return before is not None and (first_difference(before.tariffs, customer.tariffs) or date.max) < free


def changes_billed_price(
    points: Sequence[MeteringPoint], before: Sequence[MeteringPoint], free: date
) -> bool:
    """Tell whether a metering point gets another price or tariff for any day before `free`."""
    for new in (each for each in points if each.since < free):
        billed = [old for old in before if old.overlaps(new) and old.since < free]
        is_changed = any((old.cents_per_kwh, old.tariff) != (new.cents_per_kwh, new.tariff) for old in billed)
        # Otherwise a clerk could end the point, and add it again with any price.
        if is_changed or (new.cents_per_kwh is not None and not billed):
            return True
    return False


def sets_own_price(points: Sequence[MeteringPoint], before: Sequence[MeteringPoint]) -> bool:
    """Tell whether a metering point gets, changes or loses a price or a tariff of its own."""
    for new in points:
        prices = {(old.cents_per_kwh, old.tariff) for old in before if old.overlaps(new)} or {(None, "")}
        if prices != {(new.cents_per_kwh, new.tariff)}:
            return True
    return False


def needs_price_permission(column: str) -> CellProblem:
    """Return the error for a price that a clerk without the permission for prices has entered."""
    return CellProblem(
        "this sets a price or a tariff, which needs the permission for prices; leave it as it is, or ask a "
        "colleague",
        column,
    )


def foreign_treatments(
    now: Sequence[Choice] | UnsetType, before: Sequence[Choice] | UnsetType, currency: str
) -> Iterator[CellProblem]:
    """Yield an error for each newly chosen VAT treatment of another country; stored ones are accepted."""
    for charge in now or ():
        if is_foreign(charge.name, currency) and charge not in (before or ()):
            yield CellProblem(
                "%(text)s is another country's VAT; choose one for a market in %(currency)s",
                "vat_treatment",
                text=charge.name,
                currency=currency,
            )


def unknown_tariffs(tariff: Tariff, names: set[str]) -> Iterator[CellProblem]:
    """Yield a warning for each name that the tariff file lacks."""
    for name in sorted(filter(None, names)):
        if tariff.find(name) is None:
            yield CellProblem(
                "the tariff file has no tariff %(name)s; its members' invoices wait until you add it",
                name=name,
            )


def _choices(cells: Cells, column: str, before: Any) -> Any:  # noqa: ANN401 - choices, or UNSET
    newest = before[-1] if before else None
    of_since = f"{column}_since"
    known = newest.name if newest else ""
    name = read_text(cells[column], column, longest=60) if column in cells else known
    if column == "vat_treatment" and (name := name.casefold()) and name not in TREATMENTS:
        names = ", ".join(TREATMENTS)
        raise CellProblem("%(text)s is unknown; write one of %(names)s", column, text=name, names=names)
    if name == known and of_since not in cells:
        return before
    since: date | None = read_day(cells.get(of_since, ""), of_since)
    if since and since.day != 1:
        raise CellProblem("%(day)s is not the first day of a month; write that", of_since, day=since)
    found = with_choice(before, name, since)
    if found and column == "member_tariff":
        found = (*found[:-1], TariffChoice(name=name, since=since))
    if len(found) > 100:
        raise CellProblem("has changed too often; write an earlier first day", of_since)
    return found
