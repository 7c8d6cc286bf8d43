"""The page on which a treasurer says who pays for common meters, and for members' further meters."""

from datetime import date

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.invoicing.meter_weights import MeterWeights, read_weights, weights_in, with_next_tenants
from market.households.household import Household
from market.office.cells import BadCells
from market.office.homes.other_meters import first_month, save_weights, weight_cell
from market.portal.context import the_author, the_portal
from market.portal.office.price_words import as_typed, faults_of
from market.portal.responses import PageResponse, show

bp = Blueprint("other_meters", __name__)


class OtherMetersPage(msgspec.Struct, frozen=True, kw_only=True):
    """The weights of all meters that members pay for, in the order of their first months."""

    entries: list[MeterWeights]


@bp.get("/office/other-meters", endpoint="show")
@bp.get("/office/other-meters.json", endpoint="as_json")
def other_meters() -> PageResponse[OtherMetersPage]:
    """Show the common and further meters, and the form with the weights of the home `meter`."""
    page = _page()
    return show("other_meters.html", page, **_form(page), faults={})


@bp.post("/office/other-meters")
def save() -> ResponseReturnValue:
    """Store the weights of the home `meter`, from the month `since`."""
    portal = the_portal()
    page = _page()
    try:
        save_weights(
            portal.town,
            portal.records,
            _meter() or abort(400),
            request.form,
            today=portal.today(),
            by=the_author(),
        )
    except BadCells as bad:
        return render_template("other_meters.html", figures=page, **_form(page), faults=faults_of(bad)), 422
    return redirect(url_for(".show", saved=1), 303)


@bp.app_template_global()
def other_meters_of(home: str) -> list[str]:
    """Return the IDs of the common and further meters for which a home has a weight."""
    portal = the_portal()
    if not portal.town.mode.has_other_meters:
        return []
    homes = portal.records.households()
    split = weights_in(read_weights(portal.town.invoices), date.max)
    return sorted(
        each.meter
        for each in homes
        if each.home in split and each.until is None and home in with_next_tenants(split[each.home], homes)
    )


def _page() -> OtherMetersPage:
    if not the_portal().town.mode.has_other_meters:
        abort(404)
    return OtherMetersPage(entries=read_weights(the_portal().town.invoices))


def _meter() -> Household | None:
    name = request.values.get("meter", "")
    return (name.isprintable() and the_portal().records.household(name)) or abort(404) if name else None


def _form(page: OtherMetersPage) -> dict[str, object]:
    portal = the_portal()
    meter = _meter()
    homes = portal.records.households()
    variables = {"homes": {each.home: each for each in homes}, "meter": meter, "weight_cell": weight_cell}
    if meter is None:
        return {**variables}
    split = weights_in(page.entries, date.max)
    since = max(
        [
            first_month(portal.town, portal.records, meter),
            *(each.since for each in page.entries if each.meter == meter.home),
        ]
    )
    weights = with_next_tenants(split.get(meter.home, {}), homes)
    cells = {weight_cell(home): as_typed(weight) for home, weight in weights.items()} | {"since": str(since)}
    members = [each for each in homes if each != meter and each.home not in split]
    return {**variables, "members": members, "cells": cells | request.form.to_dict()}
