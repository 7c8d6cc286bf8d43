"""An invoice as a PDF. Its first page has the amount and the line items, and its second page the energy."""

from collections.abc import Iterable

from msgspec.structs import replace

from market.billing.bank import sepa
from market.billing.bank.outdated_requests import OutdatedRequest
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice, PrintedNumbers
from market.billing.pdf.epc_code import epc_payload
from market.billing.pdf.invoice_account import amount_label, draw_account, draw_settlement
from market.billing.pdf.invoice_details import draw_lines
from market.billing.pdf.invoice_energy import draw_energy, draw_meters
from market.billing.pdf.invoice_kinds import (
    document_sentences,
    draw_amounts,
    draw_instalments,
    draw_months,
    headline,
    senders_vat_id,
)
from market.billing.pdf.invoice_lead import lead_sentences, outdated_sentences
from market.billing.pdf.invoice_sentences import (
    correction_sentences,
    day_sentences,
    payment_sentences,
    rebate_sentences,
    title_of,
    transfer_reference,
)
from market.billing.pdf.invoice_trades import draw_trades
from market.billing.pdf.letter import Letter
from market.billing.pdf.logo import Logo
from market.billing.pdf.paper import LEFT, PALE, ROW, WIDTH
from market.billing.pdf.particulars import text_of
from market.billing.wording import Wording


def draw_invoice(
    issued: IssuedInvoice, table: str, logo: Logo | None = None, *, outdated: OutdatedRequest | None = None
) -> bytes:
    """Return the PDF of an invoice; `table` names the file that has its slots.

    If its request for a transfer is `outdated`, the PDF says so, and has no code to pay by.
    """
    with _Invoice(issued.as_first_issued(), table, is_draft=False, outdated=outdated) as letter:
        return letter.draw(logo)


def draw_draft(planned: IssuedInvoice, logo: Logo | None = None) -> bytes:
    """Return the PDF of a preview's invoice: marked as a draft, without a number or a code to pay by."""
    mark = Wording(planned.customer.language, "").say("(draft)")
    numbers = PrintedNumbers(
        invoice=mark if not planned.numbers or planned.numbers.invoice else "",
        credit_note=mark if planned.has_credit_note else "",
        named=planned.numbers.named if planned.numbers else {},
    )
    draft = replace(planned, numbers=numbers, utility=replace(planned.utility, printed_reference=True))
    with _Invoice(draft, "", is_draft=True) as letter:
        return letter.draw(logo)


