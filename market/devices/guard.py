"""The safety guard, through which every command from an agent to a real device passes, on any link."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import tzinfo
from operator import attrgetter
from typing import TYPE_CHECKING, Final, TypeVar, TypeVarTuple, cast

import msgspec
from msgspec.structs import replace

from market.agents.ports import DeviceError, Devices, Forecasting, SetPoints, Starting, Telemetry, Weather
from market.agents.wording import distinct
from market.devices.back_off import PAUSE_S, BackOff
from market.devices.budgets import Budgets
from market.devices.compressor import Compressor
from market.devices.level import UnseenDischarge, lowered
from market.devices.links import (
    BATTERY,
    CAR,
    CLOCKS_MAY_DIFFER_S,
    COOLING,
    HEAT_PUMP,
    MANUAL_OVERRIDE_S,
    SET_POINT_OF,
    DeviceFaults,
    DeviceTraits,
    ReadBack,
    device_label,
)
from market.devices.obedience import Obedience, describe_power, describe_set_point
from market.devices.other_batteries import OtherBatteries
from market.devices.plausibility import Plausibility, frozen_powers, too_old
from market.devices.record import DeviceRecord
from market.devices.remedies import in_addon
from market.devices.safety_limits import within_limits
from wattloom.logs import log
from wattloom.messages import Message, Text, join_messages, message_of

if TYPE_CHECKING:
    from market.households.appliances import Appliance
    from market.households.household import Household

Arguments = TypeVarTuple("Arguments")
Result = TypeVar("Result")

DEAD_BAND: Final = {BATTERY: 50.0, CAR: 50.0, HEAT_PUMP: 0.2}
"""Smaller changes of a set point, in W or K, are not sent."""

OUTAGE_S: Final = 900
"""Length of an outage that must not drain the reserve of a battery without its own timeout, real seconds."""

TRIP_S: Final = 1_800
"""After a longer gap in a car's telemetry, assume that it was away and reset its charged energy."""

_USUAL_TRAITS: Final = dict.fromkeys(SET_POINT_OF, DeviceTraits())
_set_point_values: Final = attrgetter(*SET_POINT_OF.values())
_NORMAL_MODE: Final = (None,) * len(SET_POINT_OF)


class GuardStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The set points in force (None: every device is in its normal mode), and notes for the family.

    Fields
    ------
    measured_w : the power of each device that does something else than its set point, after its delay
    unchecked : devices that have not passed `wattloom home check`
    is_cooling : the heat pump's set point is for cooling
    """

    set_points: SetPoints | None = None
    notes: tuple[Text, ...] = ()
    dry_run: bool = False
    measured_w: dict[str, float] = {}
    unchecked: tuple[str, ...] = ()
    is_cooling: bool = False

    def __str__(self) -> str:
        points = self.set_points or SetPoints(until_s=0)
        parts = list[str]()
        for device, power_w in ((BATTERY, points.battery_w), (CAR, points.car_w)):
            if power_w is not None:
                does = (
                    f" (but it {describe_power(device, self.measured_w[device])})"
                    if device in self.measured_w
                    else ""
                )
                parts.append(f"{describe_set_point(device, power_w)}{does}")
        if points.heat_pump_c is not None:
            parts.append(f"{'cool' if self.is_cooling else 'heat'} to {points.heat_pump_c:.1f} °C")
        done = ", ".join(parts) or "leave the devices in their normal mode"
        return f"Would {done}" if self.dry_run else done[0].upper() + done[1:]


class Guard:
    """Wraps a device link to enforce the home's limits; restores normal mode at start, stop and faults.

    A fault of one device releases that device alone, and leaves it out for a while.

    Parameters
    ----------
    household : its limits; the attribute may be replaced at any time
    timeout_s : longest lifetime of a set point, in real seconds
    dry_run : read, and only show in `status` what would be sent
    car_wh : energy charged into the car since it was plugged in
    pace : the agent's seconds per real second
    record : stores the write budgets, the passed checks and the battery's level. Without a record, devices
        are steered without a check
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
        record: DeviceRecord | None = None,
    ) -> None:
        self.link = link
        self.household = household
        self._zone = zone
        self._dry_run = dry_run
        self._car_wh = car_wh
        self.pace = pace
        self._timeout_s = round(timeout_s * pace)
        self._plausibility = Plausibility(pace)
        self._obedience = Obedience(pace)
        self._record = record
        self._budgets = Budgets(record, pace)
        self._unseen = UnseenDischarge(None if dry_run else record, pace)
        self._others = OtherBatteries(pace)
        self._compressor = Compressor()
        self._is_cooling = False
        self._in_other_mode: tuple[str, ...] = ()
        self._now: Telemetry | None = None
        self._in_force: SetPoints | None = None
        self._release_due_s: int | None = 0
        self._left_alone_until_s: dict[str, int] = {}
        self._pauses: dict[str, BackOff] = {}  # only for devices that have had a fault
        self._link_pause = BackOff(60, PAUSE_S, spared=2, forgets_s=3_600)
        self._fault: Text = ""
        self._at_s = 0
        self._car_seen_s: int | None = None
        self._lock = threading.RLock()
        self._is_checking = False
        self._is_closed = False
        self.traits = _USUAL_TRAITS.copy()
        self.status = GuardStatus(dry_run=dry_run)

    @property
    def is_released(self) -> bool:
        """Whether no set point is in force and no release is pending."""
        return self._in_force is None and self._release_due_s is None

    def read(self, at_s: int) -> Telemetry:
        """Return telemetry that is plausible; otherwise release the devices and raise `DeviceError`."""
        return self._fail_safe(self._read, at_s)

    def _read(self, at_s: int) -> Telemetry:
        before, self._now = self._now, None
        before_s, self._at_s = self._at_s, at_s
        if at_s < before_s - CLOCKS_MAY_DIFFER_S * self.pace:
            raise DeviceError(
                "the clock went back by %(minutes)s minutes; check the time", minutes=(before_s - at_s) // 60
            )
        battery_set_w = None if self._dry_run or self._in_force is None else self._in_force.battery_w
        due_s = self._release_due_s if self._in_force is None else self._in_force.until_s
        if due_s is not None and due_s <= at_s:
            self._release()
        now = self.link.read(at_s)
        self._is_cooling = now.is_cooling
        self._in_other_mode = now.in_other_mode
        self._ask_traits()
        self._note_manual_overrides(now)
        self._others.observe(now, None if self._is_checking else battery_set_w)
        self._plausibility.check(now, self.household)
        if (battery := self.household.battery) is not None:
            # After a fault, the battery's release may have failed.
            gap_s = 0 if before is None else self._timeout_s
            self._unseen.count(now, battery, battery_set_w, gap_s=gap_s)
        if faults := self._faults_in(now):
            self._leave_out(faults)
        self._count_car(before, now)
        if (pump := self.household.heat_pump) is not None:
            self._compressor.observe(pump, now, self._in_force.heat_pump_c if self._in_force else None)
        self._now = self._annotated(now)
        is_news = len(self._now.notes) > len(before.notes if before else ())
        if is_news and not self._is_checking:  # a check reports by itself
            log.warning(str(join_messages(self._now.notes)), home=self.household.home)
        if before is None:
            self._fault = ""
        return self._now

    def devices(self) -> list[str]:
        """Return the names of the devices that the household has."""
        return [device for device in SET_POINT_OF if getattr(self.household, device) is not None]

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
        self._fail_safe(self._apply, set_points)

    def _apply(self, set_points: SetPoints) -> None:
        if (now := self._now) is not None and not self._is_checking:
            self._put_in_force(self._allowed(set_points, now))

    def check_start(self, appliance: Appliance) -> int | None:
        """Raise `DeviceError` if an appliance cannot be started now; return its last start, if known."""
        with self._starting() as link:
            return link.check_start(appliance)

    def start(self, appliance: Appliance) -> None:
        """Start an appliance."""
        with self._starting() as link:
            link.start(appliance)

    def release(self) -> None:
        """Return every device to its normal mode; if that fails, a later `read` tries again."""
        self._fail_safe(self._release_or_raise)

    def _release_or_raise(self) -> None:
        if not self._is_checking and (faults := self._release()):
            raise DeviceFaults(faults)

    def close(self) -> None:
        """Release the devices as far as they can be reached, and end the link."""
        with self._lock:
            was_steering, self._is_checking, self._is_closed = self._in_force is not None, False, True
            try:
                self.release()
            except DeviceError as error:
                if was_steering:
                    log.warning("set points are left to expire", home=self.household.home, reason=str(error))
            self._unseen.store()
            self.link.close()

    @contextmanager
    def checking(self) -> Iterator[None]:
        """Give the device check sole control through `try_out`; `apply` and `release` do nothing then."""
        with self._lock:
            if self._dry_run or self._is_checking or self._is_closed:
                raise DeviceError("no check can start in a dry run, during another, or after the stop")
            self._is_checking, self._link_pause = True, BackOff(60, PAUSE_S, spared=2, forgets_s=3_600)
            self._pauses = {}
        try:
            yield
        finally:
            with self._lock, suppress(DeviceError):  # a failed release stays pending
                self._is_checking = False
                if not self._is_closed:
                    self.release()

    def try_out(self, device: str | None, value: float | None, at_s: int) -> tuple[Telemetry, float | None]:
        """Steer one device (or none) for the check; return the reading and the set point in force."""
        with self._lock:
            if not self._is_checking:
                raise DeviceError("the agent has stopped")
            now = self.read(max(at_s, self._at_s))
            if device is None:
                self._fail_safe(self._put_in_force, None)
                return now, None
            wanted = SetPoints(until_s=now.at_s + self._timeout_s, **{SET_POINT_OF[device]: value})
            # A check takes only a few minutes, so it cannot make a car late.
            allowed = within_limits(wanted, now, self.household, zone=self._zone, car_wh=float("inf"))
            is_free = not (self._pause_reason(device, now.at_s) or self._is_left_alone(device, now))
            self._fail_safe(self._put_in_force, _unless_empty(allowed) if is_free else None)
            if reason := self._pause_reason(device, now.at_s):
                raise DeviceError(reason)
            return now, getattr(self._in_force, SET_POINT_OF[device], None)

    def read_back(self, device: str, *, is_release: bool) -> ReadBack:
        """For a check: return whether a device shows the last command."""

        def ask_link() -> ReadBack:
            ask = getattr(self.link, "read_back", None)
            return "shown" if ask is None else cast("ReadBack", ask(device, is_release=is_release))

        return self._fail_safe(ask_link)

    def note_check(self, device: str, *, has_passed: bool) -> None:
        """Store the result of a device's check."""

        def store() -> None:
            if self._record is not None:
                self._record.note_check(self._checked_as(device), self.traits[device], has_passed=has_passed)

        self._fail_safe(store)

    def _annotated(self, now: Telemetry) -> Telemetry:
        """Add to a reading which devices are left out or have a write budget, and the notes."""
        left_out: tuple[str, ...] = ()
        budgeted: tuple[str, ...] = ()
        for device in self.devices():
            if self._is_checking or self._is_left_out(device):
                left_out += (device,)
            if self.traits[device].writes_per_day is not None:
                budgeted += (device,)
        frozen = frozen_powers(now)
        notes = (*self._notes(now, left_out), *frozen.values())
        # A link knows only what it has heard of, but the home's settings say that there is a battery.
        expected = ("battery_w", "stored_wh") if self.household.battery else ()
        silent = [each for each in expected if getattr(now, each) is None and each not in now.unavailable]
        return replace(
            now,
            unavailable=(*now.unavailable, *silent, *frozen),
            sun_w=max(now.sun_w, 0.0),
            notes=notes,
            left_out=left_out,
            budgeted=budgeted,
            short_of_writes=self._budgets.running_low(now.at_s, self.traits),
        )

    def _ask_traits(self) -> None:
        ask = getattr(self.link, "traits", None)
        self.traits = _USUAL_TRAITS.copy() if ask is None else _USUAL_TRAITS | dict(ask())
        if (battery := self.household.battery) is not None and battery.has_modes_only:
            self.traits[BATTERY] = replace(self.traits[BATTERY], has_power=False, can_discharge=False)

    def _faults_in(self, now: Telemetry) -> dict[str, Text]:
        faults = self._obedience.judge(now, self.household, self.traits)
        if old := too_old(now):
            return {device: old for device in self.devices() if self.traits[device].is_steered}
        return now.faults if self._is_checking else faults | now.faults  # a check judges by itself

    def _allowed(self, wanted: SetPoints, now: Telemetry) -> SetPoints | None:
        if wanted.until_s <= now.at_s or self._link_pause.reason(now.at_s):
            return None
        if wanted.until_s > now.at_s + self._timeout_s:
            wanted = replace(wanted, until_s=now.at_s + self._timeout_s)
        for device, field in SET_POINT_OF.items():
            new = getattr(wanted, field)
            if new is None:
                continue
            old = getattr(self._in_force, field, None)
            if self._is_left_alone(device, now) or self._is_left_out(device) or self._is_in_vain(device, new):
                wanted = replace(wanted, **{field: None})
            elif new and old is not None and abs(new - old) < DEAD_BAND[device]:
                wanted = replace(wanted, **{field: old})
        if (pump := self.household.heat_pump) is not None and wanted.heat_pump_c is not None:
            old_c = self._in_force.heat_pump_c if self._in_force else None
            if self._compressor.must_wait(pump, now, wanted.heat_pump_c, old_c):
                wanted = replace(wanted, heat_pump_c=old_c)
        allowed = self._limited(wanted, now)
        if self.traits == _USUAL_TRAITS:  # no device has a write budget
            return _unless_empty(allowed)
        counted = lowered(now, self._unseen.counted_wh)
        afforded = self._budgets.afford(allowed, self._in_force, counted, self.household, self.traits)
        # The limits have priority over the budget: a set point that is kept to save a write must still
        # respect them.
        return _unless_empty(allowed if afforded == allowed else self._limited(afforded, now))

    def _is_in_vain(self, device: str, value: float | None) -> bool:
        if device == CAR:
            return bool(value) and self._obedience.is_car_idle
        return (value or 0.0) < 0 and not self.traits[device].can_discharge

    def _limited(self, wanted: SetPoints, now: Telemetry) -> SetPoints:
        """Clamp set points to the limits.

        A discharge must preserve the reserve even if the battery is at the lowest level that it could have by
        now.
        """
        if _unless_empty(wanted) is None:  # limits never take a device out of its normal mode
            return wanted
        wanted = self._others.limited(wanted, now)
        if (wanted.battery_w or 0.0) >= 0:
            return self._clamped(wanted, now)
        counted = lowered(now, self._unseen.counted_wh)
        points = self._clamped(wanted, lowered(counted, self._unseen.possible_wh))
        if not points.battery_w and self._clamped(wanted, counted).battery_w:
            # Release the battery: in normal mode its level changes, which shows the true level.
            return replace(points, battery_w=None)
        return points

    def _clamped(self, wanted: SetPoints, now: Telemetry) -> SetPoints:
        battery = self.traits[BATTERY]
        lag_s = min(now.ages_s.get("stored_wh", 0.0), battery.reading_s) + OUTAGE_S * (
            not battery.has_timeout
        )
        if self.pace > 1:  # on a fast clock, 15 real minutes would be days
            lag_s = min(lag_s * self.pace, 5 * self._timeout_s)
        points = within_limits(wanted, now, self.household, zone=self._zone, car_wh=self._car_wh, lag_s=lag_s)
        # The home's model may not name the minimum, below which the link pauses the charger.
        return replace(points, car_w=0.0) if 0 < (points.car_w or 0) < self.traits[CAR].min_w else points

    def _put_in_force(self, points: SetPoints | None) -> None:
        if points is None:
            if self._in_force is not None:
                self._release()
        elif self._in_force is None or _needs_sending(points, self._in_force, self._at_s):
            self._send(points)
        self._fault = ""

    def _send(self, points: SetPoints) -> None:
        self._budgets.spend(self._at_s, self._in_force, points, self.traits, stores=not self._dry_run)
        self._in_force = points
        if not self._dry_run:
            self._obedience.note(self._at_s, points)
            try:
                self.link.apply(points)
            except DeviceFaults as error:
                self._leave_out(error.reasons)

    def _release(self) -> Mapping[str, Text]:
        """Release all devices, and return an error message for each device that refuses."""
        self._budgets.spend(self._at_s, self._in_force, None, self.traits, stores=False)
        self._in_force, self._release_due_s = None, 0
        self._obedience.note(self._at_s, None)
        try:
            if not self._dry_run:
                self.link.release()
        except DeviceFaults as error:
            self._release_due_s = self._at_s + PAUSE_S
            self._leave_out(error.reasons)
            return error.reasons
        self._release_due_s = None
        return {}

    def _leave_out(self, faults: Mapping[str, Text]) -> None:
        """Begin a pause for each of these devices, and release those that are steered."""
        for device, reason in faults.items():
            self._pauses.setdefault(device, BackOff()).fail(self._at_s, reason)
        if faults and self._in_force is not None:
            others = replace(self._in_force, **{SET_POINT_OF[device]: None for device in faults})
            if others != self._in_force:
                self._put_in_force(_unless_empty(others))

    def _pause_reason(self, device: str, at_s: int) -> Text:
        return self._pauses[device].reason(at_s) if device in self._pauses else ""

    def _is_left_out(self, device: str) -> bool:
        if self._pause_reason(device, self._at_s):
            return True
        return not self.traits[device].is_steered or self._awaits_check(device)

    def _is_unchecked(self, device: str) -> bool:
        traits = self.traits[device]
        record = self._record
        name = self._checked_as(device)
        if record is not None and device in self._in_other_mode and record.has_any_pass(COOLING):
            return False  # an air conditioner that is off may never be used for heating
        return record is not None and traits.is_steered and not record.has_passed(name, traits)

    def _checked_as(self, device: str) -> str:
        """Return the name under which a device's check is stored: heating and cooling each have their own."""
        pump = self.household.heat_pump
        return COOLING if device == HEAT_PUMP and self._is_cooling and pump and pump.cooling else device

    def _awaits_check(self, device: str) -> bool:
        if self._record is None:
            return False
        needs_check = bool(self.traits[device].profile) or self._checked_as(device) == COOLING
        return needs_check and not self._dry_run and self._is_unchecked(device)

    def _note_manual_overrides(self, now: Telemetry) -> None:
        for device in now.handed_back:
            self._left_alone_until_s.pop(device, None)
        if not now.by_hand:
            return
        for device in SET_POINT_OF.keys() & now.by_hand:
            if self._in_force is not None and getattr(self._in_force, SET_POINT_OF[device]) is not None:
                if device not in now.in_other_mode:
                    self._left_alone_until_s[device] = now.at_s + MANUAL_OVERRIDE_S
                self._in_force = replace(self._in_force, **{SET_POINT_OF[device]: None})
                self._obedience.note(now.at_s, self._in_force)

    def _is_left_alone(self, device: str, now: Telemetry) -> bool:
        return device in now.by_hand or now.at_s < self._left_alone_until_s.get(device, 0)

    def _count_car(self, before: Telemetry | None, now: Telemetry) -> None:
        """Add up the energy charged into the car. If in doubt, count less, so that the car is not late."""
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
    def _starting(self) -> Iterator[Starting]:
        """Yield the link for a start. An appliance's fault leaves the other devices as they are."""
        link: object = self.link
        with self._lock:
            if self._dry_run or self._is_checking or self._is_closed:
                raise DeviceError("nothing is started in a dry run, during a check, or after the stop")
            if not isinstance(link, Starting):
                raise DeviceError("the link to your devices cannot start appliances")
            try:
                yield link
            except DeviceError:
                raise
            except Exception as error:  # noqa: BLE001 - a plug-in's bug
                raise DeviceError(describe_unexpected(error)) from None

    def _fail_safe(self, work: Callable[[*Arguments], Result], *arguments: *Arguments) -> Result:
        """Call `work`, and release the devices on any error, even a plug-in's bug; then update `status`."""
        with self._lock:
            try:
                return work(*arguments)
            except Exception as error:
                self._fault = (
                    message_of(error) if isinstance(error, DeviceError) else describe_unexpected(error)
                )
                if self._in_force is not None:
                    self._link_pause.fail(self._at_s, self._fault)
                    with suppress(Exception):  # the first fault is the one to report
                        self._release()
                if isinstance(error, DeviceError):
                    raise
                raise DeviceError(self._fault) from None
            finally:
                self._report()

    def _notes(self, now: Telemetry, left_out: tuple[str, ...]) -> tuple[Text, ...]:
        notes: list[Text] = []
        if now.by_hand or self._left_alone_until_s:
            notes += [
                Message("%(device)s was changed by hand, and is left alone", device=device_label(device))
                for device in SET_POINT_OF
                if self._is_left_alone(device, now) and device not in now.in_other_mode
            ]
        for device in left_out:
            if self._awaits_check(device):
                label = device_label(self._checked_as(device))
                check = in_addon(
                    Message("the check under “Set-up”"), otherwise=Message("`wattloom home check`")
                )
                notes.append(
                    Message(
                        "%(device)s is not steered until it has passed %(check)s", device=label, check=check
                    )
                )
        notes += self._pause_notes()
        notes += self._others.notes(now.at_s)
        if (battery := self.household.battery) is not None:
            notes += self._unseen.notes(battery, self.traits[BATTERY].reading_s)
        return (*notes, *now.notes)

    def _pause_notes(self) -> list[Text]:
        reason = self._link_pause.reason(self._at_s)
        notes = [reason] if reason else []
        if self._pauses:
            for device in SET_POINT_OF:
                reason = self._pause_reason(device, self._at_s)
                if reason:
                    notes.append(
                        Message(
                            "%(reason)s (%(device)s is left out for now)",
                            reason=reason,
                            device=device_label(device),
                        )
                    )
        return notes

    def _report(self) -> None:
        notes = self._now.notes if self._now else ()
        pause_notes = self._pause_notes()
        if self._fault or notes or pause_notes:
            notes = tuple(distinct((self._fault, *notes, *pause_notes)))
        self.status = GuardStatus(
            set_points=_unless_empty(self._in_force),
            notes=notes,
            dry_run=self._dry_run,
            measured_w=self._obedience.differing,
            unchecked=() if self._record is None else tuple(filter(self._is_unchecked, self.devices())),
            is_cooling=self._is_cooling,
        )


def _needs_sending(allowed: SetPoints, in_force: SetPoints, at_s: int) -> bool:
    """Return whether a value has changed, or the set points in force must be renewed or end earlier."""
    is_same = _set_point_values(in_force) == _set_point_values(allowed)
    return not is_same or not (at_s + allowed.until_s) / 2 < in_force.until_s <= allowed.until_s


def _unless_empty(points: SetPoints | None) -> SetPoints | None:
    return None if points is None or _set_point_values(points) == _NORMAL_MODE else points


def describe_unexpected(error: Exception) -> Message:
    """Describe an unexpected error by its type and line only: its text may quote a password."""
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    kind = type(error).__name__
    if trace is None:
        return Message("the link to the devices failed with %(kind)s; report this to its authors", kind=kind)
    return Message(
        "the link to the devices failed with %(kind)s in %(module)s, line %(line)s; report "
        "this to its authors",
        kind=kind,
        module=trace.tb_frame.f_globals.get("__name__"),
        line=trace.tb_lineno,
    )
