"""A hold node on a thread of the test's process."""

from market.holds.folder import HoldFolder
from market.holds.server import HoldServer
from wattloom.rpc.server import ANY_PORT, ServerThread


class HoldThread(ServerThread[HoldServer]):
    """`with HoldThread(folder) as node: node.address`; see `HoldServer`."""

    def __init__(
        self, folder: HoldFolder, *, address: str = ANY_PORT, metrics_port: int | None = None
    ) -> None:
        super().__init__(
            lambda: HoldServer(folder, address=address, metrics_port=metrics_port), name="hold node"
        )
