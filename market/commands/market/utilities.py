"""`wattloom market utilities`: the month's statements with the ledger's other members, and their booking."""

from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from market.office.change_log import command_user, log_statement
from market.office.utilities import (
    PartnerStatement,
    UtilitiesMonth,
    book_payment,
    name_line,
    parse_cents,
    parse_month,
    read_month,
)
from market.town.folder import Town
from market.town.ledger import endpoint_of
from market.units import WH_PER_KWH, money
from network.client import Client, ClientError
from wattloom.terminal import AsJson, fail, show_json, show_table

PATIENCE_S = 20.0


def utilities(
    folder: Annotated[Path, typer.Argument(help="Folder of the market, such as town.")],
    month: Annotated[
        str | None,
        typer.Option(metavar="YYYY-MM", help="Month (UTC), such as 2026-06. Default: the running month."),
    ] = None,
    book: Annotated[
        str | None,
        typer.Option(
            metavar="MEMBER",
            help="Member whose payment of the month has reached your bank, such as east. Default: only show.",
        ),
    ] = None,
    amount: Annotated[
        str | None, typer.Option(help="Amount that has arrived, for --book, such as 12.34. Default: none.")
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show what you and other utilities on the ledger owe each other for a month, or book a payment.

    Positive amounts are owed to you. Only the utility that is paid books, and each statement once.
    """
    if (book is None) != (amount is None) or (book is not None and month is None):
        fail("to book a payment, give --month, --book and --amount")
    town, first = Town(folder), None if month is None else parse_month(month)
    own, endpoint = town.settings.organisation, endpoint_of(town)
    try:
        with Client(
            endpoint.addresses,
            ca_certificate=endpoint.ca_certificate,
            identity=town.member("auditor" if book is None else "bank"),
            patience_s=PATIENCE_S,
            clock=endpoint.clock,
        ) as client:
            if first is not None and book is not None and amount is not None:
                cents = parse_cents(amount)
                with closing(town.records()) as records:
                    records.require_writable()
                    book_payment(client, own, first, book, cents)
                    log_statement(records, command_user(), first, book, cents)
            found = read_month(client, own, first)
    except ClientError as error:
        fail(f"the ledger fails: {error}; try again once it runs, nothing is booked twice", exit_code=1)
    (show_json if as_json else _show)(found)


def _show(found: UtilitiesMonth) -> None:
    if not found.statements:
        typer.echo("nobody owes anything; debts arise when homes of different members trade")
    for each in found.statements:
        typer.echo(f"{found.month} (UTC) with {each.partner}; positive amounts are owed to {found.own}")
        rows = [
            ("From before rules 3" if each.is_carried_over else "Brought forward", 0, each.opening_nano),
            *((name_line(line), line.energy_wh, line.amount_nano) for line in each.lines),
            ("Balance of the month", 0, each.closing_nano),
            ("Since then", 0, each.later_nano),
            ("On the ledger now", 0, each.ledger_nano),
        ]
        show_table(
            ("for", "kWh", "amount"),
            [
                (name, f"{abs(wh) / WH_PER_KWH:.3f}" if wh else "", f"{each.exact(nano):f}")
                for name, wh, nano in rows
            ],
        )
        typer.echo(_next_step(found, each))


def _next_step(found: UtilitiesMonth, each: PartnerStatement) -> str:
    due = money(abs(each.due_cents))
    if each.booked_month:
        return f"booked: {money(abs(each.booked_cents))}, with the statement of {each.booked_month}"
    if not found.is_final:
        return "the month is not over, so nothing is due yet"
    if each.due_cents > 0:
        options = f"--month {found.month} --book {each.partner} --amount {due}"
        return f"{each.partner} owes you {due}; once your bank has it, run this with {options}"
    return (
        f"you owe {each.partner} {due}; pay by bank, and {each.partner} books it"
        if each.due_cents
        else "nothing is due"
    )
