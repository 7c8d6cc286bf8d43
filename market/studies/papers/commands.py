"""`wattloom reproduce`: the papers' figures, our numbers beside theirs."""

from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from market.studies.papers.comparison import compare_with_paper, load_paper
from market.studies.papers.experiment import run_experiment
from market.studies.papers.models import MODELS, load_model
from market.studies.papers.report import PapersReport
from market.studies.papers.sessions import IterationLimits, experiment_communities
from market.studies.reporting import compared_table
from wattloom.terminal import Commands, progress_of, require_folder, require_report, show, tell

app = Commands()


class Size(NamedTuple):
    """How many days are traded, and how many iterations sessions may take."""

    days: int
    limits: IterationLimits


DAY, WEEK = Size(1, IterationLimits(printed=40, ours=120)), Size(7, IterationLimits(printed=100, ours=300))
"""Experiment sizes. The papers' algorithm gets fewer iterations, because its shrinking steps stall."""


@app.command()
def reproduce(
    models: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="MODEL...",
            help=f"Experiments to run, such as hvac-2020. Default: all of {', '.join(MODELS)}.",
        ),
    ] = None,
    data: Annotated[
        Path | None,
        typer.Option(
            help="Folder with measured weeks of homes and weather, such as data. Default: synthetic "
            "communities."
        ),
    ] = None,
    out_folder: Annotated[
        Path, typer.Option("--out", help="Folder for the report, its plots and its numbers.")
    ] = Path("build/reproduction"),
    homes: Annotated[int, typer.Option(min=2, max=40, help="Number of homes.")] = 10,
    quick: Annotated[bool, typer.Option("--quick", help="Simulate one day instead of a week.")] = False,
) -> None:
    """Simulate the experiments of Yang and Wang (2020, 2021).

    hvac-2020 is from Yang and Wang (2020), der-2021 from Yang and Wang (2021), and vpp-2021 from Yang et al.
    (2021). They run on a ledger, and the report shows our numbers beside theirs.
    """
    size = DAY if quick else WEEK
    configurations = [load_model(model) for model in dict.fromkeys(models or MODELS)]
    studies = [
        (configuration, community)
        for configuration in configurations
        for community in experiment_communities(
            configuration, data, homes=homes, days=size.days, report_step=tell
        )
    ]
    require_folder("--out", out_folder)
    require_report("--out", out_folder / "reproduction.html", out_folder / "reproduction.json")
    document = PapersReport()
    for configuration, community in studies:
        with progress_of(community.name) as report_step:
            found = run_experiment(configuration, community, limits=size.limits, report_step=report_step)
        show(compared_table(found.name, compare_with_paper(load_paper(found.model), found)))
        document.add(found)
        page = document.write(out_folder)
        typer.echo(f"page {page}, numbers and figures beside it")
