"""Run the usual checks on each home of a parsed file, so that a fault costs only the days that it affects."""

import os
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import tzinfo
from itertools import chain
from pathlib import Path
from tempfile import mkdtemp
from typing import Final, NamedTuple

import numpy as np

from market.local_time import Ints
from market.meter_files.columns import Label
from market.meter_files.curves.choice import choose_series
from market.meter_files.curves.clock_changes import ClockEvidence
from market.meter_files.curves.clocks import instants, zone_of
from market.meter_files.curves.misreads import doubt_file
from market.meter_files.curves.quality import UNREADABLE
from market.meter_files.curves.recording import RawSeries, Recording
from market.meter_files.curves.series import TimeSeries
from market.meter_files.findings import FileFindings, FileWarning, WarningKind
from market.meter_files.large.folders import Files
from market.meter_files.large.overlaps import divide_into_exports
from market.meter_files.large.parsing import HomeBatch, Progress, ReadingScope, parse_table
from market.meter_files.large.shelf import Shelf
from market.meter_files.meter_file import MeteredHome, check_home, energy_of, format_in_words, require_series
from market.meter_files.tables.table import DataError, NoReadings, NotMeasured, Unclear, reading
from market.meter_files.tables.zones import both_offsets_s, seasons
from wattloom import DAY_S
from wattloom.messages import Message

MAX_WARNINGS: Final = 1_000
BYTES_PER_BUCKET: Final = 2_000_000
"""All readings of a bucket's meters are in memory at once, and a file may be compressed a hundredfold."""
MAX_BUCKETS: Final = 1_024


class Piece(NamedTuple):
    """What one table has of a meter: checked readings, and the days that were rejected.

    `file` is a folder if the readings are in several files.
    `rejected_days` counts local days from 1 January 1970, and `fault` is the first reason for them.
    """

    file: Path
    meter: str
    readings: Sequence[MeteredHome]
    rejected_days: Sequence[int] = ()
    fault: DataError | None = None


class Edge(NamedTuple):
    """The start or the end of a file's readings."""

    at_s: int
    file: Path


@dataclass(slots=True)
class Summary:
    """What is known about some files without their readings.

    Attributes
    ----------
    meters, usable_meters : all wanted IDs, and those that have any checked readings
    ignored, unlisted : the other IDs, as in `SpillingRecording`
    findings : how the first file with readings was understood
    first, last : when the first reading begins and the last one ends
    skipped_files : why some files do not count
    warnings : the first `MAX_WARNINGS`, as pairs of a file and a warning
    used_meanings : the names in `--read` options that any of the files has
    """

    meters: set[str] = field(default_factory=set)
    usable_meters: set[str] = field(default_factory=set)
    ignored: set[str] = field(default_factory=set)
    unlisted: set[str] = field(default_factory=set)
    findings: FileFindings | None = None
    clock: ClockEvidence = field(default_factory=ClockEvidence)
    steps_s: set[int] = field(default_factory=set)
    formats: set[str] = field(default_factory=set)
    zones: dict[Path, tzinfo] = field(default_factory=dict)
    first: Edge | None = None
    last: Edge | None = None
    skipped_files: list[DataError] = field(default_factory=list)
    warnings: dict[tuple[Path, FileWarning], None] = field(default_factory=dict)
    used_meanings: set[str] = field(default_factory=set)
    first_fault: DataError | None = None
    repeats: int = 0
    has_unclear_columns: bool = False

    def add(self, other: "Summary") -> None:
        """Add the summary of other files, or of other homes."""
        self.meters |= other.meters
        self.usable_meters |= other.usable_meters
        self.ignored |= other.ignored
        self.unlisted |= other.unlisted
        self.findings = self.findings or other.findings
        self.clock.add(other.clock)
        self.steps_s |= other.steps_s
        self.formats |= other.formats
        self.zones |= other.zones
        if other.first and other.last:
            self.cover(other.first, other.last)
        self.skipped_files += other.skipped_files
        self.warnings |= dict.fromkeys(list(other.warnings)[: MAX_WARNINGS - len(self.warnings)])
        self.used_meanings |= other.used_meanings
        if self.used_meanings:
            self.drop_warnings(
                lambda each: each.kind is WarningKind.UNUSED_MEANING and each.name in self.used_meanings
            )
        self.first_fault = self.first_fault or other.first_fault
        self.repeats += other.repeats
        self.has_unclear_columns |= other.has_unclear_columns

    def drop_warnings(self, is_void: Callable[[FileWarning], bool]) -> None:
        """Remove the warnings that other files, or the customer list, have explained."""
        self.warnings = {(file, warning): None for file, warning in self.warnings if not is_void(warning)}

    def main_zone(self) -> tzinfo:
        """Return one of the files' time zones. A file without a clock change shows only an offset."""
        return max(set(self.zones.values()), key=lambda zone: (len(set(seasons(zone))), str(zone)))

    def require_readings(self, source: Path) -> None:
        """Raise the question about a wrong clock, or a `DataError` that says why no meter is usable."""
        if question := self.clock.question():
            raise question
        if not self.usable_meters:
            remedy = Message("name a column such as load_kwh")
            empty = DataError(file=source, problem=Message("holds no energy"), remedy=remedy)
            raise self.first_fault or next(iter(self.skipped_files), empty)

    def cover(self, first: Edge, last: Edge) -> None:
        """Extend the time that the files cover."""
        self.first = min(first, self.first or first)
        self.last = max(last, self.last or last)


