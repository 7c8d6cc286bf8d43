"""The check where money leaves: no IBAN gets more than the market's limit without a second person.

Every payout counts towards the limit, unless it was approved or is the first payout of an invoice that no
manual change has touched. Each writer of a bank file calls `PayoutLimit.admit` before it stores the file.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import stdnum.iban

from market.billing.bank.items import Receivables
from market.billing.bank.pain import Instruction
from market.billing.bank.payout_register import ApprovedCorrection, Payout, read_register, write_register
from market.billing.bank.planning import NEEDS_APPROVAL, HeldPayment, read_invoices
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.numbering import last_number
from market.office.manual_changes import ManualChanges
from market.town.folder import Town
from market.town.records import Records
from market.town.records.change_log import LoggedChange


class Evidence(NamedTuple):
    """The unapproved amounts that some IBANs have already got, and the manual changes, the newest first."""

    earlier: list[Payout]
    changes: list[LoggedChange]


@dataclass(frozen=True, slots=True)
class PayoutLimit:
    """A market's `PayoutGuard`. Each call reads the log anew; those that write need the invoices' lock."""

    town: Town
    records: Records

    def held(self, payments: Sequence[Instruction], books: Receivables | None = None) -> set[int]:
        """Return the documents whose payouts need a second person."""
        return _Assessment(self, books).add(payments) if self._applies_to(payments) else set()

    def admit(self, payments: Sequence[Instruction]) -> None:
        """Count payouts towards their limits; raise `BillingError` if one needs a second person."""
        if not self._applies_to(payments):
            return
        assessment = _Assessment(self)
        if held := assessment.add(payments):
            invoice = next(payment.invoice for payment in payments if payment.invoice.number in held)
            raise BillingError(str(HeldPayment(invoice, [NEEDS_APPROVAL])))
        write_register(self.town.invoices, assessment.register)

    def evidence(self, payments: Sequence[Instruction]) -> Evidence:
        """Return what a second person must see besides the payouts themselves."""
        assessment = _Assessment(self)
        payouts = [payout_of(payment) for payment in payments]
        ibans = {payout.iban for payout in payouts}
        earlier = [payout for payout in assessment.register.unapproved if payout.iban in ibans]
        changes: dict[int, LoggedChange] = {}
        for payout in (*payouts, *earlier):
            [invoice] = read_invoices(self.town.invoices, [payout.invoice])
            changes |= {entry.number: entry for entry in assessment.changes_behind(invoice, payout)}
        return Evidence(earlier, [changes[number] for number in sorted(changes, reverse=True)])

    def approve(self, payments: Sequence[Instruction]) -> None:
        """Store that a second person has approved payouts together with their `evidence`."""
        register = read_register(self.town.invoices)
        ibans = set()
        for payment in payments:
            payout = payout_of(payment)
            ibans.add(payout.iban)
            register.withdrawn.discard(payout.invoice)
            register.approved[payout.reference] = payout
            if payment.invoice.kind is DocumentKind.INVOICE:
                register.reviewed.setdefault(payout.home, []).append(payout.invoice)
        register.unapproved = [payout for payout in register.unapproved if payout.iban not in ibans]
        write_register(self.town.invoices, register)

    def approve_credit(self, credit: IssuedInvoice) -> None:
        """Store that a second person has approved a document with its amount and its IBAN."""
        register = read_register(self.town.invoices)
        payment = Instruction(credit, credit.customer, credit.asked_cents, credit.reference, credit.due_on)
        register.approved[credit.reference] = payout_of(payment)
        write_register(self.town.invoices, register)

    def approve_correction(self, cents: Mapping[str, int]) -> None:
        """Store that a second person has approved what the next run's corrections credit each home."""
        register = read_register(self.town.invoices)
        register.corrections.append(
            ApprovedCorrection(after=last_number(self.town.invoices), cents=dict(cents))
        )
        write_register(self.town.invoices, register)

    def reject(self, numbers: Iterable[int]) -> None:
        """Store that a request for these documents was rejected."""
        register = read_register(self.town.invoices)
        register.rejected.update(numbers)
        write_register(self.town.invoices, register)

    def withdraw(self, numbers: Sequence[int]) -> None:
        """Store that these documents leave their bank file, so that paying them again needs approval."""
        if numbers and self.town.settings.accounts.approval_above is not None:
            register = read_register(self.town.invoices)
            register.withdrawn.update(numbers)
            write_register(self.town.invoices, register)

    def _applies_to(self, payments: Sequence[Instruction]) -> bool:
        has_limit = self.town.settings.accounts.approval_above is not None
        return has_limit and any(payment.cents < 0 for payment in payments)


