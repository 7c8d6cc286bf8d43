"""Rate limits on passwords, and the check of the password before sensitive changes.

A browser that has signed in before has attempts of its own, which no stranger can use up.
Source: OWASP, "Slow Down Online Guessing Attacks with Device Cookies".
"""

import hmac
import time
from typing import Final

from flask import Response, abort, after_this_request, current_app, request, session
from werkzeug.exceptions import Forbidden

from market.portal.context import the_account, the_portal
from market.portal.cookies import cookie_name, cookie_value
from market.portal.people.throttle import network_of
from wattloom import DAY_S

DEVICE_COOKIE: Final = "device"
KNOWN_S: Final = 365 * DAY_S

AUTHENTICATED_S: Final = "authenticated_s"
"""The session's key for the time at which the OpenID Connect provider last checked the person."""
CONFIRMED_FOR_S: Final = 600
"""How long that check counts in place of a password."""


class WrongPassword(Forbidden):
    """The change needs the account's password, and the form has another one."""


def network_may_try() -> bool:
    """Count an attempt from the request's network, and tell whether it is allowed."""
    return the_portal().by_address.allows(_network())


def may_try(name: str) -> bool:
    """Count an attempt to sign in under a name, and tell whether it is allowed."""
    portal = the_portal()
    if _is_known(name) and portal.guesses.allows(f"device {name}"):
        return True
    return network_may_try() and portal.guesses.allows(f"{_network()} {name}") and portal.by_name.allows(name)


def may_try_code(name: str) -> bool:
    """Count an attempt at an account's one-time code, and tell whether it is allowed."""
    guesses = the_portal().guesses
    return (_is_known(name) and guesses.allows(f"device-code {name}")) or guesses.allows(f"code {name}")


def remember_device(name: str) -> None:
    """Mark the browser as one that has signed in under a name, and forgive its wrong attempts."""
    for source in ("device", "device-code", "code", _network()):
        the_portal().guesses.forget(f"{source} {name}")
    the_portal().by_name.forget(name)

    @after_this_request
    def mark(response: Response) -> Response:
        is_secure = current_app.config["SESSION_COOKIE_SECURE"]
        response.set_cookie(
            cookie_name(DEVICE_COOKIE),
            _mark(name),
            KNOWN_S,
            secure=is_secure,
            httponly=True,
            samesite="Strict",
        )
        return response


def count_guess() -> str:
    """Count a password attempt within a session, and return its rate limit key; answer 429 to too many.

    Signing out on all devices starts a new count, so a thief cannot keep the owner from changing it.
    """
    key = f"session {the_account().sessions} {the_account().name}"
    return key if the_portal().guesses.allows(key) else abort(429)


def is_confirmed_by_provider() -> bool:
    """Tell whether the OpenID Connect provider has checked the person within the last minutes."""
    return bool(time.time() - session.get(AUTHENTICATED_S, 0) < CONFIRMED_FOR_S)


def require_password() -> None:
    """Raise `WrongPassword` unless the form has the account's password; a cookie alone could be stolen.

    An account of the provider needs a recent check by the provider instead.
    """
    if not the_account().is_local:
        if not is_confirmed_by_provider():
            raise WrongPassword
        return
    key = count_guess()
    if the_portal().accounts.sign_in(the_account().name, request.form.get("password", "")) is None:
        raise WrongPassword
    the_portal().guesses.forget(key)


def _network() -> str:
    return network_of(request.remote_addr or "")


def _is_known(name: str) -> bool:
    return hmac.compare_digest(cookie_value(DEVICE_COOKIE).encode(), _mark(name).encode())


def _mark(name: str) -> str:
    return device_cookie(
        current_app.config["SECRET_KEY"], name, the_portal().accounts.credentials_digest(name)
    )


def device_cookie(secret: bytes, name: str, credentials_digest: bytes) -> str:
    """Return the device cookie for an account. A new password or one-time code key invalidates it."""
    return hmac.new(secret, f"device {name}".encode() + credentials_digest, "sha256").hexdigest()
