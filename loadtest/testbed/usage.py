"""Measures what servers use: CPU and memory of each process, and bytes on chain, disk and network."""

import time
from contextlib import closing, suppress
from http.client import HTTPConnection

import psutil
from msgspec.structs import replace

from loadtest.generator.process import RunFailed
from loadtest.report.records import Kind, ProcessUsage, Usage
from loadtest.testbed.quota import cpu_s
from loadtest.testbed.servers import Servers
from loadtest.testbed.staging import Staging
from network.block_records import TABLES
from network.chain.block import Block
from network.solo.folder import LedgerFolder
from network.state.store import Store

SENT = b"cometbft_p2p_message_send_bytes_total"


class UsageMeter:
    """Measures resource use from its creation on; raises `RunFailed` if a measured process exits.

    Without `generator_pid`, this process is measured as the load generator.
    """

    def __init__(
        self, servers: Servers | Staging, generator_pid: int | None = None, *, has_agents: bool = False
    ) -> None:
        self._servers = servers
        local = servers.processes if isinstance(servers, Servers) else {}
        self._processes = {**local, ("load", Kind.GENERATOR): psutil.Process(generator_pid)}
        if has_agents:
            self._processes["load", Kind.AGENTS] = psutil.Process()
        self._peer_bytes, self._disk_bytes = self._read_bytes()
        self._height = self._read_height()
        self._before = self._read_processes()
        self._machine_s = _machine_s()
        self._began_s = time.perf_counter()

    def read(self) -> Usage:
        """Return what was used so far. Blocks are fetched last, so that this work is not counted."""
        seconds = time.perf_counter() - self._began_s
        machine_s = _machine_s() - self._machine_s
        used = [
            replace(
                now,
                cpu_s=round(now.cpu_s - before.cpu_s, 3),
                written_bytes=now.written_bytes - before.written_bytes,
            )
            for before, now in zip(self._before, self._read_processes(), strict=True)
        ]
        height = self._read_height()
        servers = self._servers
        sent_bytes, disk_bytes = self._read_bytes()
        transactions = transaction_bytes = chain_bytes = 0
        if height > self._height:
            for block in servers.gateways[0].blocks(self._height + 1, to_height=height):
                txs = Block.decode(block.block).txs
                transactions += len(txs)
                transaction_bytes += sum(map(len, txs))
                chain_bytes += len(block.block)
        return Usage(
            seconds=round(seconds, 3),
            processes=used,
            other_cpu_s=round(max(0.0, machine_s - sum(each.cpu_s for each in used)), 3),
            blocks=height - self._height,
            transactions=transactions,
            transaction_bytes=transaction_bytes,
            chain_bytes=chain_bytes,
            peer_bytes=sent_bytes - self._peer_bytes,
            disk_bytes=disk_bytes - self._disk_bytes,
        )

    def _read_height(self) -> int:
        return max((gateway.describe().height for gateway in self._servers.gateways), default=0)

    def _read_processes(self) -> list[ProcessUsage]:
        elsewhere = self._servers.read_processes() if isinstance(self._servers, Staging) else []
        return [*elsewhere, *(_so_far(node, kind, each) for (node, kind), each in self._processes.items())]

    def _read_bytes(self) -> tuple[int, int]:
        if isinstance(self._servers, Staging):
            return self._servers.read_bytes()
        return peer_bytes(self._servers), permanent_bytes(self._servers)


def _so_far(node: str, kind: Kind, process: psutil.Process) -> ProcessUsage:
    with suppress(psutil.NoSuchProcess):
        if process.status() != psutil.STATUS_ZOMBIE:
            return ProcessUsage(
                node=node,
                kind=kind,
                cpu_s=cpu_s(process),
                memory_mb=round(process.memory_info().rss / 1e6),
                written_bytes=process.io_counters().write_bytes if hasattr(process, "io_counters") else 0,
            )
    raise RunFailed(f"the {kind} of {node} has ended; it may have run out of memory or disk")


def _machine_s() -> float:
    """Return the CPU seconds that all processes have used, or a hypervisor has taken away."""
    times = psutil.cpu_times()
    return times.user + times.nice + times.system + getattr(times, "steal", 0.0)


def peer_bytes(servers: Servers) -> int:
    """Return the bytes of the messages that the first validator has sent to its peers."""
    if not servers.nodes:
        return 0
    with closing(HTTPConnection("127.0.0.1", servers.nodes[0].settings().ports.engine_metrics, 60)) as engine:
        engine.request("GET", "/metrics")
        lines = engine.getresponse().read().splitlines()
    return round(sum(float(line.split()[-1]) for line in lines if line.startswith(SENT)))


def permanent_bytes(servers: Servers) -> int:
    """Return the size of the first validator's permanent data: blocks, results and their indexes.

    The state and the engine's log stay bounded; in a short run they would be most of the growth.
    """
    node = servers.nodes[0] if servers.nodes else None
    path = node.state_path if node else LedgerFolder(servers.ledger_path).data_path
    with Store(path, TABLES, read_only=True) as store:
        total = sum(map(store.table_bytes, TABLES))
    for file in node.engine_data_path.glob("*.db/*") if node else ():
        with suppress(FileNotFoundError):  # the engine merges its tables
            total += file.stat().st_blocks * 512
    return total
