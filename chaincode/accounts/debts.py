"""Statements of what two organisations owe each other, and the booking of their payment.

A statement carries the balance forward, so it includes all before it. Days are counted from 1970 (UTC), and a
line has the day of its block: both organisations read the same statement, and a past one never changes.
"""

from collections.abc import Iterable
from typing import Annotated

from msgspec import Meta

from chaincode.accounts import issuing, keys
from chaincode.accounts.errors import LessOwed
from chaincode.accounts.records import CONFIRMED, ENERGY, PAID, Debt, DebtDay, DebtLine, sum_lines
from chaincode.api import AlreadyExists, Context, InvalidArgument, Record
from chaincode.api.records import Name, PositiveAmountNano, decode
from wattloom import DAY_S

LAST_DAY = 10**6
Day = Annotated[int, Meta(ge=0, le=LAST_DAY, description="a day, counted from 1970 (UTC)")]


class DebtDays(Record, frozen=True, kw_only=True):
    """Request for the debt between two organisations from `from_day` up to, but excluding, `until_day`."""

    debtor: Name
    creditor: Name
    from_day: Day
    until_day: Day


class BookDebtStatement(Record, frozen=True, kw_only=True):
    """Request to book a payment received for the debt statement that ends before `until_day`."""

    debtor: Name
    until_day: Day
    amount_nano: PositiveAmountNano


class BookDebtInvoice(Record, frozen=True, kw_only=True):
    """The total paid so far for the invoiced lines from `from_day` up to, but excluding, `until_day`."""

    debtor: Name
    from_day: Day
    until_day: Day
    paid_nano: PositiveAmountNano


class DebtBooking(Record, frozen=True, kw_only=True):
    """The payment of a debt statement, and the time at which the creditor booked it."""

    debtor: Name
    creditor: Name
    until_day: Day
    amount_nano: PositiveAmountNano
    booked_s: int


class DebtStatement(Record, frozen=True, kw_only=True):
    """What the debtor owes the creditor; negative amounts are owed the other way.

    Fields
    ------
    opening_nano, lines, closing_nano : the debt before the days, what they have added, and the sum
    now_nano : the debt today, as in `list_debts`
    due_nano : the closing debt, less what was paid since for earlier statements. Zero after a `booking` or
        a `confirm_debt_paid`: what is left then stands in the next statement
    booking : the payment of this statement, or of a later one
    is_final : whether the days are over
    is_carried_over : whether the opening debt is from before rules 3, which began to keep lines
    """

    opening_nano: int
    lines: list[DebtLine]
    closing_nano: int
    now_nano: int
    due_nano: int
    booking: DebtBooking | None
    is_final: bool
    is_carried_over: bool


def read_debt_statement(ctx: Context, request: DebtDays) -> DebtStatement:
    """Show how one organisation's debt to another changed over a range of days, itemised by cause.

    Raises
    ------
    InvalidArgument : the organisations are the same, or the days end before they begin
    """
    if request.debtor == request.creditor or request.until_day < request.from_day:
        raise InvalidArgument(reason="name two organisations, and a from_day that is not after until_day")
    first, second = sorted((request.debtor, request.creditor))
    sign = 1 if request.debtor == first else -1

    def key(kind: str, day: int) -> str:
        return keys.of_pair(kind, first, second, day)

    def lines(from_day: int, until_day: int) -> list[DebtLine]:
        days = ctx.state.scan(key("debt_day", from_day), key("debt_day", until_day))
        return sum_lines(line.times(sign) for _, day in days for line in decode(day, DebtDay).lines)

    debt = ctx.state.find(keys.debt(first, second), Debt)
    now_nano = 0 if debt is None else sign * debt.amount_nano
    within = lines(request.from_day, request.until_day)
    later = lines(request.until_day, LAST_DAY)
    closing_nano = now_nano - _total(later)
    opening_nano = closing_nano - _total(within)
    booked = next(ctx.state.scan(key("debt_booking", request.until_day), key("debt_booking", LAST_DAY)), None)
    earlier = next(ctx.state.scan(key("debt_day", 0), key("debt_day", request.from_day)), None)
    is_closed = booked is not None or any(each.kind == CONFIRMED for each in later)
    return DebtStatement(
        opening_nano=opening_nano,
        lines=within,
        closing_nano=closing_nano,
        now_nano=now_nano,
        due_nano=0 if is_closed else closing_nano + _total(each for each in later if each.kind == PAID),
        booking=decode(booked[1], DebtBooking) if booked else None,
        is_final=request.until_day * DAY_S <= ctx.block_time_s,
        is_carried_over=opening_nano != 0 and earlier is None,
    )


