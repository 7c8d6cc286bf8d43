"""Helpers that several test files share."""

from datetime import date

from market.billing.customers import Mandate
from tests.market.billing.hamlet import CUSTOMERS

UTILITY, ANN, BOB = CUSTOMERS.utility, CUSTOMERS.homes["ann"], CUSTOMERS.homes["bob"]
SWISS = {"iban": "CH9300762011623852957", "bic": "UBSWCHZH80A"}
TURKISH = "TR330006100519786457841326"
LATIN = r"[A-Za-z0-9/?:().,'+ -]*"


def mandate(signed_on, reference="M-1", **more):
    return {"mandate": Mandate(reference=reference, signed_on=date.fromisoformat(signed_on), **more)}


NEW_IBAN = "DE02120300000000202051"


def texts(root, path):
    return [each.text for each in root.iterfind(".//{*}" + path.replace("/", "/{*}"))]
