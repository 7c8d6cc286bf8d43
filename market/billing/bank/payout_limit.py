"""The check where money leaves: no bank account gets more than the limit unless two people have approved it.

`store_bank_file` stores every bank file, and reads the payouts from the file's own content. It does not ask
what has caused a payout. The sums are in a register of their own, because a clerk can write a file again.
Writers hold the lock of the invoice folder.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
import stdnum.iban
from msgspec.structs import replace

from identity import files
from market import inventory
from market.billing.bank.checks import FieldFault
from market.billing.bank.pain import Instruction
from market.billing.bank.payment_orders import Order, parse_orders, read_file
from market.billing.bills.key import BillingError, damaged_file
from market.billing.invoicing.numbering import BANK, remove_bank_file
from wattloom.formats import read_stated
from wattloom.messages import Message

REGISTER: Final = "payouts.json"
REGISTER_FORMAT: Final = 2

NEEDS_APPROVAL: Final = FieldFault(
    "approval",
    Message(
        "the payouts to this IBAN exceed the limit; two people must approve them on the page "
        "Approvals, unless the operator lifts this rule by removing all other staff accounts "
        "with `wattloom market remove-user`, and any `approval_above` from market.toml"
    ),
)


class Payout(msgspec.Struct, frozen=True, kw_only=True):
    """A transfer for a document; `reference` is its end-to-end ID, and `cents` is positive.

    Fields
    ------
    is_withdrawn : whether it was taken out of its file, which the bank may have got anyway
    """

    invoice: int
    reference: str
    iban: str
    cents: int
    is_withdrawn: bool = False

    @property
    def account(self) -> str:
        """The IBAN without its check digits, because 02 and 99, for example, pass the same check."""
        return self.iban[:2] + self.iban[4:]

    def is_covered_by(self, other: "Payout | None") -> bool:
        """Tell whether `other` is the same transfer, for at least this amount."""
        if other is None:
            return False
        return (self.reference, self.iban) == (other.reference, other.iban) and self.cents <= other.cents


class PayoutRegister(msgspec.Struct, kw_only=True):
    """The content of the register.

    Fields
    ------
    approved : the payouts that two people have approved, by end-to-end ID
    unapproved : the payouts that have gone into files since the last approval of their account
    last_request : by account, the number of the last request that was approved
    rejected : the documents of rejected requests
    withdrawn : only in format 1, the documents whose payouts were taken out of a file
    """

    format: int = REGISTER_FORMAT
    approved: dict[str, Payout] = {}
    unapproved: list[Payout] = []
    last_request: dict[str, int] = {}
    rejected: set[int] = set()
    withdrawn: set[int] | msgspec.UnsetType = msgspec.UNSET


@dataclass(frozen=True, slots=True)
class PayoutLimit:
    """The limit for the payouts of a folder of invoices."""

    folder: Path
    limit_cents: int

    def held(self, payments: Sequence[Instruction], replaced: Iterable[Order] = ()) -> set[int]:
        """Return the documents whose payouts must wait, if a file of `payments` replaces these orders."""
        payouts = [payout_of(payment) for payment in payments if payment.cents < 0]
        if not payouts:
            return set()
        return self._add(read_register(self.folder), payouts, payouts_in(replaced))

    def admit(self, orders: Iterable[Order], replaced: Iterable[Order]) -> None:
        """Count the payouts of a file that is about to be stored; raise `BillingError` if one must wait."""
        payouts = payouts_in(orders)
        earlier = payouts_in(replaced)
        if payouts or earlier:
            register = read_register(self.folder)
            refuse_held(self._add(register, payouts, earlier))
            _write_register(self.folder, register)

    def approve(self, payments: Sequence[Instruction], request_number: int) -> None:
        """Store that two people have approved payouts, and start the sums of their accounts anew."""
        register = read_register(self.folder)
        payouts = [payout_of(payment) for payment in payments]
        accounts = {payout.account for payout in payouts}
        register.approved |= {payout.reference: payout for payout in payouts}
        register.unapproved = [payout for payout in register.unapproved if payout.account not in accounts]
        register.last_request |= dict.fromkeys(accounts, request_number)
        _write_register(self.folder, register)

    def reject(self, numbers: Iterable[int]) -> None:
        """Store that a request for these documents was rejected."""
        register = read_register(self.folder)
        register.rejected.update(numbers)
        _write_register(self.folder, register)

    def _add(self, register: PayoutRegister, payouts: list[Payout], replaced: list[Payout]) -> set[int]:
        """Add payouts to the register in memory, and return the documents of those that must wait."""
        # (1) A payout that stays in its file gets only a new date, and does not count again.
        before = {payout.reference: payout for payout in replaced}
        staying = {each.reference for each in payouts if each.is_covered_by(before.get(each.reference))}
        # (2) A payout that leaves its file may have been paid anyway, so it counts again when it returns.
        _withdraw(register, [payout for payout in replaced if payout.reference not in staying])
        # (3) All others count, unless they are approved.
        new = [payout for payout in payouts if payout.reference not in staying]
        counted = [each for each in new if not each.is_covered_by(register.approved.get(each.reference))]
        known = set(register.unapproved)  # after a crash, it has payouts whose file was never written
        register.unapproved += [payout for payout in counted if payout not in known]
        # (4) They wait if the sum of their account exceeds the limit.
        totals = Counter[str]()
        for payout in register.unapproved:
            totals[payout.account] += payout.cents
        return {payout.invoice for payout in counted if totals[payout.account] > self.limit_cents}


def store_bank_file(folder: Path, name: str, content: bytes, limit: PayoutLimit | None) -> None:
    """Store a file for the bank durably, in place of any of that name. Empty `content` removes the file.

    Raises
    ------
    BillingError : one of its payouts needs approval; nothing has changed
    """
    file = folder / BANK / name
    if limit is not None:
        orders = parse_orders(name, content) if content else ()
        limit.admit(orders, replaced=read_file(file) if file.exists() else ())
    if content:
        files.replace(file, content, mode=files.PRIVATE)
    else:
        remove_bank_file(folder, name)
    files.sync_folder(file.parent)


def refuse_held(numbers: set[int]) -> None:
    """Raise `BillingError` if there are documents whose payouts need approval."""
    if numbers:
        raise BillingError(
            "the payment of invoice %(number)s waits: %(reason)s",
            number=min(numbers),
            reason=NEEDS_APPROVAL.message,
        )


def payout_of(payment: Instruction) -> Payout:
    """Return the payout that a payment with a negative amount would order."""
    iban = stdnum.iban.compact(payment.customer.iban)
    return Payout(
        invoice=payment.invoice.number, reference=payment.reference, iban=iban, cents=-payment.cents
    )


def payouts_in(orders: Iterable[Order]) -> list[Payout]:
    """Return the payouts among the orders of bank files."""
    return [
        Payout(invoice=order.number, reference=order.end_to_end_id, iban=order.iban, cents=-order.cents)
        for order in orders
        if order.cents < 0
    ]


def read_register(folder: Path) -> PayoutRegister:
    """Read the register; raise `BillingError` if it is damaged or lost."""
    file = folder / REGISTER
    try:
        content = file.read_bytes()
        read_stated(content, file, known=REGISTER_FORMAT)
        register = msgspec.json.decode(content, type=PayoutRegister)
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return PayoutRegister()
    except (OSError, msgspec.DecodeError) as error:
        raise damaged_file(file, error) from error
    return register if register.format == REGISTER_FORMAT else _from_format_1(register)


def _from_format_1(old: PayoutRegister) -> PayoutRegister:
    """Convert the register of release 0.6.0. Its approvals end, because one person could give them."""
    register = PayoutRegister(unapproved=old.unapproved, rejected=old.rejected)
    _withdraw(register, [payout for payout in old.unapproved if payout.invoice in (old.withdrawn or ())])
    return register


def _withdraw(register: PayoutRegister, payouts: Sequence[Payout]) -> None:
    """End the approvals of payouts, and keep them in the sums apart from any repetition."""
    for payout in payouts:
        register.approved.pop(payout.reference, None)
    transfers = {(payout.reference, payout.iban) for payout in payouts}
    register.unapproved = [
        replace(payout, is_withdrawn=True) if (payout.reference, payout.iban) in transfers else payout
        for payout in register.unapproved
    ]


def _write_register(folder: Path, register: PayoutRegister) -> None:
    inventory.write(folder / REGISTER, msgspec.json.encode(register), mode=files.PRIVATE)
