"""Find and read the meter files of an assessment, and refuse too many homes or days."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import tzinfo
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from market.assessment.customers import CustomerList, Pairing, WantedMeters, pair_meters
from market.assessment.readings import MeterReadings, store_readings
from market.assessment.selection import FEWEST_HOMES, Selection, select_months
from market.assessment.workers import Workers
from market.data.curves.recording import Answers
from market.data.findings import WarningKind
from market.data.large.checking import Reader, Summary
from market.data.large.parsing import MAX_DAYS, MAX_HOMES, TOO_MANY_DAYS, TOO_MANY_HOMES
from market.data.large.shelf import Shelf
from market.data.meter_file import NO_ANSWERS
from market.data.meter_ids import ByMeter, ungrouped
from market.data.tables.table import DataError, reading
from market.local_time import local_time
from wattloom import DAY_S

FEW_BYTES: Final = 20_000_000
"""With smaller files, starting worker processes takes longer than the work itself."""
BATCHES_PER_TASK: Final = 8
BYTES_PER_BUCKET: Final = 2_000_000
"""All readings of a bucket's meters are in memory at once, and a file may be compressed a hundredfold."""
MAX_BUCKETS: Final = 1_024


@dataclass(frozen=True, slots=True)
class MeterFiles:
    """The files to assess, what the user has said about them, and their name in messages."""

    files: Sequence[Path]
    source: Path
    answers: Answers = NO_ANSWERS
    connections_kw: Mapping[str, float] = field(default_factory=dict)
    customers: CustomerList | None = None


class Readings(NamedTuple):
    """All that is known about the readings before a market is simulated.

    `meters` has an entry for each home, and `area_of` its area, if there are areas. The `unwanted` meters
    are `unlisted`, or are ignored on request.
    """

    summary: Summary
    meters: Sequence[MeterReadings]
    selection: Selection
    pairing: Pairing
    unwanted: Sequence[str]
    unlisted: Sequence[str]
    area_of: Mapping[str, str]


