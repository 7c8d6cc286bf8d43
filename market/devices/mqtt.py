"""A home's devices behind plain MQTT topics; docs/reference/homes/devices.md has the messages."""

import math
import threading
import time
from contextlib import suppress
from difflib import get_close_matches
from typing import Any, Final

import msgspec

from market.agents.ports import DeviceError, SetPoints, Telemetry, Weather
from market.devices.broker import MAX_PAYLOAD_BYTES, Broker
from market.devices.links import (
    BATTERY,
    CAR,
    COOLING,
    HEAT_PUMP,
    READ_BACK_S,
    SET_POINT_OF,
    ReadBack,
    SunForecast,
    check_clock,
    device_label,
)
from market.devices.solar_sensor import SolarSensor
from market.households.appliances import OVER_MQTT, Appliance
from market.households.household import Household
from market.households.kinds import KINDS, DeviceName
from wattloom.messages import Message, Text, figure, message_of

FRESH_S: Final = 120
"""Maximum age of a published value, s. An older one counts as missing."""

MAX_LATE_S: Final = 50
"""Longest time by which a late message shortens the life of its values, s.

A clock that is behind looks like a delay. Such a sender's values must last until it publishes again, which
may take a minute.
"""

FIRST_VALUES_S: Final = 70
"""How long a check waits for the first values, s. A bridge publishes each at least once a minute."""

READ_BACK: Final = {
    BATTERY: ("battery_set_w", 250.0),
    CAR: ("car_set_w", 750.0),
    HEAT_PUMP: ("heat_pump_set_c", 0.6),
    COOLING: ("cooling_set_c", 0.6),
}
"""For each device: the field in which it reports its set point, and the tolerance for rounding."""

NO_JSON: Final = Message("it is malformed; publish a JSON object, or on a field's own topic a JSON value")

_READINGS: Final = (
    "grid_w",
    "sun_w",
    "battery_w",
    "stored_wh",
    "other_batteries_w",
    "car_w",
    "heat_pump_w",
    "indoor_c",
    "outdoor_c",
)
_WITH_AGE: Final = frozenset(_READINGS)
_STATES: Final = _WITH_AGE | {"car_is_plugged_in", "is_cooling"}
FIELDS: Final[dict[str, Any]] = {
    **dict.fromkeys(_READINGS, float | None),
    **{field: float | None for field, _ in READ_BACK.values()},
    "car_is_plugged_in": bool | None,
    "is_cooling": bool | None,
    "by_hand": tuple[DeviceName, ...],
    "at_s": float,
    "sun_forecast": SunForecast,
}
_MESSAGE: Final = msgspec.json.Decoder(
    msgspec.defstruct(
        "Message",
        [(field, kind, msgspec.UNSET) for field, kind in FIELDS.items()],
        forbid_unknown_fields=True,
    )
)


class _Received(msgspec.Struct, frozen=True, gc=False):
    """A published value, when it was sent, and from when its `FRESH_S` count, both by `time.monotonic`."""

    value: Any
    sent_s: float
    fresh_from_s: float


