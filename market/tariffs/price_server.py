"""Download from a server of spot prices: URLs for several days, HTTP statuses, and rate limits."""

import re
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, tzinfo
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from market.local_time import local_time
from market.meter_files.tables.table import DataError
from market.tariffs.spot import is_loopback, quarters_of
from wattloom.messages import Message, message_of, raised_message, system_reason
from wattloom.timely import HttpClient, reason_of
from wattloom.tls import client_context

RATE_LIMIT_PAUSE_S: Final = 60
"""Pause after a rate limit whose answer has no usable `Retry-After`, s."""

LONGEST_PAUSE_S: Final = 86_400

_LATER: Final = Message("try again later")
_CHECK_URL: Final = Message("check the URL")
_NO_PRICES: Final = Message("it has no prices for that time")

EXPLANATIONS: Final = {
    204: (_NO_PRICES, Message("they may not be published yet")),
    400: (Message("it does not understand the request"), Message("check the URL's parameters")),
    401: (Message("it does not accept the token"), Message("check `token_file`, and {token} in the URL")),
    403: (Message("it denies access"), Message("check that your token or address may use this service")),
    404: (_NO_PRICES, Message("they may not be published yet; if no day works, check the URL")),
    408: (Message("the request took too long"), _LATER),
    410: (Message("this service has been shut down"), Message("name another source")),
    429: (Message("its rate limit is reached"), _LATER),
    500: (Message("it has an internal error"), _LATER),
    502: (Message("its gateway gets no valid answer"), _LATER),
    503: (Message("it is overloaded or under maintenance"), _LATER),
    504: (Message("its gateway gets no answer in time"), _LATER),
}
"""The meaning and the remedy of an HTTP status."""

OTHER_EXPLANATIONS: Final = {
    3: (Message("the prices are at another address"), Message("name the URL to which it redirects")),
    4: (Message("it refuses the request"), _CHECK_URL),
    5: (Message("it has a fault"), _LATER),
}
"""The meaning and the remedy of all other HTTP statuses, by their first digit."""

_LAST_DAY: Final = re.compile(r"([?&](?:\w*[_.-])?(?:\w*end|to|until|till|stop)\w*=)\{day\}", re.IGNORECASE)
"""A `{day}` that is the end of a range, as in `start={day}&end={day}`."""


class ServerUnavailable(DataError):
    """A server gives no answer for now, so it is unknown whether it has the prices."""

    pause_s = 0.0
    """How long the server has asked its clients to wait before the next request, s."""

    asks_to_wait = False
    """Whether the answer is a rate limit, or says when to try again."""


@dataclass(slots=True)
class PriceServers:
    """What a process remembers about the servers that it asks.

    Attributes
    ----------
    clock : returns seconds; a market gives its own clock
    paused : by host and port, when a server has asked for a pause, and its answer
    failed_ranges : the URL and first day of each request for several days whose answer lacked that first day
    """

    clock: Callable[[], float] = time.monotonic
    paused: dict[str, tuple[float, ServerUnavailable]] = field(default_factory=dict)
    failed_ranges: set[tuple[str, date]] = field(default_factory=set)

    def get(self, url: str, name: Path, *, most_bytes: int, timeout_s: float) -> bytes:
        """Return the content at a URL, unless its server has asked for a pause. May raise `DataError`."""
        server = urlsplit(url).netloc
        if server in self.paused:
            since_s, answer = self.paused[server]
            if 0 <= self.clock() - since_s < answer.pause_s:  # the clock may have been set back
                raise answer.with_traceback(None)
        try:
            return _get(url, name, most_bytes, timeout_s)
        except ServerUnavailable as error:
            self.paused[server] = self.clock(), error
            raise


def takes_ranges(url: str) -> bool:
    """Tell whether a URL has placeholders for both the start and the end of a time range."""
    rest, last_days = _LAST_DAY.subn("", url)
    has_end = last_days > 0 or "{end}" in url or "{end_ms}" in url
    return has_end and any(each in rest for each in ("{day}", "{start}", "{start_ms}"))


