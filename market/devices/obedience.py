"""Check from a device's measured power whether it follows its set points."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from market.devices.links import BATTERY, CAR, SET_POINT_OF, DeviceTraits, device_label
from market.devices.plausibility import NOISE_W, Doubts
from market.devices.remedies import run_check
from wattloom.messages import Message, Text, figure

if TYPE_CHECKING:
    from market.agents.ports import SetPoints, Telemetry
    from market.households.household import Household

LASTS_S: Final = 120
"""Real seconds for which a device may miss its set point, in addition to its delay and its reading's age."""

TOLERANCE: Final = 0.15
"""Share by which the measured power may exceed the set point, to allow for losses and grid voltage."""

LEAST_SHARE: Final = 0.5
"""Share of its set point that a battery must reach. A cold or warm one gives less than its rating."""

TAPERS_SHARE: Final = 0.1
"""A battery may stop by itself if it is within this share of its capacity from full or from its reserve."""


def allowed_w(
    device: str, set_point_w: float, now: Telemetry, household: Household, traits: DeviceTraits
) -> tuple[float, float]:
    """Return the lowest and the highest measured power that count as following a set point."""
    slack_w = max(NOISE_W, TOLERANCE * abs(set_point_w))
    low_w, high_w = set_point_w - slack_w, set_point_w + slack_w
    if device == CAR or (battery := household.battery) is None:
        return -math.inf, high_w  # a car takes less when it is nearly full, or has fewer phases
    share = (now.stored_wh or 0.0) / (1_000 * battery.capacity_kwh)
    if set_point_w > 0:
        least_w = min(low_w, LEAST_SHARE * set_point_w if traits.has_power else NOISE_W)
        low_w = -NOISE_W if share > 1 - TAPERS_SHARE else least_w
        high_w = high_w if traits.has_power else math.inf
    elif set_point_w < 0:
        shares_inverter = now.sun_w - set_point_w > 1_000 * battery.power_kw
        may_stop = shares_inverter or share < battery.reserve_share + TAPERS_SHARE
        high_w = NOISE_W if may_stop else max(high_w, LEAST_SHARE * set_point_w)
    if set_point_w >= 0 and (traits.takes_sun or not traits.has_power):
        high_w = max(high_w, (now.battery_w or 0.0) - now.grid_w + NOISE_W)
    return low_w, high_w


def describe_power(device: str, power_w: float) -> Message:
    """Say what a measured power means, such as "discharges with 5.0 kW"."""
    if abs(power_w) < 50:
        return Message("stands still") if device == BATTERY else Message("draws nothing")
    power_kw = figure(abs(power_w) / 1_000, ".1f")
    if power_w > 0:
        return Message("charges with %(power_kw)s kW", power_kw=power_kw)
    return Message("discharges with %(power_kw)s kW", power_kw=power_kw)


def describe_set_point(device: str, set_point_w: float) -> Message:
    """Say what a set point asks for, such as "pause the car"."""
    if not set_point_w:
        return Message("hold the battery") if device == BATTERY else Message("pause the car")
    label = device_label(device)
    power_kw = figure(abs(set_point_w) / 1_000, ".1f")
    if set_point_w > 0:
        return Message("charge %(device)s with %(power_kw)s kW", device=label, power_kw=power_kw)
    return Message("discharge %(device)s with %(power_kw)s kW", device=label, power_kw=power_kw)


