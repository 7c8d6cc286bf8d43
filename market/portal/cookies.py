"""The names of the portal's cookies.

Browsers send a host's cookies to all of its ports (RFC 6265, 8.5), so two markets on one machine need
different names. A portal on an unusual port adds that port to the names, and still reads the plain ones.
"""

from typing import Final

from flask import Flask, Request, Response, current_app, request
from flask.sessions import SecureCookieSession, SecureCookieSessionInterface, SessionMixin
from itsdangerous import BadSignature

USUAL_PORT: Final = 8470
SESSION: Final = "session"
_SUFFIX: Final = "COOKIE_SUFFIX"


def name_cookies(app: Flask, *, is_secure: bool, port: int | None) -> None:
    """Choose the names for a portal that browsers reach at `port`; None means a usual port."""
    app.config[_SUFFIX] = "" if is_secure or port in (None, 80, USUAL_PORT) else f"-{port}"
    app.config["SESSION_COOKIE_NAME"] = f"__Host-{SESSION}" if is_secure else SESSION + app.config[_SUFFIX]
    if app.config[_SUFFIX]:
        app.session_interface = _SessionsOfPort()


def cookie_name(plain: str) -> str:
    """Return this portal's name for a cookie."""
    return f"{plain}{current_app.config[_SUFFIX]}"


def cookie_value(plain: str) -> str:
    """Return the request's cookie under this portal's name, or else under its plain name; empty for none."""
    return request.cookies.get(cookie_name(plain)) or request.cookies.get(plain, "")


class _SessionsOfPort(SecureCookieSessionInterface):
    """Also accepts a session under the plain name, if this portal has signed it, until it changes."""

    def open_session(self, app: Flask, request: Request) -> SecureCookieSession | None:
        plain = self._plain_session(app, request)
        return self.session_class(plain) if plain else super().open_session(app, request)

    def save_session(self, app: Flask, session: SessionMixin, response: Response) -> None:
        super().save_session(app, session, response)
        if session.modified and self._plain_session(app, request):
            response.delete_cookie(SESSION)

    def _plain_session(self, app: Flask, request: Request) -> dict[str, object]:
        signer = self.get_signing_serializer(app)
        max_age_s = int(app.permanent_session_lifetime.total_seconds())
        try:
            return dict(signer.loads(request.cookies.get(SESSION, ""), max_age=max_age_s)) if signer else {}
        except BadSignature:  # there is none, or it is another market's
            return {}
