"""An invoice as it was sent: the content of `issued/NUMBER.json`."""

from collections.abc import Iterator
from datetime import date, timedelta
from decimal import Decimal
from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from chaincode.api import Record
from chaincode.api.records import PartyId, split_party
from market.billing.customers import Customer, Utility
from market.billing.invoicing.home_month import DayFigures, Reconciliation
from market.billing.invoicing.invoice_balance import InvoiceBalance, Remainder
from market.billing.invoicing.meter_section import Metered, MeterShare
from market.billing.invoicing.neighbour_energy import NeighbourEnergy
from market.billing.invoicing.payment import InvoicePayment
from market.billing.invoicing.trade_figures import BookedTrades
from market.tariffs.home_choices import TariffChoice
from market.tariffs.invoice_lines import Invoice


class Difference(Record, frozen=True, kw_only=True):
    """A correction of an earlier month that is too small for an invoice of its own.

    Fields
    ------
    month, corrects : the first day of that month, and the number of its latest invoice
    net_cents, vat_cents, income_cents, income_vat_cents : what it adds to these totals of that invoice
    ledger_nano : what it adds to the ledger's amounts
    days : that month's days as they stand with it
    vat_treatment, income_treatment : as in `Invoice`
    trades : from format 8 on, set if it changes any of those figures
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
    vat_treatment: str | UnsetType = UNSET
    income_treatment: str | UnsetType = UNSET
    trades: BookedTrades | UnsetType = UNSET

    @property
    def total_cents(self) -> int:
        """The amount that the home pays; negative if it is paid."""
        return self.net_cents + self.vat_cents + self.income_cents + self.income_vat_cents


class DocumentKind(StrEnum):
    """The kinds of numbered documents; only an `INVOICE`, which may be a correction, bills readings."""

    INVOICE = "invoice"
    INSTALMENT = "instalment"
    CHARGE = "charge"
    CREDIT = "credit"
    CANCELLATION = "cancellation"
    REISSUE = "reissue"


class MonthPart(Record, frozen=True, kw_only=True):
    """One month's figures within an invoice that covers several months.

    In a correction, `before_cents` is what was billed for the month so far.
    """

    first: date
    last: date
    tariff: str
    invoice: Invoice
    alone_cents: int
    rebate_nano: int | None
    reconciliation: Reconciliation
    before_cents: int | UnsetType = UNSET

    @classmethod
    def of(cls, issued: "IssuedInvoice") -> "MonthPart":
        """Return the figures of an invoice of one month."""
        figures = {name: getattr(issued, name) for name in cls.__struct_fields__}
        return cls(**figures | ({"before_cents": UNSET} if issued.corrects is None else {}))


class Reissued(Record, frozen=True, kw_only=True):
    """A document's original number, and the number of its latest reissue."""

    number: int
    reissued_as: int


class PartnerMonth(Record, frozen=True, kw_only=True):
    """The statement with another utility that a document is for.

    Fields
    ------
    reference : what both utilities call it, and what its transfer quotes, such as 2026-06/east/north
    cents : the ledger's part of the total, which is all but the VAT; negative if it is owed to the partner
    """

    partner: str
    reference: str
    cents: int


class Special(Record, frozen=True, kw_only=True, omit_defaults=True):
    """The extra fields of documents other than a plain monthly invoice.

    Fields
    ------
    kind : of a reissue, that of the document which it repeats
    months : the parts of an invoice or a correction of several months
    instalments : those that it deducts, with negative amounts; `corrects` is the instalment's number
    reissued : those of the documents that it names which have another number by now
    cancels, old_date : number and date of the document that a cancellation takes back, or a reissue replaces
    is_reissued : of a cancellation, whether the next number is the reissue
    copy_of : of a reissue, the first number, under which it is paid
    first_corrects, first_payment : `corrects` and `payment` of that first document
    by : the clerk who has entered it in the console
    statement : set if it settles a month with another utility
    """

    kind: DocumentKind = DocumentKind.INVOICE
    months: tuple[MonthPart, ...] = ()
    instalments: tuple[Difference, ...] = ()
    reissued: tuple[Reissued, ...] = ()
    cancels: int | None = None
    old_date: date | None = None
    is_reissued: bool = False
    copy_of: int | None = None
    first_corrects: int | None = None
    first_payment: InvoicePayment | None = None
    by: str = ""
    statement: PartnerMonth | None = None


PLAIN: Final = Special()

ONE_VALUE: Final = 11
"""The first format whose documents name a move, and state a saving and a credit balance once and without a
sign. Older ones are drawn as they were sent.
"""

