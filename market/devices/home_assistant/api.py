"""A client of Home Assistant's REST and WebSocket API.

It follows no redirect and uses no proxy, so the token reaches the named server alone. No error quotes it.
"""

import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from difflib import get_close_matches
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from itertools import count
from pathlib import Path
from typing import Any, Final, TypeVar
from urllib.parse import urlsplit

import msgspec
import websocket

from market.agents.ports import DeviceError
from market.devices.links import TIMEOUT_S, LinkDown, check_clock, read_secret, tls_context
from market.devices.remedies import or_pick_anew
from market.devices.settings import SUPERVISOR_PATH, url_mistake
from wattloom.messages import Message, Text
from wattloom.timely import answer_in_time, cause_of, direct_connection, distrust_of

T = TypeVar("T")

MAX_ANSWER_BYTES: Final = 32 << 20

REFUSED_TOKEN_RESTS_S: Final = 900
"""Pause before a refused token is tried again: Home Assistant bans an address after many failed logins."""

_TOKEN: Final = Message("a long-lived access token of Home Assistant (Profile, Security)")

STARTING: Final = Message("Home Assistant is starting or stopping; wait a few minutes")
"""Behind the Supervisor, which answers 502 and closes a WebSocket while Home Assistant does not answer it."""

_GATEWAY_FAULTS: Final = (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)


class EntityState(msgspec.Struct, frozen=True):
    """An entity as Home Assistant reports it."""

    entity_id: str
    state: str
    attributes: dict[str, Any] = {}
    last_reported: datetime | None = None

    @property
    def is_available(self) -> bool:
        """Whether the entity has a value."""
        return self.state not in ("unavailable", "unknown")

    @property
    def unit(self) -> str:
        """The unit of measurement; empty if the entity has none."""
        return str(self.attributes.get("unit_of_measurement") or "")


class NotFound(DeviceError):
    """Home Assistant does not know an entity or a route."""


class SlowAction(DeviceError):
    """Home Assistant has not finished an action in time, but is still running it."""


class _TimedOut(LinkDown):
    """No answer came in time."""


class _Explanation(msgspec.Struct):
    message: str


class _Config(msgspec.Struct):
    state: str
    unit_system: dict[str, str]
    language: str = "en"


def _with_entity(request: str, data: dict[str, Any] | None) -> Text:
    if data and "entity_id" in data:
        return Message("%(request)s for %(entity)s", request=request, entity=data["entity_id"])
    return request


