"""The accounting export of a month or a year: invoices issued, bank movements, and control sums.

Amounts are cents; positive ones are owed by homes, or were received. Each control adds up its items, and
compares them with a total from another source.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from decimal import Decimal
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api.records import split_party
from market.billing.bank.account import unbacked_cents
from market.billing.bank.deposits import Deposit
from market.billing.bank.duplicates import shown_twice
from market.billing.bank.items import Receivables
from market.billing.bank.journal import Decision, Journal, Movement, MovementSource
from market.billing.bank.write_offs import changes_in
from market.billing.invoicing.issued import Difference, DocumentKind, IssuedInvoice, PrintedNumbers
from market.billing.invoicing.trade_figures import BookedTrades, TradedEnergy
from market.billing.vat import TREATMENTS
from market.corrections.amounts.differences import changes_of
from market.tariffs.invoice_lines import to_cents
from market.units import money_figure
from wattloom.messages import Message, Text

DIFFERENCE: Final = "difference"
CHECK_NAMES: Final = {
    "invoices": Message("invoices"),
    "bank": Message("bank"),
    "open": Message("open"),
    "ledger": Message("ledger"),
}
"""The control sums that can have a difference."""


class InvoiceRow(msgspec.Struct, frozen=True, kw_only=True):
    """An accounting row of one invoice for one month of delivery; a correction has only its difference.

    Fields
    ------
    kind : invoice, correction, or carried for a small correction that stands on a later invoice; instalment,
        or deducted on the invoice that settles one; charge, credit, cancellation or reissue
    income_cents : what the home is paid for energy and services, and all other lines without VAT
    credit_cents, due_cents : of the whole document, in its first row: earnings that stay in the home's
        account, or (negative) earlier ones that pay; and what is left for the bank to move
    invoice_number, credit_note_number, vat_treatment, income_treatment : set where there are ranges or
        treatments; the last is the home's, and gives the rate of `self_billed_vat_cents`
    dated_on : set if the document bears another date than `issued_on`; it is then in that date's export
    customer_number : set if the customer had one on the day of issue
    supplies_cents, missed_trades_cents, compensation_cents : parts of `income_cents`; self-billed VAT is on
        the first. These and the fields of `TradedEnergy` are set if any row of the export has trades
    """

    number: int
    issued_on: date
    due_on: date
    kind: str
    corrects: int | None
    month: str
    home: str
    name: str
    vat_id: str
    currency: str
    net_cents: int
    vat_percent: Decimal
    vat_cents: int
    income_cents: int
    self_billed_vat_cents: int
    gross_cents: int
    credit_cents: int
    due_cents: int
    invoice_number: str | UnsetType = UNSET
    credit_note_number: str | UnsetType = UNSET
    vat_treatment: str | UnsetType = UNSET
    income_treatment: str | UnsetType = UNSET
    dated_on: date | UnsetType = UNSET
    customer_number: str | UnsetType = UNSET
    supplies_cents: int | UnsetType = UNSET
    missed_trades_cents: int | UnsetType = UNSET
    compensation_cents: int | UnsetType = UNSET
    agreed_kwh: Decimal | UnsetType = UNSET
    missed_kwh: Decimal | UnsetType = UNSET
    covered_kwh: Decimal | UnsetType = UNSET
    missed_by_partners_kwh: Decimal | UnsetType = UNSET
    stood_in_kwh: Decimal | UnsetType = UNSET
    delivered_kwh: Decimal | UnsetType = UNSET


class BankRow(msgspec.Struct, frozen=True, kw_only=True):
    """A movement, or the part of it that belongs to one invoice; `amount_cents` is `paid_cents` less fee.

    Fields
    ------
    kind : payment, return, by hand (not through the bank), in doubt, deposit, other (of no invoice), or
        repeat (other rows have its money, so it has none)
    """

    day: date
    movement: str
    kind: str
    invoice: int | None
    home: str
    name: str
    reference: str
    text: str
    reason: str
    paid_cents: int
    fee_cents: int
    amount_cents: int


class WriteOffRow(msgspec.Struct, frozen=True, kw_only=True):
    """An export row for a write-off and its VAT; negative if a payment, credit note or clerk reduces it."""

    day: date
    invoice: int
    home: str
    name: str
    vat_id: str
    note: str
    net_cents: int
    vat_percent: Decimal
    vat_cents: int
    gross_cents: int


class Sum(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a control sum: an item, or the total of the items above it."""

    check: str
    item: str
    vat_percent: Decimal | None = None
    is_total: bool = False
    cents: int


