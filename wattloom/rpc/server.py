"""A gRPC server with TLS, health, reflection, metrics and graceful shutdown, optionally in its own thread."""

import asyncio
import resource
import threading
from collections.abc import Callable, Collection
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import Final, Generic, Protocol, Self, TypeVar

import grpc
from google.protobuf.descriptor import ServiceDescriptor
from google.rpc.status_pb2 import Status
from grpc_health.v1 import health_pb2
from grpc_reflection.v1alpha import reflection_pb2
from prometheus_client import CollectorRegistry, Counter

from wattloom.monitoring import Checks, serving_metrics
from wattloom.monitoring import ServerNotStarted as ServerNotStarted
from wattloom.rpc import probes
from wattloom.rpc.border import Border
from wattloom.rpc.calls import STALL_S, IdleCalls

ANY_PORT: Final = "127.0.0.1:0"
MAX_PORT: Final = 65_535

OPTIONS: Final = (
    ("grpc.so_reuseport", 0),  # a second server must fail instead of sharing the port
    ("grpc.max_send_message_length", -1),
    ("grpc.max_concurrent_streams", 1_024),
    ("grpc.keepalive_time_ms", 60_000),
    ("grpc.keepalive_timeout_ms", 20_000),
    ("grpc.http2.ping_timeout_ms", 20_000),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.min_ping_interval_without_data_ms", 10_000),
    ("grpc.server_handshake_timeout_ms", 10_000),
    ("grpc.compression_enabled_algorithms_bitset", 1),  # none: a few bytes could expand to gigabytes
    ("grpc.enable_channelz", 0),
    ("grpc.http2.bdp_probe", 0),  # a ping for nearly every request of a home, to size a window
    ("grpc.http2.lookahead_bytes", 1 << 20),  # that window: the largest request fits
)
MAX_RECEIVE: Final = "grpc.max_receive_message_length"

HEALTH: Final = health_pb2.DESCRIPTOR.services_by_name["Health"]
REFLECTION: Final = reflection_pb2.DESCRIPTOR.services_by_name["ServerReflection"]

BUCKETS_S: Final = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0)
"""Upper bounds of the buckets in our histograms of durations."""


class TlsSource(Protocol):
    """A server's TLS key and certificate, which may change while it runs."""

    def pair(self) -> tuple[bytes, bytes]:
        """Return private key and certificate, PEM; asked at every handshake, never raises."""
        ...


@dataclass(frozen=True)
class Listening:
    """Where and how a service is reached.

    Attributes
    ----------
    address : host:port; port 0 takes a free one
    max_request_bytes : larger messages are refused by the transport
    idle_calls : that may wait for their callers at a time; one more ends the one that has waited longest
    grace_s : how long calls in hand may take to end when the server stops
    metrics_port : where loopback serves `/metrics` and `/healthz`, if at all
    stall_s : how long a caller may leave a message unread
    """

    tls: TlsSource
    address: str
    max_request_bytes: int
    idle_calls: int
    grace_s: float
    metrics_port: int | None = None
    stall_s: float = STALL_S


