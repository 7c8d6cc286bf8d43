"""The parties of an invoice: the utility, and its customers with their bank details and languages."""

import re
import unicodedata
from datetime import date
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Final

import stdnum.eu.at_02
import stdnum.iban
from msgspec import UNSET, Meta, UnsetType
from stdnum.exceptions import InvalidChecksum, ValidationError

from chaincode.api import Record
from market.billing.bills.key import BillingError
from market.billing.home_tariffs import Repricing
from market.billing.vat import require_treatments
from market.tariffs.choices import Choices, require_order
from market.tariffs.home_choices import TariffChoices
from wattloom.form import FieldError, WrongField
from wattloom.messages import Message
from wattloom.yaml_form import read_form

MAX_CUSTOMERS_BYTES: Final = 16 << 20
"""Room for 30,000 homes with address, e-mail address and mandate."""

Text = Annotated[str, Meta(min_length=1, max_length=70)]
"""A name or a line of an address; banks take no longer ones."""
Address = Annotated[tuple[Text, ...], Meta(max_length=5)]
Bic = Annotated[
    str,
    Meta(
        pattern=r"\A([A-Z]{6}[A-Z0-9]{2}([A-Z0-9]{3})?)?\Z",
        description="a BIC of 8 or 11 capital letters and digits, such as BKAUATWW",
    ),
]
Country = Annotated[
    str, Meta(pattern=r"\A([A-Z]{2})?\Z", description="a country's two capital letters, such as AT")
]
Town = Annotated[str, Meta(max_length=35)]
Prefix = Annotated[str, Meta(pattern=r"\A[A-Z]{0,8}\Z", description="up to 8 capital letters, such as RE")]
LogoName = Annotated[
    str,
    Meta(
        pattern=r"\A(\w[\w .-]{0,79}\.(?i:png|jpe?g))?\Z",
        description="the name of a PNG or JPEG file beside this file, such as logo.png",
    ),
]
"""The logo's file name. It may not contain a folder, so that the logo is always in the market's backups."""
PortalUrl = Annotated[
    str,
    Meta(
        pattern=r"\A(https?://[A-Za-z0-9.-]{1,100}(:[0-9]{1,5})?/?)?\Z",
        description="an address such as https://energy.example.org",
    ),
]


class Language(StrEnum):
    """The languages of invoices."""

    ENGLISH = "en"
    GERMAN = "de"


class Mandate(Record, frozen=True, kw_only=True):
    """A home's permission to collect by SEPA direct debit.

    Fields
    ------
    reference : the one that it has signed
    last_used_on : the last collection by an earlier billing system; a mandate lapses after 36 idle months
    """

    reference: Annotated[
        str,
        Meta(
            pattern=r"\A[A-Za-z0-9+?/:().,'-]{1,35}\Z",
            description="at most 35 letters, digits and signs such as '-', without spaces",
        ),
    ]
    signed_on: date
    last_used_on: date | None = None


class Utility(Record, frozen=True, kw_only=True):
    """The utility's details as they appear on invoices and in bank files.

    Fields
    ------
    iban, bic : where homes pay, and from where they are paid; some banks want their BIC, too
    creditor_id : its SEPA creditor identifier; needed to collect by direct debit
    vat_id : empty if it has none
    contact : where homes can ask, such as an e-mail address
    pay_within_days : how long after its date an invoice is due
    notice_days : how long before a direct debit the home must be notified; 14 unless its terms agree on less
    town, country : of its address, for banks outside the EEA; empty: as in the last line, and in the IBAN
    complaints : where homes can complain, such as the regulator's arbitration board
    carry_below_cents : a correction of less waits for the home's next invoice
    qr_iban : the QR-IBAN of its Swiss account, if it has one; QR-bills then name that
    payouts_in_chf : whether bank files pay out what invoices in CHF credit; left out: a clerk does
    invoice_prefix, credit_note_prefix : with them, invoices and credit notes have number ranges of their own
    vat_treatments : of what it sells, by their names in the table; left out: the tariff's rate
    logo : the name of a picture beside the file of customers
    opening_text, closing_text : its own words at the start and at the end of an invoice for energy
    legal_footer : stands at the foot of each page, such as its register number
    portal_url : where customers reach the portal; invoices link to its page that checks them
    printed_reference : whether transfers quote the printed number; left out: a reference such as invoice-17
    mail_sender_name, mail_text : of the e-mails with invoices; `{document}` in the text stands for the title
    has_members : whether it is a community, whose letters go to members
    """

    name: Text
    address: Address
    iban: str
    bic: Bic = ""
    creditor_id: str = ""
    vat_id: str = ""
    contact: str = ""
    pay_within_days: Annotated[int, Meta(ge=1, le=90)] = 14
    notice_days: Annotated[int, Meta(ge=1, le=90)] = 14
    town: Town = ""
    country: Country = ""
    complaints: Annotated[str, Meta(max_length=500)] = ""
    carry_below_cents: Annotated[int, Meta(ge=0, le=100_000)] = 100
    qr_iban: str | UnsetType = UNSET
    payouts_in_chf: bool | UnsetType = UNSET
    invoice_prefix: Prefix | UnsetType = UNSET
    credit_note_prefix: Prefix | UnsetType = UNSET
    vat_treatments: Choices | UnsetType = UNSET
    logo: LogoName | UnsetType = UNSET
    opening_text: Annotated[str, Meta(max_length=400)] | UnsetType = UNSET
    closing_text: Annotated[str, Meta(max_length=2_000)] | UnsetType = UNSET
    legal_footer: Annotated[str, Meta(max_length=400)] | UnsetType = UNSET
    portal_url: PortalUrl | UnsetType = UNSET
    printed_reference: bool | UnsetType = UNSET
    has_members: bool | UnsetType = UNSET
    mail_sender_name: Annotated[str, Meta(max_length=70)] | UnsetType = UNSET
    mail_text: Annotated[str, Meta(max_length=2_000)] | UnsetType = UNSET

    def __post_init__(self) -> None:
        _require_iban(self.iban)
        require_treatments(self.vat_treatments, of_community=True)
        prefixes = {self.invoice_prefix or "", self.credit_note_prefix or ""}
        if any(prefixes) and (len(prefixes) == 1 or not all(prefixes)):
            raise WrongField(
                "credit_note_prefix" if self.invoice_prefix else "invoice_prefix",
                "number ranges need two different prefixes; write such as RE and GS, or neither",
            )
        if self.qr_iban and not (stdnum.iban.is_valid(self.qr_iban) and is_qr_iban(self.qr_iban)):
            what = Message(
                "%(qr_iban)s is no QR-IBAN; ask your bank for it, or leave it out",
                qr_iban=repr(self.qr_iban[:50]),
            )
            raise WrongField("qr_iban", what)
        if self.creditor_id:
            try:
                stdnum.eu.at_02.validate(self.creditor_id)
            except ValidationError as error:
                what = Message(
                    "%(creditor_id)s %(reason)s; compare it with the letter that assigned it",
                    creditor_id=self.creditor_id,
                    reason=_fault(error),
                )
                raise WrongField("creditor_id", what) from error


