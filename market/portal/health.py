"""`/healthz` for load balancers and uptime monitors, and the error page for a database outage."""

from flask import Blueprint, abort, current_app, jsonify, request
from flask.typing import ResponseReturnValue
from sqlalchemy.exc import OperationalError, SQLAlchemyError
from werkzeug.exceptions import ServiceUnavailable

from market.portal.context import the_portal
from market.portal.people.access import public
from wattloom.health import Part, reason_of, worst
from wattloom.logs import log
from wattloom.monitoring import HEALTHZ, http_status

bp = Blueprint("health", __name__)


@bp.get(HEALTHZ)
@public
def healthz() -> ResponseReturnValue:
    """Tell anybody the state of each check, or with `?part=` of one part's; sentences are for staff alone."""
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


@bp.app_errorhandler(OperationalError)
def _database_away(error: SQLAlchemyError) -> ResponseReturnValue:
    log.error("a page lacks its database", reason=reason_of(error))
    return current_app.handle_http_exception(ServiceUnavailable(retry_after=60))
