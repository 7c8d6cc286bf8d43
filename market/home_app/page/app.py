"""The agent's web application: the portal's "Today" page, its figures as JSON, and prices for evcc."""

from contextlib import suppress
from datetime import date
from http import HTTPStatus
from pathlib import Path
from typing import Final, cast

from flask import Blueprint, Flask, Response, abort, jsonify, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from jinja2 import ChoiceLoader, PackageLoader
from werkzeug.exceptions import HTTPException

from market.agents.wording import as_english
from market.devices.evcc import tariff_forecast
from market.home_app.page import access, buttons, wording
from market.home_app.page.figures import AgentDay, agent_day, own_vat_rates
from market.home_app.page.prices import expected_prices
from market.home_app.page.settings import PageSettings
from market.home_app.page.status import PageBackend
from market.households.household import Household
from market.portal.chart_periods import UnknownPeriod
from market.portal.form_fields import FormError
from market.portal.formats import EXTENSION, the_place
from market.portal.home import appliances
from market.portal.home.house_card import read_learning
from market.portal.language import LACKS_SHARING
from market.portal.real_prices import OWN_VAT
from market.portal.responses import PageResponse, show
from market.portal.today.car import read_wish
from market.portal.today.period import with_period
from market.portal.today.pledges import named_pledge, skip_problem
from market.portal.today.wording import speak
from market.portal.trading import desk_pages
from market.portal.trading.desk_figures import SITE, DeskFigures, desk_figures, the_site
from market.portal.trading.replies import Waiting, waiting_replies
from network.client import ClientError
from wattloom.errors import WattloomError

LONGEST_FORM: Final = 4 * 1024

bp = Blueprint("today", __name__)
private = Blueprint("private_trades", __name__)


def create_page(source: PageBackend, settings: PageSettings, *, code: str, folder: Path) -> Flask:
    """Build the Flask application of one home's page, which asks for `code`; `folder` is the agent's."""
    app = unguarded_page(source)
    app.jinja_env.globals.update(portal_url=source.portal_url)
    access.protect(app, settings, code, folder / access.SIGN_OUTS_FILE)
    return app


def unguarded_page(source: PageBackend) -> Flask:
    """Build the application without its access control, which the caller must add."""
    app = Flask("market.portal")  # for its stylesheet and scripts
    app.config.update(MAX_CONTENT_LENGTH=LONGEST_FORM)
    app.jinja_loader = ChoiceLoader([PackageLoader("market.home_app.page"), PackageLoader("market.portal")])
    app.jinja_env.trim_blocks = app.jinja_env.lstrip_blocks = True
    app.jinja_env.globals.update(at_home=True, waiting=_waiting, **wording.WORDS)
    app.extensions[EXTENSION] = source
    speak(app)
    app.extensions[LACKS_SHARING] = _lacks_sharing
    app.extensions[OWN_VAT] = lambda: own_vat_rates(_source())
    app.register_blueprint(bp)
    # Asked at each request: in the add-on, the agent starts after its page.
    app.extensions[SITE] = lambda: (source.private or abort(404))()
    app.jinja_env.globals["trades_in_private"] = lambda: source.private and source.private().may_trade
    app.jinja_env.globals.update(balance_question_url=_balance_question_url, uses_area_sun=_uses_area_sun)
    app.register_blueprint(private)
    app.register_blueprint(desk_pages.bp)
    app.extensions[appliances.SITE] = _appliance_site
    app.register_blueprint(appliances.bp)
    app.register_error_handler(HTTPException, _explain)
    return app


def _lacks_sharing(_day: date | None) -> bool:
    """Tell whether today is peer-to-peer; the agent does not read the periods of earlier days."""
    source = _source()
    start_s = source.calendar.start_of(int(source.now_s()))
    estimate = source.sharing(range(start_s, start_s + 1)).get(start_s)
    return estimate is not None and estimate.kind == "peer-to-peer"


def _waiting() -> list[Waiting]:
    """Return the trades that wait for a reply. The page of private trades reports a damaged file."""
    with suppress(WattloomError):
        if (site_of := _source().private) is not None:
            site = site_of()
            return waiting_replies(site.desk, site.now_s)
    return []


def _balance_question_url() -> str:
    """Return the portal's open question about the live balance; empty without a device that could follow."""
    source = _source()
    facts = source.market_facts()
    if facts is None or not facts.owes_balance_answer:
        return ""
    if not (source.status().has_link and _household().could_join_balance):
        return ""
    return f"{source.portal_url.rstrip('/')}/home/devices#balance"


def _uses_area_sun() -> bool:
    facts = _source().market_facts()
    return facts is not None and facts.area_sun is not None


@bp.get("/")
def start() -> ResponseReturnValue:
    """Redirect to the "Today" page."""
    return redirect(url_for("today.show"))


@bp.get("/today", endpoint="show")
@bp.get("/today.json", endpoint="as_json")
def today() -> PageResponse[AgentDay]:
    """Show the home's day, its devices and its agent.

    The JSON has the figures of the portal's Today, and `agent`, `bill` and `rebates`. Without a market,
    `alone` holds the estimated savings.
    """
    source = _source()
    household = _household()
    figures = with_period(agent_day(source, household), household, source.store, source.calendar)
    return show("at_home.html", as_english(figures) if request.path.endswith(".json") else figures)


