"""Masked sessions, day after day on an in-memory ledger: iterations, and distance from the joint optimum.

`python -m benchmarks.masked_session HOMES.CSV` takes measured homes in place of generated ones.
With `--agents N` or `--hosted N` it holds one session of that size on a real ledger; see `large_session`.
"""

import asyncio
import json
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Annotated, Any

import numpy as np
import typer

from benchmarks import large_session
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS
from chaincode.transactive.grid_records import MAX_GROUPS
from chaincode.transactive.masked_records import MAX_AGENTS, MIN_AGENTS
from market.agents.home_problem import build_home_problem
from market.homes.community_solver import compile_solvers
from market.homes.home import Home
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.simulation.replay.generated import FIRST, write_generated
from market.simulation.replay.town import BATTERY
from market.simulation.sample_homes.measurements import MeasuredDays, read_homes
from market.studies.day.ledgers import EngineName
from tests.chaincode.street_ledger import FEE, FEED_IN, Street, example_tariff, lost_and_possible
from wattloom import DAY_S

DAYS = 7
TOWNS = ((0, 5), (7, 3), (30, 10))
"""Hosted homes, and homes with their own agent."""

MOST_COMPARED = 300
"""The optimum of more homes takes too long to find."""


def _problems(measured: MeasuredDays, rows: Sequence[int], slots: range) -> list[Home]:
    first = (slots.start - measured.slot_start_s) // slots.step
    day = slice(first, first + len(slots))
    outlook = Outlook(slots, measured.zone, None)
    return [
        build_home_problem(
            Household(home=f"home{row}", meter="", battery=BATTERY if each.pv_kwh.any() else None),
            example_tariff(slots.step),
            outlook,
            load_kwh=each.load_kwh[day],
            sun_kwh=each.pv_kwh[day],
            state=DeviceState(),
        )
        for row in rows
        for each in [measured.homes[row]]
    ]


def measure(measured: MeasuredDays, hosted: int, agents: int, *, from_yesterday: bool) -> dict[str, Any]:
    """Let a town plan its days; homes are taken evenly from the file, and agents evenly from those."""
    rows = np.linspace(0, len(measured.homes) - 1, hosted + agents).astype(int).tolist()
    at_home = [rows[at] for at in np.linspace(0, len(rows) - 1, agents).astype(int)]
    rows = [*at_home, *(row for row in rows if row not in at_home)]
    street = Street([f"home{row}" for row in rows], agents=agents, time_s=measured.slot_start_s - DAY_S)
    tariff = example_tariff(measured.slot_s)
    highest = tariff.energy_prices(DAY_S // measured.slot_s) - FEE
    price = middle = (highest + FEED_IN) / 2
    iterations, money, cpu_s = [], [], []
    for day in range(DAYS):
        slots = range(
            measured.slot_start_s + day * DAY_S, measured.slot_start_s + (day + 1) * DAY_S, measured.slot_s
        )
        homes = _problems(measured, rows, slots)
        began_s = time.process_time()
        found, plans_kwh = asyncio.run(street.plan(street.open_day(slots, tariff, price), homes))
        cpu_s.append(time.process_time() - began_s)
        iterations.append(found[0].iterations)
        money.append(lost_and_possible(homes, plans_kwh))
        agreed = found[0].prices_per_kwh
        price = np.clip(agreed, FEED_IN, highest) if from_yesterday and agreed is not None else middle
    lost, possible = np.array(money[1:]).T
    return {
        "hosted": hosted,
        "agents": agents,
        "slots": DAY_S // measured.slot_s,
        "start": "yesterday" if from_yesterday else "middle",
        "iterations": median(iterations[1:]),
        "most_iterations": max(iterations[1:]),
        "lost_percent": round(100 * float(lost.sum() / possible.sum()), 2),
        "most_cents_a_home": round(100 * float(lost.max()) / len(rows), 3),
        "cpu_s": round(median(cpu_s[1:]), 2),
    }


def run(file: Path | None = None) -> list[dict[str, Any]]:
    """Measure each town from yesterday's prices and from the middle price; the first day does not count."""
    compile_solvers()
    with TemporaryDirectory(prefix="wattloom-") as scratch:
        if file is None:
            file = Path(scratch, "homes.csv")
            write_generated(file, homes=max(map(sum, TOWNS)), days=DAYS, slot_s=900, first=FIRST)
        measured = read_homes(file, days=DAYS, leave_out_gaps=True)
    towns = [town for town in TOWNS if sum(town) <= len(measured.homes)]
    return [measure(measured, *town, from_yesterday=warm) for town in towns for warm in (True, False)]


def run_large(
    *, agents: int, hosted: int, feeders: int, engine: EngineName, circles: bool, on_ledger: bool = False
) -> dict[str, Any]:
    """Hold one session on a real ledger; compare a plan under no limit but the peak's with the optimum."""
    figures, homes, plans_kwh = large_session.hold(
        example_tariff(large_session.SLOT_S),
        agents=agents,
        hosted=hosted,
        feeders=feeders,
        engine=engine,
        circles=circles,
        on_ledger=on_ledger,
    )
    imbalance_w = np.abs(plans_kwh.sum(axis=0)).max() * 1_000 * 3_600 / large_session.SLOT_S
    figures["most_imbalance_w_a_home"] = round(float(imbalance_w) / len(homes), 2)
    if len(homes) <= MOST_COMPARED and not feeders:
        lost, possible = lost_and_possible(homes, plans_kwh)
        figures["lost_percent"] = round(100 * lost / possible, 2)
    return figures


def main(
    homes: Annotated[Path | None, typer.Argument(help="File of measured homes with seven days.")] = None,
    *,
    agents: Annotated[
        int, typer.Option(min=0, max=MAX_CIRCLE_AGENTS, help="Homes with their own agent.")
    ] = 0,
    hosted: Annotated[int, typer.Option(min=0, help="Homes that the utility plans.")] = 0,
    feeders: Annotated[int, typer.Option(min=0, max=MAX_GROUPS, help="Groups with grid limits.")] = 0,
    engine: Annotated[EngineName, typer.Option(help="cometbft runs four validators.")] = EngineName.SOLO,
    circles: Annotated[bool, typer.Option(help="Mask in circles, as a new market does.")] = False,
    on_ledger: Annotated[bool, typer.Option(help="Plan the hosted homes by ADMM from the start.")] = False,
) -> None:
    """Print the measurements as JSON."""
    if agents < MIN_AGENTS if circles else agents > MAX_AGENTS:
        raise typer.BadParameter(
            f"--agents: at least {MIN_AGENTS} with --circles, at most {MAX_AGENTS} without"
        )
    found = (
        run_large(
            agents=agents, hosted=hosted, feeders=feeders, engine=engine, circles=circles, on_ledger=on_ledger
        )
        if agents or hosted
        else run(homes)
    )
    typer.echo(json.dumps(found, indent=1))


if __name__ == "__main__":
    typer.run(main)
