"""A market on a real Dask scheduler with two workers and mutual TLS."""

import asyncio
import os
import shutil
import signal
import socket
import subprocess
from contextlib import closing
from functools import partial

import psutil
import pytest
from prometheus_client import CollectorRegistry

from market.households.devices import HeatPump, HomeCar
from market.households.readings import Source
from market.service.computing import cluster as connections
from market.service.computing import cluster_workers, tls_errors
from market.service.computing.executor import TIMEOUTS_S, MarketExecutor
from market.service.duties.bills import bills_on_ledger
from market.simulation.replay.run import replaying
from market.simulation.replay.town import open_town
from market.storage.folder import Town
from market.storage.settings import SettingsError
from tests.market.service.computing.dask_cluster import DaskCluster, make_certificates
from tests.market.service.town import make_town
from tests.market.simulation.replay.days import write_days
from wattloom.ports import free_ports
from wattloom.supervision import Supervisor


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(connections, "POLL_S", 0.5)
    monkeypatch.setattr(connections, "RETRY_S", 0.5)
    monkeypatch.setattr(cluster_workers, "STUCK_S", 0.5)
    with closing(DaskCluster(tmp_path / "nodes")) as cluster:
        yield cluster


async def until(condition):
    async with asyncio.timeout(300):
        while not condition():
            await asyncio.sleep(0.05)


def check_says(tasks, text):
    return lambda: any(check.name == "cluster" and text in check.sentence for check in tasks.checks())


def street(folder, data):
    replayed = open_town(folder, data, days=1, tariff=str(data / "tariff.yaml"), most_homes=3)
    with closing(replayed.town.records()) as records:
        records.change_household(records.households()[1].home, car=HomeCar(), heat_pump=HeatPump())
    return replayed


async def results_of(market, day):
    bills = await bills_on_ledger(market, day)
    amounts = {party: bill.amount_nano for party, bill in bills.items()}
    return amounts, market.records.readings(0, 2**40, source=Source.ALONE), market.records.plans()


async def test_bills_are_the_same_on_a_cluster_that_loses_a_worker_and_then_its_scheduler(
    cluster, tmp_path, monkeypatch
):
    scheduler, first_worker, second_worker = map(cluster.start, ["scheduler", "worker", "worker"])
    data = write_days(tmp_path / "data", days=10)
    local = street(tmp_path / "local", data)
    async with replaying(local) as simulation:
        await simulation.run_until(local.end_s, lambda *_: None)
        expected = await results_of(simulation.market, local.first)
    assert len(expected[0]) == 3

    sent = []
    victims = []
    submit = connections.Client.submit

    def submit_and_kill(client, function, release, packed, **options):
        sent.append(packed)
        if victims:
            asyncio.get_running_loop().call_later(0.02, cluster.kill, victims.pop())
        return submit(client, function, release, packed, **options)

    monkeypatch.setattr(connections.Client, "submit", submit_and_kill)
    cluster.connect(street(tmp_path / "town", data).town.path)
    replayed = street(tmp_path / "town", data)
    registry = CollectorRegistry()

    def count(kind, place):
        return registry.get_sample_value("wattloom_task_seconds_count", {"kind": kind, "place": place})

    async with replaying(replayed) as simulation:
        market = simulation.market
        midnight_s = market.slots_of(replayed.first).start
        market.executor.start(registry)
        await until(lambda: market.executor.width == 2)
        for log in ("scheduler.log", "worker.log"):
            assert f"Run preload setup: {tls_errors.__name__}" in (cluster.folder / log).read_text()
        await simulation.run_until(midnight_s + 3 * 3600, lambda *_: None)
        victims.append(first_worker)
        await simulation.run_until(midnight_s + 9 * 3600, lambda *_: None)
        assert not count("plans", "service")

        victims.append(scheduler)
        await simulation.run_until(midnight_s + 18 * 3600, lambda *_: None)
        await until(check_says(market.tasks, "is not used"))
        assert count("plans", "service")

        cluster.kill(second_worker)
        cluster.start("scheduler")
        cluster.start("worker")
        await until(check_says(market.tasks, "the cluster computes"))
        await simulation.run_until(replayed.end_s, lambda *_: None)
        assert await results_of(market, replayed.first) == expected
        names = [home.home.encode() for home in market.homes]
    assert all(count(kind, "cluster") for kind in ("plans", "session", "joint_plan", "estimate"))
    assert [name for name in names if any(name in packed for packed in sent)] == []


async def test_the_service_computes_by_itself_while_the_cluster_hangs_or_does_not_match(
    cluster, tmp_path, monkeypatch
):
    monkeypatch.setattr(cluster_workers, "SILENT_S", 5)
    scheduler, worker = map(cluster.start, ["scheduler", "worker"])
    town = make_town(tmp_path / "town")
    cluster.connect(town.path)
    tasks = Supervisor()
    executor = MarketExecutor(Town(town.path), tasks, list)

    async def returns_to_the_cluster():
        await until(check_says(tasks, "the cluster computes"))
        assert await executor.run("session", os.getpid) != os.getpid()

    try:
        executor.start(CollectorRegistry())
        await returns_to_the_cluster()
        monkeypatch.setitem(TIMEOUTS_S, "plans", 0.5)
        for process in (worker, scheduler):
            os.killpg(process.pid, signal.SIGSTOP)
            assert await executor.run("plans", os.getpid) == os.getpid()
            await until(check_says(tasks, "is not used"))
            os.killpg(process.pid, signal.SIGCONT)
            await returns_to_the_cluster()

        make_certificates(tmp_path / "other")
        for name in ("cluster.pem", "cluster.key"):
            shutil.copy(tmp_path / "other" / name, town.keys)
        with monkeypatch.context() as patch:
            patch.setattr(connections, "release", lambda: "Wattloom 99")
            assert await executor.run("session", os.getpid) == os.getpid()
            await until(check_says(tasks, "but the service runs Wattloom 99"))
            await until(check_says(tasks, "is not used"))
            # The connection stays while the worker seems busy, so the release differs until it is closed.
            scheduler_log = cluster.folder / "scheduler.log"
            await until(lambda: "certificate verify failed" in scheduler_log.read_text())
        assert await executor.run("session", os.getpid) == os.getpid()
    finally:
        await executor.close()


