"""The `/healthz` route for uptime monitors, and the error pages for a failing database or key file."""

import time
from http import HTTPStatus
from typing import Final, cast

import msgspec
from flask import Blueprint, Flask, abort, current_app, g, jsonify, render_template, request, url_for
from flask.blueprints import BlueprintSetupState
from flask.typing import ResponseReturnValue
from msgspec.structs import replace
from sqlalchemy.exc import DataError, InternalError, OperationalError, SQLAlchemyError
from werkzeug.exceptions import BadRequest, ServiceUnavailable

from identity.errors import IdentityError
from market.portal.context import Portal, the_portal
from market.portal.people.access import public, sees_customer
from market.service.health.checks import START_DATABASE
from market.storage.key_faults import key_fault, note_key_fault
from market.users.user_accounts import OFFICE
from wattloom.clock_guard import ClockLeapt
from wattloom.health import Check, Part, State, reason_of, worst
from wattloom.lock_waits import REQUEST_S, waiting_at_most
from wattloom.logs import log
from wattloom.messages import Message
from wattloom.monitoring import HEALTHZ, http_status
from wattloom.supervision import Task

RETRY_S: Final = 60
LAG_KEPT_S: Final = 5
"""How long the measured lag of the read model is cached for all pages, s."""

STAFF_PAGES: Final = frozenset({"console", "office", "homes"})
SIGNING_IN: Final = frozenset({"sign_in", "sign_on"})
AWAY: Final = Message("the database does not answer")
FOR_STAFF: Final = Message("the details may quote a customer's data, which your account may not see")

TRY_WRITING_S: Final = 30

FORMS: Final = Task(
    Part.PORTAL,
    "forms",
    "Everybody: forms cannot be saved.",
    "Remove the cause that the check names. No restart is needed.",
    does="forms can write to the databases",
)

bp = Blueprint("health", __name__)


def keep_trying_writes(portal: Portal) -> None:
    """Write regularly through the connections that forms use, so that the heartbeat reports a failure."""

    def write() -> None:
        portal.records.require_writable()
        portal.accounts.require_writable()

    portal.tasks.repeat_in_thread(FORMS, write, every_s=TRY_WRITING_S)


def shown_checks() -> list[Check]:
    """Return the health checks, hiding from auditors any message that may quote a file or a mail server."""
    return [
        each
        if sees_customer() or each.state is State.OK or each.part not in (Part.MARKET, Part.PORTAL)
        else replace(each, sentence=str(FOR_STAFF), message=FOR_STAFF)
        for each in the_portal().health.checks()
    ]


@bp.get(HEALTHZ)
@public
def healthz() -> ResponseReturnValue:
    """Return the state of each health check, or with `?part=` of one part. Messages are left out."""
    part = request.args.get("part")
    if part is not None and part not in set(Part):
        abort(404)
    checks = [each for each in the_portal().health.checks() if part in (None, each.part)]
    states = [{"part": each.part, "name": each.name, "state": each.state} for each in checks]
    return (
        jsonify(state=worst(checks), checks=states),
        http_status(worst(checks)),
        {"Cache-Control": "no-store"},
    )


@bp.record_once
def _limit_waits(state: BlueprintSetupState) -> None:
    """Give each request one limit for all its waits for the locks of databases."""
    app = cast("Flask", state.app)
    app.wsgi_app = waiting_at_most(REQUEST_S)(app.wsgi_app)  # type: ignore[method-assign]


@bp.before_app_request
def _refuse_forms_after_a_leap() -> None:
    """Save nothing while the clock has leapt. Staff can still sign in, to see the check."""
    if request.method not in ("GET", "HEAD") and request.blueprint not in SIGNING_IN:
        the_portal().town.clock_guard().require()


@bp.app_errorhandler(ClockLeapt)
def _clock_leapt(error: ClockLeapt) -> ResponseReturnValue:
    log.error("a form is refused", reason=str(error))
    return current_app.handle_http_exception(ServiceUnavailable(retry_after=RETRY_S))


@bp.app_errorhandler(IdentityError)
def _key_damaged(error: IdentityError) -> ResponseReturnValue:
    """Answer with status 503 if a key file is damaged, and record the home for the health checks."""
    log.error("a page lacks a key", reason=str(error))
    town = the_portal().town
    account = g.get("account")
    if account is not None and account.home and key_fault(town, account.home):
        note_key_fault(town, account.home)
    return current_app.handle_http_exception(ServiceUnavailable(retry_after=RETRY_S))


@bp.app_errorhandler(DataError)
def _value_refused(error: DataError) -> ResponseReturnValue:
    """Refuse a request with a value that PostgreSQL cannot hold, such as a NUL."""
    log.warning("the database refuses a request's value", reason=reason_of(error))
    return current_app.handle_http_exception(BadRequest())


@bp.app_errorhandler(InternalError)  # for example, the server is a read-only standby
@bp.app_errorhandler(OperationalError)
def _database_away(error: SQLAlchemyError) -> ResponseReturnValue:
    """Tell families to wait, and staff which database is away and what to do."""
    log.error("a page lacks its database", reason=reason_of(error))
    is_staff = (account := g.get("account")) is not None and account.role in OFFICE
    if not (is_staff or _asks_for_console()):
        return current_app.handle_http_exception(ServiceUnavailable(retry_after=RETRY_S))
    known = shown_checks() if is_staff else the_portal().health.checks()
    checks = [each for each in known if each.state is State.FAILING]
    if not is_staff:  # without the accounts anybody may be asking, and sentences name hosts and homes
        of_database = [each for each in checks if each.remedy == START_DATABASE]
        checks = [replace(each, sentence=str(AWAY), message=AWAY) for each in of_database]
    status = HTTPStatus.SERVICE_UNAVAILABLE
    headers = {"Retry-After": str(RETRY_S)}
    if request.path.endswith(".json"):
        return jsonify(error=status.phrase, checks=msgspec.to_builtins(checks)), status, headers
    reason = reason_of(error) if is_staff else ""
    return render_template("outage.html", checks=checks, reason=reason), status, headers


def _asks_for_console() -> bool:
    """Tell whether the page is one for staff, or the sign-in on the way to the console."""
    is_on_the_way = request.args.get("next", "").startswith(url_for("console.overview.show"))
    return is_on_the_way or not STAFF_PAGES.isdisjoint(request.blueprints)


@bp.app_template_global()
def is_read_model_behind() -> bool:
    """Tell whether pages lack bills and trades that the service has made."""
    return the_portal().is_behind(int(time.monotonic()) // LAG_KEPT_S)