class OnLedger(NamedTuple):
    """The ledger's share of payments and payouts according to the books, and the ledger's own total."""

    received_nano: int
    paid_out_nano: int
    counted_nano: int


class Export(msgspec.Struct, frozen=True, kw_only=True):
    """The accounting export of a `month` such as 2026-05, or of a year such as 2026.

    `problems` is empty if all controls agree.

    Fields
    ------
    warnings : payouts of the month that were neither earned nor paid in through the bank
    deposits : those that were booked or paid back in the month; they are a liability, and no revenue
    """

    month: str
    invoices: list[InvoiceRow]
    bank: list[BankRow]
    sums: list[Sum]
    problems: list[str]
    write_offs: list[WriteOffRow] = []
    warnings: list[str] = []
    deposits: list[Deposit] = []


def make_export(
    first: date,
    issued: Sequence[IssuedInvoice],
    books: Receivables,
    ledger: OnLedger | None,
    deposits: Sequence[Deposit] = (),
    *,
    whole_year: bool = False,
    say: Callable[[Text], str] = str,
) -> Export:
    """Return the export of a day's month or year; without `ledger`, its control sum is omitted."""
    month = f"{first:%Y}" if whole_year else f"{first:%Y-%m}"
    changes = changes_of(issued)
    written = [each for each in issued if _cut(each.document_date, month) == month]
    invoices = [row for each in written for row in _invoice_rows(each, changes[each.number])]
    booked = [change.trades for document in written for change in changes[document.number]]
    if any(booked):
        invoices = list(map(_with_trades, invoices, booked))
    repeats = shown_twice(books.journal)
    known = books.journal.movements.values()
    movements = [replace(each, cents=0) if each.movement_id in repeats else each for each in known]
    movements.sort(key=lambda each: each.day)
    rows = [row for each in movements for row in _bank_rows(each, books)]
    rows = [replace(each, kind="repeat") if each.movement in repeats else each for each in rows]
    bank = _with_depositors([each for each in rows if _cut(each.day, month) == month], deposits)
    moved = [
        each
        for each in movements
        if _cut(each.day, month) == month and each.source is not MovementSource.CLERK
    ]
    all_off = sorted(_write_off_rows(books), key=lambda each: (each.day, each.invoice))
    write_offs = [each for each in all_off if _cut(each.day, month) == month]
    sums = [
        *_invoice_sums(invoices, written),
        *_bank_sums(bank, moved),
        *(_write_off_sums(write_offs) if write_offs else ()),
        *_deposit_sums(month, deposits),
        *_open_sums(month, issued, rows, all_off, books),
        *(_ledger_sums(ledger) if ledger else ()),
    ]
    problems = [
        Message(
            "%(check)s: the control sum differs by %(amount)s",
            check=CHECK_NAMES.get(each.check, each.check),
            amount=money_figure(each.cents),
        )
        for each in sums
        if each.item == DIFFERENCE and each.cents
    ]
    problems += _gaps(month, books.journal)
    return Export(
        month=month,
        invoices=invoices,
        bank=bank,
        sums=sums,
        problems=list(map(say, problems)),
        write_offs=write_offs,
        warnings=list(map(say, _unbacked(month, books))),
        deposits=[each for each in deposits if _cut(each.day, month) == month],
    )


def _cut(day: date, period: str) -> str:
    """Return a day's month or year, written as the export's period is."""
    return day.isoformat()[: len(period)]