def buckets_for(files: Iterable[Path]) -> int:
    """Return into how many buckets to divide the meters of some files."""
    return min(1 + sum(file.stat().st_size for file in files) // BYTES_PER_BUCKET, MAX_BUCKETS)


@dataclass(frozen=True, slots=True)
class Reader:
    """Reads files, and puts a `Piece` for each of their meters into the meter's bucket of a shelf.

    The scope's zone defines the days that a fault costs; without it, each file's own zone does.
    """

    scope: ReadingScope
    connections_kw: Mapping[str, float]
    scratch: Path
    pieces: Shelf
    buckets: int

    def read(self, table: Files, progress: Progress) -> Summary:
        """Parse and check the files of a table. May raise `DataError`."""
        summary, batches = self.begin(table, lambda share: progress(share / 2))
        if batches:
            summary.add(self.check(batches, summary.main_zone(), lambda share: progress(0.5 + share / 2)))
        return summary

    def begin(self, table: Files, progress: Progress) -> tuple[Summary, list[HomeBatch]]:
        """Parse a table and check its first homes; return the other batches for any process to `check`."""
        try:
            whole, batches = parse_table(table, self.scope, Shelf(Path(mkdtemp(dir=self.scratch))), progress)
            has_only_unwanted = (whole.ignored or whole.unlisted) and not (whole.series or whole.faults)
            summary = Summary() if has_only_unwanted else self._check_first(whole, batches)
        except (NoReadings, NotMeasured) as reason:
            return Summary(skipped_files=[reason]), []
        unwanted = whole.ignored | whole.unlisted
        summary.add(
            Summary(ignored=whole.ignored, unlisted=whole.unlisted, used_meanings=whole.used_meanings)
        )
        if not has_only_unwanted:
            summary.add(self._finish(whole, []))
            summary.drop_warnings(lambda warning: warning.home in unwanted)
        if isinstance(summary.first_fault, Unclear) and not summary.usable_meters:
            raise summary.first_fault
        return summary, batches[1:]

    def check(self, batches: Sequence[HomeBatch], zone: tzinfo, progress: Progress) -> Summary:
        """Check batches of homes in the zone of their file. Raises `Unclear` for a question."""
        summary = Summary()
        for number, batch in enumerate(batches):
            progress(number / len(batches))
            summary.add(self._check(_choose(batch), zone))
        return summary

    def _check_first(self, whole: Recording, batches: Sequence[HomeBatch]) -> Summary:
        """Check the first batch, and all that concerns the whole file."""
        first = _choose(batches[0], across_homes=True) if batches else whole.with_same_settings()
        if question := ClockEvidence.of(first, energy_of(first).values()).question():
            raise question
        others = batches[1:]
        whole.series = dict(first.series)
        for batch in others:
            whole.series |= batch.recording.series
        if not whole.series:
            if not (whole.faults or first.faults):
                require_series(whole, None)
            return self._finish(first, [])
        doubt_file(whole)
        later_series = (raw for batch in others for raw in batch.load(delete=False).series.values())
        summary = self._check(first, zone_of(whole, chain(first.series.values(), later_series)))
        for batch in others:
            batch.recording.label = first.label  # it may have been inferred from the first home
        whole.findings.update(first.findings)
        summary.findings = whole.findings
        return summary

    def _check(self, recording: Recording, zone: tzinfo) -> Summary:
        pieces = []
        every = list[TimeSeries]()
        homes = energy_of(recording)
        for meter, series in homes.items():
            for export in divide_into_exports(recording, series, zone):
                home = _HomeCheck(
                    recording, export, zone, self.scope.zone or zone, self.connections_kw.get(meter)
                )
                with reading(recording.file):
                    pieces.append(_in_own_file(recording, export, home.piece()))
                every += home.registers if pieces[-1].readings else ()
        summary = self._finish(recording, pieces)
        summary.clock = ClockEvidence.of(recording, homes.values())
        edge_files = (edge.file for edge in (summary.first, summary.last) if edge)
        summary.zones = dict.fromkeys((recording.file, *edge_files), zone)
        summary.formats = {format_in_words(recording, zone, every)} if every else set()
        summary.repeats = sum(series.repeats for series in every)
        return summary

    def _finish(self, recording: Recording, pieces: Sequence[Piece]) -> Summary:
        """Shelve the pieces and the faults of a recording's homes, and summarise them."""
        file = recording.file
        summary = Summary(warnings={(file, warning): None for warning in recording.findings.warnings})
        summary.used_meanings = recording.used_meanings
        faulty = [Piece(file, meter, (), (), fault) for meter, fault in (recording.faults or {}).items()]
        for piece in (*pieces, *faulty):
            self.pieces.add(zlib.crc32(piece.meter.encode()) % self.buckets, piece)
            summary.meters.add(piece.meter)
            if not piece.readings:
                summary.first_fault = summary.first_fault or piece.fault
            for home in piece.readings:
                summary.usable_meters.add(piece.meter)
                summary.has_unclear_columns |= home.has_unclear_columns
                for series in home.series:
                    summary.steps_s.add(series.step_s)
                    summary.cover(*(Edge(at_s, piece.file) for at_s in _span_s(series)))
        return summary


def _in_own_file(recording: Recording, series: Sequence[RawSeries], piece: Piece) -> Piece:
    """Name the file of a table that holds a piece, and count its lines; or else name the files' folder."""
    first = recording.part_of(min(raw.lines[0] for raw in series))
    last = recording.part_of(max(raw.lines[-1] for raw in series))
    if first.file != last.file:
        return piece._replace(file=Path(os.path.commonpath([first.file.absolute(), last.file.absolute()])))
    if first.file == recording.file:
        return piece

    def counted(own: TimeSeries | None) -> TimeSeries | None:
        return own and replace(own, lines=(own.lines - first.lines_before).clip(0))

    homes = [replace(home, load=counted(home.load), pv=counted(home.pv)) for home in piece.readings]
    return piece._replace(file=first.file, readings=homes)


def _choose(batch: HomeBatch, *, across_homes: bool = False) -> Recording:
    """Load a batch, and choose the series that count. Raises the first open question."""
    recording = batch.load(delete=True)
    recording.questions = []
    cell_faults = {}
    for key, raw in recording.series.items():
        is_question = isinstance(raw.fault, Unclear) and recording.notation.mark is None
        if raw.fault is not None and not is_question and not np.isnan(raw.values).all():
            cell_faults[key], raw.fault = raw.fault, None  # otherwise the whole home would be left out
    with reading(recording.file):
        choose_series(recording, across_homes=across_homes)
    if recording.questions:
        raise recording.questions[0]
    for key in cell_faults.keys() & recording.series.keys():
        recording.series[key].fault = cell_faults[key]
    return recording


def _span_s(series: TimeSeries) -> tuple[int, int]:
    """Return the start and end of a series without isolated values, whose date is probably mistyped."""
    is_known = ~np.isnan(series.values)
    pairs = np.flatnonzero(is_known[:-1] & is_known[1:])
    if not pairs.size:
        return series.start_s, series.end_s
    return series.start_s + int(pairs[0]) * series.step_s, series.start_s + int(pairs[-1] + 2) * series.step_s


@dataclass(slots=True)
class _HomeCheck:
    """Checks one home's series. If they fail, it halves the period until the faulty days are found."""

    recording: Recording
    series: Sequence[RawSeries]
    file_zone: tzinfo
    day_zone: tzinfo
    connection_kw: float | None
    registers: list[TimeSeries] = field(default_factory=list)

    def piece(self) -> Piece:
        """Return the readings that pass, and the days that do not."""
        piece = Piece(self.recording.file, self.series[0].home, ())
        fault = next((raw.fault for raw in self.series if raw.fault), None)
        try:
            whole = self._checked(self.series)
        except DataError as error:
            fault = error
        else:
            if fault is None:
                return piece._replace(readings=[whole])
        self.registers.clear()
        cell_days = [self._days_of(raw) for raw in self.series]
        days = np.unique(np.concatenate([each[0] for each in cell_days])).tolist()
        is_question = isinstance(fault, Unclear) and not fault.concerns_one_day
        is_question &= all(fault is not raw.fault for raw in self.series)
        readings, rejected = ([], days) if is_question else self._search(days, cell_days)
        return piece._replace(readings=readings, rejected_days=rejected, fault=fault if rejected else None)

    def _search(self, days: list[int], cell_days: Sequence[Ints]) -> tuple[list[MeteredHome], list[int]]:
        """Return the readings of the periods that pass the checks, and the other days."""
        unreadable = set[int]()
        for raw, own in zip(self.series, cell_days, strict=True):
            unreadable.update(own[0, np.asarray(raw.qualities) == UNREADABLE].tolist())
        passed = list[tuple[list[int], MeteredHome]]()
        failed = list[int]()
        pending = [days]
        while pending:
            period = pending.pop()
            try:
                if unreadable.isdisjoint(period):
                    passed += [(period, home) for home in self._checked_period(period, cell_days)]
                    continue
            except DataError:
                failed += period if len(period) == 1 else ()
            if 2 * len(failed) > len(days):  # then the other days have the same fault, such as a wrong unit
                return [], days
            if len(period) > 1:
                pending += [period[len(period) // 2 :], period[: len(period) // 2]]
        days_by_step = Counter(home.series[0].step_s for period, home in passed for _ in period)
        readings = []
        for period, home in passed:
            # On a single day, missing rows can look like longer intervals.
            if days_by_step[home.series[0].step_s] == 1 < len(days_by_step):
                failed += period
            else:
                readings.append(home)
        return readings, sorted({*unreadable, *failed})

    def _checked_period(self, period: Sequence[int], cell_days: Sequence[Ints]) -> list[MeteredHome]:
        """Return the home's readings on some days, or none if a direction has no values there."""
        parts = []
        for raw, own in zip(self.series, cell_days, strict=True):
            is_inside = ((period[0] <= own) & (own <= period[-1])).any(axis=0)
            part = replace(raw.where(np.asarray(is_inside)), fault=None)
            if not np.isnan(part.values).all():
                parts.append(part)
        is_whole = {raw.channel for raw in parts} == {raw.channel for raw in self.series}
        return [self._checked(parts)] if is_whole else []

    def _checked(self, series: Sequence[RawSeries]) -> MeteredHome:
        self.recording.forget_count()
        home, registers = check_home(
            self.recording, series[0].home, series, self.file_zone, self.connection_kw
        )
        self.registers += registers
        return home

    def _days_of(self, raw: RawSeries) -> Ints:
        """Return the local day of each cell, (1, T). A counter's reading also ends an interval, so (2, T)."""
        at_s = instants(raw, self.file_zone, self.recording.label).at_s
        roughly_local_s = at_s + both_offsets_s(at_s, self.day_zone)[0]
        local_s = at_s + both_offsets_s(roughly_local_s, self.day_zone)[0]
        if raw.counter:
            return np.array([local_s, local_s - 1]) // DAY_S
        return np.array([local_s - (self.recording.label is Label.END)]) // DAY_S
