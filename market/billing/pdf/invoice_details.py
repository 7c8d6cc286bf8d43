"""The later pages of an invoice: meters, all lines, self-billing, reconciliation and contacts."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

from msgspec import UnsetType

from market.billing.customers import Customer, Utility
from market.billing.invoicing.issued import Difference, IssuedInvoice
from market.billing.pdf.invoice_kinds import draw_instalments, draw_months
from market.billing.pdf.paper import LEFT, PALE, WIDTH, PdfDocument
from market.billing.vat import credited_percent, note_of
from market.billing.wording import Wording, later
from market.tariffs.invoice_lines import InvoiceLine
from market.units import NANO

LINES: Final = (74, 29, 41, 26), "LRRR"
METERS: Final = (96, 37, 37), "LRR"
"""Widths in mm, and alignments, of the columns of two tables."""

RECONCILED: Final = {
    "trades_nano": later("Energy traded with neighbours"),
    "bills_nano": later("Energy as metered and shared"),
    "services_nano": later("Services to the grid"),
    "on_trades_nano": later("Charges on traded energy"),
    "by_tariff_nano": later("Days billed by the tariff, off the ledger"),
    "returned_nano": later("Ledger amounts returned"),
    "late_prices_nano": later("Exchange prices that came late"),
    "fixed_nano": later("Fixed charges"),
    "vat_nano": later("VAT"),
    "income_vat_nano": later("VAT on your supplies"),
    "rounding_nano": later("Rounding to cents"),
}
"""The invoice's label for each field of `Reconciliation`."""