class MqttDevices:
    """Listens to `PREFIX/HOME/telemetry`, and publishes to `PREFIX/HOME/set` and `PREFIX/HOME/start`.

    `pace` is the agent's seconds per real second.
    """

    def __init__(
        self, broker: Broker, home: str, *, pace: float = 1.0, sun: SolarSensor | None = None
    ) -> None:
        self._broker = broker
        self._sun = sun or SolarSensor()
        self._last_sun: _Received | None = None
        self._home = home
        self._pace = pace
        self._topic = broker.topic(home, "telemetry")
        self._set_topic = broker.topic(home, "set")
        self._lock = threading.Lock()
        self._values: dict[str, _Received] = {}
        self._mistakes: dict[str, tuple[float, Message]] = {}
        self._sent: dict[str, float | None] = {}
        self._is_cooling = False
        self._differs_since: dict[str, float] = {}
        self._at_s = 0
        broker.listen(home, self._on_message)

    def wait_for_values(self, home: Household, stop: threading.Event) -> None:
        """Wait until a new connection has heard of each device, or of a mistake; `FIRST_VALUES_S` at most."""
        needed = {"grid_w", *(field for kind in KINDS if kind.is_in(home) for field in kind.needed_readings)}
        if home.heat_pump is not None and home.heat_pump.cooling:
            needed.add("is_cooling")
        if self._sun.is_there:
            needed.add("sun_w")
        until = time.monotonic() + FIRST_VALUES_S
        while time.monotonic() < until and not stop.wait(0.1):
            self._broker.check()
            self._broker.check_subscription(self._home)
            with self._lock:
                if self._mistakes or needed <= self._values.keys():
                    return

    def read(self, at_s: int) -> Telemetry:
        """Return the recently published values; raise `DeviceError` if the grid power is missing."""
        self._at_s = at_s
        self._broker.check()
        self._broker.check_subscription(self._home)
        with self._lock:
            now_s = time.monotonic()
            oldest_s = now_s - FRESH_S
            received = self._values.copy()
            last_sun = self._last_sun
            mistakes = [mistake for at_s, mistake in self._mistakes.values() if at_s >= oldest_s]
        values = {}
        states = {}
        ages_s: dict[str, float] = {}
        stale = []
        for name, each in received.items():
            if each.fresh_from_s >= oldest_s:
                values[name] = each.value
                if name in _STATES and each.value is not None:
                    states[name] = each.value
                if name in _WITH_AGE:
                    ages_s[name] = round(now_s - each.sent_s) if each.sent_s < now_s else 0
            elif name in _STATES:
                stale.append(name)
        if self._broker.is_limited(self._home):
            mistakes.append(
                Message(
                    "too many messages come on %(topic)s, so most are not read; publish fewer",
                    topic=self._topic,
                )
            )
        if values.get("grid_w") is None:
            raise DeviceError(mistakes[0] if mistakes else self._silence())
        by_hand = values.get("by_hand", ())
        self._is_cooling = bool(values.get("is_cooling"))
        if "is_cooling" in stale:  # a target for the wrong mode would make it run all the time
            states.pop("indoor_c", None)
        if stale:
            mistakes += [
                Message(
                    "no %(field)s has come on %(topic)s in %(seconds)s s",
                    field=name,
                    topic=self._topic,
                    seconds=FRESH_S,
                )
                for name in stale
            ]
        unavailable: list[str] = [name for name in ("battery_w", "stored_wh") if name in stale]
        if last_sun is not None:
            self._sun.note(last_sun.value, last_sun.sent_s)
        surplus_w = states.get("battery_w", 0.0) - states["grid_w"]
        if "sun_w" not in states and not self._sun.may_be_zero(surplus_w, now_s):
            unavailable.append("sun_w")
            if "sun_w" not in stale:
                mistakes.append(Message("sun_w has no value on %(topic)s", topic=self._topic))
        return Telemetry(
            at_s=at_s,
            by_hand=by_hand,
            ages_s=ages_s,
            faults=self._read_back_faults(values, by_hand),
            notes=tuple(mistakes),
            unavailable=tuple(unavailable),
            **states,
        )

    def read_back(self, device: str, *, is_release: bool) -> ReadBack:  # noqa: ARG002 - other links need it
        """Return whether the device reports the last set point, or `null` after a release."""
        device = self._in_mode(device)
        field, _ = READ_BACK[device]
        with self._lock:
            shown = self._values.get(field)
        if shown is None or shown.fresh_from_s < time.monotonic() - FRESH_S:
            return "pending" if device == COOLING else "none"
        return "shown" if self._agrees(device, shown.value) else "pending"

    def weather(self, at_s: int) -> Weather | None:  # noqa: ARG002 - the port names it
        """Return the most recently received solar forecast, or None."""
        forecast = self._values.get("sun_forecast")
        watts = {} if forecast is None else forecast.value
        points = sorted((int(moment.timestamp()), value) for moment, value in watts.items())
        return Weather(sun_w=tuple(points)) if points else None

    def apply(self, set_points: SetPoints) -> None:
        """Publish set points, with their lifetime in seconds: a device needs no clock to let them expire."""
        self._sent = {self._in_mode(each): getattr(set_points, field) for each, field in SET_POINT_OF.items()}
        message = {field: self._sent.get(each) for each, field in SET_POINT_OF.items()}
        if self._is_cooling:  # in its own field, so that no bridge heats to it
            message["cooling_c"] = self._sent[COOLING]
        message["valid_s"] = max(math.ceil((set_points.until_s - self._at_s) / self._pace), 0)
        self._broker.publish(self._set_topic, msgspec.json.encode(message))

    def check_start(self, appliance: Appliance) -> None:
        """Raise `DeviceError` unless the appliance is set up for MQTT, and the broker is connected."""
        if appliance.started_by != OVER_MQTT:
            raise DeviceError("it is not set up for MQTT; save its settings again")
        self._broker.check()

    def start(self, appliance: Appliance) -> None:
        """Publish the start. It has QoS 0 and is not retained, so no bridge gets it twice or late."""
        message = msgspec.json.encode({"appliance": appliance.kind})
        self._broker.publish(self._broker.topic(self._home, "start"), message)

    def release(self) -> None:
        """Publish that there are no set points."""
        self.apply(SetPoints(until_s=self._at_s))

    def close(self) -> None:
        """Stop listening; the connection belongs to the caller."""
        self._broker.listen(self._home, None)

    def _silence(self) -> Message:
        if "grid_w" in self._values:
            return Message(
                "no grid_w has come on %(topic)s in %(seconds)s s; publish it at least once a minute",
                topic=self._topic,
                seconds=FRESH_S,
            )
        return Message(
            "no grid_w has come on %(topic)s yet; publish it at least once a minute", topic=self._topic
        )

    def _in_mode(self, device: str) -> str:
        return COOLING if device == HEAT_PUMP and self._is_cooling else device

    def _agrees(self, device: str, shown: float | None) -> bool:
        sent = self._sent.get(device)
        _, rounding = READ_BACK[device]
        return sent is shown if sent is None or shown is None else bool(abs(sent - shown) <= rounding)

    def _read_back_faults(self, values: dict[str, Any], by_hand: tuple[str, ...]) -> dict[str, Text]:
        """Return an error for each device that has reported a wrong set point for over `READ_BACK_S`."""
        faults: dict[str, Text] = {}
        for device, (field, _) in READ_BACK.items():
            sent = self._sent.get(device)
            shown = values.get(field, None if device == COOLING else sent)  # cooling must be read back
            if shown == sent and not self._differs_since:
                continue
            kind = HEAT_PUMP if device == COOLING else device
            if self._agrees(device, shown) or kind in by_hand:
                self._differs_since.pop(device, None)
            elif time.monotonic() - self._differs_since.setdefault(device, time.monotonic()) > READ_BACK_S:
                self._differs_since.pop(device)
                expected, reported = (
                    Message("normal mode") if each is None else figure(each, "g") for each in (sent, shown)
                )
                faults[kind] = Message(
                    "%(device)s was set to %(expected)s, and %(field)s reports %(reported)s; "
                    "check its bridge",
                    device=device_label(device),
                    expected=expected,
                    field=field,
                    reported=reported,
                )
        return faults

    def _on_message(self, below: str, payload: bytes, was_retained: bool) -> None:
        """Store the values of a message, or only the error if the message is invalid."""
        name = below.removeprefix("telemetry").removeprefix("/")
        if was_retained and name != "sun_forecast":  # nobody knows how old it is
            return
        values: dict[str, Any] = {}
        mistake: Message | None = None
        try:
            values = _values(name, payload)
            if "at_s" in values:
                check_clock(values["at_s"], Message("the devices"))
        except (DeviceError, msgspec.MsgspecError, UnicodeError, RecursionError) as error:
            values = {}
            reason = message_of(error) if isinstance(error, DeviceError) else NO_JSON
            mistake = Message(
                "a message on %(topic)s was refused: %(reason)s", topic=self._topic, reason=reason
            )
        now_s = time.monotonic()
        late_s = max(0.0, time.time() - values["at_s"]) if "at_s" in values else 0.0
        sent_s = now_s - late_s
        fresh_from_s = now_s - min(late_s, MAX_LATE_S)
        with self._lock:
            for field, value in values.items():
                self._values[field] = _Received(value, sent_s, fresh_from_s)
            if values.get("sun_w") is not None:
                self._last_sun = self._values["sun_w"]
            key = name if name in FIELDS or not name else "other"
            if mistake:
                self._mistakes[key] = now_s, mistake
            else:
                self._mistakes.pop(key, None)


