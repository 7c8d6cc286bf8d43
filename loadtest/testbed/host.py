"""One machine of a rehearsal: it starts its share of the servers, and reads their metrics.

Metrics are served on loopback only, so a run asks this process for them, through `control`.
"""

import os
import shutil
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import urlencode

import psutil
from prometheus_client.parser import text_string_to_metric_families

from loadtest.generator.arrivals import LoadError
from loadtest.generator.process import RunFailed
from loadtest.report.records import Kind, Machine, ProcessUsage
from loadtest.testbed.rehearsal import Rehearsal, listening_address
from loadtest.testbed.servers import Servers
from loadtest.testbed.speed import verification_us
from loadtest.testbed.town import add_past, copy_town
from loadtest.testbed.usage import peer_bytes, permanent_bytes
from market.homes.community_solver import compile_solvers
from market.storage.agenda import Duty
from market.storage.early_session import ask_for_bills
from market.storage.folder import Town
from network.consortium.layout import NetworkFolder, NodeFolder
from network.engine_binary import find_engine
from wattloom.ports import LOOPBACK
from wattloom.process_metrics import CHILDREN, CPU, MAIN, MEMORY, WRITTEN

MARKET = "market"
"""The name under which the report lists service and portal."""

SCRAPE_S = 60


class Host:
    """The steps that a run asks of a machine. Each may raise `WattloomError`."""

    def __init__(self, rehearsal: Rehearsal, name: str) -> None:
        self.plan = rehearsal.load_plan()
        if name not in self.plan.hosts:
            raise LoadError(f"--host {name}: the rehearsal's machines are {', '.join(self.plan.hosts)}")
        self.name = name
        self._rehearsal = rehearsal
        if self._own_nodes(rehearsal.ledger_path):
            find_engine()
        self._is_reserved = False
        self._stack = ExitStack()
        self._metrics_ports: dict[tuple[str, Kind], int] = {}

    def reserve(self) -> None:
        """Reserve this machine until `stop`, because two runs would need the same ports."""
        if self._is_reserved:
            raise RunFailed(
                "another run is using this machine; wait for it, or restart `wattloom loadtest serve` if "
                "that run was killed"
            )
        self._is_reserved = True

    def start_ledger(self) -> None:
        """Start this machine's nodes from a new copy of the ledger."""
        servers = self._servers = self._stack.enter_context(Servers(within=self._rehearsal.path))
        shutil.copytree(self._rehearsal.ledger_path, servers.ledger_path)
        ports = self.plan.ports
        if NetworkFolder(servers.ledger_path).nodes():
            servers.start_nodes(self._own_nodes(servers.ledger_path))
            for node in servers.nodes:
                self._metrics_ports[node.name, Kind.APPLICATION] = node.settings().ports.metrics
        else:
            address = f"--address={listening_address(self.name, ports.solo_gateway)}"
            self._start(
                "solo", Kind.APPLICATION, ports.solo_metrics, "ledger", "serve", servers.ledger_path, address
            )
            servers.wait_for("solo", Kind.APPLICATION, "serving")

    def start_portal(self, now_s: int, has_session: bool) -> None:
        """Give a new copy of the market its past, and start its portal."""
        path = self._servers.path / MARKET
        plan = self.plan
        made = copy_town(self._rehearsal, path, homes=len(plan.homes), now_s=now_s, has_session=has_session)
        add_past(made, set(plan.agents))
        self._town: Town = made.town
        compile_solvers()  # or the session would include that work
        options = f"--address={listening_address(self.name, plan.ports.portal)}", f"--url={plan.portal}"
        self._start(MARKET, Kind.PORTAL, plan.ports.portal_metrics, "market", "portal", path, *options)
        self._servers.wait_for(MARKET, Kind.PORTAL, "the portal of")

    def start_service(self) -> None:
        """Start the market's service, which registers the homes and begins with its agenda."""
        self._start(MARKET, Kind.SERVICE, self.plan.ports.service_metrics, "market", "serve", self._town.path)
        self._servers.wait_for(MARKET, Kind.SERVICE, "the market of")

    def start_bills(self) -> None:
        """Ask the service for the morning's duty."""
        ask_for_bills(self._town)

    def read_note(self, duty: int) -> str | None:
        """Return the journal's note on a duty, or None if the service has not ended it yet."""
        self._servers.require_running(MARKET, Kind.SERVICE)
        with self._town.records() as records:
            entry = records.last_of(Duty(duty))
        return None if entry is None else entry.note

    def read_processes(self) -> list[ProcessUsage]:
        """Return what the servers have used since their start. A node's child process is its engine."""
        found = []
        for (node, kind), port in self._metrics_ports.items():
            values = _scrape(node, kind, port)
            if kind is Kind.APPLICATION and self._servers.nodes:
                found += [_usage(node, kind, values, MAIN), _usage(node, Kind.ENGINE, values, CHILDREN)]
            else:
                found.append(_usage(node, kind, values, MAIN, CHILDREN))
        return found

    def read_bytes(self) -> tuple[int, int]:
        """Return what this machine's first node has sent to its peers, and what it keeps for good."""
        return peer_bytes(self._servers), permanent_bytes(self._servers)

    def read_machine(self) -> Machine:
        """Return what this machine has, and which servers it runs."""
        return Machine(
            name=self.name,
            cores=os.cpu_count() or 1,
            memory_mb=psutil.virtual_memory().total // 10**6,
            free_disk_gb=round(shutil.disk_usage(self._rehearsal.path).free / 1e9, 1),
            validators=sum(kind is Kind.APPLICATION for _node, kind in self._metrics_ports),
            has_market=self.name == self.plan.hosts[0],
        )

    def read_speed(self) -> float:
        """Return the time in which this machine verifies a signature, µs."""
        return verification_us()

    def stop(self) -> None:
        """End the servers, and delete their copies."""
        self._is_reserved = False
        self._metrics_ports.clear()
        self._stack.close()

    def _own_nodes(self, ledger_path: Path) -> list[NodeFolder]:
        return [node for node in NetworkFolder(ledger_path).nodes() if node.settings().host == self.name]

    def _start(self, name: str, kind: Kind, metrics_port: int, *arguments: object) -> None:
        self._servers.start(name, kind, *map(str, arguments), f"--metrics-port={metrics_port}")
        self._metrics_ports[name, kind] = metrics_port


