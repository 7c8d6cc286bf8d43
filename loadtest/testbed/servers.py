"""Servers for one load test, as processes of this machine: a ledger, hold nodes, service, portal."""

import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path

import psutil

from chaincode.api.context import MarketClock
from chaincode.escrow.records import Term
from chaincode.genesis import GenesisAccount, GenesisEntry
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import ClientIdentity
from identity.tls import TlsAuthority
from loadtest.generator.process import RunFailed
from loadtest.report.records import Kind
from loadtest.testbed.community import Community
from market.holds.folder import HoldFolder, HoldSettings
from network.client import AsyncClient, Client, connect
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import NO_PLUGINS, Predecessor, create_network
from network.consortium.layout import NodeFolder
from network.consortium.spec import ClockSpec, NetworkSpec, OrganisationSpec
from network.engine_binary import find_engine
from network.solo.folder import LedgerFolder
from network.solo.start import create_ledger
from wattloom.ports import free_address
from wattloom.processes import end_children_with_this_process

CHAIN_ID = "loadtest"
ORGANISATIONS = ("east", "north", "south", "west")
HOMES_OF = "north"
"""This organisation has the homes, and signs their purses."""

PURSE_NANO = 10**9
START_S = 600.0
"""How long a server may take to start."""


class Servers:
    """Servers in a scratch folder; they end, and the folder is removed, when the context ends.

    Parameters
    ----------
    plugins : the versions of the installed plug-ins with which the ledger begins, by name
    within : where the scratch folder is made; by default among the system's temporary files

    Attributes
    ----------
    processes : by the name of their node, and their kind
    gateways : a client of each gateway
    locust_options : tell Locust's users where the servers are
    """

    def __init__(self, plugins: Mapping[str, int] = NO_PLUGINS, *, within: Path | None = None) -> None:
        self._plugins = plugins
        self._stack = ExitStack()
        scratch = tempfile.TemporaryDirectory(prefix="wattloom-load-", dir=within)
        self.path = Path(self._stack.enter_context(scratch))
        self.ledger_path = self.path / "ledger"
        self.processes: dict[tuple[str, Kind], psutil.Process] = {}
        self.nodes: Sequence[NodeFolder] = ()
        self.gateways: list[Client] = []
        self.locust_options: list[str] = []
        end_children_with_this_process()

    def __enter__(self) -> "Servers":
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def start_ledger(
        self,
        validators: int,
        *,
        accounts: Sequence[GenesisAccount] = (),
        speed: int = 1,
        carried: Sequence[GenesisEntry] = (),
    ) -> None:
        """Start a ledger of four organisations; one validator is a solo ledger.

        With a `speed` its contracts live so much faster than the machine. Only a network takes `carried`,
        the state with which it begins.
        """
        if validators == 1:
            self._start_solo(accounts, speed)
        else:
            self._start_network(validators, accounts, speed, carried)
        self.ca_pem = TlsAuthority.load(self.ledger_path / "tls").ca_pem
        auditor = self.member(HOMES_OF, "load-auditor", "auditor")
        self.gateways = [
            self._stack.enter_context(Client([address], ca_certificate=self.ca_pem, identity=auditor))
            for address in self.addresses
        ]
        self.authorities[HOMES_OF].save(self.path / "ca")
        self.locust_options += [
            f"--host={','.join(self.addresses)}",
            f"--ledger={self.ledger_path}",
            f"--organisation={self.path / 'ca'}",
        ]

    def start_hold_nodes(self) -> None:
        """Start a hold node for each organisation, and open their term."""
        for name in ORGANISATIONS:
            self.start(name, Kind.HOLD_NODE, "hold", "serve", str(self._make_hold_node(name)))
        for name in ORGANISATIONS:
            self.wait_for(name, Kind.HOLD_NODE, "holding money at")
        with self.client(self.member(HOMES_OF, "clerk", "participant")) as clerk:
            opened = clerk.submit("escrow:open_term", None, Term)
            next(clerk.events(opened.height, contract="escrow", name="series_opened"))

    def start_nodes(self, nodes: Sequence[NodeFolder]) -> None:
        """Start nodes of the network in `ledger_path`."""
        self.nodes = nodes
        self._stack.callback(processes.stop, nodes)
        processes.start(nodes, ready_s=START_S)
        for node in nodes:
            running = processes.process_of(node)
            assert running is not None
            self.processes[node.name, Kind.APPLICATION] = application = psutil.Process(running.pid)
            self.processes[node.name, Kind.ENGINE] = application.children()[0]

    def start(self, name: str, kind: Kind, *arguments: str) -> None:
        """Start a `wattloom` command as a server."""
        process = self._stack.enter_context(_running(*arguments, log=self._log(name, kind)))
        self.processes[name, kind] = psutil.Process(process.pid)

    def wait_for(self, name: str, kind: Kind, words: str) -> None:
        """Wait until a server has printed the given text; raise `RunFailed` if it does not."""
        until_s = time.monotonic() + START_S
        while words.encode() not in self._log(name, kind).read_bytes():
            self.require_running(name, kind)
            if time.monotonic() > until_s:
                raise RunFailed(f"the {kind} of {name} has not started within {START_S:g} s")
            time.sleep(0.05)

    def require_running(self, name: str, kind: Kind) -> None:
        """Raise `RunFailed`, with the last line of the server's log, if the server has exited."""
        if self.processes[name, kind].status() == psutil.STATUS_ZOMBIE:
            said = " ".join(processes.last_lines(self._log(name, kind), 1))
            raise RunFailed(f"the {kind} of {name} has ended: {said}")

    def member(self, organisation: str, name: str, role: str) -> ClientIdentity:
        """Return a new member."""
        start_s = int(time.time()) - BACKDATE_S
        return self.authorities[organisation].issue_client(name, role=role, not_before_s=start_s)

    def client(self, identity: ClientIdentity) -> Client:
        """Return a member's client of the ledger."""
        return Client(self.addresses, ca_certificate=self.ca_pem, identity=identity, chain_id=CHAIN_ID)

    def async_client(self, identity: ClientIdentity) -> AsyncClient:
        """Return a member's asynchronous client of the ledger, for use on one event loop."""
        return AsyncClient(self.addresses, ca_certificate=self.ca_pem, identity=identity, chain_id=CHAIN_ID)

    def community(self) -> Community:
        """Return a new community on the ledger."""
        made = Community(self.addresses, ca_pem=self.ca_pem, authority=self.authorities[HOMES_OF])
        self._stack.callback(made.close)
        return made

    def _start_solo(self, accounts: Sequence[GenesisAccount], speed: int) -> None:
        now_s = int(time.time())
        self.authorities = {
            name: Authority.create(f"{name} CA", organisation=name, not_before_s=now_s - BACKDATE_S)
            for name in ORGANISATIONS
        }
        folder = create_ledger(
            self.ledger_path,
            chain_id=CHAIN_ID,
            organisations=list(self.authorities.values()),
            accounts=accounts,
            plugins=self._plugins,
            market_clock=MarketClock(start_s=now_s, speed=speed, since_s=now_s) if speed > 1 else None,
        )
        address, process = self._stack.enter_context(serving(folder))
        self.addresses = [address]
        self.processes["solo", Kind.APPLICATION] = psutil.Process(process.pid)

    def _start_network(
        self, validators: int, accounts: Sequence[GenesisAccount], speed: int, carried: Sequence[GenesisEntry]
    ) -> None:
        find_engine()
        members: list[str | OrganisationSpec] = [
            OrganisationSpec(name=name, validators=count)
            for name, count in divide_validators(validators).items()
        ]
        clock = ClockSpec(start=datetime.now(UTC), speed=speed) if speed > 1 else None
        spec = NetworkSpec(chain_id=CHAIN_ID, organisations=members, accounts=[*accounts], market_clock=clock)
        folder = create_network(
            with_free_ports(spec),
            self.ledger_path,
            predecessor=Predecessor(carried=carried),
            plugins=self._plugins,
        )
        self.authorities = {name: Authority.load(folder.organisation_path(name)) for name in ORGANISATIONS}
        self.addresses = [node.settings().gateway_address for node in folder.nodes()]
        self.start_nodes(folder.nodes())

    def _make_hold_node(self, organisation: str) -> Path:
        folder, member = self.path / organisation, self.path / f"{organisation}-member"
        signs = organisation == HOMES_OF
        self.member(organisation, "holds", "settlement-agent" if signs else "relayer").save(member)
        settings = HoldSettings(
            chain_id=CHAIN_ID,
            gateways=self.addresses,
            gateway_ca=str(self.ledger_path / "tls" / "tls-ca.pem"),
            member=str(member),
            address=free_address(),
            amounts_nano=(PURSE_NANO,) if signs else (),
            calls_per_second=10_000.0,  # all homes have one address here
        )
        with self.client(self.member(organisation, "chair", "consortium-admin")) as admin:
            admin.submit("escrow:register_hold_node", HoldFolder.create(folder, settings).registration())
        return folder

    def _log(self, name: str, kind: Kind) -> Path:
        return self.path / f"{name} {kind}.log"


def divide_validators(validators: int) -> dict[str, int]:
    """Return how many of the validators each of `ORGANISATIONS` runs."""
    return {
        name: len(range(place, validators, len(ORGANISATIONS))) for place, name in enumerate(ORGANISATIONS)
    }


@contextmanager
def serving(folder: LedgerFolder) -> Iterator[tuple[str, subprocess.Popen[bytes]]]:
    """Run `wattloom ledger serve`, and yield its address and process once it answers."""
    address = free_address()
    log = folder.path.with_suffix(".log")
    with _running("ledger", "serve", str(folder.path), "--address", address, log=log) as process:
        connect([address], ca_certificate=TlsAuthority.load(folder.tls_path).ca_pem, patience_s=60).close()
        yield address, process


@contextmanager
def _running(*arguments: str, log: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Run a `wattloom` command, and kill it when the context ends, because its files are disposable."""
    command = [sys.executable, "-m", "wattloom", *arguments]
    with log.open("wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            yield process
        finally:
            process.kill()
