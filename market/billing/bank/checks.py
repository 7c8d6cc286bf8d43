"""Validate the utility's and customers' bank details; each fault names a field and a remedy."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from datetime import date
from typing import NamedTuple

import stdnum.eu.at_02
import stdnum.iban

from market.billing.bank import swiss
from market.billing.bank.postal_addresses import country_of_address, is_country, split_address
from market.billing.bank.rules import EEA, MANDATE_YEARS, SEPA, sepa_text
from market.billing.customers import Customer, Mandate, Utility, is_qr_iban
from wattloom.messages import Message


class FieldFault(NamedTuple):
    """An invalid field, named as in customers.yaml, with the problem and its remedy."""

    field: str
    what: Message

    @property
    def message(self) -> Message:
        """The fault after its field, which a page replaces by the field's label."""
        field = self.field.removesuffix(".new").removesuffix(".returned")  # these are states, not fields
        return Message("%(bank_field)s: %(what)s", bank_field=field, what=self.what)

    def __str__(self) -> str:
        return str(self.message)


class PostalAddress(NamedTuple):
    """A structured address, or a hybrid one, which has two free `lines` in place of street and number."""

    postcode: str
    town: str
    street: str = ""
    number: str = ""
    lines: tuple[str, ...] = ()


def country_of(iban: str) -> str:
    """Return the country of an account, such as AT."""
    return stdnum.iban.compact(iban)[:2]


def holder_of(customer: Customer) -> str:
    """Return the account holder's name in SEPA characters; empty if it cannot be transliterated."""
    return sepa_text(customer.account_holder or customer.name, 70)


def creditor_id_of(utility: Utility) -> str:
    """Return the creditor identifier without the spaces that make it readable."""
    return stdnum.eu.at_02.compact(utility.creditor_id.upper())


def postal_address(party: Utility | Customer) -> PostalAddress | None:
    """Return an address as banks take it; None if it lacks the street or the town.

    The town is the party's `town`, or else stands behind the postcode in the last line.
    """
    lines = [line for line in (sepa_text(each, 70) for each in split_address(party).lines) if line]
    postcode = ""
    town = sepa_text(party.town, 35)
    last = re.fullmatch(r"(\d{4,5}) (\D.*)", lines[-1]) if lines else None
    if last and town in ("", last[2]):
        postcode = last[1]
        town = sepa_text(last[2], 35)
        lines = lines[:-1]
    if not (town and lines):
        return None
    if len(lines) > 1:  # the street cannot be told from the other lines
        return PostalAddress(postcode, town, lines=(sepa_text(", ".join(lines[:-1]), 70), lines[-1]))
    numbered = re.fullmatch(r"(\D+) (\d\S{0,15})", lines[0])
    return PostalAddress(postcode, town, *((numbered[1], numbered[2]) if numbered else (lines[0], "")))


def needs_address(utility: Utility | None, customer: Customer) -> bool:
    """Tell whether one of the two banks is outside the EEA; then a payment names addresses."""
    return any(country_of(each.iban) not in EEA for each in (customer, utility or customer))


def check_utility(utility: Utility, *, is_debit: bool = True) -> list[FieldFault]:
    """Return the faults in the utility's data that block all direct debits, or all payouts."""
    faults = list(_account_faults(utility))
    if not sepa_text(utility.name, 70):
        faults.append(
            FieldFault("name", Message("has no letter that banks can spell; write it in Latin letters"))
        )
    if is_debit and utility.creditor_id:
        compact = creditor_id_of(utility)
        if compact[:2] not in SEPA or not re.fullmatch(r"[A-Z]{2}\d\d[A-Z0-9]{4,31}", compact, re.ASCII):
            what = Message("is no SEPA creditor identifier; compare it with the letter that assigned it")
            faults.append(FieldFault("creditor_id", what))
    return [FieldFault(f"utility.{each.field}", each.what) for each in faults]


def check_customer(
    customer: Customer, *, today: date, utility: Utility | None = None, last_used_on: date | None = None
) -> list[FieldFault]:
    """Return the faults that block a customer's payments; none if the customer has no bank account.

    Parameters
    ----------
    last_used_on : when this market has last collected under the mandate; None: never
    """
    faults = check_account(customer, utility)
    if customer.mandate is not None:
        faults += check_mandate(customer.mandate, today=today, day=today, last_used_on=last_used_on)
    return faults


def check_account(customer: Customer, utility: Utility | None) -> list[FieldFault]:
    """Return the faults in a customer's account, account holder and required addresses."""
    if not customer.iban:
        return []
    faults = list(_account_faults(customer))
    if not holder_of(customer):
        what = Message(
            "the name has no letter that banks can spell; enter it as the customer's bank writes it"
        )
        faults.append(FieldFault("account_holder", what))
    if country_of(customer.iban) in SEPA and needs_address(utility, customer):
        what = Message(
            "a bank outside the EEA needs street and town; end the address with a line such as '8001 "
            "Zurich', or enter the town"
        )
        parties = (("address", customer), ("utility.address", utility))
        faults += [
            FieldFault(field, what) for field, each in parties if each and postal_address(each) is None
        ]
        if utility:
            faults += _country_faults(customer, utility) or _country_faults(utility, utility, "utility.")
    return faults