_ADDED_TO_DAYS: Final = (
    "rebate_nano",
    "estimated",
    "late_prices_nano",
    "late_sums_nano",
    "signed",
    "trades",
    "peer_to_peer",
)
"""The figures that older invoices lack, so that a difference in them is no correction."""


class PrintedNumbers(Record, frozen=True, kw_only=True, omit_defaults=True):
    """A document's printed invoice number, its printed credit note number, or both.

    `named` has the `text` of the other documents that it names, by their `number`.
    """

    invoice: str = ""
    credit_note: str = ""
    named: dict[str, str] = {}  # noqa: RUF012 - msgspec copies it

    @property
    def text(self) -> str:
        """Its numbers on one line."""
        return " / ".join(filter(None, (self.invoice, self.credit_note)))


class IssuedInvoice(Record, frozen=True, kw_only=True):
    """A home's invoice as it was sent, or a document of another `kind`.

    Fields
    ------
    number : from 1, without gaps over all homes
    first, last : the days that it is for; if a move has left no `days`, those of the invoice before
    version : from 1; a later one corrects the invoice with the number `corrects`, whose figures are `before`
    alone_cents : the total for the same metered energy at the tariff alone
    rebate_nano : what shared energy took off the tariff, without VAT; None in invoices of earlier releases
    metered : its meters, and what they have counted; None in invoices of earlier releases
    differences : small corrections of earlier months; they are not in `invoice`, which is the month's own
    format : of the folder when it was written; up to 2, days that were never opened were billed by hand
    special : left out of a plain invoice of one month; read it as `extras`
    by_official_split : set if it bills shared energy only; `metered` then counts that energy
    numbers : set where the utility has number ranges
    balance : the customer's account on the day of issue; unset in documents up to format 4
    dated_on : 31 December of the year before `issued_on`, if the clerk has chosen that as its date
    other_meters : set from format 7 on if it has shares of common or further meters
    changed_meters : in a correction, the labels of the other meters whose readings or weights have changed
    corrects_price : set in a correction that follows from a corrected price
    former_tariffs : from format 11 on, set in a correction whose customer had other tariffs before
    late_days : set from format 9 on if days have changed after the ledger's deadline
    neighbours : set from format 9 on if the home's own meter had energy from or to neighbours
    billed_by : in a correction, by month such as 2026-03, the documents whose amounts make `before_cents`;
        unset if that is only the document `corrects`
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
    payment: InvoicePayment
    metered: Metered | None = None
    differences: tuple[Difference, ...] = ()
    special: Special | UnsetType = UNSET
    by_official_split: bool | UnsetType = UNSET
    numbers: PrintedNumbers | UnsetType = UNSET
    balance: InvoiceBalance | UnsetType = UNSET
    dated_on: date | UnsetType = UNSET
    other_meters: tuple[MeterShare, ...] | UnsetType = UNSET
    changed_meters: tuple[str, ...] | UnsetType = UNSET
    corrects_price: bool | UnsetType = UNSET
    former_tariffs: tuple[TariffChoice, ...] | UnsetType = UNSET
    late_days: tuple[date, ...] | UnsetType = UNSET
    neighbours: NeighbourEnergy | UnsetType = UNSET
    billed_by: dict[str, tuple[int, ...]] | UnsetType = UNSET

    @property
    def document_date(self) -> date:
        """The date that decides its number range and its bookkeeping month; deadlines use `issued_on`."""
        return self.dated_on or self.issued_on

    @property
    def pay_cents(self) -> int:
        """The amount to pay after set-off, as of the day of issue; negative if the customer is paid.

        Every text, payment code and summary must take the amount from here. It is 0 for a reissue, which
        asks for nothing new; `as_first_issued` gives what remains of the document that it repeats.
        """
        due_cents = self.payment.due_cents
        return self.balance.pay_cents if self.balance and due_cents else due_cents

    @property
    def refund_cents(self) -> int:
        """The part of its credit that is paid out once the debit of an earlier document has arrived."""
        debit = self.balance.pending_debit if self.balance else None
        return debit.refund_cents if debit else 0

    @property
    def headline_cents(self) -> int:
        """The amount to show first: `pay_cents`, or if that is 0, what becomes of earlier documents."""
        balance = self.balance
        if self.pay_cents or not balance or self.extras.is_reissued:
            return self.pay_cents
        if balance.remainder:
            return balance.remainder.cents
        return balance.earlier_open_cents or -self.refund_cents

    @property
    def transfer_rest(self) -> Remainder | None:
        """The rest of an earlier invoice, if this document asks for its transfer."""
        remainder = self.balance.remainder if self.balance else None
        return remainder if remainder and remainder.by_transfer else None

    @property
    def corrected_numbers(self) -> list[int]:
        """The documents that have the amounts which it corrects."""
        if self.billed_by:
            return sorted({number for numbers in self.billed_by.values() for number in numbers})
        return [] if self.corrects is None else [self.corrects]

    @property
    def printed_number(self) -> str:
        """The number that people see, such as 17 or RE-2026-0001."""
        return self.numbers.text if self.numbers else str(self.number)

    def printed(self, *numbers: int | None) -> str:
        """Return the printed numbers of other documents that it names."""
        named = self.numbers.named if self.numbers else {}
        return ", ".join(named.get(str(number), str(number)) for number in numbers)

    @property
    def has_credit_note(self) -> bool:
        """Whether it has a separate part for the home's supplies, issued in the home's name."""
        is_treated = bool(self.invoice.income_treatment) and self.invoice.has_supplies
        return self.invoice.self_billed or is_treated or bool(self.numbers and self.numbers.credit_note)

    @property
    def extras(self) -> Special:
        """The fields of `special`, which are empty for a plain invoice."""
        return PLAIN if self.special is UNSET else self.special

    @property
    def kind(self) -> DocumentKind:
        """The kind of the document."""
        return self.extras.kind if self.extras.copy_of is None else DocumentKind.REISSUE

    @property
    def claim_number(self) -> int:
        """The number under which it is paid: its own, or for a reissue that of the original."""
        return self.extras.copy_of or self.number

    @property
    def months(self) -> list[date]:
        """The first days of the months whose readings it bills."""
        if self.kind is not DocumentKind.INVOICE:
            return []
        return [each.first.replace(day=1) for each in self.extras.months] or [self.first.replace(day=1)]

    def as_first_issued(self) -> "IssuedInvoice":
        """Return a reissue with the `payment` and `corrects` of its original; others are unchanged."""
        if (payment := self.extras.first_payment) is None:
            return self
        return msgspec.structs.replace(self, payment=payment, corrects=self.extras.first_corrects)

    def shares_in(self, month: date) -> list[MeterShare]:
        """Return its shares of other meters in one of its `months`."""
        return [share for share in self.other_meters or () if share.month == month]

    def of_month(self, month: date) -> "IssuedInvoice":
        """Return the invoice with the figures of only one of its `months`."""
        for part in self.extras.months:
            if part.first.replace(day=1) == month:
                days = tuple(each for each in self.days if part.first <= each.day <= part.last)
                figures = msgspec.structs.asdict(part) | {"before_cents": part.before_cents or 0}
                return msgspec.structs.replace(self, days=days, **figures)
        return self

    @property
    def asked_cents(self) -> int:
        """The amount that this invoice adds to all earlier ones; negative for a credit note."""
        others = (*self.differences, *self.extras.instalments)
        return self.invoice.total_cents - self.before_cents + sum(each.total_cents for each in others)

    @property
    def period(self) -> tuple[date, date]:
        """The first and last day that it prints, without the months that a move has taken away."""
        if self.days and self.format >= ONE_VALUE:
            return self.days[0].day, self.days[-1].day
        return self.first, self.last

    @property
    def tariff_days(self) -> list[date]:
        """The days billed at the plain tariff, outside the ledger and without sharing."""
        return [each.day for each in self.days if each.by_tariff_nano is not None]

    @property
    def late_price_days(self) -> list[date]:
        """The days that it bills by spot prices which came after the ledger's bills."""
        return [each.day for each in self.days if each.late_prices_nano is not msgspec.UNSET]

    @property
    def month(self) -> str:
        """The invoiced month, or the first of several, such as 2026-03."""
        return f"{self.first:%Y-%m}"

    @property
    def home(self) -> str:
        """The home's name in readings."""
        return split_party(self.party_id)[1]

    @property
    def reference(self) -> str:
        """The reference of the invoice's payment, at the bank and on the ledger."""
        return f"invoice-{self.number}"

    @property
    def left_out(self) -> list[date]:
        """The days between its first and last that it does not bill; a correction may skip whole months."""
        first, last = self.period
        days = [first + timedelta(days=more) for more in range((last - first).days)]
        if self.extras.months and self.extras.months[0].before_cents is not UNSET:
            months = {
                each.first.replace(day=1)
                for each in self.extras.months
                if self.of_month(each.first.replace(day=1)).days
            }
            days = [day for day in days if day.replace(day=1) in months]
        return sorted(set(days) - {each.day for each in self.days}) if self.days else []

    def changed_days(self) -> Iterator[tuple[DayFigures, DayFigures]]:
        """Yield the days that a correction changes, before and after."""
        before = {each.day: each for each in self.before_days}
        for after in self.days:
            earlier = before.get(after.day, after)
            added = {name: getattr(after, name) for name in _ADDED_TO_DAYS}
            if msgspec.structs.replace(earlier, **added) != after:
                yield earlier, after
