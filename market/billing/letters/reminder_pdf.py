"""Store a reminder with its PDF, which fits an envelope with a window."""

from datetime import UTC, datetime, time
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.api.records import encode
from identity import files
from market import inventory
from market.billing.bank.sepa import fits_qr_bill
from market.billing.letters.reminders import Reminder, pdf_of, reminder_numbers
from market.billing.letters.texts import reminder_title
from market.billing.pdf.fonts import printable
from market.billing.pdf.invoice_pdf import NEIGHBOURS
from market.billing.pdf.invoice_sentences import in_fours
from market.billing.pdf.paper import PALE, PdfDocument
from market.billing.wording import Wording

WIDTHS: Final = (60, 40, 40, 30)


def write_reminder(folder: Path, draft: Reminder) -> Reminder:
    """Store a reminder under the next number, its JSON last. The caller holds `writing(folder)`."""
    reminder = replace(draft, number=max(reminder_numbers(folder), default=0) + 1)
    pdf = pdf_of(folder, reminder.number)
    files.make_folder(pdf.parent)
    files.replace(pdf, draw_reminder(reminder), mode=files.PRIVATE)
    inventory.write(pdf.with_suffix(".json"), encode(reminder), mode=files.PRIVATE)
    return reminder


def draw_reminder(reminder: Reminder) -> bytes:
    """Return the PDF of a reminder in its customer's language."""
    words = Wording(reminder.customer.language, reminder.currency)
    with PdfDocument(reminder.customer.language, msgspec.json.encode(reminder).decode()) as page:
        page.set_creation_date(datetime.combine(reminder.issued_on, time(), UTC))
        page.set_title(reminder_title(reminder, words))
        page.set_author(printable(reminder.utility.name))
        page.add_page()
        _letterhead(page, reminder, words)
        _invoices(page, reminder, words)
        for sentence in _sentences(reminder, words):
            page.paragraph(sentence, size=10)
            page.ln(2)
        for number, cents in _qr_bills(reminder).items():
            from market.billing.pdf.qr_bill import draw_qr_bill  # only reminders in francs need its libraries

            printed = next(each.printed_number for each in reminder.lines if each.number == number)
            page.add_page()
            page.put(reminder.utility.name, size=15, bold=True)
            page.ln(9)
            page.put(
                f"{reminder_title(reminder, words)} · {words.say('Invoice %(number)s', number=printed)}",
                size=11,
            )
            draw_qr_bill(
                page, reminder.utility, reminder.customer, number=number, printed=printed, cents=cents
            )
        return bytes(page.output())


def _qr_bills(reminder: Reminder) -> dict[int, int]:
    """Return the cents of each QR-bill, by invoice, since a reference names one; credits pay the oldest."""
    found, credit_cents = {}, -sum(min(each.open_cents, 0) for each in reminder.lines)
    for each in reminder.lines:
        if each.open_cents > credit_cents:
            found[each.number] = each.open_cents - credit_cents
        credit_cents = max(credit_cents - max(each.open_cents, 0), 0)
    fits = all(fits_qr_bill(reminder.utility, reminder.currency, cents) for cents in found.values())
    return found if fits else {}


def _letterhead(page: PdfDocument, reminder: Reminder, words: Wording) -> None:
    page.set_fill_color(*NEIGHBOURS)
    page.rect(0, 0, 210, 4, style="F")
    page.put(reminder.utility.name, size=15, bold=True)
    page.ln(7)
    page.paragraph(", ".join(reminder.utility.address), size=8, colour=PALE)
    page.set_y(45)  # the window of an envelope
    for line in (reminder.customer.name, *reminder.customer.address):
        page.paragraph(line, size=10, width=85)
    page.set_y(max(80, page.y + 5))
    page.put(reminder_title(reminder, words), size=18, bold=True)
    page.ln(9)
    facts = f"{words.day(reminder.issued_on)} · {words.say('Home')} {reminder.home}"
    page.paragraph(facts, colour=PALE)
    page.ln(5)


def _invoices(page: PdfDocument, reminder: Reminder, words: Wording) -> None:
    page.paragraph(words.say("We have not received your payment of these amounts."), size=10)
    page.ln(3)
    rows = [("", words.say("Date"), words.say("Due on"), words.say("Open amount"))]
    for each in reminder.lines:
        is_debt = each.open_cents > 0
        name = (
            words.say("Invoice %(number)s", number=each.printed_number)
            if is_debt
            else words.say("Your credit from invoice %(number)s", number=each.printed_number)
        )
        due = words.day(each.due_on) if is_debt else ""
        rows.append((name, words.day(each.issued_on), due, words.money(each.open_cents)))
    page.rows(rows, WIDTHS, "LLLR")
    page.row(
        (words.say("To pay"), "", "", words.money(reminder.total_cents)),
        WIDTHS,
        "LLLR",
        bold=True,
        ruled=True,
    )
    page.ln(5)


def _sentences(reminder: Reminder, words: Wording) -> list[str]:
    utility, numbers = reminder.utility, ", ".join(each.printed_number for each in reminder.lines)
    values = {"amount": words.money(reminder.total_cents), "iban": in_fours(utility.iban)}
    values = {name: text.replace(" ", "\N{NO-BREAK SPACE}") for name, text in values.items()}
    found = [
        words.say(
            "Please transfer %(amount)s by %(day)s to %(iban)s.", day=words.day(reminder.pay_by), **values
        ),
        words.say(
            "Payment reference: %(reference)s", reference=words.say("Invoice %(number)s", number=numbers)
        ),
    ]
    if bills := _qr_bills(reminder):
        pay = {"amount": values["amount"], "day": words.day(reminder.pay_by)}
        found = [
            words.say("Please pay %(amount)s by %(day)s with the QR-bill on the last page.", **pay)
            if len(bills) == 1
            else words.say("Please pay %(amount)s by %(day)s with the QR-bills on the next pages.", **pay)
        ]
    if reminder.fee_number is not None:
        fee = {
            "amount": words.money(reminder.fee_cents),
            "number": reminder.fee_printed or reminder.fee_number,
        }
        found.append(
            words.say("The fee for this reminder is %(amount)s. Invoice %(number)s asks for it.", **fee)
        )
    if reminder.statements_until is not None:
        day = words.day(reminder.statements_until)
        found.append(words.say("Payments up to %(day)s are included.", day=day))
    found.append(words.say("If you have paid meanwhile, please ignore this reminder."))
    if utility.contact:
        found.append(
            words.say(
                "If you have a question or cannot pay, please tell us: %(contact)s", contact=utility.contact
            )
        )
    return found
