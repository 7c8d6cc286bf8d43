"""Put each meter's readings from all files into the slots of one period, on the disk."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta, tzinfo
from functools import cached_property, partial
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from market.assessment.workers import Workers
from market.local_time import Ints, SlotCalendar, day_start_s
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.series import shortest_slot_s
from market.meter_files.large.home_checks import Summary
from market.meter_files.large.joined_files import JoinedHome, join_pieces, pieces_by_meter
from market.meter_files.large.parsing import Progress
from market.meter_files.large.shelf import Shelf, writing_temporary
from market.meter_files.meter_days import slots_of
from market.meter_files.tables.table import DataError

SLOT_BYTES: Final = 8
"""A slot on the disk has two integers of 32 bits: its net energy and its two-way energy, in Wh."""


@dataclass(frozen=True)
class Period:
    """The D consecutive days that the files cover."""

    calendar: SlotCalendar
    first: date
    days: int

    @cached_property
    def midnights_s(self) -> Ints:
        """The start of each day and the end of the last, (D + 1,)."""
        return np.array(
            [day_start_s(self.day(number), self.calendar.zone) for number in range(self.days + 1)]
        )

    @cached_property
    def edges(self) -> Ints:
        """The same times as indices of slots."""
        return np.asarray((self.midnights_s - self.midnights_s[0]) // self.calendar.slot_s)

    def day(self, number: int) -> date:
        """Return a day by its index."""
        return self.first + timedelta(days=number)


class StoredSlots(NamedTuple):
    """The place of a meter's slots on the disk."""

    file: str
    offset: int

    def load(self, first: int, end: int) -> NDArray[np.int32]:
        """Return the net energy and the two-way energy of some slots, (T, 2) Wh."""
        offset = self.offset + first * SLOT_BYTES
        return np.fromfile(self.file, np.int32, count=2 * (end - first), offset=offset).reshape(-1, 2)


class PairedSlots(NamedTuple):
    """The slots of a home that has a separate feed-in meter."""

    main: "StoredSlots | PairedSlots"
    feed_in: "StoredSlots | PairedSlots"

    def load(self, first: int, end: int) -> NDArray[np.int32]:
        """Return the same as `StoredSlots.load`, by the rules of a running market.

        The main meter's export does not count. All energy of the feed-in meter is export, whatever its sign.
        """
        energy_wh = self.main.load(first, end)
        import_wh = energy_wh[:, 0].clip(0)
        export_wh = np.abs(self.feed_in.load(first, end)[:, 0])
        energy_wh[:, 0] = import_wh - export_wh
        energy_wh[:, 1] += np.minimum(import_wh, export_wh)
        return energy_wh


class MeterReadings(NamedTuple):
    """What the files have of one meter, or of a home with two.

    Attributes
    ----------
    is_complete : (D,), whether a day can be billed
    readings, estimates : (D,), the number of slots that have a value, even a rejected one, or an estimate
    fault, dispute, repeats : as in `JoinedHome`
    import_wh, export_wh : the totals of all slots, each of which is netted
    """

    meter: str
    slots: StoredSlots | PairedSlots
    is_complete: NDArray[np.bool_]
    readings: NDArray[np.uint8]
    estimates: NDArray[np.uint8]
    fault: DataError | None
    dispute: str
    repeats: int
    import_wh: int
    export_wh: int


def store_readings(
    summary: Summary,
    pieces: Shelf,
    zone: tzinfo,
    folder: Path,
    workers: Workers,
    *,
    is_small: bool,
) -> tuple[Period, list[MeterReadings]]:
    """Move the pieces from their shelf into `folder`; return the period, and the meters by ID."""
    assert summary.first is not None  # noqa: S101 - files without readings have been refused
    assert summary.last is not None  # noqa: S101
    calendar = SlotCalendar(zone=zone, slot_s=shortest_slot_s(summary.steps_s))
    first = calendar.day(summary.first.at_s)
    period = Period(calendar, first, (calendar.day(summary.last.at_s - 1) - first).days + 1)
    tasks = [
        partial(_store_bucket, files, period, folder / str(bucket))
        for bucket, files in pieces.buckets().items()
    ]
    buckets = workers.run("joining each meter's readings (step 2 of 3)", tasks, is_small=is_small)
    meters = (meter for bucket in buckets for meter in bucket)
    return period, sorted(meters, key=lambda each: each.meter)


def _store_bucket(
    files: Sequence[Path], period: Period, file: Path, _progress: Progress
) -> list[MeterReadings]:
    found = []
    with writing_temporary(file), file.open("wb") as stream:
        for meter, pieces in pieces_by_meter(files).items():
            joined = join_pieces(pieces, period.calendar.zone, int(period.midnights_s[0]))
            energy_wh, quality = _slots(joined, period)
            slots = StoredSlots(str(file), stream.tell())
            found.append(_summarise(meter, slots, joined, energy_wh[:, 0], quality, period))
            stream.write(energy_wh.tobytes())
    return found


def _slots(joined: JoinedHome, period: Period) -> tuple[NDArray[np.int32], Ints]:
    """Return a meter's energy as it is stored, (T, 2), and its quality, (T,)."""
    energy_wh = np.zeros((period.edges[-1], 2), dtype=np.int32)
    if joined.home is None:
        return energy_wh, np.zeros(period.edges[-1], dtype=np.int64)
    start_s, end_s = period.midnights_s[[0, -1]].tolist()
    energy_wh[:, 0], quality, smaller_wh = slots_of(joined.home, start_s, end_s, period.calendar.slot_s)
    if joined.home.has_registers:
        energy_wh[:, 1] = smaller_wh
    return energy_wh, quality


def _summarise(
    meter: str,
    slots: StoredSlots,
    joined: JoinedHome,
    net_wh: NDArray[np.int32],
    quality: Ints,
    period: Period,
) -> MeterReadings:
    starts = period.edges[:-1]
    lengths = np.diff(period.edges)
    readings = np.add.reduceat(quality != Quality.MISSING.value, starts, dtype=np.uint8)
    estimates = np.add.reduceat(quality == Quality.ESTIMATED.value, starts, dtype=np.uint8)
    is_complete = readings == lengths
    if joined.disputed_s:
        disputed = np.searchsorted(period.midnights_s, joined.disputed_s, side="right") - 1
        is_complete &= ~np.isin(np.arange(period.days), disputed)
    if joined.fault is not None:
        since_1970 = np.arange(period.days) + (period.first - date(1970, 1, 1)).days
        is_rejected = np.isin(since_1970, joined.rejected_days)
        if joined.home is None and not joined.rejected_days:  # its days are unknown, so all are assumed
            is_rejected[:] = True
        readings[is_rejected] = lengths[is_rejected]
    return MeterReadings(
        meter,
        slots,
        is_complete,
        readings,
        estimates,
        joined.fault,
        joined.dispute,
        joined.repeats,
        import_wh=int(net_wh.clip(min=0).sum()),
        export_wh=-int(net_wh.clip(max=0).sum()),
    )
