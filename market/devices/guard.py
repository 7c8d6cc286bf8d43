"""The safety guard: the one way from an agent to real devices, whichever link leads to them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import tzinfo
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from market.agents.ports import DeviceError, Devices, Forecasting, SetPoints, Telemetry, Weather
from market.devices.limits import within_limits
from market.devices.links import (
    BATTERY,
    CAR,
    CLOCKS_MAY_DIFFER_S,
    HEAT_PUMP,
    MANUAL_OVERRIDE_S,
    SET_POINT_OF,
    Misbehaves,
    device_label,
)
from market.devices.plausibility import Plausibility
from wattloom.logs import log

if TYPE_CHECKING:
    from market.agents.household import Household

DEAD_BAND: Final = {BATTERY: 50.0, CAR: 50.0, HEAT_PUMP: 0.2}
"""Smaller changes of a set point, in W or K, are not sent."""

PAUSE_S: Final = 900
"""Pause in steering after a device has misbehaved, s."""

TRIP_S: Final = 1_800
"""After a longer gap in a car's telemetry, assume that it was away and reset its charged energy."""


class GuardStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The set points in force (None: every device is in its normal mode), and notes for the family."""

    set_points: SetPoints | None = None
    notes: tuple[str, ...] = ()
    dry_run: bool = False

    def __str__(self) -> str:
        points, doing = self.set_points or SetPoints(until_s=0), list[str]()
        if points.battery_w is not None:
            verb = "charge" if points.battery_w > 0 else "discharge"
            power = f"{verb} the battery with {abs(points.battery_w) / 1_000:.1f} kW"
            doing.append(power if points.battery_w else "hold the battery")
        if points.car_w is not None:
            doing.append(
                f"charge the car with {points.car_w / 1_000:.1f} kW" if points.car_w else "pause the car"
            )
        if points.heat_pump_c is not None:
            doing.append(f"heat to {points.heat_pump_c:.1f} °C")
        done = ", ".join(doing) or "leave the devices in their normal mode"
        return f"Would {done}" if self.dry_run else done[0].upper() + done[1:]


class Guard:
    """Devices that keep the household's limits, and return to normal mode at start, stop and every fault.

    Parameters
    ----------
    household : its limits; the attribute may be replaced at any time
    timeout_s : longest lifetime of a set point, in real seconds
    dry_run : read, and only show in `status` what would be sent
    car_wh : energy charged into the car since it was plugged in
    pace : the agent's seconds per real second
    """

    def __init__(
        self,
        link: Devices,
        household: Household,
        *,
        zone: tzinfo,
        timeout_s: int = 180,
        dry_run: bool = False,
        car_wh: float = 0.0,
        pace: float = 1.0,
    ) -> None:
        self.link, self.household = link, household
        self._zone, self._dry_run, self._car_wh, self._pace = zone, dry_run, car_wh, pace
        self._timeout_s = round(timeout_s * pace)
        self._plausibility = Plausibility(pace)
        self._now: Telemetry | None = None
        self._in_force: SetPoints | None = None
        self._is_release_pending = True
        self._left_alone_until_s: dict[str, int] = {}
        self._pause = 0, ""
        self._fault = ""
        self._at_s = 0
        self._car_seen_s: int | None = None
        self.status = GuardStatus(dry_run=dry_run)

    def read(self, at_s: int) -> Telemetry:
        """Return telemetry that is plausible; otherwise release the devices and raise `DeviceError`."""
        before, self._now = self._now, None
        before_s, self._at_s = self._at_s, at_s
        with self._failing_safe():
            if at_s < before_s - CLOCKS_MAY_DIFFER_S * self._pace:
                raise DeviceError(f"the clock went back by {(before_s - at_s) // 60} minutes; check the time")
            if self._is_release_pending or (self._in_force is not None and self._in_force.until_s <= at_s):
                self._release()
            now = self.link.read(at_s)
            self._note_manual_overrides(now)
            self._plausibility.check(now, self.household, None if self._dry_run else self._in_force)
            self._count_car(before, now)
            self._now = replace(now, sun_w=max(now.sun_w, 0.0), notes=self._notes(now))
            if len(self._now.notes) > len(before.notes if before else ()):
                log.warning("; ".join(self._now.notes), home=self.household.home)
            if before is None:
                self._fault = ""
        return self._now

    def weather(self, at_s: int) -> Weather | None:
        """Return the link's forecast, if it has one; a fault in it leaves the devices as they are."""
        try:
            return self.link.weather(at_s) if isinstance(self.link, Forecasting) else None
        except DeviceError:
            raise
        except Exception as error:  # noqa: BLE001 - a plug-in's bug
            raise DeviceError(describe_unexpected(error)) from None

    def apply(self, set_points: SetPoints) -> None:
        """Clamp set points to the limits, and send them if needed. Do nothing without valid telemetry."""
        now, in_force = self._now, self._in_force
        if now is None:
            return
        with self._failing_safe():
            allowed = self._allowed(set_points, now)
            if allowed is None:
                if in_force is not None:
                    self._release()
            elif in_force is None or _needs_sending(allowed, in_force, now.at_s):
                self._in_force = allowed
                if not self._dry_run:
                    self.link.apply(allowed)
            self._fault = ""

    def release(self) -> None:
        """Return every device to its normal mode; if that fails, each `read` tries again."""
        with self._failing_safe():
            self._release()

    def close(self) -> None:
        """Release the devices as far as they can be reached, and end the link."""
        was_steering = self._in_force is not None
        try:
            self.release()
        except DeviceError as error:
            if was_steering:
                log.warning("set points are left to expire", home=self.household.home, reason=str(error))
        self.link.close()

    def _allowed(self, wanted: SetPoints, now: Telemetry) -> SetPoints | None:
        if wanted.until_s <= now.at_s or now.at_s < self._pause[0]:
            return None
        wanted = replace(wanted, until_s=min(wanted.until_s, now.at_s + self._timeout_s))
        for device, field in SET_POINT_OF.items():
            new, old = getattr(wanted, field), getattr(self._in_force, field, None)
            if self._is_left_alone(device, now):
                wanted = replace(wanted, **{field: None})
            elif new and old is not None and abs(new - old) < DEAD_BAND[device]:
                wanted = replace(wanted, **{field: old})
        return _unless_empty(within_limits(wanted, now, self.household, zone=self._zone, car_wh=self._car_wh))

    def _release(self) -> None:
        self._in_force, self._is_release_pending = None, True
        if not self._dry_run:
            self.link.release()
        self._is_release_pending = False

    def _note_manual_overrides(self, now: Telemetry) -> None:
        for device in SET_POINT_OF.keys() & now.by_hand:
            if self._in_force is not None and getattr(self._in_force, SET_POINT_OF[device]) is not None:
                self._left_alone_until_s[device] = now.at_s + MANUAL_OVERRIDE_S
                self._in_force = replace(self._in_force, **{SET_POINT_OF[device]: None})

    def _is_left_alone(self, device: str, now: Telemetry) -> bool:
        return device in now.by_hand or now.at_s < self._left_alone_until_s.get(device, 0)

    def _count_car(self, before: Telemetry | None, now: Telemetry) -> None:
        """Add up the car's charged energy. In doubt count too little, so that it charges early, not late."""
        unseen_s = 0 if self._car_seen_s is None else now.at_s - self._car_seen_s
        if now.car_is_plugged_in is not None:
            self._car_seen_s = now.at_s
        if now.car_is_plugged_in is False or unseen_s > TRIP_S:
            self._car_wh = 0.0
        elif before is not None and 0 < now.at_s - before.at_s <= self._timeout_s:
            self._car_wh += (
                max(min(before.car_w or 0.0, now.car_w or 0.0), 0.0) * (now.at_s - before.at_s) / 3_600
            )

    @contextmanager
    def _failing_safe(self) -> Iterator[None]:
        """Release after any fault, also after a plug-in's bug, and keep `status` up to date."""
        try:
            yield
        except Exception as error:
            self._fault = str(error) if isinstance(error, DeviceError) else describe_unexpected(error)
            if isinstance(error, Misbehaves):
                self._pause = self._at_s + PAUSE_S, self._fault
            if self._in_force is not None:
                with suppress(Exception):  # the first fault is the one to report
                    self._release()
            if isinstance(error, DeviceError):
                raise
            raise DeviceError(self._fault) from None
        finally:
            self._report()

    def _notes(self, now: Telemetry) -> tuple[str, ...]:
        alone = [device_label(device) for device in SET_POINT_OF if self._is_left_alone(device, now)]
        pause = [self._pause[1]] if now.at_s < self._pause[0] else []
        return *(f"{each} was changed by hand, and is left alone" for each in alone), *pause, *now.notes

    def _report(self) -> None:
        notes = dict.fromkeys(filter(None, (self._fault, *(self._now.notes if self._now else ()))))
        self.status = GuardStatus(
            set_points=_unless_empty(self._in_force), notes=(*notes,), dry_run=self._dry_run
        )


def _needs_sending(allowed: SetPoints, in_force: SetPoints, at_s: int) -> bool:
    """Return whether a value has changed, or the set points in force must be renewed or end earlier."""
    is_same = replace(in_force, until_s=allowed.until_s) == allowed
    return not is_same or not (at_s + allowed.until_s) / 2 < in_force.until_s <= allowed.until_s


def _unless_empty(points: SetPoints | None) -> SetPoints | None:
    return None if points is None or points == SetPoints(until_s=points.until_s) else points


def describe_unexpected(error: Exception) -> str:
    """Describe an unexpected error by its type and line only: its text may quote a password."""
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    place = f" in {trace.tb_frame.f_globals.get('__name__')}, line {trace.tb_lineno}" if trace else ""
    return f"the link to the devices failed with {type(error).__name__}{place}; report this to its authors"