def _with_depositors(rows: Sequence[BankRow], deposits: Sequence[Deposit]) -> list[BankRow]:
    """Label unassigned bank rows as a home's deposit if their ID and amount match that deposit."""
    homes = {(each.reference, each.amount_cents): each.home for each in deposits}
    return [
        replace(each, kind="deposit", home=home)
        if each.invoice is None and (home := homes.get((each.movement, each.amount_cents)))
        else each
        for each in rows
    ]


def _deposit_sums(month: str, deposits: Sequence[Deposit]) -> list[Sum]:
    """Return the liability for deposits before and after the month; nothing if there were none so far."""
    earlier = [each.amount_cents for each in deposits if _cut(each.day, month) < month]
    own = [each.amount_cents for each in deposits if _cut(each.day, month) == month]
    if not earlier and not own:
        return []
    items = {
        "deposited at the start": sum(earlier),
        "paid in": sum(cents for cents in own if cents > 0),
        "paid back": sum(cents for cents in own if cents < 0),
    }
    end = Sum(check="deposits", item="deposited at the end", is_total=True, cents=sum(items.values()))
    return [*_items("deposits", items), end]


def _unbacked(month: str, books: Receivables) -> Iterator[Message]:
    for case in (case for account in books.cases for case in books.cases_of(account)):
        days = [each.ordered_on for claim in case for each in claim.orders if each.cents < 0]
        days += [each.day for claim in case for _, each in claim.booked if each.cents < 0]
        if (cents := unbacked_cents(case)) and month in {_cut(each, month) for each in days}:
            yield Message(
                "invoice %(number)s of %(home)s: %(amount)s was paid out, but neither earned nor paid in "
                "through the bank",
                number=case[0].head.number,
                home=case[0].head.home,
                amount=money_figure(cents),
            )


def _write_off_rows(books: Receivables) -> Iterator[WriteOffRow]:
    cases = (case for account in books.cases for case in books.cases_of(account))
    for write_off in (change for case in cases for change in changes_in(case)):
        head = write_off.claim.head
        yield WriteOffRow(
            day=write_off.day,
            invoice=head.number,
            home=head.home,
            name=head.customer.name,
            vat_id=head.customer.vat_id,
            note=write_off.note,
            net_cents=write_off.cents - write_off.vat_cents,
            vat_percent=head.invoice.vat_percent,
            vat_cents=write_off.vat_cents,
            gross_cents=write_off.cents,
        )


def _write_off_sums(rows: Sequence[WriteOffRow]) -> Iterator[Sum]:
    """Yield the write-offs' net and VAT by rate, and their total, which the control of open items checks."""
    for rate in sorted({each.vat_percent for each in rows}):
        for item, field in (("net", "net_cents"), ("VAT", "vat_cents")):
            cents = sum(getattr(each, field) for each in rows if each.vat_percent == rate)
            yield Sum(check="write-offs", item=item, vat_percent=rate, cents=cents)
    yield Sum(
        check="write-offs", item="written off", is_total=True, cents=sum(each.gross_cents for each in rows)
    )


def _gaps(month: str, journal: Journal) -> Iterator[Message]:
    """Yield a message for each missing bank statement of the month; control sums cannot detect that."""
    days = [each.last_day for each in journal.statements if each.last_day and each.has_all_payments]
    for day in (each.last_day for each in journal.after_gaps() if each.last_day):
        before = max((each for each in days if each < day), default=day)
        if _cut(before, month) <= month <= _cut(day, month):
            yield Message(
                "bank: a statement is missing between those of %(before)s and %(day)s; hand it in",
                before=before,
                day=day,
            )


