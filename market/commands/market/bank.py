"""Commands of `wattloom market` for money that comes back: statements, arrears, second debits, refunds."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, TypeVar

import typer

from market.billing.bank.arrears import AGES, Arrear, MovementLine, lines_of
from market.billing.bank.delivery import read_file
from market.billing.bank.items import Receivables, State
from market.billing.bank.return_reasons import reason_in_words
from market.billing.invoicing.ranges import find_numbers, name_invoices, with_printed
from market.commands.options import Folder
from market.office.bank.bank_files import as_bank
from market.office.bank.service import BankService, BookingResult, LaterOrders
from market.office.current_day import bank_today
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.units import money
from network.client import ClientError
from wattloom.terminal import AsJson, fail, show_json, show_table, tell, warn

T = TypeVar("T")


Numbers = Annotated[list[str], typer.Argument(help="Invoice numbers, such as 17 or RE-2026-0001.")]
Book = Annotated[bool, typer.Option("--write", help="Book it. Default: only show what would be booked.")]
Write = Annotated[bool, typer.Option("--write", help="Write the bank file. Default: only show its payments.")]
Anyway = Annotated[
    bool,
    typer.Option(
        "--anyway", help="Go on despite a warning, such as a return for a missing mandate: it is cleared."
    ),
]


def statement(
    folder: Folder,
    files: Annotated[
        list[Path],
        typer.Argument(
            help="Statement files (camt.053, camt.052 or camt.054), as XML or ZIP, such as may.xml."
        ),
    ],
    write: Book = False,
    as_json: AsJson = False,
) -> None:
    """Match the bank's statements to invoices, and count payments and returns on the ledger.

    Do this every month, a week after the invoices were due. A movement counts once, however often it is
    handed in. The exit code is 1 if the ledger has not taken all that was booked.
    """
    contents = [(str(each), read_file(each)) for each in files]
    _show_outcome(folder, at_desk(folder, lambda desk: desk.statement(contents, book=write)), as_json=as_json)


def assign(
    folder: Folder,
    movement: Annotated[
        str, typer.Argument(help="ID of a movement from `wattloom market arrears`, such as 3fa85f6457174562.")
    ],
    invoices: Numbers,
    write: Book = False,
    as_json: AsJson = False,
) -> None:
    """Assign a movement of the bank to the invoices that it pays.

    This also corrects a movement that is booked already.
    """
    _show_outcome(
        folder,
        at_desk(folder, lambda desk: desk.assign(movement, _numbers(folder, invoices), book=write)),
        as_json=as_json,
    )


def set_aside(
    folder: Folder,
    movements: Annotated[
        list[str],
        typer.Argument(help="IDs of movements from `wattloom market arrears`, such as 3fa85f6457174562."),
    ],
    write: Book = False,
    as_json: AsJson = False,
) -> None:
    """Set aside movements of the bank that belong to no invoice."""
    _show_outcome(
        folder, at_desk(folder, lambda desk: desk.set_aside(movements, book=write)), as_json=as_json
    )


def mark_paid(
    folder: Folder,
    invoices: Numbers,
    note: Annotated[str, typer.Option(help="Note for the journal, such as 'cash'.")],
    write: Book = False,
    as_json: AsJson = False,
) -> None:
    """Close invoices that were paid without the bank, as in cash.

    For a debt that is never paid, use write-off: a credit note would pay this money back.
    """
    _show_outcome(
        folder,
        at_desk(folder, lambda desk: desk.settle(_numbers(folder, invoices), note, book=write)),
        as_json=as_json,
    )


def write_off(
    folder: Folder,
    invoices: Numbers,
    note: Annotated[str, typer.Option(help="Reason for the books, such as 'insolvent'.")],
    undo: Annotated[
        bool, typer.Option("--undo", help="Take the write-off back, and ask for it again.")
    ] = False,
    write: Book = False,
    as_json: AsJson = False,
) -> None:
    """Write off what is open of invoices. It is no payment, and stands apart in the books with its VAT."""
    found = at_desk(
        folder, lambda desk: desk.write_off(_numbers(folder, invoices), note, book=write, undo=undo)
    )
    if as_json:
        show_json(found)
    else:
        rows = [
            (
                with_printed(e.number, e.printed),
                e.home,
                money(e.written_off_cents),
                money(e.open_cents),
                e.state,
            )
            for e in found.items
        ]
        show_table(("invoice", "home", "written off", "open then", "state"), rows)
    _end_booking(found)


def arrears(
    folder: Folder,
    movements: Annotated[
        bool, typer.Option("--movements", help="List all booked movements with their IDs instead.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Show overdue invoices with their age, refunds that are due, and movements that wait for a decision."""
    if movements:
        lines = lines_of(Receivables(Town(folder).invoices))
        (show_json if as_json else partial(_show_lines, folder))(lines)
        return
    found, problem = at_desk(folder, BankService.arrears)
    if problem:
        warn(f"payments that only the ledger knows may be missing: {problem}")
    for statement in found.after_gap[-3:]:
        warn(f"a statement may be missing before {statement.statement_id}, so arrears may be false")
    if found.uncounted:
        warn(f"the ledger still lacks payments or returns of invoices {_listed(found.uncounted)}")
    if as_json:
        show_json(found)
        return
    typer.echo(f"{found.today}: statements reach to {found.statements_until or 'no day yet'}")
    for title, rows in (("overdue", found.overdue), ("refunds due", found.refunds)):
        if rows:
            show_table(
                ("invoice", "home", "name", "due", "days", "open", "state"), map(_row, rows), title=title
            )
    if found.in_doubt:
        _show_lines(folder, found.in_doubt)
        tell(f"decide about each: wattloom market assign {folder} ID INVOICE, or set-aside {folder} ID")
    ages = [*(f"up to {each} days" for each in AGES), "longer"]
    by_age = ", ".join(f"{age} {money(cents)}" for age, cents in zip(ages, found.by_age_cents, strict=True))
    typer.echo(f"overdue: {money(sum(found.by_age_cents))} ({by_age})")
    typer.echo(f"not due yet, or on its way: {money(found.expected_cents)}")