def read_months(given: MeterFiles, zone: tzinfo | None, scratch: Path, workers: Workers) -> Readings:
    """Read meter files into months below `scratch`, in their own zone by default. May raise `DataError`."""
    pieces = Shelf(Path(mkdtemp(dir=scratch)))
    buckets = min(1 + _total_bytes(given.files) // BYTES_PER_BUCKET, MAX_BUCKETS)
    ignored = [
        name
        for name, _, said in (each.rpartition("=") for each in given.answers.meanings)
        if said == "ignore"
    ]
    wanted = WantedMeters(given.customers, set(map(ungrouped, ignored)))
    listed_kw = given.customers.connections_kw if given.customers else {}
    connections_kw = ByMeter({**listed_kw, **given.connections_kw})
    reader = Reader(given.answers, connections_kw, zone, scratch, pieces, buckets)
    summary = _read_files(given.files, reader, workers, wanted)
    unwanted = sorted(
        meter for meter in summary.meters if meter not in wanted and not wanted.is_in_other_area(meter)
    )
    # A file without a clock change shows only an offset from UTC.
    zone = zone or max(summary.zones.values(), key=lambda each: isinstance(each, ZoneInfo))
    is_small = are_small(given.files)
    with TemporaryDirectory(dir=scratch) as slots:
        period, meters = store_readings(
            summary, pieces, zone, Path(slots), workers, wanted=wanted, is_small=is_small
        )
        pairing = pair_meters(meters, wanted)
        if given.customers and len(pairing.homes) < FEWEST_HOMES:
            raise _unmatched(given.customers, summary)
        not_use = {*unwanted, *pairing.feed_in_meters.values()}
        summary.drop_warnings(lambda each: each.kind is WarningKind.SOLAR_AS_USE and each.home in not_use)
        unlisted = list(filter(wanted.is_unlisted, unwanted))
        areas = given.customers.areas if given.customers else {}
        area_of = {home.meter: areas[ungrouped(home.meter)] for home in pairing.homes if areas}
        selection = select_months(
            given.source,
            period,
            pairing.homes,
            scratch,
            workers,
            area_of=area_of,
            skipped=summary.skipped_files,
            export_remedy=_export_remedy(summary, given.customers, unlisted),
            is_small=is_small,
        )
    return Readings(summary, pairing.homes, selection, pairing, unwanted, unlisted, area_of)


def _export_remedy(summary: Summary, customers: CustomerList | None, unlisted: Sequence[str]) -> str:
    """Say where the export may be, in case that no home has any."""
    if customers and unlisted:
        return f"the customer list lacks meters such as {unlisted[0]}; {customers.pairing_remedy()}"
    if doubt := next(
        (each.text for _, each in summary.warnings if each.kind is WarningKind.SOLAR_AS_USE), None
    ):
        return f"{doubt}, or pair export meters in the column feed_in_meter of a list for --customers"
    return "include the export of your solar homes; `wattloom readings check` shows how the file is read"


def _unmatched(customers: CustomerList, summary: Summary) -> DataError:
    listed = next(iter(customers.homes), "none")
    problem = (
        f"fewer than two of its homes have readings: it has IDs such as {listed}, "
        f"and the meter files have IDs such as {min(summary.meters)}"
    )
    return DataError(file=customers.file, problem=problem, remedy="list the meters as the files spell them")


def list_files(paths: Sequence[Path], *, but: Collection[Path] = ()) -> list[Path]:
    """Return each named file once, and the files below each folder that are not hidden and not in `but`."""
    unwanted = {file.resolve() for file in but}
    found: dict[Path, Path] = {}
    for path in paths:
        with reading(path):
            path.stat()
            files = (
                [file for file in _files_below(path) if file.resolve() not in unwanted]
                if path.is_dir()
                else [path]
            )
        if not files:
            raise DataError(file=path, problem="holds no meter file", remedy="check the path")
        for file in files:
            found.setdefault(file.resolve(), file)
    return sorted(found.values())


def _files_below(folder: Path) -> Iterator[Path]:
    for path in folder.iterdir():
        if path.name.startswith((".", "~$", "__MACOSX")) or path.name == "_SUCCESS":  # left by other programs
            continue
        if not path.is_dir():
            yield path
        elif not folder.resolve().is_relative_to(path.resolve()):  # a link to a parent would never end
            yield from _files_below(path)


def are_small(files: Sequence[Path]) -> bool:
    """Tell whether one process reads some files in a few seconds."""
    return _total_bytes(files) < FEW_BYTES


def _total_bytes(files: Sequence[Path]) -> int:
    return sum(file.stat().st_size for file in files)


def _read_files(files: Sequence[Path], reader: Reader, workers: Workers, wanted: WantedMeters) -> Summary:
    """Read all files onto the reader's shelf. Raises `DataError` as soon as they exceed a limit."""
    summary = Summary()
    for more in _summaries(files, reader, workers):
        summary.add(more)
        _require_limits(summary, next(iter(more.zones), files[0]), has_list=bool(wanted.customers))
    if wanted.customers and summary.meters and not any(meter in wanted for meter in summary.meters):
        raise _unmatched(wanted.customers, summary)
    if not summary.usable_meters:
        empty = DataError(file=files[0], problem="holds no energy", remedy="name a column such as load_kwh")
        raise summary.first_fault or next(iter(summary.skipped_files), empty)
    return summary


def _summaries(files: Sequence[Path], reader: Reader, workers: Workers) -> Iterator[Summary]:
    # If the names are dates, the last file and the first show at once that the period is too long.
    files = [files[-1], *files[:-1]]
    sizes = [file.stat().st_size for file in files]
    is_small = are_small(files)
    step = "reading the files (step 1 of 3)"
    if len(files) >= workers.jobs:
        yield from workers.run(
            step, [partial(reader.read, file) for file in files], is_small=is_small, sizes=sizes
        )
        return

    # One process parses a file, but all can check its homes.
    checks = []
    tasks = [partial(reader.begin, file) for file in files]
    for file, (summary, batches) in zip(
        files, workers.run(step, tasks, is_small=is_small, sizes=sizes), strict=True
    ):
        yield summary
        groups = [batches[at : at + BATCHES_PER_TASK] for at in range(0, len(batches), BATCHES_PER_TASK)]
        checks += [partial(reader.check, group, summary.zones[file]) for group in groups]
    yield from workers.run("checking the readings (step 1 of 3)", checks, is_small=is_small)


def _require_limits(summary: Summary, newest: Path, *, has_list: bool) -> None:
    if len(summary.meters) > MAX_HOMES and not has_list:  # a list has its own limit
        problem = f"with this file, there are more than {MAX_HOMES:,} homes"
        raise DataError(file=newest, problem=problem, remedy=TOO_MANY_HOMES)
    if summary.first and summary.last and summary.last.at_s - summary.first.at_s > MAX_DAYS * DAY_S + 3_600:
        first, last = summary.first, summary.last
        start = local_time(first.at_s, summary.zones[first.file]).date()
        end = local_time(last.at_s - 1, summary.zones[last.file]).date()
        problem = f"ends on {end}, more than {MAX_DAYS} days after {first.file} begins on {start}"
        raise DataError(file=last.file, problem=problem, remedy=TOO_MANY_DAYS)
