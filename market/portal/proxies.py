"""The portal behind a reverse proxy: its origin comes from the settings, never from a request.

Passkeys, links and the check of forms all read the origin from the request, so it is set there, once.
"""

import re
from collections.abc import Iterable
from ipaddress import ip_address, ip_network
from typing import Final
from urllib.parse import urlsplit
from wsgiref.types import StartResponse, WSGIEnvironment

from flask import Flask

from wattloom.errors import WattloomError

THIS_MACHINE: Final = ("127.0.0.1", "::1")
"""The proxies that are trusted unless the operator names others."""

USUAL_PORTS: Final = {"http": 80, "https": 443}


class ProxySettingError(WattloomError):
    """The public URL or a proxy's address is wrong."""


def origin_of(url: str) -> str:
    """Return a URL as browsers write its origin (RFC 6454, 6.2). May raise `ProxySettingError`."""
    wrong = (
        f"--url {url}: write the scheme, a host name and perhaps a port, such as https://energy.example.org"
    )
    try:
        parts = urlsplit(url)
        host = (parts.hostname or "").encode("idna").decode()
        port = parts.port
    except ValueError:
        raise ProxySettingError(wrong) from None
    is_host = re.fullmatch(r"[a-z0-9._-]+", host)  # Flask's `TRUSTED_HOSTS` takes no IPv6 address
    if parts.scheme not in USUAL_PORTS or not is_host or "@" in parts.netloc or port == 0:
        raise ProxySettingError(wrong)
    if parts.path.strip("/") or parts.query or parts.fragment:
        raise ProxySettingError(f"--url {url}: the portal cannot be served below a path; give it a host name")
    return f"{parts.scheme}://{host}" + ("" if port in (None, USUAL_PORTS[parts.scheme]) else f":{port}")


def proxy_network(text: str) -> str:
    """Return a trusted proxy's address or network in its usual form. May raise `ProxySettingError`."""
    try:
        network = ip_network(text)
    except ValueError:
        raise ProxySettingError(
            f"--trusted-proxy {text}: write an IP address or a network, such as 192.0.2.10 or 192.0.2.0/24"
        ) from None
    if network.prefixlen == 0 or network.network_address.is_unspecified:
        raise ProxySettingError(
            f"--trusted-proxy {text}: every visitor could then choose an address; name your proxy's own"
        )
    return str(network)


def pin_origin(app: Flask, origin: str) -> None:
    """Set each request's scheme and host to the public origin, whatever a proxy has used.

    Probes and proxies may ask by IP address. Other names stay as they are, and `TRUSTED_HOSTS` refuses them:
    a name is what another site could point at this server.
    """
    public = urlsplit(origin)
    inner = app.wsgi_app

    def at_origin(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        asked = re.sub(r":\d+$", "", environ.get("HTTP_HOST", "localhost")).strip("[]").lower()
        if asked in (public.hostname, "localhost") or _is_address(asked):
            environ["HTTP_HOST"], environ["wsgi.url_scheme"] = public.netloc, public.scheme
        return inner(environ, start_response)

    app.wsgi_app = at_origin  # type: ignore[method-assign]  # Flask's documented place for middleware


def _is_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True
