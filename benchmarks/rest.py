"""What an idle ledger costs, and how fast it wakes: solo, and four validators on this machine.

    python -m benchmarks.rest
    python -m benchmarks.rest --validators 4 --against ../earlier-release

A year's bytes are those that an empty block adds to the stores of an archive node, times the heartbeats of a
year. Each release is measured by this file with its own code, so the file uses only what all releases have.
"""

import json
import os
import subprocess
import sys
import time
from itertools import islice
from pathlib import Path
from statistics import median
from typing import Annotated, Any

import typer

from benchmarks.members import ORGANISATION, accounts, issue_members, to_next
from chaincode.escrow.agreements import Deploy
from loadtest.report.records import Kind
from loadtest.testbed.servers import Servers
from loadtest.testbed.usage import UsageMeter
from network import engine
from network.client import Client
from network.consortium.spec import Parameters

SIZES = (1, 4)
IDLE_S, BLOCKS, SAMPLES = 30.0, 100, 5
YEAR_S = 365 * 86_400
REST_S = 3.3
"""Long enough for the last block's time to be too old, and no multiple of a heartbeat."""
WARM_S = 0.25
"""Long enough for the proof block, and too short for a rest."""


def run() -> list[dict[str, Any]]:
    """Return the figures of a solo ledger and of four validators."""
    return [measure(count) for count in SIZES]


def measure(
    validators: int, *, idle_s: float = IDLE_S, blocks: int = BLOCKS, samples: int = SAMPLES
) -> dict[str, Any]:
    """Return the figures of one ledger; one validator is a solo ledger."""
    heartbeat_s = getattr(engine, "HEARTBEAT_S", 1) if validators == 1 else Parameters().heartbeat_s
    with Servers() as servers:
        servers.start_ledger(validators, accounts=accounts(2))
        with servers.client(issue_members(servers.authorities[ORGANISATION], 1)[0]) as client:
            _transfer_ms(client, after_s=0)
            return {
                "validators": validators,
                "blocks_per_year": round(YEAR_S / heartbeat_s),
                "rested_ms": round(median(_transfer_ms(client, after_s=REST_S) for _ in range(samples)), 1),
                "warm_ms": round(median(_transfer_ms(client, after_s=WARM_S) for _ in range(8 * samples)), 1),
                "timer_late_ms": round(max(_timer_late_ms(client) for _ in range(samples))),
                **_idle(servers, idle_s),
                **_empty_blocks(servers, client, blocks, heartbeat_s),
            }


def _transfer_ms(client: Client, *, after_s: float) -> float:
    time.sleep(after_s)
    began_s = time.perf_counter()
    client.submit("accounts:transfer", to_next(0))
    return (time.perf_counter() - began_s) * 1e3


def _timer_late_ms(client: Client) -> float:
    """Return how long after an agreement's last second a member hears that it has expired."""
    last_s = int(time.time() + REST_S)
    made = client.submit("escrow:deploy", Deploy(energy_wh=1, amount_nano=1, expires_at_s=last_s))
    next(client.events(made.height, contract="escrow", name="agreement_expired"))
    return (time.time() - last_s - 1) * 1e3


def _idle(servers: Servers, seconds: float) -> dict[str, float]:
    """Return the blocks of an idle time, and the share of a core that one node's processes take in it."""
    time.sleep(REST_S)
    meter = UsageMeter(servers)
    time.sleep(seconds)
    used = meter.read()
    return {
        "idle_blocks": used.blocks,
        "idle_app_percent": round(100 * used.cpu_s(Kind.APPLICATION) / used.seconds, 2),
        "idle_engine_percent": round(100 * used.cpu_s(Kind.ENGINE) / used.seconds, 2),
    }


def _empty_blocks(servers: Servers, client: Client, count: int, heartbeat_s: float) -> dict[str, float]:
    """Return what empty blocks add to the disk; a member that waits for blocks gets them."""
    if not count:
        return {}
    meter = UsageMeter(servers)
    for _ in islice(client.blocks(), count):
        pass
    used = meter.read()
    each_bytes = used.disk_bytes / used.blocks
    return {
        "bytes_per_empty_block": round(each_bytes),
        "gb_per_year": round(each_bytes * YEAR_S / heartbeat_s / 1e9, 2),
    }


def main(
    validators: Annotated[
        list[int] | None, typer.Option(min=1, help="Size of a ledger, repeatable. Default: 1 and 4.")
    ] = None,
    idle_s: Annotated[float, typer.Option(min=1, help="Seconds in which idle CPU is measured.")] = IDLE_S,
    blocks: Annotated[int, typer.Option(min=0, help="Empty blocks whose bytes are measured.")] = BLOCKS,
    samples: Annotated[int, typer.Option(min=1, help="Number of rests and of timers.")] = SAMPLES,
    against: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="Checkout of a release to compare with.")
    ] = None,
) -> None:
    """Measure idle ledgers, and print a line of JSON for each."""
    for count in validators or SIZES:
        figures = measure(count, idle_s=idle_s, blocks=blocks, samples=samples)
        print(json.dumps({"release": Path.cwd().name, **figures}), flush=True)
        if against:
            sizes = [
                f"--validators={count}",
                f"--idle-s={idle_s}",
                f"--blocks={blocks}",
                f"--samples={samples}",
            ]
            environment = os.environ | {"PYTHONPATH": str(against.resolve())}
            subprocess.run([sys.executable, "-P", __file__, *sizes], cwd=against, env=environment, check=True)


if __name__ == "__main__":
    typer.run(main)
