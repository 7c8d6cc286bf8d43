"""Decide whether a missing solar power means "no sensor", "night" or "unknown"."""

from typing import Final

from market.devices.plausibility import NOISE_W
from market.devices.record import DeviceRecord

LONGEST_NIGHT_S: Final = 18 * 3600
"""How long a silent inverter may count as asleep, s."""


class SolarSensor:
    """A home's solar sensor, whose last value tells whether the inverter may be asleep.

    `is_there` comes from the home's settings. If they do not say, the home has a sensor from its first value
    on, and `record` keeps that through restarts.
    """

    def __init__(self, is_there: bool | None = None, record: DeviceRecord | None = None) -> None:
        self.is_there = True if is_there is None and record and record.has_sun() else is_there
        self._record = record
        self._last: tuple[float, float] | None = None

    @property
    def was_shining(self) -> bool:
        """Whether the last value was too high for dusk."""
        return self._last is not None and self._last[1] >= NOISE_W

    def note(self, power_w: float, at_s: float) -> None:
        """Remember a value that the sensor has given."""
        self._last = at_s, power_w
        if self.is_there is None:
            if self._record is not None:
                self._record.note_sun()
            self.is_there = True

    def may_be_zero(self, surplus_w: float, at_s: float) -> bool:
        """Tell whether a missing value counts as zero, because there is no sensor or the inverter sleeps.

        `surplus_w` is what the home feeds in and stores, which is positive only while the sun shines.
        """
        if not self.is_there:
            return True
        if self._last is None or at_s - self._last[0] > LONGEST_NIGHT_S:
            return False
        return not self.was_shining and surplus_w < NOISE_W
