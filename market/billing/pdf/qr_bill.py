"""The QR-bill of an invoice in Swiss francs, at the foot of a page; the library qrbill lays it out."""

import io
import xml.etree.ElementTree as ET
from decimal import Decimal
from typing import Final

from iso3166 import countries_by_alpha2
from qrbill import QRBill

from market.billing.bank import swiss
from market.billing.customers import Customer, Utility
from market.billing.pdf.paper import PdfDocument
from market.billing.wording import Wording

SVG: Final = "{http://www.w3.org/2000/svg}"
WIDTH, PAGE_HEIGHT = 210, 297
FIELDS: Final = ("name", "street", "house_num", "pcode", "city", "country")
"""qrbill's names for the parts of a `SwissAddress`."""


def draw_qr_bill(
    page: PdfDocument, utility: Utility, customer: Customer, *, number: int, printed: str, cents: int
) -> None:
    """Draw receipt and payment part for an invoice at the foot of a page that holds nothing else there.

    The reference holds its `number`, and the text names it as `printed`.
    """
    words = Wording(customer.language, swiss.FRANCS)
    creditor, debtor = (swiss.swiss_address(each, utility) for each in (utility, customer))
    assert creditor is not None, "see `has_qr_bill`"  # noqa: S101 - for the type checker
    if creditor.country not in countries_by_alpha2:
        creditor = creditor._replace(country=swiss.qr_account(utility)[:2])
    is_known = debtor is not None and debtor.country in countries_by_alpha2
    bill = QRBill(
        account=swiss.qr_account(utility),
        creditor=dict(zip(FIELDS, creditor, strict=True)),
        debtor=dict(zip(FIELDS, debtor, strict=True)) if debtor and is_known else None,
        amount=Decimal(cents).scaleb(-2),
        currency=swiss.FRANCS,
        reference_number=swiss.reference_of(utility, number).replace(" ", ""),
        additional_information=words.say("Invoice %(number)s", number=printed),
        language=customer.language.value,
    )
    bill.as_svg(written := io.StringIO())
    _draw_svg(page, ET.fromstring(written.getvalue()))  # noqa: S314 - made here


def _draw_svg(page: PdfDocument, root: ET.Element) -> None:
    """Draw the shapes as a picture, and the texts in Helvetica, one of the fonts that the standard allows."""
    _, _, width, height = map(float, root.attrib["viewBox"].split())
    mm = WIDTH / width
    top = PAGE_HEIGHT - height * mm
    texts = list[ET.Element]()
    for group in root.iter(f"{SVG}g"):
        for text in group.findall(f"{SVG}text"):
            texts.append(text)
            group.remove(text)
    root.remove(root.findall(f"{SVG}rect")[0])  # a white background, whose size in percent fpdf2 cannot read
    for line in root.iter(f"{SVG}line"):
        line.set("stroke-width", "0.9")  # 0.75 pt
    page.set_auto_page_break(False)
    shapes = io.BytesIO(ET.tostring(root, xml_declaration=True))  # by which fpdf2 knows an SVG
    page.image(shapes, x=0, y=top, w=WIDTH, h=height * mm)
    page.set_text_shaping(False)
    page.set_text_color(0)
    for text in texts:
        style = "B" if text.get("font-weight") == "bold" else ""
        page.set_font("helvetica", style, float(text.attrib["font-size"]) * mm * page.k)
        shift = page.get_string_width(text.text or "") if text.get("text-anchor") == "end" else 0
        x, y = (float(text.attrib[each]) * mm for each in "xy")
        page.text(x - shift, top + y, text.text or "")
