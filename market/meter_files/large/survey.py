"""Summarise a meter file as a market reads it, or else a file or folder as an assessment reads it."""

from collections.abc import Mapping
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

from market.local_time import day_start_s, local_time
from market.meter_files.curves.coverage import Coverage, coverage_of
from market.meter_files.curves.recording import Answers
from market.meter_files.findings import FileFindings, WarningKind
from market.meter_files.large.folders import group_into_tables, list_files
from market.meter_files.large.home_checks import Reader, Summary, buckets_for
from market.meter_files.large.joined_files import join_pieces, pieces_by_meter
from market.meter_files.large.parsing import ReadingScope
from market.meter_files.large.shelf import Shelf
from market.meter_files.meter_file import MeterFile, read_meter_file
from market.meter_files.tables.table import DataError, NoReadings, TooLarge


def survey(
    path: Path, answers: Answers, connections_kw: Mapping[str, float]
) -> tuple[MeterFile, list[Coverage]]:
    """Return how a file or folder is read, and a summary of each home. May raise `DataError`.

    If only an assessment can read it, the `MeterFile` has no homes, which may not fit into memory.
    """
    if not path.is_dir():
        try:
            found = read_meter_file(path, answers, leave_out_faults=True, connections_kw=connections_kw)
        except (NoReadings, TooLarge):
            if not path.is_file():  # a pipe can be read only once
                raise
        else:
            return found, list(map(coverage_of, found.homes))
    files = list_files([path])
    with TemporaryDirectory(prefix="wattloom-") as scratch:
        pieces = Shelf(Path(mkdtemp(dir=scratch)))
        reader = Reader(ReadingScope(answers), connections_kw, Path(scratch), pieces, buckets_for(files))
        summary = Summary()
        for table in group_into_tables(files, answers):
            summary.add(reader.read(table, lambda _: None))
        summary.require_readings(path)
        return _joined(path, summary, pieces)


def _joined(path: Path, summary: Summary, pieces: Shelf) -> tuple[MeterFile, list[Coverage]]:
    assert summary.first is not None  # noqa: S101 - files without readings have been refused
    zone = summary.main_zone()
    midnight_s = day_start_s(local_time(summary.first.at_s, zone).date(), zone)
    findings = _findings(path, summary)
    homes = []
    faults: dict[str, DataError] = {}
    for files in pieces.buckets().values():
        for meter, own in pieces_by_meter(files).items():
            joined = join_pieces(own, zone, midnight_s)
            if joined.home is not None:
                homes.append(coverage_of(joined.home))
                for reason in filter(None, (joined.fault, joined.dispute)):
                    findings.warn(
                        f"{meter} is left out on some days: {reason}", WarningKind.NOT_COUNTED, home=meter
                    )
            elif joined.fault is not None:
                faults[meter] = joined.fault
    if not homes:
        raise next(iter(faults.values()))
    understood = f"{len(homes)} home{'s' * (len(homes) > 1)}, {'; '.join(sorted(summary.formats))}"
    return MeterFile(path, zone, (), understood, faults, findings), sorted(homes)


def _findings(path: Path, summary: Summary) -> FileFindings:
    """Return how the first file was understood, with the warnings of all files."""
    first = summary.findings or FileFindings()
    findings = FileFindings(first.layout, first.draft)
    findings.update(first)
    findings.warn("this is read as `market assess` reads it; a running market cannot import it in this form")
    for reason in summary.skipped_files:
        findings.warn(f"{reason.file} does not count: {reason.within_file()}", WarningKind.NOT_COUNTED)
    for file, warning in summary.warnings:
        problem = warning.problem if file == path else warning.about(file).problem
        findings.warn(problem, warning.kind, home=warning.home, name=warning.name, advice=warning.advice)
    return findings
