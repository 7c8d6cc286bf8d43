"""Protection against cross-site requests, framing and script injection.

Forms need no tokens. A browser tells from where a request comes, and what other sites send is refused.
Source: OWASP, Cross-Site Request Forgery Prevention, "Fetch Metadata headers"; the session's cookie is
`SameSite=Lax` besides.
"""

from typing import Final
from urllib.parse import urlsplit

from flask import Flask, Response, abort, request

READING: Final = frozenset({"GET", "HEAD", "OPTIONS"})

HEADERS: Final = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "manifest-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Permissions-Policy": "camera=(), geolocation=(), microphone=()",
    "Cross-Origin-Opener-Policy": "same-origin",
}


def keep_other_sites_out(app: Flask) -> None:
    """Check the origin of each changing request, and add security headers to each response."""
    app.before_request(_refuse_other_sites)
    app.after_request(_add_headers)


def _refuse_other_sites() -> None:
    if request.method in READING:
        return
    site = request.headers.get("Sec-Fetch-Site")
    if site is None:  # an old browser, or one without TLS
        origin = request.headers.get("Origin")
        if origin is not None and urlsplit(origin).netloc != request.host:
            abort(403)
    elif site not in {"same-origin", "none"}:
        abort(403)


def _add_headers(response: Response) -> Response:
    response.headers.extend(HEADERS)
    if request.endpoint != "static":
        response.headers["Cache-Control"] = "no-store"
    return response
