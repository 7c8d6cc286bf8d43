"""Where tasks run without a cluster, and what they tell a worker."""

import os
import signal
from functools import partial
from importlib import import_module
from pathlib import Path

import psutil
import pytest
from msgspec.structs import replace

from market.agents.plan.kept_plans import SHOWN, STEERING
from market.households.aliases import OFFSETS_S, renewal_offset_s, with_name
from market.service.computing.executor import SMALL_MARKET, MarketExecutor
from market.service.computing.packing import PLANNING_FIELDS, pack, unpack
from tests.market.service.duties.steady_houses import ANN
from tests.market.service.town import make_town
from wattloom.databases import DatabaseUnusable
from wattloom.release import release
from wattloom.supervision import Supervisor


async def test_only_a_large_market_starts_processes_and_it_replaces_a_killed_one(tmp_path):
    homes = [ANN] * SMALL_MARKET
    executor = MarketExecutor(make_town(tmp_path / "town"), Supervisor(), lambda: homes)
    try:
        assert await executor.run("plans", os.getpid) == os.getpid()
        homes.append(ANN)
        first = await executor.run("plans", os.getpid)
        assert first != os.getpid()
        os.kill(first, signal.SIGKILL)
        with pytest.raises(ZeroDivisionError):
            await executor.run("plans", divmod, 1, 0)
        second = await executor.run("plans", os.getpid)
        assert second not in (first, os.getpid())
    finally:
        await executor.close()
    assert not psutil.pid_exists(second)


REFUSE = """
from wattloom.databases import DatabaseUnusable
with runs.open("a") as file:
    file.write("run\\n")
raise DatabaseUnusable(url="sqlite:///plans", reason="is no place for a task")
"""
"""A task as text, so that its worker need not import this module."""


async def test_a_tasks_own_error_is_raised_after_one_run_and_is_no_fault_of_the_workers(tmp_path):
    tasks = Supervisor()
    executor = MarketExecutor(make_town(tmp_path / "town"), tasks, lambda: [ANN] * (SMALL_MARKET + 1))
    try:
        with pytest.raises(DatabaseUnusable, match="plans: is no place") as raised:
            await executor.run("plans", exec, REFUSE, {"runs": tmp_path / "runs"})
    finally:
        await executor.close()
    assert raised.value.is_damaged is False
    assert (tmp_path / "runs").read_text() == "run\n"
    assert [check.state for check in tasks.checks()] == ["ok"]


@pytest.mark.parametrize("package", ["chaincode", "market", "wattloom"])
def test_the_release_covers_all_code_that_a_task_can_run(monkeypatch, package):
    before = release()
    changed = Path(import_module(package).__file__)
    read = Path.read_bytes
    monkeypatch.setattr(Path, "read_bytes", lambda file: read(file) + b"#" * (file == changed))
    assert release.__wrapped__() != before


def test_each_field_of_a_household_is_either_sent_to_a_cluster_or_known_to_be_unnecessary():
    withheld = {"home", "meter", "feed_in_meter", "former_meters", "own_agent", "appliances", "consents"}
    withheld |= {"since", "resident_since", "until", "trades_from", "leaves_by", "wants_erasure"}
    withheld |= {"inherited_tariffs", "has_sun"}
    assert set(ANN.__struct_fields__) - withheld == set(PLANNING_FIELDS)


def test_a_worker_gets_the_devices_of_a_home_but_neither_its_name_nor_its_meters():
    home = replace(ANN, home="secret-name", meter="secret-meter", feed_in_meter="secret-feed-in")
    packed = pack(partial(list, [home]), is_anonymous=True)
    assert b"secret" not in packed
    [anonymous] = unpack(packed)()
    assert anonymous.battery == home.battery
    assert with_name(f"home {anonymous.home}: no plan", home.home) == "home secret-name: no plan"
    assert renewal_offset_s(anonymous.home) == renewal_offset_s(home.home)
    assert OFFSETS_S % SHOWN.age_s == OFFSETS_S % STEERING.age_s == 0