def _invoice_rows(issued: IssuedInvoice, changes: Sequence[Difference]) -> Iterator[InvoiceRow]:
    own = len(changes) - len(issued.differences) - len(issued.extras.instalments)
    numbers = issued.numbers or PrintedNumbers()
    for at, each in enumerate(changes):
        more: dict[str, Any] = {
            "invoice_number": numbers.invoice,
            "credit_note_number": numbers.credit_note,
            "vat_treatment": each.vat_treatment or "",
            "income_treatment": each.income_treatment or "",
        }
        yield InvoiceRow(
            number=issued.number,
            issued_on=issued.issued_on,
            dated_on=issued.dated_on,
            customer_number=issued.customer.number or UNSET,
            due_on=issued.due_on,
            kind=_row_kind(issued, each, is_own=at < own),
            corrects=issued.extras.cancels or (issued.corrects if at < own else each.corrects),
            month=f"{each.month:%Y-%m}",
            home=issued.home,
            name=issued.customer.name,
            vat_id=issued.customer.vat_id,
            currency=issued.invoice.currency,
            net_cents=each.net_cents,
            vat_percent=each.vat_percent,
            vat_cents=each.vat_cents,
            income_cents=each.income_cents,
            self_billed_vat_cents=each.income_vat_cents,
            gross_cents=each.total_cents,
            credit_cents=0 if at else -issued.payment.carried_cents,
            due_cents=0 if at else issued.payment.due_cents,
            **(more if any(more.values()) else {}),
        )


def _with_trades(row: InvoiceRow, trades: BookedTrades | UnsetType) -> InvoiceRow:
    """Add the parts of a row's income, and its purchases and sales together."""
    trades = trades or BookedTrades()
    energy_kwh = {
        name.replace("_wh", "_kwh"): Decimal(getattr(trades, name)).scaleb(-3)
        for name in TradedEnergy.__struct_fields__
    }
    return replace(
        row,
        supplies_cents=row.income_cents - trades.not_supplied_cents,
        missed_trades_cents=trades.missed_trades_cents,
        compensation_cents=trades.compensation_cents,
        **energy_kwh,
    )


def _row_kind(issued: IssuedInvoice, change: Difference, *, is_own: bool) -> str:
    if issued.kind is not DocumentKind.INVOICE:
        return issued.kind.value
    if is_own:
        return "invoice" if issued.corrects is None else "correction"
    return "deducted" if change in issued.extras.instalments else "carried"


def _bank_rows(movement: Movement, books: Receivables) -> Iterator[BankRow]:
    decision = books.journal.decisions[movement.movement_id]
    for at, number in enumerate(sorted(decision.shares) or [0]):
        paid_cents = decision.shares.get(number, 0)
        fee_cents = 0 if at else decision.fee_cents
        claim = books.claims.get(number)
        yield BankRow(
            day=movement.day,
            movement=movement.movement_id,
            kind=_kind(movement, decision),
            invoice=number or None,
            home="" if claim is None else split_party(claim.head.party_id)[1],
            name=movement.name,
            reference=movement.end_to_end_id,
            text=movement.text,
            reason=movement.reason,
            paid_cents=paid_cents,
            fee_cents=fee_cents,
            amount_cents=paid_cents - fee_cents if number else movement.cents,
        )


def _kind(movement: Movement, decision: Decision) -> str:
    if movement.source is MovementSource.CLERK:
        return "by hand"
    if not decision.shares:
        return "in doubt" if decision.doubt else "other"
    return "return" if decision.is_return else "payment"


def _invoice_sums(rows: Sequence[InvoiceRow], written: Sequence[IssuedInvoice]) -> Iterator[Sum]:
    """Yield the control sum of invoices: net, VAT, income and credit against the total due."""
    by_rate: Counter[tuple[Decimal, str]] = Counter()
    for row in rows:
        credited = TREATMENTS[row.income_treatment].percent if row.income_treatment else row.vat_percent
        by_rate[row.vat_percent, "net"] += row.net_cents
        by_rate[row.vat_percent, "VAT"] += row.vat_cents
        by_rate[credited, "self-billed VAT"] += row.self_billed_vat_cents
    items = [
        Sum(check="invoices", item=item, vat_percent=rate, cents=by_rate[rate, item])
        for rate in sorted({rate for rate, _ in by_rate})
        for item in ("net", "VAT", "self-billed VAT")
        if (rate, item) in by_rate
    ]
    others = {
        "income": sum(each.income_cents for each in rows),
        "kept as credit": sum(each.credit_cents for each in rows),
    }
    items += _items("invoices", others)
    return _control(items, "due", sum(each.payment.due_cents for each in written))


