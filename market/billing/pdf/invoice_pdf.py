"""An invoice as a PDF. Its first page says what to pay and why; `invoice_details` has the pages after it."""

from collections.abc import Iterable
from datetime import UTC, datetime, time
from typing import Final, NamedTuple

from market.billing.bank.sepa import has_qr_bill
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.pdf.fonts import printable
from market.billing.pdf.invoice_details import draw_details
from market.billing.pdf.invoice_kinds import document_sentences, draw_amounts, headline
from market.billing.pdf.invoice_sentences import (
    correction_sentences,
    day_sentences,
    in_fours,
    payment_sentences,
    rebate_sentences,
    title_of,
)
from market.billing.pdf.paper import LEFT, PALE, RIGHT, RULE, WIDTH, PdfDocument
from market.billing.pdf.particulars import text_of
from market.billing.wording import Wording, later
from market.units import WH_PER_KWH

NEIGHBOURS, UTILITY, SOLD, FED_IN = (46, 139, 87), (112, 128, 144), (240, 165, 0), (250, 214, 130)

FLOWS: Final = (
    ("from_neighbours_wh", later("From neighbours"), NEIGHBOURS),
    ("from_utility_wh", later("From us"), UTILITY),
    ("to_neighbours_wh", later("To neighbours"), SOLD),
    ("to_utility_wh", later("To us"), FED_IN),
)
"""The chart's energy flows: field of `DayFigures`, label and colour; the first two are incoming."""

SPLIT_FLOWS: Final = (
    ("from_neighbours_wh", later("From the community"), NEIGHBOURS),
    ("to_neighbours_wh", later("To the community"), SOLD),
)

CHART_END, LOWEST_CHART = 262, 30
"""The chart's bottom edge and least height, mm; a page with less room has no chart."""


def draw_invoice(issued: IssuedInvoice, table: str) -> bytes:
    """Return the PDF of an invoice; `table` names the file that has its slots."""
    issued = issued.as_first_issued()
    with _Invoice(issued, table) as page:
        page.letterhead()
        page.amount()
        page.remarks()
        if issued.extras.kind is not DocumentKind.INVOICE:
            draw_amounts(page, issued, page.words)
        else:
            if issued.days:
                page.flows()
                page.chart()
            if page.page == 1:
                page.add_page()
            draw_details(page, issued, page.words, table)
        if has_qr_bill(issued):
            page.qr_bill()
        return bytes(page.output())