def book_debt_statement(ctx: Context, request: BookDebtStatement) -> DebtBooking:
    """Record that another organisation has paid a debt statement to the caller's, outside the ledger.

    Each statement is booked once, by the creditor, who alone can lose by a wrong amount. Any unpaid rest is
    carried into the next statement. The payment counts even if later trades have reversed the debt.

    Raises
    ------
    InvalidArgument : the debtor is the caller's organisation, or the statement's last day is not over
    AlreadyExists : this statement is booked, or a later one, which includes it
    LessOwed : less is due
    IssuingLimitReached : the caller's organisation, which holds that money now, would exceed its limit
    """
    # READ
    debtor, creditor, day = request.debtor, ctx.caller.organisation, request.until_day
    found = read_debt_statement(ctx, DebtDays(debtor=debtor, creditor=creditor, from_day=day, until_day=day))
    first, second = sorted((debtor, creditor))
    # CHECK
    if not found.is_final:
        raise InvalidArgument(reason="the statement's last day is not over")
    if found.booking is not None:
        key = keys.of_pair("debt_booking", first, second, found.booking.until_day)
        raise AlreadyExists(key=f"accounts:{key}")
    if found.due_nano < request.amount_nano:
        raise LessOwed(debtor=debtor, owed_nano=max(found.due_nano, 0))
    # WRITE
    issuing.owe_within_limit(ctx, creditor, debtor, request.amount_nano, kind=PAID)
    booking = DebtBooking(
        debtor=debtor,
        creditor=creditor,
        until_day=day,
        amount_nano=request.amount_nano,
        booked_s=ctx.block_time_s,
    )
    ctx.state.put(keys.of_pair("debt_booking", first, second, day), booking)
    ctx.emit("debt_statement_booked", booking)
    return booking


def book_debt_invoice(ctx: Context, request: BookDebtInvoice) -> None:
    """Record how much another organisation has paid so far for the new lines of some days, without VAT.

    Payments by bank and provisions for private energy are not among those lines. Only the increase over the
    total that was booked before counts, so a repetition changes nothing. The creditor books, who alone can
    lose by a wrong amount. A provision or another month may leave it in debt afterwards.

    Raises
    ------
    InvalidArgument : the debtor is the caller's organisation, or the last day is not over
    LessOwed : the lines add up to less
    IssuingLimitReached : the caller's organisation, which holds that money now, would exceed its limit
    """
    # READ
    debtor, creditor = request.debtor, ctx.caller.organisation
    days = DebtDays(debtor=debtor, creditor=creditor, from_day=request.from_day, until_day=request.until_day)
    found = read_debt_statement(ctx, days)
    invoiced_nano = _total(filter(is_invoiced, found.lines))
    key = keys.debt_invoice(debtor, creditor, request.until_day)
    before = ctx.state.find(key, BookDebtInvoice)
    more_nano = request.paid_nano - (0 if before is None else before.paid_nano)
    # CHECK
    if not found.is_final:
        raise InvalidArgument(reason="the statement's last day is not over")
    if invoiced_nano < request.paid_nano:
        raise LessOwed(debtor=debtor, owed_nano=max(invoiced_nano, 0))
    # WRITE
    if more_nano > 0:
        issuing.owe_within_limit(ctx, creditor, debtor, more_nano, kind=PAID)
        ctx.state.put(key, request)


def is_provision(line: DebtLine) -> bool:
    """Tell whether a line is for private energy, which the ledger has rounded up."""
    return (line.contract, line.kind) == ("escrow", ENERGY)


def is_invoiced(line: DebtLine) -> bool:
    """Tell whether a line belongs on an invoice: it is neither a payment by bank nor a provision."""
    return line.kind not in (PAID, CONFIRMED) and not is_provision(line)


def _total(lines: Iterable[DebtLine]) -> int:
    return sum(each.amount_nano for each in lines)
