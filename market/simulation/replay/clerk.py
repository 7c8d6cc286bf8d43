"""The clerk of a demo, who enters made-up customers and books a payment with the office's own functions."""

import io
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from decimal import Decimal
from typing import Final

import yaml
from PIL import Image, ImageDraw

from identity import files
from market.billing.invoicing.documents import read_issued
from market.office.bank.service import BankService
from market.office.customers.lookup import CUSTOMERS
from market.service.market import Market
from market.simulation.replay.practice import bank
from market.simulation.replay.practice.customers import FAMILY, GIVEN, STREETS, UTILITY, iban_of
from market.storage.folder import Town

PAYMENT_DAYS: Final = 14
"""Days until an invoice is due, so that none is overdue while the demo runs."""

ACCOUNTS_PER_UTILITY: Final = 100
"""The size of each utility's range of made-up account numbers; the first is its own."""

LOGO: Final = "logo.png"
ROOF_COLOURS: Final = ("#0a6e4f", "#3b5bdb")


def write_customers(
    town: Town,
    homes: Sequence[str],
    *,
    given_names: Mapping[str, str],
    place: int,
    since: date,
    portal_url: str,
) -> None:
    """Write a town's `customers.yaml` and its logo. Customers pay by direct debit and by transfer in turn.

    Parameters
    ----------
    given_names : those of the homes that a visitor signs in to, so that the office names them alike
    place : the utility's index among those of the demo, which gives it other names and bank accounts
    """
    first_account, customers = place * ACCOUNTS_PER_UTILITY, {}
    for index, home in enumerate(homes):
        number = first_account + index + 1
        given = given_names.get(home, GIVEN[(number - 1) % len(GIVEN)])
        customers[home] = {
            "name": f"{given} {FAMILY[(number - 1) % len(FAMILY)]}",
            "address": [f"{STREETS[number % len(STREETS)]} {index + 1}", "1010 Smalltown"],
            "iban": iban_of(number),
            "since": since,
        }
        if index % 2 == 0:
            signed_on = since - timedelta(days=30)
            customers[home]["mandate"] = {"reference": f"M-{number:04d}", "signed_on": signed_on}
    utility = yaml.safe_load(UTILITY)["utility"] | {
        "name": f"{town.settings.organisation.capitalize()} Energy",
        "iban": iban_of(first_account),
        "pay_within_days": PAYMENT_DAYS,
        "notice_days": PAYMENT_DAYS,
        "invoice_prefix": "INV",
        "credit_note_prefix": "CN",
        "logo": LOGO,
        "portal_url": portal_url,
    }
    files.replace(town.path / LOGO, _draw_logo(ROOF_COLOURS[place]), mode=files.PRIVATE)
    text = yaml.safe_dump({"utility": utility, "homes": customers}, sort_keys=False, allow_unicode=True)
    files.replace(town.path / CUSTOMERS, text.encode(), mode=files.PRIVATE)


def _draw_logo(colour: str) -> bytes:
    """Return a PNG picture of two houses in front of the sun."""
    picture = Image.new("RGB", (800, 520), "white")
    png = io.BytesIO()
    draw = ImageDraw.Draw(picture)
    draw.ellipse((240, 0, 600, 360), fill="#ffc04d")
    draw.polygon([(0, 520), (0, 300), (200, 120), (400, 300), (400, 520)], fill=colour)
    draw.polygon([(440, 520), (440, 360), (620, 200), (800, 360), (800, 520)], fill=colour)
    picture.save(png, "PNG")
    return png.getvalue()


async def book_first_payment(market: Market, today: date) -> None:
    """Book a bank statement in which the first customer who pays by transfer has paid; safe to repeat.

    Does nothing if no such invoice exists. Raises as `BankService.statement` does.
    """
    invoices = read_issued(market.town.invoices)
    paid = next((each for each in invoices if not each.customer.mandate and each.payment.due_cents > 0), None)
    if paid is None:
        return
    amount = Decimal(paid.payment.due_cents).scaleb(-2)
    item = bank.Item(amount, paid.customer.name, paid.customer.iban, paid.reference)
    entry = bank.AccountEntry(today, f"transfer-{paid.number}", bank.TRANSFER, [item])
    statement = bank.statement([entry], today, today, iban=paid.utility.iban)
    desk = BankService(market.town, market.records, market.member("bank"), today)
    await desk.statement([(f"statement-{today}.xml", statement)], book=True)
