"""`wattloom simulate auction`: the study of Wang et al. (2023) on our contract, beside their numbers."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from market.studies.auction.community import MAX_DAYS, MAX_USERS, MIN_USERS, Form, Setup
from market.studies.auction.inputs import load_prices, load_profiles
from market.studies.auction.ledgers import InMemoryLedger, StudyLedger, open_solo_ledger
from market.studies.auction.report import as_table, write_study
from market.studies.auction.study import StudyPlan, Sweep, run_study
from market.studies.auction_day.strategies import StrategyName
from market.studies.reporting import ReportStep
from wattloom.terminal import (
    Commands,
    require_folder,
    require_report,
    show,
    show_progress,
    tell,
    whole_numbers,
)

app = Commands()

BASE_USERS = 100
"""Number of users in the default setting, unless all numbers asked for are smaller."""


class LedgerName(StrEnum):
    """The ledger of the study: in memory, or a solo ledger with signatures, blocks and a disk."""

    MEMORY = "memory"
    SOLO = "solo"


@app.command()
def auction(
    data: Annotated[
        Path | None,
        typer.Option(
            help="Folder with measured homes of November 2012, such as data/november. Default: synthetic "
            "load profiles."
        ),
    ] = None,
    out_folder: Annotated[
        Path, typer.Option("--out", help="Folder for the report, its plots and its numbers.")
    ] = Path("build/auction-study"),
    users: Annotated[
        str,
        typer.Option(
            metavar="N,N,...", help=f"Numbers of users to sweep, each from {MIN_USERS} to {MAX_USERS}."
        ),
    ] = "20,50,100,200,500,1000",
    shares: Annotated[
        str,
        typer.Option(
            metavar="N,N,...", help="Shares of generating users to sweep, in percent, each from 0 to 100."
        ),
    ] = "10,20,30,40,50,60,70,80,90",
    days: Annotated[int, typer.Option(min=1, max=MAX_DAYS, help="Length of each run, in days.")] = 7,
    form: Annotated[
        Form, typer.Option(help="Market form of the base case: requests to sellers, or an order book.")
    ] = Form.REQUEST,
    strategy: Annotated[
        StrategyName, typer.Option(help="Bidding strategy of the base case.")
    ] = StrategyName.TARIFF,
    ledger: Annotated[
        LedgerName,
        typer.Option(
            help="Ledger that runs the contract: in memory, or solo with signatures, blocks and a disk."
        ),
    ] = LedgerName.MEMORY,
    only: Annotated[list[Sweep] | None, typer.Option(help="Sweep to run. Default: all.")] = None,
    quick: Annotated[
        bool, typer.Option("--quick", help="Simulate one day, with fewer points in each sweep.")
    ] = False,
    seed: Annotated[
        int, typer.Option(min=0, help="Random seed of load profiles, settlement intervals and bids.")
    ] = 1,
) -> None:
    """Simulate the community auction of Wang et al. (2023).

    Their paper calls this blockchain-based community energy trading mechanism CE-SDT. The report shows our
    numbers beside theirs.
    """
    numbers = whole_numbers("--users", users, low=MIN_USERS, high=MAX_USERS)
    percents = whole_numbers("--shares", shares, low=0, high=100)
    if quick:
        days, percents = 1, percents[::2]
        numbers = [each for each in numbers if each <= BASE_USERS] or numbers[:1]
    base = Setup(users=min(BASE_USERS, numbers[-1]), days=days, form=form, strategy=strategy, seed=seed)
    plan = StudyPlan(
        base=base, users=numbers, shares=[each / 100 for each in percents], parts=only or list(Sweep)
    )
    types = load_profiles(data, seed=seed)
    tariff = load_prices()
    require_folder("--out", out_folder)
    require_report("--out", out_folder / "auction-study.html", out_folder / "auction-study.json")
    tell(f"seed {seed}; {types.source}; tariff {tariff.source}")
    with _reporting() as report_step:
        found = run_study(
            plan, types, tariff, ledger=ledger, open_ledger=OPEN[ledger], report_step=report_step
        )
    page = write_study(found, out_folder)
    show(as_table(found))
    typer.echo(f"page {page}, numbers and figures beside it")


@contextmanager
def _in_memory() -> Iterator[StudyLedger]:
    yield InMemoryLedger()


@contextmanager
def _on_solo() -> Iterator[StudyLedger]:
    with (
        tempfile.TemporaryDirectory(prefix="wattloom-") as folder,
        open_solo_ledger(Path(folder) / "ledger") as ledger,
    ):
        yield ledger


OPEN = {LedgerName.MEMORY: _in_memory, LedgerName.SOLO: _on_solo}


@contextmanager
def _reporting() -> Iterator[ReportStep]:
    """Show progress in one changing line; without a terminal, print a line for every run."""
    with show_progress() as shown:
        yield lambda step: shown.show(step) if ": day" in step else shown.begin(step)
