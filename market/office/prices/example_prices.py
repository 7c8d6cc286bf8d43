"""A person's decision about a month that was invoiced at prices like the example's."""

from datetime import date

from market.billing.bills.key import BillingError
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import writing
from market.office.changes.change_log import log_action
from market.office.invoice_runs.progress import forget_preview
from market.office.invoice_runs.report import ask_for_run
from market.pricing.example_decisions import ExampleDecision, add_example_decision, read_example_decisions
from market.pricing.unmeant_prices import gives_way, tariff_without_example
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from wattloom.messages import year_and_month


def decide(
    town: Town, records: Records, month: date, *, corrects: bool, today: date, by: ChangeAuthor
) -> None:
    """Store whether the next run corrects a month's invoices. May raise `BillingError`."""
    if town.mode.has_daily_bills:
        is_decided = month in read_example_decisions(town.path)
        has_example = is_decided or bool(tariff_without_example(town, month, before=months_later(month, 1)))
    else:
        billed = records.split_tariff(town.settings.slots_of(month).start)
        has_example = billed is not None and gives_way(town, billed)
    if not has_example:
        raise BillingError("%(month)s was not billed at the example's prices", month=year_and_month(month))
    with writing(town.invoices):
        add_example_decision(town.path, month, ExampleDecision(corrects=corrects, entered_on=today))
    texts = {"month": f"{month:%Y-%m}", "corrects_example": "yes" if corrects else "no"}
    log_action(records, by, ChangeSubject.TARIFF, "", {}, texts)
    forget_preview(town)
    if town.mode.bills_automatically:
        ask_for_run(town)