class RpcServer:
    """A gRPC server for one service on the running event loop; it can be started and stopped once.

    Parameters
    ----------
    descriptor : of the service, whose methods those of `service` serve
    calls : counts ended calls, by method and code
    status_of : returns the status for an exception
    registry : the service's metrics
    brief : methods whose answers are left to gRPC; see `Border.handlers`
    checks, organisation : what `/healthz` and the metrics tell of it, and whose it is
    """

    def __init__(
        self,
        descriptor: ServiceDescriptor,
        service: object,
        listening: Listening,
        *,
        calls: Counter,
        status_of: Callable[[Exception], Status],
        registry: CollectorRegistry,
        brief: Collection[str] = (),
        checks: Checks = list,
        organisation: str = "",
    ) -> None:
        self.address = listening.address
        self._name: str = descriptor.full_name
        self._listening = listening
        self._started = ExitStack()
        self._metrics = serving_metrics(listening.metrics_port, registry, checks, organisation=organisation)
        self._health = probes.Health(self._name)
        self._server = grpc.aio.server(options=[*OPTIONS, (MAX_RECEIVE, listening.max_request_bytes)])
        border = Border(calls, IdleCalls(listening.idle_calls), listening.stall_s)
        self._server.add_generic_rpc_handlers(
            [
                border.handlers(descriptor, service, status_of, brief),
                border.handlers(HEALTH, self._health),
                border.handlers(
                    REFLECTION, probes.Reflection((self._name, HEALTH.full_name, REFLECTION.full_name))
                ),
            ]
        )

    async def start(self) -> None:
        """Start listening and serving; raise `ServerNotStarted` if a port cannot be used."""
        self.address = self._listen()
        allow_many_connections()
        await self._server.start()

    def announce_stalls(self, is_stalled: Callable[[], bool]) -> None:
        """Make the service's health check report NOT_SERVING while `is_stalled` returns True."""
        self._health.is_stalled = is_stalled

    def announce_end(self) -> None:
        """Make all gRPC health checks report NOT_SERVING from now on."""
        self._health.end()

    async def stop(self) -> None:
        """Let the calls in progress finish, and close the server."""
        await self._server.stop(self._listening.grace_s)
        self._started.close()

    def _listen(self) -> str:
        """Bind the gRPC and metrics ports; return the gRPC address with its actual port."""
        host, _, number = self.address.rpartition(":")
        if not (host and number.isdecimal() and int(number) <= MAX_PORT):  # gRPC wraps 99999 to 34463
            raise ServerNotStarted(f"{self.address!r} is not an address to listen on: write host:port")
        try:
            port = self._server.add_secure_port(self.address, _credentials(self._listening.tls))
        except RuntimeError as error:
            raise ServerNotStarted(
                f"cannot listen on {self.address}: the port is in use, or the host is not this machine"
            ) from error
        self._started.enter_context(self._metrics)
        return f"{host}:{port}"


def allow_many_connections() -> None:
    """Raise the open-file limit to its maximum, since strangers could soon use up the usual 1,024."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(ValueError, OSError):  # macOS states a limit that it does not grant
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def _credentials(tls: TlsSource) -> grpc.ServerCredentials:
    """Return credentials that follow the source: the next handshake uses a renewed certificate."""
    shown = tls.pair()

    def newer() -> grpc.ServerCertificateConfiguration | None:
        nonlocal shown
        pair = tls.pair()
        if pair == shown:
            return None
        shown = pair
        return grpc.ssl_server_certificate_configuration([pair])

    first = grpc.ssl_server_certificate_configuration([shown])
    return grpc.dynamic_ssl_server_credentials(first, newer)  # type: ignore[arg-type] # None is: as before


class Server(Protocol):
    """A server that is started and stopped once, on the running event loop."""

    @property
    def address(self) -> str:
        """host:port, once it is listened on."""
        ...

    async def start(self) -> None:
        """Listen, or raise."""
        ...

    async def stop(self) -> None:
        """Let the calls in progress finish, and close the server."""
        ...


AnyServer = TypeVar("AnyServer", bound=Server)


class ServerThread(Generic[AnyServer]):
    """Runs a server in its own thread: `with ServerThread(make, name="gateway") as thread:`.

    Parameters
    ----------
    make : returns the server; called on the thread's event loop
    """

    server: AnyServer
    address: str

    def __init__(self, make: Callable[[], AnyServer], *, name: str) -> None:
        self._make = make
        self._started: Future[AnyServer] = Future()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()), name=name, daemon=True)

    def __enter__(self) -> Self:
        """Start the server's thread, and re-raise any error from the server's start."""
        self._thread.start()
        self.server = self._started.result()
        self.address = self.server.address
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._end.set)
        self._thread.join()

    async def _serve(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._end = asyncio.Event()
        try:
            server = self._make()
            await server.start()
        except BaseException as error:  # noqa: BLE001 - raised again in the thread that enters
            self._started.set_exception(error)
            return
        self._started.set_result(server)
        await self._end.wait()
        await server.stop()
