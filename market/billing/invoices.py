"""Invoices of a month: numbered documents, their corrections, and what the bank still has to move.

A number is used once, and none is left out. A correction is a new document with the whole month's figures: it
asks for the difference to the version before.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta
from decimal import Decimal

import msgspec

from chaincode.accounts.records import Account
from chaincode.api import Record
from chaincode.api.records import PartyId, split_party
from market.billing.balance import Balance, find_imbalances, sum_up
from market.billing.billed import BilledPeriod
from market.billing.customers import Customer, Customers, Utility
from market.billing.home_month import DayFigures, HomeMonth, Reconciliation, bill_month
from market.billing.payment import Payment, split_payment
from market.local_time import day_after, day_start_s, local_time
from market.tariffs.invoice import Delivered, Invoice, make_invoice
from market.tariffs.tariff import Tariff


class Difference(Record, frozen=True, kw_only=True):
    """What a correction of an earlier month adds, where that is too little for an invoice of its own.

    Fields
    ------
    month, corrects : the first day of that month, and the number of its latest invoice
    net_cents, vat_cents, income_cents, income_vat_cents : what it adds to these totals of that invoice
    ledger_nano : what it adds to the ledger's amounts
    days : that month's days as they stand with it
    """

    month: date
    corrects: int
    net_cents: int
    vat_percent: Decimal
    vat_cents: int
    income_cents: int
    income_vat_cents: int = 0
    ledger_nano: int
    days: tuple[DayFigures, ...]

    @property
    def total_cents(self) -> int:
        """What the home pays for it; negative: is paid."""
        return self.net_cents + self.vat_cents + self.income_cents + self.income_vat_cents


class IssuedInvoice(Record, frozen=True, kw_only=True):
    """A home's invoice of a month as it was sent.

    Fields
    ------
    number : from 1, without gaps over all homes
    first, last : the days that it is for; if a move has left no `days`, those of the invoice before
    version : from 1; a later one corrects the invoice with the number `corrects`, whose figures are `before`
    alone_cents : the total for the same metered energy at the tariff alone
    rebate_nano : what shared energy took off the tariff, without VAT; None in invoices of earlier releases
    differences : small corrections of earlier months; they are not in `invoice`, which is the month's own
    format : of the folder when it was written; up to 2, days that were never opened were billed by hand
    """

    format: int = 2
    number: int
    party_id: PartyId
    first: date
    last: date
    version: int = 1
    corrects: int | None = None
    before_cents: int = 0
    before_days: tuple[DayFigures, ...] = ()
    issued_on: date
    due_on: date
    utility: Utility
    customer: Customer
    tariff: str
    invoice: Invoice
    alone_cents: int
    rebate_nano: int | None = None
    reconciliation: Reconciliation
    days: tuple[DayFigures, ...]
    payment: Payment
    differences: tuple[Difference, ...] = ()

    @property
    def asked_cents(self) -> int:
        """What this document adds to all earlier ones; negative: it is a credit note."""
        return (
            self.invoice.total_cents - self.before_cents + sum(each.total_cents for each in self.differences)
        )

    @property
    def tariff_days(self) -> list[date]:
        """The days that it bills by the tariff, off the ledger and without sharing."""
        return [each.day for each in self.days if each.by_tariff_nano is not None]

    @property
    def month(self) -> str:
        """Such as 2026-03."""
        return f"{self.first:%Y-%m}"

    @property
    def home(self) -> str:
        """The home's name in readings."""
        return split_party(self.party_id)[1]

    @property
    def reference(self) -> str:
        """Names the invoice's payment at the bank and on the ledger."""
        return f"invoice-{self.number}"

    @property
    def left_out(self) -> list[date]:
        """The days between its first and last that it does not bill."""
        days = (self.first + timedelta(days=more) for more in range((self.last - self.first).days))
        return sorted(set(days) - {each.day for each in self.days}) if self.days else []

    def differs_from(self, month: HomeMonth) -> bool:
        """Tell whether the total, or what the home's meter has counted on a day, is another now.

        What neighbours' corrections move below a cent waits for the next one.
        """
        metered = [(each.day, each.metered_wh) for each in self.days]
        return self.invoice.total_cents != month.invoice.total_cents or metered != [
            (each.day, each.metered_wh) for each in month.days
        ]

    def changed_days(self) -> Iterator[tuple[DayFigures, DayFigures]]:
        """Yield the days that a correction changes, before and after."""
        before = {each.day: each for each in self.before_days}
        for after in self.days:
            told = before.get(after.day, after)
            if msgspec.structs.replace(told, rebate_nano=after.rebate_nano) != after:  # older ones have none
                yield told, after


