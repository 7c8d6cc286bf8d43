"""`wattloom demo`: one market day, end to end."""

import json
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Annotated

import typer

from chaincode.transactive.messages import SessionView
from identity.files import write_private
from market.homes.home import Community, Home
from market.homes.solver import HomeSolver
from market.pages import KNOWN
from market.simulation.sample_homes.folder import read_community
from market.simulation.sample_homes.synthetic import synthetic_community
from market.studies.day.ledgers import EngineName
from market.studies.day.report import as_json, as_table, comfort_of, headline_of, write_page
from market.studies.day.result import DayResult
from market.studies.day.run import CoordinationName, run_day
from wattloom.terminal import (
    Commands,
    fail,
    require_figures,
    require_folder,
    require_report,
    show,
    show_checks,
    show_progress,
    tell,
)

app = Commands()

PROGRESS_EVERY_S = 5


@app.command()
def demo(
    data: Annotated[
        Path | None,
        typer.Option(
            help="Folder with measured homes and weather, such as data/july. Default: a synthetic community."
        ),
    ] = None,
    keep: Annotated[
        Path | None,
        typer.Option(
            help="New folder in which to keep the ledger, such as ledger. Default: the ledger is deleted."
        ),
    ] = None,
    engine: Annotated[
        EngineName,
        typer.Option(
            help="Ledger engine: one process (solo), or four validators on this machine (cometbft)."
        ),
    ] = EngineName.SOLO,
    coordination: Annotated[
        CoordinationName,
        typer.Option(
            help="Method that finds the trades: ADMM on the ledger, or a second-order method that takes "
            "fewer rounds off the ledger."
        ),
    ] = CoordinationName.ADMM,
    homes: Annotated[int, typer.Option(min=2, max=300, help="Maximum number of homes.")] = 10,
    report: Annotated[Path, typer.Option(help="HTML file for the report with its plots.")] = Path(
        "report.html"
    ),
    figures: Annotated[Path, typer.Option(help="JSON file for the results.")] = Path("build/demo.json"),
) -> None:
    """Simulate one day of trading by ADMM on a new ledger.

    In ADMM (the alternating direction method of multipliers) homes answer prices with plans until their
    trades balance. The exit code is 1 if a check of the results fails. To see a market in the web portal, run
    `wattloom market demo`.
    """
    community = (
        synthetic_community(homes=homes) if data is None else read_community(data, homes=homes, least=1)
    )
    tell(community.description)
    if len(community.homes) == 1:
        _show_alone(community.homes[0])
        return
    require_report("--report", report)
    require_figures("--figures", figures)
    if keep is not None:
        require_folder("--keep", keep, new=True)
    day = _run(community, keep, engine, coordination)
    _show(day)
    if coordination is CoordinationName.SECOND_ORDER and day.planning is None:
        tell("the homes found no prices off the ledger and traded in a plain session; see the log")
    write_page(day, report)
    write_private(figures, f"{json.dumps(as_json(day), indent=2)}\n".encode())
    typer.echo(f"page {report}, figures {figures}" + (f", ledger {keep}" if keep else ""))
    if day.failed:
        fail("failed: " + ", ".join(check.name for check in day.failed), exit_code=1)


def _show_alone(home: Home) -> None:
    paid = HomeSolver(home).stand_alone().payment
    typer.echo(f"{home.home_id} is alone and pays {paid:.2f} $ that day; there is nobody to trade with")


def _run(
    community: Community, keep: Path | None, engine: EngineName, coordination: CoordinationName
) -> DayResult:
    with ExitStack() as stack:
        folder = keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="wattloom-"))) / "ledger"
        shown = stack.enter_context(show_progress())
        stack.enter_context(shown.repeating(PROGRESS_EVERY_S))

        def progress(view: SessionView) -> None:
            at = view.progress
            shown.show(f"homes trade: {at.phase.value}, iteration {at.iteration}")

        return run_day(
            community, folder, engine=engine, coordination=coordination, tell=shown.begin, progress=progress
        )


def _show(day: DayResult) -> None:
    show(as_table(day))
    typer.echo(f"{headline_of(day)}. {comfort_of(day)}".rstrip())
    typer.echo(KNOWN)
    if day.planning is not None:
        typer.echo(
            f"off the ledger {day.planning.homes} homes found prices in {day.planning.rounds} rounds, "
            f"{day.planning.exchanges} exchanges, {day.planning.seconds:.1f} s"
        )
    last = day.residuals[-1]
    typer.echo(
        f"{day.iterations} iterations, residuals {last.primal:.1e} kWh and {last.dual:.1e} $; "
        f"{day.ledger.blocks} blocks, {day.ledger.transactions} transactions, {day.seconds:.1f} s"
    )
    show_checks(day.checks)
