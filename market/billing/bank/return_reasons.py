"""Why banks return a direct debit or a payout. Source: ISO 20022, ExternalReturnReason1Code."""

from typing import Final

from wattloom.messages import Message

REASONS: Final = {
    "AC01": Message("The IBAN is wrong."),
    "AC04": Message("The account is closed."),
    "AC06": Message("The account is blocked."),
    "AC13": Message("The account is of the wrong type."),
    "AG01": Message("The account does not allow this kind of payment."),
    "AG02": Message("The bank file has a mistake."),
    "AM04": Message("The account lacks the money."),
    "AM05": Message("The payment was made twice."),
    "BE04": Message("The address is missing."),
    "BE05": Message("The creditor ID is wrong."),
    "CNOR": Message("The bank cannot be reached by SEPA."),
    "DNOR": Message("The bank cannot be reached by SEPA."),
    "FF01": Message("The bank file has a mistake."),
    "FOCR": Message("The payment was recalled."),
    "MD01": Message("There is no valid mandate."),
    "MD02": Message("The mandate's data is wrong or incomplete."),
    "MD06": Message("The customer has asked for the money back."),
    "MD07": Message("The account holder has died."),
    "MS02": Message("The customer has refused the payment."),
    "MS03": Message("The bank gives no reason."),
    "RC01": Message("The BIC is wrong."),
    "RR01": Message("The law requires more data on the parties."),
    "RR02": Message("The law requires more data on the parties."),
    "RR03": Message("The law requires more data on the parties."),
    "RR04": Message("The bank refuses for legal reasons."),
    "SL01": Message("The customer has blocked this direct debit."),
}

UNKNOWN: Final = Message("Ask the bank for the reason.")

NEW_ACCOUNT: Final = Message("Enter a new account")
NEW_MANDATE: Final = Message("Enter a new mandate")

PASSING: Final = {"AM04", "MS03", "AG02", "FF01"}
"""Return codes after which a retry may succeed. German banks report insufficient funds as MS03."""

ENDS_ACCOUNT: Final = {"AC01", "AC04", "AC06"}
"""Return codes after which the account accepts neither debits nor payouts."""

ENDS_MANDATE: Final = {"AC13", "AG01", "MD01", "MD07", "SL01"}
"""Return codes that end the mandate; an objection (MD06, MS02) concerns only one payment."""


def reason_in_words(code: str) -> Message:
    """Return a sentence for the code of a return."""
    return REASONS.get(code or "MS03", UNKNOWN)
