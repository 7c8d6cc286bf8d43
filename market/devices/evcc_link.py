"""A home's meter and battery through the REST API of evcc, which sets a battery's mode but not its power.

evcc drops an external mode after a minute. The link therefore repeats the mode at each reading, and the mode
expires if the agent dies. There is one exception: a mode that is set after another has ended, but before
evcc's next cycle, never expires, because evcc does not start a watchdog for it (core/site_api.go). The link
therefore waits for that cycle.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeVar
from urllib.parse import urlsplit

import msgspec

from market.agents.ports import DeviceError, SetPoints, Telemetry
from market.devices.links import (
    BATTERY,
    TIMEOUT_S,
    DeviceFaults,
    DeviceTraits,
    LinkDown,
    ReadBack,
    tls_context,
)
from market.devices.plausibility import NOISE_W
from market.devices.record import DeviceRecord
from market.devices.settings import EvccSettings
from market.devices.solar_sensor import SolarSensor
from wattloom.messages import Message, Text, figure
from wattloom.timely import cause_of, direct_connection

if TYPE_CHECKING:
    from market.households.household import Household

T = TypeVar("T")

MODES: Final = {"unknown": 0, "hold": 2, "charge": 3}
"""The number that evcc returns for each battery mode. In the mode "unknown", evcc controls the battery."""

WRITES_PER_DAY: Final = 96
"""Changes of the mode a day: evcc passes each on to the inverter, which may keep it in flash memory."""

FROZEN_S: Final = 900
"""Time after which an unchanged grid power counts as frozen, s.

evcc keeps the last grid power when its meter fails, and does not report the reading's age. A real home's
power is never constant for this long.
"""

MAX_ANSWER_BYTES: Final = 8 << 20

NO_CONTROL: Final = Message("evcc cannot control the battery; choose a template with battery control in evcc")


class EvccMeter(msgspec.Struct, frozen=True):
    """A meter in evcc's state. Power is positive for import and for discharge; capacity is in kWh."""

    power: float | None = None
    soc: float | None = None
    capacity: float | None = None
    controllable: bool = False


class EvccBattery(msgspec.Struct, frozen=True):
    """All batteries together; `soc` is in per cent."""

    power: float | None = None
    soc: float | None = None
    devices: tuple[EvccMeter, ...] = ()

    @property
    def is_controllable(self) -> bool:
        """Whether every battery follows a mode; one that did not would discharge into the others."""
        return bool(self.devices) and all(each.controllable for each in self.devices)


class EvccState(msgspec.Struct, frozen=True, rename="camel"):
    """The part of evcc's state that we read; `interval` is the length of its cycle, s."""

    loadpoints: msgspec.Raw  # evcc requires it, so another server's JSON is not taken for an empty home
    grid: EvccMeter | None = None
    pv_power: float | None = None
    pv: list[EvccMeter] | None = None
    battery: EvccBattery | list[EvccMeter] | None = None
    battery_mode_external: str = "unknown"
    interval: float = 30.0
    battery_mode: str = "unknown"


