"""The gateway's gRPC server, which shuts down cleanly with its engine and can run in its own thread."""

import asyncio
import gc
import signal
from collections.abc import Callable

from network.engine import Engine, EngineStopped
from network.gateway.errors import status_of
from network.gateway.load import DEFAULT_LIMITS, MAX_REQUEST_BYTES, Limits
from network.gateway.service import GatewayService
from network.wire import gateway_pb2
from wattloom.logs import log
from wattloom.rpc.server import ANY_PORT, Listening, RpcServer, ServerNotStarted, ServerThread, TlsSource

SERVICE = gateway_pb2.DESCRIPTOR.services_by_name["Gateway"]

YOUNG_OBJECTS = 20_000
"""The garbage collector's threshold. At the default of 700, it would keep scanning every waiting call."""


class GatewayServer:
    """The gRPC gateway of one engine, on the running event loop; start and stop it once.

    Parameters
    ----------
    address : host:port to listen on; port 0 takes a free one, which `address` then names
    metrics_port : loopback port for Prometheus `/metrics`; None for no metrics
    open_reading : makes the ledger public without a vote, which a solo ledger cannot hold
    """

    def __init__(
        self,
        engine: Engine,
        *,
        tls: TlsSource,
        address: str = ANY_PORT,
        limits: Limits = DEFAULT_LIMITS,
        metrics_port: int | None = None,
        open_reading: bool = False,
    ) -> None:
        self._service = GatewayService(engine, limits, open_reading=open_reading)
        self._rpc = RpcServer(
            SERVICE,
            self._service,
            Listening(
                tls=tls,
                address=address,
                max_request_bytes=MAX_REQUEST_BYTES,
                idle_calls=limits.idle_calls,
                grace_s=limits.grace_s,
                metrics_port=metrics_port,
                stall_s=limits.stall_s,
            ),
            calls=self._service.metrics.calls,
            status_of=status_of,
            registry=self._service.metrics.registry,
            checks=lambda: engine.checks(),
            brief=["Submit", "CommitStatus"],
        )
        self._rpc.announce_stalls(lambda: engine.is_stalled())

    @property
    def address(self) -> str:
        """host:port, once it is listened on."""
        return self._rpc.address

    async def start(self) -> None:
        """Start listening; raise `ServerNotStarted` if the address cannot be used."""
        try:
            await self._rpc.start()
        except ServerNotStarted:
            self._service.feed.stop()
            raise
        self._service.trials.start()
        self._watching = asyncio.create_task(self._watch_engine())
        log.info("gateway started", address=self.address)

    async def wait_engine_stopped(self) -> None:
        """Return once the engine has stopped and every waiting caller has been answered."""
        await self._service.engine_stopped.wait()

    async def stop(self) -> None:
        """Shut down gracefully: end the streams, finish the calls in progress, and close."""
        self._watching.cancel()
        self._rpc.announce_end()
        self._service.end_streams()
        await self._rpc.stop()
        self._service.trials.stop()
        self._service.feed.stop()
        log.info("gateway stopped", address=self.address)

    async def _watch_engine(self) -> None:
        await self.wait_engine_stopped()
        self._rpc.announce_end()
        log.error("engine stopped", address=self.address)


async def serve_gateway(
    engine: Engine,
    *,
    tls: TlsSource,
    address: str,
    limits: Limits = DEFAULT_LIMITS,
    metrics_port: int | None = None,
    open_reading: bool = False,
    on_ready: Callable[[str], None] = lambda _: None,
) -> None:
    """Serve until SIGINT or SIGTERM; `on_ready` receives the address.

    Raises
    ------
    ServerNotStarted : the address cannot be listened on
    EngineStopped : the engine stopped by itself
    """
    server = GatewayServer(
        engine,
        tls=tls,
        address=address,
        limits=limits,
        metrics_port=metrics_port,
        open_reading=open_reading,
    )
    told = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, told.set)
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS)
    await server.start()
    on_ready(server.address)
    ends = [asyncio.create_task(told.wait()), asyncio.create_task(server.wait_engine_stopped())]
    try:
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for end in ends:
            end.cancel()
        await server.stop()
    if not told.is_set():
        raise EngineStopped("the ledger stopped unexpectedly: see its log")


class GatewayThread(ServerThread[GatewayServer]):
    """Runs a `GatewayServer` in its own thread: `with GatewayThread(engine, tls=...) as gateway:`."""

    def __init__(
        self,
        engine: Engine,
        *,
        tls: TlsSource,
        address: str = ANY_PORT,
        limits: Limits = DEFAULT_LIMITS,
        metrics_port: int | None = None,
        open_reading: bool = False,
    ) -> None:
        super().__init__(
            lambda: GatewayServer(
                engine,
                tls=tls,
                address=address,
                limits=limits,
                metrics_port=metrics_port,
                open_reading=open_reading,
            ),
            name="gateway",
        )
