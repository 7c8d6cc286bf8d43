"""Homes: people of the utility choose whose pages they look at; they change nothing there."""

import msgspec
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.portal.answers import Answer, show
from market.portal.context import the_portal
from market.portal.people.access import guests_too, look_at, require_office

bp = Blueprint("homes", __name__)
bp.before_request(require_office)


class HomesPage(msgspec.Struct, frozen=True, kw_only=True):
    """The names of all homes, and those of their meters."""

    homes: list[tuple[str, str]]


@bp.get("/homes", endpoint="show")
@bp.get("/homes.json", endpoint="as_json")
def homes() -> Answer[HomesPage]:
    """List all homes."""
    found = the_portal().records.households()
    return show("homes.html", HomesPage(homes=[(each.home, each.meter) for each in found]))


@bp.post("/homes")
@guests_too
def choose() -> ResponseReturnValue:
    """Look at one of them."""
    household = the_portal().records.household(request.form.get("home", ""))
    if household is None:
        abort(404)
    look_at(household.home)
    return redirect(url_for("today.show"), code=303)