class _Invoice(Letter):
    """The parts of an invoice, from top to bottom."""

    def __init__(
        self, issued: IssuedInvoice, table: str, *, is_draft: bool, outdated: OutdatedRequest | None = None
    ) -> None:
        words = Wording.of(issued.utility, issued.customer.language, issued.invoice.currency)
        self.issued = issued
        self._table = table
        self._outdated = outdated
        title = title_of(issued, words)
        super().__init__(
            issued.utility,
            issued.customer,
            words,
            text=text_of(issued) + table,
            day=issued.issued_on,
            title=title,
            short_title=issued.printed_number if issued.numbers else title,
            vat_id=senders_vat_id(issued, words),
            is_draft=is_draft,
        )

    def draw(self, logo: Logo | None) -> bytes:
        """Write all parts, and return the file."""
        issued, words = self.issued, self.words
        is_member = bool(issued.utility.has_members or issued.by_official_split)
        self.letterhead(logo, issued.home, self._facts(), is_member=is_member)
        self.put(headline(issued, words), size=15, bold=True)
        self.ln(6.5)
        self.put(title_of(issued, words), size=10, colour=PALE)
        self.ln(8)
        if issued.extras.kind is DocumentKind.INVOICE:
            self._energy_invoice()
        else:
            self._amount()
            self._remarks(document_sentences(issued, words))
            draw_amounts(self, issued, words)
            draw_settlement(self, issued, words)
            draw_account(self, issued, words)
            self._contacts()
        if sepa.has_qr_bill(issued) and self._outdated is None:
            self._qr_bill()
        return bytes(self.output())

    def _energy_invoice(self) -> None:
        issued, words = self.issued, self.words
        self.senders_text(issued.utility.opening_text or "")
        self._amount()
        self._remarks(lead_sentences(issued, words))
        self._remarks(document_sentences(issued, words), correction_sentences(issued, words))
        if not issued.days:
            self._remarks(day_sentences(issued, words))
        draw_lines(self, issued, words)
        draw_account(self, issued, words)
        if issued.days:
            if self.page == 1:
                self.add_page()
            draw_energy(self, issued, words)
            self._remarks([" ".join(rebate_sentences(issued, words))], day_sentences(issued, words))
        draw_trades(self, issued, words)
        draw_meters(self, issued, words, self._table)
        draw_instalments(self, issued, words)
        draw_months(self, issued, words)
        self._contacts()
        if issued.days:
            self._link()
        if issued.utility.closing_text:
            self.ln(4)
            self.senders_text(issued.utility.closing_text)

    def _facts(self) -> dict[str, str]:
        issued, words = self.issued, self.words
        has_other_reference = issued.extras.statement or (
            issued.numbers and not issued.utility.printed_reference
        )
        return {
            words.say("Date"): words.day(issued.document_date),
            words.say("Written on"): words.day(issued.issued_on) if issued.dated_on else "",
            words.say("Period"): words.short_span(*issued.period),
            words.say("Tariff"): issued.tariff,
            words.say("Reference"): transfer_reference(issued, words) if has_other_reference else "",
            words.say("Your VAT ID"): issued.customer.vat_id,
        }

    def _amount(self) -> None:
        issued, words, code = self.issued, self.words, None
        if self._outdated is not None:
            sentences = outdated_sentences(self._outdated, words)
            self.amount_box(words.say("Outdated amount"), issued.headline_cents, sentences, None)
            return
        if not (self._is_draft or issued.extras.is_reissued or sepa.can_collect(issued)):
            reference = transfer_reference(issued, words)
            transfer_cents = issued.transfer_rest.cents if issued.transfer_rest else issued.pay_cents
            code = epc_payload(issued.utility, issued.invoice.currency, transfer_cents, reference)
        cents = issued.headline_cents
        label = words.say("Still to pay") if cents > issued.pay_cents else amount_label(cents, words)
        self.amount_box(label, abs(cents), payment_sentences(issued, words), code)

    def _remarks(self, *groups: Iterable[str]) -> None:
        for group in groups:
            if sentences := list(filter(None, group)):
                for sentence in sentences:
                    self.paragraph(sentence)
                self.ln(1.5)

    def _contacts(self) -> None:
        utility, words = self.utility, self.words
        self.heading(words.say("Questions and complaints"), room=12)
        contact = utility.contact or ", ".join((utility.name, *utility.address))
        self.paragraph(words.say("Please ask us first: %(contact)s", contact=contact))
        if utility.complaints:
            self.paragraph(words.say("You can complain here: %(place)s", place=utility.complaints))

    def _link(self) -> None:
        """Write the link to the portal page that verifies this invoice."""
        if not (portal := self.utility.portal_url):
            self.paragraph(self.words.say("Ask us for the proof with which you can check this invoice."))
            return
        number = "…" if self._is_draft else self.issued.claim_number
        url = f"{portal.rstrip('/')}/money/invoice/{number}/check"
        self.make_room(2 * ROW)
        top = self.y
        self.paragraph(self.words.say("Check this invoice: %(url)s", url=url))
        if not self._is_draft:
            self.link(LEFT, top, WIDTH, self.y - top, url)

    def _qr_bill(self) -> None:
        issued = self.issued
        title = title_of(self.issued, self.words)
        if self._is_draft:
            self.ln(2)
            self.note(self.words.say("The invoice will end with its QR-bill."))
            return
        if rest := issued.transfer_rest:
            printed = rest.printed or str(rest.number)
            self.qr_bill_page(title, number=rest.number, printed=printed, cents=rest.cents)
            return
        printed = issued.numbers.text if issued.numbers else str(issued.claim_number)
        self.qr_bill_page(title, number=issued.claim_number, printed=printed, cents=issued.pay_cents)
