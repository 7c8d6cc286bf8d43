"""What planning costs: `python -m benchmarks.planning --homes 90 --against FOLDER`.

Generated homes live a day in quarter hours, in memory, and then live it again alone. A third of them have a
battery. Only the CPU time of `begin_slot` and `relive_alone` is counted.
"""

import asyncio
import json
import os
import resource
import subprocess
import sys
import time
from datetime import date, timedelta
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer

from market.agents.agent import Agent
from market.agents.alone import relive_alone
from market.agents.batch import begin_slot, close_slots, live_through, observe
from market.agents.forecasts import LOAD_DAYS
from market.agents.household import Household
from market.agents.ledger import Alone
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore, Reading, Source
from market.data.synthetic import synthetic_community
from market.homes.community_solver import compile_solvers
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.model import sun_of
from market.local_time import SlotCalendar, time_zone
from market.replay.town import BATTERY, EXAMPLE_TARIFF
from market.tariffs.tariff import read_tariff
from market.units import to_wh

SLOT_S: Final = 900
SLOTS: Final = 96
DAY: Final = date(2026, 5, 12)


def town(homes: int) -> tuple[list[Agent], Alone]:
    """Return agents with a week's history, as `DAY` begins."""
    tariff = read_tariff(EXAMPLE_TARIFF)
    calendar = SlotCalendar(time_zone(tariff.time_zone), SLOT_S)
    ledger, store, today = Alone(calendar, tariff), MemoryStore(), calendar.slots_of(DAY)
    made = synthetic_community(homes=homes, slots=(LOAD_DAYS + 1) * SLOTS, slot_s=SLOT_S).homes
    agents = []
    for number, each in enumerate(sorted(made, key=lambda home: -sun_of(home).sum())):
        name, battery = each.home_id, BATTERY if number < homes // 3 else None
        home = store.households[name] = Household(home=name, meter=name, battery=battery)
        load_kwh = next(device.load_kwh for device in each.devices if isinstance(device, MustRun))
        load_wh, sun_wh = (to_wh(kwh).reshape(-1, SLOTS) for kwh in (load_kwh, sun_of(each)))
        for ago in range(1, LOAD_DAYS + 1):
            load, sun = load_wh[-1 - ago], sun_wh[-1 - ago]
            told = Reading(net_wh=(load - sun).tolist(), load_wh=load.tolist(), sun_wh=sun.tolist())
            store.put_readings(
                calendar.slots_of(DAY - timedelta(ago)).start, {name: told}, source=Source.LIVE
            )
        around = Surroundings(today, calendar.zone, load_wh[-1].tolist(), sun_wh[-1].tolist())
        agents.append(Agent(home, ledger, store, SimulatedDevices(home, around, at_s=today.start)))
    return agents, ledger


async def measure(homes: int) -> dict[str, float]:
    """Return the CPU time of a day for each home of the town, and of the dearest slot for all."""
    compile_solvers()
    agents, ledger = town(homes)
    slots, cpu_s = ledger.calendar.slots_of(DAY), []
    observe(agents, slots.start)
    for start_s in slots:
        began_s = time.process_time()
        await begin_slot(agents, start_s)
        cpu_s.append(time.process_time() - began_s)
        live_through(agents, start_s)
        close_slots(agents, start_s + SLOT_S)
    began_s = time.process_time()
    relive_alone([each.household for each in agents], ledger, agents[0].store, DAY)
    return {
        "homes": homes,
        "alone_cpu_s_per_home": round((time.process_time() - began_s) / homes, 4),
        "planning_cpu_s_per_home": round(sum(cpu_s) / homes, 4),
        "usual_slot_cpu_s": round(float(np.median(cpu_s)), 3),
        "dearest_slot_cpu_s": round(max(cpu_s), 3),
        "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024,
    }


def main(
    homes: Annotated[int, typer.Option(min=3, help="Number of homes.")] = 90,
    against: Annotated[Path | None, typer.Option(help="Checkout of a release to compare with.")] = None,
) -> None:
    """Print a line of JSON, and one for the other release."""
    print(json.dumps(asyncio.run(measure(homes))), flush=True)
    if against is not None:
        command = [sys.executable, "-P", __file__, "--homes", str(homes)]
        subprocess.run(command, env=os.environ | {"PYTHONPATH": str(against.resolve())}, check=True)


if __name__ == "__main__":
    typer.run(main)
