"""What the keeper of payloads needs from an engine."""

from collections.abc import Callable
from typing import Protocol

from chaincode.api.context import MarketClock
from chaincode.governance.records import Rules
from network.wire import ledger_pb2


class FollowedBlock(Protocol):
    """A durable block."""

    @property
    def height(self) -> int:
        """The block's height."""

    @property
    def record(self) -> ledger_pb2.BlockRecord:
        """The block's results and events."""


class FollowedEngine(Protocol):
    """An engine's blocks, clocks and rules."""

    def follow(self, listener: Callable[[FollowedBlock], None]) -> object:
        """Call `listener` for each new block."""

    def latest(self) -> tuple[int, int]:
        """Return the height and the time of the last block."""

    def committed(self, tx_id: bytes) -> object | None:
        """Return a transaction's result, or None if no stored block has it."""

    def time_s(self) -> int:
        """Return the ledger's time, which goes on while it rests."""

    def market_clock(self) -> MarketClock | None:
        """Return the adjustable clock of a test ledger."""

    def is_stalled(self) -> bool:
        """Tell whether a block is long overdue at this node."""

    def notice_time(self) -> None:
        """Make blocks soon, even without transactions."""

    def rules(self) -> tuple[Rules, object]:
        """Return the rules of the next block, and the node's rule book."""
