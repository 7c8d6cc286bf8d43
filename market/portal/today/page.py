"""The routes of the Today page."""

from flask import Blueprint, Response, abort, g, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.portal.chart_periods import asked_period
from market.portal.context import own_household, the_account, the_portal
from market.portal.cross_site import READING
from market.portal.form_fields import FormError
from market.portal.language import language
from market.portal.people.access import first_page
from market.portal.responses import PageResponse, show
from market.portal.today.car import read_wish
from market.portal.today.figures import TodayPage
from market.portal.today.hosted import hosted_day
from market.portal.today.period import with_period

bp = Blueprint("today", __name__)


@bp.get("/")
def start() -> ResponseReturnValue:
    """Lead to the first page."""
    return redirect(first_page(the_account()))


@bp.get("/today", endpoint="show")
@bp.get("/today.json", endpoint="as_json")
def today() -> PageResponse[TodayPage]:
    """Show the Today page, with the chart of a `period`: `day`, `week` or `month`.

    A busy portal may serve a copy up to a minute old, except with `Cache-Control: no-cache`.
    """
    portal = the_portal()
    account = the_account()

    def draw() -> bytes:
        household = own_household()
        calendar = portal.town.settings.calendar
        figures = with_period(hosted_day(portal, household), household, portal.records, calendar)
        return show("today.html", figures).get_data()

    page = portal.pages.page(
        account.home,
        (request.path, asked_period(), account.role, language()),
        draw,
        fresh="no-cache" in request.headers.get("Cache-Control", ""),
    )
    return PageResponse(page, mimetype="application/json" if request.path.endswith(".json") else "text/html")


@bp.post("/today/car")
def wish() -> ResponseReturnValue:
    """Have the car charge now, or be ready by a time, or go back to its usual plan."""
    portal = the_portal()
    figures = hosted_day(portal, own_household())
    if figures.car is None or not figures.has_consent:
        abort(404)
    try:
        wished = read_wish(figures.car, portal.town.settings.calendar, figures.at_s)
    except FormError as error:
        return render_template("today.html", figures=figures, problem=str(error)), 422
    portal.records.change_household(figures.home, car_wish=wished)
    return redirect(url_for("today.show", _anchor="car"), code=303)


@bp.after_app_request
def show_changes(response: Response) -> Response:
    """Drop a home's cached pages after a form is sent, so that it sees its change at once."""
    if request.method not in READING and g.get("account"):
        the_portal().pages.forget(the_account().home)
    return response