async def test_a_worker_that_the_scheduler_cannot_reach_is_named_and_the_other_one_computes(
    cluster, tmp_path, monkeypatch
):
    monkeypatch.setattr(connections, "ANSWER_WITHIN_S", 4)
    town = make_town(tmp_path / "town")
    cluster.connect(town.path)
    tasks = Supervisor()
    executor = MarketExecutor(Town(town.path), tasks, list)
    with socket.create_server(("127.0.0.1", 0)) as firewall:  # it never answers
        unreachable = f"tls://127.0.0.1:{firewall.getsockname()[1]}"
        [port] = free_ports(1)
        cluster.start("scheduler")
        cluster.start("worker", f"--listen-address tls://127.0.0.1:{port} --contact-address {unreachable}")
        healthy = cluster.start("worker")
        try:
            executor.start(CollectorRegistry())
            fault = f"the worker {unreachable} cannot be reached"  # no "is not used" precedes it
            await until(lambda: any(check.sentence.startswith(fault) for check in tasks.checks()))
            assert await executor.run("session", os.getpgrp) == healthy.pid
        finally:
            await executor.close()


async def test_failed_hanging_and_abandoned_tasks_and_a_paused_worker_cost_no_other_task(
    cluster, tmp_path, monkeypatch
):
    for service in ("scheduler", "worker", "worker"):
        cluster.start(service)
    town = make_town(tmp_path / "town")
    cluster.connect(town.path)
    tasks = Supervisor()
    executor = MarketExecutor(Town(town.path), tasks, list)

    def wait_in_worker(name):
        """Return a task that notes its worker's process ID, and runs until a file appears."""
        script = f"echo $PPID >> {name}.pids; until [ -e {name}.done ]; do sleep 0.2; done; echo $PPID"
        return partial(subprocess.check_output, ["sh", "-c", script], cwd=tmp_path)

    def started(name):
        file = tmp_path / f"{name}.pids"
        return list(map(int, file.read_text().split())) if file.exists() else []

    async def is_replaced(pid):
        await until(lambda: not psutil.pid_exists(pid))
        await until(lambda: executor.width == 2 and check_says(tasks, "the cluster computes")())
        new = await executor.run("session", os.getpid)
        assert new not in (pid, os.getpid(), *started("joint"))
        return new

    try:
        executor.start(CollectorRegistry())
        await until(lambda: executor.width == 2)
        joint_plan = asyncio.create_task(executor.run("joint_plan", wait_in_worker("joint")))
        await until(lambda: started("joint"))

        with pytest.raises(ZeroDivisionError):
            await executor.run("plans", divmod, 1, 0)
        assert check_says(tasks, "the cluster computes")()

        abandoned = asyncio.create_task(executor.run("plans", wait_in_worker("abandoned")))
        await until(lambda: started("abandoned"))
        abandoned.cancel()
        await is_replaced(started("abandoned")[0])

        monkeypatch.setitem(TIMEOUTS_S, "estimate", 2)
        hanging = asyncio.create_task(executor.run("estimate", wait_in_worker("hanging")))
        await until(lambda: os.getpid() in started("hanging"))
        pid = await is_replaced(started("hanging")[0])
        (tmp_path / "hanging.done").touch()
        assert int(await hanging) == os.getpid()

        pause = "import distributed as d; d.get_worker().status = d.Status.paused"
        await executor.run("session", exec, pause)
        await is_replaced(pid)

        (tmp_path / "joint.done").touch()
        assert [int(await joint_plan)] == started("joint") != [os.getpid()]
    finally:
        for name in ("joint", "abandoned", "hanging"):
            (tmp_path / f"{name}.done").touch()
        await executor.close()


async def test_a_missing_certificate_is_named_and_an_address_without_tls_is_refused(tmp_path):
    town = make_town(tmp_path / "town")
    file = town.path / "market.toml"
    file.write_text(file.read_text() + '[cluster]\nscheduler = "tls://127.0.0.1:1"\n')
    with pytest.raises(SettingsError, match=r"cluster-ca\.pem is missing.*cluster\.ca"):
        connections.load_security(Town(town.path).settings.cluster, town.path)
    file.write_text(file.read_text().replace("tls://127", "tcp://127"))
    with pytest.raises(SettingsError, match="an address with TLS"):
        Town(town.path)


KILLS_ITS_WORKER = """
import os
with runs.open("a") as file:
    file.write("service " if os.getpid() == service else "worker ")
if os.getpid() != service:
    os._exit(1)
"""


async def test_a_task_that_kills_its_worker_is_repeated_on_the_cluster_only_once(cluster, tmp_path):
    for service in ("scheduler", "worker", "worker", "worker"):
        cluster.start(service)
    town = make_town(tmp_path / "town")
    cluster.connect(town.path)
    executor = MarketExecutor(Town(town.path), Supervisor(), list)
    runs = tmp_path / "runs"
    try:
        executor.start(CollectorRegistry())
        await until(lambda: executor.width == 3)
        await executor.run("plans", exec, KILLS_ITS_WORKER, {"runs": runs, "service": os.getpid()})
    finally:
        await executor.close()
    assert runs.read_text() == "worker worker service "
