"""The pages Reminders and E-mail; for staff."""

from collections.abc import Sequence
from itertools import islice
from typing import Final, cast

import msgspec
from flask import Blueprint, Response, g, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.key import BillingError
from market.billing.letters.outbox import ListedMailing, Mailing, MailState, read_mailings
from market.billing.letters.reminders import pdf_of, read_reminder, reminder_numbers
from market.office.bank.reminders import (
    ListedReminder,
    ReminderRun,
    listed,
    preview_reminders,
    write_reminders,
)
from market.office.documents import by_post
from market.office.documents.by_post import PrintBatch
from market.office.documents.dispatch import Dispatch
from market.office.documents.mailing import PostRoom, document_name
from market.office.invoice_runs.single_documents import DocumentRefused, cents_of
from market.portal.console.words import ConsoleError, day_of_text
from market.portal.context import the_account, the_portal
from market.portal.home.visits import CUSTOMER, note_visit, note_visits
from market.portal.language import gettext, translated
from market.portal.office.bank import at_desk
from market.portal.office.message_words import answer_text
from market.portal.paging import page_of
from market.portal.responses import PageResponse, download, show

bp = Blueprint("letters", __name__)

MAX_SENT: Final = 50
"""E-mails that one click sends, so that the page answers in time."""


class RemindersPage(msgspec.Struct, frozen=True, kw_only=True):
    """The reminders that are due or held back, and a `page` of those that were written."""

    due: ReminderRun
    written: list[ListedReminder]
    page: int = 1
    pages: int = 1


class MailPage(msgspec.Struct, frozen=True, kw_only=True):
    """The number of documents in each state, a `page` of those that were not sent, and the last attempt.

    `by_post` has the documents that go by post, in batches to print, unless there is a `problem`.
    """

    has_server: bool
    is_automatic: bool
    counts: dict[MailState, int]
    unsent: list[ListedMailing]
    last_s: int
    page: int = 1
    pages: int = 1
    by_post: list[PrintBatch] = []
    problem: str = ""


@bp.get("/office/reminders", endpoint="reminders")
@bp.get("/office/reminders.json", endpoint="reminders_as_json")
def reminders() -> PageResponse[RemindersPage]:
    """Show who is due a reminder, and the reminders that were written."""
    return show("reminders.html", _reminders())


@bp.post("/office/reminders")
def remind() -> ResponseReturnValue:
    """Write the reminders of the ticked homes."""
    if not (homes := request.form.getlist("home")):
        raise ConsoleError(gettext("Tick at least one customer."))
    try:
        fee_cents = cents_of(request.form.get("fee", "").strip() or "0")
        anyway = "anyway" in request.form
    except DocumentRefused as error:
        raise ConsoleError(translated(error), 422) from error
    run = at_desk(lambda desk: write_reminders(desk, homes, fee_cents=fee_cents, anyway=anyway))
    return render_template("reminders.html", figures=_reminders(), run=run)


@bp.get("/office/reminders/<int:number>.pdf")
def reminder_pdf(number: int) -> Response:
    """Return the PDF of a reminder."""
    folder = the_portal().town.invoices
    if number not in reminder_numbers(folder) or not pdf_of(folder, number).is_file():
        raise ConsoleError(gettext("There is no such reminder."), 404)
    note_visit(read_reminder(folder, number).home, CUSTOMER)
    return download(pdf_of(folder, number).read_bytes(), f"reminder-{number}.pdf", "application/pdf")


@bp.get("/office/mail", endpoint="mail")
@bp.get("/office/mail.json", endpoint="mail_as_json")
def mail() -> PageResponse[MailPage]:
    """Show which invoices and reminders have not been sent by e-mail, and why."""
    figures, unsent = _mail()
    return show("mail.html", figures, unsent=unsent)


