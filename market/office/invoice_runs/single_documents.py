"""What a clerk writes between runs: a charge or credit, a cancellation, a reissue, and a home's terms.

Each returns what it would write, and stores that only with `write`. The next run takes payments to the bank.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.accounts.records import DebtLine
from market.billing.bank.account_terms import terms_under
from market.billing.bank.invoice_balances import with_balances
from market.billing.bank.next_files import read_invoices
from market.billing.bills.key import BillingError
from market.billing.customers import Customer, Customers, partner_account
from market.billing.invoicing import invoice_terms as stored_terms
from market.billing.invoicing import other_documents as others
from market.billing.invoicing.invoice_terms import PERIOD_MONTHS, HomeTerms, InvoicePeriod
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.months import DAY
from market.billing.invoicing.numbering import (
    issued_numbers,
    last_number,
    note_written,
    require_resumed,
    writing,
)
from market.billing.invoicing.partner_documents import make_partner_document
from market.billing.invoicing.ranges import NumberRanges
from market.billing.invoicing.table_files import read_table
from market.billing.vat import TREATMENTS, charged_percent
from market.corrections.amounts.differences import changes_of, standing_of
from market.office.changes.change_log import author_of, command_user, log_action
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.old_records import note_last_invoice
from market.office.invoice_runs.report import ask_for_run
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from market.typed_numbers import PERCENT, parse_cents, parse_number
from market.units import money

TIMEOUT_S: Final = 5.0
MAX_TEXT: Final = 140
MAX_DAYS_BACK: Final = 3 * 366


class DocumentRefused(BillingError):
    """A clerk's entry cannot be used."""


class TermsOfHome(msgspec.Struct, frozen=True, kw_only=True):
    """The invoice terms currently in force for a home.

    Fields
    ------
    is_own_period : whether the period is the home's own, or the market's
    instalments_from : the first day of the first month with an instalment
    mean_cents : what a month has cost, by up to twelve invoiced months; None without an invoice
    credit_limit : on the ledger, in whole units of the currency
    """

    home: str
    period: InvoicePeriod
    is_own_period: bool
    instalment_cents: int
    instalments_from: date | None
    mean_cents: int | None
    credit_limit: int


def cents_of(text: str) -> int:
    """Return the cents of an amount as it is typed."""
    if (cents := parse_cents(text, below=10**6)) is None:
        raise DocumentRefused("Write an amount such as 12.50, without a sign, and below a million.")
    return cents


def percent_of(text: str) -> Decimal | None:
    """Return a rate of VAT as it is typed; None if it is empty."""
    percent = parse_number(text, decimals=2, units=PERCENT)
    if text.strip() and (percent is None or percent.is_signed() or percent >= 100):
        raise DocumentRefused("Write the rate of VAT as a number such as 20, or 0 for none.")
    return percent


def _texts(terms: HomeTerms) -> dict[str, str]:
    instalment = money(terms.instalment_cents) if terms.instalment_cents else ""
    return {"invoice_period": terms.period or "", "instalment": instalment}


