"""The gRPC server of a hold node: start-up, health checks and shutdown."""

import asyncio
import signal
import time
from collections.abc import Callable
from typing import Final

from identity.parsing import parse
from market.holds import holds_pb2 as wire
from market.holds.across import Agreements
from market.holds.database import DeclaredTrades, SqlBooks
from market.holds.duties import Duties
from market.holds.folder import HoldFolder
from market.holds.ledger import REAL_TIME, LedgerTime, LedgerViews
from market.holds.lost_orders import SignedOrders
from market.holds.lost_withdrawals import Withdrawals
from market.holds.roots import HoldTree
from market.holds.service import MAX_REQUEST_BYTES, HoldService, status_of
from market.holds.tls import NodeTls
from network.client import AsyncClient
from wattloom.health import Check, CheckDefinition, Part, check_certificates, check_disks, remembering
from wattloom.loaded_certificates import file_expiries, loaded_ends_s
from wattloom.logs import log
from wattloom.messages import Message
from wattloom.rpc.rates import RateLimiter
from wattloom.rpc.server import ANY_PORT, Listening, RpcServer

SERVICE: Final = wire.DESCRIPTOR.services_by_name["HoldNode"]
IDLE_CALLS: Final = 2_048
GRACE_S: Final = 5.0

DATABASE: Final = CheckDefinition(
    Part.HOLDS,
    "database",
    "Homes that trade privately: this node holds no payment and takes no declaration.",
    "Start the database server, or mend its connection or disk. No restart is needed.",
)
CERTIFICATE: Final = CheckDefinition(
    Part.HOLDS,
    "certificates",
    "Homes that trade privately: the ledger refuses the node once its certificate has expired.",
    "Renew the certificate of the member that hold.yaml names, and restart the node.",
)


class HoldServer:
    """The gRPC server of the hold node in a folder. It runs on the current event loop, and starts only once.

    Parameters
    ----------
    address : host:port to listen on; port 0 takes a free one, which `address` then names
    client, clock : of a simulated ledger, in the place of the folder's gateways and the machine's time
    """

    def __init__(
        self,
        folder: HoldFolder,
        *,
        address: str = ANY_PORT,
        metrics_port: int | None = None,
        client: AsyncClient | None = None,
        clock: LedgerTime = REAL_TIME,
    ) -> None:
        settings = folder.settings
        key = folder.key()
        self._folder = folder
        self._ends_s = parse(folder.member().certificate).not_after_s
        self._database = folder.database()
        self._ledger = LedgerViews(settings.chain_id, client or folder.connect(), clock)
        tree = HoldTree(self._database)
        trades = DeclaredTrades(self._database)
        organisation = folder.registration().organisation
        agreements = Agreements(settings.chain_id, organisation, self._ledger, trades, key.sign)
        self._signed = SignedOrders(self._database, self._ledger, organisation)
        withdrawals = Withdrawals(self._database, self._ledger, organisation)
        self.duties: Final = Duties(folder, self._ledger, tree, trades, agreements, self._signed, withdrawals)
        limiter = RateLimiter(per_second=settings.calls_per_second, burst=settings.burst)
        books = SqlBooks(self._database)
        service = HoldService(
            settings.chain_id,
            books,
            tree,
            agreements,
            self._ledger,
            folder.member().chain[-1],
            key.sign,
            limiter,
            self.duties.report,
            withdrawals,
        )
        self._rpc = RpcServer(
            SERVICE,
            service,
            Listening(
                tls=NodeTls(folder.tls_key()),
                address=address,
                max_request_bytes=MAX_REQUEST_BYTES,
                idle_calls=IDLE_CALLS,
                grace_s=GRACE_S,
                metrics_port=metrics_port,
            ),
            calls=service.calls,
            status_of=status_of,
            registry=service.registry,
            checks=remembering(self.checks),
            organisation=organisation,
        )

    def checks(self) -> list[Check]:
        """Return the node's health checks. This blocks."""
        expiries = [(Message("the node's certificate"), self._ends_s), *file_expiries(loaded_ends_s())]
        return [
            self._database.check(DATABASE),
            check_disks(Part.HOLDS, [self._folder.path]),
            check_certificates(CERTIFICATE, expiries, now_s=time.time()),
            self._signed.check(),
            *self.duties.tasks.checks(),
        ]

    @property
    def address(self) -> str:
        """The server's address as host:port, available once it is listening."""
        return self._rpc.address

    async def start(self) -> None:
        """Start listening, and start the background tasks. May raise `ServerNotStarted`."""
        await self._rpc.start()
        self.duties.start()
        log.info("hold node started", address=self.address)

    async def stop(self) -> None:
        """Announce the shutdown, let running calls finish, and close."""
        self._rpc.announce_end()
        await self._rpc.stop()
        await self.duties.stop()
        await self._ledger.client.close()
        self._database.close()
        log.info("hold node stopped", address=self.address)


async def serve_holds(
    folder: HoldFolder,
    *,
    address: str,
    metrics_port: int | None = None,
    on_ready: Callable[[str], None] = lambda _: None,
) -> None:
    """Serve until SIGINT or SIGTERM; `on_ready` is called with the address.

    Raises
    ------
    ServerNotStarted, DatabaseUnusable, KeyFileError
    """
    server = HoldServer(folder, address=address, metrics_port=metrics_port)
    loop = asyncio.get_running_loop()
    stop_requested = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop_requested.set)
    await server.start()
    on_ready(server.address)
    await stop_requested.wait()
    await server.stop()