def payout_of(payment: Instruction) -> Payout:
    """Return a payout as the register stores it."""
    return Payout(
        home=payment.invoice.home,
        invoice=payment.invoice.number,
        reference=payment.reference,
        iban=stdnum.iban.compact(payment.customer.iban),
        cents=-payment.cents,
    )


class _Assessment:
    """The register and the change log at one moment. It changes the register only in memory."""

    def __init__(self, limit: PayoutLimit, books: Receivables | None = None) -> None:
        town = limit.town
        self.register = read_register(town.invoices)
        self._limit_cents = 100 * (town.settings.accounts.approval_above or 0)
        self._books = books or Receivables(town.invoices)
        with limit.records.change_log() as log:
            self._changes = ManualChanges(log.entries(), self._books, town.settings.zone)
        self._changes.approved_ibans |= {
            (payout.home, payout.iban) for payout in self.register.approved.values()
        }

    def add(self, payments: Sequence[Instruction]) -> set[int]:
        """Add payments to the register, and return the documents that need a second person."""
        counted = [payout_of(payment) for payment in payments if payment.cents < 0 and self._counts(payment)]
        # After a crash, a payout can be in the register although its file was never written.
        self.register.unapproved = list(dict.fromkeys((*self.register.unapproved, *counted)))
        totals = Counter[str]()
        for payout in self.register.unapproved:
            totals[payout.iban] += payout.cents
        repeated = self.register.withdrawn & {
            payment.invoice.number for payment in payments if payment.cents < 0
        }
        return repeated | {payout.invoice for payout in counted if totals[payout.iban] > self._limit_cents}

    def changes_behind(self, invoice: IssuedInvoice, payout: Payout) -> list[LoggedChange]:
        return self._changes.behind(invoice, payout.iban, self.register.reviewed.get(payout.home, ()))

    def _counts(self, payment: Instruction) -> bool:
        invoice = payment.invoice
        payout = payout_of(payment)
        order = self._books.orders.get(payout.reference)
        if order and order.iban == payout.iban and payout.cents <= -order.cents:  # only its date is new
            return False
        approved = self.register.approved.get(payout.reference)
        has_approved_iban = (payout.home, payout.iban) in self._changes.approved_ibans
        if approved and has_approved_iban and payout.cents <= approved.cents:
            return False
        # Refunds and repaid instalments rest on bank statements, which clerks upload themselves.
        is_repayment = payout.reference != invoice.reference or bool(invoice.extras.instalments)
        if is_repayment or invoice.kind is not DocumentKind.INVOICE:
            return True
        return bool(self.changes_behind(invoice, payout)) and not self._use_correction(invoice, payout)

    def _use_correction(self, invoice: IssuedInvoice, payout: Payout) -> bool:
        """Deduct a payout from what was approved with a corrected price; return False if none covers it."""
        if invoice.corrects is None or self._changes.behind_iban(payout.home, payout.iban):
            return False
        for correction in self.register.corrections:
            is_covered = payout.cents <= correction.cents.get(payout.home, 0)
            if is_covered and self._changes.is_in_next_run(payout.invoice, after=correction.after):
                correction.cents[payout.home] -= payout.cents
                self.register.approved[payout.reference] = payout
                return True
        return False
