"""Decide whether a document settles a customer's credit as one amount.

The ledger bills energy before it is invoiced, so a home's account is usually in debt when a correction
returns money to it. That debt belongs to later days and unpaid invoices, and must not hold the credit back.
Only money that the home has spent or locked stays in its account.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from chaincode.accounts.records import Account
from market.billing.invoicing.issued import Difference, IssuedInvoice
from market.corrections.amounts.differences import standing_of
from market.tariffs.invoice_lines import NANO_PER_CENT


@dataclass(frozen=True, slots=True)
class CreditRule:
    """What a market knows about the money in its homes' ledger accounts.

    Attributes
    ----------
    can_spend : whether homes can trade with that money; the members of a treasurer's market cannot
    sets_off : whether a credit pays the customer's later invoices
    accounts : by party id, as they stood before the run
    awaited_nano : returns what a party's stored invoices and its bills after a day will bring back to its
        account; None if that is not known
    """

    can_spend: bool
    sets_off: bool
    accounts: Mapping[str, Account]
    awaited_nano: Callable[[str, date], int | None]

    def is_whole(
        self,
        draft: IssuedInvoice,
        changes: Sequence[Difference],
        *,
        sent: Sequence[IssuedInvoice],
        unstored: Sequence[IssuedInvoice],
        open_nano: int,
    ) -> bool:
        """Tell whether a new document leaves nothing in the home's ledger account.

        Parameters
        ----------
        changes : what the document adds to the books
        sent, unstored : the home's invoices so far, and those of them that the current run has made
        open_nano : what the ledger has billed and not moved yet, for the days of this document and of the
            earlier ones in `unstored`
        """
        kept_nano = sent[-1].payment.left_nano if sent else 0
        billed_nano = sum(each.ledger_nano for each in changes)
        is_refund = draft.corrects is not None and sum(each.net_cents for each in changes) < 0
        # A home that supplies nothing has no earnings, so an earlier release has kept a part of a refund.
        has_split_refund = kept_nano > 0 and not any(each.invoice.has_supplies for each in (*sent, draft))
        if not self.can_spend:
            return is_refund or has_split_refund or self.sets_off or bool(draft.customer.iban)
        is_credit = billed_nano < 0 and (is_refund or _is_last_without_payout(draft, changes, sent))
        if not (has_split_refund or is_credit):
            return False
        account = self.accounts.get(draft.party_id)
        if account is None or (awaited_nano := self.awaited_nano(draft.party_id, draft.last)) is None:
            return False
        later = {month for each in sent for month in each.months if month > draft.last}
        standings = filter(None, (standing_of(sent, month) for month in later))
        awaited_nano -= sum(each.ledger_nano for each in standings)  # they count as invoices, not as bills
        awaited_nano += sum(each.payment.ledger_nano for each in unstored) + billed_nano - open_nano
        settled_nano = account.free_nano - account.credit_limit_nano + awaited_nano
        # Corrections that wait for the next invoice have moved small amounts already.
        return settled_nano + max(draft.utility.carry_below_cents, 1) * NANO_PER_CENT >= kept_nano


def _is_last_without_payout(
    draft: IssuedInvoice, changes: Sequence[Difference], sent: Sequence[IssuedInvoice]
) -> bool:
    """Tell whether a home has no further invoice to come, and all its earnings go to VAT and charges.

    If these earnings stayed in the account, taking them out would need a document that asks for nothing.
    """
    until = draft.customer.until
    if until is None or until > max(each.last for each in (*sent, draft)):
        return False
    credit_cents = sent[-1].payment.credit_cents if sent else 0
    return sum(each.total_cents for each in changes) >= credit_cents
