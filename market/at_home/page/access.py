"""Access control of the page: it is open to this computer, or to browsers and programs with the access code.

The page tells when people are at home, and steers their car. A foreign site can point its own name at the
home's address (DNS rebinding), so only known names are answered. The code has 80 random bits: nobody guesses
it, so attempts are not limited, and no stranger can lock the family out.
"""

import hmac
import secrets
import socket
from datetime import timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from flask import Blueprint, Flask, abort, current_app, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import MisdirectedRequest

from identity import files
from market.agents.pairing import LETTERS, plain_code
from market.at_home.page.settings import PageSettings, is_address
from market.portal.cross_site import READING, keep_other_sites_out
from market.portal.language import gettext
from wattloom.errors import WattloomError

CODE_LETTERS: Final = 16
SESSION_DAYS: Final = 365
PROXY_HEADERS: Final = ("Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP")

bp = Blueprint("access", __name__)


class PageError(WattloomError):
    """The page cannot be served; the message names the setting or file, and the remedy."""


def access_code(file: Path) -> str:
    """Return the code in a private file; make one first if there is none."""
    if not file.exists():
        code = "-".join("".join(secrets.choice(LETTERS) for _ in range(4)) for _ in range(CODE_LETTERS // 4))
        files.replace(file, f"{code}\n".encode(), mode=files.PRIVATE)
    code = plain_code(files.read_private(file).decode(errors="replace"))
    if len(code) != CODE_LETTERS or not set(code) <= set(LETTERS):
        raise PageError(f"{file}: holds no access code; delete the file, and the next start makes a new code")
    return code


def protect(app: Flask, settings: PageSettings, code: str | None) -> None:
    """Check each request before its view; without a code, only this computer's browsers are answered."""
    computer = socket.gethostname().lower()
    names = {"localhost", computer, f"{computer}.local", *(name.lower() for name in settings.names)}

    @app.before_request
    def require_known_host() -> None:
        host = _host()
        if code is None:
            is_known = host == "localhost" or (is_address(host) and ip_address(host).is_loopback)
            is_known = is_known and not any(name in request.headers for name in PROXY_HEADERS)
        else:
            is_known = host in names or is_address(host)
        if not is_known:
            raise MisdirectedRequest

    keep_other_sites_out(app)
    if code is not None:
        app.config.update(
            ACCESS_CODE=code,
            SECRET_KEY=hmac.digest(code.encode(), b"session", "sha256"),  # a new code ends all sessions
            PERMANENT_SESSION_LIFETIME=timedelta(days=SESSION_DAYS),
            SESSION_COOKIE_NAME="wattloom-home",  # cookies ignore ports, and other apps here use `session`
            SESSION_COOKIE_SAMESITE="Lax",
        )
        app.before_request(_require_code)
        app.register_blueprint(bp)


@bp.get("/sign-in")
def form() -> ResponseReturnValue:
    """Ask for the access code."""
    return render_template("access_code.html")


@bp.post("/sign-in")
def sign_in() -> ResponseReturnValue:
    """Remember a browser that knows the code."""
    if not _is_right(request.form.get("code", "")):
        return render_template("access_code.html", problem=gettext("This is not the access code.")), 401
    session.permanent = session["has_code"] = True
    return redirect(url_for("today.show"), code=303)


@bp.post("/sign-out")
def sign_out() -> ResponseReturnValue:
    """Forget this browser."""
    session.clear()
    return redirect(url_for("access.form"), code=303)


def _require_code() -> ResponseReturnValue | None:
    if request.endpoint == "static" or request.blueprint == bp.name or session.get("has_code"):
        return None
    sent = request.authorization
    if sent is not None and _is_right(sent.token or ""):
        return None
    if sent is None and request.method in READING and request.path in {"/", "/today"}:
        return redirect(url_for("access.form"), code=303)
    return abort(401)


def _host() -> str:
    try:
        return (urlsplit(f"//{request.host}").hostname or "").removesuffix(".")
    except ValueError:
        return ""


def _is_right(typed: str) -> bool:
    return hmac.compare_digest(plain_code(typed).encode(), current_app.config["ACCESS_CODE"].encode())
