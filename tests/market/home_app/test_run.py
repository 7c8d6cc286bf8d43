"""`wattloom home run` as a process of its own; each test has one home of a running town.

`test_events.py` and `tests/market/devices/test_kill_week.py` hold longer forms.
"""

import json
from contextlib import closing
from datetime import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from market.agents.grid.promises import PromiseVerdict
from market.households.devices import HomeCar
from market.households.household import HomeBattery
from tests.market.devices.rig import TIMEOUT_S, eventually, running_rig
from tests.market.home_app.harness import fast_town, wattloom_home
from tests.market.home_app.support import store_days_for_a_baseline

pytestmark = pytest.mark.long

ALWAYS_THERE = HomeCar(returns=time(23), leaves=time(22), leaves_at_weekends=time(22))
"""A car that is plugged in has a set point; a battery may be left in its normal mode for hours."""


def says(*words):
    return lambda step: all(any(word in fault for fault in step.faults) for word in words)


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    with fast_town(tmp_path_factory.mktemp("town"), homes=3, days=5, speed=120, is_behind=True) as town:
        yield town


def has_loaded_numba(agent):
    return "llvmlite" in Path(f"/proc/{agent.process.pid}/maps").read_text()


def test_an_agent_steers_through_faults_of_portal_and_ledger_and_leaves_no_device_forced(town):
    agent = town.pair("home0001", car=ALWAYS_THERE)
    forced = agent.folder.path / "forced"
    agent.start("--dry-run")
    assert agent.until_step(lambda step: step.set_points).doing.startswith("Would ")
    assert "is running" in wattloom_home("run", agent.folder.path).output
    assert not forced.exists()
    agent.stop()

    with town.outage():
        agent.start()
        agent.until_step(lambda step: says("the portal at", "the ledger at")(step) and step.set_points)
        shown = wattloom_home("status", agent.folder.path)
        assert shown.exit_code == 1
        assert "cannot be reached" in shown.output
        assert forced.exists()
        assert not has_loaded_numba(agent)
        agent.stop()
        assert not forced.exists()
        agent.start()
        agent.until(forced.exists)
    agent.until_step(lambda step: step.set_points and not step.faults)
    agent.until(forced.exists)
    agent.stop()
    assert not forced.exists()

    assert wattloom_home("leave", agent.folder.path).exit_code == 0
    agent.start()
    assert agent.process.wait(TIMEOUT_S) == 2
    assert not forced.exists()
    assert "has moved back" in agent.said
    assert "Traceback" not in agent.said


def test_an_agent_outlives_home_assistant_and_a_killed_one_leaves_no_device_forced(town, tmp_path):
    with running_rig(tmp_path / "rig", packaged=("car",)) as rig:

        def devices(folder):
            return replace(rig.settings(folder, ("car",)), timeout_s=10)

        rig.house.set(is_plugged_in=True)
        agent = town.pair("home0002", devices, tick_s=5, car=ALWAYS_THERE)
        agent.start()
        agent.until(lambda: rig.house.is_forced, "a set point")
        agent.kill()
        eventually(lambda: not rig.house.is_forced, "the release without an agent")

        servers = (rig.broker, rig.home_assistant)
        for each in servers:
            each.kill()
        agent.start()
        agent.until_step(says("Home Assistant"))
        for each in servers:
            each.start()
        agent.until(lambda: rig.house.is_forced, "a set point after the outage")
        agent.until(lambda: "run `wattloom home check`" in agent.said, "the advice to check")
        agent.stop()
        eventually(lambda: not rig.house.is_forced, "the release")
        assert "stopped; nothing is steered any more" in agent.said

        facts = agent.folder.facts()
        agent.folder.put_facts(replace(facts, member=replace(facts.member, connection_kw=22)))
        agent.folder.put_settings(replace(agent.folder.settings(), car=HomeCar(power_kw=11)))
        rig.house.set(stored_wh=0)  # this home's agent knows nothing of the battery, which would hide the car
        eventually(lambda: float(rig.home_assistant.api.state("sensor.grid_power").state) > 11_000)
        rig.house.writes.clear()
        unasked = wattloom_home("check", agent.folder.path)
        assert unasked.exit_code == 2
        assert "add --yes to consent" in unasked.output
        assert rig.house.writes == []
        checked = wattloom_home("check", agent.folder.path, "--yes").output
        assert "passed  pause the car: asked 0.0 kW, measured 0.0 kW" in checked
        assert "the car has passed" in checked
        assert not rig.house.is_forced
        shared = (agent.folder.path / "check-report.json").read_text()
        assert [each for each in ("home0002", "sensor.", "127.0.0.1") if each in shared] == []
        assert "Traceback" not in agent.said
        assert rig.home_assistant.token not in agent.said


def test_an_agent_weighs_an_event_by_its_baseline_and_the_ledger_has_its_promise(town):
    home, settings = "home0003", town.town.settings
    with closing(town.town.records()) as records:
        store_days_for_a_baseline(town, records, home)
        town.enrol_grid()
        town.grid("fund 100 --reference first")
        town.grid("open evening --service demand-response --price 0.80")
        town.grid(f"opt-in evening --kw 9 --as {home}")  # more than the battery has
        agent = town.pair(home, battery=HomeBattery(capacity_kwh=13, power_kw=5))
        agent.start()
        # Baselines are fixed at the end of a slot, and the first day's period opens at the noon before it.
        noon_s = settings.slots_of(town.replayed.first).start - 12 * 3_600
        for after_s in (records.last_entry().at_s + settings.slot_s, noon_s - 6 * 3_600, noon_s):
            town.service.until(lambda: records.last_entry().at_s > after_s)  # noqa: B023
    agent.until_step()
    start = f"{town.replayed.first}T10:00"
    town.grid(f"announce evening {start} --minutes 60")
    store = agent.folder.store(agent.folder.settings(), agent.folder.facts())

    def is_promised():
        plan = store.plans(home).get(home)
        return [each for each in (plan.pledges if plan else ()) if each.weighed_w == each.power_w > 0]

    [pledge] = agent.until(is_promised, "a weighed promise")
    assert (pledge.verdict, pledge.baseline_wh) == (PromiseVerdict.DEVICES_LIMIT, [1_000])
    assert not has_loaded_numba(agent)
    agent.stop()
    [promise] = json.loads(town.grid(f"event evening {start} --json"))["promises"]
    assert 500 <= promise["power_w"] <= 5_000
    assert not (agent.folder.path / "forced").exists()
    assert "Traceback" not in agent.said
