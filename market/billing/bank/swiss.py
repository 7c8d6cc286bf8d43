"""Switzerland's rules on payments in francs: accounts, references, characters and addresses.

Source: SIX, Swiss Payment Standards: guidelines for the QR-bill (2.3) and for credit transfers.
"""

import re
import unicodedata
from typing import Final, NamedTuple

import stdnum.ch.esr
import stdnum.iban
import stdnum.iso11649
from stdnum.iso7064 import mod_97_10
from text_unidecode import unidecode

from market.billing.bank.postal_addresses import country_of_address, split_address
from market.billing.customers import Customer, Utility, is_qr_iban, plain_iban

FRANCS: Final = "CHF"
COUNTRIES: Final = ("CH", "LI")

MARK: Final = "9288"
"""Prefix of the invoice number in a payment reference; it sets ours apart from the utility's others."""
REFERENCE: Final = re.compile(rf"0{{13}}{MARK}([0-9]{{9}})[0-9]|RF[0-9]{{2}}{MARK}([0-9]{{9}})")


class SwissAddress(NamedTuple):
    """A structured address, the only kind that a QR-bill may have."""

    name: str
    street: str
    number: str
    postcode: str
    town: str
    country: str


def is_swiss(iban: str) -> bool:
    """Tell whether an account is in Switzerland or Liechtenstein."""
    return stdnum.iban.compact(iban).startswith(COUNTRIES)


def qr_account(utility: Utility) -> str:
    """Return the account that the utility's QR-bills name."""
    return plain_iban(utility.qr_iban or utility.iban)


def reference_of(utility: Utility, number: int) -> str:
    """Return an invoice's reference in groups: QRR with a QR-IBAN, else SCOR (ISO 11649)."""
    digits = f"{MARK}{number:09d}"
    if is_qr_iban(qr_account(utility)):
        return stdnum.ch.esr.format(digits + stdnum.ch.esr.calc_check_digit(digits))
    return stdnum.iso11649.format(f"RF{mod_97_10.calc_check_digits(digits + 'RF')}{digits}")


def referenced_numbers(text: str) -> list[int]:
    """Return the invoices whose references stand in a text, with the right check digits."""
    found = REFERENCE.finditer("".join(text.upper().split()))
    return list(
        dict.fromkeys(
            int(each[1] or each[2])
            for each in found
            if (stdnum.ch.esr if each[1] else stdnum.iso11649).is_valid(each[0])
        )
    )


def swiss_text(text: str, limit: int) -> str:
    """Return a text in Latin-1, which Swiss banks take and Helvetica prints, cut at a limit."""
    letters = (each if each <= "ÿ" else unidecode(each) for each in unicodedata.normalize("NFKC", text))
    spelled = "".join(letters).replace("[?]", " ")
    return " ".join("".join(each if each.isprintable() else " " for each in spelled).split())[:limit].rstrip()


def swiss_address(party: Utility | Customer, utility: Utility) -> SwissAddress | None:
    """Return an address that ends with a street and a line such as `8001 Zürich`; None for any other."""
    lines = [line for line in (swiss_text(each, 70) for each in split_address(party).lines) if line]
    last = re.fullmatch(r"([0-9]{4,5}) (\D.*)", lines[-1]) if lines else None
    if last is None or not (name := swiss_text(party.name, 70)):
        return None
    street = "".join(lines[-2:-1])
    numbered = re.fullmatch(r"(\D+) ([0-9]\S{0,13}(?: [A-Za-z])?)", street)
    street, number = (numbered[1], numbered[2]) if numbered else (street, "")
    return SwissAddress(
        name, street, number, last[1], last[2][:35].rstrip(), country_of_address(party, utility)
    )