class Evcc:
    """A client of evcc. It follows no redirect and uses no proxy; each fault is a `LinkDown`."""

    def __init__(self, settings: EvccSettings, folder: Path) -> None:
        self._url = settings.url.rstrip("/")
        self._tls = None
        if urlsplit(settings.url).scheme == "https":
            self._tls = tls_context(folder / settings.ca if settings.ca else None)

    def state(self) -> tuple[EvccState, float, EvccBattery]:
        """Return evcc's state, its grid power in W, and its batteries."""
        state = self.bare_state()
        if isinstance(state.battery, list):
            raise LinkDown("evcc at %(url)s reports its battery in an older form; update evcc", url=self._url)
        if state.grid is None or state.grid.power is None:
            raise LinkDown(
                "evcc at %(url)s reports no grid power; give it a grid meter, or see its log", url=self._url
            )
        return state, state.grid.power, state.battery or EvccBattery()

    def bare_state(self) -> EvccState:
        """Return evcc's state, even if it lacks its meters."""
        return self._request("GET", "/api/state", EvccState)

    def set_mode(self, mode: str) -> bool:
        """Set the battery mode for a minute; return whether evcc accepted it (the status is always 200)."""
        method, path = ("DELETE", "") if mode == "unknown" else ("POST", f"/{mode}")
        return self._request(method, f"/api/batterymode{path}", int) == MODES[mode]

    def _request(self, method: str, path: str, kind: type[T]) -> T:
        connection = direct_connection(self._url, self._tls, timeout_s=TIMEOUT_S)
        try:
            with closing(connection):
                connection.request(method, path)
                with connection.getresponse() as answer:
                    if answer.status == HTTPStatus.OK:
                        return msgspec.json.decode(answer.read(MAX_ANSWER_BYTES), type=kind)
                    problem = Message(
                        "evcc at %(url)s answers %(path)s with HTTP status %(status)s; "
                        "check the URL, and its log",
                        url=self._url,
                        path=path,
                        status=answer.status,
                    )
        except OSError as error:
            message = Message(
                "evcc at %(url)s cannot be reached (%(cause)s); check the URL, and that it runs",
                url=self._url,
                cause=cause_of(error),
            )
            raise LinkDown(message) from None
        except (HTTPException, msgspec.MsgspecError, UnicodeError):
            problem = Message(
                "evcc at %(url)s does not answer %(path)s as evcc 0.313 does; check the URL, and "
                "evcc's version",
                url=self._url,
                path=path,
            )
        raise LinkDown(problem)


