"""Payments that are in no bank file yet, because a bank or the ledger would refuse them.

A payment stops waiting once a bank file holds it, whatever this list says. So putting that file in place is
the only step that counts, and no crash can order a payment twice.
"""

from collections.abc import Iterable, Set
from pathlib import Path
from typing import Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market import inventory
from market.billing.bank.order_lookup import orders_of
from market.billing.bills.key import BillingError, damaged_file
from market.billing.invoicing.numbering import BANK, last_number, state_format

WAITING: Final = "waiting.json"


class WaitingList(Record, frozen=True, kw_only=True):
    """Invoices, by number, whose payments wait.

    Fields
    ------
    uncovered : those of them whose home's account lacked the money at the last attempt
    in_doubt : those of them that a lost machine may have put into a file after its backup
    released : those of them that the clerk lets go although an earlier payment has come back, or
        although they rest on `mark-paid`
    set_off : other invoices, which need no order as long as they are set off or written off
    known_until : by the number of each invoice whose payment a lost machine may have ordered, the last
        document at the time of the restore. Later documents are not set off against that invoice
    """

    numbers: frozenset[int] = frozenset()
    uncovered: frozenset[int] = frozenset()
    in_doubt: frozenset[int] = frozenset()
    released: frozenset[int] = frozenset()
    set_off: frozenset[int] = frozenset()
    known_until: dict[str, int] | UnsetType = UNSET

    def with_doubts(self, numbers: Iterable[int], last: int) -> "WaitingList":
        """Keep documents after the number `last` from being set off against these invoices."""
        limits = {str(number): last for number in numbers} | (self.known_until or {})
        return replace(self, known_until=limits or UNSET)

    def without_doubts(self, numbers: Set[int]) -> "WaitingList":
        """End the restore's hold on these invoices."""
        limits = {name: last for name, last in (self.known_until or {}).items() if int(name) not in numbers}
        return replace(self, in_doubt=self.in_doubt - numbers, known_until=limits or UNSET)


def read_waiting(folder: Path) -> WaitingList:
    """Read the list of invoices whose payments wait; raise `BillingError` if it is damaged."""
    file = folder / BANK / WAITING
    try:
        return decode(file.read_bytes(), WaitingList)
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return WaitingList()
    except (OSError, MalformedRecord) as error:
        raise damaged_file(file, error) from error


def write_waiting(folder: Path, waiting: WaitingList) -> None:
    """Write the list durably; an empty list has no file."""
    if waiting == read_waiting(folder):
        return
    if waiting.numbers or waiting.set_off or waiting.known_until:
        state_format(folder)
        inventory.write(folder / BANK / WAITING, encode(waiting), mode=files.PRIVATE)
    else:
        inventory.remove(folder / BANK / WAITING)
        files.sync_folder(folder / BANK)


def waiting_numbers(folder: Path) -> set[int]:
    """Return the invoices whose payments will go into a later file."""
    numbers = set(read_waiting(folder).numbers)
    return numbers - {each.number for each in orders_of(folder, numbers)}


def doubt_waiting(
    folder: Path, copy: Path | None = None, *, also: Set[int] = frozenset(), unbanked: Iterable[int] = ()
) -> None:
    """After a restore, hold payments until `release` is called.

    This applies to the payments that wait in the folder or in a copy, and to the invoice numbers in `also`.
    These and the `unbanked` payouts, which get no bank file at all, are not set off against later documents.
    """
    own = read_waiting(folder)
    other = read_waiting(copy) if copy else WaitingList()
    numbers, set_off = own.numbers | other.numbers | also, own.set_off | other.set_off
    held = replace(own, numbers=numbers, set_off=set_off, in_doubt=numbers | set_off)
    last = max(last_number(folder), last_number(copy) if copy else 0)
    write_waiting(folder, held.with_doubts([*held.in_doubt, *unbanked], last))


def release(folder: Path, numbers: set[int], *, returned: Set[int] = frozenset()) -> None:
    """Release payments held after a restore or listed in `returned`; raise `BillingError` for others."""
    waiting = read_waiting(folder)
    cleared = numbers - waiting.in_doubt
    if others := cleared - returned:
        raise BillingError(
            "invoice %(number)s: its payment is not held since a restore or a return, nor by "
            "mark-paid; leave it out",
            number=min(others),
        )
    waiting = replace(waiting, numbers=waiting.numbers | cleared, released=waiting.released | cleared)
    write_waiting(folder, waiting.without_doubts(numbers))