def draw_details(paper: PdfDocument, issued: IssuedInvoice, words: Wording, table: str) -> None:
    """Write the details at the current position; `table` is the file name of the slot table."""
    details = _Details(paper, issued, words)
    details.meters()
    if details.has_charges:
        details.charges()
    if issued.has_credit_note:
        details.self_billing()
    details.totals()
    draw_instalments(paper, issued, words)
    draw_months(paper, issued, words)
    details.ledger()
    details.questions(table)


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
        is_exempt = note_of(self.issued.invoice.vat_treatment)
        return self.words.say("Charges without VAT") if is_exempt else self.words.say("Charges with VAT")

    def meters(self) -> None:
        """Write each meter with its time, and the energy in each direction; earlier releases kept neither."""
        paper, words, metered = self.paper, self.words, self.issued.metered
        if metered is None or not self.issued.days:
            return
        paper.heading(words.say("What was metered"))
        if metered.meters:
            paper.row((words.say("Meter ID"), words.say("From"), words.say("Until")), *METERS, colour=PALE)
        for each in metered.meters:
            name = words.say("%(meter)s (feed-in)", meter=each.meter) if each.feed_in else each.meter
            paper.row((name, words.moment(each.start), words.moment(each.end)), *METERS)
        drawn, fed_in = (f"{words.kwh(each, 3)} kWh" for each in (metered.drawn_wh, metered.fed_in_wh))
        names = words.say("Drawn from the grid"), words.say("Fed into the grid")
        if self.issued.by_official_split:
            names = words.say("Energy from the community"), words.say("Energy to the community")
        paper.row((names[0], "", drawn), *METERS, ruled=True)
        paper.row((names[1], "", fed_in), *METERS)
        if days := words.days(each.day for each in self.issued.days if each.estimated):
            paper.paragraph(words.say("This includes estimates for %(days)s.", days=days), colour=PALE)

    def charges(self) -> None:
        """Write the charges and their VAT."""
        invoice, words = self.issued.invoice, self.words
        numbers = self.issued.numbers
        self.paper.heading(
            words.say("Invoice %(number)s: what you pay for", number=numbers.invoice)
            if numbers
            else words.say("What you pay for")
        )
        self._lines(invoice.charges)
        if not (is_exempt := bool(note_of(invoice.vat_treatment))):
            self._amount(words.say("Charges without VAT"), invoice.net_cents, ruled=True)
            self._amount(self._vat(invoice.vat_percent), invoice.vat_cents)
        if is_exempt or self.issued.has_credit_note:
            self._total(self._charged, invoice.net_cents + invoice.vat_cents)
        self._note(invoice.vat_treatment)

    def self_billing(self) -> None:
        """Write what the home has supplied as an invoice of its own, on one page: amounts are positive."""
        paper, issued, invoice, words = self.paper, self.issued, self.issued.invoice, self.words
        title = words.say("Self-billing: what you have supplied")
        if issued.numbers and issued.numbers.credit_note:
            title = words.say(
                "Self-billing %(number)s: what you have supplied", number=issued.numbers.credit_note
            )
        paper.heading(title, room=95)
        period = words.span(issued.first, issued.last)
        paper.paragraph(words.say("We issue this part in your name, for %(period)s.", period=period))
        top, below = paper.y + 1, paper.y
        is_business = invoice.self_billed or note_of(invoice.income_treatment)
        for x, role, party in (
            (LEFT, words.say("Supplier") if is_business else words.say("Supplied by"), issued.customer),
            (LEFT + WIDTH / 2, words.say("Recipient"), issued.utility),
        ):
            paper.set_xy(x, top)
            self._party(role, party)
            below = max(below, paper.y)
        paper.set_y(below + 1)
        self._lines([line for line in invoice.income if line.is_supplied], sign=-1)
        supplies = words.say("Supplies without VAT")
        if invoice.self_billed:  # under reverse charge, a document must not state any VAT
            self._amount(supplies, -invoice.supplied_cents, ruled=True)
            self._amount(self._vat(credited_percent(invoice)), -invoice.income_vat_cents)
            supplies = words.say("Supplies with VAT")
        self._total(supplies, -invoice.supplied_cents - invoice.income_vat_cents)
        self._note(invoice.income_treatment)
        if not self.has_charges:
            paper.ln(3)
            return
        paper.heading(words.say("Both together"))
        self._amount(self._charged, invoice.net_cents + invoice.vat_cents)
        self._amount(supplies, invoice.supplied_cents + invoice.income_vat_cents)

    def totals(self) -> None:
        """Write the lines without VAT, the month's total, and the steps from it to the bank payment."""
        issued, invoice, words = self.issued, self.issued.invoice, self.words
        for line in invoice.income:
            if not (issued.has_credit_note and line.is_supplied):
                self._line(line)
        self._total(words.say("Total"), invoice.total_cents)
        steps = list(self._steps())
        for name, cents in steps:
            self._amount(name, cents)
        if steps:
            due_cents = issued.payment.due_cents
            self._total(words.say("To pay") if due_cents >= 0 else words.say("You get"), abs(due_cents))

    def ledger(self) -> None:
        """Write the reconciliation of the ledger's amounts with the invoice total."""
        paper, words = self.paper, self.words
        amounts = {name: getattr(self.issued.reconciliation, field) for field, name in RECONCILED.items()}
        paper.heading(words.say("How this fits the ledger"), room=16 + 5.4 * sum(map(bool, amounts.values())))
        paper.paragraph(
            words.say("The community's ledger has a bill of each month, which nobody can change unseen.")
            if self.issued.by_official_split
            else words.say(
                "The community's ledger bills your energy every day. Everybody in the community can check "
                "that nobody has changed it."
            )
        )
        paper.ln(1)
        for name, nano in amounts.items():
            if nano:
                paper.row((words.say(name), "", "", words.number(Decimal(nano) / NANO, 4)), *LINES)
        self._total(words.say("Total"), self.issued.invoice.total_cents)

    def questions(self, table: str) -> None:
        """Write how to check the invoice, and the contacts for questions and complaints."""
        paper, words, utility = self.paper, self.words, self.issued.utility
        paper.heading(words.say("How to check this invoice"), room=15)
        paper.paragraph(
            words.say(
                "The table that comes with this invoice (%(file)s) has each metering point's shared energy "
                "and price by quarter hour. Get a month's proof in the portal or from us, and run: wattloom "
                "bill check FILE --genesis HASH. It computes the energy's amounts again, offline.",
                file=table,
            )
            if self.issued.by_official_split
            else words.say(
                "The table that comes with this invoice (%(file)s) has your energy and its price for each "
                "quarter hour or hour. Get the month's proof in the portal or from us, and run: wattloom "
                "bill check FILE --genesis HASH. It computes this invoice again, offline.",
                file=table,
            )
        )
        if self.issued.tariff_days:
            paper.paragraph(words.say("The proof covers only the days that the ledger has billed."))
        if self.issued.late_price_days:
            paper.paragraph(words.say("The proof does not cover the exchange prices that came late."))
        paper.heading(words.say("Questions and complaints"), room=10)
        contact = utility.contact or ", ".join((utility.name, *utility.address))
        paper.paragraph(words.say("Please ask us first: %(contact)s", contact=contact))
        if utility.complaints:
            paper.paragraph(words.say("You can complain here: %(place)s", place=utility.complaints))

    def _steps(self) -> Iterator[tuple[str, int]]:
        """Yield the items between the month's total and the bank payment."""
        issued, words = self.issued, self.words
        if issued.corrects is not None:
            yield (
                words.say("Billed so far (invoice %(number)s)", number=issued.printed(issued.corrects)),
                -issued.before_cents,
            )
        for each in issued.differences:
            if parts := ", ".join(self._parts(each)):
                values = {
                    "month": words.month(each.month),
                    "number": issued.printed(each.corrects),
                    "parts": parts,
                }
                yield (
                    words.say("Correction of %(month)s (invoice %(number)s): %(parts)s", **values),
                    each.total_cents,
                )
        if issued.extras.instalments:
            cents = sum(each.total_cents for each in issued.extras.instalments)
            yield words.say("Instalments that we deduct"), cents
        if (carried_cents := issued.payment.carried_cents) > 0:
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

    def _party(self, role: str, party: Customer | Utility) -> None:
        width = WIDTH / 2 - 5
        self.paper.paragraph(role, width=width, colour=PALE)
        vat_id = party.vat_id and self.words.say("VAT ID %(id)s", id=party.vat_id)
        for line in filter(None, (party.name, *party.address, vat_id)):
            self.paper.paragraph(line, width=width)

    def _lines(self, lines: Sequence[InvoiceLine], *, sign: int = 1) -> None:
        words = self.words
        heads = ("", words.say("Quantity"), words.say("Net price"), words.say("Amount"))
        self.paper.row(heads, *LINES, colour=PALE)
        for line in lines:
            self._line(line, sign=sign)

    def _line(self, line: InvoiceLine, *, sign: int = 1) -> None:
        """Write a line; a price that varies by slot is shown as its mean, and each price with its unit."""
        words = self.words
        price = "" if line.price is None else words.exact(line.price, least_digits=2)
        if line.price is None and line.mean_price is not None:
            price = words.say("avg. %(price)s", price=words.number(line.mean_price, 4))
        if price:
            price += f" {words.currency}/{words.name(line.unit.removesuffix('s'))}"
        digits = 0 if line.quantity == line.quantity.to_integral() and line.unit != "kWh" else 3
        unit = words.name(line.unit.removesuffix("s") if line.quantity == 1 else line.unit)
        quantity = f"{words.number(line.quantity, digits)} {unit}" if unit else ""
        name = words.name(line.name.removesuffix(f", {self.issued.month}"))
        if line.first and line.last:
            name += f", {words.span(line.first, line.last)}"
        self.paper.row((name, quantity, price, words.cents(sign * line.cents)), *LINES)

    def _note(self, treatment: str | UnsetType) -> None:
        if note := note_of(treatment):
            self.paper.paragraph(self.words.say(note))

    def _vat(self, percent: Decimal) -> str:
        rate = f"{self.words.exact(percent)} %"
        return self.words.say("VAT %(rate)s", rate=rate)

    def _amount(self, name: str, cents: int, *, ruled: bool = False) -> None:
        self.paper.row((name, "", "", self.words.cents(cents)), *LINES, ruled=ruled)

    def _total(self, name: str, cents: int) -> None:
        self.paper.row((name, "", "", self.words.money(cents)), *LINES, bold=True, ruled=True)
