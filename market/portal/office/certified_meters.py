"""Certified meters: staff enrol a home's meter by its certificate, see what it has signed, and revoke it."""

from collections.abc import Callable

import msgspec
from flask import Blueprint, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.office.homes.meter_administration import (
    MeterRow,
    enrol_from_files,
    listed_meters,
    meter_rows,
    revoke_by_clerk,
)
from market.portal.console.words import ConsoleError, day_of_text
from market.portal.context import the_author, the_portal
from market.portal.language import gettext, translated
from market.portal.office.uploads import uploaded
from market.portal.paging import page_of
from market.portal.responses import PageResponse, show
from market.readings.meter_enrolment import MeterRefused, manufacturers_of, meter_named
from market.storage.records.certified_meters import CertifiedMeter

bp = Blueprint("meters", __name__)


class CertifiedMetersPage(msgspec.Struct, frozen=True, kw_only=True):
    """The manufacturers that the market trusts, and its certified meters: all, or those of `?home=`."""

    manufacturers: list[str]
    meters: list[MeterRow]


@bp.get("/office/meters", endpoint="show")
@bp.get("/office/meters.json", endpoint="as_json")
def meters() -> PageResponse[CertifiedMetersPage]:
    """Show the certified meters."""
    return _page(typed=request.args)


@bp.post("/office/meters")
def enrol() -> ResponseReturnValue:
    """Enrol a home's meter."""

    def enter() -> CertifiedMeter:
        with uploaded().as_file() as file:
            portal = the_portal()
            home = request.form.get("home", "").strip()
            return enrol_from_files(portal.town, portal.records, [(home, file)], the_author())[home]

    return _answer(enter, "enrolled")


@bp.post("/office/meters/revoke")
def revoke() -> ResponseReturnValue:
    """Revoke a meter for good."""

    def enter() -> CertifiedMeter:
        portal = the_portal()
        form = request.form
        meter = meter_named(portal.records, form.get("meter", "").strip())
        first = day_of_text(form.get("from", "").strip())
        if "sure" not in form:
            raise ConsoleError(gettext("Confirm that the meter can never sign here again."))
        revoke_by_clerk(portal.town, portal.records, meter, first, the_author())
        return meter

    return _answer(enter, "revoked")


def _answer(enter: Callable[[], CertifiedMeter], done: str) -> ResponseReturnValue:
    try:
        enter()
    except (MeterRefused, ConsoleError) as refusal:
        return _page(typed=request.form, problem=translated(refusal)), 422
    return redirect(url_for(".show", done=done), code=303)


def _page(**context: object) -> PageResponse[CertifiedMetersPage]:
    """Show one page of the meters; the JSON has all of them."""
    portal = the_portal()
    found = listed_meters(portal.town, portal.records, request.args.get("home", ""))
    page = page_of(found, size=len(found) + 1 if request.path.endswith(".json") else None)
    figures = CertifiedMetersPage(
        manufacturers=list(manufacturers_of(portal.town)),
        meters=meter_rows(portal.town, portal.records, page.rows),
    )
    return show("certified_meters.html", figures, page=page, **context)
