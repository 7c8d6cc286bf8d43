"""Warnings about imported rows that may be correct, but that a clerk should check. None stops an import."""

import re
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import date
from typing import Final

import stdnum.ean
import stdnum.iban

from market.billing.bank.checks import check_account, check_customer, check_in_francs
from market.billing.customers import Customer
from market.office.cells import CellProblem, Cells
from market.office.customers.home_table import Row
from market.office.customers.spreadsheet_damage import KEPT_DIGITS
from market.storage.records import Records
from market.storage.records.change_log import ChangeSubject
from wattloom import DAY_S

LONG_IDS: Final = ("meter", "feed_in_meter", "mandate_reference")

LETTER_S: Final = 30 * DAY_S
"""If a customer's name or address changes within this time after an invitation letter, the clerk gets a
warning, s.
"""

_BANK_FAULTS: Final = {
    "iban": CellProblem("is outside SEPA, so payments wait; name an account in SEPA, or none", "iban"),
    "bic": CellProblem("is needed for a bank outside the EEA; payments wait for it", "bic"),
    "account_holder": CellProblem(
        "banks need a name in Latin letters; payments wait for it", "account_holder"
    ),
    "address": CellProblem(
        "a bank outside the EEA needs street, postcode and town; payments wait for them", "address"
    ),
    "mandate.reference": CellProblem(
        "banks refuse a / at its start or end, and two in a row", "mandate_reference"
    ),
    "mandate.signed_on": CellProblem(
        "is in the future, or over 36 months ago, so debits wait; correct it, or give mandate_last_used_on",
        "mandate_signed_on",
    ),
    "mandate.last_used_on": CellProblem(
        "is in the future, so debits wait; correct it", "mandate_last_used_on"
    ),
}
"""The bank's checks by field, in sentences that pages can translate."""


def doubts_of_customer(
    customer: Customer, before: Customer | None, *, today: date, in_francs: bool = False
) -> Iterator[CellProblem]:
    """Yield warnings about a new or changed customer."""
    if before is not None and before.name != customer.name:
        yield CellProblem(
            "if another person has moved in, enter a move instead: this home's data would be theirs", "name"
        )
    if not customer.address:
        yield CellProblem("is blank, so invoices and letters have no address", "address")
    for column, text in (("name", customer.name), ("address", " ".join(customer.address))):
        if re.search("Ã[^A-Z ]|[?\N{REPLACEMENT CHARACTER}]", text):
            yield CellProblem(
                "%(text)s seems to have lost letters; save the file as CSV UTF-8", column, text=text
            )
    has_old_mandate = before is not None and before.mandate is not None and before.mandate == customer.mandate
    if before and has_old_mandate and stdnum.iban.compact(before.iban) != stdnum.iban.compact(customer.iban):
        yield CellProblem(
            "the mandate stays; see that the customer has agreed to debits from this account", "iban"
        )
    if in_francs:
        if any(each.field == "iban" for each in check_in_francs(customer, None)):
            yield CellProblem("payouts in CHF wait for a Swiss IBAN that is no QR-IBAN", "iban")
        return
    # Whether a known mandate has lapsed depends on the market's own debits; bank files check that.
    faults = check_account(customer, None) if has_old_mandate else check_customer(customer, today=today)
    for fault in faults:
        yield _BANK_FAULTS.get(fault.field) or CellProblem(
            "%(fault)s", fault.field.replace(".", "_"), fault=fault.what
        )


def doubts_of_letter(
    records: Records, home: str, customer: Customer, before: Customer | None
) -> Iterator[CellProblem]:
    """Yield a warning if a recent invitation letter may have gone to a stranger."""
    if before is None or (before.name, before.address) == (customer.name, customer.address):
        return
    recent = [each for each in records.changes_of(home) if each.at_s > time.time() - LETTER_S]
    invitations = (each for each in recent if each.subject is ChangeSubject.INVITATION)
    if any((it.column, it.after) == ("way", "letter") for each in invitations for it in each.fields):
        yield CellProblem(
            "an invitation letter went to the former name or address, and stays valid; "
            "if somebody else has got it, end its link or account under Users",
            "address",
        )


def short_numbers(rows: Sequence[Row]) -> dict[int, list[CellProblem]]:
    """Return, by line, warnings about numbers that may have lost leading zeros, being shorter than most."""
    found: dict[int, list[CellProblem]] = {}
    for column in ("meter", "feed_in_meter", "postcode"):
        numbers = {row.line: cell for row in rows if (cell := row.cells.get(column, "")).isdecimal()}
        if not numbers or any(each.startswith("0") for each in numbers.values()):
            continue
        usual = max(Counter(map(len, numbers.values())).items(), key=lambda each: (each[1], each[0]))[0]
        for line, number in numbers.items():
            if len(number) < usual:
                problem = CellProblem(
                    "%(text)s is shorter than most; has it lost leading zeros?", column, text=number
                )
                found.setdefault(line, []).append(problem)
    return found


def rounded_ids(rows: Sequence[Row]) -> set[tuple[str, str]]:
    """Return the column and text of each long ID that a spreadsheet has rounded to 15 digits.

    An ID counts as rounded if it looks rounded, and either all long IDs in its column do, or it lacks the
    valid check digit that the other IDs have.
    """
    found: set[tuple[str, str]] = set()
    for column in LONG_IDS:
        numbers = [cell for row in rows if is_long_number(cell := row.cells.get(column, ""))]
        suspects = {
            each for each in numbers if _ends_in_zeros(each) or int(float(each)) == int(each) >= 2**53
        }
        others = [each for each in numbers if each not in suspects]
        if all(map(_has_check_digit, others)):
            found |= {(column, each) for each in suspects if not others or not _has_check_digit(each)}
    return found


def maybe_rounded(cells: Cells) -> Iterator[CellProblem]:
    """Yield warnings about long IDs that end in zeros, as rounded IDs and some correct IDs do."""
    for column in LONG_IDS:
        if is_long_number(cell := cells.get(column, "")) and _ends_in_zeros(cell):
            yield CellProblem(
                "%(text)s may have been rounded by a spreadsheet; check its last digits", column, text=cell
            )


def _ends_in_zeros(number: str) -> bool:
    return not number[KEPT_DIGITS:].strip("0")


def _has_check_digit(number: str) -> bool:
    """Tell whether a number ends in its GS1 check digit, as metering points of 18 digits do."""
    return bool(stdnum.ean.calc_check_digit(number[:-1]) == number[-1])


def is_long_number(cell: str) -> bool:
    """Tell whether a cell has more digits than a spreadsheet keeps of a number."""
    return re.fullmatch(r"[1-9][0-9]{15,63}", cell) is not None
