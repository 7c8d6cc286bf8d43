"""A day's bill to print: its lines, every slot, and where it stands on the ledger."""

from collections.abc import Iterable

from flask import Blueprint, Response, abort

from market.portal.answers import download
from market.portal.context import own_household, the_portal
from market.portal.formats import amount, clock, money, price
from market.portal.language import gettext, language
from market.portal.money.home_bills import Line, day_bill
from market.portal.money.page import date_of_address, exact_energy, line_name

bp = Blueprint("bill_pdf", __name__)


@bp.get("/money/day/<day>.pdf")
def day_as_pdf(day: str) -> Response:
    """Return a day's bill as a document."""
    from fpdf import FPDF, FontFace  # draws: loads slowly

    from market.billing.invoice_pdf import FONTS

    household = own_household()
    bill = day_bill(the_portal(), household, date_of_address(day)) or abort(404)
    pdf = FPDF()
    pdf.set_margin(20)
    pdf.set_lang(language())
    pdf.add_font("sans", fname=FONTS / "DejaVuSans.ttf")
    pdf.add_page()

    def write(text: str, size: int) -> None:
        pdf.set_font("sans", size=size)
        pdf.multi_cell(0, 0.7 * size, text, align="L", new_x="LMARGIN", new_y="NEXT")

    def table(first: str, lines: Iterable[tuple[str, Line]]) -> None:
        heads = (first, "", gettext("Energy"), gettext("per kWh"), gettext("Amount"))
        rows = [
            (
                time,
                line_name(each),
                exact_energy(each.energy_wh) if each.energy_wh else "",
                price(each.nano_per_wh) if each.energy_wh else "",
                amount(each.amount_nano),
            )
            for time, each in lines
        ]
        pdf.set_font("sans", size=9)
        with pdf.table(
            [heads, *rows],
            col_widths=(15, 70, 23, 22, 40),
            text_align=("LEFT", "LEFT", "RIGHT", "RIGHT", "RIGHT"),
            borders_layout="SINGLE_TOP_LINE",
            headings_style=FontFace(),
            line_height=5,
        ):
            pdf.ln(2)
        pdf.ln(5)

    write(gettext("Energy bill from %(utility)s", utility=the_portal().town.settings.organisation), 12)
    write(f"{household.home}, {day}: {amount(bill.total_nano)}", 16)
    if bill.rebate_nano:
        write(gettext("This includes a rebate of %(amount)s.", amount=money(bill.rebate_nano)), 9)
    write(gettext("Without VAT and fixed charges, which the invoice adds."), 9)
    write(gettext("Each line is rounded, so their sum may differ by a cent or two."), 9)
    table("", (("", line) for line in bill.lines))
    write(gettext("Proof"), 12)
    write(gettext("Block") + f" {bill.billed.height}, " + gettext("Transaction") + f" {bill.billed.tx_id}", 8)
    write(gettext("Through the day"), 12)
    table(gettext("Time"), ((clock(slot.start_s), line) for slot in bill.slots for line in slot.lines))
    return download(bytes(pdf.output()), f"bill-{day}.pdf", "application/pdf")
