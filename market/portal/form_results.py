"""Answer every form of a browser with a redirect, so that reloading and going back never send it again.

A view may answer a form with a page, such as a preview or a report. That page waits here while the browser
follows a redirect, and is shown once. Programs, which do not ask for HTML, get the view's answer directly.
"""

import secrets
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, replace
from http import HTTPStatus
from pathlib import PurePosixPath
from typing import Final
from urllib.parse import quote, unquote, urlsplit, urlunsplit

from flask import Flask, Response, current_app, g, redirect, render_template, request
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import HTTPException, MethodNotAllowed

from market.portal.cookies import cookie_name

COOKIE: Final = "form"
KEPT_S: Final = 15 * 60
MAX_BYTES: Final = 128 << 20
"""The size of all waiting pages together. A preview contains its upload, so one page may take 22 MB."""

REFUSAL_MARK: Final = b"<!-- refusal -->"
"""The place in `base.html` at which a refusal is shown."""

SUCCESS_PARAMETERS: Final = frozenset({"done", "saved", "confirmed", "approved", "written"})
"""The query parameters by which a view's redirect makes a page say that a form has succeeded."""


@dataclass(frozen=True, slots=True)
class FormResult:
    """What a browser is shown after its redirect.

    Attributes
    ----------
    path, page : the form's action and the page with which it was answered; empty if the portal draws a page
    refusal : the HTML of a refusal that is added to the page
    is_shown : the page has been shown; it is kept only in case a form on it is refused
    """

    status: int
    path: str = ""
    page: bytes = b""
    refusal: bytes = b""
    is_shown: bool = False


class FormResults:
    """The last result of each browser, by the token in its cookie."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._results: dict[str, tuple[float, FormResult]] = {}
        self._size_bytes = 0

    def put(self, token: str, result: FormResult) -> None:
        """Store a result under an unused token, and drop the oldest ones if they are too old or too large."""
        now_s = time.monotonic()
        with self._lock:
            self._results[token] = now_s, result
            self._size_bytes += len(result.page) + len(result.refusal)
            for oldest, (stored_s, _) in list(self._results.items()):
                if self._size_bytes <= MAX_BYTES and now_s - stored_s <= KEPT_S:
                    break
                self._remove(oldest)

    def pop(self, token: str) -> FormResult | None:
        """Remove a result and return it; None if there is none, or it is too old."""
        with self._lock:
            if token not in self._results:
                return None
            stored_s, result = self._remove(token)
        return result if time.monotonic() - stored_s <= KEPT_S else None

    def _remove(self, token: str) -> tuple[float, FormResult]:
        stored_s, result = self._results.pop(token)
        self._size_bytes -= len(result.page) + len(result.refusal)
        return stored_s, result


def redirect_after_forms(app: Flask) -> None:
    """Install the redirects. Call this before access control, because a form may have ended its session."""
    app.extensions[__name__] = FormResults()
    app.before_request(_show_result)
    app.after_request(_after_request)


def refuse_in_form(problem: str) -> None:
    """Lead a browser back to the form that it has sent, and show `problem` there instead of an error page."""
    if request.method != "POST":
        return
    typed = dict[str, list[str]]()
    with suppress(HTTPException):  # the form is too large to be read
        typed = request.form.to_dict(flat=False)
    shown = {name: values for name, values in typed.items() if "password" not in name and name != "kept"}
    g.form_refusal = render_template("form_refusal.html", problem=problem, typed=shown)


def is_navigation() -> bool:
    """Tell whether a browser will show the answer as a page. Scripts and programs do not ask for HTML."""
    return "text/html" in request.headers.get("Accept", "")


def _show_result() -> ResponseReturnValue | None:
    """Show the page that waits for this browser. After that, a form's action leads to the form's page."""
    if request.method != "GET" or not is_navigation():
        return None
    result = _results().pop(_token())
    if result is not None and not result.is_shown:
        g.form_result = result
        if result.path == request.path:
            _results().put(_token(), replace(result, refusal=b"", is_shown=True))
            return Response(result.page, result.status)
    if isinstance(request.routing_exception, MethodNotAllowed):
        return redirect(_form_page(), code=303)
    return None


def _after_request(response: Response) -> Response:
    is_page = response.mimetype == "text/html" and not response.location
    if not (is_page and is_navigation()):
        return response
    if request.method == "POST" and request.url_rule is not None:
        _redirect(response)
    elif (result := g.get("form_result")) is not None and result.refusal:
        response.set_data(response.get_data().replace(REFUSAL_MARK, result.refusal, 1))
        response.status_code = result.status
    return response


def _redirect(response: Response) -> None:
    """Store the page that answers a form, and turn the response into a redirect. Its cookies stay."""
    earlier = _results().pop(_token())
    refusal = g.get("form_refusal", "").encode()
    referrer_path, referrer_query = _referrer()
    if not refusal:
        result = FormResult(response.status_code, request.path, response.get_data())
        response.location = _url(request.path, urlsplit(request.url).query)
    elif earlier is not None and earlier.path == referrer_path:  # the form was on a preview
        result = FormResult(response.status_code, earlier.path, earlier.page, refusal)
        response.location = _url(referrer_path, referrer_query)
    else:
        result = FormResult(response.status_code, refusal=refusal)
        response.location = _form_page()
    token = secrets.token_urlsafe(16)
    _results().put(token, result)
    is_secure = current_app.config["SESSION_COOKIE_SECURE"]
    response.set_cookie(cookie_name(COOKIE), token, KEPT_S, secure=is_secure, httponly=True, samesite="Lax")
    response.status_code = HTTPStatus.SEE_OTHER
    response.set_data(b"")


def _form_page() -> str:
    """Return the URL of the page that has sent the form, or else of the nearest page above its action."""
    routes = current_app.url_map.bind("")
    path, query = _referrer()
    if path and routes.test(path, "GET"):
        return _url(path, _without_success(query))
    action = PurePosixPath(request.path)
    above = (str(each) for each in (action, *action.parents))
    return _url(next(each for each in above if routes.test(each, "GET")), "")


def _without_success(query: str) -> str:
    """Drop the report of an earlier form's success, which would contradict a refusal on the same page."""
    parameters = query.split("&")
    return "&".join(each for each in parameters if each.partition("=")[0] not in SUCCESS_PARAMETERS)


def _referrer() -> tuple[str, str]:
    """Return the path and query of the page from which the request came; both are empty if it is unknown."""
    try:
        parts = urlsplit(request.referrer or "")
    except ValueError:
        return "", ""
    return unquote(parts.path).removeprefix(request.script_root), parts.query


def _url(path: str, query: str) -> str:
    """Return a URL of this portal. Two leading slashes would name another host."""
    return urlunsplit(("", "", quote(f"{request.script_root}/{path.lstrip('/')}"), query, ""))


def _token() -> str:
    return request.cookies.get(cookie_name(COOKIE), "")


def _results() -> FormResults:
    results: FormResults = current_app.extensions[__name__]
    return results
