"""Helpers shared by all device links: device names, traits, faults, secrets, TLS and the clock check."""

import ssl
import time
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from pathlib import Path
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from market.agents.ports import DeviceError
from market.agents.wording import device_label as device_label
from market.agents.wording import distinct
from market.households import kinds
from wattloom.form import FieldError, read_text
from wattloom.messages import Text, figure, join_messages, message_of
from wattloom.tls import client_context

BATTERY: Final[str] = kinds.BATTERY.name
CAR: Final[str] = kinds.CAR.name
HEAT_PUMP: Final[str] = kinds.HEAT_PUMP.name

COOLING: Final = "cooling"
"""The heat pump in cooling mode. Under this name it has its own check, read-back and release."""

SET_POINT_OF: Final[dict[str, str]] = {each.name: each.set_point_field for each in kinds.KINDS}
"""Each device's field in `SetPoints`."""

MANUAL_OVERRIDE_S: Final = 7_200
"""How long a device is left alone after a person has overridden a set point."""

READ_BACK_S: Final = 90
"""How long a device may take to show a new set point: some are polled once a minute."""

CLOCKS_MAY_DIFFER_S: Final = 120
TIMEOUT_S: Final = 5.0

Moment = Annotated[datetime, Meta(tz=True)]
SunForecast = dict[Moment, Annotated[float, Meta(ge=0, le=1_000_000)]]
"""A solar forecast: the expected power in W from each timestamp until the next."""

ReadBack = Literal["shown", "pending", "none"]
"""Whether a device shows our last command, has yet to show it, or has no way to show it.

A link may return it from a method `read_back(device, is_release=...)`. Without one, commands count as shown.
"""


class Misbehaves(DeviceError):
    """A device answers but ignores its set point."""


class LinkDown(DeviceError):
    """The link's server is unreachable or refuses the connection, so no single device is at fault."""


class DeviceFaults(DeviceError):
    """Some devices could not be steered, while the others were; `reasons` has a message for each."""

    def __init__(self, reasons: Mapping[str, Text]) -> None:
        super().__init__(join_messages(distinct(reasons.values())))
        self.reasons = dict(reasons)


class DeviceTraits(Struct, frozen=True, kw_only=True):
    """A device's properties that the safety guard needs. A link may return them from `traits()`.

    Fields
    ------
    delay_s : real seconds from a write until the device follows it
    reading_s : longest time between two readings, in real seconds
    writes_per_day : budget of commands, each a changed set point or a release; None: no limit
    renewal_is_write : renewing an unchanged set point counts as a command too
    has_timeout : the device drops a set point by itself, also while its link is down
    is_steered : False for a device that is only read
    has_power : False for a battery that takes modes only
    can_discharge : the battery can be forced to discharge
    takes_sun : while it is held or charged, the battery may also take spare solar power
    min_w : a charger's least power
    profile : name of the profile that steers it; such a device is steered only after a passed check
    digest : identifies the set-up; when it changes, the check is due again
    """

    delay_s: float = 60
    reading_s: float = 120
    writes_per_day: int | None = None
    renewal_is_write: bool = False
    has_timeout: bool = True
    is_steered: bool = True
    has_power: bool = True
    can_discharge: bool = True
    takes_sun: bool = False
    min_w: float = 0
    profile: str = ""
    digest: str = ""


def faults_of(devices: Iterable[str], act: Callable[[str], object]) -> dict[str, Text]:
    """Call `act` for each device, and return the error messages by device; `LinkDown` aborts at once."""
    faults: dict[str, Text] = {}
    for device in devices:
        try:
            act(device)
        except LinkDown:
            raise
        except DeviceError as error:
            faults[device] = message_of(error)
    return faults


def read_secret(file: Path, what: Text) -> str:
    """Return a token or password from its file; no error quotes it."""
    try:
        secret = read_text(file, max_bytes=10_000).strip()
    except FieldError as error:
        raise DeviceError(
            "%(file)s %(problem)s; it must hold %(secret)s", file=file, problem=error.what, secret=what
        ) from None
    if not secret or not secret.isprintable():
        raise DeviceError("%(file)s must hold %(secret)s, alone on one line", file=file, secret=what)
    return secret


def tls_context(ca: Path | None) -> ssl.SSLContext:
    """Return a TLS context that verifies certificate and host name against `ca`, or else the system CAs."""
    try:
        return client_context(ca)
    except OSError as error:
        raise DeviceError(
            "%(file)s cannot be read as a PEM certificate; correct `ca` in the settings", file=ca
        ) from error


def check_clock(other_s: float, other: Text) -> None:
    """Raise `DeviceError` if another machine's clock is far from ours.

    With a wrong clock, the agent would use the prices of the wrong slot.
    """
    ahead_s = time.time() - other_s
    if ahead_s > CLOCKS_MAY_DIFFER_S:
        raise DeviceError(
            "this computer's clock is %(minutes)s minutes ahead of that of %(other)s; switch on "
            "time synchronisation (NTP) on both",
            minutes=figure(abs(ahead_s) / 60, ",.0f"),
            other=other,
        )
    if ahead_s < -CLOCKS_MAY_DIFFER_S:
        raise DeviceError(
            "this computer's clock is %(minutes)s minutes behind that of %(other)s; switch on "
            "time synchronisation (NTP) on both",
            minutes=figure(abs(ahead_s) / 60, ",.0f"),
            other=other,
        )