def collect_again(
    folder: Folder, invoices: Numbers, anyway: Anyway = False, write: Write = False, as_json: AsJson = False
) -> None:
    """Write a bank file that collects what is open of invoices, such as after a returned direct debit.

    It uses the customers' present accounts and mandates, and is dated after the period of notice.
    """
    found = at_desk(
        folder, lambda desk: desk.order(_numbers(folder, invoices), is_debit=True, anyway=anyway, write=write)
    )
    _show_orders(folder, found, as_json=as_json)
    if write:
        tell(f"tell these customers today: amount, day, mandate, and the creditor ID {found.creditor_id}")


def refund(
    folder: Folder, invoices: Numbers, anyway: Anyway = False, write: Write = False, as_json: AsJson = False
) -> None:
    """Write a bank file that refunds overpayments, credit notes and returned payouts."""
    found = at_desk(
        folder,
        lambda desk: desk.order(_numbers(folder, invoices), is_debit=False, anyway=anyway, write=write),
    )
    _show_orders(folder, found, as_json=as_json)


def at_desk(folder: Path, act: Callable[[BankService], Awaitable[T]]) -> T:
    """Run `act` with the market's `BankService` for today; exit with an error if the ledger fails."""
    from market.office.approvals.service import GuardedBankDesk  # loads slowly

    town = Town(folder)
    endpoint = endpoint_of(town)
    try:
        with town.records() as records:
            today = bank_today(town, records, endpoint.clock)
            return as_bank(town, endpoint, lambda client: act(GuardedBankDesk(town, records, client, today)))
    except ClientError as error:
        fail(f"nothing is changed, because the ledger fails: {error}; see that the market runs", exit_code=1)


def _show_outcome(folder: Path, found: BookingResult, *, as_json: bool) -> None:
    if as_json:
        show_json(found)
    else:
        _show_lines(folder, found.lines)
        if left := [each for each in found.items if each.state is not State.PAID]:
            rows = [
                (with_printed(each.number, each.printed), each.home, money(each.open_cents), each.state)
                for each in left
            ]
            show_table(("invoice", "home", "open then", "state"), rows)
        matched = sum(bool(each.shares) for each in found.lines)
        in_doubt = sum(each.doubt is not None for each in found.lines)
        typer.echo(
            f"{'booked' if found.is_booked else 'to book'}: {matched} matched, {in_doubt} in doubt; "
            f"left out: {found.known} booked before, {found.pending} pending at the bank"
        )
    for account in found.other_accounts:
        warn(f"the statements of {account} are left out: it is not the utility's account")
    for statement in found.after_gap:
        warn(
            f"a statement may be missing before {statement.statement_id}: "
            "no other closes with its opening balance"
        )
    _end_booking(found)


def _end_booking(found: BookingResult) -> None:
    for sentence in found.waiting:
        warn(sentence)
    if not found.is_booked:
        tell("nothing is booked yet; add --write")
    if found.waiting:
        raise typer.Exit(1)


def _show_lines(folder: Path, lines: Sequence[MovementLine]) -> None:
    if lines:
        invoices = Town(folder).invoices
        rows = [
            (e.movement_id, e.day, money(e.cents), e.name, e.text[:60], _meaning(invoices, e)) for e in lines
        ]
        show_table(("ID", "day", "amount", "from or to", "text", "meaning"), rows)


def _meaning(invoices: Path, line: MovementLine) -> str:
    reason = f" {line.reason} {reason_in_words(line.reason)}" if line.is_return or line.reason else ""
    if line.doubt is not None:
        hint = f" Perhaps invoice {name_invoices(invoices, *line.suggested)}." if line.suggested else ""
        return f"in doubt. {line.doubt.sentence}{reason}{hint}"
    if not line.shares:
        return "set aside"
    fee = f" The bank's fee is {money(line.fee_cents)}." if line.fee_cents else ""
    named = name_invoices(invoices, *line.shares)
    return f"invoice {named}{' came back:' if line.is_return else ''}{reason}{fee}"


def _show_orders(folder: Path, found: LaterOrders, *, as_json: bool) -> None:
    if as_json:
        show_json(found)
        return
    named = partial(name_invoices, Town(folder).invoices)
    rows = [
        (named(e.number), e.name, e.email, e.iban, e.mandate, money(abs(e.cents)), e.day)
        for e in found.orders
    ]
    show_table(("invoice", "name", "e-mail", "IBAN", "mandate", "amount", "day"), rows)
    if found.is_written:
        typer.echo(f"for the bank: {Town(folder).invoices / 'bank' / found.file}")
    else:
        tell("nothing is written yet; add --write")


def _row(each: Arrear) -> tuple[object, ...]:
    item = each.item
    state = str(each.item.state)
    if item.state is State.RETURNED:
        state += f": {reason_in_words(item.reason)}"
    elif item.expected_on is not None:
        state += f" on {item.expected_on}; no statement shows it yet"
    return (
        with_printed(item.number, item.printed),
        item.home,
        each.name,
        each.due_on,
        each.days,
        money(item.open_cents),
        state,
    )


def _numbers(folder: Path, typed: Sequence[str]) -> list[int]:
    return find_numbers(Town(folder).invoices, ", ".join(typed))


def _listed(numbers: Sequence[int]) -> str:
    return ", ".join(map(str, numbers))