@bp.post("/office/mail")
def send() -> ResponseReturnValue:
    """Send the document that the form names, or else those that wait."""
    portal = the_portal()
    form = request.form
    typed = [f"{form.get('kind')}-{form['number'].strip()}"] if "number" in form else []
    named = [document_name(portal.town, each) for each in typed]
    # The form says which attempt the clerk saw, so that a reload or a second click sends nothing.
    seen_s = form.get("seen_s", 0, type=int)
    attempts_s = {name: each.last_s for name, each in read_mailings(portal.town.invoices, None).items()}
    now_s = max(int(portal.now_s()), max(attempts_s.values(), default=0) + 1)
    room = PostRoom(portal.town, portal.records, now_s, the_account().name)
    if "again" in form and any(attempts_s.get(name, 0) > seen_s for name in named):
        raise ConsoleError(gettext("This document has been sent meanwhile. Open the page again."), 409)
    sent = list(islice(room.send(named, again="again" in form), MAX_SENT))
    figures, unsent = _mail()
    return render_template("mail.html", figures=figures, unsent=unsent, sent=sent)


@bp.get("/office/mail/<name>.pdf")
def batch_pdf(name: str) -> Response:
    """Return a batch of documents that go by post, as one PDF; with `sides=2`, for printing on both sides."""
    dispatch = _dispatch()
    batch = by_post.find_batch(dispatch, name)
    content = by_post.draw_batch(dispatch, batch, is_two_sided=request.args.get("sides") == "2")
    note_visits({dispatch.invoice_of(document).home for document in batch.documents}, CUSTOMER)
    return download(content, f"{name}.pdf", "application/pdf")


@bp.post("/office/mail/printed")
def mark_printed() -> ResponseReturnValue:
    """Record that the `batch` of this name has been printed, or all batches up to the day `until`."""
    dispatch = _dispatch()
    if last_day := day_of_text(request.form.get("until", "")):
        by_post.mark_printed_until(dispatch, last_day)
    else:
        by_post.mark_printed(dispatch, by_post.find_batch(dispatch, request.form.get("batch", "")))
    return redirect(url_for(".mail", _anchor="by-post"), 303)


@bp.post("/office/mail/redraw")
def redraw() -> ResponseReturnValue:
    """Draw the lost or damaged PDF of a `document` again."""
    _dispatch().redraw(request.form.get("document", ""))
    return redirect(url_for(".mail"), 303)


def _dispatch() -> Dispatch:
    if "dispatch" not in g:
        portal = the_portal()
        g.dispatch = Dispatch(portal.town, portal.records, portal.today())
    return cast("Dispatch", g.dispatch)


def _reminders() -> RemindersPage:
    portal = the_portal()
    page = page_of(sorted(reminder_numbers(portal.town.invoices), reverse=True))
    return RemindersPage(
        due=preview_reminders(portal.town, portal.records, portal.today()),
        written=[listed(read_reminder(portal.town.invoices, each)) for each in page.rows],
        page=page.number,
        pages=page.pages,
    )


def _mail() -> tuple[MailPage, Sequence[Mailing]]:
    """Return the page's figures, and its unsent documents with reasons that the page can translate."""
    town = the_portal().town
    settings = town.mail
    found = list[Mailing]()
    try:
        found = _dispatch().states()
        batches, problem = by_post.list_batches(town.invoices, found), ""
    except BillingError as error:  # a clerk can still send a document by its number
        batches, problem = [], answer_text(error)
    unsent = [each for each in reversed(found) if each.state not in {MailState.SENT, MailState.PRINTED}]
    page = page_of(sorted(unsent, key=lambda each: each.state in {MailState.BY_POST, MailState.OUTDATED}))
    figures = MailPage(
        has_server=settings is not None,
        is_automatic=bool(settings and settings.invoices_from),
        counts={state: sum(each.state is state for each in found) for state in MailState},
        unsent=[each.in_english() for each in page.rows],
        page=page.number,
        pages=page.pages,
        by_post=batches,
        problem=problem,
        last_s=max((each.last_s for each in found), default=0),
    )
    return figures, page.rows