@dataclass(frozen=True, slots=True)
class DocumentService:
    """Writes a clerk's single documents. If a method raises `BillingError`, it has changed nothing.

    Set `has_lock` if the caller already holds the lock of the invoice folder.
    """

    town: Town
    records: Records
    today: date
    by: str = ""
    has_lock: bool = False

    def charge(
        self,
        home: str,
        text: str,
        net_cents: int,
        *,
        vat_percent: Decimal | None = None,
        day: date | None = None,
        invoice: int | None = None,
        write: bool = False,
    ) -> list[IssuedInvoice]:
        """Charge a home, or credit it a negative amount; a credit may belong to an `invoice`."""
        text = " ".join(text.split())
        day = day or self.today
        if not 0 < len(text) <= MAX_TEXT or not text.isprintable():
            raise DocumentRefused("Say what it is for, in at most %(most)s letters.", most=MAX_TEXT)
        if not net_cents:
            raise DocumentRefused("The amount is zero. Write one such as 12.50.")
        if not self.today - timedelta(days=MAX_DAYS_BACK) <= day <= self.today:
            raise DocumentRefused("Name a day of the last three years, up to today.")
        with self._turn(write) as customers:
            heading, sent = self._heading(customers, home)
            tariff = self.town.tariff(before=self.today + DAY)
            old = None
            if invoice is not None:
                old = next((each for each in sent if each.number == invoice), None)
                if old is None or net_cents > 0 or old.kind is DocumentKind.CANCELLATION:
                    raise DocumentRefused("Only a credit can name an invoice, and only one of its home.")
                self._require_same_customer(heading.customer, old)
            if vat_percent is None:
                vat_percent = (
                    old.invoice.vat_percent if old else charged_percent(heading.utility, tariff, day)
                )
            new = others.make_charge(
                heading, text, net_cents, vat_percent=vat_percent, currency=tariff.currency, day=day
            )
            new = replace(new, corrects=old.claim_number if old else None)
            gone = others.cancelled(sent)
            for document in (
                each for each in sent if each.issued_on == self.today and each.number not in gone
            ):
                if (document.invoice, document.first, document.corrects) == (new.invoice, day, new.corrects):
                    raise DocumentRefused(
                        "The same was written today as number %(number)s. For another, change the text.",
                        number=document.number,
                    )
            return self._keep([others.with_reissues(new, sent)], write)

    def statement(
        self, partner: str, month: date, lines: Sequence[DebtLine], *, write: bool = False
    ) -> IssuedInvoice:
        """Invoice the lines of a month's statement with another utility, unless that has been done."""
        account = partner_account(partner)
        with self._turn(write) as customers:
            if account in customers.homes or self.records.household(account) is not None:
                raise DocumentRefused(
                    "A home is named %(name)s, as the partner's account would be.", name=account
                )
            heading, sent = self._heading(customers, account)
            gone = others.cancelled(sent)
            for document in sent:
                if (
                    document.extras.statement
                    and document.first == month
                    and document.claim_number not in gone
                ):
                    raise DocumentRefused(
                        "This month has the document %(number)s already.", number=document.printed_number
                    )
            currency = self.town.tariff().currency
            new = make_partner_document(heading, partner, customers.partners[partner], month, lines, currency)
            if new is None:
                raise DocumentRefused("This month has nothing to invoice.")
            return self._keep([new], write)[0]

    def cancel(self, number: int, *, write: bool = False) -> list[IssuedInvoice]:
        """Cancel a charge, a credit or an instalment for good."""
        with self._turn(write) as customers:
            heading, sent, old = self._standing(customers, number)
            if old.extras.kind is DocumentKind.INVOICE:
                raise DocumentRefused(
                    "Invoice %(number)s bills readings. Correct the readings or the move, reissue it, or "
                    "write a credit.",
                    number=number,
                )
            for document in (each for each in sent if each.months):
                if any(one.corrects == old.claim_number for one in document.extras.instalments):
                    raise DocumentRefused(
                        "Invoice %(number)s has deducted this instalment, so it stays.",
                        number=document.number,
                    )
            gone = others.cancelled(sent)
            for document in (each for each in sent if each.kind is DocumentKind.CREDIT):
                if document.corrects == old.claim_number and document.number not in gone:
                    raise DocumentRefused(
                        "Credit %(number)s belongs to this document. Cancel that first.",
                        number=document.number,
                    )
            changes = changes_of(sent)[number]
            return self._keep([others.make_cancellation(heading, old, changes, is_reissued=False)], write)

    def reissue(self, number: int, *, write: bool = False) -> list[IssuedInvoice]:
        """Cancel a document, and issue it again with today's names, addresses and VAT IDs."""
        with self._turn(write) as customers:
            heading, sent, old = self._standing(customers, number)
            new = others.make_reissue(heading._replace(number=heading.number + 1), old)
            if (new.customer, new.utility) == (old.customer, old.utility):
                raise DocumentRefused(
                    "Names, addresses and VAT IDs are still as on invoice %(number)s. Change the customer "
                    "first.",
                    number=number,
                )
            own = new.invoice.income_treatment
            needs_id = new.has_credit_note and TREATMENTS[own].needs_ids if own else new.invoice.self_billed
            if needs_id and not (new.customer.vat_id and new.customer.address):
                raise DocumentRefused("Self-billing needs the customer's VAT ID and address.")
            cancellation = others.make_cancellation(heading, old, changes_of(sent)[number], is_reissued=True)
            return self._keep([cancellation, new], write)

    def terms(self, home: str) -> TermsOfHome:
        """Return a home's invoice terms."""
        if self.records.household(home) is None:
            self._customer(customers_of(self.town, self.records), home)
        return self._shown(home, self._read_terms().homes.get(home, HomeTerms()))

    def set_terms(
        self,
        home: str,
        period: InvoicePeriod | None,
        instalment_cents: int,
        *,
        write: bool = False,
        by: ChangeAuthor | None = None,
    ) -> TermsOfHome:
        """Set a home's invoice period (None: the market's) and its instalment, starting this month.

        The log of changes names `by`, or else the user of this process.
        """
        with self._turn(write) as customers:
            self._customer(customers, home)
            terms = self._read_terms()
            if instalment_cents and (period or terms.period) == "month":
                raise DocumentRefused(
                    "Instalments need invoices by quarter or year. Choose one, or an instalment of 0."
                )
            old = terms.homes.get(home, HomeTerms())
            first = old.instalments_from or self.today.replace(day=1)
            own = HomeTerms(
                period=period,
                instalment_cents=instalment_cents,
                instalments_from=first if instalment_cents else None,
            )
            if write:
                stored_terms.write_terms(self.town.invoices, {**terms.homes, home: own})
                log_action(
                    self.records, by or command_user(), ChangeSubject.TERMS, home, _texts(old), _texts(own)
                )
            return self._shown(home, own)

    def _read_terms(self) -> stored_terms.InvoiceTerms:
        return stored_terms.read_terms(self.town.invoices, self.town.settings.day.invoice_period)

    def _shown(self, home: str, own: HomeTerms) -> TermsOfHome:
        sent = documents_of(self.town.invoices, home)
        period = own.period or self._read_terms().period
        months = sorted({month for each in sent for month in each.months})[-12:]
        standings = [found for month in months if (found := standing_of(sent, month)) and found.days]
        days = sum(len(each.days) for each in standings)
        cents = sum(each.total_cents for each in standings)
        return TermsOfHome(
            home=home,
            period=period,
            is_own_period=own.period is not None,
            instalment_cents=own.instalment_cents,
            instalments_from=own.instalments_from,
            mean_cents=round(cents * 365 / 12 / days) if days else None,
            credit_limit=self.town.settings.credit * PERIOD_MONTHS[period],
        )

    @contextmanager
    def _turn(self, write: bool) -> Iterator[Customers]:
        """Yield the customers. With `write`, first take the folder's lock and clean up after any crash."""
        from market.billing.invoicing.documents import remove_unsent  # loads slowly

        folder = self.town.invoices
        customers = customers_of(self.town, self.records)
        with writing(folder, patience_s=TIMEOUT_S) if write and not self.has_lock else nullcontext():
            require_resumed(folder)
            if write:
                self.records.require_writable()  # the work must be recorded in the change log
                remove_unsent(folder)
                finish_reissue(folder, customers)
            yield customers

    @staticmethod
    def _customer(customers: Customers, home: str) -> Customer:
        if (customer := customers.holder_of(home)) is None:
            raise DocumentRefused("%(home)s has no customer. Enter one first.", home=home[:80])
        return customer

    def _heading(self, customers: Customers, home: str) -> tuple[others.Heading, list[IssuedInvoice]]:
        """Return the heading for a home's next document, and the home's existing documents."""
        folder = self.town.invoices
        customer = self._customer(customers, home)
        sent = documents_of(folder, home)
        number = last_number(folder) + 1
        before = sent[-1].payment if sent else None
        return others.Heading(
            number, self.today, self.town.party(home), customers.utility, customer, before
        ), sent

    def _standing(
        self, customers: Customers, number: int
    ) -> tuple[others.Heading, list[IssuedInvoice], IssuedInvoice]:
        """Return the results of `_heading`, and the document `number` if it can still be cancelled."""
        if number not in issued_numbers(self.town.invoices):
            raise DocumentRefused("There is no invoice %(number)s.", number=number)
        [old] = read_invoices(self.town.invoices, [number])
        heading, sent = self._heading(customers, old.home)
        if old.kind is DocumentKind.CANCELLATION:
            raise DocumentRefused("Number %(number)s is a cancellation, which stays.", number=number)
        if number not in {each.number for each in sent}:
            raise DocumentRefused(
                "The PDF of invoice %(number)s is missing. Restore it from a backup.", number=number
            )
        if newer := [each.number for each in sent if each.extras.cancels == number]:
            raise DocumentRefused(
                "Invoice %(number)s is cancelled already; see number %(newer)s.",
                number=number,
                newer=newer[-1],
            )
        self._require_same_customer(heading.customer, old)
        return heading, sent, old

    @staticmethod
    def _require_same_customer(customer: Customer, old: IssuedInvoice) -> None:
        if (customer.since or date.min) > max(old.last, old.issued_on) and customer.name != old.customer.name:
            raise DocumentRefused(
                "Invoice %(number)s is from before this customer moved in.", number=old.number
            )

    def _keep(self, new: Sequence[IssuedInvoice], write: bool) -> list[IssuedInvoice]:
        folder = self.town.invoices
        customers = customers_of(self.town, self.records)
        ranges = NumberRanges(folder, customers.utility)
        signed = [ranges.numbered(replace(each, special=replace(each.extras, by=self.by))) for each in new]
        terms = terms_under(folder, set_off=self.town.settings.accounts.set_off, unwritten=len(new))
        signed = with_balances(folder, signed, customers, terms=terms)
        if write:
            ask_for_run(self.town)  # first, so that a crash leaves no payment without its bank file
            note_last_invoice(self.town, self.records, signed[-1].number)
            for document in signed:
                _write(self.town.invoices, document)
                texts = {"document": document.kind.value, "invoices": str(document.number)}
                texts["amount"] = money(document.asked_cents)
                log_action(self.records, author_of(self.by), ChangeSubject.DOCUMENT, document.home, {}, texts)
            note_written(self.town.invoices)
        return signed


def finish_reissue(folder: Path, customers: Customers) -> None:
    """Write the missing reissue if a crash came between a cancellation and its reissue.

    The caller must hold the folder's lock.
    """
    if (number := last_number(folder)) not in issued_numbers(folder):
        return
    [last] = read_invoices(folder, [number])
    if last.extras.is_reissued and last.extras.cancels is not None:
        [old] = read_invoices(folder, [last.extras.cancels])
        customer = customers.holder_of(old.home) or old.customer
        heading = others.Heading(
            number + 1, last.issued_on, old.party_id, customers.utility, customer, last.payment
        )
        reissue = NumberRanges(folder, customers.utility).numbered(others.make_reissue(heading, old))
        _write(folder, with_balances(folder, [reissue], customers)[0])


def documents_of(folder: Path, home: str) -> list[IssuedInvoice]:
    """Return the documents of a home or a partner's account, by number."""
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    return invoices_of(folder, home)


def _write(folder: Path, new: IssuedInvoice) -> None:
    """Write a document; a reissue gets the table of slots that the first one has."""
    from market.billing.invoicing.documents import pdf_of, write_document  # as above

    first_pdf = pdf_of(folder, replace(new, number=new.claim_number))
    write_document(folder, new, read_table(first_pdf) or b"")
