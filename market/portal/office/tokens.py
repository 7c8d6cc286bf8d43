"""The page on which administrators make and revoke tokens for the HTTP API."""

import time
from typing import Final

import msgspec
from flask import Blueprint, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.office.changes.change_log import log_action
from market.portal.context import the_account, the_author, the_portal
from market.portal.language import gettext
from market.portal.office.users import chosen_permissions
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.storage.records.change_log import ChangeSubject
from market.users.permissions import Permission
from market.users.tokens import ApiToken
from wattloom import DAY_S

bp = Blueprint("tokens", __name__)

FOR_TOKENS: Final = (
    Permission.CUSTOMERS,
    Permission.READINGS,
    Permission.BILLING,
    Permission.PAYMENTS,
    Permission.PRICES,
)
"""The permissions that open some part of the API. With `prices`, a token may change customers' tariffs."""
LONGEST_LABEL: Final = 60
MAX_DAYS: Final = 366
MAX_TOKENS: Final = 100


class TokensPage(msgspec.Struct, frozen=True, kw_only=True):
    """The tokens of all accounts, without their secrets."""

    tokens: list[ApiToken]


@bp.get("/office/tokens", endpoint="show")
@bp.get("/office/tokens.json", endpoint="as_json")
def tokens() -> PageResponse[TokensPage]:
    """List the API tokens."""
    return _page()


@bp.post("/office/tokens")
def issue() -> ResponseReturnValue:
    """Make a token with a `label` and each `permission`, valid for some `days`, and show its secret once."""
    require_password()
    portal = the_portal()
    permissions = chosen_permissions()
    label = request.form.get("label", "").strip()
    days = request.form.get("days", 0, type=int)
    if problem := _problem(label, days, permissions):
        return _page(problem=problem), 422
    until_s = int(time.time()) + days * DAY_S
    secret = portal.accounts.tokens.issue(the_account().name, label, permissions, until_s=until_s)
    texts = {
        "token": label,
        "permissions": ", ".join(permissions),
        "until": str(portal.local(until_s).date()),
    }
    log_action(portal.records, the_author(), ChangeSubject.TOKEN, "", {}, texts)
    return _page(secret=secret)


@bp.post("/office/tokens/revoke")
def revoke() -> ResponseReturnValue:
    """End the token with the ID `token` at once."""
    portal = the_portal()
    for token in portal.accounts.tokens.all():
        if token.token_id == request.form.get("token"):
            portal.accounts.tokens.revoke(token)
            log_action(portal.records, the_author(), ChangeSubject.TOKEN, "", {"token": token.label}, {})
    return redirect(url_for(".show"), 303)


def _problem(label: str, days: int, permissions: tuple[Permission, ...]) -> str:
    """Return why a token cannot be made; empty if it can."""
    labels = [each.label for each in the_portal().accounts.tokens.all()]
    if not (0 < len(label) <= LONGEST_LABEL and label.isprintable()) or label in labels:
        return gettext(
            "Choose a name that no other token has, of at most %(most)s letters.", most=LONGEST_LABEL
        )
    if not 1 <= days <= MAX_DAYS:
        return gettext("A token is valid for 1 to %(most)s days.", most=MAX_DAYS)
    if not permissions or not set(permissions) <= set(_offered()):
        return gettext("Tick at least one permission that your own account has.")
    if len(labels) >= MAX_TOKENS:
        return gettext("There are %(most)s tokens already. Revoke one first.", most=MAX_TOKENS)
    return ""


def _offered() -> list[Permission]:
    return [each for each in FOR_TOKENS if each in the_account().permissions]


def _page(**words: str) -> PageResponse[TokensPage]:
    figures = TokensPage(tokens=the_portal().accounts.tokens.all())
    return show("tokens.html", figures, offered=_offered(), now_s=time.time(), **words)
