"""Homes: people of the utility choose whose pages they look at; they change nothing there."""

from datetime import date
from typing import Final

import msgspec
from flask import Blueprint, Response, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.agents.consent import Purpose
from market.agents.household import Household
from market.portal.answers import Answer, show
from market.portal.console import exports
from market.portal.context import the_portal
from market.portal.people.access import guests_too, look_at, require_office
from market.portal.people.visits import Visit

bp = Blueprint("homes", __name__)
bp.before_request(require_office)

SHOWN_VISITS: Final = 20


class ListedHome(msgspec.Struct, frozen=True, kw_only=True):
    """A home as its utility has registered it; `consents`: its people may open more than its bills."""

    home: str
    meter: str
    since: date | None
    until: date | None
    is_hosted: bool
    consents: bool


class HomesPage(msgspec.Struct, frozen=True, kw_only=True):
    """The names of homes and of their meters, more about each, and the last visits to any home."""

    homes: list[tuple[str, str]]
    listed: list[ListedHome]
    visits: list[Visit]


@bp.get("/homes", endpoint="show")
@bp.get("/homes.json", endpoint="as_json")
def homes() -> Answer[HomesPage]:
    """List all homes, or those whose name or meter ID holds `q`."""
    portal, wanted = the_portal(), request.args.get("q", "").strip().casefold()
    found = [
        each
        for each in portal.records.households()
        if any(wanted in name.casefold() for name in (each.home, *each.meters))
    ]
    figures = HomesPage(
        homes=[(each.home, each.meter) for each in found],
        listed=list(map(_listed, found)),
        visits=portal.accounts.visits.newest(most=SHOWN_VISITS),
    )
    return show("homes.html", figures)


@bp.get("/homes/visits.csv")
def visits_as_csv() -> Response:
    """Return who has opened which home in the past year."""
    found = the_portal().accounts.visits.newest()
    rows = ((exports.iso(each.at_s), each.home, each.visitor, each.role, each.part) for each in found)
    return exports.table("visits", ("time", "home", "visitor", "role", "part"), rows)


@bp.post("/homes")
@guests_too
def choose() -> ResponseReturnValue:
    """Look at one of them."""
    household = the_portal().records.household(request.form.get("home", ""))
    if household is None:
        abort(404)
    look_at(household.home)
    return redirect(url_for("today.show" if household.allows(Purpose.SUPPORT) else "money.show"), code=303)


def _listed(home: Household) -> ListedHome:
    return ListedHome(
        home=home.home,
        meter=home.meter,
        since=home.since,
        until=home.until,
        is_hosted=home.is_hosted,
        consents=home.allows(Purpose.SUPPORT),
    )
