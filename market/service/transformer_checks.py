"""Plausibility checks for the meter at the transformer.

A false reading would make the live balance increase its correction until all batteries run at full power.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import numpy as np

from market.agents.ports import DeviceError
from market.homes.checks import FloatArray
from market.households.household import Household
from market.households.readings import Source, metered
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality
from market.storage.records import Records
from wattloom import DAY_S
from wattloom.messages import figure

FROZEN_AFTER_S: Final = 600
"""A meter that shows the same power for longer than this counts as failed, s. A bridge to the meter may keep
repeating its last value.
"""

MAX_CONNECTIONS: Final = 3
"""A reading may exceed the sum of the homes' connection limits by this factor. The same factor applies to a
single home's readings.
"""

COMPARED_EVERY_S, COMPARED_S = 3_600, 2 * DAY_S
"""The interval at which the meter is compared with the homes' readings, and how far back the comparison goes,
s.
"""

SHORTEST_S: Final = 6 * 3_600
"""Minimum time of a day that both the meter and the homes' readings must cover, s. Over a shorter time, a few
homes could match by chance.
"""

MAX_MISMATCH: Final = 0.25
"""The sign counts as wrong if the meter differs from the negated sum of the homes' readings by less than this
share.
"""

WRONG_SIGN: Final = "transformer.wrong-sign"
"""A marker file in the market folder, created when the meter's sign is found to be wrong. It survives
restarts, because a restart does not correct the meter.
"""


class TransformerChecks:
    """Checks each reading against earlier readings, the homes' connection limits and their meters.

    Agents' reports and homes' own files are not used to detect a wrong sign, because a home may lie. Without
    a `calendar`, the sign is not checked.
    """

    def __init__(self, records: Records, calendar: SlotCalendar | None) -> None:
        self._records = records
        self._calendar = calendar
        self._homes: Sequence[Household] = ()
        self._shown_w: float | None = None
        self._shown_since_s = self._compared_s = 0
        self._slots_w: dict[int, list[float]] = {}
        self._is_reversed = False
        self._finding: Path | None = None

    def remember_in(self, folder: Path) -> None:
        """Store the `WRONG_SIGN` marker in this folder from now on, and obey a marker that is there."""
        self._finding = folder / WRONG_SIGN
        self._is_reversed = self._finding.exists()

    def expect(self, homes: Sequence[Household]) -> None:
        """Set the homes that are connected behind the meter."""
        self._homes = homes

    def check(self, grid_w: float, at_s: int) -> None:
        """Raise `DeviceError` if the live balance must not follow this reading."""
        carried_w = 1_000 * sum(each.connection_kw for each in self._homes)
        if self._homes and abs(grid_w) > MAX_CONNECTIONS * carried_w:
            raise DeviceError(
                "it shows %(shown)s W, and all connections carry %(carried)s W",
                shown=figure(grid_w, ",.0f"),
                carried=figure(carried_w, ",.0f"),
            )
        if grid_w != self._shown_w:
            self._shown_w, self._shown_since_s = grid_w, at_s
        elif at_s - self._shown_since_s > FROZEN_AFTER_S:
            raise DeviceError(
                "it has shown %(shown)s W for over %(minutes)s minutes",
                shown=figure(grid_w, ",.0f"),
                minutes=FROZEN_AFTER_S // 60,
            )
        if self._calendar is not None:
            self._slots_w.setdefault(self._calendar.start_of(at_s), []).append(grid_w)
            if abs(at_s - self._compared_s) >= COMPARED_EVERY_S:
                self._compared_s = at_s
                self._compare(self._calendar, at_s)
        if self._is_reversed:
            raise DeviceError(
                "it shows the opposite of the homes' readings; correct its sign, delete %(file)s in "
                "the market folder, and restart the service",
                file=WRONG_SIGN,
            )

    def _compare(self, calendar: SlotCalendar, at_s: int) -> None:
        """Look for a day on which the meter had the wrong sign.

        Missing home readings only prevent a match, so they cannot make a correct meter fail.
        """
        self._slots_w = {key: each for key, each in self._slots_w.items() if key > at_s - COMPARED_S}
        for day in set(map(calendar.day, self._slots_w)):
            slots = calendar.slots_of(day)
            counted_w = self._counted_w(slots)
            places = [at for at, key in enumerate(slots) if key in self._slots_w and counted_w[at]]
            if len(places) * slots.step >= SHORTEST_S:
                shown_w = np.array([np.mean(self._slots_w[slots[at]]) for at in places])
                mismatch_w = np.abs(shown_w + counted_w[places]).sum()
                if not self._is_reversed and mismatch_w < MAX_MISMATCH * np.abs(shown_w).sum():
                    self._is_reversed = True
                    if self._finding is not None:
                        self._finding.touch()

    def _counted_w(self, slots: range) -> FloatArray:
        """Return the homes' total power in each slot of a day, W, leaving out estimated readings."""
        drawn, fed_in = (
            self._records.readings(slots.start, slots.start + 1, source=source).get(slots.start, {})
            for source in (Source.METER, Source.FEED_IN_METER)
        )
        counted_wh = np.zeros(len(slots))
        for home in self._homes if drawn else ():
            reading = metered(home, drawn, fed_in, slots)
            counted_wh += np.where(np.array(reading.quality) > Quality.ESTIMATED, reading.net_wh, 0)
        return counted_wh * 3600 / slots.step
