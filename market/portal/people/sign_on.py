"""Single sign-on for staff, by OpenID Connect's authorization code flow with PKCE.

Authlib checks the state, and the ID token's signature, issuer, audience, nonce and lifetime. An account is
identified by the token's issuer and subject, and never by a name or an e-mail address.
"""

import hashlib
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

from flask import (
    Blueprint,
    Flask,
    abort,
    current_app,
    g,
    redirect,
    render_template,
    request,
    session,
    url_for,
)
from flask.typing import ResponseReturnValue

from identity import files
from identity.errors import IdentityError
from market.office.cells import spelled_out
from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.people.access import first_page, public, start_session
from market.portal.people.passwords import AUTHENTICATED_S, CONFIRMED_FOR_S
from market.portal.people.sign_in import wanted_page
from market.portal.people.sign_outs import ASKS_AGAIN, last_sign_out_s
from market.portal.people.throttle import Throttle, network_of
from market.storage.folder import Town
from market.storage.portal_settings import SignOnSettings
from market.storage.records.change_log import ChangeAuthor, ChangeWay
from market.users.permissions import Permission, in_order
from market.users.user_list import log_permissions
from wattloom.errors import WattloomError
from wattloom.logs import log

bp = Blueprint("sign_on", __name__)

PROVIDER, ATTEMPTS = "sign_on.provider", "sign_on.attempts"
"""Keys of the application's extensions."""
NEXT: Final = "after_sign_on"
LONGEST_NEXT: Final = 500
"""The longest path that the session's cookie keeps during the visit to the provider."""
TIMEOUT_S: Final = 10
CLOCK_SKEW_S: Final = 5
NEW_CHECK: Final = {
    "prompt": "login",
    "max_age": "0",
    "claims": '{"id_token":{"auth_time":{"essential":true}}}',
}
"""The parameters that make a provider check the person anew. Google needs `claims` to say when it did."""
NAME_CLAIMS: Final = ("preferred_username", "email", "upn", "unique_name", "sub")


class SignOnFailed(Exception):
    """Nobody is signed in; `problem` is for the person, and the portal's log has the cause."""

    def __init__(self, problem: str, status: int) -> None:
        super().__init__(problem)
        self.problem = problem
        self.status = status


def connect_provider(app: Flask, town: Town) -> None:
    """Register the market's provider, if it has one. It is first contacted when somebody signs in."""
    if (settings := town.settings.sign_on) is None:
        return
    try:
        from authlib.integrations.flask_client import OAuth  # the extra `billing` lacks it

        from market.portal.people.provider_session import ProviderSession
    except ImportError:
        raise WattloomError("[sign_on] in market.toml needs Authlib; install wattloom[portal]") from None
    try:
        secret = files.read_private(town.path / settings.client_secret_file).decode().strip()
    except (OSError, UnicodeError, IdentityError) as error:
        raise WattloomError(f"{error}; see client_secret_file under [sign_on] in market.toml") from error
    app.extensions[ATTEMPTS] = Throttle(most=300, within_s=300)  # a whole office may share one address
    app.extensions[PROVIDER] = OAuth(app).register(
        "staff",
        client_id=settings.client_id,
        client_secret=secret,
        server_metadata_url=f"{settings.issuer.rstrip('/')}/.well-known/openid-configuration",
        client_kwargs={
            "scope": settings.scopes,
            "code_challenge_method": "S256",
            "default_timeout": TIMEOUT_S,
        },
    )
    app.extensions[PROVIDER].client_cls = ProviderSession


@bp.get("/sign-in/oidc")
@public
def start() -> ResponseReturnValue:
    """Lead to the provider. With `again`, and after a sign-out, it must check the person anew.

    This is a link, because the portal's `form-action` policy would stop a form's redirect to the provider.
    """
    settings = _settings()
    wanted = wanted_page()
    session[NEXT] = wanted if len(wanted) <= LONGEST_NEXT else ""
    if "again" in request.args:
        session[ASKS_AGAIN] = True
    again = NEW_CHECK if session.get(ASKS_AGAIN) else {}
    with _provider() as provider:
        if (issuer := provider.load_server_metadata().get("issuer")) != settings.issuer:
            raise ValueError(f"the provider calls itself {issuer}; write that as issuer under [sign_on]")
        answer: ResponseReturnValue = provider.authorize_redirect(url_for(".finish", _external=True), **again)
    return answer


