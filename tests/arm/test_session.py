"""An agent on ARM plans a day with two on this machine. Their masks cancel only if all compute alike."""

import asyncio
import json
import subprocess
from functools import partial

import numpy as np
import pytest

from market.households.household import Household
from market.service.duties import masked_session
from market.service.run import run
from market.storage.clock import ReplayClock
from tests.arm import planning
from tests.market.home_app.checks.rig import running
from tests.market.service.duties.support import NOON_S
from tests.market.service.town import FIRST, make_town, start_s

pytestmark = pytest.mark.long

NAMES = ("ann", "bob", "cleo")


async def test_an_agent_on_arm_proves_its_circles_keys_and_sells_to_two_others(
    arm_python, tmp_path, monkeypatch
):
    monkeypatch.setattr(masked_session, "TIMEOUT_S", 3_600)
    town = make_town(tmp_path / "town", [Household(home=name, meter=name) for name in NAMES])
    command = [arm_python, planning.__file__, tmp_path / "ann", str(start_s(FIRST)), str(NOON_S)]
    without_sun = partial(planning.take_part, start_s=start_s(FIRST), now_s=NOON_S, sun_kwh=0.0)
    async with running(town, ReplayClock(NOON_S - 60)) as rig:
        for name in NAMES:
            await rig.pair(name, tmp_path / name)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(asyncio.to_thread(subprocess.run, command, check=True))
            others = [tasks.create_task(without_sun(tmp_path / name)) for name in NAMES[1:]]
            await run(rig.market, until_s=NOON_S)
    results = [json.loads((tmp_path / "ann/result.json").read_text()), *(task.result() for task in others)]
    plans_wh = np.array([result["plan_wh"] for result in results])
    assert results[0]["machine"] == "aarch64"
    assert [result["standing"] for result in results] == ["planned"] * 3
    assert plans_wh[0].sum() < -10_000
    assert np.abs(plans_wh.sum(axis=0)).max() < 100
