"""How far a treasurer has come with the last quarter, or with the market's other invoice period."""

from datetime import date

import msgspec

from market.billing.bank.journal import read_step
from market.billing.invoicing.invoice_terms import PERIOD_MONTHS
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import BANK, last_number
from market.billing.letters.outbox import MailState
from market.office.documents.dispatch import Dispatch
from market.office.invoice_runs.changed_months import changed_months
from market.office.invoice_runs.report import last_run
from market.storage.folder import Town
from market.storage.last_backup import last_backup
from market.storage.records import Records
from wattloom.errors import WattloomError


class NextSteps(msgspec.Struct, frozen=True, kw_only=True):
    """The last invoice period that is over, by the first days of its months, and which steps are done.

    Fields
    ------
    has_values : values of the last month have been imported
    is_invoiced : an invoice run has covered the period, has held back none of its invoices, and nothing that
        the invoices rest on has changed since
    is_sent : moreover, no document waits to be sent or printed
    is_booked : a statement has been booked that reaches to the day of the last run
    is_backed_up : the last backup has all invoices and booked statements
    """

    first_month: date
    last_month: date
    has_values: bool
    is_invoiced: bool
    is_sent: bool
    is_booked: bool
    is_backed_up: bool


def next_steps(town: Town, records: Records, today: date) -> NextSteps | None:
    """Return the treasurer's progress; None in a utility's market, or if a file is damaged."""
    try:
        return _progress(town, records, today) if town.mode.has_treasurer else None
    except WattloomError:  # a health check names the file
        return None


def _progress(town: Town, records: Records, today: date) -> NextSteps:
    months = PERIOD_MONTHS[town.settings.day.invoice_period]
    end = months_later(today, -((today.month - 1) % months))
    last_month = months_later(end, -1)
    run = last_run(town)
    backup = last_backup(town)
    has_values = town.mode.has_imported(town, records, last_month)
    is_invoiced = (
        has_values
        and run is not None
        and run.is_finished
        and run.through >= last_month
        and not any(each.month < end for each in run.held)
        and not town.mode.waiting_days(town, records, end)
        and not changed_months(town, records)
    )
    done = {MailState.SENT, MailState.PRINTED, MailState.OUTDATED}
    bookings = list((town.invoices / BANK).glob("booked-*.json"))
    booked_at_s = int(max((each.stat().st_mtime for each in bookings), default=0))
    paid_on = (movement.day for each in bookings for movement in read_step(each).movements)
    return NextSteps(
        first_month=months_later(end, -months),
        last_month=last_month,
        has_values=has_values,
        is_invoiced=is_invoiced,
        is_sent=is_invoiced and all(each.state in done for each in Dispatch(town, records, today).states()),
        is_booked=is_invoiced and run is not None and any(day >= run.today for day in paid_on),
        is_backed_up=is_invoiced
        and backup is not None
        and backup.last_invoice >= last_number(town.invoices)
        and backup.made_at_s >= booked_at_s,
    )
