"""Today: what happens now, the day's curve, and what yesterday has cost."""

from flask import Blueprint, Response, g, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.portal.answers import Answer, show
from market.portal.context import own_household, the_account, the_portal
from market.portal.language import language
from market.portal.other_sites import READING
from market.portal.today.day_table import day_table
from market.portal.today.figures import HomeDay
from market.portal.today.home_day import home_day

bp = Blueprint("today", __name__)


@bp.get("/")
def start() -> ResponseReturnValue:
    """Lead to the first page."""
    return redirect(url_for("today.show"))


@bp.get("/today", endpoint="show")
@bp.get("/today.json", endpoint="as_json")
def today() -> Answer[HomeDay]:
    """Show the home's day; a busy portal may show that of a minute ago, unless asked with `no-cache`."""
    portal, account = the_portal(), the_account()
    page = portal.pages.page(
        account.home,
        (request.path, account.role, language()),
        lambda: show("today.html", home_day(portal, own_household()), day_table=day_table).get_data(),
        fresh="no-cache" in request.headers.get("Cache-Control", ""),
    )
    return Answer(page, mimetype="application/json" if request.path.endswith(".json") else "text/html")


@bp.after_app_request
def show_changes(response: Response) -> Response:
    """Let a home see at once what it has changed."""
    if request.method not in READING and g.get("account"):
        the_portal().pages.forget(the_account().home)
    return response
