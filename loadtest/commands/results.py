"""How a load test ends: with a report, its main figures in the terminal, and an exit code."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

import typer
from msgspec.structs import replace

from loadtest.report import sizing, tables
from loadtest.report.checks import compare_runs
from loadtest.report.records import Check, Report, read_report
from wattloom.terminal import fail, require_file, require_report, show_checks, show_table, tell, warn


def prepare_report(out: Path, against: Path | None) -> Report | None:
    """Check the output paths before the run starts, and return the report to compare with, if any."""
    if out.suffix != ".html":
        fail(f"--out {out}: name a file that ends with .html")
    if against and against.with_suffix(".html").resolve() == out.resolve():
        fail(f"--against {against}: the new report would replace it; name another with --out")
    earlier = read_report(against) if against else None
    require_report("--out", out, out.with_suffix(".json"))
    require_file("--out", out.with_suffix(".json"))
    return earlier


@contextmanager
def reporting_breaks(name: str, out: Path) -> Iterator[None]:
    """Write a report even if a run breaks off, so that an earlier one is not taken for its result."""
    from loadtest.generator.process import RunFailed
    from loadtest.runs.matrix import broken_off, make_report

    began_s = time.time()
    try:
        yield
    except RunFailed as error:
        from loadtest.report.page import write_report

        write_report(make_report(began_s, [], [broken_off(name, error)]), out)
        raise


def finish_report(report: Report, earlier: Report | None, tolerance: int, out: Path) -> NoReturn:
    """Write a report, show its main figures, and end the command."""
    from loadtest.report.page import write_report

    if earlier:
        report = replace(report, checks=[*report.checks, *compare_runs(earlier.runs, report.runs, tolerance)])
    write_report(report, out)
    if report.runs:
        show_table(*tables.overview(report.runs))
        tell(tables.verdict(report.runs[0]))
    if (derived := tables.validator_cpu(report.runs)).rows:
        typer.echo(f"{tables.VALIDATOR_CPU}:")
        show_table(*derived)
    for town in report.towns:
        tell(tables.town_verdict(town, sizing.limits_of(town)))
    for run in report.runs:
        if run.doubts:
            warn(f"{run.setup}: {'; '.join(run.doubts)}")
    tell(f"{out} draws and explains this; {out.with_suffix('.json')} has all figures")
    end_with(report.checks)


def end_with(checks: Sequence[Check]) -> NoReturn:
    """Show the checks, and exit with 1 if one has failed."""
    show_checks(checks)
    raise typer.Exit(0 if all(check.holds for check in checks) else 1)
