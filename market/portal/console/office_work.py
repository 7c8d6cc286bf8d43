"""The clerk's work on the console's first page: an invoice run under way, and what waits for a person."""

import time
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import date
from functools import partial
from typing import Final

import msgspec

from market.billing.bank.items import State
from market.billing.bank.summaries import summarise_arrears
from market.billing.bank.waiting_payments import waiting_numbers
from market.billing.index import folder_stamps, stamp_of
from market.billing.invoicing.numbering import ISSUED
from market.billing.letters.outbox import MailState
from market.office.approval_requests.store import awaiting_approval
from market.office.customers.lookup import CUSTOMERS, account_holders
from market.office.customers.second_person import waiting_for_approval
from market.office.documents.dispatch import Dispatch
from market.office.invoice_runs.changed_months import NOTE, changed_months
from market.office.invoice_runs.report import LAST_RUN, unfinished_run
from market.portal.context import Portal
from market.portal.office.approvals import colleagues_to_confirm, requests_of_account
from market.portal.office.bank_files import waiting_bank_files
from market.portal.office.held_readings import count_held_readings
from market.portal.office.invoices import cached_last_run
from market.portal.people.access import may_open
from market.storage.last_backup import last_invoice
from market.storage.records.change_log import NoticeState
from wattloom.errors import WattloomError

STOPPED_AFTER_S: Final = 600

DOCUMENT_WORK: Final = {
    MailState.WAITING: "mails_to_send",
    MailState.DAMAGED: "damaged_documents",
    MailState.REFUSED: "failed_mails",
    MailState.UNSURE: "failed_mails",
    MailState.BY_POST: "documents_to_print",
}
"""The kind of work for each state in which a document waits."""


class RunUnderWay(msgspec.Struct, frozen=True, kw_only=True):
    """An invoice run that is not finished; `has_stopped` if it has written nothing for ten minutes."""

    begun_on: date
    written: int
    invoices: int
    has_stopped: bool


def run_under_way(portal: Portal) -> RunUnderWay | None:
    """Return the unfinished invoice run, whether the service, a page or a command has started it."""
    with suppress(WattloomError):  # a health check names the damaged file
        if run := unfinished_run(portal.town, portal.by_size):
            written = last_invoice(portal.town, portal.by_size) + 1 - run.numbers.start
            total = len(run.numbers)
            paths = (portal.town.invoices / name for name in (LAST_RUN, ISSUED))
            wrote_s = max((path.stat().st_mtime for path in paths if path.exists()), default=0)
            return RunUnderWay(
                begun_on=run.today,
                written=min(max(written, 0), total),
                invoices=total,
                has_stopped=time.time() - wrote_s > STOPPED_AFTER_S,
            )
    return None


def waiting_work(portal: Portal) -> dict[str, int]:
    """Return how many things of each kind wait for a person, of the kinds that the account may work on."""
    town = portal.town
    with portal.records.change_log() as log:
        changes = log.last_row(), stamp_of(town.path / CUSTOMERS)
    documents = folder_stamps(town.invoices)
    everything = changes, documents, portal.today()
    # The page for some work, how to count its kinds, and what shows that the counts have changed.
    sources: list[tuple[str, Callable[[Portal], Mapping[str, int]], object]] = [
        ("office.changes.approve", _new_ibans, changes),
        ("office.late_corrections.show", _late_corrections, (changes, documents)),
        ("office.invoices.show", _invoice_work, (everything, stamp_of(town.path / NOTE))),
        ("office.bank_files.show", _payments_waiting, documents),
        ("office.bank.show", _bank_work, everything),
        ("office.letters.mail", _document_work, (everything, town.mail)),
        ("office.changes.posted", _notices_to_post, changes),
    ]
    counts = dict[str, int]()
    if may_open("office.approvals.show"):
        counts["approvals"] = len(requests_of_account()) + len(colleagues_to_confirm())
    counts["held_readings"] = count_held_readings() if may_open("office.held_readings.show") else 0
    counts["files_to_hand_in"] = len(waiting_bank_files()) if may_open("office.bank_files.show") else 0
    for endpoint, count, inputs in sources:
        if may_open(endpoint):
            with suppress(WattloomError):  # the page of that work names the damaged file
                counts |= portal.by_size.get(("work", endpoint), inputs, partial(count, portal))
    return {kind: count for kind, count in counts.items() if count}


def _new_ibans(portal: Portal) -> dict[str, int]:
    with portal.records.change_log() as log:
        has_new_ibans = bool(log.unapproved())
    customers = account_holders(portal.town, portal.records) if has_new_ibans else {}
    return {"new_ibans": len(waiting_for_approval(portal.records, customers))}


def _late_corrections(portal: Portal) -> dict[str, int]:
    corrections = portal.records.open_corrections()
    return {"late_corrections": sum(each.can_be_settled or each.amounts is None for each in corrections)}


def _invoice_work(portal: Portal) -> dict[str, int]:
    run = cached_last_run(portal)
    return {
        "held_invoices": len({each.home for each in run.held}) if run else 0,
        "months_to_correct": len(changed_months(portal.town, portal.records)),
    }


def _payments_waiting(portal: Portal) -> dict[str, int]:
    return {"payments_waiting": len(waiting_numbers(portal.town.invoices))}


def _bank_work(portal: Portal) -> dict[str, int]:
    """Count the lists of the page Bank, without the payments that wait for a bank file or for approval."""
    arrears = summarise_arrears(portal.town.invoices, portal.today())
    elsewhere = waiting_numbers(portal.town.invoices) | awaiting_approval(portal.records)
    overdue = [each for each in arrears.overdue if each.number not in elsewhere]
    returned = sum(item.state is State.RETURNED for item in overdue)
    return {
        "returned_debits": returned,
        "overdue_invoices": len(overdue) - returned,
        "refunds_due": sum(each.number not in elsewhere for each in arrears.refunds),
        "movements_in_doubt": arrears.movements_in_doubt,
    }


def _document_work(portal: Portal) -> Counter[str]:
    undelivered = Dispatch(portal.town, portal.records, portal.today()).count_undelivered(portal.by_size)
    counts = Counter[str]()
    for state, kind in DOCUMENT_WORK.items():
        counts[kind] += undelivered[state]
    return counts


def _notices_to_post(portal: Portal) -> dict[str, int]:
    with portal.records.change_log() as log:
        return {"notices_to_post": len(log.notices([NoticeState.TO_POST]))}
