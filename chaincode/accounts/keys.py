"""State keys of `accounts`."""

from chaincode.api import keys

SUPPLY = "supply"


def account(party_id: str) -> str:
    """`account/<party>`."""
    return keys.join("account", party_id)


def payment(party_id: str, reference: str) -> str:
    """`payment/<party>/<reference>`: a booked deposit or payout, stored so that it is booked only once."""
    return keys.join("payment", party_id, reference)


def due(party_id: str, slot_start_s: int) -> str:
    """`due/<party>/<start>`: the amount that a party still owes for the bill of a period."""
    return keys.join("due", party_id, keys.number(slot_start_s))


def reserved(party_id: str, reference: str) -> str:
    """`due/<party>/payment/<reference>`: the amount that is reserved for a pending payment."""
    return keys.join("due", party_id, "payment", reference)


CURRENCIES = "currencies"


def issuer(organisation: str) -> str:
    """`issuer/<organisation>`: how much money it may issue, and what it is liable for."""
    return keys.join("issuer", organisation)


def debt(first: str, second: str) -> str:
    """`debt/<organisation>/<organisation>`, in the order of their names."""
    return keys.join("debt", first, second)


def of_pair(kind: str, first: str, second: str, day: int) -> str:
    """`<kind>/<organisation>/<organisation>/<day>`, in the order of their names; days since 1970."""
    return keys.join(kind, first, second, keys.number(day))


def debt_invoice(debtor: str, creditor: str, until_day: int) -> str:
    """`debt_invoice/<debtor>/<creditor>/<day>`: what is booked for the invoice that ends before that day."""
    return keys.join("debt_invoice", debtor, creditor, keys.number(until_day))


def deposit(contract: str, deposit_id: str) -> str:
    """`deposit/<contract>/<id>`: money that a plug-in holds. The ID may itself be a key of several parts."""
    return keys.join("deposit", contract, *deposit_id.split(keys.SEPARATOR))


def final_statement(organisation: str) -> str:
    """`final/<organisation>`: the debts and claims of a former member at its removal."""
    return keys.join("final", organisation)