class EvccDevices:
    """The `Devices` of a home that runs evcc. evcc controls the chargers, which count as consumption.

    `pace` is the agent's seconds per real second. A `record` tells the next agent which mode this one has
    set.
    """

    def __init__(
        self,
        api: Evcc,
        household: Callable[[], Household],
        *,
        pace: float = 1.0,
        record: DeviceRecord | None = None,
        sun: SolarSensor | None = None,
    ) -> None:
        self._sun = sun or SolarSensor()
        self._api = api
        self._household = household
        self._pace = pace
        self._record = record
        self._own_modes = () if record is None else record.evcc_modes()
        self._at_s = 0
        self._applied_mode = "unknown"
        self._free_since_s: int | None = None
        self._mode = "unknown"
        self._until_s = 0
        self._cycle_s = 30.0
        self._grid: tuple[int, float] | None = None

    def traits(self) -> Mapping[str, DeviceTraits]:
        """Return the battery's traits: evcc sets a mode in one cycle, and measures the effect in the next."""
        battery = DeviceTraits(
            delay_s=2 * self._cycle_s + 30,
            reading_s=2 * self._cycle_s,
            writes_per_day=WRITES_PER_DAY,
            has_power=False,
            can_discharge=False,
        )
        return {} if self._household().battery is None else {BATTERY: battery}

    def read(self, at_s: int) -> Telemetry:
        """Return evcc's readings, and repeat the mode in force."""
        state, grid_w, batteries = self._api.state()
        self._check_grid(grid_w, at_s)
        self._cycle_s = min(max(state.interval, 1.0), 300.0)
        self._at_s, self._applied_mode = at_s, state.battery_mode
        if state.battery_mode_external != "unknown":
            self._free_since_s = None
        elif self._free_since_s is None:
            self._free_since_s = at_s
        is_taken_over = state.battery_mode_external not in ("unknown", *self._own_modes)
        if is_taken_over:
            self._mode = "unknown"
            self._note_own_modes()
        elif self._mode != "unknown" and at_s >= self._until_s:
            self.release()
        faults: dict[str, Text] = {}
        notes, unavailable, stored_wh = [], [], None
        battery_w = 0.0 - batteries.power if batteries.devices and batteries.power is not None else None
        if not self._is_sun_known(state.pv_power, (battery_w or 0.0) - grid_w):
            unavailable.append("sun_w")
            notes.append(Message("evcc reports no solar power, so your use is unknown; see its log"))
        if (battery := self._household().battery) is not None:
            has_levels = batteries.devices and all(each.soc is not None for each in batteries.devices)
            if has_levels and batteries.soc is not None:
                stored_wh = 10 * batteries.soc * battery.capacity_kwh
            else:
                unavailable.append("stored_wh")
                notes.append(
                    Message("evcc reports no state of charge, so the battery is not steered; see its log")
                )
            is_lost = self._mode != "unknown" and not self._send(state)
            if is_lost or (batteries.devices and not batteries.is_controllable):
                faults[BATTERY] = NO_CONTROL
        return Telemetry(
            at_s=at_s,
            grid_w=grid_w,
            sun_w=state.pv_power or 0.0,
            battery_w=battery_w,
            stored_wh=stored_wh,
            unavailable=tuple(unavailable),
            by_hand=(BATTERY,) if is_taken_over else (),
            notes=tuple(notes),
            faults=faults,
        )

    def apply(self, set_points: SetPoints) -> None:
        """Charge if the set point is positive, hold if it is zero, and otherwise let evcc take control."""
        power_w = set_points.battery_w
        if power_w is None or power_w < 0:
            self.release()
            return
        self._mode = "charge" if power_w else "hold"
        self._until_s = set_points.until_s
        if not self._send(self._api.bare_state()):  # the last mode may have lapsed since the reading
            self._mode = "unknown"
            raise DeviceFaults({BATTERY: NO_CONTROL})

    def release(self) -> None:
        """End a mode that this or an earlier agent has set. Another program's mode stays."""
        self._mode = "unknown"
        if self._own_modes:
            if self._api.bare_state().battery_mode_external in ("unknown", *self._own_modes):
                self._api.set_mode("unknown")
            self._note_own_modes()

    def read_back(self, _device: str, *, is_release: bool) -> ReadBack:
        """Return whether evcc has applied the last command. After a release evcc may choose any mode."""
        return "shown" if self._applied_mode == ("normal" if is_release else self._mode) else "none"

    def close(self) -> None:
        """End the link; it keeps no connection."""

    def _is_sun_known(self, power_w: float | None, surplus_w: float) -> bool:
        """Tell whether evcc's solar power, or zero in place of a missing one, can be believed."""
        now_s = self._at_s / self._pace
        # evcc reports zero for a meter that fails (core/site.go), but real sunshine fades first.
        is_failed = power_w == 0 and (self._sun.was_shining or surplus_w >= NOISE_W)
        if power_w is None or is_failed:
            return self._sun.may_be_zero(surplus_w, now_s)
        self._sun.note(power_w, now_s)
        return True

    def _send(self, state: EvccState) -> bool:
        """Set the mode, unless it must wait for evcc's cycle; return False if evcc refuses it."""
        present = state.battery_mode_external
        if present == "unknown" and state.battery_mode not in ("unknown", "normal"):
            # Either evcc has yet to end the last external mode, or it holds or charges by its own rules.
            free_s = 0 if self._free_since_s is None else self._at_s - self._free_since_s
            if free_s < 2 * self._cycle_s * self._pace:
                return True
        # Record the mode first, because even a failed call may have set it.
        if self._mode not in self._own_modes:
            self._note_own_modes(*self._own_modes, self._mode)
        self._free_since_s = None
        is_taken = self._api.set_mode(self._mode)
        if present == self._mode:
            self._note_own_modes(self._mode)
        return is_taken

    def _note_own_modes(self, *modes: str) -> None:
        if self._record is not None and modes != self._own_modes:
            self._record.note_evcc_modes(modes)
        self._own_modes = modes

    def _check_grid(self, power_w: float, at_s: int) -> None:
        """Refuse a frozen reading. Zero is exempt, because a battery in normal mode keeps the meter there."""
        if self._grid is None or self._grid[1] != power_w or not power_w:
            self._grid = at_s, power_w
        elif at_s - self._grid[0] > FROZEN_S * self._pace:
            raise DeviceError(
                "evcc's grid power stays at %(watts)s W; check its grid meter and its log",
                watts=figure(power_w, ",.0f"),
            )
