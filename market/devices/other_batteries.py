"""Keep the steered battery from exchanging energy with other batteries in the home.

Another battery keeps the meter at zero by itself. So it supplies what the steered one is told to take from
the grid, and takes what that one is told to feed in, which only loses energy and wears both.
"""

from typing import Final

from msgspec.structs import replace

from market.agents.ports import SetPoints, Telemetry
from market.devices.plausibility import NOISE_W, SKEW_S, Doubts
from market.households.kinds import loads_w
from wattloom.messages import Message

IDLE_W: Final = 50.0
"""Other batteries count as idle below this power, W."""

NAMED_PAUSE_S: Final = 900
"""Time for which other batteries must have been idle before the steered one may try the grid again, s."""

UNNAMED_PAUSE_S: Final = 3 * 3_600
"""The same after a battery without a sensor has shown itself, s. Each try lets energy cross for minutes."""

UNNAMED: Final = Message(
    "the battery took more power than meter and sun gave, so it is not charged from the "
    "grid for now; if you have another battery, name its power sensor, and otherwise "
    "check the sensors' signs"
)


class OtherBatteries:
    """Tracks what a home's other batteries do; `pace` is the agent's seconds per real second."""

    def __init__(self, pace: float = 1.0) -> None:
        self._lasts = Doubts(pace).lasts
        self._supplied_s = self._took_s = self._unnamed_s = -UNNAMED_PAUSE_S

    def observe(self, now: Telemetry, set_w: float | None) -> None:
        """Note a reading, which was made while the steered battery had the set point `set_w`."""
        other_w = now.other_batteries_w or 0.0
        if other_w < -IDLE_W:
            self._supplied_s = now.at_s
        elif other_w > IDLE_W:
            self._took_s = now.at_s
        is_charged = (set_w or 0.0) > 0
        is_unexplained = is_charged and now.sun_w + _need_w(now) - loads_w(now) < -NOISE_W
        if self._lasts("unnamed", is_unexplained, now.at_s, SKEW_S):
            self._unnamed_s = now.at_s

    def notes(self, at_s: int) -> tuple[Message, ...]:
        """Return a sentence for the family while a battery without a sensor is suspected."""
        return (UNNAMED,) if 0 <= at_s - self._unnamed_s < UNNAMED_PAUSE_S else ()

    def limited(self, wanted: SetPoints, now: Telemetry) -> SetPoints:
        """Return set points at which no energy flows from one battery into another."""
        power_w = wanted.battery_w
        if not power_w:
            return wanted
        need_w = _need_w(now)
        would_supply = 0 <= now.at_s - self._supplied_s < NAMED_PAUSE_S or self.notes(now.at_s)
        if would_supply and power_w > max(-need_w, 0.0):
            # In normal mode a battery stores spare sun, and takes nothing from the grid.
            return replace(wanted, battery_w=None if need_w < -NOISE_W else 0.0)
        if 0 <= now.at_s - self._took_s < NAMED_PAUSE_S and power_w < min(-need_w, 0.0):
            return replace(wanted, battery_w=None if need_w > 0 else 0.0)
        return wanted


def _need_w(now: Telemetry) -> float:
    """Return what the meter would show without any battery."""
    return now.grid_w - (now.battery_w or 0.0) - (now.other_batteries_w or 0.0)
