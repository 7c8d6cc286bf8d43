"""Invoices, and the export for bookkeeping."""

from http import HTTPStatus
from typing import Annotated

import msgspec
from flask import Blueprint, Response
from msgspec import Meta

from market.billing.bank.bookkeeping import Export
from market.office.bookkeeping import tables_of
from market.office.invoice_list import Listed, read_listed, sent_invoices
from market.portal.answers import download
from market.portal.api.operations import ApiError, PageSize, as_json, operation
from market.portal.context import the_portal
from market.portal.office import invoices
from market.portal.office.bank_files import export_of

bp = Blueprint("billing", __name__)


class InvoiceQuery(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The query for a page of invoices."""

    after: Annotated[int, Meta(ge=0, le=10**9, description="The last number that you have.")] = 0
    home: Annotated[str, Meta(max_length=64, description="Only the invoices of this home.")] = ""
    limit: PageSize = 100


class InvoiceList(msgspec.Struct, frozen=True, kw_only=True):
    """A page of invoices; `next_after` is null on the last page."""

    invoices: list[Listed]
    next_after: int | None


@operation(bp, "GET", "/invoices", InvoiceList)
def list_invoices(query: InvoiceQuery) -> Response:
    """List invoices and other documents in the order of their numbers. A written document never changes."""
    town = the_portal().town
    found = [
        e for e in reversed(sent_invoices(town)) if e.number > query.after and query.home in ("", e.home)
    ]
    shown = read_listed(town, found[: query.limit])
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