@dataclass(frozen=True, slots=True, eq=False)
class NewInvoice:
    """An invoice to be stored, with the figures of each slot."""

    issued: IssuedInvoice
    figures: HomeMonth


@dataclass(frozen=True, slots=True)
class MonthOfInvoices:
    """A month's new invoices, and what is still to be done about it.

    Attributes
    ----------
    wrong : by home, why it gets no invoice yet: what is missing, or what does not fit
    imbalances : by day, what does not add up between homes
    balance : the sums over all homes whose month is complete
    """

    new: list[NewInvoice]
    wrong: dict[str, list[str]]
    imbalances: dict[date, list[str]]
    balance: Balance


def make_month(
    first: date,
    *,
    tariff: Tariff,
    customers: Customers,
    billed: Sequence[BilledPeriod],
    accounts: Mapping[str, Account],
    issued: Sequence[IssuedInvoice],
    today: date,
    closed: Container[date] = (),
    after_number: int = 0,
) -> MonthOfInvoices:
    """Return a month's new invoices and corrections; none if nothing has changed.

    A home with a missing or wrong day gets no invoice yet, and holds up no other.

    Parameters
    ----------
    first : the month's first day
    billed : the periods of the month, of all homes; see `read_billed`
    accounts : by party id, as they stand now; what homes have locked or spent is not paid out
    issued : every invoice that was sent for this month, and the latest one of each home
    closed : days that were never opened on the ledger; it cannot bill them, so invoices leave them out
    after_number : numbers up to it are taken, even if their invoices were lost

    Raises
    ------
    NoPrice : the tariff does not cover the month
    """
    by_home: dict[str, list[BilledPeriod]] = {name: [] for name in customers.homes}
    for each in sorted(billed, key=lambda each: each.bill.slot_start_s):
        by_home.setdefault(each.statement.home, []).append(each)
    months: dict[str, HomeMonth] = {}
    wrong: dict[str, list[str]] = {}
    for name, periods in sorted(by_home.items()):
        found = _bill_home(first, tariff, customers.homes.get(name), periods, closed)
        if isinstance(found, HomeMonth):
            months[name] = found
        elif found:
            wrong[name] = found
    new: list[NewInvoice] = []
    number = max([after_number, *(each.number for each in issued)])
    for name, month in months.items():
        sent = sorted((each for each in issued if each.home == name), key=lambda each: each.number)
        before = next((each for each in reversed(sent) if each.month == f"{first:%Y-%m}"), None)
        if before is not None and not before.differs_from(month):
            continue
        number += 1
        document = IssuedInvoice(
            number=number,
            party_id=month.party_id,
            first=month.days[0].day,
            last=month.days[-1].day,
            version=1 if before is None else before.version + 1,
            corrects=None if before is None else before.number,
            before_cents=0 if before is None else before.invoice.total_cents,
            before_days=() if before is None else before.days,
            issued_on=today,
            due_on=today + timedelta(days=customers.utility.pay_within_days),
            utility=customers.utility,
            customer=customers.homes[name],
            tariff=tariff.name,
            invoice=month.invoice,
            alone_cents=make_invoice(tariff, _alone(month.delivered)).total_cents,
            rebate_nano=month.rebate_nano,
            reconciliation=month.reconciliation,
            days=month.days,
            payment=_payment_of(month, before, sent, accounts, has_bank=bool(customers.homes[name].iban)),
        )
        new.append(NewInvoice(document, month))
    balance = sum_up(month.days for month in months.values())
    return MonthOfInvoices(new, wrong, find_imbalances(tariff, billed, customers.homes), balance)


