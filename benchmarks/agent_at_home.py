"""Memory and CPU time of `wattloom home run`, with battery, car and heat pump in the real Home Assistant."""

import re
import tempfile
import time
from contextlib import closing
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import psutil

from market.households.consent import WITH_BALANCE
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery

HOME: Final = "home0001"
DEVICES: Final = {
    "battery": HomeBattery(capacity_kwh=10, power_kw=5),
    "car": HomeCar(power_kw=11),
    "heat_pump": HeatPump(),
}

SLOT_S: Final = 900
"""A whole slot has one plan, wherever it begins."""

POLL_S: Final = 10
"""Interval at which a browser that shows the page polls it, s."""


def run() -> list[dict[str, Any]]:
    """Measure a quarter hour in real time, while somebody looks at the page."""
    harness, rigs = map(import_module, ("tests.market.home_app.harness", "tests.market.devices.rig"))
    with (
        tempfile.TemporaryDirectory() as folder,
        rigs.running_rig(Path(folder), packaged=tuple(DEVICES)) as rig,
        harness.fast_town(Path(folder), homes=3, days=1, speed=1, per_hour=4, is_behind=True) as town,
    ):
        with closing(town.town.records()) as records:
            records.change_household(HOME, consents=WITH_BALANCE)
        rig.house.set(is_plugged_in=True)
        agent = town.pair(HOME, partial(rig.settings, devices=tuple(DEVICES)), **DEVICES)
        agent.start()
        url = f"{agent.until_step(lambda step: step.set_points and not step.faults).page_url}/today"
        process = psutil.Process(agent.process.pid)
        harness.read_page(agent.folder.path, url)  # the first look compiles the templates
        started_s = _cpu_s(process)
        page_s = 0.0
        began = time.monotonic()
        for second in range(0, SLOT_S, POLL_S):
            rig.house.set(load_w=400 + second * 37 % 900)  # keeps the set points changing
            rig.house.step(POLL_S)
            before_s = _cpu_s(process)
            harness.read_page(agent.folder.path, url)
            page_s += _cpu_s(process) - before_s
            time.sleep(max(began + second + POLL_S - time.monotonic(), 0))
        cpu_s = _cpu_s(process) - started_s
        lasted_s = time.monotonic() - began
        peak_kib = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0])
        agent.until_step(lambda step: step.set_points and not step.faults)  # one that has given up is cheap
    figures = {
        "peak_memory_MB": round(peak_kib * 1.024e-3),
        "CPU_s_to_start": round(started_s, 1),
        "percent_of_a_core_with_the_page": round(100 * cpu_s / lasted_s, 2),
        "percent_without_it": round(100 * (cpu_s - page_s) / lasted_s, 2),
    }
    return [figures]


def _cpu_s(process: psutil.Process) -> float:
    times = process.cpu_times()
    return float(times.user + times.system)
