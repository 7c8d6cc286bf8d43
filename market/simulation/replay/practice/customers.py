"""The made-up people of a practice market: its utility, and its customers as a clerk's spreadsheet."""

import csv
import io
from datetime import date
from typing import Final

import stdnum.iban

FIRST_DAY: Final = date(2026, 4, 1)

GIVEN: Final = "Anna Boris Clara Deniz Elif Felix Greta Hugo Ines Jürgen Łucja".split()  # noqa: SIM905
FAMILY: Final = (  # noqa: SIM905
    "Ahorn Birke Cedar Dąb Erle Fichte Ginster Hasel Ilex Çam Kiefer Linde Myrtle Nuß O'Reed Pappel Quitte "
    "Rowan Šípek"
).split()
"""Family names. These 19 and the 11 given names combine into 209 different customers."""

STREETS: Final = ("Garden Road", "Mill Lane", "Orchard Way", "River Walk", "Station Street")

SUNNY_EVERY: Final = 5
"""Each fifth home has solar panels."""

WITHOUT_MANDATE: Final = 8
"""The customer who pays by transfer."""

HEAT_PUMP_EVERY, OLD_ROOF_EVERY = 6, 10
"""Each sixth home has the tariff for heat pumps, and each tenth an old roof outside the market."""


def iban_of(number: int) -> str:
    """Return a customer's account at a bank that does not exist; 0: the utility's."""
    account = f"99999{number:011d}"
    return f"AT{stdnum.iban.calc_check_digits(f'AT00{account}')}{account}"


def meter_of(number: int) -> str:
    """Return the meter ID with which a customer begins."""
    return f"AT001{number:04d}"


UTILITY: Final = f"""\
utility:
  name: Smalltown Energy
  address: [Main Street 1, 1010 Smalltown]
  iban: {iban_of(0)}
  creditor_id: AT61ZZZ01234567890
  vat_id: ATU99999999
  contact: bills@smalltown.example
  complaints: Smalltown Arbitration Board, complaints@smalltown.example
  pay_within_days: 3
  notice_days: 3
homes: {{}}
"""
"""The town's `customers.yaml`; its homes are for the clerk to import."""


def spreadsheet(customers: int) -> str:
    """Return the CSV file of the first customers."""
    rows = [_row(number) for number in range(1, customers + 1)]
    table = csv.DictWriter(text := io.StringIO(), rows[0], lineterminator="\n")
    table.writeheader()
    table.writerows(rows)
    return text.getvalue()


def _row(number: int) -> dict[str, object]:
    has_mandate = number != WITHOUT_MANDATE
    return {
        "home": f"home{number:04d}",
        "meter": meter_of(number),
        "since": FIRST_DAY,
        "name": f"{GIVEN[(number - 1) % len(GIVEN)]} {FAMILY[(number - 1) % len(FAMILY)]}",
        "street": f"{STREETS[number % len(STREETS)]} {number}",
        "postcode": "1010",
        "town": "Smalltown",
        "email": f"home{number:04d}@customers.example",
        "language": "de" if number % 10 == 9 else "en",
        "iban": iban_of(number),
        "mandate_reference": f"M-{number:04d}" if has_mandate else "",
        "mandate_signed_on": date(2026, 3, 2) if has_mandate else "",
        "tariff": _tariff_of(number),
    }


def _tariff_of(number: int) -> str:
    if number % OLD_ROOF_EVERY == 0:
        return "Old roof"
    return "Heat pump" if number % HEAT_PUMP_EVERY == 0 else ""
