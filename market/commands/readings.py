"""`wattloom readings`: see how a meter file is understood, and convert files into one of a community."""

import csv
import io
from collections import Counter as Tally
from collections.abc import Iterator
from datetime import tzinfo
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import typer

from identity.files import open_private
from market.commands.meter_file_options import FormatOptions, with_formats
from market.local_time import local_time
from market.meter_files.curves.coverage import Coverage, coverage_of, coverage_warnings
from market.meter_files.curves.plausibility import MAX_IN_WHOLE_KWH
from market.meter_files.curves.registers import in_steps
from market.meter_files.findings import FileFindings, Treatment
from market.meter_files.large.joined_files import netted
from market.meter_files.large.survey import survey
from market.meter_files.meter_file import BEHIND_METER, MeteredHome, MeterFile, read_meter_file
from market.meter_files.meter_table.layouts import OPEN, draft_text
from market.meter_files.tables.table import Unclear
from wattloom.terminal import AsJson, Commands, fail, require_file, show_facts, show_table, tell, warn

app = Commands(help="Check meter files, and convert them.")

FORMULA = ("=", "+", "-", "@")
"""Spreadsheets treat a cell that begins with one of these as a formula; it is written as `="NAME"`."""
MAX_DRAWN = 200
"""More homes are listed as plain lines: drawing a table of 1,000 takes a second."""
MAX_SHOWN = 40
"""Most findings, and most warnings, printed as text; JSON has all."""


@app.command()
@with_formats
def check(
    file: Annotated[
        Path,
        typer.Argument(
            help="Meter file or folder, such as june.csv: CSV, workbook, NEM12, Green Button, Parquet or zip."
        ),
    ],
    as_json: AsJson = False,
    draft: Annotated[
        Path | None,
        typer.Option(
            help="New layout file to write, such as layouts/grid.yaml, with the options given "
            "and a question mark for each open question. Default: none is written."
        ),
    ] = None,
    *,
    formats: FormatOptions,
) -> None:
    """Show how each column of a meter file is read, and each home's use and generation."""
    if draft is not None and draft.exists():
        fail(f"--draft {draft}: exists already; name a new file")
    try:
        found, coverage = survey(file, formats.answers(), formats.connections_kw())
    except Unclear as question:
        _show_question(question, file, draft, as_json=as_json)
        raise
    homes = [_facts(home, found.zone) for home in coverage]
    warnings = _warnings(found, coverage)
    if as_json:
        facts = {
            "file": str(file),
            "understood": found.understood,
            "time_zone": str(found.zone),
            "homes": homes,
        }
        left_out = {home: str(fault) for home, fault in found.faults.items()}
        show_facts(
            facts | _findings_facts(found.findings) | {"warnings": warnings, "left_out": left_out},
            as_json=True,
        )
    else:
        typer.echo(f"{file}: {found.understood}")
        _show_findings(found.findings)
        _show_homes(homes)
    _warn(warnings)
    if draft is not None:
        _write_draft(found.findings, draft)
    if found.faults:
        for home, fault in list(found.faults.items())[1:MAX_SHOWN]:
            warn(f"{home} is left out: {fault}")
        home, fault = next(iter(found.faults.items()))
        fail(f"{home} is left out: {fault}")


def _show_question(question: Unclear, file: Path, draft: Path | None, *, as_json: bool) -> None:
    """Show what is known of a file that needs an answer, and draft its layout."""
    if question.findings is None:
        return
    if as_json:
        show_facts(
            {"file": str(file), "question": str(question), **_findings_facts(question.findings)}, as_json=True
        )
    else:
        _show_findings(question.findings)
    if draft is not None:
        _write_draft(question.findings, draft)
    elif question.findings.draft:
        tell("To answer once for all such files, write a layout with --draft LAYOUT.yaml.")


def _write_draft(findings: FileFindings, draft: Path) -> None:
    if not findings.draft:
        warn(f"--draft {draft}: not written, because only tables have a layout")
        return
    require_file("--draft", draft)
    text = draft_text(findings)
    draft.write_text(text, encoding="utf-8")
    todo = "replace each question mark, then " * (f': "{OPEN}"' in text)
    tell(f"Wrote {draft}: {todo}pass it with --layout, or put it into the town's folder layouts/.")


def _findings_facts(findings: FileFindings) -> dict[str, Any]:
    return {"layout": findings.layout or None, "account": [each._asdict() for each in findings.entries]}


def _show_findings(findings: FileFindings) -> None:
    """Print how each column was read; in a long list, questions and ignored items come first."""
    entries = findings.entries
    if findings.layout:
        typer.echo(f"layout: {findings.layout}")
    if len(entries) > MAX_SHOWN:
        entries = sorted(
            entries,
            key=lambda each: (each.verdict is not Treatment.ASKED, each.verdict is Treatment.UNDERSTOOD),
        )
    if entries:
        show_table(("in the file", "is", "meaning or reason"), entries[:MAX_SHOWN])
    if len(entries) > MAX_SHOWN:
        typer.echo(f"and {len(entries) - MAX_SHOWN} more; --json lists all")


