"""A lower bound for a battery's level, which holds even if its readings have frozen."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from market.agents.ports import DeviceError, Telemetry
from market.devices.record import DeviceRecord, StoredLevel
from wattloom.messages import Message

if TYPE_CHECKING:
    from market.households.household import HomeBattery

LATE_SHARE: Final = 0.02
"""Share of the capacity that may be discharged before the reported level must change.

Many sensors report only whole percentages.
"""


class UnseenDischarge:
    """Counts the energy that has left a battery since its level last changed.

    `pace` is the agent's seconds per real second. A `record` carries the count over a restart.

    Attributes
    ----------
    counted_wh : the discharge that was commanded or measured
    """

    def __init__(self, record: DeviceRecord | None, pace: float) -> None:
        self._record = record
        self._pace = pace
        self._last: Telemetry | None = None
        self.counted_wh = self._measured_wh = self._unwatched_wh = self._frozen_wh = 0.0

    @property
    def possible_wh(self) -> float:
        """Extra energy possibly discharged, at rated power, while readings were missing or frozen."""
        return self._unwatched_wh + self._frozen_wh

    def count(self, now: Telemetry, battery: HomeBattery, set_point_w: float | None, *, gap_s: int) -> None:
        """Update the count with a reading.

        `set_point_w` has been in force since the previous reading, unless that reading is more than `gap_s`
        old.
        """
        if now.stored_wh is None:
            return
        last, self._last = self._last, now
        if last is None:
            self._resume(now, battery)
        elif now.stored_wh != last.stored_wh:
            self.counted_wh = self._measured_wh = self._unwatched_wh = self._frozen_wh = 0.0
        else:
            seconds = abs(now.at_s - last.at_s)
            watched_s = min(seconds, gap_s)
            measured_wh = self._drawn_wh(-(now.battery_w or 0.0), watched_s, battery)
            commanded_wh = self._drawn_wh(-(set_point_w or 0.0), watched_s, battery)
            counted_wh = max(measured_wh, commanded_wh)
            rest_wh = max(self._drawn_wh(1_000 * battery.power_kw, seconds, battery) - counted_wh, 0.0)
            self.counted_wh += counted_wh
            self._measured_wh += measured_wh
            if seconds > gap_s:
                self._unwatched_wh += rest_wh
            if (now.grid_w, now.battery_w) != (last.grid_w, last.battery_w):
                self._frozen_wh = 0.0
            elif set_point_w is None and seconds <= gap_s:
                self._frozen_wh += rest_wh

    def notes(self, battery: HomeBattery, reading_s: float) -> list[Message]:
        """Return a sentence for the family if the level should have changed by now."""
        late_wh = 1_000 * (LATE_SHARE * battery.capacity_kwh + battery.power_kw * reading_s / 3_600)
        sentence = Message("the battery's level does not fall although it was discharged; check its sensor")
        return [sentence] if self._measured_wh > late_wh else []

    def store(self) -> None:
        """Store the count.

        The next agent assumes a discharge at rated power for all the time since, so it is safe if this agent
        is killed.
        """
        if self._record is not None and (last := self._last) is not None:
            level = StoredLevel(last.at_s, last.stored_wh or 0.0, self.counted_wh, self.possible_wh)
            with suppress(DeviceError):  # a full disk must not end the readings
                self._record.note_level(level)

    def _resume(self, now: Telemetry, battery: HomeBattery) -> None:
        stored = None if self._record is None else self._record.level()
        if stored is not None:
            self._unwatched_wh = self._drawn_wh(
                1_000 * battery.power_kw, abs(now.at_s - stored.at_s), battery
            )
            if stored.shown_wh == now.stored_wh:
                self.counted_wh = stored.counted_wh
                self._unwatched_wh += stored.possible_wh
        self.store()

    def _drawn_wh(self, power_w: float, seconds: float, battery: HomeBattery) -> float:
        if power_w <= 0:
            return 0.0
        return power_w * seconds / self._pace / 3_600 / battery.efficiency


def lowered(now: Telemetry, by_wh: float) -> Telemetry:
    """Return a reading with a lower level."""
    if now.stored_wh is None or (not by_wh and now.stored_wh >= 0):
        return now
    return replace(now, stored_wh=max(now.stored_wh - by_wh, 0.0))
