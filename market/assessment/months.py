"""The readings of one calendar month, as a simulation gets them."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import date, timedelta
from pathlib import Path
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.lib.format import write_array_header_1_0
from numpy.typing import NDArray

from market.assessment.areas import Areas
from market.local_time import Ints, SlotCalendar
from market.simulation.replay.town import DAYS_BEFORE

ENERGY_ARRAYS: Final = ("history_wh", "net_wh", "two_way_wh")

Mask = NDArray[np.bool_]


class DayReadings(NamedTuple):
    """A day's import less export, (N, T), and which homes have readings for it, (N,)."""

    net_wh: Ints
    is_known: Mask


@dataclass(frozen=True, slots=True, eq=False)
class Month:
    """Consecutive days of one calendar month, and the N homes that are assessed on any of them.

    A home takes no part on a day on which its mask is false, and its energy is 0 there. The energy may have
    32 bits, and may be mapped from a file, read-only.

    Attributes
    ----------
    history_wh, net_wh : import less export in each slot of the days of history, and of the assessed days
    two_way_wh : what the meters counted both as import and as export, in the shape of `net_wh`; None
        if that is 0 everywhere
    has_history, is_assessed : the masks, (N, days of history) and (N, days)
    """

    calendar: SlotCalendar
    days: Sequence[date]
    meters: Sequence[str]
    history_wh: Ints
    net_wh: Ints
    two_way_wh: Ints | None
    has_history: Mask
    is_assessed: Mask
    areas: Areas

    @property
    def slots(self) -> range:
        """The start of each assessed slot."""
        first, last = map(self.calendar.slots_of, (self.days[0], self.days[-1]))
        return range(first.start, last.stop, first.step)

    @property
    def has_surplus(self) -> Mask:
        """Whether each home exports in the month or its history, and would therefore get a battery, (N,)."""
        return np.asarray((self.history_wh.min(axis=1) < 0) | (self.net_wh.min(axis=1) < 0))

    def of_area(self, name: str) -> "Month":
        """Return the same month with the homes of one area."""
        rows = self.areas.rows(name)
        return replace(
            self,
            meters=self.meters[rows],
            history_wh=self.history_wh[rows],
            net_wh=self.net_wh[rows],
            two_way_wh=None if self.two_way_wh is None else self.two_way_wh[rows],
            has_history=self.has_history[rows],
            is_assessed=self.is_assessed[rows],
            areas=Areas({name: self.areas.sizes[name]}),
        )

    def places(self, day: date) -> slice:
        """Return where a day is in `net_wh`, or for a day of history, in `history_wh`."""
        first = self.days[0] if day >= self.days[0] else self.days[0] - timedelta(days=DAYS_BEFORE)
        slots = self.calendar.slots_of(day)
        start = (slots.start - self.calendar.slots_of(first).start) // slots.step
        return slice(start, start + len(slots))

    def day(self, day: date) -> DayReadings:
        """Return an assessed day, or a day of history."""
        number = (day - self.days[0]).days
        if number < 0:
            return DayReadings(self.history_wh[:, self.places(day)], self.has_history[:, number])
        return DayReadings(self.net_wh[:, self.places(day)], self.is_assessed[:, number])


@dataclass(frozen=True, slots=True)
class StoredMonth:
    """A month of some areas on disk. This handle is small enough to be sent to a worker process."""

    folder: Path
    calendar: SlotCalendar
    days: Sequence[date]
    homes_by_area: Mapping[str, int]

    @property
    def homes(self) -> int:
        """The number of homes in all its areas."""
        return sum(self.homes_by_area.values())

    def load(self) -> Month:
        """Return the month, with its arrays mapped into memory."""
        arrays: dict[str, Any] = {"two_way_wh": None}
        for file in self.folder.glob("*.npy"):
            arrays[file.stem] = np.asarray(np.load(file, mmap_mode="r"))
        meters = arrays.pop("meters").tolist()
        return Month(self.calendar, self.days, meters, areas=Areas(self.homes_by_area), **arrays)

    @contextmanager
    def writing(self, meters: Sequence[str], masks: Mask) -> Iterator[Callable[..., None]]:
        """Create the folder, and yield a function that takes the next home's rows of `ENERGY_ARRAYS`.

        `masks` is `has_history` beside `is_assessed`.
        """
        self.folder.mkdir()
        np.save(self.folder / "meters", np.array(meters))
        np.save(self.folder / "has_history", masks[:, :DAYS_BEFORE])
        np.save(self.folder / "is_assessed", masks[:, DAYS_BEFORE:])
        history = self._count_slots(self.days[0] - timedelta(days=DAYS_BEFORE), DAYS_BEFORE)
        slots = self._count_slots(self.days[0], len(self.days))
        with ExitStack() as stack:
            streams = [
                stack.enter_context((self.folder / f"{name}.npy").open("wb")) for name in ENERGY_ARRAYS
            ]
            for stream, width in zip(streams, (history, slots, slots), strict=True):
                write_array_header_1_0(
                    stream, {"descr": "<i4", "fortran_order": False, "shape": (self.homes, width)}
                )

            def write_home(*rows: Ints) -> None:
                for stream, row in zip(streams, rows, strict=True):
                    stream.write(row.astype("<i4").tobytes())

            yield write_home

    def _count_slots(self, first: date, days: int) -> int:
        return sum(len(self.calendar.slots_of(first + timedelta(days=more))) for more in range(days))
