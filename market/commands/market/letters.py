"""Commands of `wattloom market` that write to customers: reminders, and documents by e-mail or by post."""

import time
from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from identity import files
from market.billing.invoicing.numbering import REMINDERS
from market.billing.invoicing.ranges import name_invoices
from market.billing.letters.outbox import Mailing, MailState
from market.billing.letters.reminders import read_reminders
from market.commands.market.bank import at_desk
from market.commands.options import Folder, day_option
from market.office.bank.reminders import (
    ListedReminder,
    ReminderRun,
    listed,
    preview_reminders,
    write_reminders,
)
from market.office.bank.service import BankService
from market.office.current_day import bank_today, market_now_s
from market.office.invoice_runs.single_documents import cents_of
from market.office.mail import NoMailServer
from market.storage.folder import Town
from market.units import money
from wattloom.terminal import AsJson, fail, show_json, show_progress, show_table, tell, warn


def remind(
    folder: Folder,
    homes: Annotated[
        list[str] | None, typer.Argument(help="Homes to remind, such as ann bob. Default: all that are due.")
    ] = None,
    fee: Annotated[
        str,
        typer.Option(metavar="AMOUNT", help="Fee to invoice for each reminder, without VAT, such as 2.50."),
    ] = "0",
    anyway: Annotated[
        bool, typer.Option("--anyway", help="Remind although statements are missing: no payment is.")
    ] = False,
    write: Annotated[
        bool, typer.Option("--write", help="Write the reminders. Default: only show them.")
    ] = False,
    list_all: Annotated[
        bool, typer.Option("--list", help="List the reminders written so far instead.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Write reminders, as PDF, to customers whose invoices have been overdue for more than a week.

    Running it again reminds nobody twice: the next reminder is due a week after the last one's deadline.
    """
    invoices = Town(folder).invoices
    if list_all:
        (show_json if as_json else partial(_show_reminders, invoices))(
            [listed(each) for each in read_reminders(invoices)]
        )
        return

    fee_cents = cents_of(fee)

    async def act(desk: BankService) -> ReminderRun:
        if write:
            return await write_reminders(desk, homes or (), fee_cents=fee_cents, anyway=anyway)
        return preview_reminders(
            desk.town, desk.records, desk.today, homes or (), fee_cents=fee_cents, anyway=anyway
        )

    run = at_desk(folder, act)
    for reminder in run.held:
        warn(f"{reminder.home} is not reminded. {reminder.hindrance and reminder.hindrance.sentence}")
    if fee_cents and (free := [each.home for each in run.reminders if not each.fee_cents]):
        warn(f"no fee for {', '.join(free)}: the customer is gone, or a restore may have lost such a fee")
    if as_json:
        show_json(run)
        return
    _show_reminders(invoices, run.reminders)
    if run.reminders:
        tell(f"the PDFs are in {invoices / REMINDERS}" if write else "nothing is written yet; add --write")


def mail(
    folder: Folder,
    documents: Annotated[
        list[str] | None,
        typer.Argument(help="Documents, such as invoice-17 reminder-3. Default: all that wait to be sent."),
    ] = None,
    send: Annotated[
        bool, typer.Option("--send", help="Send them. Default: only show what became of them.")
    ] = False,
    again: Annotated[
        bool, typer.Option("--again", help="Send named documents even if the customer may have got them.")
    ] = False,
    redraw: Annotated[
        bool, typer.Option("--redraw", help="First draw the named documents' lost or damaged PDFs again.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Send invoices and reminders by e-mail with their PDF, each once, or show which have not left.

    The service does this by itself if `invoices_from` is set under [mail] in market.toml. With --send, the
    exit code is 1 if the mail server has not taken one.
    """
    from market.office.documents.mailing import PostRoom  # loads slowly

    town = Town(folder)
    found = list[Mailing]()
    problem = ""
    with town.records() as records:
        room = PostRoom(town, records, market_now_s(town, records) if town.is_simulated else int(time.time()))
        if redraw and not documents:
            fail("--redraw: name the documents, such as invoice-17")
        for mailing in room.chosen(documents, again=True) if redraw and documents else ():
            room.dispatch.redraw(mailing.document)
        if send:
            try:
                for mailing in room.send(documents or (), again=again):
                    found.append(mailing)  # an error must not lose those before it
            except NoMailServer as error:
                problem = str(error)
        else:
            known = {each.document: each for each in room.dispatch.states()}
            named = room.chosen(documents, again=True) if documents else known.values()
            found = [known.get(each.document, each) for each in named]
    if as_json:
        show_json([each.in_english() for each in found])
    elif found or not problem:
        _show_mailings(found, is_named=bool(documents))
    if problem:
        fail(f"the rest is not sent: {problem}", exit_code=1)
    if not send and any(each.state is MailState.WAITING for each in found):
        tell("nothing is sent now; add --send")
    if send and any(each.reason for each in found):
        raise typer.Exit(1)


def by_post(
    folder: Folder,
    to: Annotated[
        Path | None,
        typer.Option(
            help="Folder for a PDF of each batch that is not printed yet, such as post. "
            "Default: only list them."
        ),
    ] = None,
    two_sided: Annotated[
        bool, typer.Option("--two-sided", help="Add blank pages, so that each document begins a new sheet.")
    ] = False,
    printed: Annotated[
        list[str] | None,
        typer.Option(
            metavar="BATCH", help="Batch to mark as printed, such as 10-invoices-3-30. Default: none."
        ),
    ] = None,
    printed_until: Annotated[
        datetime | None,
        day_option("Mark all batches up to this day as printed, such as 2026-05-31. Default: none."),
    ] = None,
    since: Annotated[
        datetime | None,
        day_option(
            "First day to include, such as 2026-06-01; --to then writes printed batches too. "
            "Default: all that wait, and the printed ones of 100 days."
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """List the invoices and reminders that go by post, and write them into PDFs for printing.

    A batch has the documents of one day, up to 500. Whatever is not sent by e-mail goes by post.
    """
    from market.office.documents import by_post as post  # loads slowly
    from market.office.documents.dispatch import DamagedDocuments, Dispatch

    town = Town(folder)
    if to is not None and not to.is_dir():
        fail(f"--to {to}: is no folder; make it first")
    damage = list[DamagedDocuments]()
    with town.records() as records:
        dispatch = Dispatch(town, records, bank_today(town, records, time.time))
        for batch in [post.find_batch(dispatch, name.removesuffix(".pdf")) for name in printed or ()]:
            post.mark_printed(dispatch, batch)
        if printed_until:
            post.mark_printed_until(dispatch, printed_until.date())
        states = dispatch.states()
        if damaged := [each.document for each in states if each.state is MailState.DAMAGED]:
            damage.append(DamagedDocuments(town, damaged, map(dispatch.pdf_path, damaged)))
        batches = post.list_batches(town.invoices, states, since=since.date() if since else None)
        wanted = [batch for batch in batches if since or not batch.is_printed]
        if to is not None:
            with show_progress() as shown:
                for batch in wanted:
                    shown.show(f"{batch.name}.pdf is written")
                    try:
                        content = post.draw_batch(dispatch, batch, is_two_sided=two_sided)
                    except DamagedDocuments as error:  # the other batches can be printed
                        damage.append(error)
                    else:
                        files.replace(to / f"{batch.name}.pdf", content, mode=files.PRIVATE)
    if as_json:
        show_json(batches)
    elif batches:
        rows = [(e.name, e.issued_on, len(e.numbers), "yes" if e.is_printed else "no") for e in batches]
        show_table(("batch", "day", "documents", "printed"), rows)
    else:
        typer.echo("no document goes by post")
    if damage:
        fail("\n".join(map(str, damage)), exit_code=1)
    if wanted:
        tell(
            f"print the PDFs in {to}, then give each batch to --printed"
            if to
            else "for PDFs, add --to FOLDER"
        )


def _show_reminders(invoices: Path, reminders: Sequence[ListedReminder]) -> None:
    if not reminders:
        typer.echo("no reminders")
        return
    rows = [
        (
            e.number or "",
            e.home,
            e.name,
            e.level,
            name_invoices(invoices, *e.invoices),
            money(e.cents),
            money(e.fee_cents),
            e.pay_by,
        )
        for e in reminders
    ]
    show_table(("reminder", "home", "name", "level", "invoices", "open", "fee", "pay by"), rows)


def _show_mailings(found: Sequence[Mailing], *, is_named: bool) -> None:
    if shown := [each for each in found if is_named or each.state not in {MailState.SENT, MailState.PRINTED}]:
        rows = [(each.document, each.address, each.state.sentence, each.reason) for each in shown]
        show_table(("document", "address", "state", "reason"), rows)
    counts = Counter(each.state for each in found)
    typer.echo(", ".join(f"{count} {state}" for state, count in counts.items()) or "no e-mail waits")
