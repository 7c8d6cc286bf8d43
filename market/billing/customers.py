"""Who is on an invoice: the utility that writes it, and its homes with their banks and languages."""

from datetime import date
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import stdnum.eu.at_02
import stdnum.iban
from msgspec import Meta
from stdnum.exceptions import ValidationError

from chaincode.api import Record
from market.billing.key import BillingError
from wattloom.yaml_form import FieldError, as_record, read_yaml

Text = Annotated[str, Meta(min_length=1, max_length=70)]
"""A name or a line of an address; banks take no longer ones."""
Address = Annotated[tuple[Text, ...], Meta(max_length=5)]


class Language(StrEnum):
    """The languages of invoices."""

    ENGLISH = "en"
    GERMAN = "de"


class Mandate(Record, frozen=True, kw_only=True):
    """A home's permission to collect by SEPA direct debit; `reference` is the one that it has signed."""

    reference: Annotated[
        str,
        Meta(
            pattern=r"\A[A-Za-z0-9+?/:().,'-]{1,35}\Z",
            description="at most 35 letters, digits and signs such as '-', without spaces",
        ),
    ]
    signed_on: date


class Utility(Record, frozen=True, kw_only=True):
    """The utility as it stands on invoices and in its bank's files.

    Fields
    ------
    iban, bic : where homes pay, and from where they are paid; some banks want their BIC, too
    creditor_id : its SEPA creditor identifier; needed to collect by direct debit
    vat_id : empty if it has none
    contact : where homes can ask, such as an e-mail address
    pay_within_days : how long after its date an invoice is due
    """

    name: Text
    address: Address
    iban: str
    bic: Annotated[
        str,
        Meta(
            pattern=r"\A([A-Z]{6}[A-Z0-9]{2}([A-Z0-9]{3})?)?\Z",
            description="a BIC of 8 or 11 capital letters and digits, such as BKAUATWW",
        ),
    ] = ""
    creditor_id: str = ""
    vat_id: str = ""
    contact: str = ""
    pay_within_days: Annotated[int, Meta(ge=1, le=90)] = 14

    def __post_init__(self) -> None:
        _require_iban(self.iban)
        if self.creditor_id:
            try:
                stdnum.eu.at_02.validate(self.creditor_id)
            except ValidationError as error:
                raise ValueError(f"creditor_id {self.creditor_id} is wrong: {error}") from error


class Customer(Record, frozen=True, kw_only=True):
    """A home as it stands on its invoice.

    Fields
    ------
    iban : empty if the home has named no bank; then it transfers what it owes, and keeps what it earns
    since, until : first and last day with this utility, where it moves in or out; None: still there
    """

    name: Text
    address: Address = ()
    language: Language = Language.ENGLISH
    iban: str = ""
    mandate: Mandate | None = None
    since: date | None = None
    until: date | None = None

    def __post_init__(self) -> None:
        if self.iban:
            _require_iban(self.iban)
        elif self.mandate is not None:
            raise ValueError("a mandate needs the iban that it is for")

    def is_there(self, day: date) -> bool:
        """Tell whether the home is with the utility on a day."""
        return (self.since or day) <= day <= (self.until or day)


class Customers(Record, frozen=True, kw_only=True):
    """A utility and its homes, by the names that they have in readings."""

    utility: Utility
    homes: dict[str, Customer]


def read_customers(file: Path) -> Customers:
    """Read a YAML file of customers; raise `BillingError`, which names file and field."""
    known = [
        ("utility", Utility.__struct_fields__),
        ("homes", Customer.__struct_fields__),
        ("", Customers.__struct_fields__),
    ]
    try:
        return as_record(read_yaml(file), Customers, known)
    except FieldError as error:
        unread = error.field == str(file)
        raise BillingError(str(error) if unread else f"{file}, {error}") from error


def _require_iban(iban: str) -> None:
    try:
        stdnum.iban.validate(iban)
    except ValidationError as error:
        raise ValueError(f"iban {iban} is wrong: {error} Compare it with the bank's card") from error
