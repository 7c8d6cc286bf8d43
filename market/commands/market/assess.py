"""`wattloom market assess`: report what a market would bring to the homes of a meter file."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Annotated

import msgspec
import typer

from market.commands.market.replay import require_battery_size, spare_collector
from market.commands.meter_file_options import FormatOptions, with_formats
from market.meter_files.tables.large_tables import INSTALL_PYARROW, has_pyarrow
from wattloom.terminal import (
    AsJson,
    fail,
    require_folder,
    require_report,
    show_json,
    show_progress,
    show_table,
    tell,
    warn,
)

if TYPE_CHECKING:
    from market.assessment.report import Assessment

PROGRESS_EVERY_S = 10
SHOWN_FILE_WARNINGS = 5
SHOWN_AREAS = 10


@with_formats
def assess(
    file: Annotated[
        list[Path] | None,
        typer.Argument(
            help="Meter files or folders with nine or more days in all, such as meters.csv. Files may be "
            "compressed or Parquet. Default: generated homes."
        ),
    ] = None,
    tariff: Annotated[
        str | None,
        typer.Option(
            help="Tariff file, or a published tariff with a feed-in price in cents, such as "
            "de-leipzig-2026+feed-in=7.8. Default: an example tariff."
        ),
    ] = None,
    to: Annotated[
        Path, typer.Option(help="Folder for assessment.html, .json and .csv. An earlier report is replaced.")
    ] = Path("assessment"),
    battery_kwh: Annotated[
        float,
        typer.Option(
            min=0, max=200, help="Add cases in which each solar home has a battery of this capacity, in kWh."
        ),
    ] = 0,
    jobs: Annotated[
        int | None,
        typer.Option(min=1, help="Number of worker processes, such as 2. Default: one for each core."),
    ] = None,
    as_json: AsJson = False,
    customers: Annotated[
        Path | None,
        typer.Option(
            help="Customer list as for `market import-homes`, such as customers.csv. Its column "
            "feed_in_meter pairs a home's meters, and other meters are left out. Default: each meter is a "
            "home."
        ),
    ] = None,
    areas: Annotated[
        str | None,
        typer.Option(
            metavar="COLUMN",
            help="Column of the customer list that names each home's area, such as transformer. Homes then "
            "share and trade only within their area. Default: all homes form one pool.",
        ),
    ] = None,
    only_areas: Annotated[
        list[str] | None,
        typer.Option(
            "--only-area",
            metavar="NAME",
            help="Area to assess, such as Hill. Repeat it for several. Default: all areas.",
        ),
    ] = None,
    *,
    formats: FormatOptions,
) -> None:
    """Report what a market would bring to the homes of a meter file.

    The report compares today's bills with sharing and with a peer-to-peer market, over the same days. It
    needs no market folder, ledger or server.
    """
    require_battery_size(battery_kwh)
    require_folder("--to", to)
    page = to / "assessment.html"
    own_files = [page.with_suffix(suffix) for suffix in (".html", ".json", ".csv")]
    own_files.append(to / "assessment-areas.csv")
    if customers and not file:
        fail("--customers: needs the meter files of these customers; name them too")
    if areas is not None and not (customers and areas):
        fail("--areas: needs the heading of a column, and the customer list that has it in --customers")
    if only_areas and not (areas and all(only_areas)):
        fail("--only-area: needs an area's name, and the customer list's column of areas in --areas")
    lists = [customers] if customers else []
    for path in (*(file or ()), *lists):
        if path.resolve() in map(Path.resolve, own_files):
            fail(f"{path}: has the name of the report's own files; name another folder with --to")
    require_report("--to", *own_files)
    answers = formats.answers()
    connections_kw = formats.connections_kw()
    spare_collector()
    with show_progress() as shown, shown.repeating(PROGRESS_EVERY_S), ExitStack() as stack:
        shown.begin(f"reading {_in_words(file)}")
        from market.assessment.cautions import GENERATED_HOMES
        from market.assessment.customers import read_customers
        from market.assessment.files import MeterFiles, are_small
        from market.assessment.report import assess_files, write_report
        from market.meter_files.large.folders import list_files

        if file:
            files = list_files(file, but=[*own_files, *lists])
            listed = read_customers(customers, areas or "") if customers else None
            if listed and only_areas:
                listed = listed.in_areas(only_areas)
            given = MeterFiles(files, file[0], answers, connections_kw, listed)
            if not are_small(files) and not has_pyarrow():
                warn(f"Large files are read several times faster with pyarrow; {INSTALL_PYARROW}.")
        else:
            generated = stack.enter_context(_generated_homes())
            given = MeterFiles({generated: None}, generated)
        assessment = assess_files(
            given,
            tariff,
            battery_kwh=battery_kwh,
            jobs=jobs,
            show=shown.show,
            announce=shown.begin,
            forewarn=tell,
            cautions=[] if file else [GENERATED_HOMES],
        )
        shown.begin("writing the report")
        write_report(assessment, page)
    _show_warnings(assessment)
    if as_json:
        show_json(msgspec.to_builtins(assessment))
    else:
        _show(assessment)
    tell(f"the report is {page}, with JSON and CSV files beside it")


def _in_words(paths: list[Path] | None) -> str:
    if not paths:
        return "generated homes"
    return str(paths[0]) if len(paths) == 1 else f"{paths[0]} and {len(paths) - 1} more"


@contextmanager
def _generated_homes() -> Iterator[Path]:
    from market.simulation.replay.generated import generated_homes

    with TemporaryDirectory(prefix="wattloom-") as scratch:
        yield generated_homes(Path(scratch, "generated"), homes=10, days=14, is_lopsided=True)


def _show_warnings(assessment: "Assessment") -> None:
    # A warning that offers an option can change the amounts, and the page does not show its option.
    pairs = zip(assessment.file_warnings, assessment.file_findings, strict=True)
    answerable = [warning for warning, finding in pairs if warning != finding]
    for warning in (*assessment.cautions, *answerable[:SHOWN_FILE_WARNINGS]):
        warn(warning)
    if assessment.homes_left_out or assessment.file_warnings:
        warn(
            "the files have gaps or doubtful values, which the end of the report and its JSON file list; "
            f"the report uses {assessment.readings_used_percent:g} % of the readings"
        )


def _show(assessment: "Assessment") -> None:
    typer.echo(
        f"{assessment.homes} homes, {assessment.first_day} to {assessment.last_day}, "
        f"days assessed: {assessment.days}; amounts in {assessment.currency} before VAT"
    )
    rows = []
    for name, case in assessment.cases.items():
        amounts = case.total.bill, case.total.saving, case.utility_loss, case.grid_loss, case.tax_loss
        rows.append((name, *(f"{amount:z.2f}" for amount in amounts), case.homes_worse_off))
    show_table(
        ("case", "bills", "customers save", "utility loses", "grid loses", "levies lost", "homes worse off"),
        rows,
    )
    if assessment.areas:
        _show_areas(assessment)


def _show_areas(assessment: "Assessment") -> None:
    rows = []
    for area in assessment.areas[:SHOWN_AREAS]:
        today = area.cases["today"]
        figures = area.cases["sharing"].saving, area.cases["peer-to-peer"].saving
        peaks = f"{today.peak_import_kw:.1f}", f"{today.peak_export_kw:.1f}"
        rows.append((area.name, area.homes, area.solar_homes, *(f"{each:z.2f}" for each in figures), *peaks))
    headings = "area", "homes", "roofs", "sharing saves", "peer-to-peer saves", "import kW", "export kW"
    show_table(headings, rows)
    if len(assessment.areas) > SHOWN_AREAS:
        typer.echo(f"assessment-areas.csv ranks all {len(assessment.areas):,} areas")
