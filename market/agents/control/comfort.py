"""Correct a thermostat's target by the measured room, so that the rooms stay in the comfort band.

A plan assumes that the rooms follow the target. They do not if the thermostat's own sensor is off, or if the
heating reacts slowly. What is learned here is not stored, so a restarted agent learns it again.
"""

import math
from dataclasses import dataclass
from typing import Final

from market.agents.control.targets import SlotTargets
from market.agents.ports import Telemetry
from market.households.cooling import SWING_K
from market.households.devices import HeatPump
from wattloom.messages import Message

STEP_K: Final = 0.5
"""The step by which a correction grows or shrinks."""

NEAR_K: Final = 0.25
"""Rooms this close to a temperature count as having reached it."""

REACTION_S: Final = 3_600
"""The time that rooms get to follow a correction."""

MEMORY_S: Final = 12 * 3_600
"""After this time, a correction shrinks by a step: its cause may have been an open window."""

WARN_AFTER_S: Final = 1_800
"""The family is warned if the rooms have been outside the band for this long, and are not recovering."""

RECOVERY_S: Final = 3 * 3_600
"""The time that recovering rooms get to return to the band, before the family is warned."""

LIFT_K: Final = 1.0
"""How far a target for heating rises within `REACTION_S`. A larger jump can start a backup heater."""

FULL_SHARE: Final = 0.8
"""Above this share of its rated power, a heat pump would not do much more for another target."""


@dataclass
class _Edge:
    """One end of the comfort band.

    Temperatures are multiplied by `sign`, so that at either end a higher one is further inside the band.

    Attributes
    ----------
    least : the lowest target that is still allowed
    changed_s, changed_room : when that last changed, and the room then
    left_s, left_room : when the room left the band (None once it is back), and the room then
    was_found_outside : the room was outside already when steering began, as after a night setback
    last : the last corrected target
    """

    sign: int
    least: float = -math.inf
    changed_s: int = 0
    changed_room: float = 0.0
    left_s: int | None = None
    left_room: float = 0.0
    was_found_outside: bool = False
    last: float = math.inf

    def correct(
        self, target_c: float, room_c: float, at_s: int, *, aim_c: float, normal_c: float, furthest_c: float
    ) -> float:
        """Return the corrected target.

        `aim_c` is the target nearest to this end that plans use, and `furthest_c` the limit of a correction.
        """
        target, room, aim, normal, furthest = (
            self.sign * celsius for celsius in (target_c, room_c, aim_c, normal_c, furthest_c)
        )
        target = max(target, self.least)
        is_outside = room < aim - SWING_K
        has_waited = at_s - self.changed_s >= REACTION_S
        if is_outside and self.left_s is None:
            self.left_s = at_s
            self.left_room = room
            self.was_found_outside = self.last == math.inf
            blamed = min(target, self.last)
            least = min(blamed + STEP_K, normal) if blamed < normal else self.least
            self._change(least, room, at_s)
        elif (
            is_outside and has_waited and not self._is_warming_up(at_s) and furthest > max(self.least, normal)
        ):
            is_recovering = room > self.changed_room + NEAR_K
            raised = min(max(self.least, normal) + STEP_K, furthest)
            self._change(self.least if is_recovering else raised, room, at_s)
        elif room >= aim - NEAR_K:
            self.left_s = None
            is_overdone = self.least > normal and room > aim + NEAR_K and has_waited
            if is_overdone or at_s - self.changed_s >= MEMORY_S:
                self._change(self.least - STEP_K, room, at_s)
        if self.left_s is not None:
            target = max(target, self.least, normal)
        self.last = target
        return self.sign * target

    def is_stuck(self, room_c: float, at_s: int, *, aim_c: float) -> bool:
        """Tell whether the room has been outside the band for too long."""
        room = self.sign * room_c
        if self.left_s is None or room >= self.sign * aim_c - SWING_K:
            return False
        is_recovering = room > self.left_room + NEAR_K or self.was_found_outside
        return at_s - self.left_s >= (RECOVERY_S if is_recovering else WARN_AFTER_S)

    def _is_warming_up(self, at_s: int) -> bool:
        """Tell whether the normal target still gets time. A floor takes hours, and more could start a rod."""
        return self.was_found_outside and self.left_s is not None and at_s - self.left_s < RECOVERY_S

    def _change(self, least: float, room: float, at_s: int) -> None:
        self.least = least
        self.changed_room = room
        self.changed_s = at_s


