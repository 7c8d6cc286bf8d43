"""A home's invoices as the Money page lists them."""

from datetime import date
from pathlib import Path

import msgspec

from market.billing.bank.items import OpenItem, open_items
from market.billing.invoicing.documents import invoices_of
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.office.invoice_runs.report import Document


class ListedInvoice(msgspec.Struct, frozen=True, kw_only=True):
    """A document that was sent, VAT and fixed charges included. Positive amounts are paid by the home.

    Fields
    ------
    asked_cents : its amount, which for a correction is only what has changed
    total_cents : the whole of its months, which a correction states anew
    differences_cents, instalments_cents : what it adds for earlier months, and the instalments it deducts
    kept_cents : earnings that stay in the home's account; negative if earlier ones pay for it
    due_cents, pay_cents : what was due on its day of issue, before and after set-off
    by_bank_cents : what the bank moves for it, after today's set-off
    rest_cents : what is still to pay of earlier documents, as this one asks
    last_month : the last of several months
    """

    number: int
    printed: str
    month: date
    asked_cents: int
    total_cents: int
    due_cents: int
    pay_cents: int
    by_bank_cents: int
    rest_cents: int
    kept_cents: int
    due_on: date
    is_correction: bool
    is_self_billed: bool
    payment: OpenItem | None
    differences_cents: int
    instalments_cents: int
    kind: DocumentKind
    last_month: date | None


def listed_invoices(folder: Path, home: str) -> list[ListedInvoice]:
    """Return a home's documents, the latest first."""
    sent = invoices_of(folder, home)
    items = {each.number: each for each in open_items(folder, home)}
    return [_listed(each, items[each.number]) for each in reversed(sent)]


def _listed(issued: IssuedInvoice, item: OpenItem) -> ListedInvoice:
    shown = Document.of(issued).as_it_stands(item)
    return ListedInvoice(
        number=shown.number,
        printed=issued.printed_number,
        month=shown.month,
        asked_cents=shown.asked_cents,
        total_cents=issued.invoice.total_cents if issued.months else shown.asked_cents,
        due_cents=shown.due_cents,
        pay_cents=issued.pay_cents,
        by_bank_cents=shown.by_bank_cents,
        rest_cents=shown.rest_cents,
        kept_cents=shown.kept_cents,
        due_on=shown.due_on,
        is_correction=shown.is_correction,
        is_self_billed=issued.invoice.self_billed,
        payment=item,
        differences_cents=shown.differences_cents if issued.months else 0,
        instalments_cents=-sum(each.total_cents for each in issued.extras.instalments),
        kind=shown.kind,
        last_month=shown.last_month,
    )
