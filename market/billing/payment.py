"""What the bank moves for an invoice, and what of it stays in the home's account."""

from chaincode.accounts.records import Account
from chaincode.api import Record
from market.tariffs.invoice import to_cents


class Payment(Record, frozen=True, kw_only=True):
    """What an invoice moves; positive: the home pays.

    Fields
    ------
    due_cents : what the bank moves
    ledger_nano : what the ledger counts of that: money that comes to the home's account, or leaves it
    carried_cents : paid with earnings of earlier invoices; negative: earned, and left in the home's account
    left_nano : all earnings that are left there now, for a later invoice
    """

    due_cents: int
    ledger_nano: int
    carried_cents: int
    left_nano: int


def split_payment(
    total_cents: int,
    billed_nano: int,
    account: Account | None,
    *,
    open_nano: int = 0,
    left_nano: int = 0,
    has_bank: bool = True,
) -> Payment:
    """Return what the bank moves for an invoice, and what the ledger counts of that.

    It is the invoice's total, and the ledger's part of it. Only earnings may differ: what a home has locked
    or spent stays out, and later invoices make up for it as far as the money is there. So over all invoices
    the home's own deposits stay as they are, whatever else has moved meanwhile.

    Parameters
    ----------
    total_cents, billed_nano : what the invoice asks for, and how much of that the ledger has billed
    account : None if it is not known; then nothing is locked or spent
    open_nano : what the ledger has billed and not yet moved
    left_nano : earnings of earlier invoices that are still in the account
    has_bank : whether earnings can be paid out; if not, they stay and pay for later invoices
    """
    ledger_nano = billed_nano - left_nano
    if account is not None:
        lacking_nano = open_nano - account.balance_nano
        ledger_nano = max(min(max(lacking_nano, ledger_nano), billed_nano), -account.own_nano)
    if not has_bank:
        ledger_nano = max(ledger_nano, 0)
    carried_cents = to_cents(billed_nano - ledger_nano)
    return Payment(
        due_cents=total_cents - carried_cents,
        ledger_nano=ledger_nano,
        carried_cents=carried_cents,
        left_nano=left_nano - billed_nano + ledger_nano,
    )
