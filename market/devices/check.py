"""The check of a home's devices: steer each for a short time, and compare with what the meter sees.

Each step requests a different power from the step before. A reading that matches must therefore be new, and a
step ends as soon as the device follows. A device that ignores a command may happen to run at the requested
power. To pass, a step therefore also needs a read-back, or a power that differs from the power in the other
mode.
"""

import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from market.agents.ports import DeviceError, Telemetry
from market.devices.check_report import CheckAction, CheckReport, CheckStep
from market.devices.compressor import shortest_s
from market.devices.guard import Guard
from market.devices.links import BATTERY, CAR, HEAT_PUMP, READ_BACK_S, SET_POINT_OF, ReadBack
from market.devices.obedience import TAPERS_SHARE, allowed_w
from market.devices.plausibility import NOISE_W, READINGS
from market.households.kinds import KINDS
from wattloom.messages import message_of

CONSENT: Final = (
    "The check charges, holds and discharges the battery, pauses and slows the car, and changes the heating"
    " or cooling within your comfort band, each for seconds to minutes. Then every device returns to its"
    " normal mode."
)

POLL_S: Final = 1.0
SPARE_S: Final = 30
"""Extra time that a check step waits after a device's delay and reading interval, in real seconds."""

SHARES: Final = (0.4, 0.7)
"""Powers to try, as shares of the rating. The check uses the one further from the battery's own power."""

ABOVE_RESERVE_SHARE: Final = 0.05

LEAST_CAR_W: Final = 4_200.0
"""6 A on three phases, below which a car may not charge; used where the model names no minimum."""


def check_devices(
    devices: Guard,
    *,
    now_s: Callable[[], int] = lambda: int(time.time()),
    tell: Callable[[CheckReport], None] = lambda _: None,
    stop: threading.Event | None = None,
) -> CheckReport:
    """Check each device that can be steered, store which have passed, and leave all in normal mode.

    Ask the family first, with `CONSENT`. `now_s` is the agent's clock, and `tell` gets the report at each
    change. Raises `DeviceError` only if the check cannot start.
    """
    with devices.checking():
        run = _CheckRun(devices, now_s, tell, stop or threading.Event())
        run.check_all()
    report = replace(run.report, is_running=False, doing=None)
    tell(report)
    return report


class DeviceCheck:
    """Runs the device check in a thread, for a page to start and poll; `report` is None until it starts."""

    def __init__(self, devices: Guard, now_s: Callable[[], int] = lambda: int(time.time())) -> None:
        self._devices = devices
        self._now_s = now_s
        self._lock = threading.Lock()
        self._stop = threading.Event()
        self._thread: threading.Thread | None = None
        self.report: CheckReport | None = None

    def start(self) -> None:
        """Start a check, unless one is running."""
        with self._lock:
            if self._thread is None or not self._thread.is_alive():
                self.report = CheckReport()
                self._stop = threading.Event()
                self._thread = threading.Thread(target=self._run, name="check", daemon=True)
                self._thread.start()

    def cancel(self) -> None:
        """Stop a running check, and wait until it has released the devices."""
        with self._lock:
            self._stop.set()
            if self._thread is not None:
                self._thread.join()

    def _run(self) -> None:
        def keep(report: CheckReport) -> None:
            self.report = report

        try:
            check_devices(self._devices, now_s=self._now_s, tell=keep, stop=self._stop)
        except DeviceError as error:
            steps = [
                CheckStep(
                    device=each, action="release", verdict="skipped", reason="error", detail=message_of(error)
                )
                for each in self._devices.devices()
            ]
            keep(CheckReport(steps=tuple(steps)))
        finally:
            keep(replace(self.report or CheckReport(), is_running=False, doing=None))