class Customer(Record, frozen=True, kw_only=True, weakref=True):
    """A customer's details as they appear on the home's invoices.

    Fields
    ------
    iban : empty if the home has named no bank; then it transfers what it owes, and keeps what it earns
    since, until : first and last day with this utility, where it moves in or out; None: still there
    bic : of its bank; needed outside the EEA
    account_holder : the name that its bank knows; empty: `name`
    town, country : of its address, for banks outside the EEA; empty: as in the last line, and the utility's
    owes_vat : whether it owes VAT on the energy that it sells; then the utility bills that in its name
    vat_since : a day of the first month for which `owes_vat` holds; None: all months without an invoice
    vat_treatments : of what a member of an official split sells; they take the place of `owes_vat`
    tariffs : its tariff and its own feed-in price, each from a day on
    confirmed_cents : its own feed-in prices that are meant, although they are above 200 cents
    repriced : set by the market when a change of `tariffs` corrects invoices
    last_inside_on : set by the market to the day on which a change moved the home outside the market
    joining_fee_paid : set if it is charged no joining fee
    number : its customer or member number; left out: letters show the home's name
    """

    name: Text
    address: Address = ()
    language: Language = Language.ENGLISH
    iban: str = ""
    mandate: Mandate | None = None
    since: date | None = None
    until: date | None = None
    email: Annotated[str, Meta(max_length=254)] = ""
    bic: Bic = ""
    account_holder: Annotated[str, Meta(max_length=70)] = ""
    town: Town = ""
    country: Country = ""
    vat_id: Annotated[str, Meta(max_length=35)] = ""
    owes_vat: bool = False
    vat_since: date | None = None
    vat_treatments: Choices | UnsetType = UNSET
    tariffs: TariffChoices | UnsetType = UNSET
    confirmed_cents: Annotated[tuple[Decimal, ...], Meta(max_length=100)] | UnsetType = UNSET
    repriced: Repricing | UnsetType = UNSET
    last_inside_on: date | UnsetType = UNSET
    joining_fee_paid: bool | UnsetType = UNSET
    number: Annotated[str, Meta(max_length=30)] | UnsetType = UNSET

    def __post_init__(self) -> None:
        require_treatments(self.vat_treatments, of_community=False)
        require_order("tariffs", self.tariffs)
        if self.iban:
            _require_iban(self.iban)
        elif self.mandate is not None:
            raise WrongField("mandate", "a mandate needs the iban that it is for; add it")

    def is_there(self, day: date) -> bool:
        """Tell whether the home is a customer of the utility on the given day."""
        return (self.since or day) <= day <= (self.until or day)


