"""A day's bill as a PDF: its lines, every slot, and its position on the ledger."""

from decimal import Decimal
from typing import Final

from babel.numbers import format_currency
from flask import Blueprint, Response, abort

from market.office.customers.lookup import sender_name
from market.portal.context import own_household, the_portal
from market.portal.formats import amount, clock, money
from market.portal.language import gettext, language, locale
from market.portal.money.bill_rows import listed_lines, rounded_as_on_invoice
from market.portal.money.home_bills import BillLine, TradeKind, day_bill
from market.portal.money.page import date_of_address, exact_energy, line_name, line_price, two_way_notes
from market.portal.money.private_notes import private_notes
from market.portal.money.trade_notes import bill_adjustment
from market.portal.responses import download
from market.units import NANO, WH_PER_KWH

bp = Blueprint("bill_pdf", __name__)

TABLE: Final = (15, 70, 23, 22, 40), "LLRRR"
"""Widths in mm, and alignments, of the columns."""


@bp.get("/money/day/<day>.pdf")
def day_as_pdf(day: str) -> Response:
    """Return a day's bill as a document."""
    from market.billing.pdf.paper import PdfDocument  # draws: loads slowly

    household = own_household()
    bill = day_bill(the_portal(), household, date_of_address(day)) or abort(404)
    town = the_portal().town
    sender = gettext("Energy bill from %(utility)s", utility=sender_name(town, town.settings.organisation))
    title = f"{household.home}, {day}: {amount(bill.total_nano)}"
    notes = [
        gettext("Without VAT and fixed charges, which the invoice adds."),
        gettext("The lines of single times are rounded, so their sum may differ by a few cents."),
        gettext(
            "A line's price is its amount divided by its rounded energy, so it can differ slightly from"
            " your tariff."
        ),
    ]
    if bill.rebate_nano:
        notes.insert(0, gettext("This includes a rebate of %(amount)s.", amount=money(bill.rebate_nano)))
    notes += two_way_notes(bill)
    notes += private_notes(bill.private, bill.unused, bill.undelivered) if bill.private else []
    heads = ("", gettext("Energy"), gettext("per kWh"), gettext("Amount"))
    adjustment = bill_adjustment(bill)
    listed = listed_lines(bill)
    adjustment_nano = adjustment.amount_nano if adjustment else 0
    parts = [(line.amount_nano, line.energy_wh <= 0) for line in listed]
    shown = rounded_as_on_invoice(parts, adjustment_nano, bill.total_nano)
    lines = [("", *heads), *(_row("", line, nano) for line, nano in zip(listed, shown, strict=True))]
    if adjustment and adjustment.parts:
        lines.append(("", adjustment.name, "", "", amount(adjustment.amount_nano)))
        notes.append(adjustment.note)
    slots = [
        (gettext("Time"), *heads),
        *(_row(clock(s.start_s), line, line.amount_nano) for s in bill.slots for line in s.lines),
    ]
    ledger = f" ({gettext('earlier ledger')})" if bill.billed.is_before_move else ""
    proof = f"{gettext('Block')} {bill.billed.height}{ledger}, {gettext('Transaction')} {bill.billed.tx_id}"
    texts = (sender, title, *notes, proof, *(cell for row in (*lines, *slots) for cell in row))
    with PdfDocument(language(), "".join(texts)) as paper:
        paper.add_page()
        paper.paragraph(sender, size=12)
        paper.paragraph(title, size=16)
        for note in notes:
            paper.paragraph(note)
        paper.rows(lines, *TABLE)
        paper.heading(gettext("Proof"))
        paper.paragraph(proof, size=8)
        paper.heading(gettext("Through the day"))
        paper.rows(slots, *TABLE)
        return download(bytes(paper.output()), f"bill-{day}.pdf", "application/pdf")


def _row(time: str, line: BillLine, shown_nano: int) -> tuple[str, ...]:
    if line.way is TradeKind.PRIVATE and line.energy_wh:
        name = f"{line_name(line)} {line_price(line, _exact_price)}"
        return time, name, exact_energy(line.energy_wh), "", amount(shown_nano)
    price = _exact_price(round(line.nano_per_wh, -2))  # whole cents would not multiply to the amount
    energy = (exact_energy(line.energy_wh), price) if line.energy_wh else ("", "")
    return time, line_name(line), *energy, amount(shown_nano)


def _exact_price(nano_per_wh: int) -> str:
    """Format the price of a kWh in the currency itself, as all documents do, with all its digits."""
    per_kwh = Decimal(nano_per_wh * WH_PER_KWH) / NANO
    return str(format_currency(per_kwh, the_portal().currency, locale=locale(), decimal_quantization=False))
