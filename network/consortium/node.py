"""Runs one node: the application, the gateway and CometBFT, which start and stop together."""

import asyncio
import os
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import astuple

from identity.tls import TlsFolder
from network.abci import AbciServer
from network.abci.address import remove_stale
from network.application.application import Application
from network.application.rules import RuleBook
from network.application.watchdog import watching_calls
from network.block_records import TABLES, require_no_later_block
from network.cometbft.engine import CometEngine
from network.cometbft.engine_process import EngineProcess
from network.cometbft.node_application import NodeApplication
from network.cometbft.snapshot_headers import serve_headers
from network.cometbft.snapshots import Snapshots
from network.consortium.checks import require_node
from network.consortium.engine_supervisor import EngineSupervisor
from network.consortium.errors import NotReady
from network.consortium.hash_seed import running_fingerprint
from network.consortium.housekeeping import Housekeeping
from network.consortium.layout import NodeFolder, write_whole
from network.consortium.new_node import NodeKey, write_config
from network.consortium.node_metrics import NodeMetrics, PluginMetrics, UpgradeMetrics
from network.consortium.plugin_alarms import record_disagreement, record_installed
from network.consortium.processes import (
    Stopped,
    keep_room_for_reason,
    process_of,
    say_why_stopped,
    write_pid_file,
)
from network.engine import EngineStopped
from network.engine_binary import find_engine
from network.gateway import serve_gateway
from network.private.exchange import Exchange
from network.state.history import read_version
from network.state.store import Store
from wattloom.logs import log
from wattloom.processes import ProcessIdentity

THREAD_TURN_S = 0.0005
"""Python's thread switch interval, s. It is short, so CometBFT's calls do not wait behind the gateway's."""


class NodeStopped(Exception):
    """The node cannot start, or has stopped by itself; the message says why."""


class _Ending:
    """Shuts the node down when any part fails, and records the first reason given by any thread.

    Otherwise the remaining parts would keep running as if nothing had happened.
    """

    def __init__(self, folder: NodeFolder) -> None:
        self._folder = folder
        self._turn = threading.Lock()
        self.reason = ""
        self.height = 0
        self.engine: CometEngine | None = None

    def because(self, reason: str) -> None:
        """Record `reason` and stop the node, unless it is already stopping."""
        with self._turn:
            if self.reason:
                return
            self.reason = reason
        height = self.engine.latest()[0] if self.engine else self.height
        log.critical("the node stops", reason=reason, height=height)
        try:
            say_why_stopped(self._folder, Stopped(reason=reason, height=height, at_s=int(time.time())))
        except OSError as error:
            log.error("the reason was not written", path=str(self._folder.stopped_path), why=error.strerror)
        if self.engine:  # beside this thread, which may be one that the engine waits for
            threading.Thread(target=self.engine.stop, name="ending", daemon=True).start()

    @contextmanager
    def watched(self) -> Iterator[None]:
        """Stop the node and record the reason if the block or any thread raises an exception."""
        before, threading.excepthook = threading.excepthook, self._because_thread_failed
        try:
            keep_room_for_reason(self._folder)
            yield
        except Exception as error:
            self.because(str(error) or type(error).__name__)
            raise
        finally:
            threading.excepthook = before
        self._folder.stopped_path.unlink(missing_ok=True)

    def _because_thread_failed(self, failed: threading.ExceptHookArgs) -> None:
        name = failed.thread.name if failed.thread else "without a name"
        self.because(f"the thread {name} failed: {failed.exc_type.__name__}: {failed.exc_value}")
        threading.__excepthook__(failed)


def run_node(
    folder: NodeFolder, *, rules: RuleBook | None = None, on_ready: Callable[[str], None] = lambda _: None
) -> None:
    """Run a node until SIGINT or SIGTERM; `on_ready` receives the gateway's address.

    Parameters
    ----------
    rules : the contracts that it executes blocks by; others than the network's stop it

    Raises
    ------
    NodeStopped : it ended by itself
    NotReady, FolderError, EngineMissing, AbciNotStarted, ServerNotStarted : it cannot start
    MachineFault : its storage cannot be used, or it lacks the ledger's rules
    """
    sys.setswitchinterval(THREAD_TURN_S)
    folder.make_run_folders()
    running = process_of(folder)
    if running is not None and running.pid != os.getpid():
        raise NotReady(f"{folder.name} is already running, as process {running.pid}")
    ending = _Ending(folder)
    with ending.watched():
        require_node(folder)
        write_config(folder)
        write_whole(folder.held_ports_path, msgspec.json.encode(astuple(folder.settings().ports)))
        _run(folder, rules, ending, on_ready)