class Partner(Record, frozen=True, kw_only=True):
    """Another utility on the ledger, as the documents of its monthly statements name it.

    Fields
    ------
    vat_percent, reverse_charge : how energy is taxed between you; give one, the same on both sides
    """

    name: Text
    address: Address
    iban: str = ""
    bic: Bic = ""
    vat_id: Annotated[str, Meta(max_length=35)] = ""
    email: Annotated[str, Meta(max_length=254)] = ""
    language: Language = Language.ENGLISH
    vat_percent: Decimal | None = None
    reverse_charge: bool = False

    def __post_init__(self) -> None:
        if self.iban:
            _require_iban(self.iban)
        percent = self.vat_percent
        is_rate = percent is not None and percent.is_finite() and 0 <= percent < 100
        if not (percent is None if self.reverse_charge else is_rate):
            raise WrongField(
                "vat_percent",
                "write either the rate that you have agreed, such as 20, or reverse_charge: true",
            )
        if (percent or self.reverse_charge) and not self.vat_id:
            raise WrongField("vat_id", "is needed for VAT and for reverse charge; ask the other utility")

    def as_customer(self) -> Customer:
        """Return the partner as the holder of an account. It has no mandate, so it pays by transfer."""
        return Customer(
            name=self.name,
            address=self.address,
            iban=self.iban,
            bic=self.bic,
            vat_id=self.vat_id,
            email=self.email,
            language=self.language,
        )


def partner_account(organisation: str) -> str:
    """Return the name that stands for a partner where documents and accounts name a home."""
    return f"partner-{organisation}"


class Customers(Record, frozen=True, kw_only=True):
    """A utility and its homes, by their names in readings; `partners` go by their names on the ledger."""

    utility: Utility
    homes: dict[str, Customer] = {}  # noqa: RUF012 - msgspec copies it
    partners: dict[str, Partner] = {}  # noqa: RUF012 - msgspec copies it

    @property
    def partner_accounts(self) -> dict[str, Customer]:
        """The partners as customers, by the names of their accounts."""
        return {partner_account(name): partner.as_customer() for name, partner in self.partners.items()}

    def holder_of(self, account: str) -> Customer | None:
        """Return the customer of a home, or the partner that has an account of this name."""
        return self.homes.get(account) or self.partner_accounts.get(account)


class MarketCustomers(Customers, frozen=True, kw_only=True):
    """A market's customers.

    Fields
    ------
    unapproved : by home, the IBANs that must be approved before they receive a payout
    payable : if payouts need a second person's approval, the only homes that may receive one, which are those
        that are not erased; otherwise None
    has_payout_limit : whether bank files may be written only with a `PayoutLimit`
    """

    unapproved: dict[str, list[str]] = {}  # noqa: RUF012 - msgspec copies it
    payable: list[str] | None = None
    has_payout_limit: bool = False


def read_customers(file: Path) -> Customers:
    """Read a YAML file of customers; raise `BillingError`, which names file, line, field and remedy."""
    try:
        return read_form(file, Customers, check=_refuse_slips, max_bytes=MAX_CUSTOMERS_BYTES)
    except FieldError as error:
        raise BillingError(error.in_file(file)) from error


def _refuse_slips(customers: Customers) -> None:
    """Refuse entries that would silently lose an invoice. Invoices already issued are not checked."""
    for name in customers.partners:
        if not re.fullmatch(r"[a-z0-9][a-z0-9-]{0,55}", name):
            raise WrongField(("partners", name), "write the member's name on the ledger, such as east")
    spelled: dict[str, str] = {}
    for home, customer in customers.homes.items():
        if (other := spelled.setdefault(home.strip().casefold(), home)) != home:
            what = Message(
                "is written twice, also as %(other)s; leave one, spelled as in the readings",
                other=repr(other),
            )
            raise WrongField(("homes", home), what, other=("homes", other))
        if customer.since and customer.until and customer.until < customer.since:
            what = Message(
                "%(until)s is before since %(since)s; write the home's last day",
                until=customer.until,
                since=customer.since,
            )
            raise WrongField(("homes", home, "until"), what)


def plain_iban(iban: str) -> str:
    """Return an IBAN without spaces and with ASCII digits, as banks expect it.

    The checksum validation also accepts digits of other scripts, so they are converted here.
    """
    return "".join(str(unicodedata.decimal(each, each)) for each in stdnum.iban.compact(iban))


def is_qr_iban(iban: str) -> bool:
    """Tell whether an IBAN is one that takes only payments of QR-bills; its bank is 30000 to 31999."""
    compact = stdnum.iban.compact(iban)
    return compact.startswith(("CH", "LI")) and compact[4:6] in ("30", "31")


_valid_ibans = set[int]()
"""The hashes of the IBANs that this process has checked, which takes far longer than decoding a customer.

The IBANs themselves are not kept, because their customers may be erased.
"""


def _require_iban(iban: str) -> None:
    if hash(iban) in _valid_ibans:
        return
    try:
        stdnum.iban.validate(iban)
    except ValidationError as error:
        what = Message(
            "%(iban)s %(reason)s; compare it with the bank's card", iban=repr(iban[:50]), reason=_fault(error)
        )
        raise WrongField("iban", what) from error
    _valid_ibans.add(hash(iban))


def _fault(error: ValidationError) -> Message:
    if isinstance(error, InvalidChecksum):
        return Message("does not fit its check digits")
    return Message("has the wrong form")
