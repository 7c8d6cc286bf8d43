"""The portal's web application. A new page is a blueprint here; see docs/market-internals.md."""

import secrets
from datetime import timedelta
from http import HTTPStatus
from typing import Final
from urllib.parse import urlsplit

from flask import Flask, jsonify, render_template, request
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import HTTPException, SecurityError

from identity import files
from identity.digests import is_for_load_tests
from market.billing.bank.swiss import FRANCS
from market.portal import description, health
from market.portal.api import access as api
from market.portal.api.operations import PREFIX
from market.portal.chart_periods import UnknownPeriod
from market.portal.console import pages as console
from market.portal.context import Portal, own_household, the_account
from market.portal.cookies import name_cookies
from market.portal.form_results import redirect_after_forms, refuse_in_form
from market.portal.home import (
    agent_api,
    agent_place,
    appliances,
    consent,
    devices,
    home_data,
    keys,
    meter,
    services,
    visits,
)
from market.portal.home import page as home
from market.portal.language import IN_FRANCS, LACKS_VAT, gettext
from market.portal.market_kind import follow_kind
from market.portal.money import bill_pdf, community, history, proof, shared
from market.portal.money import page as money
from market.portal.money.home_bills import vat_rates
from market.portal.notices import page as notices
from market.portal.office import pages as office
from market.portal.official_split import (
    in_place_of,
    is_offered,
    leave_out_agents,
    leave_out_market,
    leave_out_trading,
)
from market.portal.open_decisions import waiting
from market.portal.order_status import explain_orders
from market.portal.paging import page_of, page_url
from market.portal.people import access, account_page, details, homes, sign_in, sign_on, unsent
from market.portal.people.passwords import WrongPassword
from market.portal.real_prices import OWN_VAT
from market.portal.tariff_changes import follow_tariff
from market.portal.today import page as today
from market.portal.today import wording
from market.portal.trading import book_page, desk_pages, orders, private_page, requests, trades_page
from market.portal.trading import page as trading
from market.storage.book_gate import follow_book_gate
from market.storage.folder import Town
from wattloom.errors import WattloomError

PAGES: Final = (
    today.bp,
    trading.bp,
    trades_page.bp,
    orders.bp,
    requests.bp,
    book_page.bp,
    private_page.bp,
    desk_pages.bp,
    money.bp,
    bill_pdf.bp,
    proof.bp,
    history.bp,
    community.bp,
    shared.bp,
    devices.bp,
    appliances.bp,
    meter.bp,
    services.bp,
    home.bp,
    consent.bp,
    visits.bp,
    home_data.bp,
    keys.bp,
    agent_place.bp,
    agent_api.bp,
    homes.bp,
    console.bp,
    office.bp,
    account_page.bp,
    details.bp,
    notices.bp,
    sign_in.bp,
    sign_on.bp,
    unsent.bp,
    description.bp,
    api.bp,
    health.bp,
)

NAVIGATION: Final = (
    ("today.show", "Today", "sun"),
    ("trading.show", "Market", "market"),
    ("money.show", "Money", "money"),
    ("home.show", "Home", "home"),
    ("account.show", "Account", "person"),
)
"""Endpoint, name and icon of each entry in the navigation bar: five at most, for phones."""

LONGEST_FORM: Final = 64 * 1024
SESSION_DAYS: Final = 30
SECRET_BYTES: Final = 32


