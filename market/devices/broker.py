"""One connection to an MQTT broker, for one home or for many. It reconnects by itself and queues nothing."""

import math
import secrets
import ssl
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion, MQTTErrorCode
from paho.mqtt.reasoncodes import ReasonCode

from market.agents.ports import DeviceError
from market.devices.links import TIMEOUT_S, read_secret, tls_context
from market.devices.settings import BrokerSettings
from wattloom.logs import log
from wattloom.messages import Message, Text
from wattloom.timely import cause_of, distrust_of

KEEP_ALIVE_S: Final = 30
MAX_PAYLOAD_BYTES: Final = 65_536

MAX_MESSAGES, WINDOW_S = 1_000, 5
"""Rate limit of one home on a shared connection: `MAX_MESSAGES` messages within `WINDOW_S` seconds."""

MESSAGE_BYTES: Final = 1_000
"""For the rate limit, a message counts as one extra message for each `MESSAGE_BYTES` of its size."""

UNHEARD_S: Final = 60
"""How long a home stays unsubscribed after it exceeds the rate limit, s. Its values stay fresh for longer."""

Listener = Callable[[str, bytes, bool], None]
"""A callback with the topic below the home's prefix, the payload, and the MQTT retain flag."""


class Broker:
    """An MQTT connection in its own thread. Give `home` if the connection serves only that home.

    If a client falls behind, the broker drops messages for it, regardless of their sender. So if one home
    exceeds the rate limit, a shared connection unsubscribes from that home for a while.
    `own_topic` replaces the telemetry topics of `home`, for a device that publishes under a topic of its own.
    """

    def __init__(
        self, settings: BrokerSettings, folder: Path, *, home: str | None = None, own_topic: str = ""
    ) -> None:
        self.settings = settings
        self._own_topic = own_topic
        self._own_level = quote(home or "", safe="")
        port = settings.port or (8883 if settings.security == "tls" else 1883)
        self._address = f"{settings.host}:{port}"
        self.name = Message("the MQTT broker at %(address)s", address=self._address)
        self.online_topic = f"{settings.prefix}/online" if home is None else self.topic(home, "online")
        self._listeners: dict[str, Listener] = {}
        self._is_shared = home is None
        self._counts: dict[str, tuple[float, int]] = {}
        self._unheard_since: dict[str, float] = {}
        self._retained: dict[str, bytes] = {}
        self._subscribing = threading.Lock()  # the broker's answer may come before its request is noted
        self._requested: dict[int | None, str] = {}
        self._refused: set[str] = set()
        self._problem: Text = Message(
            "%(broker)s does not answer; check host, port and `security`", broker=self.name
        )
        self._is_login_refused = False
        self._was_tried = threading.Event()
        # With the same ID, a reconnect ends the old session, whose will would later overwrite our "online".
        self._client = client = Client(CallbackAPIVersion.VERSION2, f"wattloom{secrets.token_hex(7)}")
        if settings.security == "tls":
            client.tls_set_context(tls_context(folder / settings.ca if settings.ca else None))
        if settings.user:
            password = read_secret(
                folder / settings.password_file, Message("the MQTT password of %(user)s", user=settings.user)
            )
            client.username_pw_set(settings.user, password)
        client.on_connect = self._on_connect
        client.on_message = self._on_message
        client.on_connect_fail = self._on_connect_fail
        client.on_disconnect = self._on_disconnect
        client.on_subscribe = self._on_subscribe
        client.suppress_exceptions = True  # no message may end the thread
        client.connect_timeout = TIMEOUT_S
        client.reconnect_delay_set(1, 8)
        client.will_set(self.online_topic, "offline", qos=1, retain=True)
        client.connect_async(settings.host, port, KEEP_ALIVE_S)
        client.loop_start()

    def topic(self, home: str, below: str) -> str:
        """Return a topic of a home. Its name is percent-encoded, so it is one level and no wildcard."""
        return f"{self.settings.prefix}/{quote(home, safe='')}/{below}"

    def listen(self, home: str, listener: Listener | None) -> None:
        """Call `listener` on the connection's thread for each telemetry message of a home.

        None unsubscribes.
        """
        level = quote(home, safe="")
        if listener is None:
            self._listeners.pop(level, None)
        else:
            self._listeners[level] = listener
        self._update_subscription(level)

    def is_limited(self, home: str) -> bool:
        """Tell whether a home is unsubscribed for exceeding the rate limit; resubscribe after the pause."""
        if not self._unheard_since:
            return False
        level = quote(home, safe="")
        if time.monotonic() - self._unheard_since.get(level, math.inf) > UNHEARD_S:
            self._unheard_since.pop(level, None)
            self._update_subscription(level)
        return level in self._unheard_since

    def check(self) -> None:
        """Raise `DeviceError` unless the broker is connected; wait only for the very first attempt."""
        if not self._was_tried.is_set() and not self._was_tried.wait(TIMEOUT_S):  # `wait` takes a lock
            self._was_tried.set()
        if self._problem:
            raise DeviceError(self._problem)

    def check_subscription(self, home: str) -> None:
        """Raise `DeviceError` if the broker has refused the subscription to a home's telemetry."""
        if self._refused and (level := quote(home, safe="")) in self._refused:
            raise DeviceError(
                "%(broker)s refuses the subscription to %(topic)s; let `user` read that topic, and "
                "restart Wattloom",
                broker=self.name,
                topic=self._subscription(level),
            )

    def publish(self, topic: str, payload: bytes) -> None:
        """Publish a message at once or raise `DeviceError`. It is never queued: a late set point is wrong."""
        self.check()
        if self._client.publish(topic, payload).rc != MQTTErrorCode.MQTT_ERR_SUCCESS:
            raise DeviceError("%(broker)s has closed the connection; check that it runs", broker=self.name)

    def retain(self, topic: str, payload: bytes) -> None:
        """Publish a retained message, and publish it again after each reconnect."""
        if self._retained.get(topic) != payload:
            self._retained[topic] = payload
            if self._client.is_connected():
                self._client.publish(topic, payload, retain=True)

    def close(self) -> None:
        """Publish "offline", and disconnect once everything is sent."""
        self._client.publish(self.online_topic, "offline", retain=True)
        self._client.disconnect()
        self._client.loop_stop()
        self._client.reinitialise()  # closes the sockets that paho leaves to the garbage collector

    def _subscription(self, level: str) -> str:
        return self._own_topic or f"{self.settings.prefix}/{level}/telemetry/#"

    def _update_subscription(self, level: str) -> None:
        # Nothing may be sent before the login. If there is no connection yet, `_on_connect` subscribes.
        if self._client.is_connected():
            topic = self._subscription(level)
            if level in self._listeners and level not in self._unheard_since:
                with self._subscribing:
                    self._requested[self._client.subscribe(topic)[1]] = level
            else:
                self._client.unsubscribe(topic)

    def _count(self, level: str, size_bytes: int) -> None:
        """Count a home's message, and unsubscribe from the home if it exceeds the rate limit."""
        now_s = time.monotonic()
        since_s, count = self._counts.pop(level, (-math.inf, 0))
        if now_s - since_s > WINDOW_S:
            since_s, count = now_s, 0
        count += 1 + size_bytes // MESSAGE_BYTES
        if count <= MAX_MESSAGES:
            self._counts[level] = since_s, count
            return
        self._unheard_since[level] = now_s
        self._update_subscription(level)
        log.warning("a home sends too many MQTT messages", home=unquote(level), unheard_s=UNHEARD_S)

    def _on_connect(
        self, client: Client, _data: object, _flags: object, reason: ReasonCode, _: object
    ) -> None:
        self._is_login_refused = reason.is_failure
        if reason.is_failure:
            self._problem = Message(
                "%(broker)s refuses the login (code %(code)s); check `user` and %(file)s",
                broker=self.name,
                code=reason.value,
                file=self.settings.password_file,
            )
        else:
            for level in list(self._listeners):
                self._update_subscription(level)
            for topic, payload in {**self._retained, self.online_topic: b"online"}.items():
                client.publish(topic, payload, retain=True)
            self._problem = ""
        self._was_tried.set()

    def _on_subscribe(
        self, _client: Client, _data: object, message_id: int, reasons: list[ReasonCode], _: object
    ) -> None:
        with self._subscribing:
            level = self._requested.pop(message_id, "")
        if any(each.is_failure for each in reasons):
            self._refused.add(level)
        else:
            self._refused.discard(level)

    def _on_connect_fail(self, _client: Client, _data: object) -> None:
        self._is_login_refused = False
        error = sys.exception()  # paho calls this while it handles the error, and does not pass it
        if isinstance(error, ssl.SSLCertVerificationError):
            self._problem = Message(
                "%(broker)s has a certificate that is not trusted (%(reason)s); check `ca`",
                broker=self.name,
                reason=distrust_of(error),
            )
        else:
            self._problem = Message(
                "the MQTT broker at %(address)s cannot be reached (%(cause)s); "
                "check host, port and `security`, and that it runs",
                address=self._address,
                cause=cause_of(error if isinstance(error, Exception) else TimeoutError()),
            )
        self._was_tried.set()

    def _on_disconnect(self, *_: object) -> None:
        if not self._is_login_refused:
            self._problem = Message(
                "the MQTT broker at %(address)s has closed the connection; "
                "check `security`, and that it runs",
                address=self._address,
            )
        self._was_tried.set()

    def _on_message(self, _client: Client, _data: object, message: MQTTMessage) -> None:
        level, _, below = message.topic.removeprefix(f"{self.settings.prefix}/").partition("/")
        if self._own_topic:
            level = self._own_level
        if (listener := self._listeners.get(level)) is not None and level not in self._unheard_since:
            if self._is_shared:
                self._count(level, len(message.payload))
            listener(below, bytes(message.payload[: MAX_PAYLOAD_BYTES + 1]), bool(message.retain))
