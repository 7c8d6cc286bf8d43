"""Split an invoice's total into the bank payment and the earnings that stay in the ledger account."""

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.accounts.records import Account
from chaincode.api import Record
from market.tariffs.invoice_lines import NANO_PER_CENT, to_cents


class InvoicePayment(Record, frozen=True, kw_only=True):
    """The payment of an invoice; positive: the home pays.

    Fields
    ------
    due_cents : what the bank moves
    ledger_nano : what the ledger counts of that: money that comes to the home's account, or leaves it
    carried_cents : paid with earnings of earlier invoices; negative: earned, and left in the home's account
    left_nano : all earnings that are left there now, for a later invoice
    set_off_cents : the part of these that has paid for VAT and charges, and is still to be taken out
    is_whole : set if it takes a credit out of the account even while the account is in debt for other days
    """

    due_cents: int
    ledger_nano: int
    carried_cents: int
    left_nano: int
    set_off_cents: int = 0
    is_whole: bool | UnsetType = UNSET

    @property
    def credit_cents(self) -> int:
        """Earnings that invoices have credited to the home and not yet paid out."""
        return to_cents(self.left_nano) - self.set_off_cents


def split_payment(
    total_cents: int,
    billed_nano: int,
    account: Account | None,
    *,
    open_nano: int = 0,
    left_nano: int = 0,
    set_off_cents: int = 0,
    has_bank: bool = True,
    unpaid_nano: int = 0,
) -> InvoicePayment:
    """Return an invoice's bank payment, and the part of it that is posted to the ledger.

    It is the invoice's total, and the ledger's part of it. Only earnings may differ: what a home has locked
    or spent stays out, and later invoices make up for it as far as the money is there. So over all invoices
    the home's own deposits stay as they are, whatever else has moved meanwhile.

    Earnings that stay out still pay for the invoice's VAT and charges. So the bank never collects more than
    the total, and nothing for a credit note.

    Parameters
    ----------
    total_cents, billed_nano : what the invoice asks for, and how much of that the ledger has billed
    account : None if it is not known; then nothing is locked or spent
    open_nano : what the ledger has billed and not yet moved
    left_nano, set_off_cents : those of the home's invoice before
    has_bank : whether earnings can be paid out; if not, they stay and pay for later invoices
    unpaid_nano : what is still to come to the account, such as the ledger's part of an unpaid invoice that
        this one corrects. A credit note takes so much back whatever the account holds
    """
    ledger_nano = billed_nano - left_nano
    undone_nano = max(min(unpaid_nano, -billed_nano), 0)
    if not has_bank:  # only those earnings leave the account that pay for VAT and charges
        charges_nano = (total_cents + set_off_cents) * NANO_PER_CENT - billed_nano
        ledger_nano = max(ledger_nano, min(-charges_nano, 0) - undone_nano)
    if account is not None:
        lacking_nano, most_nano = open_nano - account.balance_nano, account.own_nano + undone_nano
        ledger_nano = max(min(max(lacking_nano, ledger_nano), billed_nano), ledger_nano, -most_nano)
    now_left_nano = left_nano - billed_nano + ledger_nano
    # Round the balance, not each change of it, so that no cent is lost over many invoices.
    owed_cents = total_cents + set_off_cents + to_cents(now_left_nano) - to_cents(left_nano)
    due_cents = min(owed_cents, max(total_cents, 0))
    return InvoicePayment(
        due_cents=due_cents,
        ledger_nano=ledger_nano,
        carried_cents=total_cents - due_cents,
        left_nano=now_left_nano,
        set_off_cents=owed_cents - due_cents,
    )


def whole_payment(
    total_cents: int, billed_nano: int, *, left_nano: int, set_off_cents: int
) -> InvoicePayment:
    """Return a payment that leaves nothing in the home's account; see `split_payment` for the arguments."""
    payment = split_payment(total_cents, billed_nano, None, left_nano=left_nano, set_off_cents=set_off_cents)
    return replace(payment, is_whole=True) if payment.ledger_nano < 0 else payment