def create_app(portal: Portal, *, url: str = "", port: int | None = None) -> Flask:
    """Build the portal's Flask application for one town.

    Parameters
    ----------
    url : how people reach it; other hosts are refused, and with https cookies never travel without.
        Empty: by any name
    port : on which it listens; without a `url`, this tells its cookies from another market's
    """
    app = Flask(__name__)
    parts = urlsplit(url)
    is_secure = parts.scheme == "https"
    app.config.update(
        SECRET_KEY=_secret(portal.town),
        TRUSTED_HOSTS=[parts.hostname] if parts.hostname else None,
        MAX_CONTENT_LENGTH=LONGEST_FORM,
        PERMANENT_SESSION_LIFETIME=timedelta(days=SESSION_DAYS),
        SESSION_REFRESH_EACH_REQUEST=False,  # `access` renews the cookie once a day
        SESSION_COOKIE_SAMESITE="Lax",
        SESSION_COOKIE_SECURE=is_secure,
    )
    name_cookies(app, is_secure=is_secure, port=parts.port if url else port)
    app.jinja_env.trim_blocks = app.jinja_env.lstrip_blocks = True
    app.jinja_env.globals.update(navigation=NAVIGATION, waiting=waiting, page_of=page_of, page_url=page_url)
    portal.attach(app)
    app.extensions[appliances.SITE] = devices.appliance_site
    app.extensions[OWN_VAT] = lambda: vat_rates(portal, own_household(), portal.today())
    app.extensions[IN_FRANCS] = lambda: _is_in_francs(portal)
    app.extensions[LACKS_VAT] = lambda: _lacks_vat(portal)
    wording.speak(app)
    redirect_after_forms(app)
    access.protect(app)
    sign_on.connect_provider(app, portal.town)
    app.jinja_env.globals.update(
        uses_area_sun=lambda: portal.town.settings.solar_forecast is not None,
        legal=portal.town.settings.legal,
        is_for_load_tests=is_for_load_tests(portal.town.settings.chain_id),
        has_sign_on=bool(portal.town.settings.sign_on),
    )
    app.jinja_env.globals.update(mode=portal.town.mode, is_offered=is_offered, in_place_of=in_place_of)
    app.jinja_env.globals["has_market"] = portal.town.has_market
    app.jinja_env.globals["has_key"] = bool(portal.town.settings.sharing)
    if portal.town.settings.is_official:
        leave_out_trading(app)
    elif portal.town.settings.day.on_demand:
        leave_out_agents(app, NAVIGATION)
    follow_tariff(app)
    follow_kind(app)
    app.before_request(lambda: follow_book_gate(portal.town))
    explain_orders(app)
    for blueprint in PAGES:
        app.register_blueprint(blueprint)
    if not portal.town.has_market:
        leave_out_market(app)
    app.register_error_handler(HTTPException, _explain)
    return app


def _secret(town: Town) -> bytes:
    """Return the key that signs sessions; make it first if there is none."""
    path = town.keys / "portal.key"
    if not path.exists():
        files.write_new(path, secrets.token_bytes(SECRET_BYTES), mode=files.PRIVATE)
    # Anybody could guess a short key, and forge a session.
    if len(key := files.read_private(path)) < SECRET_BYTES:
        raise WattloomError(f"{path}: is damaged; delete it and start again, which signs everybody out")
    return key


def _explain(error: HTTPException) -> ResponseReturnValue:
    """Return an error as HTML or JSON, as requested."""
    code = error.code or 500
    # An HTML page needs links, which cannot be built for an untrusted host.
    if isinstance(error, SecurityError):
        return "This portal has another name: see its --url.\n", code, {"Content-Type": "text/plain"}
    if request.path.startswith(f"{PREFIX}/"):  # no route fits, so the API's own handler was not asked
        return api.explain(error)
    problem = error.description if isinstance(error, UnknownPeriod) else None
    is_agents_fault = request.blueprint == agent_api.bp.name and code >= HTTPStatus.INTERNAL_SERVER_ERROR
    # Agents need JSON, because they would mistake an HTML error page for an incompatible release.
    if request.path.endswith(".json") or is_agents_fault:
        return jsonify(error=problem or HTTPStatus(code).phrase), code
    is_password = isinstance(error, WrongPassword)
    if is_password and the_account().is_local:
        refuse_in_form(gettext("The password is wrong, so nothing was changed. Type it again."))
    elif code == HTTPStatus.TOO_MANY_REQUESTS:
        refuse_in_form(gettext("Too many attempts. Wait five minutes, then try again."))
    is_private = isinstance(error, consent.NoConsent)
    need = error.need if isinstance(error, access.PermissionMissing) else None
    page = render_template(
        "error.html", code=code, is_password=is_password, is_private=is_private, need=need, problem=problem
    )
    return page, code


def _is_in_francs(portal: Portal) -> bool:
    try:
        return portal.currency == FRANCS
    except WattloomError:  # the console has to open while the tariff is missing
        return False


def _lacks_vat(portal: Portal) -> bool:
    try:
        return not any(percent for _, percent in portal.tariff.vat_history())
    except WattloomError:
        return False
