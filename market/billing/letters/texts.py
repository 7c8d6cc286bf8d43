"""The title of a reminder, and e-mails to customers."""

from collections.abc import Sequence
from datetime import date

from market.billing.bank.outdated_requests import OutdatedRequest
from market.billing.bank.sepa import PaymentWay, way_of
from market.billing.customers import Customer, Utility
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.letters.reminders import Reminder
from market.billing.pdf.invoice_lead import debit_sentences, lead_sentences, outdated_sentences
from market.billing.wording import Wording


def reminder_title(reminder: Reminder, words: Wording) -> str:
    """Return the title of a first reminder, or that of a later one with its level."""
    if reminder.level == 1:
        return words.say("Payment reminder")
    return words.say("Payment reminder no. %(level)s", level=reminder.level)


def invoice_text(issued: IssuedInvoice, words: Wording, outdated: OutdatedRequest | None = None) -> str:
    """Return the e-mail's paragraphs on the neighbours' energy with the saving, and on payment."""
    if outdated is not None:
        amount = words.money(issued.as_first_issued().headline_cents)
        opening = words.say("This document asks for %(amount)s, which is outdated.", amount=amount)
        return " ".join([opening, *outdated_sentences(outdated, words)])
    lead = "\n".join(lead_sentences(issued, words))
    return "\n\n".join(filter(None, (lead, payment_text(issued, words))))


def payment_text(issued: IssuedInvoice, words: Wording) -> str:
    """Return the e-mail's sentences on payment; empty for a reissue, or if no balance is stored."""
    if not issued.balance or issued.extras.is_reissued or issued.extras.copy_of:
        return ""
    values = {"amount": words.money(abs(issued.pay_cents)), "day": words.day(issued.due_on)}
    match way_of(issued):
        case PaymentWay.DEBIT:
            text = words.say("We will collect %(amount)s by direct debit on %(day)s.", **values)
        case PaymentWay.HELD_DEBIT:
            text = words.say("The amount to pay is %(amount)s.", **values)
        case PaymentWay.TRANSFER:
            text = words.say("Please pay %(amount)s by %(day)s.", **values)
        case PaymentWay.PAYOUT | PaymentWay.OTHER_PAYOUT:
            text = words.say("You will get %(amount)s from us.", **values)
        case PaymentWay.NONE:
            text = words.say("No payment is needed for this document.")
    if rest := issued.balance.remainder:
        text = words.say(
            "%(amount)s remains of invoice %(number)s. The attached document says how it is paid.",
            amount=words.money(rest.cents),
            number=rest.printed or rest.number,
        )
    text = " ".join([text, *debit_sentences(issued.balance, words)])
    if not issued.balance.other_open_cents:
        return text
    if rest:
        amount = words.money(issued.balance.other_open_cents)
        other = words.say("Besides, %(amount)s of other invoices is still open.", amount=amount)
        return f"{text} {other}"
    earlier = words.say(
        "On %(day)s, %(amount)s of earlier invoices was still open.",
        day=words.day(issued.issued_on),
        amount=words.money(issued.balance.earlier_open_cents),
    )
    return f"{text} {earlier}"


def mail_text(
    title: str, customer: Customer, utility: Utility, words: Wording, payment: str = "", *, own_text: str = ""
) -> str:
    """Return the body of the e-mail to which a document is attached.

    `payment` is its `invoice_text`. The sender's `own_text` replaces the sentence about the attachment.
    """
    paragraphs = (
        words.say("Hello %(name)s,", name=customer.name),
        own_text.replace("{document}", title)
        or words.say("You find this document attached as a PDF: %(title)s", title=title),
        payment,
        "\n".join(filter(None, (utility.name, *utility.address, utility.contact))),
    )
    return "\n\n".join(filter(None, paragraphs)) + "\n"


def change_text(
    name: str, day: date, iban_end: str, sender: Sequence[str], words: Wording, *, last_day: date | None
) -> tuple[str, str]:
    """Return subject and body of a notice of a new IBAN, of leaving on `last_day`, or of a first sign-in."""
    if iban_end:
        title = words.say("Your bank account was changed")
        what = words.say(
            "On %(day)s we noted a new bank account for you. Its IBAN ends in %(end)s.",
            day=words.day(day),
            end=iban_end,
        )
        advice = words.say("If you did not ask for this, tell us at once.")
    elif last_day is not None:
        title = words.say("Your home leaves the market")
        what = words.say(
            "On %(day)s somebody chose to leave and erase in the portal for your home. "
            "Its last day in the market is %(last)s, and its accounts are erased.",
            day=words.day(day),
            last=words.day(last_day),
        )
        advice = words.say("If that was nobody of your household, tell us at once.")
    else:
        title = words.say("First sign-in to your portal")
        what = words.say(
            "On %(day)s somebody used your invitation, and signed in to the portal for your home.",
            day=words.day(day),
        )
        advice = words.say("If that was nobody of your household, tell us at once.")
    paragraphs = (words.say("Hello %(name)s,", name=name), what, advice, "\n".join(filter(None, sender)))
    return " ".join(f"{sender[0]}: {title}".split()), "\n\n".join(paragraphs) + "\n"


def fee_text(reminder: Reminder) -> str:
    """Return the invoice line of a reminder's fee."""
    words = Wording.of(reminder.utility, reminder.customer.language, reminder.currency)
    return words.say(
        "Fee for reminder no. %(level)s of invoice %(number)s",
        level=reminder.level,
        number=next(each.printed_number for each in reminder.lines if each.open_cents > 0),
    )
