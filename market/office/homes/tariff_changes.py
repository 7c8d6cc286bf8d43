"""What follows from a change of homes' tariffs: warnings, days to bill again, and invoices to correct."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import date, timedelta
from decimal import Decimal
from typing import Any

from msgspec.structs import replace

from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.billing.home_tariffs import (
    Repricing,
    choice_on,
    first_difference,
    highest_own_feed_in,
    stays_outside,
)
from market.billing.invoicing.months import months_later
from market.office.cells import CellProblem
from market.office.invoice_runs.report import invoiced_through
from market.storage.agenda import AHEAD
from market.storage.folder import Town
from market.storage.modes import MONTHS
from market.storage.records import Records
from market.storage.records.changes import Transaction
from market.tariffs.cautions import nearest_day
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.narrowest import ends_sharing, narrowest_prices
from market.tariffs.spot import quarters_of
from market.tariffs.tariff import Tariff, TariffError
from wattloom.messages import Text, figure

Changes = Mapping[str, tuple[Customer | None, Customer]]
"""Customers before and after a change, by home."""


def first_uninvoiced_day(town: Town, records: Records) -> date | None:
    """Return the day after the last invoiced month; None if the market has invoiced none."""
    through = None
    with suppress(BillingError):  # the next invoice run reports it
        through = invoiced_through(town, records)
    return through and months_later(through, 1)


def with_repricing(customer: Customer, before: Customer | None, free: date, today: date) -> Customer:
    """Note on a customer from which day invoices must be corrected, if its tariff changes before `free`."""
    first = first_difference(before.tariffs, customer.tariffs) if before else None
    if first is None or first >= free:
        return customer
    if (earlier := customer.repriced) and earlier.entered_on >= months_later(today, -MONTHS - 1):
        first = min(first, earlier.first)
    return replace(customer, repriced=Repricing(entered_on=today, first=first))


def with_leaving(customer: Customer, before: Customer | None, tariff: Tariff, today: date) -> Customer:
    """Note on a customer that it is moved outside the market on days for which it may have traded already."""
    if before is None or before.tariffs == customer.tariffs:
        return customer
    for day in (today + timedelta(days=more) for more in range(AHEAD + 1)):
        if stays_outside(tariff, customer.tariffs, day) and not stays_outside(tariff, before.tariffs, day):
            return replace(customer, last_inside_on=today)
    return customer


def mark_days_due(town: Town, records: Transaction, changes: Changes, today: date) -> None:
    """Have the days billed again on which a home now stays outside the market, or now takes part."""
    pairs = {(before.tariffs, after.tariffs) for before, after in changes.values() if before}
    pairs = {(before, after) for before, after in pairs if before != after}
    if not pairs or not town.mode.has_daily_bills or not town.tariffs.first_days():
        return
    tariff = town.with_later_tariffs(town.tariff())
    first = max(town.earliest_day(today), min(town.tariffs.first_days()))
    for day in (first + timedelta(days=more) for more in range((today - first).days + 1)):
        has_moved = any(
            stays_outside(tariff, old, day) != stays_outside(tariff, new, day) for old, new in pairs
        )
        if has_moved and records.is_billed(start_s := town.settings.slots_of(day).start):
            records.make_due(start_s)


def feed_in_doubts(
    town: Town, before: Mapping[str, Customer], changes: Changes, today: date
) -> Iterator[CellProblem]:
    """Warn of each new feed-in price that keeps its homes outside, or narrows everybody's prices."""
    try:
        tariff = town.stated_tariff().with_spot(None)
    except TariffError:
        return
    homes_by_price = dict[tuple[int, date], list[str]]()
    for home, (old, new) in changes.items():
        if new.tariffs and (old is None or old.tariffs != new.tariffs):
            day = nearest_day(tariff, max(today, new.tariffs[-1].since or today))
            choice = choice_on(new.tariffs, day)
            price = choice.feed_in_nano_per_wh
            if price is not None and not stays_outside(tariff, [choice.with_usual_feed_in()], day):
                homes_by_price.setdefault((price, day), []).append(home)
    for (price, day), homes in sorted(homes_by_price.items()):
        values: dict[str, Any] = {"cents": _cents(price), "home": homes[0], "count": str(len(homes))}
        if ends_sharing(tariff, day, price):
            yield CellProblem(
                "a feed-in price of %(cents)s cents would end sharing for everybody, so homes with it stay "
                "outside the market (%(count)s in all, such as %(home)s)",
                **values,
            )
        elif price > (usual := _highest_feed_in(tariff, before, day)):
            yield CellProblem(
                "a feed-in price of %(cents)s cents raises the market's from %(usual)s, and so leaves less "
                "to gain for everybody; write no under shares to keep homes with it outside (%(count)s in "
                "all, such as %(home)s)",
                usual=_cents(usual),
                **values,
            )


def _highest_feed_in(tariff: Tariff, customers: Mapping[str, Customer], day: date) -> int:
    own = highest_own_feed_in(tariff, (each.tariffs for each in customers.values()), day)
    return int(narrowest_prices(tariff, quarters_of(day, tariff.zone), own).feed_in.min())


def _cents(nano_per_wh: int) -> Text:
    return figure((Decimal(nano_per_wh) / CENT_PER_KWH).normalize(), "f")
