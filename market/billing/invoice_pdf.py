"""An invoice as two pages of A4: the first says what to pay and why, the second has all lines and checks."""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, time
from decimal import Decimal
from pathlib import Path

import matplotlib
from fpdf import FPDF

from market.billing.customers import Customer
from market.billing.invoices import IssuedInvoice
from market.billing.wording import Wording
from market.tariffs.invoice import NANO_PER_CENT, Line, to_cents
from market.units import WH_PER_KWH

FONTS = Path(matplotlib.get_data_path()) / "fonts" / "ttf"
"""DejaVu Sans, which has the letters of all European languages."""

LEFT, RIGHT, WIDTH = 20.0, 190.0, 170.0
"""The page's text, in mm."""

INK, PALE, RULE = (33, 43, 54), (110, 120, 130), (214, 220, 226)
NEIGHBOURS, UTILITY, SOLD, FED_IN = (46, 139, 87), (112, 128, 144), (240, 165, 0), (250, 214, 130)

FLOWS = (
    ("from_neighbours", NEIGHBOURS),
    ("from_utility", UTILITY),
    ("to_neighbours", SOLD),
    ("to_utility", FED_IN),
)
MOST_DAYS = 6
"""Changed days that a correction names."""


def rebate_sentences(issued: IssuedInvoice, words: Wording) -> list[str]:
    """Return the exact rebate, and the tariff's price of the same energy, whether that is more or less."""
    sentences = []
    if rebate_cents := ((issued.rebate_nano or 0) + NANO_PER_CENT // 2) // NANO_PER_CENT:
        sentences.append(words.say("rebate", rebate=words.money(rebate_cents)))
    if (earned_cents := to_cents(-issued.reconciliation.services_nano)) > 0:
        sentences.append(words.say("services", earned=words.money(earned_cents)))
    if issued.alone_cents != issued.invoice.total_cents:
        text = "tariff_costs" if issued.alone_cents >= 0 else "tariff_earns"
        sentences.append(words.say(text, alone=words.money(abs(issued.alone_cents))))
    if (more_cents := issued.invoice.total_cents - issued.alone_cents) > 0:
        sentences.append(words.say("worse", more=words.money(more_cents)))
    if rebate_cents and rebate_cents != -more_cents and not issued.reconciliation.services_nano:
        sentences.append(words.say("rounded"))
    return sentences


def draw_invoice(issued: IssuedInvoice, table: str) -> bytes:
    """Return the PDF of an invoice; `table` names the file that has its slots."""
    page = _Page(issued)
    page.letterhead()
    page.headline()
    page.flows()
    page.chart()
    page.add_page()
    page.lines()
    page.ledger()
    page.check(table)
    return bytes(page.output())


class _Page(FPDF):
    """The paper with its pens, and the parts of an invoice from top to bottom."""

    def __init__(self, issued: IssuedInvoice) -> None:
        super().__init__(format="A4")
        self.issued = issued
        self.words = Wording(issued.customer.language, issued.invoice.currency)
        self.add_font("sans", "", FONTS / "DejaVuSans.ttf")
        self.add_font("sans", "B", FONTS / "DejaVuSans-Bold.ttf")
        self.set_creation_date(datetime.combine(issued.issued_on, time(), UTC))  # the same file each time
        self.set_title(self._name())
        self.set_author(issued.utility.name)
        self.set_lang(issued.customer.language)
        self.c_margin = 0
        self.set_margins(LEFT, 18, 210 - RIGHT)
        self.set_auto_page_break(True, margin=22)
        self.add_page()

    def footer(self) -> None:
        """Write the utility's details below each page."""
        utility = self.issued.utility
        details = (utility.name, *utility.address, utility.vat_id, utility.iban)
        self.set_y(-16)
        self._write(" · ".join(each for each in details if each), size=7, colour=PALE, width=WIDTH - 50)
        self._write(f"{self._name()} · {self.page_no()}", size=7, colour=PALE, width=50, align="R")

    def letterhead(self) -> None:
        """Write who sends it to whom."""
        issued, words = self.issued, self.words
        self.set_fill_color(*NEIGHBOURS)
        self.rect(0, 0, 210, 4, style="F")
        self._write(issued.utility.name, size=15, style="B", width=WIDTH)
        self.ln(7)
        self._write(", ".join(issued.utility.address), size=8, colour=PALE, width=WIDTH)
        self.set_y(45)  # the window of an envelope
        for line in (issued.customer.name, *issued.customer.address):
            self._write(line, size=10.5, width=80)
            self.ln(5.2)
        facts = (
            ("issued_on", words.day(issued.issued_on)),
            ("period", f"{words.day(issued.first)} - {words.day(issued.last)}"),
            ("home", issued.home),
            ("tariff", issued.tariff),
        )
        self.set_y(45)
        for name, value in facts:
            self.set_x(112)
            self._write(words.say(name), size=8, colour=PALE, width=18, height=4.6)
            self.multi_cell(RIGHT - 130, 4.6, value, align="L", new_x="LEFT", new_y="NEXT")

    def headline(self) -> None:
        """Write the month, what is due, and what a correction has changed."""
        issued, words, due_cents = self.issued, self.words, self.issued.payment.due_cents
        self.set_y(82)
        self._write(words.say("title", month=words.month(issued.first)), size=18, style="B", width=WIDTH)
        self.ln(9)
        self._write(self._name(), size=10, colour=PALE, width=WIDTH)
        self.ln(9)
        self.set_fill_color(238, 246, 241)
        self.rect(LEFT, self.get_y(), WIDTH, 24, style="F", round_corners=True, corner_radius=2)
        top = self.get_y()
        self.set_xy(LEFT + 5, top + 4)
        self._write(words.say("to_pay" if due_cents >= 0 else "to_get"), size=9, colour=PALE, width=60)
        self.set_xy(LEFT + 5, top + 10)
        self._write(words.money(abs(due_cents)), size=19, style="B", width=65)
        self.set_xy(LEFT + 72, top + 5)
        self._text(self._how_to_pay(), width=WIDTH - 77, size=9.5)
        self.set_y(top + 28)
        if issued.corrects is not None:
            self._text(self._changes(), size=9)
        if sentences := rebate_sentences(issued, words):
            self._text(" ".join(sentences), size=9.5)
        if issued.left_out:
            self._text(words.say("left_out", days=", ".join(map(words.day, issued.left_out))), size=9.5)
        self.ln(3)

    def flows(self) -> None:
        """Write the month's energy, from and to whom."""
        top, step = self.get_y(), WIDTH / len(FLOWS)
        for number, (flow, colour) in enumerate(FLOWS):
            x = LEFT + number * step
            self.set_fill_color(*colour)
            self.rect(x, top, 1.2, 12, style="F")
            self.set_xy(x + 3, top)
            self._write(self.words.say(flow), size=8.5, colour=PALE, width=step - 3)
            self.set_xy(x + 3, top + 5.5)
            energy_wh = sum(_flow(day, flow) for day in self.issued.days)
            self._write(f"{self.words.kwh(energy_wh)} kWh", size=12.5, style="B", width=step - 3)
        self.set_y(top + 18)

    def chart(self) -> None:
        """Draw each day's energy: what came in upwards, what went out downwards."""
        days = self.issued.days
        self._write(self.words.say("chart"), size=8.5, colour=PALE, width=WIDTH)
        top, height, left = self.get_y() + 7, 265 - self.get_y() - 18, LEFT + 10
        coming = max(_flow(day, "from_neighbours") + _flow(day, "from_utility") for day in days)
        going = max(_flow(day, "to_neighbours") + _flow(day, "to_utility") for day in days)
        scale = height / max(coming + going, 1)
        zero, step = top + coming * scale, (RIGHT - left) / len(days)
        self.set_draw_color(*RULE)
        for mark_wh in _marks(coming, going):
            y = zero - mark_wh * scale
            self.line(left, y, RIGHT, y)
            self.set_xy(LEFT, y - 2)
            self._write(self.words.kwh(abs(mark_wh), 0), size=7, colour=PALE, width=8, height=4, align="R")
        for number, day in enumerate(days):
            x, up, down = left + (number + 0.15) * step, zero, zero
            for flow, colour in FLOWS:
                size = _flow(day, flow) * scale
                self.set_fill_color(*colour)
                if flow.startswith("from"):
                    up -= size
                    self.rect(x, up, step * 0.7, size, style="F")
                else:
                    self.rect(x, down, step * 0.7, size, style="F")
                    down += size
            if day.day.day % 5 == 0 or day.day.day == 1:
                self.set_xy(left + number * step - 3, top + height + 1)
                self._write(f"{day.day.day}", size=7, colour=PALE, width=step + 6, height=4, align="C")

    def lines(self) -> None:
        """Write all lines with their totals."""
        issued, words, invoice = self.issued, self.words, self.issued.invoice
        self._heading("lines")
        self._row(
            [words.say(name) if name else "" for name in ("", "quantity", "price", "amount")], pale=True
        )
        for line in invoice.charges:
            self._row(self._line(line))
        self._total("net", invoice.net_cents)
        self._total(
            "vat",
            invoice.vat_cents,
            percent=words.number(invoice.vat_percent.normalize(), _digits(invoice.vat_percent)),
        )
        for line in invoice.income:
            self._row(self._line(line))
        self._total("total", invoice.total_cents, bold=True)
        if issued.corrects is not None:
            self._total("before", -issued.before_cents, corrects=issued.corrects)
        if carried_cents := issued.payment.carried_cents:
            self._total("carried" if carried_cents > 0 else "left", -carried_cents)
        due_cents = issued.payment.due_cents
        if due_cents != invoice.total_cents:
            self._total("to_pay" if due_cents >= 0 else "to_get", due_cents, bold=True)

    def ledger(self) -> None:
        """Write how the ledger's amounts make the total."""
        self._heading("ledger")
        self._text(self.words.say("ledger_text"), size=9)
        self.ln(1)
        for name in self.issued.reconciliation.__struct_fields__:
            if nano := getattr(self.issued.reconciliation, name):
                amount = self.words.number(Decimal(nano) / NANO_PER_CENT / 100, 4)
                self._row((self.words.say(name), "", "", amount))
        self._total("total", self.issued.invoice.total_cents, bold=True)

    def check(self, table: str) -> None:
        """Write how the home checks all this, and whom it can ask."""
        self._heading("check")
        self._text(self.words.say("check_text", file=table), size=9)
        if contact := self.issued.utility.contact:
            self.ln(1)
            self._text(self.words.say("questions", contact=contact), size=9)

    def _name(self) -> str:
        kind = "invoice" if self.issued.corrects is None else "correction"
        return self.words.say(kind, number=self.issued.number, corrects=self.issued.corrects)

    def _how_to_pay(self) -> str:
        issued, words = self.issued, self.words
        customer, due_cents, day = issued.customer, issued.payment.due_cents, words.day(issued.due_on)
        if due_cents == 0:
            return words.say("nothing")
        if due_cents < 0:
            return (
                words.say("pay_out", iban=_masked(customer), day=day)
                if customer.iban
                else words.say("no_bank")
            )
        if customer.mandate is not None and issued.utility.creditor_id:
            return words.say("collect", iban=_masked(customer), day=day)
        iban = issued.utility.iban.replace(" ", "\N{NO-BREAK SPACE}")
        return words.say("transfer", iban=iban, day=day, reference=self._name())

    def _changes(self) -> str:
        issued, words = self.issued, self.words
        totals = {"total": issued.invoice.total_cents, "before": issued.before_cents}
        sentences = [words.say("changed", **{name: words.money(cents) for name, cents in totals.items()})]
        changed = list(issued.changed_days())
        for before, after in changed[:MOST_DAYS]:
            told = "shared_day" if before.metered_wh == after.metered_wh else "changed_day"
            energy = {"before": words.kwh(before.metered_wh, 3), "after": words.kwh(after.metered_wh, 3)}
            sentences.append(words.say(told, day=words.day(after.day), **energy))
        if len(changed) > MOST_DAYS:
            sentences.append(words.say("more_days", number=len(changed) - MOST_DAYS))
        return "\n".join(sentences)

    def _line(self, line: Line) -> tuple[str, str, str, str]:
        """Return a line's texts; a price that changes is told as its mean."""
        words, price = self.words, line.price
        told = "" if price is None else words.number(price, _digits(price))
        if price is None and line.mean_price is not None:
            told = words.say("mean", price=words.number(line.mean_price, 4))
        digits = 0 if line.quantity == line.quantity.to_integral() and line.unit != "kWh" else 3
        unit = words.name(line.unit.removesuffix("s") if line.quantity == 1 else line.unit)
        quantity = f"{words.number(line.quantity, digits)} {unit}" if unit else ""
        name = words.name(line.name.removesuffix(f", {self.issued.month}"))
        return name, quantity, told, words.number(Decimal(line.cents) / 100, 2)

    def _total(self, text: str, cents: int, *, bold: bool = False, **values: object) -> None:
        amount = self.words.money(cents) if bold else self.words.number(Decimal(cents) / 100, 2)
        self._row((self.words.say(text, **values), "", "", amount), style="B" if bold else "", ruled=True)

    def _row(self, cells: Sequence[str], *, style: str = "", pale: bool = False, ruled: bool = False) -> None:
        if ruled:
            self.set_draw_color(*RULE)
            self.line(LEFT, self.get_y(), RIGHT, self.get_y())
        for text, width, align in zip(cells, (78, 34, 26, 32), "LRRR", strict=True):
            self._write(text, size=9, style=style, colour=PALE if pale else INK, width=width, align=align)
        self.ln(5.6)

    def _heading(self, text: str) -> None:
        self.ln(4)
        self._write(self.words.say(text), size=12, style="B", width=WIDTH)
        self.ln(7.5)

    def _text(self, text: str, *, size: float, width: float = WIDTH) -> None:
        self.set_font("sans", "", size)
        self.set_text_color(*INK)
        self.multi_cell(width, size * 0.52, text, align="L", new_x="LMARGIN", new_y="NEXT")

    def _write(
        self,
        text: str,
        *,
        size: float,
        width: float,
        height: float = 5.6,
        style: str = "",
        colour: tuple[int, int, int] = INK,
        align: str = "L",
    ) -> None:
        self.set_font("sans", style, size)
        if (needed := self.get_string_width(text)) > width:
            self.set_font_size(size * width / needed)
        self.set_text_color(*colour)
        self.cell(width, height, text, align=align)


def _flow(day: object, flow: str) -> int:
    return int(getattr(day, f"{flow}_wh"))


def _marks(coming_wh: int, going_wh: int) -> Iterable[int]:
    """Return round numbers of Wh for the chart's lines, at most about six."""
    span = max(coming_wh + going_wh, WH_PER_KWH)
    step = next(
        size * 10**power for power in range(3, 12) for size in (1, 2, 5) if span <= size * 10**power * 6
    )
    return range(-(going_wh // step) * step, coming_wh + 1, step)


def _digits(number: Decimal) -> int:
    """Return how many decimals a price has, at least two unless it is whole."""
    exponent = number.normalize().as_tuple().exponent
    return max(-int(exponent), 0) and max(-int(exponent), 2)


def _masked(customer: Customer) -> str:
    return f"{customer.iban[:4]}…{customer.iban[-4:]}"