class _CheckRun:
    def __init__(
        self,
        guard: Guard,
        now_s: Callable[[], int],
        tell: Callable[[CheckReport], None],
        stop: threading.Event,
    ) -> None:
        self._guard = guard
        self._now_s = now_s
        self._tell = tell
        self._stop = stop
        self._before, _ = guard.try_out(None, None, now_s())
        self._in_normal_mode = self._before
        steered = {each: guard.traits[each] for each in guard.devices() if guard.traits[each].is_steered}
        self.report = CheckReport(traits=steered)

    def check_all(self) -> None:
        for device in self.report.traits:
            verdicts = set()
            for step in self._steps(device):
                verdicts.add(step.verdict)
                self._show(steps=(*self.report.steps, step), doing=None)
            if "failed" in verdicts or verdicts == {"passed"}:  # a skipped check leaves an earlier result
                self._guard.note_check(device, has_passed="failed" not in verdicts)

    def _show(self, **changes: object) -> None:
        self.report = replace(self.report, **changes)
        self._tell(self.report)

    def _steps(self, device: str) -> Iterator[CheckStep]:
        first_actions: dict[str, CheckAction] = {BATTERY: "charge", CAR: "pause"}
        first = first_actions.get(device, "heat")
        try:
            self._before, _ = self._guard.try_out(device, None, self._now_s())
        except DeviceError as error:
            yield CheckStep(
                device=device, action=first, verdict="failed", reason="error", detail=message_of(error)
            )
            return
        if device == HEAT_PUMP and self._before.is_cooling:
            first = "cool"
        if reason := self._obstacle(device, self._before):
            yield CheckStep(device=device, action=first, verdict="skipped", reason=reason)
            return
        self._in_normal_mode = self._before
        for action, value in self._plan(device, self._before):
            step = self._try(device, action, value)
            if device == HEAT_PUMP and step.reason == "unconfirmed":
                step = self._try_other_target(step, self._targets_c(self._in_normal_mode)[-1])
            yield step
            if step.verdict != "passed":
                break
        if step.reason in ("stopped", "error"):  # the guard releases it, and there is nothing to watch
            with suppress(DeviceError):
                self._guard.try_out(None, None, self._now_s())
        else:
            yield self._try(device, "release", None)

    def _try_other_target(self, step: CheckStep, target_c: float) -> CheckStep:
        """Retry a thermostat with the other end of the comfort band.

        Its usual target may already be the first end, in which case the first attempt changed nothing.
        """
        other = self._try(step.device, step.action, target_c)
        return step if other.reason == "unconfirmed" else other

    def _targets_c(self, now: Telemetry) -> tuple[float, ...]:
        """Return the ends of the comfort band, first the one that makes the heat pump work; empty if none."""
        pump = self._guard.household.heat_pump
        if pump is None or (band := pump.band(is_cooling=now.is_cooling)) is None:
            return ()
        return (band.low_c, band.high_c) if now.is_cooling else (band.high_c, band.low_c)

    def _obstacle(self, device: str, now: Telemetry) -> str:
        if self._stop.is_set():
            return "stopped"
        needed = {BATTERY: (now.battery_w, now.stored_wh), CAR: (now.car_w,), HEAT_PUMP: (now.indoor_c,)}
        if None in needed[device]:
            return "no_reading"
        if device in now.by_hand or (device == HEAT_PUMP and not self._targets_c(now)):
            return "by_hand"
        if device == BATTERY and (battery := self._guard.household.battery) is not None:
            share = (now.stored_wh or 0.0) / (1_000 * battery.capacity_kwh)
            return "" if battery.reserve_share + ABOVE_RESERVE_SHARE <= share <= 1 - TAPERS_SHARE else "level"
        is_charging = now.car_is_plugged_in and (now.car_w or 0.0) > 2 * NOISE_W
        return "not_charging" if device == CAR and not is_charging else ""

    def _plan(self, device: str, now: Telemetry) -> list[tuple[CheckAction, float]]:
        home, traits = self._guard.household, self._guard.traits[device]
        if device == BATTERY and home.battery is not None:
            powers_w = [1_000 * home.battery.power_kw * each for each in SHARES]
            charge_w, discharge_w = (
                max((sign * each for each in powers_w), key=lambda watts: _distance(watts, now.battery_w))
                for sign in (1, -1)
            )
            steps: list[tuple[CheckAction, float]] = [("charge", charge_w), ("hold", 0.0)]
            return [*steps, ("discharge", discharge_w)] if traits.can_discharge else steps
        if device == CAR and home.car is not None:
            least_w = max(home.car.least_w, traits.min_w) or LEAST_CAR_W
            rated_w = 1_000 * home.car.power_kw
            return [("pause", 0.0), ("charge", min(max(rated_w / 2, least_w), rated_w))]
        return [("cool" if now.is_cooling else "heat", self._targets_c(now)[0])]

    def _try(self, device: str, action: CheckAction, value: float | None) -> CheckStep:
        """Apply a set point until several readings confirm that the device follows it, or time runs out."""
        self._show(doing=(device, action))
        traits = self._guard.traits[device]
        began_s = self._real_s()
        step = CheckStep(device=device, action=action, verdict="failed", asked=value)
        agreeing = 0
        least_s = self._thermostat_s() if device == HEAT_PUMP and value is not None else 0
        while True:
            try:
                now, asked = self._guard.try_out(device, value, self._now_s())
                read_back = self._guard.read_back(device, is_release=value is None)
            except DeviceError as error:
                return replace(step, reason="error", detail=message_of(error))
            if device == HEAT_PUMP and now.is_cooling != self._in_normal_mode.is_cooling:
                return replace(step, verdict="skipped", reason="stopped")
            if value is not None and not _is_enough(device, asked, value):
                return replace(
                    step, verdict="skipped", reason="by_hand" if device in now.by_hand else "limit"
                )
            step = self._judged(replace(step, asked=asked, after_s=round(self._real_s() - began_s)), now)
            step = replace(step, reason=step.reason or self._doubt(step, now, read_back))
            agreeing = 0 if step.reason else agreeing + 1
            has_passed = agreeing >= READINGS and step.after_s >= least_s
            if has_passed or (step.reason and step.after_s > traits.delay_s + traits.reading_s + SPARE_S):
                self._before = now
                if step.reason == "unconfirmed":
                    return replace(step, verdict="skipped")
                return replace(step, verdict="passed") if has_passed else step
            if self._stop.wait(POLL_S):
                return replace(step, verdict="skipped", reason="stopped")

    def _thermostat_s(self) -> float:
        """Return how long a thermostat keeps a target: for the read-back, and for its minimum run time."""
        traits, pump = self._guard.traits[HEAT_PUMP], self._guard.household.heat_pump
        # A thermostat may show a target at first, and drop it when its integration next reads the device.
        read_back_s = max(READ_BACK_S, traits.delay_s + traits.reading_s if traits.profile else 0)
        run_s = 0 if pump is None else shortest_s(pump, is_cooling=self._in_normal_mode.is_cooling)[0]
        return max(read_back_s + 2 * POLL_S, run_s / self._guard.pace)

    def _real_s(self) -> float:
        return self._now_s() / self._guard.pace

    def _judged(self, step: CheckStep, now: Telemetry) -> CheckStep:
        """Add a reading's figures to a check step, with a failure reason if they are not as expected."""
        if step.device == HEAT_PUMP:
            return replace(step, reason="")
        power_w, before_w = (getattr(each, SET_POINT_OF[step.device]) for each in (now, self._before))
        if power_w is None:
            return replace(step, reason="no_reading")
        moved_w = power_w - (before_w or 0.0)
        meter_w = moved_w + _use_w(now) - _use_w(self._before)
        low_w, high_w = self._expected_w(step, now)
        if not low_w <= power_w <= high_w:
            reason = "not_normal" if step.asked is None else "power"
        else:
            reason = "meter" if abs(meter_w - moved_w) > max(abs(moved_w) / 2, NOISE_W) else ""
        if step.asked is None:  # in normal mode a battery's power would reveal the home's consumption
            return replace(step, reason="" if reason == "meter" else reason)
        return replace(
            step, reason=reason, measured_w=round(power_w, -2) + 0.0, meter_change_w=round(meter_w, -2) + 0.0
        )

    def _doubt(self, step: CheckStep, now: Telemetry, read_back: ReadBack) -> str:
        """Return why a step is unconfirmed although the measured power matches; empty if it is confirmed."""
        if read_back != "none":
            return "not_shown" if read_back == "pending" else ""
        other = self._before if step.asked is None else self._in_normal_mode
        if step.device == HEAT_PUMP:
            risen_w = (now.heat_pump_w or 0.0) - (other.heat_pump_w or 0.0)
            moved_w = -risen_w if step.asked is None else risen_w
        elif step.device == BATTERY and step.asked is not None:
            moved_w = abs((now.battery_w or 0.0) - self._normal_battery_w(now))
        else:
            field = SET_POINT_OF[step.device]
            moved_w = abs((getattr(now, field) or 0.0) - (getattr(other, field) or 0.0))
        return "" if moved_w > NOISE_W else "unconfirmed"

    def _normal_battery_w(self, now: Telemetry) -> float:
        """Return the power with which the battery would balance the home."""
        battery = self._guard.household.battery
        rated_w = 0.0 if battery is None else 1_000 * battery.power_kw
        return min(max((now.battery_w or 0.0) - now.grid_w, -rated_w), rated_w)

    def _expected_w(self, step: CheckStep, now: Telemetry) -> tuple[float, float]:
        home, traits = self._guard.household, self._guard.traits[step.device]
        if step.asked is not None:
            low_w, high_w = allowed_w(step.device, step.asked, now, home, traits)
            # In daily use a device may stop by itself, but here it must show that it moves.
            if step.asked > 0:
                return max(low_w, NOISE_W), high_w
            return low_w, min(high_w, -NOISE_W) if step.asked < 0 else high_w
        if step.device == CAR:
            return NOISE_W, math.inf
        normal_w = self._normal_battery_w(now)
        slack_w = max(NOISE_W, abs(normal_w) / 2)
        return normal_w - slack_w, normal_w + slack_w


def _is_enough(device: str, allowed: float | None, wanted: float) -> bool:
    """Tell whether the limits leave a set point that is large enough for the check.

    A car needs the full wanted power, because it may not charge with less.
    """
    if allowed is None or device == HEAT_PUMP:
        return allowed is not None
    return abs(allowed) >= (wanted if device == CAR else min(abs(wanted), 3 * NOISE_W))


def _use_w(now: Telemetry) -> float:
    """Return the home's own use as the readings imply it; negative if they contradict each other."""
    return now.grid_w + now.sun_w - sum(each.power_w(now) or 0.0 for each in KINDS)


def _distance(power_w: float, other_w: float | None) -> float:
    """Return the relative difference of two powers, capped at 0.5, which is enough to tell them apart."""
    return min(abs(power_w - (other_w or 0.0)) / abs(power_w), 0.5)
