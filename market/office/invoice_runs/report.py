"""The report of a run of invoices, and the state that one run leaves for the next."""

import secrets
from collections import Counter
from contextlib import suppress
from datetime import date
from typing import Final, NamedTuple, Self

import msgspec
from msgspec.structs import replace

from identity import files
from market.billing.bank.claims import OpenItem
from market.billing.bank.sepa import PaymentWay, way_of
from market.billing.bills.key import BillingError, damaged_file
from market.billing.index import stamp_of
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import state_format
from market.storage.agenda import DONE, INCOMPLETE, Duty, DutyResult, NoteKind
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.size_cache import SizeCache
from wattloom.messages import Message, Text, join_messages, joined, prefixed, year_and_month

LAST_RUN: Final = "last-run.json"

CHANGED: Final = "changed"
"""A marker file: a day of an invoiced month was billed again, or a payment waits for its bank file."""


class Document(msgspec.Struct, frozen=True, kw_only=True):
    """The summary of an invoice or a correction; amounts are positive where the home pays.

    The family's pages, the console, the commands and the API all take a document's amounts from here.

    Fields
    ------
    month, last_month : the first day of its month; and of its last, if it has several
    asked_cents, due_cents : the amount that it adds to earlier invoices, and the part of it that is due
        through the bank before any set-off
    pay_cents, way : the amount to pay after set-off, and how it is paid; None in reports of earlier releases
    refund_cents : the part of a credit that is paid out only after the debit of an earlier document
    rest_cents : what it asks to be paid of earlier documents; this is in none of its other amounts
    differences_cents : the part of `asked_cents` that corrects earlier months
    tariff_days : how many of its days are billed by the tariff, without sharing
    cancels : the document that a cancellation takes back, or a reissue replaces
    printed : its numbers in the ranges of invoices and credit notes, if there are ranges
    corrected : the documents whose amounts it corrects, unless that is only `corrects`
    """

    number: int
    home: str
    month: date
    corrects: int | None
    asked_cents: int
    due_cents: int
    due_on: date
    differences_cents: int
    tariff_days: int
    kind: DocumentKind = DocumentKind.INVOICE
    last_month: date | None = None
    cancels: int | None = None
    printed: str | msgspec.UnsetType = msgspec.UNSET
    pay_cents: int | None = None
    way: PaymentWay | None = None
    corrected: list[int] | msgspec.UnsetType = msgspec.UNSET
    refund_cents: int = 0
    rest_cents: int = 0

    @classmethod
    def of(cls, issued: IssuedInvoice) -> "Document":
        """Return an invoice's summary."""
        remainder = issued.balance.remainder if issued.balance else None
        return cls(
            number=issued.number,
            home=issued.home,
            month=issued.first.replace(day=1),
            corrects=issued.corrects,
            asked_cents=issued.asked_cents,
            due_cents=issued.payment.due_cents,
            due_on=issued.due_on,
            differences_cents=sum(each.total_cents for each in issued.differences),
            tariff_days=len(issued.tariff_days),
            kind=issued.kind,
            last_month=last if (last := issued.last.replace(day=1)) > issued.first else None,
            cancels=issued.extras.cancels,
            printed=issued.numbers.text if issued.numbers else msgspec.UNSET,
            pay_cents=issued.pay_cents,
            way=way_of(issued),
            corrected=issued.corrected_numbers if issued.billed_by else msgspec.UNSET,
            refund_cents=issued.refund_cents,
            rest_cents=remainder.cents if remainder else 0,
        )

    def as_it_stands(self, item: OpenItem | None) -> Self:
        """Return it with today's set-off, which later documents, payments and returns may have changed."""
        if item is None:
            return self
        set_off_cents = item.set_off_cents - max(item.after_debit_cents, 0)
        if set_off_cents * self.due_cents <= 0:  # an overpayment that pays other invoices is not its own
            set_off_cents = 0
        refund_cents = max(-item.after_debit_cents, 0) if self.due_cents < 0 else 0
        pay_cents = self.due_cents - set_off_cents
        return replace(self, pay_cents=pay_cents, refund_cents=refund_cents, rest_cents=item.rest_cents)

    @property
    def by_bank_cents(self) -> int:
        """The amount that is paid through the bank, at once or after a debit."""
        pay_cents = self.due_cents if self.pay_cents is None else self.pay_cents
        return pay_cents - self.refund_cents

    @property
    def set_off_cents(self) -> int:
        """The part of its amount that is set off against other documents."""
        return self.due_cents - self.by_bank_cents

    @property
    def kept_cents(self) -> int:
        """The earnings that stay in the home's account; negative if earlier ones pay for this invoice."""
        return self.due_cents - self.asked_cents if self.kind is DocumentKind.INVOICE else 0

    @property
    def is_correction(self) -> bool:
        """Whether it corrects the readings or days of an invoice."""
        return self.kind is DocumentKind.INVOICE and self.corrects is not None