class _Invoice(PdfDocument):
    """The parts of the first page from top to bottom, and the foot of every page."""

    def __init__(self, issued: IssuedInvoice, table: str) -> None:
        super().__init__(issued.customer.language, text_of(issued) + table)
        self.issued, self.words = issued, Wording(issued.customer.language, issued.invoice.currency)
        self.set_creation_date(datetime.combine(issued.issued_on, time(), UTC))  # the same file each time
        self.set_title(title_of(issued, self.words))
        self.set_author(printable(issued.utility.name))
        self._has_foot = True
        self.add_page()

    def qr_bill(self) -> None:
        """Add the last page, whose foot is the QR-bill."""
        from market.billing.pdf.qr_bill import draw_qr_bill  # only invoices in francs need its libraries

        self.add_page()
        self._has_foot = False
        self.put(self.issued.utility.name, size=15, bold=True)
        self.ln(9)
        self.put(title_of(self.issued, self.words), size=11)
        issued, number = self.issued, self.issued.extras.copy_of or self.issued.number
        printed, cents = issued.numbers.text if issued.numbers else str(number), issued.payment.due_cents
        draw_qr_bill(self, issued.utility, issued.customer, number=number, printed=printed, cents=cents)

    def footer(self) -> None:
        """Write the utility's details below each page."""
        if not self._has_foot:
            return
        utility, words = self.issued.utility, self.words
        vat_id = utility.vat_id and words.say("VAT ID %(id)s", id=utility.vat_id)
        bank = (f"IBAN {in_fours(utility.iban)}", utility.bic and f"BIC {utility.bic}")
        self.set_y(-18)
        self.put(" · ".join((utility.name, *utility.address)), size=7, height=3.6, colour=PALE)
        self.ln(3.6)
        self.put(" · ".join(filter(None, (vat_id, *bank))), size=7, width=112, height=3.6, colour=PALE)
        title = self.issued.printed_number if self.issued.numbers else title_of(self.issued, words)
        number = f"{title} · {self.page_no()}"
        self.put(number, size=7, width=WIDTH - 112, height=3.6, colour=PALE, align="R")

    def letterhead(self) -> None:
        """Write the sender and the recipient."""
        issued, words = self.issued, self.words
        self.set_fill_color(*NEIGHBOURS)
        self.rect(0, 0, 210, 4, style="F")
        self.put(issued.utility.name, size=15, bold=True)
        self.ln(7)
        self.paragraph(", ".join(issued.utility.address), size=8, colour=PALE)
        if issued.utility.vat_id:
            self.paragraph(words.say("VAT ID %(id)s", id=issued.utility.vat_id), size=8, colour=PALE)
        self.set_y(45)  # the window of an envelope
        for line in (issued.customer.name, *issued.customer.address):
            self.paragraph(line, size=10, width=85)
        below = self.y
        facts = {
            words.say("Date"): words.day(issued.issued_on),
            words.say("Period"): words.span(issued.first, issued.last),
            words.say("Home"): issued.home,
            words.say("Reference"): f"invoice-{issued.claim_number}" if issued.numbers else "",
            words.say("Tariff"): issued.tariff,
            words.say("Your VAT ID"): issued.customer.vat_id,
        }
        self.set_y(45)
        for name, value in facts.items():
            if value:
                self.set_x(112)
                self.put(name, size=8, colour=PALE, width=23, height=4)
                self.paragraph(value, size=8, width=RIGHT - 135)
                self.ln(0.6)
        self.set_y(max(80, below + 5, self.y + 5))

    def amount(self) -> None:
        """Write the month, what is due, and how it is paid."""
        issued, words, due_cents = self.issued, self.words, self.issued.payment.due_cents
        self.put(headline(issued, words), size=18, bold=True)
        self.ln(8)
        self.put(title_of(issued, words), size=11)
        self.ln(9)
        top, width, sentences = self.y, WIDTH - 70, payment_sentences(issued, words)
        height = max(24, 9 + 4.5 * sum(len(self.wrap(each, size=9, width=width)) for each in sentences))
        self.set_fill_color(238, 246, 241)
        self.rect(LEFT, top, WIDTH, height, style="F", round_corners=True, corner_radius=2)
        self.set_xy(LEFT + 5, top + 4)
        self.put(
            words.say("To pay") if due_cents >= 0 else words.say("You get"), size=9, colour=PALE, width=56
        )
        self.set_xy(LEFT + 5, top + 11)
        self.put(words.money(abs(due_cents)), size=19, bold=True, width=56)
        self.set_xy(LEFT + 66, top + 4.5)
        for sentence in sentences:
            self.paragraph(sentence, width=width)
        self.set_y(top + height + 4)

    def remarks(self) -> None:
        """Write the remarks on corrections, savings and special days."""
        issued, words = self.issued, self.words
        rebate = " ".join(rebate_sentences(issued, words))
        groups: list[Iterable[str]] = [document_sentences(issued, words)]
        if issued.extras.kind is DocumentKind.INVOICE:
            groups += [correction_sentences(issued, words), [rebate], day_sentences(issued, words)]
        for group in groups:
            if sentences := list(filter(None, group)):
                for sentence in sentences:
                    self.paragraph(sentence)
                self.ln(2)
        self.ln(2)

    def flows(self) -> None:
        """Write the month's energy totals: from and to neighbours, from and to the utility."""
        self.make_room(14)
        top, step = self.y, WIDTH / len(FLOWS)
        for number, (flow, name, colour) in enumerate(
            SPLIT_FLOWS if self.issued.by_official_split else FLOWS
        ):
            x, energy_wh = LEFT + number * step, sum(getattr(day, flow) for day in self.issued.days)
            self.set_fill_color(*colour)
            self.rect(x, top, 1.2, 12, style="F")
            self.set_xy(x + 3, top)
            self.put(self.words.say(name), size=8.5, colour=PALE, width=step - 5)
            self.set_xy(x + 3, top + 5.5)
            self.put(f"{self.words.kwh(energy_wh)} kWh", size=12.5, bold=True, width=step - 5)
        self.set_y(top + 17)

    def chart(self) -> None:
        """Draw the energy of each day or month: incoming above the axis, outgoing below it."""
        issued, words, top, left = self.issued, self.words, self.y + 8, LEFT + 10
        if self.page > 1 or (height := CHART_END - top) < LOWEST_CHART:
            return
        bars = _month_bars(issued, words) if issued.extras.months else _day_bars(issued)
        title = words.say("Each month, in kWh") if issued.extras.months else words.say("Each day, in kWh")
        self.put(title, size=8.5, colour=PALE)
        coming, going = max(sum(bar.flows_wh[:2]) for bar in bars), max(sum(bar.flows_wh[2:]) for bar in bars)
        scale = height / max(coming + going, 1)
        places = bars[-1].place + 1 if issued.extras.months else (issued.last - issued.first).days + 1
        zero, step = top + coming * scale, (RIGHT - left) / max(places, 10)
        self.set_draw_color(*RULE)
        for mark_wh in _marks(coming, going):
            y = zero - mark_wh * scale
            self.line(left, y, RIGHT, y)
            self.set_xy(LEFT, y - 2)
            self.put(words.kwh(abs(mark_wh), 0), size=7, colour=PALE, width=8, height=4, align="R")
        for bar in bars:
            x, up, down = left + bar.place * step, zero, zero
            for (flow, _, colour), energy_wh in zip(FLOWS, bar.flows_wh, strict=True):
                if size := energy_wh * scale:
                    up, down = (up - size, down) if flow.startswith("from") else (up, down + size)
                    self.set_fill_color(*colour)
                    y = up if flow.startswith("from") else down - size
                    self.rect(x + 0.15 * step, y, 0.7 * step, size, style="F")
            if bar.label:
                self.set_xy(x, CHART_END + 1)
                self.put(bar.label, size=7, colour=PALE, width=step, height=4, align="C")