def _bank_sums(rows: Sequence[BankRow], moved: Sequence[Movement]) -> Iterator[Sum]:
    """Yield the bank's control sum: payments, fees and unassigned amounts against the statements."""
    banked = [each for each in rows if each.kind != "by hand"]
    items = {
        "for invoices": sum(each.paid_cents for each in banked),
        "fees": -sum(each.fee_cents for each in banked if each.invoice),
        "not assigned": sum(each.amount_cents for each in banked if not each.invoice),
    }
    if deposited := [each.amount_cents for each in banked if each.kind == "deposit"]:
        items |= {"not assigned": items["not assigned"] - sum(deposited), "deposits": sum(deposited)}
    return _control(_items("bank", items), "moved", sum(each.cents for each in moved))


def _open_sums(
    month: str,
    issued: Sequence[IssuedInvoice],
    rows: Sequence[BankRow],
    write_offs: Sequence[WriteOffRow],
    books: Receivables,
) -> list[Sum]:
    """Return the control sum that compares invoices minus payments with the amount open today."""

    def item_of(day: date, within: str, later: str) -> str:
        if _cut(day, month) < month:
            return "open at the start"
        return later if _cut(day, month) > month else within

    cents: Counter[str] = Counter()
    for invoice in issued:
        cents[item_of(invoice.document_date, "due", "due later")] += invoice.payment.due_cents
    for row in rows:
        within = "settled by hand" if row.kind == "by hand" else "paid"
        cents[item_of(row.day, within, "paid later")] -= row.paid_cents
    for off in write_offs:
        cents[item_of(off.day, "written off", "written off later")] -= off.gross_cents
    for claim in books.claims.values():  # the ledger has counted it, or the bank has returned it
        implied = sum(books.orders[each].cents for each in claim.implied if each in books.orders)
        cents["paid without a statement"] -= claim.vouched_cents + implied
        cents["set off from kept credit"] -= claim.from_kept_cents
    in_month = _items(
        "open", {name: cents[name] for name in ("open at the start", "due", "paid", "settled by hand")}
    )
    since = _items(
        "open", {name: cents[name] for name in ("due later", "paid later", "paid without a statement")}
    )
    in_month += _items("open", {name: cents[name] for name in ("written off",) if cents[name]})
    since += _items(
        "open",
        {name: cents[name] for name in ("written off later", "set off from kept credit") if cents[name]},
    )
    end = Sum(check="open", item="open at the end", is_total=True, cents=sum(each.cents for each in in_month))
    return [
        *in_month,
        *_control([end, *since], "open today", sum(each.unpaid_cents for each in books.claims.values())),
    ]


def _ledger_sums(ledger: OnLedger) -> Iterator[Sum]:
    """Yield the ledger's control sum: payments less payouts against the total that it has recorded."""
    wanted_nano = ledger.received_nano - ledger.paid_out_nano
    paid_out_cents = to_cents(ledger.paid_out_nano)
    items = {"received": to_cents(wanted_nano) + paid_out_cents, "paid out": -paid_out_cents}
    return _control(_items("ledger", items), "counted", to_cents(ledger.counted_nano))


def _items(check: str, cents: dict[str, int]) -> list[Sum]:
    return [Sum(check=check, item=item, cents=each) for item, each in cents.items()]


def _control(items: Sequence[Sum], total: str, total_cents: int) -> Iterator[Sum]:
    check = items[0].check
    yield from items
    yield Sum(check=check, item=total, is_total=True, cents=total_cents)
    yield Sum(
        check=check, item=DIFFERENCE, is_total=True, cents=sum(each.cents for each in items) - total_cents
    )
