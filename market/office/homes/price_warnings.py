"""Warnings about a change of homes' prices: what it takes back, and what it costs others."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date
from typing import Any, NamedTuple

from market.billing.home_tariffs import why_outside
from market.households.household import Household
from market.local_time import local_time
from market.office.cells import CellProblem
from market.office.customers.tariff_cells import CHOICE_FIELDS, tariff_cells
from market.office.homes.price_periods import PriceOutlook, cents_of
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject
from market.tariffs.admission import Outside
from market.tariffs.cautions import nearest_day
from market.tariffs.home_choices import (
    TariffChoice,
    TariffChoices,
    choice_on,
    choices_between,
    first_difference,
    history_of,
)
from market.tariffs.narrowest import week_prices
from market.tariffs.narrowing import find_narrowing
from market.tariffs.tariff import TariffError
from wattloom.form import WrongField
from wattloom.messages import figure


class PriceChange(NamedTuple):
    """A home's choices before and after a change."""

    home: Household
    before: TariffChoices
    after: TariffChoices


def doubts_of_history(town: Town, records: Records, change: PriceChange) -> Iterator[CellProblem]:
    """Warn if a change of a known home drops a later one, restores a replaced value, or comes too late."""
    home = change.home
    first = first_difference(change.before, change.after)
    if first and home.until and first > home.until:
        yield CellProblem(
            "the home's last day is %(day)s, so this changes no bill; write the first day of the new prices",
            "tariff_since",
            day=home.until,
        )
    for column, field in CHOICE_FIELDS.items():
        before = history_of(change.before, field)
        after = history_of(change.after, field)
        if before[-1][1] == after[-1][1]:
            continue
        cell = tariff_cells(change.after).get(column, "")
        if entered_on := _day_of_replacement(town, records, home.home, column, cell):
            yield CellProblem("this reverses the change that was entered on %(day)s", column, day=entered_on)
        elif dropped := [
            day for day, _ in before if day > (first or date.max) and day > (home.since or date.min)
        ]:
            yield CellProblem("this replaces the later change from %(day)s", column, day=dropped[0])


def _day_of_replacement(town: Town, records: Records, home: str, column: str, cell: str) -> date | None:
    """Return the last day on which somebody replaced this text of a home's cell, according to the log."""
    entries = [each for each in records.changes_of(home) if each.subject is ChangeSubject.CUSTOMER]
    for entry in entries:
        replaced = {field.column: field.before.casefold() for field in entry.fields}
        is_first_entry = replaced.get("name") == ""
        if replaced.get(column) == cell.casefold() and (cell or not is_first_entry):
            return local_time(entry.at_s, town.settings.zone).date()
    return None


def doubts_of_prices(outlook: PriceOutlook, changes: Iterable[PriceChange]) -> list[CellProblem]:
    """Warn once of each new price that keeps homes outside, narrows the market's, or costs the utility."""
    coming = dict[tuple[TariffChoice, date], list[str]]()
    opened = dict[tuple[TariffChoice, date], list[str]]()
    for home, before, after in changes:
        first = max(first_difference(before, after) or date.max, home.since or date.min)
        last = home.until or date.max
        if first == date.max or first > last:
            continue
        day = outlook.shown_day(max(first, (after and after[-1].since) or first), last)
        coming.setdefault((choice_on(after, day), day), []).append(home.home)
        last_open = min(last, outlook.last_opened)
        for choice in choices_between(after, first, last_open) if first <= last_open else ():
            for day in {choice.since or first, last_open}:
                if choice_on(after, day) != choice_on(before, day):
                    opened.setdefault((choice_on(after, day), day), []).append(home.home)
    doubts = list[CellProblem]()
    with suppress(TariffError, WrongField):  # the checks and the rows' own errors report it
        for (choice, day), homes in coming.items():
            doubts += _doubts_of_choice(outlook, choice, day, _some_of(homes))
        dearer = [homes for key, homes in opened.items() if _costs_utility(outlook, *key)]
        if homes := sorted({home for each in dearer for home in each}):
            doubts.append(
                CellProblem(
                    "the days up to %(day)s are open already and keep their prices on the ledger, so the "
                    "utility bears the difference on local energy (%(count)s in all, such as %(home)s)",
                    day=outlook.last_opened,
                    **_some_of(homes),
                )
            )
    return doubts


def _some_of(homes: list[str]) -> dict[str, Any]:
    return {"count": str(len(homes)), "home": homes[0]}


def _doubts_of_choice(
    outlook: PriceOutlook, choice: TariffChoice, shown_day: date, homes: dict[str, Any]
) -> Iterator[CellProblem]:
    tariff = outlook.tariff_on(shown_day)
    day = nearest_day(tariff, shown_day)
    reason = why_outside(tariff, [choice], day)
    admission = tariff.admission_on(day)
    is_kept_outside = reason in (Outside.SPOT, Outside.FEED_IN, Outside.CHEAPER)
    is_first_home = reason is None and admission is not None and choice.name.casefold() in admission.unused
    narrowing = find_narrowing(tariff, day, {}) if is_kept_outside or is_first_home else None
    for left_out in narrowing.left_out if narrowing else ():
        if left_out.tariff.casefold() != choice.name.casefold():
            continue
        if is_kept_outside:
            yield CellProblem(
                "%(text)s (%(count)s in all, such as %(home)s)", text=left_out.message(), **homes
            )
        elif left_out.narrowed_hours:
            yield CellProblem(
                "%(text)s (%(count)s in all, such as %(home)s)", text=left_out.effect(), **homes
            )

    price = choice.feed_in_nano_per_wh
    if price is None:
        return
    usual = int(outlook.ledger_prices(shown_day).feed_in.min())
    values: dict[str, Any] = {"cents": figure(cents_of(price), "f"), "usual": figure(cents_of(usual), "f")}
    if reason is Outside.ENDS_SHARING:
        yield CellProblem(
            "a feed-in price of %(cents)s cents would end sharing for everybody, so homes with it stay "
            "outside the market (%(count)s in all, such as %(home)s)",
            cents=values["cents"],
            **homes,
        )
    elif reason is Outside.OWN_FEED_IN:
        yield CellProblem(
            "a feed-in price of %(cents)s cents is above the middle of the main tariff's spread, so homes "
            "with it stay outside the market. With yes under shares they take part, and the market's "
            "feed-in price, now %(usual)s cents, is at least theirs (%(count)s in all, such as %(home)s)",
            **values,
            **homes,
        )
    elif reason is None and price > usual:
        yield CellProblem(
            "a feed-in price of %(cents)s cents raises the market's from %(usual)s, and so leaves less "
            "to gain for everybody; write no under shares to keep homes with it outside (%(count)s in "
            "all, such as %(home)s)",
            **values,
            **homes,
        )


def _costs_utility(outlook: PriceOutlook, choice: TariffChoice, open_day: date) -> bool:
    """Tell whether a home inside would have better prices on an open day than the ledger has."""
    tariff = outlook.tariff_on(open_day)
    day = nearest_day(tariff, open_day)
    if why_outside(tariff, [choice], day):
        return False
    ledger = outlook.ledger_prices(open_day)
    own = week_prices(tariff, choice.name, day)
    feed_in = own.feed_in if choice.feed_in_nano_per_wh is None else choice.feed_in_nano_per_wh
    has_lower_supply = own.utility - own.neighbours < ledger.utility - ledger.neighbours
    return bool((has_lower_supply | (feed_in > ledger.feed_in)).any())
