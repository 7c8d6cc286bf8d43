"""Commands of `wattloom market` for invoice terms, and for documents that a clerk writes between runs."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from market.billing.invoicing.ranges import find_number
from market.commands.options import Folder, HomeName, day_option, open_market
from market.units import money
from wattloom.terminal import AsJson, show_json, show_table, warn

if TYPE_CHECKING:
    from market.billing.invoicing.issued import IssuedInvoice
    from market.office.invoice_runs.single_documents import DocumentService


Number = Annotated[str, typer.Argument(help="Invoice number, such as 17 or RE-2026-0001.")]
Amount = Annotated[str, typer.Argument(help="Amount without VAT, such as 12.50.")]
Text = Annotated[str, typer.Option(help="Text of the invoice's line, such as 'Meter test'.")]
Vat = Annotated[
    str,
    typer.Option(
        metavar="PERCENT",
        show_default=False,
        help="Rate of VAT, such as 0. Default: that of the tariff, or of the invoice that a credit names.",
    ),
]
Day = Annotated[
    datetime | None,
    day_option("Day of the service, such as 2026-03-10. Default: today."),
]
Write = Annotated[bool, typer.Option("--write", help="Write it. Default: a preview.")]


def invoice_terms(
    folder: Folder,
    home: HomeName,
    period: Annotated[
        Literal["month", "quarter", "year", "market"] | None,
        typer.Option(help="Invoice period, such as year; market: as in market.toml. Default: unchanged."),
    ] = None,
    instalment: Annotated[
        str | None,
        typer.Option(
            metavar="AMOUNT", help="Monthly instalment with VAT, such as 60; 0 ends it. Default: unchanged."
        ),
    ] = None,
    write: Write = False,
    as_json: AsJson = False,
) -> None:
    """Show or change a home's invoice period and its monthly instalment."""
    from market.office.invoice_runs.single_documents import cents_of

    is_change = period is not None or instalment is not None
    with _desk(folder) as desk:
        terms = desk.terms(home)
        if is_change:
            own = period or (terms.period if terms.is_own_period else "market")
            cents = terms.instalment_cents if instalment is None else cents_of(instalment)
            terms = desk.set_terms(home, None if own == "market" else own, cents, write=write)
    if as_json:
        show_json(terms)
        return
    typer.echo(f"{home}: invoices by {terms.period}, with a credit limit of {terms.credit_limit}")
    if terms.instalments_from:
        typer.echo(f"instalments of {money(terms.instalment_cents)} from {terms.instalments_from:%Y-%m} on")
    if terms.mean_cents is not None:
        typer.echo(f"a month has cost {money(terms.mean_cents)} on average")
    if is_change and not write:
        typer.echo("nothing is written without --write")


def charge(
    folder: Folder,
    home: HomeName,
    amount: Amount,
    text: Text,
    vat: Vat = "",
    day: Day = None,
    write: Write = False,
    as_json: AsJson = False,
) -> None:
    """Invoice a home for something other than its energy, such as a fee."""
    from market.office.invoice_runs.single_documents import cents_of, percent_of

    with _desk(folder) as desk:
        cents = cents_of(amount)
        on = day.date() if day else None
        new = desk.charge(home, text, cents, vat_percent=percent_of(vat), day=on, write=write)
    _show(desk, new, write=write, as_json=as_json)


def credit(
    folder: Folder,
    home: HomeName,
    amount: Amount,
    text: Text,
    vat: Vat = "",
    day: Day = None,
    invoice: Annotated[
        str | None, typer.Option(help="Invoice to set it off against first, such as 17. Default: none.")
    ] = None,
    write: Write = False,
    as_json: AsJson = False,
) -> None:
    """Write a credit note for a home, such as for goodwill. What is not set off is paid out."""
    from market.office.invoice_runs.single_documents import cents_of, percent_of

    with _desk(folder) as desk:
        cents = -cents_of(amount)
        on = day.date() if day else None
        number = None if invoice is None else find_number(desk.town.invoices, invoice)
        new = desk.charge(home, text, cents, vat_percent=percent_of(vat), day=on, invoice=number, write=write)
    _show(desk, new, write=write, as_json=as_json)


def cancel(folder: Folder, invoice: Number, write: Write = False, as_json: AsJson = False) -> None:
    """Cancel a charge, a credit or an instalment."""
    with _desk(folder) as desk:
        new = desk.cancel(find_number(desk.town.invoices, invoice), write=write)
    _show(desk, new, write=write, as_json=as_json)


def reissue(folder: Folder, invoice: Number, write: Write = False, as_json: AsJson = False) -> None:
    """Cancel an invoice whose name, address or VAT ID was wrong, and issue it again.

    Change the customer first. Amounts and payments stay as they are.
    """
    with _desk(folder) as desk:
        new = desk.reissue(find_number(desk.town.invoices, invoice), write=write)
    _show(desk, new, write=write, as_json=as_json)


@contextmanager
def _desk(folder: Path) -> Iterator["DocumentService"]:
    from market.office.approvals.service import GuardedDocumentDesk
    from market.office.current_day import bank_today

    with open_market(folder) as (town, records):
        yield GuardedDocumentDesk(town, records, bank_today(town, records, time.time))


def _show(desk: "DocumentService", new: Sequence["IssuedInvoice"], *, write: bool, as_json: bool) -> None:
    from market.billing.invoicing.ranges import with_printed
    from market.billing.pdf.logo import logo_warnings
    from market.billing.pdf.particulars import missing_particulars
    from market.office.documents.invoice_list import listed_of

    listed = list(map(listed_of, new))
    for warning in (*missing_particulars(new[-1:]), *logo_warnings(new[-1].utility, desk.town.path)):
        warn(str(warning))
    if as_json:
        show_json(listed)
        return
    rows = [
        (
            with_printed(each.number, each.printed),
            each.kind,
            each.name,
            money(each.asked_cents),
            money(each.by_bank_cents),
            each.due_on,
        )
        for each in listed
    ]
    show_table(("invoice", "kind", "name", "amount", "by bank", "due on"), rows)
    for document in listed if write else ():
        typer.echo(f"to send: {desk.town.invoices / document.file}")
    if not write:
        typer.echo("nothing is written without --write")
    elif any(each.by_bank_cents for each in listed):
        typer.echo("a debit or payout goes into the next bank file, after the next morning's bills")
