"""Serve the page behind Home Assistant's ingress, which signs people in and shows the page in a frame.

Other add-ons share the container's network and can send any header, so only the Supervisor's address is
answered. Source: developers.home-assistant.io, "Presenting your add-on", Ingress.
"""

import re
from collections.abc import Iterable
from typing import Final
from wsgiref.types import StartResponse, WSGIEnvironment

from flask import Flask, Response
from werkzeug.exceptions import Forbidden

from market.portal.cross_site import keep_other_sites_out

PREFIX: Final = re.compile(r"/api/hassio_ingress/[\w-]{1,200}", re.ASCII)
USER_HEADER: Final = "X-Remote-User-Id"
"""Names the user of Home Assistant; the Supervisor drops a browser's own header of this name."""


def put_behind_ingress(app: Flask, supervisor: str) -> None:
    """Answer only requests from the IP address `supervisor`, under the browser's path and host."""
    inner = app.wsgi_app

    def answer(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        prefix = environ.get("HTTP_X_INGRESS_PATH", "")
        if environ.get("REMOTE_ADDR") != supervisor or not PREFIX.fullmatch(prefix):
            return Forbidden("Open this page from the sidebar of Home Assistant.")(environ, start_response)
        environ["SCRIPT_NAME"] = prefix
        if host := environ.get("HTTP_X_FORWARDED_HOST"):
            environ["HTTP_HOST"] = host.partition(",")[0].strip()
        return inner(environ, start_response)

    app.wsgi_app = answer  # type: ignore[method-assign]
    app.config["IS_FRAMED"] = True
    app.after_request(_allow_own_frame)  # these run in reverse, so this one sees the headers of the next
    keep_other_sites_out(app)


def _allow_own_frame(response: Response) -> Response:
    response.content_security_policy.frame_ancestors = "'self'"
    return response