def _show_homes(homes: list[dict[str, Any]]) -> None:
    names = ["home", "from", "until", "minutes", "missing", "use, kWh", "generation, kWh"]
    rows = [list(map(_cell, home.values())) for home in homes]
    if len(rows) <= MAX_DRAWN:
        show_table(names, rows)
        return
    widths = [max(map(len, column)) for column in zip(names, *rows, strict=True)]
    for row in (names, *rows):
        cells = [(cell.ljust if at < 3 else cell.rjust)(widths[at]) for at, cell in enumerate(row)]
        typer.echo("  " + "   ".join(cells))


def _warnings(found: MeterFile, coverage: list[Coverage]) -> list[str]:
    warnings = [each.text for each in found.findings.warnings if each.home not in found.faults]
    return [*warnings, *coverage_warnings(coverage, found.zone)]


def _warn(warnings: list[str]) -> None:
    for text in warnings[:MAX_SHOWN]:
        warn(text)
    if len(warnings) > MAX_SHOWN:
        warn(f"and {len(warnings) - MAX_SHOWN} more; wattloom readings check --json lists all")


def _cell(value: object) -> str:
    if value is None:
        return "-"
    return f"{value:.3f}" if isinstance(value, float) else str(value)


def _facts(home: Coverage, zone: tzinfo) -> dict[str, Any]:
    return {
        "home_id": home.home_id,
        "from": local_time(home.start_s, zone).isoformat(timespec="minutes"),
        "until": local_time(home.end_s, zone).isoformat(timespec="minutes"),
        "interval_minutes": home.step_s // 60,
        "missing": home.missing,
        "load_kwh": home.load_kwh,
        "pv_kwh": home.pv_kwh,
    }


@app.command()
@with_formats
def convert(
    files: Annotated[list[Path], typer.Argument(help="Meter files, such as ann.csv bob.csv.")],
    to: Annotated[Path, typer.Option(help="New CSV file for all homes.")] = Path("homes.csv"),
    *,
    formats: FormatOptions,
) -> None:
    """Merge meter files into one CSV file that every command reads without options."""
    if to.is_file():
        fail(f"--to {to}: exists already, and would be lost; remove it, or name another")
    require_file("--to", to)
    answers = formats.answers()
    connections_kw = formats.connections_kw()
    found = [read_meter_file(file, answers, connections_kw=connections_kw) for file in files]
    ids = Tally(home.home_id for each in found for home in each.homes)
    if twins := sorted(home_id for home_id, count in ids.items() if count > 1):
        fail(f"{twins[0]} is in several files; give each home's file the home's name")
    if formulas := [home_id for home_id in ids if home_id.startswith(FORMULA) and '"' in home_id]:
        fail(f"a spreadsheet would take the home {formulas[0]} for a formula; rename it")
    has_registers = any(home.has_registers for each in found for home in each.homes)
    has_connections = any(_needs_connection(home) for each in found for home in each.homes)
    with io.TextIOWrapper(open_private(to), encoding="utf-8", newline="") as out:
        rows = csv.writer(out, lineterminator="\n")
        energy_names = ["import_kwh", "export_kwh"] if has_registers else BEHIND_METER
        names = ["slot_start", "home_id", *energy_names, "pv_capacity_kw"]
        rows.writerow(names + ["connection_kw"] * has_connections)
        for result in found:
            times: dict[int, str] = {}
            for home in result.homes:
                more = [_number(home.connection_kw or np.nan)] * has_connections
                written = netted(home) if has_registers and home.may_be_behind_meter else home
                rows.writerows((*row, *more) for row in _rows(written, result, times))
    for result in found:
        typer.echo(f"{result.file}: {result.understood}")
        warnings = _warnings(result, list(map(coverage_of, result.homes)))
        _warn([f"{result.file}: {text}" for text in warnings])
    typer.echo(f"{to}: {len(ids)} home{'s' * (len(ids) > 1)}")


def _needs_connection(home: MeteredHome) -> bool:
    """Tell whether to write a home's connection limit: it has one, or its kWh could be mistaken for Wh."""
    values = (np.round(each.values, 6) for each in home.series)
    return bool(home.connection_kw) or any(each[each % 1 == 0].sum() > MAX_IN_WHOLE_KWH for each in values)


def _rows(home: MeteredHome, found: MeterFile, times: dict[int, str]) -> Iterator[tuple[object, ...]]:
    """Yield a home's rows; what is missing stays blank. `times` remembers how each time is written."""
    longest = max(home.series, key=lambda each: each.step_s)
    step_s = longest.step_s
    both = [series and in_steps(series, step_s, like_s=longest.start_s) for series in (home.load, home.pv)]
    first = min(each.start_s for each in both if each)
    end = max(each.end_s for each in both if each)
    columns = [
        ["0"] * ((end - first) // step_s)
        if series is None
        else [_number(value) for value in series.between(first, end).values.tolist()]
        for series in both
    ]
    rating = "" if home.pv_kw is None else f"{home.pv_kw:g}"
    name = f'="{home.home_id}"' if home.home_id.startswith(FORMULA) else home.home_id
    for start_s, load_kwh, pv_kwh in zip(range(first, end, step_s), *columns, strict=True):
        if start_s not in times:
            times[start_s] = local_time(start_s, found.zone).isoformat(timespec="minutes")
        yield times[start_s], name, load_kwh, pv_kwh, rating


def _number(value: float) -> str:
    """Format a number so that its point cannot be read as a thousands separator (1.2340); empty for NaN."""
    text = f"{value:.9g}"
    return "" if text == "nan" else text + "0" * (value >= 1 and text[-4:-3] == ".")
