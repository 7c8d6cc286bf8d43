"""The register of approved payouts, and of those that have left without approval.

The bank files cannot serve as this record, because a clerk can write them again. Writers hold the lock of the
invoice folder.
"""

from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market import inventory
from market.billing.bills.key import BillingError
from wattloom.formats import read_stated

REGISTER: Final = "payouts.json"


class Payout(msgspec.Struct, frozen=True, kw_only=True):
    """A transfer for a document; `reference` is its end-to-end ID, and `cents` is positive."""

    home: str
    invoice: int
    reference: str
    iban: str
    cents: int


class ApprovedCorrection(msgspec.Struct, kw_only=True):
    """What remains of the credits, by home, that were approved with a price after the document `after`."""

    after: int
    cents: dict[str, int]


class PayoutRegister(msgspec.Struct, kw_only=True):
    """The content of the register.

    Fields
    ------
    approved : by end-to-end ID
    unapproved : the payouts in bank files that count towards the limit of their IBAN
    reviewed : by home, the invoices whose manual changes a second person has seen
    rejected : the documents of rejected requests
    withdrawn : the documents whose payouts were taken out of a file, which the bank may have got anyway
    """

    format: int = 1
    approved: dict[str, Payout] = {}
    corrections: list[ApprovedCorrection] = []
    unapproved: list[Payout] = []
    reviewed: dict[str, list[int]] = {}
    rejected: set[int] = set()
    withdrawn: set[int] = set()


def read_register(folder: Path) -> PayoutRegister:
    """Read the register; raise `BillingError` if it is damaged or lost."""
    file = folder / REGISTER
    try:
        content = file.read_bytes()
        read_stated(content, file, known=1)
        return msgspec.json.decode(content, type=PayoutRegister)
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return PayoutRegister()
    except (OSError, msgspec.DecodeError) as error:
        raise BillingError(f"{file}: is damaged: {error}; restore it from a backup") from error


def write_register(folder: Path, register: PayoutRegister) -> None:
    """Store the register durably."""
    inventory.write(folder / REGISTER, msgspec.json.encode(register), mode=files.PRIVATE)
