"""`wattloom market invoices`: preview a run of invoices, write it, and find the invoices that were sent."""

import asyncio
import shlex
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from identity import files
from market.commands.options import Folder
from market.storage.folder import Town
from market.units import money
from network.client import ClientError, Refused
from wattloom.terminal import AsJson, fail, show_json, show_progress, show_table, tell, warn

if TYPE_CHECKING:
    from market.billing.invoicing.issued import IssuedInvoice
    from market.office.invoice_runs.report import Document, ProposedRefund, RunReport

COLUMNS = ("invoice", "home", "month", "corrects", "amount", "by bank", "due on")

WAYS = {
    "debit": "by direct debit",
    "transfer": "by the customers' transfers",
    "held-debit": "in direct debits that wait",
    "payout": "in payouts",
    "other-payout": "in payouts that are in no bank file",
}


def invoices(
    folder: Folder,
    write: Annotated[
        bool, typer.Option("--write", help="Write the invoices and the bank's files. Default: a preview.")
    ] = False,
    is_list: Annotated[bool, typer.Option("--list", help="List the invoices that were sent.")] = False,
    search: Annotated[
        str | None,
        typer.Option(
            metavar="WORDS",
            help="List the invoices of a number, month, home or customer, such as 2026-05. Default: none.",
        ),
    ] = None,
    as_json: AsJson = False,
    drafts: Annotated[
        Path | None,
        typer.Option(
            help="New or empty folder for draft PDFs of the preview, such as drafts. Default: none."
        ),
    ] = None,
    year_end: Annotated[
        bool,
        typer.Option(
            "--year-end", help="Date the documents 31 December, with that year's numbers. Only in January."
        ),
    ] = False,
) -> None:
    """Preview or write the invoices and corrections of months that are over, while the market runs.

    Only what is new is written, so it is safe to run it again. The exit code is 1 if a home is held back.
    """
    from market.office.documents.invoice_list import find_invoices, read_listed
    from market.office.invoice_runs.run import clerks_run
    from market.storage.ledger import endpoint_of  # loads the service

    if write and (is_list or search):
        fail("--write goes with neither --list nor --search; run them one after the other")
    if drafts is not None:
        _require_folder_for_drafts(drafts, folder, is_preview=not (write or is_list or search))
    town = Town(folder)
    planned = list["IssuedInvoice"]()
    with town.records() as records:
        if is_list or search:
            listed = read_listed(town, find_invoices(town, records, search or ""))
            if as_json:
                show_json(listed)
            elif listed:
                rows = [(*_row(town, each), town.invoices / each.file) for each in listed]
                show_table((*COLUMNS, "file"), rows)
            else:
                typer.echo("no invoice fits" if search else "there are no invoices yet")
            return
        with show_progress() as shown:

            def progress(is_drawing: bool, done: int, of: int) -> None:
                step = f"{'writing invoice' if is_drawing else 'checking month'} {done + 1} of {of}"
                (shown.begin if is_drawing and done % 100 == 0 and of > 100 else shown.show)(step)

            try:
                run = asyncio.run(
                    clerks_run(
                        town,
                        records,
                        endpoint_of(town),
                        is_preview=not write,
                        progress=progress,
                        drafts=planned.extend,
                        at_year_end=year_end,
                    )
                )
            except Refused as error:
                fail(f"the ledger refuses a step of the run: {error}", exit_code=1)
            except ClientError as error:
                fail(f"start the market, and run this again; the ledger fails: {error}", exit_code=1)
            if drafts is not None:
                _write_drafts(town, planned, drafts, shown.show)
    if drafts is not None:
        tell(f"{drafts}: has {len(planned)} drafts")
    if as_json:
        show_json(run)
    else:
        _show_run(run, town)
    raise typer.Exit(1 if run.held else 0)


def _require_folder_for_drafts(drafts: Path, market: Path, *, is_preview: bool) -> None:
    if not is_preview:
        fail("--drafts belongs to a preview; leave out --write, --list and --search")
    if drafts.resolve().is_relative_to(market.resolve()):
        fail(
            f"--drafts {drafts}: is inside the market, which keeps only issued invoices; name another folder"
        )
    if drafts.exists() and (not drafts.is_dir() or any(drafts.iterdir())):
        fail(f"--drafts {drafts}: is not empty; name a new folder")