class ComfortWatch:
    """Watches one home's rooms while its agent steers the thermostat.

    Attributes
    ----------
    notes : a sentence for the family while the rooms stay outside the band
    """

    def __init__(self) -> None:
        self._settings: tuple[HeatPump, bool] | None = None
        self.forget()

    def forget(self) -> None:
        """Drop the corrections and the note."""
        self.notes: tuple[Message, ...] = ()
        self._cold = _Edge(1)
        self._warm = _Edge(-1)
        self._steered_s: int | None = None
        self._recent: list[tuple[int, float]] = []  # the lowest targets, each with its last time

    def target_c(self, pump: HeatPump | None, targets: SlotTargets, seen: Telemetry) -> float | None:
        """Return the plan's target, corrected for the room; None leaves the thermostat at its normal one."""
        planned_c = targets.heat_pump_c
        room_c = seen.indoor_c
        band = None if pump is None else pump.band(is_cooling=seen.is_cooling)
        if pump is None or band is None or planned_c is None or room_c is None or "heat_pump" in seen.by_hand:
            self.forget()
            return planned_c
        if self._settings != (pump, seen.is_cooling):
            self._settings = pump, seen.is_cooling
            self.forget()
        normal_c = _normal_c(pump, seen)
        coolest_c, warmest_c = _aims_c(pump, seen)
        # The unit can work against one end of the band. At the other end, it can only stop working ahead.
        if seen.is_cooling:
            working, working_aim_c, furthest_c = self._warm, warmest_c, band.low_c
            resting, resting_aim_c = self._cold, coolest_c
        else:
            working, working_aim_c, furthest_c = self._cold, coolest_c, band.high_c
            resting, resting_aim_c = self._warm, warmest_c
        if (seen.heat_pump_w or 0.0) > FULL_SHARE * 1_000 * pump.power_kw:
            furthest_c = normal_c
        target_c = resting.correct(
            planned_c, room_c, seen.at_s, aim_c=resting_aim_c, normal_c=normal_c, furthest_c=normal_c
        )
        target_c = working.correct(
            target_c, room_c, seen.at_s, aim_c=working_aim_c, normal_c=normal_c, furthest_c=furthest_c
        )
        if working.left_s is None:
            self.notes = ()
        elif working.is_stuck(room_c, seen.at_s, aim_c=working_aim_c):
            self.notes = (_note(is_cooling=seen.is_cooling),)
        if working.sign * (target_c - planned_c) > 0 and _breaks_grid_limit(pump, targets, seen):
            target_c = planned_c
        return self._unless_normal(self._eased_c(target_c, seen), seen)

    def paused_c(self, seen: Telemetry) -> float | None:
        """Return the target during a pause: None, unless the normal one is too far above the last one."""
        self.notes = ()
        if seen.normal_c is None or (target_c := self._eased_c(seen.normal_c, seen)) == seen.normal_c:
            return None
        return target_c

    def _eased_c(self, wanted_c: float, seen: Telemetry) -> float:
        """Return the highest target up to the wanted one that starts no backup heater."""
        if seen.is_cooling or not seen.swing_k:
            return wanted_c
        self._recent = [(at_s, old_c) for at_s, old_c in self._recent if seen.at_s - at_s <= REACTION_S]
        if not self._recent and seen.normal_c is not None:
            self._recent = [(seen.at_s, seen.normal_c)]
        target_c = wanted_c
        for _, old_c in self._recent:
            target_c = min(target_c, old_c + LIFT_K)
        self._recent = [(at_s, old_c) for at_s, old_c in self._recent if old_c < target_c]
        self._recent.append((seen.at_s, target_c))
        return target_c

    def _unless_normal(self, target_c: float, seen: Telemetry) -> float | None:
        """Return None for the thermostat's normal target, unless the plan may only be passing through it."""
        if seen.normal_c is None or abs(target_c - seen.normal_c) >= NEAR_K / 2:
            self._steered_s = seen.at_s
        elif self._steered_s is None or seen.at_s - self._steered_s >= REACTION_S:
            return None
        return target_c


def _normal_c(pump: HeatPump, seen: Telemetry) -> float:
    """Return the thermostat's normal target, or a safe one if the link does not know it."""
    if seen.normal_c is not None:
        return seen.normal_c
    if seen.is_cooling:
        return pump.usual_c(is_cooling=True)
    return pump.kept_c or pump.middle_c


def _aims_c(pump: HeatPump, seen: Telemetry) -> tuple[float, float]:
    """Return the lowest and the highest temperature that plans aim at."""
    if seen.is_cooling and pump.cooling:
        return pump.cooling.coolest_c, pump.cooling.warmest_c
    return pump.aims_c(seen.swing_k, seen.normal_c)


def _breaks_grid_limit(pump: HeatPump, targets: SlotTargets, seen: Telemetry) -> bool:
    """Tell whether the heat pump at full power would exceed a limit of the grid operator."""
    if targets.bounds is None or not targets.bounds.groups:
        return False
    return seen.grid_w - (seen.heat_pump_w or 0.0) + 1_000 * pump.power_kw > targets.bounds.upper_w


def _note(*, is_cooling: bool) -> Message:
    if is_cooling:
        return Message(
            "the rooms are warmer than the comfort band, so the agent has stopped saving on "
            "cooling; check the windows, the heat pump, and whether its thermostat measures the "
            "rooms correctly"
        )
    return Message(
        "the rooms are colder than the comfort band, so the agent has stopped saving on "
        "heating; check the windows, the heat pump, and whether its thermostat measures the "
        "rooms correctly"
    )
