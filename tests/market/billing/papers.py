"""Invoices that need no ledger, and the text that a reader of their PDFs finds."""

import csv
import gzip
import io
import subprocess
from datetime import date, timedelta

import numpy as np
import zxingcpp
from PIL import Image

from market.billing.invoicing.home_month import DayFigures, Reconciliation
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.payment import InvoicePayment
from market.billing.pdf.invoice_pdf import draw_invoice
from market.local_time import day_start_s
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, make_invoice
from tests.market.billing.hamlet import CUSTOMERS
from tests.support.needs import poppler

FIRST, DAYS = date(2026, 3, 1), 28

TARIFF = """
name: Smalltown
source: Made up for tests.
time_zone: Europe/Vienna
currency: EUR
vat_percent: 20
valid_from: 2026-01-01
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 30, valid_until: 2026-03-10}
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 25.5, valid_from: 2026-03-11}
  - {name: Grid, part: grid, energy_from: any, cents_per_kwh: 5}
feed_in:
  - {cents_per_kwh: 8}
fixed:
  - {name: Metering, per_day: 0.10, valid_until: 2026-03-20}
  - {name: Metering, per_day: 0.20, valid_from: 2026-03-21}
"""


def march(folder, *, tariff=TARIFF):
    """Return a tariff, and 28 days on which a home draws 500 Wh for 18 hours and feeds in 2 kWh for 6."""
    (folder / "tariff.yaml").write_text(tariff)
    terms, day_wh = read_tariff(folder / "tariff.yaml"), [500] * 9 + [-2_000] * 6 + [500] * 9
    return terms, Delivered.alone(day_start_s(FIRST, terms.zone), 3_600, np.array(day_wh * DAYS))


def issued_for(invoice, **changes):
    """Return ann's invoice number 17 of `march`."""
    nothing = dict.fromkeys(("from_neighbours_wh", "to_neighbours_wh", "ledger_nano"), 0)
    energy = {"metered_wh": -3_000, "from_utility_wh": 9_000, "to_utility_wh": 12_000}
    days = tuple(DayFigures(day=FIRST + timedelta(days=day), **energy, **nothing) for day in range(DAYS))
    amounts = dict.fromkeys(("trades_nano", "on_trades_nano", "fixed_nano", "vat_nano", "rounding_nano"), 0)
    fields = {
        "number": 17,
        "party_id": "community.ann",
        "first": days[0].day,
        "last": days[-1].day,
        "issued_on": date(2026, 4, 7),
        "due_on": date(2026, 4, 21),
        "utility": CUSTOMERS.utility,
        "customer": CUSTOMERS.homes["ann"],
        "tariff": "Smalltown",
        "invoice": invoice,
        "alone_cents": invoice.total_cents,
        "reconciliation": Reconciliation(bills_nano=invoice.total_cents * 10**7, **amounts),
        "days": days,
        "payment": InvoicePayment(due_cents=invoice.total_cents, ledger_nano=0, carried_cents=0, left_nano=0),
    }
    return IssuedInvoice(**(fields | changes))


def sample(folder, **changes):
    return issued_for(make_invoice(*march(folder)), **changes)


def read_pdf(pdf):
    """Return a PDF's text as Poppler reads it, with single spaces."""
    return " ".join(pages_of(pdf))


def pages_of(pdf):
    """Return the text of each page in the order of writing, so that columns are not mixed."""
    done = subprocess.run(
        [poppler("pdftotext"), "-raw", "-", "-"], input=pdf, capture_output=True, check=True
    )
    assert done.stderr == b""
    return [" ".join(each.split()) for each in done.stdout.decode().split("\f")[:-1]]


def first_page(pdf):
    """Return a picture of a PDF's first page, as Poppler draws it at 150 dpi."""
    done = subprocess.run(
        [poppler("pdftoppm"), "-r", "150", "-singlefile", "-"], input=pdf, capture_output=True, check=True
    )
    return Image.open(io.BytesIO(done.stdout))


def codes_on(pdf):
    """Return the QR codes on a PDF's first page, as ZXing reads them."""
    return zxingcpp.read_barcodes(first_page(pdf), formats=zxingcpp.BarcodeFormat.QRCode)


def picture(size=(300, 100), kind="PNG", colour=(200, 0, 0)):
    """Return the file of a logo in one colour."""
    Image.new("RGBA" if len(colour) == 4 else "RGB", size, colour).save(content := io.BytesIO(), kind)
    return content.getvalue()


def lacking(text, *parts):
    return [part for part in parts if part not in text]


def printed(issued):
    return read_pdf(draw_invoice(issued, "ann-17.csv"))


def table_rows(file):
    """Return the rows of a stored table of slots."""
    with gzip.open(file, "rt", encoding="utf-8") as text:
        return list(csv.DictReader(text))
