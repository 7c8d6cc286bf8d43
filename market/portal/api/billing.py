"""Invoices, and the export for bookkeeping."""

from datetime import date
from http import HTTPStatus
from typing import Annotated

import msgspec
from flask import Blueprint, Response
from msgspec import Meta

from market.billing.bank.bookkeeping import Export
from market.billing.bank.items import OpenItem, Receivables, read_head
from market.billing.bank.next_files import read_invoices
from market.billing.bank.open_books import open_books
from market.billing.invoicing.home_documents import numbers_of
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import issued_numbers
from market.office.bank.bookkeeping import tables_of
from market.office.documents.invoice_list import Listed, listed_of
from market.portal.api.operations import ApiError, PageSize, as_json, operation
from market.portal.context import the_portal
from market.portal.office import invoices
from market.portal.office.bank_files import export_of
from market.portal.responses import download

bp = Blueprint("billing", __name__)


class InvoiceQuery(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The query for a page of invoices."""

    after: Annotated[int, Meta(ge=0, le=10**9, description="The last number that you have.")] = 0
    home: Annotated[str, Meta(max_length=64, description="Only the invoices of this home.")] = ""
    limit: PageSize = 100


class InvoiceRecord(Listed, frozen=True, kw_only=True):
    """A document with the present state of its payment.

    Fields
    ------
    issued_on, dated_on : the day on which it was written, and the date that it bears
    customer_number : as on the day of issue; empty if there was none
    has_pdf : false if its PDF is lost, and must be restored from a backup
    payment : for a reissue, that of the original, under whose number it is paid
    """

    issued_on: date
    dated_on: date
    customer_number: str
    has_pdf: bool
    payment: OpenItem


class InvoiceList(msgspec.Struct, frozen=True, kw_only=True):
    """A page of invoices; `next_after` is null on the last page."""

    invoices: list[InvoiceRecord]
    next_after: int | None


@operation(bp, "GET", "/invoices", InvoiceList)
def list_invoices(query: InvoiceQuery) -> Response:
    """List invoices and other documents by their numbers. Only `payment` and `has_pdf` change."""
    folder = the_portal().town.invoices
    numbers = numbers_of(folder, {query.home}) if query.home else issued_numbers(folder)
    found = sorted(number for number in numbers if number > query.after)
    if query.home:
        found = [number for number in found if read_head(folder, number).home == query.home]
    listed = read_invoices(folder, found[: query.limit])
    claims = [invoice.claim_number for invoice in listed]
    books = open_books(folder, including=claims, homes={invoice.home for invoice in listed})
    shown = [_record_of(invoice, books) for invoice in listed]
    return as_json(
        InvoiceList(invoices=shown, next_after=shown[-1].number if len(found) > len(shown) else None)
    )


@operation(bp, "GET", "/invoices/<int:number>.pdf", "application/pdf")
def read_invoice_pdf(number: int) -> Response:
    """Return an invoice as it was sent."""
    return invoices.file(number, ".pdf")


@operation(bp, "GET", "/bookkeeping/<month>", Export)
def read_bookkeeping(month: str) -> Response:
    """Return the export of a month, such as 2026-05. Book it only if `problems` is empty."""
    return as_json(export_of(month))


@operation(bp, "GET", "/bookkeeping/<month>/<table>.csv", "text/csv")
def read_bookkeeping_table(month: str, table: str) -> Response:
    """Return a month's table `invoices`, `bank` or `sums`, or `write-offs` or `deposits` if it has any."""
    tables = tables_of(export := export_of(month))
    if table not in tables:
        raise ApiError(HTTPStatus.NOT_FOUND, f"This month has the tables {', '.join(tables)}.")
    return download(tables[table], f"{export.month}-{table}.csv", "text/csv")


def _record_of(invoice: IssuedInvoice, books: Receivables) -> InvoiceRecord:
    listed = listed_of(invoice)
    return InvoiceRecord(
        **msgspec.structs.asdict(listed),
        issued_on=invoice.issued_on,
        dated_on=invoice.document_date,
        customer_number=invoice.customer.number or "",
        has_pdf=(books.folder / listed.file).is_file(),
        payment=books.claims[invoice.claim_number].item(),
    )