@bp.post("/today/car")
def wish() -> ResponseReturnValue:
    """Have the car charge now, or be ready by a time, or go back to its usual plan.

    The form has `wish` (`now`, `ready-by` or `none`), `energy_kwh`, and `time` for `ready-by`.
    """
    source = _source()
    figures = agent_day(source, _household())
    if figures.car is None or not figures.has_consent:
        abort(404)
    try:
        wished = read_wish(figures.car, source.calendar, figures.at_s)
    except FormError as error:
        if _is_program():
            return jsonify(error=str(error)), 422
        return render_template("at_home.html", figures=figures, problem=str(error)), 422
    source.set_wish(wished)
    return redirect(url_for("today.show", _anchor="car"), code=303)


@bp.post("/today/override")
def override() -> ResponseReturnValue:
    """Charge or hold the battery, pause the agent, or return to the plan.

    The form has `button` (`charge`, `hold`, `pause` or `none`) and `until`, such as `07:00`. A warning is
    answered with 409, unless the form has `confirmed=yes`.
    """
    source = _source()
    figures = agent_day(source, _household())
    if not (figures.why.has_devices and figures.has_consent):
        abort(404)
    try:
        asked = buttons.read_override(source, figures)
    except FormError as error:
        refusal = [str(error)]
        code = 422
    else:
        is_sure = request.form.get("confirmed") == "yes"
        refusal = [] if asked is None or is_sure else buttons.warnings_of(source, figures, asked)
        code = 409
        if not refusal:
            source.set_override(asked)
            return redirect(url_for("today.show", _anchor="buttons"), code=303)
    if _is_program():
        return jsonify(error=" ".join(refusal)), code
    return render_template(
        "at_home.html", figures=figures, refusal=refusal, needs_confirmation=code == 409
    ), code


@bp.post("/today/house")
def house() -> ResponseReturnValue:
    """Have the agent learn the house, or plan with the average house again.

    The form has `learn` (`yes` or `no`). Without a heat pump, the answer is 404.
    """
    figures = agent_day(_source(), _household())
    if figures.house is None:
        abort(404)
    try:
        _source().set_learning(read_learning())
    except FormError as error:
        if _is_program():
            return jsonify(error=str(error)), 422
        return render_template("at_home.html", figures=figures, house_problem=str(error)), 422
    _source().wake()
    return redirect(url_for("today.show", _anchor="learns_house"), code=303)


@bp.post("/today/genesis")
def genesis() -> ResponseReturnValue:
    """Confirm that the family has seen the ledger's new genesis hash, which the form has as `hash`."""
    _source().confirm_genesis(request.form.get("hash", ""))
    return redirect(url_for("today.show", _anchor="checks"), code=303)


@bp.post("/today/skip")
def skip() -> ResponseReturnValue:
    """Skip one of the grid operator's events.

    The form's `event` is `PROGRAMME/START`, as listed in `why.pledges` of `today.json`, with the start in
    Unix seconds. The answer is 404 for any other event, and 422 if the ledger has not accepted the request.
    """
    figures = agent_day(_source(), _household())
    try:
        _source().skip(named_pledge(figures.why.pledges).event.ref)
    except ClientError as error:
        if _is_program():
            return jsonify(error=skip_problem(error)), 422
        return render_template("at_home.html", figures=figures, skip_problem=skip_problem(error)), 422
    return redirect(url_for("today.show", _anchor="events"), code=303)


@private.get("/market/private", endpoint="show")
@private.get("/market/private.json", endpoint="as_json")
def private_trades() -> PageResponse[DeskFigures]:
    """Show the home's code, purses and private trades."""
    site = the_site()
    return show("private_at_home.html", desk_figures(site), site=site)


@bp.get("/evcc/<any(grid, feedin):kind>")
def evcc(kind: str) -> Response:
    """Return the expected price per kWh of import or export, until the end of tomorrow.

    The answer has the format of evcc's tariff forecast, such as
    `[{"start": "2026-01-01T00:00:00Z", "end": "2026-01-01T00:15:00Z", "value": 0.25}]`. Prices are in the
    home's currency. They are without VAT in a market, and include it under the home's own tariff. They come
    from the day's joint plan, include the charges on shared energy, and are never worse than the tariff.
    Without a joint plan they equal the tariff.

    Without prices the list is empty: evcc gives a tariff up for good if its first request fails.
    """
    starts, buy, sell = expected_prices(_source())
    return jsonify(tariff_forecast(starts, buy if kind == "grid" else sell))


def _source() -> PageBackend:
    return cast("PageBackend", the_place())


def _household() -> Household:
    return _source().store.household(_source().home) or abort(404)


def _appliance_site() -> appliances.ApplianceSite:
    source = _source()
    return appliances.ApplianceSite(
        household=_household(),
        store=source.store,
        calendar=source.calendar,
        at_s=int(source.now_s()),
        link=source.link,
        save=source.set_appliances,
        wake=source.wake,
        today=lambda: agent_day(source, _household()),
    )


def _is_program() -> bool:
    asks_for_data = request.path.endswith(".json") or request.path.startswith("/evcc/")
    return asks_for_data or "Authorization" in request.headers


def _explain(error: HTTPException) -> ResponseReturnValue:
    """Answer an HTTP error as JSON to a program, and as a page to a browser."""
    code = error.code or 500
    remedy = error.description if isinstance(error, UnknownPeriod) else wording.remedy(code)
    if _is_program():
        return jsonify(error=HTTPStatus(code).phrase, remedy=remedy), code
    return render_template("at_home_error.html", code=code, problem=remedy), code
