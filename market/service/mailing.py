"""The service's tasks that e-mail new invoices and reminders, and the notices of changes."""

import asyncio
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from sqlalchemy.exc import DBAPIError

from market.billing.invoicing.numbering import InvoicesHeld
from market.billing.letters.outbox import MailBusy, Mailing, MailState
from market.office.changes.change_log import follow_files
from market.office.changes.change_notices import send_notices
from market.office.changes.log_verification import HeadRecorder
from market.office.documents.mailing import GIVE_UP_AFTER_S, RETRY_AFTER_S, PostRoom
from market.service.health.moment import some_of
from market.service.market import Market
from network.client import ClientError
from wattloom.health import Check, CheckDefinition, Part, State
from wattloom.logs import log
from wattloom.messages import Message, Remedy, message_of, prefixed
from wattloom.supervision import Supervisor, Task, running

LOOK_S: Final = 300

SIMULATED_LOOK_S: Final = 10
"""Interval at which a simulation sends its e-mails, in real seconds. Its days pass in moments."""

SET_UP_LOOK_S: Final = 10
"""Interval at which a service without automatic e-mail looks whether it has been set up, s."""

MAILING: Final = Task(
    Part.MARKET,
    "mailing",
    "Customers: their invoices and reminders wait, and so does the notice of a direct debit.",
    "See that the server under [mail] in market.toml runs and takes the password. They then leave.",
    does="e-mails new invoices and reminders",
    fails_as=State.WARNING,
)

UNSENT: Final = CheckDefinition(
    Part.MARKET,
    "unsent_mail",
    "The customers of the documents named: they may lack an invoice, a reminder or the notice of a debit.",
    "`wattloom market mail` says what to do with each. If it names all, look at the mail server.",
    task=Remedy("see what to do with each document", page="office.letters.mail"),
)

CHANGES_S: Final = 60

CHANGES: Final = Task(
    Part.MARKET,
    "changes",
    "Customers: they are not told of a new IBAN or a first sign-in, and edits of files are logged late.",
    "Remove the cause that the check names; see the server under [mail] in market.toml.",
    does="logs changed files, and e-mails the notices of changes",
    fails_as=State.WARNING,
)


def _notify(market: Market) -> None:
    """Log edits of files, and send the notices of changes."""
    with suppress(DBAPIError):  # the records have a check of their own
        follow_files(market.town, market.records)
        now_s = market.clock.seconds() if market.town.is_simulated else time.time()
        send_notices(market.town, market.records, now_s=int(now_s))


async def keep_logging(market: Market, tasks: Supervisor) -> None:
    """Log edits of files, send the notices of changes, and record the log's head, until cancelled."""
    recorder = HeadRecorder(market.records, market.settings.organisation)

    async def record() -> None:
        with suppress(DBAPIError, ClientError):  # the records and the ledger have checks of their own
            await recorder.record_if_due(market.member("registrar"), int(market.clock.seconds()))

    async def look() -> None:
        await asyncio.gather(asyncio.to_thread(_notify, market), record())

    await asyncio.sleep(CHANGES_S)  # a start has more urgent work
    await tasks.repeat(CHANGES, look, every_s=CHANGES_S)


async def keep_mailing_in_simulation(market: Market) -> None:
    """Send the documents and notices of a demo or practice market, once it has a mail server."""
    while market.town.mail is None:
        await asyncio.sleep(SET_UP_LOOK_S)
    async with running(keep_mailing(market, market.tasks, every_s=SIMULATED_LOOK_S)):
        notify = partial(asyncio.to_thread, _notify, market)
        await market.tasks.repeat(CHANGES, notify, every_s=SIMULATED_LOOK_S)


def judge_mailings(mailings: Sequence[Mailing], *, now_s: int) -> Check:
    """Return the health check for e-mails that failed in the last week, or are waiting for a retry."""
    failed = [
        each
        for each in mailings
        if (each.reason or each.state is MailState.UNSURE)
        and (each.state in {MailState.WAITING, MailState.DAMAGED} or now_s - each.last_s < GIVE_UP_AFTER_S)
    ]
    if not failed:
        return UNSENT.ok(Message("none has failed within a week"))
    last = failed[-1]
    has_reason = last.reason and last.state is not MailState.DAMAGED
    reason = last.reason if has_reason else last.state.sentence
    return UNSENT.warning(prefixed(some_of([each.document for each in failed]), message_of(reason)))


async def keep_mailing(market: Market, tasks: Supervisor, *, every_s: float | None = None) -> None:
    """Send pending e-mails until cancelled, once automatic sending is on; by default every `LOOK_S`."""
    stop = threading.Event()
    while (mail := market.town.mail) is None or mail.invoices_from is None:
        await asyncio.sleep(SET_UP_LOOK_S)

    def send() -> Check:
        if (mail := market.town.mail) is None or mail.invoices_from is None:
            return UNSENT.ok(Message("automatic e-mail has been switched off"))
        room = PostRoom(market.town, market.records, int(market.clock.seconds()))
        with suppress(MailBusy, InvoicesHeld):  # a clerk is sending; a restore has its own check
            for mailing in room.send(pause_s=RETRY_AFTER_S):
                if mailing.state not in {MailState.SENT, MailState.BY_POST}:
                    log.warning(
                        "an e-mail is not sent",
                        document=mailing.document,
                        reason=str(mailing.reason) or mailing.state,
                    )
                # Stop, because a broken server would leave all further e-mails in the same unknown state.
                if stop.is_set() or mailing.state is MailState.UNSURE:
                    break
        return judge_mailings(room.dispatch.states(), now_s=room.now_s)

    async def look() -> None:
        tasks.report(await asyncio.to_thread(send))

    try:
        await tasks.repeat(MAILING, look, every_s=every_s or LOOK_S)
    finally:
        stop.set()  # the process waits for the thread, which ends after the message in hand
