"""Commands of `wattloom market` for customers' accounts: their statements, and homes that share one."""

from collections.abc import Sequence
from typing import Annotated

import typer

from market.billing.bank.account import WORDS, AccountBalance, AccountEntry, AccountStatement, balances_of
from market.billing.bank.booking import claims_of
from market.billing.bank.items import Receivables
from market.billing.bank.open_books import open_books
from market.billing.bank.return_reasons import reason_in_words
from market.billing.invoicing.ranges import find_number, with_printed
from market.commands.options import Folder, HomeName
from market.office.bank.accounts import join
from market.office.bank.deposits import stored_deposits, with_deposits
from market.office.changes.change_log import command_user
from market.office.customers.lookup import homes_customers
from market.storage.folder import Town
from market.units import money
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn


def account(
    folder: Folder,
    home: Annotated[
        str | None, typer.Argument(help="Name of a home, such as home0001. Default: list all accounts.")
    ] = None,
    invoice: Annotated[
        str | None,
        typer.Option(
            help="Show the account that has this invoice, such as 17, in place of a home's. Default: none."
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show a customer's statement of account, as the family sees it, or the balances of all customers.

    Positive amounts are the customer's to pay.
    """
    town = Town(folder)
    if home is not None and invoice is not None:
        fail("name a home or --invoice, not both")
    numbers = [] if invoice is None else [find_number(town.invoices, invoice)]
    books = open_books(town.invoices, including=numbers) if home is None else Receivables(town.invoices, home)
    with town.records() as records:
        if home is not None and home not in books.tenancies and home not in homes_customers(town, records):
            fail(f"{home[:80]!r} has no customer; see `wattloom market homes {folder}`")
    if invoice is not None:
        [claim] = claims_of(books, numbers)
        books = Receivables(town.invoices, claim.head.home)
        name = books.accounts[claim.head.number]
    elif home is not None:
        name = books.account_of(home)
    else:
        (show_json if as_json else _show_balances)(balances_of(books))
        return
    deposits, warnings = stored_deposits(town)
    (show_json if as_json else _show_statement)(with_deposits(books, name, deposits))
    for warning in warnings:
        warn(warning)


def join_accounts(
    folder: Folder,
    homes: Annotated[list[str], typer.Argument(help="Homes of one customer, such as home0001 home0002.")],
    separate: Annotated[
        bool, typer.Option("--separate", help="Give each of these homes its own account again.")
    ] = False,
    anyway: Annotated[
        bool, typer.Option("--anyway", help="Join them although the customers' names differ.")
    ] = False,
    write: Annotated[
        bool, typer.Option("--write", help="Save it. Default: only show the balances then.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Give a customer's homes one account, with all their invoices so far."""
    from market.office.approvals.service import hold_join  # loads slowly

    town = Town(folder)
    if write:
        town.require_log()
    with town.records() as records:
        if write and not separate:
            hold_join(town, records, command_user(), homes, anyway=anyway)
        found = join(town, records, homes, separate=separate, anyway=anyway, save=write)
    (show_json if as_json else _show_balances)(found)
    if not write:
        tell("nothing is saved yet; add --write")


def deposit(
    folder: Folder,
    home: HomeName,
    amount: Annotated[str, typer.Argument(help="Amount that has come to your bank account, such as 20.00.")],
    reference: Annotated[
        str,
        typer.Option(
            help="ID of the transfer in lower-case letters, digits and hyphens, such as its movement, "
            "3fa85f6457174562. Each is booked once for a home."
        ),
    ],
    write: Annotated[bool, typer.Option("--write", help="Book it. Default: only show it.")] = False,
    pay_back: Annotated[
        bool,
        typer.Option(
            "--pay-back",
            help="Debit the amount from the home's account, so that you can transfer it back to the family.",
        ),
    ] = False,
) -> None:
    """Book a family's transfer into its account on the ledger, where it buys purses for private trades."""
    from market.commands.market.deposits import book_deposit
    from market.office.invoice_runs.single_documents import cents_of

    cents = cents_of(amount)
    balance_cents = book_deposit(Town(folder), home, cents, reference, save=write, pays_back=pay_back)
    way = "back" if pay_back else "in"
    typer.echo(f"{home}: {money(cents)} paid {way}; its balance on the ledger is then {money(balance_cents)}")
    if not write:
        tell("nothing is booked yet; add --write")


def _show_balances(found: Sequence[AccountBalance]) -> None:
    if not found:
        typer.echo("there are no accounts yet; they come with the invoices")
        return
    rows = [
        (
            ", ".join(e.homes),
            e.name,
            *map(money, (e.balance_cents, e.open_cents, e.refund_cents, e.kept_cents)),
        )
        for e in found
    ]
    show_table(("homes", "name", "balance", "open", "to pay out", "kept"), rows)
    for account in found:
        _warn_of_unbacked(account)


def _show_statement(found: AccountStatement) -> None:
    def named(numbers: list[int]) -> str:
        return ", ".join(with_printed(each, found.printed(each)) for each in numbers)

    rows = [
        (e.day, named(e.invoices), e.home, _text(e), money(e.cents), money(e.balance_cents))
        for e in found.entries
    ]
    if rows:
        title = f"{found.name}: {', '.join(found.homes)}"
        show_table(("day", "invoice", "home", "entry", "amount", "balance"), rows, title=title)
    parts = {"open": found.open_cents, "to pay out": found.refund_cents, "kept": found.kept_cents}
    typer.echo(
        f"balance: {money(found.balance_cents)} ({', '.join(f'{k} {money(v)}' for k, v in parts.items())})"
    )
    if found.collecting_cents:
        typer.echo(f"direct debits that no statement shows yet: {money(found.collecting_cents)}")
    if found.deposits:
        deposits = [(e.day, e.home, e.reference, money(e.amount_cents)) for e in found.deposits]
        show_table(("day", "home", "reference", "paid in"), deposits, title="Deposits")
        typer.echo(f"deposits: {money(found.deposited_cents)}, not in the balance and never set off")
    _warn_of_unbacked(found)


def _warn_of_unbacked(found: AccountBalance) -> None:
    if found.unbacked_cents:
        amount = money(found.unbacked_cents)
        warn(f"{found.homes[0]}: {amount} was paid out, but neither earned nor paid in through the bank")


def _text(entry: AccountEntry) -> str:
    text = WORDS[entry.kind] + (", in a bank file" if entry.is_ordered else "")
    text += f": {reason_in_words(entry.reason)}" if entry.reason else ""
    return text + (f" (fee {money(entry.fee_cents)}, borne by the utility)" if entry.fee_cents else "")
