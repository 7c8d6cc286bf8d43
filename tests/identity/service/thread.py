"""An identity service on a thread of the test's process."""

import asyncio
from collections.abc import Callable

from identity.service.announcements import Publisher
from identity.service.folder import ServiceFolder
from identity.service.outbox import RETRY_S
from identity.service.server import IdentityServer
from wattloom.rpc.server import ANY_PORT, ServerThread


class IdentityThread(ServerThread[IdentityServer]):
    """`with IdentityThread(folder) as identity: identity.address`; see `IdentityServer`.

    Parameters
    ----------
    connect : makes the publisher, on the service's event loop
    """

    def __init__(
        self,
        folder: ServiceFolder,
        connect: Callable[[], Publisher] | None = None,
        *,
        address: str = ANY_PORT,
        retry_s: float = RETRY_S,
        metrics_port: int | None = None,
    ) -> None:
        super().__init__(
            lambda: IdentityServer(
                folder,
                connect() if connect else None,
                address=address,
                retry_s=retry_s,
                metrics_port=metrics_port,
            ),
            name="identity",
        )

    def publish_again(self) -> None:
        """Look for announcements that wait."""
        self._loop.call_soon_threadsafe(self.server.outbox.wake)

    def drain(self, timeout_s: float = 30.0) -> None:
        """Return once the ledger knows everything."""
        asyncio.run_coroutine_threadsafe(self.server.outbox.drained(), self._loop).result(timeout_s)