def _bill_home(
    first: date,
    tariff: Tariff,
    customer: Customer | None,
    periods: Sequence[BilledPeriod],
    closed: Container[date],
) -> HomeMonth | list[str]:
    """Return a home's month, or why there is none; nothing if the home was not there."""
    if customer is None:
        return ["is billed on the ledger, but is not in the file of customers; add it"]
    if not (days := [day for day in _days_of(first, customer) if day not in closed]):
        return []
    start_s, end_s = (day_start_s(day, tariff.zone) for day in (days[0], days[-1] + timedelta(days=1)))
    periods = [each for each in periods if start_s <= each.period.slot_start_s < end_s]
    if obstacles := list(_obstacles(tariff, start_s, end_s, periods, closed)):
        return obstacles
    month = bill_month(tariff, periods)
    return list(month.wrong) or month


def _payment_of(
    month: HomeMonth,
    before: IssuedInvoice | None,
    sent: Sequence[IssuedInvoice],
    accounts: Mapping[str, Account],
    *,
    has_bank: bool,
) -> Payment:
    """Return what is to be moved beyond the version before."""
    total_cents, billed_nano = month.invoice.total_cents, month.reconciliation.ledger_nano
    if before is not None:
        total_cents -= before.invoice.total_cents
        billed_nano -= before.reconciliation.ledger_nano
    left_nano = sent[-1].payment.left_nano if sent else 0
    return split_payment(
        total_cents,
        billed_nano,
        accounts.get(month.party_id),
        open_nano=month.open_nano,
        left_nano=left_nano,
        set_off_cents=sent[-1].payment.set_off_cents if sent else 0,
        has_bank=has_bank,
    )


def _days_of(first: date, customer: Customer) -> list[date]:
    """Return the month's days on which a home is with the utility."""
    end = date(first.year + first.month // 12, first.month % 12 + 1, 1)
    days = (first + timedelta(days=number) for number in range((end - first).days))
    return [day for day in days if customer.is_there(day)]


def _obstacles(
    tariff: Tariff, at_s: int, end_s: int, periods: Sequence[BilledPeriod], closed: Container[date]
) -> Iterator[str]:
    """Yield each stretch of days that the ledger has not billed, and what makes a period unusable."""
    for each in periods:
        while _day(tariff, at_s) in closed:
            at_s = day_after(at_s, tariff.zone)
        if each.period.slot_start_s > at_s:
            yield _gap(tariff, at_s, each.period.slot_start_s)
        at_s = each.period.end_s
        if each.period.slot_s != periods[0].period.slot_s:
            yield f"{_day(tariff, each.period.slot_start_s)}: has slots of another length than earlier days"
        if mismatch := each.mismatch():
            yield f"{_day(tariff, each.period.slot_start_s)}: {mismatch}"
    if at_s < end_s:
        yield _gap(tariff, at_s, end_s)


def _gap(tariff: Tariff, start_s: int, end_s: int) -> str:
    first, last = _day(tariff, start_s), _day(tariff, end_s - 1)
    days = first if first == last else f"{first} to {last}"
    return f"{days}: the ledger has no bill; settle these readings first"


def _day(tariff: Tariff, at_s: int) -> date:
    return local_time(at_s, tariff.zone).date()


def _alone(delivered: Delivered) -> Delivered:
    alone = Delivered.alone(delivered.slot_start_s, delivered.slot_s, delivered.metered_wh)
    return replace(alone, places=delivered.places)
