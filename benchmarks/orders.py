"""CPU time of an order on a solo ledger for each way of sending, beside another release in the same run.

    python -m benchmarks.orders --against ../wattloom-861bf0a

Each release serves a ledger to the same users, those of this checkout. They take turns, round by round, so
all meet the same machine. A block's cost is shared by its orders: compare figures of like block size.
"""

import asyncio
import json
import os
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from enum import StrEnum
from functools import partial
from itertools import cycle
from pathlib import Path
from time import perf_counter
from typing import Annotated, Any

import msgspec
import psutil
import typer

from chaincode.auction.records import Side
from identity.certificates import Authority
from loadtest.generator.process import Generator, Load, running_locust
from loadtest.generator.traffic import SLOT_S
from loadtest.report.records import Kind
from loadtest.testbed.community import Community, random_order
from loadtest.testbed.servers import Servers
from loadtest.testbed.speed import with_verification_us
from network.client import AsyncClient, Client
from wattloom import DAY_S
from wattloom.processes import end_children_with_this_process

HERE = Path(__file__).parents[1]

Figure = dict[str, float]

Play = Callable[[float], int]
"""Lets all homes order without a pause for so many seconds, and returns the number of orders."""


class Way(StrEnum):
    """How orders reach the gateway."""

    HOSTED = "hosted"
    """Locust's users share a stream, as the homes of a utility's service do."""
    STREAMS = "streams"
    """Each agent has an `AsyncClient`, and so a stream of its own. It does not run under Locust."""
    CALLS = "calls"
    """Each of Locust's users has a `Client` with `own_calls`, which makes a call for each order."""


class Ledger(msgspec.Struct, frozen=True, kw_only=True):
    """A solo ledger that a release serves; `path` is the scratch folder of its `Servers`."""

    pid: int
    address: str
    ca_pem: bytes
    path: str
    locust_options: list[str]


def main(
    against: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="Checkout of another release.")
    ] = None,
    way: Annotated[
        list[Way] | None, typer.Option(help="Way of sending; repeat it for several. Default: all.")
    ] = None,
    users: Annotated[int, typer.Option(min=1, help="Number of homes that order without a pause.")] = 200,
    seconds: Annotated[float, typer.Option(min=0.5, help="Length of a round.")] = 4.0,
    rounds: Annotated[int, typer.Option(min=1, max=18, help="Number of rounds after the warm-up.")] = 5,
    serve: Annotated[bool, typer.Option(hidden=True)] = False,
) -> None:
    """Print the medians over all rounds as JSON."""
    if serve:
        _serve()
        return
    end_children_with_this_process()
    folders = {"this": HERE} | ({} if against is None else {"against": against.resolve()})
    found = {each.value: _compare(folders, each, users, seconds, rounds) for each in way or Way}
    typer.echo(json.dumps({"users": users, **found}, indent=2))


def _compare(folders: dict[str, Path], way: Way, users: int, seconds: float, rounds: int) -> dict[str, Any]:
    """Measure one way of sending on a new ledger of each release."""
    with ExitStack() as stack:
        measures = {}
        for name, folder in folders.items():
            ledger = stack.enter_context(_served(folder))
            homes = _agents(ledger, users) if way is Way.STREAMS else _locust(ledger, users, way)
            client = stack.enter_context(Client([ledger.address], ca_certificate=ledger.ca_pem))
            play = partial(stack.enter_context(homes), seconds)
            measures[name] = partial(_measure, psutil.Process(ledger.pid), client, play)
        played = [{name: measure() for name, measure in measures.items()} for _ in range(rounds + 1)]
    return {name: _medians([each[name] for each in played[1:]]) for name in folders}