class Held(msgspec.Struct, frozen=True, kw_only=True):
    """An invoice or correction that is held back: its home, its month, and the reasons."""

    home: str
    month: date
    reasons: list[str]


class Pending(msgspec.Struct, frozen=True, kw_only=True):
    """An amount of a home and month that is not yet invoiced or paid out; positive if the home pays."""

    home: str
    month: date
    cents: int


class ProposedRefund(msgspec.Struct, frozen=True, kw_only=True):
    """The credit of a customer who has left, without its sign.

    Fields
    ------
    invoices : the numbers to give to `wattloom market refund`
    owes_cents : the debts of the same customer that this credit has not been set off against
    """

    home: str
    cents: int
    invoices: list[int]
    owes_cents: int = 0


class RunReport(msgspec.Struct, frozen=True, kw_only=True):
    """The report of a run of invoices, or of its preview; months are given by their first day.

    Fields
    ------
    through : the last month that the run invoices
    is_finished : False while the run is writing, and if it was interrupted
    small : differences that wait for the home's next invoice
    unpaid : earnings that are still in the account of a home that has left
    refunds : the credit of customers who have left, which no bank file pays out unless a clerk refunds it
    notes : days that are not invoiced, and sums that do not balance
    warnings : details that invoices lack, and days whose bills are about to change
    messages : by their text, the notes, warnings and reasons that pages can translate and link
    uneven_accounts : homes whose account a clerk must even out; `warnings` say how
    payments_waiting : why payments are in no bank file
    payments_ready : of a preview, the numbers of the documents whose payments a run would put into bank files
    bank_files : names of the bank files that it has written
    bank_numbers : the invoices whose bank files a later run has begun to write; kept until a run has reported
        those files
    open_months : months that later runs must check again, however old they are
    by_hand : months whose closed days an earlier release has left to the clerk
    example_months : invoiced months with prices like the example's, about which a person must decide
    invoiced_later : the number of homes whose quarter or year is not over
    """

    today: date
    through: date
    is_preview: bool = False
    is_finished: bool = True
    invoices: list[Document] = []
    held: list[Held] = []
    small: list[Pending] = []
    unpaid: list[Pending] = []
    refunds: list[ProposedRefund] = []
    notes: list[str] = []
    warnings: list[str] = []
    messages: dict[str, Message] = {}
    uneven_accounts: list[str] = []
    payments_waiting: list[str] = []
    payments_ready: list[int] = []
    bank_files: list[str] = []
    open_months: list[date] = []
    by_hand: list[date] = []
    example_months: list[date] = []
    invoiced_later: int = 0
    bank_numbers: list[int] | msgspec.UnsetType = msgspec.UNSET

    def keep(self, text: Text) -> str:
        """Return the English text for one of the report's lists, and keep its message for pages."""
        english = str(text)
        if isinstance(text, Message):
            self.messages[english] = text
        return english

    def message_for(self, text: str) -> Text:
        """Return the message of a text in the report; the text itself if an earlier release has stored it."""
        return self.messages.get(text, text)

    def add_warning(self, *warnings: Text) -> None:
        """Add to the `warnings`."""
        self.warnings.extend(map(self.keep, warnings))

    def add_note(self, *notes: Text) -> None:
        """Add to the `notes`."""
        self.notes.extend(map(self.keep, notes))

    @property
    def to_collect_cents(self) -> int:
        """The sum that the run's documents ask for after set-off."""
        return sum(max(each.by_bank_cents, 0) for each in self.invoices)

    @property
    def to_pay_out_cents(self) -> int:
        """The sum that the run's documents pay out after set-off, without its sign."""
        return sum(max(-each.by_bank_cents, 0) for each in self.invoices)

    def cents_by(self, way: str) -> int:
        """Return the part of these sums that is paid in one `PaymentWay`, without its sign."""
        return sum(abs(each.by_bank_cents + each.refund_cents) for each in self.invoices if each.way == way)

    @property
    def after_debits_cents(self) -> int:
        """The part of `to_pay_out_cents` that waits for the debits of earlier documents."""
        return sum(each.refund_cents for each in self.invoices)

    def counts_by_month(self) -> list[Message]:
        """Return the number of invoices and corrections of each month that has any."""
        written = Counter(each.month for each in self.invoices)
        corrections = Counter(each.month for each in self.invoices if each.is_correction)
        return [
            Message(
                "%(month)s: %(count)s invoices, %(corrections)s of them corrections",
                month=year_and_month(month),
                count=count,
                corrections=corrections[month],
            )
            for month, count in sorted(written.items())
        ]

    def duty_result(self) -> DutyResult:
        """Return the run's entry in the journal; it is incomplete if an invoice is held back."""
        parts = list[Text](self.counts_by_month())
        for held in self.held:
            subject = joined([year_and_month(held.month), held.home])
            parts.append(prefixed(subject, self.message_for(held.reasons[0])))
        if self.small:
            parts.append(
                Message("%(count)s small differences wait for the next invoice", count=len(self.small))
            )
        if homes := ", ".join(each.home for each in self.unpaid):
            parts.append(Message("have left, and have earnings to get: %(homes)s", homes=homes))
        if homes := ", ".join(each.home for each in self.refunds):
            parts.append(Message("have left, and need a refund: %(homes)s", homes=homes))
        if homes := ", ".join(self.uneven_accounts):
            parts.append(Message("accounts need a clerk, see Invoices: %(homes)s", homes=homes))
        if not (note := join_messages([*parts, *map(self.message_for, self.notes)])):
            return DutyResult(Message("no invoices: nothing is new"), kind=NoteKind.NO_INVOICES)
        return DutyResult(note, INCOMPLETE if self.held else DONE)