def _write_drafts(
    town: Town, planned: Sequence["IssuedInvoice"], folder: Path, show: Callable[[str], None]
) -> None:
    from market.office.invoice_runs.drafts import draft_pdf

    files.make_folder(folder)
    taken = Counter[str]()
    for done, each in enumerate(planned, start=1):
        show(f"drawing draft {done} of {len(planned)}")
        name, pdf = draft_pdf(town, each, each.utility)
        taken[name] += 1
        if taken[name] > 1:  # such as an instalment's cancellation beside the month's invoice
            name = name.replace(".pdf", f"_{taken[name]}.pdf")
        files.write_new(folder / name, pdf, mode=files.PRIVATE)


def _show_run(run: "RunReport", town: Town) -> None:
    if run.invoices:
        show_table(COLUMNS, (_row(town, each) for each in run.invoices))
    for sentence in _sentences(run):
        typer.echo(sentence)
    for warning in (*run.warnings, *run.payments_waiting):
        warn(warning)
    for name in run.bank_files:
        typer.echo(f"for the bank: {town.invoices / 'bank' / name}")
    for refund in run.refunds:
        typer.echo(_refund_sentence(refund, town))
    if not run.invoices:
        typer.echo(_without_invoices(run))
        return
    if parts := [f"{money(cents)} {words}" for way, words in WAYS.items() if (cents := run.cents_by(way))]:
        typer.echo(f"after set-off: {', '.join(parts)}")
    collected = money(run.to_collect_cents)
    paid = money(run.to_pay_out_cents)
    summary = f"{len(run.invoices)} invoices: {collected} to collect, {paid} to pay out"
    typer.echo(f"{summary}; nothing is written without --write" if run.is_preview else summary)


def _without_invoices(run: "RunReport") -> str:
    """Return the last sentence of a run that has no new invoice, but may still have bank files."""
    if run.payments_ready:
        number = len(run.payments_ready)
        payments = "1 payment" if number == 1 else f"{number} payments"
        return (
            f"no invoice is due, but a run would write the bank files for {payments}; "
            "nothing is written without --write"
        )
    return "no invoice was due" if run.bank_files else "nothing is new"


def _refund_sentence(refund: "ProposedRefund", town: Town) -> str:
    owes = f", but still owes {money(refund.owes_cents)}" if refund.owes_cents else ""
    command = shlex.join(["wattloom", "market", "refund", str(town.path), *map(str, refund.invoices)])
    return f"{refund.home}: has left with a credit of {money(refund.cents)}{owes}; to refund it: {command}"


def _sentences(run: "RunReport") -> Sequence[str]:
    by_tariff = sum(bool(each.tariff_days) for each in run.invoices)
    return [
        *(
            [f"{by_tariff} invoices have days that are billed by the tariff, without sharing"]
            if by_tariff
            else []
        ),
        *(
            f"{each.month:%Y-%m}, {each.home}: held back: {reason}"
            for each in run.held
            for reason in each.reasons
        ),
        *(
            f"{each.month:%Y-%m}, {each.home}: {money(each.cents)} waits for the next invoice"
            for each in run.small
        ),
        *(
            f"{each.home}: has left, and has {money(-each.cents)} to get; a run pays it out once the home "
            "has an IBAN, and the money is free in its account"
            for each in run.unpaid
        ),
        *(
            [f"{run.invoiced_later} homes get their invoice when its period is over"]
            * bool(run.invoiced_later)
        ),
        *run.notes,
    ]


def _row(town: Town, each: "Document") -> tuple[object, ...]:
    from market.billing.invoicing.ranges import name_invoices, with_printed

    amounts = money(each.asked_cents), money(each.by_bank_cents)
    month = f"{each.month:%Y-%m}" + (f" to {each.last_month:%Y-%m}" if each.last_month else "")
    month += "" if each.kind == "invoice" else f" {each.kind}"
    corrects = name_invoices(town.invoices, *(each.corrected or [each.corrects])) if each.corrects else ""
    return with_printed(each.number, each.printed), each.home, month, corrects, *amounts, each.due_on
