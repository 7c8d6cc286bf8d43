"""The API's blueprint: it checks tokens, permissions and rates, and gives all errors one form."""

import time
from http import HTTPStatus
from typing import Final

from flask import Blueprint, Response, g, request
from msgspec.structs import replace
from sqlalchemy.exc import DataError, InternalError, OperationalError
from werkzeug.exceptions import HTTPException, MethodNotAllowed

from market.billing.invoicing.numbering import InvoicesBusy
from market.portal.api import billing, customers, description, meter_files
from market.portal.api.operations import PREFIX, ApiError, Problem, as_json
from market.portal.console.words import ConsoleError
from market.portal.context import API_REQUESTS_PER_MINUTE, the_portal
from market.portal.cross_site import READING
from market.users.permissions import ALL_RIGHTS, need_of
from market.users.tokens import ApiToken
from network.client import ClientError
from wattloom.errors import WattloomError
from wattloom.health import reason_of
from wattloom.logs import log

RETRY_S: Final = 60

bp = Blueprint("api", __name__, url_prefix=PREFIX)
for part in (meter_files.bp, customers.bp, billing.bp, description.bp):
    bp.register_blueprint(part)


def token_of(authorization: str) -> ApiToken | None:
    """Return the valid token in the value of an `Authorization` header, or None."""
    scheme, _, secret = authorization.partition(" ")
    if scheme.lower() != "bearer":
        return None
    return the_portal().accounts.tokens.find(secret.strip(), now_s=int(time.time()))


@bp.before_request
def _require_token() -> None:
    """Act as the token's account, with the permissions that both have. Cookies count for nothing here."""
    if request.blueprint == "api.description":
        return
    portal = the_portal()
    token = token_of(request.headers.get("Authorization", ""))
    if token is None or (account := portal.accounts.account(token.account)) is None:
        raise ApiError(HTTPStatus.UNAUTHORIZED, "Send a valid token, as in `Authorization: Bearer TOKEN`.")
    if not account.is_local and portal.town.settings.sign_on is None:  # its sessions have ended too
        raise ApiError(HTTPStatus.UNAUTHORIZED, "Single sign-on is off. Use the token of a local account.")
    if not portal.api_requests.allows(token.token_id):
        raise ApiError(
            HTTPStatus.TOO_MANY_REQUESTS, f"Send at most {API_REQUESTS_PER_MINUTE} requests a minute."
        )
    held = tuple(each for each in token.permissions if each in account.permissions)
    if not (need := need_of(request.endpoint or "") or ALL_RIGHTS).is_met_by(held):
        names = " or ".join(need.permissions)
        raise ApiError(HTTPStatus.FORBIDDEN, f"The token and its account both need the permission {names}.")
    g.account = replace(account, permissions=held)
    g.token_label = token.label
    if request.method not in READING:
        portal.records.require_writable()  # otherwise the work would be done without being logged


@bp.errorhandler(Exception)
def explain(error: Exception) -> Response:
    """Return any error as a `Problem`."""
    problem = error.problem if isinstance(error, ApiError) else _problem_of(error)
    answer = as_json(problem, problem.status)
    if problem.status == HTTPStatus.UNAUTHORIZED:
        answer.headers["WWW-Authenticate"] = "Bearer"
    elif problem.status in (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE):
        answer.headers["Retry-After"] = str(RETRY_S)
    elif isinstance(error, MethodNotAllowed):
        answer.headers["Allow"] = ", ".join(error.valid_methods or ())
    return answer


def _problem_of(error: Exception) -> Problem:
    match error:
        case HTTPException():
            return Problem(status=error.code or 500, error=error.name)
        case ConsoleError():
            return Problem(status=error.status, error=str(error))
        case DataError():
            return Problem(status=400, error="A value has a character that the database cannot store.")
        case InvoicesBusy() | ClientError() | OperationalError() | InternalError():
            log.warning("an API request must wait", reason=reason_of(error))
            return Problem(status=503, error="The market is busy, or a part of it is down. Try again later.")
        case WattloomError():
            return Problem(status=422, error=str(error))
    log.error("an API request fails", exc_info=error)
    return Problem(status=500, error="The request has failed. The portal's log has the cause.")
