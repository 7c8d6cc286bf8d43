"""The client with which an agent at home calls the portal: JSON over HTTPS, signed with the agent's key."""

import time
from http import HTTPStatus
from http.client import HTTPException, responses
from pathlib import Path
from typing import Final, TypeVar

import msgspec

from identity.credentials import SigningKey
from market.agents import pairing
from market.agents.portal_refusals import REFUSALS
from market.devices.remedies import in_addon
from market.home_app.settings import HomeError
from market.tariffs.spot import is_loopback
from network.client.release import UPGRADE_REMEDY
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, TranslatedError
from wattloom.timely import HttpClient, cause_of
from wattloom.tls import client_context
from wattloom.unknown_fields import known_part

RecordT = TypeVar("RecordT", bound=msgspec.Struct)

TIMEOUT_S: Final = 30.0
MAX_ANSWER_BYTES: Final = 4 * 1024 * 1024
"""Size limit of the portal's answer; a month of readings takes 0.2 MB."""


class PortalAway(TranslatedError):
    """The portal is unreachable or its answer is unusable; retrying is safe."""

    exit_code = 1


class PortalRefuses(WattloomError):
    """The portal has refused the request."""


class NotAdmitted(PortalRefuses):
    """The pairing code is invalid, or the key is not that of the home's agent."""


class WrongClock(PortalRefuses):
    """The portal's clock differs from this machine's; it showed `now_s`."""

    def __init__(self, now_s: int) -> None:
        super().__init__(clock_sentence(time.time() - now_s))
        self.now_s = now_s


def clock_sentence(ahead_s: float) -> Message:
    """Say by how much this machine's clock is wrong."""
    error_s = abs(ahead_s)
    if error_s >= 2 * DAY_S:
        span = Message("%(count)s days", count=round(error_s / DAY_S))
    elif error_s >= 2 * 3_600:
        span = Message("%(count)s hours", count=round(error_s / 3_600))
    elif error_s >= 2 * 60:
        span = Message("%(count)s minutes", count=round(error_s / 60))
    else:
        span = Message("%(count)s seconds", count=round(error_s))
    advice = in_addon(
        Message("restart it while it has internet"),
        otherwise=Message("set it, such as with `timedatectl set-ntp true`"),
    )
    if ahead_s > 0:
        return Message(
            "this computer's clock is %(span)s ahead of the market's; %(advice)s", span=span, advice=advice
        )
    return Message(
        "this computer's clock is %(span)s behind the market's; %(advice)s", span=span, advice=advice
    )


class PortalClient:
    """A client of the portal's API for agents; TLS trusts the system's roots, or those in the file `ca`."""

    def __init__(self, url: str, key: SigningKey, *, home: str = "", ca: Path | None = None) -> None:
        self.url = url.rstrip("/")
        self._key = key
        self.home = home
        try:
            tls = client_context(ca) if url.startswith("https:") else None
        except OSError as error:
            raise HomeError("%(file)s: cannot be read as certificates in PEM", file=ca) from error
        self._http = HttpClient(tls, use_proxy=not is_loopback(url))

    def call(
        self, path: str, record: msgspec.Struct, result_type: type[RecordT], *, timeout_s: float = TIMEOUT_S
    ) -> RecordT:
        """Send a signed request to the portal, and decode its answer without the fields of later releases.

        Raises
        ------
        PortalAway, PortalRefuses
        """
        body = msgspec.json.encode(record)
        at_s = int(time.time())
        headers = {
            "Content-Type": "application/json",
            pairing.HOME_HEADER: self.home,
            pairing.TIME_HEADER: str(at_s),
            pairing.SIGNATURE_HEADER: self._key.sign(pairing.signed_bytes(path, self.home, at_s, body)).hex(),
        }
        try:
            with self._http.open(self.url + path, body, headers, timeout_s=timeout_s) as answer:
                status = answer.status
                data = answer.read(MAX_ANSWER_BYTES)
        except (OSError, HTTPException, ValueError) as error:
            raise self._away(cause_of(error)) from None
        try:
            if status == HTTPStatus.OK:
                return msgspec.json.decode(known_part(data, result_type).data, type=result_type)
            problem = msgspec.json.decode(data, type=pairing.PortalProblem)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise self._unreadable(status, error) from None
        raise self._refusal(status, problem)

    def _unreadable(self, status: int, error: Exception) -> PortalAway:
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:  # as from a proxy whose portal is stopped
            return self._away(Message("HTTP status %(status)s", status=status))
        if status != HTTPStatus.OK or not isinstance(error, msgspec.ValidationError):
            return PortalAway(
                "%(url)s does not answer as a portal of this release does (HTTP status %(status)s)",
                url=self.url,
                status=status,
            )
        log.info("the portal's answer cannot be read", reason=str(error))
        advice = in_addon(
            Message("choose “Update” on the add-on's page"), otherwise=Message(UPGRADE_REMEDY.sentence)
        )
        return PortalAway(
            "%(url)s does not answer as a portal of this release does; if your utility has "
            "upgraded it, %(advice)s",
            url=self.url,
            advice=advice,
        )

    def _away(self, cause: Message) -> PortalAway:
        message = Message("the portal at %(url)s cannot be reached (%(cause)s)", url=self.url, cause=cause)
        return PortalAway(message)

    def _refusal(self, status: int, problem: pairing.PortalProblem) -> WattloomError:
        # An earlier release sends no code, and a later one may send a new code.
        sentence = REFUSALS.get(problem.code) or "".join(filter(str.isprintable, problem.error[:500]))
        if sentence == responses.get(status):  # the portal has no more to say than its status
            sentence = Message("HTTP status %(status)s", status=status)
        if problem.now_s is not None:
            return WrongClock(problem.now_s)
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return PortalAway("the portal at %(url)s has a fault: %(reason)s", url=self.url, reason=sentence)
        return NotAdmitted(sentence) if problem.is_final else PortalRefuses(sentence)
