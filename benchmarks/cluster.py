"""What a Dask cluster on this machine takes from the service, and how the estimate scales with its workers.

    python -m benchmarks.cluster replay 200 FOLDER
    python -m benchmarks.cluster estimates FOLDER/this-200

Compare the first with `python -m benchmarks.town 200`. The second needs two idle cores.
"""

import asyncio
import json
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import typer
from prometheus_client import CollectorRegistry

from benchmarks import town
from market.service.duties.savings import estimate_savings
from market.service.hosting import SilentHouses
from market.simulation.replay.run import simulating
from market.storage.folder import SETTINGS, Town
from tests.market.service.computing.dask_cluster import DaskCluster

app = typer.Typer(help=__doc__, add_completion=False)


@contextmanager
def _two_workers() -> Iterator[DaskCluster]:
    with tempfile.TemporaryDirectory() as folder, closing(DaskCluster(Path(folder))) as cluster:
        for service in ("scheduler", "worker", "worker"):
            cluster.start(service)
        log = cluster.folder / "worker.log"
        while log.read_text(encoding="utf-8").count("Registered to") < 2:
            if any(process.poll() is not None for process in cluster.processes):
                raise ChildProcessError(log.read_text(encoding="utf-8"))
            time.sleep(0.5)
        yield cluster


@app.command()
def replay(homes: int, keep: Path) -> None:
    """Replay the mixed town with two workers, and print the figures of `benchmarks.town`."""
    with _two_workers() as cluster:
        files = {"ca": "cluster-ca.pem", "certificate": "cluster.pem", "key": "cluster.key"}
        lines = ["[cluster]", f'scheduler = "{cluster.address}"']
        lines += [f'{setting} = "{cluster.folder / name}"' for setting, name in files.items()]
        settings = cluster.folder / "cluster.toml"
        settings.write_text("\n".join(lines), encoding="utf-8")
        print(json.dumps(town.run([homes], settings=settings, keep=keep)[0]))


@app.command()
def estimates(folder: Path) -> None:
    """Estimate the last day of a replayed town again, on two workers and on one."""
    if not Town(folder).is_simulated:
        raise typer.BadParameter(f"{folder} is a real market; name the town of a replay")
    settings = folder / SETTINGS
    settings.write_text(settings.read_text(encoding="utf-8").partition("\n[cluster]")[0], encoding="utf-8")
    with _two_workers() as cluster:
        cluster.connect(folder)
        print(json.dumps(asyncio.run(_time_estimates(Town(folder), cluster))))


async def _time_estimates(replayed: Town, cluster: DaskCluster) -> dict[str, float]:
    async with simulating(replayed, SilentHouses(), start_s=0) as simulation:
        market = simulation.market
        registry = CollectorRegistry()
        market.executor.start(registry)
        day = market.day(max(market.records.community_days()))

        async def wall_s(workers: int) -> float:
            while registry.get_sample_value("wattloom_cluster_threads") != workers:
                await asyncio.sleep(0.5)
            began_s = time.monotonic()
            await estimate_savings(market, market.homes, day)
            return round(time.monotonic() - began_s, 1)

        figures = {"new_workers_s": await wall_s(2)}
        figures["two_workers_s"] = await wall_s(2)
        cluster.kill(cluster.processes[-1])
        figures["one_worker_s"] = await wall_s(1)
        return figures


if __name__ == "__main__":
    app()
