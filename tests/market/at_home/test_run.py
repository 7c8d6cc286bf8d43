"""`wattloom home run` as a process of its own."""

from datetime import time
from pathlib import Path

import pytest

from market.agents.devices import HomeCar
from tests.market.at_home.harness import fast_town, wattloom_home
from tests.market.devices.rig import PATIENCE_S

ALWAYS_THERE = HomeCar(returns=time(23), leaves=time(22), leaves_at_weekends=time(22))
"""A car that is plugged in has a set point; a battery may be left in its normal mode for hours."""


def says(*words):
    return lambda step: all(any(word in fault for fault in step.faults) for word in words)


@pytest.mark.soak
def test_an_agent_steers_through_faults_of_portal_and_ledger_and_leaves_no_device_forced(tmp_path):
    with fast_town(tmp_path, homes=3, days=5, speed=120) as town:
        agent = town.pair("home0001", car=ALWAYS_THERE)
        forced = agent.folder.path / "forced"
        agent.start("--dry-run")
        assert agent.until_step(lambda step: step.set_points).doing.startswith("Would ")
        assert "is running" in wattloom_home("run", agent.folder.path).output
        assert not forced.exists()
        agent.stop()

        town.portal.kill()
        town.ledger.kill()
        agent.start()
        agent.until_step(lambda step: says("the portal at", "the ledger at")(step) and step.set_points)
        shown = wattloom_home("status", agent.folder.path)
        assert (shown.exit_code, "cannot be reached" in shown.output, forced.exists()) == (1, True, True)
        assert "llvmlite" not in Path(f"/proc/{agent.process.pid}/maps").read_text()
        town.ledger.start()
        town.portal.start()
        agent.until_step(lambda step: step.set_points and not step.faults)
        agent.stop()
        assert not forced.exists()

        assert wattloom_home("leave", agent.folder.path).exit_code == 0
        agent.start()
        assert (agent.process.wait(PATIENCE_S), forced.exists()) == (2, False)
        assert "has moved back" in agent.said
        assert "Traceback" not in agent.said
