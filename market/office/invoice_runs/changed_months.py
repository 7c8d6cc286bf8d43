"""Find the invoiced months whose prices, values or terms have changed since the last invoice run.

Only a preview knows the amounts, and it takes too long for a page. So each run notes a hash of what each
month's invoices rest on. A change that is taken back leaves nothing to do.
"""

import hashlib
from datetime import date
from typing import Final

import msgspec

from identity import files
from market.billing.customers import Customer
from market.billing.invoicing.documents import invoiced_months
from market.billing.invoicing.meter_weights import read_weights, weights_in
from market.billing.invoicing.months import DAY, months_later
from market.corrections.marks.price_corrections import read_corrections
from market.office.customers.lookup import customers_of
from market.pricing.example_decisions import read_example_decisions
from market.storage.folder import Town
from market.storage.records import Records
from market.tariffs.choices import chosen

NOTE: Final = "run/invoiced-months.json"

MOST_MONTHS: Final = 36
"""How many of the latest months are watched."""


def note_invoiced(town: Town, records: Records, through: date) -> None:
    """Note that the invoices up to the month `through` need no correction now."""
    months = [months_later(through, -back) for back in range(MOST_MONTHS)]
    if town.mode.has_treasurer:  # a new member's first day must not count for months before any invoice
        months = sorted(set(months) & set().union(*invoiced_months(town.invoices).values()))
    files.make_folder((town.path / NOTE).parent)
    files.replace(town.path / NOTE, msgspec.json.encode(_hashes(town, records, months)), mode=files.PRIVATE)


def changed_months(town: Town, records: Records, *, only: date | None = None) -> list[date]:
    """Return the first days of the months that the next run may correct, or check `only` one of them.

    May raise `BillingError`.
    """
    try:
        noted = msgspec.json.decode((town.path / NOTE).read_bytes(), type=dict[date, str])
    except (OSError, msgspec.DecodeError):  # the next run or preview writes it again
        return []
    now = _hashes(town, records, sorted(month for month in noted if only in (None, month)))
    return [month for month, digest in now.items() if digest != noted[month]]


def _hashes(town: Town, records: Records, months: list[date]) -> dict[date, str]:
    corrections = read_corrections(town.path)
    inputs: dict[date, list[object]] = {
        month: [each for each in corrections if each.touches(month)] for month in months
    }
    for month, decision in read_example_decisions(town.path).items():
        inputs.get(month, []).append(decision)
    if town.mode.has_treasurer and months:  # a utility's service corrects everything else by itself
        customers = customers_of(town, records)
        points = sorted(records.points().items())
        weights = read_weights(town.invoices)
        for month in months:
            start_s, end_s = (town.settings.slots_of(day).start for day in (month, months_later(month, 1)))
            inputs[month] += [
                records.split_tariff(start_s),
                records.reading_changes(before_s=end_s) - records.reading_changes(before_s=start_s),
                chosen(customers.utility.vat_treatments, month),
                weights_in(weights, month),
                {home: terms for home, each in customers.homes.items() if (terms := _terms(each, month))},
                [
                    (home, point.key, days, point.tariff, point.cents_per_kwh)
                    for home, own in points
                    for point in own
                    if (days := _days(point.since, point.until, month))
                ],
            ]
    encoded = {month: msgspec.json.encode(own, order="deterministic") for month, own in inputs.items()}
    return {month: hashlib.sha256(content).hexdigest() for month, content in encoded.items()}


def _terms(customer: Customer, month: date) -> tuple[object, ...]:
    """Return what decides a customer's amounts in a month; empty if the customer was not there."""
    if not (days := _days(customer.since, customer.until, month)):
        return ()
    choices = [chosen(each, month) for each in (customer.tariffs, customer.vat_treatments)]
    owes_vat = customer.owes_vat and (customer.vat_since or month) <= days[1]
    return days, choices, owes_vat, bool(customer.joining_fee_paid)


def _days(since: date | None, until: date | None, month: date) -> tuple[date, date] | None:
    """Return the first and last day of a time within a month; None if it has none."""
    first = max(since or month, month)
    last = min(until or date.max, months_later(month, 1) - DAY)
    return (first, last) if first <= last else None
