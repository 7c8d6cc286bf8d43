"""Store a reminder with its PDF, which fits an envelope with a window."""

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
from market.billing.pdf.epc_code import epc_payload
from market.billing.pdf.invoice_sentences import in_fours
from market.billing.pdf.letter import Letter
from market.billing.pdf.logo import Logo, logo_of
from market.billing.wording import Wording

COLUMNS: Final = (66, 38, 38, 28), "LRRR"
"""Widths in mm, and alignments, of the table of open invoices."""


def write_reminder(folder: Path, draft: Reminder) -> Reminder:
    """Store a reminder under the next number, its JSON last. The caller holds `writing(folder)`."""
    reminder = replace(draft, number=max(reminder_numbers(folder), default=0) + 1)
    pdf = pdf_of(folder, reminder.number)
    files.make_folder(pdf.parent)
    files.replace(pdf, draw_reminder(reminder, logo_of(reminder.utility, folder.parent)), mode=files.PRIVATE)
    inventory.write(pdf.with_suffix(".json"), encode(reminder), mode=files.PRIVATE)
    return reminder


def draw_reminder(reminder: Reminder, logo: Logo | None = None) -> bytes:
    """Return the PDF of a reminder in its customer's language."""
    utility = reminder.utility
    words = Wording.of(utility, reminder.customer.language, reminder.currency)
    title = reminder_title(reminder, words)
    with Letter(
        utility,
        reminder.customer,
        words,
        text=msgspec.json.encode(reminder).decode(),
        day=reminder.issued_on,
        title=title,
        short_title=title,
        vat_id="",  # a reminder charges no VAT
    ) as page:
        facts = {words.say("Date"): words.day(reminder.issued_on)}
        page.letterhead(logo, reminder.home, facts, is_member=bool(utility.has_members))
        page.put(title, size=15, bold=True)
        page.ln(9)
        page.paragraph(words.say("We have not received your payment of these amounts."))
        _invoices(page, reminder, words)
        code = epc_payload(utility, reminder.currency, reminder.total_cents, _reference(reminder, words))
        page.amount_box(words.say("To pay"), reminder.total_cents, _payment(reminder, words), code)
        for sentence in _sentences(reminder, words):
            page.paragraph(sentence)
            page.ln(1.5)
        for number, cents in _qr_bills(reminder).items():
            printed = next(each.printed_number for each in reminder.lines if each.number == number)
            heading = f"{title} · {words.say('Invoice %(number)s', number=printed)}"
            page.qr_bill_page(heading, number=number, printed=printed, cents=cents)
        return bytes(page.output())


def _qr_bills(reminder: Reminder) -> dict[int, int]:
    """Return the amount of each overdue invoice's QR-bill, after deducting credits from the oldest."""
    found = {}
    credit_cents = -sum(min(each.open_cents, 0) for each in reminder.lines)
    for line in reminder.lines:
        if line.open_cents > credit_cents:
            found[line.number] = line.open_cents - credit_cents
        credit_cents = max(credit_cents - max(line.open_cents, 0), 0)
    fits = all(fits_qr_bill(reminder.utility, reminder.currency, cents) for cents in found.values())
    return found if fits else {}


def _invoices(page: Letter, reminder: Reminder, words: Wording) -> None:
    heads = (words.say("Items"), words.say("Date"), words.say("Due on"), words.say("Open amount"))
    page.band(heads, *COLUMNS)
    for line in reminder.lines:
        is_debt = line.open_cents > 0
        name = (
            words.say("Invoice %(number)s", number=line.printed_number)
            if is_debt
            else words.say("Your credit from invoice %(number)s", number=line.printed_number)
        )
        due = words.day(line.due_on) if is_debt else ""
        page.row((name, words.day(line.issued_on), due, words.money(line.open_cents)), *COLUMNS)
    page.row((words.say("Total"), "", "", words.money(reminder.total_cents)), *COLUMNS, bold=True, ruled=True)
    page.ln(4)


def _reference(reminder: Reminder, words: Wording) -> str:
    return words.say("Invoice %(number)s", number=", ".join(each.printed_number for each in reminder.lines))


def _payment(reminder: Reminder, words: Wording) -> list[str]:
    values = {"amount": words.money(reminder.total_cents), "iban": in_fours(reminder.utility.iban)}
    values = {name: text.replace(" ", "\N{NO-BREAK SPACE}") for name, text in values.items()}
    values["day"] = words.day(reminder.pay_by)
    if len(bills := _qr_bills(reminder)) == 1:
        return [words.say("Please pay %(amount)s by %(day)s with the QR-bill on the last page.", **values)]
    if bills:
        return [words.say("Please pay %(amount)s by %(day)s with the QR-bills on the next pages.", **values)]
    return [
        words.say("Please transfer %(amount)s by %(day)s to %(iban)s.", **values),
        words.say("Payment reference: %(reference)s", reference=_reference(reminder, words)),
    ]


def _sentences(reminder: Reminder, words: Wording) -> list[str]:
    utility, found = reminder.utility, []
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
