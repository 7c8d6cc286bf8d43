"""CPU time of an order on a solo ledger under Locust, beside another release in the same run.

    python -m benchmarks.orders --against ../wattloom-861bf0a

Each release serves a ledger to the Locust users of its own `loadtest`. They take turns, round by round, so
both meet the same machine. A block's cost is shared by its orders: compare figures of like block size.
`hosted` is as many homes over one stream, as a utility's service orders for them.
"""

import asyncio
import json
import os
import statistics
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from itertools import cycle
from pathlib import Path
from typing import Annotated, Any

import psutil
import typer

from chaincode.auction.messages import SlotRef
from chaincode.auction.records import Side
from loadtest.generator.process import Generator, Load, running_locust
from loadtest.report.records import Kind
from loadtest.testbed.community import Member, random_order
from loadtest.testbed.servers import Servers
from loadtest.testbed.speed import with_verification_us
from loadtest.testbed.usage import UsageMeter
from wattloom.processes import end_children_with_this_process

HERE = Path(__file__).parents[1]

HOSTED_SLOTS = 5
"""Each hosted home orders in so many slots in a round."""

Figure = dict[str, float]


def main(
    against: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="Checkout of another release.")
    ] = None,
    users: Annotated[int, typer.Option(min=1, help="Number of homes that order without a pause.")] = 200,
    seconds: Annotated[float, typer.Option(min=0.5, help="Length of a round.")] = 4.0,
    rounds: Annotated[int, typer.Option(min=1, max=18, help="Number of rounds after the warm-up.")] = 5,
    worker: Annotated[bool, typer.Option(hidden=True)] = False,
) -> None:
    """Print the medians over all rounds as JSON."""
    if worker:
        _play_rounds(users)
        return
    end_children_with_this_process()
    folders = {"this": HERE} | ({} if against is None else {"against": against.resolve()})
    with ExitStack() as stack:
        workers = {name: stack.enter_context(_worker(folder, users)) for name, folder in folders.items()}
        played = [{name: _round(each, seconds) for name, each in workers.items()} for _ in range(rounds + 1)]
    medians = {name: _medians([each[name] for each in played[1:]]) for name in folders}
    typer.echo(json.dumps({"users": users, **medians}, indent=2))


@contextmanager
def _worker(folder: Path, users: int) -> Iterator[subprocess.Popen[str]]:
    """Run this file over the packages of a checkout; it ends with its input."""
    with subprocess.Popen(
        [sys.executable, "-P", __file__, "--worker", f"--users={users}"],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(folder)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        _answer(process)
        yield process


def _round(worker: subprocess.Popen[str], seconds: float) -> Figure:
    print(seconds, file=worker.stdin, flush=True)
    figure: Figure = json.loads(_answer(worker))
    return figure


def _answer(worker: subprocess.Popen[str]) -> str:
    line = worker.stdout.readline() if worker.stdout else ""
    if not line:
        sys.exit("a release has stopped: see its error above")
    return line


def _medians(figures: list[Figure]) -> dict[str, Any]:
    medians = {name: round(statistics.median(each[name] for each in figures), 1) for name in figures[0]}
    return {**medians, "verifications_by_round": [round(each["verifications"], 1) for each in figures]}


def _play_rounds(users: int) -> None:
    """Start ledger and Locust; play a round for each line of input, which says its seconds."""
    with Servers() as servers:
        servers.start_ledger(1)
        community = servers.community()
        homes, first = [community.add_home() for _ in range(users)], community.open_market()
        file, log = Path("loadtest/users/orders.py"), servers.path / "locust.log"
        with running_locust(file, servers.locust_options, users=users, log=log) as generator:
            typer.echo("ready")
            for number, line in enumerate(sys.stdin):
                figure = _play(servers, generator, Load(users=users, seconds=float(line)))
                slots = range(number * HOSTED_SLOTS, (number + 1) * HOSTED_SLOTS)
                typer.echo(json.dumps(figure | _play_hosted(servers, homes, first, slots)))


def _play(servers: Servers, generator: Generator, load: Load) -> Figure:
    """Return a round's figures; CPU time is the ledger's for one order, in verifications unless in µs."""
    ledger = servers.processes["solo", Kind.APPLICATION]
    meter, before_s = UsageMeter(servers, generator.pid), _threads_s(ledger)
    counts, unit_us = with_verification_us(lambda: generator.play(load))
    used_s = {thread: now_s - before_s.get(thread, 0.0) for thread, now_s in _threads_s(ledger).items()}
    usage, orders = meter.read(), counts.actions.count
    if counts.failures or counts.refusals or not orders:
        sys.exit(f"orders have failed: {[*counts.failures, *counts.refusals]}")
    all_s, gateway_s = usage.cpu_s(Kind.APPLICATION), used_s.pop(ledger.pid)
    sequencer_s, unit_s = max(used_s.values()), orders * unit_us / 1e6
    return {
        "verifications": all_s / unit_s,
        "gateway_thread": gateway_s / unit_s,
        "sequencer_thread": sequencer_s / unit_s,
        "grpc_threads": (all_s - gateway_s - sequencer_s) / unit_s,
        "cpu_us": all_s * 1e6 / orders,
        "verification_us": unit_us,
        "orders_per_s": orders / usage.seconds,
        "orders_per_block": orders / usage.blocks,
    }


def _play_hosted(servers: Servers, homes: Sequence[Member], first: SlotRef, slots: range) -> Figure:
    """Return the figures of homes that order together over one connection, slot after slot."""

    async def order() -> None:
        async with servers.async_client(homes[0].identity) as shared:
            clients = [shared.acting_as(home.identity) for home in homes]
            for slot in slots:
                wanted = (random_order(first, side, slots_later=slot) for side in cycle(Side))
                await asyncio.gather(
                    *(client.submit("auction:place_order", next(wanted)) for client in clients)
                )

    meter, orders = UsageMeter(servers), len(homes) * len(slots)
    _, unit_us = with_verification_us(lambda: asyncio.run(order()))
    usage = meter.read()
    return {
        "hosted_verifications": usage.cpu_s(Kind.APPLICATION) * 1e6 / orders / unit_us,
        "hosted_orders_per_block": orders / usage.blocks,
    }


def _threads_s(process: psutil.Process) -> dict[int, float]:
    """Return the CPU time of each thread; on Linux the first has the id of the process."""
    return {thread.id: thread.user_time + thread.system_time for thread in process.threads()}


if __name__ == "__main__":
    typer.run(main)