def check_in_francs(customer: Customer, utility: Utility | None) -> list[FieldFault]:
    """Return the faults that block a payout in CHF, which goes from one Swiss account to another."""
    faults = list[FieldFault]()
    for prefix, party in (("", customer), ("utility.", utility)):
        if party is None or not party.iban:
            continue
        faults += _digit_faults(party, prefix)
        if not swiss.is_swiss(party.iban) or is_qr_iban(party.iban):
            what = Message(
                "payouts in CHF need a Swiss IBAN that is no QR-IBAN; enter one, or settle it by hand"
            )
            faults.append(FieldFault(f"{prefix}iban", what))
        if not swiss.swiss_text(getattr(party, "account_holder", "") or party.name, 70):
            what = Message("has no letter that banks can spell; write it in Latin letters")
            faults.append(FieldFault(f"{prefix}name", what))
    if customer.iban and utility and swiss.swiss_address(customer, utility) is None:
        what = Message(
            "payouts in CHF need postcode and town; end the address with a line such as '8001 Zurich'"
        )
        faults.append(FieldFault("address", what))
    elif customer.iban and utility:
        faults += _country_faults(customer, utility)
    return faults


def check_mandate(mandate: Mandate, *, today: date, day: date, last_used_on: date | None) -> list[FieldFault]:
    """Return the faults that prevent a file written today from collecting under a mandate on `day`."""
    faults = []
    if "//" in f"/{mandate.reference}/":
        what = Message("banks refuse a '/' at its start or end, and two in a row; agree on another reference")
        faults.append(FieldFault("mandate.reference", what))
    for field, stated in (("signed_on", mandate.signed_on), ("last_used_on", mandate.last_used_on)):
        if stated is not None and stated > today:
            what = Message("%(day)s is in the future; enter the true date", day=stated)
            faults.append(FieldFault(f"mandate.{field}", what))
    if has_lapsed(mandate, day, last_used_on=last_used_on):
        last = _last_use(mandate, last_used_on)
        what = Message(
            "lapses after 36 months without a collection since %(last)s; get a new mandate, or enter "
            "the last collection of your earlier system as mandate.last_used_on",
            last=last,
        )
        faults.append(FieldFault("mandate.signed_on", what))
    return faults


def has_lapsed(mandate: Mandate, day: date, *, last_used_on: date | None) -> bool:
    """Tell whether a mandate has lapsed by `day`, given the market's last collection under it."""
    last = _last_use(mandate, last_used_on)
    return (last.year + MANDATE_YEARS, last.month, last.day) < (day.year, day.month, day.day)


def _last_use(mandate: Mandate, last_used_on: date | None) -> date:
    return max(filter(None, (mandate.signed_on, mandate.last_used_on, last_used_on)))


def shared_mandates(homes: Mapping[str, Customer]) -> dict[str, FieldFault]:
    """Return the homes whose mandate has the reference of another one; banks ignore its case.

    One mandate may serve several homes: then account and date of signature are the same.
    """
    uses = Counter(each.mandate.reference.upper() for each in homes.values() if each.mandate)
    users: dict[str, dict[str, tuple[str, date]]] = {}
    for home, each in homes.items():
        if each.mandate is not None and uses[each.mandate.reference.upper()] > 1:
            signed = stdnum.iban.compact(each.iban), each.mandate.signed_on
            users.setdefault(each.mandate.reference.upper(), {})[home] = signed
    faults = {}
    for signers in users.values():
        for home, signed in signers.items():
            if other := next((name for name, theirs in signers.items() if theirs != signed), None):
                what = Message(
                    "is also that of the mandate of %(other)s; give each mandate its own reference",
                    other=other,
                )
                faults[home] = FieldFault("mandate.reference", what)
    return faults


def _country_faults(party: Utility | Customer, utility: Utility, prefix: str = "") -> list[FieldFault]:
    what = Message("the country of the address is unclear; enter its two letters, such as DE")
    return [] if is_country(country_of_address(party, utility)) else [FieldFault(f"{prefix}country", what)]


def _digit_faults(party: Utility | Customer, prefix: str = "") -> Iterator[FieldFault]:
    if not stdnum.iban.compact(party.iban).isascii():
        yield FieldFault(
            f"{prefix}iban", Message("has digits that banks cannot read; type it again with 0 to 9")
        )


def _account_faults(party: Utility | Customer) -> Iterator[FieldFault]:
    yield from _digit_faults(party)
    country = country_of(party.iban)
    if country not in SEPA:
        yield FieldFault(
            "iban", Message("%(country)s is outside SEPA; name an account in SEPA, or none", country=country)
        )
    elif country not in EEA and not party.bic:
        yield FieldFault(
            "bic", Message("is needed for a bank in %(country)s, outside the EEA; enter it", country=country)
        )
