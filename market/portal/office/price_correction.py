"""The form that corrects a billed price, with a preview of what that changes for each member."""

from datetime import date

import msgspec
from flask import Blueprint, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.key import BillingError
from market.corrections.amounts.corrected_prices import PriceCorrection
from market.corrections.decisions.correcting_prices import (
    BilledPrice,
    billed_prices,
    last_final_day,
    plan_correction,
    save_correction,
)
from market.corrections.decisions.correction_effect import correction_effect
from market.corrections.marks.price_corrections import read_corrections
from market.office.cells import BadCells
from market.office.invoice_runs.report import RunReport
from market.office.prices.example_prices import decide
from market.portal.console.words import ConsoleError, day_of_text
from market.portal.context import the_author, the_portal
from market.portal.language import gettext, translated
from market.portal.office.approvals import approval_desk
from market.portal.office.price_words import faults_of
from market.portal.people.access import may_open
from market.portal.responses import PageResponse, show
from market.pricing.example_decisions import read_example_decisions
from market.tariffs.errors import TariffError

bp = Blueprint("price_correction", __name__)


class CorrectionPage(msgspec.Struct, frozen=True, kw_only=True):
    """The prices that can be corrected.

    Fields
    ------
    last_final : the last day whose prices only a correction can change; None if there is none
    corrections : those so far, where they change only invoices
    """

    prices: list[BilledPrice]
    last_final: date | None
    corrections: list[PriceCorrection]


@bp.get("/office/prices/correction", endpoint="show")
@bp.get("/office/prices/correction.json", endpoint="as_json")
def form() -> PageResponse[CorrectionPage]:
    """Show the prices that have been billed, and their corrections."""
    return show("price_correction.html", _page(), cells={}, faults={})


@bp.post("/office/prices/example")
def decide_example() -> ResponseReturnValue:
    """Keep or correct the invoices of a `month` whose prices look like the example's."""
    portal = the_portal()
    month = day_of_text(request.form.get("month", ""))
    answer = request.form.get("corrects")
    if month is None or answer not in ("yes", "no"):
        raise ConsoleError(gettext("Choose one of the answers."))
    try:
        decide(
            portal.town,
            portal.records,
            month.replace(day=1),
            corrects=answer == "yes",
            today=portal.today(),
            by=the_author(),
        )
    except (TariffError, BillingError) as error:
        raise ConsoleError(translated(error), 409) from error
    return redirect(url_for("office.invoices.show" if may_open("office.invoices.show") else ".show"), 303)


@bp.post("/office/prices/correction")
def correct() -> ResponseReturnValue:
    """Preview that a `price` is `value` from `first` to `last`; with the preview's `digest`, correct it."""
    portal = the_portal()
    cells = request.form
    digest = request.form.get("digest")
    town = portal.town
    records = portal.records
    today = portal.today()
    words: dict[str, object] = {"figures": _page(), "cells": cells, "faults": {}}
    try:
        if digest is not None:
            approval_desk().hold_correction(cells, digest)
        if digest is not None and save_correction(
            town, records, cells, today, digest=digest, by=the_author()
        ):
            return redirect(url_for(".show", saved=1), 303)
        plan = plan_correction(town, records, cells, today)
        effect = correction_effect(town, records, plan, portal.ledger, int(portal.now_s()))
    except BadCells as bad:
        return render_template("price_correction.html", **words | {"faults": faults_of(bad)}), 422
    except (TariffError, BillingError) as error:
        return render_template("price_correction.html", **words, problem=error), 422
    return render_template(
        "price_correction.html", **words, plan=plan, effect=effect
    ), 200 if digest is None else 409


@bp.app_template_global()
def undecided_months(run: RunReport) -> list[date]:
    """Return the months of a run that still wait for a decision about prices like the example's."""
    decided = read_example_decisions(the_portal().town.path) if run.example_months else {}
    return [month for month in run.example_months if month not in decided]


def _page() -> CorrectionPage:
    portal = the_portal()
    return CorrectionPage(
        prices=billed_prices(portal.town, portal.records),
        last_final=last_final_day(portal.town, portal.records, portal.today()),
        corrections=read_corrections(portal.town.path),
    )
