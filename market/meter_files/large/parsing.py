"""Parse a meter file with the usual readers, but move its cells to the disk, in batches of homes."""

import copy
from collections.abc import Callable, Container, Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import tzinfo
from pathlib import Path
from typing import Final

import numpy as np

from market.meter_files.curves.recording import Answers, RawSeries, Recording
from market.meter_files.file_formats import record_large_files
from market.meter_files.large.folders import Files
from market.meter_files.large.shelf import Shelf, load_bucket
from market.meter_files.meter_ids import ungrouped
from market.meter_files.meter_table.layouts import ColumnRole, read_meaning
from market.meter_files.tables.large_tables import LargeFile, require_hadoop_checksums
from market.meter_files.tables.sources import Member
from market.meter_files.tables.table import DataError, Opener, Unclear, reading
from wattloom import DAY_S
from wattloom.messages import Message, figure

MAX_HOMES: Final = 50_000
MAX_DAYS: Final = 740
"""Two years, and the days of history before them."""
TOO_MANY_HOMES: Final = "choose one district at a time with a list of its meters in --customers"
TOO_MANY_DAYS: Final = "assess at most two years at a time"

HOMES_PER_BATCH: Final = 32
BUFFERED_VALUES: Final = 3_000_000
"""Number of parsed values that wait in memory, about 100 bytes each."""
MAX_NAMELESS_ROWS: Final = 100
"""If more faulty rows name no home, the file is not what it seems to be, and is refused."""

Progress = Callable[[float], None]
"""Receives the share of a task that is done, from 0 to 1."""


@dataclass(frozen=True, slots=True)
class ReadingScope:
    """What the user has said about all files.

    Attributes
    ----------
    listed : the `ungrouped` IDs of the only meters to read; None for all
    zone : the time zone in which the homes are, if it is known
    """

    answers: Answers
    listed: Container[str] | None = None
    zone: tzinfo | None = None


