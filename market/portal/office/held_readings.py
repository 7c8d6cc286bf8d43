"""The page Held readings: a clerk accepts or refuses the readings that cannot be billed as they are."""

from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.office.homes.held_readings import (
    HeldReadings,
    HighDay,
    accept,
    accept_spread,
    changed_meanwhile,
    list_held,
    refuse,
)
from market.portal.context import the_author, the_portal
from market.portal.responses import PageResponse, show
from market.readings.held import awaited_files

bp = Blueprint("held_readings", __name__)


@bp.get("/office/held-readings", endpoint="show")
@bp.get("/office/held-readings.json", endpoint="as_json")
def held_readings() -> PageResponse[HeldReadings]:
    """List the readings that are too high for their connection, and the files that could not be read."""
    portal = the_portal()
    return show("held_readings.html", list_held(portal.town, portal.records), key_of=_key_of)


@bp.post("/office/held-readings")
def decide() -> ResponseReturnValue:
    """Store the `decision`, `accepted` or `refused`, on a `home`'s `day`, or refuse its `file`."""
    portal = the_portal()
    form = request.form
    decision = form.get("decision")
    if decision not in ("accepted", "refused"):
        abort(400)
    held = list_held(portal.town, portal.records)
    home = form.get("home", "")
    days = [each for each in held.too_high if each.home == home and _key_of(each) == form.get("day")]
    files = [each for each in held.unread if each.home == home and each.file == form.get("file")]
    seen_kwh = form.get("spread_kwh", type=float)
    spread = [each for each in files if seen_kwh is not None and each.spread_kwh == seen_kwh]
    if decision == "accepted" and days:
        accept(portal.town, portal.records, days, the_author())
    elif decision == "accepted" and spread:
        accept_spread(portal.town, portal.records, spread, the_author())
    elif decision == "refused" and (days or files):
        refuse(portal.town, portal.records, HeldReadings(too_high=days, unread=files), the_author())
    else:
        raise changed_meanwhile()
    return redirect(url_for(".show", done=decision), 303)


def _key_of(high: HighDay) -> str:
    """Name a day with its figures, so that a decision does not apply to values that have arrived since."""
    return f"{high.day}_{high.peak_kw:.3f}_{high.net_kwh:.3f}"


@bp.app_template_global()
def count_held_readings() -> int:
    """Return the number of days and files that wait for a clerk."""
    portal = the_portal()
    return len(portal.records.held_days()) + len(awaited_files(portal.town, portal.records))
