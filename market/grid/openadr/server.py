"""The grid operator's OpenADR 3.1 server (VTN), reached with OAuth client credentials.

No redirect is followed, so secret and token reach the named servers alone. No error quotes them.
"""

from contextlib import suppress
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import Annotated, Final, TypeVar
from urllib.parse import urlencode, urlsplit

import msgspec
from msgspec import Meta

from market.grid.operator import GridError
from market.tariffs.spot import is_loopback
from wattloom.timely import HttpClient, reason_of
from wattloom.tls import client_context

T = TypeVar("T")

PAGE, MAX_OBJECTS = 50, 10_000
MAX_BYTES: Final = 16 << 20
TIMEOUT_S: Final = 20
TARGETED: Final = ("programs", "events")
WITHHELD: Final = (
    HTTPStatus.UNAUTHORIZED,
    HTTPStatus.FORBIDDEN,
    HTTPStatus.NOT_FOUND,
    HTTPStatus.NOT_IMPLEMENTED,
)


class _Token(msgspec.Struct):
    access_token: Annotated[str, Meta(pattern=r"\A[!-~]+\Z")]


class _Grant(msgspec.Struct):
    """A `ven` or `resource` object, whose targets the client may read."""

    client_id: str | None = msgspec.field(default=None, name="clientID")
    targets: list[object] | None = None


class _Withheld(GridError):
    """The server lacks a collection, or does not show it to this client."""


class VtnClient:
    """One VTN; calls raise `GridError`.

    Parameters
    ----------
    token_url : of the OAuth server; empty: the VTN's own
    ca : TLS root certificate of both; None: the system's
    """

    def __init__(
        self, url: str, client_id: str, secret: str, *, token_url: str = "", ca: Path | None = None
    ) -> None:
        self._url = url.rstrip("/")
        self._token = ""
        self._token_url = token_url or f"{self._url}/auth/token"
        for address in (self._url, self._token_url):
            _require_safe(address)
        self.client_id = client_id
        self._secret = secret
        self._grants: dict[str, list[_Grant]] = {}
        try:
            context = client_context(ca)
        except OSError as error:
            raise GridError(f"{ca}: is no readable root certificate (PEM)") from error
        self._http = HttpClient(context, use_proxy=False)

    def all_of(self, collection: str, kind: type[T]) -> list[T]:
        """Return all objects of a collection, such as `events`, including those targeted at this client."""
        found = self._listed(collection)
        # A strict server shows a targeted object only to a request that names its target (Definitions,
        # "Object Privacy"), and such a request finds no object without targets.
        for target in self._targets() if collection in TARGETED else ():
            seen = {_id_of(each) for each in found}
            found += [each for each in self._listed(collection, targets=target) if _id_of(each) not in seen]
        try:
            return msgspec.convert(found, list[kind])  # type: ignore[valid-type]
        except msgspec.ValidationError as error:
            raise GridError(f"{self._url}: its {collection} are not OpenADR 3.1 ({error})") from error

    def add(self, collection: str, new: object) -> None:
        """Create an object, such as a report."""
        self._call(f"{self._url}/{collection}", object, msgspec.json.encode(new))

    def _targets(self) -> list[str]:
        for collection in ("vens", "resources"):
            # Keep the previous answer if this one is withheld. A proxy also returns 404 while its server is
            # down, and without the targets, their events would appear to be deleted.
            with suppress(_Withheld):
                self._grants[collection] = self.all_of(collection, _Grant)
        grants = [each for listed in self._grants.values() for each in listed]
        # A client that may read all gets others' objects too; a server may also know it by another ID.
        own = [each for each in grants if each.client_id == self.client_id] or grants
        return sorted({target for each in own for target in each.targets or () if isinstance(target, str)})

    def _listed(self, collection: str, **filters: str) -> list[object]:
        found = self._pages(collection, filters)
        # If the list changes between pages, an item can be skipped and appear to be deleted.
        if len(found) >= PAGE and found != self._pages(collection, filters):
            raise GridError(f"{self._url}: its {collection} changed while they were read")
        return found

    def _pages(self, collection: str, filters: dict[str, str]) -> list[object]:
        found: list[object] = []
        while len(found) <= MAX_OBJECTS:
            query = urlencode({"skip": len(found), "limit": PAGE, **filters})
            page = self._call(f"{self._url}/{collection}?{query}", list[object])
            found += page
            if len(page) < PAGE:
                return found
        raise GridError(f"{self._url}: has more than {MAX_OBJECTS:,} {collection}; delete old ones there")

    def _call(self, url: str, kind: type[T], body: bytes | None = None) -> T:
        for is_new in (not self._token, True):
            if is_new:
                self._sign_in()
            headers = {"Authorization": f"Bearer {self._token}", "Content-Type": "application/json"}
            status, answer = self._send(url, body, headers)
            if status not in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):  # a token may have expired
                break
        remedy = "check the URL, and that the client may read events and write reports"
        return _decoded(url, status, answer, kind, remedy=remedy)

    def _sign_in(self) -> None:
        form = {
            "grant_type": "client_credentials",
            "client_id": self.client_id,
            "client_secret": self._secret,
        }
        status, answer = self._send(self._token_url, urlencode(form).encode(), {})
        remedy = "check client ID, secret and --token-url"
        self._token = _decoded(self._token_url, status, answer, _Token, remedy=remedy).access_token

    def _send(self, url: str, body: bytes | None, headers: dict[str, str]) -> tuple[int, bytes]:
        try:
            with self._http.open(url, body, headers, timeout_s=TIMEOUT_S) as answer:
                return answer.status, answer.read(MAX_BYTES)
        except (OSError, HTTPException) as error:
            raise GridError(f"{url.partition('?')[0]}: cannot be reached ({reason_of(error)})") from error


def _id_of(document: object) -> str:
    return str(document.get("id") if isinstance(document, dict) else document)


def _decoded(url: str, status: int, answer: bytes, kind: type[T], *, remedy: str) -> T:
    named = url.partition("?")[0]
    if status not in (HTTPStatus.OK, HTTPStatus.CREATED):
        kind_of_error = _Withheld if status in WITHHELD else GridError
        raise kind_of_error(f"{named}: answers with HTTP status {status}; {remedy}")
    try:
        return msgspec.json.decode(answer, type=kind)
    except (msgspec.MsgspecError, RecursionError):
        raise GridError(f"{named}: does not answer as an OpenADR 3.1 server does; {remedy}") from None


def _require_safe(url: str) -> None:
    try:
        parts = urlsplit(url)
        is_plain = (
            parts.port != 0 and parts.hostname and not (parts.username or parts.query or parts.fragment)
        )
    except ValueError:
        is_plain = False
    if not (is_plain and url.isascii() and parts.scheme in ("http", "https")):
        raise GridError("the server's URL must be written as https://vtn.example.org, without a password")
    if parts.scheme == "http" and not is_loopback(url):
        raise GridError(f"{url}: http:// would show the client's secret on the way; write https://")