class HomeAssistant:
    """A client of one Home Assistant. It rereads the token file after a refusal, so needs no restart."""

    def __init__(self, url: str, token_file: Path, ca: Path | None = None) -> None:
        if mistake := url_mistake(url):
            raise DeviceError("the URL of Home Assistant %(mistake)s", mistake=mistake)
        self._url = url.rstrip("/")
        # The add-on's family has entered neither URL nor token, so no message may ask it to check them.
        self._is_supervised = urlsplit(url).path.strip("/") == SUPERVISOR_PATH
        self._token_file = token_file
        self._tls = tls_context(ca) if urlsplit(url).scheme == "https" else None
        self._token = self._read_token()
        self._refused_at: float | None = None
        self._connection = self._new_connection()
        self._date = ""
        self._is_admin: bool | None = None

    def check(self, *, clock: bool = True) -> str:
        """Check that Home Assistant runs and its clock agrees with ours; return its temperature unit.

        Raises `DeviceError` otherwise.
        """
        config = self._request("GET", "/api/config", _Config)
        if config.state != "RUNNING":
            message = Message("Home Assistant at %(url)s is starting or stopping", url=self._url)
            raise LinkDown(STARTING if self._is_supervised else message)
        with suppress(ValueError):  # a proxy may drop the header
            if clock:
                check_clock(parsedate_to_datetime(self._date).timestamp(), "Home Assistant")
        return config.unit_system.get("temperature", "")

    def states(self) -> list[EntityState]:
        """Return all entities."""
        return self._request("GET", "/api/states", list[EntityState])

    def find(self, entity_id: str) -> EntityState | None:
        """Return an entity, if it exists."""
        try:
            return self._request("GET", f"/api/states/{entity_id}", EntityState)
        except NotFound:
            return None

    def state(self, entity_id: str) -> EntityState:
        """Return an entity; raise `NotFound`, with a guess at what was meant."""
        if (found := self.find(entity_id)) is not None:
            return found
        alike = get_close_matches(entity_id, [each.entity_id for each in self.states()], n=1, cutoff=0.8)
        advice = or_pick_anew(Message("correct it in the settings"))
        if alike:
            raise NotFound(
                "Home Assistant has no entity %(entity)s (did you mean %(alike)s?); %(advice)s",
                entity=entity_id,
                alike=alike[0],
                advice=advice,
            )
        raise NotFound("Home Assistant has no entity %(entity)s; %(advice)s", entity=entity_id, advice=advice)

    def call(self, action: str, data: dict[str, Any], *, answers: bool = False) -> Any:  # noqa: ANN401 - JSON
        """Perform an action such as `timer.start`. Success does not prove that a device has obeyed."""
        path = f"/api/services/{action.replace('.', '/')}{'?return_response' if answers else ''}"
        try:
            return self._request("POST", path, object, data)
        except _TimedOut:
            self.check(clock=False)  # it answers only when an action is done, which may wait for a cloud
            raise SlowAction(
                "Home Assistant takes long to perform %(action)s; see its log", action=action
            ) from None

    def call_once(self, action: str, data: dict[str, Any]) -> None:
        """Perform an action that must not be repeated. Only a request on a reused connection is retried."""
        self._connection.close()
        self.call(action, data)

    def put_state(self, entity_id: str, state: str, attributes: dict[str, Any]) -> None:
        """Set an entity's state until Home Assistant restarts. This needs an administrator's token."""
        self._request("POST", f"/api/states/{entity_id}", object, {"state": state, "attributes": attributes})

    def language(self) -> str:
        """Return the language of the installation, such as "de"."""
        return self._request("GET", "/api/config", _Config).language.partition("-")[0]

    def edit(self, method: str, kind: str, key: str, config: dict[str, Any] | None = None) -> object:
        """GET, POST or DELETE an "automation" or a "script" as Home Assistant's own editor does."""
        return self._request(method, f"/api/config/{kind}/config/{key}", object, config)

    def ages_s(self, entity_ids: list[str]) -> list[float] | None:
        """Return the seconds since each entity was last reported; None without an administrator's token.

        A state's own `last_reported` comes from a cache, and stands still while the value does.
        """
        if self._is_admin is None:  # asked first, because a refused request counts as a failed login
            with self.commands() as ask:
                self._is_admin = bool(ask("auth/current_user").get("is_admin"))
        if not self._is_admin:
            return None
        template = "[{% for each in ids %}{{ ',' * (not loop.first) }}"
        template += "{{ (now() - states[each].last_reported).total_seconds() }}{% endfor %}]"
        asked = {"template": template, "variables": {"ids": entity_ids}}
        return self._request("POST", "/api/template", list[float], asked)

    @contextmanager
    def commands(self) -> Iterator[Callable[..., Any]]:
        """Open a WebSocket, and yield a function that sends a command and returns its result."""
        numbers = count(1)

        def ask(command: str, **fields: object) -> Any:  # noqa: ANN401 - JSON
            socket.send(msgspec.json.encode({"id": next(numbers), "type": command, **fields}).decode())
            with answer_in_time(transport):
                answer = msgspec.json.decode(socket.recv(), type=dict[str, Any])
            if not answer.get("success"):
                code = answer.get("error", {}).get("code")
                remedy = (
                    Message("use an administrator's token")
                    if code == "unauthorized"
                    else Message("see its log")
                )
                raise DeviceError(
                    "Home Assistant refuses %(command)s (%(code)s); %(advice)s",
                    command=command,
                    code=code,
                    advice=remedy,
                )
            return answer.get("result")

        token = self._usable_token()
        with self._translated(), closing(self._new_connection()) as connection:
            connection.connect()
            url, transport = f"ws{self._url[4:]}/api/websocket", connection.sock
            with answer_in_time(transport):
                socket = websocket.create_connection(url, 3 * TIMEOUT_S, socket=transport, redirect_limit=0)
                socket.recv()
                socket.send(msgspec.json.encode({"type": "auth", "access_token": token}).decode())
                verdict = msgspec.json.decode(socket.recv(), type=dict[str, Any]).get("type")
            try:
                if verdict != "auth_ok":
                    self._refused_at = time.monotonic()
                    raise self._refusal()
                yield ask
            finally:
                with suppress(TimeoutError), answer_in_time(transport):
                    socket.close()

    def close(self) -> None:
        """End the connection."""
        self._connection.close()

    def _request(self, method: str, path: str, kind: type[T], data: dict[str, Any] | None = None) -> T:
        headers = {"Authorization": f"Bearer {self._usable_token()}", "Content-Type": "application/json"}
        body = None if data is None else msgspec.json.encode(data)
        with self._translated():
            was_open = self._connection.sock is not None
            try:
                status, text = self._exchange(method, path, body, headers)
            except (ConnectionError, ssl.SSLEOFError):
                if not was_open:
                    raise
                self._connection.close()  # the server has ended an idle connection; see `call_once`
                status, text = self._exchange(method, path, body, headers)
            if status in (HTTPStatus.OK, HTTPStatus.CREATED):
                return msgspec.json.decode(text, type=kind)
        if status == HTTPStatus.UNAUTHORIZED:
            self._refused_at = time.monotonic()
            raise self._refusal()
        if path.startswith("/api/services/") and (explanation := self._explanation(text)):
            action = path.removeprefix("/api/services/").replace("/", ".", 1)
            raise DeviceError(
                "Home Assistant refuses %(action)s: %(explanation)s",
                action=_with_entity(action, data),
                explanation=explanation,
            )
        error = NotFound if status == HTTPStatus.NOT_FOUND else DeviceError
        raise error(self._wrong_status(_with_entity(path, data), status))

    def _wrong_status(self, request: Text, status: int) -> Message:
        if not self._is_supervised:
            return Message(
                "%(url)s answers %(request)s with HTTP status %(status)s; check the URL, and its log",
                url=self._url,
                request=request,
                status=status,
            )
        if status in _GATEWAY_FAULTS:
            return STARTING
        return Message(
            "Home Assistant answers %(request)s with HTTP status %(status)s; see its log",
            request=request,
            status=status,
        )

    def _unreachable(self, cause: Message) -> Message:
        if self._is_supervised:
            return Message(
                "Home Assistant cannot be reached (%(cause)s); wait a few minutes, and restart it if "
                "this stays",
                cause=cause,
            )
        return Message(
            "Home Assistant at %(url)s cannot be reached (%(cause)s); check the URL, and that it runs",
            url=self._url,
            cause=cause,
        )

    def _explanation(self, body: bytes) -> str:
        try:
            message = msgspec.json.decode(body, type=_Explanation).message
        except (msgspec.MsgspecError, UnicodeError):
            return ""
        return "".join(filter(str.isprintable, message.replace(self._token, "")))[:300]

    def _exchange(
        self, method: str, path: str, body: bytes | None, headers: dict[str, str]
    ) -> tuple[int, bytes]:
        self._connection.request(method, urlsplit(self._url).path + path, body, headers)
        with self._connection.getresponse() as answer:
            self._date = answer.getheader("Date", "")
            return answer.status, answer.read(MAX_ANSWER_BYTES)

    @contextmanager
    def _translated(self) -> Iterator[None]:
        try:
            yield
        except ssl.SSLCertVerificationError as error:
            self._connection.close()
            raise LinkDown(
                "the certificate of %(url)s is not trusted (%(reason)s); name its root certificate as `ca`",
                url=self._url,
                reason=distrust_of(error),
            ) from None
        except OSError as error:
            self._connection.close()
            kind = _TimedOut if isinstance(error, TimeoutError) else LinkDown
            raise kind(self._unreachable(cause_of(error))) from None
        except (HTTPException, websocket.WebSocketException, msgspec.MsgspecError, UnicodeError):
            self._connection.close()
            message = Message("%(url)s does not answer as Home Assistant does; check the URL", url=self._url)
            raise LinkDown(STARTING if self._is_supervised else message) from None

    def _new_connection(self) -> HTTPConnection:
        return direct_connection(self._url, self._tls, timeout_s=2 * TIMEOUT_S)

    def _usable_token(self) -> str:
        if self._refused_at is not None:
            token = self._read_token()
            if token == self._token and time.monotonic() < self._refused_at + REFUSED_TOKEN_RESTS_S:
                raise self._refusal()
            self._token, self._refused_at, self._is_admin = token, None, None
        return self._token

    def _read_token(self) -> str:
        token = read_secret(self._token_file, _TOKEN)
        if not token.isascii() or " " in token:
            raise DeviceError(
                "%(file)s must hold %(secret)s, and nothing else", file=self._token_file, secret=_TOKEN
            )
        return token

    def _refusal(self) -> DeviceError:
        if self._is_supervised:
            return LinkDown("Home Assistant refuses the add-on; choose “Restart” on the add-on's page")
        return LinkDown(
            "Home Assistant refuses the token: it is wrong, deleted or expired; write %(secret)s "
            "into %(file)s",
            secret=_TOKEN,
            file=self._token_file,
        )
