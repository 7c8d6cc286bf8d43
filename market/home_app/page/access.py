"""Access control of the page: it is open only to browsers and programs with the access code.

The page tells when people are at home, and steers their car. A foreign site can point its own name at the
home's address (DNS rebinding), so only known names are answered. The code has 80 random bits: nobody guesses
it, so attempts are not limited, and no stranger can lock the family out.
"""

import hmac
import secrets
import socket
from datetime import timedelta
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from flask import Blueprint, Flask, abort, current_app, redirect, render_template, request, session, url_for
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import MisdirectedRequest

from identity import files
from market.agents.pairing import LETTERS, plain_code
from market.home_app.page.settings import PageSettings, is_address
from market.portal.cross_site import READING, keep_other_sites_out
from market.portal.language import gettext
from wattloom.errors import WattloomError

CODE_LETTERS: Final = 16
SESSION_DAYS: Final = 365
SIGN_OUTS_FILE: Final = "page-sign-outs"
"""Lists the IDs of the sessions that have signed out, because a copy of the cookie would still work."""
PRICES: Final = "today.evcc"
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


def protect(app: Flask, settings: PageSettings, code: str, sign_outs: Path) -> None:
    """Check each request before its view. Only evcc's prices need no code, and only on this computer."""
    computer = socket.gethostname().lower()
    names = {"localhost", computer, f"{computer}.local", *(name.lower() for name in settings.names)}

    @app.before_request
    def require_known_host() -> None:
        host = _host()
        if host not in names and not is_address(host):
            raise MisdirectedRequest

    keep_other_sites_out(app)
    app.config.update(
        ACCESS_CODE=code,
        HAS_OPEN_PRICES=settings.is_local,
        SIGN_OUTS=sign_outs,
        SECRET_KEY=hmac.digest(code.encode(), b"session", "sha256"),  # a new code ends all sessions
        PERMANENT_SESSION_LIFETIME=timedelta(days=SESSION_DAYS),
        SESSION_COOKIE_NAME="wattloom-home",  # cookies ignore ports, and other apps here use `session`
        SESSION_COOKIE_SAMESITE="Lax",
    )
    app.before_request(_require_code)
    app.register_blueprint(bp)


@bp.get("/sign-in")
def form() -> ResponseReturnValue:
    """Ask for the access code, unless the link has it as `code`."""
    if "code" in request.args:
        return _start_session(request.args["code"])
    return render_template("access_code.html")


@bp.post("/sign-in")
def sign_in() -> ResponseReturnValue:
    """Remember a browser that knows the code."""
    return _start_session(request.form.get("code", ""))


@bp.post("/sign-out")
def sign_out() -> ResponseReturnValue:
    """End this browser's session."""
    if _is_signed_in():
        listed = "\n".join([*_signed_out(), session["id"]])
        files.replace(current_app.config["SIGN_OUTS"], listed.encode(), mode=files.PRIVATE)
    session.clear()
    return redirect(url_for("access.form"), code=303)


def _start_session(typed: str) -> ResponseReturnValue:
    if not _is_right(typed):
        return render_template("access_code.html", problem=gettext("This is not the access code.")), 401
    if not _is_signed_in():
        session.permanent = True
        session["id"] = secrets.token_urlsafe(9)
    return redirect(url_for("today.show"), code=303)


def _is_signed_in() -> bool:
    return "id" in session and session["id"] not in _signed_out()


def _signed_out() -> list[str]:
    file: Path = current_app.config["SIGN_OUTS"]
    return file.read_text("ascii", errors="replace").split() if file.exists() else []


def _require_code() -> ResponseReturnValue | None:
    if request.endpoint == "static" or request.blueprint == bp.name or _is_signed_in():
        return None
    is_proxied = any(name in request.headers for name in PROXY_HEADERS)
    if request.endpoint == PRICES and current_app.config["HAS_OPEN_PRICES"] and not is_proxied:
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
