"""Find the credit of customers who have left. No later invoice will use it, so a clerk must refund it."""

from collections.abc import Sequence
from datetime import date
from pathlib import Path

import msgspec

from market.billing.bank import next_files, sepa
from market.billing.bank.account_terms import AccountTerms
from market.billing.bank.items import InvoiceHead
from market.billing.bank.open_books import open_books
from market.billing.customers import Customers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.months import months_later
from market.office.invoice_runs.report import ProposedRefund, RunReport


def propose_refunds(
    folder: Path, new: Sequence[IssuedInvoice], customers: Customers, terms: AccountTerms, run: RunReport
) -> list[ProposedRefund]:
    """Return the credit that former customers have after a run, except what its bank files pay out.

    A customer whose last invoice is held back is left out, because that invoice may need the credit.
    """
    heads = msgspec.convert(new, list[InvoiceHead], from_attributes=True)
    books = open_books(folder, new=heads, terms=terms)
    end = months_later(run.through, 1)
    automatic = {
        each.number for each in (*next_files.unbanked(folder, terms), *new) if sepa.can_pay_out(each)
    }
    held = {books.account_of(each.home) for each in run.held}
    refunds = []
    for account in sorted(books.cases.keys() - held):
        claims = [each for case in books.cases_of(account) for each in case]
        claims.sort(key=lambda each: each.head.number)
        owed = [each for each in claims if each.open_cents < 0 and each.head.number not in automatic]
        latest = {each.head.home: each.head for each in claims}
        if owed and all(_has_left(head, customers, before=end) for head in latest.values()):
            refund = ProposedRefund(
                home=owed[-1].head.home,
                cents=-sum(each.open_cents for each in owed),
                invoices=[each.head.number for each in owed],
                owes_cents=sum(max(each.open_cents, 0) for each in claims),
            )
            refunds.append(refund)
    return refunds


def _has_left(latest: InvoiceHead, customers: Customers, *, before: date) -> bool:
    """Tell whether the customer of a home's latest document has left, was erased, or has a successor."""
    customer = customers.homes.get(latest.home)
    if customer is None or (customer.until or date.max) < before:
        return True
    return (customer.since or date.min) > latest.last and customer.name != latest.customer.name
