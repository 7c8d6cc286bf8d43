"""The title of a reminder, and the e-mail that carries a document. Amounts stand only in the PDF."""

from market.billing.customers import Customer, Utility
from market.billing.letters.reminders import Reminder
from market.billing.wording import Wording


def reminder_title(reminder: Reminder, words: Wording) -> str:
    """Return the title of a first reminder, or that of a later one with its level."""
    if reminder.level == 1:
        return words.say("Payment reminder")
    return words.say("Payment reminder no. %(level)s", level=reminder.level)


def mail_text(title: str, customer: Customer, utility: Utility, words: Wording) -> str:
    """Return the body of the e-mail to which a document is attached."""
    paragraphs = (
        words.say("Hello %(name)s,", name=customer.name),
        words.say("You find this document attached as a PDF: %(title)s", title=title),
        "\n".join(filter(None, (utility.name, *utility.address, utility.contact))),
    )
    return "\n\n".join(paragraphs) + "\n"


def fee_text(reminder: Reminder) -> str:
    """Return the invoice line of a reminder's fee."""
    words = Wording(reminder.customer.language, reminder.currency)
    return words.say(
        "Fee for reminder no. %(level)s of invoice %(number)s",
        level=reminder.level,
        number=reminder.first_number,
    )
