"""Recognise solar power by the course of a series' energy over the hours of the day."""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import local_time, time_zone
from market.meter_files.curves.recording import NO_OFFSET, RawSeries
from wattloom import DAY_S

NIGHT_HOURS: Final = [22, 23, 0, 1, 2, 3]
NOON_HOURS: Final = [10, 11, 12, 13]
DARK_SHARE: Final = 0.002
"""A series has no energy at night if its night energy is below this share of its noon energy."""
DIM_SHARE: Final = 0.05
"""The same for hardly any energy. A battery feeds in a little at night, and so does the midnight sun."""
EARLIEST_NOON_H, LATEST_NOON_H = 9.5, 16.0
"""When a roof's day may have its middle. Wide time zones, summer time and the roof's direction shift it."""
MAX_MISFIT: Final = 0.1
"""Share of a day's energy that may lie outside of the sun's arc."""

_ANGLES: Final = (np.arange(24) + 0.5) * np.pi / 12
_HORIZONS: Final = np.linspace(-1.2, 0.9, 22)
"""Cosines of the sun's hour angle at sunrise, from the midnight sun to a day of three and a half hours."""


class DayProfile(NamedTuple):
    """The sum of some series' values in each hour of the day, and the number of these values, (24,) each.

    `is_local` is false if the hours are those of UTC, and nothing says where the home is.
    """

    sums: FloatArray
    counts: FloatArray
    is_local: bool
    spans_a_night: bool

    def has_quiet_hours(self) -> bool:
        """Tell whether three hours of the day have hardly any energy, as every kind of night requires."""
        ascending = sorted(self.sums.tolist())
        return bool(sum(ascending[:3]) < DIM_SHARE * sum(ascending[-len(NOON_HOURS) :]))

    def is_dark_at_night(self, share: float, *, may_omit_night: bool = False) -> bool:
        """Tell whether the energy from 22:00 to 04:00 is below a share of the energy around noon."""
        has_night = may_omit_night or self.counts[NIGHT_HOURS].any()
        noon = self.sums[NOON_HOURS].sum()
        return bool(has_night and noon > 0 and self.sums[NIGHT_HOURS].sum() < share * noon)

    def follows_the_sun(self, share: float) -> bool:
        """Tell whether the energy forms the sun's arc, with less than `share` of its noon at midnight."""
        if not self._has_noon_and_midnight(share):
            return False
        arcs = np.maximum(self._cosines() - _HORIZONS[:, None], 0.0) ** 1.5
        arcs /= arcs.sum(axis=1, keepdims=True)
        misfits = np.abs(arcs - self.sums / self.sums.sum()).sum(axis=1) / 2
        return bool(misfits.min() < MAX_MISFIT)

    def has_only_daylight(self) -> bool:
        """Tell whether the energy gathers around noon and ends at night, even if clouds break its arc."""
        if not (self.is_local and self.counts.all() and self._has_noon_and_midnight(DARK_SHARE)):
            return False
        middle_eight_hours = self.sums[self._cosines() > 0.5].sum()
        return bool(2 * middle_eight_hours > self.sums.sum())

    def _has_noon_and_midnight(self, share: float) -> bool:
        is_daytime = EARLIEST_NOON_H <= self._middle_angle() * 12 / np.pi <= LATEST_NOON_H
        if not self.spans_a_night or (self.is_local and not is_daytime):
            return False
        from_midnight_to_noon = self.sums[np.argsort(self._cosines())]
        noon = from_midnight_to_noon[-3:].sum()
        return bool(noon > 0 and from_midnight_to_noon[:3].sum() < share * noon)

    def _middle_angle(self) -> float:
        """Return the time of day around which the energy is balanced, as an angle from 0 to 2 pi."""
        return float(np.arctan2(self.sums @ np.sin(_ANGLES), self.sums @ np.cos(_ANGLES)) % (2 * np.pi))

    def _cosines(self) -> FloatArray:
        """Return 1 for the hour in the middle of the energy, falling to -1 for the opposite hour."""
        return np.cos(_ANGLES - self._middle_angle())


def day_profile(series: Sequence[RawSeries], zone: str | None) -> DayProfile:
    """Add up series by the hour on the clock of `zone`, or else on the file's own clock."""
    sums = np.zeros(24)
    counts = np.zeros(24)
    spans_a_night = False
    is_local = True
    for raw in series:
        clock_s = np.asarray(raw.clock_s)
        values = np.asarray(raw.values)
        if raw.counter:
            order = np.argsort(clock_s, kind="stable")
            clock_s = clock_s[order]
            values = np.abs(np.diff(values[order], prepend=values[order[:1]]))
        shift_s = _shift_to_home_s(raw, zone)
        is_local &= shift_s is not None
        hours = (clock_s + (shift_s or 0)) // 3600 % 24
        sums += np.bincount(hours, np.fmax(values, 0.0), 24)  # a gap counts as 0
        counts += np.bincount(hours[~np.isnan(values)], minlength=24)
        spans_a_night |= bool(np.ptp(clock_s) >= DAY_S - 3600)
    return DayProfile(sums, counts, is_local, spans_a_night)


def _shift_to_home_s(raw: RawSeries, zone: str | None) -> int | None:
    """Return how far the home's clock is ahead of the file's at first; None if only UTC is known."""
    offset_s = raw.offset_s[0]
    if zone is None:
        return 0 if np.asarray(raw.offset_s).any() else None
    home_zone = time_zone(zone)
    if home_zone.utcoffset(None) is not None and not home_zone.utcoffset(None):
        return None if offset_s in (0, NO_OFFSET) else 0
    if offset_s == NO_OFFSET:
        return 0
    home_offset = local_time(raw.clock_s[0] - offset_s, home_zone).utcoffset()
    return int(home_offset.total_seconds() if home_offset else 0) - offset_s