def fill_in(url: str, first: date, last: date, zone: tzinfo, token: str) -> str:
    """Return the URL that asks for the local days from `first` to `last`."""
    url = _LAST_DAY.sub(rf"\g<1>{last}", url)
    values = {"day": str(first), "token": token}
    for bound, at_s in (("start", quarters_of(first, zone).start), ("end", quarters_of(last, zone).stop)):
        values |= {bound: f"{local_time(at_s, UTC):%Y%m%d%H%M}", f"{bound}_ms": str(1_000 * at_s)}
    for key, value in values.items():
        url = url.replace(f"{{{key}}}", value)
    return url


def download(url: str, name: Path, *, most_bytes: int, timeout_s: float) -> tuple[HTTPResponse, bytes]:
    """Return a URL's closed response and its body, whatever the status. May raise `DataError`.

    No redirect is followed, so that a token goes to the named server alone.
    """
    client = HttpClient(client_context(), use_proxy=not is_loopback(url))
    try:
        with client.open(url, timeout_s=timeout_s) as answer:
            return answer, _body(answer, most_bytes, timeout_s)
    except (OSError, HTTPException, ValueError) as error:
        reason = reason_of(error)
        kind = DataError if isinstance(reason, ValueError) else ServerUnavailable
        problem = Message("cannot be read (%(reason)s)", reason=_said(reason))
        raise kind(file=name, problem=problem, remedy=_CHECK_URL) from None


def _said(reason: object) -> Message:
    """Say why a request has failed, without a library's own words."""
    if isinstance(reason, BaseException) and (own := raised_message(reason)):
        return own
    if isinstance(reason, ssl.SSLCertVerificationError):
        return Message("the server's certificate is not trusted")
    if isinstance(reason, ssl.SSLError):
        return Message("no encrypted connection is possible")
    if isinstance(reason, HTTPException):
        return Message("the server gives no valid HTTP answer")
    return system_reason(reason) if isinstance(reason, OSError) else message_of(str(reason))


def _get(url: str, name: Path, most_bytes: int, timeout_s: float) -> bytes:
    """Return the content at a URL of spot prices, or raise an error that explains the HTTP status."""
    answer, body = download(url, name, most_bytes=most_bytes, timeout_s=timeout_s)
    status = answer.status
    unexpected = Message("that is no list of prices"), _CHECK_URL
    meaning, remedy = EXPLANATIONS.get(status) or OTHER_EXPLANATIONS.get(status // 100, unexpected)
    problem = Message("answers with HTTP status %(status)s: %(meaning)s", status=status, meaning=meaning)
    if status in (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS) or status >= 500:
        unavailable = ServerUnavailable(file=name, problem=problem, remedy=remedy)
        unavailable.pause_s = min(_pause_s(answer), LONGEST_PAUSE_S)
        unavailable.asks_to_wait = status == HTTPStatus.TOO_MANY_REQUESTS or "Retry-After" in answer.headers
        raise unavailable
    if status != HTTPStatus.OK and b"Acknowledgement_MarketDocument" not in body:  # ENTSO-E's own reason
        raise DataError(file=name, problem=problem, remedy=remedy)
    return body


def _pause_s(answer: HTTPResponse) -> float:
    """Return the pause that `Retry-After` asks for, in seconds or as a date. Source: RFC 9110, 10.2.3."""
    asked = answer.headers.get("Retry-After", "").strip()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", asked):
        return float(asked)
    if until := _http_date(asked):
        return (until - (_http_date(answer.headers.get("Date", "")) or datetime.now(UTC))).total_seconds()
    return RATE_LIMIT_PAUSE_S if answer.status == HTTPStatus.TOO_MANY_REQUESTS else 0


def _http_date(text: str) -> datetime | None:
    with suppress(ValueError, OverflowError):
        found = parsedate_to_datetime(text)
        return found if found.tzinfo else found.replace(tzinfo=UTC)
    return None


def _body(answer: HTTPResponse, most_bytes: int, timeout_s: float) -> bytes:
    """Read a complete response, or raise an error: a truncated one may end in the middle of a price."""
    body = bytearray()
    until_s = time.monotonic() + timeout_s
    while part := answer.read1(65_536):
        body += part
        if len(body) > most_bytes:
            raise ValueError(Message("the answer takes more than %(count)s bytes", count=most_bytes))
        if time.monotonic() > until_s:
            raise TimeoutError(Message("the answer takes more than %(count)s seconds", count=timeout_s))
    if answer.length:
        raise ConnectionError(Message("the answer is cut short"))
    return bytes(body)
