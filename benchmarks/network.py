"""Signed transfers on a network of stock CometBFT validators, all on this one machine.

Nodes are made by `create_network` and run as `wattloom network node` does, one Python process and one engine
each. Clients spread over all gateways; signing lies inside the timed interval. Validators, applications, load
generator: everything shares the machine's cores, which one machine for each validator would not.
"""

import asyncio
import re
import time
import urllib.request
from collections.abc import Sequence
from contextlib import AsyncExitStack
from typing import Any

from benchmarks.load import in_verifications, introduce, keep_busy, latencies_ms
from benchmarks.members import ORGANISATION, accounts, issue_members
from loadtest.report.records import Kind
from loadtest.testbed.servers import Servers
from loadtest.testbed.usage import UsageMeter
from network.client import AsyncClient
from network.consortium.layout import NodeFolder

VALIDATORS = (4, 5, 10, 20)
CLIENTS = (1, 64, 200)
SECONDS = 8.0
WARM_UP_S = 2.0

STEPS = ("Propose", "Prevote", "Precommit", "Commit")
CALLS = ("prepare_proposal", "process_proposal", "finalize_block", "commit")


def run(
    validators: Sequence[int] = VALIDATORS, clients: Sequence[int] = CLIENTS, seconds: float = SECONDS
) -> list[dict[str, Any]]:
    """Return one figure per number of validators and of clients."""
    figures = []
    for count in validators:
        with Servers() as servers:
            figures += asyncio.run(_measure_network(servers, count, clients, seconds))
    return figures


async def _measure_network(
    servers: Servers, validators: int, clients: Sequence[int], seconds: float
) -> list[dict[str, Any]]:
    began_s = time.perf_counter()
    servers.start_ledger(validators, accounts=accounts(max(clients) + 1))
    members = issue_members(servers.authorities[ORGANISATION], max(clients))
    addresses, ca_pem = servers.addresses, servers.ca_pem
    async with AsyncExitStack() as stack:
        connected = [
            await stack.enter_async_context(
                AsyncClient([addresses[index % validators]], ca_certificate=ca_pem, identity=member)
            )
            for index, member in enumerate(members)
        ]
        await introduce(connected[:1])
        first_s = time.perf_counter() - began_s
        await introduce(connected)
        rows = [await _measure(servers, connected[:count], seconds) for count in clients]
    return [{"validators": validators, "first_commit_s": round(first_s, 1), **row} for row in rows]


async def _measure(servers: Servers, clients: Sequence[AsyncClient], seconds: float) -> dict[str, Any]:
    await keep_busy(clients, WARM_UP_S)
    metrics_before = _engine_metrics(servers.nodes[0])
    meter = UsageMeter(servers)
    times_s = await keep_busy(clients, seconds)
    used = meter.read()
    count = len(times_s)
    blocks = used.blocks
    took_s = used.seconds
    app_s = used.cpu_s(Kind.APPLICATION) / count
    engine_s = used.cpu_s(Kind.ENGINE) / count
    return {
        "clients": len(clients),
        "tps": round(count / took_s, 1),
        **latencies_ms(times_s),
        "blocks_per_s": round(blocks / took_s, 1),
        "blocks_per_tx": round(blocks / count, 3),
        "app_ms_per_tx_node": round(app_s * 1e3, 3),
        "engine_ms_per_tx_node": round(engine_s * 1e3, 3),
        **in_verifications(app_s + engine_s),
        "chain_bytes_per_tx": round(used.chain_bytes / count),
        "memory_mb": round(used.memory_mb()),
        **_times_of_a_block(metrics_before, _engine_metrics(servers.nodes[0])),
    }


def _times_of_a_block(before: dict[str, float], after: dict[str, float]) -> dict[str, float]:
    """Return where a block's time goes by the first node's own metrics, ms: consensus steps, then calls."""
    found = {}
    for label, series in (
        *((step.lower(), f'consensus_step_duration_seconds_X{{step="{step}"}}') for step in STEPS),
        *((call, f'abci_connection_method_timing_seconds_X{{method="{call}"}}') for call in CALLS),
    ):
        spent_s, times = (
            after.get(series.replace("_X", kind), 0.0) - before.get(series.replace("_X", kind), 0.0)
            for kind in ("_sum", "_count")
        )
        if times:
            found[f"{label}_ms"] = round(spent_s / times * 1e3, 2)
    return found


def _engine_metrics(node: NodeFolder) -> dict[str, float]:
    """Return the engine's own metrics, summed over labels other than step and method."""
    url = f"http://127.0.0.1:{node.settings().ports.engine_metrics}/metrics"
    with urllib.request.urlopen(url, timeout=10) as answer:
        text = answer.read().decode()
    found: dict[str, float] = {}
    for name, labels, value in re.findall(r"(?m)^cometbft_(\w+)\{(.*)\} (\S+)$", text):
        kept = re.search(r'(step|method)="\w+"', labels)
        if kept and "le=" not in labels:
            series = f"{name}{{{kept[0]}}}"
            found[series] = found.get(series, 0.0) + float(value)
    return found
