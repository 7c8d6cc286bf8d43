"""Runs the identity service as a gRPC server, from loading its folder to a graceful shutdown."""

import asyncio
import signal
import time
from collections.abc import Callable
from typing import Final

from identity.errors import IdentityError
from identity.parsing import load_certificate, to_seconds
from identity.service.announcements import Publisher
from identity.service.enrolment import Terms
from identity.service.errors import status_of
from identity.service.folder import ServiceFolder
from identity.service.outbox import RETRY_S, Outbox
from identity.service.register import Register
from identity.service.revocation import CrlKeeper
from identity.service.service import MAX_REQUEST_BYTES, Host, IdentityService, Limits
from identity.tls import TlsIdentity
from identity.wire import identity_pb2
from wattloom.health import Check, CheckDefinition, Part, check_certificates, check_disks, remembering
from wattloom.loaded_certificates import file_expiries, loaded_ends_s
from wattloom.logs import log
from wattloom.messages import Message
from wattloom.rpc.server import ANY_PORT, Listening, RpcServer

SERVICE: Final = identity_pb2.DESCRIPTOR.services_by_name["Identity"]

DATABASE: Final = CheckDefinition(
    Part.IDENTITY,
    "database",
    "Meters: they cannot enrol or renew their certificates.",
    "Start the database server, or mend its connection or disk. No restart is needed.",
)
CERTIFICATES: Final = CheckDefinition(
    Part.IDENTITY,
    "certificates",
    "Meters: they cannot reach the service, or get no valid certificate.",
    "Run `wattloom identity renew-tls` for TLS, or `wattloom identity rotate` for the issuing authority.",
)


class IdentityServer:
    """The identity server for one folder. It runs on the current event loop; start and stop it once.

    Parameters
    ----------
    publisher : tells the ledger; without one, announcements wait in the database
    address : host:port to listen on; port 0 takes a free one, which `address` then names
    retry_s : how long to wait after the ledger could not be told
    host, clock : as in `IdentityService`
    """

    def __init__(
        self,
        folder: ServiceFolder,
        publisher: Publisher | None = None,
        *,
        address: str = ANY_PORT,
        metrics_port: int | None = None,
        retry_s: float = RETRY_S,
        host: Host | None = None,
        clock: Callable[[], float] | None = None,
    ) -> None:
        self._folder = folder
        self._database = folder.database()
        settings = folder.settings
        tls = folder.tls()
        self.register: Final = Register(
            self._database, folder.issuers(), folder.log_key(), per_day=settings.certificates_per_day
        )
        self.outbox: Final = Outbox(self._database, publisher, retry_s=retry_s)
        limits = Limits(per_second=settings.calls_per_second, burst=settings.burst)
        self._service = IdentityService(
            self.register,
            _terms(folder),
            self.outbox,
            CrlKeeper(self.register),
            limits,
            publisher,
            host=host,
            clock=clock,
        )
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
            ),
            calls=self._service.metrics.calls,
            status_of=status_of,
            registry=self._service.metrics.registry,
            checks=remembering(self._checks),
            organisation=self.register.issuers.organisation,
        )

    def _checks(self) -> list[Check]:
        return [
            self._database.check(DATABASE),
            check_disks(Part.IDENTITY, [self._folder.path]),
            CERTIFICATES.run(self._certificates),
            *self.outbox.tasks.checks(),
        ]

    def _certificates(self) -> Check:
        chains = [
            (Message("the TLS certificate"), TlsIdentity.load(self._folder.tls_path).chain),
            (Message("the issuing authority's certificate"), self.register.issuers.current.chain),
        ]
        expiries = [
            (name, min(to_seconds(load_certificate(each).not_valid_after_utc) for each in chain))
            for name, chain in chains
        ]
        loaded = file_expiries(loaded_ends_s())
        return check_certificates(CERTIFICATES, [*expiries, *loaded], now_s=time.time())

    @property
    def address(self) -> str:
        """The server's host:port, once it is listening."""
        return self._rpc.address

    async def start(self) -> None:
        """Start listening and sending announcements; raise `ServerNotStarted` if listening fails."""
        await self._rpc.start()
        self.outbox.start()
        log.info("identity service started", address=self.address)

    async def stop(self) -> None:
        """Announce the shutdown, let running calls finish, and close the database."""
        self._rpc.announce_end()
        await self._rpc.stop()
        await self._service.settle()
        await self.outbox.stop()
        self._database.close()
        log.info("identity service stopped", address=self.address)

    def reload(self) -> None:
        """Read issuing authorities and manufacturers again; on an error, keep the present ones."""
        try:
            issuers = self._folder.issuers()
            terms = _terms(self._folder)
        except IdentityError as error:
            log.error("folder not reloaded", reason=str(error))
        else:
            self.register.issuers, self._service.terms = issuers, terms
            trusted = sorted(terms.manufacturers)
            log.info("folder reloaded", issuing=issuers.current_id.hex(), manufacturers=trusted)


def _terms(folder: ServiceFolder) -> Terms:
    return Terms(folder.settings.chain_id, folder.issuers().organisation, folder.manufacturers())


async def serve_identity(
    folder: ServiceFolder,
    connect: Callable[[], Publisher] | None,
    *,
    address: str,
    metrics_port: int | None = None,
    on_ready: Callable[[str], None] = lambda _: None,
) -> None:
    """Serve until SIGINT or SIGTERM; SIGHUP reloads the folder.

    Parameters
    ----------
    connect : makes the publisher, on the service's event loop
    on_ready : called with the address

    Raises
    ------
    ServerNotStarted, DatabaseUnusable, KeyFileError
    """
    server = IdentityServer(
        folder, connect() if connect else None, address=address, metrics_port=metrics_port
    )
    loop = asyncio.get_running_loop()
    told = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, told.set)
    loop.add_signal_handler(signal.SIGHUP, server.reload)
    await server.start()
    on_ready(server.address)
    await told.wait()
    await server.stop()