def _scrape(node: str, kind: Kind, port: int) -> dict[tuple[str, str], float]:
    """Return a server's use by metric and process. Only these are asked for, as others run health checks."""
    query = urlencode({"name[]": [CPU, MEMORY, WRITTEN]}, doseq=True)
    try:
        with closing(HTTPConnection(LOOPBACK, port, SCRAPE_S)) as server:
            server.request("GET", f"/metrics?{query}")
            text = server.getresponse().read().decode()
    except (OSError, HTTPException) as error:
        raise RunFailed(
            f"the {kind} of {node} serves no metrics ({error}); it may have run out of memory or disk"
        ) from error
    samples = [sample for metric in text_string_to_metric_families(text) for sample in metric.samples]
    if not samples:
        raise RunFailed(f"the {kind} of {node} does not report its CPU time; run it on Linux")
    return {(sample.name, sample.labels["process"]): sample.value for sample in samples}


def _usage(node: str, kind: Kind, values: dict[tuple[str, str], float], *processes: str) -> ProcessUsage:
    cpu_s, memory_bytes, written_bytes = (
        sum(values[metric, process] for process in processes) for metric in (CPU, MEMORY, WRITTEN)
    )
    return ProcessUsage(
        node=node,
        kind=kind,
        cpu_s=cpu_s,
        memory_mb=round(memory_bytes / 1e6),
        written_bytes=int(written_bytes),
    )