class _Bar(NamedTuple):
    """A bar of the chart: its place from the left, its label, and the energy of each of the `FLOWS`."""

    place: int
    label: str
    flows_wh: list[int]


def _day_bars(issued: IssuedInvoice) -> list[_Bar]:
    bars = []
    for day in issued.days:
        has_label = day.estimated or day.day.day % 5 == 0 or day.day == issued.first
        label = f"{day.day.day}{'*' * day.estimated}" * has_label
        bars.append(_Bar((day.day - issued.first).days, label, [getattr(day, flow) for flow, _, _ in FLOWS]))
    return bars


def _month_bars(issued: IssuedInvoice, words: Wording) -> list[_Bar]:
    bars = []
    for place, part in enumerate(issued.extras.months):
        days = [each for each in issued.days if part.first <= each.day <= part.last]
        label = words.month(part.first)[:3] + "*" * any(each.estimated for each in days)
        bars.append(_Bar(place, label, [sum(getattr(day, flow) for day in days) for flow, _, _ in FLOWS]))
    return bars


def _marks(coming_wh: int, going_wh: int) -> Iterable[int]:
    """Return round numbers of Wh for the chart's lines, at most about six."""
    span = max(coming_wh + going_wh, WH_PER_KWH)
    step = next(
        size * 10**power for power in range(3, 12) for size in (1, 2, 5) if span <= size * 10**power * 6
    )
    return range(-(going_wh // step) * step, coming_wh + 1, step)
