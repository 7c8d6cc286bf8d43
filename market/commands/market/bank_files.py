"""`wattloom market bank-files` and `bookkeeping`."""

from collections.abc import Awaitable, Callable, Sequence
from datetime import date, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, TypeVar

import msgspec
import typer

from identity import files
from market.commands.options import Folder, month_option
from market.endpoint import LedgerClient
from market.office.current_day import bank_today, market_today
from market.storage.folder import Town
from market.units import money
from network.client import ClientError, Refused
from wattloom.terminal import AsJson, fail, require_folder, show_json, show_table, warn

if TYPE_CHECKING:
    from market.office.bank.bank_files import BankFilesState, ReadyPayment, Renewed, WaitingPayment

T = TypeVar("T")

Named = Callable[[int], str]
"""Names an invoice by its running number."""


FILES = 12
"""Number of recent files listed; JSON has all."""


def bank_files(
    folder: Folder,
    write: Annotated[
        bool, typer.Option("--write", help="Write new files with the payments that have been mended.")
    ] = False,
    renew: Annotated[
        str | None,
        typer.Option(
            metavar="FILE", help="Show a file with new dates, such as debits-1-200.xml. Default: none."
        ),
    ] = None,
    not_handed_in: Annotated[
        bool,
        typer.Option(
            "--not-handed-in", help="Write the file of --renew: the bank never got it, or has refused it."
        ),
    ] = False,
    release: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NUMBER",
            help="Invoice whose payment is held since a restore or a return, or by mark-paid, and may go to "
            "the bank, such as 17. Default: none.",
        ),
    ] = None,
    handed_in: Annotated[
        list[str] | None,
        typer.Option(
            metavar="FILE",
            help="File that the bank has got, such as debits-1-200.xml. Default: none.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """List the SEPA files for the bank, and the payments that wait because a bank would refuse them.

    The exit code is 1 while a payment waits for you.
    """
    from market.billing.invoicing.numbering import InvoicesHeld
    from market.billing.invoicing.ranges import find_numbers, name_invoices
    from market.office.bank import bank_files as office
    from market.storage.ledger import endpoint_of  # loads the service

    if not_handed_in and renew is None:
        fail("--not-handed-in needs the file: add --renew FILE")
    if renew is not None and (write or release):
        fail("--renew goes with neither --write nor --release; confirm it with --not-handed-in")
    if renew is not None and handed_in:
        fail("--renew does not go with --handed-in; first write the file again, and then hand it in")
    town = Town(folder)
    written = list[str]()
    named = partial(name_invoices, town.invoices)

    def on_ledger(act: Callable[[LedgerClient], Awaitable[T]]) -> T:
        try:
            return office.as_bank(town, endpoint_of(town), act)
        except Refused as error:
            fail(f"the ledger refuses a step: {error}", exit_code=1)
        except ClientError as error:
            fail(f"no file is written, because the ledger fails: {error}; start the market", exit_code=1)

    if release or write or not_handed_in or handed_in:
        town.require_log()
    with town.records() as records:
        today = bank_today(town, records, endpoint_of(town).clock)
        if renew is not None:
            name = Path(renew).name
            renewed = on_ledger(
                lambda bank: office.renew(town, records, bank, name, today, write=not_handed_in)
            )
            (show_json if as_json else partial(_show_renewed, named))(renewed)
            raise typer.Exit(1 if renewed.waiting else 0)
        if handed_in:
            office.hand_in(town, records, [Path(each).name for each in handed_in], today)
        if release:
            office.release(town, find_numbers(town.invoices, ", ".join(release)))
        if write:
            written = on_ledger(lambda bank: office.write_ready(town, records, bank, today))
        state = office.state_of(town, records, today)
    if state.is_held:
        warn(f"the bank may have these payments already: {InvoicesHeld(town.invoices)}")
    if as_json:
        show_json(msgspec.to_builtins(state) | {"written": written})
    else:
        _show_state(named, state)
        for name in written:
            typer.echo(f"for the bank: {town.invoices / 'bank' / name}")
    raise typer.Exit(1 if state.waiting else 0)


def bookkeeping(
    folder: Folder,
    month: Annotated[
        datetime | None,
        month_option("Month of the invoices' dates and the bank's bookings, such as 2026-05. Default: none."),
    ] = None,
    to: Annotated[
        Path | None,
        typer.Option(help="Folder for the CSV files, such as books. Default: only show the sums."),
    ] = None,
    semicolons: Annotated[
        bool,
        typer.Option("--semicolons", help="Write semicolons and decimal commas, for German spreadsheets."),
    ] = False,
    as_json: AsJson = False,
    year: Annotated[
        int | None,
        typer.Option(
            min=2000,
            max=2999,
            help="Year to export in place of a month, such as 2026; --to then also gets each customer's "
            "yearly statement. Default: none.",
        ),
    ] = None,
) -> None:
    """Export the invoices, bank movements and control sums of a month or a year for bookkeeping.

    The exit code is 1 if a control sum differs, or the ledger cannot be asked.
    """
    from market.office.bank.bookkeeping import export_month, tables_of
    from market.office.documents.yearly_statements import yearly_statements
    from market.storage.ledger import endpoint_of  # as above

    town = Town(folder)
    if to is not None and to.exists():
        require_folder("--to", to)
    if (month is None) == (year is None):
        fail("give either --month or --year")
    first = month.date() if month else date(year or 1, 1, 1)
    export = export_month(town, endpoint_of(town), first, whole_year=month is None)
    written = []
    if to is not None:
        for name, content in tables_of(export, semicolons=semicolons).items():
            written.append(to / f"{export.month}-{name}.csv")
            files.replace(written[-1], content, mode=files.PRIVATE)
    if to is not None and year is not None:
        with town.records() as records:
            for statement in yearly_statements(town, records, year, market_today(town, records)):
                written.append(to / statement.name)
                files.replace(written[-1], statement.pdf, mode=files.PRIVATE)
    if as_json:
        show_json(export)
    else:
        rows = [(it.check, it.item, it.vat_percent or "", money(it.cents)) for it in export.sums]
        show_table(("check", "item", "VAT, %", "amount"), rows)
        for file in written:
            typer.echo(file)
    for problem in (*export.warnings, *export.problems):
        warn(problem)
    raise typer.Exit(1 if export.problems else 0)


def _show_state(named: Named, state: "BankFilesState") -> None:
    rows = []
    for bank_file in state.files[:FILES]:
        is_late = bank_file.hand_in_by < state.today
        step = f"{'was to be handed in' if is_late else 'hand it in'} by {bank_file.hand_in_by}"
        step = "handed in" if bank_file.is_handed_in else step
        rows.append(
            (
                bank_file.name,
                bank_file.payments,
                money(bank_file.cents),
                bank_file.day,
                "booked" if bank_file.is_booked else step,
            )
        )
    if rows:
        show_table(("file", "payments", "amount", "paid on", "state"), rows)
    else:
        typer.echo("there are no bank files yet; they come with the invoices")
    for bank_file in state.files:
        if bank_file.hand_in_from:
            warn(
                f"{bank_file.name}: some banks take it only from {bank_file.hand_in_from}, "
                "14 days before it is due"
            )
    if notices := [notice for each in state.files for notice in each.notices]:
        show_table(
            ("invoice", "home", "amount", "collected on", "mandate"),
            [(named(each.number), each.home, money(each.cents), each.day, each.mandate) for each in notices],
            title="Tell these customers the new date",
        )
    if state.ready:
        _show_payments(named, state.ready)
        step = "wait for resume-invoices" if state.is_held else "are ready; put them into a file with --write"
        typer.echo(f"these payments {step}")
    _show_waiting(named, state.waiting)


def _show_renewed(named: Named, renewed: "Renewed") -> None:
    _show_payments(named, renewed.payments)
    if renewed.left_out:
        typer.echo(
            f"left out, as paid or in a later file: invoices {', '.join(map(named, renewed.left_out))}"
        )
    _show_waiting(named, renewed.waiting)
    if not renewed.is_written:
        typer.echo(f"nothing is written; if the bank does not have {renewed.name}, add --not-handed-in")
    elif renewed.payments:
        typer.echo(f"{renewed.name} is written again; delete older copies, and tell the customers new dates")
    else:
        typer.echo(f"{renewed.name} is removed: no payment is left in it")


def _show_payments(named: Named, payments: Sequence["ReadyPayment"]) -> None:
    rows = [(named(each.number), each.home, money(each.cents), each.day) for each in payments]
    show_table(("invoice", "home", "amount", "paid on"), rows)


def _show_waiting(named: Named, waiting: Sequence["WaitingPayment"]) -> None:
    for invoice in waiting:
        for field, what in invoice.faults:
            typer.echo(f"{invoice.home}: invoice {named(invoice.number)} waits: {field}: {what}")
