"""`wattloom simulate auction`: the CE-SDT paper's study on the contract, our numbers beside the paper's."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from market.auction.strategies import StrategyName
from market.studies.auction.community import MAX_DAYS, MAX_USERS, MIN_USERS, Form, Setup
from market.studies.auction.inputs import load_prices, load_profiles
from market.studies.auction.ledgers import InMemoryLedger, Ledger, open_solo_ledger
from market.studies.auction.report import as_table, write_study
from market.studies.auction.study import Part, Plan, run_study
from market.studies.reporting import ReportStep
from wattloom.terminal import Commands, require_folder, show, show_progress, tell, whole_numbers

app = Commands()

BASE_USERS = 100
"""Of the default setting, or the most that are asked for where those are fewer."""


class LedgerName(StrEnum):
    """Where the contract runs: in memory, or on a solo ledger with signatures, blocks and a disk."""

    MEMORY = "memory"
    SOLO = "solo"


@app.command()
def auction(
    data: Annotated[
        Path | None,
        typer.Option(help="Folder with homes of November 2012; without it types are generated."),
    ] = None,
    out_folder: Annotated[Path, typer.Option("--out", help="Where page, figures and numbers go.")] = Path(
        "build/auction-study"
    ),
    users: Annotated[
        str, typer.Option(metavar="N,N,...", help=f"How many users, {MIN_USERS} to {MAX_USERS}; swept.")
    ] = "20,50,100,200,500,1000",
    shares: Annotated[
        str, typer.Option(metavar="N,N,...", help="Generating users, percent, 0 to 100; swept.")
    ] = "10,20,30,40,50,60,70,80,90",
    days: Annotated[int, typer.Option(min=1, max=MAX_DAYS, help="Days of every run.")] = 7,
    form: Annotated[
        Form, typer.Option(help="Of the default setting: requests, or an order book.")
    ] = Form.REQUEST,
    strategy: Annotated[
        StrategyName, typer.Option(help="Of the default setting: how homes quote.")
    ] = StrategyName.TARIFF,
    ledger: Annotated[LedgerName, typer.Option(help="Where the contract runs.")] = LedgerName.MEMORY,
    only: Annotated[
        list[Part] | None, typer.Option(help="Sweep only this; may be repeated. Without it everything is.")
    ] = None,
    quick: Annotated[bool, typer.Option("--quick", help="One day, and sweeps of few points.")] = False,
    seed: Annotated[int, typer.Option(min=0, help="Which types, intervals and quotes are drawn.")] = 1,
) -> None:
    """Repeat the CE-SDT paper's study of a community that trades by auction."""
    numbers = whole_numbers("--users", users, low=MIN_USERS, high=MAX_USERS)
    percents = whole_numbers("--shares", shares, low=0, high=100)
    if quick:
        days, percents = 1, percents[::2]
        numbers = [each for each in numbers if each <= BASE_USERS] or numbers[:1]
    base = Setup(users=min(BASE_USERS, numbers[-1]), days=days, form=form, strategy=strategy, seed=seed)
    plan = Plan(base=base, users=numbers, shares=[each / 100 for each in percents], parts=only or list(Part))
    types, tariff = load_profiles(data, seed=seed), load_prices()
    require_folder("--out", out_folder)
    tell(f"seed {seed}; {types.source}; tariff {tariff.source}")
    with _reporting() as report_step:
        found = run_study(
            plan, types, tariff, ledger=ledger, open_ledger=OPEN[ledger], report_step=report_step
        )
    page = write_study(found, out_folder)
    show(as_table(found))
    typer.echo(f"page {page}, numbers and figures beside it")


@contextmanager
def _in_memory() -> Iterator[Ledger]:
    yield InMemoryLedger()


@contextmanager
def _on_solo() -> Iterator[Ledger]:
    with (
        tempfile.TemporaryDirectory(prefix="wattloom-") as folder,
        open_solo_ledger(Path(folder) / "ledger") as ledger,
    ):
        yield ledger


OPEN = {LedgerName.MEMORY: _in_memory, LedgerName.SOLO: _on_solo}


@contextmanager
def _reporting() -> Iterator[ReportStep]:
    """Show what is going on in one line that changes; where nobody watches, a line for every run."""
    with show_progress() as shown:
        yield lambda step: shown.show(step) if ": day" in step else shown.begin(step)
