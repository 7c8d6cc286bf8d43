"""The page Late corrections: changes after the ledger's deadline, whose amounts a clerk confirms."""

import asyncio

import msgspec
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.corrections.amounts.late_amounts import LateCorrection
from market.corrections.decisions.late_invoicing import choose, decision_on, matching, preview_of
from market.office.approvals.service import GuardedDocumentDesk
from market.office.invoice_runs.run import list_late_corrections
from market.portal.context import the_account, the_portal
from market.portal.responses import PageResponse, show

bp = Blueprint("late_corrections", __name__)


class LateCorrectionsPage(msgspec.Struct, frozen=True, kw_only=True):
    """The open late corrections, the oldest first, and the `digest` that confirms all that can be."""

    corrections: list[LateCorrection]
    digest: str


@bp.get("/office/late-corrections", endpoint="show")
@bp.get("/office/late-corrections.json", endpoint="as_json")
def late_corrections() -> PageResponse[LateCorrectionsPage]:
    """List the changes that came after the ledger's deadline, with their amounts."""
    portal = the_portal()
    corrections = asyncio.run(list_late_corrections(portal.town, portal.records, portal.ledger))
    ready = choose(corrections, is_settled=False)
    figures = LateCorrectionsPage(corrections=corrections, digest=preview_of(ready).digest)
    return show("late_corrections.html", figures, ready=ready, preview_of=preview_of)


@bp.post("/office/late-corrections")
def decide() -> ResponseReturnValue:
    """Mark the corrections with this `digest` as `confirmed` or `settled`; all, or a `home` and `month`."""
    portal = the_portal()
    form = request.form
    if form.get("decision") not in ("confirmed", "settled"):
        abort(400)
    is_settled = form["decision"] == "settled"
    corrections = portal.records.open_corrections()
    chosen = choose(matching(corrections, form.getlist("home"), form.get("month", "")), is_settled=is_settled)
    desk = GuardedDocumentDesk(portal.town, portal.records, portal.today(), the_account().name)
    desk.decide_late(decision_on(chosen, is_settled=is_settled), form.get("digest", ""))
    return redirect(url_for(".show", done=form["decision"]), 303)


@bp.app_template_global()
def count_late_corrections() -> int:
    """Return the number of late corrections that are open."""
    return len(the_portal().records.open_corrections())
