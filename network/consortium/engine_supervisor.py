"""Runs CometBFT and keeps it connected to its peers, without interrupting a node that takes part in blocks.

CometBFT v0.39 resolves its peers' names only when it starts. It dials a lost peer every few seconds for about
two minutes, then at intervals that triple, and after a day no more. Source: `p2p/switch.go`,
`reconnectToPeer`. So the node asks it to dial each missing peer again, which also resolves the name anew.

CometBFT asks the application about a peer only when that connects, and has no call that drops one. So the
node restarts it as soon as a block has ended a connected peer's admission.
"""

import asyncio
import errno
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from chaincode.governance.records import Seat
from network.cometbft.engine import CometEngine
from network.cometbft.engine_process import EngineProcess
from network.cometbft.rpc import RpcClient, RpcError
from network.cometbft.socket_timeouts import ForgottenLinks, limit_silence
from network.cometbft.survey import Survey, Surveyor, read_seats
from network.consortium.checks import resolves
from network.consortium.errors import FolderError
from network.consortium.layout import NodeFolder
from network.state.store import Store
from wattloom.errors import MachineFault
from wattloom.logs import log

LOOK_S: Final = 5.0
"""The interval at which the peers are checked, s."""

CUT_OFF_S: Final = 100.0
"""The wait before a restart, s; about as long as CometBFT keeps redialling quickly by itself."""

PERMANENT_ERRORS: Final = (errno.EPERM, errno.EACCES, errno.ENOSYS, errno.ENOPROTOOPT, errno.EOPNOTSUPP)


