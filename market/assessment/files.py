"""Read the meter files of an assessment, and refuse too many homes or days."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import tzinfo
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from typing import Final, NamedTuple

from market.assessment.customers import CustomerList, Pairing, pair_meters
from market.assessment.readings import MeterReadings, store_readings
from market.assessment.selection import FEWEST_HOMES, Selection, select_months
from market.assessment.workers import Workers
from market.local_time import local_time
from market.meter_files.curves.recording import Answers
from market.meter_files.findings import WarningKind
from market.meter_files.large.folders import Files, first_clock_s, group_into_tables
from market.meter_files.large.home_checks import Reader, Summary, buckets_for
from market.meter_files.large.parsing import MAX_DAYS, MAX_HOMES, TOO_MANY_DAYS, TOO_MANY_HOMES, ReadingScope
from market.meter_files.large.shelf import Shelf
from market.meter_files.meter_file import NO_ANSWERS
from market.meter_files.meter_ids import ByMeter, ungrouped
from market.meter_files.tables.table import DataError
from wattloom import DAY_S

FEW_BYTES: Final = 20_000_000
"""With smaller files, starting worker processes takes longer than the work itself."""
BATCHES_PER_TASK: Final = 8


@dataclass(frozen=True, slots=True)
class MeterFiles:
    """The files to assess, what the user has said about them, and their name in messages."""

    files: Files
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
    customers = given.customers
    listed_kw = customers.connections_kw if customers else {}
    connections_kw = ByMeter({**listed_kw, **given.connections_kw})
    scope = ReadingScope(given.answers, frozenset(customers.meters) if customers else None, zone)
    summary = _read_files(
        given, Reader(scope, connections_kw, scratch, pieces, buckets_for(given.files)), workers
    )
    elsewhere = customers.other_areas_meters if customers else ()
    unlisted = sorted(meter for meter in summary.unlisted if ungrouped(meter) not in elsewhere)
    unwanted = sorted([*unlisted, *summary.ignored])
    zone = zone or summary.main_zone()
    is_small = are_small(given.files)
    with TemporaryDirectory(dir=scratch) as slots:
        period, meters = store_readings(summary, pieces, zone, Path(slots), workers, is_small=is_small)
        pairing = pair_meters(meters, customers, summary.ignored)
        if customers and len(pairing.homes) < FEWEST_HOMES:
            raise _unmatched(customers, summary)
        feed_ins = set(pairing.feed_in_meters.values())
        summary.drop_warnings(lambda each: each.kind is WarningKind.SOLAR_AS_USE and each.home in feed_ins)
        areas = customers.areas if customers else {}
        area_of = {home.meter: areas[ungrouped(home.meter)] for home in pairing.homes if areas}
        selection = select_months(
            given.source,
            period,
            pairing.homes,
            scratch,
            workers,
            area_of=area_of,
            skipped=summary.skipped_files,
            export_remedy=_export_remedy(summary, customers, unlisted),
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
    if len(customers.homes) == 1 and summary.meters:
        remedy = "choose another area too" if customers.homes_in_other_areas else "list all homes"
        problem = f"only the home {listed} is to be assessed, but a market needs at least two"
        return DataError(file=customers.file, problem=problem, remedy=remedy)
    problem = (
        f"fewer than two of its homes have readings: it has IDs such as {listed}, "
        f"and the meter files have IDs such as {min(summary.unlisted or summary.meters)}"
    )
    return DataError(file=customers.file, problem=problem, remedy="list the meters as the files spell them")


def are_small(files: Iterable[Path]) -> bool:
    """Tell whether one process reads some files in a few seconds."""
    return sum(file.stat().st_size for file in files) < FEW_BYTES


def _read_files(given: MeterFiles, reader: Reader, workers: Workers) -> Summary:
    """Read all files onto the reader's shelf. Raises `DataError` as soon as they exceed a limit."""
    summary = Summary()
    first = next(iter(given.files))
    if not given.customers and not given.answers.meanings:  # otherwise the first rows may not count
        _require_near_beginnings(given)
    for more in _summaries(given.files, reader, workers):
        summary.add(more)
        _require_limits(summary, next(iter(more.zones), first), has_list=bool(given.customers))
    if given.customers and summary.unlisted and not summary.meters:
        raise _unmatched(given.customers, summary)
    summary.require_readings(first)
    return summary


def _summaries(files: Files, reader: Reader, workers: Workers) -> Iterator[Summary]:
    # If the names are dates, the last table and the first show at once that the period is too long.
    *earlier, last = group_into_tables(files, reader.scope.answers)
    tables = [last, *earlier]
    sizes = [sum(file.stat().st_size for file in table) for table in tables]
    is_small = are_small(files)
    step = "reading the files (step 1 of 3)"
    if max(sizes) * workers.jobs <= sum(sizes):
        tasks = [partial(reader.read, table) for table in tables]
        yield from workers.run(step, tasks, is_small=is_small, sizes=sizes)
        return

    # One process parses a table, but all can check its homes.
    checks = []
    beginnings = [partial(reader.begin, table) for table in tables]
    for summary, batches in workers.run(step, beginnings, is_small=is_small, sizes=sizes):
        yield summary
        groups = [batches[at : at + BATCHES_PER_TASK] for at in range(0, len(batches), BATCHES_PER_TASK)]
        checks += [partial(reader.check, group, summary.main_zone()) for group in groups]
    yield from workers.run("checking the readings (step 1 of 3)", checks, is_small=is_small)


def _require_near_beginnings(given: MeterFiles) -> None:
    """Refuse too long a period at once, which the first file and the last show if their names are dates."""
    first = min(given.files)
    last = max(given.files)
    first_s, last_s = (first_clock_s(file, given.files[file], given.answers) for file in (first, last))
    if first_s is not None and last_s is not None and last_s - first_s > (MAX_DAYS + 1) * DAY_S:
        problem = f"begins more than {MAX_DAYS} days after {first}"
        raise DataError(file=last, problem=problem, remedy=TOO_MANY_DAYS)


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
