"""The forms for a home's invoice terms, and for single documents such as a charge or a credit."""

from collections.abc import Callable
from contextlib import suppress

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.invoicing.documents import invoices_of
from market.billing.invoicing.invoice_terms import PERIOD_MONTHS
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.numbering import InvoicesBusy
from market.billing.invoicing.ranges import UnknownNumber, find_number
from market.office.approvals.service import GuardedDocumentDesk
from market.office.documents.invoice_list import Listed, listed_of
from market.office.invoice_runs.single_documents import (
    MAX_TEXT,
    DocumentRefused,
    DocumentService,
    TermsOfHome,
    cents_of,
    percent_of,
)
from market.portal.console.words import day_of_text
from market.portal.context import the_account, the_author, the_portal
from market.portal.home.visits import CUSTOMER, note_visit
from market.portal.language import gettext, translated
from market.portal.responses import PageResponse, show

bp = Blueprint("documents", __name__)
bp.add_app_template_global(listed_of, "summary_of")


class HomeDocumentsPage(msgspec.Struct, frozen=True, kw_only=True):
    """A home's invoice terms, and its documents, the newest first."""

    terms: TermsOfHome
    documents: list[Listed]


@bp.get("/office/homes/<name>/invoices", endpoint="show")
@bp.get("/office/homes/<name>/invoices.json", endpoint="as_json")
def documents(name: str) -> PageResponse[HomeDocumentsPage]:
    """Show a home's invoice terms and documents; the home sees this as a visit."""
    return show("home_documents.html", _figures(name), most_text=MAX_TEXT)


@bp.post("/office/homes/<name>/invoices/terms")
def terms(name: str) -> ResponseReturnValue:
    """Save a home's invoice period and instalment."""
    _figures(name)
    period = next((each for each in PERIOD_MONTHS if each == request.form.get("period")), None)
    if period is None and request.form.get("period") != "market":
        abort(400)
    try:
        cents = cents_of(request.form.get("instalment") or "0")
        _desk().set_terms(name, period, cents, write=True, by=the_author())
    except (DocumentRefused, InvoicesBusy) as error:
        return _refused(name, error)
    return redirect(url_for(".show", name=name, saved=1), 303)


@bp.post("/office/homes/<name>/invoices/charge")
def charge(name: str) -> ResponseReturnValue:
    """Preview or write a charge; with `kind` as credit, a credit."""
    form = request.form
    if form.get("kind") not in {"charge", "credit"}:
        abort(400)

    def make(desk: DocumentService) -> list[IssuedInvoice]:
        cents = cents_of(form.get("amount", ""))
        day = day_of_text(form.get("day", ""))
        if day is None and form.get("day"):
            raise DocumentRefused("Name a day of the last three years, up to today.")
        return desk.charge(
            name,
            form.get("text", ""),
            cents if form["kind"] == "charge" else -cents,
            vat_percent=percent_of(form.get("vat", "")),
            day=day,
            invoice=_number(name) if form.get("invoice") else None,
            write="confirmed" in form,
        )

    return _preview_or_write(name, make)


@bp.post("/office/homes/<name>/invoices/cancel")
def cancel(name: str) -> ResponseReturnValue:
    """Preview or write the cancellation of a charge, a credit or an instalment."""
    return _preview_or_write(name, lambda desk: desk.cancel(_number(name), write="confirmed" in request.form))


@bp.post("/office/homes/<name>/invoices/reissue")
def reissue(name: str) -> ResponseReturnValue:
    """Preview or write a document's cancellation and its reissue."""
    return _preview_or_write(
        name, lambda desk: desk.reissue(_number(name), write="confirmed" in request.form)
    )


@bp.app_template_global()
def document_kind(kind: DocumentKind) -> str:
    """Return the name of a kind of document; empty for an invoice of readings."""
    return {
        DocumentKind.INSTALMENT: gettext("Instalment"),
        DocumentKind.CHARGE: gettext("Other charge"),
        DocumentKind.CREDIT: gettext("Other credit"),
        DocumentKind.CANCELLATION: gettext("Cancellation"),
        DocumentKind.REISSUE: gettext("Issued again"),
    }.get(kind, "")


def _desk() -> DocumentService:
    portal = the_portal()
    return GuardedDocumentDesk(portal.town, portal.records, portal.today(), the_account().name)


def _figures(name: str) -> HomeDocumentsPage:
    try:
        found = _desk().terms(name)
    except DocumentRefused:
        abort(404)
    note_visit(name, CUSTOMER)
    sent = invoices_of(the_portal().town.invoices, name)
    return HomeDocumentsPage(terms=found, documents=list(map(listed_of, reversed(sent))))


def _number(name: str) -> int:
    """Return the form's invoice number, if that is one of the home's."""
    typed = request.form.get("invoice", "").strip()
    own = {each.number for each in _figures(name).documents}
    with suppress(UnknownNumber):
        if (number := find_number(the_portal().town.invoices, typed)) in own:
            return number
    raise DocumentRefused("There is no invoice %(number)s.", number=typed[:30])


def _preview_or_write(
    name: str, make: Callable[[DocumentService], list[IssuedInvoice]]
) -> ResponseReturnValue:
    _figures(name)
    try:
        new = make(_desk())
    except (DocumentRefused, InvoicesBusy) as error:
        return _refused(name, error)
    if "confirmed" in request.form:
        return redirect(url_for(".show", name=name, written=new[-1].number), 303)
    return render_template("document_preview.html", home=name, new=new)


def _refused(name: str, error: DocumentRefused | InvoicesBusy) -> ResponseReturnValue:
    if isinstance(error, DocumentRefused):
        problem = translated(error)
        status = 422
    else:
        problem = gettext("Somebody else has just started a run. Wait until it ends.")
        status = 409
    figures = _figures(name)
    return render_template(
        "home_documents.html", figures=figures, most_text=MAX_TEXT, problem=problem
    ), status