class Obedience:
    """Checks that battery and car follow their set points; `pace` is agent seconds per real second.

    Attributes
    ----------
    differing : the measured power of each device that differs from its set point, W
    """

    def __init__(self, pace: float = 1.0) -> None:
        self._pace = pace
        self._doubts = Doubts(pace)
        self._history: dict[str, list[tuple[float, float | None]]] = {
            device: [(-math.inf, None)] for device in (BATTERY, CAR)
        }
        self._idle: tuple[int, float] | None = None
        self.differing: dict[str, float] = {}

    @property
    def is_car_idle(self) -> bool:
        """Whether the car drew no power at its set point. Normal mode then shows if it is simply full."""
        return self._idle is not None

    def note(self, at_s: int, points: SetPoints | None) -> None:
        """Record the set points that are in force from now on."""
        for device, history in self._history.items():
            if (value := getattr(points, SET_POINT_OF[device], None)) != history[-1][1]:
                history.append((at_s, value))

    def judge(
        self, now: Telemetry, household: Household, traits: Mapping[str, DeviceTraits]
    ) -> dict[str, Text]:
        """Return an error message for each device that has missed its set points for too long."""
        faults = self._judge_idle_car(now, traits[CAR])
        self.differing = {}
        for device, history in self._history.items():
            if len(history) == 1 and history[0][1] is None and not self._doubts.are_open:
                continue  # it has long been in normal mode, so there is nothing to follow
            power_w = getattr(now, SET_POINT_OF[device])
            recent_w = self._recent_set_points(device, now, traits[device])
            is_off = is_idle = False
            if recent_w and power_w is not None:
                is_off = _is_outside(device, recent_w, now, household, traits[device])
                is_idle = device == CAR and power_w < NOISE_W < min(recent_w)
                if is_off or min(abs(power_w - each) for each in recent_w) > NOISE_W + 0.1 * abs(power_w):
                    self.differing[device] = power_w
            if self._doubts.lasts(f"idle {device}", is_idle, now.at_s, LASTS_S):
                self._idle = now.at_s, recent_w[-1]
            if self._doubts.lasts(device, is_off, now.at_s, LASTS_S):
                is_against = power_w * recent_w[-1] < 0
                faults[device] = _sentence(
                    device, recent_w[-1], describe_power(device, power_w), is_against=is_against
                )
        return faults

    def _recent_set_points(self, device: str, now: Telemetry, traits: DeviceTraits) -> list[float]:
        """Return the recent set points that a reading may reflect; empty if it may reflect normal mode."""
        # Some sensors report changes only, so a reading that outlasts their interval counts as a new one.
        age_s = min(now.ages_s.get(SET_POINT_OF[device], math.inf), traits.reading_s)
        history, longest_s = self._history[device], self._pace * (traits.delay_s + traits.reading_s)
        while len(history) > 1 and history[1][0] <= now.at_s - longest_s:
            del history[0]
        since_s = now.at_s - self._pace * (traits.delay_s + age_s)
        values = []
        for at_s, value in reversed(history):
            if value is None:
                return []
            values.append(value)
            if at_s <= since_s:
                break
        return values[::-1]

    def _judge_idle_car(self, now: Telemetry, traits: DeviceTraits) -> dict[str, Text]:
        if self._idle is None or (now.car_is_plugged_in and (now.car_w or 0.0) < NOISE_W):
            return {}
        (since_s, set_point_w), self._idle = self._idle, None
        is_prompt = now.at_s - since_s <= self._pace * (traits.delay_s + traits.reading_s + LASTS_S)
        if is_prompt and now.car_is_plugged_in:
            return {
                CAR: _sentence(CAR, set_point_w, Message("draws nothing, although it charges in normal mode"))
            }
        return {}


def _is_outside(
    device: str, recent_w: list[float], now: Telemetry, household: Household, traits: DeviceTraits
) -> bool:
    """Tell whether a power is below, or above, what each of the recent set points allows."""
    power_w = getattr(now, SET_POINT_OF[device])
    is_high_enough = is_low_enough = False
    for set_point_w in reversed(recent_w):  # the newest usually decides
        low_w, high_w = allowed_w(device, set_point_w, now, household, traits)
        is_high_enough = is_high_enough or low_w <= power_w
        is_low_enough = is_low_enough or power_w <= high_w
        if is_high_enough and is_low_enough:
            return False
    return True


def _sentence(device: str, set_point_w: float, does: Message, *, is_against: bool = False) -> Message:
    if is_against:
        advice = Message("check the signs of its power and its set point, and that nothing else steers it")
    else:
        advice = Message("check that nothing else steers it")
    return Message(
        "%(device)s does not follow: told to %(command)s, it %(does)s; %(advice)s, then %(check)s",
        device=device_label(device),
        command=describe_set_point(device, set_point_w),
        does=does,
        advice=advice,
        check=run_check(),
    )
