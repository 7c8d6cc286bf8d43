"""Ask before an invoice is corrected because its prices are the example's, which may be a coincidence."""

from collections.abc import Mapping, Sequence
from datetime import date

from market.billing.customers import Customers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.months import Month
from market.corrections.amounts.differences import InvoicedMonth, standing_of
from market.corrections.marks.price_corrections import read_corrections, with_corrections
from market.office.invoice_runs.totals import month_totals, priced_split
from market.pricing.example_decisions import read_example_decisions
from market.pricing.unmeant_prices import in_place_of_example
from market.readings.split_months import read_split_month
from market.storage.folder import Town
from market.storage.records import Records
from market.units import money_figure
from wattloom.messages import Message, Remedy, Text

Sent = Mapping[str, Sequence[IssuedInvoice]]
"""The invoices that were issued, by home."""


def undecided_days(
    town: Town, customers: Customers, sent: Sent, opened: Month, repriced: Month
) -> dict[str, list[Text]]:
    """Return the question for each home whose invoice would change from a month `opened` to `repriced`."""
    if not (repriced.corrected and repriced.corrected.example_days):
        return {}
    if opened.first in read_example_decisions(town.path):
        return {}
    as_opened = with_corrections(town, opened, read_corrections(town.path), keeps_example=True)
    return _questions(town, customers, sent, as_opened, repriced)


def undecided_split(
    town: Town, records: Records, customers: Customers, sent: Sent, first: date
) -> dict[str, list[Text]]:
    """Return the question for each member whose invoice by the official split would change."""
    billed = records.split_tariff(town.settings.slots_of(first).start)
    if billed is None or first in read_example_decisions(town.path):
        return {}
    if (own := in_place_of_example(town, billed, first)) is billed:
        return {}
    stays = {each.home: customers.homes.get(each.home, each) for each in records.households()}
    values = read_split_month(town, records, first, stays)
    months = [priced_split(town, customers, each, values, stays) for each in (billed, own)]
    return _questions(town, customers, sent, *months)


def _questions(
    town: Town, customers: Customers, sent: Sent, as_opened: Month, repriced: Month
) -> dict[str, list[Text]]:
    first = as_opened.first
    invoiced = {home: standing for home, own in sent.items() if (standing := standing_of(own, first))}
    before, after = (month_totals(town, each, customers, invoiced.keys()) for each in (as_opened, repriced))
    command = ["wattloom", "market", "example-prices", town.path, f"{first:%Y-%m}"]
    questions = dict[str, list[Text]]()
    for home in before.keys() & after.keys():
        standing = invoiced[home]
        if before[home] == after[home] or _is_repriced(standing, before[home], after[home]):
            continue
        question = Message(
            "the invoice of %(invoiced)s has prices like the example's, and would be %(repriced)s by your "
            "first own prices; it stays as it is until you decide",
            invoiced=money_figure(standing.total_cents),
            repriced=money_figure(standing.total_cents + after[home] - before[home]),
            remedy=Remedy(
                "keep or correct this month's invoices", command=command, page="office.invoices.show"
            ),
        )
        questions[home] = [question]
    return questions


def _is_repriced(standing: InvoicedMonth, opened_cents: int, repriced_cents: int) -> bool:
    """Tell whether an invoice has the market's own prices already. Its readings may have changed since."""
    has_other_prices = bool(standing.latest.reconciliation.corrected_nano or standing.carried)
    is_nearer = abs(standing.total_cents - repriced_cents) < abs(standing.total_cents - opened_cents)
    return has_other_prices and is_nearer
