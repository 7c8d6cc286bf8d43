"""The page Bank: statements, movements in doubt, arrears, second debits and refunds; for staff.

Each form is sent twice: first it shows what it would do, and with the field `confirmed` it does that.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import date
from typing import Final, TypeVar, cast

import msgspec
from babel.dates import format_date
from flask import Blueprint, g, render_template, request
from flask.typing import ResponseReturnValue

from market.billing.bank.arrears import AGES, Arrears, MovementLine, lines_of
from market.billing.bank.items import Receivables
from market.billing.bank.return_reasons import reason_in_words
from market.billing.bank.waiting_payments import waiting_numbers
from market.billing.bills.key import BillingError, InvoicesRefused
from market.billing.invoicing.ranges import UnknownNumber, find_number, find_numbers, name_invoices
from market.office.approval_requests.store import awaiting_approval
from market.office.approvals.service import GuardedBankDesk
from market.office.bank.bank_files import as_bank
from market.office.bank.service import BankService, BookingResult
from market.office.customers.search import Searchable, select
from market.portal.context import the_account, the_portal
from market.portal.formats import money
from market.portal.language import locale, translated
from market.portal.office.message_words import answer_text
from market.portal.office.uploads import uploaded
from market.portal.paging import page_of
from market.portal.responses import PageResponse, show
from market.tariffs.invoice_lines import NANO_PER_CENT
from wattloom.messages import message_of

T = TypeVar("T")

bp = Blueprint("bank", __name__)

SHOWN: Final = 200
"""Rows of each table in the preview of a booking."""


class Bank(msgspec.Struct, frozen=True, kw_only=True):
    """The clerk's open bank items; with a `problem`, payments that only the ledger knows may be missing.

    Fields
    ------
    in_no_file : invoices whose debit or payout waits, so that their customers are not at fault
    """

    arrears: Arrears
    problem: str = ""
    in_no_file: list[int] = []


class Movements(msgspec.Struct, frozen=True, kw_only=True):
    """A `page` of the `found` movements that fit a search, the newest first."""

    lines: list[MovementLine]
    found: int
    page: int = 1
    pages: int = 1


@bp.get("/office/bank", endpoint="show")
@bp.get("/office/bank.json", endpoint="as_json")
def bank() -> PageResponse[Bank]:
    """Show overdue invoices with their age, refunds that are due, and movements in doubt."""
    return show("bank.html", _figures(), ages=AGES)


@bp.get("/office/bank/movements", endpoint="movements")
@bp.get("/office/bank/movements.json", endpoint="movements_as_json")
def movements() -> PageResponse[Movements]:
    """Show the movements of all statements, or those with a name, a text or an invoice number."""
    sought = request.args.get("q", "").strip().casefold()[:140]
    numbers = set[int]()
    with suppress(UnknownNumber):
        numbers.add(find_number(the_portal().town.invoices, sought))
    lines = lines_of(Receivables(the_portal().town.invoices))
    by_text = [] if sought.isdecimal() else select(sought, enumerate(lines), lambda row: _searchable(row[1]))
    places = {place for place, _ in by_text}
    found = [each for place, each in enumerate(lines) if place in places or numbers & each.shares.keys()]
    page = page_of(found[::-1])
    figures = Movements(lines=list(page.rows), found=len(found), page=page.number, pages=page.pages)
    return show("bank_movements.html", figures)


@bp.post("/office/bank/statement")
def statement() -> ResponseReturnValue:
    """Match an uploaded bank statement to invoices, and post its payments to the ledger."""
    upload = uploaded()
    files = [(upload.name, upload.data)]
    return _book(lambda desk: desk.statement(files, book=_is_confirmed()), upload=upload)


@bp.post("/office/bank/assign")
def assign() -> ResponseReturnValue:
    """Assign a movement to invoices."""
    return _book(lambda desk: desk.assign(request.form.get("movement", ""), _numbers(), book=_is_confirmed()))


@bp.post("/office/bank/set-aside")
def set_aside() -> ResponseReturnValue:
    """Detach movements from all invoices."""
    return _book(lambda desk: desk.set_aside(request.form.getlist("movement"), book=_is_confirmed()))


@bp.post("/office/bank/mark-paid")
def mark_paid() -> ResponseReturnValue:
    """Close invoices without the bank."""
    return _book(lambda desk: desk.settle(_numbers(), request.form.get("note", ""), book=_is_confirmed()))


@bp.post("/office/bank/write-off")
def write_off() -> ResponseReturnValue:
    """Write off what is open of invoices."""
    return _book(lambda desk: desk.write_off(_numbers(), request.form.get("note", ""), book=_is_confirmed()))


@bp.post("/office/bank/collect-again")
def collect_again() -> ResponseReturnValue:
    """Write a bank file that collects invoices again."""
    return _order(is_debit=True)


@bp.post("/office/bank/refund")
def refund() -> ResponseReturnValue:
    """Write a bank file that refunds what homes are owed."""
    return _order(is_debit=False)


@bp.app_template_global()
def invoice_names(*numbers: int) -> str:
    """Name some invoices as on their paper, and by their running numbers."""
    return name_invoices(the_portal().town.invoices, *numbers)


@bp.app_template_global()
def numbers_to_approve() -> set[int]:
    """Return the invoices whose refund or payout waits for a second person; a page reads them once."""
    if "numbers_to_approve" not in g:
        g.numbers_to_approve = awaiting_approval(the_portal().records)
    return cast("set[int]", g.numbers_to_approve)


@bp.app_template_global()
def in_cents(cents: int) -> str:
    """Format an amount given in cents as money, with its sign and currency."""
    return money(cents * NANO_PER_CENT)


@bp.app_template_global()
def bank_day(day: date) -> str:
    """Return a day with its year."""
    return str(format_date(day, "medium", locale=locale()))


@bp.app_template_global()
def return_reason(code: str) -> str:
    """Say why a bank has returned a payment."""
    return translated(reason_in_words(code))


def _figures() -> Bank:
    arrears, problem = at_desk(BankService.arrears)
    waiting = waiting_numbers(the_portal().town.invoices)
    return Bank(arrears=arrears, problem=answer_text(problem), in_no_file=sorted(waiting))


def _book(act: Callable[[BankService], Awaitable[BookingResult]], **words: object) -> ResponseReturnValue:
    try:
        outcome = at_desk(act)
    except BillingError as error:
        return _refused(error)
    return render_template("bank_booking.html", outcome=outcome, shown=SHOWN, **words)


def _order(*, is_debit: bool) -> ResponseReturnValue:
    anyway = "anyway" in request.form
    write = _is_confirmed()
    try:
        found = at_desk(lambda desk: desk.order(_numbers(), is_debit=is_debit, anyway=anyway, write=write))
    except BillingError as error:
        return _refused(error)
    return render_template("bank_orders.html", found=found, is_debit=is_debit)


def _refused(error: BillingError) -> ResponseReturnValue:
    """Show the Bank page again with the error's lines and status 422."""
    lines = error.lines if isinstance(error, InvoicesRefused) else [message_of(error)]
    refusal = list(map(answer_text, lines))
    return render_template("bank.html", figures=_figures(), ages=AGES, refusal=refusal), 422


def at_desk(act: Callable[[BankService], Awaitable[T]]) -> T:
    """Do something at the bank desk of today."""
    portal = the_portal()
    town = portal.town
    today = portal.today()
    by = the_account().name
    return as_bank(
        town,
        portal.ledger(),
        lambda bank: act(GuardedBankDesk(town, portal.records, bank, today, by, say=answer_text)),
    )


def _is_confirmed() -> bool:
    return "confirmed" in request.form


def _numbers() -> list[int]:
    """Return the invoices that are ticked or typed. May raise `BillingError`."""
    return find_numbers(the_portal().town.invoices, ", ".join(request.form.getlist("invoice")))


def _searchable(line: MovementLine) -> Searchable:
    return Searchable(line.name, (line.iban, line.text), (line.iban,))