class SpillingRecording(Recording):
    """A recording whose series keep their cells on a shelf, and which skips a faulty row instead of its home.

    Attributes
    ----------
    bucket_of : the bucket of each home
    first_skipped : the error of the first row that was skipped
    ignored, unlisted : the meters that `--read METER=ignore` leaves out, and those that the list does
    """

    def __init__(self, file: Path, scope: ReadingScope, shelf: Shelf, on_spill: Callable[[], None]) -> None:
        super().__init__(file, scope.answers, leave_out_faults=True)
        self.is_one_of_several = True
        self.expected_zone = scope.zone
        self.ignored = set[str]()
        self.unlisted = set[str]()
        self._listed = scope.listed
        self._names_to_ignore = {
            ungrouped(name): name
            for name, said in self.meanings.items()
            if read_meaning(said).role is ColumnRole.IGNORE
        }
        self.chooses_homes = scope.listed is not None or bool(self._names_to_ignore)
        self.bucket_of: dict[str, int] = {}
        self.first_skipped: DataError | None = None
        self._warned_homes = set[str]()
        self._shelf = shelf
        self._on_spill = on_spill
        self._nameless_rows = 0
        self._days_seen = set[int]()

    def wants_home(self, home: str) -> bool:
        """Tell whether a meter is neither ignored nor unlisted, and otherwise note it."""
        if not self.chooses_homes:
            return True
        key = ungrouped(home)
        if key in self._names_to_ignore:
            self.used_meanings.add(self._names_to_ignore[key])
            self.ignored.add(home)
            return False
        if self._listed is not None and key not in self._listed:
            self.unlisted.add(home)
            return False
        return True

    def leave_out(self, home: str, fault: DataError) -> None:
        """Skip a faulty home. The faults of unwanted meters do not matter."""
        if self.wants_home(home):
            super().leave_out(home, fault)

    def skip_rows(self, home: str, fault: DataError, count: int = 1) -> None:
        """Treat faulty rows as a gap."""
        if home and not self.wants_home(home):
            return
        self._nameless_rows += 0 if home else count
        if self._nameless_rows > MAX_NAMELESS_ROWS:
            raise fault
        self.first_skipped = self.first_skipped or fault
        if not home or home not in self._warned_homes:
            self._warned_homes.add(home)
            place = "" if fault.file == self.file else f"its table's file {fault.file.name}, "
            self.findings.warn(f"{place}{fault.within_file()}; such rows count as gaps", home=home)

    def is_due(self, rows: int, groups: int) -> bool:  # noqa: ARG002 - memory is the limit here
        """Tell whether enough values are waiting."""
        return self._count >= BUFFERED_VALUES

    def spill(self) -> None:
        """Move all cells to the shelf; raise `DataError` for an open question, or too many homes or days."""
        if self.questions:  # without a column of homes, the whole file could become one series
            raise self.questions[0]
        self.series = {key: raw for key, raw in self.series.items() if self.wants_home(raw.home)}
        filled = {key: raw for key, raw in self.series.items() if raw.values}
        buckets: dict[int, list[object]] = {}
        for key, raw in filled.items():
            bucket = self.bucket_of.setdefault(raw.home, len(self.bucket_of) // HOMES_PER_BATCH)
            buckets.setdefault(bucket, []).append((key, raw.cells))
        self._require_limits(list(filled.values()))
        for bucket, cells in buckets.items():
            self._shelf.add(bucket, cells)
        buckets.clear()
        for raw in filled.values():
            raw.fault = raw.fault and detached(raw.fault)
            for column in raw.cells:
                del column[:]
        self.forget_count()
        self._on_spill()

    def _require_limits(self, series: Sequence[RawSeries]) -> None:
        if len(self.bucket_of) > MAX_HOMES and self._listed is None:  # a list has its own limit
            problem = Message("has more than %(count)s homes", count=figure(MAX_HOMES, ","))
            raise self.fail(None, None, problem, TOO_MANY_HOMES)
        for raw in series[:1]:  # a sample, which refuses a long file early
            self._days_seen.update(np.unique(np.asarray(raw.clock_s) // DAY_S).tolist())
        if len(self._days_seen) > MAX_DAYS + 1:  # the file's clock may not be the local one
            problem = Message("has more than %(count)s days", count=MAX_DAYS)
            raise self.fail(None, None, problem, TOO_MANY_DAYS)


def detached(fault: DataError) -> DataError:
    """Return a copy of an error without its traceback and findings, which keep many rows in memory."""
    fault = copy.copy(fault)
    if isinstance(fault, Unclear):
        fault.findings = None
    return fault


@dataclass(frozen=True, slots=True)
class HomeBatch:
    """Some homes of a parsed file: a recording of their series, and the files that hold the cells."""

    recording: Recording
    files: Sequence[Path]

    def load(self, *, delete: bool) -> Recording:
        """Return a copy of the recording whose series have their cells."""
        recording = copy.copy(self.recording)
        recording.series = {key: raw.emptied() for key, raw in recording.series.items()}
        for spilled in load_bucket(self.files, delete=delete):
            for key, cells in spilled:
                for column, more in zip(recording.series[key].cells, cells, strict=True):
                    column.extend(more)
        return recording


def parse_table(
    files: Files, scope: ReadingScope, shelf: Shelf, progress: Progress
) -> tuple[SpillingRecording, list[HomeBatch]]:
    """Parse one or more files of a table onto an empty shelf.

    Returns the recording without its cells, and its batches of homes.

    Raises
    ------
    DataError : a file is unreadable, not clear, or too large
    """
    first = next(iter(files))
    with reading(first):
        source = _OpenFiles(files)
        recording = SpillingRecording(first, scope, shelf, lambda: progress(source.share_read()))
        with closing(source.in_turn()) as contents:
            record_large_files(recording, contents)
        recording.spill()
    if recording.first_skipped and not recording.series:
        raise recording.first_skipped
    return recording, list(_batches(recording, shelf))


class _OpenFiles:
    """Opens the files of a table one after the other, and knows how far they have been read."""

    def __init__(self, files: Files) -> None:
        self._files = files
        self._sizes = [max(file.stat().st_size, 1) for file in files]
        self._current: tuple[int, LargeFile] | None = None

    def in_turn(self) -> Generator[tuple[Path, Member | None, Opener], None, None]:
        """Yield each file with its content, which is valid until the next is requested."""
        for number, (file, member) in enumerate(self._files.items()):
            with reading(file), closing(LargeFile(file)) as content:
                require_hadoop_checksums(file)
                self._current = number, content
                yield file, member, content.open

    def share_read(self) -> float:
        """Return the share of all files that has been read, from 0 to 1."""
        if self._current is None:
            return 0.0
        number, content = self._current
        return (sum(self._sizes[:number]) + self._sizes[number] * content.share_read()) / sum(self._sizes)


def _batches(whole: SpillingRecording, shelf: Shelf) -> Iterator[HomeBatch]:
    buckets = shelf.buckets()
    recordings = {bucket: whole.with_same_settings() for bucket in buckets}
    for key, raw in whole.series.items():
        if raw.home not in (whole.faults or {}):
            recording = recordings[whole.bucket_of[raw.home]]
            recording.series[key] = raw
            recording.specified |= whole.specified & {raw.home}
    return (
        HomeBatch(recordings[bucket], files) for bucket, files in buckets.items() if recordings[bucket].series
    )