@bp.get("/sign-in/oidc/back")
@public
def finish() -> ResponseReturnValue:
    """Sign in the person whom the provider has checked, with the permissions of that person's groups."""
    settings = _settings()
    portal = the_portal()
    with _provider() as provider:
        claims = _claims(provider, settings)
        tells_time = "auth_time" in provider.server_metadata.get("claims_supported", ())
        checked_s = int(claims.get("auth_time") or 0)
    permissions = _permissions(settings, claims)
    subject = hashlib.sha256(f"{settings.issuer} {claims['sub']}".encode()).hexdigest()
    name = next(str(claims[claim]) for claim in NAME_CLAIMS if claims.get(claim))
    portal.records.require_writable()  # otherwise new permissions would not be logged
    before, account = portal.accounts.sign_on(subject, name, permissions)
    if account is not None:
        held = before.permissions if before else ()
        log_permissions(portal.records, ChangeAuthor(ChangeWay.SIGN_ON), account.name, held, permissions)
    if account is None or not permissions:
        groups = str(claims.get(settings.groups_claim))[:500]
        log.warning("single sign-on gives no permission", user=spelled_out(name), groups=groups)
        raise SignOnFailed(gettext("None of your groups may use this portal. Ask an administrator."), 403)
    wanted = session.get(NEXT)
    signed_out_s = last_sign_out_s(portal.records, account.name)
    if session.get(ASKS_AGAIN):
        is_confirming = g.account is not None
        since_s = max(signed_out_s, int(time.time()) - CONFIRMED_FOR_S) if is_confirming else signed_out_s
        _require_new_check(checked_s, since_s, tells_time=tells_time)
    elif signed_out_s and checked_s <= signed_out_s + CLOCK_SKEW_S:
        return redirect(url_for(".start", again=1, next=wanted), code=303)
    start_session(account)
    session[AUTHENTICATED_S] = min(checked_s, int(time.time()))
    return redirect(wanted or first_page(account), code=303)


def _claims(provider: Any, settings: SignOnSettings) -> dict[str, Any]:  # noqa: ANN401 - Authlib's client
    """Return the ID token's claims, and those of the userinfo endpoint if the token lacks the groups."""
    token = provider.authorize_access_token()
    claims = dict(token["userinfo"])
    if settings.groups_claim in claims:
        return claims
    if settings.groups_claim in claims.get("_claim_names", ()):
        log.error(
            "single sign-on lists no groups",
            reason="the ID token has an overage marker, as Entra ID sends above 200 groups; send only the "
            'groups that are assigned to the application, or set groups_claim = "roles"',
        )
        raise SignOnFailed(
            gettext("You are in too many groups for the company's sign-on to list. Ask an administrator."),
            403,
        )
    if not provider.server_metadata.get("userinfo_endpoint"):
        return claims
    more = dict(provider.userinfo(token=token))
    if more.get("sub") != claims["sub"]:  # OpenID Connect Core, 5.3.2
        raise ValueError("the userinfo endpoint names another subject than the ID token")
    return more | claims


def _require_new_check(checked_s: int, since_s: int, *, tells_time: bool) -> None:
    """Refuse a provider's session from before `since_s`, because anybody can edit our request's URL.

    `checked_s` is 0 if the token has no time. `tells_time` says whether the provider can state one.
    """
    if not checked_s:
        log.warning("single sign-on does not say when it checked a person; enable the claim auth_time there")
        if g.account is not None:
            raise SignOnFailed(
                gettext(
                    "The company's sign-on has not said when it checked you. Use a local account for this."
                ),
                403,
            )
    if (checked_s or tells_time) and checked_s < since_s - CLOCK_SKEW_S:
        log.warning("single sign-on is refused", reason="the provider has not checked the person again")
        # Trying again alone would never help: some providers, such as Google, ignore `NEW_CHECK`.
        problem = gettext(
            "The company's sign-on has not checked you again. Sign out there, and then sign in here."
        )
        raise SignOnFailed(problem, 401)


@bp.errorhandler(SignOnFailed)
def _explain(failure: SignOnFailed) -> ResponseReturnValue:
    return render_template("sign_in.html", problem=failure.problem), failure.status


def _settings() -> SignOnSettings:
    settings = the_portal().town.settings.sign_on or abort(404)
    if not current_app.extensions[ATTEMPTS].allows(network_of(request.remote_addr or "")):
        abort(429)
    return settings


@contextmanager
def _provider() -> Iterator[Any]:
    """Yield Authlib's client, and turn its errors into `SignOnFailed`."""
    from authlib.common.errors import AuthlibBaseError
    from joserfc.errors import JoseError

    try:
        yield current_app.extensions[PROVIDER]
    except (AuthlibBaseError, JoseError) as error:
        _forget_metadata()
        log.warning("single sign-on is refused", reason=str(error)[:500])
        raise SignOnFailed(gettext("The company's sign-on has not confirmed you. Try again."), 401) from None
    except (OSError, KeyError, ValueError) as error:  # OSError includes the errors of `requests`
        _forget_metadata()
        log.error("single sign-on fails", reason=f"{type(error).__name__}: {error}"[:500])
        problem = gettext("The company's sign-on does not work now. The portal's log has the cause.")
        raise SignOnFailed(problem, 502) from None


def _forget_metadata() -> None:
    """Load the provider's settings and keys anew at the next attempt, because they may be corrected."""
    metadata = current_app.extensions[PROVIDER].server_metadata
    metadata.pop("_loaded_at", None)
    if metadata.pop("jwks", None) in ({}, {"keys": []}):
        log.error("single sign-on publishes no signing key; choose one for this client at the provider")


def _permissions(settings: SignOnSettings, claims: Mapping[str, object]) -> tuple[Permission, ...]:
    """Return the permissions of a person's groups, which may be a list, an object's keys, or one string."""
    claim = claims.get(settings.groups_claim)
    groups = claim if isinstance(claim, list | dict) else [claim]
    return in_order(each for group, given in settings.groups.items() if group in groups for each in given)
