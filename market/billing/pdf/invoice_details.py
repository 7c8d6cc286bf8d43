"""The line items of an invoice for energy: charges, self-billed supplies, and the total."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from msgspec import UnsetType

from market.billing.invoicing.issued import Difference, IssuedInvoice
from market.billing.pdf.invoice_account import draw_settlement
from market.billing.pdf.invoice_kinds import senders_vat_id, states_vat
from market.billing.pdf.invoice_trades import printed_income
from market.billing.pdf.paper import ROW, PdfDocument
from market.billing.vat import credited_percent, note_of
from market.billing.wording import Wording
from market.tariffs.invoice_lines import InvoiceLine

LINES: Final = (78, 28, 38, 26), "LRRR"
"""Widths in mm, and alignments, of the columns."""

SELF_BILLING_HEIGHT: Final = 36
"""The height in mm of the self-billed part without its lines."""


def draw_lines(paper: PdfDocument, issued: IssuedInvoice, words: Wording) -> None:
    """Write the line items and their totals at the current position."""
    details = _Details(paper, issued, words)
    if details.has_charges:
        details.charges()
    if issued.has_credit_note:
        details.self_billing()
    details.totals()


@dataclass(frozen=True, slots=True)
class _Details:
    paper: PdfDocument
    issued: IssuedInvoice
    words: Wording

    @property
    def has_charges(self) -> bool:
        """Whether the document is an invoice; with number ranges, a producer's may be a credit note alone."""
        return not self.issued.numbers or bool(self.issued.numbers.invoice)

    @property
    def _charged(self) -> str:
        return self.words.say("Charges with VAT") if states_vat(self.issued) else self.words.say("Charges")

    def charges(self) -> None:
        """Write the charges and their VAT."""
        issued, invoice, words = self.issued, self.issued.invoice, self.words
        title = words.say("What you pay for")
        if issued.numbers and issued.numbers.credit_note:
            title = words.say("Invoice %(number)s", number=issued.numbers.invoice)
        self._lines(title, invoice.charges, has_vat=states_vat(issued))
        if states_vat(issued):
            self._amount(words.say("Charges without VAT"), invoice.net_cents, ruled=True)
            self._amount(self._vat(invoice.vat_percent), invoice.vat_cents)
        if issued.has_credit_note:
            self._total(self._charged, invoice.net_cents + invoice.vat_cents)
            self._note(invoice.vat_treatment)
        elif invoice.income:
            self._amount(self._charged, invoice.net_cents + invoice.vat_cents, ruled=True)

    def self_billing(self) -> None:
        """Write what the home has supplied as an invoice of its own, on one page: amounts are positive."""
        paper, issued, invoice, words = self.paper, self.issued, self.issued.invoice, self.words
        title = words.say("Self-billing: what you have supplied")
        if issued.numbers and issued.numbers.credit_note:
            title = words.say("Self-billed credit note %(number)s", number=issued.numbers.credit_note)
        supplied = [line for line in invoice.income if line.is_supplied]
        paper.make_room(SELF_BILLING_HEIGHT + ROW * len(supplied))
        self._lines(title, supplied, has_vat=invoice.self_billed, sign=-1)
        supplies = words.say("Supplies")
        if invoice.self_billed:  # under reverse charge, a document must not state any VAT
            self._amount(words.say("Supplies without VAT"), -invoice.supplied_cents, ruled=True)
            self._amount(self._vat(credited_percent(invoice)), -invoice.income_vat_cents)
            supplies = words.say("Supplies with VAT")
        self._total(supplies, -invoice.supplied_cents - invoice.income_vat_cents)
        paper.note(" ".join(self._parties()))
        self._note(invoice.income_treatment)
        if not self.has_charges:
            paper.ln(2)
            return
        paper.band((words.say("Both together"), "", "", ""), *LINES, room=3 * ROW)
        self._amount(self._charged, invoice.net_cents + invoice.vat_cents)
        self._amount(supplies, invoice.supplied_cents + invoice.income_vat_cents)

    def totals(self) -> None:
        """Write the lines without VAT, the month's total, and the steps from it to the bank payment."""
        issued, invoice, words = self.issued, self.issued.invoice, self.words
        for line in printed_income(issued):
            if not (issued.has_credit_note and line.is_supplied):
                self._line(line)
        self._total(words.say("Total"), invoice.total_cents)
        draw_settlement(self.paper, issued, words, list(self._steps()))
        if not issued.has_credit_note:
            self._note(invoice.vat_treatment)

    def _steps(self) -> Iterator[tuple[str, int]]:
        """Yield the items between the month's total and the bank payment."""
        issued, words = self.issued, self.words
        if issued.corrects is not None:
            corrected = issued.printed(*issued.corrected_numbers)
            yield words.say("Billed so far (invoice %(number)s)", number=corrected), -issued.before_cents
        for difference in issued.differences:
            if parts := ", ".join(self._parts(difference)):
                values = {
                    "month": words.month(difference.month),
                    "number": issued.printed(difference.corrects),
                    "parts": parts,
                }
                yield (
                    words.say("Correction of %(month)s (invoice %(number)s): %(parts)s", **values),
                    difference.total_cents,
                )
        if issued.extras.instalments:
            cents = sum(each.total_cents for each in issued.extras.instalments)
            yield words.say("Instalments that we deduct"), cents
        if (carried_cents := issued.payment.carried_cents) > 0 and not issued.invoice.has_supplies:
            yield words.say("Credit from earlier documents"), -carried_cents
        elif carried_cents > 0:
            yield words.say("Earned in earlier months"), -carried_cents
        elif carried_cents:
            yield words.say("Stays in your account in the market"), -carried_cents

    def _parts(self, difference: Difference) -> Iterator[str]:
        words = self.words
        for name, cents in (
            (words.say("charges"), difference.net_cents),
            (self._vat(difference.vat_percent), difference.vat_cents),
            (words.say("income"), difference.income_cents),
            (words.say("VAT on your supplies"), difference.income_vat_cents),
        ):
            if cents:
                yield f"{name} {words.cents(cents)}".replace(" ", "\N{NO-BREAK SPACE}")

    def _parties(self) -> Iterator[str]:
        """Yield the self-billing notice, and the lines that name the supplier and the recipient."""
        issued, words = self.issued, self.words
        period = words.span(*issued.period)
        yield words.say("We issue this part in your name, for %(period)s.", period=period)
        is_business = issued.invoice.self_billed or note_of(issued.invoice.income_treatment)
        supplier = words.say("Supplier") if is_business else words.say("Supplied by")
        for role, party, vat_id in (
            (supplier, issued.customer, words.vat_id(issued.customer.vat_id)),
            (words.say("Recipient"), issued.utility, senders_vat_id(issued, words)),
        ):
            yield f"{role}: {', '.join(filter(None, (party.name, *party.address, vat_id)))}."

    def _lines(self, title: str, lines: Sequence[InvoiceLine], *, has_vat: bool, sign: int = 1) -> None:
        words = self.words
        price = words.say("Net price") if has_vat else words.say("Price")
        self.paper.band((title, words.say("Quantity"), price, words.say("Amount")), *LINES)
        for line in lines:
            self._line(line, sign=sign)

    def _line(self, line: InvoiceLine, *, sign: int = 1) -> None:
        """Write a line; a price that varies by slot is shown as its mean, and each price with its unit."""
        words = self.words
        price = "" if line.price is None else words.price(line.price, line.unit)
        if line.fixed_price:
            price = words.price(line.fixed_price, line.unit)
        elif line.price is None and line.mean_price is not None:
            price = words.price(line.mean_price, line.unit, is_mean=True)
        digits = 0 if line.quantity == line.quantity.to_integral() and line.unit != "kWh" else 3
        unit = words.name(line.unit.removesuffix("s") if line.quantity == 1 else line.unit)
        quantity = f"{words.number(line.quantity, digits)} {unit}" if unit else ""
        name = words.name(line.name.removesuffix(f", {self.issued.month}"))
        if line.first and line.last:
            name += f", {words.span(line.first, line.last)}"
        self.paper.row((name, quantity, price, words.cents(sign * line.cents)), *LINES)

    def _note(self, treatment: str | UnsetType) -> None:
        if note := note_of(treatment):
            self.paper.note(self.words.say(note))

    def _vat(self, percent: Decimal) -> str:
        rate = f"{self.words.exact(percent)} %"
        return self.words.say("VAT %(rate)s", rate=rate)

    def _amount(self, name: str, cents: int, *, ruled: bool = False) -> None:
        self.paper.row((name, "", "", self.words.cents(cents)), *LINES, ruled=ruled)

    def _total(self, name: str, cents: int) -> None:
        self.paper.row((name, "", "", self.words.money(cents)), *LINES, bold=True, ruled=True)
