"""The clerk's work on the console's first page: an invoice run under way, and what waits for a person."""

import time
from collections.abc import Callable
from contextlib import suppress
from datetime import date
from functools import partial
from typing import Final

import msgspec

from market.billing.bank.open_books import open_books
from market.billing.index import folder_stamps, stamp_of
from market.billing.invoicing.numbering import BANK, ISSUED
from market.billing.letters.outbox import MAIL, MailState, read_mailings
from market.office.customers.lookup import CUSTOMERS, homes_customers
from market.office.customers.second_person import waiting_for_approval
from market.office.documents.by_post import list_batches
from market.office.invoice_runs.report import LAST_RUN, unfinished_run
from market.portal.context import Portal
from market.portal.office.approvals import colleagues_to_confirm, requests_of_account
from market.portal.office.held_readings import count_held_readings
from market.portal.people.access import may_open
from market.town.last_backup import last_invoice
from market.town.records.change_log import NoticeState
from wattloom import DAY_S
from wattloom.errors import WattloomError

STOPPED_AFTER_S: Final = 600

FAILED_MAIL_SHOWN_S: Final = 14 * DAY_S
"""How long a failed e-mail counts as work. It keeps its state after the clerk has posted the document."""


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
    # For each kind: the page for that work, how to count it, and what shows that the count has changed.
    kinds: dict[str, tuple[str, Callable[[Portal], int], object]] = {
        "new_ibans": ("office.changes.approve", _new_ibans, changes),
        "late_corrections": ("office.late_corrections.show", _late_corrections, (changes, documents)),
        "movements_in_doubt": ("office.bank.show", _movements_in_doubt, stamp_of(town.invoices / BANK)),
        "failed_mails": ("office.letters.mail", _failed_mails, stamp_of(town.invoices / MAIL)),
        "documents_to_print": ("office.letters.mail", _documents_to_print, documents),
        "notices_to_post": ("office.changes.posted", _notices_to_post, changes),
    }
    counts = dict[str, int]()
    if may_open("office.approvals.show"):
        counts["approvals"] = len(requests_of_account()) + len(colleagues_to_confirm())
    counts["held_readings"] = count_held_readings() if may_open("office.held_readings.show") else 0
    for kind, (endpoint, count, inputs) in kinds.items():
        if may_open(endpoint):
            with suppress(WattloomError):  # the page of that work names the damaged file
                counts[kind] = portal.by_size.get(kind, inputs, partial(count, portal))
    return {kind: count for kind, count in counts.items() if count}


def _new_ibans(portal: Portal) -> int:
    return len(waiting_for_approval(portal.records, homes_customers(portal.town, portal.records)))


def _late_corrections(portal: Portal) -> int:
    return sum(each.can_be_settled or each.amounts is None for each in portal.records.open_corrections())


def _movements_in_doubt(portal: Portal) -> int:
    return sum(
        bool(decision.doubt) for decision in open_books(portal.town.invoices).journal.decisions.values()
    )


def _failed_mails(portal: Portal) -> int:
    mailings = read_mailings(portal.town.invoices, None).values()
    failed = [each for each in mailings if each.state in (MailState.REFUSED, MailState.UNSURE)]
    return sum(portal.now_s() - each.last_s < FAILED_MAIL_SHOWN_S for each in failed)


def _documents_to_print(portal: Portal) -> int:
    return sum(
        len(batch.numbers) for batch in list_batches(portal.town, portal.records) if not batch.is_printed
    )


def _notices_to_post(portal: Portal) -> int:
    with portal.records.change_log() as log:
        return len(log.notices([NoticeState.TO_POST]))
