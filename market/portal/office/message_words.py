"""The office's messages as its pages word them: with labels and links in place of keys and commands."""

from copy import copy
from typing import Final

from flask import request

from market.billing.invoicing.meter_shares import NOBODY_PAYS
from market.billing.invoicing.months import MOVE_WAITS, NO_BILL, NO_CUSTOMER
from market.corrections.decisions.late_invoicing import NO_READINGS
from market.office.invoice_runs import split_bills
from market.office.invoice_runs.months import HELD_FOR_CLERK
from market.portal.customer_names import with_customers
from market.portal.language import gettext, translated
from market.portal.office.importing import column_name
from wattloom.messages import Message, Remedy, Text, message_of

FOR_CLERKS: Final = {
    NO_BILL.sentence: Message("There is no bill yet. Import the readings; the next morning bills them."),
    NO_READINGS.sentence: Message("Readings are missing. Import them."),
    HELD_FOR_CLERK.sentence: Message("Readings are held. Accept or refuse them on the page Held readings."),
    MOVE_WAITS.sentence: Message("The next morning's bills follow the move."),
    NO_CUSTOMER.sentence: Message("The home has no customer. Enter name and address."),
    NOBODY_PAYS.sentence: Message(
        NOBODY_PAYS.sentence, remedy=Remedy("Weights", page="office.other_meters.show")
    ),
    split_bills.NO_VALUES.sentence: Message("Values are missing. Import the grid operator's file."),
    split_bills.NOT_FINAL.sentence: Message("Values are provisional. Import the final ones."),
    split_bills.TOO_MUCH.sentence: Message(
        "The values far exceed what others have shared. Import a correct file or the missing members."
    ),
    split_bills.NO_CREDIT.sentence: Message(
        "The bill would exceed the issuing limit. Check its values and prices."
    ),
    split_bills.TOO_DEAR.sentence: Message(
        "The bill is above the network's highest price. Check its prices.",
        remedy=Remedy("Prices", page="office.prices.show"),
    ),
    split_bills.KEPT_TARIFF.sentence: Message(
        split_bills.KEPT_TARIFF.sentence,
        remedy=Remedy("Correct a billed price", page="office.price_correction.show"),
    ),
}
"""The replacements for the usual findings of an invoice run, whose own words are for a terminal."""


def for_clerks(text: Text | BaseException) -> Message:
    """Return a message with the replacements of `FOR_CLERKS`, and with labels for the bank's fields."""
    message = copy(message_of(text))
    if message.sentence in FOR_CLERKS:
        return FOR_CLERKS[message.sentence]
    if field := message.values.get("bank_field"):
        if not (label := faulty_field_name(field)):
            return message.parts["what"]
        message.values = {"bank_field": label}
    message.parts = {name: for_clerks(part) for name, part in message.parts.items()}
    return message


def answer_text(text: Text | BaseException) -> str:
    """Return the text of a message for a page's figures: in English for JSON, and otherwise translated."""
    if request.path.endswith(".json"):
        return str(text)
    named, _ = with_customers(for_clerks(text))
    return translated(named)


def faulty_field_name(field: str) -> str:
    """Return the form's label of a field such as `mandate.signed_on`; empty if a fault is in no field."""
    path = field.removeprefix("utility.")
    for column in (path.replace(".", "_"), path.partition(".")[0]):
        if (label := column_name(column)) != column:
            return label
    return {"mandate": gettext("Mandate"), "customer": gettext("Customer")}.get(column, "")
