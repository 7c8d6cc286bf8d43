"""One joint session of two utilities on four validators: `python -m benchmarks.joint_session`.

The utilities' own services hold it, side by side in this process. All homes are generated, plan in quarter
hours, and have a battery. It is the markets' first day, so the session starts from the middle prices.
"""

import asyncio
import json
import time
from collections.abc import Sequence
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import numpy as np
import typer

from benchmarks.large_session import SLOT_S, cpu_s
from market.homes.community_solver import compile_solvers
from market.simulation.replay.generated import FIRST, write_generated
from market.simulation.replay.network import running_network
from market.simulation.replay.town import BATTERY, Replayed
from market.simulation.replay.utilities import NETWORK, found_community, open_utilities, replaying_together
from market.storage.agenda import Duty, moment_s
from market.transactive.waiting import read_masked
from wattloom.processes import end_children_with_this_process

HISTORY_DAYS = 10


async def hold(towns: Sequence[Replayed], network: Path) -> dict[str, object]:
    """Time both services' session duties, from forecasts to stored plans."""
    first, settings = towns[0].first, towns[0].town.settings
    noon_s = moment_s(first - timedelta(days=1), settings.day.session, settings)
    async with replaying_together(towns, network) as together:
        notes = list[str]()
        began_s = time.monotonic()
        used_s = cpu_s()
        await together.run_until(
            noon_s, lambda _, note: notes.append(note), only=lambda event: event.duty is Duty.SESSION
        )
        seconds = time.monotonic() - began_s
        own_s, validators_s = np.subtract(cpu_s(), used_s).tolist()
        market = together.markets[0]
        period = await market.period(first)
        if period is None or not period.session_id:
            raise SystemExit(f"there was no session: {notes}")
        view = await read_masked(market.member("coordinator"), period.session_id)
    return {
        "is_joint": view.session.is_joint,
        "homes": view.progress.participants,
        "iterations": view.progress.iteration,
        "converged": view.progress.converged,
        "seconds": round(seconds, 1),
        "services_cpu_s": round(own_s, 1),
        "validators_cpu_s": round(validators_s, 1),
        "notes": notes,
    }


def main(homes: Annotated[int, typer.Option(min=3, help="Number of homes of each utility.")] = 100) -> None:
    """Print the session's figures as JSON."""
    compile_solvers()
    end_children_with_this_process()
    with TemporaryDirectory(prefix="wattloom-") as name:
        path = Path(name)
        data = Path(name, "homes.csv")
        write_generated(data, homes=2 * homes, first=FIRST, days=HISTORY_DAYS, slot_s=SLOT_S)
        towns = open_utilities(path, data, days=1, most_homes=2 * homes, speed=1)
        for replayed in towns:
            with closing(replayed.town.records()) as records:
                for home in records.households():
                    records.change_household(home.home, battery=BATTERY)
        with running_network(path / NETWORK, lambda _: None):
            found_community([each.town for each in towns], towns[0].first)
            print(json.dumps(asyncio.run(hold(towns, path / NETWORK))))


if __name__ == "__main__":
    typer.run(main)