def last_run(town: Town) -> RunReport | None:
    """Return the report of the last run, finished or not, or None; raise `BillingError` if it is damaged."""
    file = town.invoices / LAST_RUN
    try:
        return msgspec.json.decode(file.read_bytes(), type=RunReport)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError as error:
        raise damaged_file(file, error) from error


class UnfinishedRun(NamedTuple):
    """A run that is writing or was interrupted: its day, and the numbers of its invoices."""

    today: date
    numbers: range


def unfinished_run(town: Town, cache: SizeCache) -> UnfinishedRun | None:
    """Return the last run, unless it is finished; raise `BillingError` if its report is damaged."""

    def read() -> UnfinishedRun | None:
        run = last_run(town)
        if run is None or run.is_finished:
            return None
        first = min((each.number for each in run.invoices), default=1)
        return UnfinishedRun(run.today, range(first, first + len(run.invoices)))

    return cache.get("unfinished run", stamp_of(town.invoices / LAST_RUN), read)


def keep_run(town: Town, run: RunReport) -> None:
    """Store a run as the last one; the caller holds the lock `writing`."""
    state_format(town.invoices)
    files.replace(town.invoices / LAST_RUN, msgspec.json.encode(run), mode=files.PRIVATE)


def invoiced_through(town: Town, records: Records) -> date | None:
    """Return the newest month for which the service or a clerk has begun a run."""
    entry = records.last_of(Duty.INVOICES)
    last = last_run(town)
    months = [] if entry is None else [town.settings.calendar.day(entry.subject_s)]
    return max([*months, *([last.through] if last else [])], default=None)


def note_change(town: Town, records: Records, day: date) -> None:
    """Leave a marker for the next run that a day has changed, if its month is already invoiced."""
    through = None
    with suppress(BillingError):  # the next run reports it; bills go on
        through = invoiced_through(town, records)
    if through is not None and day < months_later(through, 1) and town.invoices.is_dir():
        ask_for_run(town)


def ask_for_run(town: Town) -> None:
    """Write the marker file that makes the service start an invoice run after the next morning's bills."""
    files.replace(town.invoices / CHANGED, secrets.token_hex(8).encode(), mode=files.PRIVATE)


def last_change(town: Town) -> bytes | None:
    """Return the token that `note_change` last wrote; None if a run has handled it since."""
    try:
        return (town.invoices / CHANGED).read_bytes()
    except FileNotFoundError:
        return None