def _run(
    folder: NodeFolder, rules: RuleBook | None, ending: _Ending, on_ready: Callable[[str], None]
) -> None:
    settings = folder.settings()
    genesis = folder.genesis()
    program = find_engine()
    tls = TlsFolder(folder.tls_path)
    with ExitStack() as stack:
        store = stack.enter_context(Store(folder.state_path, tables=TABLES, replayed=True))
        require_no_later_block(store)
        ending.height = _height(store)
        write_pid_file(
            folder.pid_path, ProcessIdentity.of(os.getpid())
        )  # also for `backup`, if a service manager started it
        application = Application(store, rules, keeps_dropped=settings.archive)
        application.operator = settings.organisation
        record_installed(folder, application.rules)
        if application.rules.plugins:
            stack.enter_context(watching_calls(folder.calls_path))
        engine = CometEngine(
            application, store, genesis, rpc_address=f"unix://{folder.rpc_socket}", peers=settings.peers
        )
        engine.node_name = settings.node
        engine.organisation = settings.organisation
        engine.hash_secret = running_fingerprint(folder)
        ending.engine = engine
        stack.callback(engine.stop)
        node_key = NodeKey.load(folder.node_key_path)
        engine.payloads.start(Exchange(genesis.chain_id, settings.organisation, settings.node, node_key))
        snapshots = Snapshots(
            folder.snapshots_path,
            store,
            application,
            genesis_hash=genesis.hash,
            every_blocks=settings.snapshot_every_blocks,
            on_unknown_contract=lambda name: write_whole(folder.refused_snapshot_path, name.encode()),
        )
        stack.callback(snapshots.close)
        engine.snapshot_heights = lambda: [each.height for each in snapshots.list()]
        if folder.snapshot_headers_path.exists() and not ending.height:
            stack.enter_context(
                serve_headers(folder.snapshot_headers_path.read_bytes(), folder.headers_socket)
            )
        server = AbciServer(
            NodeApplication(
                application,
                store,
                genesis,
                snapshots,
                keep_blocks=None if settings.archive else settings.keep_blocks,
                announce=engine.announce,
                rest=engine.rest,
            ),
            f"unix://{folder.app_socket}",
            on_end=lambda error: ending.because(f"the application failed: {error}"),
        )
        stack.enter_context(server)
        process = EngineSupervisor(
            partial(_start_engine, program, folder, ending, store),
            folder,
            engine,
            store,
            application.refused_peers,
        )
        stack.callback(process.stop)
        engine.collectors = [
            NodeMetrics(folder, process),
            PluginMetrics(folder, store),
            UpgradeMetrics(settings.node, store, application.rules),
        ]
        gateway = serve_gateway(
            engine,
            tls=tls,
            address=settings.gateway_address,
            metrics_port=settings.ports.metrics,
            on_ready=on_ready,
        )
        try:
            asyncio.run(_serve(gateway, process, Housekeeping(folder, lambda: engine.latest()[0]), ending))
        except EngineStopped:
            raise NodeStopped(ending.reason) from None


def _start_engine(program: Path, folder: NodeFolder, ending: _Ending, store: Store) -> EngineProcess:
    remove_stale(folder.rpc_socket)  # a killed engine leaves it, and the next one would not start
    return EngineProcess(
        program,
        folder.path,
        folder.engine_log_path,
        on_end=ending.because,
        on_disagreement=lambda height: record_disagreement(folder, height or _height(store)),
    )


async def _serve(
    gateway: Awaitable[None], process: EngineSupervisor, housekeeping: Housekeeping, ending: _Ending
) -> None:
    async def watch() -> None:
        try:
            await process.watch()
        except Exception as error:  # noqa: BLE001 - a part that ends takes the node with it
            ending.because(f"the engine could not be started again: {error}")

    tasks = [asyncio.create_task(watch()), asyncio.create_task(housekeeping.watch())]
    try:
        await gateway
    finally:
        for task in tasks:
            task.cancel()


def _height(store: Store) -> int:
    with store.snapshot() as view:
        version = read_version(view)
    return 0 if version is None else version.height
