"""What invoices and reminders share: the letterhead, the box with the amount, and the foot of each page."""

import io
import re
from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime, time
from typing import Final

from market.billing.customers import Customer, Utility
from market.billing.pdf.epc_code import draw_epc_code
from market.billing.pdf.fonts import printable
from market.billing.pdf.invoice_sentences import in_fours
from market.billing.pdf.logo import Logo
from market.billing.pdf.paper import LEFT, PALE, RIGHT, RULE, SHADE, WIDTH, PdfDocument
from market.billing.wording import Wording

WINDOW_TOP, WINDOW_WIDTH = 45, 85
"""Where the window of an envelope begins, and the width that shows in it, mm."""

QR_BILL_TOP: Final = 188
"""Where text must end to leave room for the 105 mm of a QR-bill and its cutting line, mm."""

WINDOW_LINES: Final = 7
FACTS_LEFT, FACT_NAME_WIDTH = 112, 29
BODY_TOP: Final = 80
FOOT_END, FOOT_LINE = 287, 3.2
CODE_SIZE: Final = 29


class Letter(PdfDocument):
    """A letter from the utility to a customer.

    Parameters
    ----------
    text : all text that users have entered, for choosing fonts
    title, short_title : the name of the document for PDF viewers, and for the foot of its pages
    vat_id : the sender's VAT ID with its label; empty if it has none
    is_draft : marks each page as a draft
    """

    def __init__(
        self,
        utility: Utility,
        customer: Customer,
        words: Wording,
        *,
        text: str,
        day: date,
        title: str,
        short_title: str,
        vat_id: str,
        is_draft: bool = False,
    ) -> None:
        super().__init__(customer.language, text)
        self.utility = utility
        self.customer = customer
        self.words = words
        self._short_title = short_title
        self._is_draft = is_draft
        self._has_foot = True
        self.set_creation_date(datetime.combine(day, time(), UTC))  # the same file each time
        self.set_title(title)
        self.set_author(printable(utility.name))
        bank = (f"IBAN {in_fours(utility.iban)}", utility.bic and f"BIC {utility.bic}")
        foot = ((utility.name, *utility.address), (vat_id, *bank), (utility.legal_footer or "").splitlines())
        joined = filter(None, (" · ".join(filter(None, parts)) for parts in foot))
        self._foot = [line for each in joined for line in self.wrap(each, size=6.5, width=WIDTH)]
        self._foot_top = FOOT_END - FOOT_LINE * len(self._foot)
        self.set_auto_page_break(True, margin=self.h - self._foot_top + 6)
        self.add_page()

    def header(self) -> None:
        """Write the mark of a draft across each page, below everything else."""
        if self._is_draft:
            with self.rotation(40, self.w / 2, self.h / 2):
                self.set_xy(LEFT, self.h / 2)
                self.put(self.words.say("DRAFT"), size=90, bold=True, colour=(232, 234, 237), align="C")
            self.set_xy(LEFT, 7)
            notice = self.words.say("Draft. This is not an invoice. Do not send it, and do not pay it.")
            self.put(notice, size=9, bold=True, colour=(176, 42, 30), align="C")
            self.set_xy(LEFT, self.t_margin)

    def footer(self) -> None:
        """Write the page's number, the sender's details and its legal notices."""
        if not self._has_foot:
            return
        self.set_y(self._foot_top - 5.2)
        number = self.words.say("%(title)s · page %(page)s", title=self._short_title, page=self.page_no())
        self.put(number, size=6.5, height=FOOT_LINE, colour=PALE, align="R")
        self.set_draw_color(*RULE)
        self.line(LEFT, self._foot_top - 1.4, RIGHT, self._foot_top - 1.4)
        self.set_y(self._foot_top)
        for line in self._foot:
            self.put(line, size=6.5, height=FOOT_LINE, colour=PALE)
            self.ln(FOOT_LINE)

    def letterhead(self, logo: Logo | None, home: str, facts: Mapping[str, str], *, is_member: bool) -> None:
        """Write the sender, the recipient in the envelope's window, and the facts that are not empty."""
        utility, words = self.utility, self.words
        if logo:
            self.image(io.BytesIO(logo.jpeg), RIGHT - logo.width_mm, 15, logo.width_mm, logo.height_mm)
        width = WIDTH - logo.width_mm - 8 if logo else WIDTH
        self.set_y(15)
        is_long = len(self.wrap(utility.name, size=13, width=width, bold=True)) > 1
        self.paragraph(utility.name, size=10.5 if is_long else 13, width=width, bold=True)
        address = ", ".join(utility.address)
        if len(self.wrap(address, size=8, width=width)) <= 2:  # the foot of the page has it in any case
            self.paragraph(address, size=8, width=width, colour=PALE)
        self.set_y(WINDOW_TOP)
        sender = " · ".join((utility.name, *utility.address))
        if len(self.wrap(sender, size=6, width=WINDOW_WIDTH)) == 1:  # a longer one would be too small to read
            self.put(sender, size=6, width=WINDOW_WIDTH, height=3, colour=PALE)
        self.ln(5)
        recipient = (self.customer.name, *self.customer.address)
        lines = sum(len(self.wrap(each, size=10, width=WINDOW_WIDTH)) for each in recipient)
        for line in recipient:
            self.paragraph(line, size=10 if lines <= WINDOW_LINES else 8, width=WINDOW_WIDTH)
        below = self.y
        self.set_y(WINDOW_TOP + 5)
        label = words.say("Member no.") if is_member else words.say("Customer no.")
        for name, value in {label: customer_number(self.customer, home), **facts}.items():
            if value:
                self.set_x(FACTS_LEFT)
                self.put(name, size=8, colour=PALE, width=FACT_NAME_WIDTH - 1, height=4)
                self.x += 1
                self.paragraph(value, size=8, width=RIGHT - self.x)
                self.ln(0.5)
        self.set_y(max(BODY_TOP, below + 5, self.y + 5))

    def amount_box(self, label: str, cents: int, sentences: Sequence[str], code: bytes | None) -> None:
        """Write an amount and how it is paid in a shaded box, with an EPC QR code if there is one."""
        if code:
            sentences = [*sentences, self.words.say("Or scan the code with your banking app.")]
        left = LEFT + 55
        width = RIGHT - left - (CODE_SIZE + 6 if code else 4)
        text_height = 4.25 * sum(len(self.wrap(each, size=8.5, width=width)) for each in sentences)
        height = max(CODE_SIZE + 3 if code else 21, text_height + 7)
        self.make_room(height)
        top, middle = self.y, self.y + height / 2
        self.set_fill_color(*SHADE)
        self.rect(LEFT, top, WIDTH, height, style="F", round_corners=True, corner_radius=1.5)
        self.set_xy(LEFT + 5, middle - 7)
        self.put(label, size=8.5, colour=PALE, width=44)
        self.set_xy(LEFT + 5, middle)
        self.put(self.words.money(cents), size=17, bold=True, width=44)
        self.set_xy(left, middle - text_height / 2)
        for sentence in sentences:
            self.paragraph(sentence, width=width)
        if code:
            draw_epc_code(self, code, RIGHT - CODE_SIZE - 1.5, middle - CODE_SIZE / 2, CODE_SIZE)
        self.set_y(top + height + 3)

    def senders_text(self, text: str) -> None:
        """Write a text of the sender, with a paragraph for each of its lines."""
        for line in filter(str.strip, text.splitlines()):
            self.paragraph(line.strip())
            self.ln(1.5)

    def qr_bill_page(self, title: str, *, number: int, printed: str, cents: int) -> None:
        """Put a QR-bill at the foot of the last page, or of a new one; see `draw_qr_bill` for the arguments.

        The first page keeps its own foot, which has the sender's legal details.
        """
        from market.billing.pdf.qr_bill import draw_qr_bill  # only letters in francs need its libraries

        if self.page == 1 or self.y > QR_BILL_TOP or not self._has_foot:  # the last: it has a QR-bill already
            self.add_page()
            self.put(self.utility.name, size=13, bold=True)
            self.ln(8)
            self.put(title, size=10)
        self._has_foot = False
        draw_qr_bill(self, self.utility, self.customer, number=number, printed=printed, cents=cents)


def customer_number(customer: Customer, home: str) -> str:
    """Return the number that a clerk has entered, or else the home's name; home0017 gives 0017."""
    return customer.number or re.sub(r"\Ahome(?=[0-9]+\Z)", "", home)