def _values(name: str, payload: bytes) -> dict[str, Any]:
    """Parse a telemetry payload: a JSON object, or the value of the single field `name` if given."""
    if len(payload) > MAX_PAYLOAD_BYTES:
        raise DeviceError("it has more than %(count)s bytes", count=MAX_PAYLOAD_BYTES)
    if not name:
        # One pass is several times as fast as the loop below, which converts texts and explains mistakes.
        with suppress(msgspec.ValidationError):
            message = msgspec.structs.asdict(_MESSAGE.decode(payload))
            return {field: value for field, value in message.items() if value is not msgspec.UNSET}
    given = (
        {name: msgspec.json.decode(payload)} if name else msgspec.json.decode(payload, type=dict[str, Any])
    )
    values = {}
    for field, value in given.items():
        if field not in FIELDS:
            raise DeviceError(_unknown_field(field[:40]))
        try:
            values[field] = msgspec.convert(value, FIELDS[field], strict=False)
        except msgspec.ValidationError:
            raise DeviceError(
                "%(field)s cannot be %(value)s", field=field, value=msgspec.json.encode(value).decode()[:100]
            ) from None
    return values


def _unknown_field(field: str) -> Message:
    if alike := get_close_matches(field, FIELDS, n=1):
        return Message(
            "the field %(field)s is unknown (did you mean %(alike)s? Power is in W, energy in Wh)",
            field=repr(field),
            alike=alike[0],
        )
    return Message("the field %(field)s is unknown", field=repr(field))
