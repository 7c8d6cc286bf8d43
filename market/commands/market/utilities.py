"""`wattloom market utilities`: the month's statements with the ledger's other members, and their booking."""

from datetime import date
from typing import Annotated

import typer

from market.billing.invoicing.issued import IssuedInvoice
from market.commands.options import Folder
from market.local_time import name_days
from market.office.changes.change_log import command_user, log_statement
from market.office.current_day import bank_today
from market.office.invoice_runs.single_documents import DocumentService
from market.office.partners.partner_invoices import invoice_statement, require_no_open_invoice, with_documents
from market.office.partners.shared_energy import SharedEnergy, SharedEntry
from market.office.partners.shared_energy_tables import reconciliation, shared_csv
from market.office.partners.utilities import (
    PartnerStatement,
    UtilitiesMonth,
    balance_cents,
    book_payment,
    line_cents,
    name_line,
    parse_cents,
    parse_month,
    read_itemised_month,
)
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.units import WH_PER_KWH, money
from network.client import ClientError
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

TIMEOUT_S = 20.0


def utilities(
    folder: Folder,
    month: Annotated[
        str | None,
        typer.Option(metavar="YYYY-MM", help="Month (UTC), such as 2026-06. Default: the running month."),
    ] = None,
    paid_by: Annotated[
        str | None,
        typer.Option(
            metavar="MEMBER",
            help="Member whose payment for the month has reached your bank, such as east. Default: none.",
        ),
    ] = None,
    amount: Annotated[
        str | None, typer.Option(help="Amount that has arrived, for --paid-by, such as 12.34. Default: none.")
    ] = None,
    invoice: Annotated[
        str | None,
        typer.Option(
            metavar="MEMBER",
            help="Member, such as east, whose statement of the month becomes an invoice or a credit note. "
            "Default: none.",
        ),
    ] = None,
    write: Annotated[
        bool,
        typer.Option("--write", help="Write the document, or book the payment. Default: change nothing."),
    ] = False,
    as_json: AsJson = False,
    as_csv: Annotated[
        bool,
        typer.Option(
            "--csv", help="Print the shared energy by delivery day and partner as CSV. Default: tables."
        ),
    ] = False,
) -> None:
    """Show what you and other utilities on the ledger owe each other for a month, or invoice that.

    Positive amounts are owed to you. Your bank statement books the payment of an invoice. Use --paid-by only
    for money that has no invoice. Only the utility that is paid books, and each statement once.
    """
    if invoice is not None:
        if month is None or paid_by is not None or amount is not None or as_csv:
            fail("to invoice a statement, give --month, and none of --paid-by, --amount and --csv")
        _invoice(Town(folder), parse_month(month), invoice, write=write, as_json=as_json)
        return
    if (write or paid_by is not None or amount is not None) and None in (month, paid_by, amount):
        fail("to book a payment, give --month, --paid-by, --amount and --write")
    if as_json and as_csv:
        fail("give only one of --json and --csv")
    town = Town(folder)
    first = None if month is None else parse_month(month)
    cents = None if amount is None else parse_cents(amount)
    own = town.settings.organisation
    endpoint = endpoint_of(town)
    officer = "bank" if write else "auditor"
    try:
        with endpoint.blocking_client(town.member(officer), patience_s=TIMEOUT_S) as client:
            if write and first is not None and paid_by is not None and cents is not None:
                with town.records() as records:
                    records.require_writable()
                    require_no_open_invoice(town, paid_by)
                    book_payment(client, own, first, paid_by, cents)
                    log_statement(records, command_user(), first, paid_by, cents)
            found = with_documents(read_itemised_month(client, town, first), town)
    except ClientError as error:
        fail(f"the ledger fails: {error}; try again once it runs, nothing is booked twice", exit_code=1)
    if as_csv:
        typer.echo(shared_csv(found), nl=False)
    else:
        (show_json if as_json else _show)(found)
    for statement in found.statements:
        if statement.shared and statement.shared.archived_days:
            days = ", ".join(name_days(statement.shared.archived_days))
            warn(f"the list for {statement.partner} may lack {days}; only an archive node has these days")
    if paid_by is not None and not write:
        tell("nothing is booked yet; add --write")


def _invoice(town: Town, month: date, partner: str, *, write: bool, as_json: bool) -> None:
    endpoint = endpoint_of(town)
    try:
        with (
            town.records() as records,
            endpoint.blocking_client(town.member("auditor"), patience_s=TIMEOUT_S) as client,
        ):
            desk = DocumentService(town, records, bank_today(town, records, endpoint.clock))
            document = invoice_statement(client, desk, month, partner, write=write)
    except ClientError as error:
        fail(f"the ledger fails: {error}; try again once it runs, nothing is written twice", exit_code=1)
    if as_json:
        show_json(document)
    else:
        _show_document(document)
    if not write:
        tell("nothing is written yet; add --write")