class EngineSupervisor:
    """Runs CometBFT and repairs its links. Use it in the main thread, which the process is tied to.

    Attributes
    ----------
    peers : `id@host:port` of the nodes that it is to stay connected to, as `node.json` names them now,
        unless the ledger refuses them
    seats, survey : the active validators and the node's view of the others, as of the last check
    """

    def __init__(
        self,
        start: Callable[[], EngineProcess],
        folder: NodeFolder,
        engine: CometEngine,
        store: Store,
        refused_peers: Callable[[Iterable[str]], set[str]],
    ) -> None:
        self._start = start
        self._folder = folder
        self._engine = engine
        self._store = store
        self._refused_peers = refused_peers
        self._settings = folder.settings()
        self._rpc = RpcClient(f"unix://{folder.rpc_socket}", timeout_s=LOOK_S)
        self._surveyor = Surveyor(self._rpc)
        self._reaches_sockets = True
        self._forgotten = ForgottenLinks()
        self.peers = self._settings.peers
        self.survey = Survey()
        self.seats: list[Seat] = []
        self._process = start()

    def stop(self) -> None:
        """End the engine and wait for it."""
        self._process.stop()
        self._rpc.close()

    async def watch(self) -> None:
        """Check the peers for ever. Only a node that has been stalled for `CUT_OFF_S` restarts its engine."""
        progress = self._progress()
        progress_s = time.monotonic()
        has_refused_peer = self._follow_admissions()
        while True:
            with suppress(TimeoutError):
                await asyncio.wait_for(has_refused_peer.wait(), LOOK_S)
            if refused := self._refused_peers(self.survey.quiet_s):
                log.warning(
                    "the engine starts again, to drop peers that are no longer admitted", peers=refused
                )
                await self._restart()
            has_refused_peer.clear()
            stuck = await asyncio.to_thread(self._try_repair)
            if self._progress() != progress:
                progress = self._progress()
                progress_s = time.monotonic()
            elif stuck and time.monotonic() - progress_s > CUT_OFF_S:
                if await asyncio.to_thread(resolves, self._settings.host):
                    log.warning("no block comes: the engine starts again, to dial its peers", missing=stuck)
                    await self._restart()
                progress_s = time.monotonic()

    def _follow_admissions(self) -> asyncio.Event:
        """Return an event that is set by a block after which a connected peer is no longer admitted."""
        loop = asyncio.get_running_loop()
        event = asyncio.Event()

        def check_peers(_: object) -> None:
            if self._refused_peers(self.survey.quiet_s):
                loop.call_soon_threadsafe(event.set)

        self._engine.follow(check_peers)
        return event

    async def _restart(self) -> None:
        self.survey = Survey()
        await asyncio.to_thread(self._process.stop)
        self._process = self._start()

    def _progress(self) -> object:
        """Return a value that changes while the node makes blocks or rests, and not while it is stalled."""
        return self._engine.latest(), self._engine.time_s()

    def _try_repair(self) -> list[str]:
        """Like `_repair`, but only log a failure. All validators may meet the same one at the same block."""
        try:
            return self._repair()
        except Exception as error:  # noqa: BLE001 - a failed check must not stop a node that works
            self.survey = Survey()
            self._engine.validator_health = ()
            log.error("the peers could not be checked", why=f"{type(error).__name__}: {error}")
            return []

    def _repair(self) -> list[str]:
        """Dial the missing peers, and return those that only a restart of the engine could bring back."""
        self._limit_silence()
        with suppress(FolderError):  # somebody may be editing the file
            named = {peer.partition("@")[0]: peer for peer in self._folder.settings().peers}
            refused = self._refused_peers(named)
            self.peers = tuple(peer for node_id, peer in named.items() if node_id not in refused)
        self._engine.rest.expect_peers(self.peers)
        try:
            self.seats = read_seats(self._store)
            overdue_s = time.time() - self._engine.time_s()
            survey = self._surveyor.survey(self.seats, peers=self.peers, overdue_s=overdue_s)
        except (RpcError, MachineFault):  # it replays its blocks, or restores a snapshot
            self.survey = Survey()
            self._engine.validator_health = ()
            return []
        self.survey, self._engine.validator_health = survey, survey.validators
        self._close_forgotten_links(survey)
        stuck = []
        for peer in self.peers:
            node_id = peer.partition("@")[0]
            if not survey.hears(node_id) and (node_id in survey.quiet_s or not self._dial(peer)):
                stuck.append(peer)
        # Taking over a snapshot can take long, and shows no progress.
        return [] if survey.is_syncing and any(map(survey.hears, survey.quiet_s)) else stuck

    def _dial(self, peer: str) -> bool:
        """Ask the engine to dial a peer, and tell whether it can be asked."""
        if self._settings.is_rpc_local:
            with suppress(RpcError):  # a slow name server, for example; the next check tries again
                self._rpc.call("dial_peers", peers=[peer])
        return self._settings.is_rpc_local

    def _close_forgotten_links(self, survey: Survey) -> None:
        if not self._reaches_sockets:
            return
        ports = {self._settings.ports.peer, *(int(peer.rpartition(":")[2]) for peer in self.peers)}
        try:
            for host in self._forgotten.close(self._process.pid, peer_ports=ports, listed=survey.addresses):
                log.warning("the engine has lost track of a connection, which is now made again", host=host)
        except OSError as error:
            self._handle_socket_error(error)

    def _limit_silence(self) -> None:
        if not self._reaches_sockets:
            return
        ports = self._settings.ports
        try:
            limit_silence(self._process.pid, except_ports=(ports.rpc, ports.engine_metrics))
        except OSError as error:
            self._handle_socket_error(error)

    def _handle_socket_error(self, error: OSError) -> None:
        """Give up the repair of sockets only if the system forbids it or does not support it."""
        if error.errno in PERMANENT_ERRORS:
            self._reaches_sockets = False
            log.warning(
                "a dead connection to a peer can last 15 minutes: set the sysctl net.ipv4.tcp_retries2 to 7",
                why=error.strerror,
            )
        elif not isinstance(error, ProcessLookupError | FileNotFoundError):  # else the engine has ended
            log.warning("the engine's connections could not be checked this time", why=error.strerror)