@contextmanager
def _served(folder: Path) -> Iterator[Ledger]:
    """Run this file over the packages of a checkout; it ends with its input."""
    with subprocess.Popen(
        [sys.executable, "-P", __file__, "--serve"],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(folder)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as process:
        if not (process.stdout and (line := process.stdout.readline())):
            sys.exit(f"{folder}: serves no ledger; see its error above")
        yield msgspec.json.decode(line, type=Ledger)


def _serve() -> None:
    with Servers() as servers:
        servers.start_ledger(1)
        ledger = Ledger(
            pid=servers.processes["solo", Kind.APPLICATION].pid,
            address=servers.addresses[0],
            ca_pem=servers.ca_pem,
            path=str(servers.path),
            locust_options=servers.locust_options,
        )
        typer.echo(msgspec.json.encode(ledger))
        sys.stdin.read()


@contextmanager
def _locust(ledger: Ledger, users: int, way: Way) -> Iterator[Play]:
    def play(generator: Generator, seconds: float) -> int:
        counts = generator.play(Load(users=users, seconds=seconds))
        if counts.failures or counts.refusals or not counts.actions.count:
            sys.exit(f"orders have failed: {[*counts.failures, *counts.refusals]}")
        return counts.actions.count

    options = [*ledger.locust_options, *(["--own-calls"] if way is Way.CALLS else [])]
    file = HERE / "loadtest" / "users" / "orders.py"
    log = Path(ledger.path, "locust.log")
    with running_locust(file, options, users=users, log=log) as generator:
        yield partial(play, generator)


@contextmanager
def _agents(ledger: Ledger, users: int) -> Iterator[Play]:
    authority = Authority.load(Path(ledger.path, "ca"))
    community = Community([ledger.address], ca_pem=ledger.ca_pem, authority=authority)
    with ThreadPoolExecutor() as threads:
        agents = list(threads.map(lambda _: community.add_agent(), range(users)))
    first = community.open_market()
    slots = [cycle(range(DAY_S // SLOT_S)) for _ in agents]  # a home has few orders in one slot
    community.close()

    async def connect() -> list[AsyncClient]:
        return [AsyncClient([ledger.address], ca_certificate=ledger.ca_pem, identity=each) for each in agents]

    async def order(client: AsyncClient, side: Side, own: Iterator[int], until_s: float) -> int:
        placed = 0
        while perf_counter() < until_s:
            await client.submit("auction:place_order", random_order(first, side, slots_later=next(own)))
            placed += 1
        return placed

    async def play(clients: Sequence[AsyncClient], seconds: float) -> int:
        until_s = perf_counter() + seconds
        return sum(await asyncio.gather(*map(partial(order, until_s=until_s), clients, cycle(Side), slots)))

    with asyncio.Runner() as runner:
        clients = runner.run(connect())
        try:
            yield lambda seconds: runner.run(play(clients, seconds))
        finally:
            for client in clients:
                runner.run(client.close())


def _measure(ledger: psutil.Process, client: Client, play: Callable[[], int]) -> Figure:
    """Return a round's figures; CPU time is the ledger's for one order, in verifications unless in µs."""
    height = client.describe().height
    began_s = perf_counter()
    all_before_s = sum(ledger.cpu_times()[:2])
    before_s = _threads_s(ledger)
    orders, unit_us = with_verification_us(play)
    seconds = perf_counter() - began_s
    all_s = sum(ledger.cpu_times()[:2]) - all_before_s
    used_s = {thread: now_s - before_s.get(thread, 0.0) for thread, now_s in _threads_s(ledger).items()}
    gateway_s = used_s.pop(ledger.pid)
    sequencer_s = max(used_s.values())
    unit_s = orders * unit_us / 1e6
    return {
        "verifications": all_s / unit_s,
        "gateway_thread": gateway_s / unit_s,
        "sequencer_thread": sequencer_s / unit_s,
        "grpc_threads": (all_s - gateway_s - sequencer_s) / unit_s,
        "cpu_us": all_s * 1e6 / orders,
        "verification_us": unit_us,
        "orders_per_s": orders / seconds,
        "orders_per_block": orders / (client.describe().height - height),
    }


def _medians(figures: list[Figure]) -> dict[str, Any]:
    medians = {name: round(statistics.median(each[name] for each in figures), 1) for name in figures[0]}
    return {**medians, "verifications_by_round": [round(each["verifications"], 1) for each in figures]}


def _threads_s(process: psutil.Process) -> dict[int, float]:
    """Return the CPU time of each thread; on Linux the first has the id of the process."""
    return {thread.id: thread.user_time + thread.system_time for thread in process.threads()}


if __name__ == "__main__":
    typer.run(main)
