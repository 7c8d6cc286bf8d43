"""The console's first page."""

import msgspec
from flask import Blueprint

from market.portal.answers import Answer, show
from market.portal.context import the_portal

bp = Blueprint("overview", __name__)


class Overview(msgspec.Struct, frozen=True, kw_only=True):
    """The utility and the market's time."""

    organisation: str
    at_s: int


@bp.get("/console", endpoint="show")
@bp.get("/console.json", endpoint="as_json")
def overview() -> Answer[Overview]:
    """Show what needs attention, and a day of the market."""
    portal = the_portal()
    return show(
        "overview.html", Overview(organisation=portal.town.settings.organisation, at_s=int(portal.now_s()))
    )
