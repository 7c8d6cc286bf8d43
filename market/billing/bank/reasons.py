"""Why banks return a direct debit or a payout. Source: ISO 20022, ExternalReturnReason1Code."""

from typing import Final

REASONS: Final = {
    "AC01": "The IBAN is wrong.",
    "AC04": "The account is closed.",
    "AC06": "The account is blocked.",
    "AC13": "The account is of the wrong type.",
    "AG01": "The account does not allow this kind of payment.",
    "AG02": "The bank file has a mistake.",
    "AM04": "The account lacks the money.",
    "AM05": "The payment was made twice.",
    "BE04": "The address is missing.",
    "BE05": "The creditor ID is wrong.",
    "CNOR": "The bank cannot be reached by SEPA.",
    "DNOR": "The bank cannot be reached by SEPA.",
    "FF01": "The bank file has a mistake.",
    "FOCR": "The payment was recalled.",
    "MD01": "There is no valid mandate.",
    "MD02": "The mandate's data is wrong or incomplete.",
    "MD06": "The customer has asked for the money back.",
    "MD07": "The account holder has died.",
    "MS02": "The customer has refused the payment.",
    "MS03": "The bank gives no reason.",
    "RC01": "The BIC is wrong.",
    "RR01": "The law requires more data on the parties.",
    "RR02": "The law requires more data on the parties.",
    "RR03": "The law requires more data on the parties.",
    "RR04": "The bank refuses for legal reasons.",
    "SL01": "The customer has blocked this direct debit.",
}

UNKNOWN: Final = "Ask the bank for the reason."

PASSING: Final = {"AM04", "MS03", "AG02", "FF01"}
"""Return codes after which a retry may succeed. German banks report insufficient funds as MS03."""

ENDS_ACCOUNT: Final = {"AC01", "AC04", "AC06"}
"""Return codes after which the account accepts neither debits nor payouts."""

ENDS_MANDATE: Final = {"AC13", "AG01", "MD01", "MD07", "SL01"}
"""Return codes that end the mandate; an objection (MD06, MS02) concerns only one payment."""


def reason_in_words(code: str) -> str:
    """Return a sentence for the code of a return."""
    return REASONS.get(code or "MS03", UNKNOWN)
