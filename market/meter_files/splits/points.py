"""A grid operator's series for each metering point: its measured energy, and its share of community energy.

Source of Austria's codes: eegfaktura's documentation, reference/obis-codes.md.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from market.local_time import Ints
from market.meter_files.curves.quality import Quality
from wattloom.messages import Text

STEP_S: Final = 900
MILLI_WH_PER_KWH: Final = 1_000_000
FACTORS_SINCE_S: Final = 1_712_527_200
"""8 April 2024 in Vienna, when participation factors began."""


class PointDirection(StrEnum):
    """Whether a metering point draws energy or feeds it in."""

    CONSUMPTION = "consumption"
    GENERATION = "generation"


class SeriesKind(StrEnum):
    """The series of a metering point, by their Austrian codes."""

    MEASURED = "G.01"
    PARTICIPATING = "G.01T"
    """The measured energy times the participation factor."""
    OFFERED = "G.02"
    SHARED = "G.03"
    """The energy that a consumer got from the community; in Switzerland also what a producer gave."""
    RENEWABLE = "G.03R"
    SURPLUS = "P.01"
    REST = "P.01T"
    """The part of the participating energy that was not shared."""


class EnergyCurve(NamedTuple):
    """Energy in quarter hours, (T,) each.

    Attributes
    ----------
    milli_wh : files have six decimals of kWh; 0 where it is missing. 32 bits where they suffice
    quality : `Quality` of each
    """

    milli_wh: npt.NDArray[np.signedinteger[Any]]
    quality: npt.NDArray[np.int8]

    @classmethod
    def blank(cls, slots: int) -> "EnergyCurve":
        """Return a curve in which all quarter hours are missing."""
        return cls(np.zeros(slots, np.int64), np.zeros(slots, np.int8))

    def less(self, other: "EnergyCurve") -> "EnergyCurve":
        """Subtract another curve, keeping the worse quality; results below -1 Wh are marked as missing."""
        difference = self.milli_wh.astype(np.int64) - other.milli_wh
        quality = np.minimum(self.quality, other.quality)
        quality[difference < -1_000] = Quality.MISSING
        return EnergyCurve(np.where(quality == Quality.MISSING, 0, np.maximum(difference, 0)), quality)

    def whole_wh(self, first: int = 0, stop: int | None = None) -> Ints:
        """Round a range of quarter hours to whole Wh, keeping their sum within 0.5 Wh of the exact sum."""
        running_wh = (np.cumsum(self.milli_wh[first:stop], dtype=np.int64) + 500) // 1_000
        return np.diff(running_wh, prepend=0)


@dataclass(frozen=True, slots=True, eq=False)
class PointCurves:
    """The series of a metering point in one direction; all begin at `start_s` and have the same length.

    `name` is the member's and `community` the community's ID; each is empty if the file has none.
    `cancelled` has the quarter hours, from 0, whose share is missing because a message has cancelled it.
    `created_s` is when the message with the share was made, for all quarter hours or for each; 0 if unknown.
    """

    point: str
    direction: PointDirection
    start_s: int
    series: Mapping[SeriesKind, EnergyCurve]
    name: str = ""
    community: str = ""
    cancelled: tuple[int, ...] = ()
    created_s: Ints | int = 0

    @property
    def slots(self) -> int:
        """The number of quarter hours."""
        return len(next(iter(self.series.values())).quality)

    @property
    def end_s(self) -> int:
        """When the last quarter hour ends."""
        return self.start_s + self.slots * STEP_S

    def measured(self) -> EnergyCurve:
        """Return the total energy that the meter has measured."""
        return self._curve(SeriesKind.MEASURED)

    def participating(self) -> EnergyCurve:
        """Return the measured energy times the participation factor, or all of it if there is no factor."""
        whole = self.measured()
        part = self._curve(SeriesKind.PARTICIPATING)
        has = part.quality != Quality.MISSING
        return EnergyCurve(
            np.where(has, part.milli_wh, whole.milli_wh), np.where(has, part.quality, whole.quality)
        )

    def shared(self) -> EnergyCurve:
        """Return the energy received from or given to the community, after the participation factor."""
        if self.direction is PointDirection.CONSUMPTION or SeriesKind.SHARED in self.series:
            return self._curve(SeriesKind.SHARED)
        given = self._curve(SeriesKind.PARTICIPATING).less(self._curve(SeriesKind.REST))
        is_old = given.quality == Quality.MISSING
        if not self.series.keys().isdisjoint((SeriesKind.PARTICIPATING, SeriesKind.REST)):
            is_old &= np.arange(self.start_s, self.end_s, STEP_S) < FACTORS_SINCE_S
        whole = self.measured().less(self._curve(SeriesKind.SURPLUS))
        return EnergyCurve(
            np.where(is_old, whole.milli_wh, given.milli_wh), np.where(is_old, whole.quality, given.quality)
        )

    def _curve(self, kind: SeriesKind) -> EnergyCurve:
        found = self.series.get(kind) or EnergyCurve.blank(self.slots)
        return EnergyCurve(found.milli_wh.astype(np.int64), found.quality)


@dataclass(frozen=True, slots=True, eq=False)
class SplitFile:
    """A file's metering points, ordered by ID; `created_s` is the newest time of creation that it states."""

    layout: str
    created_s: int | None
    points: tuple[PointCurves, ...]
    warnings: tuple[Text, ...] = ()
