"""`make bench`: every measurement, as tables on the terminal and as JSON in `build/`."""

import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from benchmarks import (
    abci,
    agent_at_home,
    auction,
    backup,
    bids,
    billing,
    convergence,
    existence,
    explorer,
    faulty_agents,
    gateway,
    homes,
    identity,
    in_process,
    ledger_session,
    masked_session,
    meter_file,
    network,
    page,
    portal,
    rest,
    second_order,
    signed_meters,
    simulation,
    snapshots,
    spb,
    state_cost,
    storage,
    town,
)
from loadtest.runs.trades import PUBLISHED, TRADES, compare_trades
from market.studies.day.ledgers import EngineName
from wattloom.processes import end_children_with_this_process
from wattloom.terminal import progress_of, show_table, whole_numbers

BUILD = Path("build")

Measurement = Callable[[], list[dict[str, Any]]]


def _trades(count: int = TRADES, validators: Sequence[int] = (1,)) -> list[dict[str, Any]]:
    return [*(row for size in validators for row in compare_trades(count, size)), *PUBLISHED]


MEASUREMENTS: dict[str, tuple[str, Measurement]] = {
    "bench": ("signed transfers through the gateway, over TLS", gateway.run),
    "in_process": ("signed transfers straight into the engine", in_process.run),
    "state": ("cost per changed key, by keys in the state", state_cost.run),
    "storage": ("LMDB against SQLite, durable blocks of transfers", storage.run),
    "abci": ("check_tx over the ABCI server's socket, each with its flush", abci.run),
    "snapshots": ("taking a snapshot of the state, and taking one over", snapshots.run),
    "existence": ("certificates of existence: verifying, spending, and a meter's part", existence.run),
    "spb": ("negotiated trades: until a quorum of hold nodes holds the money", spb.run),
    "trades": ("negotiated trades in one transaction, beside a plain escrow in three", _trades),
    "homes": ("one home's solve", homes.run),
    "identity": ("enrolments into log and ledger", identity.run),
    "bids": ("signed offers and orders through the gateway, over TLS", bids.run),
    "auction": ("clearing a full order book, in process", auction.run),
    "simulation": ("thirty days of the auction study, in memory", simulation.run),
    "convergence": ("relaxed ADMM to 1e-6: iterations, and percent of the surplus lost", convergence.run),
    "second_order": ("second-order coordination: rounds, and percent of the surplus lost", second_order.run),
    "session": ("a session on a solo ledger: seconds and bytes of one iteration", ledger_session.run),
    "faulty": ("sessions in circles with an agent that sends noise, and drop-outs", faulty_agents.run),
    "masked": ("masked sessions: iterations, and percent of the joint saving lost", masked_session.run),
    "meter_file": ("checking a month of quarter hours: CPU time and memory", meter_file.run),
    "backup": ("a market of 90 days: backing it up, verifying and restoring", backup.run),
    "portal": ("Today of 1,000 homes with a year of data, and 1,000 open pages", portal.run),
    "rest": ("an idle ledger: blocks and bytes of a year, CPU, and how fast it wakes", rest.run),
    "explorer": ("the explorer's search in a million transactions", explorer.run),
    "at_home": ("`wattloom home run` beside Home Assistant: memory and CPU time", agent_at_home.run),
    "billing": ("a day of 1,000 homes: billing, paying, correcting and archiving it", billing.run),
    "town": ("a replayed day in quarter hours: CPU by duty, memory, and the ledger's growth", town.run),
    "signed_meters": (
        "a replayed day of 1,000 homes, with files and with certified meters",
        signed_meters.run,
    ),
    "network": ("signed transfers on a network of validators on this machine", network.run),
}
"""File below `build/`, title, and what measures."""

USUAL = [
    name
    for name in MEASUREMENTS
    if name
    not in (
        "explorer",
        "faulty",
        "masked",
        "at_home",
        "backup",
        "billing",
        "meter_file",
        "network",
        "portal",
        "rest",
        "session",
        "signed_meters",
        "simulation",
        "town",
        "trades",
    )
]
"""What is measured without being named: networks (`ENGINE=cometbft`), long sessions and months are slow."""


def main(
    only: Annotated[
        list[str] | None, typer.Argument(help=f"Benchmarks to run: {', '.join(MEASUREMENTS)}.")
    ] = None,
    validators: Annotated[
        str | None,
        typer.Option(
            envvar="VALIDATORS",
            metavar="N,N,...",
            help="Sizes of the networks that `network` and `trades` measure; usually 4,5,10,20, and 4.",
        ),
    ] = None,
    count: Annotated[
        int, typer.Option("--trades", min=50, max=16_000, help="Number of trades of each kind in `trades`.")
    ] = TRADES,
    engine: Annotated[
        EngineName, typer.Option(envvar="ENGINE", help="Ledger engine for `trades`.")
    ] = EngineName.SOLO,
    write_docs: Annotated[
        bool,
        typer.Option("--write-docs", help="Also replace the tables in docs/reference/models/performance.md."),
    ] = False,
) -> None:
    """Measure, print and write."""
    unknown = sorted(set(only or ()) - set(MEASUREMENTS))
    if unknown:
        raise typer.BadParameter(f"{', '.join(unknown)}: choose from {', '.join(MEASUREMENTS)}")
    documented = page.places(page.PERFORMANCE) if write_docs else []
    if write_docs and only and not set(only) <= set(documented):
        raise typer.BadParameter(f"--write-docs: the page has tables only for {', '.join(documented)}")
    sizes = whole_numbers("--validators", validators, low=4, high=99) if validators else None
    end_children_with_this_process()
    BUILD.mkdir(exist_ok=True)
    typer.echo(page.machine())
    for name in only or USUAL:
        title, measure = MEASUREMENTS[name]
        with progress_of(f"measuring: {title}"):
            if name == "network":
                figures = network.run(sizes or network.VALIDATORS)
            elif name == "trades":
                figures = _trades(count, (sizes or [4]) if engine is EngineName.COMETBFT else [1])
            else:
                figures = measure()
        names = list(dict.fromkeys(name for figure in figures for name in figure))
        rows = [[_cell(figure.get(name, "")) for name in names] for figure in figures]
        show_table(names, rows, title=title)
        (BUILD / f"{name}.json").write_text(json.dumps(figures, indent=2) + "\n", encoding="utf-8")
        if name in documented:
            options = f" --validators {validators}" if name == "network" and validators else ""
            command = f"python -m benchmarks {name}{options}"
            page.write_table(page.PERFORMANCE, name, names, rows, command=command)


def _cell(value: object) -> str:
    return f"{value:,.3g}" if isinstance(value, float) and abs(value) < 100 else str(value)


if __name__ == "__main__":
    typer.run(main)
