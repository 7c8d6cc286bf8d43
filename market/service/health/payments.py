"""Health checks for payments that are in no bank file, their approvers, and outdated SEPA mandates."""

from collections.abc import Iterator
from datetime import date
from pathlib import Path
from typing import Final

from market.billing.bank.next_files import preview
from market.billing.bank.waiting_payments import WAITING
from market.billing.customers import MarketCustomers
from market.billing.index import stamp_of
from market.billing.invoicing.numbering import BANK
from market.office.approval_requests.guarded_actions import Payouts
from market.office.approval_requests.store import waiting_requests
from market.office.customers.lookup import CUSTOMERS, customers_of
from market.office.customers.second_person import has_four_eyes, payout_approvers
from market.office.invoice_runs.old_records import old_records_warning
from market.service.health.moment import NAMED, CheckMoment, some_of
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, Remedy, joined

PAYMENTS: Final = CheckDefinition(
    Part.MARKET,
    "bank_files",
    "The homes concerned: their invoices are neither collected nor paid out.",
    "Write the files on the page Bank files, or with `wattloom market bank-files`. "
    "If a payment is held back, remove the cause first.",
    task=Remedy("write the bank files, or see why a payment waits", page="office.bank_files.show"),
)
OLD_RECORDS: Final = CheckDefinition(
    Part.MARKET,
    "old_records",
    "All homes: bank files may collect under withdrawn mandates, and pay to old accounts.",
    "Put back the newest records.db, or restore a whole backup.",
)
APPROVERS: Final = CheckDefinition(
    Part.MARKET,
    "approvers",
    "The homes concerned: payouts above the limit cannot be approved.",
    "Give a second person the permission `payments`, or invite one with `wattloom market invite`.",
    task=Remedy("give a second, confirmed colleague the permission Payments", page="office.users.show"),
)


def check_payments(moment: CheckMoment, records: Records) -> Iterator[Check]:
    """Yield the check for payments that are in no bank file yet; nothing before the first bank files."""
    folder = moment.town.invoices
    if warning := old_records_warning(moment.town, records):
        yield OLD_RECORDS.warning(warning)

    if has_four_eyes(moment.town):
        yield APPROVERS.run(lambda: _approvers(moment.town))

    def probe() -> Check:
        if not (folder / BANK / WAITING).exists():
            return PAYMENTS.ok(Message("no payment waits"))
        with records.change_log() as log:
            last_change = log.last_row()  # approvals and requests are logged
        inputs = moment.today, last_change, stamp_of(folder / BANK), stamp_of(moment.town.path / CUSTOMERS)
        return moment.cache.of_homes("payments", inputs, check_waiting)

    def check_waiting() -> Check:
        actions = [request.action for request in waiting_requests(records)]
        asked = {number for action in actions if isinstance(action, Payouts) for number in action.invoices}
        return _waiting(folder, moment.today, customers_of(moment.town, records), asked)

    if (folder / BANK).is_dir():
        yield PAYMENTS.run(probe)


def _approvers(town: Town) -> Check:
    people = {account.person for account in payout_approvers(town)}
    if len(people) < 2:
        return APPROVERS.warning(Message("fewer than two people can approve payouts"))
    return APPROVERS.ok(Message("%(count)s people can approve payouts", count=len(people)))


def _waiting(folder: Path, today: date, customers: MarketCustomers, asked: set[int]) -> Check:
    plan = preview(folder, today=today, customers=customers)
    plan.hold_for_approval(asked)
    problems = [each.message for each in plan.waiting[:NAMED]]
    if (more := len(plan.waiting) - NAMED) > 0:
        problems.append(Message("%(count)s more payments wait", count=more))
    named = {each.invoice.number for each in plan.waiting}
    if ready := [each.invoice.number for each in plan.ready if each.invoice.number not in named]:
        problems.append(Message("ready for a new file: invoices %(invoices)s", invoices=some_of(ready)))
    return PAYMENTS.warning(joined(problems, ". ")) if problems else PAYMENTS.ok(Message("no payment waits"))