def _show_document(document: IssuedInvoice) -> None:
    invoice = document.invoice
    kind = "credit note" if invoice.total_cents < 0 else "invoice"
    typer.echo(f"{kind} {document.printed_number} to {document.customer.name}, due on {document.due_on}")
    rows = [(line.name, line.cents) for line in (*invoice.charges, *invoice.income)]
    rows += [("VAT on our energy", invoice.vat_cents), ("VAT on your energy", invoice.income_vat_cents)]
    rows.append(("Total", invoice.total_cents))
    show_table(("for", f"amount ({invoice.currency})"), [(name, money(cents)) for name, cents in rows])


def _show(found: UtilitiesMonth) -> None:
    if not found.statements:
        typer.echo("nobody owes anything; debts arise when homes of different members trade")
    for statement in found.statements:
        typer.echo(f"{found.month} (UTC) with {statement.partner}; positive amounts are owed to {found.own}")
        rows = [
            (
                "From before rules 3" if statement.is_carried_over else "Brought forward",
                0,
                balance_cents(statement.opening_nano),
            ),
            *(
                (name_line(line), line.energy_wh, line_cents(line.amount_nano))
                for line in statement.exact_lines
            ),
            *([("Rounding to cents", 0, statement.rounding_cents)] if statement.rounding_cents else []),
            *_provision_rows(statement),
            ("Balance of the month", 0, balance_cents(statement.closing_nano)),
            ("Since then", 0, statement.later_cents),
            ("On the ledger now", 0, balance_cents(statement.ledger_nano)),
        ]
        show_table(
            ("for", "kWh", f"amount ({found.currency})"),
            [(name, _kwh(abs(wh)) if wh else "", money(cents)) for name, wh, cents in rows],
        )
        if statement.provisions:
            typer.echo("a provision is rounded up to steps of 10 kWh for privacy, and is owed in full")
        if statement.shared:
            _show_shared(statement.shared, found.currency)
        typer.echo(_next_step(found, statement))
        if found.is_final and not (statement.document or statement.booked_month):
            typer.echo(
                f"or invoice the month's new lines: --month {found.month} --invoice {statement.partner}"
            )
            typer.echo("the balance includes earlier invoices until their payment is booked")


def _show_shared(shared: SharedEnergy, currency: str) -> None:
    typer.echo(f"shared energy by delivery day, in {currency}; --csv has the exact amounts and their parts")
    rows = [
        (
            entry.delivery_day,
            entry.seller,
            _kwh(entry.shared_wh),
            money(line_cents(entry.amount_nano)),
            entry.recorded_on or "",
            _describe_correction(entry),
        )
        for entry in shared.entries
    ]
    show_table(("delivered", "seller", "kWh", "amount", "recorded", "correction"), rows)
    typer.echo(
        f"in this month, our homes gave {_kwh(shared.given_wh)} kWh and took {_kwh(shared.taken_wh)} kWh"
    )
    show_table(
        ("for", f"amount ({currency})"), [(label, money(cents)) for label, cents in reconciliation(shared)]
    )


def _describe_correction(entry: SharedEntry) -> str:
    if not entry.corrected_by:
        return ""
    compensation = money(line_cents(entry.compensation_nano))
    energy = f"given {_kwh(entry.given_wh)}, taken {_kwh(entry.taken_wh)}"
    return f"by {' and '.join(entry.corrected_by)}: {energy}, compensation {compensation}"


def _kwh(energy_wh: int) -> str:
    return f"{energy_wh / WH_PER_KWH:.3f}"


def _provision_rows(each: PartnerStatement) -> list[tuple[str, int, int]]:
    rows = [
        (f"{name_line(line)}, rounded up", line.energy_wh, line_cents(line.amount_nano))
        for line in each.provisions
    ]
    return [("Balance before provisions", 0, each.before_provisions_cents), *rows] if rows else []


def _next_step(found: UtilitiesMonth, each: PartnerStatement) -> str:
    due = money(abs(each.due_cents))
    if document := each.document:
        return (
            f"document {document.printed} is for {money(document.total_cents)} with VAT, due on "
            f"{document.due_on}; {money(document.unpaid_cents)} of it is unpaid"
        )
    if each.booked_month:
        return f"booked: {money(abs(each.booked_cents))}, with the statement of {each.booked_month}"
    if not found.is_final:
        return "the month is not over, so nothing is due yet"
    if each.due_cents > 0:
        options = f"--month {found.month} --paid-by {each.partner} --amount {due} --write"
        return f"{each.partner} owes you {due}; once your bank has it, run this with {options}"
    return (
        f"you owe {each.partner} {due}; pay by bank, and {each.partner} books it"
        if each.due_cents
        else "nothing is due"
    )
